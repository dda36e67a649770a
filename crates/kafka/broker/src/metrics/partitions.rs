//! Metrics of topics, partitions, logs and fetch sessions.

use std::sync::Arc;
use std::time::Duration;

use ottla_record::Timestamp;

use super::exposition::{Exposition, Labels};
use super::table::{cleaner as of_cleaner, logs as of_logs, replicas as of_replicas};
use crate::broker::Broker;
use crate::partitions::{
    CleanerNumbers, FlushTimes, Partition, Partitions, ReplicationMetrics, TopicMetrics,
};

/// Writes the metrics of a node's partitions.
pub(super) fn encode(out: &mut Exposition, broker: &Broker) {
    topics(out, &broker.partitions);
    let partitions = all_partitions(&broker.partitions);
    replicas(out, &broker.partitions, &partitions, broker.now());
    replication(out, broker.partitions.replication_metrics());
    logs(out, &partitions);
    directories(out, &broker.partitions);
    flushes(out, broker.partitions.flush_times(), broker.clock.monotonic());
    cleaner(out, &broker.partitions.cleaner_numbers());
    sessions(out, broker)
}

fn all_partitions(partitions: &Partitions) -> Vec<Arc<Partition>> {
    let topics = partitions.topics();
    let mut all: Vec<_> = topics.iter().flat_map(|topic| topic.partitions().cloned()).collect();
    all.sort_by(|a, b| (&a.topic().name, a.index()).cmp(&(&b.topic().name, b.index())));
    all
}

/// Writes the counters of each topic, and their totals.
fn topics(out: &mut Exposition, partitions: &Partitions) {
    let (topics, gone) = partitions.topics_and_gone();
    let mut states: Vec<_> = topics.iter().map(|topic| &topic.state).collect();
    states.sort_by(|a, b| a.name.cmp(&b.name));
    for (index, (metric, of_gone)) in gone.into_iter().enumerate() {
        let value = |metrics: &TopicMetrics| metrics.counters().nth(index).map_or(0, |(_, value)| value);
        let of_topics =
            states.iter().map(|state| (vec![("topic", state.name.to_string())], value(&state.metrics)));
        let total = of_gone + states.iter().map(|state| value(&state.metrics)).sum::<u64>();
        let of_topics = of_topics.filter(|(_, value)| *value > 0);
        let values = std::iter::once((Labels::new(), total)).chain(of_topics);
        out.counters(metric, values);
    }
}

fn replicas(out: &mut Exposition, partitions: &Partitions, here: &[Arc<Partition>], now: Timestamp) {
    let leading = || here.iter().filter(|partition| partition.is_leader());
    let count_leading =
        |holds: fn(&Partition) -> bool| leading().filter(|partition| holds(partition)).count();
    let offline = partitions.topics().iter().map(|topic| topic.offline_replicas().count()).sum();
    let values = [
        (&of_replicas::LEADERS, leading().count()),
        (&of_replicas::PARTITIONS, here.len()),
        (&of_replicas::OFFLINE_REPLICAS, offline),
        (&of_replicas::UNDER_REPLICATED, count_leading(Partition::is_under_replicated)),
        (&of_replicas::UNDER_MIN_ISR, count_leading(|partition| !partition.has_enough_replicas())),
        (&of_replicas::AT_MIN_ISR, count_leading(Partition::has_just_enough_replicas)),
        (
            &of_replicas::LATE_TRANSACTIONS,
            leading().filter(|partition| partition.with_log(|log| log.has_late_transaction(now))).count(),
        ),
        (
            &of_replicas::PRODUCER_IDS,
            leading().map(|partition| partition.with_log(|log| log.active_producers().count())).sum(),
        ),
    ];
    for (metric, value) in values {
        out.gauges(metric, [(Labels::new(), value as f64)]);
    }
}

/// Writes how often ISRs have changed, and how much brokers have replicated.
fn replication(out: &mut Exposition, metrics: &ReplicationMetrics) {
    let values = [
        (&of_replicas::ISR_EXPANDS, &metrics.expands),
        (&of_replicas::ISR_SHRINKS, &metrics.shrinks),
        (&of_replicas::FAILED_ISR_UPDATES, &metrics.failed_updates),
        (&of_replicas::REPLICATION_BYTES_IN, &metrics.bytes_in),
        (&of_replicas::REPLICATION_BYTES_OUT, &metrics.bytes_out),
    ];
    for (metric, counter) in values {
        out.counters(metric, [(Labels::new(), counter.value())]);
    }
}

