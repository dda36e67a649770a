//! Sends the migrations that the watch has found, each at its place among the changes of its table.
//!
//! The log has no events for DDL. A migration is due once the log has passed a mark that was written after it, and a rename also
//! as soon as the log describes the table without the old name.

use std::sync::Arc;
use std::time::Instant;

use ottla_connect_core::{Migration, TaskError};
use ottla_connect_data::{SourceRecord, Value};
use ottla_debezium::anew::{Need, NeedKind};
use ottla_debezium::batch::{SnapshotError, Step, WHOLE_BATCH};
use ottla_debezium::clock::now;
use ottla_debezium::read_row;
use ottla_debezium::requests::{PendingMigration, RequestedTable};

use super::Lsn;
use super::catalog::text;
use super::event::SourceInfo;
use super::memory::Gap;
use super::pgoutput::{Datum, Relation, Tuple};
use super::reread::mark_statement;
use super::settings::Settings;
use super::source::{Phase, PostgresSource, await_visible};
use super::stream::Stream;
use super::survey::{Listed, Survey};
use super::table::Table;
use super::types::Oid;
use crate::databases::postgres::{ConnectionError, literal, quoted};

/// The log is not read meanwhile. After this time, the table gets a snapshot.
const SESSION: &str = "SET LOCAL statement_timeout = '30s'";

/// The log's description of a table.
#[derive(Debug)]
pub(super) struct Description {
    relation: Relation,
    /// The table that was described before it. The log describes a partition directly after the table that sends its rows.
    previous: Option<Oid>,
}

/// What the log says about a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Timing {
    Later,
    Now,
    /// It has rows in a form that the watch has never seen.
    Missed,
}

fn timing(pending: &PendingMigration, reached: Option<Lsn>, described: Option<&Relation>) -> Timing {
    let has = |relation: &Relation, name: &str| relation.columns.iter().any(|column| column.name == name);

    match (&pending.migration, described) {
        (Migration::RenameColumn { from, to }, Some(relation)) if !has(relation, from) => {
            if has(relation, to) { Timing::Now } else { Timing::Missed }
        }
        _ if reached >= Some(Lsn(pending.position)) => Timing::Now,
        _ => Timing::Later,
    }
}

impl Stream {
    /// The migrations of a table keep their order, so one that cannot wait for an earlier one is missed.
    fn due_migration(&self) -> Option<(&PendingMigration, Timing)> {
        let all = self.position.requests.migrations();
        let timing = |pending: &PendingMigration| {
            timing(pending, self.position.commit, self.relation_named(&pending.table))
        };
        let due = all.iter().find(|pending| timing(pending) != Timing::Later)?;

        let is_first = all.iter().find(|pending| pending.table == due.table) == Some(due);
        Some((due, if is_first { timing(due) } else { Timing::Missed }))
    }

    pub(super) fn has_due_migration(&self) -> bool {
        self.due_migration().is_some()
    }
}

impl PostgresSource {
    /// Returns a position behind all changes so far, and makes sure that the log reaches it. None if these gaps need none.
    pub(super) async fn mark_migrations(&mut self, gaps: &[Gap]) -> Result<Option<Lsn>, ConnectionError> {
        let is_possible = self.settings.events.anew.migrates_in_place()
            && !self.server.is_standby
            && !self.settings.is_read_only;
        let is_needed = gaps.iter().any(|gap| !gap.migrations.is_empty());
        let mark = mark_statement("migration", self.server.version, None).ok();
        let Some(mark) = mark.filter(|_| is_possible && is_needed) else { return Ok(None) };

        let rows = self.queries.query("SELECT pg_catalog.pg_current_wal_insert_lsn()").await?;
        self.queries.query(&mark).await?;
        Ok(rows.first().and_then(|row| text(row, 0).parse().ok()))
    }

    /// Returns false if the gap needs a snapshot.
    pub(super) fn add_migrations(&mut self, gap: &Gap, survey: &Survey, position: Option<Lsn>) -> bool {
        let (Some(position), Some(table), Phase::Streaming(streaming)) =
            (position, survey.tables.get(&gap.table).map(Listed::full_name), &mut self.phase)
        else {
            return false;
        };
        let captured = Vec::from_iter(survey.captured().map(Listed::full_name));
        if gap.migrations.is_empty()
            || !self.settings.events.has_own_topic(&table, captured.iter().map(String::as_str))
        {
            return false;
        }

        for migration in &gap.migrations {
            streaming.stream.position.requests.add_migration(PendingMigration {
                table: table.clone(),
                migration: migration.clone(),
                cause: gap.cause.clone(),
                position: position.0,
            });
        }
        true
    }

