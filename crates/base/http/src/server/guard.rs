//! Refuses requests that a foreign web page sends through a user's browser. Every HTTP server has this guard.
//!
//! Any page can send requests to any server that the browser reaches, but cannot choose the headers `Origin`, `Sec-Fetch-Site` and
//! `Host`. The first two reveal a page of another site (cross-site request forgery). The third reveals a page that has resolved its
//! own name to the server's address (DNS rebinding), and so counts as the server's own.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use serde_json::json;

use super::own_page::{host_name, is_own_origin, is_this_machine};
use crate::PRIVATE_ENDINGS;

/// The key with further host names of a server, in the configuration of a node and of standalone servers.
pub const ALLOW_HOSTS: &str = "ottla.http.allow.hosts";

/// The rules of one server.
#[derive(Debug, Clone, Default)]
pub struct Guard {
    /// Whether callers log in. A browser sends a login only to the name that it is for, so any host name is safe.
    pub has_login: bool,
    /// Whether a link or an image on a foreign page is refused, too. That is for servers where a GET request changes something.
    pub refuses_links: bool,
    /// Foreign pages that may call the server.
    pub origins: Option<AllowedOrigins>,
}

/// The pages that a key of the configuration allows.
#[derive(Debug, Clone)]
pub struct AllowedOrigins {
    /// The key, for refusals.
    pub key: &'static str,
    /// Origins such as `https://shop.example`, separated by commas; `*` for all.
    pub list: String,
}

impl AllowedOrigins {
    /// Whether a page may call the server.
    pub fn allows(&self, origin: &str) -> bool {
        let mut listed = self.list.split(',').map(|allowed| allowed.trim().trim_end_matches('/'));
        listed.any(|allowed| allowed == "*" || !allowed.is_empty() && allowed.eq_ignore_ascii_case(origin))
    }
}

/// The origin of an allowed page on another server, as an extension of the request. The answer must name it, so that the page may read it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WebPage(pub String);

/// A guard with what it knows of its listener.
#[derive(Debug)]
pub(super) struct PortGuard {
    pub(super) rules: Guard,
    /// Names, `*.ENDING` or `*`, in lower case.
    pub(super) hosts: Vec<String>,
    pub(super) is_loopback: bool,
    /// With TLS, a browser accepts the server only under the names in its certificate.
    pub(super) is_encrypted: bool,
}

/// The status and the message of a refusal.
type Refusal = (StatusCode, String);

pub(super) async fn check(State(guard): State<Arc<PortGuard>>, mut request: Request, next: Next) -> Response {
    match guard.check(request.method(), request.headers()) {
        Ok(page) => {
            if let Some(page) = page {
                request.extensions_mut().insert(page);
            }
            next.run(request).await
        }
        Err((status, message)) => {
            // The clients of Confluent's servers read the first two members, those of the console the third.
            let code = status.as_u16();
            let body = json!({"error_code": code, "message": message, "error": {"status": code, "message": message}});
            (status, [(header::CONTENT_TYPE, "application/json")], body.to_string()).into_response()
        }
    }
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    // A header that is no text still counts as present, and matches nothing.
    headers.get(name).map(|value| value.to_str().unwrap_or("?."))
}

impl PortGuard {
    fn check(&self, method: &Method, headers: &HeaderMap) -> Result<Option<WebPage>, Refusal> {
        let host = text(headers, "host").unwrap_or_default();
        let origin = text(headers, "origin");
        let allowed =
            origin.filter(|origin| self.rules.origins.as_ref().is_some_and(|listed| listed.allows(origin)));
        // No page can claim the origin of another, so an allowed one may use any name.
        if let Some(origin) = allowed.filter(|origin| !is_own_origin(origin, host)) {
            return Ok(Some(WebPage(origin.to_owned())));
        }
        let is_name_safe = self.rules.has_login || self.is_encrypted || allowed.is_some();
        if !is_name_safe && self.checks_host(headers) && !self.is_own_host(host) {
            let name = host_name(host);
            let message = format!(
                "this server has no authentication and does not accept the host name {name}: use its IP \
                 address, or add the name to {ALLOW_HOSTS}"
            );
            return Err((StatusCode::MISDIRECTED_REQUEST, message));
        }
        let site = text(headers, "sec-fetch-site");
        let Some(origin) = origin else {
            let is_link = matches!(*method, Method::GET | Method::HEAD) && !self.rules.refuses_links;
            return match site {
                Some("cross-site" | "same-site") if !is_link => Err(self.refusal("another web site")),
                _ => Ok(None),
            };
        };
        // Behind a proxy that replaces the header `Host`, only the browser knows that the page is the server's own.
        if is_own_origin(origin, host) || site == Some("same-origin") {
            return Ok(None);
        }
        Err(self.refusal(origin))
    }

