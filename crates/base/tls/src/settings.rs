//! Kafka's `ssl.*` keys and the settings of rustls for them.

use std::fmt;
use std::fs;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::CertificateDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion, version};
use tracing::warn;

use crate::any_certificate::AnyCertificate;
use crate::error::TlsError;
use crate::keys::{Entries, KeyPair};
use crate::own_certificate::OwnCertificate;
use crate::trust::{ClientTrust, ServerTrust, TrustStore};
use crate::{jks, pem, pkcs12};

const KEYSTORE: &str = "ssl.keystore.location";
const KEYSTORE_KEY: &str = "ssl.keystore.key";
const TRUSTSTORE: &str = "ssl.truststore.location";
const TRUSTSTORE_CERTIFICATES: &str = "ssl.truststore.certificates";

/// Whether clients need a certificate: `ssl.client.auth`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ClientAuth {
    /// The server does not request one.
    #[default]
    None,
    /// The server requests one, but clients may have none.
    Requested,
    /// The server requires one.
    Required,
}

/// The values of Kafka's `ssl.*` keys, one field for each.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct TlsSettings {
    /// `ssl.keystore.type`: `PEM`, or a format of Java's. `JKS` and `PKCS12` are distinguished by the file's content.
    pub keystore_type: String,
    /// `ssl.keystore.location`
    pub keystore_location: Option<String>,
    /// `ssl.keystore.password`
    pub keystore_password: Option<String>,
    /// `ssl.key.password`
    pub key_password: Option<String>,
    /// `ssl.keystore.key`
    pub keystore_key: Option<String>,
    /// `ssl.keystore.certificate.chain`
    pub keystore_certificate_chain: Option<String>,
    /// `ssl.truststore.type`
    pub truststore_type: String,
    /// `ssl.truststore.location`
    pub truststore_location: Option<String>,
    /// `ssl.truststore.password`
    pub truststore_password: Option<String>,
    /// `ssl.truststore.certificates`
    pub truststore_certificates: Option<String>,
    /// `ssl.enabled.protocols`; empty for all.
    pub enabled_protocols: Vec<String>,
    /// `ssl.cipher.suites`; empty for all.
    pub cipher_suites: Vec<String>,
    /// `ssl.endpoint.identification.algorithm`; if it is empty, the server's host name is not checked.
    pub endpoint_identification_algorithm: String,
}

/// Without passwords and keys.
impl fmt::Debug for TlsSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsSettings")
            .field("keystore_location", &self.keystore_location)
            .field("truststore_location", &self.truststore_location)
            .finish_non_exhaustive()
    }
}

impl TlsSettings {
    /// Reads Kafka's `ssl.*` keys. `value` returns the value of a key, or `None` if it is not set.
    ///
    /// # Errors
    ///
    /// Errors of `value`.
    pub fn from_keys<E>(value: impl Fn(&str) -> Result<Option<String>, E>) -> Result<Self, E> {
        let text = |name: &str, default: &str| Ok(value(name)?.unwrap_or_else(|| default.to_owned()));
        let list = |name: &str| {
            let texts = value(name)?.unwrap_or_default();
            let texts = texts.split(',').map(str::trim).filter(|text| !text.is_empty());
            Ok(texts.map(str::to_owned).collect())
        };
        Ok(Self {
            keystore_type: text("ssl.keystore.type", "JKS")?,
            keystore_location: value("ssl.keystore.location")?,
            keystore_password: value("ssl.keystore.password")?,
            key_password: value("ssl.key.password")?,
            keystore_key: value("ssl.keystore.key")?,
            keystore_certificate_chain: value("ssl.keystore.certificate.chain")?,
            truststore_type: text("ssl.truststore.type", "JKS")?,
            truststore_location: value("ssl.truststore.location")?,
            truststore_password: value("ssl.truststore.password")?,
            truststore_certificates: value("ssl.truststore.certificates")?,
            enabled_protocols: list("ssl.enabled.protocols")?,
            cipher_suites: list("ssl.cipher.suites")?,
            endpoint_identification_algorithm: text("ssl.endpoint.identification.algorithm", "https")?,
        })
    }

