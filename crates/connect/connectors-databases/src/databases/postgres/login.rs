//! Passwords: SCRAM-SHA-256, MD5, plain, and the digest of Redshift.

use bytes::{BufMut as _, Bytes, BytesMut};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;
use sha2::{Digest as _, Sha256};

use super::{Address, Connection, ConnectionError, ServerError};
use crate::databases::reader::Reader;

/// The requests of the server.
const OK: u32 = 0;
const PLAIN: u32 = 3;
const MD5: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;
const REDSHIFT_DIGEST: u32 = 13;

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
            REDSHIFT_DIGEST => {
                let nonce = ottla_debezium::clock::now().millis().to_string();
                digest_message(&mut rest, &address.password, nonce.as_bytes(), &mut answer)?;
            }
            other => {
                let problem = format!(
                    "the server requires the unsupported authentication method {other}; use scram-sha-256 or md5 in pg_hba.conf"
                );
                return Err(ConnectionError::Protocol(problem));
            }
        }
        connection.send(&answer).await?;
    }
}

/// The answer for a user of Redshift whose password is stored with SHA-256.
fn digest_message(
    request: &mut Reader,
    password: &str,
    nonce: &[u8],
    out: &mut BytesMut,
) -> Result<(), ConnectionError> {
    if let algorithm @ 1.. = request.u32("algorithm")? {
        return Err(ConnectionError::Protocol(format!(
            "the server requires the unsupported digest {algorithm}; set the user's password with md5 or sha256"
        )));
    }
    let mut sized = |name| request.u32(name).and_then(|length| request.bytes(name, length as usize));
    let (salt, server_nonce) = (sized("salt")?, sized("nonce")?);
    let stored = Sha256::new().chain_update(password).chain_update(salt).finalize();
    let digest = Sha256::new().chain_update(stored).chain_update(server_nonce).chain_update(nonce).finalize();
    out.put_u8(b'd');
    out.put_u32((12 + digest.len() + nonce.len()) as u32);
    for part in [&digest[..], nonce] {
        out.put_u32(part.len() as u32);
        out.put_slice(part);
    }
    Ok(())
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
    ConnectionError::Protocol("the SCRAM messages are out of order".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jdbc::ewkb::hexadecimal;

    #[test]
    fn digest_of_redshift() {
        let mut request =
            Reader::new("Authentication", Bytes::from_static(b"\0\0\0\0\0\0\0\x02ab\0\0\0\x01c"));
        let mut answer = BytesMut::new();
        digest_message(&mut request, "secret", b"17", &mut answer).unwrap();
        let digest = "db5b44474d83287dc734461a334e8e3db8dc5a7262778f169b9bc62d8cd12c70";
        assert_eq!(hexadecimal(&answer).to_lowercase(), format!("640000002e00000020{digest}000000023137"));
    }
}
