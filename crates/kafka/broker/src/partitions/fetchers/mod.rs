//! Copies the partitions that other brokers lead.
//!
//! For each source broker there are up to `num.replica.fetchers` [`Fetcher`]s, or one for each IO pool if that is more. Each is a task of
//! a pool with a connection of its own. One request fetches all partitions of a fetcher. `Fetchers` follows the
//! metadata and assigns partitions to fetchers.

pub mod fetcher;
mod freshness;
mod isr;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};

use ottla_record::LeaderEpoch;
use ottla_replica::TopicIdPartition;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{Partition, Partitions};
use crate::internode::Peers;
use crate::io_pool::IoPool;
use fetcher::{Fetcher, FetcherOptions};
pub(super) use isr::IsrSender;

/// A fetcher: its source broker, and its number among the fetchers of that broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FetcherId {
    source: i32,
    number: u32,
    /// Such partitions have fetchers of their own, so that no others wait for the store.
    takes_references: bool,
}

/// A partition that a fetcher must start or stop copying.
#[derive(Debug)]
pub enum Change {
    Follow { partition: Arc<Partition>, epoch: LeaderEpoch, turn: u32 },
    Forget(TopicIdPartition),
}

/// Messages to a fetcher.
#[derive(Debug, Default)]
pub struct Inbox {
    state: Mutex<InboxState>,
    notify: Notify,
    stopped: Notify,
}

#[derive(Debug, Default)]
struct InboxState {
    changes: Vec<Change>,
    has_new_partition: bool,
}

impl Inbox {
    pub fn change(&self, change: Change) {
        let mut state = self.state.lock();
        state.has_new_partition |= matches!(change, Change::Follow { .. });
        state.changes.push(change);
        drop(state);
        self.notify.notify_one();
    }

    fn stop(&self) {
        self.stopped.notify_one();
    }

    /// Waits until there is a partition to copy that the last request lacks.
    async fn has_new_partition(&self) {
        while !self.state.lock().has_new_partition {
            self.notify.notified().await;
        }
    }
}

/// A running fetcher, which stops when this is dropped.
struct Running {
    inbox: Arc<Inbox>,
    /// Number of its partitions.
    partitions: usize,
}

/// All fetchers of a node.
#[derive(Default)]
pub(super) struct Fetchers {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// `None` before this node can connect to others.
    connected: Option<Connected>,
    running: BTreeMap<FetcherId, Running>,
    /// The fetcher of each partition, and the leader epoch in which it copies.
    assigned: BTreeMap<TopicIdPartition, (FetcherId, LeaderEpoch)>,
    /// `None` before the first partition.
    isr: Option<IsrSender>,
}

/// What fetchers need to run.
struct Connected {
    peers: Arc<dyn Peers>,
    pools: Arc<[IoPool]>,
    /// Each fetcher holds a copy of the sender, so that the receiver notices the end of the last one.
    alive: (mpsc::Sender<()>, mpsc::Receiver<()>),
}

impl Partitions {
    /// From now on, copies partitions that other brokers lead, and sends changes of in-sync replicas to the controller.
    /// Called once this node can connect to others.
    pub fn connect(self: &Arc<Self>, peers: Arc<dyn Peers>, pools: Arc<[IoPool]>) {
        self.start_repairs(Arc::clone(&peers));
        self.fetchers.state.lock().connected = Some(Connected { peers, pools, alive: mpsc::channel() });
        for topic in self.topics().iter() {
            topic.partitions().for_each(|partition| self.assign_fetcher(partition));
        }
    }