    /// Has the watch look before the next row if the log describes a column or a partition that it does not know. Returns whether
    /// it must.
    pub(super) fn note_description(&mut self, relation: Relation) -> bool {
        let description = Description { previous: self.watch.last_described.replace(relation.id), relation };
        if self.watch.memory.has_other_type(&description.relation) {
            self.watch.due = Instant::now();
        }

        let is_unknown = self.settings.events.anew.is_on() && self.need_of(&description).is_some();
        if is_unknown {
            self.watch.due = Instant::now();
            self.watch.unexplained.push(description);
        }
        is_unknown
    }

    /// Requests snapshots for the columns and partitions that were gone before any look could see them.
    pub(super) fn explain_descriptions(&mut self) {
        for description in std::mem::take(&mut self.watch.unexplained) {
            if let Some((table, need)) = self.need_of(&description)
                && let Phase::Streaming(streaming) = &mut self.phase
            {
                streaming.stream.position.requests.need(&table, need);
            }
        }
    }

    /// The table that needs a snapshot if the memory is up to date, and why.
    fn need_of(&self, Description { relation, previous }: &Description) -> Option<(String, Need)> {
        let name = relation.full_name();
        if let Some(column) = self.unknown_column(relation) {
            let cause = format!("{name} had the column {column} only temporarily");
            return Some((name, Need::new(NeedKind::Migration, cause)));
        }

        let root = previous.filter(|_| !self.watch.former_partitions.contains(&relation.id))?;
        let table = self.watch.memory.lacks_partition(root, relation.id)?;
        let cause = format!("{table} had the partition {name} only temporarily");
        Some((table.to_owned(), Need::new(NeedKind::Migration, cause).with_surplus(true)))
    }

    fn unknown_column<'a>(&self, relation: &'a Relation) -> Option<&'a str> {
        let table = relation.full_name();
        let names = relation.columns.iter().map(|column| &*column.name);
        let wanted = names.filter(|name| self.settings.events.columns.wants(&format!("{table}.{name}")));
        self.watch.memory.unknown_column(relation.id, wanted)
    }

    /// Sends the migration that is due, or requests a snapshot in its place.
    pub(super) async fn send_migration(&mut self) -> Result<Step, TaskError> {
        let Phase::Streaming(streaming) = &self.phase else { return Ok((0, Vec::new())) };
        let Some((pending, timing)) = streaming.stream.due_migration() else { return Ok((0, Vec::new())) };
        let pending = pending.clone();

        let mut record = None;
        if timing == Timing::Now && streaming.stream.position.requests.may_migrate(&pending.table) {
            record = match self.migration_record(&pending).await {
                Ok(record) => record,
                Err(SnapshotError::Task(error)) => return Err(error),
                Err(SnapshotError::Busy | SnapshotError::Table(_)) => None,
            };
        }

        if let Phase::Streaming(streaming) = &mut self.phase {
            // A chunk that waits may have been read before the migration.
            streaming
                .stream
                .chunk
                .take_if(|waiting| waiting.chunk.table.relation.full_name() == pending.table);
            if record.is_none() {
                streaming.stream.position.requests.give_up_migrations(&pending.table);
            }
        }
        self.reader.cancel();
        Ok((WHOLE_BATCH, record.into_iter().collect()))
    }

    /// None if the table has no row to carry it, has rows again where a partition was, or has a column of that name again.
    async fn migration_record(
        &mut self,
        pending: &PendingMigration,
    ) -> Result<Option<SourceRecord>, SnapshotError> {
        let (listed, relation, table) = self.described(&RequestedTable::named(&pending.table)).await?;
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok(None) };
        let stream = &mut streaming.stream;
        let Some(migration) = for_events(&pending.migration, &relation, &table, &self.settings) else {
            return Ok(None);
        };
        if !await_visible(&mut self.queries, &stream.recent).await? {
            return Ok(None);
        }

        let row = match self.queries.query(&sample_statement(&pending.migration, &listed, &relation)).await {
            Err(ConnectionError::Server(_)) => None,
            rows => rows?.pop(),
        };
        let Some(row) = row else { return Ok(None) };
        let row = Tuple(row.into_iter().map(|text| text.map_or(Datum::Null, Datum::Text)).collect());
        let values = table.values(&row, None, &self.settings).map_err(TaskError::from)?;

        let origin = Default::default();
        let info = SourceInfo {
            schema: &table.schema,
            table: &table.name,
            snapshot: "incremental",
            origin: &origin,
        };
        let mut record =
            stream.writer.event(&table, read_row(&table.events, values), &stream.position, info, now());
        stream.position.requests.send_migration(&pending.table, &migration, &mut record, now());
        record.source_offset = Arc::new(stream.position.write());
        Ok(Some(record))
    }
}

