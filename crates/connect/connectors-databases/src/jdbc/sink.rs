//! The shell: reads the catalogue, creates and widens what is needed, and writes.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use bytestring::ByteString;
use ottla_connect_core::Progress;
use ottla_connect_core::{
    CopyRoute, OffsetUse, Refused, Sink, SinkOffsets, TableCopies, TaskContext, TaskError, Trouble,
    TroubleKind, Warnings, Work, is_table_row,
};
use ottla_connect_data::{Schema, SinkRecord, Value};

use super::change::{self, Action, Change, Field, is_event, source_name};
use super::copies::{EVENT_COLUMN, fresh_name};
use super::creation::{addition, addition_notes, creation};
use super::database::{Database, Failure, FailureKind, Opened, limited};
use super::definition::alter_columns;
use super::dialect::Dialect;
use super::evolution::Evolution;
use super::fault::{Fault, Note};
use super::feeds::{Feeds, check_owner};
use super::keyless::{Positions, is_removal, old_row};
use super::load::LoadFailures;
use super::pgvector::Extension;
use super::plan::RowPlan;
use super::row::{self, Placed, Row};
use super::settings::{InsertMode, KeyMode, Product, Settings};
use super::table::{Table, TableName};
use super::transaction::{Rules, write};
use super::url::Place;
use super::{mysql, postgres};

/// The schema of the last row of each partition.
type Schemas = HashMap<(ByteString, i32), Arc<Schema>>;

/// Writes records to tables.
pub(super) struct JdbcSink {
    pub(super) settings: Settings,
    /// Whether the task goes on after refused records.
    leaves_out: bool,
    pub(super) warnings: Warnings,
    pub(super) connection: Box<dyn Database>,
    pub(super) tables: HashMap<TableName, Arc<Table>>,
    /// How often tables were read anew within a batch.
    definitions: u64,
    feeds: Feeds,
    pub(super) schemas: Schemas,
    progress: Progress,
    /// Whether a transform may send the records of one topic to the table of another.
    pub(super) has_router: bool,
    pub(super) routes: HashMap<ByteString, CopyRoute>,
    /// None if the runtime takes none.
    troubles: Option<Vec<Trouble>>,
    pub(super) positions: Positions,
    pub(super) load_failures: LoadFailures,
    /// The tables that this task has seen.
    seen: HashSet<TableName>,
    /// For the records like the last one, within one pass over a batch.
    plan: Option<RowPlan>,
}

/// How many statements a row may need. Another task may change the same table at the same moment.
const ATTEMPTS: usize = 10;

/// How often a batch is tried if other transactions are in its way.
const CONFLICTS_MAX: usize = 10;

const PING_TIMEOUT: Duration = Duration::from_secs(10);

impl JdbcSink {
    /// Connects to the database.
    pub(super) async fn start(mut settings: Settings, context: &TaskContext) -> Result<Self, TaskError> {
        let mut connection = connect(&mut settings).await?;
        let has_geometry =
            limited(settings.target.timeout, connection.has_geometry(&settings.postgis_schema)).await;
        settings.has_geometry = has_geometry.map_err(|failure| TaskError::retriable(failure.cause))?;
        settings.pgvector = pgvector(&settings, connection.as_mut()).await?;
        if let Some(zone) = context.settings.get("use.time.zone").filter(|zone| zone.trim() != "UTC") {
            let text = format!(
                "use.time.zone={zone} has no effect, and times are written in UTC: set ottla.runtime=java to apply it"
            );
            context.warnings.condition("zone", text);
        }
        Ok(Self {
            settings,
            leaves_out: context.leaves_out,
            warnings: context.warnings.clone(),
            connection,
            tables: HashMap::new(),
            definitions: 0,
            feeds: Feeds::default(),
            schemas: Schemas::new(),
            progress: Progress::default(),
            has_router: ottla_debezium::anew::moves_records(&context.settings),
            routes: HashMap::new(),
            positions: Positions::new(&context.connector),
            load_failures: LoadFailures::new(),
            seen: HashSet::new(),
            plan: None,
            troubles: context.holds_tables.then(Vec::new),
        })
    }

