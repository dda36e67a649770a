//! Applies records to the coordinator's state.

use bytes::Bytes;
use ottla_record::Offset;
use ottla_wire::transaction::{TransactionKey, TransactionValue};

use super::TransactionCoordinator;
use super::transaction::Transaction;
use crate::metadata::{InvalidTransaction, TransactionMetadata};

impl TransactionCoordinator {
    /// Loads a record; without a `value` it deletes the key.
    ///
    /// Only for loading: the coordinator's own records take effect in [`committed`](Self::committed).
    ///
    /// # Errors
    /// The record has an invalid value and is skipped.
    pub fn replay(
        &mut self,
        key: TransactionKey,
        value: Option<TransactionValue>,
    ) -> Result<(), InvalidTransaction> {
        let TransactionKey::TransactionLog(key) = key;
        let id = key.transactional_id.detach();
        match value {
            Some(TransactionValue::TransactionLog(value)) => {
                let metadata = TransactionMetadata::from_value(&value)?;
                self.transactions.insert(id.clone(), Transaction::new(id, metadata));
            }
            None => drop(self.transactions.remove(&id)),
        }
        Ok(())
    }

    /// Loads the bytes of a record. One that cannot be read, has an unknown type or an invalid value is logged and skipped, so
    /// that the rest stays usable.
    pub fn replay_bytes(&mut self, offset: Offset, key: Option<&[u8]>, value: Option<&[u8]>) {
        let Some(key) = key else {
            tracing::warn!(%offset, "a transaction state record has no key");
            return;
        };
        let decoded = TransactionKey::decode(Bytes::copy_from_slice(key)).and_then(|key| {
            let value = value.map(|value| key.decode_value(Bytes::copy_from_slice(value))).transpose()?;
            Ok((key, value.map(|(value, _)| value)))
        });
        match decoded {
            Ok((key, value)) => {
                if let Err(error) = self.replay(key, value) {
                    tracing::error!(%offset, %error, "a transaction state record is invalid");
                }
            }
            Err(error) => tracing::error!(%offset, %error, "cannot read a transaction state record"),
        }
    }
}
