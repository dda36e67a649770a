//! The transactions that limit the last stable offset.

use std::collections::BTreeMap;

use ottla_record::{Offset, ProducerId};

use crate::index::AbortedTransaction;
use crate::offsets::LogOffsetMetadata;

/// A completed transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompletedTransaction {
    /// Its producer.
    pub producer_id: ProducerId,
    /// Offset of its first record.
    pub first_offset: Offset,
    /// Offset of its marker.
    pub last_offset: Offset,
    /// Whether it was aborted.
    pub aborted: bool,
}

impl CompletedTransaction {
    /// Its entry in the transaction index, if it was aborted.
    pub const fn index_entry(&self, last_stable_offset: Offset) -> AbortedTransaction {
        AbortedTransaction {
            producer_id: self.producer_id,
            first_offset: self.first_offset,
            last_offset: self.last_offset,
            last_stable_offset,
        }
    }
}

/// A transaction without a marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct OngoingTransaction {
    pub(super) producer_id: ProducerId,
    pub(super) first_offset: LogOffsetMetadata,
}

/// A transaction whose marker is not yet below the high watermark.
#[derive(Debug, Clone, Copy)]
struct UnreplicatedTransaction {
    first_offset: LogOffsetMetadata,
    last_offset: Offset,
}

/// Open and unreplicated transactions, by first offset.
#[derive(Debug, Default)]
pub(super) struct Transactions {
    ongoing: BTreeMap<Offset, OngoingTransaction>,
    unreplicated: BTreeMap<Offset, UnreplicatedTransaction>,
}

impl Transactions {
    /// A copy for a log with other files, in which the positions are different.
    pub(super) fn without_positions(&self) -> Self {
        let offset_only = |metadata: LogOffsetMetadata| LogOffsetMetadata::offset_only(metadata.offset);
        let ongoing = self.ongoing.iter().map(|(first, transaction)| {
            let first_offset = offset_only(transaction.first_offset);
            (*first, OngoingTransaction { first_offset, ..*transaction })
        });
        let unreplicated = self.unreplicated.iter().map(|(first, transaction)| {
            let first_offset = offset_only(transaction.first_offset);
            (*first, UnreplicatedTransaction { first_offset, ..*transaction })
        });
        Self { ongoing: ongoing.collect(), unreplicated: unreplicated.collect() }
    }

    pub(super) fn start(&mut self, transaction: OngoingTransaction) {
        self.ongoing.insert(transaction.first_offset.offset, transaction);
    }

    pub(super) fn end(&mut self, first: Offset, last_offset: Offset) {
        // With a wrong snapshot the transaction may be missing here; it ends all the same.
        let first_offset = match self.ongoing.remove(&first) {
            Some(transaction) => transaction.first_offset,
            None => LogOffsetMetadata::offset_only(first),
        };
        self.unreplicated.insert(first, UnreplicatedTransaction { first_offset, last_offset });
    }

    /// Removes transactions whose markers are below `offset`.
    pub(super) fn replicated_to(&mut self, offset: Offset) {
        // Markers are not in the order of first offsets, so all transactions are checked; there are few.
        self.unreplicated.retain(|_, transaction| transaction.last_offset >= offset);
        if self.unreplicated.is_empty() && self.ongoing.is_empty() {
            // An empty map keeps its node otherwise, in each idle partition.
            self.unreplicated.clear();
            self.ongoing.clear();
        }
    }

    pub(super) fn first_unstable(&self) -> Option<LogOffsetMetadata> {
        let undecided = self.ongoing.first_key_value().map(|(_, transaction)| transaction.first_offset);
        let unreplicated =
            self.unreplicated.first_key_value().map(|(_, transaction)| transaction.first_offset);
        match (undecided, unreplicated) {
            (Some(undecided), Some(unreplicated)) if undecided.offset < unreplicated.offset => {
                Some(undecided)
            }
            (undecided, unreplicated) => unreplicated.or(undecided),
        }
    }

    pub(super) fn oldest_ongoing(&self) -> Option<&OngoingTransaction> {
        self.ongoing.first_key_value().map(|(_, transaction)| transaction)
    }

    /// The oldest open transaction of another producer.
    pub(super) fn oldest_ongoing_besides(&self, producer_id: ProducerId) -> Option<&OngoingTransaction> {
        self.ongoing.values().find(|transaction| transaction.producer_id != producer_id)
    }

    /// First and last offsets of the transactions that wait for replication.
    pub(super) fn unreplicated(&self) -> impl Iterator<Item = (Offset, Offset)> {
        self.unreplicated.iter().map(|(first, transaction)| (*first, transaction.last_offset))
    }

    pub(super) fn has_unreplicated(&self) -> bool {
        !self.unreplicated.is_empty()
    }

    pub(super) fn clear(&mut self) {
        self.ongoing.clear();
        self.unreplicated.clear();
    }
}
