//! What was acknowledged, and the comparison of the replicas with it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use ottla_broker::partitions::Partition;
use ottla_record::{Batch, Batches, Decompressor, EndTxnMarker, Offset, ProducerId, TransactionResult};

use super::cluster::{BROKERS, Cluster};
use super::faults::segments;

#[derive(Debug, Default)]
pub(super) struct Truth {
    /// The acknowledged batches by base offset.
    batches: BTreeMap<Offset, Vec<u8>>,
    pub(super) unacknowledged: Vec<u8>,
    open: BTreeMap<ProducerId, Vec<Offset>>,
    /// The marker's offset and the result for each batch of a transaction.
    outcomes: BTreeMap<Offset, (Offset, TransactionResult)>,
    /// The batches of which the faults have left an intact copy.
    survivors: BTreeSet<Offset>,
}

pub(super) fn parse(bytes: &[u8]) -> Batch<'_> {
    Batch::parse(bytes).expect("a whole batch")
}

fn result_of(batch: &Batch<'_>) -> Option<TransactionResult> {
    let mut decompressor = Decompressor::with_limit(1 << 20);
    let record =
        batch.records(&mut decompressor).ok()?.next()?.ok().filter(|_| batch.attributes.is_control())?;
    Some(EndTxnMarker::of(&record).ok()?.result)
}

impl Truth {
    pub(super) fn add(&mut self, bytes: Vec<u8>, trace: &mut Vec<String>) {
        let batch = parse(&bytes);
        let offset = batch.base_offset;
        if let Some(result) = result_of(&batch) {
            let batches = self.open.remove(&batch.producer_id).unwrap_or_default();
            trace.push(format!("{result:?} at {offset} for {batches:?}"));
            self.outcomes.extend(batches.into_iter().map(|batch| (batch, (offset, result))));
        } else if batch.attributes.is_transactional() {
            self.open.entry(batch.producer_id).or_default().push(offset);
        }
        self.batches.insert(offset, bytes);
    }

    /// Notes which batches the disks have now.
    pub(super) fn with_copies(mut self, cluster: &Cluster) -> Self {
        for (_, file) in BROKERS.iter().flat_map(|broker| segments(&cluster.node(*broker).disk)) {
            for (position, start) in file.array_windows().enumerate() {
                let offset = Offset(i64::from_be_bytes(*start));
                if self.batches.get(&offset).is_some_and(|batch| file[position..].starts_with(batch)) {
                    self.survivors.insert(offset);
                }
            }
        }
        self
    }

    /// Returns the number of lost batches.
    pub(super) fn check(&self, cluster: &Cluster) -> u64 {
        let replicas = BROKERS.map(|broker| cluster.node(broker).replica());
        let logs = replicas.each_ref().map(|replica| replica.all_batches());
        let mut reported = Vec::new();
        for broker in BROKERS {
            let report = cluster.node(broker).partitions().scrub_report(|_| true);
            reported.extend(report.lost.iter().map(|lost| Offset(lost.first)..=Offset(lost.last)));
        }

        if cluster.topic.is_compacted {
            assert_eq!(reported, [], "a whole replica was left");
            let committed =
                self.batches.values().map(|bytes| parse(bytes)).filter(|batch| self.is_committed(batch));
            let expected = latest_values(committed);
            for (broker, (replica, log)) in BROKERS.iter().zip(replicas.iter().zip(&logs)) {
                assert_eq!(
                    latest_values(visible(replica, log).into_iter()),
                    expected,
                    "the values on broker {broker}"
                );
            }
            return 0;
        }

        let stored = logs.each_ref().map(|log| {
            with_records(log).map(|batch| (batch.base_offset, batch.as_bytes())).collect::<BTreeMap<_, _>>()
        });
        assert!(
            stored.iter().all(|batches| *batches == stored[0]),
            "the replicas differ in these offsets and epochs: {:?}",
            stored.each_ref().map(|own| {
                let differing = own
                    .iter()
                    .filter(|(offset, bytes)| stored.iter().any(|other| other.get(offset) != Some(bytes)));
                Vec::from_iter(
                    differing.map(|(offset, bytes)| (*offset, parse(bytes).partition_leader_epoch)),
                )
            })
        );
        reported.extend(
            cluster.controller.image().losses().map(|loss| loss.from.unwrap_or(Offset(0))..=Offset(i64::MAX)),
        );
        for (replica, log) in replicas.iter().zip(&logs) {
            self.check_visible(&visible(replica, log), &reported);
        }

        let lost =
            self.batches.iter().filter(|(offset, bytes)| stored[0].get(offset) != Some(&bytes.as_slice()));
        let lost: Vec<Offset> = lost.map(|(offset, _)| *offset).collect();
        for offset in &lost {
            // The lost range may have had no room for the marker of a transaction whose outcome is unknown.
            let result = |bytes: &[u8]| result_of(&parse(bytes));
            let is_overridden = result(&self.batches[offset]) == Some(TransactionResult::Commit)
                && stored[0].get(offset).and_then(|bytes| result(bytes)) == Some(TransactionResult::Abort)
                && lost.iter().any(|earlier| earlier < offset && !self.survivors.contains(earlier));
            assert!(
                is_overridden || !self.survivors.contains(offset),
                "batch {offset} had an intact copy; reported: {reported:?}"
            );
            assert!(
                reported.iter().any(|range| range.contains(offset)),
                "batch {offset} is lost; reported: {reported:?}"
            );
        }
        lost.len() as u64
    }

