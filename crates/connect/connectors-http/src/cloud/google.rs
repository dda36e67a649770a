//! The login to Google Cloud.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::{ConfigKey, ConfigType, Importance, TaskError, Validator};
use ottla_http::{HttpClient, HttpOptions, Proxy};
use ottla_tls::rustls::ClientConfig;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::jwt::RsaKey;
use super::oauth::{Grant, JWT_GRANT, grant, read_key_file, request_token, unix_seconds};
use crate::http::masking::client;

/// The setting that allows the identity of the machine.
pub const CREDENTIALS: ConfigKey = ConfigKey::new(
    "ottla.credentials",
    ConfigType::String,
    "Where the task gets its Google Cloud credentials: only from the configured key (settings), or from the identity of the machine that runs the node (machine).",
)
.with_default("settings")
.valid_if(Validator::OneOf(&["settings", "machine"]))
.importance(Importance::Low);

const KEY_VARIABLE: &str = "GOOGLE_APPLICATION_CREDENTIALS";
const TOKEN_URL: &str = "https://oauth2.googleapis.com/token";
const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
const MACHINE_PATH: &str = "/computeMetadata/v1/instance/service-accounts/default/token";

/// A token is replaced so long before it expires, or after half its life.
const MARGIN: Duration = Duration::from_secs(300);

/// What the settings of a connector say about its login. Each pair is the name of a setting and its value.
#[derive(Clone, Copy)]
pub struct GoogleKeys<'a> {
    /// The key itself.
    pub json: (&'a str, Option<&'a str>),
    /// The file with the key.
    pub file: (&'a str, Option<&'a str>),
    /// The value of [`CREDENTIALS`].
    pub credentials: &'a str,
}

/// Who a task is for Google. Clones share the token.
#[derive(Clone)]
pub struct GoogleLogin(Option<Arc<Tokens>>);

struct Tokens {
    identity: Identity,
    client: HttpClient,
    /// The token, and the time at which it is replaced.
    current: Mutex<Option<(String, Instant)>>,
    /// Held while a token is fetched, so that calls at the same moment fetch one.
    fetching: tokio::sync::Mutex<()>,
}

enum Identity {
    ServiceAccount {
        email: String,
        key: RsaKey,
        audience: String,
    },
    /// What `gcloud auth application-default login` writes.
    User {
        id: String,
        secret: String,
        refresh_token: String,
        quota_project: Option<String>,
    },
    Machine,
}

impl GoogleLogin {
    /// No login, for emulators.
    pub const NONE: Self = Self(None);

    /// The login that the settings name or, without them, the variable `GOOGLE_APPLICATION_CREDENTIALS`. It sends nothing yet.
    pub fn read(keys: GoogleKeys<'_>) -> Result<Self, TaskError> {
        Self::choose(keys, |name| std::env::var(name).ok().filter(|value| !value.trim().is_empty()))
    }

    fn choose(keys: GoogleKeys<'_>, variable: impl Fn(&str) -> Option<String>) -> Result<Self, TaskError> {
        let GoogleKeys { json: (json_key, json), file: (file_key, file), credentials } = keys;
        let both = |one: &str, other: &str| {
            Err(TaskError::Stop(format!("{one} and {other} are both set: remove one of them")))
        };
        match (json, file, credentials == "machine") {
            (Some(_), Some(_), _) => both(json_key, file_key),
            (Some(_), None, true) => both(json_key, "ottla.credentials=machine"),
            (None, Some(_), true) => both(file_key, "ottla.credentials=machine"),
            (Some(json), None, false) => Self::from_json(json_key, json),
            (None, Some(file), false) => Self::from_file(file_key, file),
            (None, None, true) => {
                Self::machine(variable("GCE_METADATA_HOST").as_deref().unwrap_or("metadata.google.internal"))
            }
            (None, None, false) => match variable(KEY_VARIABLE) {
                Some(file) => Self::from_file(KEY_VARIABLE, &file),
                None => Err(TaskError::Stop(format!(
                    "Google Cloud credentials are missing: set {file_key} to the key file of a service account, or {KEY_VARIABLE} in the \
                     environment of ottla, or ottla.credentials=machine on a Google Cloud machine"
                ))),
            },
        }
    }

    /// The login in the file that the setting `key` names.
    pub(crate) fn from_file(key: &str, path: &str) -> Result<Self, TaskError> {
        Self::from_json(key, &read_key_file(key, path)?)
    }