    /// Assigns a partition to the fetcher for its current leader, and removes it from any other. If this node leads it,
    /// no fetcher copies it.
    pub(super) fn assign_fetcher(self: &Arc<Self>, partition: &Arc<Partition>) {
        let mut state = self.fetchers.state.lock();
        let Some(Connected { peers, pools, .. }) = &state.connected else { return };
        // A fetcher keeps one core busy at most, and a machine with many cores has more to copy.
        let configured = self.config.load().keys.replication.num_replica_fetchers;
        let fetchers = configured.max(i32::try_from(pools.len()).unwrap_or(1));
        if state.isr.is_none() {
            match IsrSender::start(self, Arc::clone(peers)) {
                Ok(isr) => state.isr = Some(isr),
                Err(error) => {
                    tracing::error!(%error, "cannot start the thread that updates in-sync replicas")
                }
            }
        }
        let (id, takes_references) = (partition.id(), partition.topic().settings().crosses_by_store);
        let wanted = partition.source().filter(|_| !partition.is_retired()).map(|(source, epoch)| {
            (FetcherId { source, number: fetcher_number(&id, fetchers), takes_references }, epoch)
        });
        if state.assigned.get(&id) == wanted.as_ref() {
            return;
        }
        let former = state.assigned.remove(&id).map(|(former, _)| former);
        let is_same_fetcher = former == wanted.map(|(fetcher, _)| fetcher);
        if let Some(former) = former.filter(|_| !is_same_fetcher) {
            state.forget(former, id);
        }
        let Some((fetcher, epoch)) = wanted else { return };
        let State { connected: Some(connected), running, assigned, .. } = &mut *state else { return };
        let number = running.len();
        let running =
            running.entry(fetcher).or_insert_with(|| self.start_fetcher(connected, fetcher, number));
        running.partitions += usize::from(!is_same_fetcher);
        partition.note_current(self.current_until());
        let turn = partition.fetcher_turn.fetch_add(1, Ordering::AcqRel).wrapping_add(1);
        running.inbox.change(Change::Follow { partition: Arc::clone(partition), epoch, turn });
        assigned.insert(id, (fetcher, epoch));
    }

    /// Removes a partition that is out of use from its fetcher.
    pub(super) fn remove_from_fetcher(&self, partition: &Partition) {
        let (mut state, id) = (self.fetchers.state.lock(), partition.id());
        if let Some((fetcher, _)) = state.assigned.remove(&id) {
            state.forget(fetcher, id);
        }
    }

    /// Starts the node's fetcher with this number, in the next pool in turn.
    fn start_fetcher(self: &Arc<Self>, connected: &Connected, id: FetcherId, number: usize) -> Running {
        let Connected { peers, pools, alive } = connected;
        let inbox = Arc::new(Inbox::default());
        let options = FetcherOptions {
            source: id.source,
            partitions: Arc::downgrade(self),
            line: Arc::clone(peers).line(id.source),
            inbox: Arc::clone(&inbox),
        };
        let alive = alive.0.clone();
        pools[number % pools.len()].spawn(async move {
            Fetcher::new(options).taking_references(id.takes_references).run().await;
            drop(alive);
        });
        Running { inbox, partitions: 0 }
    }

    /// Stops fetchers without partitions. The metadata thread does not wait for their end.
    pub(super) fn stop_idle_fetchers(&self) {
        self.fetchers.state.lock().running.retain(|_, running| running.partitions > 0);
    }

    /// Stops all fetchers, and waits until none uses a log any more.
    pub(super) fn stop_fetchers(&self) {
        let State { connected, running, isr, .. } = std::mem::take(&mut *self.fetchers.state.lock());
        drop(running);
        if let Some(Connected { alive: (sender, ended), .. }) = connected {
            drop(sender);
            let _ = ended.recv();
        }
        if let Some(isr) = isr {
            isr.stop();
        }
    }
}

impl State {
    fn forget(&mut self, fetcher: FetcherId, partition: TopicIdPartition) {
        if let Some(running) = self.running.get_mut(&fetcher) {
            running.partitions -= 1;
            running.inbox.change(Change::Forget(partition));
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.inbox.stop();
    }
}

/// The number of the fetcher for a partition. It never changes, and spreads partitions evenly.
fn fetcher_number(partition: &TopicIdPartition, fetchers: i32) -> u32 {
    let mut hasher = DefaultHasher::new();
    partition.topic.hash(&mut hasher);
    let spread = hasher.finish().wrapping_add(partition.partition.unsigned_abs().into());
    u32::try_from(spread % u64::from(fetchers.max(1).unsigned_abs())).unwrap_or(0)
}
