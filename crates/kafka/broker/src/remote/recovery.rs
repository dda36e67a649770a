//! A broker's part in `ottla recover tiers`; `ottla_tiered::recovery` has the steps.

use ottla_log::log::RemoteStart;
use ottla_record::LeaderEpoch;
use ottla_tiered::recovery::{HeldReplica, HeldReport, epochs_down_to, held};
use ottla_tiered::{LogView, Segments};

use super::{RemoteFailure, RemoteTier};
use crate::partitions::{Partition, Partitions};

/// Lets a log reach its held segments. Waits for the disk, but not for the store: a later call goes on.
pub(super) fn adopt_held(remote: &RemoteTier, partition: &Partition, segments: &Segments) {
    let Some((target, _)) = held(segments) else { return };
    if let Some(epoch) = partition.leader_epoch()
        && partition.with_log(|log| log.size() == 0)
        && let Ok(Some(start)) = start_ahead(remote, partition, segments, epoch)
    {
        partition.continue_behind(epoch, &start, remote.now());
    }
    if target < partition.log_start_offset() {
        partition.lower_log_start(|log| {
            epochs_down_to(segments, log.leader_epochs().entries(), log.log_start_offset(), target)
        });
    }
}

/// Where the leader of this epoch goes on, if the segments reach further than its log.
pub(super) fn start_ahead(
    remote: &RemoteTier,
    partition: &Partition,
    segments: &Segments,
    epoch: LeaderEpoch,
) -> Result<Option<RemoteStart>, RemoteFailure> {
    let log = partition.with_log(|log| LogView::of(log));
    // Segments are held newest first, so their start may still fall, unless it lies within one. Until then it must hide no record.
    let is_final = || segments.iter().any(|segment| segment.held_from() > Some(segment.start_offset));
    let log_start = held(segments)
        .filter(|_| log.log_start == log.log_end || is_final())
        .map_or(log.log_start, |(target, _)| target);
    let ahead = log.segment_ahead(segments).filter(|segment| segment.last_epoch() <= Some(epoch));
    ahead.map(|segment| remote.start_behind(partition, segment, log_start)).transpose()
}

/// A segment that was copied while its log started too high lacks the older epochs. A replica that starts behind it would start too
/// high as well, and delete the older segments once it leads.
pub(super) fn with_older_epochs(mut start: RemoteStart, segments: &Segments) -> RemoteStart {
    if let Some(first) = start.epochs.first().filter(|first| first.start_offset > start.log_start_offset) {
        start.epochs = epochs_down_to(segments, &start.epochs, first.start_offset, start.log_start_offset);
    }
    start
}

/// The replicas that have held segments; `None` if the broker has no store. Waits for the locks of their logs.
pub fn held_report(partitions: &Partitions) -> Option<HeldReport> {
    let (remote, mut report) = (partitions.remote()?, HeldReport::default());
    for partition in partitions.tiered() {
        if remote.segments(&partition).is_some_and(|segments| segments.has_held()) {
            let (id, offsets) = (partition.remote_id(), partition.settled_offsets());
            let (log_start, log_end) = (offsets.start.0, offsets.end.0);
            report.replicas.push(HeldReplica { topic: id.topic, partition: id.index, log_start, log_end });
        }
    }
    Some(report)
}
