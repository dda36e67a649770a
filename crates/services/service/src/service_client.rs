//! The HTTP port of a registry, an SQL server or a Connect worker, as a client calls it: with TLS and a login.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use ottla_client::schema_registry::{RegistryError, SchemaRegistry};
use ottla_http::{HttpClient, HttpOptions, HttpRequest, HttpResponse, HttpStream, ResourceUrl};
use ottla_link::Security;
use ottla_security::Caller;
use ottla_tls::rustls::ClientConfig;
use tokio::sync::{OnceCell, Semaphore};

use crate::Peer;

/// How long an identity provider may take to issue a token.
const TOKEN_TIMEOUT: Duration = Duration::from_secs(10);

/// The connections that a client and its clones keep open. Further requests at the same time open their own.
const POOLED_MAX: usize = 32;

/// A client of a service, with the login of one user. Each request has a connection of its own, unless it is [pooled](Self::post_pooled).
#[derive(Clone)]
pub struct ServiceClient {
    /// Each with its scheme, separated by commas. Only a registry uses those after the first.
    urls: String,
    /// For addresses with `https`.
    tls: Option<Arc<ClientConfig>>,
    login: Login,
    /// The team as which its requests act.
    team: Option<String>,
    /// Set if the address is only a guess.
    locator: Option<Arc<Locator>>,
    /// The client that the locator has returned. It has a login, so clients with other logins do not share it.
    located: Arc<OnceCell<Self>>,
    /// Each request carries its login, so clones with other logins share the connections.
    pool: Arc<OnceCell<(HttpClient, Semaphore)>>,
}

/// See [`ServiceClient::with_locator`].
type Locator = dyn Fn(ServiceClient, Duration) -> BoxFuture<'static, io::Result<ServiceClient>> + Send + Sync;

#[derive(Clone)]
enum Login {
    None,
    /// The header `Authorization`.
    Header(String),
    /// It is asked for each request, since tokens expire.
    Kafka(Box<Security>),
    /// The user encrypts its connections to Kafka, and this address would show its login to the network.
    Withheld,
}

/// The first address, in the parts of a request.
struct Place {
    host: String,
    target: String,
    tls: Option<Arc<ClientConfig>>,
}

impl fmt::Debug for ServiceClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ServiceClient").field(&self.urls).finish()
    }
}

impl ServiceClient {
    /// A client without a login for `HOST:PORT` or a URL, or for several with commas between them.
    pub fn new(addresses: &str) -> Self {
        let url = |address: &str| {
            let address = address.trim().trim_end_matches('/');
            if address.contains("://") { address.to_owned() } else { format!("http://{address}") }
        };
        let urls: Vec<String> = addresses.split(',').map(url).collect();
        Self {
            urls: urls.join(","),
            tls: None,
            login: Login::None,
            team: None,
            locator: None,
            located: Arc::default(),
            pool: Arc::default(),
        }
    }

    /// A client of another service of the node, with the rights of a caller.
    pub fn of_peer(peer: &Peer, caller: &Caller) -> Self {
        let login = peer.authorization(caller).map_or(Login::None, Login::Header);
        Self { tls: peer.tls.clone(), login, ..Self::new(&peer.url) }
    }

    /// With a trust store and a key store, which an address with `https` needs.
    #[must_use]
    pub fn with_tls(self, tls: Arc<ClientConfig>) -> Self {
        Self { tls: Some(tls), pool: Arc::default(), ..self }
    }

    /// With the password or the tokens of a Kafka client. If that client has TLS, they go only to addresses with TLS or of this machine.
    #[must_use]
    pub fn with_login(self, security: &Security) -> Self {
        let is_withheld = security.has_tls() && !self.urls.split(',').all(is_private);
        let login = if is_withheld { Login::Withheld } else { Login::Kafka(Box::new(security.clone())) };
        Self { login, located: Arc::default(), ..self }
    }

    /// With this header `Authorization` in place of a login that is not [withheld](Self::withholds_login).
    #[must_use]
    pub fn with_authorization(self, header: String) -> Self {
        if self.withholds_login() {
            self
        } else {
            Self { login: Login::Header(header), located: Arc::default(), ..self }
        }
    }

    /// With requests that act as this team, whose member the user is.
    #[must_use]
    pub fn with_team(self, team: Option<&str>) -> Self {
        Self { team: team.map(str::to_owned), ..self }
    }

