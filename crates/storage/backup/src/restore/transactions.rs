//! Which transactions count in a restore.
//!
//! A transaction counts if it was decided until some time, that is, if its first marker in any partition is not later. So it counts in
//! all of its partitions or in none, together with the offsets that it has committed, and with all that it can have read.
//!
//! Its other markers may be later. If each transaction of a producer has an epoch of its own (KIP-890), they have the same epoch. Older
//! clients keep their epoch, and nothing in the logs says which markers belong together. There the pauses between the markers decide:
//! those of one transaction are written within milliseconds.

use std::collections::{BTreeMap, BTreeSet};

use ottla_mirror::messages::Transaction;
use ottla_record::{Batches, TransactionResult};

use crate::manifest::Piece;
use crate::marker::{follow, marker_of};

/// The markers of one transaction are at most this far apart. It is Kafka's default limit for a whole transaction.
const WINDOW_MS: i64 = 15 * 60 * 1000;

/// A pause between two markers that is taken for the end of a transaction in any case.
const CLEAR_PAUSE_MS: i64 = 100;

/// In the order in which a producer has got them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Marker {
    time_ms: i64,
    epoch: i16,
    series: i64,
    offset: i64,
    is_commit: bool,
    /// Whether its epoch is the one after that of the records before it.
    has_own_epoch: bool,
}

#[derive(Debug, Default)]
struct Producer {
    /// Its last marker until the time.
    last: Option<Marker>,
    /// The first two in each partition after the time.
    later: Vec<Marker>,
}

/// Reads the markers around a time, and then knows which transactions count.
#[derive(Debug)]
pub(super) struct Transactions {
    time_ms: i64,
    producers: BTreeMap<i64, Producer>,
    /// Series and offset of the markers that count although they are later.
    late_commits: BTreeSet<(i64, i64)>,
    /// For each series the offset after its last marker that counts.
    pub(super) ends: BTreeMap<i64, i64>,
}

impl Transactions {
    pub(super) fn new(time_ms: i64) -> Self {
        Self { time_ms, producers: BTreeMap::new(), late_commits: BTreeSet::new(), ends: BTreeMap::new() }
    }

    /// Looks at a piece, and returns whether it must be [read](Self::read).
    pub(super) fn wants(&mut self, piece: &Piece) -> bool {
        if (0..=self.time_ms).contains(&piece.last_marker_ms) {
            self.reach(piece.series, piece.marker_end_offset);
        }
        piece.last_marker_ms >= (self.time_ms - WINDOW_MS).max(0)
            && piece.first_marker_ms <= self.time_ms + WINDOW_MS
    }

    fn reach(&mut self, series: i64, offset: i64) {
        let end = self.ends.entry(series).or_default();
        *end = offset.max(*end);
    }

    /// The pieces of each series come in order.
    pub(super) fn read(&mut self, piece: &Piece, bytes: &[u8]) {
        let mut open = piece.open.clone();
        for batch in Batches::new(bytes).flatten() {
            let ended = follow(&mut open, &batch);
            let Some(found) = marker_of(&batch) else { continue };
            let marker = Marker {
                time_ms: batch.max_timestamp.0,
                epoch: batch.producer_epoch,
                series: piece.series,
                offset: batch.base_offset.0,
                is_commit: found.result == TransactionResult::Commit,
                has_own_epoch: ended
                    .is_some_and(|ended| ended.producer_epoch.checked_add(1) == Some(batch.producer_epoch)),
            };
            let producer = self.producers.entry(batch.producer_id.0).or_default();
            if marker.time_ms <= self.time_ms {
                producer.last = producer.last.max(Some(marker));
                self.reach(marker.series, marker.offset + 1);
            } else if producer.later.iter().filter(|other| other.series == marker.series).count() < 2 {
                producer.later.push(marker);
            }
        }
    }

    /// After the last piece.
    pub(super) fn decide(&mut self) {
        let late: Vec<Marker> = self.producers.values_mut().flat_map(Producer::late_commits).collect();
        for marker in late {
            self.late_commits.insert((marker.series, marker.offset));
            self.reach(marker.series, marker.offset + 1);
        }
    }

    /// Whether the commit marker at this place stays one.
    pub(super) fn counts(&self, series: i64, offset: i64, time_ms: i64) -> bool {
        time_ms <= self.time_ms || self.late_commits.contains(&(series, offset))
    }

    /// Whether a transaction counts that has no marker in some partition, as after the failure of a broker.
    pub(super) fn commits(&self, open: &Transaction) -> bool {
        let last = self.producers.get(&open.producer_id).and_then(|producer| producer.last);
        last.is_some_and(|last| last.is_commit && open.producer_epoch.checked_add(1) == Some(last.epoch))
    }
}

impl Producer {
    /// The later markers of the transaction that its last marker has committed.
    fn late_commits(&mut self) -> Vec<Marker> {
        let Some(last) = self.last.filter(|last| last.is_commit) else { return Vec::new() };
        self.later.sort_unstable();
        let is_like = |marker: &Marker| marker.is_commit && marker.epoch == last.epoch;
        if last.has_own_epoch || self.later.iter().any(|marker| is_like(marker) && marker.has_own_epoch) {
            return self.later.iter().copied().filter(is_like).collect();
        }
        // The transaction ends in the longest pause before a marker that cannot be its own. A partition that is copied anew has the
        // same markers in two series, with no pause between them.
        let (mut seen, mut time_ms, mut longest) = (BTreeSet::from([last.series]), last.time_ms, (-1, 0));
        for position in 0..=self.later.len() {
            let next = self.later.get(position);
            let pause = next.map_or(CLEAR_PAUSE_MS, |next| (next.time_ms - time_ms).min(CLEAR_PAUSE_MS));
            if pause > longest.0 {
                longest = (pause, position);
            }
            match next {
                Some(next) if is_like(next) && seen.insert(next.series) => time_ms = next.time_ms,
                _ => break,
            }
        }
        self.later[..longest.1].to_vec()
    }
}
