//! Loading images from the metadata log.

use std::sync::Arc;

use ottla_wire::metadata::MetadataRecord;

use super::delta::{MetadataDelta, Touched};
use super::error::ReplayError;
use super::{MetadataImage, Provenance};

/// Replays the metadata log and publishes images of it.
///
/// Records of a transaction are applied to a copy. They are published at its end, or dropped if it is aborted
/// (KIP-868).
#[derive(Debug, Default)]
pub struct MetadataLoader {
    published: Arc<MetadataImage>,
    settled: State,
    /// The image with the records of the open transaction, if there is one, and what they have changed.
    transaction: Option<State>,
}

#[derive(Debug, Default)]
struct State {
    image: MetadataImage,
    touched: Touched,
}

impl MetadataLoader {
    /// A loader for a log from its first record on.
    pub fn new() -> Self {
        Self::default()
    }

    /// Replaces the state by the records of a snapshot. Then publish: the delta is relative to the last published
    /// image.
    ///
    /// # Errors
    /// If a record contradicts earlier ones. Then nothing has changed.
    pub fn load_snapshot<'a>(
        &mut self,
        provenance: Provenance,
        records: impl IntoIterator<Item = &'a MetadataRecord>,
    ) -> Result<(), ReplayError> {
        let image = MetadataImage::of_snapshot(provenance, records)?;
        let touched = Touched::between(&self.published, &image);
        self.settled = State { image, touched };
        self.transaction = None;
        Ok(())
    }

    /// Replays a record of the log.
    ///
    /// # Errors
    /// If the record contradicts earlier ones. Then nothing has changed.
    pub fn replay(&mut self, provenance: Provenance, record: &MetadataRecord) -> Result<(), ReplayError> {
        match (record, self.transaction.take()) {
            (MetadataRecord::BeginTransaction(_), None) => {
                self.transaction =
                    Some(State { image: self.settled.image.clone(), touched: Touched::default() });
            }
            (MetadataRecord::BeginTransaction(_), open @ Some(_)) => {
                self.transaction = open;
                return Err(ReplayError::NestedTransaction);
            }
            (MetadataRecord::EndTransaction(_), Some(ended)) => {
                self.settled.image = ended.image;
                self.settled.touched.add(ended.touched);
            }
            (MetadataRecord::AbortTransaction(_), Some(_)) => {}
            (MetadataRecord::EndTransaction(_) | MetadataRecord::AbortTransaction(_), None) => {
                return Err(ReplayError::NoTransaction);
            }
            (record, None) => self.settled.replay(record)?,
            (record, Some(mut open)) => {
                let result = open.replay(record);
                self.transaction = Some(open);
                result?;
            }
        }
        self.transaction.as_mut().unwrap_or(&mut self.settled).image.provenance = provenance;
        Ok(())
    }

    /// Whether a transaction is open. Snapshots must wait for its end.
    pub fn in_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    /// The last published image.
    pub fn published(&self) -> &Arc<MetadataImage> {
        &self.published
    }

    /// Publishes the records that were replayed since the last call; `None` if there are none, or a transaction is
    /// open.
    pub fn publish(&mut self) -> Option<MetadataDelta> {
        if self.settled.image.provenance == self.published.provenance {
            return None;
        }
        let image = Arc::new(self.settled.image.clone());
        let previous = std::mem::replace(&mut self.published, Arc::clone(&image));
        let touched = std::mem::take(&mut self.settled.touched);
        Some(MetadataDelta::new(previous, image, touched))
    }
}

impl State {
    fn replay(&mut self, record: &MetadataRecord) -> Result<(), ReplayError> {
        self.image.replay_touching(record, &mut self.touched)
    }
}
