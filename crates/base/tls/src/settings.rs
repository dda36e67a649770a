//! Kafka's `ssl.*` keys and the settings of rustls for them.

use std::fmt;
use std::fs;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::CertificateDer;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ServerSessionMemoryCache, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion, version};
use tracing::warn;

use crate::any_certificate::AnyCertificate;
use crate::error::TlsError;
use crate::expiry::Expiry;
use crate::handshake::{ClientStores, ClientVerifier, Hints, ServerStores};
use crate::keys::{Entries, KeyPair};
use crate::own_certificate::OwnCertificate;
use crate::renewal::{Renewed, StoreWatch};
use crate::trust::{ClientTrust, ServerTrust, TrustStore};
use crate::{jks, pem, pkcs12};

const KEYSTORE: &str = "ssl.keystore.location";
const KEYSTORE_KEY: &str = "ssl.keystore.key";
const KEYSTORE_CHAIN: &str = "ssl.keystore.certificate.chain";
const TRUSTSTORE: &str = "ssl.truststore.location";
const TRUSTSTORE_CERTIFICATES: &str = "ssl.truststore.certificates";

/// How many sessions clients can resume at a port; the default of rustls.
const SESSIONS_MAX: usize = 256;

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
    /// See [`with_files`](Self::with_files).
    pub pem_files: PemFiles,
}

