//! The shell: a connection to a server, for queries, copies and replication.

mod batch;
mod data_row;
mod error;
mod login;
mod tls;

use std::io;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use bytestring::ByteString;
use postgres_protocol::message::frontend::{self, CopyData};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

pub use self::batch::Statement;
pub(crate) use self::data_row::DataRow;
pub use self::error::{ConnectionError, ServerError};
pub use self::tls::{SslMode, TlsFiles};

/// A row of values, as text.
pub type Row = Vec<Option<ByteString>>;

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
    /// `database.dbname`
    pub database: String,
    /// `database.sslmode`
    pub ssl_mode: SslMode,
    /// `database.sslrootcert`, `sslcert`, `sslkey` and `sslpassword`
    pub tls_files: TlsFiles,
}

/// Without the password.
impl std::fmt::Debug for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}:{}/{}", self.user, self.host, self.port, self.database)
    }
}

trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for T {}

/// A connection that has logged in. It speaks SQL and the commands of replication.
pub struct Connection {
    stream: Box<dyn Stream>,
    input: BytesMut,
}

/// A message of the server: its tag and what follows the length.
pub(crate) type Message = (u8, Bytes);

/// How long opening and logging in may take.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// The settings that make a server print the same text everywhere.
const SESSION: [(&str, &str); 6] = [
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO"),
    ("IntervalStyle", "postgres"),
    ("TimeZone", "UTC"),
    ("bytea_output", "hex"),
    ("extra_float_digits", "3"),
];
/// A snapshot goes at Kafka's pace, so no limit of the role or database may end it. It must fail rather than miss the rows that a
/// policy hides. Older servers lack some of the limits.
const WITHOUT_LIMITS: &str = "SET statement_timeout = 0; SET row_security = off; \
    SELECT pg_catalog.set_config(name, '0', false) FROM pg_catalog.pg_settings \
    WHERE name IN ('lock_timeout', 'idle_in_transaction_session_timeout', 'idle_session_timeout', 'transaction_timeout')";
const APPLICATION: &str = "Ottla";
const READ_BYTES: usize = 64 * 1024;

impl Connection {
    /// Opens a connection for queries, copies and replication, and logs in.
    ///
    /// # Errors
    ///
    /// The server cannot be reached, its certificate is not trusted, or it refuses the login.
    pub async fn open(address: &Address) -> Result<Self, ConnectionError> {
        Self::open_as(address, APPLICATION).await
    }

    /// The same with the name under which the server lists the connection.
    pub(crate) async fn open_as(address: &Address, application: &str) -> Result<Self, ConnectionError> {
        Self::open_for_source(address, &[("application_name", application), ("replication", "database")])
            .await
    }

    /// The same without replication, which any role may open.
    pub(crate) async fn open_plain(address: &Address) -> Result<Self, ConnectionError> {
        Self::open_for_source(address, &[("application_name", APPLICATION)]).await
    }

    async fn open_for_source(address: &Address, more: &[(&str, &str)]) -> Result<Self, ConnectionError> {
        let mut connection = match Self::open_session(address, &[&SESSION, more].concat()).await {
            Err(ConnectionError::Server(mut error))
                if error.message.starts_with("unsupported startup parameter") =>
            {
                error.message += "; the address is that of a connection pooler such as PgBouncer, and a source connector requires the database's own host and port";
                return Err(ConnectionError::Server(error));
            }
            opened => opened?,
        };
        connection.query(WITHOUT_LIMITS).await?;
        Ok(connection)
    }

