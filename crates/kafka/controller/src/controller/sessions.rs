//! Sessions of brokers: their last contact and their progress. This state is not in the log.

use std::collections::BTreeMap;

use ottla_record::Timestamp;

use crate::image::{BrokerRegistration, ClusterImage};

/// The session of one broker registration.
#[derive(Debug, Clone, Copy)]
struct Session {
    epoch: i64,
    /// `None` before the first heartbeat.
    contact: Option<Timestamp>,
    /// Offset up to which the broker has replayed the log; -1 before the first heartbeat.
    metadata_offset: i64,
    /// Whether its address refused a connection, and it was not heard from since. Then it is fenced before its session
    /// ends.
    is_refusing: bool,
    /// When the records of a fenced broker are given up if it does not return. `None` if it is not fenced, or was
    /// fenced at the end of its session.
    given_up_at: Option<Timestamp>,
    /// Offset that the other brokers must have replayed before a stopping broker may go.
    controlled_shutdown_offset: Option<i64>,
}

/// The sessions of all registered brokers. Each newly active controller begins with new ones.
#[derive(Debug)]
pub(crate) struct Sessions {
    timeout_ms: i64,
    sessions: BTreeMap<i32, Session>,
}

impl Sessions {
    /// Begins a session for every broker, even for fenced ones: the previous controller may have fenced them just now
    /// because they refused connections.
    pub(crate) fn new(now: Timestamp, timeout_ms: i64, cluster: &ClusterImage) -> Self {
        let given_up_at = Timestamp(now.0.saturating_add(timeout_ms).saturating_add(1));
        let session = |broker: &BrokerRegistration| Session {
            contact: (!broker.fenced).then_some(now),
            given_up_at: broker.fenced.then_some(given_up_at),
            ..Session::of(broker.epoch)
        };
        let sessions = cluster.brokers.iter().map(|(&id, broker)| (id, session(broker))).collect();
        Self { timeout_ms, sessions }
    }

    /// A broker has registered, or its registration has changed.
    pub(crate) fn registered(&mut self, broker: &BrokerRegistration) {
        let session = self.sessions.entry(broker.id).or_insert_with(|| Session::of(broker.epoch));
        if session.epoch != broker.epoch {
            *session = Session { given_up_at: session.given_up_at, ..Session::of(broker.epoch) };
        }
        if broker.fenced {
            session.controlled_shutdown_offset = None;
        } else {
            session.given_up_at = None;
        }
    }

    /// A broker was unregistered.
    pub(crate) fn unregistered(&mut self, broker: i32) {
        self.sessions.remove(&broker);
    }

    /// A broker was heard from. Contacts with another epoch are ignored.
    pub(crate) fn heard(&mut self, now: Timestamp, broker: i32, epoch: i64, metadata_offset: i64) {
        if let Some(session) = self.sessions.get_mut(&broker).filter(|session| session.epoch == epoch) {
            session.contact = Some(now);
            session.metadata_offset = metadata_offset;
            if std::mem::take(&mut session.is_refusing) {
                tracing::warn!(
                    broker,
                    "a broker is sending heartbeats but refuses connections from the controller"
                );
            }
        }
    }

    /// A broker with a heartbeat before is known to be alive.
    pub(crate) fn lives(&mut self, now: Timestamp, broker: i32) {
        if let Some(session) = self.sessions.get_mut(&broker)
            && session.contact.is_some()
        {
            session.contact = Some(now);
        }
    }

    /// A broker has refused connections since a time. It will be fenced unless it was heard from later.
    pub(crate) fn refused(&mut self, broker: i32, epoch: i64, since: Timestamp) {
        let timeout_ms = self.timeout_ms;
        if let Some(session) = self.sessions.get_mut(&broker)
            && session.epoch == epoch
            && let Some(contact) = session.contact.filter(|&contact| contact <= since)
        {
            session.is_refusing = true;
            session.given_up_at = Some(Timestamp(contact.0.saturating_add(timeout_ms).saturating_add(1)));
        }
    }

    /// The broker's process has ended, so its session is over.
    pub(crate) fn ended(&mut self, broker: i32) {
        if let Some(session) = self.sessions.get_mut(&broker) {
            session.contact = None;
        }
    }

    /// Whether the broker's session is valid and it has not refused connections since its last contact.
    pub(crate) fn is_alive(&self, now: Timestamp, broker: i32) -> bool {
        let session = self.sessions.get(&broker).filter(|session| !session.is_refusing);
        let contact = session.and_then(|session| session.contact);
        contact.is_some_and(|contact| now <= self.end(contact))
    }

    /// Whether a fenced or dying broker may return with its records before they are given up.
    pub(crate) fn may_return(&self, broker: i32) -> bool {
        self.sessions.get(&broker).is_some_and(|session| session.given_up_at.is_some())
    }

    /// The next fenced broker whose records are given up, and when.
    pub(crate) fn next_to_give_up(&self, cluster: &ClusterImage) -> Option<(Timestamp, i32)> {
        let fenced = |broker: &i32| cluster.broker(*broker).is_some_and(|registration| registration.fenced);
        let due = |(&broker, session): (&i32, &Session)| {
            Some((session.given_up_at.filter(|_| fenced(&broker))?, broker))
        };
        self.sessions.iter().filter_map(due).min()
    }

    /// A fenced broker did not return in time.
    pub(crate) fn give_up(&mut self, broker: i32) {
        if let Some(session) = self.sessions.get_mut(&broker) {
            session.given_up_at = None;
        }
    }

    fn end(&self, contact: Timestamp) -> Timestamp {
        Timestamp(contact.0.saturating_add(self.timeout_ms))
    }

    /// The next broker to be fenced, because it is silent or refuses connections, and when.
    pub(crate) fn next_to_fence(&self, cluster: &ClusterImage) -> Option<(Timestamp, i32)> {
        let unfenced =
            |broker: &i32| cluster.broker(*broker).is_some_and(|registration| !registration.fenced);
        let due = |(&broker, session): (&i32, &Session)| {
            let contact = session.contact.filter(|_| unfenced(&broker))?;
            let due = if session.is_refusing { contact.0 } else { self.end(contact).0.saturating_add(1) };
            Some((Timestamp(due), broker))
        };
        self.sessions.iter().filter_map(due).min()
    }

    /// The offset that the other brokers must replay before the broker may go; set to `offset` at the first call.
    pub(crate) fn settle_controlled_shutdown(&mut self, broker: i32, offset: i64) -> i64 {
        match self.sessions.get_mut(&broker) {
            Some(session) => *session.controlled_shutdown_offset.get_or_insert(offset),
            None => offset,
        }
    }

    /// The lowest offset up to which an active broker has replayed the log.
    pub(crate) fn lowest_active_offset(&self, cluster: &ClusterImage) -> i64 {
        let active = self.sessions.iter().filter(|(broker, _)| cluster.is_active(**broker));
        active.map(|(_, session)| session.metadata_offset).min().unwrap_or(i64::MAX)
    }

    pub(crate) fn invariants(&self, cluster: &ClusterImage) {
        let known: Vec<_> = self.sessions.iter().map(|(&id, session)| (id, session.epoch)).collect();
        let registered: Vec<_> = cluster.brokers.iter().map(|(&id, broker)| (id, broker.epoch)).collect();
        assert_eq!(known, registered, "a session for each registration");
    }
}

impl Session {
    fn of(epoch: i64) -> Self {
        Self {
            epoch,
            contact: None,
            metadata_offset: -1,
            is_refusing: false,
            given_up_at: None,
            controlled_shutdown_offset: None,
        }
    }
}
