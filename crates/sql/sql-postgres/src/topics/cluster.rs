//! Asks the Kafka cluster for its topics and their ends.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::OnceLock;
use std::time::Duration;

use ottla_client::admin::{
    ConfigResource, ConfigResourceType, DescribeConfigsOptions, DescribeTopicsOptions, IsolationLevel,
    OffsetSpec, TopicSelector,
};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_io::Backoff;
use ottla_record::Timestamp;
use ottla_service::{KafkaLogin, ServiceClient};
use ottla_wire::{ErrorCode, Uuid};
use parking_lot::Mutex;

use crate::error::{QueryError, Result, code};
use crate::notices::Notices;

pub(crate) const CLIENT_ID: (&str, &str) = ("client.id", ottla_sql_state::views::QUERY_CLIENT_ID);

/// How long a query waits for the last markers of a transaction. Its coordinator may have to fail over first.
const MARKER_TIMEOUT: Duration = Duration::from_secs(30);
const MARKER_PAUSE: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(200));

/// Kafka's default.
const RETENTION_MS: i64 = 7 * 24 * 3_600_000;

/// Where a session reads, and as which user.
#[derive(Debug, Clone)]
pub struct Source {
    /// The name of the user.
    pub user: String,
    /// The login at Kafka, whose rights count.
    pub login: KafkaLogin,
    /// The schema registry.
    pub registry: Option<ServiceClient>,
    /// The server of streaming SQL.
    pub sql: Option<ServiceClient>,
    /// A login that sees all topics. It only tells whether streaming SQL is in use, since a request would start its server.
    pub own_login: Option<KafkaLogin>,
    /// The fields that are hidden from the user.
    pub masks: ottla_service::Masks,
}

/// The clients of one session. They start on the engine's threads, with the first question.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) source: Source,
    admin: OnceLock<Admin>,
    own_admin: OnceLock<Admin>,
    /// The names that were those of views. A query asks for such a view without listing all topics and streams.
    pub(super) known_views: Mutex<BTreeSet<String>>,
}

/// A topic at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Topic {
    pub(super) name: String,
    pub(super) id: Uuid,
    /// From the log's start to an end that splits no transaction, by partition.
    pub(super) offsets: Offsets,
}

pub(super) type Offsets = BTreeMap<i32, Range<i64>>;

/// What removes records from a topic.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Cleanup {
    pub(super) only_compacts: bool,
    pub(super) compaction_lag_ms: i64,
    /// `None` if there is no limit.
    pub(super) retention_ms: Option<i64>,
}

impl Cluster {
    pub(crate) const fn new(source: Source) -> Self {
        Self {
            source,
            admin: OnceLock::new(),
            own_admin: OnceLock::new(),
            known_views: Mutex::new(BTreeSet::new()),
        }
    }

    pub(super) async fn topic_names(&self) -> Result<BTreeSet<String>> {
        let names = names(admin(&self.admin, &self.source.login)?).await?;
        Ok(names.into_iter().collect())
    }

    /// All topics, also those that the user does not see; `None` if the session cannot know them.
    pub(super) async fn all_topic_names(&self) -> Result<Option<Vec<String>>> {
        let Some(login) = &self.source.own_login else { return Ok(None) };
        names(admin(&self.own_admin, login)?).await.map(Some)
    }

    pub(super) async fn topic(&self, name: &str, notices: &Notices) -> Result<Topic> {
        let (id, count) = self.describe(name).await?;
        let starts = self.list(name, 0..count, OffsetSpec::Earliest).await?;
        let mut ends = self.ends(name, count).await?;
        if count > 1 && !until_stable(&mut ends, || self.list(name, 0..count, OffsetSpec::Latest)).await? {
            notices.add(format!(
        "a transaction has ended in only some partitions of {name}, so the result may include only part of that transaction; see ottla transactions find-hanging, or ottla mirror status"
    ));
        }

        let range = |(partition, end): (i32, i64)| {
            (partition, starts.get(&partition).map_or(0, |start| end.min(*start))..end)
        };
        Ok(Topic { name: name.to_owned(), id, offsets: ends.into_iter().map(range).collect() })
    }

