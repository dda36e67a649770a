//! How sources collect records for the runtime.

use std::time::{Duration, Instant};

use ottla_connect_core::TaskError;
use ottla_connect_data::SourceRecord;

/// How long a source waits for the first record.
pub const IDLE: Duration = Duration::from_secs(10);

/// How long it collects further ones. Records wait for the end of the batch, and Kafka's transaction with them.
const FULL: Duration = Duration::from_millis(20);

/// What a source has read: its size in bytes, and the records that it became.
pub type Step = (usize, Vec<SourceRecord>);

/// The size of a step that ends its batch.
pub const WHOLE_BATCH: usize = 1 << 30;

/// The cause for a table that was dropped or renamed before it was read. That has a warning of its own.
pub const GONE: &str = "it does not exist any more";

/// The cause for a table whose copy would replace the rows of others.
pub const SHARED_TOPIC: &str = "another table has the same topic: rename one, or exclude it";

/// Why a table cannot be read again.
pub enum SnapshotError {
    /// The user can mend it.
    Table(String),
    /// A migration holds the table, or has just changed it.
    Busy,
    Task(TaskError),
}

impl From<TaskError> for SnapshotError {
    fn from(error: TaskError) -> Self {
        Self::Task(error)
    }
}

/// Reads piece by piece.
pub trait Steps: Send {
    /// Reads the next message or row. Returns none if there is none in time.
    fn step(&mut self, wait: Duration) -> impl Future<Output = Result<Option<Step>, TaskError>> + Send;

    /// Whether the steps so far have returned records of a transaction that may have more.
    fn is_in_transaction(&self) -> bool {
        false
    }
}

/// The next records, about as many as have room; none if none comes for some seconds.
pub async fn next_batch(source: &mut impl Steps, room: usize) -> Result<Vec<SourceRecord>, TaskError> {
    let mut deadline = Instant::now() + IDLE;
    let (mut used, mut records) = (0, Vec::new());
    let began_in_transaction = source.is_in_transaction();
    while used < room {
        let wait = match records.is_empty() {
            true => deadline.saturating_duration_since(Instant::now()),
            false if Instant::now() >= deadline => break,
            false => Duration::ZERO,
        };
        let Some((bytes, more)) = source.step(wait).await? else { break };
        if records.is_empty() && !more.is_empty() {
            deadline = Instant::now() + FULL;
        }
        used += bytes;
        records.extend(more);
        // Otherwise no batch of a busy log might end between two transactions, where the task can commit.
        if began_in_transaction && !source.is_in_transaction() {
            break;
        }
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log to which others write without a pause.
    struct Busy;

    impl Steps for Busy {
        async fn step(&mut self, _: Duration) -> Result<Option<Step>, TaskError> {
            let (partition, offset) = Default::default();
            let record = SourceRecord {
                record: Default::default(),
                source_partition: partition,
                source_offset: offset,
            };
            Ok(Some((0, vec![record])))
        }
    }

    /// Counts its steps. Each transaction has five.
    struct Transactions(usize);

    impl Steps for Transactions {
        async fn step(&mut self, _: Duration) -> Result<Option<Step>, TaskError> {
            self.0 += 1;
            Ok(Some((1, Vec::new())))
        }

        fn is_in_transaction(&self) -> bool {
            !self.0.is_multiple_of(5)
        }
    }

    #[tokio::test]
    async fn batch_that_begins_within_a_transaction_ends_with_it() {
        let mut log = Transactions(0);
        for end in [7, 10, 17, 20] {
            next_batch(&mut log, 7).await.unwrap();
            assert_eq!(log.0, end);
        }
    }

    #[tokio::test]
    async fn batch_ends_though_changes_keep_coming() {
        assert!(!next_batch(&mut Busy, 1).await.unwrap().is_empty());
    }
}
