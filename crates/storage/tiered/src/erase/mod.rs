//! Erasure of records in remote segments. No object ever changes: a leader copies the segment anew, and deletes the old copy.
//!
//! | step | what a crash after it leaves |
//! | --- | --- |
//! | the batches are read, and filtered into a file without a name | nothing |
//! | they are [copied](crate::copy) like a local segment | an abandoned copy, or two that count; the next leader replaces both |
//! | record "deletion started" for the old copies | a segment that [`expire`](crate::expire) deletes |
//!
//! The [id of a copy](stamp) says which records it lacks. So each broker sees in its catalogue what is left to do.

mod filter;
pub(crate) mod stamp;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_forget::Offsets;
use ottla_forget::messages::Progress;
use ottla_log::config::Tiering;

use self::filter::Filter;
pub(crate) use self::filter::{Filtered, filter_local};
use self::stamp::{may_hold, stamped, touches};
use crate::cache::Cache;
use crate::catalog::Segments;
use crate::copy::{Begun, Source};
use crate::lineage::LogView;
use crate::segment::{PartitionId, RemoteSegment, SegmentState};
use crate::tier::{Tier, TierError};

/// The finished copies that may hold erased records.
pub fn copies_to_erase<'a>(
    segments: &'a Segments,
    erased: &'a Offsets,
) -> impl Iterator<Item = &'a Arc<RemoteSegment>> {
    segments.iter().filter(|segment| {
        !segments.has_held() && segment.state == SegmentState::CopyFinished && may_hold(segment, erased)
    })
}

/// One round of a leader: replaces the finished copies that may hold erased records, whichever history they belong to.
///
/// # Errors
///
/// If a step fails. The next round goes on. [`TierError::Missing`] is for a damaged copy, and comes after all others are replaced.
pub async fn erase(tier: &impl Tier) -> Result<(), TierError> {
    let due: Vec<_> = copies_to_erase(&tier.segments(), &tier.erased()).map(|segment| segment.id).collect();
    let mut damaged = Ok(());
    for id in due {
        let log = tier.with_leader_log(|log| LogView::of(log)).await?;
        if log.config.tiering.copying().is_none() {
            break;
        }
        tier.read_to_end().await?;
        let segments = tier.segments();
        // Retention deletes what lies below the start.
        let is_needed = |segment: &&Arc<RemoteSegment>| {
            segment.state == SegmentState::CopyFinished && segment.end_offset >= log.log_start
        };
        let Some(segment) = segments.get(id).filter(is_needed) else { continue };
        // Apache Kafka would take a new copy that lies within another one for the only one of its offsets.
        let outer = segments.finished_from(segment.end_offset).filter(|outer| contains(outer, segment));
        let original = outer.max_by_key(|outer| outer.end_offset - outer.start_offset).unwrap_or(segment);
        match replace(tier, &segments, original).await {
            Err(TierError::Missing(_)) if !is_finished(tier, original) => {}
            Err(error @ TierError::Missing(_)) => damaged = damaged.and(Err(error)),
            replaced => replaced?,
        }
    }
    damaged
}

/// Whether one segment has all records of another.
pub fn contains(outer: &RemoteSegment, inner: &RemoteSegment) -> bool {
    let epoch = outer.epochs.iter().rfind(|entry| entry.start_offset <= inner.end_offset);
    outer.start_offset <= inner.start_offset
        && inner.end_offset <= outer.end_offset
        && epoch.map(|entry| entry.epoch) == inner.last_epoch()
}

pub(crate) fn is_finished(tier: &impl Tier, segment: &RemoteSegment) -> bool {
    tier.segments().get(segment.id).is_some_and(|known| known.state == SegmentState::CopyFinished)
}

/// Copies `original` anew, and begins to delete the copies that it contains. Those of `segments` were finished before the new copy
/// begins, so two leaders never delete each other's.
async fn replace(
    tier: &impl Tier,
    segments: &Segments,
    original: &Arc<RemoteSegment>,
) -> Result<(), TierError> {
    let (mut next, mut replaced) = (Some(original), BTreeMap::new());
    while let Some(original) = next {
        match copy_anew(tier, original).await {
            Ok(true) => {}
            // The next round begins again.
            Ok(false) => return Ok(()),
            // A damaged copy that only overlaps must not keep the records in the others.
            Err(TierError::Missing(_)) if !replaced.is_empty() => break,
            Err(error) => return Err(error),
        }
        let inner = segments.finished_from(original.start_offset).filter(|inner| contains(original, inner));
        replaced.extend(inner.map(|inner| (inner.id, inner)));
        next = hidden_by(segments, original);
    }
    let (broker, now) = (tier.settings().broker, tier.now());
    tier.write(replaced.values().map(|old| old.update(SegmentState::DeleteStarted, broker, now)).collect())
        .await
}

/// The later copy that Apache Kafka would lose by a new copy of `original`: it keeps only the latest one for each start of an epoch.
fn hidden_by<'a>(segments: &'a Segments, original: &RemoteSegment) -> Option<&'a Arc<RemoteSegment>> {
    let shares_start =
        |later: &RemoteSegment| later.epochs.iter().any(|entry| original.epochs.contains(entry));
    segments
        .finished_from(original.next_offset())
        .filter(|later| shares_start(later))
        .max_by_key(|later| later.end_offset)
}

