//! What a task has done since its start, under the names that the usual exporter gives to the metrics of Apache's workers.

use std::time::Duration;

use ottla_connect_data::topics::State;

use crate::ConnectorKind;

/// Averages and maxima cover between one and two of these spans.
const SPAN: Duration = Duration::from_secs(30);

/// What a task has done. All times are since the start of the worker.
#[derive(Debug)]
pub struct TaskMetrics {
    kind: ConnectorKind,
    state: State,
    /// When the task came into its state, and how long it was in others before.
    since: Duration,
    start: Duration,
    running: Duration,
    paused: Duration,
    batch_size: Recent,
    /// Calls of the connector: of a source for records, of a sink with records.
    call_ms: Recent,
    commit_ms: Recent,
    transaction_size: Recent,
    /// Records that came from the source or the topics, and those that reached the other side.
    read: u64,
    written: u64,
    /// Records whose offsets are not committed yet.
    active: u64,
    partitions: usize,
    errors: u64,
    left_out: u64,
    dead_letters: u64,
    retries: u64,
    /// In milliseconds since 1970; 0 if there was none.
    last_error: i64,
    /// How old the last change of a database was when it arrived.
    behind_source_ms: Option<i64>,
}

impl TaskMetrics {
    /// A task that starts now.
    pub fn new(kind: ConnectorKind, now: Duration) -> Self {
        Self {
            kind,
            state: State::Unassigned,
            since: now,
            start: now,
            running: Duration::ZERO,
            paused: Duration::ZERO,
            batch_size: Recent::default(),
            call_ms: Recent::default(),
            commit_ms: Recent::default(),
            transaction_size: Recent::default(),
            read: 0,
            written: 0,
            active: 0,
            partitions: 0,
            errors: 0,
            left_out: 0,
            dead_letters: 0,
            retries: 0,
            last_error: 0,
            behind_source_ms: None,
        }
    }

    /// The task has another state.
    pub fn handle_state(&mut self, state: State, now: Duration) {
        (self.running, self.paused) = self.times(now);
        (self.state, self.since) = (state, now);
    }

    /// A call of the connector brought or took records.
    pub fn handle_batch(&mut self, records: usize, took: Duration, now: Duration) {
        self.read += records as u64;
        self.active += records as u64;
        self.batch_size.add(records as f64, now);
        self.call_ms.add(millis(took), now);
    }

    /// Records have reached the topics, or the other system.
    pub const fn handle_written(&mut self, records: usize) {
        self.written += records as u64;
    }

    /// The offsets of all records before are committed.
    pub fn handle_commit(&mut self, records: usize, took: Duration, now: Duration) {
        self.active = 0;
        self.transaction_size.add(records as f64, now);
        self.commit_ms.add(millis(took), now);
    }

    /// A record could not pass. It is left out, or the task stops. `time` is in milliseconds since 1970.
    pub fn handle_error(&mut self, is_left_out: bool, is_dead_letter: bool, time: i64) {
        self.errors += 1;
        self.left_out += u64::from(is_left_out);
        self.dead_letters += u64::from(is_dead_letter);
        self.last_error = time;
    }

    /// The task starts again after an error.
    pub const fn handle_retry(&mut self, time: i64) {
        self.retries += 1;
        self.last_error = time;
    }

    /// The partitions that a sink reads.
    pub const fn set_partitions(&mut self, count: usize) {
        self.partitions = count;
    }

    /// A change arrived so long after its commit.
    pub const fn set_behind_source(&mut self, millis: i64) {
        self.behind_source_ms = Some(millis);
    }

    /// How old the last change of a database was when it arrived; none before the first.
    pub const fn behind_source(&self) -> Option<i64> {
        self.behind_source_ms
    }

    /// The state in which the task is.
    pub const fn state(&self) -> State {
        self.state
    }

    fn times(&self, now: Duration) -> (Duration, Duration) {
        let here = now.saturating_sub(self.since);
        match self.state {
            State::Running => (self.running + here, self.paused),
            State::Paused => (self.running, self.paused + here),
            _ => (self.running, self.paused),
        }
    }

