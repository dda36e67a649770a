//! Retention over both tiers, and the deletion of remote segments.
//!
//! | step | who goes on after a crash |
//! | --- | --- |
//! | the log start offset is raised | the next leader applies the same retention |
//! | record "deletion started"; the segment is no longer read | the next leader |
//! | after a delay, the objects are deleted | the same, once more |
//! | record "deletion finished" | |
//!
//! An error here loses records. So a node first makes sure that its metadata are current: a leader that is cut off must not delete by
//! yesterday's `retention.ms`, and a topic may be younger than what the node knows.
//!
//! The log start offset advances only over segments that a leader has deleted, never over a gap in the list of remote segments.

use std::sync::Arc;

use ottla_log::config::Tiering;
use ottla_record::{Offset, Timestamp};

use crate::catalog::Segments;
use crate::lineage::{LogView, note_copies};
use crate::segment::{RemoteSegment, SegmentState};
use crate::tier::{Tier, TierError, TierSettings};

/// The most segments whose deletion begins with one write, after one confirmation.
const STARTED_AT_ONCE: usize = 500;

/// The most segments whose objects one round deletes.
const FINISHED_AT_ONCE: usize = 100;

/// What a round has deleted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Expired {
    /// Segments whose objects are gone now.
    pub segments: u64,
}

/// One round of a leader: applies retention, and deletes what is no longer needed.
///
/// # Errors
///
/// If a step fails. The next round goes on.
pub async fn expire(tier: &impl Tier) -> Result<Expired, TierError> {
    if let Some(postponed) = crate::recovery::postponed_round(tier) {
        return postponed;
    }
    mend_log_start(tier).await?;
    while look(tier, false, tier.now()).await?.has_work {
        tier.confirm_metadata().await?;
        // A copy is abandoned only if it was still unfinished at this time. An erasure relies on that when it deletes the copy before.
        let now = tier.now();
        tier.read_to_end().await?;
        let unneeded = look(tier, true, now).await?.unneeded;
        if unneeded.is_empty() {
            break;
        }
        start_deletions(tier, &unneeded).await?;
    }
    finish_deletions(tier).await
}

/// Deletes the segments of a partition whose topic seems deleted.
///
/// # Errors
///
/// If a step fails. The next round goes on.
pub async fn sweep_deleted_topic(tier: &impl Tier) -> Result<Expired, TierError> {
    let (settings, now) = (tier.settings(), tier.now());
    let is_due = |segment: &&Arc<RemoteSegment>| match segment.state {
        // Its writer deletes its own objects when it learns of the deletion.
        SegmentState::CopyStarted => is_older(segment, settings.abandoned_copy_ms, now),
        // The delay also covers a controller that answers without knowing that it was replaced.
        SegmentState::CopyFinished => is_older(segment, settings.delete_delay_ms, now),
        SegmentState::DeleteStarted | SegmentState::DeleteFinished => false,
    };
    // These records were read before the quorum is asked, so it knows the creation of their topic.
    let due: Vec<_> = tier.segments().iter().filter(is_due).cloned().collect();
    if !due.is_empty() {
        tier.confirm_metadata().await?;
        if tier.topic_exists() {
            return Ok(Expired::default());
        }
    }
    for segments in due.chunks(STARTED_AT_ONCE) {
        start_deletions(tier, segments).await?;
    }
    finish_deletions(tier).await
}

/// Raises the log start offset over segments that a former leader has deleted before its followers or its checkpoint had the new
/// start. Segments that the list merely lacks may still be in the store, so the log keeps their offsets.
async fn mend_log_start(tier: &impl Tier) -> Result<(), TierError> {
    let log = tier.with_leader_log(|log| LogView::of(log)).await?;
    let first_record = || {
        let segments = tier.segments();
        log.lineage(&segments)
            .at_or_after(log.log_start)
            .map_or(log.local_start, |span| span.start.min(log.local_start))
            .min(segments.deleted_end().unwrap_or(log.log_start))
    };
    if first_record() <= log.log_start {
        return Ok(());
    }
    // A copy of the records below that local start was finished before this call.
    tier.read_to_end().await?;
    let (start, epochs) = (first_record(), log.epochs.clone());
    tier.with_leader_log(move |log| {
        if log.leader_epochs().entries() == epochs && log.maybe_increment_log_start_offset(start).unwrap_or(false) {
            tracing::warn!(partition = %log.partition(), %start, "older segments were deleted from the store, so the log starts here");
        }
    })
    .await
}

struct Look {
    has_work: bool,
    unneeded: Vec<Arc<RemoteSegment>>,
}

