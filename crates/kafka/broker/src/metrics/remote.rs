//! The metrics of tiered storage.

use std::collections::BTreeMap;

use ottla_tiered::SegmentState::{CopyFinished, DeleteStarted};

use super::exposition::{Exposition, Labels};
use super::table::remote as table;
use crate::partitions::Partitions;
use crate::remote::{Action, TopicCounts};

pub(super) fn encode(out: &mut Exposition, partitions: &Partitions) {
    let Some(remote) = partitions.remote() else {
        let stuck = Some(partitions.tiered().len() as f64).filter(|count| *count > 0.0);
        return out.gauges(
            &table::PROBLEMS,
            stuck.map(|count| (vec![("action", Action::Copy.name().to_owned())], count)),
        );
    };
    let of = |topic: &str| -> Labels { vec![("topic", topic.to_owned())] };
    let counts = remote.topic_counts();
    let mut count = |metric, value: fn(&TopicCounts) -> u64| {
        out.counters(metric, counts.iter().map(|(topic, counts)| (of(topic), value(counts))))
    };
    count(&table::COPIED_BYTES, |counts| counts.copied_bytes);
    count(&table::COPIES, |counts| counts.copies);
    count(&table::COPY_ERRORS, |counts| counts.copy_errors);
    count(&table::FETCHED_BYTES, |counts| counts.fetched_bytes);
    count(&table::FETCHES, |counts| counts.fetches);
    count(&table::FETCH_ERRORS, |counts| counts.fetch_errors);
    count(&table::DELETIONS, |counts| counts.deletions);
    count(&table::DELETION_ERRORS, |counts| counts.deletion_errors);
    count(&table::FOLLOWER_STARTS, |counts| counts.follower_starts);
    count(&table::FOLLOWER_START_ERRORS, |counts| counts.follower_start_errors);

    let mut sums = BTreeMap::<_, [f64; 6]>::new();
    for (led, segments) in remote.led(partitions) {
        let values = [
            led.waiting_bytes as f64,
            led.waiting_segments.into(),
            segments.bytes(DeleteStarted) as f64,
            segments.count(DeleteStarted) as f64,
            (segments.bytes(CopyFinished) + segments.bytes(DeleteStarted)) as f64,
            segments.len() as f64,
        ];
        sums.entry(led.topic).or_default().iter_mut().zip(values).for_each(|(sum, value)| *sum += value);
    }
    let gauges = [
        &table::COPY_LAG_BYTES,
        &table::COPY_LAG_SEGMENTS,
        &table::DELETE_LAG_BYTES,
        &table::DELETE_LAG_SEGMENTS,
        &table::SIZE,
        &table::SEGMENTS,
    ];
    for (index, metric) in gauges.into_iter().enumerate() {
        out.gauges(metric, sums.iter().map(|(topic, sums)| (of(topic), sums[index])));
    }

    let cache = remote.cache_counts();
    out.gauges(&table::READS_WAITING, [(Labels::new(), cache.queued as f64)]);
    out.counters(&table::CACHE_HITS, [(Labels::new(), cache.hits)]);
    out.counters(&table::CACHE_MISSES, [(Labels::new(), cache.misses)]);
    out.gauges(&table::CACHE_BYTES, [(Labels::new(), cache.bytes as f64)]);
    let labels = |action: &str, is_ok| {
        vec![("action", action.to_owned()), ("result", if is_ok { "ok" } else { "error" }.to_owned())]
    };
    out.counters(
        &table::REQUESTS,
        remote.request_counts().into_iter().map(|((action, is_ok), count)| (labels(action, is_ok), count)),
    );
    let problems = remote.problems();
    let failing =
        |action: Action| problems.iter().filter(|problem| &*problem.action == action.name()).count() as f64;
    out.gauges(
        &table::PROBLEMS,
        Action::ALL.map(|action| (vec![("action", action.name().to_owned())], failing(action))),
    );
}
