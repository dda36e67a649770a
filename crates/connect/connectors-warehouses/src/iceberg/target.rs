//! Iceberg for the table writer.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_core::{TaskError, Warnings, Work};
use ottla_connect_data::SinkRecord;
use ottla_debezium::unavailable::FULL_IDENTITY;
use serde_json::json;

use super::catalog::{Catalog, Server};
use super::fresh;
use super::metadata::Properties;
use super::partitioning::{Spec, terms};
use super::remote::Remote;
use super::scalar::Scalar;
use super::schema::{self, Kind, Schema};
use super::settings::{Settings, field_text};
use super::table::TableWriter;
use crate::tables::service::Purpose;
use crate::tables::{
    Abilities, Action, Alteration, Batch, Cell, Change, Column, FRESH, FlushMode, Hashing, Mode, Outcome,
    Partition, Replacing, Stored, Table, Target, Type,
};

/// The properties of new tables. Without the second, each commit would leave a copy of all metadata behind.
const NEW_TABLES: [(&str, &str); 2] =
    [("format-version", "2"), ("write.metadata.delete-after-commit.enabled", "true")];

pub(super) struct Iceberg {
    settings: Arc<Settings>,
    catalog: Arc<Catalog>,
    warnings: Warnings,
    tables: BTreeMap<String, TableWriter>,
}

impl Iceberg {
    pub(super) async fn open(
        settings: Settings,
        server: Box<dyn Server>,
        warnings: Warnings,
        purpose: Purpose,
    ) -> Result<Self, TaskError> {
        settings.scratch.file().map_err(|error| settings.scratch.failed(&error))?;
        let catalog = Catalog::open(server, &settings.catalog, settings.asks_machine, purpose).await?;
        Ok(Self { settings: settings.into(), catalog: catalog.into(), warnings, tables: BTreeMap::new() })
    }

    /// Looks at the tables that the settings name.
    pub(super) async fn inspect(&self) -> Result<(), TaskError> {
        for table in self.settings.tables() {
            if self.catalog.load(table).await?.is_none() && !self.settings.writer.creates {
                return Err(TaskError::retriable(format!(
                    "the table {table} is missing: create it, or set iceberg.tables.auto-create-enabled=true"
                )));
            }
        }
        Ok(())
    }

    /// The table, also for the name of its fresh one.
    async fn remote(&self, name: &str) -> Result<Option<Remote>, TaskError> {
        Remote::open(&self.catalog, &self.settings, name.trim_end_matches(FRESH)).await
    }

    pub(super) async fn existing(&self, name: &str) -> Result<Remote, TaskError> {
        let missing =
            || TaskError::retriable(format!("the table {} is missing", name.trim_end_matches(FRESH)));
        self.remote(name).await?.ok_or_else(missing)
    }

    async fn create_table(&self, table: &Table, topic: Option<&str>) -> Result<(), TaskError> {
        let schema = Schema::of_table(table);
        let spec = terms(self.settings.of_table(&table.name, "partition-by"))
            .and_then(|terms| Spec::new(&terms, &schema));
        let spec = spec.map_err(|cause| {
            TaskError::Stop(format!("cannot create {}: {cause}; change partition-by", table.name))
        })?;
        let mut properties: Properties =
            NEW_TABLES.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        properties.extend(self.settings.create_properties.clone());
        properties.extend(topic.map(|topic| (fresh::OWNER.to_owned(), topic.to_owned())));
        let spec = json!({ "spec-id": spec.id, "fields": spec.fields_json() });
        let request = json!({ "schema": schema.json(), "partition-spec": spec, "stage-create": false, "properties": properties });
        self.catalog.create(&table.name, request).await
    }

    pub(super) fn table(&mut self, name: &str) -> Result<&mut TableWriter, TaskError> {
        self.tables.get_mut(name).ok_or_else(|| TaskError::retriable(format!("the table {name} is missing")))
    }
}

