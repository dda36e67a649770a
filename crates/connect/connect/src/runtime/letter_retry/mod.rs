//! Runs the records of a sink's dead letters through that sink again. Their own topics get nothing.
//!
//! A request is stored in the topic of states, and restarts the tasks. Task 0 waits until all have left their group, and does the
//! work (`run`) while the others wait: no newer record can be written meanwhile. It stores its progress, so that any worker goes on
//! after a crash. A letter only names its record, which is read from its own topic: a user who can write letters cannot feed the
//! sink, and a record that was erased stays so.

mod mode;
mod reader;
pub(super) mod requests;
mod run;
#[cfg(test)]
mod tests;

use std::time::Duration;

use ottla_connect_core::{TaskContext, TaskError};
use ottla_connect_data::topics::{LetterState, Settings, StatusRecord};

use super::sink::Start;
use super::state::statuses;
use super::task::{LEFT_OUT, Order, Task};
use super::worker::Worker;
use crate::letters::TOPIC;

/// The time between two looks at what a retry waits for.
const PAUSE: Duration = Duration::from_millis(100);

/// Returns once the task's sink has no retry under way, or the task is told to stop.
pub(super) async fn attend(task: &mut Task, context: &TaskContext, start: Start) -> Result<(), TaskError> {
    if !setting(&context.settings, TOPIC).is_empty() {
        // The request and the restart come by different topics.
        task.worker.statuses.catch_up().await.map_err(TaskError::retriable)?;
    }
    while !task.is_stopped() && state_of(&task.worker, &task.id.connector).is_running {
        task.show().await;
        let runs = *task.orders.borrow() == Order::Run;
        if task.id.task == 0 && runs && has_current_settings(task) {
            let outcome = Box::pin(run::run(task, context.clone(), start)).await;
            if let Err(TaskError::Again { cause, .. } | TaskError::Stop(cause)) = outcome {
                break_off(task, &cause).await?;
            }
        } else {
            tokio::time::sleep(PAUSE).await;
        }
    }
    Ok(())
}

/// Ends a retry that cannot go on, since new records must not wait for it. The next request takes it up.
pub(super) async fn break_off(task: &Task, cause: &str) -> Result<(), TaskError> {
    let state = state_of(&task.worker, &task.id.connector);
    if task.id.task != 0 || !state.is_running || task.is_stopped() {
        return Ok(());
    }
    let state = LetterState { is_running: false, failure: Some(task.variables.hide(cause)), ..state };
    store(&task.worker, &task.id.connector, state).await
}

/// A user who mends a setting and retries at once means the task that is about to replace this one.
fn has_current_settings(task: &Task) -> bool {
    let known = task.worker.state.read();
    known.connectors.get(&task.id.connector).is_some_and(|entry| {
        entry.settings.iter().all(|(key, value)| key == "task.class" || task.settings.get(key) == Some(value))
    })
}

fn setting<'a>(settings: &'a Settings, key: &str) -> &'a str {
    settings.get(key).map_or("", |value| value.trim())
}

fn state_of(worker: &Worker, connector: &str) -> LetterState {
    worker.state.read().statuses.find(connector).and_then(|known| known.letters.clone()).unwrap_or_default()
}

async fn store(worker: &Worker, connector: &str, state: LetterState) -> Result<(), TaskError> {
    let record = StatusRecord::Letters { connector: connector.to_owned(), state: Some(state) };
    worker.statuses.write(&statuses(&[record])).await.map_err(TaskError::retriable)
}

/// Deletes the warnings that records became dead letters.
async fn end_warnings(worker: &Worker, connector: &str) -> Result<(), TaskError> {
    let mut records = worker.state.read().statuses.clear_incidents(connector);
    records
        .retain(|record| matches!(record, StatusRecord::Incident { key, .. } if key.starts_with(LEFT_OUT)));
    worker.statuses.write(&statuses(&records)).await.map_err(TaskError::retriable)
}
