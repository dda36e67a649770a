//! Which topics of the source are copied, and with which configuration.

use std::collections::BTreeMap;

use ottla_record::LeaderEpoch;
use ottla_wire::Uuid;

use crate::messages::SourceTopic;
use crate::{EPOCH_LEAD, Link, Phase, listed};

/// Keys that decide which records a topic takes and keeps. If the brokers of the two clusters have different defaults for them, the
/// topic gets the source's value as its own: otherwise a promotion could delete records that the source would have kept.
const INHERITED_KEYS: [&str; 9] = [
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "compression.type",
];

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
    let remedy = "delete them here, or leave them out with --exclude";
    format!("topics are not copied, since other topics have their names here: {}; {remedy}", listed(names))
}

/// The leader epoch that a partition must get, if its own is not far enough above the source's.
pub fn raised_epoch(own: LeaderEpoch, source: &SourceTopic) -> Option<LeaderEpoch> {
    let source = source.leader_epoch.max(0);
    (own.0 < source.saturating_add(EPOCH_LEAD / 2)).then(|| LeaderEpoch(source.saturating_add(EPOCH_LEAD)))
}

/// Whether a key of topics belongs to one cluster, so that it is neither copied nor protected: it names brokers, or a tiered store.
pub fn is_local_key(key: &str) -> bool {
    key.ends_with(".replication.throttled.replicas")
        || key.starts_with("remote.")
        || key.starts_with("local.retention.")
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
}

/// The configuration that a topic must have here. `defaults` has all keys of topics with the values that they inherit here.
pub fn configuration<'a>(
    source: impl IntoIterator<Item = SourceValue<'a>>,
    defaults: &BTreeMap<String, String>,
) -> Configuration {
    let mut configuration = Configuration::default();
    for SourceValue { key, value, is_own } in source {
        match defaults.get(key).filter(|_| !is_local_key(key)) {
            Some(default) if is_own || (INHERITED_KEYS.contains(&key) && value != default) => {
                configuration.values.insert(key.to_owned(), value.to_owned());
            }
            None if is_own => configuration.left_out.push(key.to_owned()),
            _ => {}
        }
    }
    configuration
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
        let Configuration { values, left_out } = configuration(source.map(value), &defaults);
        assert_eq!(values.keys().collect::<Vec<_>>(), ["flush.ms", "retention.ms"]);
        assert_eq!(left_out, ["remote.storage.enable", "confluent.tier.enable"]);
    }
}