    /// Programs and proxies call a server by any name.
    fn checks_host(&self, headers: &HeaderMap) -> bool {
        let has = |name: &str| headers.contains_key(name);
        // A page's own GET request by plain HTTP has neither of the first two. The page cannot remove the language, nor add the mode,
        // which Node's `fetch` sends.
        let is_browser =
            has("origin") || has("sec-fetch-site") || has("accept-language") && !has("sec-fetch-mode");
        let is_proxy = has("forwarded") || has("x-forwarded-for") || has("x-real-ip");
        // A user can take the language out of a browser's settings. Every browser names this engine.
        let is_like_browser = text(headers, "user-agent").is_some_and(|agent| agent.contains("Gecko"));
        is_browser || is_like_browser && self.is_loopback && !is_proxy
    }

    /// Whether no foreign site can have this name, or the configuration has it.
    fn is_own_host(&self, host: &str) -> bool {
        let name = host_name(host).to_ascii_lowercase();
        let is_listed = |listed: &String| match listed.strip_prefix('*') {
            Some(ending) => name.trim_end_matches('.').ends_with(ending),
            None => name.trim_end_matches('.') == listed,
        };
        name.parse::<IpAddr>().is_ok()
            || !name.contains('.')
            || is_this_machine(host)
            || PRIVATE_ENDINGS.iter().any(|ending| name.ends_with(ending))
            || self.hosts.iter().any(is_listed)
    }