    /// Writes the rows of views with their own settings, and so apart from other records.
    async fn write_runs(&mut self, records: &[SinkRecord]) -> Result<Vec<Refused>, TaskError> {
        let kinds: Vec<bool> =
            records.iter().map(|record| self.settings.upserts_by_default(record)).collect();
        let mut refused = Vec::new();
        let mut start = 0;
        for run in kinds.chunk_by(PartialEq::eq) {
            let chosen = run[0]
                .then(|| self.settings.for_views())
                .map(|of_views| std::mem::replace(&mut self.settings, of_views));
            let written = self.write(&records[start..start + run.len()]).await;
            if let Some(chosen) = chosen {
                self.settings = chosen;
            }

            refused.extend(written?.into_iter().map(|own| Refused { index: start + own.index, ..own }));
            start += run.len();
            if !refused.is_empty() && !self.leaves_out {
                break;
            }
        }
        Ok(refused)
    }

    /// Writes records in one transaction, and returns those that are refused.
    async fn write(&mut self, records: &[SinkRecord]) -> Result<Vec<Refused>, TaskError> {
        let (mut indices, mut rows, mut refused) = self.rows(records).await?;
        if rows.is_empty() || !refused.is_empty() && !self.leaves_out {
            return Ok(refused);
        }

        if rows.iter().any(is_removal) {
            Box::pin(self.resolve_removals(records, &mut indices, &mut rows)).await?;
        }
        let loaded = self.load(records, &indices, &rows).await?;
        let (indices, rows) = (&indices[loaded..], &rows[loaded..]);
        if rows.is_empty() {
            return Ok(refused);
        }

        match self.write_rows(indices, rows).await {
            Ok(more) => refused.extend(more),
            Err(error) if !self.is_trouble_of_table().await => return Err(error),
            // Each partition is tried alone.
            Err(_) => {
                for partition in
                    indices.iter().map(|index| &records[*index].original).collect::<BTreeSet<_>>()
                {
                    let own = indices
                        .iter()
                        .copied()
                        .zip(rows.iter().cloned())
                        .filter(|(index, _)| records[*index].original == *partition);
                    let (indices, rows): (Vec<_>, Vec<_>) = own.unzip();
                    match self.write_rows(&indices, &rows).await {
                        Ok(more) => refused.extend(more),
                        Err(error) => {
                            refused.retain(|refused| {
                                records[refused.index].original != *partition || refused.index < indices[0]
                            });
                            self.add_trouble(
                                &records[indices[0]],
                                TroubleKind::Waits { error, is_replaceable: false },
                            );
                        }
                    }
                }
            }
        }
        refused.sort_unstable_by_key(|refused| refused.index);
        Ok(refused)
    }

    /// Whether other tables can go on after an error.
    pub(super) async fn is_trouble_of_table(&mut self) -> bool {
        let ping = async { self.connection.rollback().await.and(self.connection.define("SELECT 1").await) };
        self.troubles.is_some()
            && limited(self.settings.target.timeout.or(Some(PING_TIMEOUT)), ping).await.is_ok()
    }

    /// It stands for all later troubles of the partition, which the sink has not come to.
    fn add_trouble(&mut self, record: &SinkRecord, kind: TroubleKind) {
        let troubles = self.troubles.get_or_insert_default();
        troubles.retain(|later| {
            later.partition != record.original
                || later.offset < record.offset
                || matches!(later.kind, TroubleKind::Stale(_))
        });
        troubles.push(Trouble { partition: record.original.clone(), offset: record.offset, kind });
    }

    /// The table goes on, but needs a new snapshot.
    pub(super) fn add_stale(&mut self, record: &SinkRecord, cause: String) {
        let troubles = self.troubles.get_or_insert_default();
        if !troubles
            .iter()
            .any(|known| known.partition == record.original && matches!(known.kind, TroubleKind::Stale(_)))
        {
            troubles.push(Trouble {
                partition: record.original.clone(),
                offset: record.offset,
                kind: TroubleKind::Stale(cause),
            });
        }
    }

    fn is_stopped(&self, record: &SinkRecord) -> bool {
        let stops = |trouble: &Trouble| {
            trouble.partition == record.original
                && trouble.offset <= record.offset
                && !matches!(trouble.kind, TroubleKind::Stale(_))
        };
        self.troubles.iter().flatten().any(stops)
    }

