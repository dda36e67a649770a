//! Reads the chunks of a snapshot: ahead of their turn, on several connections, and within a limit on the load.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytestring::ByteString;
use ottla_debezium::anew::AnewSettings;
use ottla_debezium::batch::SnapshotError;
use ottla_debezium::chunk_size::ChunkSize;
use ottla_debezium::requests::TableProgress;
use ottla_debezium::window::ChunkRow;
use tokio::task::JoinSet;

/// A chunk ends after so many bytes, also if its rows are much larger than those before.
pub(crate) const CHUNK_BYTES_MAX: usize = 16 << 20;

/// For so long only the task's own connection is used after an additional one has failed.
const FAILURE_PAUSE: Duration = Duration::from_secs(10);

/// The statements for the chunks of one table.
pub(crate) trait ChunkQuery: Send + Sync + 'static {
    type Connection: Send + 'static;
    type Row: Send + 'static;

    fn connect(&self) -> impl Future<Output = Result<Self::Connection, SnapshotError>> + Send;

    /// The key of the row at this position in the range, counted from 1.
    fn key_at(
        &self,
        connection: &mut Self::Connection,
        range: &TableProgress,
        position: usize,
    ) -> impl Future<Output = Result<Option<Vec<ByteString>>, SnapshotError>> + Send;

    /// The first rows of the range.
    fn rows(
        &self,
        connection: &mut Self::Connection,
        range: &TableProgress,
        limit: usize,
    ) -> impl Future<Output = Result<Chunk<Self::Row>, SnapshotError>> + Send;
}

pub(crate) struct Chunk<R> {
    pub(crate) rows: Vec<ChunkRow<R>>,
    pub(crate) bytes: usize,
    /// Whether the range has no further rows.
    pub(crate) is_last: bool,
}

/// A chunk, and the connections that have read it.
type Read<Q> = (Chunk<<Q as ChunkQuery>::Row>, Vec<<Q as ChunkQuery>::Connection>);

/// Spreads reads over time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RateLimit {
    rows_per_second: Option<NonZeroUsize>,
    /// When the next read may begin.
    next: Instant,
}

impl RateLimit {
    pub(crate) fn new(settings: &AnewSettings) -> Self {
        Self { rows_per_second: settings.rows_per_second, next: Instant::now() }
    }

    /// No chunk has more than the rows of a second.
    pub(crate) fn first_size(&self, rows_max: usize) -> ChunkSize {
        ChunkSize::first(self.rows_per_second.map_or(rows_max, |rate| rate.get().min(rows_max)))
    }

    fn charge(&mut self, rows: usize, start: Instant) {
        if let Some(rate) = self.rows_per_second {
            self.next = self.next.max(start) + Duration::from_secs_f64(rows as f64 / rate.get() as f64);
        }
    }

    /// Waits until rows that were just read are within the limit.
    pub(crate) async fn wait(&mut self, rows: usize) {
        if self.rows_per_second.is_some() {
            tokio::time::sleep_until(self.next.into()).await;
            self.charge(rows, Instant::now());
        }
    }
}

/// Reads the next chunk while the rows of the last one are sent.
///
/// A chunk's window must see each change that its query may have missed. So the source [cancels](Self::cancel) a read that it has
/// not taken when it goes on with the log.
pub(crate) struct ChunkReader<Q: ChunkQuery> {
    pub(crate) limit: RateLimit,
    connections: usize,
    idle: Vec<Q::Connection>,
    /// What `task` reads.
    ahead: Option<(Arc<Q>, TableProgress)>,
    task: JoinSet<Option<Read<Q>>>,
    failed: Option<Instant>,
}

impl<Q: ChunkQuery> ChunkReader<Q> {
    pub(crate) fn new(settings: &AnewSettings) -> Self {
        Self {
            limit: RateLimit::new(settings),
            connections: settings.connections,
            idle: Vec::new(),
            ahead: None,
            task: JoinSet::new(),
            failed: None,
        }
    }

    /// Whether a chunk may be read now.
    pub(crate) fn is_ready(&self) -> bool {
        Instant::now() >= self.limit.next
    }

    pub(crate) fn postpone(&mut self, pause: Duration) {
        self.limit.next = self.limit.next.max(Instant::now() + pause);
    }

    pub(crate) fn may_read_ahead(&self) -> bool {
        self.ahead.is_none()
            && self.connections > 0
            && self.is_ready()
            && self.failed.is_none_or(|time| time.elapsed() > FAILURE_PAUSE)
    }

    /// Queries must see all transactions that the source has handled.
    pub(crate) fn read_ahead(&mut self, query: &Arc<Q>, range: TableProgress, rows: usize) {
        let idle = std::mem::take(&mut self.idle);
        self.ahead = Some((Arc::clone(query), range.clone()));
        self.task.spawn(read_in_parallel(Arc::clone(query), idle, self.connections, range, rows));
    }

    pub(crate) fn cancel(&mut self) {
        if self.ahead.take().is_some() {
            self.task = JoinSet::new();
        }
    }

    /// Ends the additional connections.
    pub(crate) fn close(&mut self) {
        self.cancel();
        self.idle.clear();
    }

