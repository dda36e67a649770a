//! The timestamps that the topics of a query accept.
//!
//! A broker refuses a record whose time is too far from its clock, and the query's transaction fails with it. So a task skips an
//! event that is dated in the future, and does that at the source, before it closes all open windows.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_client::admin::{ConfigResource, ConfigResourceType, DescribeConfigsOptions};
use ottla_client::{Admin, ClientError};
use ottla_sql::types::timestamp_text;
use ottla_wire::ErrorCode;

use super::runner::Job;
use super::task::Destination;

const TYPE: &str = "message.timestamp.type";
const BEFORE: &str = "message.timestamp.before.max.ms";
const AFTER: &str = "message.timestamp.after.max.ms";

/// How far a timestamp may be from the clock, in one topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Limit {
    before_ms: i64,
    after_ms: i64,
}

/// The limits of the topics whose records have the times of rows.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TimeLimits(BTreeMap<Destination, Limit>);

impl TimeLimits {
    pub(super) async fn describe(job: &Job, admin: &Admin) -> Result<Self, ClientError> {
        // A materialized view writes its records with the current time.
        if job.view.is_some() {
            return Ok(Self::default());
        }

        let repartitions = (0..job.plan.repartitions.len()).map(Destination::Repartition);
        let destinations = repartitions
            .chain((!job.sink.is_source).then_some(Destination::Sink))
            .chain((!job.plan.models.is_empty()).then_some(Destination::DeadLetters));
        let mut limits = BTreeMap::new();
        for destination in destinations {
            let limit = describe_limit(admin, job.topic_of(destination)).await?;
            limits.extend(limit.map(|limit| (destination, limit)));
        }
        Ok(Self(limits))
    }

    pub(super) fn accepted(&self, destination: Destination, now: i64) -> AcceptedTimes {
        self.0.get(&destination).map_or(AcceptedTimes::ALL, |limit| {
            AcceptedTimes(now.saturating_sub(limit.before_ms)..=now.saturating_add(limit.after_ms))
        })
    }
}

/// `None` if the broker sets the timestamps itself, or does not show the topic's settings.
async fn describe_limit(admin: &Admin, topic: &str) -> Result<Option<Limit>, ClientError> {
    let resource = ConfigResource::new(ConfigResourceType::Topic, topic);
    let keys = Some([TYPE, BEFORE, AFTER].map(Into::into).into());
    let options = DescribeConfigsOptions { keys, ..DescribeConfigsOptions::default() };
    let entries = match admin.describe_configs(&[resource], &options).await.into_values().next().transpose() {
        Err(error) if error.code() == ErrorCode::TopicAuthorizationFailed => return Ok(None),
        described => described?.unwrap_or_default(),
    };

    let value = |key: &str| entries.iter().find(|entry| entry.name == key)?.value.as_deref();
    let limit = |key| value(key).and_then(|value| value.parse().ok()).unwrap_or(i64::MAX);
    Ok((value(TYPE) != Some("LogAppendTime"))
        .then(|| Limit { before_ms: limit(BEFORE), after_ms: limit(AFTER) }))
}

/// The timestamps that a topic accepts at one moment.
#[derive(Debug, Clone)]
pub(super) struct AcceptedTimes(pub(super) RangeInclusive<i64>);

impl AcceptedTimes {
    pub(super) const ALL: Self = Self(i64::MIN..=i64::MAX);

    /// A row with a negative time is written with the timestamp 0.
    pub(super) fn contains(&self, time: i64) -> bool {
        self.0.contains(&time.max(0))
    }

