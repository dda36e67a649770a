//! Which topics of the source are copied, and with which configuration.

use std::collections::BTreeMap;

use ottla_record::LeaderEpoch;
use ottla_wire::Uuid;

use crate::messages::SourceTopic;
use crate::{EPOCH_LEAD, Link, Phase, listed};

/// Keys that decide which records a topic takes and keeps. If the brokers of the two clusters have different defaults for them, the
/// topic gets the source's value as its own: otherwise a promotion could delete records that the source would have kept, or refuse
/// records that it took.
const INHERITED_KEYS: [&str; 12] = [
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "compression.type",
    TIMESTAMP_LIMITS[0],
    TIMESTAMP_LIMITS[1],
    MIN_INSYNC_REPLICAS,
];

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
const TIMESTAMP_LIMITS: [&str; 2] = ["message.timestamp.before.max.ms", "message.timestamp.after.max.ms"];

/// Stands for both [`TIMESTAMP_LIMITS`] before Kafka 3.6, and until 3.9 for each that has no limit of its own.
const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";

/// The highest number of milliseconds, which means no limit.
const UNLIMITED: &str = "9223372036854775807";

/// As good as no limit, for a time that is added to timestamps.
const CENTURY_MS: &str = "3155760000000";

/// How a topic of the source relates to this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    /// It does not exist here, and is created.
    New,
    /// It was deleted here in order to be copied again. It gets a new id, so that no broker takes its old log for the new one.
    Anew,
    /// An ordinary topic here has its id: one of the two was a mirror of the other. It follows from now on.
    Returning,
    /// It follows.
    Following,
    /// It is being promoted, was promoted or deleted here, or was made anew at the source. The mirror changes nothing.
    Left,
    /// Another topic here has its name.
    Taken,
}

/// How a topic of the source relates to the topic with its name here, which has the id `here`.
pub fn relation(link: &Link, source: &SourceTopic, here: Option<Uuid>) -> Relation {
    match (link.topic(&source.name), here) {
        (None, None) => Relation::New,
        (Some(topic), None) if topic.phase == Phase::Anew => Relation::Anew,
        (None, Some(id)) if id == source.id => Relation::Returning,
        (None, Some(_)) => Relation::Taken,
        (Some(topic), Some(_)) if topic.phase == Phase::Anew => Relation::Taken,
        (Some(topic), Some(id)) if topic.holds(id) && topic.phase == Phase::Following => {
            // A topic without an id gets one when the source is upgraded.
            let is_same = topic.source_id.is_zero() || topic.source_id == source.id;
            if is_same { Relation::Following } else { Relation::Left }
        }
        (Some(_), _) => Relation::Left,
    }
}

/// The message about topics that are [`Relation::Taken`].
pub fn name_clash(names: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    let remedy = "delete them from this cluster, or skip them with --exclude";
    format!(
        "topics are not copied, because different topics with the same names exist on this cluster: {}; \
     {remedy}",
        listed(names)
    )
}

/// The leader epoch that a partition must get, if its own is not far enough above the source's.
pub fn raised_epoch(own: LeaderEpoch, source: &SourceTopic) -> Option<LeaderEpoch> {
    let source = source.leader_epoch.max(0);
    (own.0 < source.saturating_add(EPOCH_LEAD / 2)).then(|| LeaderEpoch(source.saturating_add(EPOCH_LEAD)))
}

/// Whether a key of topics belongs to one cluster, so that it is neither copied nor protected: it names brokers or a tiered store, or
/// is for tests.
pub fn is_local_key(key: &str) -> bool {
    key.ends_with(".replication.throttled.replicas")
        || key.starts_with("remote.")
        || key.starts_with("local.retention.")
        || key.starts_with("internal.")
}

/// A configuration value of a topic at the source.
#[derive(Debug, Clone, Copy)]
pub struct SourceValue<'a> {
    /// Its key.
    pub key: &'a str,
    /// The value.
    pub value: &'a str,
    /// Whether it is set on the topic, and not inherited from the brokers.
    pub is_own: bool,
}

