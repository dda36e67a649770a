//! What a leader knows of one follower, like Kafka's `Replica`.

use ottla_record::{Offset, Timestamp};

use super::Fetch;

/// Time between two proposals for a follower that the controller has refused.
const REFUSED_MS: i64 = 1000;

/// Progress of a follower.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FollowerProgress {
    /// The follower.
    pub broker: i32,
    /// End of its log, from its last fetch; [`Offset::NONE`] before its first fetch from this leader.
    pub log_end: Offset,
    /// Its log start offset; [`Offset::NONE`] before its first fetch.
    pub log_start: Offset,
    /// When it last had all records of the leader; `None` if unknown.
    pub caught_up: Option<Timestamp>,
    /// Broker epoch of the process that fetched last; `None` before its first fetch, -1 if the request did not have it.
    pub broker_epoch: Option<i64>,
    /// Time of its last fetch; `None` if its fetches do not count yet.
    fetched: Option<Timestamp>,
    /// The leader's log end offset at that time.
    leader_log_end: Offset,
    /// Until when it is kept out of the ISR, after the controller has refused it.
    refused_until: Option<Timestamp>,
}

impl FollowerProgress {
    pub(super) fn new(broker: i32) -> Self {
        Self {
            broker,
            log_end: Offset::NONE,
            log_start: Offset::NONE,
            caught_up: None,
            broker_epoch: None,
            fetched: None,
            leader_log_end: Offset::NONE,
            refused_until: None,
        }
    }

    /// Begins an epoch. An in-sync follower has the full time to catch up again; others do not delay the high
    /// watermark.
    pub(super) fn begin_epoch(&mut self, now: Timestamp, leader_log_end: Offset, is_in_sync: bool) {
        let since = is_in_sync.then_some(now);
        self.caught_up = since;
        self.fetched = since;
        self.leader_log_end = leader_log_end;
    }

    /// The controller has taken it out of the ISR. It no longer delays the high watermark until it has caught up again.
    pub(super) const fn forget_progress(&mut self) {
        (self.caught_up, self.fetched) = (None, None);
    }

    /// The controller has refused it as a member of the ISR, and will do so for as long as its broker is slow.
    pub(super) const fn refuse(&mut self, now: Timestamp) {
        self.forget_progress();
        self.refused_until = Some(Timestamp(now.0 + REFUSED_MS));
    }

    pub(super) fn is_refused(&self, now: Timestamp) -> bool {
        self.refused_until.is_some_and(|until| now < until)
    }

    /// Applies a fetch. A follower that fetches from the leader's end has caught up now. One that fetches from what was
    /// the end at its previous fetch had caught up then. So a follower that is always one small batch behind counts as
    /// caught up.
    pub(super) fn note(&mut self, now: Timestamp, fetch: &Fetch) {
        if fetch.offset >= fetch.leader_log_end {
            self.caught_up = self.caught_up.max(Some(now));
        } else if fetch.offset >= self.leader_log_end {
            self.caught_up = self.caught_up.max(self.fetched);
        }
        self.log_end = fetch.offset;
        self.log_start = fetch.log_start;
        self.broker_epoch = Some(fetch.broker_epoch);
        self.fetched = Some(now);
        self.leader_log_end = self.leader_log_end.max(fetch.leader_log_end);
        if self.is_refused(now) {
            self.forget_progress();
        }
    }

    /// Applies a fetch that equals the last one, and is at the leader's end.
    pub(super) fn renew(&mut self, now: Timestamp) {
        self.caught_up = self.caught_up.max(Some(now));
        self.fetched = Some(now);
    }

    /// Whether it has all records, or had them at most `lag_time_max_ms` ago.
    pub(super) fn is_caught_up(&self, now: Timestamp, leader_log_end: Offset, lag_time_max_ms: i64) -> bool {
        self.log_end == leader_log_end || self.caught_up.is_some_and(|then| now - then <= lag_time_max_ms)
    }
}
