//! A task of a view within an epoch.
//!
//! The tasks read their sources up to a cut, and exchange changes until none has work left. Their state then equals the query at that cut,
//! since operators depend only on the sum of their changes. A commit may come earlier: the changes between tasks and the unpublished
//! records are then stored with the state, so memory does not limit an epoch.

use std::sync::Arc;

use super::outbox::Outbox;
use super::queue::{Collection, Queue, bytes_of, value_of};
use super::{Circuit, CircuitTask, Progress, Staleness, Step, Stepped, ViewRecord};
use crate::Failure;
use crate::state::TaskState;

/// Changes from other tasks form one input up to this size.
const INPUT_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub struct ViewTask {
    pub circuit: Box<dyn CircuitTask>,
    pub progress: Progress,
    mailbox: Queue,
    outbox: Outbox,
}

/// What a step leaves to its runner.
#[derive(Debug, Default)]
pub struct TaskOutput {
    pub has_worked: bool,
    /// Changes to [deliver](ViewTask::deliver), each with its task.
    pub exchanged: Vec<(i32, Vec<u8>)>,
    pub problems: Vec<String>,
}

impl ViewTask {
    pub fn open(view: Arc<dyn Circuit>, circuit: Box<dyn CircuitTask>, state: &TaskState) -> Self {
        Self {
            circuit,
            progress: Progress::default(),
            mailbox: Queue::open(Collection::Mailbox, state),
            outbox: Outbox::open(view, state),
        }
    }

    /// Adds changes from another task.
    pub fn deliver(&mut self, changes: Vec<u8>) {
        self.mailbox.push(vec![value_of(Some(changes))]);
    }

    /// Whether it needs another step. Only a task without work may be given records, which its next step then takes.
    pub fn has_work(&self) -> bool {
        self.progress.has_backlog || !self.mailbox.is_empty()
    }

    /// The size of the delivered changes in memory.
    pub const fn mail_bytes(&self) -> usize {
        self.mailbox.unstored_bytes
    }

    /// The memory that a commit would free, beside the changes of the state.
    pub const fn buffered_bytes(&self) -> usize {
        self.mail_bytes() + self.outbox.bytes
    }

    /// Does a limited amount of work, with at most `count_max` deliveries.
    pub fn step(&mut self, state: &mut TaskState, now: i64, count_max: usize) -> Result<TaskOutput, Failure> {
        let mut mail = Vec::new();
        let mut bytes = 0;
        while !self.progress.has_backlog
            && bytes < INPUT_BYTES
            && mail.len() < count_max
            && let Some(item) = self.mailbox.pop(state)
        {
            bytes += item.iter().filter_map(bytes_of).map(<[u8]>::len).sum::<usize>();
            mail.extend(item);
        }
        if !mail.is_empty() {
            self.circuit.receive(&mut mail.iter().filter_map(bytes_of));
        }

        let mut step = Step::new(state, &mut self.progress, now);
        let has_worked = self.circuit.step(&mut step)? != Stepped::Nothing;
        self.outbox.add(step.records);
        Ok(TaskOutput { has_worked, exchanged: step.exchanged, problems: step.problems })
    }

    /// Frees the memory that the largest epoch has needed, unless the task has work.
    pub fn release_buffers(&mut self, state: &mut TaskState) {
        // The readers of a stale task know the sources of the next build.
        if !self.has_work() && self.progress.staleness == Staleness::None {
            self.circuit.release_buffers();
            state.release_buffers();
        }
    }

    /// Prepares a commit within the epoch.
    pub fn store(&mut self, state: &mut TaskState) -> Result<(), Failure> {
        self.mailbox.store(state);
        self.outbox.store(state)
    }

    /// Whether a commit has stored unpublished records. The epoch then needs one more such commit before they are taken.
    pub fn has_stored_records(&self) -> bool {
        self.outbox.has_stored()
    }

    /// The net change of the epoch, or its next part while the task [has stored records](Self::has_stored_records).
    pub fn take_records(&mut self, state: &mut TaskState) -> Result<Vec<ViewRecord>, Failure> {
        match self.has_stored_records() {
            true => self.outbox.take_stored(state),
            false => self.outbox.take_unstored(&state.committed()),
        }
    }
}
