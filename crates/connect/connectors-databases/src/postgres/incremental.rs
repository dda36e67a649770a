//! The core of reading tables again while changes go on: what the stream does with signals and chunks.

use std::sync::Arc;

use ottla_connect_data::SourceRecord;
use ottla_debezium::anew::{Need, NeedKind};
use ottla_debezium::requests::RequestedTable;
use ottla_debezium::signal::RawSignal;

use ottla_debezium::Timestamp;

use super::Lsn;
use super::chunk::WaitingChunk;
use super::event::{SourceInfo, table_id};
use super::pgoutput::{Datum, Relation, Tuple};
use super::position::MessageType;
use super::stream::{Stream, StreamError};
use super::table::Table;
use super::visibility::VisibleTransactions;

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
        let table = Arc::clone(&chunk.table.table);
        self.sending = chunk.close(&self.position.requests).map(|chunk| (table, chunk));
        self.next_slice(now)
    }

    /// The next records of the chunk that is being sent.
    pub(super) fn next_slice(&mut self, now: Timestamp) -> Result<Vec<SourceRecord>, StreamError> {
        let Some((table, chunk)) = &mut self.sending else { return Ok(Vec::new()) };
        let info = SourceInfo {
            schema: &table.schema,
            table: &table.name,
            snapshot: "incremental",
            origin: &Default::default(),
        };
        let place = self.writer.place(table, &self.position, info).shared();

        let mut records = chunk.next_slice(
            &mut self.position.requests,
            (&table_id(table), &table.events),
            |row| row.change(table, &self.settings),
            |change| self.writer.event_at(table, change, place.clone(), now),
        )?;

        self.sending.take_if(|(_, chunk)| chunk.is_done());
        if let Some(last) = records.last_mut() {
            last.source_offset = Arc::new(self.position.write());
        }
        Ok(records)
    }

    /// Whether the statement that last read the whole table has seen the transaction at hand.
    pub(super) fn is_seen(&self, table: &Table) -> bool {
        self.is_visible(self.position.requests.seen(|| table_id(table)))
    }

    /// Whether a statement may have sent the row of this change as a new one.
    pub(super) fn may_repeat_row(&self, table: &Table, operation: &str) -> bool {
        self.is_visible(self.position.requests.ahead(|| table_id(table), operation))
    }

    fn is_visible(&self, seen: Option<&str>) -> bool {
        let seen = seen.and_then(|seen| seen.split_once(' '));
        let visible = seen.and_then(|(_, visible)| VisibleTransactions::read(visible));
        visible
            .zip(self.position.transaction)
            .is_some_and(|(visible, transaction)| visible.has(transaction as u32))
    }

    /// Forgets that once the log is beyond all such transactions.
    pub(super) fn forget_seen(&mut self, reached: Lsn) {
        let end = |seen: &str| seen.split(' ').next()?.parse::<Lsn>().ok();
        self.position.requests.forget_seen(|seen| end(seen).is_none_or(|end| end < reached));
    }

    /// Two rows can have a deferrable key for a moment. The deletion of the older one then removes the other from copies.
    pub(super) fn watch_deferred_key(&mut self, table: &Table, operation: &str) {
        let name = table_id(table);
        if operation == "c" {
            self.deferred.insert(name);
        } else if operation == "d" && self.deferred.contains(&name) {
            let cause = format!(
                "{name} has a deferrable key, which two rows may have had temporarily at the same time"
            );
            self.position.requests.need(&name, Need::new(NeedKind::Rows, cause));
        }
    }

    /// The first of the requested tables cannot be read.
    pub(super) fn give_up_table(&mut self) {
        self.chunk = None;
        self.position.requests.give_up_table();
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
            let mut records = self.close_chunk(&signal.id, now)?;
            while self.sending.is_some() {
                records.append(&mut self.next_slice(now)?);
            }
            return Ok(records);
        }
        self.position.requests.handle(signal, &captured, &self.settings.events);
        Ok(Vec::new())
    }
}
