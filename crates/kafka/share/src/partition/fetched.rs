//! Batches that were read from the log.

use std::collections::BTreeSet;

use ottla_record::{Offset, ProducerId};

/// A batch of records that was read from the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchedBatch {
    /// The batch's first offset, as it was written.
    pub base_offset: Offset,
    /// The batch's last offset, as it was written.
    pub last_offset: Offset,
    /// The producer of its transaction, or [`ProducerId::NONE`].
    pub transaction_of: ProducerId,
    /// Whether it is the marker that aborts a transaction.
    pub is_abort_marker: bool,
    /// Whether its transaction was aborted. Groups that read committed records must not see it. Set by [`mark_aborted`].
    pub is_aborted: bool,
}

/// An aborted transaction, from the log's transaction index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// Its producer.
    pub producer_id: ProducerId,
    /// Offset of its first record.
    pub first_offset: Offset,
}

/// Sets `is_aborted` of the batches whose transactions were aborted. `transactions` may be in any order.
pub fn mark_aborted(batches: &mut [FetchedBatch], transactions: &[AbortedTransaction]) {
    let mut transactions = transactions.to_vec();
    transactions.sort_by_key(|transaction| transaction.first_offset);
    let mut coming = transactions.into_iter().peekable();
    let mut aborting: BTreeSet<ProducerId> = BTreeSet::new();
    for batch in batches.iter_mut().filter(|batch| batch.transaction_of.is_some()) {
        while let Some(begun) = coming.next_if(|transaction| transaction.first_offset <= batch.last_offset) {
            aborting.insert(begun.producer_id);
        }
        if batch.is_abort_marker {
            aborting.remove(&batch.transaction_of);
        } else {
            batch.is_aborted = aborting.contains(&batch.transaction_of);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_aborted_until_the_marker() {
        let batch = |offset: i64, producer: i64, is_abort_marker| FetchedBatch {
            base_offset: Offset(offset),
            last_offset: Offset(offset),
            transaction_of: ProducerId(producer),
            is_abort_marker,
            is_aborted: false,
        };
        let mut batches = [
            batch(0, 7, false),
            batch(1, -1, false),
            batch(2, 8, false),
            batch(3, 7, true),
            batch(4, 7, false),
            batch(5, 8, false),
        ];
        let aborted = |producer_id: i64, first_offset: i64| AbortedTransaction {
            producer_id: ProducerId(producer_id),
            first_offset: Offset(first_offset),
        };
        mark_aborted(&mut batches, &[aborted(8, 5), aborted(7, 0)]);
        let marked = batches.map(|batch| batch.is_aborted);
        assert_eq!(marked, [true, false, false, false, false, true]);
    }
}
