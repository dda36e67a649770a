//! Commit markers that a repair turns into abort markers.
//!
//! A lost range may have fewer offsets than there are transactions that may have ended in it. A transaction that gets no marker there
//! would take the outcome of its producer's next marker, and so could show aborted records. The leader therefore lists these commit
//! markers in a header of the first marker that it writes. Each replica that fills its hole with that batch replaces them, and serves
//! none of them meanwhile. So a follower that has yet to fetch them gets the abort markers.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use ottla_record::{
    Batch, BatchBuilder, BatchSettings, Compressor, Decompressor, EndTxnMarker, Header, MarkerSettings,
    NewRecord, Offset, ProducerId, TransactionResult, control_record,
};

use super::Repair;
use crate::cleaner::CleanError;
use crate::producer_state::ProducerMarker;
use crate::segment::MARKER_BYTES_MAX;

/// Its value has a word `OFFSET:PRODUCER` for each commit marker. Kafka's brokers and clients ignore the headers of a marker.
const HEADER: &str = "ottla.abort";

/// The producer of each commit marker, by its offset.
pub(crate) type Overrides = BTreeMap<Offset, ProducerId>;

/// Encodes a marker that lists these commit markers.
pub(super) fn listing_marker(
    marker: EndTxnMarker,
    settings: &MarkerSettings,
    overrides: &Overrides,
) -> Vec<u8> {
    let words: Vec<_> =
        overrides.iter().map(|(offset, producer)| format!("{offset}:{}", producer.0)).collect();
    let list = words.join(" ");
    let headers = &[Header { key: HEADER.as_bytes(), value: Some(list.as_bytes()) }];

    let mut builder = BatchBuilder::new(BatchSettings {
        base_offset: settings.offset,
        partition_leader_epoch: settings.partition_leader_epoch,
        producer_id: settings.producer_id,
        producer_epoch: settings.producer_epoch,
        is_transactional: true,
        is_control: true,
        ..BatchSettings::default()
    });
    let key = marker.control_type().key();
    let value = marker.value();
    builder
        .append(&NewRecord { headers, ..control_record(&key, &value, settings.timestamp) })
        .expect("a marker's timestamp is valid");
    builder.build(&mut Compressor::new()).expect("a marker has a producer")
}

/// Reads one word of [`HEADER`].
pub(crate) fn parse_override(word: &str) -> Option<(Offset, ProducerId)> {
    let (offset, producer) = word.split_once(':')?;
    Some((Offset(offset.parse().ok()?), ProducerId(producer.parse().ok()?)))
}

/// The commit markers that a batch lists. Clients cannot write control batches.
pub(super) fn overrides_in(batch: &Batch<'_>) -> Overrides {
    if !batch.attributes.is_control() {
        return Overrides::new();
    }

    let mut decompressor = Decompressor::with_limit(MARKER_BYTES_MAX);
    let record = batch.records(&mut decompressor).ok().and_then(|mut records| records.next()?.ok());
    let header =
        record.and_then(|record| record.headers.into_iter().find(|header| header.key == HEADER.as_bytes()));
    let text = header.and_then(|header| str::from_utf8(header.value?).ok()).unwrap_or_default();
    text.split(' ').filter_map(parse_override).filter(|(offset, _)| *offset > batch.base_offset).collect()
}

/// The abort marker for this batch, if that is a commit marker of this producer. All replicas derive the same bytes.
fn abort_instead_of(batch: &Batch<'_>, producer_id: ProducerId) -> Option<Vec<u8>> {
    if !batch.attributes.is_control() || batch.producer_id != producer_id {
        return None;
    }

    let commit = ProducerMarker::of(batch, None, &mut Decompressor::with_limit(MARKER_BYTES_MAX))
        .filter(|marker| !marker.aborts)?;
    let abort =
        EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: commit.coordinator_epoch };
    Some(abort.to_batch(&MarkerSettings {
        offset: batch.base_offset,
        timestamp: commit.timestamp,
        partition_leader_epoch: batch.partition_leader_epoch,
        producer_id,
        producer_epoch: batch.producer_epoch,
    }))
}

impl Repair<'_> {
    /// Replaces the listed commit markers, except those that are still missing.
    pub(super) fn apply_overrides(&mut self) -> Result<(), CleanError> {
        let mut pending = self.rewrite.unchanged(|log| Ok(log.damage().applicable_overrides()))?;
        while let Some((&first, _)) = pending.first_key_value() {
            let segment = self.close_segment(first)?;
            let later = pending.split_off(&segment.end);
            let overrides = std::mem::replace(&mut pending, later);

            let mut aborts = BTreeMap::new();
            self.visit(first..segment.end, &mut |header, batch| {
                let listed = batch.zip(overrides.get(&header.base_offset));
                let abort = listed.and_then(|(batch, producer)| abort_instead_of(batch, *producer));
                aborts.extend(abort.map(|abort| (header.base_offset, abort)));
                ControlFlow::Continue(())
            })?;

            if !aborts.is_empty() {
                self.replace_segment(segment.start, |rewrite, new| {
                    rewrite.copy(new, segment.start, segment.end, &mut |batch, out, _| {
                        out.extend_from_slice(
                            aborts.get(&batch.base_offset).map_or(batch.as_bytes(), Vec::as_slice),
                        );
                        Ok(None)
                    })
                })?;
            }
            self.rewrite.unchanged(|log| {
                Ok(log.store_damage(|damage| {
                    damage.overrides.retain(|offset, _| !overrides.contains_key(offset))
                })?)
            })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::{LeaderEpoch, Timestamp};

    use super::*;

    const SETTINGS: MarkerSettings = MarkerSettings {
        offset: Offset(7),
        timestamp: Timestamp(1000),
        partition_leader_epoch: LeaderEpoch(2),
        producer_id: ProducerId(1),
        producer_epoch: 3,
    };

    const fn marker(result: TransactionResult) -> EndTxnMarker {
        EndTxnMarker { result, coordinator_epoch: 4 }
    }

    #[test]
    fn marker_lists_only_later_commits() {
        let later = (Offset(9), ProducerId(2));
        let overrides = Overrides::from([(Offset(5), ProducerId(3)), later]);
        let bytes = listing_marker(marker(TransactionResult::Abort), &SETTINGS, &overrides);

        assert_eq!(overrides_in(&Batch::parse(&bytes).unwrap()), [later].into());
    }

    #[test]
    fn only_the_listed_producer_loses_its_commit() {
        let commit = marker(TransactionResult::Commit).to_batch(&SETTINGS);
        let abort = marker(TransactionResult::Abort).to_batch(&SETTINGS);
        let replaced =
            |bytes, producer| abort_instead_of(&Batch::parse(bytes).unwrap(), ProducerId(producer));

        assert_eq!(replaced(&commit, 1), Some(abort.clone()));
        assert_eq!([replaced(&commit, 2), replaced(&abort, 1)], [None, None]);
    }
}
