//! Checksums of a table. The source's rows pass through a temporary table with the same columns, and so get the same forms.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_connect_core::{CopySums, KEY_RANGES, KEY_TEXT_MAX, RowSum, TaskError, Work};
use ottla_connect_data::SinkRecord;

use super::capacity::Capacity;
use super::change::{self, Action};
use super::copies::{EVENT_COLUMN, failed};
use super::dialect::Dialect;
use super::row::{self, Placed, Row};
use super::scratch::{self, SCRATCH};
use super::sink::JdbcSink;
use super::table::Table;

pub(super) struct TableSums<'a> {
    sink: &'a mut JdbcSink,
    table: Arc<Table>,

    /// The expressions for the text of a row's key, and for the hash of the row.
    key: String,
    hash: String,
    inexact: BTreeSet<String>,
}

impl<'a> TableSums<'a> {
    /// See [`TableCopies::sums`](ottla_connect_core::TableCopies::sums).
    pub(super) async fn open(sink: &'a mut JdbcSink, sample: &SinkRecord) -> Result<Self, TaskError> {
        let keyed = sink.keyed(sample);
        let mut change = change::read(&sink.settings, &keyed)
            .ok()
            .flatten()
            .filter(|change| change.action == Action::Write);
        if let Some(change) = &mut change {
            sink.choose_table(change).await?;
        }
        let name = match &change {
            Some(change) => Some(change.table.clone()),
            None => {
                change::table(&sink.settings, &sample.record.topic, None).ok().flatten().map(|(name, _)| name)
            }
        };
        let name =
            name.ok_or_else(|| TaskError::retriable("its records do not specify a table".to_owned()))?;
        let table = sink
            .table(&name)
            .await?
            .ok_or_else(|| TaskError::Stop(format!("the table {name} is missing")))?;
        let (settings, dialect) = (&sink.settings, sink.settings.dialect);
        let place = |field: &change::Field<'_>| table.place(settings, &field.name);
        // Columns that the source has dropped, or that a user has added, do not count. Documents differ in their fields.
        let (mut key, mut places): (Vec<_>, Vec<_>) = match &change {
            Some(change) if !change.is_document => (
                change.key.iter().filter_map(place).collect(),
                change.fields().filter_map(|(field, _)| place(field)).collect(),
            ),
            Some(change) => {
                (change.key.iter().filter_map(place).collect(), (0..table.columns.len()).collect())
            }
            None => (table.unique.first().cloned().unwrap_or_default(), (0..table.columns.len()).collect()),
        };
        let is_compared =
            |place: &usize| table.columns[*place].name != EVENT_COLUMN && !table.columns[*place].is_generated;
        [&mut key, &mut places].into_iter().for_each(|places| places.retain(is_compared));
        let names = |places: &[usize]| {
            places.iter().map(|place| exact_value(dialect, &table, *place)).collect::<Vec<_>>()
        };
        let (key, hash) =
            expressions(dialect, &names(if key.is_empty() { &places } else { &key }), &names(&places));
        Ok(Self { sink, table, key, hash, inexact: BTreeSet::new() })
    }

    fn row(&mut self, record: &SinkRecord) -> Result<Option<Row>, String> {
        let (keyed, settings, mut notes) = (self.sink.keyed(record), &self.sink.settings, Vec::new());
        let Some(change) = change::read(settings, &keyed)? else { return Ok(None) };
        let name = &self.table.name;
        let row = match row::place(settings, &self.table, &change, &mut notes)
            .map_err(super::fault::Fault::into_cause)?
        {
            Placed::Row(row) => row,
            Placed::Missing(fields) => return Err(format!("{name} has no column for {}", fields.join(", "))),
            Placed::Unfit(alterations) => {
                let columns: Vec<_> =
                    alterations.iter().map(|unfit| &*self.table.columns[unfit.place].name).collect();
                return Err(format!(
                    "{name} has columns whose types cannot store the source's values: {}",
                    columns.join(", ")
                ));
            }
        };
        let lossy = notes
            .iter()
            .filter_map(|note| note.key.strip_prefix("field:").or_else(|| note.key.strip_prefix("rounded:")));
        self.inexact.extend(lossy.map(str::to_owned));
        Ok(Some(row))
    }

