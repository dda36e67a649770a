//! Reports failed log directories and moved replicas to the controller, and fatal failures to the node.

use std::sync::Arc;

use ottla_broker::partitions::{DirectoryLosses, Relocations};
use ottla_quorum::ControllerHandle;
use tokio::sync::watch;
use tracing::error;

/// The sources of events, and the channel for the cause of a fatal failure.
pub(super) struct FailureWatch {
    pub(super) controller: ControllerHandle,
    pub(super) losses: DirectoryLosses,
    pub(super) relocations: Arc<Relocations>,
    pub(super) failed: watch::Sender<Option<Arc<str>>>,
}

/// Reports events until `stop` or a fatal failure.
pub(super) async fn watch_for_failures(mut watch: FailureWatch, mut stop: watch::Receiver<bool>) {
    let cause = tokio::select! {
        cause = watch.fatal_failure() => cause,
        _ = stop.wait_for(|stop| *stop) => return,
    };
    error!(%cause, "the node must stop");
    watch.failed.send_replace(Some(cause));
}

impl FailureWatch {
    /// Returns only the cause of a fatal failure.
    async fn fatal_failure(&mut self) -> Arc<str> {
        loop {
            tokio::select! {
                // If the target directory of a move fails, the replica stays where it is. The controller must know that before it
                // learns of the failed directory, or it would elect another leader.
                biased;
                cause = self.controller.failed() => return cause,
                replicas = self.relocations.next() => {
                    // After an error, the move reports it again.
                    let _ = self.controller.assign_directories(replicas).await;
                    continue;
                }
                changed = self.losses.changed() => {
                    if changed.is_err() {
                        return std::future::pending().await;
                    }
                }
            }
            let losses = self.losses.borrow_and_update().clone();
            if losses.none_left {
                return "all log directories have failed".into();
            }
            // An error means that the controller's thread has failed, which the next iteration notices.
            let _ = self.controller.fail_directories(losses.offline).await;
        }
    }
}
