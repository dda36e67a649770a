//! Finds the empty tail of a partition: the last offsets, which have only markers of transactions and aborted records.
//!
//! A consumer commits the offset behind its last record. If a marker follows, the end offset stays ahead of the group for ever, although
//! the group has nothing to read.

use std::collections::{BTreeSet, HashSet};

use ottla_record::Batches;
use ottla_wire::ErrorCode;
use ottla_wire::api::fetch::PartitionData;

/// Bytes of the first fetch, in which a marker fits.
const FETCH_BYTES_MIN: i32 = 256;

/// Bytes of later fetches, which grow by [`GROWTH`].
const FETCH_BYTES_MAX: i32 = 4 << 20;
const GROWTH: i32 = 8;

/// The search in one partition, for all groups at once. It begins with the last offset, which settles the matter for topics without
/// transactions, and goes back from one committed offset to the next until it meets a record.
#[derive(Debug)]
pub(crate) struct TailSearch {
    /// Offsets before `tail` that are not searched yet. The search is over if there are none.
    offsets: BTreeSet<i64>,
    /// There is nothing to read from this offset on.
    tail: i64,
    end: i64,
    /// The offset of the next fetch, between the last of `offsets` and `tail`.
    position: i64,
    fetch_bytes: i32,
}

impl TailSearch {
    /// A search for groups that have committed these offsets, all before `end`.
    pub(crate) fn new(mut offsets: BTreeSet<i64>, end: i64) -> Self {
        offsets.insert(end - 1);
        Self { offsets, tail: end, end, position: end - 1, fetch_bytes: FETCH_BYTES_MIN }
    }

    /// The lowest offset that is known to have nothing to read behind it.
    pub(crate) const fn tail(&self) -> i64 {
        self.tail
    }

    /// Offset and size of the next fetch, which must read committed records; none if the search is over.
    pub(crate) fn next_fetch(&self) -> Option<(i64, i32)> {
        (!self.offsets.is_empty()).then_some((self.position, self.fetch_bytes))
    }

    /// Takes the response to the fetch.
    pub(crate) fn handle_fetched(&mut self, data: &PartitionData) {
        let is_first = self.tail == self.end;
        match ErrorCode::from(data.error_code) {
            ErrorCode::None => {}
            // Retention has deleted all records.
            ErrorCode::OffsetOutOfRange if is_first => return self.finish_at(0),
            _ => return self.finish_at(self.tail),
        }
        let Some(next) = self.skip(data) else { return self.finish_at(self.tail) };
        if next < self.tail {
            // The last batch is too large for a marker, or a transaction is open.
            if is_first || next >= data.last_stable_offset {
                return self.finish_at(self.tail);
            }
            self.position = next;
            self.fetch_bytes = (self.fetch_bytes * GROWTH).min(FETCH_BYTES_MAX);
            return;
        }
        self.tail = self.offsets.pop_last().unwrap_or(self.tail);
        if let Some(offset) = self.offsets.last() {
            self.position = data.log_start_offset.max(*offset);
            if self.position >= self.tail {
                self.finish_at(0);
            }
        }
    }

    fn finish_at(&mut self, tail: i64) {
        self.tail = tail;
        self.offsets.clear();
    }

