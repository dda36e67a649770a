//! Decides which transactions have ended within a lost range, and how.
//!
//! A transaction whose outcome is unknown is aborted and reported, so that `read_committed` never shows aborted records. Only the
//! transaction indexes count as proof. Epochs and later markers do not: a transaction may be empty, or change the version of its protocol.

use std::ops::Range;

use ottla_record::{Offset, ProducerId, TransactionResult};

use crate::index::AbortedTransaction;

/// A producer's first batch behind a hole. The earlier variants make it more likely that its transaction has ended in the hole.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NextBatch {
    InLaterEpoch,
    None,
    InSameEpoch,
    Marker,
}

/// A producer's first marker behind a hole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NextMarker {
    pub(super) offset: Offset,
    pub(super) result: TransactionResult,
}

/// What the transaction indexes say about a producer, from a hole to its next marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Indexed {
    /// They may be incomplete.
    Unknown,
    NoAbort,
    /// Its first abort.
    Abort(AbortedTransaction),
}

/// A transaction that was open at the start of a hole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct OpenTransaction {
    pub(super) producer_id: ProducerId,
    pub(super) first_offset: Offset,
    pub(super) next_batch: NextBatch,
    pub(super) next_marker: Option<NextMarker>,
    pub(super) indexed: Indexed,
}

/// How the transactions at a hole end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Outcomes {
    /// The markers for the first offsets of the hole.
    pub(super) markers: Vec<(ProducerId, TransactionResult)>,
    /// The transactions that must be aborted at their next marker, since the hole has no room for one.
    pub(super) late_aborts: Vec<OpenTransaction>,
    /// The hole, and all transactions whose records may be hidden wrongly.
    pub(super) lost: Range<Offset>,
}

/// How much a transaction needs an offset of the hole, the most first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    /// An index has its marker there.
    Certain,
    /// It would otherwise stay open, or be hidden by a later abort.
    High,
    /// It would otherwise cost a commit marker.
    Medium,
    /// A later marker gives it the same outcome.
    Low,
}

#[derive(Debug, Clone, Copy)]
struct Ending {
    need: Need,
    /// `None` if it is unknown.
    result: Option<TransactionResult>,
}

impl OpenTransaction {
    /// `None` if the transaction needs no marker in the hole. `next_hole` is the start of the next one, which may have room, too.
    fn ending(&self, hole: &Range<Offset>, next_hole: Option<Offset>) -> Option<Ending> {
        let commit = |is_due| Ending {
            need: if is_due { Need::High } else { Need::Low },
            result: Some(TransactionResult::Commit),
        };
        let unknown = |need| Ending { need, result: None };

        match (self.indexed, self.next_marker.map(|marker| marker.result)) {
            (Indexed::Abort(abort), _) if abort.first_offset < hole.start => (abort.last_offset < hole.end)
                .then_some(Ending { need: Need::Certain, result: Some(TransactionResult::Abort) }),
            (Indexed::Abort(abort), _) => {
                Some(commit(next_hole.is_none_or(|start| abort.first_offset < start)))
            }
            (Indexed::NoAbort, None) => Some(commit(next_hole.is_none())),
            (Indexed::NoAbort, Some(_)) => None,
            (Indexed::Unknown, None) => Some(unknown(Need::High)),
            (Indexed::Unknown, Some(TransactionResult::Commit)) => Some(unknown(Need::Medium)),
            (Indexed::Unknown, Some(TransactionResult::Abort)) => Some(unknown(Need::Low)),
        }
    }
}