impl Target for Iceberg {
    fn abilities(&self) -> Abilities {
        Abilities {
            name: "Iceberg",
            announces: false,
            keeps_unavailable: false,
            streams: false,
            ignores_case: false,
            has_raw_text: false,
            batch_bytes: 8 << 20,
            joins_batches: true,
        }
    }

    fn route(&mut self, record: &SinkRecord) -> Result<Vec<String>, String> {
        self.settings.route(record)
    }

    fn is_shared(&self, _: &str) -> bool {
        self.settings.shares_tables
    }

    fn routes_by_value(&self) -> bool {
        self.settings.routes_by_value()
    }

    fn adapt<'a>(
        &mut self,
        table: &str,
        record: &'a SinkRecord,
        change: &mut Change<'a>,
    ) -> Result<(), String> {
        if self.settings.writer.mode == Mode::Append {
            return Ok(());
        }
        if let Some(field) = self.settings.cdc_field.as_ref().filter(|_| change.action == Action::Write) {
            change.action = match field_text(record, field)?.map(|text| text.to_ascii_uppercase()).as_deref()
            {
                None | Some("I" | "C" | "R") => Action::Write,
                Some("U") => Action::Update,
                Some("D") => Action::Delete,
                Some(other) => return Err(format!("{field} is '{other}', but must be I, U or D")),
            };
        }
        let lacks = |name: &str| change.key.iter().all(|field| field.name != name);
        if self.settings.id_columns(table).any(lacks) {
            if change.action == Action::Tombstone {
                change.action = Action::Nothing;
            } else if change.action == Action::Delete && change.is_event {
                let text = format!(
                    "id-columns of {table} are not in the records' key, so deletions find their rows only if you {FULL_IDENTITY}"
                );
                self.warnings.condition(format!("id-columns:{table}"), text);
            }
        }
        let named = |name: &str| {
            let field = change.row.iter().chain(&change.key).find(|field| field.name == name);
            field
                .cloned()
                .ok_or_else(|| format!("the record has no field {name}, which is listed in id-columns"))
        };
        if !matches!(change.action, Action::Truncate | Action::Nothing) {
            let key = self.settings.id_columns(table).map(named).collect::<Result<Vec<_>, _>>()?;
            if !key.is_empty() {
                (change.key, change.is_keyed) = (key, true);
            }
        }
        Ok(())
    }

    fn stored_type(&self, wanted: Type) -> Type {
        schema::stored_type(if self.settings.writer.is_exact { wanted } else { schema::class_type(wanted) })
    }

    fn can_widen(&self, column: &Column, wider: &Type) -> bool {
        schema::can_widen(&column.kind, wider)
    }

    fn check(&self, column: &Column, cell: &Cell) -> Result<(), String> {
        if column.spelling != "uuid" && !column.spelling.starts_with("fixed") {
            return Ok(());
        }
        Kind::named(&column.spelling).map_or(Ok(()), |kind| Scalar::of(&kind, cell).map(drop))
    }

    fn describe<'a>(&'a mut self, name: &'a str) -> Work<'a, Option<Table>> {
        Box::pin(async move {
            match self.tables.get_mut(name) {
                Some(writer) => writer.refresh().await?,
                None => {
                    let Some(mut remote) = self.remote(name).await? else { return Ok(None) };
                    if name.ends_with(FRESH)
                        && (remote.metadata.reference(fresh::BRANCH).is_none()
                            || remote.become_fresh().is_err())
                    {
                        return Ok(None);
                    }
                    self.tables.insert(name.to_owned(), TableWriter::new(remote)?);
                }
            }
            let mut table = self.table(name)?.describe();
            let key: Vec<_> =
                self.settings.id_columns(name.trim_end_matches(FRESH)).map(str::to_owned).collect();
            if let Some(missing) = key.iter().find(|column| table.place(column).is_none()) {
                return Err(TaskError::Stop(format!(
                    "the table {name} has no column {missing}, which is listed in id-columns"
                )));
            }
            if !key.is_empty() {
                table.key = key;
            }
            Ok(Some(table))
        })
    }

    fn create<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        Box::pin(self.create_table(table, None))
    }

    fn alter<'a>(&'a mut self, table: &'a Table, alterations: &'a [Alteration]) -> Work<'a, ()> {
        Box::pin(async move { self.table(&table.name)?.alter(alterations).await })
    }

    fn adopt<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        Box::pin(async move { self.table(&table.name)?.adopt(table) })
    }

    fn position<'a>(&'a mut self, table: &'a Table, partition: &'a Partition) -> Work<'a, Option<i64>> {
        Box::pin(async move { self.table(&table.name)?.position(partition).await })
    }

    fn write<'a>(&'a mut self, table: &'a Table, batches: &'a [&'a Batch]) -> Work<'a, Vec<Outcome>> {
        Box::pin(async move {
            if table.key.is_empty() {
                let warnings = self.warnings.clone();
                self.table(&table.name)?.prepare_removals(batches, &warnings).await?;
            }
            self.table(&table.name)?.write(table, batches).await?;
            Ok(vec![Outcome::Pending; batches.len()])
        })
    }

    fn settle(&mut self, flush_mode: FlushMode) -> Work<'_, Vec<Stored>> {
        Box::pin(async move {
            let mut stored = Vec::new();
            for writer in self.tables.values_mut().filter(|_| flush_mode != FlushMode::None) {
                writer.commit(&self.warnings).await?;
                stored.append(&mut writer.stored);
            }
            Ok(stored)
        })
    }

    fn hashing(&mut self) -> Option<&mut dyn Hashing> {
        Some(self)
    }

    fn replacing(&mut self) -> Option<&mut dyn Replacing> {
        Some(self)
    }
}