    async fn ends(&self, topic: &str, count: i32) -> Result<BTreeMap<i32, i64>> {
        let partitions: Vec<_> =
            (0..count).map(|number| TopicPartition::new(topic.to_owned(), number)).collect();
        match admin(&self.admin, &self.source.login)?.consistent_ends(&partitions).await {
            Ok(ends) => Ok(ends.into_iter().map(|(partition, end)| (partition.partition, end.0)).collect()),
            // The user may only describe the topic, or the brokers are older than Kafka 2.8.
            Err(error)
                if matches!(
                    error.code(),
                    ErrorCode::TopicAuthorizationFailed | ErrorCode::UnsupportedVersion
                ) =>
            {
                self.list(topic, 0..count, OffsetSpec::Latest).await
            }
            Err(error) => Err(failure(topic, &error)),
        }
    }

    /// Checks that the topic has not been deleted, or replaced by another one with its name.
    pub(super) async fn check_is_same(&self, topic: &Topic) -> Result<()> {
        if self.describe(&topic.name).await?.0 == topic.id {
            return Ok(());
        }
        Err(QueryError::new(
            code::REMOVED,
            format!("the topic {} was replaced while it was being read; retry the query", topic.name),
        ))
    }

    /// Leaves out the first offsets of each partition, whose records are all older than `time_ms`.
    pub(super) async fn seek(&self, topic: &str, offsets: &mut Offsets, time_ms: i64) -> Result<()> {
        let found =
            self.list(topic, offsets.keys().copied(), OffsetSpec::AtTimestamp(Timestamp(time_ms))).await?;
        for (partition, range) in offsets {
            let first = found.get(partition).filter(|offset| **offset >= 0);
            range.start = first.map_or(range.end, |first| range.start.max(*first));
        }
        Ok(())
    }

    /// Assumes the worst if the user may not see the topic's configuration.
    pub(super) async fn cleanup(&self, topic: &str) -> Result<Cleanup> {
        let entries = configuration(admin(&self.admin, &self.source.login)?, topic).await;
        let value = |name: &str| entries.get(name);
        Ok(Cleanup {
            only_compacts: value("cleanup.policy").is_some_and(|policy| policy.trim() == "compact"),
            retention_ms: Some(
                value("retention.ms").and_then(|kept| kept.parse().ok()).unwrap_or(RETENTION_MS),
            )
            .filter(|kept| *kept >= 0),
            compaction_lag_ms: value("min.compaction.lag.ms").and_then(|lag| lag.parse().ok()).unwrap_or(0),
        })
    }

    /// `delete.retention.ms` of a topic, if the node or the user may see it.
    pub(super) async fn tombstone_retention_ms(&self, topic: &str) -> Option<i64> {
        self.settings(topic).await?.get("delete.retention.ms")?.parse().ok()
    }

    /// Likewise `retention.ms`, if it applies.
    pub(crate) async fn retention_ms(&self, topic: &str) -> Option<i64> {
        let settings = self.settings(topic).await?;
        settings.get("cleanup.policy").filter(|policy| policy.contains("delete"))?;
        settings.get("retention.ms")?.parse().ok().filter(|period| *period > 0)
    }

    async fn settings(&self, topic: &str) -> Option<BTreeMap<String, String>> {
        let admin = match &self.source.own_login {
            Some(login) => admin(&self.own_admin, login),
            None => admin(&self.admin, &self.source.login),
        };
        Some(configuration(admin.ok()?, topic).await)
    }

    /// The id of a topic, and the number of its partitions.
    pub(crate) async fn describe(&self, name: &str) -> Result<(Uuid, i32)> {
        let selectors = [TopicSelector::Name(name.to_owned().into())];
        let described = admin(&self.admin, &self.source.login)?
            .describe_topics(&selectors, DescribeTopicsOptions::default())
            .await;
        let missing = || Err(ottla_client::ApiError::new(ErrorCode::UnknownTopicOrPartition).into());
        let topic = described.and_then(|topics| topics.into_values().next().unwrap_or_else(missing));
        topic.map(|topic| (topic.id, topic.partitions.len() as i32)).map_err(|error| failure(name, &error))
    }

