//! Fetches tokens for OAUTHBEARER from an identity provider (KIP-768).

use std::fmt;
use std::io;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use ottla_http::percent::encode_form;
use ottla_http::{HttpRequest, ResourceUrl};
use ottla_sasl::Secret;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use crate::Security;

/// Percent of a token's lifetime after which the client fetches a new one, as in Kafka.
const LIFETIME_PERCENT: u32 = 80;

/// Pauses before the request is repeated when the provider does not answer, as in Kafka.
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(10);

/// The client's credentials at the identity provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientCredentials {
    /// Its id.
    pub id: String,
    /// Its secret.
    pub secret: Secret,
    /// The scope of the token.
    pub scope: Option<String>,
    /// Whether id and secret are URL-encoded before they are sent.
    pub are_escaped: bool,
}

/// The source of tokens: the provider's endpoint, or a file with a token.
pub struct TokenEndpoint {
    url: ResourceUrl,
    credentials: Option<ClientCredentials>,
    security: Security,
    current: Mutex<Option<Issued>>,
}

struct Issued {
    token: Secret,
    renew_at: Instant,
}

/// Why there is no token.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TokenError {
    #[error("the token cannot be read from {url}: {error}")]
    Unreachable { url: String, error: io::Error },
    #[error("{url} refuses to issue a token: status {status}")]
    Refused { url: String, status: u16 },
    #[error("the response from {0} has no access_token")]
    Missing(String),
}

impl TokenEndpoint {
    /// An endpoint; only a file needs no credentials.
    pub fn new(url: ResourceUrl, credentials: Option<ClientCredentials>, security: Security) -> Self {
        Self { url, credentials, security, current: Mutex::new(None) }
    }

    /// The current token, or a new one if it is about to expire. Connections that are opened at the same time share one token.
    pub(crate) async fn token(&self, limit: Duration) -> Result<Secret, TokenError> {
        let mut current = self.current.lock().await;
        if let Some(issued) = current.as_ref().filter(|issued| Instant::now() < issued.renew_at) {
            return Ok(issued.token.clone());
        }
        let deadline = Instant::now() + limit;
        let mut wait = RETRY_MIN;
        let token = loop {
            match self.fetch(limit).await {
                Err(TokenError::Unreachable { .. }) if Instant::now() + wait < deadline => sleep(wait).await,
                fetched => break fetched?,
            }
            wait = (wait * 2).min(RETRY_MAX);
        };
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let life = expiry(token.expose()).map_or(Duration::ZERO, |expires| expires.saturating_sub(now));
        *current =
            Some(Issued { token: token.clone(), renew_at: Instant::now() + life * LIFETIME_PERCENT / 100 });
        Ok(token)
    }

    async fn fetch(&self, limit: Duration) -> Result<Secret, TokenError> {
        let (host, target) = match &self.url {
            ResourceUrl::File(path) => {
                let read = std::fs::read_to_string(path);
                let unreachable = |error| TokenError::Unreachable { url: path.clone(), error };
                return read.map(|token| token.trim().into()).map_err(unreachable);
            }
            ResourceUrl::Http { host, target, .. } => (host, target),
        };
        let url = || format!("{host}{target}");
        let (authorization, body) = self.credentials.as_ref().map(form).unwrap_or_default();
        let headers = [
            ("Accept", "application/json"),
            ("Authorization", authorization.as_str()),
            ("Cache-Control", "no-cache"),
            ("Content-Type", "application/x-www-form-urlencoded"),
        ];
        let request = HttpRequest { method: "POST", host, target, headers: &headers, body: body.as_bytes() };
        let answer = request.send_outside(&self.security, limit).await;
        let answer = answer.map_err(|error| TokenError::Unreachable { url: url(), error })?;
        match answer.status {
            200 | 201 => access_token(&answer.body).ok_or_else(|| TokenError::Missing(url())),
            status if may_pass(status) => {
                let error = io::Error::other(format!("status {}", answer.status));
                Err(TokenError::Unreachable { url: url(), error })
            }
            status => Err(TokenError::Refused { url: url(), status }),
        }
    }
}

/// Whether the same request may succeed a little later: the provider is busy or down, or limits requests.
const fn may_pass(status: u16) -> bool {
    matches!(status, 408 | 425 | 429 | 500..) && !matches!(status, 501 | 505)
}

