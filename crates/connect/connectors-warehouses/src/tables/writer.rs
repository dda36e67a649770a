//! Adds the rows of records to batches, and creates and alters tables until they hold them.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use bytestring::ByteString;
use ottla_connect_core::{CopyRoute, FoundPosition, TaskError, TroubleKind, Warnings};
use ottla_connect_data::SinkRecord;
use ottla_debezium::envelope::member;
use ottla_debezium::unavailable::{FULL_IDENTITY, has_new_key};
use tokio::time::Instant;

use super::batch::{Partition, Row};
use super::cell::Cell;
use super::change::{self, Action, Change, DOCUMENT_ID};
use super::column::{Alteration, Column, Table, Type};
use super::convert::Flaw;
use super::copies::{FRESH, is_document};
use super::lane::Lane;
use super::row::{Layout, Reading, Rules};
use super::settings::{Mode, TableSettings};
use super::target::Target;

/// While values lose something, the table is described so often: a user may have altered it.
const DESCRIPTION_AGE_MAX: Duration = Duration::from_secs(10);

/// So many flaws of a table are told apart.
const FLAWS_MAX: usize = 200;

/// Why a record has no row.
pub(super) enum Refusal {
    Record(String),
    Task(TaskError),
    /// Its table is in trouble, and the writer is as it was before the record.
    Table(TroubleKind),
}

/// The tables of a task, with the rows that wait for them.
pub(super) struct Writer {
    pub(super) target: Box<dyn Target>,
    pub(super) settings: TableSettings,
    pub(super) lanes: BTreeMap<Partition, Lane>,
    pub(super) tables: HashMap<String, KnownTable>,
    /// The number of partitions of the topics whose first one the task has.
    pub(super) partition_counts: HashMap<ByteString, usize>,
    pub(super) found_positions: Vec<FoundPosition>,
    /// The tables that have been described since the records at hand were read, even if they were missing.
    pub(super) fresh: HashSet<String>,
    /// The tables that this task has replaced.
    pub(super) swapped: HashSet<String>,
    pub(super) warnings: Warnings,
    pub(super) routes: HashMap<ByteString, CopyRoute>,
}

/// A table that the task writes to.
pub(super) struct KnownTable {
    pub(super) layout: Layout,
    described_at: Instant,
    tried: Vec<Alteration>,
    flaws: HashSet<(String, Flaw)>,
    /// The topics of its rows.
    topics: Vec<ByteString>,
    /// The fields of the last record's key that was found to be the table's.
    key_fields: Vec<String>,
}

impl From<String> for Refusal {
    fn from(cause: String) -> Self {
        Self::Record(cause)
    }
}

impl From<TaskError> for Refusal {
    fn from(error: TaskError) -> Self {
        Self::Task(error)
    }
}

impl Writer {
    /// Adds a record to the batch of each of its tables. Its partition has a lane.
    pub(super) async fn add(&mut self, record: &SinkRecord) -> Result<(), Refusal> {
        let names = self.target.route(record)?;
        let is_alone = names.len() == 1;
        match self.add_to(names, record).await {
            // Another table may have taken the record.
            Err(Refusal::Table(TroubleKind::Waits { error, .. })) if !is_alone => Err(error.into()),
            added => added,
        }
    }

    async fn add_to(&mut self, names: Vec<String>, record: &SinkRecord) -> Result<(), Refusal> {
        for name in names {
            let mut change = change::read(&self.settings, record)?;
            self.target.adapt(&name, record, &mut change)?;
            match self.route(record).is_fresh {
                _ if change.action == Action::Nothing => {}
                true => self.add_during_copy(&name, record, change).await?,
                false => self.add_change(&name, record, change).await?,
            }
        }
        Ok(())
    }

    pub(super) async fn add_change(
        &mut self,
        name: &str,
        record: &SinkRecord,
        mut change: Change<'_>,
    ) -> Result<(), Refusal> {
        if !self.tables.contains_key(name) {
            match Box::pin(self.open(name, record, &mut change)).await {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(Refusal::Task(error)) => return Err(self.trouble(name, record, error)),
                Err(other) => return Err(other),
            }
        }

        if !self.lanes[&record.original].positions.contains_key(name) {
            Box::pin(self.find_position(name, record, &change)).await?;
        }
        if self.lanes[&record.original].positions[name].is_some_and(|position| record.offset < position) {
            return Ok(());
        }

        let Some(removal) = self.removal(name, record, &change) else {
            return self.apply(name, record, change).await;
        };
        Box::pin(self.apply_removal(name, record, change, removal)).await
    }

