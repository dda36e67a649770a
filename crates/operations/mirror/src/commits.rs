//! Finds proof that a transaction was committed, although its marker has not reached all partitions.

use std::collections::{BTreeMap, BTreeSet};

use ottla_record::{Batch, Decompressor, EndTxnMarker, TransactionResult};

use crate::messages::Transaction;

/// Reads the batches of one partition in order, and finds the commit markers of some transactions.
///
/// Only transactions with an epoch of their own (KIP-890) can be told apart: their marker has the epoch after that of their batches. With
/// older clients, a commit in one partition may belong to the transaction before or after the open one, so nothing is found.
#[derive(Debug)]
pub struct CommitFinder<'a> {
    wanted: &'a BTreeSet<Transaction>,
    /// The epoch of each producer whose last batch belongs to a wanted transaction.
    open: BTreeMap<i64, i16>,
}

impl<'a> CommitFinder<'a> {
    /// Looks for these transactions.
    pub fn new(wanted: &'a BTreeSet<Transaction>) -> Self {
        Self { wanted, open: BTreeMap::new() }
    }

    /// Reads the next batch. Returns the transaction that it commits, if that is a wanted one.
    pub fn read(&mut self, batch: &Batch<'_>) -> Option<Transaction> {
        let producer_id = batch.producer_id.0;
        let open = self.open.remove(&producer_id);
        if !batch.attributes.is_control() {
            let transaction = Transaction { producer_id, producer_epoch: batch.producer_epoch };
            if batch.attributes.is_transactional() && self.wanted.contains(&transaction) {
                self.open.insert(producer_id, batch.producer_epoch);
            }
            return None;
        }
        let producer_epoch = open.filter(|epoch| epoch.checked_add(1) == Some(batch.producer_epoch))?;
        let mut decompressor = Decompressor::with_limit(1 << 16);
        let record = batch.records(&mut decompressor).ok()?.next()?.ok()?;
        let is_commit = EndTxnMarker::of(&record).ok()?.result == TransactionResult::Commit;
        is_commit.then_some(Transaction { producer_id, producer_epoch })
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::{
        BatchBuilder, BatchSettings, Batches, Compressor, LeaderEpoch, MarkerSettings, NewRecord, Offset,
        ProducerId, Timestamp,
    };

    use super::*;
    use TransactionResult::{Abort, Commit};

    fn data(producer_epoch: i16) -> Vec<u8> {
        let settings = BatchSettings {
            producer_id: ProducerId(7),
            producer_epoch,
            base_sequence: 0,
            is_transactional: true,
            ..BatchSettings::default()
        };
        let mut builder = BatchBuilder::new(settings);
        builder.append(&NewRecord::default()).unwrap();
        builder.build(&mut Compressor::new()).unwrap()
    }

    fn marker(producer_epoch: i16, result: TransactionResult) -> Vec<u8> {
        EndTxnMarker { result, coordinator_epoch: 0 }.to_batch(&MarkerSettings {
            offset: Offset(0),
            timestamp: Timestamp(0),
            partition_leader_epoch: LeaderEpoch(0),
            producer_id: ProducerId(7),
            producer_epoch,
        })
    }

    fn commits_epoch_4(batches: &[Vec<u8>]) -> bool {
        let wanted = [Transaction { producer_id: 7, producer_epoch: 4 }].into();
        let mut finder = CommitFinder::new(&wanted);
        Batches::new(&batches.concat()).flatten().any(|batch| finder.read(&batch).is_some())
    }

    #[test]
    fn only_a_marker_of_the_next_epoch_proves_a_commit() {
        assert!(commits_epoch_4(&[data(4), data(4), marker(5, Commit)]));
        assert!(!commits_epoch_4(&[data(4), marker(5, Abort)]));
        assert!(!commits_epoch_4(&[data(4), marker(4, Commit)]), "perhaps an earlier transaction");
        assert!(!commits_epoch_4(&[data(4), marker(4, Abort), data(5), marker(5, Commit)]), "a later one");
    }
}