    /// The login in the JSON of a service account or a user, which comes from the setting `key`.
    pub(crate) fn from_json(key: &str, text: &str) -> Result<Self, TaskError> {
        let wrong = |problem: &str| {
            TaskError::Stop(format!(
                "{key}: {problem}; `gcloud iam service-accounts keys create` creates a service account key"
            ))
        };
        let json: Value = serde_json::from_str(text).map_err(|_| wrong("the key is not JSON"))?;
        let field = |name: &str| match json[name].as_str() {
            Some(value) => Ok(value.to_owned()),
            None => Err(wrong(&format!("the key lacks the field {name}"))),
        };
        let url = json["token_uri"].as_str().unwrap_or(TOKEN_URL);
        let identity = match &*field("type")? {
            "service_account" => Identity::ServiceAccount {
                email: field("client_email")?,
                key: RsaKey::read(&field("private_key")?, None).map_err(|problem| wrong(&problem))?,
                audience: url.to_owned(),
            },
            "authorized_user" => Identity::User {
                id: field("client_id")?,
                secret: field("client_secret")?,
                refresh_token: field("refresh_token")?,
                quota_project: field("quota_project_id").ok(),
            },
            _ => {
                return Err(wrong(
                    "only keys of the types service_account and authorized_user are supported",
                ));
            }
        };
        let options = HttpOptions { proxy: Proxy::Environment, ..HttpOptions::default() };
        Ok(Self::new(identity, client(&format!("{key}: token_uri"), url, options)?))
    }

    /// The identity of the machine, from the metadata server at this host.
    fn machine(host: &str) -> Result<Self, TaskError> {
        let headers = vec![("Metadata-Flavor".to_owned(), "Google".to_owned())];
        let options = HttpOptions { headers, ..HttpOptions::default() };
        Ok(Self::new(
            Identity::Machine,
            client("GCE_METADATA_HOST", &format!("http://{host}{MACHINE_PATH}"), options)?,
        ))
    }

    fn new(identity: Identity, client: HttpClient) -> Self {
        let (current, fetching) = Default::default();
        Self(Some(Arc::new(Tokens { identity, client, current, fetching })))
    }

    /// The same login, whose requests for tokens trust these certificates instead of the system's. It must have no clones yet.
    pub(crate) fn trusting(mut self, tls: Option<Arc<ClientConfig>>) -> Result<Self, TaskError> {
        if let Some(tokens) = self.0.as_mut().and_then(Arc::get_mut)
            && tls.is_some()
            && !matches!(tokens.identity, Identity::Machine)
        {
            let options = HttpOptions { tls, proxy: Proxy::Environment, ..HttpOptions::default() };
            tokens.client = client("token_uri", &tokens.client.url(), options)?;
        }
        Ok(self)
    }

    /// Whom messages about rights name.
    pub fn account(&self) -> &str {
        match self.0.as_deref().map(|tokens| &tokens.identity) {
            Some(Identity::ServiceAccount { email, .. }) => email,
            Some(Identity::User { .. }) => "the user",
            Some(Identity::Machine) => "the machine's service account",
            None => "the task",
        }
    }

    /// The access token, without `Bearer`; none for emulators. It is fetched if there is none, or if it expires soon.
    pub async fn token(&self) -> Result<Option<String>, TaskError> {
        let Some(tokens) = &self.0 else { return Ok(None) };
        let _fetching = tokens.fetching.lock().await;
        let current = tokens.current.lock().clone();
        if let Some((token, _)) = current.filter(|(_, until)| Instant::now() < *until) {
            return Ok(Some(token));
        }
        let asked = Instant::now();
        let Grant { token, answer } = tokens.fetch().await?;
        let life = Duration::from_secs(answer["expires_in"].as_u64().unwrap_or(3600).min(86_400));
        *tokens.current.lock() = Some((token.clone(), asked + (life - MARGIN.min(life / 2))));
        Ok(Some(token))
    }

    /// The headers of the login, for gRPC and for REST.
    pub async fn headers(&self) -> Result<Vec<(&'static str, String)>, TaskError> {
        let mut headers =
            Vec::from_iter(self.token().await?.map(|token| ("authorization", format!("Bearer {token}"))));
        if let Some(Identity::User { quota_project: Some(project), .. }) =
            self.0.as_deref().map(|tokens| &tokens.identity)
        {
            headers.push(("x-goog-user-project", project.clone()));
        }
        Ok(headers)
    }

    /// Drops the token, after the status 401 or `UNAUTHENTICATED`.
    pub fn forget(&self) {
        if let Some(tokens) = &self.0 {
            *tokens.current.lock() = None;
        }
    }
}

