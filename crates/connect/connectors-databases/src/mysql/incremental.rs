//! The core of reading tables again while changes go on: what the stream does with signals and chunks.

use std::convert::Infallible;
use std::sync::Arc;

use ottla_connect_data::{SourceRecord, Value};
use ottla_debezium::anew::{Need, NeedKind, Stage};
use ottla_debezium::requests::RequestedTable;
use ottla_debezium::signal::RawSignal;
use ottla_debezium::window::OpenChunk;
use ottla_debezium::{Timestamp, read_row};

use super::binlog::{Event, Header, Rows, RowsKind};
use super::cascades::Note;
use super::chunk::{ChunkTable, LogPlace};
use super::datum::Datum;
use super::event::SourceInfo;
use super::statement::TableName;
use super::stream::Stream;
use super::table::Table;

/// A chunk with the place that the log must reach.
#[derive(Debug)]
pub(super) struct WaitingChunk {
    pub(super) chunk: OpenChunk<ChunkTable, Vec<Value>>,
    pub(super) until: LogPlace,
}

/// What a statement has seen, for [`Requests::set_seen`](ottla_debezium::Requests::set_seen).
pub(super) fn seen_text(server: &str, end: &LogPlace) -> String {
    format!("{server}\n{}\n{}", end.file, end.position)
}

fn read_seen(text: &str) -> Option<(&str, LogPlace)> {
    let mut parts = text.split('\n');
    Some((parts.next()?, LogPlace { file: parts.next()?.into(), position: parts.next()?.parse().ok()? }))
}

impl Stream {
    /// The table that is to be read now. In the middle of a transaction, and while a chunk waits, there is none.
    pub(super) fn due(&self) -> Option<&RequestedTable> {
        let is_free = !self.progress.is_in_transaction && self.waiting.is_none();
        self.progress.position.requests.due().filter(|_| is_free)
    }

    /// Follows the log's place between transactions. The server tells it, too, if it has nothing to send.
    pub(super) fn move_to(&mut self, header: &Header, event: &Event) {
        if self.progress.is_in_transaction {
            return;
        }
        let position = &self.progress.position;
        let position = if *event == Event::Heartbeat { header.end } else { position.position };
        self.place = LogPlace { file: self.progress.position.file.clone(), position };
    }

    /// Once the log has caught up with a chunk, sends what has not changed since it was read.
    pub(super) fn close_chunk(&mut self, now: Timestamp) -> Vec<SourceRecord> {
        let is_in_transaction = self.progress.is_in_transaction;
        let place = &self.place;
        let has_caught_up =
            |waiting: &mut WaitingChunk| !is_in_transaction && place.has_reached(&waiting.until);
        let Some(WaitingChunk { chunk, .. }) = self.waiting.take_if(has_caught_up) else { return Vec::new() };
        let table = Arc::clone(&chunk.table.table);
        self.sending = chunk.close(&self.progress.position.requests).map(|chunk| (table, chunk));
        self.next_slice(now)
    }

    /// The next records of the chunk that is being sent.
    pub(super) fn next_slice(&mut self, now: Timestamp) -> Vec<SourceRecord> {
        let Some((table, chunk)) = &mut self.sending else { return Vec::new() };
        // These rows belong to no event of the log.
        self.progress.row = 0;
        self.progress.position.seconds = Some(now.seconds());
        let info = SourceInfo {
            database: &table.database,
            table: Some(&table.name),
            snapshot: "incremental",
            time: now,
        };
        let place = self.writer.place(table, &self.progress, info).shared();

        let requests = &mut self.progress.position.requests;
        let was_copy = requests.copy().is_some() && !requests.is_announcement();
        let event = |change| self.writer.event_at(table, change, place.clone(), now);
        let read = |values| Ok::<_, Infallible>(read_row(&table.events, values));
        let Ok(mut records) = chunk.next_slice(requests, (&table.full_name(), &table.events), read, event);
        if was_copy && matches!(requests.copy(), None | Some((_, Stage::Closing))) {
            self.notes.iter_mut().for_each(|notes| notes.push(Note::Read(table.full_name())));
        }

        self.sending.take_if(|(_, chunk)| chunk.is_done());
        self.has_moved = true;
        if let Some(last) = records.last_mut() {
            last.source_offset = Arc::new(self.progress.position.write());
        }
        records
    }

    /// Whether the statement that last read the whole table has seen the transaction at hand.
    pub(super) fn is_seen(&self, table: &Table) -> bool {
        self.is_visible(self.progress.position.requests.seen(|| table.full_name()))
    }

    /// Whether a statement may have sent the row of this change as a new one.
    pub(super) fn may_repeat_row(&self, table: &Table, operation: &str) -> bool {
        self.is_visible(self.progress.position.requests.ahead(|| table.full_name(), operation))
    }

