//! Segments that `ottla recover tiers` lists again, from their manifests.
//!
//! | step | what a crash after it leaves |
//! | --- | --- |
//! | the command lists the segments as *held*, newest first | segments that no leader deletes, though they lie below its log start |
//! | each replica lowers its log start to them; an empty leader continues behind them | the same; replicas repeat this step |
//! | all replicas have [reported](HeldReport) that, so the command releases the segments | ordinary segments |
//!
//! Kafka's records have no field for that, so it is in the id of the broker: [`RECOVERED`] once a segment is released, and a lower
//! number before, which also says where in the segment the log must start.

use std::ops::Range;
use std::sync::Arc;

use ottla_log::leader_epoch::EpochEntry;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::remote::RemoteLogRecord;
use ottla_wire::{Message, Struct, Uuid};
use serde_json::Value;

use crate::catalog::Segments;
use crate::delete::Expired;
use crate::layout::{INDEXES, Layout, MANIFEST};
use crate::manifest::{Index, Manifest};
use crate::segment::{PartitionId, RemoteSegment, SegmentState};
use crate::tier::{Tier, TierError};

/// The broker of a segment that was listed again and released.
pub const RECOVERED: i32 = -2;

/// The broker of a segment that is held from its first offset on.
const HELD: i32 = -3;

/// After this time, held segments count as a problem.
const HOLD_MS_MAX: i64 = 300_000;

/// So many overlapping copies are compared at one offset.
const OVERLAPS_MAX: usize = 64;

/// The tag of [`HeldReport`]: "held".
const TAG: u32 = 0x6865_6c64;

impl RemoteSegment {
    /// If it is held: the offset in it at or below which the log must start.
    pub fn held_from(&self) -> Option<Offset> {
        (self.broker <= HELD).then(|| Offset(self.start_offset.0.saturating_add((HELD - self.broker).into())))
    }

    /// The records that list it as held, for a log that must start at `log_start`.
    pub fn hold(&self, log_start: Offset, now: Timestamp) -> [RemoteLogRecord; 2] {
        let skipped = i32::try_from((log_start - self.start_offset).max(0)).unwrap_or(i32::MAX);
        let broker = HELD.saturating_sub(skipped);
        let held = Self { broker, changed: now, state: SegmentState::CopyStarted, ..self.clone() };
        [held.first_record(), held.update(SegmentState::CopyFinished, broker, now)]
    }

    /// The record that makes it an ordinary segment.
    pub fn release(&self, now: Timestamp) -> RemoteLogRecord {
        self.update(SegmentState::CopyFinished, RECOVERED, now)
    }

    /// The segment with the highest rank ends the newest history of a log.
    pub fn rank(&self) -> (Option<LeaderEpoch>, Offset) {
        (self.last_epoch(), self.end_offset)
    }

    /// The epoch of its last record below an offset.
    fn epoch_below(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.iter().rfind(|entry| entry.start_offset < offset).map(|entry| entry.epoch)
    }
}

/// A segment as its manifest describes it.
#[derive(Debug, Clone)]
pub struct Manifested {
    /// The segment.
    pub segment: RemoteSegment,
    epochs: Range<u32>,
}

impl Manifested {
    /// Whether an object with this key is a manifest.
    pub fn is_manifest(key: &str) -> bool {
        key.rsplit_once('.').is_some_and(|(_, suffix)| suffix == MANIFEST)
    }

    /// Reads a manifest.
    ///
    /// # Errors
    ///
    /// If it is damaged, or of a release of Aiven's plugin that did not describe the segment.
    pub fn parse(json: &[u8]) -> Result<Self, String> {
        let manifest = Manifest::parse(json)?;
        let json: Value = serde_json::from_slice(json).map_err(|error| error.to_string())?;
        let segment = described(&json["remoteLogSegmentMetadata"], &manifest);
        Ok(Self {
            segment: segment.ok_or("it does not describe its segment")?,
            epochs: manifest.index(Index::Epochs),
        })
    }