/// The files from which a configuration provider has taken values in PEM.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PemFiles {
    key: Option<String>,
    chain: Option<String>,
    trusted: Option<String>,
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
            pem_files: PemFiles::default(),
        })
    }

    /// The keys that [`from_keys`](Self::from_keys) reads as these settings, each with its value, and with the file that
    /// [`with_files`](Self::with_files) follows for it.
    pub fn to_keys(&self) -> Vec<(&'static str, String, Option<&str>)> {
        let PemFiles { key, chain, trusted } = &self.pem_files;
        let keys = [
            ("ssl.keystore.type", Some(self.keystore_type.clone()), &None),
            ("ssl.keystore.location", self.keystore_location.clone(), &None),
            ("ssl.keystore.password", self.keystore_password.clone(), &None),
            ("ssl.key.password", self.key_password.clone(), &None),
            (KEYSTORE_KEY, self.keystore_key.clone(), key),
            (KEYSTORE_CHAIN, self.keystore_certificate_chain.clone(), chain),
            ("ssl.truststore.type", Some(self.truststore_type.clone()), &None),
            ("ssl.truststore.location", self.truststore_location.clone(), &None),
            ("ssl.truststore.password", self.truststore_password.clone(), &None),
            (TRUSTSTORE_CERTIFICATES, self.truststore_certificates.clone(), trusted),
            ("ssl.enabled.protocols", Some(self.enabled_protocols.join(",")), &None),
            ("ssl.cipher.suites", Some(self.cipher_suites.join(",")), &None),
            (
                "ssl.endpoint.identification.algorithm",
                Some(self.endpoint_identification_algorithm.clone()),
                &None,
            ),
        ];
        keys.into_iter().filter_map(|(key, value, file)| Some((key, value?, file.as_deref()))).collect()
    }

    /// Follows the files that values in PEM came from. `file_of` returns the file whose content is a key's value, if there is one.
    #[must_use]
    pub fn with_files<'a>(self, file_of: impl Fn(&str) -> Option<&'a str>) -> Self {
        let [key, chain, trusted] = [KEYSTORE_KEY, KEYSTORE_CHAIN, TRUSTSTORE_CERTIFICATES]
            .map(|key| file_of(key).map(str::to_owned));
        Self { pem_files: PemFiles { key, chain, trusted }, ..self }
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &str> {
        let PemFiles { key, chain, trusted } = &self.pem_files;
        [&self.keystore_location, key, chain, &self.truststore_location, trusted]
            .into_iter()
            .filter_map(Option::as_deref)
    }

    /// The settings of a server. Reads the stores.
    ///
    /// # Errors
    ///
    /// There is no key store, a store cannot be read, or the settings contradict each other.
    pub fn server(&self, client_auth: ClientAuth) -> Result<Arc<ServerConfig>, TlsError> {
        Ok(self.watched_server(client_auth)?.0)
    }

    /// The settings of a server, and a watch on the stores that it uses.
    ///
    /// # Errors
    ///
    /// As [`server`](Self::server).
    pub fn watched_server(
        &self,
        client_auth: ClientAuth,
    ) -> Result<(Arc<ServerConfig>, StoreWatch), TlsError> {
        let stores = Renewed::new(self, move |settings| settings.server_stores(client_auth))?;
        let verifier = ClientVerifier { stores: Arc::clone(&stores), hints: Hints::default() };
        let mut config = ServerConfig::builder_with_provider(self.provider()?)
            .with_protocol_versions(&self.versions()?)
            .map_err(refused)?
            .with_client_cert_verifier(Arc::new(verifier))
            .with_cert_resolver(Arc::<Renewed<_>>::clone(&stores));
        config.session_storage = Arc::<Renewed<_>>::clone(&stores);
        // Responses may be gigabytes, and each small TLS record would add a tag.
        config.max_fragment_size = None;
        Ok((Arc::new(config), stores.watch()))
    }

    /// A watch on stores that no server of this process uses.
    ///
    /// # Errors
    ///
    /// A store cannot be read.
    pub fn watch(&self) -> Result<StoreWatch, TlsError> {
        let stores = Renewed::new(self, |settings| {
            let provider = settings.provider()?;
            let key = settings.key_pair()?.map(|pair| pair.presented(&provider)).transpose()?;
            let chain = key.as_ref().map(|key| key.cert.as_slice()).unwrap_or_default();
            Ok(((), settings.expiries(chain, &settings.trust_store()?.unwrap_or_default())))
        });
        Ok(stores?.watch())
    }

    fn expiries(&self, chain: &[CertificateDer<'_>], trusted: &[CertificateDer<'_>]) -> Vec<Expiry> {
        let of_chain = self.keystore_location.as_ref().or(self.pem_files.chain.as_ref());
        let of_trusted = self.truststore_location.as_ref().or(self.pem_files.trusted.as_ref());
        Expiry::relevant(
            Expiry::all(chain, of_chain.map_or(KEYSTORE_CHAIN, String::as_str)),
            Expiry::all(trusted, of_trusted.map_or(TRUSTSTORE_CERTIFICATES, String::as_str)),
        )
    }

    fn server_stores(&self, client_auth: ClientAuth) -> Result<(ServerStores, Vec<Expiry>), TlsError> {
        let provider = self.provider()?;
        let pair = self.key_pair()?.ok_or_else(|| {
            TlsError::Settings(format!(
                "a TLS listener requires a key and its certificate: set {KEYSTORE}, or {KEYSTORE_KEY} \
                 with ssl.keystore.certificate.chain"
            ))
        })?;
        let (verifier, trusted): (Arc<dyn ClientCertVerifier>, _) = match client_auth {
            // The server needs no trust store, but its authority may be there.
            ClientAuth::None => (
                WebPkiClientVerifier::no_client_auth(),
                self.trust_store().ok().flatten().unwrap_or_default(),
            ),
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
                let trusted = store.certificates.clone();
                (Arc::new(ClientTrust { webpki, store }), trusted)
            }
        };
        let expiries = self.expiries(&pair.chain, &trusted);
        let sessions = ServerSessionMemoryCache::new(SESSIONS_MAX);
        Ok((ServerStores { key: pair.presented(&provider)?, verifier, sessions }, expiries))
    }

    /// The settings of a client. Reads the stores.
    ///
    /// # Errors
    ///
    /// A store cannot be read, or the settings contradict each other.
    pub fn client(&self) -> Result<Arc<ClientConfig>, TlsError> {
        self.client_of(|settings, _| settings.server_verifier(settings.trusted()?))
    }

    /// The settings of a client for other servers of the same service. They may also have this key store's certificate, whose host
    /// names are then not checked: it is for the name by which clients reach them all.
    ///
    /// # Errors
    ///
    /// As [`client`](Self::client).
    pub fn peer_client(&self) -> Result<Arc<ClientConfig>, TlsError> {
        self.client_of(|settings, own| {
            let Some(own) = own else { return settings.server_verifier(settings.trusted()?) };
            let trusted = settings.trusted().unwrap_or_else(|_| {
                let mut roots = RootCertStore::empty();
                roots.add_parsable_certificates([own.clone()]);
                (Arc::new(roots), Vec::new())
            });
            Ok(Arc::new(OwnCertificate { own, others: settings.server_verifier(trusted)? }))
        })
    }

    /// `verifier` gets the client's own certificate.
    fn client_of(
        &self,
        verifier: impl Fn(&Self, Option<CertificateDer<'static>>) -> Result<Arc<dyn ServerCertVerifier>, TlsError>
        + Send
        + Sync
        + 'static,
    ) -> Result<Arc<ClientConfig>, TlsError> {
        let stores = Renewed::new(self, move |settings| {
            let provider = settings.provider()?;
            let key = settings.key_pair()?.map(|pair| pair.presented(&provider)).transpose()?;
            let verifier = verifier(settings, key.as_ref().and_then(|key| key.cert.first().cloned()))?;
            Ok((ClientStores { key, verifier }, Vec::new()))
        })?;
        let config = ClientConfig::builder_with_provider(self.provider()?)
            .with_protocol_versions(&self.versions()?)
            .map_err(refused)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::<Renewed<_>>::clone(&stores))
            .with_client_cert_resolver(stores);
        Ok(Arc::new(config))
    }

    fn server_verifier(
        &self,
        (roots, certificates): (Arc<RootCertStore>, Vec<CertificateDer<'static>>),
    ) -> Result<Arc<dyn ServerCertVerifier>, TlsError> {
        let provider = self.provider()?;
        let store = TrustStore { certificates, algorithms: provider.signature_verification_algorithms };
        let webpki = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider))
            .build()
            .map_err(|error| TlsError::Rustls(error.to_string()))?;
        let checks_host = !self.endpoint_identification_algorithm.trim().is_empty();
        Ok(Arc::new(ServerTrust { webpki, store, checks_host }))
    }

    /// The settings of a client that accepts any certificate, for users who ask for encryption only.
    ///
    /// # Errors
    ///
    /// The key store cannot be read, or the settings contradict each other.
    pub fn unchecked_client(&self) -> Result<Arc<ClientConfig>, TlsError> {
        self.client_of(|settings, _| {
            Ok(Arc::new(AnyCertificate(settings.provider()?.signature_verification_algorithms)))
        })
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
            let key = newest(KEYSTORE_KEY, key, self.pem_files.key.as_deref())?;
            let chain = newest(KEYSTORE_CHAIN, chain, self.pem_files.chain.as_deref())?;
            let pair = pem::key_pair(&key, &chain, self.key_password.as_deref());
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
                    "ssl.keystore.password does not apply to PEM files: set ssl.key.password if the key is encrypted".to_owned(),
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
                    "this machine has no CA certificates: set {TRUSTSTORE}"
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
            let found =
                pem::certificates(&newest(TRUSTSTORE_CERTIFICATES, text, self.pem_files.trusted.as_deref())?);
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
                return Err(TlsError::Settings(
                    "ssl.truststore.password does not apply to PEM files".to_owned(),
                ));
            }
            return pem::certificates(&String::from_utf8_lossy(&bytes)).map(Some).map_err(of_file);
        }
        open_store(&bytes, self.truststore_password.as_deref(), None)
            .map(|entries| Some(entries.trusted))
            .map_err(of_file)
    }

    fn refuse_location(&self, key: &str, location: &Option<String>, kind: &str) -> Result<(), TlsError> {
        if !is_pem(kind) {
            return Err(TlsError::Settings(format!(
                "{key} requires the store type PEM: set the matching ssl.keystore.type or ssl.truststore.type to PEM"
            )));
        }
        match location {
            Some(_) => Err(TlsError::Settings(format!(
                "{key} and the matching ssl.keystore.location or ssl.truststore.location are both set: remove one of them"
            ))),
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
                "ssl.enabled.protocols: none of {} is supported; use TLSv1.2 or TLSv1.3",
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
                "ssl.cipher.suites: none of {} is supported; the supported suites are: {}",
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

/// A value, or what its file has now.
fn newest(key: &'static str, value: &str, file: Option<&str>) -> Result<String, TlsError> {
    let Some(file) = file else { return Ok(value.to_owned()) };
    Ok(String::from_utf8_lossy(&read(key, file)?).into_owned())
}

fn refused(error: rustls::Error) -> TlsError {
    TlsError::Rustls(error.to_string())
}
