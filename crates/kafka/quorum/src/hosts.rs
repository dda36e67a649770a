//! Host names and IP addresses, resolved and formatted as in Java, which clients of Kafka expect.

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

/// Resolves host names and addresses. Its methods block until name servers respond.
pub trait Resolver {
    /// The addresses of a host, with port 0.
    fn addresses(&self, host: &str) -> io::Result<Vec<SocketAddr>>;

    /// The host name of an address.
    fn name(&self, address: IpAddr) -> io::Result<String>;
}

/// The resolver of the operating system.
pub struct SystemResolver;

impl Resolver for SystemResolver {
    fn addresses(&self, host: &str) -> io::Result<Vec<SocketAddr>> {
        Ok((host, 0).to_socket_addrs()?.collect())
    }

    fn name(&self, address: IpAddr) -> io::Result<String> {
        Ok(dns_lookup::lookup_addr(&address)?)
    }
}

/// The address of a host, with port 0. Prefers IPv4, as Java does: its clients try only that address of a host name.
pub fn address_of(host: &str, resolver: &dyn Resolver) -> io::Result<SocketAddr> {
    let addresses = resolver.addresses(host)?.into_iter().map(canonical);
    // Among equals, this takes the first.
    addresses.min_by_key(SocketAddr::is_ipv6).ok_or_else(|| io::ErrorKind::NotFound.into())
}

/// The host name of a host's address, or the address itself if that name does not resolve to it.
pub(crate) fn canonical_name_of(host: &str, resolver: &dyn Resolver) -> io::Result<String> {
    let address = address_of(host, resolver)?;
    let resolves_back = |name: &String| {
        let addresses = resolver.addresses(name).unwrap_or_default();
        addresses.into_iter().any(|other| canonical(other).ip() == address.ip())
    };
    let name = resolver.name(address.ip()).ok().filter(resolves_back);
    Ok(name.unwrap_or_else(|| text_of(address)))
}

/// Converts an IPv4 address that is mapped to IPv6 back to IPv4.
pub fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

/// The text of an address without its port. IPv6 addresses have all eight groups, and a scope id if it is not 0.
pub fn text_of(address: SocketAddr) -> String {
    let SocketAddr::V6(address) = address else { return address.ip().to_string() };
    let groups = address.ip().segments().map(|group| format!("{group:x}")).join(":");
    match address.scope_id() {
        0 => groups,
        scope_id => format!("{groups}%{scope_id}"),
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv6Addr, SocketAddrV6};

    use super::*;

    /// Pairs of an address and its names, as in `/etc/hosts`.
    struct Hosts(&'static [(&'static str, &'static [&'static str])]);

    impl Resolver for Hosts {
        fn addresses(&self, host: &str) -> io::Result<Vec<SocketAddr>> {
            let lines = self.0.iter().filter(|(_, names)| names.contains(&host));
            Ok(lines.map(|(address, _)| SocketAddr::new(address.parse().unwrap(), 0)).collect())
        }

        fn name(&self, address: IpAddr) -> io::Result<String> {
            let line = self.0.iter().find(|(other, _)| address == other.parse::<IpAddr>().unwrap());
            line.map(|(_, names)| names[0].to_owned()).ok_or_else(|| io::ErrorKind::NotFound.into())
        }
    }

    #[test]
    fn ipv4_goes_first() {
        let address = |hosts: Hosts| address_of("host", &hosts).map(|address| address.ip().to_string());
        assert_eq!(address(Hosts(&[("::1", &["host"]), ("127.0.0.1", &["host"])])).unwrap(), "127.0.0.1");
        assert_eq!(address(Hosts(&[("10.0.0.2", &["host"]), ("10.0.0.1", &["host"])])).unwrap(), "10.0.0.2");
        assert_eq!(address(Hosts(&[("::ffff:10.0.0.1", &["host"])])).unwrap(), "10.0.0.1");
        assert_eq!(address(Hosts(&[("fd00::1", &["host"])])).unwrap(), "fd00::1");
        assert_eq!(address(Hosts(&[])).unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn canonical_name_comes_from_the_address() {
        let name = |hosts: Hosts| canonical_name_of("host", &hosts).unwrap();
        assert_eq!(name(Hosts(&[("127.0.1.1", &["host.example", "host"])])), "host.example");
        assert_eq!(name(Hosts(&[("127.0.0.1", &["localhost", "host"])])), "localhost");
        assert!(canonical_name_of("other", &Hosts(&[("10.0.0.1", &["host"])])).is_err());
    }

    /// Returns a name for each address that does not resolve to it.
    struct WrongNames;

    impl Resolver for WrongNames {
        fn addresses(&self, host: &str) -> io::Result<Vec<SocketAddr>> {
            Hosts(&[("fd00::1", &["host"])]).addresses(host)
        }

        fn name(&self, _: IpAddr) -> io::Result<String> {
            Ok("wrong".to_owned())
        }
    }

    #[test]
    fn name_that_does_not_resolve_back_is_ignored() {
        assert_eq!(canonical_name_of("host", &WrongNames).unwrap(), "fd00:0:0:0:0:0:0:1");
    }

    #[test]
    fn addresses_are_formatted_as_in_java() {
        let text = |address: &str| text_of(SocketAddr::new(address.parse().unwrap(), 9092));
        assert_eq!(text("127.0.0.1"), "127.0.0.1");
        assert_eq!(text("::1"), "0:0:0:0:0:0:0:1");
        assert_eq!(text("fd00:0:0:1::A2"), "fd00:0:0:1:0:0:0:a2");
        let link_local = SocketAddrV6::new(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1), 9092, 0, 4);
        assert_eq!(text_of(link_local.into()), "fe80:0:0:0:0:0:0:1%4");
    }
}
