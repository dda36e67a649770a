//! Sign-in at an OpenID Connect provider, by the code flow with PKCE.
//!
//! The browser keeps the secret of a sign-in in a cookie, so a sign-in that is never finished costs the node nothing.

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ottla_http::percent::encode;
use ottla_http::{Authorization, HttpClient, HttpOptions, ResourceUrl};
use ottla_io::now_ms;
use ottla_record::Timestamp;
use ottla_sasl::Secret;
use ottla_security::{BearerRules, Principal, TokenSignature};
use ottla_tls::rustls::ClientConfig;
use serde_json::{Map, Value};

const TIMEOUT: Duration = Duration::from_secs(10);
const CLOCK_SKEW_MS: i64 = 30_000;

/// A provider, and the console as its client.
#[derive(Debug, Clone)]
pub struct OidcConfig {
    /// The provider's issuer, below which it describes itself.
    pub issuer: String,
    /// The console's id there.
    pub client_id: String,
    /// None for a public client.
    pub client_secret: Option<Secret>,
    /// Scopes, separated by spaces.
    pub scope: String,
    /// The claim that names the user.
    pub user_claim: String,
    /// The claim that lists its groups.
    pub groups_claim: Option<String>,
    /// The console's address for browsers, if a proxy hides it.
    pub console_url: Option<String>,
    /// Trusts the provider.
    pub tls: Option<Arc<ClientConfig>>,
    /// Whether one of the keys in a provider's JSON has made a signature.
    pub is_signed_by: fn(&[u8], TokenSignature<'_>) -> bool,
}

/// A signed-in user.
#[derive(Debug, Clone)]
pub(super) struct Grant {
    pub(super) principal: Principal,
    pub(super) expires_ms: i64,
    /// The provider's id of the user, which a renewal must not change.
    subject: Option<Value>,
    /// Where the browser ends its session at the provider.
    pub(super) sign_out_url: Option<String>,
    refresh_token: Option<Secret>,
}

/// The answer of the token endpoint.
struct Tokens {
    /// The provider's description of itself.
    provider: Value,
    answer: Value,
    /// The claims of the ID token, and when they expire.
    identity: Option<(Map<String, Value>, Timestamp)>,
}

fn with_query(endpoint: &str, query: &str) -> String {
    format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' })
}

/// Adds the claims of the UserInfo endpoint that the ID token lacks (OpenID Connect Core, 5.3.2).
fn add_user_info(claims: &mut Map<String, Value>, info: Value) -> Result<(), String> {
    match info {
        Value::Object(info) if info.get("sub").is_some_and(|subject| Some(subject) == claims.get("sub")) => {
            info.into_iter().for_each(|(name, value)| _ = claims.entry(name).or_insert(value));
            Ok(())
        }
        _ => Err("the provider's UserInfo describes a different user than its ID token".to_owned()),
    }
}

/// A value that only the holder of a sign-in's secret can make.
fn derived(secret: &str, purpose: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(digest(&SHA256, format!("{purpose}{secret}").as_bytes()))
}

fn form(fields: &[(&str, &str)]) -> String {
    fields.iter().map(|(name, value)| format!("{name}={}", encode(value))).collect::<Vec<_>>().join("&")
}

impl OidcConfig {
    /// Where the browser signs in. `secret` is random, and comes back in a cookie.
    pub(super) async fn authorization_url(&self, secret: &str, callback: &str) -> Result<String, String> {
        let endpoint = endpoint(&self.describe().await?, "authorization_endpoint")?.to_owned();
        let query = form(&[
            ("response_type", "code"),
            ("client_id", &self.client_id),
            ("redirect_uri", callback),
            ("scope", &self.scope),
            ("state", &derived(secret, "state")),
            ("nonce", &derived(secret, "nonce")),
            ("code_challenge", &derived(secret, "")),
            ("code_challenge_method", "S256"),
        ]);
        Ok(with_query(&endpoint, &query))
    }

