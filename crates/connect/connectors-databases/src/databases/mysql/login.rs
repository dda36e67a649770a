//! The greeting of the server, and passwords.

use bytes::Bytes;

use super::packet::Packets;
use super::{Address, Connection, ConnectionError, ERROR, OK, ServerError, tls};
use crate::databases::mysql::password;
use crate::databases::mysql::password::Method;
use crate::databases::reader::Reader;

/// What we ask of the protocol: long passwords and flags, the protocol of 4.1, transactions, methods of login by name.
const CAPABILITIES: u32 = 0x0000_0001 | 0x0000_0004 | 0x0000_0200 | 0x0000_2000 | 0x0000_8000 | 0x0008_0000;
const SSL: u32 = 0x0000_0800;
const PACKET_MAX: u32 = 0x0100_0000;
/// `utf8mb4_general_ci`
const COLLATION: u8 = 45;

/// The answers of the server while we log in.
const SWITCH: u8 = 0xFE;
const MORE: u8 = 0x01;

/// What follows in the method `caching_sha2_password`.
const IS_CACHED: &[u8] = &[MORE, 3];
const WANTS_PASSWORD: &[u8] = &[MORE, 4];
const ASKS_FOR_KEY: &[u8] = &[2];

/// What the server says first.
#[derive(Debug, PartialEq, Eq)]
struct Greeting {
    capabilities: u32,
    salt: Vec<u8>,
    method: String,
}

/// Opens a connection, encrypts it if that is wanted, and answers what the server asks until it is content.
pub(super) async fn log_in(address: &Address) -> Result<Connection, ConnectionError> {
    let stream = tls::connect(address).await?;
    let mut connection = Connection { stream, packets: Packets::default(), columns: 0 };
    let greeting = read_greeting(&connection.answer().await?)?;
    let is_encrypted = tls::is_wanted(address, greeting.capabilities & SSL != 0)?;
    if is_encrypted {
        connection.send(&header(CAPABILITIES | SSL)).await?;
        connection.stream = tls::encrypt(connection.stream, address).await?;
    }
    let method = Method::named(&greeting.method).unwrap_or(Method::Native);
    let proof = method.proof(&address.password, &greeting.salt);
    let flags = if is_encrypted { CAPABILITIES | SSL } else { CAPABILITIES };
    connection.send(&response(flags, address, method, &proof)).await?;
    let mut login = Login { connection, address, method, salt: greeting.salt, is_encrypted };
    loop {
        let packet = login.connection.packet().await?;
        match packet.first() {
            Some(&OK) => return Ok(login.connection),
            Some(&ERROR) => return Err(ConnectionError::Server(ServerError::read(&packet))),
            Some(&SWITCH) => login.switch(packet).await?,
            _ => login.go_on(&packet).await?,
        }
    }
}

struct Login<'a> {
    connection: Connection,
    address: &'a Address,
    method: Method,
    salt: Vec<u8>,
    is_encrypted: bool,
}

impl Login<'_> {
    /// The user has another method than the server proposed.
    async fn switch(&mut self, packet: Bytes) -> Result<(), ConnectionError> {
        let mut reader = Reader::new("AuthSwitchRequest", packet);
        reader.u8("kind")?;
        if reader.left() == 0 {
            return Err(ConnectionError::Login("mysql_old_password".to_owned()));
        }
        let name = reader.terminated("method")?;
        self.method = Method::named(&name).ok_or_else(|| ConnectionError::Login(name.to_string()))?;
        self.salt = challenge(self.method, &reader.rest()).to_vec();
        let proof = self.method.proof(&self.address.password, &self.salt);
        self.connection.send(&proof).await
    }

    /// `caching_sha2_password` wants the password itself, if the server has not seen it for a while.
    async fn go_on(&mut self, packet: &Bytes) -> Result<(), ConnectionError> {
        match &**packet {
            IS_CACHED => Ok(()),
            WANTS_PASSWORD if self.is_encrypted => {
                self.connection.send(&[self.address.password.as_bytes(), &[0]].concat()).await
            }
            WANTS_PASSWORD => self.connection.send(ASKS_FOR_KEY).await,
            [MORE, key @ ..] => {
                let secret = password::encrypted(&self.address.password, &self.salt, key);
                let secret = secret.ok_or_else(|| {
                    ConnectionError::Protocol(
                        "the server's public key for password encryption cannot be read".to_owned(),
                    )
                })?;
                self.connection.send(&secret).await
            }
            _ => {
                Err(ConnectionError::Protocol("the authentication response has an unknown format".to_owned()))
            }
        }
    }
}