/// The configuration of a mirrored topic.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Configuration {
    /// The values to set.
    pub values: BTreeMap<String, String>,
    /// Keys that are set at the source, and not copied.
    pub left_out: Vec<String>,
    /// Keys among `values` that the topic inherits from the source's brokers.
    pub inherited: Vec<String>,
    /// Keys about which records a topic takes and keeps, whose values the source does not show. Services hide some.
    pub hidden: Vec<&'static str>,
}

/// The configuration that a topic must have here. `defaults` has all keys of topics with the values that they inherit here. That
/// includes the keys which a description shows only where they are set, such as those of contracts.
pub fn configuration<'a>(
    source: impl IntoIterator<Item = SourceValue<'a>>,
    defaults: &BTreeMap<String, String>,
) -> Configuration {
    let source = translated(source.into_iter().collect());
    let is_hidden = |key: &&str| source.iter().all(|shown| shown.key != *key);
    let hidden = INHERITED_KEYS.into_iter().filter(is_hidden).collect();
    let mut configuration = Configuration { hidden, ..Configuration::default() };
    for SourceValue { key, value, is_own } in source {
        match defaults.get(key).filter(|_| !is_local_key(key)) {
            Some(default) if is_own || replaces_default(key, value, default) => {
                configuration.values.insert(key.to_owned(), value.to_owned());
                configuration.inherited.extend((!is_own).then(|| key.to_owned()));
            }
            None if is_own => configuration.left_out.push(key.to_owned()),
            _ => {}
        }
    }
    configuration
}

/// Whether a default of the source's brokers replaces the one here. A topic never gets less durable than the others here.
fn replaces_default(key: &str, value: &str, default: &str) -> bool {
    match key {
        MIN_INSYNC_REPLICAS => value.parse::<i32>().ok() > default.parse().ok(),
        _ => INHERITED_KEYS.contains(&key) && value != default,
    }
}

