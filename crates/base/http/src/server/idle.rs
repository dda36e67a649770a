//! The connections whose server waits for a request, in the order in which they make room for new clients.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use tokio::time::Instant;

/// Since when a connection is idle, and its number.
pub(super) type Idle = (Instant, u64);

/// Idle connections by client. Under a flood each new connection looks for one to replace, so that takes no longer with thousands.
#[derive(Default)]
pub(super) struct IdleConnections {
    of_client: HashMap<IpAddr, BTreeSet<Idle>>,
    /// How many each client has, and the first of them.
    clients: BTreeSet<(usize, Reverse<Idle>, IpAddr)>,
}

impl IdleConnections {
    pub(super) fn add(&mut self, client: IpAddr, idle: Idle) {
        self.change(client, |connections| connections.insert(idle));
    }

    pub(super) fn remove(&mut self, client: IpAddr, idle: Idle) {
        self.change(client, |connections| connections.remove(&idle));
    }

    /// The connection to close for a new one: of the client with most idle connections the one that has been so for longest. A flood
    /// from one address then closes no connections of others. Those that became idle after `latest` stay.
    pub(super) fn first(&self, latest: Instant) -> Option<(IpAddr, Idle)> {
        let by_count = self.clients.iter().rev();
        by_count.map(|(_, Reverse(first), client)| (*client, *first)).find(|(_, (since, _))| *since <= latest)
    }

    fn change(&mut self, client: IpAddr, change: impl FnOnce(&mut BTreeSet<Idle>) -> bool) {
        let rank = |connections: &BTreeSet<Idle>| {
            connections.first().map(|first| (connections.len(), Reverse(*first), client))
        };
        let connections = self.of_client.entry(client).or_default();
        if let Some(before) = rank(connections) {
            self.clients.remove(&before);
        }
        change(connections);
        match rank(connections) {
            Some(after) => _ = self.clients.insert(after),
            None => _ = self.of_client.remove(&client),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// The number of the connection that `first` names, for connections as number, client and second since which they are idle.
    fn first(connections: &[(u64, u8, u64)], latest: u64) -> Option<u64> {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut idle = IdleConnections::default();
        for (id, client, since) in connections {
            idle.add([10, 0, 0, *client].into(), (at(*since), *id));
        }
        let found = idle.first(at(latest)).map(|(_, (_, id))| id);
        for (id, client, since) in connections {
            idle.remove([10, 0, 0, *client].into(), (at(*since), *id));
        }
        assert!(idle.of_client.is_empty() && idle.clients.is_empty());
        found
    }

    #[test]
    fn longest_idle_connection_of_the_busiest_client_goes() {
        assert_eq!(first(&[], 9), None);
        assert_eq!(first(&[(1, 1, 5), (2, 2, 3), (3, 3, 4)], 9), Some(2));
        assert_eq!(first(&[(1, 1, 0), (2, 2, 3), (3, 2, 2)], 9), Some(3));
    }

    #[test]
    fn connections_that_became_idle_just_now_stay() {
        assert_eq!(first(&[(1, 1, 5), (2, 1, 6), (3, 2, 3)], 4), Some(3));
        assert_eq!(first(&[(1, 1, 5)], 4), None);
    }
}
