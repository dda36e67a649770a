//! The first rows of subscriptions.
//!
//! Computing a snapshot takes as much memory as a query, and its subscriber may stall for any time. So snapshots take turns, and each is
//! written to a spill file at once unless it is small.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::physical_plan::SpillManager;
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, SpillMetrics};
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::topics::with_guard;

/// What a subscriber reads from its file at a time, unless one record is larger.
const PIECE_BYTES: usize = 64 << 10;

/// The memory of queries for each snapshot that is computed at the same time.
const TURN_BYTES: usize = 64 << 20;

/// Large pieces may take this fraction of the memory of queries. Each is copied several times on its way.
const ROOM_SHARES: usize = 16;

/// Batches with the columns `_key`, `_time` and `_value`.
pub(crate) type Snapshot = BoxStream<'static, Result<RecordBatch>>;

#[derive(Debug)]
pub(crate) struct Snapshots {
    /// `None` if queries may not use the disk.
    environment: Option<Arc<RuntimeEnv>>,
    turns: Semaphore,
    /// Only one subscriber of each view has a turn or waits for one, so a view that cannot be read does not take all turns.
    queues: Mutex<HashMap<String, Weak<Semaphore>>>,
    /// Counts large pieces in units of [`PIECE_BYTES`].
    room: Arc<Semaphore>,
    units_max: usize,
}

impl Snapshots {
    pub(crate) fn new(environment: Option<Arc<RuntimeEnv>>, memory_bytes: usize) -> Self {
        let units_max = (memory_bytes / ROOM_SHARES / PIECE_BYTES).max(1);
        let turns = Semaphore::new((memory_bytes / TURN_BYTES).max(1));
        Self {
            environment,
            turns,
            queues: Mutex::default(),
            room: Arc::new(Semaphore::new(units_max)),
            units_max,
        }
    }

    fn queue_of(&self, view: &str) -> Arc<Semaphore> {
        let mut queues = self.queues.lock();
        queues.get(view).and_then(Weak::upgrade).unwrap_or_else(|| {
            let queue = Arc::new(Semaphore::new(1));
            queues.retain(|_, queue| queue.strong_count() > 0);
            queues.insert(view.to_owned(), Arc::downgrade(&queue));
            queue
        })
    }

    /// Runs `query` to its end in the next free turn.
    pub(crate) async fn take(
        &self,
        view: &str,
        query: impl Future<Output = Result<SendableRecordBatchStream>>,
    ) -> Result<Snapshot> {
        let Some(environment) = self.environment.clone() else { return Ok(query.await?.boxed()) };
        let _first = self.queue_of(view).acquire_owned().await;
        let _turn = self.turns.acquire().await;
        let mut records = query.await?;
        let schema = records.schema();

        let mut first = Vec::new();
        let mut first_bytes = 0;
        while first_bytes < PIECE_BYTES {
            let Some(batch) = records.try_next().await? else { return Ok(stream::iter(first).boxed()) };
            first_bytes += pieces(&batch).iter().map(|(_, bytes)| bytes).sum::<usize>();
            first.extend((batch.num_rows() > 0).then_some(Ok(batch)));
        }
        let mut records = stream::iter(first).chain(records);

        let metrics = SpillMetrics::new(&ExecutionPlanMetricsSet::new(), 0);
        let spills = SpillManager::new(environment, metrics, schema);
        let mut file = spills.create_in_progress_file("the snapshot of a subscription")?;
        let mut units = Vec::new();
        while let Some(batch) = records.try_next().await? {
            for (piece, bytes) in pieces(&batch) {
                file.append_batch(&piece)?;
                units.push((bytes / PIECE_BYTES).min(self.units_max) as u32);
            }
        }
        let Some(file) = file.finish()? else { return Ok(stream::empty().boxed()) };

        let state =
            (spills.read_spill_as_stream_unbuffered(file, None)?, units.into_iter(), Arc::clone(&self.room));
        let pieces = stream::try_unfold(state, async |(mut file, mut units, room)| {
            let permit = Arc::clone(&room).acquire_many_owned(units.next().unwrap_or(0)).await;
            let Some(piece) = file.try_next().await? else { return Ok(None) };
            Ok(Some((with_guard(piece, permit)?, (file, units, room))))
        });
        Ok(pieces.boxed())
    }
}

/// Divides a batch, and returns each piece with its size.
fn pieces(batch: &RecordBatch) -> Vec<(RecordBatch, usize)> {
    let texts = [0, 2].map(|column| batch.column(column).as_string::<i32>());
    let mut runs: Vec<(usize, usize, usize)> = Vec::new();
    for row in 0..batch.num_rows() {
        let row_bytes: usize = texts.iter().map(|texts| texts.value(row).len() + size_of::<i64>()).sum();
        match runs.last_mut() {
            Some((_, count, bytes)) if *bytes + row_bytes < PIECE_BYTES => {
                *count += 1;
                *bytes += row_bytes;
            }
            _ => runs.push((row, 1, row_bytes)),
        }
    }
    runs.into_iter().map(|(first, count, bytes)| (batch.slice(first, count), bytes)).collect()
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{ArrayRef, StringArray};
    use datafusion::arrow::compute::concat_batches;
    use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
    use futures_util::FutureExt;

    use super::*;

    fn records(lengths: &[usize]) -> RecordBatch {
        let texts: ArrayRef =
            Arc::new(StringArray::from_iter_values(lengths.iter().map(|length| "x".repeat(*length))));
        RecordBatch::try_from_iter(["_key", "_time", "_value"].map(|name| (name, Arc::clone(&texts))))
            .unwrap()
    }

    async fn take(snapshots: &Snapshots, batch: &RecordBatch) -> Snapshot {
        let query = RecordBatchStreamAdapter::new(batch.schema(), stream::iter([Ok(batch.clone())]));
        snapshots.take("orders", async { Ok(Box::pin(query) as SendableRecordBatchStream) }).await.unwrap()
    }

    #[tokio::test]
    async fn unreadable_view_takes_one_turn() {
        let snapshots = Snapshots::new(Some(Arc::default()), 2 * TURN_BYTES);
        let mut stuck = [(); 3].map(|()| Box::pin(snapshots.take("leaderless", std::future::pending())));
        assert!(stuck.iter_mut().all(|snapshot| snapshot.now_or_never().is_none()));

        assert!(take(&snapshots, &records(&[5])).now_or_never().is_some());
    }

    #[tokio::test]
    async fn unread_snapshot_holds_neither_a_turn_nor_room() {
        let snapshots = Snapshots::new(Some(Arc::default()), TURN_BYTES);
        let free = || (snapshots.turns.available_permits(), snapshots.room.available_permits());
        let batch = records(&[10, 20, 100_000, 30]);
        let snapshot = take(&snapshots, &batch).await;
        assert_eq!(free(), (1, 64));

        let read: Vec<_> = snapshot.try_collect().await.unwrap();
        assert_eq!(read.iter().map(RecordBatch::num_rows).collect::<Vec<_>>(), [2, 1, 1]);
        assert!(concat_batches(&batch.schema(), &read).unwrap() == batch);
        assert_eq!(free(), (1, 61));

        drop(read);
        assert_eq!(free(), (1, 64));

        let small: Vec<_> = take(&snapshots, &records(&[5])).await.try_collect().await.unwrap();
        assert_eq!(small, [records(&[5])]);
    }
}