    /// The user for the code that the browser has brought back.
    pub(super) async fn finish(
        &self,
        secret: &str,
        callback: &str,
        state: &str,
        code: &str,
    ) -> Result<Grant, String> {
        if state != derived(secret, "state") {
            return Err("the sign-in was started in another browser or has expired; sign in again".to_owned());
        }
        let fields = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", callback),
            ("code_verifier", secret),
        ];
        let mut tokens = self.tokens(&fields).await?;
        let (claims, expires) = tokens
            .identity
            .take()
            .ok_or("the provider has sent no ID token: the scope must include openid")?;
        if claims.get("nonce").and_then(Value::as_str) != Some(&derived(secret, "nonce")) {
            return Err("the ID token is for another sign-in; sign in again".to_owned());
        }
        self.grant(&tokens, claims, expires.0).await
    }

    /// Asks whether the user of an expired grant is still admitted, and for its groups of now.
    pub(super) async fn renew(&self, grant: &Grant) -> Result<Grant, String> {
        let refresh_token = grant.refresh_token.as_ref().ok_or("the provider has sent no refresh token")?;
        let mut tokens = self
            .tokens(&[("grant_type", "refresh_token"), ("refresh_token", refresh_token.expose())])
            .await?;

        let renewed = match (tokens.identity.take(), tokens.answer["expires_in"].as_i64()) {
            (Some((claims, expires)), _) if claims.get("sub") == grant.subject.as_ref() => {
                self.grant(&tokens, claims, expires.0).await?
            }
            (None, Some(seconds)) if self.groups_claim.is_none() => {
                Grant { expires_ms: now_ms().saturating_add(seconds.saturating_mul(1000)), ..grant.clone() }
            }
            _ => return Err("the provider has sent no new ID token for this user".to_owned()),
        };
        let refresh_token =
            Some(tokens.answer["refresh_token"].as_str().map_or_else(|| refresh_token.clone(), Secret::from));
        Ok(Grant { refresh_token, ..renewed })
    }

    /// Without the answer of UserInfo, the user would lack the denials of its groups, so a failure there admits no user.
    async fn grant(
        &self,
        Tokens { provider, answer, .. }: &Tokens,
        mut claims: Map<String, Value>,
        expires_ms: i64,
    ) -> Result<Grant, String> {
        let rules = self.rules(provider);
        if let Some(url) = provider["userinfo_endpoint"].as_str().filter(|_| rules.lacks_claims(&claims)) {
            let token = answer["access_token"]
                .as_str()
                .ok_or("the provider has sent no access token for its UserInfo")?;
            let login = ("Authorization".to_owned(), format!("Bearer {token}"));
            add_user_info(&mut claims, json(&self.ask(url, Some(login), None).await?)?)?;
        }

        // An address to return to would have to be registered, and providers refuse the whole request otherwise.
        let hint = form(&[
            ("client_id", &self.client_id),
            ("id_token_hint", answer["id_token"].as_str().unwrap_or_default()),
        ]);
        let sign_out = provider["end_session_endpoint"].as_str().filter(|url| url.starts_with("http"));
        Ok(Grant {
            principal: rules
                .principal(&claims)
                .map_err(|refused| format!("the ID token is refused: {}", refused.reason))?,
            expires_ms,
            subject: claims.remove("sub"),
            sign_out_url: sign_out.map(|url| with_query(url, &hint)),
            refresh_token: answer["refresh_token"].as_str().map(Secret::from),
        })
    }

    async fn tokens(&self, fields: &[(&str, &str)]) -> Result<Tokens, String> {
        let provider = self.describe().await?;
        let mut fields = [fields, &[("client_id", &self.client_id)]].concat();
        let methods = provider["token_endpoint_auth_methods_supported"].as_array();
        let is_basic =
            methods.is_none_or(|methods| methods.iter().any(|method| method == "client_secret_basic"));
        let secret = self.client_secret.as_ref().map(Secret::expose);
        let login = secret.filter(|_| is_basic).map(|secret| {
            Authorization::Basic { user: &encode(&self.client_id), password: &encode(secret) }.header()
        });
        fields.extend(secret.filter(|_| !is_basic).map(|secret| ("client_secret", secret)));
        let answer =
            json(&self.ask(endpoint(&provider, "token_endpoint")?, login, Some(&form(&fields))).await?)?;
        let Some(token) = answer["id_token"].as_str() else {
            return Ok(Tokens { provider, answer, identity: None });
        };
        let keys = self.ask(endpoint(&provider, "jwks_uri")?, None, None).await?;
        let identity = self.rules(&provider).check_claims(Timestamp(now_ms()), &token.into(), |signature| {
            (self.is_signed_by)(&keys, signature)
        });
        let identity = identity.map_err(|refused| format!("the ID token is refused: {}", refused.reason))?;
        Ok(Tokens { provider, answer, identity: Some(identity) })
    }