    /// All values but those with labels of their own.
    pub fn values(&self, now: Duration) -> Vec<(&'static str, f64)> {
        let (running, paused) = self.times(now);
        let all = now.saturating_sub(self.start).as_secs_f64().max(f64::EPSILON);
        let [batch_avg, batch_max] = self.batch_size.at(now);
        let [call_avg, call_max] = self.call_ms.at(now);
        let [commit_avg, commit_max] = self.commit_ms.at(now);
        let mut values = vec![
            ("kafka_connect_connector_task_metrics_running_ratio", running.as_secs_f64() / all),
            ("kafka_connect_connector_task_metrics_pause_ratio", paused.as_secs_f64() / all),
            ("kafka_connect_connector_task_metrics_batch_size_avg", batch_avg),
            ("kafka_connect_connector_task_metrics_batch_size_max", batch_max),
            ("kafka_connect_connector_task_metrics_offset_commit_avg_time_ms", commit_avg),
            ("kafka_connect_connector_task_metrics_offset_commit_max_time_ms", commit_max),
            ("kafka_connect_task_error_metrics_total_record_errors", self.errors as f64),
            ("kafka_connect_task_error_metrics_total_record_failures", (self.errors - self.left_out) as f64),
            ("kafka_connect_task_error_metrics_total_records_skipped", self.left_out as f64),
            ("kafka_connect_task_error_metrics_total_retries", self.retries as f64),
            ("kafka_connect_task_error_metrics_last_error_timestamp", self.last_error as f64),
        ];
        let (read, written, active) = (self.read as f64, self.written as f64, self.active as f64);
        match self.kind {
            ConnectorKind::Source => {
                let [transaction_avg, transaction_max] = self.transaction_size.at(now);
                values.extend([
                    ("kafka_connect_source_task_metrics_source_record_poll_total", read),
                    ("kafka_connect_source_task_metrics_source_record_write_total", written),
                    ("kafka_connect_source_task_metrics_source_record_active_count", active),
                    ("kafka_connect_source_task_metrics_poll_batch_avg_time_ms", call_avg),
                    ("kafka_connect_source_task_metrics_poll_batch_max_time_ms", call_max),
                    ("kafka_connect_source_task_metrics_transaction_size_avg", transaction_avg),
                    ("kafka_connect_source_task_metrics_transaction_size_max", transaction_max),
                ]);
            }
            ConnectorKind::Sink => values.extend([
                ("kafka_connect_sink_task_metrics_sink_record_read_total", read),
                ("kafka_connect_sink_task_metrics_sink_record_send_total", written),
                ("kafka_connect_sink_task_metrics_sink_record_active_count", active),
                ("kafka_connect_sink_task_metrics_put_batch_avg_time_ms", call_avg),
                ("kafka_connect_sink_task_metrics_put_batch_max_time_ms", call_max),
                ("kafka_connect_sink_task_metrics_partition_count", self.partitions as f64),
                (
                    "kafka_connect_task_error_metrics_deadletterqueue_produce_requests",
                    self.dead_letters as f64,
                ),
            ]),
        }
        values
    }
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Values of the last minute.
#[derive(Debug, Default)]
struct Recent {
    /// The current span and the one before.
    spans: [Span; 2],
    /// The number of the current span.
    number: u64,
}

#[derive(Debug, Default, Clone, Copy)]
struct Span {
    sum: f64,
    count: f64,
    max: f64,
}

impl Recent {
    fn add(&mut self, value: f64, now: Duration) {
        self.spans = self.spans_at(now);
        self.number = number(now);
        let span = &mut self.spans[0];
        (span.sum, span.count, span.max) = (span.sum + value, span.count + 1.0, span.max.max(value));
    }

    fn spans_at(&self, now: Duration) -> [Span; 2] {
        match number(now) - self.number {
            0 => self.spans,
            1 => [Span::default(), self.spans[0]],
            _ => Default::default(),
        }
    }

    /// Average and maximum; zeros without values.
    fn at(&self, now: Duration) -> [f64; 2] {
        let [one, other] = self.spans_at(now);
        [(one.sum + other.sum) / (one.count + other.count).max(1.0), one.max.max(other.max)]
    }
}

const fn number(now: Duration) -> u64 {
    now.as_secs() / SPAN.as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn value(metrics: &TaskMetrics, now: u64, name: &str) -> f64 {
        let values = metrics.values(at(now));
        values.iter().find(|(found, _)| found.ends_with(name)).unwrap().1
    }

    #[test]
    fn records_of_a_source_are_active_until_their_commit() {
        let mut metrics = TaskMetrics::new(ConnectorKind::Source, at(0));
        metrics.handle_batch(3, Duration::from_millis(20), at(1));
        metrics.handle_written(2);
        metrics.handle_error(true, false, 7);
        let seen = ["poll_total", "write_total", "active_count", "records_skipped", "record_failures"];
        assert_eq!(seen.map(|name| value(&metrics, 1, name)), [3.0, 2.0, 3.0, 1.0, 0.0]);
        metrics.handle_commit(2, Duration::from_millis(5), at(2));
        assert_eq!(value(&metrics, 2, "active_count"), 0.0);
        assert_eq!(value(&metrics, 2, "offset_commit_max_time_ms"), 5.0);
    }

    #[test]
    fn averages_forget_what_is_old() {
        let mut metrics = TaskMetrics::new(ConnectorKind::Sink, at(0));
        metrics.handle_batch(10, Duration::ZERO, at(1));
        metrics.handle_batch(20, Duration::ZERO, at(31));
        let seen = |now| ["batch_size_avg", "batch_size_max"].map(|name| value(&metrics, now, name));
        assert_eq!((seen(31), seen(60), seen(90)), ([15.0, 20.0], [20.0, 20.0], [0.0, 0.0]));
    }

    #[test]
    fn ratios_are_shares_of_the_whole_time() {
        let mut metrics = TaskMetrics::new(ConnectorKind::Sink, at(10));
        metrics.handle_state(State::Running, at(12));
        metrics.handle_state(State::Paused, at(18));
        assert_eq!(["running_ratio", "pause_ratio"].map(|name| value(&metrics, 20, name)), [0.6, 0.2]);
    }
}