    /// The table cannot take the record. Only a new one helps against an error that would end the task for good.
    fn trouble(&mut self, name: &str, record: &SinkRecord, error: TaskError) -> Refusal {
        let is_replaceable = self.is_replaceable(name, record);
        Refusal::Table(match error {
            TaskError::Stop(cause) if is_replaceable => {
                let cause = cause.split(": ").next().unwrap_or_default().replace(FRESH, "");
                TroubleKind::Outgrown { cause, hints: String::new() }
            }
            error => TroubleKind::Waits { error, is_replaceable: false },
        })
    }

    /// Describes or creates a table. Returns false if the change does nothing to it.
    async fn open(
        &mut self,
        name: &str,
        record: &SinkRecord,
        change: &mut Change<'_>,
    ) -> Result<bool, Refusal> {
        let writes = matches!(change.action, Action::Write | Action::Update);
        let is_plain_tombstone = change.action == Action::Tombstone && !change.is_keyed;
        if is_plain_tombstone && (self.settings.mode == Mode::Append || !self.fresh.insert(name.to_owned())) {
            return Ok(false);
        }
        let mut described = self.target.describe(name).await?;
        let lane = &self.lanes[&record.original];
        let had_rows = self.swapped.contains(name)
            || !lane.is_new() && lane.resumed_at > Some(0) && !self.target.routes_by_value();
        let can_ask = self.route(record).can_ask && !self.is_shared(name, record);
        if described.is_none()
            && (self.route(record).is_fresh || had_rows && can_ask && self.settings.creates)
        {
            let (cause, hints) = (format!("{name} is missing"), String::new());
            return Err(Refusal::Table(TroubleKind::Outgrown { cause, hints }));
        }
        if described.is_none() && writes && self.settings.creates {
            let table = self.rules(&[]).new_table(name, change)?;
            self.create(&table, record).await?;
            if had_rows {
                let text = format!(
                    "{name} was missing and has been recreated, so it lacks the earlier rows of {}: re-snapshot them with ottla connector \
                     snapshot, or create a sink with another name",
                    record.original.0
                );
                self.warnings.incident(format!("created:{name}"), text);
            }
            described = self.target.describe(name).await?;
        }
        let mut table = match described {
            Some(table) if !is_plain_tombstone || !table.key.is_empty() => table,
            None if writes => return Err(self.missing(name).into()),
            _ => return Ok(false),
        };
        // A key that the target fills itself, such as an identity, is not that of the records.
        if self.settings.mode == Mode::Append || table.key_places().len() < table.key.len() {
            table.key.clear();
        }
        if table.key.is_empty() && change.is_keyed && change.action != Action::Truncate {
            let layout = Layout::new(table, &*self.target);
            let column = |key: String| match layout.place(&*self.target, &key) {
                Some(place) => Ok(layout.table.columns[place].name.clone()),
                None => Err(TaskError::Stop(format!(
                    "the table {name} has no column {key} for the key of the records: add it"
                ))),
            };
            let key = self.rules(&[]).key_names(change)?.into_iter().map(column).collect::<Result<_, _>>()?;
            table = Table { key, ..layout.table };
        }
        self.target.adopt(&table).await?;
        let (tried, flaws, topics, key_fields) = Default::default();
        let layout = Layout::new(table, &*self.target);
        self.tables.insert(
            name.to_owned(),
            KnownTable { layout, described_at: Instant::now(), tried, flaws, topics, key_fields },
        );
        self.fresh.insert(name.to_owned());
        Ok(true)
    }

    fn missing(&self, name: &str) -> TaskError {
        let remedy = if self.settings.creates {
            "or the user does not have permission to see it"
        } else {
            "create it, or set ottla.table.evolve=true"
        };
        TaskError::retriable(format!("{} has no table {name}: {remedy}", self.target.abilities().name))
    }

    pub(super) fn rules<'a>(&'a self, tried: &'a [Alteration]) -> Rules<'a> {
        Rules { target: &*self.target, settings: &self.settings, tried }
    }

