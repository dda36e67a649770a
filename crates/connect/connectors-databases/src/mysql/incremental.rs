//! The core of reading tables again while changes go on: what the stream does with signals and chunks.

use std::sync::Arc;

use ottla_connect_data::{SourceRecord, Value};
use ottla_debezium::requests::RequestedTable;
use ottla_debezium::signal::RawSignal;
use ottla_debezium::window::OpenChunk;
use ottla_debezium::{Timestamp, read_row};

use super::binlog::{Event, Header, Rows, RowsKind};
use super::chunk::{ChunkTable, LogPlace};
use super::datum::Datum;
use super::event::SourceInfo;
use super::statement::TableName;
use super::stream::Stream;

/// A chunk with the place that the log must reach.
#[derive(Debug)]
pub(super) struct WaitingChunk {
    pub(super) chunk: OpenChunk<ChunkTable, Vec<Value>>,
    pub(super) until: LogPlace,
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
        let (table, end) = (Arc::clone(&chunk.table.table), chunk.end.clone());
        let Some(rows) = chunk.close(&self.progress.position.requests) else { return Vec::new() };
        let mut records = Vec::new();
        // These rows belong to no event of the log.
        self.progress.row = 0;
        for row in rows {
            let position = &mut self.progress.position;
            position.requests.advance(row.place);
            position.seconds = Some(now.seconds());
            let change = read_row(&table.events, &row.row);
            let (database, name) = (&table.database, Some(&*table.name));
            let info = SourceInfo { database, table: name, snapshot: "incremental", time: now };
            records.push(self.writer.event(&table, change, &self.progress, info, now));
        }
        self.progress.position.requests.end_chunk(end);
        self.has_moved = true;
        // The last rows of the chunk may have been left out.
        if let Some(last) = records.last_mut() {
            last.source_offset = Arc::new(self.progress.position.write());
        }
        records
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
        self.progress.position.requests.handle(&signal, captured);
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::Value;
    use ottla_debezium::window::Window;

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
        requests.handle(&signal, &["shop.a".to_owned()]);
        requests.begin_table(vec!["7".into()]);
        let before = requests.progress().cloned().unwrap();
        let row = table.row(vec![Some("7".into()), Some("7".into())], &settings).unwrap();
        let chunk = OpenChunk { table, before, window: Window::open(vec![row]), end: None };
        stream.waiting = Some(WaitingChunk { chunk, until: LogPlace::default() });
        // The last event of the log had several rows.
        stream.progress.at_row(12);
        let records = stream.close_chunk(Timestamp(9));
        let event = records[0].record.value.value.as_struct().unwrap();
        let source = event.get("source").unwrap().as_struct().unwrap();
        assert_eq!(source.get("row"), Some(&Value::Int32(0)));
    }
}
