//! Compares a partition after its repair with what was acknowledged and what the damage had left. It has no IO.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;

use super::ledger::{Found, Ledger, Outcome};
use super::scan::{Scan, ValidBatch};
use crate::network::NODES;

/// What a topic's only partition must contain.
#[derive(Debug)]
pub(super) struct Expected {
    pub(super) ledger: Ledger,
    /// Whether records without an intact copy in a segment must survive, too.
    pub(super) is_lossless: bool,
    /// The records and transaction markers that some replica had right after the damage.
    pub(super) intact: BTreeSet<Found>,
    /// The offsets of these markers.
    pub(super) markers: BTreeSet<i64>,
}

impl Expected {
    pub(super) fn new(ledger: Ledger, intact: &[ValidBatch]) -> Self {
        Self {
            ledger,
            is_lossless: false,
            intact: intact.iter().flat_map(|batch| &batch.records).copied().collect(),
            markers: intact
                .iter()
                .filter(|batch| batch.is_marker)
                .map(|batch| *batch.offsets.start())
                .collect(),
        }
    }

    /// The acknowledged and committed records that compaction keeps.
    pub(super) fn promised(&self) -> impl Iterator<Item = Found> {
        self.ledger.records.iter().enumerate().filter_map(|(number, sent)| {
            let is_kept =
                self.ledger.outcome(*sent) == Outcome::Committed && !self.ledger.is_superseded(number);
            is_kept.then_some(Found { offset: sent.offset?, number: Some(number) })
        })
    }

    pub(super) fn missing(&self, read: &[Found]) -> Vec<Found> {
        let read: BTreeSet<_> = read.iter().collect();
        self.promised().filter(|record| !read.contains(record)).collect()
    }

    /// Describes the first record that a consumer must never get.
    pub(super) fn check_delivered(&self, read: &[Found]) -> Option<String> {
        let mut seen = BTreeSet::new();
        for &Found { offset, number } in read {
            let what = match number.and_then(|number| self.ledger.records.get(number)) {
                None => "a wrong key or value",
                Some(_) if !seen.insert(number) => "a duplicate",
                Some(sent) if sent.offset.is_some_and(|acknowledged| acknowledged != offset) => {
                    "the record of another offset"
                }
                Some(sent) if self.ledger.outcome(*sent) == Outcome::Aborted => "an aborted record",
                Some(_) => continue,
            };
            return Some(format!("the consumer got {what} at offset {offset}"));
        }
        None
    }

    /// Checks what a consumer lacks after reading the whole partition.
    pub(super) fn check_missing(&self, read: &[Found], reported: &[RangeInclusive<i64>]) -> Vec<String> {
        let (recoverable, mut unreported): (Vec<_>, Vec<_>) =
            self.missing(read).into_iter().partition(|record| self.must_survive(*record));
        unreported.retain(|record| !reported.iter().any(|range| range.contains(&record.offset)));

        let mut findings = Vec::new();
        if !recoverable.is_empty() {
            findings.push(format!("recoverable records are missing: {:?}", ranges(&recoverable)));
        }
        if !unreported.is_empty() {
            findings.push(format!("lost records are not reported: {:?}", ranges(&unreported)));
        }
        findings
    }

    /// Checks the files of all replicas, which are in the order of their nodes.
    pub(super) fn check_replicas(&self, replicas: &[Scan]) -> Vec<String> {
        let mut findings = Vec::new();
        for (node, replica) in NODES.iter().zip(replicas) {
            if replica.corrupt_bytes > 0 {
                findings.push(format!("node {node} has {} corrupt bytes", replica.corrupt_bytes));
            }
            if let Some(offset) = self.first_difference(&replicas[0], replica) {
                findings.push(format!("nodes {} and {node} differ at offset {offset}", NODES[0]));
            }
        }
        findings
    }