/// The values of an older Kafka or of another product, as Kafka 4 writes them.
fn translated(mut values: Vec<SourceValue<'_>>) -> Vec<SourceValue<'_>> {
    let difference = values.extract_if(.., |shown| shown.key == TIMESTAMP_DIFFERENCE).last();
    if let Some(difference) = difference {
        for key in TIMESTAMP_LIMITS {
            match values.iter_mut().find(|shown| shown.key == key) {
                None => values.push(SourceValue { key, ..difference }),
                Some(limit) if limit.value == UNLIMITED && difference.value != UNLIMITED => {
                    *limit = SourceValue { key, ..difference };
                }
                Some(_) => {}
            }
        }
    }
    // Redpanda's way to say that tombstones stay.
    for shown in values.iter_mut().filter(|shown| (shown.key, shown.value) == ("delete.retention.ms", "-1")) {
        shown.value = CENTURY_MS;
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Entry, Links, MirroredTopic};

    const ID: Uuid = Uuid::from_halves(7, 7);
    const OTHER: Uuid = Uuid::from_halves(8, 8);

    fn relation_with(phase: Option<Phase>, source_id: Uuid, here: Option<Uuid>) -> Relation {
        let mut links = Links::default();
        links.replay("old", Entry::paused(false));
        if let Some(phase) = phase {
            links.replay("old", Entry::topic("t", &MirroredTopic { phase, id: ID, source_id: ID }));
        }
        let source = SourceTopic { name: "t".into(), id: source_id, ..SourceTopic::default() };
        relation(links.link("old").unwrap(), &source, here)
    }

    #[test]
    fn only_topics_of_the_same_lineage_follow() {
        assert_eq!(relation_with(None, ID, None), Relation::New);
        assert_eq!(relation_with(None, ID, Some(ID)), Relation::Returning);
        assert_eq!(relation_with(None, ID, Some(OTHER)), Relation::Taken);
        assert_eq!(relation_with(Some(Phase::Following), ID, Some(ID)), Relation::Following);
        assert_eq!(relation_with(Some(Phase::Following), OTHER, Some(ID)), Relation::Left, "made anew");
    }

    #[test]
    fn promoted_and_deleted_topics_are_left_alone() {
        assert_eq!(relation_with(Some(Phase::Promoted), ID, Some(ID)), Relation::Left);
        assert_eq!(relation_with(Some(Phase::Following), ID, None), Relation::Left);
        assert_eq!(relation_with(Some(Phase::Anew), ID, None), Relation::Anew);
    }

    #[test]
    fn epoch_is_raised_when_the_source_comes_near() {
        let raised = |own, leader_epoch| {
            raised_epoch(LeaderEpoch(own), &SourceTopic { leader_epoch, ..SourceTopic::default() })
        };
        assert_eq!(raised(0, -1), Some(LeaderEpoch(65_536)));
        assert_eq!((raised(65_536, 32_768), raised(65_536, 32_769)), (None, Some(LeaderEpoch(98_305))));
    }

    #[test]
    fn other_default_retention_is_set_on_the_topic() {
        let keys = ["retention.ms", "cleanup.policy", "segment.ms", "flush.ms", "remote.storage.enable"];
        let defaults = keys.map(|key| (key.to_owned(), "default".to_owned())).into();
        let value = |(key, value, is_own)| SourceValue { key, value, is_own };
        let source = [
            ("retention.ms", "-1", false),
            ("cleanup.policy", "default", false),
            ("segment.ms", "5", false),
            ("flush.ms", "default", true),
            ("remote.storage.enable", "true", true),
            ("confluent.tier.enable", "true", true),
        ];
        let Configuration { values, left_out, .. } = configuration(source.map(value), &defaults);
        assert_eq!(values.keys().collect::<Vec<_>>(), ["flush.ms", "retention.ms"]);
        assert_eq!(left_out, ["remote.storage.enable", "confluent.tier.enable"]);
    }

    /// The configuration here for values that a topic inherits at the source.
    fn of_inherited(source: &[(&'static str, &'static str)]) -> Configuration {
        let defaults = [
            (MIN_INSYNC_REPLICAS, "2"),
            (TIMESTAMP_LIMITS[0], UNLIMITED),
            (TIMESTAMP_LIMITS[1], "3600000"),
            ("delete.retention.ms", "86400000"),
        ];
        let defaults = defaults.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        configuration(source.iter().map(|&(key, value)| SourceValue { key, value, is_own: false }), &defaults)
    }

    #[test]
    fn inherited_min_insync_replicas_only_rises() {
        let copied = |value| of_inherited(&[(MIN_INSYNC_REPLICAS, value)]).values.remove(MIN_INSYNC_REPLICAS);
        assert_eq!(["1", "2", "10"].map(copied), [None, None, Some("10".to_owned())]);
    }

    #[test]
    fn timestamp_limits_of_kafka_3() {
        let [before, after] = TIMESTAMP_LIMITS;
        for (source, expected) in [
            (&[(TIMESTAMP_DIFFERENCE, UNLIMITED)][..], [None, Some(UNLIMITED)]),
            (
                &[(before, UNLIMITED), (after, UNLIMITED), (TIMESTAMP_DIFFERENCE, UNLIMITED)],
                [None, Some(UNLIMITED)],
            ),
            (&[(before, "7"), (after, UNLIMITED), (TIMESTAMP_DIFFERENCE, "5")], [Some("7"), Some("5")]),
            (&[(before, UNLIMITED), (after, "3600000")], [None, None]),
        ] {
            let Configuration { values, hidden, .. } = of_inherited(source);
            assert_eq!(
                TIMESTAMP_LIMITS.map(|key| values.get(key).map(String::as_str)),
                expected,
                "{source:?}"
            );
            assert!(!hidden.contains(&after));
        }
    }

    #[test]
    fn source_of_another_product() {
        let Configuration { values, inherited, hidden, .. } = of_inherited(&[("delete.retention.ms", "-1")]);
        assert_eq!(values["delete.retention.ms"], CENTURY_MS);
        assert_eq!(inherited, ["delete.retention.ms"]);
        assert!(hidden.contains(&MIN_INSYNC_REPLICAS) && !hidden.contains(&"delete.retention.ms"));
    }
}