    fn is_visible(&self, seen: Option<&str>) -> bool {
        seen.and_then(read_seen).is_some_and(|(_, end)| !self.place.has_reached(&end))
    }

    /// Forgets that once the log has come there.
    pub(super) fn forget_seen(&mut self) {
        let place = &self.place;
        self.progress
            .position
            .requests
            .forget_seen(|seen| read_seen(seen).is_none_or(|(_, end)| place.has_reached(&end)));
    }

    /// A place means nothing in the log of another server, so such tables are copied once more.
    pub(super) fn forget_seen_elsewhere(&mut self, server: &str) {
        let requests = &mut self.progress.position.requests;
        for table in requests.forget_seen(|seen| read_seen(seen).is_none_or(|(known, _)| known != server)) {
            let cause = format!("a snapshot of {table} was running when another server took over");
            requests.need(&table, Need::new(NeedKind::Rows, cause).with_surplus(true));
        }
    }

    /// Asks for the copies that the event at hand has made necessary.
    pub(super) fn take_needs(&mut self) {
        self.inventory.gone.store(&mut self.progress.position.gone);
        for migration in self.inventory.take_migrations() {
            self.progress.position.requests.add_migration(migration);
        }
        for (table, need) in self.inventory.take_needs() {
            self.progress.position.requests.need(&table, need);
            self.notes.iter_mut().for_each(|notes| notes.push(Note::Changed(table.clone())));
        }
    }

    /// The structure of a table changes.
    pub(super) fn spoil_chunk(&mut self, name: &TableName) {
        if let Some(waiting) =
            self.waiting.as_mut().filter(|waiting| waiting.chunk.table.described.name == *name)
        {
            waiting.chunk.window.spoil();
        }
    }

    /// Whether an event has signals of users.
    pub(super) fn has_signals(&self, event: &Event) -> bool {
        let Event::Rows(Rows { table, kind: RowsKind::Insert, .. }) = event else { return false };
        let signals = self.settings.signals.table.as_deref();
        let name =
            self.tables.get(table).map(|mapped| format!("{}.{}", mapped.map.database, mapped.map.table));
        signals.is_some() && signals == name.as_deref()
    }

    /// Does what a new row of the signal table asks.
    pub(super) fn handle_signal(&mut self, row: &[Datum]) {
        let text = |place| match row.get(place) {
            Some(Datum::Bytes(text)) => String::from_utf8_lossy(text).into_owned(),
            _ => String::new(),
        };
        let signal = RawSignal { id: text(0), kind: text(1), data: text(2) };
        let captured = self.captured.as_deref().unwrap_or_default();
        self.progress.position.requests.handle(&signal, captured, &self.settings.events);
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::Value;

    use super::super::definition::Definition;
    use super::super::settings::test_settings;
    use super::super::snapshot::SnapshotTable;
    use super::super::table::Table;
    use super::super::{Collations, Position, Product};
    use super::*;

    #[test]
    fn rows_that_are_read_again_have_no_place_in_an_event() {
        let settings = Arc::new(test_settings(Product::MariaDb, &[]));
        let statement = "CREATE TABLE `a` (`id` int NOT NULL, PRIMARY KEY (`id`))".to_owned();
        let definition = Definition::read(&statement).unwrap();
        let name: TableName = ("shop".into(), "a".into());
        let table = Arc::new(Table::of_definition([&name.0, &name.1], &definition, &settings));
        let table = Arc::new(ChunkTable::new(SnapshotTable { name, statement, definition }, table).unwrap());
        let mut stream =
            Stream::new(Arc::clone(&settings), "run", Collations::default(), Position::default(), None);
        let requests = &mut stream.progress.position.requests;
        let data = r#"{"data-collections": ["shop.a"]}"#.to_owned();
        let signal = RawSignal { id: "1".into(), kind: "execute-snapshot".into(), data };
        requests.handle(&signal, &["shop.a".to_owned()], &stream.settings.events);
        requests.begin_table(vec!["7".into()]);
        let row = table.row(vec![Some("7".into()), Some("7".into())], &settings).unwrap();
        let chunk = OpenChunk::new(table, &stream.progress.position.requests, vec![row], true);
        stream.waiting = Some(WaitingChunk { chunk, until: LogPlace::default() });
        // The last event of the log had several rows.
        stream.progress.at_row(12);
        let records = stream.close_chunk(Timestamp(9));
        let event = records[0].record.value.value.as_struct().unwrap();
        let source = event.get("source").unwrap().as_struct().unwrap();
        assert_eq!(source.get("row"), Some(&Value::Int32(0)));
    }
}
