//! The records of mirrors.

use ottla_forget::messages::OrderData;
use ottla_mirror::{Entry, Links, RESOURCE_TYPE};
use ottla_wire::KafkaString;
use ottla_wire::metadata::config::ConfigRecord;

use super::MetadataImage;
use crate::outcome::VersionedRecord;

impl MetadataImage {
    /// Whether a restore holds all topics of an order. Such an order is from the backup, and keeps its principal and its time.
    pub fn is_restored_order(&self, order: &OrderData) -> bool {
        let is_held = |id| {
            let mirror = self.topics().topic(id).and_then(|topic| self.mirrors().of_topic(&topic.name, id));
            mirror.is_some_and(|(_, link, _)| link.is_restore())
        };
        order.time_ms > 0 && order.partitions.iter().all(|partition| is_held(partition.topic_id))
    }
}

/// The record that sets or removes a key of a mirror.
pub(crate) fn mirror_record(name: &str, entry: Entry) -> VersionedRecord {
    let record = ConfigRecord {
        resource_type: RESOURCE_TYPE,
        resource_name: name.into(),
        name: entry.key.into(),
        value: entry.value.map(KafkaString::from),
        ..ConfigRecord::default()
    };
    VersionedRecord::new(record, 0)
}

pub(super) fn replay(links: &mut Links, record: &ConfigRecord) {
    let value = record.value.as_ref().map(KafkaString::to_string);
    links.replay(&record.resource_name, Entry { key: record.name.to_string(), value });
}

pub(super) fn write(links: &Links, records: &mut Vec<VersionedRecord>) {
    for (name, link) in links.iter() {
        records.extend(link.entries().map(|entry| mirror_record(name, entry)));
    }
}
