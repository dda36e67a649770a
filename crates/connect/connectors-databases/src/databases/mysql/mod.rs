//! The shell: a connection to a server, for queries and for its binary log.

mod error;
mod login;
mod packet;
mod password;
mod tls;

use std::io;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use self::packet::{Packets, split};

pub(crate) use self::packet::read_packed;

pub use self::error::{ConnectionError, ServerError};
pub use self::tls::{MariaDbSslMode, SslMode, TlsFiles};

/// A row of values, as the server prints them.
pub type Row = Vec<Option<Bytes>>;

/// The kind of database. Both have the same log, with differences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Product {
    /// MySQL, from 8.0.1 on.
    MySql,
    /// MariaDB, from 10.5 on.
    MariaDb,
}

impl Product {
    /// The name in events.
    pub const fn name(self) -> &'static str {
        match self {
            Self::MySql => "mysql",
            Self::MariaDb => "mariadb",
        }
    }

    /// The name in sentences.
    pub(crate) const fn title(self) -> &'static str {
        match self {
            Self::MySql => "MySQL",
            Self::MariaDb => "MariaDB",
        }
    }
}

/// A server, and who logs in.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Address {
    /// `database.hostname`
    pub host: String,
    /// `database.port`
    pub port: u16,
    /// `database.user`
    pub user: String,
    /// `database.password`
    pub password: String,
    /// `database.ssl.mode`
    pub ssl_mode: SslMode,
    /// `database.ssl.keystore` and `database.ssl.truststore` with their passwords
    pub tls_files: TlsFiles,
}

/// Without the password.
impl std::fmt::Debug for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}:{}", self.user, self.host, self.port)
    }
}

trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for T {}

/// A connection that has logged in.
pub struct Connection {
    stream: Box<dyn Stream>,
    packets: Packets,
    /// The number of columns of the result that is being read.
    pub(crate) columns: usize,
}

/// How long opening and logging in may take.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// The settings that make a server print the same text everywhere, and names in backquotes.
const SESSION: &str = "SET NAMES utf8mb4, time_zone='+00:00', sql_mode='', sql_quote_show_create=1, wait_timeout=31536000, \
                       net_write_timeout=31536000";
const READ_BYTES: usize = 64 * 1024;

/// The commands of the protocol.
pub(crate) const QUERY: u8 = 0x03;

/// What the first byte of an answer means.
pub(crate) const OK: u8 = 0x00;
const END: u8 = 0xFE;
const ERROR: u8 = 0xFF;

impl Connection {
    /// Ends the session, and so its transaction. Each later request fails.
    pub(crate) fn close(&mut self) {
        self.stream = Box::new(tokio::io::duplex(1).0);
    }

