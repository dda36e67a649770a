//! Security settings of a listener: TLS, SASL and the mapping of certificates to users.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_config::{ConfigErrors, Endpoint, ListenerName, SecurityProtocol, ServerConfig, SslConfig};
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_sasl::{JaasError, LoginModule, Mechanism, Secret};
use ottla_security::{CredentialStore, Principal, PrincipalRules, PrincipalRulesError, SaslOptions};
use ottla_tls::rustls::pki_types::CertificateDer;
use ottla_tls::{ClientAuth, PemFiles, StoreWatch, TlsError, TlsSettings, distinguished_name, rustls};
use tracing::warn;

use super::Identities;
use super::bearer::BearerTokens;
use super::credentials::ListenerCredentials;
use super::kerberos::Kerberos;

/// The ports of the probes count as a listener of this name.
pub(super) const PROBES: &str = "PROBES";

type Tls = (Arc<rustls::ServerConfig>, StoreWatch);

/// The security configuration of a listener cannot be applied.
#[derive(Debug, thiserror::Error)]
#[error("listener {listener}: {problem}")]
pub struct SecurityError {
    listener: String,
    problem: SecurityProblem,
}

/// The cause of a [`SecurityError`].
#[derive(Debug, thiserror::Error)]
pub(super) enum SecurityProblem {
    #[error(transparent)]
    Config(#[from] ConfigErrors),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("ssl.principal.mapping.rules: {0}")]
    Rules(#[from] PrincipalRulesError),
    #[error("GSSAPI: {0}")]
    Kerberos(#[from] ottla_kerberos::KerberosError),
    #[error("{key}: {error}")]
    Jaas { key: String, error: JaasError },
    #[error("{0}")]
    Other(String),
}

impl SecurityError {
    pub(super) fn new(listener: impl ToString, problem: impl Into<SecurityProblem>) -> Self {
        Self { listener: listener.to_string(), problem: problem.into() }
    }
}

/// Security settings of a listener.
pub struct ListenerSecurity {
    pub(super) endpoint: Endpoint,
    /// None without TLS.
    tls: Option<ArcSwap<Tls>>,
    /// None without SASL.
    pub sasl: Option<Arc<SaslOptions>>,
    /// The credentials that logins are checked against.
    pub credentials: Arc<dyn CredentialStore + Send + Sync>,
    /// The user as which nodes log in, if this is the inter-broker listener.
    pub(super) node_user: Option<Secret>,
    /// Maximum size of a request before the client has logged in.
    pub receive_bytes_max: i32,
    /// How long the response to a failed login is delayed.
    pub failure_delay: Duration,
    rules: PrincipalRules,
}

impl ListenerSecurity {
    /// Reads the configuration of a listener.
    ///
    /// # Errors
    ///
    /// The configuration is incomplete, or a key store or trust store cannot be read.
    pub fn new(
        config: &ServerConfig,
        endpoint: &Endpoint,
        metadata: &Arc<MetadataCache>,
        identities: &Arc<Identities>,
    ) -> Result<Self, SecurityError> {
        Self::read(config, endpoint, metadata, identities)
            .map_err(|problem| SecurityError::new(&endpoint.listener, problem))
    }

    fn read(
        config: &ServerConfig,
        endpoint: &Endpoint,
        metadata: &Arc<MetadataCache>,
        identities: &Arc<Identities>,
    ) -> Result<Self, SecurityProblem> {
        let keys = config.for_listener(&endpoint.listener)?;
        let protocol = endpoint.security_protocol;
        let tls =
            if protocol.uses_tls() { Some(ArcSwap::from_pointee(tls(config, endpoint)?)) } else { None };
        let token_secret = keys.delegation_token.delegation_token_secret_key.as_ref();
        let is_of_controllers =
            config.listeners.controller_listener_names.contains(&endpoint.listener.to_string());
        let mut credentials = ListenerCredentials {
            metadata: Arc::clone(metadata),
            passwords: Default::default(),
            bearer: None,
            kerberos: None,
            identities: Arc::clone(identities),
            has_directory: identities.directory.is_some() && !is_of_controllers,
            node_user: None,
            token_secret: token_secret.cloned(),
        };
        let (mut sasl, mut node_user) = (None, None);
        if protocol.uses_sasl() {
            let mut mechanisms = Vec::new();
            for name in &keys.sasl.sasl_enabled_mechanisms {
                let Ok(mechanism) = name.parse::<Mechanism>() else {
                    return Err(unavailable(name));
                };
                let module = login_module(config, endpoint, mechanism)?;
                let of_mechanism = config.for_mechanism(&endpoint.listener, mechanism.as_str())?;
                match (mechanism, &module) {
                    (Mechanism::Plain, Some(module)) => {
                        credentials.passwords = ListenerCredentials::passwords(module);
                    }
                    (Mechanism::Oauthbearer, Some(module)) => {
                        credentials.bearer = Some(BearerTokens::new(config, endpoint, module)?);
                    }
                    (Mechanism::Gssapi, Some(module)) => {
                        credentials.kerberos = Some(Kerberos::new(&of_mechanism.sasl, module)?)
                    }
                    (Mechanism::Scram(_), _) => {}
                    (Mechanism::Plain, None) if credentials.has_directory => {}
                    (_, None) => return Err(no_module(endpoint, mechanism)),
                }
                if *name == keys.sasl.sasl_mechanism_inter_broker_protocol {
                    node_user = match mechanism {
                        Mechanism::Gssapi => {
                            credentials.kerberos.as_ref().and_then(Kerberos::own_user).map(Secret::from)
                        }
                        _ => module.as_ref().and_then(|module| module.option("username").cloned()),
                    };
                }
                mechanisms.push((mechanism, of_mechanism.sasl.connections_max_reauth_ms));
            }
            sasl = Some(Arc::new(SaslOptions { mechanisms }));
        }
        credentials.node_user.clone_from(&node_user);
        let delay = keys.network.connection_failed_authentication_delay_ms;
        Ok(Self {
            endpoint: endpoint.clone(),
            tls,
            sasl,
            credentials: Arc::new(credentials),
            node_user,
            receive_bytes_max: keys.sasl.sasl_server_max_receive_size,
            failure_delay: Duration::from_millis(u64::try_from(delay).unwrap_or(0)),
            rules: keys.ssl.ssl_principal_mapping_rules.parse()?,
        })
    }

    /// The current TLS configuration, if the listener uses TLS.
    pub fn tls(&self) -> Option<Arc<rustls::ServerConfig>> {
        self.tls.as_ref().map(|tls| Arc::clone(&tls.load().0))
    }

    pub(super) fn stores(&self) -> Option<StoreWatch> {
        self.tls.as_ref().map(|tls| tls.load().1.clone())
    }

    /// Reads the key store and trust store again, after a change of their configuration. Open connections stay as they
    /// are. If the new stores cannot be read, the old ones stay in use.
    pub fn reload(&self, config: &ServerConfig) {
        let Some(current) = &self.tls else { return };
        match tls(config, &self.endpoint) {
            Ok(tls) => current.store(Arc::new(tls)),
            Err(error) => {
                warn!(listener = %self.endpoint.listener, %error, "cannot reload certificates: the old ones stay in use");
            }
        }
    }

    /// Whether the listener uses neither TLS nor SASL.
    pub fn is_plain(&self) -> bool {
        self.tls.is_none() && self.sasl.is_none()
    }

    /// The principal of a client certificate; anonymous without one.
    ///
    /// # Errors
    ///
    /// No rule of `ssl.principal.mapping.rules` matches.
    pub fn principal(&self, certificate: Option<&CertificateDer<'_>>) -> Result<Principal, String> {
        let Some(certificate) = certificate else { return Ok(Principal::anonymous()) };
        let name = distinguished_name(certificate)
            .ok_or("the client's certificate has no readable distinguished name")?;
        self.rules.apply(&name).map(|user| Principal::user(&user)).map_err(|error| error.to_string())
    }
}

fn tls(config: &ServerConfig, endpoint: &Endpoint) -> Result<Tls, SecurityProblem> {
    let keys = config.for_listener(&endpoint.listener)?;
    Ok(tls_settings(config, &endpoint.listener)?.watched_server(client_auth(config, endpoint, &keys.ssl))?)
}

/// The settings of TLS for the ports of the probes.
pub fn probes_tls(config: &ServerConfig) -> Result<Arc<rustls::ServerConfig>, SecurityError> {
    let listener = ListenerName::new(PROBES).expect("the name is not blank");
    let security_protocol = SecurityProtocol::Ssl;
    let endpoint = Endpoint { listener, security_protocol, host: None, port: 0 };
    tls(config, &endpoint)
        .map(|(tls, _)| tls)
        .map_err(|problem| SecurityError::new(&endpoint.listener, problem))
}

fn unavailable(mechanism: &str) -> SecurityProblem {
    SecurityProblem::Other(format!(
        "sasl.enabled.mechanisms: {mechanism} is not available; the supported mechanisms are PLAIN, \
         SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER and GSSAPI"
    ))
}

fn no_module(endpoint: &Endpoint, mechanism: Mechanism) -> SecurityProblem {
    SecurityProblem::Other(format!(
        "sasl.enabled.mechanisms has {mechanism}, but {} is not set",
        ServerConfig::jaas_key(&endpoint.listener, mechanism.as_str())
    ))
}

/// The login module of a listener for a mechanism.
pub(super) fn login_module(
    config: &ServerConfig,
    endpoint: &Endpoint,
    mechanism: Mechanism,
) -> Result<Option<LoginModule>, SecurityProblem> {
    let Some(text) = config.jaas_config(&endpoint.listener, mechanism.as_str()) else { return Ok(None) };
    let key = ServerConfig::jaas_key(&endpoint.listener, mechanism.as_str());
    let module: LoginModule =
        text.parse().map_err(|error| SecurityProblem::Jaas { key: key.clone(), error })?;
    if !module.is_for(mechanism) {
        let name = &module.name;
        return Err(SecurityProblem::Other(format!("{key}: {name} is not the login module of {mechanism}")));
    }
    Ok(Some(module))
}

/// With SASL, `ssl.client.auth` counts only if it is set for the listener itself, as in Kafka.
fn client_auth(config: &ServerConfig, endpoint: &Endpoint, keys: &SslConfig) -> ClientAuth {
    let is_own = config.is_set_for_listener(&endpoint.listener, "ssl.client.auth");
    match keys.ssl_client_auth.as_str() {
        _ if endpoint.security_protocol == SecurityProtocol::SaslSsl && !is_own => ClientAuth::None,
        "required" => ClientAuth::Required,
        "requested" => ClientAuth::Requested,
        _ => ClientAuth::None,
    }
}

pub(super) fn tls_settings(
    config: &ServerConfig,
    listener: &ListenerName,
) -> Result<TlsSettings, ConfigErrors> {
    let keys = &config.for_listener(listener)?.ssl;
    let secret = |password: &Option<Secret>| password.as_ref().map(|password| password.expose().to_owned());
    let settings = TlsSettings {
        keystore_type: keys.ssl_keystore_type.clone(),
        keystore_location: keys.ssl_keystore_location.clone(),
        keystore_password: secret(&keys.ssl_keystore_password),
        key_password: secret(&keys.ssl_key_password),
        keystore_key: secret(&keys.ssl_keystore_key),
        keystore_certificate_chain: secret(&keys.ssl_keystore_certificate_chain),
        truststore_type: keys.ssl_truststore_type.clone(),
        truststore_location: keys.ssl_truststore_location.clone(),
        truststore_password: secret(&keys.ssl_truststore_password),
        truststore_certificates: secret(&keys.ssl_truststore_certificates),
        enabled_protocols: keys.ssl_enabled_protocols.clone(),
        cipher_suites: keys.ssl_cipher_suites.clone(),
        endpoint_identification_algorithm: keys.ssl_endpoint_identification_algorithm.clone(),
        pem_files: PemFiles::default(),
    };
    Ok(settings.with_files(|key| config.file_of(listener, key)))
}
