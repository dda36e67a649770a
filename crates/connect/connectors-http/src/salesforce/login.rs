//! The login to an org, by OAuth.

use std::time::Duration;

use ottla_connect_core::{KeyValues, TaskError};
use ottla_http::{HttpClient, HttpOptions};
use ottla_tls::TlsSettings;
use serde_json::json;

use crate::cloud::jwt::RsaKey;
use crate::cloud::oauth::{Grant, JWT_GRANT, read_key_file, request_token, unix_seconds};
use crate::http::masking::client;

const INSTANCE: &str = "salesforce.instance";
const KEYSTORE: &str = "salesforce.jwt.keystore.path";

pub(super) struct Login {
    client: HttpClient,
    consumer_key: String,
    proof: Proof,
}

enum Proof {
    Secret(String),
    Signature { user: String, key: RsaKey, audience: &'static str },
}

/// What a login gives. Salesforce does not say when it ends.
#[derive(Default)]
pub(super) struct Session {
    pub(super) token: String,
    /// Where the org's REST API is.
    pub(super) instance_url: String,
    pub(super) org_id: String,
}

impl Login {
    /// Reads the settings and the key. It sends nothing yet.
    pub(super) fn read(values: &KeyValues<'_>, options: HttpOptions) -> Result<Self, TaskError> {
        let instance = values.text(INSTANCE).trim_end_matches('/');
        if instance.strip_prefix("https://").is_none_or(|host| host.contains(['/', '?', '#'])) {
            return Err(TaskError::Stop(format!(
                "{INSTANCE} expects an address such as https://acme.my.salesforce.com, with https and without a path"
            )));
        }
        let is_signed = match values.optional("salesforce.grant.type") {
            Some(grant) => grant.eq_ignore_ascii_case("JWT_BEARER"),
            None => values.optional(KEYSTORE).is_some(),
        };
        let grant = if is_signed { "JWT_BEARER" } else { "CLIENT_CREDENTIALS" };
        let needed = |key: &str| {
            let missing = || {
                format!(
                    "{key} is missing: salesforce.grant.type={grant} requires it, and passwords are not supported"
                )
            };
            values.optional(key).ok_or_else(|| TaskError::Stop(missing()))
        };
        let proof = if is_signed {
            let user = needed("salesforce.username")?.to_owned();
            let key = read_key(needed(KEYSTORE)?, values.optional("salesforce.jwt.keystore.password"))?;
            Proof::Signature { user, key, audience: audience(instance) }
        } else if ["https://login.salesforce.com", "https://test.salesforce.com"].contains(&instance) {
            return Err(TaskError::Stop(format!(
                "{grant} requires the org's own address: set {INSTANCE}=https://NAME.my.salesforce.com"
            )));
        } else {
            Proof::Secret(needed("salesforce.consumer.secret")?.to_owned())
        };
        let client = client(INSTANCE, &format!("{instance}/services/oauth2/token"), options)?;
        Ok(Self { client, consumer_key: values.text("salesforce.consumer.key").to_owned(), proof })
    }