    /// The first rows of a range. If reading ahead has failed, the task's own connection repeats it, and reports the cause.
    pub(crate) async fn read(
        &mut self,
        query: &Arc<Q>,
        own: &mut Q::Connection,
        range: &TableProgress,
        rows: usize,
    ) -> Result<Chunk<Q::Row>, SnapshotError> {
        let start = Instant::now();
        let mut read = None;
        if self.ahead.as_ref().is_some_and(|(known, ahead)| Arc::ptr_eq(known, query) && ahead == range) {
            read = self.task.join_next().await.and_then(Result::ok).flatten();
            self.failed = read.is_none().then_some(start);
        }
        self.cancel();

        let chunk = match read {
            Some((chunk, idle)) => {
                self.idle = idle;
                chunk
            }
            None => query.rows(own, range, rows).await?,
        };
        self.limit.charge(chunk.rows.len(), start);
        Ok(chunk)
    }
}

/// Reads consecutive parts of a range, each with about so many rows.
async fn read_in_parallel<Q: ChunkQuery>(
    query: Arc<Q>,
    mut idle: Vec<Q::Connection>,
    parts: usize,
    mut range: TableProgress,
    rows: usize,
) -> Option<Read<Q>> {
    let mut tasks = JoinSet::new();
    for index in 1..=parts {
        let mut connection = match idle.pop() {
            Some(connection) => connection,
            None => query.connect().await.ok()?,
        };
        let end = if index < parts { query.key_at(&mut connection, &range, rows).await.ok()? } else { None };

        // Rows may be inserted into a part before it is read.
        let limit = if end.is_some() { rows * 2 } else { rows };
        let part =
            TableProgress { last: range.last, maximum: end.clone().unwrap_or_else(|| range.maximum.clone()) };
        let query = Arc::clone(&query);
        tasks.spawn(async move { (index, query.rows(&mut connection, &part, limit).await.ok(), connection) });

        range.last = end;
        if range.last.is_none() {
            break;
        }
    }

    let mut parts = tasks.join_all().await;
    parts.sort_by_key(|(index, ..)| *index);

    let mut whole = Chunk { rows: Vec::new(), bytes: 0, is_last: true };
    for (_, part, connection) in parts {
        let mut part = part?;
        idle.push(connection);
        // After a part that was cut off, the others would leave a gap.
        if whole.is_last {
            whole.rows.append(&mut part.rows);
            whole.bytes += part.bytes;
            whole.is_last = part.is_last;
        }
    }
    Some((whole, idle))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A table with the keys below 100.
    struct Numbers {
        /// The rows after which a chunk is cut off.
        cut: usize,
        refuses_connections: bool,
    }

    fn keys(range: &TableProgress) -> impl Iterator<Item = Vec<ByteString>> {
        let all = (0..100).map(|key| vec![ByteString::from(format!("{key:02}"))]);
        all.filter(|key| Some(key) > range.last.as_ref() && *key <= range.maximum)
    }

    impl ChunkQuery for Numbers {
        type Connection = ();
        type Row = ();

        async fn connect(&self) -> Result<(), SnapshotError> {
            if self.refuses_connections {
                Err(SnapshotError::Table("too many connections".to_owned()))
            } else {
                Ok(())
            }
        }

        async fn key_at(
            &self,
            (): &mut (),
            range: &TableProgress,
            position: usize,
        ) -> Result<Option<Vec<ByteString>>, SnapshotError> {
            Ok(keys(range).nth(position - 1))
        }

        async fn rows(
            &self,
            (): &mut (),
            range: &TableProgress,
            limit: usize,
        ) -> Result<Chunk<()>, SnapshotError> {
            let limit = limit.min(self.cut);
            let rows = Vec::from_iter(keys(range).take(limit).map(|key| ChunkRow {
                place: key.clone(),
                key,
                row: (),
            }));
            Ok(Chunk { is_last: rows.len() < limit, rows, bytes: 0 })
        }
    }

    fn settings(key: &str, value: &str) -> AnewSettings {
        AnewSettings::read(&[(key.to_owned(), value.to_owned())].into())
    }

    #[tokio::test]
    async fn each_row_is_read_once_and_in_order() {
        for (cut, refuses_connections, expected_reads) in [(99, false, 4), (7, false, 14), (99, true, 10)] {
            let query = Arc::new(Numbers { cut, refuses_connections });
            let whole = TableProgress { last: None, maximum: vec!["94".into()] };
            let mut reader = ChunkReader::new(&settings("ottla.snapshot.connections", "3"));
            let mut found = Vec::new();

            for read in 1..=expected_reads {
                let range = TableProgress { last: found.last().cloned(), ..whole.clone() };
                reader.read_ahead(&query, range.clone(), 10);
                let chunk = reader.read(&query, &mut (), &range, 10).await.ok().unwrap();
                assert_eq!(chunk.is_last, read == expected_reads);
                found.extend(chunk.rows.into_iter().map(|row| row.key));
            }
            assert_eq!(found, Vec::from_iter(keys(&whole)));
        }
    }

    #[test]
    fn idle_time_allows_no_burst() {
        let mut limit = RateLimit::new(&settings("ottla.snapshot.max.rows.per.second", "10"));
        let later = limit.next + Duration::from_secs(60);

        limit.charge(20, later);

        assert_eq!((limit.next - later, limit.first_size(1000).rows), (Duration::from_secs(2), 10));
    }
}
