//! The consumer's configuration.

use std::time::Duration;

use ottla_wire::KafkaString;

use super::assignor::{PartitionAssignor, RebalanceProtocol, assignor_named};
use super::offset_reset::{self, OffsetReset};
use crate::config::{ClassRole, ClientConfig, ConfigError, Key, Values};

/// Keys that only the consumer has, and common keys with another default.
pub(crate) const KEYS: &[Key] = &[
    Key::boolean("allow.auto.create.topics", "true"),
    Key::int("auto.commit.interval.ms", "5000").at_least(0),
    Key::text("auto.offset.reset", Some("latest")),
    Key::boolean("check.crcs", "true"),
    Key::text("client.rack", Some("")),
    Key::int("default.api.timeout.ms", "60000").at_least(0),
    Key::boolean("enable.auto.commit", "true"),
    Key::boolean("exclude.internal.topics", "true"),
    Key::int("fetch.max.bytes", "52428800").at_least(0),
    Key::int("fetch.max.wait.ms", "500").at_least(0),
    Key::int("fetch.min.bytes", "1").at_least(0),
    Key::text("group.id", None),
    Key::text("group.instance.id", None),
    Key::one_of_ignoring_case("group.protocol", "classic", &["classic", "consumer"]),
    Key::text("group.remote.assignor", None),
    Key::int("heartbeat.interval.ms", "3000"),
    Key::one_of("isolation.level", "read_uncommitted", &["read_committed", "read_uncommitted"]),
    Key::int("max.partition.fetch.bytes", "1048576").at_least(0),
    Key::int("max.poll.interval.ms", "300000").at_least(1),
    Key::int("max.poll.records", "500").at_least(1),
    Key::list("partition.assignment.strategy", "range,cooperative-sticky"),
    Key::int("session.timeout.ms", "45000"),
    Key::classes("interceptor.classes", ClassRole::OnRecords),
    Key::classes("key.deserializer", ClassRole::OnRecords),
    Key::ignored("share.acknowledgement.mode"),
    Key::ignored("share.acquire.mode"),
    Key::classes("value.deserializer", ClassRole::OnRecords),
];

/// The keys that are not allowed with the other protocol, as in Kafka's consumers.
const CLASSIC_ONLY: [&str; 3] =
    ["partition.assignment.strategy", "heartbeat.interval.ms", "session.timeout.ms"];
const CONSUMER_ONLY: [&str; 1] = ["group.remote.assignor"];

/// The group protocol: whether the client or the broker assigns partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupProtocol {
    /// The leader, a member of the group. All members wait during a rebalance.
    #[default]
    Classic,
    /// The coordinator. Members continue to consume meanwhile (KIP-848).
    Consumer,
}

/// The configuration of a consumer.
#[derive(Debug)]
pub struct ConsumerConfig {
    /// The part that all clients share.
    pub client: ClientConfig,
    /// The group id; `None` for a consumer without a group, which cannot commit.
    pub group_id: Option<KafkaString>,
    /// The instance id of a static member (KIP-345).
    pub group_instance_id: Option<KafkaString>,
    /// The group protocol.
    pub group_protocol: GroupProtocol,
    /// The server-side assignor that this member prefers; `None` for the coordinator's default.
    pub group_remote_assignor: Option<KafkaString>,
    /// In a classic group, how long the coordinator waits for a heartbeat.
    pub session_timeout: Duration,
    /// The interval between heartbeats in a classic group.
    pub heartbeat_interval: Duration,
    /// The longest time between two polls, which also limits how long a rebalance may take.
    pub max_poll_interval: Duration,
    /// The most records that a poll returns.
    pub max_poll_records: usize,
    /// The assignors for a classic group, the preferred one first.
    pub assignors: Vec<Box<dyn PartitionAssignor>>,
    /// Where to start without a committed offset.
    pub offset_reset: OffsetReset,
    /// The interval between automatic commits; `None` disables them.
    pub auto_commit_interval: Option<Duration>,
    /// The configuration of fetches.
    pub fetch: FetchConfig,
    /// Whether a subscription by pattern excludes internal topics.
    pub exclude_internal_topics: bool,
    /// Whether metadata requests may create missing topics, if the brokers allow that.
    pub allow_auto_create_topics: bool,
}

/// The configuration of fetches.
#[derive(Clone, Debug)]
pub struct FetchConfig {
    /// How many bytes a broker waits for before it responds.
    pub min_bytes: i32,
    /// The most bytes of a response, unless its first batch is larger.
    pub max_bytes: i32,
    /// How long a broker waits before it responds.
    pub max_wait: Duration,
    /// The most bytes of a partition in a response, unless its first batch is larger.
    pub max_partition_bytes: i32,
    /// Whether records of open and aborted transactions are hidden.
    pub read_committed: bool,
    /// Whether the checksums of batches are verified.
    pub check_crcs: bool,
    /// The consumer's rack, to fetch from a nearby replica (KIP-392); empty for none.
    pub rack: KafkaString,
}

