//! The markers of transactions in batches.

use ottla_mirror::messages::Transaction;
use ottla_record::{Batch, Decompressor, EndTxnMarker};

/// The marker in a batch, unless it has none, or compaction has removed it.
pub(crate) fn marker_of(batch: &Batch<'_>) -> Option<EndTxnMarker> {
    if !batch.attributes.is_control() {
        return None;
    }
    let mut decompressor = Decompressor::with_limit(1 << 16);
    EndTxnMarker::of(&batch.records(&mut decompressor).ok()?.next()?.ok()?).ok()
}

/// Applies the next batch of a partition to its open transactions. Returns the one that the batch ends.
pub(crate) fn follow(open: &mut Vec<Transaction>, batch: &Batch<'_>) -> Option<Transaction> {
    if !batch.attributes.is_transactional() {
        return None;
    }
    let position = open.iter().position(|transaction| transaction.producer_id == batch.producer_id.0);
    let before = position.map(|position| open.swap_remove(position));
    if batch.attributes.is_control() {
        return before;
    }
    open.push(Transaction { producer_id: batch.producer_id.0, producer_epoch: batch.producer_epoch });
    None
}
