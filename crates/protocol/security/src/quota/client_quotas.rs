//! Finds the quota that applies to a client.

use std::net::IpAddr;

use crate::Principal;
use crate::persistent::Map;

/// What a quota limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QuotaKind {
    /// Bytes produced per second.
    Produce,
    /// Bytes consumed per second.
    Fetch,
    /// Time on the node's threads, in percent of one thread.
    Request,
    /// Partitions created and deleted per second.
    ControllerMutation,
}

impl QuotaKind {
    /// All kinds.
    pub const ALL: [Self; 4] = [Self::Produce, Self::Fetch, Self::Request, Self::ControllerMutation];

    /// The key in records and requests.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Fetch => "consumer_byte_rate",
            Self::Request => "request_percentage",
            Self::ControllerMutation => "controller_mutation_rate",
        }
    }

    /// The kind with this key.
    pub fn from_key(key: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.key() == key)
    }
}

/// The name of a user or a client id in a quota.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QuotaName {
    /// A single name.
    Named(Box<str>),
    /// All names without a quota of their own.
    Default,
}

impl From<&str> for QuotaName {
    fn from(name: &str) -> Self {
        Self::Named(name.into())
    }
}

/// The clients that a quota applies to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QuotaEntity {
    /// A user with any client id.
    User(QuotaName),
    /// A client id of any user.
    Client(QuotaName),
    /// A user with a client id.
    UserClient(QuotaName, QuotaName),
}

impl QuotaEntity {
    /// Reads the parts of an entity in records and requests: `user` and `client-id`, each with a name or none for the default.
    ///
    /// None if there are no parts or unknown ones.
    pub fn from_parts<'a>(parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>) -> Option<Self> {
        let (mut user, mut client) = (None, None);
        for (part, name) in parts {
            let name = name.map_or(QuotaName::Default, QuotaName::from);
            match part {
                "user" => user = Some(name),
                "client-id" => client = Some(name),
                _ => return None,
            }
        }
        match (user, client) {
            (Some(user), Some(client)) => Some(Self::UserClient(user, client)),
            (Some(user), None) => Some(Self::User(user)),
            (None, Some(client)) => Some(Self::Client(client)),
            (None, None) => None,
        }
    }

    fn is_group(&self) -> bool {
        matches!(self, Self::User(QuotaName::Named(name)) if Principal::group_name(name).is_some())
    }
}

/// Clients whose usage is added up.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QuotaBucket {
    /// The user; none if all users with the client id share the quota.
    pub user: Option<Box<str>>,
    /// The client id; none if all clients of the user share the quota.
    pub client_id: Option<Box<str>>,
}

/// The quota that applies to a client.
#[derive(Debug, Clone, PartialEq)]
pub struct Quota {
    /// The most per second, or the most percent.
    pub limit: f64,
    /// The clients whose usage counts.
    pub bucket: QuotaBucket,
}

/// Identifies a quota.
#[derive(Debug, Clone, PartialEq)]
pub struct QuotaKey {
    /// The clients that it applies to.
    pub entity: QuotaEntity,
    /// What it limits.
    pub kind: QuotaKind,
}

/// All quotas of a cluster. A clone takes constant time, and does not see later changes.
#[derive(Debug, Clone, Default)]
pub struct ClientQuotas {
    /// Indexed by [`QuotaKind`].
    limits: [Map<QuotaEntity, f64>; QuotaKind::ALL.len()],
    /// The most new connections per second, by IP address.
    connections: Map<IpAddr, f64>,
    connections_default: Option<f64>,
    /// The number of quotas for users with a name such as `Group:payments`.
    of_groups: usize,
}

impl ClientQuotas {
    /// The key of the connection rate in records and requests.
    pub const CONNECTION_RATE_KEY: &str = "connection_creation_rate";

    /// Without quotas.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets a quota.
    pub fn set(&mut self, key: QuotaKey, limit: f64) {
        let limits = &mut self.limits[key.kind as usize];

        self.of_groups += usize::from(key.entity.is_group() && !limits.contains_key(&key.entity));
        limits.insert(key.entity, limit);
    }

    /// Removes a quota, if it exists.
    pub fn remove(&mut self, key: &QuotaKey) {
        let limits = &mut self.limits[key.kind as usize];

        self.of_groups -= usize::from(key.entity.is_group() && limits.contains_key(&key.entity));
        limits.remove(&key.entity);
    }

    /// Removes the connection rate of an IP address; without an address, the default.
    pub fn remove_connection_rate(&mut self, address: Option<IpAddr>) {
        match address {
            Some(address) => self.connections.remove(&address.to_canonical()),
            None => self.connections_default = None,
        }
    }

    /// Sets how many connections an IP address may open per second; without an address, the default for all others.
    pub fn set_connection_rate(&mut self, address: Option<IpAddr>, per_second: f64) {
        match address {
            Some(address) => {
                self.connections.insert(address.to_canonical(), per_second);
            }
            None => self.connections_default = Some(per_second),
        }
    }

    /// Whether any quota of this kind exists. If not, usage need not be measured.
    pub fn has(&self, kind: QuotaKind) -> bool {
        !self.limits[kind as usize].is_empty()
    }

    /// How many connections an IP address may open per second.
    pub fn connection_rate(&self, address: IpAddr) -> Option<f64> {
        self.connections.get(&address.to_canonical()).copied().or(self.connections_default)
    }

    /// Whether a group has a quota.
    pub const fn has_groups(&self) -> bool {
        self.of_groups > 0
    }