impl ConsumerConfig {
    /// Reads the configuration from Kafka's configuration keys.
    ///
    /// # Errors
    ///
    /// A value is not valid for its key, or two keys contradict each other. Unknown keys only cause a warning.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        entries: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self, ConfigError> {
        let values = ClientConfig::read(KEYS, entries)?;
        let filled = |name| values.text(name).filter(|text| !text.is_empty()).map(KafkaString::from);
        let group_protocol = group_protocol(&values)?;
        if values.text("group.instance.id").is_some_and(str::is_empty) {
            return Err(values.wrong("group.instance.id", "expected a name that is not empty"));
        }
        let group_id = filled("group.id");
        let group_instance_id = filled("group.instance.id");
        // As in Kafka, a static member's instance id is part of the default client id.
        let default_id = match (&group_id, &group_instance_id) {
            (Some(group), Some(instance)) => format!("consumer-{group}-{instance}"),
            (Some(group), None) => format!("consumer-{group}"),
            (None, _) => "consumer-null".to_owned(),
        };
        let offset_reset = OffsetReset::parse(values.text("auto.offset.reset").unwrap_or_default())
            .ok_or_else(|| values.wrong("auto.offset.reset", offset_reset::EXPECTED))?;
        Ok(Self {
            client: ClientConfig::from_values(&values, &default_id)?,
            auto_commit_interval: auto_commit_interval(&values, group_id.is_some())?,
            assignors: assignors(&values)?,
            fetch: FetchConfig::new(&values),
            group_id,
            group_instance_id,
            group_protocol,
            group_remote_assignor: filled("group.remote.assignor"),
            session_timeout: values.duration("session.timeout.ms"),
            heartbeat_interval: heartbeat_interval(&values)?,
            max_poll_interval: values.duration("max.poll.interval.ms"),
            max_poll_records: values.size("max.poll.records").max(1),
            offset_reset,
            exclude_internal_topics: values.boolean("exclude.internal.topics"),
            allow_auto_create_topics: values.boolean("allow.auto.create.topics"),
        })
    }

    /// The rebalance protocol: the best one that all assignors support.
    ///
    /// # Errors
    ///
    /// They have none in common.
    pub(super) fn rebalance_protocol(&self) -> Option<RebalanceProtocol> {
        let mut common = vec![RebalanceProtocol::Eager, RebalanceProtocol::Cooperative];
        for assignor in &self.assignors {
            common.retain(|protocol| assignor.supported_protocols().contains(protocol));
        }
        common.into_iter().max()
    }
}

impl FetchConfig {
    fn new(values: &Values) -> Self {
        let int = |name| i32::try_from(values.number(name)).unwrap_or(i32::MAX);
        Self {
            min_bytes: int("fetch.min.bytes"),
            max_bytes: int("fetch.max.bytes"),
            max_wait: values.duration("fetch.max.wait.ms"),
            max_partition_bytes: int("max.partition.fetch.bytes"),
            read_committed: values
                .text("isolation.level")
                .is_some_and(|level| level.trim() == "read_committed"),
            check_crcs: values.boolean("check.crcs"),
            rack: values.text("client.rack").unwrap_or_default().into(),
        }
    }
}

fn group_protocol(values: &Values) -> Result<GroupProtocol, ConfigError> {
    let name = values.text("group.protocol").unwrap_or_default();
    let (protocol, refused) = match name.eq_ignore_ascii_case("consumer") {
        true => (GroupProtocol::Consumer, &CLASSIC_ONLY[..]),
        false => (GroupProtocol::Classic, &CONSUMER_ONLY[..]),
    };
    let is_filled =
        |key: &&&str| values.is_written(key) && values.text(key).is_some_and(|text| !text.is_empty());
    match refused.iter().find(is_filled) {
        Some(key) => {
            let expected = format!("{key} cannot be set when group.protocol={}", name.to_ascii_lowercase());
            Err(values.wrong(key, expected))
        }
        None => Ok(protocol),
    }
}

/// Without a group, automatic commits are disabled; enabling them is an error.
fn auto_commit_interval(values: &Values, has_group: bool) -> Result<Option<Duration>, ConfigError> {
    let enabled = values.boolean("enable.auto.commit");
    if enabled && !has_group && values.is_written("enable.auto.commit") {
        return Err(values.wrong("enable.auto.commit", "only a consumer with a group.id can commit"));
    }
    Ok((enabled && has_group).then(|| values.duration("auto.commit.interval.ms")))
}

fn heartbeat_interval(values: &Values) -> Result<Duration, ConfigError> {
    let (interval, session) =
        (values.duration("heartbeat.interval.ms"), values.duration("session.timeout.ms"));
    if interval >= session {
        let expected = format!("expected less than session.timeout.ms, which is {}", session.as_millis());
        return Err(values.wrong("heartbeat.interval.ms", expected));
    }
    Ok(interval)
}

