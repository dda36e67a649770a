//! The wait for batches that the node itself has appended.

use std::sync::Arc;
use std::time::Duration;

use ottla_log::log::{AppendError, AppendInfo};
use ottla_record::Timestamp;
use ottla_replica::Acknowledgement;
use ottla_wire::ErrorCode;

use super::{AppendFailure, Partition, flush_all, wait_for};

impl Partition {
    /// Flushes an appended batch if the log requires that, and waits until all in-sync replicas have it.
    ///
    /// # Errors
    /// Those that a producer with `acks=all` would get.
    pub(crate) async fn wait_until_safe(
        self: &Arc<Self>,
        info: &AppendInfo,
        now: Timestamp,
        timeout: Duration,
    ) -> Result<(), ErrorCode> {
        if info.must_flush {
            let flushed: Result<(), _> =
                flush_all(&[(Arc::clone(self), info.last_offset + 1)], now).await.into_iter().collect();
            flushed.map_err(|error| AppendFailure::from(AppendError::from(error)).code())?;
        }
        match self.wait_for(wait_for(info), timeout).await {
            Acknowledgement::Done => Ok(()),
            Acknowledgement::NotEnoughReplicas => Err(ErrorCode::NotEnoughReplicasAfterAppend),
            Acknowledgement::Pending => Err(ErrorCode::RequestTimedOut),
            Acknowledgement::Lost => Err(ErrorCode::NotLeaderOrFollower),
        }
    }
}