/// Looks at the log and its segments. With `applies_retention`, the log start offset is raised first.
async fn look(tier: &impl Tier, applies_retention: bool, now: Timestamp) -> Result<Look, TierError> {
    let (segments, settings) = (tier.segments(), tier.settings().clone());
    let known = Arc::clone(&segments);
    let viewed = tier.with_leader_log(move |log| {
        note_copies(log, &known);
        (LogView::of(log), log.uncopied_size())
    });
    let (mut log, uncopied) = viewed.await?;
    let start = retained_start(&log, uncopied, &segments, now);
    if applies_retention && start > log.log_start {
        let config = Arc::clone(&log.config);
        let raised = tier.with_leader_log(move |log| {
            if *log.config() == config {
                log.maybe_increment_log_start_offset(start)?;
                tracing::info!(partition = %log.partition(), log_start_offset = %start, "raised the log start offset because remote segments exceeded the retention limit");
            }
            Ok::<_, ottla_log::log::IncrementError>(LogView::of(log))
        });
        log = raised.await?.map_err(TierError::failed)?;
    }
    let is_unneeded = |segment: &&Arc<RemoteSegment>| is_unneeded(segment, &log, &segments, &settings, now);
    let unneeded: Vec<_> = segments.iter().filter(is_unneeded).take(STARTED_AT_ONCE).cloned().collect();
    Ok(Look { has_work: start > log.log_start || !unneeded.is_empty(), unneeded })
}

/// The offset at which retention lets the log start. Only copied segments are given up.
fn retained_start(log: &LogView, uncopied: u64, segments: &Segments, now: Timestamp) -> Offset {
    let config = &log.config;
    if !matches!(config.tiering, Tiering::On(_)) || !config.cleanup_policy.delete {
        return log.log_start;
    }
    let lineage = log.lineage(segments);
    // A hole on the disk ends them: the segments behind it count as not copied, and its own records may not have expired.
    let next = |end: Offset| lineage.at_or_after(end).filter(|span| span.start <= end.max(log.local_start));
    let spans = std::iter::successors(next(log.log_start), |span| next(span.end));
    // Copies of two leaders may overlap. Such records count once.
    let sized = spans.map(|span| {
        let start = if span.start == log.log_start { span.segment.start_offset } else { span.start };
        let offsets = (span.segment.next_offset() - span.segment.start_offset).max(1);
        (span, (i128::from(span.segment.size) * i128::from(span.end - start) / i128::from(offsets)) as u64)
    });
    let total = |limit| (sized.clone().map(|(_, size)| size).sum::<u64>() + uncopied).saturating_sub(limit);
    let mut excess = config.retention_bytes.map_or(0, total);
    let mut start = log.log_start;
    for (span, size) in sized {
        let is_beyond_size = excess > 0 && excess >= size;
        if span.end > log.high_watermark || !(is_beyond_size || is_expired(span.segment, log, now)) {
            break;
        }
        (start, excess) = (span.end, excess.saturating_sub(size));
    }
    start
}

fn is_expired(segment: &RemoteSegment, log: &LogView, now: Timestamp) -> bool {
    log.config.retention_ms.is_some_and(|retention| now.0.saturating_sub(segment.max_timestamp.0) > retention)
}

fn is_older(segment: &RemoteSegment, age_ms: i64, now: Timestamp) -> bool {
    now.0.saturating_sub(segment.changed.0) >= age_ms
}

fn is_unneeded(
    segment: &RemoteSegment,
    log: &LogView,
    segments: &Segments,
    settings: &TierSettings,
    now: Timestamp,
) -> bool {
    let lineage = log.lineage(segments);
    let is_turned_off = log.config.tiering == Tiering::Off { deletes_remote: true };
    let needed_end = lineage.common_end(segment).filter(|end| *end > log.log_start && !is_turned_off);
    match segment.state {
        _ if log.config.tiering == Tiering::Unknown || segments.has_held() => false,
        // Its writer may finish it just before the deletion begins, and replicas would rely on it. So another copy must have its records.
        SegmentState::CopyStarted => {
            let is_replaced =
                |end| lineage.spans(segment.start_offset.max(log.log_start)).any(|span| span.end >= end);
            is_older(segment, settings.abandoned_copy_ms, now) && needed_end.is_none_or(is_replaced)
        }
        // Segments of another history stay until retention passes them. A leader that has lost its disk must not empty the store.
        SegmentState::CopyFinished => {
            let is_expired = log.config.cleanup_policy.delete && is_expired(segment, log, now);
            is_turned_off || needed_end.is_none() && (segment.start_offset < log.log_start || is_expired)
        }
        SegmentState::DeleteStarted | SegmentState::DeleteFinished => false,
    }
}

