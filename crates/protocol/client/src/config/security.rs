//! Encryption and authentication of a client, from Kafka's configuration keys.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_http::{ResourceUrl, ResourceUrlError};
use ottla_link::{ClientCredentials, KerberosLogin, Login, LoginCredentials, Security, TokenEndpoint};
use ottla_sasl::{ALLOWED_URLS, Credentials, LoginModule, Mechanism, Secret, check_allowed};
use ottla_tls::TlsSettings;

use super::error::ConfigError;

const MECHANISM: &str = "sasl.mechanism";
const JAAS: &str = "sasl.jaas.config";
const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";
const SERVICE: &str = "sasl.kerberos.service.name";
const HIDDEN: &str = "[hidden]";

/// The prefix of the login module's options for claims of unsigned tokens.
const STRING_CLAIM: &str = "unsecuredLoginStringClaim_";
const LIFETIME: &str = "unsecuredLoginLifetimeSeconds";
/// Kafka's default lifetime of unsigned tokens.
const LIFETIME_SECONDS: u64 = 3600;

/// Finds the effective value of a key, if it is set.
pub(super) type Lookup<'a> = &'a dyn Fn(&str) -> Result<Option<String>, ConfigError>;

/// Reads the keys that the protocol needs and ignores the others.
pub(super) fn read(protocol: &str, value: Lookup<'_>) -> Result<Security, ConfigError> {
    let protocol = protocol.trim().to_uppercase();
    let tls = if protocol.ends_with("SSL") { Some(TlsSettings::from_keys(value)?) } else { None };
    let login = if protocol.starts_with("SASL") { Some(login(value)?) } else { None };
    Security::new(tls, login)
        .map_err(|error| ConfigError::new("security.protocol", protocol, error.to_string()))
}

fn login(value: Lookup<'_>) -> Result<Login, ConfigError> {
    let name = value(MECHANISM)?.unwrap_or_else(|| "GSSAPI".to_owned());
    let mechanism: Mechanism = name.parse().map_err(|_| {
        let expected = "expected PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI";
        ConfigError::new(MECHANISM, name.clone(), expected)
    })?;
    let wrong = |expected: String| ConfigError::new(JAAS, HIDDEN, expected);
    let Some(text) = value(JAAS)? else {
        return Err(ConfigError::new(
            JAAS,
            "null",
            format!("{mechanism} needs a login module with its options"),
        ));
    };
    let module: LoginModule =
        text.parse().map_err(|error: ottla_sasl::JaasError| wrong(error.to_string()))?;
    let credentials = match value(TOKEN_URL)? {
        _ if mechanism == Mechanism::Gssapi && module.is_for(mechanism) => {
            let login = KerberosLogin::read(&module, value(SERVICE)?.as_deref())
                .map_err(|error| wrong(error.to_string()))?;
            if login.service.is_none() {
                return Err(ConfigError::new(
                    SERVICE,
                    "null",
                    "Kerberos requires the service name, which is the first part of the brokers' principals, such as kafka",
                ));
            }
            LoginCredentials::Kerberos(login)
        }
        Some(url) if mechanism == Mechanism::Oauthbearer => issued_tokens(&url, &module, value)?,
        _ => credentials(mechanism, &module).map_err(wrong)?,
    };
    Ok(Login { mechanism, credentials })
}

fn credentials(mechanism: Mechanism, module: &LoginModule) -> Result<LoginCredentials, String> {
    if !module.is_for(mechanism) {
        return Err(format!("{} is not the login module of {mechanism}", module.name));
    }
    let option = |name: &str| module.option(name);
    if mechanism == Mechanism::Oauthbearer {
        return unsigned_token(module);
    }
    let missing = |name: &str| format!("the login module does not set {name}");
    let username = option("username").ok_or_else(|| missing("username"))?.expose().to_owned();
    let password = option("password").ok_or_else(|| missing("password"))?.clone();
    let is_token = option("tokenauth").is_some_and(|value| value.expose().eq_ignore_ascii_case("true"));
    Ok(LoginCredentials::Fixed(match is_token {
        true => Credentials::DelegationToken { id: username, hmac: password },
        false => Credentials::Password { username, password },
    }))
}

/// OAuth tokens of an identity provider. The client's credentials there are in keys of their own or, as before Kafka 4.1, in
/// options of the login module.
fn issued_tokens(
    url: &str,
    module: &LoginModule,
    value: Lookup<'_>,
) -> Result<LoginCredentials, ConfigError> {
    let wrong = |expected: String| ConfigError::new(TOKEN_URL, url, expected);
    check_allowed(url, value(ALLOWED_URLS)?.as_deref()).map_err(|error| wrong(error.to_string()))?;
    let place: ResourceUrl = url.parse().map_err(|error: ResourceUrlError| wrong(error.to_string()))?;
    let option = |name: &str| module.option(name).map(|value| value.expose().to_owned());
    let text = |key: &str, name: &str| Ok::<_, ConfigError>(value(key)?.or_else(|| option(name)));
    let id = text("sasl.oauthbearer.client.credentials.client.id", "clientId")?;
    let secret = text("sasl.oauthbearer.client.credentials.client.secret", "clientSecret")?;
    let scope = text("sasl.oauthbearer.scope", "scope")?;
    let are_escaped = value("sasl.oauthbearer.header.urlencode")?.is_some_and(|value| value == "true");
    let credentials = id.zip(secret).map(|(id, secret)| ClientCredentials {
        id,
        secret: secret.into(),
        scope,
        are_escaped,
    });
    if credentials.is_none() && matches!(place, ResourceUrl::Http { .. }) {
        let expected = "sasl.oauthbearer.client.credentials.client.id and .secret must be set, too";
        return Err(wrong(expected.to_owned()));
    }
    let tls = match place {
        ResourceUrl::Http { is_encrypted: true, .. } => {
            Some(TlsSettings::from_keys(|key| Ok::<_, ConfigError>(option(key)))?)
        }
        _ => None,
    };
    let security = Security::new(tls, None).map_err(|error| wrong(error.to_string()))?;
    Ok(LoginCredentials::Issued(Arc::new(TokenEndpoint::new(place, credentials, security))))
}