    async fn list(
        &self,
        topic: &str,
        partitions: impl Iterator<Item = i32>,
        spec: OffsetSpec,
    ) -> Result<BTreeMap<i32, i64>> {
        let asked =
            partitions.map(|partition| (TopicPartition::new(topic.to_owned(), partition), spec)).collect();
        let found =
            admin(&self.admin, &self.source.login)?.list_offsets(asked, IsolationLevel::ReadCommitted).await;
        let offsets = found.into_iter().map(|(partition, found)| Ok((partition.partition, found?.offset.0)));
        offsets.collect::<Result<_, ClientError>>().map_err(|error| failure(topic, &error))
    }
}

impl Topic {
    pub(super) fn has(&self, place: ottla_sql_state::views::Truncation) -> bool {
        self.offsets.get(&place.partition).is_some_and(|range| range.contains(&place.offset))
    }

    /// The number of its offsets. It has that many records at most.
    pub(super) fn size(&self) -> i64 {
        self.offsets.values().map(|range| range.end - range.start).sum()
    }
}

/// Waits until the stable offsets have reached the ends. Otherwise it lowers the ends to them, and returns `false`.
async fn until_stable<F: Future<Output = Result<BTreeMap<i32, i64>>>>(
    ends: &mut BTreeMap<i32, i64>,
    stable: impl Fn() -> F,
) -> Result<bool> {
    let began = tokio::time::Instant::now();
    let mut attempts = 0;
    loop {
        let stable = stable().await?;
        if ends.values().zip(stable.values()).all(|(end, stable)| end <= stable) {
            return Ok(true);
        }
        if began.elapsed() > MARKER_TIMEOUT {
            ends.values_mut().zip(stable.values()).for_each(|(end, stable)| *end = *stable.min(end));
            return Ok(false);
        }

        attempts += 1;
        tokio::time::sleep(MARKER_PAUSE.after(attempts)).await;
    }
}

fn admin<'a>(place: &'a OnceLock<Admin>, login: &KafkaLogin) -> Result<&'a Admin> {
    let config = login
        .admin_config(&[CLIENT_ID])
        .map_err(|error| QueryError::new(code::CONNECTION, error.to_string()))?;
    Ok(place.get_or_init(|| Admin::new(config)))
}

/// The settings of a topic; none if they cannot be read.
async fn configuration(admin: &Admin, topic: &str) -> BTreeMap<String, String> {
    let resources = [ConfigResource::new(ConfigResourceType::Topic, topic.to_owned())];
    let described = admin.describe_configs(&resources, &DescribeConfigsOptions::default()).await;
    let entries = described.into_values().flatten().flatten();
    entries.filter_map(|entry| Some((entry.name.to_string(), entry.value?.to_string()))).collect()
}

async fn names(admin: &Admin) -> Result<Vec<String>> {
    let topics = admin.list_topics().await;
    let topics = topics
        .map_err(|error| QueryError::new(code::CONNECTION, format!("cannot list the topics: {error}")))?;
    Ok(topics.into_iter().map(|topic| topic.name.to_string()).collect())
}

pub(super) fn failure(topic: &str, error: &ClientError) -> QueryError {
    match error.code() {
        ErrorCode::TopicAuthorizationFailed => QueryError::new(
            code::DENIED,
            format!("permission denied for the topic {topic}: the user lacks the READ permission on it"),
        ),
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => {
            QueryError::new(code::NO_TABLE, format!("the topic {topic} does not exist"))
        }
        _ => QueryError::new(code::CONNECTION, format!("cannot read the topic {topic}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn hanging_transaction_lowers_only_its_partition() {
        for (stable, expected) in [(8, (true, 8)), (3, (false, 3))] {
            let mut ends = BTreeMap::from([(0, 5), (1, 8)]);
            let is_whole =
                until_stable(&mut ends, || async { Ok([(0, 9), (1, stable)].into()) }).await.unwrap();
            assert_eq!(((is_whole, ends[&1]), ends[&0]), (expected, 5));
        }
    }
}
