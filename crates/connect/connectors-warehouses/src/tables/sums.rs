//! Checksums of a table: the rows are made as for writing, and the target hashes them as it does its own.

use std::collections::BTreeSet;

use ottla_connect_core::{CopySums, RowSum, TaskError, Work};
use ottla_connect_data::SinkRecord;

use super::batch::Row;
use super::change::{self, Action, Change};
use super::column::{Alteration, Table};
use super::convert::Flaw;
use super::copies::is_document;
use super::row::Layout;
use super::writer::Writer;

/// A target that makes checksums.
pub(crate) trait Hashing: Send {
    /// Of rows for the table.
    fn of_rows<'a>(&'a mut self, compared: &'a Compared, rows: &'a [Row]) -> Work<'a, Vec<RowSum>>;

    /// See [`CopySums::stored`].
    fn of_table<'a>(
        &'a mut self,
        compared: &'a Compared,
        ranges: Option<&'a BTreeSet<u32>>,
    ) -> Work<'a, Vec<RowSum>>;

    /// Whether it can read lists, maps and structs.
    fn reads_nested(&self) -> bool;
}

/// A table, with places of its columns.
pub(crate) struct Compared {
    pub(crate) table: Table,
    /// Those that name a row: the key, or else all.
    pub(crate) key: Vec<usize>,
    pub(crate) places: Vec<usize>,
}

pub(super) struct TableSums<'a> {
    writer: &'a mut Writer,
    layout: Layout,
    compared: Compared,
    inexact: BTreeSet<String>,
}

fn change<'a>(writer: &mut Writer, table: &str, record: &'a SinkRecord) -> Result<Change<'a>, TaskError> {
    let mut change = change::read(&writer.settings, record).map_err(TaskError::Stop)?;
    writer.target.adapt(table, record, &mut change).map_err(TaskError::Stop)?;
    Ok(change)
}

impl<'a> TableSums<'a> {
    /// See [`TableCopies::sums`](ottla_connect_core::TableCopies::sums).
    pub(super) async fn open(writer: &'a mut Writer, sample: &SinkRecord) -> Result<Option<Self>, TaskError> {
        let Some(reads_nested) = writer.target.hashing().map(|target| target.reads_nested()) else {
            return Ok(None);
        };
        let names = writer.target.route(sample).map_err(TaskError::retriable)?;
        let name =
            names.first().filter(|name| !writer.target.routes_by_value() && !writer.target.is_shared(name));
        let name = name
            .ok_or_else(|| TaskError::retriable("the topic does not have its own target table".to_owned()))?;
        let table = writer.target.describe(name).await?;
        let table = table.ok_or_else(|| TaskError::Stop(format!("the table {name} is missing")))?;
        writer.settings.adds_coordinates = false;
        let (change, layout) = (change(writer, name, sample)?, Layout::new(table.clone(), &*writer.target));
        // Columns that the source has dropped, or that a user has added, do not count. Documents differ in their fields.
        let mut places: Vec<_> = match change.action == Action::Write && !is_document(&change) {
            true => {
                let place = |name: &str| layout.place(&*writer.target, &writer.target.column_name(name));
                change.row.iter().filter_map(|field| place(&field.name)).collect()
            }
            false => (0..table.columns.len())
                .filter(|place| !table.columns[*place].name.starts_with("_kafka_"))
                .collect(),
        };
        let unread = places.extract_if(.., |place| !reads_nested && table.columns[*place].kind.is_nested());
        let inexact = unread.map(|place| table.columns[place].name.clone()).collect();
        let key = if layout.key_places.is_empty() { places.clone() } else { layout.key_places.clone() };
        Ok(Some(Self { writer, layout, compared: Compared { table, key, places }, inexact }))
    }

    fn row(&mut self, record: &SinkRecord) -> Result<Row, TaskError> {
        let name = &self.compared.table.name;
        let change = change(self.writer, name, record)?;
        let mut reading = self.layout.read(self.writer.rules(&[]), &change, 0).map_err(TaskError::Stop)?;
        // The sink has tried that, too. ClickHouse's lists take no null, and are empty in its place.
        if reading.alterations.iter().any(|alteration| matches!(alteration, Alteration::AllowNull(_))) {
            reading.alterations.retain(|alteration| matches!(alteration, Alteration::AllowNull(_)));
            reading = self
                .layout
                .read(self.writer.rules(&reading.alterations), &change, 0)
                .map_err(TaskError::Stop)?;
        }
        if let Some(alteration) = reading.alterations.first() {
            let column = &alteration.column().name;
            return Err(TaskError::Stop(format!(
                "the column {column} of {name} is missing, or its type cannot store the source's values"
            )));
        }
        self.inexact.extend(reading.flaws.into_iter().map(|(column, flaw)| match flaw {
            Flaw::LeftOut(field) if column.is_empty() => field,
            _ => column,
        }));
        Ok(reading.row)
    }
}

fn target(writer: &mut Writer) -> &mut dyn Hashing {
    writer.target.hashing().expect("the target was asked at the start")
}

impl CopySums for TableSums<'_> {
    fn expected<'a>(&'a mut self, records: &'a [SinkRecord]) -> Work<'a, Vec<RowSum>> {
        Box::pin(async move {
            let rows = records.iter().map(|record| self.row(record)).collect::<Result<Vec<_>, _>>()?;
            target(self.writer).of_rows(&self.compared, &rows).await
        })
    }

    fn stored<'a>(&'a mut self, ranges: Option<&'a BTreeSet<u32>>) -> Work<'a, Vec<RowSum>> {
        target(self.writer).of_table(&self.compared, ranges)
    }

    fn inexact_columns(&self) -> Vec<String> {
        self.inexact.iter().cloned().collect()
    }
}
