//! Tables of PostgreSQL, MySQL and MariaDB to topics, by queries, as Confluent's source for JDBC reads them.
//!
//! `position` says which rows are new, `table` makes records of them, and `column` their schemas. The task is here; it asks a `Reader`,
//! the shell of each database.
//!
//! # What differs from the Java class
//!
//! - One task reads all tables, of the URL's database alone, and finds new ones without a restart.
//! - A bit string of PostgreSQL is the number that its bits are. The Java class reads the digits as decimal ones.
//! - With `numeric.mapping=best_fit`, a `numeric` without a precision becomes a floating-point number. The Java class cuts it to eight bits.

mod column;
pub mod keys;
mod mysql;
mod position;
mod postgres;
mod reader;
mod settings;
mod table;

use std::collections::HashSet;
use std::time::Duration;

use jiff::tz::TimeZone;
use ottla_connect_core::{BuiltIn, Checks, Source, StartTask, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::{SourceOffset, SourceRecord};
use tokio::time::{Instant, sleep_until};

use self::column::ResultColumn;
use self::position::Criteria;
use self::reader::{Reader, connect};
use self::settings::Settings;
use self::table::{RowReader, SourceTable};
use super::database::Failure;
use super::dialect::Dialect;
use super::keys::without_effect;

/// The class as the runtime starts it.
pub const SOURCE: BuiltIn = BuiltIn {
    class: keys::CLASS,
    start: StartTask::Source(start),
    checks: Checks {
        without_effect: |settings| without_effect(keys::KEYS, settings),
        inspect: Some(inspect),
        ..Checks::NONE
    },
};

/// How long a call waits for the first row.
const PATIENCE: Duration = Duration::from_secs(5);
/// How many rows are read at once before their size is known.
const FIRST_ROWS: usize = 10;

struct JdbcSource {
    settings: Settings,
    dialect: Dialect,
    reader: Box<dyn Reader>,
    stored: Vec<(SourceOffset, SourceOffset)>,
    tables: Vec<SourceTable>,
    /// When to look for new tables.
    tables_due: Instant,
    /// The table that is being read, by its place.
    open: Option<(usize, RowReader)>,
    /// What a row takes, about.
    row_bytes: Option<usize>,
    warnings: Warnings,
}

fn start(context: TaskContext) -> Work<'static, Box<dyn Source>> {
    Box::pin(async move { Ok(Box::new(JdbcSource::start(context).await?) as Box<dyn Source>) })
}

/// Looks at the columns of each table, and reads no row.
fn inspect(context: TaskContext) -> Work<'static, ()> {
    Box::pin(async move {
        let mut source = JdbcSource::start(context).await?;
        // A query that is read as a whole may end in a LIMIT of its own.
        let Settings { query, uses_number, uses_times, .. } = &source.settings;
        if query.is_none() || *uses_number || *uses_times {
            for place in 0..source.tables.len() {
                source.criteria(place).await?;
            }
        }
        Ok(())
    })
}

impl JdbcSource {
    async fn start(context: TaskContext) -> Result<Self, TaskError> {
        let settings = Settings::read(&context.settings)?;
        let (dialect, reader) = connect(&settings.target, &settings.view).await.map_err(retriable_error)?;
        let mut source = Self {
            dialect,
            reader,
            stored: context.offsets,
            tables: Vec::new(),
            tables_due: Instant::now(),
            open: None,
            row_bytes: None,
            warnings: context.warnings,
            settings,
        };
        if source.settings.query.is_some() {
            source.tables.push(SourceTable::new(&source.settings, None, &source.stored));
        } else {
            source.find_tables().await?;
        }
        if source.settings.initial_time == Some(-1) {
            let now = source.reader.now().await.map_err(retriable_error)?;
            for table in source.tables.iter_mut().filter(|table| table.position.micros.is_none()) {
                table.position.micros = Some(now);
            }
        }
        Ok(source)
    }

    /// Adds tables that are new, and forgets those that are gone.
    async fn find_tables(&mut self) -> Result<(), TaskError> {
        let found = self.reader.tables().await.map_err(retriable_error)?;
        let wanted: Vec<_> =
            found.into_iter().filter(|(schema, table)| self.settings.wants(schema, table)).collect();
        let mut names = HashSet::new();
        if let Some((schema, table)) = wanted.iter().find(|(_, table)| !names.insert(table)) {
            let problem = format!(
                "{schema}.{table} has the same name as another table, and therefore the same topic: specify only one of them in table.whitelist"
            );
            return Err(TaskError::Stop(problem));
        }
        self.report_missing(&wanted);
        self.tables.retain(|table| table.name.as_ref().is_none_or(|name| wanted.contains(name)));
        for name in wanted {
            if !self.tables.iter().any(|table| table.name.as_ref() == Some(&name)) {
                self.tables.push(SourceTable::new(&self.settings, Some(name), &self.stored));
            }
        }
        self.tables_due = Instant::now() + self.settings.tables_interval;
        Ok(())
    }