/// Selects any row of the table, unless a deletion would remove rows that the table has.
fn sample_statement(migration: &Migration, listed: &Listed, relation: &Relation) -> String {
    let columns = Vec::from_iter(relation.columns.iter().map(|column| quoted(&column.name))).join(", ");
    let source = listed.source();

    let condition = match migration {
        Migration::DeleteRows { column, rows } => {
            let literals = rows.convert(|text| text.as_str().map(literal));
            let selected =
                literals.map_or_else(|| "true".to_owned(), |literals| literals.condition(&quoted(column)));
            format!("NOT EXISTS (SELECT FROM {source} WHERE {selected})")
        }
        _ => "true".to_owned(),
    };
    format!("{SESSION}; SELECT {columns} FROM {source} WHERE {condition} LIMIT 1")
}

/// The migration with the values that events have for the server's texts. None if it would remove a column that the table has: a
/// snapshot may have filled that one.
fn for_events(
    migration: &Migration,
    relation: &Relation,
    table: &Table,
    settings: &Settings,
) -> Option<Migration> {
    if relation.columns.iter().any(|column| Some(&*column.name) == migration.removed_name()) {
        return None;
    }

    let Migration::DeleteRows { column, rows } = migration else { return Some(migration.clone()) };
    let place = relation.columns.iter().position(|known| known.name == *column)?;

    let rows = rows.convert(|text| match table.text_value(place, text.as_str()?, settings)? {
        Value::Boolean(value) => Some(value.into()),
        Value::String(text) => Some((*text).into()),
        number => number.as_i64().map(Into::into),
    })?;
    Some(Migration::DeleteRows { column: column.clone(), rows })
}

#[cfg(test)]
mod tests {
    use ottla_connect_core::RowSet;

    use super::super::settings::test_settings;
    use super::super::survey::samples::{survey, table};
    use super::*;

    fn relation() -> Relation {
        survey([]).relation(&table(5, "t"), &test_settings(&[]))
    }

    fn timing_of(migration: Migration, reached: u64) -> Timing {
        let pending =
            PendingMigration { table: "public.t".to_owned(), migration, cause: String::new(), position: 100 };
        timing(&pending, Some(Lsn(reached)), Some(&relation()))
    }

    #[test]
    fn rename_precedes_the_first_row_with_the_new_name() {
        let rename = |from: &str, to: &str| Migration::RenameColumn { from: from.into(), to: to.into() };

        assert_eq!(timing_of(rename("n", "m"), 99), Timing::Later);
        assert_eq!(timing_of(rename("n", "m"), 100), Timing::Now);
        assert_eq!(timing_of(rename("old", "n"), 99), Timing::Now);
        assert_eq!(timing_of(rename("old", "m"), 99), Timing::Missed);
    }

    #[test]
    fn drop_waits_for_its_mark_since_the_log_may_yet_add_the_column() {
        assert_eq!(timing_of(Migration::DropColumn("later".into()), 99), Timing::Later);
    }

    #[test]
    fn deletion_needs_an_empty_range() {
        let deletion =
            Migration::DeleteRows { column: "id".into(), rows: RowSet::List(vec![Some("7".into())]) };

        let statement = sample_statement(&deletion, &table(5, "t"), &relation());

        assert!(
            statement.contains(r#"WHERE NOT EXISTS (SELECT FROM ONLY "public"."t" WHERE "id" IN ("#),
            "{statement}"
        );
    }
}