    /// The cause and the remedy for a time that `topic` does not accept.
    pub(super) fn refusal(&self, time: i64, topic: &str) -> String {
        let (direction, key) = if time > *self.0.end() { ("future", AFTER) } else { ("past", BEFORE) };
        let time = timestamp_text(time).map_or_else(|| time.to_string(), |text| format!("{text}Z"));
        format!(
            "its timestamp {time} is too far in the {direction}; correct the producer's clock, or raise {key} of the topic {topic}"
        )
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_sql::state::Memory;

    use super::super::task::{Partition, PlanOutput, QueuedRecord, Task};
    use super::super::tests::planned;
    use super::*;

    const STREAM: &str =
        "CREATE STREAM s (k VARCHAR KEY, due BIGINT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');";
    const TABLE: &str =
        "CREATE TABLE t (k VARCHAR PRIMARY KEY, due BIGINT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');";
    const FUTURE: i64 = 4_000_000_000_000;

    /// Runs a query on records (topic, time, column `due`). Returns the times of its results, and its problems.
    fn run(query: &str, records: &[(&str, i64, i64)]) -> (Vec<i64>, Vec<String>) {
        let (plan, sink) = planned(&[STREAM, TABLE, query]);
        let entries = Arc::new(Memory::new(usize::MAX));
        let mut task = Task::new(Arc::clone(&plan), PlanOutput::Records(sink), Partition::ONLY, entries);
        task.accepted_times = AcceptedTimes(100..=1000);

        for (offset, &(topic, time, due)) in (0..).zip(records) {
            let value = Some(format!(r#"{{"due":{due}}}"#).into());
            let record =
                QueuedRecord { key: Some("a".into()), value, time, offset, ..QueuedRecord::default() };
            task.add(plan.readers(topic)[0], record);
            while task.step(i64::MAX).unwrap().is_some() {}
        }

        let times = task.outputs.iter().map(|output| output.time).collect();
        (times, task.problems.into_iter().map(|problem| problem.message).collect())
    }

    #[test]
    fn future_record_is_skipped_and_closes_no_window() {
        let query = "CREATE TABLE r AS SELECT k, COUNT(*) FROM s WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY k;";
        let (times, problems) = run(query, &[("s", 500, 0), ("s", FUTURE, 0), ("s", 600, 0)]);

        assert_eq!(times, [500, 600]);
        assert_eq!(
            problems,
            [
                "the record of topic s at offset 1 is skipped: its timestamp 2096-10-02T07:06:40.000Z is too far in the future; correct the \
              producer's clock, or raise message.timestamp.after.max.ms of the topic R"
            ]
        );
    }

    #[test]
    fn timestamp_column_of_the_result_decides() {
        let query = "CREATE STREAM r WITH (TIMESTAMP='due') AS SELECT * FROM s;";
        let (times, problems) = run(query, &[("s", FUTURE, 500), ("s", 500, FUTURE), ("s", 500, 99)]);

        assert_eq!(times, [500]);
        assert!(problems[0].contains(AFTER) && problems[1].contains(BEFORE), "{problems:?}");
    }

    #[test]
    fn lookup_table_keeps_its_future_rows() {
        let query = "CREATE STREAM r AS SELECT s.k, t.due FROM s JOIN t ON s.k = t.k;";

        assert_eq!(run(query, &[("t", FUTURE, 1), ("s", 500, 0)]), (vec![500], vec![]));
    }

    #[test]
    fn table_result_keeps_old_events_and_all_rows_of_tables() {
        let count = "CREATE TABLE r AS SELECT k, COUNT(*) FROM s GROUP BY k;";

        assert_eq!(run(count, &[("s", 500, 0), ("s", 1, 0)]), (vec![500, 500], vec![]));
        assert_eq!(run("CREATE TABLE r AS SELECT * FROM t;", &[("t", FUTURE, 1)]), (vec![FUTURE], vec![]));
    }

    #[test]
    fn largest_limits_accept_every_time() {
        let limit = Limit { before_ms: i64::MAX, after_ms: i64::MAX };
        let accepted = TimeLimits([(Destination::Sink, limit)].into()).accepted(Destination::Sink, FUTURE);

        assert!(accepted.contains(i64::MIN) && accepted.contains(i64::MAX));
    }
}
