//! Share partitions of groups that have no more members on this node.

use std::sync::Arc;
use std::time::Duration;

use ottla_record::Timestamp;
use ottla_share::{RetryDelay, SharePartition};
use ottla_wire::ErrorCode;
use tokio::sync::Notify;

use super::{Inner, LedSharePartition, Phase};

/// How long a share partition waits for the one that it replaces to finish its writes.
const HAND_OVER_WAIT_MAX: Duration = Duration::from_secs(2);

/// Whether the group has members with sessions on this node. Without them an administrator may reset its offsets, so the next
/// member gets a share partition with newly loaded state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Use {
    Active,
    /// Since this time it only finishes its dead letters and remembers its delays.
    Retired(Timestamp),
    /// Another share partition waits until nothing is in flight here.
    Replaced,
}

impl LedSharePartition {
    /// Notes that the group has no more sessions on this node. Closes the share partition, unless the group has dead letters or
    /// delays, which outlast its members.
    pub(in crate::share) fn retire(&self) {
        let mut inner = self.inner.lock();
        inner.usage = Use::Retired(self.now());
        let limits = inner.settings.limits;
        let owes_letters = matches!(&inner.phase, Phase::Serving(core) if core.dead_letters_owed() > 0);
        if !owes_letters && !limits.has_dead_letters && limits.retry_delay == RetryDelay::NONE {
            return self.close_locked(&mut inner, ErrorCode::NotLeaderOrFollower);
        }
        inner.wake_fetches();
        self.close_if_finished(&mut inner);
    }

    /// Whether a retired share partition is at work, or has delays and was retired less than `age_max_ms` ago.
    pub(in crate::share) fn is_worth_keeping(&self, age_max_ms: i64) -> bool {
        let inner = self.inner.lock();
        let is_recent = matches!(inner.usage, Use::Retired(since) if self.now().0 - since.0 < age_max_ms);
        !matches!(inner.phase, Phase::Closed(_)) || inner.delays.is_some() && is_recent
    }

    /// Closes a retired share partition once nothing is in flight, so that its successor loads the results and does not repeat
    /// dead letters. Returns its state if it has delays.
    pub(super) async fn hand_over(&self) -> Option<Box<SharePartition>> {
        let changed = Arc::new(Notify::new());
        let is_closed = || {
            let mut inner = self.inner.lock();
            inner.usage = Use::Replaced;
            self.close_if_finished(&mut inner);
            inner.fetches.push(Arc::clone(&changed));
            matches!(inner.phase, Phase::Closed(_))
        };
        let closed = async {
            while !is_closed() {
                changed.notified().await;
            }
        };
        let _ = tokio::time::timeout(HAND_OVER_WAIT_MAX, closed).await;
        let mut inner = self.inner.lock();
        self.close_locked(&mut inner, ErrorCode::NotLeaderOrFollower);
        inner.delays.take()
    }

    pub(super) fn close_if_finished(&self, inner: &mut Inner) {
        let Phase::Serving(core) = &inner.phase else { return };
        let is_finished = match inner.usage {
            Use::Active => false,
            Use::Retired(_) => !core.is_busy() && core.dead_letters_owed() == 0,
            Use::Replaced => !core.is_busy(),
        };
        if is_finished {
            self.close_locked(inner, ErrorCode::NotLeaderOrFollower);
        }
    }
}