    async fn read(&mut self, room: usize) -> Result<Vec<SourceRecord>, TaskError> {
        let patience = Instant::now() + PATIENCE;
        loop {
            let (place, rows) = match self.open.take() {
                Some(open) => open,
                None => {
                    if self.settings.query.is_none() && self.tables_due <= Instant::now() {
                        self.find_tables().await?;
                    }
                    let next = self.tables.iter().enumerate().min_by_key(|(_, table)| table.due);
                    let due = next.map_or(patience, |(_, table)| table.due);
                    sleep_until(due.min(patience)).await;
                    let Some((place, _)) = next.filter(|_| due < patience) else { return Ok(Vec::new()) };
                    (place, self.select(place).await?)
                }
            };
            let records = self.records(place, rows, room).await?;
            if !records.is_empty() {
                return Ok(records);
            }
        }
    }

    fn report_missing(&self, found: &[(String, String)]) {
        let missing = match self.settings.unmatched(found).join(", ") {
            names if !names.is_empty() => names,
            _ if found.is_empty() => "that matches the connector's settings".to_owned(),
            _ => return self.warnings.end_condition("tables"),
        };
        let text = format!(
            "the database has no table {missing}: check the names, the user's permissions, and table.types, which must include VIEW and \
             PARTITIONED TABLE for these to be read"
        );
        self.warnings.condition("tables", text);
    }

    /// The query for all rows of a table.
    fn query(&self, place: usize) -> String {
        match (&self.settings.query, &self.tables[place].name) {
            (Some(query), _) => query.clone(),
            (None, Some((schema, name))) => {
                format!("SELECT * FROM {}.{}", self.dialect.quoted(schema), self.dialect.quoted(name))
            }
            (None, None) => String::new(),
        }
    }

    /// The columns that tell the new rows of a table.
    async fn criteria(&mut self, place: usize) -> Result<Criteria, TaskError> {
        let query = self.query(place) + " LIMIT 0";
        let columns = self.reader.select(&query).await.map_err(retriable_error)?;
        while !self.reader.rows(1).await.map_err(retriable_error)?.is_empty() {}
        self.report_left_out(place, &columns);
        self.tables[place].criteria(&self.settings, &columns).map_err(TaskError::Stop)
    }

    /// Begins to read the new rows of a table.
    async fn select(&mut self, place: usize) -> Result<RowReader, TaskError> {
        let (mut query, mut criteria) = (self.query(place), Criteria::default());
        if self.settings.uses_number || self.settings.uses_times {
            criteria = self.criteria(place).await?;
            let now = self.reader.now().await.map_err(retriable_error)?;
            let end = now.saturating_sub(i64::try_from(self.settings.delay.as_micros()).unwrap_or(i64::MAX));
            query += &criteria.clause(self.dialect, self.tables[place].position, end, &self.settings.zone);
        }
        let columns = self
            .reader
            .select(&format!("{query} {}", self.settings.suffix))
            .await
            .map_err(retriable_error)?;
        self.report_left_out(place, &columns);
        let name = self.tables[place].name.as_ref().map(|(_, name)| name.as_str());
        Ok(RowReader::new(name, &columns, &criteria))
    }

    fn report_left_out(&self, place: usize, columns: &[ResultColumn]) {
        let table = self.tables[place].title();
        let names: Vec<_> =
            columns.iter().filter(|column| column.form.is_none()).map(|column| &*column.name).collect();
        let key = format!("columns:{table}");
        if names.is_empty() {
            return self.warnings.end_condition(&key);
        }
        let names = names.join(", ");
        let text = format!(
            "{table}: the columns {names} have unsupported types and are omitted: cast them to text in a query"
        );
        self.warnings.condition(key, text);
    }

    /// The records of the next rows.
    async fn records(
        &mut self,
        place: usize,
        mut reader: RowReader,
        room: usize,
    ) -> Result<Vec<SourceRecord>, TaskError> {
        let count = self.row_bytes.map_or(FIRST_ROWS, |bytes| room / bytes.max(1));
        let rows = self.reader.rows(count.clamp(1, self.settings.rows_max)).await.map_err(retriable_error)?;
        let table = &mut self.tables[place];
        if rows.is_empty() {
            table.due = Instant::now() + self.settings.interval;
            return Ok(reader.end(table).into_iter().collect());
        }
        let bytes: usize = rows.iter().flatten().flatten().map(bytes::Bytes::len).sum();
        self.row_bytes = Some(bytes / rows.len() + size_of::<SourceRecord>());
        let zone: &TimeZone = &self.settings.zone;
        let mut records = Vec::with_capacity(rows.len());
        for row in &rows {
            records.extend(reader.read(table, row, zone).map_err(TaskError::Stop)?);
        }
        self.open = Some((place, reader));
        Ok(records)
    }
}

impl Source for JdbcSource {
    fn next(&mut self, room: usize) -> Work<'_, Vec<SourceRecord>> {
        Box::pin(self.read(room))
    }

    fn committed(&mut self, _: &SourceOffset) {}

    fn stop(self: Box<Self>) -> Work<'static, ()> {
        Box::pin(async { Ok(()) })
    }
}

fn retriable_error(failure: Failure) -> TaskError {
    TaskError::retriable(failure.cause)
}
