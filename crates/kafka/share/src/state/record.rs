//! Records of `__share_group_state`.

use bytes::BytesMut;
use ottla_coordinator::CoordinatorRecord;
use ottla_wire::EncodeError;
use ottla_wire::share::share_snapshot::{ShareSnapshotKey, ShareSnapshotValue};
use ottla_wire::share::share_update::{ShareUpdateKey, ShareUpdateValue};
use ottla_wire::share::{ShareKey, ShareValue};

use super::StatePartition;

/// Version of all values.
const VALUE_VERSION: i16 = 0;

/// A record of `__share_group_state`.
#[derive(Debug, Clone, PartialEq)]
pub struct ShareRecord {
    /// Names the partition.
    pub key: ShareKey,
    /// The value with the version to write it at; none deletes the key.
    pub value: Option<(ShareValue, i16)>,
}

impl ShareRecord {
    /// The whole state of a partition.
    pub(super) fn snapshot(partition: &StatePartition, value: ShareSnapshotValue) -> Self {
        Self { key: snapshot_key(partition), value: Some((value.into(), VALUE_VERSION)) }
    }

    /// A change since the last snapshot.
    pub(super) fn update(partition: &StatePartition, value: ShareUpdateValue) -> Self {
        let StatePartition { group_id, topic_id, partition } = partition.clone();
        let key = ShareUpdateKey { group_id, topic_id, partition };
        Self { key: key.into(), value: Some((value.into(), VALUE_VERSION)) }
    }

    /// Deletes the state of a partition.
    pub(super) fn tombstone(partition: &StatePartition) -> Self {
        Self { key: snapshot_key(partition), value: None }
    }

    /// Whether the record, a snapshot or a deletion, makes all earlier ones of the partition obsolete.
    pub(super) fn is_snapshot(&self) -> bool {
        matches!(self.key, ShareKey::ShareSnapshot(_))
    }
}

fn snapshot_key(partition: &StatePartition) -> ShareKey {
    let StatePartition { group_id, topic_id, partition } = partition.clone();
    ShareSnapshotKey { group_id, topic_id, partition }.into()
}

impl CoordinatorRecord for ShareRecord {
    fn encode(&self, buffer: &mut BytesMut) -> Result<usize, EncodeError> {
        let start = buffer.len();
        self.key.encode(buffer)?;
        let key_len = buffer.len() - start;
        if let Some((value, version)) = &self.value {
            value.encode(*version, buffer)?;
        }
        Ok(key_len)
    }

    fn is_tombstone(&self) -> bool {
        self.value.is_none()
    }
}