impl Replacing for Iceberg {
    fn owner(&self, table: &str) -> Option<String> {
        self.tables.get(table)?.owner().cloned()
    }

    fn create_own<'a>(&'a mut self, table: &'a Table, topic: &'a str) -> Work<'a, ()> {
        Box::pin(async move {
            match table.name.ends_with(FRESH) {
                true => fresh::begin(self.existing(&table.name).await?, table).await,
                false => self.create_table(table, Some(topic)).await,
            }
        })
    }

    fn disown<'a>(&'a mut self, table: &'a str) -> Work<'a, ()> {
        Box::pin(async move { fresh::disown(self.existing(table).await?).await })
    }

    fn swap<'a>(&'a mut self, table: &'a str, fresh: &'a str) -> Work<'a, bool> {
        self.tables.retain(|name, _| name != table && name != fresh);
        Box::pin(async move {
            let remote = self.existing(table).await?;
            if remote.metadata.reference(fresh::BRANCH).is_some()
                && !remote.metadata.properties.contains_key(fresh::OWNER)
            {
                let cause = format!(
                    "{table} is no longer owned by the sink, and has not received the changes in its branch {}",
                    fresh::BRANCH
                );
                return Err(TaskError::retriable(format!(
                    "{cause}: restore the table property {}",
                    fresh::OWNER
                )));
            }
            fresh::swap(remote).await
        })
    }

    fn removes_equal_rows(&self, table: &Table) -> bool {
        table.columns.iter().all(|column| !column.kind.is_nested())
    }

    fn take_stale(&mut self) -> Vec<Partition> {
        self.tables.values_mut().flat_map(|writer| writer.stale.drain(..)).collect()
    }

    fn discard<'a>(&'a mut self, fresh: &'a str) -> Work<'a, ()> {
        self.tables.remove(fresh);
        Box::pin(async move {
            match self.remote(fresh).await? {
                Some(remote) => fresh::discard(remote).await,
                None => Ok(()),
            }
        })
    }
}
