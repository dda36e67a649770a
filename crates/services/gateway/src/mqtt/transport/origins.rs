//! Which web pages may open a WebSocket.
//!
//! A browser lets any page open one to any server, and only names the page in the header `Origin`. A page can also resolve its own host
//! name to this machine (DNS rebinding), which the header `Host` reveals.

use ottla_http::server::{AllowedOrigins, is_own_origin, is_this_machine};

use super::handshake::Refusal;

/// What keeps strangers from a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Clients log in.
    Login,
    /// It listens on the loopback address alone.
    ThisMachine,
    /// Only the network around it, such as that of a container.
    Network,
}

/// The rules for web pages.
#[derive(Debug, Clone)]
pub struct Origins {
    allowed: AllowedOrigins,
    access: Access,
}

/// What a request says about its sender.
pub(super) struct Caller<'a> {
    pub(super) host: &'a str,
    pub(super) origin: Option<&'a str>,
    /// By its `User-Agent`, which a page cannot change for a WebSocket.
    pub(super) is_browser: bool,
}

impl Origins {
    /// Rules with these origins, separated by commas.
    pub fn new(origins: &str, access: Access) -> Self {
        Self { allowed: AllowedOrigins { key: "ottla.rest.allow.origins", list: origins.to_owned() }, access }
    }

    pub(super) fn check(&self, caller: &Caller<'_>) -> Result<(), Refusal> {
        let Caller { host, origin, is_browser } = *caller;
        if self.access == Access::ThisMachine && !is_this_machine(host) {
            let problem = format!(
                "this MQTT listener accepts only local connections: connect to localhost, not to {:?}",
                cut(host)
            );
            return Err(Refusal::new("421 Misdirected Request", &problem));
        }
        let Some(origin) = origin else { return Ok(()) };
        // Paho's clients make up an origin from the server's address. A browser sends such an origin only for a page that this port has
        // not served: one of a proxy in front, or one whose name was pointed here.
        let may_be_rebound = is_browser && self.access == Access::Network && !is_this_machine(host);
        if is_own_origin(origin, host) && !may_be_rebound || self.allowed.allows(origin) {
            return Ok(());
        }
        let problem =
            format!("the origin {:?} is refused; add it to {} to allow it", cut(origin), self.allowed.key);
        Err(Refusal::new("403 Forbidden", &problem))
    }
}

/// The start of a header, for the log.
fn cut(text: &str) -> String {
    text.chars().take(200).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admits(allowed: &str, access: Access, host: &str, origin: Option<&str>, is_browser: bool) -> bool {
        Origins::new(allowed, access).check(&Caller { host, origin, is_browser }).is_ok()
    }

    #[test]
    fn foreign_pages_need_the_setting() {
        for access in [Access::Login, Access::ThisMachine, Access::Network] {
            let admits = |allowed, origin| admits(allowed, access, "localhost:1883", Some(origin), true);
            for origin in ["https://shop.example", "http://localhost:3000", "null", ""] {
                assert!(!admits("", origin) && !admits("https://a.example", origin), "{origin}");
                assert!(admits("*", origin), "{origin}");
            }
            assert!(admits("https://a.example, https://Shop.example/", "https://shop.example"));
        }
    }

    #[test]
    fn programs_pass_with_or_without_an_origin() {
        for origin in [None, Some("http://node.example:1883"), Some("https://node.example:1883")] {
            assert!(admits("", Access::Network, "node.example:1883", origin, false));
        }
    }

    #[test]
    fn rebound_page_is_refused_without_logins() {
        let admits = |access| admits("", access, "shop.example:1883", Some("http://shop.example:1883"), true);
        assert_eq!([Access::Login, Access::ThisMachine, Access::Network].map(admits), [true, false, false]);
    }
}
