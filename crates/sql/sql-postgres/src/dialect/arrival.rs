//! Orders the records that share an event time or a value of `proctime()` by their offsets.

use std::sync::Arc;

use datafusion::logical_expr::{Expr, LogicalPlan, WindowFrameUnits, ident};

use super::{Binder, plans};
use crate::error::Result;

/// A source's watermark column, or one `AS proctime()`.
pub(super) struct TimeColumn {
    pub(super) time: Expr,
    pub(super) offset: Expr,
    pub(super) is_proctime: bool,
}

impl Binder<'_> {
    /// Whether `time` comes from a column `AS proctime()`.
    pub(super) fn is_proctime(&self, time: &Expr, rows: &LogicalPlan) -> bool {
        if let Some(own) = self.arrivals.iter().find(|own| own.time == *time) {
            return own.is_proctime;
        }

        match (time.try_as_col().and_then(|column| rows.schema().maybe_index_of_column(column)), rows) {
            (None, _) => false,
            (Some(index), LogicalPlan::Projection(list)) => {
                self.is_proctime(&list.expr[index].clone().unalias(), &list.input)
            }
            _ => rows.inputs().into_iter().any(|input| self.is_proctime(time, input)),
        }
    }

    /// The offset of the record, if `time` comes from a [`TimeColumn`]. The subqueries in between get a column for it.
    pub(super) fn offset_for(&mut self, time: &Expr, rows: &mut LogicalPlan) -> Result<Option<Expr>> {
        let index = time.try_as_col().and_then(|column| rows.schema().maybe_index_of_column(column));
        let Some(index) = index.filter(|_| !self.arrivals.is_empty()) else { return Ok(None) };
        if let Some(TimeColumn { offset, .. }) = self.arrivals.iter().find(|own| own.time == *time)
            && offset.try_as_col().is_some_and(|column| rows.schema().has_column(column))
        {
            return Ok(Some(offset.clone()));
        }

        let inputs = match rows {
            LogicalPlan::Projection(list) => {
                let time = list.expr[index].clone().unalias();
                let Some(offset) = self.offset_for(&time, Arc::make_mut(&mut list.input))? else {
                    return Ok(None);
                };

                let name = self.fresh("offset");
                *rows =
                    plans::project((*list.input).clone(), [&list.expr[..], &[offset.alias(&name)]].concat())?;
                return Ok(Some(ident(name)));
            }
            LogicalPlan::Filter(filter) => vec![&mut filter.input],
            LogicalPlan::Window(window) => vec![&mut window.input],
            LogicalPlan::Sort(sort) => vec![&mut sort.input],
            LogicalPlan::Limit(limit) => vec![&mut limit.input],
            LogicalPlan::Unnest(unnest) => vec![&mut unnest.input],
            LogicalPlan::Join(join) => vec![&mut join.left, &mut join.right],
            // The rows of a union or an aggregate are not those of one log.
            _ => Vec::new(),
        };
        for input in inputs {
            if let Some(offset) = self.offset_for(time, Arc::make_mut(input))? {
                *rows = std::mem::take(rows).recompute_schema()?;
                return Ok(Some(offset));
            }
        }
        Ok(None)
    }

    /// Lets a window function that counts rows see the records with equal times in the order of the log.
    pub(super) fn order_by_arrival(&mut self, call: &mut Expr, rows: &mut LogicalPlan) -> Result<()> {
        if let Expr::WindowFunction(call) = call
            && (["row_number", "lag", "lead"].contains(&call.fun.name())
                && call.params.window_frame.can_accept_multi_orderby()
                || call.params.window_frame.units == WindowFrameUnits::Rows
                    && !call.fun.name().ends_with("rank"))
            && let Some(last) = call.params.order_by.last()
            && let Some(offset) = self.offset_for(&last.expr, rows)?
        {
            call.params.order_by.push(last.with_expr(offset));
        }
        Ok(())
    }
}