    fn query(&self, table: &str, ranges: Selection<'_>) -> String {
        let dialect = self.sink.settings.dialect;
        let (key, range) = (&self.key, format!("{} & {}", hashed(dialect, &self.key), KEY_RANGES - 1));
        let rows = format!("(SELECT {range} AS r, {key} AS k, {} AS h FROM {table}) AS s", self.hash);
        match ranges {
            Selection::Rows => format!("SELECT r, k, 1, h FROM {rows}"),
            Selection::RowsOf(ranges) => {
                let ranges: Vec<_> = ranges.iter().map(u32::to_string).collect();
                format!("SELECT r, k, 1, h FROM {rows} WHERE r IN ({})", ranges.join(","))
            }
            Selection::Ranges => format!("SELECT r, '', count(*), sum(h) FROM {rows} GROUP BY r"),
        }
    }
}

fn read_sums(rows: &[Vec<String>]) -> Result<Vec<RowSum>, TaskError> {
    let sums = rows.iter().map(|row| RowSum::read(row)).collect::<Option<_>>();
    sums.ok_or_else(|| TaskError::retriable("the database returned no checksums".to_owned()))
}

#[derive(Clone, Copy)]
enum Selection<'a> {
    Rows,
    RowsOf(&'a BTreeSet<u32>),
    Ranges,
}

fn hashed(dialect: Dialect, text: &str) -> String {
    match dialect {
        Dialect::Postgres => format!("pg_catalog.hashtextextended({text} COLLATE \"C\", 0)"),
        Dialect::MySql(_) => format!("CAST(CONV(LEFT(SHA2({text}, 256), 15), 16, 10) AS SIGNED)"),
    }
}

/// The expression for a column whose text differs for all values. MySQL prints only six digits of a `FLOAT`.
pub(super) fn exact_value(dialect: Dialect, table: &Table, place: usize) -> String {
    let name = dialect.quoted(&table.columns[place].name);
    match (dialect, &table.columns[place].capacity) {
        (Dialect::MySql(_), Capacity::Float32) => format!("({name} + 0e0)"),
        _ => name,
    }
}

/// The expressions for the text of a key, and for the hash of all columns.
pub(super) fn expressions(dialect: Dialect, key: &[String], all: &[String]) -> (String, String) {
    let list = |names: &[String], form: &str| {
        names.iter().map(|name| form.replace('$', name)).collect::<Vec<_>>().join(", ")
    };
    let (key, all) = match dialect {
        Dialect::Postgres => {
            (format!("ROW({})::text", list(key, "$")), format!("ROW({})::text", list(all, "$")))
        }
        Dialect::MySql(_) => (
            format!("CONCAT('(', CONCAT_WS(',', {}), ')')", list(key, "CAST($ AS BINARY)")),
            format!("CONCAT({})", list(all, "IFNULL(SHA2(CAST($ AS BINARY), 256), '-')")),
        ),
    };
    (format!("LEFT({key}, {KEY_TEXT_MAX})"), hashed(dialect, &all))
}

impl CopySums for TableSums<'_> {
    fn expected<'a>(&'a mut self, records: &'a [SinkRecord]) -> Work<'a, Vec<RowSum>> {
        Box::pin(async move {
            let rows = records.iter().filter_map(|record| self.row(record).transpose());
            let rows = rows.collect::<Result<Vec<_>, _>>().map_err(TaskError::Stop)?;
            let query = self.query(SCRATCH, Selection::Rows);
            let found = scratch::select(
                self.sink.connection.as_mut(),
                self.sink.settings.dialect,
                &self.table,
                rows,
                &query,
            )
            .await;
            let found = found.map_err(|failure| match failure.is_about_rows() {
                true => TaskError::Stop(format!(
                    "{} cannot store a source row: {}",
                    self.table.name, failure.cause
                )),
                false => failed(failure),
            })?;
            read_sums(&found)
        })
    }

    fn stored<'a>(&'a mut self, ranges: Option<&'a BTreeSet<u32>>) -> Work<'a, Vec<RowSum>> {
        Box::pin(async move {
            let table = self.sink.settings.dialect.table(&self.table.name);
            let query = self.query(&table, ranges.map_or(Selection::Ranges, Selection::RowsOf));
            read_sums(&self.sink.connection.select(&query).await.map_err(failed)?)
        })
    }

    fn inexact_columns(&self) -> Vec<String> {
        self.inexact.iter().cloned().collect()
    }
}
