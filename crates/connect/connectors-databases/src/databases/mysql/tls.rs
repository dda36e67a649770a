//! The socket, with TLS as `database.ssl.mode` says.

use std::sync::Arc;

use ottla_connect_core::choices;
use ottla_http::socket::notice_silence;
use ottla_tls::TlsSettings;
use ottla_tls::rustls::ClientConfig;
use ottla_tls::rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::{Address, ConnectionError, Stream};

choices! {
    /// `database.ssl.mode` of MySQL: whether the connection is encrypted, and what is checked.
    SslMode {
        /// Encrypted if the server can.
        "preferred" => Preferred,
        /// Never encrypted.
        "disabled" => Disabled,
        /// Encrypted; the server's certificate is not checked.
        "required" => Required,
        /// With a trusted certificate.
        "verify_ca" => VerifyCa,
        /// With a trusted certificate for this host.
        "verify_identity" => VerifyIdentity,
    }
}

choices! {
    /// The same of MariaDB, which has names of its own.
    MariaDbSslMode {
        /// Never encrypted.
        "disable" => Disable,
        /// Encrypted; the server's certificate is not checked.
        "trust" => Trust,
        /// With a trusted certificate.
        "verify-ca" => VerifyCa,
        /// With a trusted certificate for this host.
        "verify-full" => VerifyFull,
    }
}

impl From<MariaDbSslMode> for SslMode {
    fn from(mode: MariaDbSslMode) -> Self {
        match mode {
            MariaDbSslMode::Disable => Self::Disabled,
            MariaDbSslMode::Trust => Self::Required,
            MariaDbSslMode::VerifyCa => Self::VerifyCa,
            MariaDbSslMode::VerifyFull => Self::VerifyIdentity,
        }
    }
}

/// Key stores in the formats of Java, or in PEM.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// `database.ssl.keystore`: our key and certificate.
    pub keystore: Option<String>,
    /// `database.ssl.keystore.password`
    pub keystore_password: Option<String>,
    /// `database.ssl.truststore`: the certificates to trust, instead of the system's.
    pub truststore: Option<String>,
    /// `database.ssl.truststore.password`
    pub truststore_password: Option<String>,
}

pub(super) async fn connect(address: &Address) -> Result<Box<dyn Stream>, ConnectionError> {
    let socket = TcpStream::connect((&*address.host, address.port)).await?;
    socket.set_nodelay(true)?;
    notice_silence(&socket)?;
    Ok(Box::new(socket))
}

/// Whether the connection is to be encrypted, once the server has said whether it can.
pub(super) fn is_wanted(address: &Address, has_tls: bool) -> Result<bool, ConnectionError> {
    match address.ssl_mode {
        SslMode::Disabled => Ok(false),
        SslMode::Preferred => Ok(has_tls),
        _ if has_tls => Ok(true),
        _ => {
            let problem = "the server has TLS disabled: set ssl_cert and ssl_key on the server, or disable database.ssl.mode in the connector";
            Err(ConnectionError::Tls(problem.to_owned()))
        }
    }
}

pub(super) async fn encrypt(
    stream: Box<dyn Stream>,
    address: &Address,
) -> Result<Box<dyn Stream>, ConnectionError> {
    let name = ServerName::try_from(address.host.clone());
    let name = name.map_err(|_| ConnectionError::Tls(format!("'{}' is not a host name", address.host)))?;
    let connector = TlsConnector::from(config(address)?);
    let stream = connector.connect(name, stream).await.map_err(|error| {
        let host = &address.host;
        ConnectionError::Tls(format!(
            "{error}; check database.ssl.truststore, and that the certificate is valid for {host}"
        ))
    })?;
    Ok(Box::new(stream))
}

fn config(address: &Address) -> Result<Arc<ClientConfig>, ConnectionError> {
    let files = &address.tls_files;
    let is_checked = matches!(address.ssl_mode, SslMode::VerifyCa | SslMode::VerifyIdentity);
    let identification = if address.ssl_mode == SslMode::VerifyIdentity { "https" } else { "" };
    let settings = TlsSettings {
        keystore_type: kind(files.keystore.as_deref()),
        keystore_location: files.keystore.clone(),
        keystore_password: files.keystore_password.clone(),
        truststore_type: kind(files.truststore.as_deref()),
        truststore_location: files.truststore.clone(),
        truststore_password: files.truststore_password.clone(),
        endpoint_identification_algorithm: identification.to_owned(),
        ..TlsSettings::default()
    };
    if is_checked { settings.client() } else { settings.unchecked_client() }
        .map_err(|error| ConnectionError::Tls(error.to_string()))
}

fn kind(file: Option<&str>) -> String {
    let is_pem = file.is_some_and(|file| file.ends_with(".pem") || file.ends_with(".crt"));
    if is_pem { "PEM" } else { "JKS" }.to_owned()
}
