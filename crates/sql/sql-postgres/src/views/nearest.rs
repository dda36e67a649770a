//! `ORDER BY column <=> constant LIMIT n` on a view. The tasks find their nearest rows by a [`VectorIndex`], and the result is exact.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::Expr;
use ottla_json::members::member;
use ottla_sql_state::state::{Committed, Nearest, VectorIndex, VectorMemory};
use ottla_sql_state::views::VectorSearch;

use super::circuit::ViewCircuit;
use super::codec::write_double;
use super::json::read_cell;
use super::tree::content;
use crate::cells::Cells;
use crate::error::{QueryError, Result, code};
use crate::functions::types::list_of;
use crate::functions::vectors::{OPERATORS, numbers_of};

/// The column and the search, if an expression is the distance of a `float8[]` or `jsonb` column from a constant.
pub(super) fn search_of(expr: &Expr) -> Option<(String, VectorSearch)> {
    let Expr::ScalarFunction(call) = expr else { return None };
    let &(_, metric) = OPERATORS.iter().find(|(name, _)| *name == call.name())?;
    let (column, constant) =
        [0, 1].into_iter().find_map(|index| Some((&call.args[index], call.args[1 - index].as_literal()?)))?;
    let column = match column {
        Expr::ScalarFunction(conversion) if conversion.name() == "vector" => &conversion.args[0],
        other => other,
    };

    let vector = numbers_of(&Cells::new(&constant.to_array().ok()?).ok()?.get(0))?;
    Some((column.try_as_col()?.name.clone(), VectorSearch { vector, metric }))
}

fn vector_in(row: &[u8], column: &str) -> Option<Vec<f64>> {
    let json = member(str::from_utf8(row).ok()?, column)?;
    numbers_of(&read_cell(json, &list_of(DataType::Float64))?)
}

pub(super) fn distance_of(row: &[u8], column: &str, search: &VectorSearch) -> Option<f64> {
    search.metric.distance(&vector_in(row, column)?, &search.vector).ok()
}

/// Calls `each` with the `count` nearest rows of a task. Returns `false` if their vectors exceed the memory or differ in size.
pub(super) fn scan(
    circuit: &ViewCircuit,
    entries: &Committed,
    (column, search, count): (&str, &VectorSearch, usize),
    memory: &Arc<VectorMemory>,
    each: &mut dyn FnMut(&[u8], Vec<u8>) -> bool,
) -> Result<bool> {
    let space = circuit.result_space();
    let Some(number) = circuit.rows.names.iter().position(|name| name == column) else { return Ok(false) };
    let index = entries.vector_index(number, || {
        let rows = Arc::clone(&circuit.rows);
        let read = move |key: &[u8], stored| {
            space.root_of(key)?;
            vector_in(rows.first_in(&content(stored).ok()?)?, &rows.names[number])
        };
        VectorIndex::new(0, number, Arc::clone(memory), Box::new(read))
    });

    // By position, the distance and the key in the store.
    let mut best = BTreeMap::<Vec<u8>, (f64, Vec<u8>)>::new();
    let collect = |nearest: Nearest<'_>| {
        for (bound, page) in nearest.keys {
            if best.len() >= count && best.last_key_value().is_none_or(|(_, (distance, _))| bound > *distance)
            {
                break;
            }
            let Some(key) = space.root_of(page) else { continue };
            let Some(distance) = circuit
                .rows
                .stored_row(space, entries, &key)?
                .and_then(|(row, _)| distance_of(&row, column, search))
            else {
                continue;
            };

            let mut position = Vec::new();
            write_double(&mut position, distance);
            best.insert([&position[..], &key].concat(), (distance, key));
            if best.len() > count {
                best.pop_last();
            }
        }
        Ok::<_, QueryError>(nearest.other_sizes.is_empty())
    };
    let is_complete = index.search(entries, (&search.vector, search.metric), collect);
    if is_complete.map_err(|error| QueryError::new(code::INTERNAL, error.to_string()))?.transpose()?
        != Some(true)
    {
        return Ok(false);
    }

    for (position, (_, key)) in best {
        let (row, copies) = circuit.rows.stored_row(space, entries, &key)?.unwrap_or_default();
        if !(0..copies).all(|_| each(&position, row.clone())) {
            break;
        }
    }
    Ok(true)
}
