//! What events of MySQL and MariaDB say of their origin.

use std::sync::Arc;

use ottla_connect_data::{SourceOffset, SourceRecord, Struct, Value};
use ottla_debezium::{Change, Place, Timestamp, VERSION};

use super::progress::Progress;
use super::schemas::Schemas;
use super::settings::Settings;
use super::table::Table;

/// What the `source` block of an event has besides its position.
#[derive(Debug, Clone, Copy)]
pub(super) struct SourceInfo<'a> {
    pub(super) database: &'a str,
    /// None for events that belong to no table.
    pub(super) table: Option<&'a str>,
    pub(super) snapshot: &'static str,
    pub(super) time: Timestamp,
}

/// A change of the structure.
#[derive(Debug)]
pub(super) struct StructureChange {
    pub(super) database: String,
    pub(super) text: String,
    pub(super) tables: Vec<Value>,
}

/// Writes records for one run of a task.
#[derive(Debug)]
pub(super) struct EventWriter {
    settings: Arc<Settings>,
    schemas: &'static Schemas,
    records: ottla_debezium::EventWriter,
}

impl EventWriter {
    pub(super) fn new(settings: Arc<Settings>, run_id: &str) -> Self {
        let records = ottla_debezium::EventWriter::new(&settings.events, settings.product.name(), run_id);
        Self { schemas: Schemas::of(settings.product), settings, records }
    }

    /// The event of a change.
    pub(super) fn event(
        &self,
        table: &Table,
        change: Change,
        progress: &Progress,
        info: SourceInfo<'_>,
        now: Timestamp,
    ) -> SourceRecord {
        self.event_at(table, change, self.place(table, progress, info), now)
    }

    pub(super) fn place(&self, table: &Table, progress: &Progress, info: SourceInfo<'_>) -> Place {
        Place {
            source: self.source(progress, info),
            transaction: progress.position.counted.block(|id| id.into(), &table.full_name()),
            offset: Arc::new(progress.position.write()),
        }
    }

    pub(super) fn event_at(
        &self,
        table: &Table,
        change: Change,
        place: Place,
        now: Timestamp,
    ) -> SourceRecord {
        self.records.event(&table.events, change, place, now)
    }

    /// The record behind a deleted row, which lets Kafka forget the key; none if users want none.
    pub(super) fn tombstone(&self, deleted: &SourceRecord) -> Option<SourceRecord> {
        self.records.tombstone(deleted)
    }

    /// The event of a change of the structure, for the topic that has the prefix as its name.
    pub(super) fn structure(
        &self,
        change: StructureChange,
        progress: &Progress,
        info: SourceInfo<'_>,
        now: Timestamp,
    ) -> SourceRecord {
        let key = Struct::new(Arc::clone(&self.schemas.change_key), vec![change.database.clone().into()]);
        let values = vec![
            self.source(progress, info),
            now.millis().into(),
            change.database.into(),
            Value::Null,
            change.text.into(),
            change.tables.into(),
        ];
        let value = Struct::new(Arc::clone(&self.schemas.change), values);
        let offset = Arc::new(progress.position.write());
        self.records.with_context(self.records.plain(&self.settings.events.prefix, key, value, offset))
    }

    /// The start of a transaction, or its end with the numbers of its events.
    pub(super) fn transaction(&self, is_end: bool, progress: &Progress, time: Timestamp) -> SourceRecord {
        let counted = &progress.position.counted;
        let id = Value::from(counted.transaction.clone());
        self.records.transaction(is_end, id, counted, time, Arc::new(progress.position.write()))
    }

    pub(super) fn heartbeat(&self, offset: SourceOffset, now: Timestamp) -> SourceRecord {
        self.records.heartbeat(now, Arc::new(offset))
    }

    fn source(&self, progress: &Progress, info: SourceInfo<'_>) -> Value {
        let position = &progress.position;
        let values = vec![
            VERSION.into(),
            self.settings.product.name().into(),
            self.settings.events.prefix.clone().into(),
            info.time.millis().into(),
            info.snapshot.into(),
            info.database.into(),
            Value::Null,
            info.time.0.into(),
            info.time.nanos().into(),
            info.table.into(),
            i64::from(position.server).into(),
            progress.gtid.clone().into(),
            position.file.clone().into(),
            i64::try_from(progress.start).unwrap_or(i64::MAX).into(),
            i32::try_from(progress.row).unwrap_or(i32::MAX).into(),
            progress.thread.map(i64::from).into(),
            progress.query.clone().into(),
        ];
        Struct::new(Arc::clone(&self.schemas.source), values).into()
    }
}
