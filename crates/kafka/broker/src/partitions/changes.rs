//! Tells fetch sessions which partitions have changed, so that a fetch costs nothing for the others.
//!
//! A session has one [`SessionChanges`], and a [`Watch`] at each of its partitions. A partition that changes adds itself to the
//! session's list once, until the session takes the list and reads it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use super::Partition;
use super::waiters::Progress;

/// The partitions of a session that have changed since it last took them.
#[derive(Debug)]
pub struct SessionChanges {
    /// A follower waits for appended bytes, a consumer for those below the high watermark.
    is_of_follower: bool,
    state: Mutex<Changes>,
}

#[derive(Debug, Default)]
struct Changes {
    changed: Vec<Arc<Watch>>,
    /// Their new bytes.
    bytes: i64,
    /// Whether a partition has another leader or was deleted, so that a fetch must not wait.
    has_moved: bool,
    /// The session's waiting fetch, and the bytes that it waits for.
    waiter: Option<(Waker, i64)>,
}

/// A partition that a session watches.
#[derive(Debug)]
pub(super) struct Watch {
    /// The partition's slot in the session.
    slot: usize,
    session: Arc<SessionChanges>,
    /// Whether it is in the session's list. It changes only under the session's lock.
    is_listed: AtomicBool,
}

/// The session's hold on a [`Watch`], which ends when it is dropped.
#[derive(Debug)]
pub(crate) struct WatchedPartition {
    partition: Arc<Partition>,
    watch: Arc<Watch>,
}

impl SessionChanges {
    pub(crate) fn new(is_of_follower: bool) -> Arc<Self> {
        Arc::new(Self { is_of_follower, state: Mutex::default() })
    }

    /// Watches a partition. The session must read it afterwards, since earlier changes are not listed.
    pub(crate) fn watch(self: &Arc<Self>, partition: &Arc<Partition>, slot: usize) -> WatchedPartition {
        let watch = Watch { slot, session: Arc::clone(self), is_listed: AtomicBool::new(false) };
        let watch = Arc::new(watch);
        partition.waiters().add_watch(Arc::clone(&watch));
        WatchedPartition { partition: Arc::clone(partition), watch }
    }

    /// Takes the slots of the changed partitions. The session must read them afterwards.
    pub(crate) fn take(&self, mut changed: impl FnMut(usize)) {
        let mut state = self.state.lock();
        (state.bytes, state.has_moved) = (0, false);
        for watch in state.changed.drain(..) {
            // Before the partition is read: a later change lists it again.
            watch.is_listed.store(false, Ordering::SeqCst);
            changed(watch.slot);
        }
    }

    /// Ready once there are this many new bytes since the last `SessionChanges::take`, or a partition has moved.
    pub fn poll_bytes(&self, context: &Context<'_>, missing: i64) -> Poll<()> {
        let mut state = self.state.lock();
        if state.has_moved || state.bytes >= missing {
            return Poll::Ready(());
        }
        // If the fetch ends for another reason, the waker stays until the next one. Waking it does no harm.
        state.waiter = Some((context.waker().clone(), missing));
        Poll::Pending
    }

    /// Called after the session has dropped its watches. The listed ones would keep this alive, as it keeps them.
    pub(crate) fn close(&self) {
        *self.state.lock() = Changes::default();
    }
}

impl Watch {
    /// Lists the partition, and wakes the waiting fetch if that has all it waits for.
    fn note(self: &Arc<Self>, bytes: u32, has_moved: bool) {
        if bytes == 0 && !has_moved && self.is_listed.load(Ordering::SeqCst) {
            return;
        }
        let mut guard = self.session.state.lock();
        let state = &mut *guard;
        if !self.is_listed.load(Ordering::Relaxed) {
            self.is_listed.store(true, Ordering::Relaxed);
            state.changed.push(Arc::clone(self));
        }
        state.bytes = state.bytes.saturating_add(bytes.into());
        state.has_moved |= has_moved;
        let done = state.waiter.take_if(|(_, missing)| has_moved || state.bytes >= *missing);
        drop(guard);
        if let Some((waker, _)) = done {
            waker.wake();
        }
    }
}