    /// The settings of a server. Reads the stores.
    ///
    /// # Errors
    ///
    /// There is no key store, a store cannot be read, or the settings contradict each other.
    pub fn server(&self, client_auth: ClientAuth) -> Result<Arc<ServerConfig>, TlsError> {
        let provider = self.provider()?;
        let pair = self.key_pair()?.ok_or_else(|| {
            TlsError::Settings(format!(
                "a listener with TLS needs a key and its certificate: set {KEYSTORE}, or {KEYSTORE_KEY} with ssl.keystore.certificate.chain"
            ))
        })?;
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&self.versions()?)
            .map_err(refused)?;
        let builder = match client_auth {
            ClientAuth::None => builder.with_no_client_auth(),
            ClientAuth::Requested | ClientAuth::Required => {
                let (roots, certificates) = self.trusted()?;
                let store =
                    TrustStore { certificates, algorithms: provider.signature_verification_algorithms };
                let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider));
                let verifier = match client_auth {
                    ClientAuth::Requested => verifier.allow_unauthenticated(),
                    _ => verifier,
                };
                let webpki = verifier.build().map_err(|error| TlsError::Rustls(error.to_string()))?;
                builder.with_client_cert_verifier(Arc::new(ClientTrust { webpki, store }))
            }
        };
        let mut config = builder.with_cert_resolver(pair.presented(&provider)?);
        // Responses may be gigabytes, and each small TLS record would add a tag.
        config.max_fragment_size = None;
        Ok(Arc::new(config))
    }

    /// The settings of a client. Reads the stores.
    ///
    /// # Errors
    ///
    /// A store cannot be read, or the settings contradict each other.
    pub fn client(&self) -> Result<Arc<ClientConfig>, TlsError> {
        self.client_of(self.trusted()?, None)
    }

    /// The settings of a client for other servers of the same service. They may also have this key store's certificate, whose host
    /// names are then not checked: it is for the name by which clients reach them all.
    ///
    /// # Errors
    ///
    /// As [`client`](Self::client).
    pub fn peer_client(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let own = self.key_pair()?.and_then(|pair| pair.chain.into_iter().next());
        let trusted = self.trusted().or_else(|error| {
            let own = own.clone().ok_or(error)?;
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates([own]);
            Ok((Arc::new(roots), Vec::new()))
        })?;
        self.client_of(trusted, own)
    }

    fn client_of(
        &self,
        (roots, certificates): (Arc<RootCertStore>, Vec<CertificateDer<'static>>),
        own: Option<CertificateDer<'static>>,
    ) -> Result<Arc<ClientConfig>, TlsError> {
        let provider = self.provider()?;
        let store = TrustStore { certificates, algorithms: provider.signature_verification_algorithms };
        let webpki = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider))
            .build()
            .map_err(|error| TlsError::Rustls(error.to_string()))?;
        let checks_host = !self.endpoint_identification_algorithm.trim().is_empty();
        let mut verifier: Arc<dyn ServerCertVerifier> = Arc::new(ServerTrust { webpki, store, checks_host });
        if let Some(own) = own {
            verifier = Arc::new(OwnCertificate { own, others: verifier });
        }
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&self.versions()?)
            .map_err(refused)?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let config = match self.key_pair()? {
            Some(pair) => builder.with_client_cert_resolver(pair.presented(&provider)?),
            None => builder.with_no_client_auth(),
        };
        Ok(Arc::new(config))
    }

    /// The settings of a client that accepts any certificate, for users who ask for encryption only.
    ///
    /// # Errors
    ///
    /// The key store cannot be read, or the settings contradict each other.
    pub fn unchecked_client(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let provider = self.provider()?;
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&self.versions()?)
            .map_err(refused)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AnyCertificate(
                provider.signature_verification_algorithms,
            )));
        Ok(Arc::new(match self.key_pair()? {
            Some(pair) => builder.with_client_cert_resolver(pair.presented(&provider)?),
            None => builder.with_no_client_auth(),
        }))
    }

    /// The private key and certificates of the key store, if there is one.
    ///
    /// # Errors
    ///
    /// The store cannot be read, or has no private key.
    pub fn key_pair(&self) -> Result<Option<KeyPair>, TlsError> {
        if let Some(key) = &self.keystore_key {
            self.refuse_location(KEYSTORE_KEY, &self.keystore_location, &self.keystore_type)?;
            let Some(chain) = &self.keystore_certificate_chain else {
                return Err(TlsError::Settings(format!(
                    "{KEYSTORE_KEY} is set without ssl.keystore.certificate.chain"
                )));
            };
            let pair = pem::key_pair(key, chain, self.key_password.as_deref());
            return pair.map(Some).map_err(|problem| TlsError::store(KEYSTORE_KEY, problem));
        }
        if self.keystore_certificate_chain.is_some() {
            return Err(TlsError::Settings(format!(
                "ssl.keystore.certificate.chain is set without {KEYSTORE_KEY}"
            )));
        }
        let Some(path) = &self.keystore_location else {
            return match self.keystore_password {
                Some(_) => {
                    Err(TlsError::Settings(format!("ssl.keystore.password is set without {KEYSTORE}")))
                }
                None => Ok(None),
            };
        };
        let bytes = read(KEYSTORE, path)?;
        let of_file = |problem: String| TlsError::store(KEYSTORE, format!("{path}: {problem}"));
        if is_pem(&self.keystore_type) {
            if self.keystore_password.is_some() {
                return Err(TlsError::Settings(
                    "ssl.keystore.password is not for PEM files: set ssl.key.password if the key is encrypted".to_owned(),
                ));
            }
            let text = String::from_utf8_lossy(&bytes);
            let pair = pem::key_pair(&text, &text, self.key_password.as_deref());
            return pair.map(Some).map_err(of_file);
        }
        let store_password = self.keystore_password.as_deref();
        let entries = open_store(&bytes, store_password, self.key_password.as_deref().or(store_password))
            .map_err(of_file)?;
        let pair = entries.pair.ok_or_else(|| of_file("has no private key".to_owned()))?;
        Ok(Some(pair))
    }

    /// The trusted certificates: those of the trust store, or else those of the operating system.
    fn trusted(&self) -> Result<(Arc<RootCertStore>, Vec<CertificateDer<'static>>), TlsError> {
        let trusted = self.trust_store()?;
        let mut roots = RootCertStore::empty();
        let Some(trusted) = trusted else {
            let found = rustls_native_certs::load_native_certs();
            roots.add_parsable_certificates(found.certs);
            if roots.is_empty() {
                return Err(TlsError::Settings(format!(
                    "this machine has no certificates of authorities: set {TRUSTSTORE}"
                )));
            }
            return Ok((Arc::new(roots), Vec::new()));
        };
        let (_, unreadable) = roots.add_parsable_certificates(trusted.iter().cloned());
        if unreadable > 0 {
            warn!(count = unreadable, "certificates of the trust store cannot be read");
        }
        if roots.is_empty() {
            return Err(TlsError::Settings(
                "the trust store has no trusted certificate: add one by `keytool -importcert`, or for a store that openssl writes, with \
                 `-jdktrust anyExtendedKeyUsage`"
                    .to_owned(),
            ));
        }
        Ok((Arc::new(roots), trusted))
    }

    fn trust_store(&self) -> Result<Option<Vec<CertificateDer<'static>>>, TlsError> {
        if let Some(text) = &self.truststore_certificates {
            self.refuse_location(TRUSTSTORE_CERTIFICATES, &self.truststore_location, &self.truststore_type)?;
            let found = pem::certificates(text);
            return found.map(Some).map_err(|problem| TlsError::store(TRUSTSTORE_CERTIFICATES, problem));
        }
        let Some(path) = &self.truststore_location else {
            return match self.truststore_password {
                Some(_) => {
                    Err(TlsError::Settings(format!("ssl.truststore.password is set without {TRUSTSTORE}")))
                }
                None => Ok(None),
            };
        };
        let bytes = read(TRUSTSTORE, path)?;
        let of_file = |problem: String| TlsError::store(TRUSTSTORE, format!("{path}: {problem}"));
        if is_pem(&self.truststore_type) {
            if self.truststore_password.is_some() {
                return Err(TlsError::Settings("ssl.truststore.password is not for PEM files".to_owned()));
            }
            return pem::certificates(&String::from_utf8_lossy(&bytes)).map(Some).map_err(of_file);
        }
        open_store(&bytes, self.truststore_password.as_deref(), None)
            .map(|entries| Some(entries.trusted))
            .map_err(of_file)
    }

    fn refuse_location(&self, key: &str, location: &Option<String>, kind: &str) -> Result<(), TlsError> {
        if !is_pem(kind) {
            return Err(TlsError::Settings(format!("{key} is PEM: set the type of its store to PEM")));
        }
        match location {
            Some(_) => {
                Err(TlsError::Settings(format!("{key} and a file for the same store are both set: keep one")))
            }
            None => Ok(()),
        }
    }

    fn versions(&self) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
        if self.enabled_protocols.is_empty() {
            return Ok(vec![&version::TLS13, &version::TLS12]);
        }
        let has = |name: &str| self.enabled_protocols.iter().any(|protocol| protocol.trim() == name);
        let known = [("TLSv1.3", &version::TLS13), ("TLSv1.2", &version::TLS12)];
        let versions: Vec<_> =
            known.into_iter().filter(|(name, _)| has(name)).map(|(_, version)| version).collect();
        if versions.is_empty() {
            return Err(TlsError::Settings(format!(
                "ssl.enabled.protocols: none of {} is supported; TLSv1.2 and TLSv1.3 are",
                self.enabled_protocols.join(", ")
            )));
        }
        Ok(versions)
    }

    /// The supported cipher suites, or only the enabled ones.
    fn provider(&self) -> Result<Arc<CryptoProvider>, TlsError> {
        let mut provider = aws_lc_rs::default_provider();
        if self.cipher_suites.is_empty() {
            return Ok(Arc::new(provider));
        }
        let name_of = |suite: &rustls::SupportedCipherSuite| {
            suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_")
        };
        let all: Vec<String> = provider.cipher_suites.iter().map(name_of).collect();
        provider
            .cipher_suites
            .retain(|suite| self.cipher_suites.iter().any(|name| name.trim() == name_of(suite)));
        if provider.cipher_suites.is_empty() {
            return Err(TlsError::Settings(format!(
                "ssl.cipher.suites: none of {} is supported; these are: {}",
                self.cipher_suites.join(", "),
                all.join(", ")
            )));
        }
        Ok(Arc::new(provider))
    }
}

fn is_pem(kind: &str) -> bool {
    kind.trim().eq_ignore_ascii_case("PEM")
}

/// As in Java, both formats are accepted for either type.
fn open_store(bytes: &[u8], password: Option<&str>, key_password: Option<&str>) -> Result<Entries, String> {
    if jks::is_jks(bytes) {
        return jks::read(bytes, password, key_password);
    }
    if bytes.starts_with(b"-----BEGIN") {
        return Err("is a PEM file: set the type of its store to PEM".to_owned());
    }
    pkcs12::read(bytes, password.unwrap_or_default())
}

fn read(key: &'static str, path: &str) -> Result<Vec<u8>, TlsError> {
    fs::read(path).map_err(|error| TlsError::Unreadable { key, path: path.to_owned(), error })
}

fn refused(error: rustls::Error) -> TlsError {
    TlsError::Rustls(error.to_string())
}