    /// Writes rows in one transaction. `indices` has the places of their records.
    async fn write_rows(&mut self, indices: &[usize], rows: &[Row]) -> Result<Vec<Refused>, TaskError> {
        let mut refused = Vec::new();
        let (mode, timeout) = (self.settings.insert_mode, self.settings.target.timeout);
        let rules = Rules { mode, leaves_out: self.leaves_out, checks_at_once: false };
        let parts: Vec<&[Row]> = rows.chunks(self.settings.batch_size).collect();
        let mut conflicts = 0;
        let refused_rows = loop {
            match limited(timeout, write(self.connection.as_mut(), &parts, rules)).await {
                Err(failure) if failure.kind == FailureKind::Conflict && conflicts < CONFLICTS_MAX => {
                    conflicts += 1;
                }
                written => break written.map_err(|failure| TaskError::retriable(failure.cause))?,
            }
        };
        for (row, failure) in refused_rows {
            let is_repeated = failure.kind == FailureKind::Repeated && mode == InsertMode::Insert;
            let hint =
                if is_repeated { "; insert.mode=upsert would replace the row that has this key" } else { "" };
            refused.push(Refused { index: indices[row], cause: failure.cause + hint });
        }
        Ok(refused)
    }

    /// The rows to change, with the places of their records, and the records that make none.
    async fn rows(
        &mut self,
        records: &[SinkRecord],
    ) -> Result<(Vec<usize>, Vec<Row>, Vec<Refused>), TaskError> {
        let mut has_old_tables = !self.tables.is_empty();
        loop {
            let (definitions, mut schemas) = (self.definitions, Schemas::new());
            let (mut indices, mut rows, mut refused) =
                (Vec::with_capacity(records.len()), Vec::with_capacity(records.len()), Vec::new());
            self.plan = None;
            for (index, record) in records.iter().enumerate() {
                if self.is_stopped(record) {
                    continue;
                }
                if let Some(row) = self.plan.as_mut().and_then(|plan| plan.row(&self.settings, record)) {
                    indices.push(index);
                    rows.push(row);
                    continue;
                }

                match self.rows_of(record, &mut schemas).await {
                    Ok(own) => {
                        rows.extend(own.into_iter().flatten());
                        indices.resize(rows.len(), index);
                    }
                    Err(Fault::Record(cause)) => refused.push(Refused { index, cause }),
                    Err(Fault::Stale(cause)) => self.add_stale(record, cause),
                    Err(fault) => {
                        let fault = match fault {
                            Fault::Table(cause) => Fault::Table(format!("{}: {cause}", source_name(record))),
                            Fault::Settings(cause) => {
                                Fault::Settings(format!("{}: {cause}", source_name(record)))
                            }
                            other => other,
                        };
                        if !self.is_trouble_of_table().await {
                            return Err(fault.into());
                        }
                        self.add_trouble(record, self.trouble(fault, record));
                    }
                }
            }
            // The user may have changed a column since it was read, as for the vectors of a new model.
            if !refused.is_empty() && std::mem::take(&mut has_old_tables) {
                self.tables.clear();
                continue;
            }
            // Rows before a change of a table have the places and forms of its old columns.
            if definitions == self.definitions {
                self.schemas.extend(schemas);
                return Ok((indices, rows, refused));
            }
        }
    }

    /// The same as [`row_of`](Self::row_of), after the removal of the old row if the table has no key.
    async fn rows_of(
        &mut self,
        record: &SinkRecord,
        schemas: &mut Schemas,
    ) -> Result<[Option<Row>; 2], Fault> {
        let row = self.row_of(record, schemas).await?;
        let is_keyless = |row: &&Row| {
            record.record.key.value.is_null()
                && row.table.columns.first().is_some_and(|column| column.name == EVENT_COLUMN)
        };
        let Some(Row { table, .. }) = row.as_ref().filter(is_keyless).filter(|_| self.route(record).can_ask)
        else {
            return Ok([None, row]);
        };
        if self.is_applied(record, table).await? {
            self.plan = None;
            return Ok([None, None]);
        }

        let old = match old_row(record) {
            Some(old) => Box::pin(self.row_of(&old, schemas)).await?,
            None => None,
        };
        Ok([
            old.map(|old| Row { action: Action::Delete, ..old }),
            row.filter(|row| row.action != Action::Delete),
        ])
    }

