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
mod keys;
mod mysql;
mod position;
mod postgres;
mod reader;
mod settings;
mod table;

use std::collections::HashSet;
use std::time::Duration;

use jiff::tz::TimeZone;
use ottla_connect_core::{BuiltIn, Checks, Source, StartTask, TaskContext, TaskError, Work};
use ottla_connect_data::{SourceOffset, SourceRecord};
use tokio::time::{Instant, sleep_until};

use self::column::ResultColumn;
use self::reader::{Reader, connect};
use self::settings::Settings;
use self::table::{RowReader, SourceTable};
use super::database::Failure;
use super::dialect::Dialect;

/// The class as the runtime starts it.
pub const SOURCE: BuiltIn =
    BuiltIn { class: keys::CLASS, start: StartTask::Source(start), checks: Checks::NONE };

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
    /// Columns that records do not have, with their tables, so that each is reported once.
    left_out: HashSet<(String, String)>,
}

fn start(context: TaskContext) -> Work<'static, Box<dyn Source>> {
    Box::pin(async move {
        let settings = Settings::read(&context.settings)?;
        let (dialect, reader) = connect(&settings.target, &settings.view).await.map_err(again)?;
        let mut source = JdbcSource {
            dialect,
            reader,
            stored: context.offsets,
            tables: Vec::new(),
            tables_due: Instant::now(),
            open: None,
            row_bytes: None,
            left_out: HashSet::new(),
            settings,
        };
        if source.settings.query.is_some() {
            source.tables.push(SourceTable::new(&source.settings, None, &source.stored));
        } else {
            source.find_tables().await?;
        }
        if source.settings.initial_time == Some(-1) {
            let now = source.reader.now().await.map_err(again)?;
            for table in source.tables.iter_mut().filter(|table| table.position.micros.is_none()) {
                table.position.micros = Some(now);
            }
        }
        Ok(Box::new(source) as Box<dyn Source>)
    })
}

impl JdbcSource {
    /// Adds tables that are new, and forgets those that are gone.
    async fn find_tables(&mut self) -> Result<(), TaskError> {
        let found = self.reader.tables().await.map_err(again)?;
        let wanted: Vec<_> =
            found.into_iter().filter(|(schema, table)| self.settings.wants(schema, table)).collect();
        let mut names = HashSet::new();
        if let Some((schema, table)) = wanted.iter().find(|(_, table)| !names.insert(table)) {
            let problem = format!(
                "{schema}.{table} has the name of another table, and so the same topic: choose one in table.whitelist"
            );
            return Err(TaskError::Stop(problem));
        }
        self.tables.retain(|table| table.name.as_ref().is_none_or(|name| wanted.contains(name)));
        for name in wanted {
            if !self.tables.iter().any(|table| table.name.as_ref() == Some(&name)) {
                self.tables.push(SourceTable::new(&self.settings, Some(name), &self.stored));
            }
        }
        if self.tables.is_empty() {
            tracing::warn!("the database has no table that the connector is to read");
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

    /// Begins to read the new rows of a table.
    async fn select(&mut self, place: usize) -> Result<RowReader, TaskError> {
        let Settings { query, suffix, delay, uses_number, uses_times, .. } = &self.settings;
        let table = &self.tables[place];
        let from = match (query, &table.name) {
            (Some(query), _) => query.clone(),
            (None, Some((schema, name))) => {
                format!("SELECT * FROM {}.{}", self.dialect.quoted(schema), self.dialect.quoted(name))
            }
            (None, None) => String::new(),
        };
        let mut clause = String::new();
        let mut criteria = Default::default();
        if *uses_number || *uses_times {
            let columns = self.reader.select(&format!("{from} LIMIT 0")).await.map_err(again)?;
            while !self.reader.rows(1).await.map_err(again)?.is_empty() {}
            criteria = table.criteria(&self.settings, &columns).map_err(TaskError::Stop)?;
            let now = self.reader.now().await.map_err(again)?;
            let end = now.saturating_sub(i64::try_from(delay.as_micros()).unwrap_or(i64::MAX));
            clause = criteria.clause(self.dialect, table.position, end, &self.settings.zone);
        }
        let columns = self.reader.select(&format!("{from}{clause} {suffix}")).await.map_err(again)?;
        let name = table.name.as_ref().map(|(_, name)| name.as_str());
        let rows = RowReader::new(name, &columns, &criteria);
        let title = table.title();
        self.report_left_out(&title, &columns);
        Ok(rows)
    }

    fn report_left_out(&mut self, table: &str, columns: &[ResultColumn]) {
        for column in columns.iter().filter(|column| column.form.is_none()) {
            if self.left_out.insert((table.to_owned(), column.name.clone())) {
                let column = &column.name;
                tracing::warn!(
                    table,
                    column,
                    "records have no place for the type of this column, so it is left out"
                );
            }
        }
    }

    /// The records of the next rows.
    async fn records(
        &mut self,
        place: usize,
        mut reader: RowReader,
        room: usize,
    ) -> Result<Vec<SourceRecord>, TaskError> {
        let count = self.row_bytes.map_or(FIRST_ROWS, |bytes| room / bytes.max(1));
        let rows = self.reader.rows(count.clamp(1, self.settings.rows_max)).await.map_err(again)?;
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

fn again(failure: Failure) -> TaskError {
    TaskError::Again { cause: failure.cause, after: Duration::ZERO }
}