/// Gives the offsets of a hole to the transactions that need them most.
pub(super) fn decide(
    transactions: &[OpenTransaction],
    hole: &Range<Offset>,
    next_hole: Option<Offset>,
    log_end: Offset,
) -> Outcomes {
    let mut endings: Vec<_> = transactions
        .iter()
        .filter_map(|transaction| Some((transaction, transaction.ending(hole, next_hole)?)))
        .collect();
    endings.sort_by_key(|(transaction, ending)| (ending.need, transaction.next_batch));

    let room = usize::try_from(hole.end - hole.start).unwrap_or(usize::MAX);
    if endings.iter().filter(|(_, ending)| ending.need == Need::Certain).count() == room {
        // The hole cannot have held any other marker.
        endings.truncate(room);
    }

    let mut outcomes = Outcomes { markers: Vec::new(), late_aborts: Vec::new(), lost: hole.clone() };
    for (transaction, ending) in endings {
        let result = ending.result.unwrap_or(TransactionResult::Abort);
        let is_reported = if outcomes.markers.len() < room {
            outcomes.markers.push((transaction.producer_id, result));
            ending.result.is_none()
        } else if result == TransactionResult::Commit && ending.need == Need::Low {
            false
        } else {
            let end = transaction.next_marker.map_or(log_end, |marker| marker.offset + 1);
            outcomes.lost.end = outcomes.lost.end.max(end);
            outcomes.late_aborts.extend((result == TransactionResult::Abort).then_some(*transaction));
            true
        };

        if is_reported {
            outcomes.lost.start = outcomes.lost.start.min(transaction.first_offset);
        }
    }
    outcomes
}

#[cfg(test)]
mod tests {
    use TransactionResult::{Abort, Commit};

    use super::*;

    const HOLE: Range<Offset> = Offset(10)..Offset(11);

    /// It began at the offset of its id, and has its next marker at 30 plus that.
    fn open(id: i64, result: TransactionResult) -> OpenTransaction {
        OpenTransaction {
            producer_id: ProducerId(id),
            first_offset: Offset(id),
            next_batch: NextBatch::InSameEpoch,
            next_marker: Some(NextMarker { offset: Offset(30 + id), result }),
            indexed: Indexed::Unknown,
        }
    }

    fn aborted(id: i64, offsets: Range<i64>) -> Indexed {
        Indexed::Abort(AbortedTransaction {
            producer_id: ProducerId(id),
            first_offset: Offset(offsets.start),
            last_offset: Offset(offsets.end - 1),
            last_stable_offset: Offset(0),
        })
    }

    /// The markers, the producers with late aborts, and the lost offsets.
    type Summary = (Vec<(i64, TransactionResult)>, Vec<i64>, Range<i64>);

    fn summary(transactions: &[OpenTransaction], next_hole: Option<i64>) -> Summary {
        let Outcomes { markers, late_aborts, lost } =
            decide(transactions, &HOLE, next_hole.map(Offset), Offset(50));
        (
            markers.into_iter().map(|(id, result)| (id.0, result)).collect(),
            late_aborts.iter().map(|transaction| transaction.producer_id.0).collect(),
            lost.start.0..lost.end.0,
        )
    }

    #[test]
    fn transaction_without_room_is_aborted_at_its_next_marker() {
        assert_eq!(summary(&[open(1, Commit), open(2, Commit)], None), (vec![(1, Abort)], vec![2], 1..33));
    }

    #[test]
    fn offset_goes_to_the_transaction_that_no_later_abort_ends() {
        assert_eq!(summary(&[open(1, Abort), open(2, Commit)], None).0, [(2, Abort)]);

        let unended = OpenTransaction { next_marker: None, ..open(3, Commit) };
        assert_eq!(summary(&[open(2, Commit), unended], None).0, [(3, Abort)]);
    }

    #[test]
    fn only_an_indexed_marker_rules_out_the_others() {
        let indexed = OpenTransaction { indexed: aborted(2, 2..11), ..open(2, Commit) };
        assert_eq!(summary(&[open(1, Commit), indexed], None), (vec![(2, Abort)], vec![], 10..11));

        let restarted = OpenTransaction { next_batch: NextBatch::InLaterEpoch, ..open(2, Commit) };
        assert_eq!(summary(&[open(1, Commit), restarted], None), (vec![(2, Abort)], vec![1], 1..32));
    }

    #[test]
    fn next_marker_may_end_an_empty_transaction() {
        for result in [Commit, Abort] {
            let transaction = OpenTransaction { next_batch: NextBatch::Marker, ..open(1, result) };
            assert_eq!(summary(&[transaction], None), (vec![(1, Abort)], vec![], 1..11));
        }
    }

    #[test]
    fn commit_precedes_an_abort_whose_marker_is_in_a_later_hole() {
        let due = OpenTransaction { indexed: aborted(2, 22..26), ..open(2, Commit) };
        let later = OpenTransaction { indexed: aborted(1, 27..32), ..open(1, Abort) };

        assert_eq!(summary(&[later, due], Some(25)), (vec![(2, Commit)], vec![], 10..11));
    }
}