fn read_greeting(packet: &Bytes) -> Result<Greeting, ConnectionError> {
    let mut reader = Reader::new("Handshake", packet.clone());
    let version = reader.u8("protocol")?;
    if version != 10 {
        return Err(ConnectionError::Protocol(format!(
            "the protocol version is {version}, expected 10; check that the host and port are those of a MySQL or MariaDB server"
        )));
    }
    reader.terminated_bytes("version of the server")?;
    reader.low_first("thread", 4)?;
    let mut salt = reader.bytes("salt", 8)?.to_vec();
    reader.u8("filler")?;
    let low = reader.low_first("capabilities", 2)?;
    reader.bytes("collation and status", 3)?;
    let high = reader.low_first("capabilities", 2)?;
    let length = usize::from(reader.u8("length of the salt")?);
    reader.bytes("reserved", 10)?;
    let rest = reader.bytes("salt", length.saturating_sub(8).max(13))?;
    salt.extend_from_slice(without_end(&rest));
    let method = if reader.left() > 0 { reader.terminated("method")?.to_string() } else { String::new() };
    let capabilities = u32::try_from(low | high << 16).unwrap_or_default();
    Ok(Greeting { capabilities, salt, method })
}

/// The first part of the answer, which alone precedes encryption.
fn header(capabilities: u32) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(32);
    bytes.extend_from_slice(&capabilities.to_le_bytes());
    bytes.extend_from_slice(&PACKET_MAX.to_le_bytes());
    bytes.push(COLLATION);
    bytes.resize(32, 0);
    bytes
}

fn response(capabilities: u32, address: &Address, method: Method, proof: &[u8]) -> Vec<u8> {
    let mut bytes = header(capabilities);
    bytes.extend_from_slice(address.user.as_bytes());
    bytes.push(0);
    bytes.push(u8::try_from(proof.len()).unwrap_or_default());
    bytes.extend_from_slice(proof);
    bytes.extend_from_slice(method.name().as_bytes());
    bytes.push(0);
    bytes
}

/// The challenge of ed25519 is 32 random bytes, of which the last may be zero.
fn challenge(method: Method, bytes: &[u8]) -> &[u8] {
    if method == Method::Ed25519 { bytes } else { without_end(bytes) }
}

/// A zero byte ends the salt and is no part of it.
fn without_end(salt: &[u8]) -> &[u8] {
    salt.strip_suffix(&[0]).unwrap_or(salt)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn greeting_has_salt_and_method() {
        let bytes = b"\x0a9.6.0\0\x08\0\0\0abcdefgh\0\xff\xff\xff\x02\0\xff\xdf\x15\0\0\0\0\0\0\0\0\0\0ijklmnopqrst\0caching_sha2_password\0";
        let greeting = read_greeting(&Bytes::from_static(bytes)).unwrap();
        assert_eq!(
            (&*greeting.salt, &*greeting.method),
            (&b"abcdefghijklmnopqrst"[..], "caching_sha2_password")
        );
        assert!(greeting.capabilities & SSL != 0);
        for length in 0..bytes.len() - 23 {
            assert!(read_greeting(&Bytes::from_static(&bytes[..length])).is_err(), "{length}");
        }
    }

    #[test]
    fn ed25519_challenge_ends_in_zero() {
        assert_eq!(challenge(Method::Ed25519, &[0; 32]).len(), 32);
        assert_eq!(challenge(Method::Native, b"abcdefghijklmnopqrst\0").len(), 20);
    }
}