    /// The row of a record. `schemas` has those that are new in this batch.
    async fn row_of(&mut self, record: &SinkRecord, schemas: &mut Schemas) -> Result<Option<Row>, Fault> {
        let (keyed, route) = (self.keyed(record), self.route(record));
        let Some(mut change) = change::read(&self.settings, &keyed).map_err(Fault::Record)? else {
            return Ok(None);
        };
        self.choose_table(&mut change).await?;
        let name = change.table.clone();
        if route.is_fresh {
            change.table = fresh_name(&name);
        }
        // A transform may make a row of only the fields that an update has changed.
        let is_whole = route.can_ask || is_event(record);
        let has_fields =
            |change: &Change<'_>| is_whole && change.is_document && change.action == Action::Write;
        if route.can_ask || route.is_fresh || has_fields(&change) {
            match self.table(&change.table).await? {
                None if route.is_fresh => {
                    return Err(Fault::Outgrown(format!(
                        "the temporary table for the re-snapshot of {name} was dropped before the re-snapshot finished"
                    )));
                }
                None if route.can_ask
                    && self.settings.creates_tables
                    && (route.is_resumed || self.seen.contains(&name)) =>
                {
                    self.add_stale(record, format!("{name} was dropped"));
                }
                None => {}
                Some(table) => {
                    self.check_copy(&table, &change, record)?;
                    if has_fields(&change) && table.is_own() {
                        add_nulls(&self.settings, &table, &mut change);
                    }
                }
            }
        }
        if change.is_ignored {
            self.report(record, &change.table, self.ignored(&change));
            return Ok(None);
        }
        let mut notes = Vec::from_iter(self.feeds.handle(&change, &record.original)?);
        if let Some(problem) = self.settings.unchosen_mode().filter(|_| is_table_row(record)) {
            notes.push(Note::condition("mode", "", problem.to_owned()));
        }
        let before = schemas.get(&record.original).or_else(|| self.schemas.get(&record.original));
        let new = change.schema.filter(|schema| before != Some(*schema));
        let before = new.map(|new| {
            schemas
                .insert(record.original.clone(), Arc::clone(new))
                .or_else(|| self.schemas.get(&record.original).cloned())
        });
        let row = self.row(&change, before.as_ref().map(Option::as_deref), &mut notes).await;
        let is_replaceable = || {
            let table = self.tables.get(&change.table).filter(|_| route.can_ask);
            table.is_some_and(|table| self.obstacle(table, &change).is_none())
        };
        if !notes.is_empty() && is_replaceable() {
            // Such a source copies the table anew if a migration has changed its older rows.
            notes.retain(|note| {
                !["dropped:", "type:", "retyped:"].iter().any(|kind| note.key.starts_with(kind))
            });
        }
        for mut note in notes.into_iter().filter(|note| !(route.can_ask && note.key.starts_with("added:"))) {
            note.text = note.text.replace(&change.table.name, &name.name);
            self.report(record, &change.table, note);
        }

        if let Ok(Some(row)) = &row
            && !self.plan.as_ref().is_some_and(|plan| plan.is_for(record))
            && !record.record.value.value.is_null()
        {
            self.plan = RowPlan::new(&self.settings, record, &change, row);
        }
        row
    }