fn assignors(values: &Values) -> Result<Vec<Box<dyn PartitionAssignor>>, ConfigError> {
    const KEY: &str = "partition.assignment.strategy";
    let mut assignors: Vec<Box<dyn PartitionAssignor>> = Vec::new();
    for name in values.list(KEY) {
        let Some(assignor) = assignor_named(name) else {
            let expected = format!(
                "{name} is not an assignor, expected range, roundrobin, sticky or cooperative-sticky"
            );
            return Err(values.wrong(KEY, expected));
        };
        if assignors.iter().any(|known| known.name() == assignor.name()) {
            return Err(values.wrong(KEY, format!("{name} is listed twice")));
        }
        assignors.push(assignor);
    }
    Ok(assignors)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(entries: &[(&str, &str)]) -> Result<ConsumerConfig, String> {
        let all = [("bootstrap.servers", "a:1")].iter().chain(entries).copied();
        ConsumerConfig::new(all).map_err(|error| error.to_string())
    }

    #[test]
    fn defaults_match_kafka() {
        let config = config(&[("group.id", "g")]).unwrap();
        assert_eq!(config.auto_commit_interval, Some(Duration::from_secs(5)));
        assert_eq!(config.rebalance_protocol(), Some(RebalanceProtocol::Eager));
        assert_eq!((config.max_poll_records, config.fetch.max_bytes), (500, 52_428_800));
        assert_eq!(config.offset_reset, OffsetReset::Latest);
        assert!(config.client.client_id.starts_with("consumer-g-"));
    }

    #[test]
    fn values_are_trimmed() {
        assert_eq!(config(&[("group.id", "billing ")]).unwrap().group_id.as_deref(), Some("billing"));
    }

    #[test]
    fn harmless_classes_are_accepted() {
        let class = "org.apache.kafka.common.serialization.StringDeserializer";
        assert!(config(&[("value.deserializer", class), ("interceptor.classes", "")]).is_ok());
        assert!(config(&[("metric.reporters", "com.shop.Reporter")]).is_ok());
    }

    #[test]
    fn a_consumer_without_a_group_does_not_commit() {
        assert_eq!(config(&[]).unwrap().auto_commit_interval, None);
        assert!(config(&[("enable.auto.commit", "true")]).unwrap_err().contains("group.id"));
    }

    #[test]
    fn wrong_values_are_named() {
        let wrong = |entries: &[(&str, &str)]| config(entries).unwrap_err();
        assert_eq!(
            wrong(&[("interceptor.classes", "com.shop.Audit")]),
            "invalid value com.shop.Audit for configuration interceptor.classes: Ottla cannot run the Java class com.shop.Audit; remove this setting to process records without it"
        );
        assert!(wrong(&[("value.deserializer", "com.shop.Decrypt")]).contains("com.shop.Decrypt"));
        assert!(
            wrong(&[("heartbeat.interval.ms", "45000")]).contains("expected less than session.timeout.ms")
        );
        assert!(wrong(&[("auto.offset.reset", "smallest")]).contains("expected earliest, latest, none"));
        assert!(wrong(&[("partition.assignment.strategy", "fair")]).contains("fair is not an assignor"));
        assert!(wrong(&[("partition.assignment.strategy", "range, range")]).contains("twice"));
        assert!(wrong(&[("group.instance.id", "")]).contains("not empty"));
    }

    #[test]
    fn keys_of_the_other_protocol_are_refused() {
        let consumer = ("group.protocol", "Consumer");
        let accepted = config(&[consumer, ("group.remote.assignor", "range")]).unwrap();
        assert_eq!(accepted.group_protocol, GroupProtocol::Consumer);
        assert_eq!(accepted.group_remote_assignor.as_deref(), Some("range"));
        for (key, value) in [
            ("session.timeout.ms", "45000"),
            ("heartbeat.interval.ms", "3000"),
            ("partition.assignment.strategy", "range"),
        ] {
            let refused = config(&[consumer, (key, value)]).unwrap_err();
            assert!(
                refused.contains(&format!("{key} cannot be set when group.protocol=consumer")),
                "{refused}"
            );
        }
        let refused = config(&[("group.remote.assignor", "range")]).unwrap_err();
        assert!(refused.contains("cannot be set when group.protocol=classic"), "{refused}");
        // Blank values count as absent.
        assert!(config(&[consumer, ("partition.assignment.strategy", "")]).is_ok());
    }

    #[test]
    fn cooperative_protocol_needs_all_assignors() {
        let protocol =
            |list| config(&[("partition.assignment.strategy", list)]).unwrap().rebalance_protocol();
        assert_eq!(protocol("cooperative-sticky"), Some(RebalanceProtocol::Cooperative));
        assert_eq!(protocol("cooperative-sticky,sticky"), Some(RebalanceProtocol::Eager));
    }
}
