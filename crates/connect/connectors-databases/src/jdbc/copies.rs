//! New copies of tables: the sink fills a fresh table, and the database puts it in the place of the old one.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use bytestring::ByteString;
use ottla_connect_core::{
    CopyRoute, CopySums, Destination, Migration, TableCopies, TaskError, TroubleKind, Work,
};
use ottla_connect_data::{Field, Kind, Schema, SchemaAndValue, SinkRecord, Struct, Value, name_uuid};
use ottla_debezium::envelope::member;

use super::change::{self, Action, Change, is_event};
use super::creation::creation;
use super::database::{Failure, limited};
use super::dialect::Dialect;
use super::fault::Fault;
use super::keyless::old_row;
use super::postgres;
use super::settings::KeyMode;
use super::sink::JdbcSink;
use super::sums::TableSums;
use super::table::{Table, TableName};

/// The key of rows that have none. It names their record, so that a repeated one adds no row.
pub(super) const EVENT_COLUMN: &str = "_event";

static EVENT_KEY: LazyLock<Arc<Schema>> =
    LazyLock::new(|| Schema::of_fields([Field::new(EVENT_COLUMN, Schema::new(Kind::String))]).shared());

/// The value of [`EVENT_COLUMN`]. A topic that is created again uses its offsets once more, but not at the same times.
pub(super) fn event_key(record: &SinkRecord) -> String {
    format!("{}-{}", record.record.timestamp.unwrap_or_default(), record.offset)
}

/// The table that is filled for this one. Its name has room in any database.
pub(super) fn fresh_name(table: &TableName) -> TableName {
    TableName {
        schema: table.schema.clone(),
        name: format!("_ottla_new_{}", name_uuid(table.name.as_bytes()).replace('-', "")),
    }
}

/// The characters of a name in MySQL. Those for PostgreSQL are cut before.
const NAME_MAX: usize = 64;

fn second_name(table: &TableName, full_name: &str) -> TableName {
    let start = &table.name[..table.name.floor_char_boundary(54)];
    TableName {
        schema: table.schema.clone(),
        name: format!("{start}_{:.8}", name_uuid(full_name.as_bytes())),
    }
}

pub(super) fn failed(failure: Failure) -> TaskError {
    TaskError::retriable(failure.cause)
}

impl From<Fault> for TaskError {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Settings(cause) => Self::Stop(cause),
            other => Self::retriable(other.into_cause()),
        }
    }
}

impl JdbcSink {
    pub(super) fn route(&self, record: &SinkRecord) -> CopyRoute {
        self.routes.get(&record.original.0).copied().unwrap_or_default()
    }

    /// Gives a change a table of its own if its name is too long, or has become that of another topic's table.
    pub(super) async fn choose_table(&mut self, change: &mut Change<'_>) -> Result<(), Fault> {
        let Some(full_name) = change.full_name.as_deref().filter(|_| self.settings.has_table_per_topic())
        else {
            return Ok(());
        };
        let second = || second_name(&change.table, full_name);
        let is_taken = match self.table(&change.table).await? {
            Some(table) => table.full_name().is_some_and(|owner| owner != full_name),
            None => change.table.name.chars().count() > NAME_MAX || self.table(&second()).await?.is_some(),
        };
        if is_taken {
            change.table = second();
        }
        Ok(())
    }