async fn start_deletions(tier: &impl Tier, segments: &[Arc<RemoteSegment>]) -> Result<(), TierError> {
    let (broker, now) = (tier.settings().broker, tier.now());
    tier.write(
        segments.iter().map(|segment| segment.update(SegmentState::DeleteStarted, broker, now)).collect(),
    )
    .await
}

async fn finish_deletions(tier: &impl Tier) -> Result<Expired, TierError> {
    let (delay_ms, now) = (tier.settings().delete_delay_ms, tier.now());
    let is_due = |segment: &&Arc<RemoteSegment>| {
        segment.state == SegmentState::DeleteStarted && is_older(segment, delay_ms, now)
    };
    let due: Vec<_> = tier.segments().iter().filter(is_due).take(FINISHED_AT_ONCE).cloned().collect();
    for segment in &due {
        finish_deletion(tier, segment).await?;
    }
    Ok(Expired { segments: due.len() as u64 })
}

/// Deletes the objects of a segment whose deletion has begun.
pub(crate) async fn finish_deletion(tier: &impl Tier, segment: &RemoteSegment) -> Result<(), TierError> {
    delete_objects(tier, segment).await?;
    tier.write(vec![segment.update(SegmentState::DeleteFinished, tier.settings().broker, tier.now())]).await
}

pub(crate) async fn delete_objects(tier: &impl Tier, segment: &RemoteSegment) -> Result<(), TierError> {
    for key in tier.settings().layout.keys(segment) {
        tier.delete(&key).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_log::config::{LogConfig, TierConfig};

    use super::*;
    use crate::catalog::tests::finished;
    use crate::layout::Layout;
    use crate::segment::tests::{epochs, segment};

    fn log(retention_ms: Option<i64>, retention_bytes: Option<u64>) -> LogView {
        let tier = TierConfig {
            local_retention_ms: None,
            local_retention_bytes: None,
            copies: true,
            copy_lag_ms: Some(0),
            copy_lag_bytes: None,
        };
        let config = Arc::new(LogConfig {
            retention_ms,
            retention_bytes,
            tiering: Tiering::On(tier),
            ..LogConfig::default()
        });
        let end = Offset(400);
        LogView {
            log_start: Offset(0),
            local_start: Offset(300),
            high_watermark: end,
            log_end: end,
            epochs: epochs(&[(1, 0)]),
            config,
        }
    }

    fn three() -> Arc<Segments> {
        finished(&[segment(1, &[(1, 0)], 99), segment(2, &[(1, 100)], 199), segment(3, &[(1, 200)], 299)])
    }

    fn unneeded(segment: &RemoteSegment, log: &LogView, now: i64) -> bool {
        let settings = TierSettings {
            broker: 1,
            layout: Layout::plain(String::new()),
            abandoned_copy_ms: 1000,
            delete_delay_ms: 0,
        };
        is_unneeded(segment, log, &three(), &settings, Timestamp(now))
    }

    #[test]
    fn retention_counts_both_tiers() {
        let start = |log: LogView| retained_start(&log, 500, &three(), Timestamp(250)).0;
        assert_eq!(start(log(None, None)), 0);
        assert_eq!(start(log(Some(100), None)), 100);
        assert_eq!(start(log(None, Some(2501))), 0);
        assert_eq!(start(log(None, Some(1500))), 200);
        assert_eq!(start(LogView { high_watermark: Offset(150), ..log(None, Some(0)) }), 100);
    }

    #[test]
    fn copies_behind_a_hole_on_the_disk_do_not_count_twice() {
        let segments = finished(&[segment(2, &[(1, 100)], 199), segment(3, &[(1, 200)], 299)]);
        let log = |local_start| LogView { local_start: Offset(local_start), ..log(None, Some(2500)) };
        assert_eq!(retained_start(&log(50), 3500, &segments, Timestamp(0)), Offset(0));
        assert_eq!(retained_start(&log(100), 1500, &segments, Timestamp(0)), Offset(200));
    }

    #[test]
    fn abandoned_copy_stays_until_another_has_its_records() {
        let log = log(None, None);
        assert!(!unneeded(&segment(7, &[(1, 150)], 299), &log, 999));
        assert!(unneeded(&segment(7, &[(1, 150)], 299), &log, 1000));
        assert!(!unneeded(&segment(7, &[(1, 250)], 349), &log, 1000));
    }

    #[test]
    fn leader_with_an_empty_disk_keeps_the_former_segments() {
        let former = RemoteSegment { state: SegmentState::CopyFinished, ..segment(7, &[(0, 0)], 99) };
        assert!(!unneeded(&former, &log(None, None), 1000));
        assert!(unneeded(&former, &log(Some(100), None), 1000));
        assert!(unneeded(&former, &LogView { log_start: Offset(100), ..log(None, None) }, 1000));
    }
}
