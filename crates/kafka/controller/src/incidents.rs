//! What an operator must know, and Kafka's requests do not tell.
//!
//! It travels in a tagged field of DescribeLogDirs: the request has an empty report, and the response a full one. Apache Kafka
//! answers without the field.

use ottla_record::Timestamp;
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{KafkaString, Message, Struct};

use crate::image::MetadataImage;

/// The tag of the field, far above Kafka's own: "inci".
const TAG: u32 = 0x696e_6369;

/// The tag of the field with [`SecurityReport`]: "secr".
const SECURITY_TAG: u32 = 0x7365_6372;

/// How long a loss is reported.
pub const LOSS_SHOWN_MS: i64 = 24 * 3_600_000;

/// The report of one broker.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct IncidentReport {
    /// The cluster's losses of the last 24 hours.
    pub losses: Vec<PartitionLoss>,
    /// The cluster's restores that have not ended.
    pub restores: Vec<OpenRestore>,
    /// The problems with this broker's certificates.
    pub certificates: Vec<CertificateProblem>,
}

/// A partition went on with a replica that may lack records.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct PartitionLoss {
    /// Its topic.
    pub topic: KafkaString,
    /// Its number.
    pub partition: i32,
    /// The first offset that may be lost; -1 if it is unknown.
    pub from: i64,
    /// When it went on, in milliseconds since 1970.
    pub time_ms: i64,
}

/// A restore that runs or has stopped.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct OpenRestore {
    /// The mirror that holds its topics.
    pub name: KafkaString,
    /// The backup, with the options of the command.
    pub source: KafkaString,
    /// Its topics, which take no writes.
    pub topics: Vec<KafkaString>,
}

/// A certificate is near or past its end, or a changed one cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct CertificateProblem {
    /// The cause, with the file.
    pub text: KafkaString,
    /// Whether it has expired.
    pub is_expired: bool,
    /// The listeners and services that use it.
    pub ports: Vec<KafkaString>,
}

/// What a broker reports beside its [`IncidentReport`] about the directory and the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct SecurityReport {
    /// The problems of this moment.
    pub problems: Vec<SecurityIncident>,
}

/// A problem with the directory or the audit log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Struct)]
pub struct SecurityIncident {
    /// What is wrong, as a sentence without a full stop.
    pub text: KafkaString,
    /// What to do.
    pub remedy: KafkaString,
    /// Whether logins or events fail.
    pub is_urgent: bool,
}

impl SecurityReport {
    /// Adds the report to the tagged fields of a message.
    pub fn add_to(&self, fields: &mut UnknownTaggedFields) {
        if let Ok(bytes) = self.to_bytes(0) {
            fields.insert(SECURITY_TAG, bytes);
        }
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(SECURITY_TAG)?.ok()
    }
}

impl IncidentReport {
    /// The losses and restores of the visible topics.
    pub fn of(image: &MetadataImage, now: Timestamp, is_visible: impl Fn(&str) -> bool) -> Self {
        let mut report = Self::default();
        for loss in image.losses().filter(|loss| now.0.saturating_sub(loss.time.0) < LOSS_SHOWN_MS) {
            let topic = image.topics().topic(loss.topic_id).filter(|topic| is_visible(&topic.name));
            report.losses.extend(topic.map(|topic| PartitionLoss {
                topic: topic.name.clone(),
                partition: loss.partition,
                from: loss.from.map_or(-1, |offset| offset.0),
                time_ms: loss.time.0,
            }));
        }
        for (name, link) in image.mirrors().iter().filter(|(_, link)| link.is_restore()) {
            let held = link.topics().filter(|(topic, state)| {
                image.topics().topic_id(topic).is_some_and(|id| state.holds(id)) && is_visible(topic)
            });
            let topics: Vec<KafkaString> = held.map(|(topic, _)| topic.into()).collect();
            if !topics.is_empty() {
                report.restores.push(OpenRestore { name: name.into(), source: link.source().into(), topics });
            }
        }
        report
    }

    /// Adds the report to the tagged fields of a message.
    pub fn add_to(&self, fields: &mut UnknownTaggedFields) {
        if let Ok(bytes) = self.to_bytes(0) {
            fields.insert(TAG, bytes);
        }
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}
