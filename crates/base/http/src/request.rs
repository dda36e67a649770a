//! Single HTTP requests, each on its own connection. That is enough for schema registries and identity providers, whose clients cache
//! the responses.

use std::io;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use ottla_tls::rustls::ClientConfig;
use tokio::time::timeout;

use crate::client::Boxed;
use crate::connection::late;
use crate::{ClientTls, HttpClient, Proxy};

/// The scheme of the header `Authorization` by which one service of a cluster names its caller to another.
pub const TICKET_SCHEME: &str = "Ottla";

/// A request; `host` is written as in a URL, with its port.
#[derive(Debug, Clone, Copy)]
pub struct HttpRequest<'a> {
    /// `GET`, `POST`, ..
    pub method: &'a str,
    /// Host and port.
    pub host: &'a str,
    /// Path and query, with their escapes.
    pub target: &'a str,
    /// Headers beside those for host and length.
    pub headers: &'a [(&'a str, &'a str)],
    /// The body.
    pub body: &'a [u8],
}

/// The address of a resource: an HTTP server or a local file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResourceUrl {
    /// `http://HOST:PORT/PATH` or `https://HOST:PORT/PATH`
    Http {
        /// Whether the connection is encrypted.
        is_encrypted: bool,
        /// Host and port.
        host: String,
        /// Path and query.
        target: String,
    },
    /// `file:///PATH`
    File(String),
}

/// The URL is neither HTTP nor a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected http://HOST:PORT/PATH, https://HOST:PORT/PATH or file:///PATH")]
pub struct ResourceUrlError;

impl FromStr for ResourceUrl {
    type Err = ResourceUrlError;

    fn from_str(url: &str) -> Result<Self, ResourceUrlError> {
        let (protocol, rest) = url.trim().split_once(':').ok_or(ResourceUrlError)?;
        let (is_encrypted, port) = match protocol.to_ascii_lowercase().as_str() {
            "http" => (false, 80),
            "https" => (true, 443),
            // Java writes one slash, others write three.
            "file" => {
                let path = rest.strip_prefix("//").unwrap_or(rest);
                return path.starts_with('/').then(|| Self::File(path.to_owned())).ok_or(ResourceUrlError);
            }
            _ => return Err(ResourceUrlError),
        };
        let rest = rest.strip_prefix("//").ok_or(ResourceUrlError)?;
        let end = rest.find(['/', '?']).unwrap_or(rest.len());
        let (host, path) = rest.split_at(end);
        let target = if path.starts_with('/') { path.to_owned() } else { format!("/{path}") };
        let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        if host.is_empty() || host.contains('@') {
            return Err(ResourceUrlError);
        }
        let host = if has_port { host.to_owned() } else { format!("{host}:{port}") };
        Ok(Self::Http { is_encrypted, host, target })
    }
}

/// An answer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HttpResponse {
    /// The status.
    pub status: u16,
    /// The body.
    pub body: Vec<u8>,
    /// The header `Retry-After` of a busy server.
    pub retry_after: Option<String>,
    /// The header `Location`: where a redirect leads.
    pub location: Option<String>,
}

impl HttpRequest<'_> {
    /// Sends the request and reads the answer. It never goes through a proxy.
    ///
    /// # Errors
    ///
    /// The host cannot be reached, answers no HTTP, or takes longer than `limit`.
    pub async fn send(&self, limit: Duration) -> io::Result<HttpResponse> {
        self.send_protected(&None, limit).await
    }

    /// Sends the request, with TLS if `tls` has settings for it, and reads the answer.
    ///
    /// # Errors
    ///
    /// As [`send`](Self::send), or the TLS handshake fails.
    pub async fn send_protected(
        &self,
        tls: &(impl ClientTls + Sync),
        limit: Duration,
    ) -> io::Result<HttpResponse> {
        self.exchange(tls.client_tls().as_ref(), Proxy::None, limit).await
    }

    /// As [`send_protected`](Self::send_protected), for a server outside the cluster: through the [proxy](Proxy::Environment) that the
    /// environment names. A request with a ticket of the cluster still goes directly.
    ///
    /// # Errors
    ///
    /// As [`send_protected`](Self::send_protected), or the proxy fails.
    pub async fn send_outside(
        &self,
        tls: &(impl ClientTls + Sync),
        limit: Duration,
    ) -> io::Result<HttpResponse> {
        let proxy = if self.has_ticket() { Proxy::None } else { Proxy::Environment };
        self.exchange(tls.client_tls().as_ref(), proxy, limit).await
    }

    fn has_ticket(&self) -> bool {
        let mut logins = self.headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case("Authorization"));
        logins.any(|(_, value)| value.split(' ').next() == Some(TICKET_SCHEME))
    }

    fn exchange(
        &self,
        tls: Option<&Arc<ClientConfig>>,
        proxy: Proxy,
        limit: Duration,
    ) -> Boxed<'_, HttpResponse> {
        let client = HttpClient::single(self.host, tls, proxy);
        Box::pin(async move {
            let answer = client.send(self.method, self.target, self.headers, self.body);
            timeout(limit, answer).await.map_err(|_| late("no answer", limit))?
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tickets_are_recognized() {
        let request = HttpRequest { method: "GET", host: "x:1", target: "/", headers: &[], body: &[] };
        assert!(HttpRequest { headers: &[("authorization", "Ottla abc")], ..request }.has_ticket());
        assert!(!HttpRequest { headers: &[("Authorization", "Bearer Ottla")], ..request }.has_ticket());
    }

    #[test]
    fn urls_of_http_and_of_files() {
        let http = |is_encrypted, host: &str, target: &str| {
            Ok(ResourceUrl::Http { is_encrypted, host: host.to_owned(), target: target.to_owned() })
        };
        assert_eq!("http://idp:80/keys?a=b".parse(), http(false, "idp:80", "/keys?a=b"));
        assert_eq!("HTTPS://idp".parse(), http(true, "idp:443", "/"));
        assert_eq!("file:///etc/keys.json".parse(), Ok(ResourceUrl::File("/etc/keys.json".to_owned())));
        assert_eq!("file:/etc/keys.json".parse(), Ok(ResourceUrl::File("/etc/keys.json".to_owned())));
        for wrong in
            ["", "idp:80/keys", "ftp://idp/keys", "http:///keys", "http://a:b@idp/", "file:keys.json"]
        {
            assert_eq!(wrong.parse::<ResourceUrl>(), Err(ResourceUrlError), "{wrong}");
        }
    }
}