    /// The object and the bytes with the leader epochs of the whole log. They begin where the log did when the segment was copied.
    pub fn place_of_epochs(&self, layout: &Layout) -> (String, Range<u64>) {
        (layout.key(&self.segment, INDEXES), self.epochs.start.into()..self.epochs.end.into())
    }
}

fn described(of: &Value, manifest: &Manifest) -> Option<RemoteSegment> {
    let offset = |value: &Value| value.as_i64().filter(|offset| (0..i64::MAX).contains(offset)).map(Offset);
    let entry = |(epoch, start): (&String, &Value)| {
        let epoch = LeaderEpoch(epoch.parse().ok().filter(|epoch| *epoch >= 0)?);
        Some(EpochEntry { epoch, start_offset: offset(start)? })
    };
    let mut epochs = of["segmentLeaderEpochs"].as_object()?.iter().map(entry).collect::<Option<Vec<_>>>()?;
    epochs.sort_by_key(|entry| entry.epoch);
    let partition = &of["remoteLogSegmentId"]["topicIdPartition"];
    let segment = RemoteSegment {
        topic: partition["topicPartition"]["topic"].as_str()?.into(),
        partition: PartitionId {
            topic: partition["topicId"].as_str()?.parse().ok()?,
            index: partition["topicPartition"]["partition"].as_u64()?.try_into().ok()?,
        },
        id: of["remoteLogSegmentId"]["id"].as_str()?.parse().ok()?,
        start_offset: offset(&of["startOffset"])?,
        end_offset: offset(&of["endOffset"])?,
        max_timestamp: Timestamp(of["maxTimestampMs"].as_i64()?),
        epochs,
        size: manifest.size,
        has_no_aborts: manifest.index(Index::Transactions).is_empty(),
        custom_metadata: None,
        state: SegmentState::CopyFinished,
        broker: RECOVERED,
        changed: Timestamp(of["eventTimestampMs"].as_i64()?),
    };
    let is_sound = segment.start_offset <= segment.end_offset
        && segment.last_epoch().is_some()
        && segment.epochs.is_sorted_by_key(|entry| entry.start_offset);
    is_sound.then_some(segment)
}

/// The segments of one history below `start`, newest first, each with the offsets that it adds. Gaps are passed over.
///
/// `by_end` is sorted by end offset. `epoch` is that of the log at `start`, if it is known. Where histories differ, the later one wins.
pub fn ancestors<'a>(
    by_end: &[&'a RemoteSegment],
    mut start: Offset,
    mut epoch: Option<LeaderEpoch>,
) -> Vec<(&'a RemoteSegment, Range<Offset>)> {
    let mut found = Vec::new();
    loop {
        let fits = |segment: &&&RemoteSegment| {
            segment.start_offset < start
                && segment.epoch_below(start).is_some_and(|own| epoch.is_none_or(|epoch| own <= epoch))
        };
        let (below, reaching) =
            by_end.split_at(by_end.partition_point(|segment| segment.next_offset() < start));
        let overlapping = reaching.iter().skip_while(|segment| !fits(segment)).take(OVERLAPS_MAX);
        let best = overlapping.filter(fits).max_by_key(|segment| segment.epoch_below(start));
        let Some(&segment) = best.or_else(|| below.iter().rfind(fits)) else { return found };
        let first = segment.epochs[0].start_offset.max(segment.start_offset);
        found.push((segment, first..start.min(segment.next_offset())));
        (start, epoch) = (first, Some(segment.epochs[0].epoch));
    }
}

