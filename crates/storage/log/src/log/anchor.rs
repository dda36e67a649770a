//! What must be durable before a log's first record: the name of its directory, and its topic's id.
//!
//! Creating a log syncs neither, since a topic may have thousands of logs. If the power fails before the first record,
//! the log is created again from the metadata. After the first record this would be too late: without a durable topic
//! id, the record could be taken for one of a later topic with the same name.

use std::path::Path;

use ottla_wire::Uuid;

use super::Log;
use super::directory::sync_dir;
use super::error::StorageError;
use super::load::{OpenError, check_topic_id};
use crate::partition_metadata::write_topic_id;

/// What is not durable yet.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Unanchored {
    /// The name of the log's directory in the log directory.
    pub(super) name: bool,
    /// `partition.metadata`.
    pub(super) topic_id: bool,
}

impl Log {
    /// Sets the topic's id. Fails if the log has another one.
    pub fn assign_topic_id(&mut self, topic_id: Uuid) -> Result<(), OpenError> {
        self.check_usable().map_err(StorageError::from)?;
        check_topic_id(&self.dir, self.topic_id, Some(topic_id))?;
        if self.topic_id.is_none() {
            self.topic_id = Some(topic_id);
            self.unanchored.topic_id = true;
            if self.size() > 0 {
                // The records were written by a release without topic ids.
                self.anchor()?;
            }
        }
        Ok(())
    }

    /// Makes the directory's name and the topic's id durable. The first append does this if it was not called before.
    ///
    /// # Errors
    ///
    /// If the disk fails, which takes the log out of use. A full disk or a lack of file descriptors does not.
    pub fn anchor(&mut self) -> Result<(), StorageError> {
        self.check_usable()?;
        let anchored = self.write_anchor().map_err(|error| match error {
            StorageError::Disk(error) => StorageError::refused(error),
            error => error,
        });
        self.poison_on_failure(anchored)
    }

    /// Records that the name of its directory was made durable.
    pub(crate) fn set_name_durable(&mut self) {
        self.unanchored.name = false;
    }

    /// Whether the first append has nothing left to make durable.
    pub fn is_anchored(&self) -> bool {
        !self.unanchored.name && !self.unanchored.topic_id
    }

    fn write_anchor(&mut self) -> Result<(), StorageError> {
        if self.unanchored.name {
            self.sync_parent_dir()?;
            self.unanchored.name = false;
        }
        self.write_topic_id()
    }

    /// Makes the name of the log's directory durable.
    pub(super) fn sync_parent_dir(&self) -> Result<(), StorageError> {
        Ok(sync_dir(&*self.disk, self.dir.parent().unwrap_or_else(|| Path::new("")))?)
    }

    /// Writes `partition.metadata` if it is not there yet.
    pub(super) fn write_topic_id(&mut self) -> Result<(), StorageError> {
        if let Some(topic_id) = self.topic_id.filter(|_| self.unanchored.topic_id) {
            write_topic_id(&*self.disk, &self.dir, topic_id)?;
            self.unanchored.topic_id = false;
        }
        Ok(())
    }
}