fn logs(out: &mut Exposition, here: &[Arc<Partition>]) {
    let sizes: Vec<(Labels, [f64; 4])> = here
        .iter()
        .map(|partition| {
            let values = partition.with_log(|log| {
                [
                    log.segment_count() as f64,
                    log.log_start_offset().0 as f64,
                    log.log_end_offset().0 as f64,
                    log.size() as f64,
                ]
            });
            let topic = partition.topic().name.to_string();
            (vec![("partition", partition.index().to_string()), ("topic", topic)], values)
        })
        .collect();
    let metrics = [&of_logs::SEGMENTS, &of_logs::START_OFFSET, &of_logs::END_OFFSET, &of_logs::SIZE];
    for (index, metric) in metrics.into_iter().enumerate() {
        out.gauges(metric, sizes.iter().map(|(labels, values)| (labels.clone(), values[index])));
    }
}

fn directories(out: &mut Exposition, partitions: &Partitions) {
    let directories = partitions.directories();
    let label = |path: &std::path::Path| vec![("logDirectory", path.display().to_string())];
    let full = directories
        .iter()
        .map(|directory| (label(directory.path()), f64::from(u8::from(directory.is_full()))));
    out.gauges(&of_logs::DIRECTORY_FULL, full);
    let flags: Vec<(Labels, [bool; 2])> = directories
        .iter()
        .map(|directory| (label(directory.path()), [!directory.is_online(), directory.is_cordoned()]))
        .collect();
    let metrics = [
        (&of_logs::OFFLINE_DIRECTORIES, &of_logs::DIRECTORY_OFFLINE),
        (&of_logs::CORDONED_DIRECTORIES, &of_logs::DIRECTORY_CORDONED),
    ];
    for (index, (count, each)) in metrics.into_iter().enumerate() {
        let affected = flags.iter().filter(|(_, flags)| flags[index]).count();
        out.gauges(count, [(Labels::new(), affected as f64)]);
        let flags = flags.iter().map(|(labels, flags)| (labels.clone(), f64::from(u8::from(flags[index]))));
        out.gauges(each, flags);
    }
}

fn flushes(out: &mut Exposition, times: &FlushTimes, now: Duration) {
    if let Some(summary) = times.summary(now) {
        out.summaries(&of_logs::FLUSH_TIME, &[summary]);
    }
}

fn cleaner(out: &mut Exposition, numbers: &CleanerNumbers) {
    for (metric, value) in &numbers.of_node {
        out.gauges(metric, [(Labels::new(), *value as f64)]);
    }
    let metrics = [&of_cleaner::UNCLEANABLE_PARTITIONS, &of_cleaner::UNCLEANABLE_BYTES];
    for (index, metric) in metrics.into_iter().enumerate() {
        let value = |(directory, numbers): &(std::path::PathBuf, [u64; 2])| {
            (vec![("logDirectory", directory.display().to_string())], numbers[index] as f64)
        };
        out.gauges(metric, numbers.uncleanable.iter().map(value));
    }
    out.counters(&of_cleaner::CLEANER_BYTES, [(Labels::new(), numbers.throttled_bytes)]);
}

fn sessions(out: &mut Exposition, broker: &Broker) {
    let sessions = &broker.fetch_sessions;
    let numbers = [
        (&of_replicas::FETCH_SESSIONS, sessions.count()),
        (&of_replicas::FETCH_SESSION_PARTITIONS, sessions.partitions()),
    ];
    for (metric, value) in numbers {
        out.gauges(metric, [(Labels::new(), value as f64)]);
    }
    out.counters(&of_replicas::FETCH_SESSION_EVICTIONS, [(Labels::new(), sessions.evicted())]);
}

#[cfg(test)]
mod tests {
    use crate::metrics::Format;
    use crate::testing::{Rig, TOPIC_ID, batch};

    #[tokio::test]
    async fn totals_include_deleted_topics() {
        let rig = Rig::new();
        rig.create_topic(1);
        rig.append(0, 3);
        rig.partition(0).topic().metrics.produced().bytes_in.add(batch(3).len() as u64);
        let text = || crate::metrics::text(&rig.broker, Format::Text);
        let size = batch(3).len();
        let has =
            |text: &str, line: String| assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        has(&text(), format!("kafka_server_brokertopicmetrics_bytesin_total {size}"));
        has(&text(), format!("kafka_server_brokertopicmetrics_bytesin_total{{topic=\"topic\"}} {size}"));
        has(&text(), "kafka_server_replicamanager_leadercount 1.0".to_owned());
        has(&text(), "kafka_log_log_logendoffset{partition=\"0\",topic=\"topic\"} 3.0".to_owned());
        has(&text(), "kafka_log_logmanager_logdirectoryoffline{logDirectory=\"/data/a\"} 0.0".to_owned());

        rig.partitions().remove_topics(&[TOPIC_ID]);
        let text = text();
        has(&text, format!("kafka_server_brokertopicmetrics_bytesin_total {size}"));
        assert!(!text.contains("topic=\"topic\""), "{text}");
    }
}
