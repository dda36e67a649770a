//! Whether a request that a browser sends comes from the server's own page. Any other page can send requests to this machine, too, but
//! cannot choose the headers `Host` and `Origin`.

use std::net::IpAddr;

/// The header `Host` without its port, and without the brackets of an address of IPv6.
pub(super) fn host_name(host: &str) -> &str {
    match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    }
}

/// Whether the header `Host` names this machine. The name of another site that resolves to this machine (DNS rebinding) does not.
pub fn is_this_machine(host: &str) -> bool {
    let name = host_name(host).to_ascii_lowercase();
    let is_address = name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    is_address || name == "localhost" || name.ends_with(".localhost")
}

/// Whether the header `Origin` names the server that the request was sent to.
pub fn is_own_origin(origin: &str, host: &str) -> bool {
    origin.split_once("://").is_some_and(|(_, from)| !from.is_empty() && from.eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_names_are_this_machine() {
        for host in ["localhost", "LOCALHOST:8080", "a.localhost:1", "127.0.0.1:8082", "[::1]", "[::1]:8082"]
        {
            assert!(is_this_machine(host), "{host}");
        }
        for host in
            ["", "shop.example:8082", "localhost.example", "10.0.0.7", "[::2]:80", "127.0.0.1.example"]
        {
            assert!(!is_this_machine(host), "{host}");
        }
    }

    #[test]
    fn own_origin_has_the_same_host_and_port() {
        assert!(is_own_origin("http://localhost:8080", "localhost:8080"));
        for origin in ["", "null", "http://", "http://localhost", "http://localhost:8081"] {
            assert!(!is_own_origin(origin, "localhost:8080"), "{origin}");
        }
    }
}
