//! Proxies that say for whom they call: `ottla.webhook.proxies`.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use axum::http::HeaderMap;
use axum::http::header::FORWARDED;

const X_FORWARDED_FOR: &str = "x-forwarded-for";

/// Addresses whose word about the sender counts. Any client can send the headers, so those of others are ignored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proxies(Vec<Network>);

/// An address with the number of its bits that count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Network {
    address: IpAddr,
    bits: u32,
}

/// The text is no list of addresses and networks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is neither an address such as 10.0.0.7 nor a network such as 10.0.0.0/8")]
pub struct ParseProxiesError(String);

impl FromStr for Proxies {
    type Err = ParseProxiesError;

    fn from_str(text: &str) -> Result<Self, ParseProxiesError> {
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        parts
            .map(|part| Network::read(part).ok_or_else(|| ParseProxiesError(part.to_owned())))
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

impl Network {
    fn read(text: &str) -> Option<Self> {
        let (address, bits) =
            text.split_once('/').map_or((text, None), |(address, bits)| (address, Some(bits)));
        let address: IpAddr = address.parse().ok()?;
        let most = if address.is_ipv4() { 32 } else { 128 };
        let bits = bits.map_or(Some(most), |bits| bits.parse().ok()).filter(|bits| *bits <= most)?;
        Some(Self { address, bits })
    }

    fn has(self, address: IpAddr) -> bool {
        let is_same = |one: u128, other: u128, length: u32| {
            (one ^ other).checked_shr(length - self.bits).unwrap_or(0) == 0
        };
        match (self.address, address) {
            (IpAddr::V4(own), IpAddr::V4(other)) => is_same(own.to_bits().into(), other.to_bits().into(), 32),
            (IpAddr::V6(own), IpAddr::V6(other)) => is_same(own.to_bits(), other.to_bits(), 128),
            _ => false,
        }
    }
}

impl Proxies {
    fn has(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.has(address))
    }

    /// The address of the sender: that of the connection, unless it is a proxy's. Each proxy adds to the end of the header for whom it calls, so
    /// the last address that is no proxy's counts. What stands before it may be invented.
    pub fn sender(&self, connected: IpAddr, headers: &HeaderMap) -> IpAddr {
        let mut sender = connected.to_canonical();
        if !self.has(sender) {
            return sender;
        }
        let is_usual = headers.contains_key(X_FORWARDED_FOR);
        let texts = if is_usual { headers.get_all(X_FORWARDED_FOR) } else { headers.get_all(FORWARDED) };
        let texts: Vec<&str> = texts.iter().map(|text| text.to_str().unwrap_or_default()).collect();
        let joined = texts.join(",");
        for part in joined.rsplit(',') {
            let node = if is_usual { Some(part) } else { forwarded_for(part) };
            let Some(address) = node.and_then(address_of) else { break };
            sender = address;
            if !self.has(sender) {
                break;
            }
        }
        sender
    }
}

/// The node in an element such as `for="[2001:db8::1]:4711";proto=https` of the header `Forwarded`.
fn forwarded_for(element: &str) -> Option<&str> {
    element.split(';').find_map(|pair| {
        let (name, value) = pair.split_once('=')?;
        name.trim().eq_ignore_ascii_case("for").then_some(value)
    })
}

/// An address, which may have a port, brackets and quotes.
fn address_of(text: &str) -> Option<IpAddr> {
    let text = text.trim().trim_matches('"');
    let with_port = || text.parse().ok().map(|address: SocketAddr| address.ip());
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    bare.parse().ok().or_else(with_port).map(|address: IpAddr| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderName, HeaderValue};

    use super::*;

    fn sender(proxies: &str, connected: &str, headers: &[(&'static str, &'static str)]) -> String {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(HeaderName::from_static(name), HeaderValue::from_static(value));
        }
        proxies.parse::<Proxies>().unwrap().sender(connected.parse().unwrap(), &map).to_string()
    }

    #[test]
    fn header_counts_from_proxies_only() {
        let header = [(X_FORWARDED_FOR, "9.9.9.9, 8.8.8.8")];
        for (proxies, connected, expected) in [
            ("", "127.0.0.1", "127.0.0.1"),
            ("10.0.0.0/8", "127.0.0.1", "127.0.0.1"),
            ("127.0.0.1", "127.0.0.1", "8.8.8.8"),
            ("10.0.0.0/8 , 127.0.0.1,", "::ffff:10.1.2.3", "8.8.8.8"),
            ("127.0.0.1, 8.8.8.0/24", "127.0.0.1", "9.9.9.9"),
            ("0.0.0.0/0", "127.0.0.1", "9.9.9.9"),
            ("::/0", "::1", "8.8.8.8"),
            ("::/0", "127.0.0.1", "127.0.0.1"),
        ] {
            assert_eq!(sender(proxies, connected, &header), expected, "{proxies} {connected}");
        }
    }

    #[test]
    fn forms_of_the_headers() {
        for (name, value, expected) in [
            (X_FORWARDED_FOR, "7.7.7.7:4711", "7.7.7.7"),
            (X_FORWARDED_FOR, "2001:db8::1", "2001:db8::1"),
            (X_FORWARDED_FOR, "[2001:db8::1]:80", "2001:db8::1"),
            (X_FORWARDED_FOR, "7.7.7.7, unknown", "::1"),
            (X_FORWARDED_FOR, "", "::1"),
            ("forwarded", "for=7.7.7.7;proto=http, By=x; For=\"[2001:db8::1]:4711\"", "2001:db8::1"),
            ("forwarded", "for=_hidden", "::1"),
            ("forwarded", "proto=http", "::1"),
        ] {
            assert_eq!(sender("::1", "::1", &[(name, value)]), expected, "{value}");
        }
        let both = [("forwarded", "for=6.6.6.6"), (X_FORWARDED_FOR, "5.5.5.5"), (X_FORWARDED_FOR, "7.7.7.7")];
        assert_eq!(sender("::1", "::1", &both), "7.7.7.7");
    }

    #[test]
    fn wrong_networks_are_named() {
        for text in ["10.0.0.0/33", "proxy.example", "10.0.0.0/", "::1/129", "10.0.0"] {
            assert_eq!(
                format!("127.0.0.1,{text}").parse::<Proxies>(),
                Err(ParseProxiesError(text.to_owned()))
            );
        }
    }
}
