//! TLS around streams to servers that are no Kafka nodes.

use std::io;
use std::sync::Arc;

use ottla_tls::rustls::pki_types::ServerName;
use ottla_tls::rustls::{CertificateError, ClientConfig, Error, InvalidMessage};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

/// A stream of bytes to a server and back.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Settings that may have TLS for a client's connections.
pub trait ClientTls {
    /// None for connections without TLS.
    fn client_tls(&self) -> Option<Arc<ClientConfig>>;
}

impl ClientTls for Option<Arc<ClientConfig>> {
    fn client_tls(&self) -> Option<Arc<ClientConfig>> {
        self.clone()
    }
}

/// Encrypts a new stream to a host, if there are settings of TLS. The caller limits the time.
///
/// # Errors
///
/// The server speaks no TLS, or one of both sides does not trust the other.
pub async fn encrypt(
    stream: Box<dyn Transport>,
    host: &str,
    config: Option<&Arc<ClientConfig>>,
) -> io::Result<Box<dyn Transport>> {
    let Some(config) = config else { return Ok(stream) };
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    match TlsConnector::from(Arc::clone(config)).connect(name, stream).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) => Err(io::Error::new(error.kind(), explain(&error, host))),
    }
}

fn explain(error: &io::Error, host: &str) -> String {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        // A certificate that signs itself counts as that of an authority.
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::Other(_))) => {
            format!(
                "the certificate of {host} is not trusted: add it or its CA certificate to the trust store"
            )
        }
        Some(Error::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. },
        )) => {
            format!("the certificate of {host} has expired: replace it, or check this machine's clock")
        }
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            "the port speaks no TLS".to_owned()
        }
        Some(error) => format!("TLS with {host} failed: {error}"),
        None => format!("TLS with {host} failed: {error}"),
    }
}
