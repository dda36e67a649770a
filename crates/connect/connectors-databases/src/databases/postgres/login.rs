//! Passwords: SCRAM-SHA-256, MD5 and plain.

use bytes::{Bytes, BytesMut};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;

use super::{Address, Connection, ConnectionError, ServerError};
use crate::databases::reader::Reader;

/// The requests of the server.
const OK: u32 = 0;
const PLAIN: u32 = 3;
const MD5: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;

/// Answers what the server asks until it is content.
pub(super) async fn log_in(connection: &mut Connection, address: &Address) -> Result<(), ConnectionError> {
    let mut scram = None;
    loop {
        let (request, mut rest) = request(connection).await?;
        let mut answer = BytesMut::new();
        match request {
            OK => return Ok(()),
            PLAIN => frontend::password_message(address.password.as_bytes(), &mut answer)?,
            MD5 => {
                let salt = rest.u32("salt")?.to_be_bytes();
                let hash = md5_hash(address.user.as_bytes(), address.password.as_bytes(), salt);
                frontend::password_message(hash.as_bytes(), &mut answer)?;
            }
            SASL => {
                let started = ScramSha256::new(address.password.as_bytes(), ChannelBinding::unsupported());
                frontend::sasl_initial_response(SCRAM_SHA_256, started.message(), &mut answer)?;
                scram = Some(started);
            }
            SASL_CONTINUE => {
                let scram = scram.as_mut().ok_or_else(out_of_order)?;
                scram.update(&rest.rest())?;
                frontend::sasl_response(scram.message(), &mut answer)?;
            }
            SASL_FINAL => {
                // The server proves that it knows the password, too.
                scram.as_mut().ok_or_else(out_of_order)?.finish(&rest.rest())?;
                continue;
            }
            other => {
                let problem =
                    format!("it wants the login method {other}; use scram-sha-256 or md5 in pg_hba.conf");
                return Err(ConnectionError::Protocol(problem));
            }
        }
        connection.send(&answer).await?;
    }
}

async fn request(connection: &mut Connection) -> Result<(u32, Reader), ConnectionError> {
    loop {
        match connection.message().await? {
            (b'R', body) => {
                let mut reader = Reader::new("Authentication", body);
                return Ok((reader.u32("method")?, reader));
            }
            (b'E', body) => return Err(refused(body)),
            (b'N' | b'v', _) => {}
            (tag, _) => return Err(ConnectionError::unexpected(tag)),
        }
    }
}

fn refused(body: Bytes) -> ConnectionError {
    ServerError::read(body).map_or_else(Into::into, ConnectionError::Server)
}

fn out_of_order() -> ConnectionError {
    ConnectionError::Protocol("the messages of SCRAM are out of order".to_owned())
}