    /// Whether a quota for this client has the name of its user.
    pub fn names_user(&self, kind: QuotaKind, user: &str, client_id: &str) -> bool {
        let name = QuotaName::from(user);
        let own = [
            QuotaEntity::UserClient(name.clone(), client_id.into()),
            QuotaEntity::UserClient(name.clone(), QuotaName::Default),
            QuotaEntity::User(name),
        ];
        own.iter().any(|entity| self.limits[kind as usize].contains_key(entity))
    }

    /// The quota of a client whose user is in these groups. Without a quota for its own name, it shares the largest of theirs.
    pub fn find_in_groups<'a>(
        &self,
        kind: QuotaKind,
        user: &str,
        groups: impl Iterator<Item = &'a str>,
        client_id: &str,
    ) -> Option<Quota> {
        let limits = &self.limits[kind as usize];
        let has_own = self.names_user(kind, user, client_id);
        let limited = groups
            .filter(|_| !has_own)
            .filter_map(|group| Some((*limits.get(&QuotaEntity::User(group.into()))?, group)));
        let largest = limited.max_by(|one, other| one.0.total_cmp(&other.0).then_with(|| one.1.cmp(other.1)));
        self.find(kind, largest.map_or(user, |(_, group)| group), client_id)
    }

    /// The quota of a client: the most specific one, from the user's quota for this client id to the default for all client ids.
    pub fn find(&self, kind: QuotaKind, user: &str, client_id: &str) -> Option<Quota> {
        use QuotaEntity::{Client, User, UserClient};
        use QuotaName::Default;
        let limits = &self.limits[kind as usize];
        if limits.is_empty() {
            return None;
        }
        let (named_user, named_client) = (QuotaName::from(user), QuotaName::from(client_id));
        let order = [
            UserClient(named_user.clone(), named_client.clone()),
            UserClient(named_user.clone(), Default),
            User(named_user),
            UserClient(Default, named_client.clone()),
            UserClient(Default, Default),
            User(Default),
            Client(named_client),
            Client(Default),
        ];
        let found = order.iter().find_map(|entity| limits.get(entity).map(|&limit| (entity, limit)));
        found.map(|(entity, limit)| {
            let counts_user = !matches!(entity, Client(_));
            let counts_client = !matches!(entity, User(_));
            let bucket = QuotaBucket {
                user: counts_user.then(|| user.into()),
                client_id: counts_client.then(|| client_id.into()),
            };
            Quota { limit, bucket }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Parts<'a> = &'a [(&'a str, Option<&'a str>)];

    /// From the most specific to the least, as in Kafka.
    const ENTITIES: [Parts<'_>; 8] = [
        &[("user", Some("u")), ("client-id", Some("c"))],
        &[("user", Some("u")), ("client-id", None)],
        &[("user", Some("u"))],
        &[("user", None), ("client-id", Some("c"))],
        &[("user", None), ("client-id", None)],
        &[("user", None)],
        &[("client-id", Some("c"))],
        &[("client-id", None)],
    ];

    #[test]
    fn most_specific_quota_applies() {
        let mut quotas = ClientQuotas::new();
        assert!(!quotas.has(QuotaKind::Fetch));
        // Set from the least specific to the most: each one replaces the former.
        for (order, parts) in ENTITIES.iter().enumerate().rev() {
            let entity = QuotaEntity::from_parts(parts.iter().copied()).unwrap();
            quotas.set(QuotaKey { entity, kind: QuotaKind::Fetch }, order as f64);
            let quota = quotas.find(QuotaKind::Fetch, "u", "c").unwrap();
            assert_eq!(quota.limit, order as f64);
            let is_counted = |part: &str| parts.iter().any(|(name, _)| *name == part);
            assert_eq!(quota.bucket.user.is_some(), is_counted("user"));
            assert_eq!(quota.bucket.client_id.is_some(), is_counted("client-id"));
        }
        assert_eq!(quotas.find(QuotaKind::Produce, "u", "c"), None);
        assert_eq!(quotas.find(QuotaKind::Fetch, "other", "c").unwrap().limit, 3.0);
    }

    #[test]
    fn unknown_entity_parts_are_refused() {
        assert_eq!(QuotaEntity::from_parts([]), None);
        assert_eq!(QuotaEntity::from_parts([("ip", None)]), None);
    }

    #[test]
    fn addresses_have_connection_rates() {
        let mut quotas = ClientQuotas::new();
        let address: IpAddr = "10.0.0.1".parse().unwrap();
        assert_eq!(quotas.connection_rate(address), None);
        quotas.set_connection_rate(None, 5.0);
        quotas.set_connection_rate(Some(address), 1.0);
        assert_eq!(quotas.connection_rate("::ffff:10.0.0.1".parse().unwrap()), Some(1.0));
        assert_eq!(quotas.connection_rate("10.0.0.2".parse().unwrap()), Some(5.0));
    }

    #[test]
    fn quota_keys_round_trip() {
        for kind in QuotaKind::ALL {
            assert_eq!(QuotaKind::from_key(kind.key()), Some(kind));
        }
    }

    #[test]
    fn members_share_the_quota_of_their_group() {
        let (mut quotas, kind) = (ClientQuotas::new(), QuotaKind::Produce);
        for (name, limit) in [("Group:pay".into(), 5.0), ("ann".into(), 1.0), (QuotaName::Default, 2.0)] {
            quotas.set(QuotaKey { entity: QuotaEntity::User(name), kind }, limit);
        }
        let find = |user, group| {
            let quota = quotas.find_in_groups(kind, user, [group].into_iter(), "c").unwrap();
            (quota.bucket.user.unwrap().into_string(), quota.limit)
        };
        assert_eq!(find("bob", "Group:pay"), ("Group:pay".to_owned(), 5.0));
        assert_eq!(find("ann", "Group:pay"), ("ann".to_owned(), 1.0));
        assert_eq!(find("cat", "Group:other"), ("cat".to_owned(), 2.0));
    }
}