fn unsigned_token(module: &LoginModule) -> Result<LoginCredentials, String> {
    let claims: BTreeMap<&str, &Secret> = module
        .options
        .iter()
        .filter_map(|(name, claim)| Some((name.strip_prefix(STRING_CLAIM)?, claim)))
        .collect();
    if !claims.contains_key("sub") {
        return Err(format!(
            "OAUTHBEARER requires {TOKEN_URL} to get tokens from an identity provider, or the option \
             {STRING_CLAIM}sub=\"NAME\" for an unsigned token"
        ));
    }
    let lifetime = module.option(LIFETIME).and_then(|seconds| seconds.expose().parse().ok());
    let pairs = claims.into_iter().map(|(name, claim)| format!("{}:{}", json(name), json(claim.expose())));
    let claims = format!("{{{}}}", pairs.collect::<Vec<_>>().join(","));
    Ok(LoginCredentials::UnsignedToken {
        claims,
        lifetime: Duration::from_secs(lifetime.unwrap_or(LIFETIME_SECONDS)),
    })
}

fn json(text: &str) -> String {
    let mut quoted = String::from("\"");
    for char in text.chars() {
        match char {
            '"' | '\\' => quoted.extend(['\\', char]),
            char if char.is_control() => quoted.push_str(&format!("\\u{:04x}", u32::from(char))),
            char => quoted.push(char),
        }
    }
    quoted.push('"');
    quoted
}

#[cfg(test)]
mod tests {
    use crate::ClientConfig;

    fn error(entries: &[(&str, &str)]) -> String {
        let servers = [("bootstrap.servers", "a:1")];
        ClientConfig::admin(servers.iter().chain(entries).copied()).unwrap_err().to_string()
    }

    const SASL: (&str, &str) = ("security.protocol", "SASL_PLAINTEXT");
    const PLAIN: (&str, &str) = ("sasl.mechanism", "PLAIN");

    #[test]
    fn login_errors_hide_the_password() {
        let jaas = "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"a\" password=\"open\";";
        let refused = error(&[SASL, PLAIN, ("sasl.jaas.config", jaas)]);
        assert!(
            refused.contains("is not the login module of PLAIN") && !refused.contains("open"),
            "{refused}"
        );
        let refused = error(&[SASL, PLAIN, ("sasl.jaas.config", "a required password=\"open\"")]);
        assert!(refused.contains("expected ;") && !refused.contains("open"), "{refused}");
        assert!(error(&[SASL]).contains("GSSAPI needs a login module"));
        assert!(error(&[SASL, PLAIN]).contains("PLAIN needs a login module"));
    }

    #[test]
    fn missing_store_is_named_in_the_error() {
        let refused = error(&[("security.protocol", "SSL"), ("ssl.truststore.location", "/no/store.jks")]);
        assert!(refused.contains("ssl.truststore.location: cannot read /no/store.jks"), "{refused}");
    }

    #[test]
    fn logins_are_read_from_jaas() {
        let jaas =
            "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"a\" password=\"b\";";
        let entries = [("bootstrap.servers", "a:1"), SASL, PLAIN, ("sasl.jaas.config", jaas)];
        let config = ClientConfig::admin(entries).unwrap();
        assert!(format!("{:?}", config.security).contains("username: \"a\""));
        assert!(!format!("{config:?}").contains("\"b\""));
    }

    #[test]
    fn token_urls_must_be_allowed() {
        let jaas = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;";
        let url = ("sasl.oauthbearer.token.endpoint.url", "http://127.0.0.1:1/token");
        let keys = [SASL, ("sasl.mechanism", "OAUTHBEARER"), ("sasl.jaas.config", jaas), url];
        assert!(error(&keys).contains("allowed.urls does not list the URL"));
        let allowed =
            ("org.apache.kafka.sasl.oauthbearer.allowed.urls", "http://a/, http://127.0.0.1:1/token");
        let keys = [&keys[..], &[allowed]].concat();
        assert!(error(&keys).contains("client.credentials.client.id and .secret must be set"));
        let credentials = [
            ("bootstrap.servers", "a:1"),
            ("sasl.oauthbearer.client.credentials.client.id", "me"),
            ("sasl.oauthbearer.client.credentials.client.secret", "open"),
        ];
        let config = ClientConfig::admin([&keys[..], &credentials].concat()).unwrap();
        assert!(format!("{config:?}").contains("\"me\"") && !format!("{config:?}").contains("open"));
    }
}