/// The leader epochs of a log that starts at `start`, with those of its finished segments down to `target` before them.
pub fn epochs_down_to(
    segments: &Segments,
    own: &[EpochEntry],
    start: Offset,
    target: Offset,
) -> Vec<EpochEntry> {
    let by_end: Vec<_> = segments.finished_from(target).map(Arc::as_ref).collect();
    let older = ancestors(&by_end, start, own.first().map(|first| first.epoch));
    let older = older.iter().rev().flat_map(|(segment, offsets)| {
        segment.epochs.iter().filter(move |entry| entry.start_offset < offsets.end)
    });
    let mut epochs: Vec<EpochEntry> = Vec::new();
    for entry in older.chain(own) {
        let start_offset = entry.start_offset.max(target.min(start)).max(Offset(0));
        epochs.pop_if(|last| last.start_offset >= start_offset);
        if epochs.last().is_none_or(|last| last.epoch < entry.epoch) {
            epochs.push(EpochEntry { start_offset, ..*entry });
        }
    }
    epochs
}

/// Where held segments want their log to start, and the newest of them.
pub fn held(segments: &Segments) -> Option<(Offset, &Arc<RemoteSegment>)> {
    if !segments.has_held() {
        return None;
    }
    let held = || segments.finished_from(Offset(0)).filter(|segment| segment.held_from().is_some());
    held().filter_map(|segment| segment.held_from()).min().zip(held().max_by_key(|segment| segment.rank()))
}

/// The result of a round of retention that must wait for the command.
pub(crate) fn postponed_round(tier: &impl Tier) -> Option<Result<Expired, TierError>> {
    let since = held(&tier.segments())?.1.changed;
    Some(match tier.now().0.saturating_sub(since.0) < HOLD_MS_MAX {
        true => Ok(Expired::default()),
        false => Err(TierError::failed(
            "retention and erasure are paused because ottla recover tiers has not finished; run it \
             again when all replicas are online",
        )),
    })
}

/// The replicas of one broker that have held segments. It travels beside the [report](crate::report). A broker that sends none would
/// delete such segments.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct HeldReport {
    /// The replicas.
    pub replicas: Vec<HeldReplica>,
}

/// A replica with held segments.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct HeldReplica {
    /// The id of its topic.
    pub topic: Uuid,
    /// The number of its partition.
    pub partition: i32,
    /// Its log start offset.
    pub log_start: i64,
    /// Its log end offset.
    pub log_end: i64,
}

impl HeldReport {
    /// Adds the report to the tagged fields of a message.
    pub fn add_to(&self, fields: &mut UnknownTaggedFields) {
        if let Ok(bytes) = self.to_bytes(0) {
            fields.insert(TAG, bytes);
        }
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::finished;
    use crate::segment::tests::{epochs, segment};

    #[test]
    fn epochs_follow_the_later_history_and_begin_at_the_target() {
        let segments = finished(&[
            segment(1, &[(0, 0), (1, 5)], 9),
            segment(2, &[(1, 10)], 24),
            segment(3, &[(1, 10), (3, 15)], 19),
            segment(4, &[(9, 10)], 19),
        ]);
        let down_to =
            |target| epochs_down_to(&segments, &epochs(&[(3, 20), (4, 30)]), Offset(20), Offset(target));
        assert_eq!(down_to(0), epochs(&[(0, 0), (1, 5), (3, 15), (4, 30)]));
        assert_eq!(down_to(7), epochs(&[(1, 7), (3, 15), (4, 30)]));
        assert_eq!(down_to(20), epochs(&[(3, 20), (4, 30)]));
    }

    #[test]
    fn manifest_gives_its_segment_back() {
        let written = RemoteSegment { has_no_aborts: false, ..segment(1, &[(2, 0), (10, 5)], 9) };
        let json =
            String::from_utf8(Manifest::new(1000, None, [1; 5]).to_json(&written, 100).unwrap()).unwrap();
        let expected = RemoteSegment { state: SegmentState::CopyFinished, broker: RECOVERED, ..written };
        assert_eq!(Manifested::parse(json.as_bytes()).unwrap().segment, expected);
        assert!(
            Manifested::parse(json.replace("\"startOffset\":0", "\"startOffset\":10").as_bytes()).is_err()
        );
    }
}
