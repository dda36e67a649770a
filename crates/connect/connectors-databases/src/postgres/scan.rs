//! Reads a whole table without the help of the log. Where possible, it locks the table for only one chunk at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use ottla_debezium::chunk_size::ChunkSize;
use ottla_debezium::requests::{RequestedTable, TableProgress};

use super::catalog::{is_true, text};
use super::chunk::ChunkTable;
use super::pgoutput::Relation;
use super::settings::Settings;
use super::snapshot::{copied_row, copy_statement};
use super::survey::Listed;
use super::table::Table;
use crate::chunks::{CHUNK_BYTES_MAX, RateLimit};
use crate::databases::postgres::{Connection, ConnectionError, Row, ServerError, literal};

/// The `SQLSTATE` by which a scan says that its table was rewritten or replaced.
const UNDEFINED_TABLE: &str = "42P01";

const PAGES_MAX: u64 = 256;

pub(super) struct Scan {
    cursor: Cursor,
    lines: VecDeque<Bytes>,
    limit: RateLimit,
}

enum Cursor {
    /// One statement, until it is sent.
    Whole(Option<String>),
    Keys(Box<ChunkTable>, TableProgress, ChunkSize),
    Pages(Box<Pages>),
    Done,
}

struct Pages {
    relation: Relation,
    /// The table as it stands behind FROM.
    source: String,
    /// Its name as a literal.
    name: String,
    /// Its files when the scan began. A table that was rewritten looks empty to an older transaction.
    files: Row,
    is_in_transaction: bool,
    next: u64,
    /// None before the first chunk.
    end: Option<u64>,
    /// The pages of the next chunk.
    count: u64,
}

impl Scan {
    fn new(cursor: Cursor, settings: &Settings) -> Self {
        Self { cursor, lines: VecDeque::new(), limit: RateLimit::new(&settings.events.anew) }
    }

    pub(super) fn whole(statement: String, settings: &Settings) -> Self {
        Self::new(Cursor::Whole(Some(statement)), settings)
    }

    /// None if the table has no key.
    pub(super) fn by_key(
        listed: &Listed,
        relation: &Relation,
        table: &Arc<Table>,
        settings: &Settings,
    ) -> Option<Self> {
        let table =
            ChunkTable::new(relation.clone(), Arc::clone(table), listed.source(), &listed.facts.row_key)?;
        let size = RateLimit::new(&settings.events.anew).first_size(settings.signals.chunk_rows);
        Some(Self::new(Cursor::Keys(table.into(), TableProgress::default(), size), settings))
    }

    /// None if the server cannot read ranges of this table's pages. A transaction for the scan must begin after this call.
    pub(super) async fn by_pages(
        queries: &mut Connection,
        listed: &Listed,
        relation: &Relation,
        settings: &Settings,
        version: u32,
    ) -> Result<Option<Self>, ConnectionError> {
        if version < 140_000 || listed.source() != listed.alone() {
            return Ok(None);
        }

        let name = literal(&listed.quoted());
        let files = files(queries, &name).await?;
        let pages = Pages {
            relation: relation.clone(),
            source: listed.alone(),
            name,
            files,
            is_in_transaction: !settings.events.anew.is_verification,
            next: 0,
            end: None,
            count: 1,
        };
        Ok(is_true(&pages.files, 1).then(|| Self::new(Cursor::Pages(pages.into()), settings)))
    }

    /// Sends the next statement.
    pub(super) async fn fetch(&mut self, queries: &mut Connection) -> Result<(), ConnectionError> {
        let is_done = match &mut self.cursor {
            Cursor::Whole(statement) => return queries.copy_out(&statement.take().unwrap_or_default()).await,
            Cursor::Keys(table, range, size) => {
                let statement = format!(
                    "COPY ({}) TO STDOUT",
                    table.statement(&RequestedTable::default(), range, size.rows)
                );
                let bytes = copy(queries, &statement, &mut self.lines, CHUNK_BYTES_MAX).await?;
                range.last = self
                    .lines
                    .back()
                    .and_then(|line| table.key_of(&table.relation.columns, &copied_row(line)));
                *size = size.after_rows(self.lines.len(), bytes);
                range.last.is_none()
            }
            Cursor::Pages(pages) => pages.fetch(queries, &mut self.lines).await?,
            Cursor::Done => true,
        };

        if is_done {
            self.cursor = Cursor::Done;
        }
        self.limit.wait(self.lines.len()).await;
        Ok(())
    }