/// The `Authorization` header and the body of the request (RFC 6749, 4.4).
fn form(credentials: &ClientCredentials) -> (String, String) {
    let ClientCredentials { id, secret, scope, are_escaped } = credentials;
    let written = |text: &str| if *are_escaped { encode_form(text) } else { text.to_owned() };
    let pair = format!("{}:{}", written(id), written(secret.expose()));
    let scope = scope.as_ref().map(|scope| format!("&scope={}", encode_form(scope))).unwrap_or_default();
    (format!("Basic {}", BASE64_STANDARD.encode(pair)), format!("grant_type=client_credentials{scope}"))
}

fn access_token(answer: &[u8]) -> Option<Secret> {
    let answer: Value = serde_json::from_slice(answer).ok()?;
    let token = |name: &str| answer.get(name)?.as_str().map(str::trim).filter(|token| !token.is_empty());
    token("access_token").or_else(|| token("id_token")).map(Secret::from)
}

/// When a token expires, since 1970. A token without this claim is fetched for each login.
fn expiry(token: &str) -> Option<Duration> {
    let claims = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?.trim_end_matches('=')).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    Duration::try_from_secs_f64(claims.get("exp")?.as_f64()?).ok()
}

impl fmt::Debug for TokenEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenEndpoint")
            .field("url", &self.url)
            .field("credentials", &self.credentials)
            .finish_non_exhaustive()
    }
}

/// Compares the configuration, not the current token.
impl PartialEq for TokenEndpoint {
    fn eq(&self, other: &Self) -> bool {
        self.url == other.url && self.credentials == other.credentials && self.security == other.security
    }
}

impl Eq for TokenEndpoint {}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// A provider that answers each request with the next of these responses. The task returns the last request.
    async fn provider(answers: &'static [&'static str]) -> (String, tokio::task::JoinHandle<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/token", listener.local_addr().unwrap());
        let serving = tokio::spawn(async move {
            let mut asked = String::new();
            for answer in answers {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut bytes = Vec::new();
                while !bytes.ends_with(b"scope=a+b") {
                    assert!(stream.read_buf(&mut bytes).await.unwrap() > 0);
                }
                stream.write_all(answer.as_bytes()).await.unwrap();
                asked = String::from_utf8(bytes).unwrap();
            }
            asked
        });
        (url, serving)
    }

    fn endpoint(url: &str) -> TokenEndpoint {
        let credentials = ClientCredentials {
            id: "me".to_owned(),
            secret: "x+y".into(),
            scope: Some("a b".to_owned()),
            are_escaped: false,
        };
        TokenEndpoint::new(url.parse().unwrap(), Some(credentials), Security::default())
    }

    const LIMIT: Duration = Duration::from_secs(10);

    /// It expires at 99999999999.
    const TOKEN: &str = "HTTP/1.1 200 OK\r\n\r\n{\"access_token\":\"a.eyJleHAiOjk5OTk5OTk5OTk5fQ.b\"}";

    #[tokio::test]
    async fn token_is_reused_until_it_is_about_to_expire() {
        let (url, asked) = provider(&[TOKEN]).await;
        let endpoint = endpoint(&url);
        for _ in 0..3 {
            let token = endpoint.token(LIMIT).await.unwrap();
            assert_eq!(token.expose(), "a.eyJleHAiOjk5OTk5OTk5OTk5fQ.b");
        }
        let asked = asked.await.unwrap();
        assert!(asked.contains("Authorization: Basic bWU6eCt5\r\n"), "{asked}");
        assert!(asked.ends_with("\r\n\r\ngrant_type=client_credentials&scope=a+b"), "{asked}");
    }

    #[tokio::test]
    async fn request_to_a_busy_provider_is_repeated() {
        let busy = &[
            "HTTP/1.1 429 Too Many Requests\r\n\r\n",
            "HTTP/1.1 408 Request Timeout\r\n\r\n",
            "HTTP/1.1 503 Service Unavailable\r\n\r\n",
            TOKEN,
        ];
        let (url, _asked) = provider(busy).await;
        assert!(endpoint(&url).token(LIMIT).await.is_ok());
    }

    #[tokio::test]
    async fn refused_client_fails_at_once() {
        let (url, _asked) = provider(&["HTTP/1.1 401 Unauthorized\r\n\r\n"]).await;
        let error = endpoint(&url).token(LIMIT).await.unwrap_err().to_string();
        assert!(error.ends_with("/token refuses to issue a token: status 401"), "{error}");
        assert!(!format!("{:?}", endpoint(&url)).contains("x+y"));
    }
}
