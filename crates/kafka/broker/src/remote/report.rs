//! The state of tiered storage, for DescribeLogDirs and metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_tiered::report::{Problem, TierReport, TieredPartition};
use ottla_tiered::{CacheCounts, SegmentState, Segments};
use ottla_wire::KafkaString;

use super::{Action, NO_STORE, RemoteTier, TopicCounts};
use crate::partitions::{Partition, Partitions};

/// The most problems in a report. When a store is away, each partition has the same one.
const PROBLEMS_MAX: usize = 100;

/// For so long a report tells that segments have left a full disk early.
const EVICTION_TOLD_MS: i64 = 60_000;

/// The report about the partitions that are wanted; `None` if the broker has no store and needs none. Waits for the locks of their logs.
pub fn report(partitions: &Partitions, is_wanted: impl Fn(&str, i32) -> bool) -> Option<TierReport> {
    if let Some(remote) = partitions.remote() {
        return Some(remote.report(partitions, is_wanted));
    }
    let problem = |partition: &Arc<Partition>| Problem {
        action: Action::Copy.name().into(),
        topic: partition.topic().name.clone(),
        partition: partition.index(),
        since_ms: partition.with_log(|log| log.last_flush().0),
        message: NO_STORE.into(),
    };
    let problems: Vec<_> = partitions.tiered().iter().take(PROBLEMS_MAX).map(problem).collect();
    (!problems.is_empty()).then(|| TierReport { problems, ..TierReport::default() })
}

impl RemoteTier {
    fn report(&self, partitions: &Partitions, is_wanted: impl Fn(&str, i32) -> bool) -> TierReport {
        let mut problems = self.problems();
        problems.extend(partitions.tiered().iter().filter_map(|partition| self.eviction(partition)));
        problems.truncate(PROBLEMS_MAX);
        let led = self.led(partitions).into_iter().map(|(led, _)| led);
        TierReport {
            store: self.settings.store.to_string().into(),
            prefix: self.settings.store.prefix.as_str().into(),
            cache_bytes: self.cache.counts().bytes.cast_signed(),
            problems,
            partitions: led.filter(|led| is_wanted(&led.topic, led.partition)).collect(),
        }
    }

    fn eviction(&self, partition: &Partition) -> Option<Problem> {
        let time = partition.with_log(|log| log.last_eviction())?;
        (self.now() - time < EVICTION_TOLD_MS).then(|| Problem {
            action: "keep".into(),
            topic: partition.topic().name.clone(),
            partition: partition.index(),
            since_ms: time.0,
            message: "the disk is too small for the local retention".into(),
        })
    }

    /// The tiered partitions that this broker leads, with their remote segments. Waits for the locks of their logs.
    pub(crate) fn led(&self, partitions: &Partitions) -> Vec<(TieredPartition, Arc<Segments>)> {
        let describe = |partition: &Partition| {
            let segments = self.metadata.segments(partition.remote_id()).unwrap_or_default();
            let described = partition.with_log(|log| TieredPartition {
                topic: partition.topic().name.clone(),
                partition: partition.index(),
                log_start: log.log_start_offset().0,
                local_start: log.local_start_offset().0,
                copied_end: log.copied_end_offset().map_or(-1, |end| end.0),
                high_watermark: log.high_watermark().0,
                local_bytes: log.size().cast_signed(),
                remote_bytes: segments.bytes(SegmentState::CopyFinished).cast_signed(),
                remote_segments: segments.count(SegmentState::CopyFinished) as i32,
                waiting_bytes: log.waiting_for_copy().bytes.cast_signed(),
                waiting_segments: log.waiting_for_copy().segments.cast_signed(),
            });
            (described, segments)
        };
        partitions
            .tiered()
            .iter()
            .filter(|partition| partition.is_leader())
            .map(|partition| describe(partition))
            .collect()
    }

    pub fn problems(&self) -> Vec<Problem> {
        self.problems.current()
    }

    pub(crate) fn topic_counts(&self) -> BTreeMap<KafkaString, TopicCounts> {
        self.counts.lock().clone()
    }

    /// Requests to the store, by kind and by whether they have succeeded.
    pub(crate) fn request_counts(&self) -> BTreeMap<(&'static str, bool), u64> {
        self.requests.lock().clone()
    }

    pub(crate) fn cache_counts(&self) -> CacheCounts {
        self.cache.counts()
    }
}