    /// The event of a table without a key gets one, if new copies can follow that table's updates and deletions.
    pub(super) fn keyed<'a>(&self, record: &'a SinkRecord) -> Cow<'a, SinkRecord> {
        let lacks_key = record.record.key.value.is_null()
            && self.settings.key_mode == KeyMode::RecordKey
            && self.settings.key_fields.is_empty();
        if !(lacks_key && self.route(record).can_ask && self.settings.creates_tables) {
            return Cow::Borrowed(record);
        }
        if !is_event(record) && !record.record.value.value.is_null() {
            return Cow::Borrowed(record);
        }
        let mut keyed = record.clone();
        let event = event_key(record);
        keyed.record.key = SchemaAndValue::new(
            Arc::clone(&EVENT_KEY),
            Struct::new(Arc::clone(&EVENT_KEY), vec![event.into()]),
        );
        Cow::Owned(keyed)
    }

    /// Why the table cannot be replaced by a copy from this record's topic.
    pub(super) fn obstacle(&self, table: &Table, change: &Change<'_>) -> Option<String> {
        let is_for_topic = !self.has_router && self.settings.table_format.contains("${topic}");
        if !table.is_own() || !self.settings.creates_tables {
            Some(format!("{} was not created by the sink", table.name))
        } else if !is_for_topic || table.full_name() != change.full_name.as_deref() {
            Some(format!("{} may contain the rows of other topics", table.name))
        } else {
            table.has_triggers.then(|| format!("{} has triggers", table.name))
        }
    }

    /// Refuses a change that only a new copy can follow. `record` is as the topic has it.
    pub(super) fn check_copy(
        &self,
        table: &Table,
        change: &Change<'_>,
        record: &SinkRecord,
    ) -> Result<(), Fault> {
        if !self.route(record).can_ask || change.key.is_empty() || change.action == Action::Truncate {
            return Ok(());
        }
        let is_keyless = record.record.key.value.is_null() && self.settings.key_mode == KeyMode::RecordKey;
        let places = change.key.iter().map(|field| table.place(&self.settings, &field.name));
        let mut places = places.collect::<Option<Vec<_>>>().unwrap_or_default();
        places.sort_unstable();
        let is_insert =
            || matches!(member(&record.record.value.value, "op").and_then(Value::as_str), Some("c" | "r"));
        let has_key = table.unique.contains(&places);
        if has_key && (!is_keyless || is_insert()) {
            return Ok(());
        }
        match self.obstacle(table, change) {
            Some(_) if is_keyless => Err(Fault::Record(change::NO_KEY.to_owned())),
            Some(_) => Ok(()),
            // A tombstone follows the event that has removed its row.
            None if has_key && (old_row(record).is_some() || record.record.value.value.is_null()) => Ok(()),
            None if has_key => {
                Err(Fault::Stale("it has no key, so an update or a delete cannot be applied".to_owned()))
            }
            None => Err(Fault::Outgrown("the source table has a different key".to_owned())),
        }
    }

    /// What a fault of a record's table means while other tables go on.
    pub(super) fn trouble(&self, fault: Fault, record: &SinkRecord) -> TroubleKind {
        let keyed = self.keyed(record);
        let change = change::read(&self.settings, &keyed)
            .ok()
            .flatten()
            .filter(|_| matches!(self.route(record), CopyRoute { can_ask: true, is_fresh: false, .. }));
        let is_replaceable = change.is_some_and(|change| {
            self.tables.get(&change.table).is_some_and(|table| self.obstacle(table, &change).is_none())
        });
        match fault {
            Fault::Outgrown(cause) => TroubleKind::Outgrown { cause, hints: String::new() },
            Fault::Stale(cause) => TroubleKind::Stale(cause),
            fault => TroubleKind::Waits { error: fault.into(), is_replaceable },
        }
    }

    async fn begin_copy(&mut self, first: &SinkRecord) -> Result<Destination, Fault> {
        self.positions.forget(&first.original.0);
        let keyed = self.keyed(first);
        let mut change = match change::read(&self.settings, &keyed) {
            Ok(Some(change)) => change,
            Ok(None) | Err(_) => {
                return Ok(Destination::InPlace("its first record cannot be converted to a row".to_owned()));
            }
        };
        self.choose_table(&mut change).await?;
        let (name, has_row) = (change.table.clone(), change.action == Action::Write);
        self.tables.remove(&name);
        let Some(table) = self.table(&name).await? else {
            if has_row && self.settings.creates_tables {
                self.define(&name, &creation(&self.settings, &change).map_err(Fault::Table)?).await?;
            }
            return Ok(Destination::New);
        };
        if let Some(obstacle) = self.obstacle(&table, &change) {
            return Ok(if has_row && change.key.is_empty() {
                Destination::Nowhere(obstacle)
            } else {
                Destination::InPlace(obstacle)
            });
        }
        let fresh = fresh_name(&name);
        self.drop_table(&fresh).await?;
        let statement = match has_row {
            true => {
                creation(&self.settings, &Change { table: fresh.clone(), ..change }).map_err(Fault::Table)?
            }
            false => self.settings.dialect.create_like(&fresh, &table),
        };
        self.define(&fresh, &statement).await?;
        if self.settings.dialect == Dialect::Postgres {
            self.define(&fresh, &postgres::revocation(&fresh)).await?;
        }
        self.warnings.end_incidents(format!("{fresh}:*"));
        Ok(Destination::Fresh(name.to_string()))
    }

    /// Drops a table that the sink has created, if it is there.
    async fn drop_table(&mut self, name: &TableName) -> Result<(), Fault> {
        self.tables.remove(name);
        match self.table(name).await? {
            Some(table) if table.is_own() => {
                self.define(name, &format!("DROP TABLE {}", self.settings.dialect.table(name))).await
            }
            Some(_) => Err(Fault::Table(format!(
                "a re-snapshot needs the temporary table {name}, but a table that the sink did not create has that name: rename that table"
            ))),
            None => Ok(()),
        }
    }

    async fn swap_copy(&mut self, name: &TableName) -> Result<bool, TaskError> {
        let fresh = fresh_name(name);
        let old = TableName { name: fresh.name.replace("_new_", "_old_"), ..fresh.clone() };
        self.tables.clear();
        let width = self.table(&fresh).await?.map(|table| table.columns.len());
        let is_there = width.is_some();
        if is_there {
            let exists = match self.table(name).await? {
                Some(table) if !table.is_own() => {
                    let cause = format!(
                        "{name} is no longer managed by the sink, and does not have the changes that are in {fresh}: drop or rename it"
                    );
                    return Err(TaskError::retriable(cause));
                }
                table => table.is_some(),
            };
            self.drop_table(&old).await?;
            let swap = self.connection.swap(exists.then_some(&old), name, &fresh);
            limited(self.settings.target.timeout, swap).await.map_err(|failure| {
                failed(Failure::other(format!(
                    "the re-snapshotted table {fresh} cannot replace {name}: {}",
                    failure.cause
                )))
            })?;
        }
        self.drop_table(&old).await?;
        self.tables.clear();
        self.warnings.end_incidents(format!("{name}:*"));
        self.warnings.set_conditions(&format!("{name}:"), Vec::new());

        if let Some((table, width)) = self.table(name).await?.zip(width) {
            for column in table.columns.iter().skip(width).map(|column| &column.name) {
                let text = format!(
                    "the source has dropped or renamed the column '{column}' of {name}. It stays for a view that depends on it, and \
                     contains only nulls: change the view, then drop the column"
                );
                self.warnings.incident(format!("{name}:viewed:{column}"), text);
            }
        }
        Ok(is_there)
    }
}

