//! Whether the server's log is still the one that was read.
//!
//! A server that was restored from a copy writes other transactions at positions that the connector has passed. Its slot is then as
//! old as the copy, and so sends again what lies before the stored position: that must be the last transaction that was read, and
//! no other behind it. Until that is seen, nothing is confirmed, or the next start could not tell any more.

use super::Lsn;
use super::position::{Anchor, Position};

/// Compares what the server sends with the stored position.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Proof {
    /// The last transaction that was read must come first. No other ends before the position beside it.
    Awaits(Anchor, Lsn),
    /// No transaction ends before this position.
    Quiet(Lsn),
    /// The log is the same, or the position does not tell.
    #[default]
    Complete,
    /// The log is another one.
    Failed,
}

impl Proof {
    /// For a slot that goes on at `confirmed`.
    pub(super) fn new(position: &Position, confirmed: Lsn) -> Self {
        let (Some(anchor), end) = (position.anchor, position.commit.unwrap_or_default()) else {
            return Self::Complete;
        };
        if anchor.committed.is_some() && confirmed <= anchor.lsn {
            Self::Awaits(anchor, end)
        } else if end > confirmed.max(anchor.lsn) {
            Self::Quiet(end)
        } else {
            Self::Complete
        }
    }

    /// A transaction begins.
    pub(super) fn begin(&mut self, transaction: Anchor) {
        *self = match *self {
            Self::Awaits(anchor, end) if anchor == transaction => Self::Quiet(end),
            Self::Quiet(end) if transaction.lsn >= end => Self::Complete,
            Self::Complete => Self::Complete,
            Self::Awaits(..) | Self::Quiet(_) | Self::Failed => Self::Failed,
        };
    }

    /// The server has sent all before this position.
    pub(super) fn pass(&mut self, lsn: Lsn) {
        match *self {
            Self::Awaits(anchor, _) if lsn > anchor.lsn => *self = Self::Failed,
            Self::Quiet(end) if lsn >= end => *self = Self::Complete,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_debezium::Timestamp;

    use super::*;

    fn transaction(lsn: u64, time: i64) -> Anchor {
        Anchor { lsn: Lsn(lsn), committed: Some(Timestamp(time)) }
    }

    /// The last transaction was at 20, and the log was read up to 50.
    fn proof(confirmed: u64, transactions: &[Anchor], passed: u64) -> Proof {
        let position =
            Position { anchor: Some(transaction(20, 7)), commit: Some(Lsn(50)), ..Position::default() };
        let mut proof = Proof::new(&Position::read(&position.write()), Lsn(confirmed));
        transactions.iter().for_each(|transaction| proof.begin(*transaction));
        proof.pass(Lsn(passed));
        proof
    }

    #[test]
    fn same_log_is_proven() {
        assert_eq!(proof(10, &[transaction(20, 7)], 50), Proof::Complete);
        assert_eq!(proof(10, &[transaction(20, 7), transaction(50, 8)], 0), Proof::Complete);
        assert_eq!(proof(30, &[], 40), Proof::Quiet(Lsn(50)));
        assert_eq!(proof(50, &[], 0), Proof::Complete);
    }

    #[test]
    fn restored_log_fails() {
        assert_eq!(proof(10, &[transaction(20, 8)], 0), Proof::Failed);
        assert_eq!(proof(10, &[transaction(60, 8)], 0), Proof::Failed);
        assert_eq!(proof(10, &[], 60), Proof::Failed);
        assert_eq!(proof(30, &[transaction(40, 8)], 0), Proof::Failed);
    }
}