    /// Comes before the first row of a partition for a table.
    async fn find_position(
        &mut self,
        name: &str,
        record: &SinkRecord,
        change: &Change<'_>,
    ) -> Result<(), TaskError> {
        if let Some(target) = self.target.replacing()
            && target.owner(name).is_some_and(|owner| *owner != *record.original.0)
        {
            target.disown(name).await?;
        }
        let (partition, known) = (&record.original, known(&mut self.tables, name));
        let position = self.target.position(&known.layout.table, partition).await?;
        let lane = lane(&mut self.lanes, partition);
        lane.positions.insert(name.to_owned(), position);
        let (topic, index) = partition;
        if let Some(offset) = position.filter(|position| *position > record.offset) {
            self.found_positions.push(FoundPosition {
                table: name.to_owned(),
                partition: partition.clone(),
                offset,
            });
            if lane.resumed_at.is_none_or(|resumed| record.offset < resumed) {
                let text = format!(
                    "the records of {topic}-{index} before offset {offset} are not written again, since a connector of this name has \
                     written these offsets to {name}: if the topic was recreated, or to load them once more, use a different connector name"
                );
                self.warnings.incident(format!("position:{name}:{topic}"), text);
            }
        }
        if !known.topics.contains(topic) {
            known.topics.push(topic.clone());
        }
        if let ([first, second, ..], false) = (&known.topics[..], known.layout.table.key.is_empty()) {
            let text = format!(
                "the topics {first} and {second} are both written to {name}, where rows with the same key replace each other"
            );
            self.warnings.condition(format!("topics:{name}"), text);
        }
        if change.is_event && record.record.value.schema.is_none() && !is_document(change) {
            let text = format!(
                "the events of {topic} have no schemas, so new columns of {name} store dates as numbers and decimals as floats: create the \
                 source and the sink with --with-schemas"
            );
            self.warnings.condition(format!("schemas:{name}"), text);
        }
        Ok(())
    }

    pub(super) async fn apply(
        &mut self,
        name: &str,
        record: &SinkRecord,
        mut change: Change<'_>,
    ) -> Result<(), Refusal> {
        let is_keyless = self.tables[name].layout.table.key.is_empty();
        let needs_key = change.is_keyed && change.action != Action::Tombstone
            || matches!(change.action, Action::Update | Action::Delete);
        if is_keyless && needs_key && change.action != Action::Truncate && self.is_replaceable(name, record) {
            return Err(Refusal::Table(match change.is_keyed {
                true => TroubleKind::Outgrown {
                    cause: "a key was added to the source table".to_owned(),
                    hints: String::new(),
                },
                false => TroubleKind::Stale("it has no key to apply updates and deletes".to_owned()),
            }));
        }
        let table = &self.tables[name].layout.table;
        match change.action {
            Action::Truncate => return self.truncate(name, record).map_err(Refusal::Record),
            Action::Tombstone if table.key.is_empty() || change.key.is_empty() => return Ok(()),
            Action::Tombstone if table.key == [self.target.column_name(DOCUMENT_ID)] => {
                change.key = change::document_key(&change.key)?.map_or(change.key, |id| vec![id]);
            }
            _ if table.key.is_empty() && change.is_keyed => {
                return Err(format!(
                    "the record has a key, but earlier rows of {name} had none: add that key to the table"
                )
                .into());
            }
            Action::Update | Action::Delete if table.key.is_empty() => {
                return Err(format!(
                    "{name} has no key to apply updates and deletes: add a primary key to the source table, set message.key.columns, or set \
                     ottla.table.mode=append"
                )
                .into());
            }
            _ => {}
        }
        self.check_key(name, &change).map_err(|error| self.trouble(name, record, error))?;
        let can_ask = change.is_event && self.route(record).can_ask;
        let is_odd = can_ask && self.changes_kinds(name, &change);
        let reading = if is_odd { None } else { Some(self.read(name, record, &change).await) };
        let fits = matches!(&reading, Some(Ok(reading)) if reading.flaws.iter().all(|(_, flaw)| *flaw != Flaw::Rounded));
        if can_ask
            && !fits
            && !matches!(reading, Some(Err(Refusal::Task(_) | Refusal::Table(_))))
            && let Some(trouble) =
                self.outgrown_numeric(name, record, &change).or_else(|| self.outgrown(name, record, &change))
        {
            return Err(Refusal::Table(trouble));
        }
        let Reading { mut row, mut flaws, .. } = match reading {
            Some(reading) => reading?,
            None => Box::pin(self.read(name, record, &change)).await?,
        };
        if row.cells.contains(&Cell::Unavailable) {
            self.replace_unavailable(name, record, &mut row, &mut flaws)?;
        }
        let known = known(&mut self.tables, name);
        for flaw in flaws {
            if known.flaws.len() < FLAWS_MAX && !known.flaws.contains(&flaw) {
                report(&self.warnings, name, &flaw.0, &flaw.1);
                known.flaws.insert(flaw);
            }
        }
        lane(&mut self.lanes, &record.original).batch(name, record.offset).add(row, &known.layout.key_places);
        Ok(())
    }

