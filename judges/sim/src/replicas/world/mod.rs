//! A small cluster with one partition: `ottla-replica` on several brokers, the real controller, and a network that
//! delays, loses and reorders messages. Time only passes when a test advances it.
//!
//! A [`Plant`] is a bug in the code that drives `ottla-replica`, to prove that the checkers find it.

mod broker;
mod controller;
mod log;
mod network;
mod truth;

use std::collections::{BTreeMap, BTreeSet};

use ottla_controller::image::LeaderRecoveryState;
use ottla_record::Timestamp;
use ottla_replica::{Acknowledgement, Settings};

use broker::{Broker, Role, SETTINGS};
use controller::Metadata;
use network::Message;
use truth::Truth;

/// A bug in the code that drives `ottla-replica`, to prove that the checkers find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// The high watermark advances although too few replicas are in sync (KAFKA-15583).
    MinIsrIgnored,
    /// A fetch does not name the sender's broker epoch, so a broker with a wiped disk passes for its former self
    /// (KAFKA-15221).
    ProcessUnknown,
    /// A follower uses the high watermark of a response that reports diverging logs (KAFKA-14704).
    HighWatermarkOfDiverging,
    /// A produce request only waits for an offset, not for the leader epoch (KAFKA-1148).
    WaitsByOffset,
    /// A follower uses the response to a request from another position.
    LateAnswers,
    /// A leader uses a smaller ISR before the controller has confirmed it.
    ShrinksAtOnce,
    /// A restarted broker applies metadata from before its registration, so it may lead on in an epoch whose last
    /// records it has lost (KAFKA-10527).
    OldMetadataAtStart,
}

impl Plant {
    /// All planted bugs.
    pub const ALL: [Self; 7] = [
        Self::MinIsrIgnored,
        Self::ProcessUnknown,
        Self::HighWatermarkOfDiverging,
        Self::WaitsByOffset,
        Self::LateAnswers,
        Self::ShrinksAtOnce,
        Self::OldMetadataAtStart,
    ];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::MinIsrIgnored => "min-isr-ignored",
            Self::ProcessUnknown => "process-unknown",
            Self::HighWatermarkOfDiverging => "high-watermark-of-diverging",
            Self::WaitsByOffset => "waits-by-offset",
            Self::LateAnswers => "late-answers",
            Self::ShrinksAtOnce => "shrinks-at-once",
            Self::OldMetadataAtStart => "old-metadata-at-start",
        }
    }
}

/// The controller's node id.
pub(crate) const CONTROLLER: i32 = 100;

pub(crate) struct Cluster {
    pub(crate) now: Timestamp,
    pub(crate) brokers: BTreeMap<i32, Broker>,
    metadata: Metadata,
    network: Vec<Message>,
    /// Pairs of nodes that are disconnected.
    disconnected: BTreeSet<(i32, i32)>,
    plant: Option<Plant>,
    next_value: u64,
    /// The controller's state of the partition in the last line about it.
    last_noted_state: String,
    pub(crate) truth: Truth,
    pub(crate) trace: Vec<String>,
}

type Checked = Result<(), String>;

impl Cluster {
    pub(crate) fn new(brokers: i32, plant: Option<Plant>) -> Self {
        let now = Timestamp(1_000_000);
        let metadata = Metadata::new(now, brokers);
        let settings = match plant {
            Some(Plant::MinIsrIgnored) => Settings { min_insync_replicas: 1, ..SETTINGS },
            _ => SETTINGS,
        };
        let broker = |id| (id, Broker::new(id, settings));
        let mut cluster = Self {
            now,
            brokers: (1..=brokers).map(broker).collect(),
            metadata,
            network: Vec::new(),
            disconnected: BTreeSet::new(),
            plant,
            next_value: 0,
            last_noted_state: String::new(),
            truth: Truth::default(),
            trace: Vec::new(),
        };
        cluster.last_noted_state = cluster.state();
        for id in 1..=brokers {
            let registered = ottla_replica::Brokers::serving(cluster.metadata.newest(), id);
            cluster.broker(id).epoch = registered.map(|broker| broker.epoch);
            cluster.apply_view(id, 0).expect("an empty log");
        }
        cluster
    }

    pub(crate) fn broker(&mut self, id: i32) -> &mut Broker {
        self.brokers.get_mut(&id).expect("a broker of the cluster")
    }

