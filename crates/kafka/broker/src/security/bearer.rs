//! Validation of the tokens that clients send with OAUTHBEARER.

use std::time::Duration;

use ottla_config::{Endpoint, OAuthBearerConfig, ServerConfig};
use ottla_http::{ResourceUrl, ResourceUrlError};
use ottla_link::Security;
use ottla_record::Timestamp;
use ottla_sasl::{ALLOWED_URLS, LoginModule, Mechanism, Secret, check_allowed};
use ottla_security::{BearerIdentity, BearerRules, RefusedToken};
use ottla_tls::TlsSettings;
use tracing::warn;

use super::listener::SecurityProblem;
use super::signing_keys::{KeySource, SigningKeys};

const KEYS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

/// Validates the tokens of a listener's clients.
pub(super) struct BearerTokens {
    rules: BearerRules,
    /// None if unsigned tokens are accepted.
    keys: Option<SigningKeys>,
}

impl BearerTokens {
    /// Reads the configuration of a listener. Tokens must be signed if a URL for the keys is set.
    ///
    /// # Errors
    ///
    /// The keys cannot be fetched, or their URL is not allowed.
    pub(super) fn new(
        config: &ServerConfig,
        endpoint: &Endpoint,
        module: &LoginModule,
    ) -> Result<Self, SecurityProblem> {
        let keys = config.for_mechanism(&endpoint.listener, Mechanism::Oauthbearer.as_str())?.oauthbearer;
        let groups_claim = config.keys.company.groups_claim.clone();
        let Some(url) = &keys.sasl_oauthbearer_jwks_endpoint_url else {
            warn!(
                listener = %endpoint.listener,
                "OAUTHBEARER accepts unsigned tokens, which anyone can forge; set {KEYS_URL} outside of tests"
            );
            return Ok(Self { rules: BearerRules { groups_claim, ..unsigned(module) }, keys: None });
        };
        let wrong = |problem: String| SecurityProblem::Other(format!("{KEYS_URL}={url}: {problem}"));
        check_allowed(url, config.other(ALLOWED_URLS)).map_err(|error| wrong(error.to_string()))?;
        if keys.sasl_oauthbearer_expected_audience.is_empty()
            && !keys.sasl_oauthbearer_allow_unverified_audience
        {
            warn!(
                listener = %endpoint.listener,
                "sasl.oauthbearer.expected.audience is not set: tokens with an audience are refused, and those without one are \
                 accepted, even if they were issued for another service; Apache Kafka 4.4 does not start without it or \
                 sasl.oauthbearer.allow.unverified.audience=true"
            );
        }
        if keys.sasl_oauthbearer_expected_issuer.is_none() && !keys.sasl_oauthbearer_allow_unverified_issuer {
            warn!(
                listener = %endpoint.listener,
                "sasl.oauthbearer.expected.issuer is not set: tokens of any issuer are accepted if their signature is valid; Apache \
                 Kafka 4.4 does not start without it or sasl.oauthbearer.allow.unverified.issuer=true"
            );
        }
        let url: ResourceUrl = url.parse().map_err(|error: ResourceUrlError| wrong(error.to_string()))?;
        let tls = match url {
            ResourceUrl::Http { is_encrypted: true, .. } => {
                let option = |name: &str| module.option(name).map(|value| value.expose().to_owned());
                Some(TlsSettings::from_keys(|key| Ok::<_, SecurityProblem>(option(key)))?)
            }
            _ => None,
        };
        let source = KeySource {
            url,
            security: Security::new(tls, None)?,
            refresh: milliseconds(keys.sasl_oauthbearer_jwks_endpoint_refresh_ms),
            backoff: (
                milliseconds(keys.sasl_oauthbearer_jwks_endpoint_retry_backoff_ms),
                milliseconds(keys.sasl_oauthbearer_jwks_endpoint_retry_backoff_max_ms),
            ),
        };
        let signing = SigningKeys::open(source);
        let signing = signing.map_err(|error| wrong(format!("cannot fetch the signing keys: {error}")))?;
        Ok(Self { rules: BearerRules { groups_claim, ..signed(&keys) }, keys: Some(signing) })
    }

    /// Returns the identity of the client if the token is valid now.
    pub(super) fn check(&self, now: Timestamp, token: &Secret) -> Result<BearerIdentity, RefusedToken> {
        self.rules
            .check(now, token, |signature| self.keys.as_ref().is_some_and(|keys| keys.is_genuine(signature)))
    }
}

