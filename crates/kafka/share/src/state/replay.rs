//! Applies records to the coordinator's state.

use bytes::Bytes;
use ottla_record::Offset;
use ottla_wire::share::{ShareKey, ShareValue};

use super::ShareCoordinator;
use super::partition::{PartitionState, StatePartition};

impl ShareCoordinator {
    /// Loads a record at its offset in the log; without a `value` it deletes the key.
    ///
    /// Only for loading: the coordinator's own records take effect in [`written`](Self::written).
    pub fn replay(&mut self, offset: Offset, key: ShareKey, value: Option<ShareValue>) {
        let partition = matches!(key, ShareKey::ShareSnapshot(_)).then(|| StatePartition::of(&key));
        self.apply(key, value);
        if let Some(partition) = partition {
            self.note_snapshot(&partition, offset);
        }
    }

    /// Loads the bytes of a record. One that cannot be read, or has a type of a later release, is logged and skipped, so that the
    /// rest stays usable.
    pub fn replay_bytes(&mut self, offset: Offset, key: &[u8], value: Option<&[u8]>) {
        let decoded = ShareKey::decode(Bytes::copy_from_slice(key)).and_then(|key| {
            let value = value.map(|value| key.decode_value(Bytes::copy_from_slice(value))).transpose()?;
            Ok((key, value.map(|(value, _)| value)))
        });
        match decoded {
            Ok((key, value)) => self.replay(offset, key, value),
            Err(error) => tracing::error!(%offset, %error, "cannot read a share group state record"),
        }
    }

    /// All changes of partitions go through here.
    pub(super) fn apply(&mut self, key: ShareKey, value: Option<ShareValue>) {
        let partition = StatePartition::of(&key);
        match value {
            Some(ShareValue::ShareSnapshot(value)) => {
                let former = self.partitions.get(&partition);
                // `note_snapshot` sets the offset once the snapshot is committed.
                let state = PartitionState::of_snapshot(&value, former, self.cut_below);
                self.partitions.insert(partition, state);
            }
            Some(ShareValue::ShareUpdate(value)) => match self.partitions.get_mut(&partition) {
                Some(state) => state.update(&value),
                // Its snapshot was deleted from the log, as there is a newer one further on.
                None => tracing::debug!(?partition, "an update of a share partition has no snapshot"),
            },
            None => drop(self.partitions.remove(&partition)),
        }
    }
}