    fn must_survive(&self, record: Found) -> bool {
        let transaction = record.number.and_then(|number| self.ledger.records[number].transaction);
        self.is_lossless
            || (self.intact.contains(&record) && transaction.is_none_or(|index| self.is_whole(index)))
    }

    /// Whether no offset was lost while this transaction was open. Transactions never overlap, so the next marker ends it.
    fn is_whole(&self, transaction: usize) -> bool {
        let mut records = self.ledger.records.iter().filter(|sent| sent.transaction == Some(transaction));
        let Some(first) = records.find_map(|sent| sent.offset) else { return false };
        let Some(&marker) = self.markers.range(first..).next() else { return false };

        let start_of = |offset| Found { offset, number: None };
        (first..marker)
            .all(|offset| self.intact.range(start_of(offset)..start_of(offset + 1)).next().is_some())
    }

    fn first_difference(&self, left: &Scan, right: &Scan) -> Option<i64> {
        // Each replica compacts at its own time, and that rewrites batches.
        if self.ledger.is_compacted {
            let kept = |scan: &Scan| -> Vec<_> {
                let records = scan.batches.iter().flat_map(|batch| &batch.records);
                let kept = records
                    .filter(|record| record.number.is_none_or(|number| !self.ledger.is_superseded(number)));
                kept.map(|record| (record.offset, record.number)).collect()
            };
            return first_mismatch(&[left, right].map(kept));
        }

        first_mismatch(
            &[left, right].map(|scan| {
                scan.batches.iter().map(|batch| (*batch.offsets.start(), &batch.bytes)).collect()
            }),
        )
    }
}

impl fmt::Display for Expected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let intact: Vec<_> = self.intact.iter().copied().collect();
        write!(f, "{}: acknowledged up to offset {}, ", self.ledger.topic, self.ledger.last_offset())?;
        write!(f, "intact copies of {:?}", ranges(&intact))
    }
}

/// The lowest offset at which two lists of offsets and contents differ.
fn first_mismatch<T: PartialEq>([left, right]: &[Vec<(i64, T)>; 2]) -> Option<i64> {
    let common = left.iter().zip(right).take_while(|(left, right)| left == right).count();
    left.get(common).into_iter().chain(right.get(common)).map(|(offset, _)| *offset).min()
}

