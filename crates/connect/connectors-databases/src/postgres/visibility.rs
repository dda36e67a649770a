//! Whether a statement sees what the log has already told.

use std::collections::VecDeque;

/// The last transactions that came from the log.
///
/// PostgreSQL writes a commit to its log before other sessions see it, and with synchronous replication long before. A
/// row that is read in between is older than its event, and must not follow it.
#[derive(Debug, Default)]
pub(super) struct RecentTransactions(VecDeque<u32>);

/// A transaction is visible long before so many others have come, unless a standby holds it up.
const COUNT_MAX: usize = 16_384;

/// What `txid_current_snapshot` says: which transactions a statement sees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct VisibleTransactions {
    /// Earlier ones are visible.
    first: u32,
    /// This one and later ones are invisible.
    end: u32,
    /// So are these.
    running: Vec<u32>,
}

/// The transactions that may be in the log while they wait for a standby. A role sees the states of other roles only with a permission.
pub(super) const AWAITING_STANDBY: &str = "SELECT backend_xid FROM pg_catalog.pg_stat_activity WHERE backend_xid IS NOT NULL \
    AND datname = current_database() AND (wait_event = 'SyncRep' OR state IS NULL AND current_setting('synchronous_standby_names') <> '')";

impl RecentTransactions {
    pub(super) fn add(&mut self, transaction: u32) {
        if self.0.len() == COUNT_MAX {
            self.0.pop_front();
        }
        self.0.push_back(transaction);
    }

    /// Whether a statement sees all of them.
    pub(super) fn are_visible(&self, visible: &VisibleTransactions) -> bool {
        self.0.iter().all(|transaction| visible.has(*transaction))
    }
}

impl VisibleTransactions {
    /// Reads `FIRST:END:RUNNING,RUNNING`, whose numbers have 64 bits. The log has the lower half of them.
    pub(super) fn read(text: &str) -> Option<Self> {
        let number = |text: &str| text.parse::<u64>().ok().map(|number| number as u32);
        let mut parts = text.split(':');
        let (first, end) = (number(parts.next()?)?, number(parts.next()?)?);
        let running = parts.next()?.split(',').filter(|running| !running.is_empty()).map(number);
        Some(Self { first, end, running: running.collect::<Option<_>>()? })
    }

    pub(super) fn has(&self, transaction: u32) -> bool {
        // Numbers begin anew after 32 bits.
        let is_before = |other: u32| transaction.wrapping_sub(other).cast_signed() < 0;
        is_before(self.first) || is_before(self.end) && !self.running.contains(&transaction)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_transaction_may_still_be_invisible() {
        let mut recent = RecentTransactions::default();
        recent.add(12);
        let are_visible =
            |recent: &RecentTransactions, text| recent.are_visible(&VisibleTransactions::read(text).unwrap());
        assert!(are_visible(&recent, "10:20:10,15"));
        assert!(!are_visible(&recent, "10:20:10,12"));
        assert!(!are_visible(&recent, "12:12:"));
        assert!(are_visible(&recent, "4294967310:4294967320:"));
        recent.add(u32::MAX);
        assert!(are_visible(&recent, "4294967310:4294967320:"));
        assert_eq!(VisibleTransactions::read(""), None);
    }
}