    pub(super) async fn session(&self) -> Result<Session, TaskError> {
        let grant = match &self.proof {
            Proof::Secret(secret) => {
                let form = [
                    ("grant_type", "client_credentials"),
                    ("client_id", &self.consumer_key),
                    ("client_secret", secret),
                ];
                let remedy = "check the consumer key and secret, and that the app has the client credentials flow and a user to run as";
                request_token(&self.client, &form, remedy).await?
            }
            Proof::Signature { user, key, audience } => {
                let claims = json!({"iss": self.consumer_key, "sub": user, "aud": audience, "exp": unix_seconds() + 180});
                let remedy = format!(
                    "check that the app has this key's certificate, that an administrator has approved {user} for it, and that this \
                     machine's clock is correct"
                );
                request_token(
                    &self.client,
                    &[("grant_type", JWT_GRANT), ("assertion", &key.jwt(&claims))],
                    &remedy,
                )
                .await?
            }
        };
        Session::of(grant).ok_or_else(|| TaskError::Again {
            cause: format!(
                "the login response does not contain id, or an https instance_url: check {INSTANCE}"
            ),
            after: Duration::ZERO,
        })
    }
}

impl Session {
    fn of(Grant { token, answer }: Grant) -> Option<Self> {
        let instance_url = answer["instance_url"].as_str().filter(|url| url.starts_with("https://"))?;
        // It ends with `/id/ORG/USER`.
        let org_id = answer["id"].as_str()?.rsplit('/').nth(1)?;
        Some(Self {
            token,
            instance_url: instance_url.trim_end_matches('/').to_owned(),
            org_id: org_id.to_owned(),
        })
    }
}

/// Sandboxes have a server of their own for logins.
fn audience(instance: &str) -> &'static str {
    let is_sandbox = ["//test.", ".sandbox.", ".scratch."].iter().any(|part| instance.contains(part));
    if is_sandbox { "https://test.salesforce.com" } else { "https://login.salesforce.com" }
}

fn read_key(path: &str, password: Option<&str>) -> Result<RsaKey, TaskError> {
    let wrong = |problem: String| TaskError::Stop(format!("{KEYSTORE}: {problem}"));
    match read_key_file(KEYSTORE, path) {
        Ok(text) => return RsaKey::read(&text, password).map_err(wrong),
        // Key stores are no text.
        Err(error) if !std::fs::metadata(path).is_ok_and(|file| file.is_file()) => return Err(error),
        Err(_) => {}
    }
    let store = TlsSettings {
        keystore_location: Some(path.to_owned()),
        keystore_password: password.map(str::to_owned),
        ..TlsSettings::default()
    };
    let named = |error: ottla_tls::TlsError| {
        let text = error.to_string().replace("ssl.keystore.location", KEYSTORE);
        TaskError::Stop(text.replace("ssl.keystore.password", "salesforce.jwt.keystore.password"))
    };
    let pair =
        store.key_pair().map_err(named)?.ok_or_else(|| wrong("the file has no private key".to_owned()))?;
    RsaKey::from_der(pair.key.secret_der()).map_err(wrong)
}

#[cfg(test)]
mod tests {
    use super::super::{keys, test_settings};
    use super::*;

    #[test]
    fn incomplete_logins_name_what_is_missing() {
        let own = (INSTANCE, "https://localhost");
        for (pairs, cause) in [
            (&[(INSTANCE, "http://localhost")][..], "with https and without a path"),
            (&[(INSTANCE, "https://localhost/home")], "with https and without a path"),
            (&[("salesforce.consumer.secret", "s")], "requires the org's own address"),
            (&[own], "salesforce.consumer.secret is missing"),
            (&[own, (KEYSTORE, "key.pem")], "salesforce.username is missing"),
            (&[own, (KEYSTORE, "absent.pem"), ("salesforce.username", "u")], "cannot read absent.pem"),
        ] {
            let settings = test_settings(pairs);
            let login =
                Login::read(&KeyValues::new(keys::ROWS.keys, &settings).unwrap(), HttpOptions::default());
            assert!(matches!(login.err(), Some(TaskError::Stop(text)) if text.contains(cause)), "{cause}");
        }
    }

    #[test]
    fn session_has_the_org_and_needs_tls() {
        let session = |url: &str| {
            Session::of(Grant {
                token: String::new(),
                answer: json!({"instance_url": url, "id": "https://a/id/00D1/0052"}),
            })
        };
        assert_eq!(session("https://b").unwrap().org_id, "00D1");
        assert!(session("http://b").is_none());
    }

    #[test]
    fn sandbox_has_its_own_audience() {
        assert_eq!(audience("https://acme--dev.sandbox.my.salesforce.com"), "https://test.salesforce.com");
        assert_eq!(audience("https://contest.my.salesforce.com"), "https://login.salesforce.com");
    }
}