/// Returns false if the new copy was discarded, as when another order has overtaken it.
async fn copy_anew(tier: &impl Tier, original: &Arc<RemoteSegment>) -> Result<bool, TierError> {
    let (erased, settings) = (tier.erased(), tier.settings());
    let filtered = filter_remote(tier, original, &erased).await?;
    let segment = RemoteSegment {
        id: stamped(tier.new_id(), original, &erased),
        size: filtered.log.len,
        custom_metadata: None,
        state: SegmentState::CopyStarted,
        broker: settings.broker,
        changed: tier.now(),
        ..RemoteSegment::clone(original)
    };
    let began = segment.changed;
    let mut begun = Begun::new(Source::Filtered(filtered), segment, Some(Arc::clone(original)));
    let copied = begun.copy(tier).await;
    if copied != Ok(true) {
        let discarded = begun.discard(tier).await;
        return copied.and(discarded).map(|()| false);
    }
    // A leader may have taken a slow copy for abandoned, because the old one has its records. Its deletion may still be under way.
    let limit_ms = settings.abandoned_copy_ms / 2;
    if tier.now() - began >= limit_ms {
        return Err(TierError::Failed(format!(
            "uploading the new copy of offsets {} to {}, without the erased records, took more than \
             {limit_ms} ms; raise ottla.remote.abandoned.copy.ms",
            original.start_offset, original.end_offset
        )));
    }
    Ok(true)
}

async fn filter_remote(
    tier: &impl Tier,
    segment: &Arc<RemoteSegment>,
    erased: &Arc<Offsets>,
) -> Result<Filtered, TierError> {
    let mut filter = Filter::begin(tier, segment, erased).await?;
    let mut whole = tier.cache().fetch_whole(tier, segment).await?;
    while let Some(piece) = whole.next_piece(tier).await? {
        filter = tier
            .blocking(move || piece.iter().try_for_each(|bytes| filter.push(bytes)).map(|()| filter))
            .await?;
    }
    filter.finish(whole.indexes)
}

/// What one broker knows of the remote tier of a partition.
#[derive(Debug, Clone, Copy)]
pub struct ErasureView<'a> {
    /// The partition.
    pub partition: PartitionId,
    /// Its remote segments.
    pub segments: &'a Segments,
    /// The records of all its orders.
    pub erased: &'a Offsets,
    /// The configuration of its topic.
    pub tiering: Tiering,
    /// The broker's cache.
    pub cache: &'a Cache,
}

impl ErasureView<'_> {
    /// Whether the store and the cache are free of the records of one order.
    ///
    /// If that is so on all replicas, it stays so: a writer looks at the orders once more when its catalogue has its first record.
    pub fn progress(&self, order: &Offsets) -> Progress {
        let holds = |segment: &RemoteSegment| touches(segment, order) && may_hold(segment, self.erased);
        let holders: Vec<_> = self.segments.iter().filter(|segment| holds(segment)).collect();
        let first_in = |state| holders.iter().find(|segment| segment.state == state);
        if first_in(SegmentState::CopyFinished).is_some() {
            return match self.tiering {
                Tiering::On(tier) if !tier.copies => Progress::failed(
                    "remote segments contain the records, but remote storage is read-only; set \
                     remote.log.copy.disable=false on the topic",
                ),
                Tiering::Off { deletes_remote: false } => Progress::failed(
                    "remote segments contain the records, but tiered storage is disabled; set \
                     remote.log.delete.on.disable=true on the topic",
                ),
                Tiering::Off { deletes_remote: true } => {
                    Progress::waiting("the remote segments are being deleted")
                }
                Tiering::On(_) | Tiering::Unknown => {
                    Progress::waiting("the leader is rewriting the remote segments")
                }
            };
        }
        if let Some(segment) = first_in(SegmentState::CopyStarted) {
            return Progress::waiting(format_args!(
                "an unfinished upload by broker {} may contain the records; unless that broker \
                 deletes it, it is deleted after ottla.remote.abandoned.copy.ms, once another upload \
                 covers its offsets",
                segment.broker
            ));
        }
        if !holders.is_empty() {
            return Progress::waiting(
                "the old remote segments are deleted after ottla.remote.delete.delay.ms",
            );
        }
        if self.cache.segments().iter().any(|segment| segment.partition == self.partition && holds(segment)) {
            return Progress::waiting("the local cache still contains parts of the old remote segments");
        }
        Progress::done()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::finished;
    use crate::segment::tests::segment;

    #[test]
    fn overlapping_copy_with_the_same_start_of_an_epoch_is_hidden() {
        let copies = [
            segment(1, &[(0, 0), (1, 100)], 150),
            segment(2, &[(0, 80), (1, 100)], 300),
            segment(3, &[(1, 250)], 400),
        ];
        let segments = finished(&copies);
        let hidden = copies.each_ref().map(|copy| hidden_by(&segments, copy).map(|later| later.id));
        assert_eq!(hidden, [Some(copies[1].id), None, None]);
    }
}
