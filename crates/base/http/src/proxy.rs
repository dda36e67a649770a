//! Proxies for requests that leave the cluster. Only this file reads their environment variables.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use hyper::header::{HOST, PROXY_AUTHORIZATION};
use hyper::{StatusCode, Uri};
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;

use crate::client::name_of;
use crate::connection::Connection;
use crate::{Authorization, PRIVATE_ENDINGS, Transport};

/// Whether requests go through a proxy.
#[derive(Clone, Default)]
pub enum Proxy {
    /// They never do. This is for calls within a cluster.
    #[default]
    None,
    /// As `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY` say, except for this machine and private networks.
    Environment,
    /// They all go through this one.
    Server(ProxyServer),
}

/// An HTTP proxy.
#[derive(Clone)]
pub struct ProxyServer {
    /// With the port.
    pub(crate) host: String,
    /// The header `Proxy-Authorization`.
    pub(crate) authorization: Option<String>,
}

impl ProxyServer {
    /// The proxy at a host and port, with a user and a password if it wants them.
    pub fn new(host: &str, port: u16, login: Option<(&str, &str)>) -> Self {
        let authorization = login.map(|(user, password)| Authorization::Basic { user, password }.header().1);
        Self { host: format!("{host}:{port}"), authorization }
    }

    /// Turns a stream to the proxy into one to `HOST:PORT`. The caller limits the time.
    pub(crate) async fn tunnel(
        &self,
        stream: Box<dyn Transport>,
        target: &str,
    ) -> io::Result<Box<dyn Transport>> {
        let mut request = hyper::Request::connect(target).header(HOST, target);
        if let Some(value) = &self.authorization {
            request = request.header(PROXY_AUTHORIZATION, value);
        }
        let request = request.body(Default::default()).map_err(io::Error::other)?;
        let mut connection = Connection::new(stream).await?;
        let answer =
            connection.send(request, Duration::MAX).await.map_err(|failure| self.failed(&failure.into()))?;
        if !answer.status().is_success() {
            return Err(self.refused(target, answer.status()));
        }
        Ok(Box::new(TokioIo::new(hyper::upgrade::on(answer).await.map_err(io::Error::other)?)))
    }

    pub(crate) fn failed(&self, error: &io::Error) -> io::Error {
        io::Error::other(format!("the proxy {} cannot be reached: {error}", self.host))
    }

    pub(crate) fn refused(&self, target: &str, status: StatusCode) -> io::Error {
        io::Error::other(format!("the proxy {} refuses to connect to {target}: status {status}", self.host))
    }
}

/// The proxy that the process's environment names for `HOST:PORT`.
pub(crate) fn from_environment(protocol: &str, host: &str) -> io::Result<Option<ProxyServer>> {
    from_variables(&|name| std::env::var(name).ok(), protocol, host)
}

fn from_variables(
    variables: &dyn Fn(&str) -> Option<String>,
    protocol: &str,
    host: &str,
) -> io::Result<Option<ProxyServer>> {
    let read = |prefix: &str| {
        let names = [format!("{}_PROXY", prefix.to_ascii_uppercase()), format!("{prefix}_proxy")];
        names.into_iter().find_map(|name| Some((variables(&name).filter(|value| !value.is_empty())?, name)))
    };
    let Some((url, variable)) = read(protocol).or_else(|| read("all")) else { return Ok(None) };
    let (exceptions, _) = read("no").unwrap_or_default();
    let target: Uri = format!("{protocol}://{host}").parse().map_err(io::Error::other)?;
    let host = name_of(host);
    // The matcher ignores a malformed proxy, so a stand-in shows whether the host is an exception. Its `*` leaves out IP addresses.
    let is_exception =
        Matcher::builder().all("proxy").no(&exceptions).build_lossy().intercept(&target).is_none();
    if is_exception || exceptions.trim() == "*" || is_internal(host) {
        return Ok(None);
    }
    let found = Matcher::builder().all(url.trim()).build_lossy().intercept(&target);
    let Some(found) = found.filter(|found| found.uri().scheme_str() == Some("http")) else {
        return Err(io::Error::other(format!(
            "{variable} is not a valid HTTP proxy URL: specify http://HOST:PORT or \
             http://USER:PASSWORD@HOST:PORT, or add {host} to NO_PROXY"
        )));
    };
    let authorization = found.basic_auth().and_then(|value| value.to_str().ok()).map(str::to_owned);
    let (host, port) = (found.uri().host().unwrap_or_default(), found.uri().port_u16().unwrap_or(80));
    Ok(Some(ProxyServer { authorization, ..ProxyServer::new(host, port, None) }))
}

/// Whether a host is on this machine or in a private network. Containers often get the variables of their machine, whose proxy
/// knows none of these.
fn is_internal(host: &str) -> bool {
    if let Ok(address) = host.parse() {
        return is_private(address);
    }
    let name = host.trim_end_matches('.').to_ascii_lowercase();
    !name.contains('.')
        || name.ends_with(".localhost")
        || PRIVATE_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

/// Whether an address is one of this machine or of a private network.
pub(crate) fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            address.is_loopback()
                || address.is_unspecified()
                || address.is_private()
                || address.is_link_local()
        }
        IpAddr::V6(address) => address.is_loopback() || address.is_unspecified() || address.is_unique_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_choose_the_proxy() {
        for (variables, url, expected) in [
            ("HTTPS_PROXY=http://me:x%2By@p:3128", "https://a.example", "p:3128 Basic bWU6eCt5"),
            ("HTTPS_PROXY=p:1", "http://a.example", "direct"),
            ("HTTP_PROXY= http_proxy=p ALL_PROXY=q", "http://a.example", "p:80 "),
            ("all_proxy=q:1 no_proxy=b,192.0.2.0/24", "https://ab.example", "q:1 "),
            ("all_proxy=q:1 no_proxy=b,192.0.2.0/24", "https://a.b", "direct"),
            ("all_proxy=q:1 no_proxy=b,192.0.2.0/24", "https://192.0.2.3", "direct"),
            ("ALL_PROXY=q:1 NO_PROXY=*", "https://192.0.2.3", "direct"),
            ("ALL_PROXY=q:1", "http://LocalHost", "direct"),
            ("ALL_PROXY=q:1", "http://127.0.0.2", "direct"),
            ("ALL_PROXY=q:1", "http://10.1.2.3", "direct"),
            ("ALL_PROXY=q:1", "http://keycloak", "direct"),
            ("ALL_PROXY=q:1", "http://es.shop.svc.cluster.local", "direct"),
            ("ALL_PROXY=q:1", "http://[::1]", "direct"),
            ("ALL_PROXY=socks5://q:1", "http://a.example", "ALL_PROXY is not a valid HTTP proxy URL"),
            ("http_proxy=ftp://q:1", "http://a.example", "http_proxy is not a valid HTTP proxy URL"),
            ("http_proxy=ftp://q:1 NO_PROXY=a.example", "http://a.example", "direct"),
        ] {
            let value = |name: &str| {
                variables
                    .split(' ')
                    .find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
            };
            let (protocol, host) = url.split_once("://").unwrap();
            let found = match from_variables(&value, protocol, &format!("{host}:1")) {
                Ok(Some(proxy)) => format!("{} {}", proxy.host, proxy.authorization.unwrap_or_default()),
                Ok(None) => "direct".to_owned(),
                Err(error) => error.to_string(),
            };
            assert!(found.starts_with(expected), "{variables} {url}: {found}");
        }
    }
}