    /// The row for a change, whose table is created and changed as the settings allow. If the change has a new schema, `before`
    /// has the former one, as far as it is known.
    async fn row(
        &mut self,
        change: &Change<'_>,
        mut before: Option<Option<&Schema>>,
        notes: &mut Vec<Note>,
    ) -> Result<Option<Row>, Fault> {
        for _ in 0..ATTEMPTS {
            let is_cached = self.tables.contains_key(&change.table);
            let Some(table) = self.table(&change.table).await? else {
                if change.action != Action::Write && self.settings.creates_tables {
                    return Ok(None);
                }
                self.define(&change.table, &creation(&self.settings, change).map_err(Fault::Table)?).await?;
                before = None;
                continue;
            };
            check_owner(&table, change.full_name.as_deref())?;
            let (settings, mut found) = (&self.settings, Vec::new());
            let evolution = Evolution { settings, table: &table };
            let grown = before.map(|before| evolution.follow(change, before, notes)).unwrap_or_default();
            let placed = match grown.is_empty() {
                true => row::place(settings, &table, change, &mut found),
                false => Ok(Placed::Unfit(grown)),
            };
            let statement = match placed {
                Ok(Placed::Row(row)) => {
                    notes.append(&mut found);
                    return Ok(Some(row));
                }
                Err(fault @ Fault::Record(_)) => return Err(fault),
                // Another task or the user may have changed the table. A type that is made from an old one may be too narrow.
                _ if is_cached => {
                    self.forget(&change.table);
                    continue;
                }
                Err(fault) => return Err(fault),
                Ok(Placed::Missing(fields)) => {
                    for field in &fields {
                        self.warnings.end_condition(&format!("{}:field:{field}", change.table));
                    }
                    found = addition_notes(settings, &table, change, &fields);
                    addition(settings, change, &fields).map_err(Fault::Table)?
                }
                Ok(Placed::Unfit(alterations)) => {
                    let statement = alter_columns(settings.dialect, &table, &alterations);
                    if !table.is_own() {
                        let (name, column) = (&table.name, alterations.first().map(|first| first.place));
                        let text = format!(
                            "{name} was not created by the sink, but the sink altered it to fit the records: {statement}"
                        );
                        found.push(Note::incident(
                            "altered",
                            column.map_or("", |place| &table.columns[place].name),
                            text,
                        ));
                    }
                    statement
                }
            };
            if let Err(fault) = self.define(&change.table, &statement).await {
                if !table.is_own()
                    || self.settings.dialect != Dialect::Postgres
                    || !self.is_trouble_of_table().await
                {
                    return Err(fault);
                }
                let statement = postgres::without_views(&change.table, &statement);
                limited(self.settings.target.timeout, self.connection.alter(&statement))
                    .await
                    .map_err(|_| fault)?;
            }
            notes.append(&mut found);
        }
        Err(Fault::Table(format!(
            "the table {} still does not fit the records after the sink altered it: compare its columns \
             with the records' fields, and alter it manually",
            change.table
        )))
    }

    /// The table as the catalogue has it; none if it does not exist.
    pub(super) async fn table(&mut self, name: &TableName) -> Result<Option<Arc<Table>>, Fault> {
        if let Some(table) = self.tables.get(name) {
            return Ok(Some(Arc::clone(table)));
        }
        let table = limited(self.settings.target.timeout, self.connection.table(name)).await;
        let table = table.map_err(|failure| Fault::Table(failure.cause))?.map(Arc::new);
        self.seen.extend(table.as_ref().map(|_| name.clone()));
        self.tables.extend(table.clone().map(|table| (name.clone(), table)));
        Ok(table)
    }

    fn forget(&mut self, name: &TableName) {
        self.tables.remove(name);
        self.definitions += 1;
        self.plan = None;
    }

    /// Creates or changes a table, unless another task has just done so.
    pub(super) async fn define(&mut self, name: &TableName, statement: &str) -> Result<(), Fault> {
        tracing::info!(statement, "executing a DDL statement");
        self.forget(name);
        match limited(self.settings.target.timeout, self.connection.alter(statement)).await {
            Err(failure) if !matches!(failure.kind, FailureKind::Exists | FailureKind::Repeated) => {
                Err(Fault::Table(format!("{}. The table {name} requires: {statement}", failure.cause)))
            }
            _ => Ok(()),
        }
    }

    fn ignored(&self, change: &Change<'_>) -> Note {
        let (kind, event, remedy) = match (change.action, self.settings.product) {
            (Action::Truncate, Product::Debezium) => ("truncate", "a TRUNCATE", "set truncate.enabled=true"),
            (Action::Truncate, Product::Confluent) => {
                ("truncate", "a TRUNCATE", "use the jdbc connector, which applies it")
            }
            _ => ("delete", "a DELETE", "set delete.enabled=true, or false if that is intended"),
        };
        let text = format!(
            "{event} was skipped, so {} keeps rows that the source no longer has: {remedy}",
            change.table
        );
        Note::incident("ignored", kind, text)
    }

    fn report(&self, record: &SinkRecord, table: &TableName, note: Note) {
        let (key, text) =
            (format!("{table}:{}", note.key), format!("{}: {}", source_name(record), note.text));
        if note.is_incident { self.warnings.incident(key, text) } else { self.warnings.condition(key, text) }
    }
}

