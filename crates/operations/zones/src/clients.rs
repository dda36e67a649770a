//! The zone of a client, and the replica that it takes for the leader.

use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;

/// What stands before the zone in a `client.id`: our own word, that of KIP-1163, and that of Inkless.
const MARKERS: [&str; 3] = ["ottla_rack=", "diskless_rack_id=", "diskless_az="];

/// The racks of networks: `ottla.client.racks`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClientRacks(Vec<(IpNet, String)>);

/// Where a client runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientZone<'a> {
    name: &'a str,
    /// Whether the zone is named in its id. Otherwise it follows from its address.
    pub is_in_id: bool,
}

impl FromStr for ClientRacks {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let rule = |part: &str| {
            let (network, rack) = part.split_once('=').filter(|(_, rack)| !rack.trim().is_empty())?;
            Some((network.trim().parse().ok()?, rack.trim().to_owned()))
        };
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        let rules = parts.map(|part| {
            rule(part).ok_or_else(|| {
                format!("{part:?} is not a network-to-rack mapping, such as 10.0.0.0/20=eu-1a")
            })
        });
        rules.collect::<Result<_, _>>().map(Self)
    }
}

impl ClientRacks {
    /// The zone in the client's id if it is one of the brokers' `racks`, or else that of the smallest network with its address.
    pub fn zone_of<'a, 'r>(
        &'a self,
        client_id: &'a str,
        address: IpAddr,
        racks: impl Iterator<Item = &'r str>,
    ) -> Option<ClientZone<'a>> {
        let named = named_in(client_id, racks);
        let name = named.or_else(|| self.rack_of(address));
        let name = name.filter(|_| !sees_true_leaders(client_id, named.is_some()))?;
        Some(ClientZone { name, is_in_id: named.is_some() })
    }

    /// Whether any client, also a tool, runs outside the rack `own`. `None` if that is unknown.
    pub fn is_outside<'r>(
        &self,
        own: &str,
        client_id: &str,
        address: IpAddr,
        racks: impl Iterator<Item = &'r str>,
    ) -> Option<bool> {
        match named_in(client_id, racks).or_else(|| self.rack_of(address)) {
            Some(name) => Some(name != own),
            // A service of this node. Another client may come through a proxy beside it.
            None => (address.is_loopback() && client_id.starts_with("ottla")).then_some(false),
        }
    }

    /// The racks that it names, each as often as it does.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(_, rack)| rack.as_str())
    }

    fn rack_of(&self, address: IpAddr) -> Option<&str> {
        let networks = self.0.iter().filter(|(network, _)| network.contains(&address));
        networks.max_by_key(|(network, _)| network.prefix_len()).map(|(_, rack)| rack.as_str())
    }
}

/// Whether a client with this id sees true leaders, wherever it runs.
pub fn is_tool(client_id: &str) -> bool {
    sees_true_leaders(client_id, MARKERS.iter().any(|marker| client_id.contains(marker)))
}

/// Tools should show true leaders, and some of ours must read from the very broker that they ask.
fn sees_true_leaders(client_id: &str, names_zone: bool) -> bool {
    client_id.contains("admin") || client_id.starts_with("ottla") && !names_zone
}

/// The longest of the racks that follows a marker. Kafka Streams and Connect append words such as `-producer` to an id.
fn named_in<'a, 'r>(client_id: &'a str, racks: impl Iterator<Item = &'r str>) -> Option<&'a str> {
    let (_, rest) = MARKERS.iter().find_map(|marker| client_id.split_once(marker))?;
    let is_named = |rack: &&str| {
        rest.strip_prefix(rack)
            .is_some_and(|after| after.is_empty() || after.starts_with([',', ';', ' ', '-']))
    };
    racks.filter(is_named).map(str::len).max().map(|length| &rest[..length])
}

impl ClientZone<'_> {
    /// Whether a rack is in it.
    fn has(&self, rack: &str) -> bool {
        self.name == rack
    }

    /// The broker that the client takes for the leader of a partition. `rack_of` has none for a broker that cannot be an entry.
    pub fn entry<'r>(&self, leader: i32, in_sync: &[i32], rack_of: impl Fn(i32) -> Option<&'r str>) -> i32 {
        if rack_of(leader).is_none_or(|rack| self.has(rack)) {
            return leader;
        }
        in_sync
            .iter()
            .copied()
            .filter(|broker| rack_of(*broker).is_some_and(|rack| self.has(rack)))
            .min()
            .unwrap_or(leader)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Broker 1 leads. Brokers 1 to 3 are in the racks a to c, and 3 is not in sync.
    fn entry(client_id: &str, address: &str) -> Option<i32> {
        let racks: ClientRacks = "10.0.0.0/8=c, 10.2.0.0/16 = b, fd00::/8=b".parse().unwrap();
        let zone = racks.zone_of(client_id, address.parse().unwrap(), ["a", "b", "b-2", "c"].into_iter())?;
        Some(zone.entry(1, &[1, 2], |broker| Some(["a", "b", "c"][broker as usize - 1])))
    }

    #[test]
    fn id_counts_before_address() {
        assert_eq!(entry("shop", "192.168.0.1"), None);
        assert_eq!(
            ["10.2.0.1", "fd00::1", "10.3.0.1"].map(|address| entry("shop", address)),
            [Some(2), Some(2), Some(1)]
        );
        for id in [
            "ottla_rack=b",
            "shop,diskless_az=b,x=1",
            "diskless_rack_id=b-StreamThread-1-producer",
            "x,ottla_rack=b-configs",
        ] {
            assert_eq!(entry(id, "10.3.0.1"), Some(2), "{id}");
        }
        assert_eq!(entry("ottla_rack=b-2", "10.2.0.1"), Some(1));
        assert_eq!(entry("typo,ottla_rack=cc", "10.2.0.1"), Some(2));
    }

    #[test]
    fn only_tools_see_true_leaders() {
        let ids = ["consumer-jobs-1", "consumer-loans-producer", "adminclient-1", "ottla-mirror"];
        assert_eq!(ids.map(|id| entry(id, "10.2.0.1")), [Some(2), Some(2), None, None]);
        assert_eq!(ids.map(is_tool), [false, false, true, true]);
    }

    #[test]
    fn wrong_rule_is_named() {
        for text in ["10.0.0.0/8", "10.0.0.0/33=a", "10.0.0.0/8="] {
            assert!(text.parse::<ClientRacks>().unwrap_err().contains(text));
        }
    }
}