    /// Opens a connection and logs in.
    ///
    /// # Errors
    ///
    /// The server cannot be reached, its certificate is not trusted, or it refuses the login.
    pub async fn open(address: &Address) -> Result<Self, ConnectionError> {
        let opened = tokio::time::timeout(OPEN_TIMEOUT, Self::open_without_limit(address)).await;
        opened.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into())).map_err(|error| {
            match error {
                ConnectionError::Io(error) => {
                    ConnectionError::Unreachable(format!("{}:{}", address.host, address.port), error)
                }
                other => other,
            }
        })
    }

    async fn open_without_limit(address: &Address) -> Result<Self, ConnectionError> {
        let mut connection = login::log_in(address).await?;
        connection.query(SESSION).await?;
        Ok(connection)
    }

    /// Runs a statement and returns its rows.
    ///
    /// # Errors
    ///
    /// The server refuses the statement, or the connection fails.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<Row>, ConnectionError> {
        self.select(sql).await?;
        let mut rows = Vec::new();
        while let Some(row) = self.row().await? {
            rows.push(row);
        }
        Ok(rows)
    }

    /// Begins a statement whose rows [`row`](Self::row) returns one by one.
    ///
    /// # Errors
    ///
    /// As for [`query`](Self::query).
    pub async fn select(&mut self, sql: &str) -> Result<(), ConnectionError> {
        self.command(QUERY, sql.as_bytes()).await?;
        let mut answer = self.answer().await?;
        if answer.first() == Some(&OK) {
            self.columns = 0;
            return Ok(());
        }
        let columns = read_packed(&mut answer)?.unwrap_or_default();
        self.columns = usize::try_from(columns).unwrap_or_default();
        // Descriptions of the columns, with an end of their own.
        while !is_end(&self.answer().await?) {}
        Ok(())
    }

    /// The next row; none at the end. A dropped future loses nothing.
    ///
    /// # Errors
    ///
    /// As for [`query`](Self::query).
    pub async fn row(&mut self) -> Result<Option<Row>, ConnectionError> {
        if self.columns == 0 {
            return Ok(None);
        }
        let packet = self.answer().await?;
        if is_end(&packet) {
            self.columns = 0;
            return Ok(None);
        }
        split(packet, self.columns).map(Some)
    }

    /// Begins to read the log. [`event`](Self::event) returns what the server sends.
    ///
    /// # Errors
    ///
    /// The connection fails.
    pub async fn dump(&mut self, command: &[u8]) -> Result<(), ConnectionError> {
        let (code, rest) = command.split_first().unwrap_or((&QUERY, &[]));
        self.command(*code, rest).await
    }

    /// The next event of the log; none if the server sends no more. A dropped future loses nothing.
    ///
    /// # Errors
    ///
    /// The server cannot read its log, or the connection fails.
    pub async fn event(&mut self) -> Result<Option<Bytes>, ConnectionError> {
        let mut packet = self.answer().await?;
        if is_end(&packet) {
            return Ok(None);
        }
        if !packet.is_empty() {
            packet.advance(1);
        }
        Ok(Some(packet))
    }

    pub(crate) async fn command(&mut self, code: u8, rest: &[u8]) -> Result<(), ConnectionError> {
        self.packets.restart();
        let mut command = Vec::with_capacity(rest.len() + 1);
        command.push(code);
        command.extend_from_slice(rest);
        self.send(&command).await
    }

    async fn send(&mut self, payload: &[u8]) -> Result<(), ConnectionError> {
        let bytes = self.packets.write(payload);
        self.stream.write_all(&bytes).await?;
        Ok(self.stream.flush().await?)
    }

    /// The next packet, unless it is an error.
    pub(crate) async fn answer(&mut self) -> Result<Bytes, ConnectionError> {
        let packet = self.packet().await?;
        if packet.first() == Some(&ERROR) {
            return Err(ConnectionError::Server(ServerError::read(&packet)));
        }
        Ok(packet)
    }

    /// The next packet. A dropped future loses nothing: what has arrived stays in `packets`.
    async fn packet(&mut self) -> Result<Bytes, ConnectionError> {
        loop {
            if let Some(packet) = self.packets.take() {
                return Ok(packet);
            }
            // Memory grows with what arrives, not with what a packet announces.
            let input: &mut BytesMut = self.packets.input();
            input.reserve(READ_BYTES);
            match self.stream.read_buf(input).await {
                Ok(0) => return Err(ConnectionError::closed()),
                Ok(_) => {}
                // TLS says the same with more words.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    return Err(ConnectionError::closed());
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
}

/// Rows may begin with the same byte, but are longer.
pub(crate) fn is_end(packet: &Bytes) -> bool {
    packet.first() == Some(&END) && packet.len() < 9
}

/// A name in quotes, for use in a statement.
pub(crate) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Text in quotes, for use in a statement.
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// The text of a value; empty for NULL.
pub(crate) fn text(row: &Row, place: usize) -> String {
    let value = row.get(place).and_then(Option::as_deref).unwrap_or_default();
    String::from_utf8_lossy(value).into_owned()
}
