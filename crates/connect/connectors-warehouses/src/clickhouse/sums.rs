//! Checksums. The server reads the source's rows as it does in an insert, so that they get the forms of its own.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use ottla_connect_core::{KEY_RANGES, KEY_TEXT_MAX, RowSum, TaskError, Work};

use super::rows;
use super::target::ClickHouse;
use super::types::{quoted, spelling};
use crate::tables::names::{listed, literal};
use crate::tables::{Column, Compared, Hashing, Row};

/// An expression for the table `t` with these rows.
pub(super) fn inline_table<'a>(columns: &[Column], rows: impl IntoIterator<Item = &'a Row>) -> String {
    let mut lines = Vec::new();
    for row in rows {
        lines.push(b'{');
        rows::write_members(&mut lines, columns, &row.cells);
        lines.extend(b"}\n");
    }

    let mut data = String::new();
    for byte in lines {
        match byte {
            b'\\' | b'\'' | 0x80.. => _ = write!(data, "\\x{byte:02x}"),
            _ => data.push(byte.into()),
        }
    }

    let structure =
        listed(columns.iter().map(|column| format!("{} {}", quoted(&column.name), spelling(column))));
    format!("format(JSONEachRow, {}, '{data}') AS t", literal(&structure))
}

impl ClickHouse {
    /// Runs a query that may have an [`inline_table`].
    pub(super) async fn query_inline(&self, statement: &str) -> Result<Vec<Vec<String>>, TaskError> {
        let size = (statement.len() + 1).to_string();
        let settings = [
            ("max_query_size", &*size),
            ("max_ast_elements", "1000000"),
            ("date_time_input_format", "best_effort"),
        ];
        self.client.query_with(statement, &settings).await
    }

    /// `select` is a statement about `$rows`, which has the range, the key and the hash of each row.
    async fn sums(&self, compared: &Compared, select: &str, from: &str) -> Result<Vec<RowSum>, TaskError> {
        let text = |places: &[usize]| {
            let column = |place: &usize| format!("t.{}", quoted(&compared.table.columns[*place].name));
            format!("toString(tuple({}))", listed(places.iter().map(column)))
        };
        let key = format!("toValidUTF8(left({}, {KEY_TEXT_MAX}))", text(&compared.key));
        let rows = format!(
            "(SELECT sipHash64({key}) % {KEY_RANGES} AS _ottla_r, {key} AS _ottla_k, sipHash64({}) AS _ottla_h FROM {from})",
            text(&compared.places)
        );
        let statement = select.replacen("$rows", &rows, 1);
        let rows = self.query_inline(&statement).await?;
        let sums = rows.iter().map(|row| RowSum::read(row)).collect::<Option<_>>();
        sums.ok_or_else(|| TaskError::retriable("ClickHouse returned no checksums".to_owned()))
    }
}

const ROWS: &str = "SELECT _ottla_r, _ottla_k, 1, _ottla_h FROM $rows";

impl Hashing for ClickHouse {
    fn of_rows<'a>(&'a mut self, compared: &'a Compared, rows: &'a [Row]) -> Work<'a, Vec<RowSum>> {
        let from = inline_table(&compared.table.columns, rows);
        Box::pin(async move { self.sums(compared, ROWS, &from).await })
    }

    fn of_table<'a>(
        &'a mut self,
        compared: &'a Compared,
        ranges: Option<&'a BTreeSet<u32>>,
    ) -> Work<'a, Vec<RowSum>> {
        let last = if self.engines[&compared.table.name].replaces() { " FINAL" } else { "" };
        let from = format!("{} AS t{last}", quoted(&compared.table.name));
        let select = ranges.map_or_else(
            || "SELECT _ottla_r, '', count(), sum(_ottla_h) FROM $rows GROUP BY _ottla_r".to_owned(),
            |ranges| format!("{ROWS} WHERE _ottla_r IN ({})", listed(ranges.iter().map(u32::to_string))),
        );
        Box::pin(async move { self.sums(compared, &select, &from).await })
    }

    fn reads_nested(&self) -> bool {
        true
    }
}