    /// With a function that confirms or replaces the address before the first request. It gets this client and the request's time
    /// limit. A tool that never calls the service thus neither waits for it nor starts it.
    #[must_use]
    pub fn with_locator<F>(self, locate: impl Fn(Self, Duration) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<Self>> + Send + 'static,
    {
        let locator: Arc<Locator> = Arc::new(move |guess, limit| Box::pin(locate(guess, limit)));
        Self { locator: Some(locator), located: Arc::default(), ..self }
    }

    /// The client whose address and login requests use. After a failure, the next request searches again.
    pub async fn locate(&self, limit: Duration) -> io::Result<&Self> {
        let Some(locator) = &self.locator else { return Ok(self) };

        let guess = || Self { team: None, locator: None, located: Arc::default(), ..self.clone() };
        self.located.get_or_try_init(|| locator(guess(), limit)).await
    }

    /// The addresses as URLs, separated by commas.
    pub fn url(&self) -> &str {
        &self.located.get().unwrap_or(self).urls
    }

    /// The addresses without the first one's scheme.
    pub fn host(&self) -> &str {
        let urls = self.url();
        urls.split_once("://").map_or(urls, |(_, host)| host)
    }

    /// Whether an address has `https`.
    pub fn is_encrypted(&self) -> bool {
        self.url()
            .split(',')
            .any(|url| matches!(url.parse(), Ok(ResourceUrl::Http { is_encrypted: true, .. })))
    }

    /// Whether all addresses are of this machine.
    pub fn is_loopback(&self) -> bool {
        self.urls.split(',').all(is_loopback)
    }

    /// Whether requests have a login.
    pub fn has_login(&self) -> bool {
        match &self.login {
            Login::None | Login::Withheld => false,
            Login::Header(_) => true,
            Login::Kafka(security) => security.has_login(),
        }
    }

    /// Whether requests have no login because the address has no TLS.
    pub fn withholds_login(&self) -> bool {
        matches!(self.located.get().unwrap_or(self).login, Login::Withheld)
    }

    /// The header `Authorization` of a request now.
    ///
    /// # Errors
    ///
    /// The identity provider issues no token.
    pub async fn authorization(&self) -> io::Result<Option<String>> {
        match &self.login {
            Login::None | Login::Withheld => Ok(None),
            Login::Header(header) => Ok(Some(header.clone())),
            Login::Kafka(security) => {
                Box::pin(security.http_authorization(TOKEN_TIMEOUT)).await.map_err(io::Error::other)
            }
        }
    }

    /// Sends a request, whose answer must arrive within `limit`. `target` is an escaped path with its query.
    ///
    /// # Errors
    ///
    /// There is no answer, or no token.
    pub async fn send(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &[u8],
        limit: Duration,
    ) -> io::Result<HttpResponse> {
        let service = self.locate(limit).await?;
        let Place { host, target, tls } = service.place(target)?;
        let authorization = service.authorization().await?;

        let mut headers = headers.to_vec();
        headers.extend(authorization.as_deref().map(|value| ("Authorization", value)));
        headers.extend(self.team.as_deref().map(|team| (crate::TEAM_HEADER, team)));
        let request = HttpRequest { method, host: &host, target: &target, headers: &headers, body };
        Box::pin(request.send_protected(&tls, limit)).await
    }

    /// Posts JSON, and returns the answer as it arrives. It may take any time, since a statement of SQL may wait.
    ///
    /// # Errors
    ///
    /// There is no answer, or no token.
    pub async fn post(&self, target: &str, body: &str) -> io::Result<HttpStream> {
        let service = self.locate(Duration::MAX).await?;
        let Place { host, target, tls } = service.place(target)?;
        let authorization = service.authorization().await?;

        let headers = [("Authorization", &authorization), (crate::TEAM_HEADER, &self.team)];
        let headers: Vec<_> =
            headers.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?))).collect();
        HttpStream::open_protected(&host, &target, body, &headers, &tls, Duration::MAX).await
    }

    /// Posts JSON on a connection that stays open, and returns the body of the response. The service may get the request twice, so it must
    /// change nothing. The caller limits the time.
    ///
    /// # Errors
    ///
    /// There is no response, or no token.
    pub async fn post_pooled(&self, target: &str, body: &str) -> io::Result<Vec<u8>> {
        let service = self.locate(Duration::MAX).await?;
        let (client, places) = service.pool.get_or_try_init(async || service.new_pool()).await?;
        let mut headers = vec![("Content-Type", "application/json")];
        let Ok(_place) = places.try_acquire() else {
            return Ok(self.send("POST", target, &headers, body.as_bytes(), Duration::MAX).await?.body);
        };

        let authorization = service.authorization().await?;
        headers.extend(authorization.as_deref().map(|value| ("Authorization", value)));
        headers.extend(self.team.as_deref().map(|team| (crate::TEAM_HEADER, team)));
        Ok(client.post(target, &headers, body.as_bytes()).await?.body)
    }

    fn new_pool(&self) -> io::Result<(HttpClient, Semaphore)> {
        let options =
            HttpOptions { tls: self.place("")?.tls, answer_limit: Duration::MAX, ..HttpOptions::default() };
        let client = HttpClient::new(self.urls.split(',').next().unwrap_or_default(), options);
        Ok((client.map_err(io::Error::other)?, Semaphore::new(POOLED_MAX)))
    }

    /// A client with a cache of its own, if the service is a schema registry. A token in it is not renewed.
    ///
    /// # Errors
    ///
    /// An address is wrong, or there is no token.
    pub async fn registry(&self) -> Result<SchemaRegistry, RegistryError> {
        let unreachable = |error| RegistryError::Unreachable { url: self.urls.clone(), error };
        let service = self.locate(Duration::MAX).await.map_err(unreachable)?;
        let authorization = service.authorization().await.map_err(unreachable)?;
        SchemaRegistry::with_tls(&service.urls, authorization.map(Into::into), service.tls.clone())
    }

    fn place(&self, target: &str) -> io::Result<Place> {
        let invalid = |problem| io::Error::new(io::ErrorKind::InvalidInput, problem);
        let first = self.urls.split(',').next().unwrap_or_default();
        let Ok(ResourceUrl::Http { is_encrypted, host, target: path }) = first.parse() else {
            return Err(invalid("expected http://HOST:PORT or https://HOST:PORT"));
        };
        if is_encrypted && self.tls.is_none() {
            return Err(invalid("this client has no trust store"));
        }
        let target = format!("{}{target}", path.trim_end_matches('/'));
        Ok(Place { host, target, tls: self.tls.clone().filter(|_| is_encrypted) })
    }
}

