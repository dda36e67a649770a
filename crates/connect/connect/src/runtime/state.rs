//! What all workers know: the connectors and their states, as the internal topics have them.

use std::sync::Arc;

use ottla_connect_core::{Change, Connectors, Statuses};
use ottla_connect_data::topics::{ConfigRecord, StatusRecord};
use parking_lot::{RwLock, RwLockReadGuard};
use tokio::sync::mpsc::UnboundedSender;

use super::topic_log::{KeyValue, Replay};

/// Connectors and states. Only records of the topics change them.
#[derive(Debug, Clone, Default)]
pub(super) struct State(Arc<RwLock<Known>>);

#[derive(Debug, Default)]
pub(super) struct Known {
    pub(super) connectors: Connectors,
    pub(super) statuses: Statuses,
}

impl State {
    pub(super) fn read(&self) -> RwLockReadGuard<'_, Known> {
        self.0.read()
    }

    /// Applies the records of configurations, and tells what they change.
    pub(super) fn replay_configs(&self, changes: UnboundedSender<Change>) -> Replay {
        let state = Arc::clone(&self.0);
        Box::new(move |key, value| match ConfigRecord::read(key, value.as_ref()) {
            Ok(record) => {
                if let Some(change) = state.write().connectors.replay(record) {
                    // The receiver is gone when the worker ends.
                    let _ = changes.send(change);
                }
            }
            Err(error) => tracing::warn!(%error, "skipped an unreadable connector record"),
        })
    }

    /// Applies the records of states.
    pub(super) fn replay_statuses(&self) -> Replay {
        let state = Arc::clone(&self.0);
        Box::new(move |key, value| match StatusRecord::read(key, value.as_ref()) {
            Ok(record) => state.write().statuses.replay(record),
            Err(error) => tracing::warn!(%error, "skipped an unreadable status record"),
        })
    }
}

/// The records as Kafka gets them.
pub(super) fn configs(records: &[ConfigRecord]) -> Vec<KeyValue> {
    records.iter().map(|record| (record.key().into(), record.value())).collect()
}

/// The same for states.
pub(super) fn statuses(records: &[StatusRecord]) -> Vec<KeyValue> {
    records.iter().map(|record| (record.key().into(), record.value())).collect()
}
