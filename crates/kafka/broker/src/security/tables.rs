//! Changes the [tables](ottla_controller::security_tables) that brokers keep in the cluster's metadata.

use std::time::Duration;

use ottla_controller::security_tables::{RowChange, TableUpdate};
use ottla_quorum::ControllerHandle;

/// The first version of IncrementalAlterConfigs with tagged fields.
const CARRIER_VERSION: i16 = 1;

/// Long enough for an election, and shorter than the timeouts of clients.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(20);

/// The most changes in one update, and their most bytes. A batch of the metadata log has room for twice as much.
const CHANGES_MAX: usize = 2000;
const BYTES_MAX: usize = 4 << 20;

/// Why an update is not known to be stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum UpdateError {
    #[error("no controller answers")]
    Unavailable,
    #[error("the controller cannot store the change")]
    Unsupported,
}

/// Makes the changes together.
pub(super) async fn update(controller: &ControllerHandle, changes: &[RowChange]) -> Result<(), UpdateError> {
    let request = TableUpdate { changes: changes.to_vec() }.wrap().map_err(|_| UpdateError::Unsupported)?;

    match tokio::time::timeout(WAIT_MAX, Box::pin(controller.ask(request, CARRIER_VERSION))).await {
        Ok(Ok(response)) if TableUpdate::is_confirmed_by(&response) => Ok(()),
        Ok(Ok(_)) => Err(UpdateError::Unsupported),
        Ok(Err(_)) | Err(_) => Err(UpdateError::Unavailable),
    }
}

/// Splits changes into parts that each fit one update.
pub(super) fn parts(changes: &[RowChange]) -> impl Iterator<Item = &[RowChange]> {
    let largest =
        changes.iter().map(|change| change.key.len() + change.value.as_deref().map_or(0, str::len)).max();
    changes.chunks((BYTES_MAX / (largest.unwrap_or(0) + 1)).clamp(1, CHANGES_MAX))
}
