//! Lets all pages of this machine read streams, whatever their port: the word `localhost` in `ottla.rest.allow.origins`.
//!
//! The guard of the port knows origins, but not calls. So with this word it passes every request that names an origin, and
//! [`Pages::check`] decides on these. Requests without an origin stay the guard's.

use ottla_http::server::{AllowedOrigins, is_own_origin, is_this_machine};

use super::error::RestError;
use super::route::{Call, route};
use crate::shared::secret_topics::is_secret_topic;

const KEY: &str = "ottla.rest.allow.origins";

/// The entry for the pages of this machine. It is no origin, so it allows nothing else.
pub const LOCAL_PAGES: &str = "localhost";

/// The web pages that may call the proxy.
#[derive(Debug, Clone)]
pub(super) struct Pages {
    listed: AllowedOrigins,
    has_local_pages: bool,
}

/// A request with the header `Origin`.
#[derive(Debug, Clone, Copy)]
pub(super) struct PageRequest<'a> {
    pub(super) origin: &'a str,
    pub(super) host: &'a str,
    /// Whether the browser says so in `Sec-Fetch-Site`, as it does behind a proxy that replaces the header `Host`.
    pub(super) is_same_origin: bool,
    /// For a preflight request, the method that it asks about.
    pub(super) method: &'a str,
    pub(super) path: &'a str,
}

impl Pages {
    pub(super) fn new(origins: &str) -> Self {
        let has_local_pages = origins.split(',').any(|entry| entry.trim().eq_ignore_ascii_case(LOCAL_PAGES));
        Self { listed: AllowedOrigins { key: KEY, list: origins.to_owned() }, has_local_pages }
    }

    /// The origins that the guard of the port lets through.
    pub(super) fn for_guard(&self) -> AllowedOrigins {
        if self.has_local_pages {
            AllowedOrigins { key: KEY, list: "*".to_owned() }
        } else {
            self.listed.clone()
        }
    }

    /// Checks a request that the guard has let through.
    pub(super) fn check(&self, request: &PageRequest<'_>) -> Result<(), RestError> {
        let PageRequest { origin, host, is_same_origin, method, path } = *request;
        if !self.has_local_pages || self.listed.allows(origin) {
            return Ok(());
        }
        // Under another name, the page may be one of a foreign site that has pointed its name here.
        if (is_same_origin || is_own_origin(origin, host)) && is_this_machine(host) {
            return Ok(());
        }
        let page = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
        let problem = match (page.is_some_and(is_this_machine), route(method, path)) {
            (true, Ok(Call::Stream(topic))) if topic.starts_with('_') || is_secret_topic(&topic) => {
                format!(
                    "pages from {origin} may not read {topic}, which is internal or may contain passwords"
                )
            }
            (true, Ok(Call::Stream(_))) => return Ok(()),
            (true, _) => format!("pages from {origin} may only read /stream/TOPIC"),
            (false, _) => format!("this server refuses requests from the origin {origin}"),
        };
        Err(RestError::new(403, format!("{problem}; the allowed origins are set in {KEY}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STREAM: PageRequest<'_> = PageRequest {
        origin: "http://localhost:5173",
        host: "127.0.0.1:8082",
        is_same_origin: false,
        method: "GET",
        path: "/stream/orders",
    };

    const PRODUCE: PageRequest<'_> = PageRequest { method: "POST", path: "/topics/orders", ..STREAM };

    fn allows(origins: &str, request: PageRequest<'_>) -> bool {
        Pages::new(origins).check(&request).is_ok()
    }

    #[test]
    fn local_pages_only_read_streams() {
        for origin in
            ["http://localhost:5173", "https://shop.localhost", "http://127.0.0.1:1", "http://[::1]:80"]
        {
            assert!(allows("localhost", PageRequest { origin, ..STREAM }), "{origin}");
            assert!(!allows("localhost", PageRequest { origin, ..PRODUCE }), "{origin}");
        }
        for (method, path) in [
            ("GET", "/topics"),
            ("GET", "/consumers/shop/instances/one/records"),
            ("POST", "/stream/tickets"),
            ("DELETE", "/stream/tickets/1.ab/orders"),
        ] {
            assert!(!allows("localhost", PageRequest { method, path, ..STREAM }), "{method} {path}");
        }
    }

    #[test]
    fn local_pages_read_no_secrets() {
        for path in ["/stream/connect-configs", "/stream/_ottla_webhooks", "/stream/%5Fschemas"] {
            assert!(!allows("localhost", PageRequest { path, ..STREAM }), "{path}");
            assert!(allows("localhost,http://localhost:5173", PageRequest { path, ..STREAM }), "{path}");
        }
    }

    #[test]
    fn other_pages_need_an_entry() {
        for origin in ["https://shop.example", "http://localhost.example", "null", ""] {
            assert!(!allows("localhost", PageRequest { origin, ..STREAM }), "{origin}");
        }
        assert!(allows("localhost, http://localhost:5173", PRODUCE));
        assert!(allows("localhost,*", PageRequest { origin: "https://shop.example", ..PRODUCE }));
    }

    #[test]
    fn own_page_counts_only_under_a_name_of_this_machine() {
        assert!(allows("localhost", PageRequest { is_same_origin: true, ..PRODUCE }));
        assert!(allows("localhost", PageRequest { origin: "http://127.0.0.1:8082", ..PRODUCE }));
        let (origin, host) = ("http://shop.example:8082", "shop.example:8082");
        assert!(!allows("localhost", PageRequest { origin, host, is_same_origin: true, ..STREAM }));
    }

    #[test]
    fn guard_decides_alone_without_the_word() {
        let guard = Pages::new("https://shop.example").for_guard();
        assert!(guard.allows("https://shop.example") && !guard.allows(STREAM.origin));
    }
}
