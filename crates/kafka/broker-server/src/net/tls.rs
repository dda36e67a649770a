//! Encrypts and decrypts the bytes of a connection.
//!
//! The connections of a thread share their buffers. A connection itself keeps only encrypted bytes that its socket did not take,
//! and the received part of an incomplete record.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use futures_util::FutureExt;
use ottla_broker::io_pool::BULK_BYTES;
use ottla_tls::rustls::ServerConfig;
use ottla_tls::rustls::pki_types::CertificateDer;
use ottla_tls::rustls::server::UnbufferedServerConnection;
use ottla_tls::rustls::unbuffered::{ConnectionState, EncodeError, EncryptError, UnbufferedStatus};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::outgoing::{Outgoing, WriteError};

/// Bytes that are read or encrypted at once: four full records.
const BATCH_BYTES: usize = 64 << 10;
/// The same with the overhead of encryption and an incomplete record from before.
const ENCRYPTED_BYTES: usize = BATCH_BYTES + (20 << 10);

thread_local! {
    static PLAIN: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static ENCRYPTED: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// The client broke the TLS protocol or was not trusted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("TLS failed: {0}")]
pub(crate) struct TlsFailure(String);

impl TlsFailure {
    fn new(error: ottla_tls::rustls::Error) -> Self {
        use ottla_tls::rustls::{Error, InvalidMessage};
        Self(match error {
            Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
                "the client does not use TLS; set security.protocol=SSL or SASL_SSL".to_owned()
            }
            error => error.to_string(),
        })
    }
}

/// The TLS session of one connection.
pub(super) struct TlsSession {
    session: UnbufferedServerConnection,
    /// The received part of an incomplete record.
    received: BytesMut,
    /// Encrypted bytes that the socket has not taken yet.
    unsent: BytesMut,
    /// Whether the client has closed its side of the session.
    is_closed: bool,
}

impl TlsSession {
    pub(super) fn new(config: Arc<ServerConfig>) -> Result<Self, TlsFailure> {
        let session = UnbufferedServerConnection::new(config).map_err(TlsFailure::new)?;
        Ok(Self { session, received: BytesMut::new(), unsent: BytesMut::new(), is_closed: false })
    }

    /// Whether the handshake is done.
    pub(super) fn is_established(&self) -> bool {
        !self.session.is_handshaking()
    }

    /// The client's certificate, if it sent one.
    pub(super) fn client_certificate(&self) -> Option<&CertificateDer<'static>> {
        self.session.peer_certificates()?.first()
    }

    /// Reads the bytes that have arrived, decrypts them and passes them to `take`. Returns false if the client has closed the
    /// connection.
    pub(super) fn read(
        &mut self,
        socket: &mut TcpStream,
        mut take: impl FnMut(&[u8]),
    ) -> io::Result<Result<bool, TlsFailure>> {
        ENCRYPTED.with_borrow_mut(|buffer| {
            buffer.resize(ENCRYPTED_BYTES, 0);
            let before = self.received.len();
            // An incomplete record fits: it is shorter than the space beyond a batch.
            buffer[..before].copy_from_slice(&self.received);
            let end = before + BATCH_BYTES.min(buffer.len() - before);
            let Some(read) = socket.read(&mut buffer[before..end]).now_or_never() else {
                return Ok(Ok(true));
            };
            let read = read?;
            if read == 0 {
                return Ok(Ok(false));
            }
            self.received.clear();
            let processed = self.process(&mut buffer[..before + read], &mut take);
            if processed.is_err() {
                // Sends the alert that tells the client why.
                let _ = self.process(&mut [], &mut take);
                let _ = socket.try_write(&self.unsent);
            }
            Ok(processed.map(|()| !self.is_closed))
        })
    }

    /// Processes received bytes, and keeps an incomplete record at their end.
    fn process(&mut self, received: &mut [u8], take: &mut impl FnMut(&[u8])) -> Result<(), TlsFailure> {
        let mut done = 0;
        loop {
            let UnbufferedStatus { discard, state } = self.session.process_tls_records(&mut received[done..]);
            let mut goes_on = true;
            match state.map_err(TlsFailure::new)? {
                ConnectionState::ReadTraffic(mut traffic) => {
                    while let Some(record) = traffic.next_record() {
                        take(record.map_err(TlsFailure::new)?.payload);
                    }
                }
                ConnectionState::EncodeTlsData(mut data) => {
                    let from = self.unsent.len();
                    if let Err(EncodeError::InsufficientSize(size)) = data.encode(&mut []) {
                        self.unsent.resize(from + size.required_size, 0);
                        let written = data.encode(&mut self.unsent[from..]);
                        self.unsent.truncate(from + written.unwrap_or(0));
                    }
                }
                ConnectionState::TransmitTlsData(data) => data.done(),
                ConnectionState::PeerClosed => self.is_closed = true,
                _ => goes_on = false,
            }
            done += discard;
            if !goes_on {
                self.received.extend_from_slice(&received[done..]);
                return Ok(());
            }
        }
    }

    /// Writes until the socket takes no more, or has got [`BULK_BYTES`]. Returns whether all is written.
    pub(super) fn write(&mut self, socket: &TcpStream, outgoing: &mut Outgoing) -> Result<bool, WriteError> {
        let mut taken = 0;
        loop {
            while !self.unsent.is_empty() {
                match socket.try_write(&self.unsent) {
                    Ok(written) => self.unsent.advance(written),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                    Err(error) => return Err(error.into()),
                }
            }
            if outgoing.is_empty() {
                self.unsent = BytesMut::new();
                return Ok(true);
            }
            if taken >= BULK_BYTES {
                return Ok(false);
            }
            PLAIN.with_borrow_mut(|plain| {
                plain.resize(BATCH_BYTES, 0);
                let filled = outgoing.take(plain)?;
                taken += filled;
                ENCRYPTED.with_borrow_mut(|encrypted| {
                    encrypted.resize(ENCRYPTED_BYTES, 0);
                    let len = self.encrypt(&plain[..filled], encrypted)?;
                    let written = match socket.try_write(&encrypted[..len]) {
                        Ok(written) => written,
                        Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
                        Err(error) => return Err(error.into()),
                    };
                    self.unsent.extend_from_slice(&encrypted[written..len]);
                    Ok::<_, WriteError>(())
                })
            })?;
        }
    }

    /// Encrypts bytes, and returns the length of the result.
    fn encrypt(&mut self, plain: &[u8], encrypted: &mut Vec<u8>) -> io::Result<usize> {
        let mut len = 0;
        loop {
            let UnbufferedStatus { state, .. } = self.session.process_tls_records(&mut []);
            match state.map_err(io::Error::other)? {
                // Such as the response to a key update.
                ConnectionState::EncodeTlsData(mut data) => {
                    len += data.encode(&mut encrypted[len..]).map_err(io::Error::other)?;
                }
                ConnectionState::TransmitTlsData(data) => data.done(),
                ConnectionState::WriteTraffic(mut traffic) => {
                    let written = match traffic.encrypt(plain, &mut encrypted[len..]) {
                        Err(EncryptError::InsufficientSize(size)) => {
                            encrypted.resize(len + size.required_size, 0);
                            traffic.encrypt(plain, &mut encrypted[len..])
                        }
                        written => written,
                    };
                    return Ok(len + written.map_err(io::Error::other)?);
                }
                _ => return Err(io::ErrorKind::NotConnected.into()),
            }
        }
    }
}