    fn rules(&self, provider: &Value) -> BearerRules {
        BearerRules {
            principal_claim: self.user_claim.clone(),
            groups_claim: self.groups_claim.clone(),
            audiences: vec![self.client_id.clone()],
            issuer: provider["issuer"].as_str().map(str::to_owned),
            clock_skew_ms: CLOCK_SKEW_MS,
            is_signed: true,
            ..BearerRules::default()
        }
    }

    /// Sign-ins are rare, so the provider is asked each time, and new keys count at once.
    async fn describe(&self) -> Result<Value, String> {
        let issuer = self.issuer.trim_end_matches('/');
        let provider =
            json(&self.ask(&format!("{issuer}/.well-known/openid-configuration"), None, None).await?)?;
        match provider["issuer"].as_str() {
            Some(own) if own.trim_end_matches('/') == issuer => Ok(provider),
            own => Err(format!(
                "the identity provider reports the issuer {:?}, which differs from ottla.console.oidc.issuer; correct that setting",
                own.unwrap_or_default()
            )),
        }
    }

    async fn ask(
        &self,
        url: &str,
        login: Option<(String, String)>,
        form: Option<&str>,
    ) -> Result<Vec<u8>, String> {
        let failed = |cause: &dyn std::fmt::Display| format!("the provider at {url} {cause}");
        let Ok(ResourceUrl::Http { is_encrypted, host, target }) = url.parse() else {
            return Err(failed(&"has no valid URL"));
        };
        if !is_encrypted && !ottla_service::ServiceClient::new(url).is_loopback() {
            return Err(failed(&"must use https"));
        }
        let options = HttpOptions {
            headers: login.into_iter().collect(),
            tls: self.tls.clone(),
            connect_limit: TIMEOUT,
            answer_limit: TIMEOUT,
            ..HttpOptions::default()
        };
        let client =
            HttpClient::new(&format!("{}://{host}", if is_encrypted { "https" } else { "http" }), options);
        let client = client.map_err(|error| failed(&error))?;
        let answer = match form {
            Some(form) => {
                Box::pin(client.post(
                    &target,
                    &[("Content-Type", "application/x-www-form-urlencoded")],
                    form.as_bytes(),
                ))
                .await
            }
            None => Box::pin(client.get(&target)).await,
        };
        match answer.map_err(|error| failed(&format!("does not answer: {error}")))? {
            answer if answer.status == 200 => Ok(answer.body),
            answer => {
                let error = json(&answer.body).unwrap_or_default();
                let [error, description] =
                    ["error", "error_description"].map(|key| error[key].as_str().unwrap_or_default());
                Err(failed(&format!("answers {} {error:.100} {description:.300}", answer.status)))
            }
        }
    }
}

fn json(bytes: &[u8]) -> Result<Value, String> {
    serde_json::from_slice(bytes).map_err(|_| "the provider's response is not valid JSON".to_owned())
}

fn endpoint<'a>(provider: &'a Value, name: &str) -> Result<&'a str, String> {
    provider[name].as_str().ok_or_else(|| format!("the provider's discovery document has no {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn challenge_of_rfc_7636() {
        assert_eq!(
            derived("dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk", ""),
            "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM"
        );
    }

    #[test]
    fn user_info_adds_claims_only_for_the_same_subject() {
        let mut claims = serde_json::from_str(r#"{"sub": "1", "name": "ann"}"#).unwrap();
        let info = |subject| serde_json::json!({"sub": subject, "name": "admin", "groups": ["pay"]});

        assert!(add_user_info(&mut claims, info("2")).is_err());
        assert_eq!(add_user_info(&mut claims, info("1")), Ok(()));
        assert_eq!(Value::Object(claims), serde_json::json!({"sub": "1", "name": "ann", "groups": ["pay"]}));
    }
}