impl Tokens {
    async fn fetch(&self) -> Result<Grant, TaskError> {
        match &self.identity {
            Identity::ServiceAccount { email, key, audience } => {
                let now = unix_seconds();
                let jwt = key.jwt(
                    &json!({"iss": email, "scope": SCOPE, "aud": audience, "iat": now, "exp": now + 3600}),
                );
                let remedy = format!(
                    "check that this key of {email} still exists, and that this machine's clock is correct"
                );
                request_token(&self.client, &[("grant_type", JWT_GRANT), ("assertion", &jwt)], &remedy).await
            }
            Identity::User { id, secret, refresh_token, .. } => {
                let form = [
                    ("grant_type", "refresh_token"),
                    ("client_id", id),
                    ("client_secret", secret),
                    ("refresh_token", refresh_token),
                ];
                request_token(&self.client, &form, "run `gcloud auth application-default login` again").await
            }
            Identity::Machine => {
                let remedy = "attach a service account to the machine, or set a key instead of ottla.credentials=machine";
                grant(&self.client.url(), self.client.get("").await, remedy)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

    use super::*;
    use crate::cloud::jwt::tests::{private_pem, verified_claims};

    const NO_KEYS: GoogleKeys<'_> =
        GoogleKeys { json: ("json", None), file: ("file", None), credentials: "settings" };

    /// A server that issues the tokens `t1`, `t2` and so on. Returns its host, and the requests.
    async fn issuer(life_seconds: u64) -> (String, UnboundedReceiver<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let host = listener.local_addr().unwrap().to_string();
        let (sender, requests) = unbounded_channel();
        tokio::spawn(async move {
            for number in 1..10 {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut bytes = Vec::new();
                let is_whole = |bytes: &[u8]| {
                    let text = String::from_utf8_lossy(bytes);
                    let parts = text.split_once("\r\n\r\n");
                    parts.is_some_and(|(_, body)| text.contains(&format!("Content-Length: {}\r", body.len())))
                };
                while !is_whole(&bytes) {
                    assert!(stream.read_buf(&mut bytes).await.unwrap() > 0);
                }
                sender.send(String::from_utf8(bytes).unwrap()).unwrap();
                let body = json!({"access_token": format!("t{number}"), "expires_in": life_seconds});
                stream
                    .write_all(format!("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{body}").as_bytes())
                    .await
                    .unwrap();
            }
        });
        (host, requests)
    }

    fn service_account(url: &str) -> GoogleLogin {
        let key = json!({"type": "service_account", "client_email": "a@b", "private_key": private_pem(), "token_uri": url});
        GoogleLogin::from_json("json", &key.to_string()).unwrap()
    }

    #[tokio::test]
    async fn token_is_kept_until_it_is_refused() {
        let (host, mut requests) = issuer(3600).await;
        let url = format!("http://{host}/token");
        let login = service_account(&url);
        let (one, other) = tokio::join!(login.token(), login.token());
        assert_eq!([one.unwrap().unwrap(), other.unwrap().unwrap()], ["t1", "t1"]);
        login.forget();
        assert_eq!(login.headers().await.unwrap(), [("authorization", "Bearer t2".to_owned())]);
        let claims = verified_claims(requests.recv().await.unwrap().split_once("assertion=").unwrap().1);
        assert_eq!([&claims["iss"], &claims["aud"], &claims["scope"]], ["a@b", &url, SCOPE]);
    }

    #[tokio::test]
    async fn expired_token_is_replaced() {
        let (host, _requests) = issuer(0).await;
        let login = service_account(&format!("http://{host}"));
        assert_eq!(
            [login.token().await.unwrap().unwrap(), login.token().await.unwrap().unwrap()],
            ["t1", "t2"]
        );
    }

    #[tokio::test]
    async fn user_sends_the_refresh_token_and_names_the_project() {
        let (host, mut requests) = issuer(3600).await;
        let key = json!({
            "type": "authorized_user", "client_id": "i", "client_secret": "s", "refresh_token": "1//r",
            "quota_project_id": "acme", "token_uri": format!("http://{host}"),
        });
        let headers = GoogleLogin::from_json("json", &key.to_string()).unwrap().headers().await.unwrap();
        assert_eq!(headers[1], ("x-goog-user-project", "acme".to_owned()));
        let form = "grant_type=refresh_token&client_id=i&client_secret=s&refresh_token=1%2F%2Fr";
        assert!(requests.recv().await.unwrap().ends_with(form));
    }

    #[tokio::test]
    async fn machine_asks_its_metadata_server() {
        let (host, mut requests) = issuer(3600).await;
        assert_eq!(GoogleLogin::machine(&host).unwrap().token().await.unwrap().unwrap(), "t1");
        let request = requests.recv().await.unwrap();
        assert!(
            request.starts_with(&format!("GET {MACHINE_PATH} "))
                && request.contains("Metadata-Flavor: Google")
        );
    }

    #[test]
    fn wrong_settings_name_the_remedy() {
        let json = |text| GoogleKeys { json: ("json", Some(text)), ..NO_KEYS };
        for (keys, cause) in [
            (NO_KEYS, "Google Cloud credentials are missing: set file"),
            (GoogleKeys { file: ("file", Some("x")), ..json("{}") }, "json and file are both set"),
            (GoogleKeys { credentials: "machine", ..json("{}") }, "json and ottla.credentials=machine are"),
            (json("secret"), "json: the key is not JSON;"),
            (json(r#"{"type": "service_account"}"#), "json: the key lacks the field client_email;"),
            (json(r#"{"type": "external_account"}"#), "json: only keys of the types"),
        ] {
            let error = GoogleLogin::choose(keys, |_| None).err();
            assert!(matches!(&error, Some(TaskError::Stop(text)) if text.starts_with(cause)), "{error:?}");
        }
    }
}