    /// The offset behind the fetched batches; none if one before the tail has records for a consumer.
    fn skip(&self, data: &PartitionData) -> Option<i64> {
        let mut aborted: Vec<_> = data.aborted_transactions.iter().flatten().collect();
        aborted.sort_by_key(|transaction| transaction.first_offset);
        let mut aborted = aborted.into_iter().peekable();
        let mut aborting = HashSet::new();
        let mut next = self.position;
        for batch in Batches::new(data.records.as_deref().unwrap_or_default()).map_while(Result::ok) {
            if next >= self.tail {
                break;
            }
            while let Some(begun) = aborted.next_if(|begun| begun.first_offset <= batch.last_offset().0) {
                aborting.insert(begun.producer_id);
            }
            let producer = batch.producer_id.0;
            let is_aborted = batch.attributes.is_transactional() && aborting.contains(&producer);
            if batch.attributes.is_control() {
                aborting.remove(&producer);
            } else if !is_aborted && batch.records_count != 0 {
                return None;
            }
            next = next.max(batch.next_offset().0);
        }
        Some(next)
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::{
        BatchBuilder, BatchSettings, Compressor, EndTxnMarker, LeaderEpoch, MarkerSettings, NewRecord,
        Offset, ProducerId, Timestamp, TransactionResult,
    };
    use ottla_wire::api::fetch::AbortedTransaction;

    use super::*;

    /// The batch of a letter: `r` is a record without a transaction, `t` a committed one, `a` an aborted one, `o` one of an open transaction;
    /// `C` and `A` are markers.
    fn batch(letter: u8, offset: usize) -> Vec<u8> {
        let (offset, timestamp, producer_id) = (Offset(offset as i64), Timestamp(0), ProducerId(7));
        if letter.is_ascii_uppercase() {
            let result = if letter == b'C' { TransactionResult::Commit } else { TransactionResult::Abort };
            let settings = MarkerSettings {
                offset,
                timestamp,
                partition_leader_epoch: LeaderEpoch(0),
                producer_id,
                producer_epoch: 0,
            };
            return EndTxnMarker { result, coordinator_epoch: 0 }.to_batch(&settings);
        }
        let mut builder = BatchBuilder::new(BatchSettings {
            base_offset: offset,
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            is_transactional: letter != b'r',
            ..BatchSettings::default()
        });
        builder.append(&NewRecord { timestamp, key: None, value: Some(&[0; 1000]), headers: &[] }).unwrap();
        builder.build(&mut Compressor::new()).unwrap()
    }

    /// Answers as a broker does. `-` is a deleted record.
    fn fetch(log: &str, offset: usize, bytes: usize) -> PartitionData {
        let start = log.matches('-').count();
        if offset < start {
            return PartitionData {
                error_code: ErrorCode::OffsetOutOfRange.number(),
                ..PartitionData::default()
            };
        }
        let stable = log.find('o').unwrap_or(log.len());
        let mut records: Vec<u8> = (offset..stable).flat_map(|at| batch(log.as_bytes()[at], at)).collect();
        records.truncate(bytes);
        let aborted =
            log.match_indices('A').filter(|(at, _)| *at >= offset).map(|(at, _)| AbortedTransaction {
                producer_id: 7,
                first_offset: log[..at].trim_end_matches('a').len() as i64,
                ..AbortedTransaction::default()
            });
        PartitionData {
            log_start_offset: start as i64,
            last_stable_offset: stable as i64,
            aborted_transactions: Some(aborted.collect()),
            records: Some(records.into()),
            ..PartitionData::default()
        }
    }

    /// The committed offsets that have nothing to read, and the number of fetches.
    fn caught_up(log: &str, committed: &[i64]) -> (Vec<i64>, usize) {
        let mut search = TailSearch::new(committed.iter().copied().collect(), log.len() as i64);
        let mut fetches = 0;
        while let Some((offset, bytes)) = search.next_fetch() {
            search.handle_fetched(&fetch(log, offset as usize, bytes as usize));
            fetches += 1;
        }
        (committed.iter().copied().filter(|offset| *offset >= search.tail()).collect(), fetches)
    }

    #[test]
    fn marker_is_no_lag() {
        assert_eq!(caught_up("ttC", &[2]), (vec![2], 1));
        assert_eq!(caught_up("ttCC", &[0, 1, 2, 3]).0, [2, 3]);
    }

    #[test]
    fn aborted_records_are_no_lag() {
        assert_eq!(caught_up("tCaaaaAaA", &[0, 1, 4]).0, [1, 4]);
        assert!(caught_up("aAtCaA", &[0]).0.is_empty(), "the same producer has committed in between");
    }

    #[test]
    fn topic_without_transactions_takes_one_fetch() {
        assert_eq!(caught_up("rrrr", &[0, 1, 2, 3]), (vec![], 1));
    }

    #[test]
    fn open_transaction_is_a_lag() {
        assert_eq!(caught_up("tCo", &[1]), (vec![], 1));
    }

    #[test]
    fn deleted_records_cannot_be_read() {
        assert_eq!(caught_up("---", &[2]).0, [2]);
        assert_eq!(caught_up("--C", &[1]).0, [1]);
        assert_eq!(caught_up("--aA", &[0, 1]).0, [0, 1]);
        assert!(caught_up("--tC", &[1]).0.is_empty());
    }
}