/// Whether the network cannot read what goes to this URL.
fn is_private(url: &str) -> bool {
    matches!(url.parse(), Ok(ResourceUrl::Http { is_encrypted: true, .. })) || is_loopback(url)
}

fn is_loopback(url: &str) -> bool {
    let Ok(ResourceUrl::Http { host, .. }) = url.parse() else { return false };
    let name = host.rsplit_once(':').map_or(&*host, |(name, _)| name).trim_matches(['[', ']']);
    name.eq_ignore_ascii_case("localhost")
        || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn located_client_is_not_shared_between_logins() {
        let shared = ServiceClient::new("guess:1").with_locator(|guess, _| async {
            Ok(ServiceClient { urls: "http://found:2".to_owned(), ..guess })
        });

        for login in ["Basic one", "Basic other"] {
            let client = shared.clone().with_authorization(login.to_owned());
            let located = client.locate(Duration::MAX).await.unwrap();
            assert_eq!(located.authorization().await.unwrap().as_deref(), Some(login));
            assert_eq!(client.url(), "http://found:2");
        }
    }

    #[test]
    fn addresses_become_urls() {
        let client = ServiceClient::new("a:8081/, https://b/registry/");
        assert_eq!((client.url(), client.is_encrypted()), ("http://a:8081,https://b/registry", true));
        let Place { host, target, .. } =
            ServiceClient::new("http://a/connect/").place("/connectors").unwrap();
        assert_eq!((&*host, &*target), ("a:80", "/connect/connectors"));
    }

    #[test]
    fn https_never_falls_back_to_plain_text() {
        assert!(ServiceClient::new("https://a:8083").place("/").is_err());
    }

    #[test]
    fn private_addresses() {
        for url in ["https://a:1", "http://localhost:1", "http://127.0.0.2:1", "http://[::1]:1"] {
            assert!(is_private(url), "{url}");
        }
        for url in ["http://a:1", "http://localhost.example:1", "http://10.0.0.7", "http://localhost:1@a"] {
            assert!(!is_private(url), "{url}");
        }
    }
}
