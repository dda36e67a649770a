//! What brokers keep in the cluster's metadata for the audit log and the directory.
//!
//! Each row is a `ConfigRecord` of a resource type that Apache Kafka and earlier releases ignore. A broker sends its changes in a
//! tagged field of IncrementalAlterConfigs.

use ottla_wire::api::incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::metadata::config::ConfigRecord;
use ottla_wire::{EncodeError, KafkaString, Message, Struct};

use crate::image::MetadataImage;
use crate::outcome::{Outcome, VersionedRecord};

pub(crate) const RESOURCE_TYPE: i8 = 114;

/// The tag of the field, far above Kafka's own: "sect".
const TAG: u32 = 0x7365_6374;

/// A table of keys and texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecurityTable {
    /// The changes that the topic of the audit log may still lack, by their ids.
    AuditEvents,
    /// The changes outside the metadata that have begun, and whose outcome is not stored yet.
    AuditIntents,
    /// The last known groups and accounts of the directory.
    Directory,
    /// The accounts and groups that names meant on a cluster from which ACLs were copied.
    CopiedBindings,
}

impl SecurityTable {
    pub(crate) const ALL: [Self; 4] =
        [Self::AuditEvents, Self::AuditIntents, Self::Directory, Self::CopiedBindings];

    const fn name(self) -> &'static str {
        match self {
            Self::AuditEvents => "audit-events",
            Self::AuditIntents => "audit-intents",
            Self::Directory => "directory",
            Self::CopiedBindings => "copied-bindings",
        }
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|table| table.name() == name)
    }

    /// The change that sets a row, or deletes it.
    pub fn change(self, key: &str, value: Option<&str>) -> RowChange {
        RowChange { table: self.name().into(), key: key.into(), value: value.map(Into::into) }
    }
}

/// Changes that take effect together.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct TableUpdate {
    /// The rows. If one of them deletes an intent that is gone already, the others are dropped: so an intent has one outcome.
    pub changes: Vec<RowChange>,
}

/// A change of one row.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct RowChange {
    /// The name of the table.
    pub table: KafkaString,
    /// The key.
    pub key: KafkaString,
    /// Null deletes the row.
    #[field(nullable = "0+", default = null)]
    pub value: Option<KafkaString>,
}

impl RowChange {
    /// The record that stores it.
    pub fn record(self) -> VersionedRecord {
        let record = ConfigRecord {
            resource_type: RESOURCE_TYPE,
            resource_name: self.table,
            name: self.key,
            value: self.value,
            ..ConfigRecord::default()
        };
        VersionedRecord::new(record, 0)
    }
}

impl TableUpdate {
    /// The request that carries it.
    ///
    /// # Errors
    /// A text is too long.
    pub fn wrap(&self) -> Result<IncrementalAlterConfigsRequest, EncodeError> {
        Ok(IncrementalAlterConfigsRequest {
            unknown_tagged_fields: UnknownTaggedFields::carrying(TAG, self)?,
            ..Default::default()
        })
    }

    /// The update in a request, if it has one that can be read.
    pub fn within(carrier: &IncrementalAlterConfigsRequest) -> Option<Self> {
        carrier.unknown_tagged_fields.carried(TAG)?.ok()
    }

    /// Whether the controller knows such updates, and has made this one.
    pub fn is_confirmed_by(response: &IncrementalAlterConfigsResponse) -> bool {
        response.unknown_tagged_fields.get(TAG).is_some()
    }

    pub(crate) fn decide(mut self, image: &MetadataImage) -> Outcome<IncrementalAlterConfigsResponse> {
        let intents = SecurityTable::AuditIntents;
        let is_late = |change: &RowChange| {
            change.table == intents.name()
                && change.value.is_none()
                && !image.security_table(intents).contains_key(&change.key)
        };
        if self.changes.iter().any(is_late) {
            // A broker may still have an intent that this controller has lost with a snapshot of an earlier release.
            self.changes.retain(is_late);
        }

        let mut response = IncrementalAlterConfigsResponse::default();
        response.unknown_tagged_fields.insert(TAG, Default::default());
        Outcome::atomic(self.changes.into_iter().map(RowChange::record).collect(), response)
    }
}

#[cfg(test)]
mod tests {
    use super::SecurityTable::{AuditEvents, AuditIntents};
    use super::*;

    #[test]
    fn intent_has_one_outcome() {
        let mut image = MetadataImage::default();
        let outcome = |id| vec![AuditIntents.change("1", None), AuditEvents.change(id, Some("event"))];

        for changes in [vec![AuditIntents.change("1", Some("intent"))], outcome("first"), outcome("second")] {
            let decided =
                TableUpdate::within(&TableUpdate { changes }.wrap().unwrap()).unwrap().decide(&image);
            assert!(TableUpdate::is_confirmed_by(&decided.response));
            decided.records.iter().for_each(|record| image.replay(&record.record).unwrap());
        }

        assert!(image.security_table(AuditIntents).is_empty());
        assert_eq!(
            Vec::from_iter(image.security_table(AuditEvents).keys().map(KafkaString::as_str)),
            ["first"]
        );
    }
}
