//! Inserts batches, in the binary format if possible, and otherwise as JSON.

use std::io::Write;

use ottla_connect_core::TaskError;

use super::binary::BinaryInsert;
use super::client::{BadRow, BinaryOutcome};
use super::rows;
use super::target::{ClickHouse, Engine};
use super::types::quoted;
use crate::tables::{Batch, Cell, Row, Table};

impl ClickHouse {
    /// Inserts the rows of batches at once. Returns the batch and the row that ClickHouse refuses, if any.
    pub(super) async fn insert(
        &mut self,
        table: &Table,
        batches: &[&Batch],
        token: Option<&str>,
    ) -> Result<Option<(usize, i64, String)>, TaskError> {
        if batches.iter().all(|batch| batch.rows.is_empty()) {
            return Ok(None);
        }

        let Some(BadRow { index, cause }) = self.send(table, batches, token).await? else {
            return Ok(None);
        };

        let mut rows = batches
            .iter()
            .enumerate()
            .flat_map(|(place, batch)| batch.rows.iter().map(move |row| (place, row.offset)));
        let (place, offset) = rows.nth(index).ok_or_else(|| TaskError::retriable(cause.clone()))?;
        Ok(Some((place, offset, cause)))
    }

    async fn send(
        &mut self,
        table: &Table,
        batches: &[&Batch],
        token: Option<&str>,
    ) -> Result<Option<BadRow>, TaskError> {
        let mut settings: Vec<_> =
            self.insert_settings.iter().map(|(name, value)| (&**name, &**value)).collect();
        settings.extend(token.map(|token| ("insert_deduplication_token", token)));

        if let Some(body) = self.binary_body(table, batches) {
            match self.client.insert_binary(&settings, &body).await? {
                BinaryOutcome::Read(bad_row) => return Ok(bad_row),
                BinaryOutcome::Unreadable(cause) => {
                    tracing::debug!(table = table.name, cause, "ClickHouse rejected binary rows");
                    // Otherwise each batch would be sent twice until the table is described again.
                    self.engines.get_mut(&table.name).into_iter().for_each(|engine| engine.types.clear());
                }
            }
        }

        let statement = format!("INSERT INTO {} FORMAT JSONEachRow", quoted(&table.name));
        let lines = json_lines(table, &self.engines[&table.name], batches);
        self.client.insert(&statement, &settings, &lines).await
    }

    /// None if a column or a cell needs JSON.
    fn binary_body(&self, table: &Table, batches: &[&Batch]) -> Option<Vec<u8>> {
        if self.has_format_settings {
            return None;
        }

        let engine = &self.engines[&table.name];
        let own = own_columns(table, engine);
        let names = table.columns.iter().map(|column| &*column.name).chain(own.into_iter().flatten());
        let columns =
            names.map(|name| Some((name, &**engine.types.get(name)?))).collect::<Option<Vec<_>>>()?;
        let mut insert = BinaryInsert::new(&table.name, &columns, self.floats)?;

        for batch in batches {
            for row in &batch.rows {
                let values = own_values(batch, row).map(Cell::Integer);
                let filled = own.iter().zip(&values).filter_map(|(name, value)| name.and(Some(value)));
                insert.add(row.cells.iter().chain(filled))?;
            }
        }
        Some(insert.into_body())
    }
}

/// Whether a user's setting of inserts may change how JSON is read. Binary rows would bypass it.
pub(super) fn is_format_setting(name: &str) -> bool {
    name.contains("format") || name.contains("parsing")
}

fn json_lines(table: &Table, engine: &Engine, batches: &[&Batch]) -> Vec<u8> {
    let own = own_columns(table, engine);
    let mut lines = Vec::new();

    for batch in batches {
        for row in &batch.rows {
            lines.push(b'{');
            rows::write_members(&mut lines, &table.columns, &row.cells);
            for (name, value) in own.into_iter().zip(own_values(batch, row)) {
                let Some(name) = name else { continue };
                rows::write_name(&mut lines, name);
                _ = write!(lines, "{value}");
            }
            lines.extend(b"}\n");
        }
    }
    lines
}

/// The columns for the version and the deletion mark, if the sink fills them.
fn own_columns<'a>(table: &Table, engine: &'a Engine) -> [Option<&'a str>; 2] {
    [&engine.version, &engine.deleted].map(|name| name.as_deref().filter(|_| !table.key.is_empty()))
}

/// The values for [`own_columns`].
fn own_values(batch: &Batch, row: &Row) -> [i64; 2] {
    [batch.stamp, row.is_deletion.into()]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::{Column, Type};

    #[test]
    fn only_rows_with_a_key_get_version_and_deletion_mark() {
        let engine = Engine::read("ReplacingMergeTree", "ReplacingMergeTree(_version, gone) ORDER BY id");
        let row = Row { offset: 0, is_deletion: true, cells: vec![Cell::Integer(1)] };
        let batch = Batch { stamp: 7, rows: vec![row], ..Batch::default() };
        let mut table = Table { columns: vec![Column::new("id", Type::INT64)], ..Table::default() };
        assert_eq!(json_lines(&table, &engine, &[&batch]), b"{\"id\":1}\n");

        table.key.push("id".to_owned());
        assert_eq!(json_lines(&table, &engine, &[&batch]), b"{\"id\":1,\"_version\":7,\"gone\":1}\n");
    }

    #[test]
    fn settings_of_the_parser_are_recognized() {
        let names = ["date_time_input_format", "precise_float_parsing", "insert_quorum"];
        assert_eq!(names.map(is_format_setting), [true, true, false]);
    }
}