impl Sink for JdbcSink {
    fn put(&mut self, mut records: Vec<SinkRecord>) -> Work<'_, Vec<Refused>> {
        Box::pin(async move {
            let mut refused = self.write_runs(&records).await?;
            // The name of a topic may not tell its table.
            for Refused { index, cause } in
                refused.iter_mut().filter(|refused| is_event(&records[refused.index]))
            {
                *cause = format!("{}: {cause}", source_name(&records[*index]));
            }
            records.retain(|record| !self.is_stopped(record));
            self.progress.handle_done(&records);
            Ok(refused)
        })
    }

    fn flush(&mut self) -> Work<'_, SinkOffsets> {
        // Columns that users have added since count from now on.
        self.tables.clear();
        Box::pin(async { Ok(self.progress.offsets()) })
    }

    fn partitioned(&mut self, topic: &ByteString, count: usize) {
        self.feeds.set_partitions(topic, count);
    }

    fn take_troubles(&mut self) -> Vec<Trouble> {
        self.troubles.as_mut().map(std::mem::take).unwrap_or_default()
    }

    fn copies(&mut self) -> Option<&mut dyn TableCopies> {
        let is_copy =
            self.settings.insert_mode != InsertMode::Insert && self.settings.key_mode != KeyMode::Kafka;
        if is_copy && self.settings.deletes { Some(self) } else { None }
    }

    fn offset_use(&self) -> OffsetUse {
        if self.settings.key_mode == KeyMode::Kafka { OffsetUse::Records } else { OffsetUse::None }
    }

    fn revoked(&mut self, partitions: &[(ByteString, i32)]) {
        self.progress.forget(partitions);
        partitions.iter().for_each(|(topic, _)| self.positions.forget(topic));
        self.schemas.retain(|partition, _| !partitions.contains(partition));
    }
}

/// Gives a document null for each column that it has no field for, since it may have had one.
fn add_nulls(settings: &Settings, table: &Table, change: &mut Change<'_>) {
    let filled: BTreeSet<_> =
        change.fields().filter_map(|(field, _)| table.place(settings, &field.name)).collect();
    let empty = table
        .columns
        .iter()
        .enumerate()
        .filter(|(place, column)| !filled.contains(place) && column.is_nullable && !column.is_generated);
    change.rest.extend(empty.map(|(_, column)| Field {
        name: column.name.clone().into(),
        schema: None,
        value: Cow::Owned(Value::Null),
    }));
}

/// Connects to the first host that accepts changes, and notes which dialect it speaks.
pub(super) async fn connect(settings: &mut Settings) -> Result<Box<dyn Database>, TaskError> {
    let opened = match &settings.target.place {
        Place::Postgres { addresses, session } => {
            first(addresses, |address| postgres::open(address, session)).await
        }
        Place::MySql { addresses, database, .. } => {
            first(addresses, |address| mysql::open(address, database.as_deref())).await
        }
    };
    let (dialect, database) = opened.map_err(|failure| TaskError::retriable(failure.cause))?;
    settings.dialect = dialect;
    Ok(database)
}

/// Whether the role can use pgvector, and where.
pub(super) async fn pgvector(
    settings: &Settings,
    database: &mut dyn Database,
) -> Result<Extension, TaskError> {
    match limited(settings.target.timeout, database.pgvector()).await {
        // Databases that only speak PostgreSQL's protocol may lack this part of its catalogue.
        Err(_) if settings.vector_fields.is_empty() => Ok(settings.pgvector.clone()),
        found => found.map_err(|failure| TaskError::retriable(failure.cause)),
    }
}

async fn first<'a, A: Debug, F: Future<Output = Result<Option<Opened>, Failure>>>(
    addresses: &'a [A],
    open: impl Fn(&'a A) -> F,
) -> Result<Opened, Failure> {
    let mut problem = Failure::other("connection.url does not specify a host");
    for address in addresses {
        problem = match open(address).await {
            Ok(Some(opened)) => return Ok(opened),
            Ok(None) => Failure::other(format!("{address:?} is a read-only standby")),
            Err(failure) => failure,
        };
    }
    Err(problem)
}