fn milliseconds(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

fn signed(keys: &OAuthBearerConfig) -> BearerRules {
    BearerRules {
        principal_claim: keys.sasl_oauthbearer_sub_claim_name.clone(),
        scope_claim: keys.sasl_oauthbearer_scope_claim_name.clone(),
        groups_claim: None,
        required_scope: Vec::new(),
        audiences: keys.sasl_oauthbearer_expected_audience.clone(),
        allows_unverified_audience: keys.sasl_oauthbearer_allow_unverified_audience,
        issuer: keys.sasl_oauthbearer_expected_issuer.clone(),
        clock_skew_ms: i64::from(keys.sasl_oauthbearer_clock_skew_seconds) * 1000,
        is_signed: true,
    }
}

/// The rules for unsigned tokens, from the same login module options as in Kafka (KIP-255).
fn unsigned(module: &LoginModule) -> BearerRules {
    let option = |name: &str| module.option(name).map(Secret::expose);
    let of_claim = |name: &str, default: &str| option(name).unwrap_or(default).to_owned();
    let scope = option("unsecuredValidatorRequiredScope").unwrap_or_default();
    BearerRules {
        principal_claim: of_claim("unsecuredValidatorPrincipalClaimName", "sub"),
        scope_claim: of_claim("unsecuredValidatorScopeClaimName", "scope"),
        required_scope: scope.split_whitespace().map(str::to_owned).collect(),
        clock_skew_ms: option("unsecuredValidatorAllowableClockSkewMs")
            .and_then(|ms| ms.parse().ok())
            .unwrap_or(0),
        ..BearerRules::default()
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;
    use std::thread;

    use super::super::jwks::tests::Provider;
    use super::*;

    const NOW: Timestamp = Timestamp(10_000);

    fn tokens(more: &str) -> Result<BearerTokens, String> {
        let file = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             listeners=SASL_PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
             listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
             inter.broker.listener.name=SASL_PLAINTEXT\ncontroller.quorum.bootstrap.servers=localhost:9093\n{more}"
        );
        let config = ServerConfig::from_properties("server.properties", file.as_bytes()).unwrap();
        let endpoint = config.listeners.broker_listeners().next().unwrap();
        let module = "M required unsecuredValidatorRequiredScope=\"a b\";".parse().unwrap();
        BearerTokens::new(&config, endpoint, &module).map_err(|problem| problem.to_string())
    }

    fn user(tokens: &BearerTokens, token: String) -> Option<String> {
        tokens.check(NOW, &token.into()).ok().map(|identity| identity.principal.name().to_owned())
    }

    #[test]
    fn signed_tokens_are_checked_with_fetched_keys() {
        let provider = Provider::new("1");
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/keys", listener.local_addr().unwrap());
        let response = format!("HTTP/1.1 200 OK\r\n\r\n{}", provider.keys());
        thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                let mut byte = [0];
                stream.read_exact(&mut byte).unwrap();
                request.extend(byte);
            }
            stream.write_all(response.as_bytes()).unwrap();
        });
        let keys = format!(
            "{KEYS_URL}={url}\nsasl.oauthbearer.expected.audience=kafka\nsasl.oauthbearer.clock.skew.seconds=0\n"
        );
        let refused = tokens(&keys).err().unwrap();
        assert!(refused.contains("allowed.urls does not list the URL"), "{refused}");
        let tokens = tokens(&format!("{keys}{ALLOWED_URLS}={url}\n")).unwrap();
        let claims = r#"{"sub":"ann","iat":5,"exp":11,"aud":"kafka"}"#;
        assert_eq!(user(&tokens, provider.token(claims)).as_deref(), Some("ann"));
        assert_eq!(user(&tokens, provider.token(&claims.replace("kafka", "mail"))), None);
        assert_eq!(user(&tokens, provider.token(&claims.replace("11", "10"))), None, "expired");
        assert_eq!(user(&tokens, Provider::new("1").token(claims)), None, "signed by another provider");
    }

    #[test]
    fn keys_from_a_file() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("keys.json");
        let url = format!("file://{}", file.display());
        let keys = format!("{KEYS_URL}={url}\n{ALLOWED_URLS}={url}\n");
        let refused = tokens(&keys).err().unwrap();
        assert!(refused.contains("cannot fetch the signing keys: No such file"), "{refused}");
        let provider = Provider::new("1");
        std::fs::write(&file, provider.keys()).unwrap();
        let token = provider.token(r#"{"sub":"ann","iat":5,"exp":11}"#);
        assert_eq!(user(&tokens(&keys).unwrap(), token).as_deref(), Some("ann"));
    }

    #[test]
    fn unsigned_tokens_are_accepted_without_keys() {
        // {"alg":"none"} and {"sub":"ann","exp":11,"scope":"b a"}
        let token = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhbm4iLCJleHAiOjExLCJzY29wZSI6ImIgYSJ9.";
        let tokens = tokens("").unwrap();
        assert_eq!(user(&tokens, token.to_owned()).as_deref(), Some("ann"));
        assert_eq!(user(&tokens, Provider::new("1").token(r#"{"sub":"ann","exp":11,"scope":"a b"}"#)), None);
    }
}
