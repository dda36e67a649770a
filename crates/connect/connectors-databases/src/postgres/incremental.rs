//! The core of reading tables again while changes go on: what the stream does with signals and chunks.

use std::sync::Arc;

use ottla_connect_data::SourceRecord;
use ottla_debezium::requests::RequestedTable;
use ottla_debezium::signal::RawSignal;
use ottla_debezium::{Timestamp, read_row};

use super::Lsn;
use super::chunk::WaitingChunk;
use super::event::SourceInfo;
use super::pgoutput::{Datum, Relation, Tuple};
use super::position::MessageType;
use super::stream::{Stream, StreamError};

/// The prefix of our messages in the log. Connectors leave them out of their topics.
pub(super) const MARK_PREFIX: &str = "ottla.snapshot";
/// The same as a row of the signal table, for servers whose decoder sends no messages. Debezium writes such rows, too.
pub(super) const MARK_SIGNAL: &str = "snapshot-window-close";
const OPENING_SIGNAL: &str = "snapshot-window-open";

impl Stream {
    /// The table that is to be read now. In the middle of a transaction, and while a chunk waits, there is none.
    pub(super) fn due(&self) -> Option<&RequestedTable> {
        let is_free = !self.is_in_transaction && self.chunk.is_none();
        self.position.requests.due().filter(|_| is_free)
    }

    /// A message of ours: the log has caught up with a chunk.
    pub(super) fn mark(
        &mut self,
        start: Lsn,
        mark: &str,
        now: Timestamp,
    ) -> Result<Vec<SourceRecord>, StreamError> {
        if self.position.commit.is_some_and(|commit| start <= commit) {
            return Ok(Vec::new());
        }
        self.at(start, None, Some(now), MessageType::Message);
        self.done_until(start);
        self.close_chunk(mark, now)
    }

    /// Sends what has not changed since the chunk was read. Marks of other connectors, and of earlier runs, mean nothing.
    fn close_chunk(&mut self, mark: &str, now: Timestamp) -> Result<Vec<SourceRecord>, StreamError> {
        let waiting = self.chunk.take_if(|waiting| *waiting.mark == *mark);
        let Some(WaitingChunk { chunk, .. }) = waiting else { return Ok(Vec::new()) };
        let (table, end) = (Arc::clone(&chunk.table.table), chunk.end.clone());
        let Some(rows) = chunk.close(&self.position.requests) else { return Ok(Vec::new()) };
        let mut records = Vec::new();
        for row in rows {
            let values = table.values(&row.row, None, &self.settings)?;
            self.position.requests.advance(row.place);
            let change = read_row(&table.events, &values);
            let origin = Default::default();
            let info = SourceInfo {
                schema: &table.schema,
                table: &table.name,
                snapshot: "incremental",
                origin: &origin,
            };
            records.push(self.writer.event(&table, change, &self.position, info, now));
        }
        self.position.requests.end_chunk(end);
        // The last rows of the chunk may have been left out.
        if let Some(last) = records.last_mut() {
            last.source_offset = Arc::new(self.position.write());
        }
        Ok(records)
    }

    /// The first of the requested tables cannot be read.
    pub(super) fn give_up_table(&mut self) {
        self.chunk = None;
        self.position.requests.end_table();
    }

    /// The signal that a new row of this table is.
    pub(super) fn signal(&self, relation: &Relation, row: &Tuple) -> Option<RawSignal> {
        let table = self.settings.signals.table.as_ref()?;
        if *table != relation.full_name() {
            return None;
        }
        let text = |place| match row.0.get(place) {
            Some(Datum::Text(text)) => text.to_string(),
            _ => String::new(),
        };
        let signal = RawSignal { id: text(0), kind: text(1), data: text(2) };
        Some(signal).filter(|signal| signal.kind != OPENING_SIGNAL)
    }

    /// Does what a signal of the signal table asks, and returns records for those that close a window.
    pub(super) fn handle_signal(
        &mut self,
        signal: &RawSignal,
        now: Timestamp,
    ) -> Result<Vec<SourceRecord>, StreamError> {
        let captured = self.captured.take().unwrap_or_default();
        if signal.kind == MARK_SIGNAL {
            return self.close_chunk(&signal.id, now);
        }
        self.position.requests.handle(signal, &captured);
        Ok(Vec::new())
    }
}
