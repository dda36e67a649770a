//! The clients for which metadata must name the true leaders of a topic: members of share groups, whom only leaders serve, and producers
//! that have [outgrown their entry](crate::Pace::take_redirect).
//!
//! A request for metadata does not say what its client is. The broker that finds such a client therefore
//! [announces](crate::messages::LeaderClient) it to all brokers, and repeats that for a member while it reads.
//!
//! A broker recognises the members of share groups by their fetch requests.

use std::collections::BTreeMap;

use ottla_wire::Uuid;

/// A client counts for so long after its last announcement.
const KEPT_MS: i64 = 300_000;

/// A broker that has just started learns of the members within this time.
const RENEWAL_MS: i64 = 30_000;

/// The same for a member that has just been sent to an entry.
const CORRECTION_MS: i64 = 1000;

/// Clients choose their ids. Beyond this many pairs of a client and a topic, some must be announced again when they reach an entry.
const CLIENTS_MAX: usize = 1_000_000;

/// When each client of each topic was last announced. A hash stands for the client.
#[derive(Debug, Default)]
pub struct LeaderClients {
    announced: BTreeMap<(u64, Uuid), i64>,
    swept: i64,
}

impl LeaderClients {
    /// Whether no such client is known.
    pub fn is_empty(&self) -> bool {
        self.announced.is_empty()
    }

    /// Whether this client needs the true leaders of the topic.
    pub fn contains(&self, now: i64, client: u64, topic: Uuid) -> bool {
        self.age_ms(now, client, topic).is_some_and(|age_ms| age_ms < KEPT_MS)
    }

    /// Whether a broker that gets a ShareFetch of this member must announce it.
    pub fn is_due(&self, now: i64, client: u64, topic: Uuid, is_leader: bool) -> bool {
        let interval_ms = if is_leader { RENEWAL_MS } else { CORRECTION_MS };
        self.age_ms(now, client, topic).is_none_or(|age_ms| age_ms >= interval_ms)
    }

    /// Notes an announcement.
    pub fn add(&mut self, now: i64, client: u64, topic: Uuid) {
        if now - self.swept >= RENEWAL_MS {
            self.announced.retain(|_, announced| now - *announced < KEPT_MS);
            self.swept = now;
        }
        if self.announced.len() >= CLIENTS_MAX {
            self.announced.pop_first();
        }

        self.announced.insert((client, topic), now);
    }

    fn age_ms(&self, now: i64, client: u64, topic: Uuid) -> Option<i64> {
        self.announced.get(&(client, topic)).map(|announced| now - announced)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JOBS: Uuid = Uuid::from_halves(1, 1);

    #[test]
    fn member_counts_for_its_topic_until_it_expires() {
        let mut clients = LeaderClients::default();
        clients.add(0, 7, JOBS);
        assert!(clients.contains(KEPT_MS - 1, 7, JOBS));
        assert!(!clients.contains(0, 8, JOBS) && !clients.contains(0, 7, Uuid::ZERO));
        assert!(!clients.contains(KEPT_MS, 7, JOBS));

        clients.add(KEPT_MS, 8, JOBS);
        assert_eq!(clients.announced.len(), 1);
    }

    #[test]
    fn member_at_an_entry_is_announced_sooner() {
        let mut clients = LeaderClients::default();
        assert!(clients.is_due(0, 7, JOBS, true));

        clients.add(0, 7, JOBS);
        let are_due = |now| [true, false].map(|is_leader| clients.is_due(now, 7, JOBS, is_leader));
        assert_eq!(
            [1, CORRECTION_MS, RENEWAL_MS].map(are_due),
            [[false, false], [false, true], [true, true]]
        );
    }
}