    /// The row of a change, for which the table is altered as far as it can be.
    pub(super) async fn read(
        &mut self,
        name: &str,
        record: &SinkRecord,
        change: &Change<'_>,
    ) -> Result<Reading, Refusal> {
        loop {
            let known = known(&mut self.tables, name);
            let rules = Rules { target: &*self.target, settings: &self.settings, tried: &known.tried };
            let reading = known.layout.read(rules, change, record.offset);
            let is_doubtful = match &reading {
                Ok(Reading { alterations, flaws, .. }) if alterations.is_empty() => {
                    let is_new = |flaw| known.flaws.len() < FLAWS_MAX && !known.flaws.contains(flaw);
                    flaws.iter().any(is_new)
                        || !flaws.is_empty() && known.described_at.elapsed() > DESCRIPTION_AGE_MAX
                }
                _ => true,
            };
            if !is_doubtful || self.fresh.contains(name) {
                let reading = reading?;
                if reading.alterations.is_empty() {
                    return Ok(reading);
                }
                if let Err(error) = self.target.alter(&known.layout.table, &reading.alterations).await {
                    let is_replaceable = !self.route(record).is_fresh && self.is_replaceable(name, record);
                    return Err(Refusal::Table(TroubleKind::Waits { error, is_replaceable }));
                }
                // Without a schema, one odd value is all that speaks for the new type.
                let changed = reading
                    .alterations
                    .iter()
                    .filter(|alteration| matches!(alteration, Alteration::Widen(_)));
                for Column { name: column, kind, .. } in
                    changed.map(Alteration::column).filter(|_| record.record.value.schema.is_none())
                {
                    let text = format!(
                        "{column} of {name} is widened to {kind} for record {}: with ottla.table.evolve=false, such records become \
                         dead-letter records",
                        record.offset
                    );
                    self.warnings.condition(format!("widened:{column}:{name}"), text);
                }
                known.tried.extend(reading.alterations);
            }
            Box::pin(self.describe_again(name)).await?;
        }
    }

    /// With another key than the source's, the table would merge rows or keep deleted ones.
    fn check_key(&mut self, name: &str, change: &Change<'_>) -> Result<(), TaskError> {
        let (known, target) = (known(&mut self.tables, name), &*self.target);
        let names = || change.key.iter().map(|field| &*field.name);
        if !change.is_keyed || names().all(str::is_empty) || names().eq(&known.key_fields) {
            return Ok(());
        }
        let Layout { table, key_places, .. } = &known.layout;
        let is_key = |field| {
            known
                .layout
                .place(target, &target.column_name(field))
                .is_some_and(|place| key_places.contains(&place))
        };
        if change.key.len() == key_places.len() && names().all(is_key) {
            known.key_fields = names().map(str::to_owned).collect();
            return Ok(());
        }
        Err(TaskError::Stop(format!(
            "the key of {name} is ({}), but the key of the records is ({}): make the keys match, or set ottla.table.mode=append; if the \
             source has changed its key, drop the table, and re-snapshot it into a new topic",
            table.key.join(", "),
            names().collect::<Vec<_>>().join(", ")
        )))
    }

    fn truncate(&mut self, name: &str, record: &SinkRecord) -> Result<(), String> {
        // Other tasks may have the other topics of the table. One that a transform has renamed must still be called after its source.
        let source =
            member(&record.record.value.value, "source").and_then(|source| member(source, "table")?.as_str());
        let is_own = record.record.topic == record.original.0
            || source.is_some_and(|table| record.record.topic.to_lowercase().contains(&table.to_lowercase()));
        let is_shared = !is_own || self.target.is_shared(name) || self.tables[name].topics.len() > 1;
        if is_shared || self.partition_counts.get(&record.original.0) != Some(&1) {
            return Err(format!(
                "the source table was emptied by TRUNCATE, but the rows of {name} come from several partitions or topics, which are not \
                 ordered relative to each other: empty {name} manually, and re-snapshot the source table"
            ));
        }
        lane(&mut self.lanes, &record.original).batch(name, record.offset).truncate(record.offset);
        Ok(())
    }

