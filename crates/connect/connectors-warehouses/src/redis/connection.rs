//! A connection to Redis: commands out, replies in.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use ottla_connect_core::TaskError;
use ottla_http::encrypt;
use ottla_link::{SocketOptions, Transport, open, resolve};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::resp::{Command, Reply};
use super::settings::RedisSettings;

/// So many bytes of commands are sent before their replies are read.
const PIPELINE_BYTES: usize = 1 << 20;

const CONNECT_LIMIT: Duration = Duration::from_secs(10);

/// An open connection.
pub(super) struct Connection {
    stream: Box<dyn Transport>,
    /// What has arrived of the next replies.
    buffer: BytesMut,
    limit: Duration,
}

impl Connection {
    /// Connects and logs in. Errors are sentences for the user.
    pub(super) async fn open(settings: &RedisSettings) -> io::Result<Self> {
        let address = &settings.address;
        let opened = async {
            let mut last =
                io::Error::new(io::ErrorKind::NotFound, "the host name does not resolve to an address");
            for target in resolve(&address.host, address.port).await.map_err(io::Error::other)? {
                match open(target, SocketOptions::default()).await {
                    Ok(stream) => return encrypt(stream, &address.host, settings.tls.as_ref()).await,
                    Err(error) => last = io::Error::other(error),
                }
            }
            Err(last)
        };
        let stream = timeout(CONNECT_LIMIT, opened).await.map_err(|_| late(CONNECT_LIMIT))??;
        let mut connection = Self { stream, buffer: BytesMut::new(), limit: settings.limit };
        let mut login = Vec::new();
        if let Some(password) = &address.password {
            let mut parts = vec!["AUTH"];
            parts.extend(address.user.as_deref());
            parts.push(password);
            login.push(Command::of(&parts));
        }
        if address.database > 0 {
            login.push(Command::of(&["SELECT", &address.database.to_string()]));
        }
        if let Some(name) = &address.client_name {
            login.push(Command::of(&["CLIENT", "SETNAME", name]));
        }
        for reply in connection.call(&login).await? {
            if let Reply::Error(error) = reply {
                return Err(io::Error::new(
                    io::ErrorKind::PermissionDenied,
                    format!("Redis rejected the login: {error}"),
                ));
            }
        }
        Ok(connection)
    }

    /// Whether the server has closed the connection.
    pub(super) async fn is_closed(&mut self) -> bool {
        let mut byte = [0];
        timeout(Duration::ZERO, self.stream.read(&mut byte)).await.is_ok()
    }

    /// Sends commands together, and returns one reply for each.
    pub(super) async fn call(&mut self, commands: &[Command]) -> io::Result<Vec<Reply>> {
        let mut replies = Vec::with_capacity(commands.len());
        let mut bytes = Vec::new();
        for (place, command) in commands.iter().enumerate() {
            command.encode(&mut bytes);
            if bytes.len() >= PIPELINE_BYTES || place + 1 == commands.len() {
                self.send(&bytes).await?;
                bytes.clear();
                while replies.len() <= place {
                    replies.push(self.reply().await?);
                }
            }
        }
        Ok(replies)
    }

    async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        let written = async {
            self.stream.write_all(bytes).await?;
            self.stream.flush().await
        };
        timeout(self.limit, written).await.map_err(|_| late(self.limit))?
    }

    async fn reply(&mut self) -> io::Result<Reply> {
        loop {
            if let Some((reply, length)) = Reply::decode(&self.buffer).map_err(io::Error::other)? {
                self.buffer.advance(length);
                return Ok(reply);
            }
            let read = timeout(self.limit, self.stream.read_buf(&mut self.buffer)).await;
            if read.map_err(|_| late(self.limit))?? == 0 {
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "Redis has closed the connection"));
            }
        }
    }
}

/// Sends commands over the open connection, or a new one.
pub(super) async fn call(
    kept: &mut Option<Connection>,
    settings: &RedisSettings,
    commands: &[Command],
) -> Result<Vec<Reply>, TaskError> {
    let mut open = kept.take();
    if let Some(connection) = &mut open
        && connection.is_closed().await
    {
        open = None;
    }
    let mut connection = match open {
        Some(connection) => connection,
        None => Connection::open(settings).await.map_err(|error| retriable_error(settings, error))?,
    };

    let replies = connection.call(commands).await.map_err(|error| retriable_error(settings, error))?;
    *kept = Some(connection);
    Ok(replies)
}

pub(super) fn retriable_error(settings: &RedisSettings, cause: impl ToString) -> TaskError {
    let address = &settings.address;
    TaskError::retriable(format!("Redis at {}:{}: {}", address.host, address.port, cause.to_string()))
}

fn late(limit: Duration) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("no response within {} s", limit.as_secs()))
}