    /// The partition's state at the controller.
    fn state(&self) -> String {
        let partition = self.metadata.registration();
        let (leader, epoch, isr) = (partition.leader, partition.leader_epoch, &partition.isr);
        let mut state = match leader {
            ..0 => format!("no leader in epoch {epoch}, ISR {isr:?}"),
            _ => format!("{leader} leads in epoch {epoch}, ISR {isr:?}"),
        };
        if !partition.elr.is_empty() {
            state += &format!(", ELR {:?}", partition.elr);
        }
        if partition.leader_recovery_state == LeaderRecoveryState::Recovering {
            state += ", recovering";
        }
        state
    }

    /// Adds a line to the trace if the controller's state has changed.
    fn note_controller_state(&mut self) {
        let state = self.state();
        if state != self.last_noted_state {
            self.note(format!("controller: {state}"));
            self.last_noted_state = state;
        }
    }

    fn note(&mut self, what: impl Into<String>) {
        self.trace.push(what.into());
    }

    fn is_disconnected(&self, one: i32, other: i32) -> bool {
        self.disconnected.contains(&(one.min(other), one.max(other)))
    }

    /// Disconnects or reconnects two nodes.
    pub(crate) fn set_disconnected(&mut self, one: i32, other: i32, is_disconnected: bool) {
        let pair = (one.min(other), one.max(other));
        let _ =
            if is_disconnected { self.disconnected.insert(pair) } else { self.disconnected.remove(&pair) };
    }

    pub(crate) fn reconnect_all(&mut self) {
        self.disconnected.clear();
    }

    /// A broker applies the next version of the metadata, if there is one.
    pub(crate) fn read_metadata(&mut self, id: i32) -> Result<bool, String> {
        let next = self.broker(id).view + 1;
        let is_reachable = self.broker(id).epoch.is_some() && !self.is_disconnected(id, CONTROLLER);
        if !is_reachable || next >= self.metadata.views.len() {
            return Ok(false);
        }
        self.apply_view(id, next)?;
        Ok(true)
    }

    fn apply_view(&mut self, id: i32, number: usize) -> Checked {
        let (now, partition) = (self.now, self.metadata.partition);
        let view = self.metadata.views[number].1.clone();
        let broker = self.broker(id);
        broker.view = number;
        let what = broker.apply_metadata(now, &view, partition);
        self.trace.extend(what);
        self.check(id)
    }

    fn view(&self, id: i32) -> controller::View {
        self.metadata.views[self.brokers[&id].view].1.clone()
    }

    /// A producer sends a record with `acks=all`.
    pub(crate) fn produce(&mut self, id: i32) -> Checked {
        self.next_value += 1;
        let (now, value, view, partition) =
            (self.now, self.next_value, self.view(id), self.metadata.partition);
        match self.broker(id).produce(now, value, &view, partition) {
            Some(record) => {
                let offset = self.brokers[&id].log.end() - 1;
                self.note(format!("{id} appends {value} at offset {offset}"));
                self.truth.appended(offset, record)?;
            }
            None if self.brokers[&id].leader().is_some() => self.note(format!("{id} refuses {value}")),
            None => {}
        }
        self.check(id)
    }

    /// The leader deletes replicated records.
    pub(crate) fn delete_below(&mut self, id: i32, offset: i64) {
        let broker = self.broker(id);
        if broker.leader().is_some() {
            let offset = offset.min(broker.log.high_watermark);
            broker.log.delete_below(offset);
            self.truth.deleted(offset);
            self.note(format!("{id} deletes the records below offset {offset}"));
        }
    }

    /// The leader checks which followers have fallen behind.
    pub(crate) fn check_followers(&mut self, id: i32) -> Checked {
        let (now, partition) = (self.now, self.metadata.partition);
        let view = self.view(id);
        let broker = self.broker(id);
        let Role::Leads(leader) = &mut broker.role else { return Ok(()) };
        let outcome = leader.check_followers(now);
        let granted = outcome.proposal.clone();
        broker.apply(partition, outcome);
        if let Some(proposal) = granted.filter(|_| self.plant == Some(Plant::ShrinksAtOnce)) {
            let broker = self.broker(id);
            let Role::Leads(leader) = &mut broker.role else { return Ok(()) };
            let isr = ottla_replica::CommittedIsr {
                leader_epoch: proposal.leader_epoch,
                partition_epoch: proposal.partition_epoch,
                isr: proposal.isr.iter().map(|replica| replica.broker).collect(),
            };
            let (outcome, _) = leader.handle_answer(now, &proposal, Ok(&isr), &view);
            broker.apply(partition, outcome);
        }
        self.check(id)
    }