    /// The next line in the format of `COPY`. [`fetch`](Self::fetch) comes once before the first.
    pub(super) async fn next(&mut self, queries: &mut Connection) -> Result<Option<Bytes>, ConnectionError> {
        loop {
            match (self.lines.pop_front(), &self.cursor) {
                (_, Cursor::Whole(_)) => return queries.copied().await,
                (None, Cursor::Keys(..) | Cursor::Pages(_)) => Box::pin(self.fetch(queries)).await?,
                (line, _) => return Ok(line),
            }
        }
    }
}

impl Pages {
    /// Returns whether this was the last chunk.
    async fn fetch(
        &mut self,
        queries: &mut Connection,
        lines: &mut VecDeque<Bytes>,
    ) -> Result<bool, ConnectionError> {
        queries.query(if self.is_in_transaction { "SAVEPOINT chunk" } else { "BEGIN" }).await?;
        if self.end.is_none() {
            let size =
                "pg_catalog.max(pg_catalog.pg_relation_size(c.oid)) / current_setting('block_size')::int";
            self.end = text(&of_leaves(queries, &self.name, size).await?, 0).parse().ok();
        }

        let range = format!(
            "{} WHERE ctid >= '({},0)' AND ctid < '({},0)'",
            self.source,
            self.next,
            self.next + self.count
        );
        let bytes_max = if self.count > 1 { CHUNK_BYTES_MAX } else { usize::MAX };
        let bytes = copy(queries, &copy_statement(&self.relation, &range), lines, bytes_max).await?;
        if files(queries, &self.name).await? != self.files {
            let message = "the table was rewritten or replaced while it was read".to_owned();
            return Err(ConnectionError::Server(ServerError {
                code: UNDEFINED_TABLE.to_owned(),
                message,
                ..ServerError::default()
            }));
        }
        // This releases the lock, and a transaction keeps its snapshot.
        queries
            .query(if self.is_in_transaction { "ROLLBACK TO chunk; RELEASE chunk" } else { "COMMIT" })
            .await?;

        if bytes >= bytes_max {
            lines.clear();
        } else {
            self.next += self.count;
        }
        self.count = next_count(self.count, bytes);
        Ok(Some(self.next) >= self.end)
    }
}

/// Large values lie outside of a table's pages, and each partition has a page of each number.
fn next_count(count: u64, bytes: usize) -> u64 {
    (count * (CHUNK_BYTES_MAX / 8) as u64 / bytes.max(1) as u64).clamp(1, PAGES_MAX.min(count * 2))
}

/// The files of a table, and whether the role can read them by pages.
async fn files(queries: &mut Connection, name: &str) -> Result<Row, ConnectionError> {
    let columns = format!(
        "pg_catalog.array_agg(pg_catalog.pg_relation_filenode(c.oid) ORDER BY c.oid), \
         pg_catalog.bool_and(c.relam = 2) AND pg_catalog.has_table_privilege({name}, 'SELECT')"
    );
    of_leaves(queries, name, &columns).await
}

/// Aggregates over the tables `c` that hold the rows of a table.
async fn of_leaves(queries: &mut Connection, name: &str, columns: &str) -> Result<Row, ConnectionError> {
    let statement = format!(
        "SELECT {columns} FROM pg_catalog.pg_class c WHERE c.relkind <> 'p' \
         AND c.oid = ANY (ARRAY(SELECT relid FROM pg_catalog.pg_partition_tree({name}) UNION SELECT {name}::regclass))"
    );
    Ok(queries.query(&statement).await?.pop().unwrap_or_default())
}

/// Keeps lines until they have `bytes_max`, and returns their size.
async fn copy(
    queries: &mut Connection,
    statement: &str,
    lines: &mut VecDeque<Bytes>,
    bytes_max: usize,
) -> Result<usize, ConnectionError> {
    queries.copy_out(statement).await?;

    let mut bytes = 0;
    while let Some(line) = queries.copied().await? {
        if bytes < bytes_max {
            bytes += line.len();
            lines.push_back(line);
        }
    }
    Ok(bytes)
}

/// Whether a migration has interrupted a read.
pub(super) fn is_altered(error: &ConnectionError) -> bool {
    error.has_code(UNDEFINED_TABLE) || error.has_code("42703")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_follow_the_size_of_their_rows() {
        let counts = [(4, 0), (256, 8192 * 256), (64, CHUNK_BYTES_MAX), (1, 1 << 30)];
        assert_eq!(counts.map(|(count, bytes)| next_count(count, bytes)), [8, 256, 8, 1]);
    }
}
