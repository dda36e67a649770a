//! Elections that may have lost acknowledged records.

use ottla_record::{Offset, Timestamp};
use ottla_wire::Uuid;
use ottla_wire::metadata::config::ConfigRecord;

use super::SharedMap;
use crate::outcome::VersionedRecord;

/// The resource type of losses in a `ConfigRecord`. Apache Kafka and earlier releases ignore such records.
pub(super) const RESOURCE_TYPE: i8 = 113;

/// A topic with unclean elections can have any number of them.
const KEPT_FOR_A_PARTITION: usize = 4;

/// A partition went on with a replica that may lack records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordLoss {
    /// The topic.
    pub topic_id: Uuid,
    /// The partition.
    pub partition: i32,
    /// Where the new leader's log ended, or its oldest open transaction began, if it has reported that. Earlier records with this or a later offset are lost.
    pub from: Option<Offset>,
    /// The new leader.
    pub broker: i32,
    /// When it was elected.
    pub time: Timestamp,
}

impl RecordLoss {
    /// The record that stores it.
    pub fn record(&self) -> VersionedRecord {
        let from = self.from.map_or(-1, |offset| offset.0);
        let record = ConfigRecord {
            resource_type: RESOURCE_TYPE,
            resource_name: self.topic_id.to_string().into(),
            name: self.partition.to_string().into(),
            value: Some(format!("{from} {} {}", self.broker, self.time.0).into()),
            ..ConfigRecord::default()
        };
        VersionedRecord::new(record, 0)
    }

    fn of(record: &ConfigRecord) -> Option<Self> {
        let mut words = record.value.as_ref()?.split(' ');
        Some(Self {
            topic_id: record.resource_name.parse().ok()?,
            partition: record.name.parse().ok()?,
            from: Some(Offset(words.next()?.parse().ok()?)).filter(|offset| offset.0 >= 0),
            broker: words.next()?.parse().ok()?,
            time: Timestamp(words.next()?.parse().ok()?),
        })
    }
}

/// The last losses of each partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct LossesImage(SharedMap<(Uuid, i32), Vec<RecordLoss>>);

impl LossesImage {
    pub(super) fn iter(&self) -> impl Iterator<Item = &RecordLoss> {
        self.0.values().flatten()
    }

    pub(super) fn replay(&mut self, record: &ConfigRecord) {
        let Some(loss) = RecordLoss::of(record) else { return };
        let key = (loss.topic_id, loss.partition);
        let mut losses = self.0.get(&key).cloned().unwrap_or_default();
        losses.push(loss);
        losses.drain(..losses.len().saturating_sub(KEPT_FOR_A_PARTITION));
        self.0.insert(key, losses);
    }

    pub(super) fn replay_remove_topic(&mut self, topic: Uuid) {
        let keys: Vec<_> = self.0.range((topic, 0)..=(topic, i32::MAX)).map(|(key, _)| *key).collect();
        for key in keys {
            self.0.remove(&key);
        }
    }
}