impl WatchedPartition {
    pub(crate) fn partition(&self) -> &Partition {
        &self.partition
    }

    /// Whether this is the partition. One that was deleted and created again is another.
    pub(crate) fn is(&self, partition: &Arc<Partition>) -> bool {
        Arc::ptr_eq(&self.partition, partition)
    }
}

impl Drop for WatchedPartition {
    fn drop(&mut self) {
        self.partition.waiters().remove_watch(&self.watch);
    }
}

/// The sessions that watch a partition.
#[derive(Debug, Default)]
pub(super) struct Watches(Mutex<Vec<Arc<Watch>>>);

impl Watches {
    pub(super) fn add(&self, watch: Arc<Watch>) {
        self.0.lock().push(watch);
    }

    pub(super) fn remove(&self, watch: &Arc<Watch>) {
        self.0.lock().retain(|other| !Arc::ptr_eq(other, watch));
    }

    /// Lists the partition in the sessions that can see the progress, and wakes the fetches that have all they wait for.
    pub(super) fn note_progress(&self, progress: &Progress) {
        for watch in self.0.lock().iter() {
            if watch.session.is_of_follower {
                watch.note(progress.appended_bytes, false);
            } else if progress.visible_bytes > 0 {
                watch.note(progress.visible_bytes, false);
            }
        }
    }

    /// Lists the partition in all sessions.
    pub(super) fn note_change(&self) {
        self.0.lock().iter().for_each(|watch| watch.note(0, false));
    }

    /// Lists the partition in all sessions, and wakes their fetches.
    pub(super) fn note_move(&self) {
        self.0.lock().iter().for_each(|watch| watch.note(0, true));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Rig;

    fn ids(changes: &SessionChanges) -> Vec<usize> {
        let mut ids = Vec::new();
        changes.take(|slot| ids.push(slot));
        ids
    }

    #[test]
    fn changed_partitions_are_listed_once() {
        let rig = Rig::new();
        rig.create_topic(3);
        let changes = SessionChanges::new(true);
        let watched: Vec<_> =
            (0..3).map(|index| changes.watch(&rig.partition(index), index as usize)).collect();
        for index in [2, 0, 2] {
            rig.append(index, 1);
        }
        assert_eq!(ids(&changes), [2, 0]);
        assert_eq!(ids(&changes), [0; 0]);
        rig.append(0, 1);
        assert_eq!(ids(&changes), [0]);
        drop(watched);
        rig.append(0, 1);
        assert_eq!(ids(&changes), [0; 0]);
    }

    #[test]
    fn fetch_waits_for_bytes() {
        let rig = Rig::new();
        rig.create_topic(1);
        let changes = SessionChanges::new(true);
        let _watched = changes.watch(&rig.partition(0), 0);
        let has = |bytes| changes.poll_bytes(&Context::from_waker(Waker::noop()), bytes).is_ready();
        assert!(!has(1));
        rig.append(0, 1);
        assert!(has(1) && !has(1 << 30));
        ids(&changes);
        assert!(!has(1));
        rig.partition(0).waiters().wake_all();
        assert!(has(1 << 30));
    }

    #[test]
    fn consumer_waits_for_the_high_watermark() {
        let rig = Rig::new();
        rig.create_topic(1);
        let (changes, partition) = (SessionChanges::new(false), rig.partition(0));
        let _watched = changes.watch(&partition, 0);
        let progress =
            Progress { high_watermark: partition.high_watermark(), visible_bytes: 0, appended_bytes: 9 };
        partition.announce(&progress);
        assert_eq!(ids(&changes), [0; 0]);
        partition.announce(&Progress { visible_bytes: 9, appended_bytes: 0, ..progress });
        assert_eq!(ids(&changes), [0]);
    }
}
