//! The memory of a task, which goes back to the worker's budget when the task ends.

use std::sync::Arc;

use ottla_connect_core::{MemoryBudget, TaskMemory};
use parking_lot::Mutex;

/// The budget of a worker.
pub(super) type Budget = Arc<Mutex<MemoryBudget>>;

/// What a task holds of the budget.
pub(super) struct Memory {
    budget: Budget,
    task: TaskMemory,
}

impl Memory {
    pub(super) fn new(budget: &Budget) -> Self {
        let task = TaskMemory::new(&mut budget.lock());
        Self { budget: Arc::clone(budget), task }
    }

    /// Takes room for records. If there is none, those before must first leave the memory.
    pub(super) fn take(&mut self, bytes: usize) -> bool {
        self.task.take(bytes, &mut self.budget.lock())
    }

    /// No record is in memory.
    pub(super) fn clear(&mut self) {
        self.task.clear(&mut self.budget.lock());
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        self.task.end(&mut self.budget.lock());
    }
}
