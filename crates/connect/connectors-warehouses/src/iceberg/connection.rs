//! Requests to a catalog over HTTP, with its logins.

use std::time::{Duration, Instant};

use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{HttpRequest, HttpRequestBody};
use ottla_connect_core::{TaskError, Work};
use ottla_connectors_http::cloud::oauth::request_token;
use ottla_connectors_http::http::masking::{client, server};
use ottla_http::{Authorization, HttpClient, HttpResponse};
use ottla_object_stores::cloud::{Requests, S3, S3Login, Secret};
use ottla_object_stores::shown;
use tokio::sync::Mutex;

use super::catalog::Server;
use super::metadata::Properties;
use super::settings::Settings;

/// A catalog's server.
pub(super) struct Connection {
    client: HttpClient,
    /// Those of `header.*`, and a login that never changes.
    headers: Vec<(String, String)>,
    oauth: Option<OAuth>,
    signer: Option<Signer>,
}

/// A client's secret, for which a server gives tokens.
struct OAuth {
    client: HttpClient,
    form: Vec<(&'static str, String)>,
    /// With the time at which to get another.
    token: Mutex<Option<(String, Instant)>>,
}

/// Signs requests for Amazon's catalogs.
struct Signer {
    credentials: AwsCredentialProvider,
    service: String,
    region: String,
}

impl Connection {
    /// `variable` reads the environment.
    pub(super) fn new(
        settings: &Settings,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, TaskError> {
        let Settings { catalog: properties, options, asks_machine, .. } = settings;
        let property =
            |name: &str| properties.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
        let uri = property("uri").unwrap_or_default().trim_end_matches('/');
        let own = properties
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix("header.")?.to_owned(), value.clone())));
        let mut headers: Vec<_> = own.collect();
        let delegation = "X-Iceberg-Access-Delegation";
        if !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case(delegation))
            && property("s3.access-key-id").is_none()
        {
            headers.push((delegation.to_owned(), "vended-credentials".to_owned()));
        }
        headers.push(("Content-Type".to_owned(), "application/json".to_owned()));
        let kind = property("rest.auth.type").unwrap_or_default().to_ascii_lowercase();
        let oauth =
            property("credential").filter(|_| !matches!(&*kind, "none" | "basic")).map(|credential| {
                let url = property("oauth2-server-uri")
                    .map_or_else(|| format!("{uri}/v1/oauth/tokens"), str::to_owned);
                let (id, secret) =
                    credential.split_once(':').map_or((None, credential), |(id, secret)| (Some(id), secret));
                let form = [
                    ("grant_type", Some("client_credentials")),
                    ("client_id", id),
                    ("client_secret", Some(secret)),
                    ("scope", property("scope").or(Some("catalog"))),
                    ("audience", property("audience")),
                    ("resource", property("resource")),
                ];
                let form =
                    form.into_iter().filter_map(|(name, value)| Some((name, value?.to_owned()))).collect();
                let client = client("iceberg.catalog.oauth2-server-uri", &url, options.clone())?;
                Ok::<_, TaskError>(OAuth { client, form, token: Mutex::default() })
            });
        match (&*kind, property("token")) {
            ("basic", _) => {
                let [user, password] =
                    ["username", "password"].map(|name| property(&format!("rest.auth.basic.{name}")));
                headers.push(
                    Authorization::Basic {
                        user: user.unwrap_or_default(),
                        password: password.unwrap_or_default(),
                    }
                    .header(),
                );
            }
            (kind, Some(token)) if kind != "none" && oauth.is_none() => {
                headers.push(Authorization::Bearer(token).header())
            }
            _ => {}
        }
        let signs = kind == "sigv4"
            || property("rest.sigv4-enabled").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        Ok(Self {
            client: client("iceberg.catalog.uri", uri, options.clone())?,
            headers,
            signer: signs.then(|| Signer::new(properties, *asks_machine, variable)).transpose()?,
            oauth: oauth.transpose()?,
        })
    }

    async fn send_once(&self, method: &str, path: &str, body: &[u8]) -> Result<HttpResponse, TaskError> {
        let mut headers = self.headers.clone();
        if let Some(oauth) = &self.oauth {
            headers.push(Authorization::Bearer(&oauth.token().await?).header());
        }
        if let Some(signer) = &self.signer {
            headers = signer.signed(method, &format!("{}{path}", self.client.url()), headers, body).await?;
        }
        let headers: Vec<_> = headers.iter().map(|(name, value)| (&**name, &**value)).collect();
        let answer = self.client.send(method, path, &headers, body).await;
        answer.map_err(|error| {
            TaskError::retriable(format!("the catalog at {} does not respond: {error}", self.name()))
        })
    }
}