impl TableCopies for JdbcSink {
    fn set_route(&mut self, topic: &ByteString, route: CopyRoute) {
        if self.routes.insert(topic.clone(), route).is_some_and(|known| known != route) {
            self.schemas.retain(|(known, _), _| known != topic);
        }
    }

    fn begin<'a>(&'a mut self, first: &'a SinkRecord, _: &'a str) -> Work<'a, Destination> {
        Box::pin(async move { Ok(self.begin_copy(first).await?) })
    }

    fn swap<'a>(&'a mut self, table: &'a str) -> Work<'a, bool> {
        Box::pin(async move { self.swap_copy(&TableName::read(table, true).map_err(TaskError::Stop)?).await })
    }

    fn migrate<'a>(&'a mut self, sample: &'a SinkRecord, migration: &'a Migration) -> Work<'a, bool> {
        Box::pin(self.migrate_table(sample, migration))
    }

    fn sums<'a>(&'a mut self, sample: &'a SinkRecord) -> Work<'a, Option<Box<dyn CopySums + 'a>>> {
        Box::pin(async move { Ok(Some(Box::new(TableSums::open(self, sample).await?) as Box<dyn CopySums>)) })
    }

    fn discard<'a>(&'a mut self, table: &'a str) -> Work<'a, ()> {
        Box::pin(async move {
            Ok(self.drop_table(&fresh_name(&TableName::read(table, true).map_err(TaskError::Stop)?)).await?)
        })
    }
}
