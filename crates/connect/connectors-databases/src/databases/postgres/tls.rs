//! The socket, with TLS as `database.sslmode` says.

use std::fs;
use std::sync::Arc;

use bytes::BytesMut;
use ottla_connect_core::choices;
use ottla_http::socket::notice_silence;
use ottla_tls::TlsSettings;
use ottla_tls::rustls::ClientConfig;
use ottla_tls::rustls::pki_types::ServerName;
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::{Address, ConnectionError, Stream};

choices! {
    /// `database.sslmode`: whether the connection is encrypted, and what is checked.
    SslMode {
        /// Encrypted if the server can.
        "prefer" => Prefer,
        /// Never encrypted.
        "disable" => Disable,
        /// Not encrypted unless the server wants it, which is the same as prefer here.
        "allow" => Allow,
        /// Encrypted; the server's certificate is not checked, unless there is a root certificate.
        "require" => Require,
        /// With a trusted certificate.
        "verify-ca" => VerifyCa,
        /// With a trusted certificate for this host.
        "verify-full" => VerifyFull,
    }
}

/// Files in PEM.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// `database.sslrootcert`: the certificates to trust, instead of the system's.
    pub root_certificate: Option<String>,
    /// `database.sslcert`: our certificate.
    pub certificate: Option<String>,
    /// `database.sslkey`: its private key.
    pub key: Option<String>,
    /// `database.sslpassword`: the password of the key.
    pub password: Option<String>,
}

pub(super) async fn open(address: &Address) -> Result<Box<dyn Stream>, ConnectionError> {
    let mut socket = TcpStream::connect((&*address.host, address.port)).await?;
    socket.set_nodelay(true)?;
    notice_silence(&socket)?;
    if address.ssl_mode == SslMode::Disable {
        return Ok(Box::new(socket));
    }
    let mut request = BytesMut::new();
    frontend::ssl_request(&mut request);
    socket.write_all(&request).await?;
    match (socket.read_u8().await?, address.ssl_mode) {
        (b'S', _) => {}
        (_, SslMode::Prefer | SslMode::Allow) => return Ok(Box::new(socket)),
        _ => {
            let problem =
                "the server has TLS disabled: set ssl=on on the server, or sslmode=disable in the connector";
            return Err(ConnectionError::Tls(problem.to_owned()));
        }
    }
    let config = config(address.ssl_mode, &address.tls_files)?;
    let name = ServerName::try_from(address.host.clone());
    let name = name.map_err(|_| ConnectionError::Tls(format!("'{}' is not a host name", address.host)))?;
    let stream = TlsConnector::from(config).connect(name, socket).await.map_err(|error| {
        let host = &address.host;
        ConnectionError::Tls(format!(
            "{error}; check sslrootcert, and that the certificate is valid for {host}"
        ))
    })?;
    Ok(Box::new(stream))
}

fn config(mode: SslMode, files: &TlsFiles) -> Result<Arc<ClientConfig>, ConnectionError> {
    let settings = settings(mode, files)?;
    let is_checked =
        matches!(mode, SslMode::VerifyCa | SslMode::VerifyFull) || files.root_certificate.is_some();
    if is_checked { settings.client() } else { settings.unchecked_client() }
        .map_err(|error| ConnectionError::Tls(error.to_string()))
}

fn settings(mode: SslMode, files: &TlsFiles) -> Result<TlsSettings, ConnectionError> {
    let read = |key: &str, path: &Option<String>| {
        let text = path.as_ref().map(fs::read_to_string).transpose();
        text.map_err(|error| {
            let path = path.as_deref().unwrap_or_default();
            ConnectionError::Tls(format!("{key}={path}: {error}; the file must be in PEM format"))
        })
    };
    let root = read("sslrootcert", &files.root_certificate)?;
    let key = read("sslkey", &files.key)?;
    let pem = |text: &Option<String>| if text.is_some() { "PEM".to_owned() } else { String::new() };
    Ok(TlsSettings {
        truststore_type: pem(&root),
        keystore_type: pem(&key),
        truststore_certificates: root,
        keystore_key: key,
        keystore_certificate_chain: read("sslcert", &files.certificate)?,
        key_password: files.password.clone(),
        endpoint_identification_algorithm: if mode == SslMode::VerifyFull { "https" } else { "" }.to_owned(),
        ..TlsSettings::default()
    })
}
