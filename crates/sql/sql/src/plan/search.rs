//! A search: a pull query with `ORDER BY VECTOR_DISTANCE(column, constant)` and a `LIMIT`.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use ottla_vectors::Metric;

use super::grouping::is_grouped;
use super::projection::Item;
use crate::expressions::{Cells, Scope, Slot, constant, slot_of};
use crate::functions::{DISTANCE, metric_of, numbers_of, vector_type};
use crate::parser::ast::{Direction, Query};
use crate::parser::expression::ExprKind;
use crate::parser::{Result, StatementError};
use crate::types::{SqlType, Value};

/// What a search looks for. Its result has only rows with a distance.
#[derive(Debug)]
pub struct Search {
    /// The value column of the source that has the vectors.
    pub column: usize,
    pub vector: Vec<f64>,
    pub metric: Metric,
    /// The index of the distance among the values of a row of the query.
    pub distance: usize,
    /// The number of rows that were left out since their vectors have other dimensions, and those of one of them.
    other_rows: AtomicU64,
    other_dimensions: AtomicUsize,
}

impl Search {
    /// The search that a query is, if any. `order` has the index of the item for each key of `ORDER BY`.
    pub(super) fn of(
        query: &Query,
        scope: &Scope,
        items: &[Item],
        order: &[(usize, Direction)],
    ) -> Result<Option<Self>> {
        let nearest_first = Direction { is_descending: false, has_nulls_first: false };
        let Some((distance, _)) = order.first().filter(|(_, direction)| *direction == nearest_first) else {
            return Ok(None);
        };
        let ExprKind::Call { name, arguments } = &items[*distance].expression.kind else { return Ok(None) };
        let ([one, other] | [one, other, _]) = &arguments[..] else { return Ok(None) };
        if name != DISTANCE || query.limit.is_none() || is_grouped(query) {
            return Ok(None);
        }
        let found = [(one, other), (other, one)].into_iter().find_map(|(column, vector)| {
            let Some(Slot::Value(column)) = slot_of(column, scope) else { return None };
            Some((column, constant(vector, &vector_type())?, vector.at()))
        });
        let metric = arguments.get(2).map(|name| constant(name, &SqlType::Varchar));
        let (Some((column, vector, at)), None | Some(Some(_))) = (found, &metric) else { return Ok(None) };
        let refused = |why: String| {
            StatementError::new(at, format!("cannot compute distances from this vector: {why}"))
        };
        let metric = metric_of(metric.flatten().as_ref()).map_err(|fault| refused(fault.0))?;
        let vector = numbers_of(&vector).map_err(|fault| refused(fault.0))?;
        metric.distance(&vector, &vector).map_err(|unfit| refused(unfit.to_string()))?;
        let (other_rows, other_dimensions) = Default::default();
        Ok(Some(Self { column, vector, metric, distance: *distance, other_rows, other_dimensions }))
    }

    /// Whether a row with these values of the query is part of the result.
    pub(super) fn admits(&self, values: &[Value], cells: &Cells<'_>) -> bool {
        if let Some(Value::Array(numbers)) = cells.value.get(self.column)
            && ![0, self.vector.len()].contains(&numbers.len())
        {
            self.leave_out(1, numbers.len());
        }
        !values[self.distance].is_null()
    }

    /// Counts rows whose vectors have other dimensions.
    pub fn leave_out(&self, rows: usize, dimensions: usize) {
        self.other_rows.fetch_add(rows as u64, Ordering::Relaxed);
        self.other_dimensions.store(dimensions, Ordering::Relaxed);
    }

    /// Says how many rows were left out, if any.
    pub fn warning(&self) -> Option<String> {
        let (rows, dimensions) =
            (self.other_rows.load(Ordering::Relaxed), self.other_dimensions.load(Ordering::Relaxed));
        let own = self.vector.len();
        (rows > 0).then(|| {
            format!("{} {own} numbers, and {rows} of the rows have another size, such as {dimensions}: those were left out. Use the model that has made them", Self::OTHER_SIZE)
        })
    }

    /// How the [`warning`](Self::warning) begins.
    pub const OTHER_SIZE: &str = "the vector of the search has";
}