    /// Ends a broker's process.
    pub(crate) fn end(&mut self, id: i32, end: End) {
        let broker = self.broker(id);
        broker.stopped = broker.epoch.filter(|_| end == End::Stopped);
        if end == End::PowerLost {
            let flushed = broker.log.flushed;
            broker.log.truncate(flushed);
        }
        if end != End::Stopped {
            // The high watermark of the last checkpoint.
            broker.log.high_watermark = broker.log.high_watermark.min(broker.log.flushed);
        }
        broker.end();
        let log_end = broker.log.end();
        self.note(match end {
            End::Stopped => format!("{id} stops"),
            End::Killed => format!("{id} is killed"),
            End::PowerLost => format!("{id} loses power and all records from offset {log_end} on"),
        });
    }

    /// Starts a broker, or retries its registration. The broker applies no metadata from before its registration: with
    /// that it might lead in an epoch whose last records it has lost.
    pub(crate) fn start(&mut self, id: i32) -> Checked {
        let now = self.now;
        if self.is_disconnected(id, CONTROLLER) {
            return Ok(());
        }
        let broker = self.broker(id);
        if !broker.is_up() {
            broker.start += 1;
        }
        if broker.epoch.is_some() {
            return Ok(());
        }
        let (start, stopped) = (broker.start, broker.stopped);
        let Some(epoch) = self.metadata.register(now, id, start, stopped) else { return Ok(()) };
        self.broker(id).epoch = Some(epoch);
        self.note(format!("{id} is registered"));
        self.note_controller_state();
        match self.plant {
            Some(Plant::OldMetadataAtStart) => self.apply_view(id, self.brokers[&id].view),
            _ => self.apply_view(id, self.metadata.views.len() - 1),
        }
    }

    /// Advances time; brokers that reach the controller send heartbeats.
    pub(crate) fn advance(&mut self, ms: i64) {
        let until = self.now.0 + ms;
        while self.now.0 < until {
            self.now = Timestamp(until.min(self.now.0 + 2000));
            let is_alive =
                |broker: &&Broker| broker.epoch.is_some() && !self.is_disconnected(broker.id, CONTROLLER);
            let alive: Vec<i32> = self.brokers.values().filter(is_alive).map(|broker| broker.id).collect();
            for id in alive {
                let replayed = self.metadata.views[self.brokers[&id].view].0;
                self.metadata.heartbeat(self.now, id, replayed + -1);
            }
            self.metadata.advance(self.now);
            self.note_controller_state();
        }
    }

    /// The other brokers report one as silent.
    pub(crate) fn report_slow(&mut self, id: i32) {
        let others: Vec<i32> = self.brokers.keys().copied().filter(|other| *other != id).collect();
        self.metadata.report_silent(self.now, id, &others);
        self.note_controller_state();
    }

    /// Brokers that have all acknowledged records, as far as the controller knows.
    pub(crate) fn eligible(&self) -> Vec<i32> {
        let partition = self.metadata.registration();
        partition.isr.iter().chain(&partition.elr).copied().collect()
    }

    pub(crate) fn registration(&self) -> &ottla_controller::image::PartitionRegistration {
        self.metadata.registration()
    }

    /// Records the results of an event at one broker and runs the checkers.
    fn check(&mut self, id: i32) -> Checked {
        let by_offset_alone = self.plant == Some(Plant::WaitsByOffset);
        for (offset, record, acknowledgement) in self.broker(id).finished_waits(by_offset_alone) {
            self.trace.push(match acknowledgement {
                Acknowledgement::Done => format!("{id} acknowledges {}", record.value),
                other => format!("{id} cannot acknowledge {}: {other:?}", record.value),
            });
            if acknowledgement == Acknowledgement::Done {
                self.truth.acknowledge(offset, record)?;
            }
        }
        let Self { truth, brokers, metadata, .. } = self;
        truth.read(&brokers[&id].log)?;
        let registration = metadata.registration();
        match brokers.get(&registration.leader) {
            Some(leader) if leader.leads_in(registration.leader_epoch) => {
                truth.check_leader(leader.id, &leader.log)
            }
            _ => Ok(()),
        }
    }
}

/// How a process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Stopped,
    Killed,
    PowerLost,
}
