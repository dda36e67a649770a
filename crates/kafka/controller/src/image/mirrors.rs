//! The records of mirrors.

use ottla_mirror::{Entry, Links, RESOURCE_TYPE};
use ottla_wire::KafkaString;
use ottla_wire::metadata::config::ConfigRecord;

use crate::outcome::VersionedRecord;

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
