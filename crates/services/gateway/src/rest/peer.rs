//! Requests between the proxies of a cluster's nodes.
//!
//! Behind a balancer, a caller reaches any node, but a consumer instance lives on the one that has created it. So the others forward
//! its calls.

use std::net::IpAddr;

use axum::http::{HeaderMap, HeaderName, header};

/// Marks a request that another node forwards. It is never forwarded again.
pub const FORWARDED: &str = "ottla-forwarded-by";

/// The headers that a consumer instance reads. Those about the web page count only where the browser has connected.
static HEADERS: [HeaderName; 2] = [header::CONTENT_TYPE, header::ACCEPT];

/// The headers of a request for another node: those of the caller as they came, and this login.
pub fn forwarded_headers<'a>(
    headers: &'a HeaderMap,
    authorization: Option<&'a str>,
) -> Vec<(&'a str, &'a str)> {
    let text = |name: &'static HeaderName| Some((name.as_str(), headers.get(name)?.to_str().ok()?));
    HEADERS.iter().filter_map(text).chain(authorization.map(|login| ("authorization", login))).collect()
}

/// The header `Authorization`, if it has this scheme.
pub fn authorization<'a>(headers: &'a HeaderMap, scheme: &str) -> Option<&'a str> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    value.trim().split_once(' ')?.0.eq_ignore_ascii_case(scheme).then_some(value)
}

/// Whether a request is forwarded as earlier releases do it: with the caller's password at most. Its address and its certificate are
/// then those of the node, and say nothing about the caller.
pub fn is_forwarded_without_caller(headers: &HeaderMap) -> bool {
    headers.contains_key(FORWARDED) && authorization(headers, "Ottla").is_none()
}

/// The URL of another node's proxy; none if only its own machine reaches it. `listener` is its `ottla.rest.listener`, `host` where it is
/// reached by Kafka's clients, and `own_host` the same of this node.
pub fn peer_url(listener: &str, host: &str, own_host: &str) -> Option<String> {
    let listener = listener.trim();
    let (protocol, address) = listener.split_once("://").unwrap_or(("http", listener));
    let (name, port) = address.rsplit_once(':')?;
    let port = port.parse::<u16>().ok().filter(|port| *port > 0)?;
    let name = unbracketed(name);
    let is_wildcard = name.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified());
    let is_same_machine = host.eq_ignore_ascii_case(own_host) || is_loopback(host) && is_loopback(own_host);
    if is_loopback(name) && !is_same_machine {
        return None;
    }
    let name = if is_wildcard { unbracketed(host) } else { name };
    let name = if name.contains(':') { format!("[{name}]") } else { name.to_owned() };
    Some(format!("{protocol}://{name}:{port}"))
}

fn unbracketed(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn url_leads_to_the_other_node() {
        let url = |listener, host| peer_url(listener, host, "a.example");
        for (listener, expected) in [
            ("0.0.0.0:8082", Some("http://b.example:8082")),
            ("[::]:8082", Some("http://b.example:8082")),
            ("https://0.0.0.0:8443", Some("https://b.example:8443")),
            ("10.0.0.7:8082", Some("http://10.0.0.7:8082")),
            ("http://[fd00::7]:8082", Some("http://[fd00::7]:8082")),
            ("rest.example:8082", Some("http://rest.example:8082")),
            // Here they lead to this machine.
            ("127.0.0.1:8082", None),
            ("localhost:8082", None),
            ("0.0.0.0:0", None),
            ("", None),
        ] {
            assert_eq!(url(listener, "b.example").as_deref(), expected, "{listener}");
        }
        assert_eq!(url("0.0.0.0:8082", "fd00::8").as_deref(), Some("http://[fd00::8]:8082"));
    }

    #[test]
    fn nodes_of_one_machine_reach_each_other() {
        let url = |host, own_host| peer_url("127.0.0.1:8083", host, own_host);
        assert_eq!(url("a.example", "A.example").as_deref(), Some("http://127.0.0.1:8083"));
        assert_eq!(url("localhost", "127.0.0.1").as_deref(), Some("http://127.0.0.1:8083"));
        assert_eq!(url("127.0.0.1", "a.example"), None);
    }

    #[test]
    fn headers_about_the_page_stay_here() {
        let headers = HeaderMap::from_iter([
            (header::AUTHORIZATION, HeaderValue::from_static("Basic eDp5")),
            (header::ORIGIN, HeaderValue::from_static("http://shop.example")),
            (header::HOST, HeaderValue::from_static("rest.example")),
            (header::ACCEPT, HeaderValue::from_static("application/vnd.kafka.json.v2+json")),
        ]);
        let expected = [("accept", "application/vnd.kafka.json.v2+json"), ("authorization", "Ottla abc")];
        assert_eq!(forwarded_headers(&headers, Some("Ottla abc")), expected);
        assert_eq!(forwarded_headers(&headers, None), expected[..1]);
    }

    #[test]
    fn only_a_ticket_names_the_caller_of_a_forwarded_request() {
        let lacks_caller = |name: &'static str, login| {
            let headers = [(HeaderName::from_static(name), "2"), (header::AUTHORIZATION, login)];
            is_forwarded_without_caller(
                &headers.map(|(name, value)| (name, HeaderValue::from_static(value))).into_iter().collect(),
            )
        };
        assert_eq!(
            ["", "Basic eDp5", "Bearer x", "Ottla abc"].map(|login| lacks_caller(FORWARDED, login)),
            [true, true, true, false]
        );
        assert!(!lacks_caller("accept", "Basic eDp5"));
    }
}
