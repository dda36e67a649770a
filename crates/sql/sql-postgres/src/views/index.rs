//! The sort keys of a view's rows, and scans of one task's rows.

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use ottla_sql_state::state::{Committed, SortKeys, StoreError, VectorMemory};
use ottla_sql_state::views::{Circuit, Scan};

use super::circuit::ViewCircuit;
use super::codec::Columns;
use super::compile::context_of;
use super::json::{Fields, fields_of, read_objects};
use super::operators::result::ViewRows;
use super::tree::Space;
use crate::cells::postgres_type;
use crate::error::{QueryError, Result, code};
use crate::functions::comparison::is_own_key;

#[derive(Debug)]
pub(super) struct RowIndex {
    columns: Vec<String>,
    fields: Fields,
    rows: Arc<ViewRows>,
    space: Space,
}

/// The sort key of the first row. It begins with a 0, so that some key follows even that of nulls.
pub(super) fn sort_key(values: &[ArrayRef]) -> Result<Vec<u8>> {
    let mut key = vec![0];
    Columns::new(values)?.write_key(&mut key, 0);
    Ok(key)
}

fn require_rows(circuit: &ViewCircuit) -> Result<()> {
    let message = "this view is append-only and has no key, so it does not store rows to index; create it WITH (key = '…')";
    circuit.keeps_rows().then_some(()).ok_or_else(|| QueryError::new(code::UNSUPPORTED, message))
}

impl RowIndex {
    pub(super) fn new(circuit: &ViewCircuit, columns: &[String]) -> Result<Self> {
        require_rows(circuit)?;
        let all = fields_of(&circuit.definition.shape, &context_of(&circuit.definition.session)?)?;

        let mut fields = Fields::new();
        for column in columns {
            let problem = match all.iter().find(|(name, _)| name == column) {
                None => "does not exist".to_owned(),
                Some(field) if fields.contains(field) => "is specified more than once".to_owned(),
                Some((_, data_type)) if !is_own_key(data_type) => {
                    format!(
                        "has the type {}, which cannot be indexed; add a text or numeric column to the view, and index that column",
                        postgres_type(data_type)
                    )
                }
                Some(field) => {
                    fields.push(field.clone());
                    continue;
                }
            };
            return Err(QueryError::new(code::INVALID, format!("column \"{column}\" {problem}")));
        }
        Ok(Self {
            columns: columns.to_vec(),
            fields,
            rows: Arc::clone(&circuit.rows),
            space: circuit.result_space(),
        })
    }
}

impl SortKeys for RowIndex {
    fn columns(&self) -> &[String] {
        &self.columns
    }

    fn prefix(&self) -> Vec<u8> {
        self.space.key(&[])
    }

    fn row_of(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.space.root_of(key)
    }

    fn sort_key(&self, entries: &Committed, row: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let key_of = |(row, _): (Vec<u8>, i64)| {
            sort_key(&read_objects([str::from_utf8(&row).ok()].into_iter(), &self.fields)?.0)
        };
        let key = self.rows.stored_row(self.space, entries, row).and_then(|row| row.map(key_of).transpose());
        key.map_err(|error| StoreError(error.message))
    }
}

/// See [`Circuit::scan`].
pub(super) fn scan(
    circuit: &ViewCircuit,
    entries: &Committed,
    scan: &Scan,
    memory: &Arc<VectorMemory>,
    each: &mut dyn FnMut(&[u8], Vec<u8>) -> bool,
) -> Result<bool> {
    require_rows(circuit)?;
    if let (Some(search), Some([column])) = (&scan.search, scan.index.as_deref()) {
        return super::nearest::scan(circuit, entries, (column, search, scan.count), memory, each);
    }

    let space = circuit.result_space();
    let bound = |bound: &[u8]| if scan.index.is_some() { bound.to_vec() } else { space.key(bound) };
    let ranges: Vec<_> = scan.ranges.iter().map(|range| bound(&range.start)..bound(&range.end)).collect();

    let mut continues = Ok(true);
    let is_built = entries.scan_rows(scan.index.as_deref(), &ranges, scan.order, &mut |position, key| {
        let row = circuit.rows.stored_row(space, entries, key);
        continues =
            row.map(|row| row.is_none_or(|(row, copies)| (0..copies).all(|_| each(position, row.clone()))));
        continues == Ok(true)
    });
    continues?;
    is_built.map_err(|error| QueryError::new(code::INTERNAL, error.to_string()))
}