    fn is_committed(&self, batch: &Batch<'_>) -> bool {
        !batch.attributes.is_control()
            && self
                .outcomes
                .get(&batch.base_offset)
                .is_none_or(|(_, result)| *result == TransactionResult::Commit)
    }

    fn check_visible(&self, visible: &[Batch<'_>], reported: &[RangeInclusive<Offset>]) {
        // The only copy of this batch is newer than any checkpoint, so nothing can reveal a plausible flip in its leader epoch.
        let is_unacknowledged = |batch: &Batch<'_>| {
            Batch::parse(&self.unacknowledged)
                .is_ok_and(|written| (written.base_offset, written.crc) == (batch.base_offset, batch.crc))
        };
        for batch in visible.iter().filter(|batch| !is_unacknowledged(batch)) {
            let offset = batch.base_offset;
            assert_eq!(
                self.batches.get(&offset).map(Vec::as_slice),
                Some(batch.as_bytes()),
                "batch {offset} was never written"
            );
            assert!(self.is_committed(batch), "the aborted batch {offset} is visible");
        }

        let is_reported = |offset: &Offset| reported.iter().any(|range| range.contains(offset));
        // If the log has lost its end with the marker, the transaction is open again.
        let is_open = |offset| {
            let marker = self.outcomes.get(offset).map(|(marker, _)| marker);
            reported
                .iter()
                .any(|range| range.end().0 == i64::MAX && marker.is_some_and(|marker| range.contains(marker)))
        };
        for (offset, bytes) in &self.batches {
            let is_due = self.is_committed(&parse(bytes)) && !is_reported(offset) && !is_open(offset);
            assert!(
                !is_due || visible.iter().any(|batch| batch.base_offset == *offset),
                "the committed batch {offset} is hidden; reported: {reported:?}"
            );
        }
    }
}

fn with_records(log: &[u8]) -> impl Iterator<Item = Batch<'_>> {
    let batches = Batches::new(log).map(|batch| batch.expect("a whole batch"));
    batches.inspect(|batch| batch.verify().expect("a valid checksum")).filter(|batch| batch.records_count > 0)
}

/// The batches that count as committed by the replica's transaction indexes and producers.
fn visible<'a>(replica: &Partition, log: &'a [u8]) -> Vec<Batch<'a>> {
    let aborted = replica
        .with_log(|log| log.aborted_transactions(log.log_start_offset(), log.log_end_offset()))
        .expect("the disk works");
    let is_visible = |batch: &Batch<'_>| {
        let open =
            replica.with_log(|log| log.producer(batch.producer_id)?.current_transaction_first_offset());
        let mut own = aborted.iter().filter(|abort| abort.producer_id == batch.producer_id);
        !batch.attributes.is_control()
            && open.is_none_or(|first| batch.base_offset < first)
            && !own.any(|abort| (abort.first_offset..abort.last_offset).contains(&batch.base_offset))
    };
    with_records(log).filter(is_visible).collect()
}

fn latest_values<'a>(batches: impl Iterator<Item = Batch<'a>>) -> BTreeMap<Vec<u8>, Offset> {
    let mut values = BTreeMap::new();
    let mut decompressor = Decompressor::with_limit(1 << 20);
    for batch in batches {
        for record in batch.records(&mut decompressor).expect("valid records").flatten() {
            let key = record.key.unwrap_or_default().to_vec();
            match record.value {
                Some(_) => values.insert(key, record.offset),
                None => values.remove(&key),
            };
        }
    }
    values
}