fn ranges(records: &[Found]) -> Vec<RangeInclusive<i64>> {
    let runs = records.chunk_by(|left, right| right.offset - left.offset <= 1);
    runs.map(|run| run[0].offset..=run[run.len() - 1].offset).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::damage::ledger::Sent;

    /// One character for each offset: a plain record, a record of the transaction with this index, or a marker.
    const LOG: &[u8] = b"p0p0|1|2|3";
    const OUTCOMES: [Outcome; 4] =
        [Outcome::Committed, Outcome::Aborted, Outcome::Committed, Outcome::Unknown];
    const COMMITTED: [i64; 5] = [0, 1, 2, 3, 7];
    const PASSES: [&str; 0] = [];

    fn found(offset: i64) -> Found {
        let number = LOG[..offset as usize].iter().filter(|entry| **entry != b'|').count();
        Found { offset, number: (LOG[offset as usize] != b'|').then_some(number) }
    }

    fn batch(record: Found) -> ValidBatch {
        let offsets = record.offset..=record.offset;
        ValidBatch {
            position: 0,
            bytes: vec![0],
            offsets,
            is_marker: record.number.is_none(),
            records: vec![record],
        }
    }

    fn replica_without(lost: &[i64]) -> Scan {
        let offsets = (0..LOG.len() as i64).filter(|offset| !lost.contains(offset));
        Scan { batches: offsets.map(found).map(batch).collect(), corrupt_bytes: 0 }
    }

    fn after_losing(lost: &[i64]) -> Expected {
        let mut ledger = Ledger { transactions: OUTCOMES.to_vec(), ..Ledger::default() };
        for (offset, entry) in (0..).zip(LOG).filter(|(_, entry)| **entry != b'|') {
            let transaction = entry.is_ascii_digit().then(|| usize::from(entry - b'0'));
            ledger.records.push(Sent { offset: Some(offset), transaction });
        }
        Expected::new(ledger, &replica_without(lost).batches)
    }

    fn check(expected: &Expected, missing: &[i64], reported: RangeInclusive<i64>) -> Vec<String> {
        let read: Vec<_> =
            COMMITTED.into_iter().filter(|offset| !missing.contains(offset)).map(found).collect();
        expected.check_missing(&read, &[reported])
    }

    #[test]
    fn a_lost_record_must_be_reported() {
        assert_eq!(check(&after_losing(&[0]), &[0], 0..=0), PASSES);
        assert_eq!(check(&after_losing(&[0]), &[0], 1..=9), ["lost records are not reported: [0..=0]"]);
    }

    #[test]
    fn a_report_does_not_excuse_a_record_with_an_intact_copy() {
        assert_eq!(
            check(&after_losing(&[0]), &[0, 1, 2], 0..=9),
            ["recoverable records are missing: [1..=2]"]
        );
    }

    #[test]
    fn only_a_transaction_that_was_open_at_the_loss_may_be_aborted() {
        let expected = after_losing(&[4]);

        assert_eq!(check(&expected, &[1, 3], 1..=4), PASSES);
        assert_eq!(check(&expected, &[1, 3], 3..=4), ["lost records are not reported: [1..=1]"]);
        assert_eq!(
            check(&expected, &[1, 2, 3, 7], 1..=9),
            ["recoverable records are missing: [2..=2, 7..=7]"]
        );
    }

    #[test]
    fn flushed_records_must_survive_without_a_copy_in_a_segment() {
        let expected = Expected { is_lossless: true, ..after_losing(&[7, 8, 9]) };
        assert_eq!(check(&expected, &[7], 7..=9), ["recoverable records are missing: [7..=7]"]);
    }

    #[test]
    fn wrong_moved_duplicate_and_aborted_records_fail() {
        let check = |record| after_losing(&[]).check_delivered(&[found(0), record]);

        assert_eq!(check(found(9)), None);
        assert!(check(found(0)).unwrap().contains("duplicate"));
        assert!(check(found(5)).unwrap().contains("aborted"));
        assert!(check(Found { offset: 3, ..found(2) }).unwrap().contains("another offset"));
        assert!(check(Found { number: None, ..found(2) }).unwrap().contains("wrong"));
    }

    #[test]
    fn replicas_must_be_equal_and_free_of_corrupt_bytes() {
        let whole = || replica_without(&[]);
        let check = |third| after_losing(&[]).check_replicas(&[whole(), whole(), third]);
        let mut changed = whole();
        changed.batches[2].bytes[0] ^= 1;

        assert_eq!(check(whole()), PASSES);
        assert_eq!(check(changed), ["nodes 1 and 3 differ at offset 2"]);
        assert_eq!(check(replica_without(&[9])), ["nodes 1 and 3 differ at offset 9"]);
        assert_eq!(check(Scan { corrupt_bytes: 5, ..whole() }), ["node 3 has 5 corrupt bytes"]);
    }

    #[test]
    fn compaction_may_remove_only_superseded_records() {
        let all: Vec<_> =
            (0..16).map(|number| Found { offset: number as i64, number: Some(number) }).collect();
        let from = |first: usize| Scan {
            batches: all[first..].iter().copied().map(batch).collect(),
            corrupt_bytes: 0,
        };
        let records =
            all.iter().map(|record| Sent { offset: Some(record.offset), transaction: None }).collect();
        let expected =
            Expected::new(Ledger { is_compacted: true, records, ..Ledger::default() }, &from(0).batches);

        assert_eq!(expected.check_missing(&all[4..], &[]), ["recoverable records are missing: [1..=3]"]);
        assert_eq!(
            expected.check_replicas(&[from(0), from(1), from(2)]),
            ["nodes 1 and 3 differ at offset 1"]
        );
    }
}