    /// Reads the columns once more, and gives them to the rows that wait.
    async fn describe_again(&mut self, name: &str) -> Result<(), TaskError> {
        let described = self.target.describe(name).await?.ok_or_else(|| self.missing(name))?;
        let known = known(&mut self.tables, name);
        let (old, table) = (&known.layout.table, Table { key: known.layout.table.key.clone(), ..described });
        if *old != table {
            let mut batches = self.lanes.values_mut().flat_map(|lane| lane.batches_mut(name));
            if table.key_places().len() < table.key.len()
                || !batches.all(|batch| batch.move_rows(old, &table))
            {
                return Err(TaskError::retriable(format!(
                    "the table {name} was altered while rows were waiting to be written"
                )));
            }
            known.layout = Layout::new(table, &*self.target);
        }
        known.described_at = Instant::now();
        self.fresh.insert(name.to_owned());
        Ok(())
    }

    /// Gives a value to each cell whose value the source has not sent, unless the target keeps the one that it has.
    fn replace_unavailable(
        &self,
        name: &str,
        record: &SinkRecord,
        row: &mut Row,
        flaws: &mut Vec<(String, Flaw)>,
    ) -> Result<(), String> {
        let Layout { table, key_places, .. } = &self.tables[name].layout;
        let earlier =
            self.lanes[&record.original].open_batch(name).and_then(|batch| batch.earlier(row, key_places));
        let is_gone = has_new_key(&record.record) || earlier.is_some_and(|earlier| earlier.is_deletion);
        if !is_gone && (earlier.is_some() || self.target.abilities().keeps_unavailable) {
            return Ok(());
        }
        for (cell, column) in
            row.cells.iter_mut().zip(&table.columns).filter(|(cell, _)| **cell == Cell::Unavailable)
        {
            *cell = match column.kind {
                Type::Text => Cell::Text(self.settings.placeholder.text().to_owned()),
                _ if column.is_nullable => Cell::Null,
                _ if column.has_default => Cell::Absent,
                _ => {
                    return Err(format!(
                        "the source has not sent the value for {} of {name}: {FULL_IDENTITY}",
                        column.name
                    ));
                }
            };
            flaws.push((column.name.clone(), Flaw::Unavailable));
        }
        Ok(())
    }
}

fn report(warnings: &Warnings, table: &str, column: &str, flaw: &Flaw) {
    let (key, text) = match flaw {
        Flaw::LeftOut(field) => {
            let field = if column.is_empty() { field.clone() } else { format!("{column}.{field}") };
            let text = format!(
                "{table} has no column for the field {field}, whose values are omitted: add a writable column, or set \
                 ottla.table.evolve=true to let the sink add it"
            );
            (format!("field:{field}"), text)
        }
        Flaw::Rounded => (
            format!("digits:{column}"),
            format!(
                "{column} of {table} has fewer digits than the values that it received, so they were rounded: use a wider type, or text for \
                 precision beyond microseconds"
            ),
        ),
        Flaw::Cut(most) => (
            format!("cut:{column}"),
            format!(
                "{column} of {table} stores only the beginning of longer strings: the limit is {most} bytes"
            ),
        ),
        Flaw::Defaulted => (
            format!("null:{column}"),
            format!(
                "{column} of {table} does not accept null, so its default or an empty list is written instead"
            ),
        ),
        Flaw::Unavailable => (
            format!("unavailable:{column}"),
            format!(
                "rows of {table} have lost their value of {column}, which the source does not send unless it changes: {FULL_IDENTITY}"
            ),
        ),
        Flaw::Guessed => {
            let text = format!(
                "{column} of {table} receives numbers without a unit, so the unit is inferred: send ISO text, or records with schemas"
            );
            return warnings.condition(format!("unit:{column}:{table}"), text);
        }
    };
    warnings.incident(format!("{key}:{table}"), text.replace(FRESH, ""));
}

fn known<'a>(tables: &'a mut HashMap<String, KnownTable>, name: &str) -> &'a mut KnownTable {
    tables.get_mut(name).expect("the table was opened before")
}

pub(super) fn lane<'a>(lanes: &'a mut BTreeMap<Partition, Lane>, partition: &Partition) -> &'a mut Lane {
    lanes.get_mut(partition).expect("the sink has found the lane before")
}
