//! A range of client addresses in an ACL (KIP-1276).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// The addresses with a common prefix, written as `10.0.0.0/8` or `2001:db8::/32`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddressRange {
    /// Any address of the range.
    address: IpAddr,
    prefix_bits: u32,
}

/// Text that is not an [`AddressRange`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected an IP address and the length of its prefix, such as 10.0.0.0/8 or 2001:db8::/32")]
pub struct MalformedAddressRange;

impl AddressRange {
    /// Whether the host of an ACL is written as a range, valid or not.
    pub fn is_meant_by(host: &str) -> bool {
        host.contains('/')
    }

    /// Whether the range has this address. A range of IPv6 has no address of IPv4.
    pub fn contains(self, address: IpAddr) -> bool {
        let equal_bits = match (self.address, address) {
            (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            _ => return false,
        };
        equal_bits >= self.prefix_bits
    }

    /// The first address of the range, and the one after its last, if there is one.
    pub(super) fn bounds(self) -> [Option<IpAddr>; 2] {
        match self.address {
            IpAddr::V4(address) => {
                let rest = u32::MAX.checked_shr(self.prefix_bits).unwrap_or(0);
                let bits = [Some(address.to_bits() & !rest), (address.to_bits() | rest).checked_add(1)];
                bits.map(|bits| bits.map(|bits| Ipv4Addr::from_bits(bits).into()))
            }
            IpAddr::V6(address) => {
                let rest = u128::MAX.checked_shr(self.prefix_bits).unwrap_or(0);
                let bits = [Some(address.to_bits() & !rest), (address.to_bits() | rest).checked_add(1)];
                bits.map(|bits| bits.map(|bits| Ipv6Addr::from_bits(bits).into()))
            }
        }
    }

    /// The range that the host of an ACL names; none for `*`. A single address is a range, too.
    pub(super) fn of_host(host: &str) -> Option<Self> {
        let Ok(address) = host.parse::<IpAddr>().map(|address| address.to_canonical()) else {
            return host.parse().ok();
        };
        Some(Self { address, prefix_bits: if address.is_ipv4() { 32 } else { 128 } })
    }

    /// An address of `range` that no narrower one of `others` has, or without a range, an address that none of them has.
    pub(super) fn example(range: Option<Self>, others: &[Self]) -> Option<IpAddr> {
        let is_narrower = |other: &&Self| range.is_none_or(|range| other.prefix_bits > range.prefix_bits);
        let narrower = || others.iter().filter(is_narrower);

        // A gap begins with the range, or behind a narrower one.
        let starts = match range {
            Some(range) => [range.bounds()[0], None],
            None => [Some(Ipv6Addr::UNSPECIFIED.into()), Some(Ipv4Addr::UNSPECIFIED.into())],
        };
        let mut candidates = starts.into_iter().chain(narrower().map(|other| other.bounds()[1])).flatten();
        candidates.find(|address| {
            range.is_none_or(|range| range.contains(*address))
                && !narrower().any(|other| other.contains(*address))
        })
    }
}

impl FromStr for AddressRange {
    type Err = MalformedAddressRange;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (address, prefix) = text.split_once('/').ok_or(MalformedAddressRange)?;
        let address: IpAddr = address.parse().map_err(|_| MalformedAddressRange)?;
        let prefix_bits: u32 = prefix.parse().map_err(|_| MalformedAddressRange)?;
        let bits = if address.is_ipv4() { 32 } else { 128 };
        // Clients of IPv4 never appear as `::ffff:10.0.0.1`, so such a range would match no client.
        let is_valid = prefix_bits <= bits && !prefix.starts_with('+') && address == address.to_canonical();
        is_valid.then_some(Self { address, prefix_bits }).ok_or(MalformedAddressRange)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contains(range: &str, address: &str) -> bool {
        range.parse::<AddressRange>().unwrap().contains(address.parse().unwrap())
    }

    #[test]
    fn range_includes_both_ends() {
        let inside =
            ["10.1.15.255", "10.1.16.0", "10.1.31.255", "10.1.32.0"].map(|at| contains("10.1.20.7/20", at));
        assert_eq!(inside, [false, true, true, false]);
        assert!(contains("10.0.0.1/32", "10.0.0.1") && !contains("10.0.0.1/32", "10.0.0.0"));
        assert!(contains("2001:db8::/32", "2001:db8:ffff::1") && !contains("2001:db8::/32", "2001:db9::"));
    }

    #[test]
    fn empty_prefix_has_all_addresses_of_its_family() {
        assert!(contains("0.0.0.0/0", "255.0.0.1") && !contains("0.0.0.0/0", "::1"));
        assert!(contains("::/0", "::1") && !contains("::/0", "10.0.0.1"));
    }

    #[test]
    fn malformed_ranges_are_refused() {
        for text in [
            "10.0.0.0/33",
            "::/129",
            "10.0.0/8",
            "10.0.0.0/",
            "10.0.0.0/+8",
            "/8",
            "host/8",
            "::ffff:10.0.0.0/104",
        ] {
            assert_eq!(text.parse::<AddressRange>(), Err(MalformedAddressRange), "{text}");
        }
    }
}
