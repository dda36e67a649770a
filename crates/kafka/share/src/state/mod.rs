//! The state machine of one partition of `__share_group_state`.

mod check;
mod config;
mod outcome;
mod partition;
mod record;
mod replay;
mod requests;
mod retention;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};

use ottla_coordinator::{Now, Timers, Token, WriteId, Writes, append_error};
use ottla_record::{Offset, Timestamp};
use ottla_wire::{ErrorCode, Uuid};

pub use config::ShareCoordinatorConfig;
pub use outcome::{Response, StateOutcome, StateReply};
pub use partition::StatePartition;
pub use record::ShareRecord;
pub use requests::{InitialState, Request};

use partition::PartitionState;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Write new snapshots of partitions that are seldom updated.
    Snapshots,
    /// Delete old records from the log.
    CutLog,
}

/// The share coordinator of one partition of `__share_group_state`.
///
/// Load it with [`replay`](Self::replay) and [`on_loaded`](Self::on_loaded); then it takes requests. Append the writes of an
/// outcome in order before handling the next event. Call [`written`](Self::written) once a write is appended, which is when it
/// takes effect, then [`committed`](Self::committed) once it is replicated; or [`failed`](Self::failed).
///
/// Every request gets one reply, which is held back until the state that it reports is committed.
#[derive(Debug)]
pub struct ShareCoordinator {
    config: ShareCoordinatorConfig,
    partitions: BTreeMap<StatePartition, PartitionState>,
    /// Snapshots and deletions that are appended but not committed, oldest first.
    unsafe_snapshots: VecDeque<(WriteId, StatePartition, Offset)>,
    /// Offset of the newest committed deletion.
    last_deletion: Option<Offset>,
    /// Records below this offset may be deleted.
    cut_below: Offset,
    /// The same, until [`take_cut`](Self::take_cut) has returned it.
    cut: Option<Offset>,
    timers: Timers<Timer>,
    writes: Writes<(), Response>,
    outcome: StateOutcome,
}

impl ShareCoordinator {
    /// Creates a coordinator without state.
    pub fn new(config: ShareCoordinatorConfig) -> Self {
        Self {
            config,
            partitions: BTreeMap::new(),
            unsafe_snapshots: VecDeque::new(),
            last_deletion: None,
            cut_below: Offset(0),
            cut: None,
            timers: Timers::default(),
            writes: Writes::default(),
            outcome: StateOutcome::default(),
        }
    }

    /// Call it when all records are replayed.
    pub fn on_loaded(&mut self, now: Now) -> StateOutcome {
        self.schedule(Timer::Snapshots, now, self.config.cold_snapshot_interval_ms);
        self.schedule(Timer::CutLog, now, self.config.cut_interval_ms);
        self.take_outcome()
    }

    /// Call it when another broker leads the partition: waiting requests fail.
    pub fn on_unloaded(mut self) -> Vec<StateReply> {
        let waiting = self.writes.take_all().into_iter().flat_map(|write| write.replies);
        waiting.map(|reply| failed_reply(reply, ErrorCode::NotCoordinator)).collect()
    }

    /// The records of a write are appended, the first at `base_offset`, and take effect.
    pub fn written(&mut self, id: WriteId, records: Vec<ShareRecord>, base_offset: Offset) {
        for (offset, record) in (base_offset.0..).zip(records) {
            if record.is_snapshot() {
                self.unsafe_snapshots.push_back((id, StatePartition::of(&record.key), Offset(offset)));
            }
            self.apply(record.key, record.value.map(|(value, _)| value));
        }
    }

    /// The records of a write, and all before them, are committed.
    pub fn committed(&mut self, id: WriteId) -> StateOutcome {
        if let Some(write) = self.writes.take(id) {
            self.outcome.replies.extend(write.replies);
        }
        while let Some((_, partition, offset)) =
            self.unsafe_snapshots.pop_front_if(|(written_by, ..)| *written_by <= id)
        {
            self.note_snapshot(&partition, offset);
        }
        self.take_outcome()
    }

    /// The records could not be appended, or it is unknown whether they will be committed.
    pub fn failed(&mut self, id: WriteId, error: ErrorCode) -> StateOutcome {
        if let Some(write) = self.writes.take(id) {
            tracing::warn!(%error, "cannot write share group state records");
            let error = append_error(error);
            self.outcome.replies.extend(write.replies.into_iter().map(|reply| failed_reply(reply, error)));
        }
        self.take_outcome()
    }

    /// The offset below which records may be deleted from the log, if it has moved since the last call.
    pub fn take_cut(&mut self) -> Option<Offset> {
        self.cut.take()
    }

    /// The monotonic time at which to call [`handle_timeout`](Self::handle_timeout), if no event comes before.
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        self.timers.next()
    }

    /// Runs the timers that are due.
    pub fn handle_timeout(&mut self, now: Now) -> StateOutcome {
        while let Some(timer) = self.timers.pop(now.steady) {
            match timer {
                Timer::Snapshots => {
                    self.write_cold_snapshots(now);
                    self.schedule(timer, now, self.config.cold_snapshot_interval_ms);
                }
                Timer::CutLog => {
                    self.cut_log();
                    self.schedule(timer, now, self.config.cut_interval_ms);
                }
            }
        }
        self.take_outcome()
    }

    /// Deletes the state of all partitions of deleted topics.
    pub fn handle_topics_deleted(&mut self, topics: &[Uuid]) -> StateOutcome {
        let gone = self.partitions.keys().filter(|partition| topics.contains(&partition.topic_id));
        let tombstones: Vec<ShareRecord> = gone.map(ShareRecord::tombstone).collect();
        self.write_many(tombstones);
        self.take_outcome()
    }

    /// Writes records that no request waits for. They may be split into several batches.
    fn write_many(&mut self, records: Vec<ShareRecord>) {
        if !records.is_empty() {
            let mut write = self.writes.begin(records, ());
            write.atomic = false;
            self.outcome.writes.push(write);
        }
    }

    /// Sends the reply, or holds it back until all earlier writes are committed, since it may report them.
    fn reply(&mut self, token: Token, response: Response) {
        let left = self.writes.hold(StateReply { token, response });
        self.outcome.replies.extend(left);
    }

    fn schedule(&mut self, timer: Timer, now: Now, milliseconds: i64) {
        self.timers.schedule(timer, Timestamp(now.steady.0.saturating_add(milliseconds)));
    }

    fn take_outcome(&mut self) -> StateOutcome {
        std::mem::take(&mut self.outcome)
    }
}

fn failed_reply(reply: StateReply, error: ErrorCode) -> StateReply {
    StateReply { token: reply.token, response: reply.response.into_failure(error) }
}