    /// Opens a connection with settings of its own, and logs in. Without `replication` among them, any role may do so, and
    /// [`execute`](Self::execute) works.
    ///
    /// # Errors
    ///
    /// As for [`open`](Self::open).
    pub async fn open_session(address: &Address, session: &[(&str, &str)]) -> Result<Self, ConnectionError> {
        let who = [("user", &*address.user), ("database", &*address.database)];
        let mut startup = BytesMut::new();
        frontend::startup_message(who.iter().chain(session).copied(), &mut startup)?;
        let opened = tokio::time::timeout(OPEN_TIMEOUT, Self::open_without_limit(address, &startup)).await;
        opened.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into())).map_err(|error| {
            match error {
                ConnectionError::Io(error) => {
                    ConnectionError::Unreachable(format!("{}:{}", address.host, address.port), error)
                }
                other => other,
            }
        })
    }

    async fn open_without_limit(address: &Address, startup: &[u8]) -> Result<Self, ConnectionError> {
        let stream = tls::open(address).await?;
        let mut connection = Self { stream, input: BytesMut::new() };
        connection.send(startup).await?;
        login::log_in(&mut connection, address).await?;
        connection.until_ready().await?;
        Ok(connection)
    }

    /// Runs a statement and returns its rows.
    ///
    /// # Errors
    ///
    /// The server refuses the statement, or the connection fails.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<Row>, ConnectionError> {
        self.send_query(sql).await?;
        self.until_ready().await
    }

    /// Runs a query, and passes each row to `visit`.
    pub(crate) async fn for_each_row(
        &mut self,
        sql: &str,
        visit: impl FnMut(DataRow),
    ) -> Result<(), ConnectionError> {
        self.send_query(sql).await?;
        self.visit_rows(visit).await
    }

    /// Runs a `COPY … FROM STDIN` with these lines.
    pub(crate) async fn copy_in(&mut self, sql: &str, lines: &[u8]) -> Result<(), ConnectionError> {
        self.begin(sql, b'G').await?;
        for part in lines.chunks(READ_BYTES) {
            self.reply(part).await?;
        }

        let mut end = BytesMut::new();
        frontend::copy_done(&mut end);
        self.send(&end).await?;
        self.until_ready().await.map(drop)
    }

    /// Begins a `COPY … TO STDOUT`. [`copied`](Self::copied) returns its lines.
    ///
    /// # Errors
    ///
    /// As for [`query`](Self::query).
    pub async fn copy_out(&mut self, sql: &str) -> Result<(), ConnectionError> {
        self.begin(sql, b'H').await
    }

    /// Begins replication: from now on [`copied`](Self::copied) returns what the server sends, and [`reply`](Self::reply) answers it.
    ///
    /// # Errors
    ///
    /// As for [`query`](Self::query).
    pub async fn start_replication(&mut self, command: &str) -> Result<(), ConnectionError> {
        self.begin(command, b'W').await
    }

    /// Sends a command that the server answers with this tag. Notices may come before.
    async fn begin(&mut self, command: &str, expected: u8) -> Result<(), ConnectionError> {
        self.send_query(command).await?;
        loop {
            match self.message().await? {
                (tag, _) if tag == expected => return Ok(()),
                (b'E', body) => return Err(self.refused(body).await),
                (b'N' | b'S', _) => {}
                (tag, _) => return Err(ConnectionError::unexpected(tag)),
            }
        }
    }

    /// The next line of a copy, or message of replication; none at its end. A dropped future loses nothing.
    ///
    /// # Errors
    ///
    /// The server breaks off the copy, or the connection fails.
    pub async fn copied(&mut self) -> Result<Option<Bytes>, ConnectionError> {
        loop {
            match self.message().await? {
                (b'd', body) => return Ok(Some(body)),
                (b'E', body) => return Err(self.refused(body).await),
                (b'Z', _) => return Ok(None),
                _ => {}
            }
        }
    }

    /// Whether [`copied`](Self::copied) has its next message already.
    pub(crate) fn has_message(&self) -> bool {
        let is_whole = |length: &[u8; 4]| self.input.len() > u32::from_be_bytes(*length) as usize;
        matches!(self.input.first_chunk::<5>(), Some([b'd', length @ ..]) if is_whole(length))
    }

    /// Sends a message of a client in replication.
    ///
    /// # Errors
    ///
    /// The connection fails.
    pub async fn reply(&mut self, message: &[u8]) -> Result<(), ConnectionError> {
        let mut bytes = BytesMut::with_capacity(message.len() + 5);
        CopyData::new(message)?.write(&mut bytes);
        self.send(&bytes).await
    }

    async fn send_query(&mut self, sql: &str) -> Result<(), ConnectionError> {
        let mut bytes = BytesMut::with_capacity(sql.len() + 6);
        frontend::query(sql, &mut bytes)?;
        self.send(&bytes).await
    }

    pub(crate) async fn send(&mut self, bytes: &[u8]) -> Result<(), ConnectionError> {
        self.stream.write_all(bytes).await?;
        Ok(self.stream.flush().await?)
    }

    /// The rows of a statement. After an error, too, the server says when it is ready again.
    async fn until_ready(&mut self) -> Result<Vec<Row>, ConnectionError> {
        let mut rows = Vec::new();
        self.visit_rows(|row| rows.push(row.to_row())).await?;
        Ok(rows)
    }

    async fn visit_rows(&mut self, mut visit: impl FnMut(DataRow)) -> Result<(), ConnectionError> {
        let mut error = None;
        loop {
            match self.message().await {
                Ok((b'D', body)) => visit(DataRow::read(body)?),
                Ok((b'E', body)) => error = Some(ServerError::read(body)?),
                Ok((b'Z', _)) => break,
                Ok(_) => {}
                // After a fatal error, the server closes the connection.
                Err(_) if error.is_some() => break,
                Err(error) => return Err(error),
            }
        }
        error.map_or(Ok(()), |error| Err(ConnectionError::Server(error)))
    }

    async fn refused(&mut self, body: Bytes) -> ConnectionError {
        match ServerError::read(body) {
            Ok(error) => {
                // After a fatal error, the server closes the connection instead of becoming ready.
                drop(self.until_ready().await);
                ConnectionError::Server(error)
            }
            Err(error) => error.into(),
        }
    }

    /// The next message. A dropped future loses nothing: what has arrived stays in `input`.
    pub(crate) async fn message(&mut self) -> Result<Message, ConnectionError> {
        loop {
            if let Some(message) = take_message(&mut self.input)? {
                return Ok(message);
            }
            // Memory grows with what arrives, not with what a message announces.
            self.input.reserve(READ_BYTES);
            match self.stream.read_buf(&mut self.input).await {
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

/// Takes a message that has arrived whole.
fn take_message(input: &mut BytesMut) -> Result<Option<Message>, ConnectionError> {
    let Some([tag, length @ ..]) = input.first_chunk::<5>() else { return Ok(None) };
    let (tag, length) = (*tag, u32::from_be_bytes(*length) as usize);
    if length < 4 {
        return Err(ConnectionError::Protocol("a message has an invalid length field".to_owned()));
    }
    if input.len() <= length {
        return Ok(None);
    }
    input.advance(5);
    Ok(Some((tag, input.split_to(length - 4).freeze())))
}

/// A name in quotes, for use in a statement.
pub fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Text in quotes, for use in a statement.
pub(crate) fn literal(text: &str) -> String {
    let escape = if text.contains('\\') { " E" } else { "" };
    format!("{escape}'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_is_taken_once_it_is_whole() {
        let mut input = BytesMut::from(&b"D\0\0\0\x06\0"[..]);
        assert!(take_message(&mut input).unwrap().is_none());
        input.extend_from_slice(b"\0Z");
        assert_eq!(take_message(&mut input).unwrap(), Some((b'D', Bytes::from_static(b"\0\0"))));
        assert_eq!(&*input, b"Z");
        take_message(&mut BytesMut::from(&b"Z\0\0\0\x03"[..])).unwrap_err();
    }

    #[test]
    fn row_has_texts_and_nulls() {
        let bytes = Bytes::from_static(b"\0\x02\xff\xff\xff\xff\0\0\0\x02hi");
        assert_eq!(DataRow::read(bytes).unwrap().to_row(), [None, Some("hi".into())]);
        DataRow::read(Bytes::from_static(b"\0\x01\x7f\xff\xff\xffhi")).unwrap_err();
    }

    #[test]
    fn names_and_texts_are_quoted() {
        assert_eq!(quoted("a\"b"), "\"a\"\"b\"");
        assert_eq!(literal("it's"), "'it''s'");
        assert_eq!(literal("a\\b"), " E'a\\\\b'");
    }
}