impl Server for Connection {
    fn name(&self) -> String {
        server(&self.client.url())
    }

    fn send<'a>(&'a self, method: &'a str, path: &'a str, body: &'a [u8]) -> Work<'a, HttpResponse> {
        Box::pin(async move {
            let answer = self.send_once(method, path, body).await?;
            let Some(oauth) = self.oauth.as_ref().filter(|_| matches!(answer.status, 401 | 419)) else {
                return Ok(answer);
            };
            *oauth.token.lock().await = None;
            self.send_once(method, path, body).await
        })
    }
}

impl OAuth {
    async fn token(&self) -> Result<String, TaskError> {
        let mut current = self.token.lock().await;
        if let Some((token, _)) = current.as_ref().filter(|(_, until)| Instant::now() < *until) {
            return Ok(token.clone());
        }
        let form: Vec<_> = self.form.iter().map(|(name, value)| (*name, &**value)).collect();
        let remedy = "check iceberg.catalog.credential, .scope and .oauth2-server-uri";
        let grant = request_token(&self.client, &form, remedy).await?;
        let seconds = grant.answer["expires_in"].as_u64().unwrap_or(3600).min(86_400);
        *current = Some((grant.token.clone(), Instant::now() + Duration::from_secs(seconds) * 9 / 10));
        Ok(grant.token)
    }
}

impl Signer {
    fn new(
        properties: &Properties,
        asks_machine: bool,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, TaskError> {
        let property = |name: &str| properties.get(name).filter(|value| !value.is_empty()).cloned();
        let missing = |what: &str| TaskError::Stop(format!("signed requests to the catalog require {what}"));
        let region = property("rest.signing-region")
            .or_else(|| property("client.region"))
            .or_else(|| variable("AWS_REGION"));
        let region = region.ok_or_else(|| missing("iceberg.catalog.rest.signing-region"))?;
        let keys = |[id, secret, token]: [Option<String>; 3]| {
            Some(S3Login::Keys { id: id?, secret: Secret(secret?), token: token.map(Secret) })
        };
        let login = keys(["rest.access-key-id", "rest.secret-access-key", "rest.session-token"].map(property))
            .or_else(|| asks_machine.then_some(S3Login::Machine))
            .or_else(|| keys(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"].map(variable)))
            .ok_or_else(|| missing("iceberg.catalog.rest.access-key-id and .rest.secret-access-key, or ottla.credentials=machine"))?;
        // The library gives out its sources of credentials only as part of a store.
        let store = S3 { bucket: "none".to_owned(), region: region.clone(), is_path_style: true, login };
        let store =
            store.builder(&Requests::default()).build().map_err(|error| TaskError::Stop(shown(&error)))?;
        let service = property("rest.signing-name").unwrap_or_else(|| "execute-api".to_owned());
        Ok(Self { credentials: store.credentials().clone(), service, region })
    }

    /// The headers with those of the signature.
    async fn signed(
        &self,
        method: &str,
        url: &str,
        mut headers: Vec<(String, String)>,
        body: &[u8],
    ) -> Result<Vec<(String, String)>, TaskError> {
        let credential = self.credentials.get_credential().await;
        let credential = credential.map_err(|error| {
            TaskError::retriable(format!("the machine has no AWS credentials: {}", shown(&error)))
        })?;
        // The library would panic.
        let texts = [&credential.key_id, &self.service, &self.region].into_iter().chain(&credential.token);
        if texts.into_iter().any(|text| !text.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(TaskError::Stop(
                "the access key ID, token, region or service name for signed requests contains white space or non-ASCII characters"
                    .to_owned(),
            ));
        }
        let sign = || -> Result<_, Box<dyn std::error::Error>> {
            let mut request = HttpRequest::new(HttpRequestBody::from(body.to_vec()));
            (*request.method_mut(), *request.uri_mut()) = (method.parse()?, url.parse()?);
            AwsAuthorizer::new(&credential, &self.service, &self.region).try_authorize(&mut request, None)?;
            let added = request
                .headers()
                .iter()
                .map(|(name, value)| Ok((name.to_string(), value.to_str()?.to_owned())));
            added.collect::<Result<Vec<_>, _>>()
        };
        let added = sign()
            .map_err(|error| TaskError::Stop(format!("cannot sign a request to the catalog: {error}")))?;
        // The signature takes the place of another login, which moves as in Java.
        for (name, _) in headers.iter_mut().filter(|(name, _)| name.eq_ignore_ascii_case("authorization")) {
            "Original-Authorization".clone_into(name);
        }
        headers.extend(added);
        Ok(headers)
    }
}
