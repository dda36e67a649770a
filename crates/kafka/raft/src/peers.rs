//! Requests to other replicas: each replica gets one at a time, with a pause after a failure.

use std::collections::BTreeMap;

use ottla_record::Timestamp;

use crate::message::SendId;
use crate::options::Timeouts;

/// State of the requests to each replica, by node id.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    states: BTreeMap<i32, PeerState>,
    next_id: u64,
}

#[derive(Debug, Clone, Copy)]
enum PeerState {
    Awaiting { id: SendId, since: Timestamp },
    BackingOff { since: Timestamp },
}

/// Whether a request can be sent to a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Readiness {
    Ready,
    /// The previous request has no response yet; this is when it times out.
    Awaiting(Timestamp),
    /// The previous request has timed out.
    TimedOut,
    /// The previous request failed; this is when the next one can be sent.
    BackingOff(Timestamp),
}

impl Peers {
    pub(crate) fn readiness(&self, node: i32, now: Timestamp, timeouts: &Timeouts) -> Readiness {
        match self.states.get(&node) {
            None => Readiness::Ready,
            Some(PeerState::Awaiting { since, .. }) => {
                let due = Timestamp(since.0 + timeouts.request_ms);
                if now >= due { Readiness::TimedOut } else { Readiness::Awaiting(due) }
            }
            Some(PeerState::BackingOff { since }) => {
                let due = Timestamp(since.0 + timeouts.retry_backoff_ms);
                if now >= due { Readiness::Ready } else { Readiness::BackingOff(due) }
            }
        }
    }

    /// When the current request times out, if there is one to any replica. Requests that have timed out are dropped: a
    /// late response could describe a log that has changed since.
    pub(crate) fn in_flight(&mut self, now: Timestamp, timeouts: &Timeouts) -> Option<Timestamp> {
        let due = |state: &PeerState| match state {
            PeerState::Awaiting { since, .. } => Some(Timestamp(since.0 + timeouts.request_ms)),
            PeerState::BackingOff { .. } => None,
        };
        self.states.retain(|_, state| due(state).is_none_or(|due| now < due));
        self.states.values().find_map(due)
    }

    pub(crate) fn sent(&mut self, node: i32, now: Timestamp) -> SendId {
        self.next_id += 1;
        let id = SendId(self.next_id);
        self.states.insert(node, PeerState::Awaiting { id, since: now });
        id
    }

    /// Whether the response to this request is still expected. After a change of state it is not.
    pub(crate) fn is_expected(&self, node: i32, answered: SendId) -> bool {
        matches!(self.states.get(&node), Some(PeerState::Awaiting { id, .. }) if *id == answered)
    }

    pub(crate) fn answered(&mut self, node: i32, id: SendId, is_success: bool, now: Timestamp) {
        if !self.is_expected(node, id) {
            return;
        }
        if is_success {
            self.reset(node);
        } else {
            self.states.insert(node, PeerState::BackingOff { since: now });
        }
    }

    pub(crate) fn reset(&mut self, node: i32) {
        self.states.remove(&node);
    }

    pub(crate) fn reset_all(&mut self) {
        self.states.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_after_timeout_is_ignored() {
        let (mut peers, timeouts) = (Peers::default(), Timeouts::default());
        let first = peers.sent(-2, Timestamp(0));
        let due = Timestamp(timeouts.request_ms);
        assert_eq!(peers.in_flight(Timestamp(due.0 - 1), &timeouts), Some(due));
        assert!(peers.is_expected(-2, first));
        assert_eq!(peers.in_flight(due, &timeouts), None);
        let second = peers.sent(1, due);
        assert!(!peers.is_expected(-2, first) && peers.is_expected(1, second));
    }
}