    fn refusal(&self, origin: &str) -> Refusal {
        let remedy = match &self.rules.origins {
            Some(origins) => format!("add the origin to {} to allow it", origins.key),
            None => "a reverse proxy must forward the original Host header".to_owned(),
        };
        (StatusCode::FORBIDDEN, format!("this server refuses requests from the origin {origin}; {remedy}"))
    }
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderName, HeaderValue};

    use super::*;

    type Headers<'a> = &'a [(&'static str, &'static str)];

    const HOST: (&str, &str) = ("host", "localhost:8088");
    const FOREIGN_HOST: (&str, &str) = ("host", "other.example:8088");
    const LANGUAGE: (&str, &str) = ("accept-language", "en");

    fn guard(is_loopback: bool) -> PortGuard {
        let hosts = ["kafka.example", "*.corp.example"].map(str::to_owned).into();
        PortGuard { rules: Guard::default(), hosts, is_loopback, is_encrypted: false }
    }

    fn checked(guard: &PortGuard, method: &Method, headers: Headers<'_>) -> Result<Option<WebPage>, u16> {
        let headers = headers
            .iter()
            .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        guard.check(method, &headers.collect()).map_err(|(status, _)| status.as_u16())
    }

    fn status(guard: &PortGuard, method: &Method, headers: Headers<'_>) -> u16 {
        checked(guard, method, headers).err().unwrap_or(200)
    }

    #[test]
    fn foreign_pages_are_refused() {
        for origin in ["https://other.example", "http://localhost:9999", "http://localhost", "null", ""] {
            for is_loopback in [true, false] {
                assert_eq!(
                    status(&guard(is_loopback), &Method::POST, &[HOST, ("origin", origin)]),
                    403,
                    "{origin}"
                );
            }
        }
        assert_eq!(status(&guard(true), &Method::POST, &[HOST, ("sec-fetch-site", "same-site")]), 403);
    }

    #[test]
    fn programs_and_own_pages_may_call() {
        let behind_proxy = [HOST, ("origin", "https://ui.example"), ("sec-fetch-site", "same-origin")];
        for headers in [&[][..], &[HOST], &[HOST, ("origin", "http://localhost:8088")], &behind_proxy] {
            assert_eq!(checked(&guard(true), &Method::POST, headers), Ok(None), "{headers:?}");
        }
    }

    #[test]
    fn links_are_refused_only_where_get_changes_something() {
        let link = [HOST, ("sec-fetch-site", "cross-site")];
        let mut guard = guard(true);
        assert_eq!(status(&guard, &Method::GET, &link), 200);
        guard.rules.refuses_links = true;
        assert_eq!(status(&guard, &Method::GET, &link), 403);
    }

    #[test]
    fn listed_origins_are_named_for_the_answer() {
        let with = |list: &str, origin| {
            let mut guard = guard(true);
            guard.rules.origins = Some(AllowedOrigins { key: "k", list: list.to_owned() });
            checked(&guard, &Method::POST, &[FOREIGN_HOST, ("origin", origin)])
        };
        let page = Ok(Some(WebPage("http://shop.example".to_owned())));
        assert_eq!(with("http://localhost:5173, http://shop.example/", "http://shop.example"), page);
        assert_eq!(with("*", "http://shop.example"), page);
        assert_eq!(with("http://shop.example", "null"), Err(421));
        assert_eq!(with("", ""), Err(421));
    }

    #[test]
    fn repointed_page_is_refused_on_any_address() {
        let own_origin = ("origin", "http://other.example:8088");
        for is_loopback in [true, false] {
            for mark in [own_origin, LANGUAGE, ("sec-fetch-site", "same-origin")] {
                let headers = [FOREIGN_HOST, mark, ("x-forwarded-for", "10.0.0.1")];
                assert_eq!(status(&guard(is_loopback), &Method::GET, &headers), 421, "{mark:?}");
            }
        }
        let with_tls = PortGuard { is_encrypted: true, ..guard(true) };
        assert_eq!(status(&with_tls, &Method::POST, &[FOREIGN_HOST, own_origin]), 200);
        let with_login = PortGuard { rules: Guard { has_login: true, ..Guard::default() }, ..guard(true) };
        assert_eq!(status(&with_login, &Method::POST, &[FOREIGN_HOST, own_origin]), 200);
    }

    #[test]
    fn programs_and_proxies_use_any_name() {
        assert_eq!(status(&guard(false), &Method::GET, &[FOREIGN_HOST]), 200);
        let node_js = [FOREIGN_HOST, ("accept-language", "*"), ("sec-fetch-mode", "cors")];
        assert_eq!(status(&guard(false), &Method::GET, &node_js), 200);
        assert_eq!(status(&guard(true), &Method::GET, &[FOREIGN_HOST]), 200);
        let without_language =
            [FOREIGN_HOST, ("user-agent", "Mozilla/5.0 (X11) Gecko/20100101 Firefox/140.0")];
        assert_eq!(status(&guard(true), &Method::GET, &without_language), 421);
        assert_eq!(status(&guard(true), &Method::GET, &[FOREIGN_HOST, ("x-forwarded-for", "10.0.0.1")]), 200);
    }

    #[test]
    fn private_and_listed_names_are_the_servers_own() {
        let of = |host| status(&guard(false), &Method::GET, &[("host", host), LANGUAGE]);
        for host in [
            "10.0.0.7:80",
            "[fd00::1]:80",
            "schema-registry:8081",
            "a.localhost",
            "host.docker.internal",
            "registry.kafka.svc.cluster.local",
            "Kafka.example.:8080",
            "a.corp.example",
        ] {
            assert_eq!(of(host), 200, "{host}");
        }
        for host in ["localhost.example", "127.0.0.1.example", "a.kafka.example", "mycorp.example", "com."] {
            assert_eq!(of(host), 421, "{host}");
        }
    }
}
