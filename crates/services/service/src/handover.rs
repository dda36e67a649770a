//! The logins of a node as JSON, for a child process of the same binary. The JSON has secrets, so it must go nowhere else.

use std::convert::Infallible;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_link::{Delegation, KerberosLogin, Login, LoginCredentials, Security};
use ottla_sasl::{Credentials, Mechanism};
use ottla_security::Caller;
pub use ottla_tls::TlsSettings;
use serde_json::{Value, json};

use crate::{KafkaLogin, Peer, ServiceClient};

/// Describes a login for [`read_login`].
///
/// # Errors
///
/// It has other credentials than a password or a keytab. No node logs in to others that way.
pub fn describe_login(login: &KafkaLogin) -> Result<Value, String> {
    let security = login.security();
    let sasl = match security.login() {
        None => Value::Null,
        Some(Login {
            mechanism,
            credentials: LoginCredentials::Fixed(Credentials::Password { username, password }),
        }) => json!([mechanism.as_str(), username, password.expose()]),
        Some(Login { mechanism, credentials: LoginCredentials::Kerberos(login) }) => {
            json!([mechanism.as_str(), login.principal, login.keytab, login.ticket_cache, login.service])
        }
        Some(other) => {
            return Err(format!("a login with {} cannot be passed to a child process", other.mechanism));
        }
    };
    let delegation = security
        .delegation()
        .map(|delegation| json!([BASE64_STANDARD.encode(&delegation.caller), delegation.is_optional]));
    let tls = describe_tls(security.tls_settings().as_ref());
    Ok(json!({"servers": login.servers(), "tls": tls, "sasl": sasl, "delegation": delegation}))
}

/// The login that [`describe_login`] has described.
///
/// # Errors
///
/// A key store or trust store cannot be read.
pub fn read_login(json: &Value) -> Result<KafkaLogin, String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let sasl = &json["sasl"];
    let login = sasl[0].as_str().and_then(|name| name.parse().ok()).map(|mechanism| {
        if mechanism == Mechanism::Gssapi {
            let [principal, keytab, ticket_cache, service] =
                [1, 2, 3, 4].map(|place| sasl[place].as_str().map(str::to_owned));
            let credentials =
                LoginCredentials::Kerberos(KerberosLogin { principal, keytab, ticket_cache, service });
            return Login { mechanism, credentials };
        }
        let credentials = Credentials::Password { username: text(&sasl[1]), password: text(&sasl[2]).into() };
        Login { mechanism, credentials: LoginCredentials::Fixed(credentials) }
    });
    let mut security = Security::new(read_tls(&json["tls"]), login).map_err(|error| error.to_string())?;
    if let Some(caller) = json["delegation"][0].as_str() {
        let caller = BASE64_STANDARD.decode(caller).map_err(|error| error.to_string())?.into();
        security = security.delegated(Delegation { caller, is_optional: json["delegation"][1] == true });
    }
    Ok(KafkaLogin::new(text(&json["servers"]), security))
}

/// Describes a client of a peer with the rights of a caller, for [`read_client`]. `tls` has the settings of the peer's port.
pub fn describe_client(peer: &Peer, tls: Option<&TlsSettings>, caller: &Caller) -> Value {
    json!({"url": peer.url, "tls": describe_tls(tls), "authorization": peer.authorization(caller)})
}

/// The client that [`describe_client`] has described; `None` for null.
///
/// # Errors
///
/// A key store or trust store cannot be read.
pub fn read_client(json: &Value) -> Result<Option<ServiceClient>, String> {
    let Some(mut client) = json["url"].as_str().map(ServiceClient::new) else { return Ok(None) };
    if let Some(settings) = read_tls(&json["tls"]) {
        client = client.with_tls(settings.peer_client().map_err(|error| error.to_string())?);
    }
    if let Some(header) = json["authorization"].as_str() {
        client = client.with_authorization(header.to_owned());
    }
    Ok(Some(client))
}

fn describe_tls(settings: Option<&TlsSettings>) -> Value {
    let Some(settings) = settings else { return Value::Null };
    settings.to_keys().into_iter().map(|(key, value, file)| (key, json!([value, file]))).collect()
}

fn read_tls(json: &Value) -> Option<TlsSettings> {
    json.as_object()?;
    let Ok(settings) =
        TlsSettings::from_keys(|key| Ok::<_, Infallible>(json[key][0].as_str().map(str::to_owned)));
    Some(settings.with_files(|key| json[key][1].as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn login_reads_back() {
        let keys = [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "SCRAM-SHA-512"),
            (
                "sasl.jaas.config",
                "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"a\" password=\"b\";",
            ),
        ];
        let own = KafkaLogin::from_properties("host:1", &keys).unwrap();
        let delegation = Delegation { caller: b"\0ann".to_vec().into(), is_optional: true };
        let delegated = KafkaLogin::new("host:1", own.security().delegated(delegation));
        for login in [KafkaLogin::plain("host:2"), own, delegated] {
            assert_eq!(read_login(&describe_login(&login).unwrap()).unwrap(), login);
        }
    }

    #[test]
    fn every_setting_of_tls_reads_back() {
        let Ok(settings) = TlsSettings::from_keys(|key| Ok::<_, Infallible>(Some(format!("{key},more"))));
        let settings = settings.with_files(|key| key.ends_with("key").then_some("key.pem"));
        assert_eq!(read_tls(&describe_tls(Some(&settings))), Some(settings));
    }
}
