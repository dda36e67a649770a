//! The work of a leader whose result an entry [collects later](crate::messages::ClientAnswers::ticket).

use std::collections::BTreeMap;

/// An entry that has not come back after so long has gone.
const KEPT_MS: i64 = 120_000;

/// See the module.
#[derive(Debug)]
pub struct Tickets<T> {
    last: i64,
    /// With the time of its ticket.
    waiting: BTreeMap<i64, (i64, T)>,
}

impl<T> Default for Tickets<T> {
    fn default() -> Self {
        Self { last: 0, waiting: BTreeMap::new() }
    }
}

impl<T> Tickets<T> {
    /// Returns its ticket. `now` is the time of day, so that no ticket from before a restart is given again.
    pub fn add(&mut self, now: i64, work: T) -> i64 {
        while self.waiting.first_key_value().is_some_and(|(_, (added, _))| now - added >= KEPT_MS) {
            self.waiting.pop_first();
        }
        self.last = (self.last + 1).max(now.saturating_mul(1000));
        self.waiting.insert(self.last, (now, work));
        self.last
    }

    /// Whether the work of a ticket is known, and has not ended.
    pub fn runs(&self, ticket: i64, has_ended: impl Fn(&T) -> bool) -> bool {
        self.waiting.get(&ticket).is_some_and(|(_, work)| !has_ended(work))
    }

    /// Ends a ticket.
    pub fn take(&mut self, ticket: i64) -> Option<T> {
        self.waiting.remove(&ticket).map(|(_, work)| work)
    }
}
