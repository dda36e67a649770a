//! Runs the statements for the chunks of a table.

use std::collections::VecDeque;
use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_core::TaskError;
use ottla_connect_data::Value;
use ottla_debezium::batch::SnapshotError;
use ottla_debezium::chunk_size::ChunkSize;
use ottla_debezium::requests::{RequestedTable, TableProgress};

use super::catalog;
use super::chunk::ChunkTable;
use super::settings::Settings;
use crate::chunks::{CHUNK_BYTES_MAX, Chunk, ChunkQuery, RateLimit};
use crate::databases::mysql::{Connection, ConnectionError, Row};

pub(super) struct TableQuery {
    pub(super) table: Arc<ChunkTable>,
    pub(super) request: RequestedTable,
    pub(super) settings: Arc<Settings>,
}

impl ChunkQuery for TableQuery {
    type Connection = Connection;
    type Row = Vec<Value>;

    async fn connect(&self) -> Result<Connection, SnapshotError> {
        let mut connection = catalog::connect(&self.settings).await?;
        connection.query("SET SESSION autocommit = 1").await?;
        connection.query("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
        Ok(connection)
    }

    async fn key_at(
        &self,
        connection: &mut Connection,
        range: &TableProgress,
        position: usize,
    ) -> Result<Option<Vec<ByteString>>, SnapshotError> {
        let rows = connection.query(&self.table.key_statement(&self.request, range, position)).await?;
        Ok(rows.first().map(|key| self.table.place(key)))
    }

    async fn rows(
        &self,
        connection: &mut Connection,
        range: &TableProgress,
        limit: usize,
    ) -> Result<Chunk<Vec<Value>>, SnapshotError> {
        let mut rows = Vec::new();
        let statement = self.table.statement(&self.request, range, limit);
        let bytes =
            select(connection, &statement, |row| rows.push(self.table.row(row, &self.settings))).await?;

        let rows = rows.into_iter().collect::<Result<Vec<_>, _>>().map_err(TaskError::from)?;
        Ok(Chunk { is_last: rows.len() < limit && bytes < CHUNK_BYTES_MAX, rows, bytes })
    }
}

/// Visits as many rows as fit into a chunk, and returns their size.
async fn select(
    connection: &mut Connection,
    statement: &str,
    mut visit: impl FnMut(Row),
) -> Result<usize, ConnectionError> {
    connection.select(statement).await?;

    let mut bytes = 0;
    while let Some(row) = connection.row().await? {
        if bytes < CHUNK_BYTES_MAX {
            bytes += row.iter().flatten().map(|value| value.len() + 4).sum::<usize>();
            visit(row);
        }
    }
    Ok(bytes)
}

/// Reads a table for a verification, with a transaction for each chunk.
pub(super) struct Scan {
    range: TableProgress,
    size: ChunkSize,
    limit: RateLimit,
    rows: VecDeque<Row>,
}

impl Scan {
    pub(super) fn new(settings: &Settings) -> Self {
        let limit = RateLimit::new(&settings.events.anew);
        Self {
            range: TableProgress::default(),
            size: limit.first_size(settings.signals.chunk_rows),
            limit,
            rows: VecDeque::new(),
        }
    }

    /// The next row, with its key behind it.
    pub(super) async fn next(
        &mut self,
        connection: &mut Connection,
        table: &ChunkTable,
    ) -> Result<Option<Row>, ConnectionError> {
        if self.rows.is_empty() {
            let statement = table.statement(&RequestedTable::default(), &self.range, self.size.rows);
            let bytes = select(connection, &statement, |row| self.rows.push_back(row)).await?;
            connection.query("COMMIT").await?;

            self.range.last = self.rows.back().map(|row| table.split_place(&mut row.clone()));
            self.size = self.size.after_rows(self.rows.len(), bytes);
            self.limit.wait(self.rows.len()).await;
        }
        Ok(self.rows.pop_front())
    }
}
