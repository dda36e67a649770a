//! `ASOF JOIN` and `FOR SYSTEM_TIME AS OF`. The rows of both sides are put in one order of time for each key, and a window function
//! carries the last right row to the left rows behind it.

use std::sync::Arc;

use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, JoinType, LogicalPlan, Operator, Union, WindowUDF, ident, lit,
};
use datafusion::sql::sqlparser::ast::{self, JoinConstraint, TableAlias};

use super::from::Relation;
use super::query::SortKey;
use super::relations::value_of;
use super::scope::Level;
use super::{Binder, Records, TableName, plans};
use crate::error::{QueryError, Result, code};
use crate::functions::{Typed, arrays};
use crate::sequences::{Sequence, SequenceKind};
use crate::topics::View;

/// What the history of a table adds to the join.
pub(super) struct Versions {
    condition: Expr,
    /// The later record wins among those with one time.
    offset: Typed,
    exists: Expr,
    key: Vec<Expr>,
}

/// A value of each side, and how they are compared.
type Comparison = ([Typed; 2], Operator);

fn usage() -> QueryError {
    QueryError::new(
        code::UNSUPPORTED,
        "an as-of join must be INNER or LEFT, with equalities and exactly one inequality, as in ON a.k = b.k AND a.t >= b.t; move other conditions to WHERE",
    )
}

fn comparison(term: &Expr, sides: [&LogicalPlan; 2]) -> Option<Comparison> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = term else { return None };
    let of_side = |expr: &Expr, side: usize| {
        let schema = sides[side].schema();
        let is_own =
            expr.any_column_refs() && expr.column_refs().iter().all(|column| schema.has_column(column));
        Some(Typed::new(expr.clone(), expr.get_type(schema).ok().filter(|_| is_own)?))
    };
    let in_order = |left, op: Option<Operator>, right| Some(([of_side(left, 0)?, of_side(right, 1)?], op?));
    in_order(left, Some(*op), right).or_else(|| in_order(right, op.swap(), left))
}

fn columns_of(plan: &LogicalPlan) -> Vec<(String, Typed)> {
    let fields = plan.schema().fields().iter();
    fields
        .map(|field| (field.name().clone(), Typed::new(ident(field.name()), field.data_type().clone())))
        .collect()
}

impl Binder<'_> {
    /// The right side of `JOIN name FOR SYSTEM_TIME AS OF time`.
    pub(super) fn versions(
        &mut self,
        left: &Relation,
        name: &str,
        time: &ast::Expr,
        alias: Option<&TableAlias>,
    ) -> Result<(Relation, Versions)> {
        let spec = self.source(name, "FOR SYSTEM_TIME AS OF")?;
        let rows = self.source_rows(TableName::Source(name.to_owned(), Records::Of(View::History)), &spec)?;

        if spec.watermark.is_none() && !spec.has_changes {
            self.context.notices.add(format!("{name} has no WATERMARK, so its topic may be compacted; a query or a rebuild would then miss earlier row versions"));
        }

        let is_call = super::time_windows::unwrapped(time, "proctime").is_some();
        let time =
            self.within(Level::of_clause(left.scope.clone(), "FOR SYSTEM_TIME"), |binder| binder.expr(time))?;
        let since = if is_call || self.is_proctime(&time.expr, &left.plan) {
            self.context.notices.add(format!(
                "AS OF proctime() uses the version that {name} had when each record was written, so \
                 older records find no match; use a plain JOIN for the current version"
            ));
            value_of(&rows.columns, "_time")?
        } else {
            self.version_time(&spec, &rows.columns)?
        };

        let versions = Versions {
            condition: self.context.compare(time, Operator::GtEq, since)?.expr,
            offset: value_of(&rows.columns, "_offset")?,
            exists: value_of(&rows.columns, "_value")?.expr.is_not_null(),
            key: spec
                .key
                .iter()
                .map(|name| Ok(value_of(&rows.columns, name)?.expr))
                .collect::<Result<_>>()?,
        };
        Ok((Relation::of(self.without_record_columns(rows), name, alias)?, versions))
    }

    pub(super) fn as_of_join(
        &mut self,
        left: Relation,
        mut right: Relation,
        kind: JoinType,
        constraint: &JoinConstraint,
        versions: Option<Versions>,
    ) -> Result<Relation> {
        let presence = self.mark_presence(&mut right)?;
        let (scope, mut terms) = self.constraint(&left.scope, &right.scope, kind, constraint)?;
        terms.extend(versions.iter().map(|versions| versions.condition.clone()));

        let comparisons =
            terms.iter().flat_map(split_conjunction).map(|term| comparison(term, [&left.plan, &right.plan]));
        let comparisons = comparisons.collect::<Option<Vec<_>>>().ok_or_else(usage)?;
        let (keys, times): (Vec<_>, Vec<_>) =
            comparisons.into_iter().partition(|(_, op)| *op == Operator::Eq);
        let (
            [time @ (_, Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq)],
            JoinType::Inner | JoinType::Left,
        ) = (&times[..], kind)
        else {
            return Err(usage());
        };

        let is_compared = |column: &Expr| {
            keys.iter().any(|([_, own], _)| plans::contains(&own.expr, &|part| part == column))
        };
        if versions.as_ref().is_some_and(|Versions { key, .. }| {
            key.is_empty() || key.len() != keys.len() || !key.iter().all(is_compared)
        }) {
            return Err(QueryError::new(
                code::INVALID,
                "FOR SYSTEM_TIME AS OF requires a source with a PRIMARY KEY, and equalities on exactly that key; use ASOF JOIN for other columns",
            ));
        }

        let plan = self.carried([left.plan, right.plan], &keys, time, versions)?;
        let is_matched = (kind == JoinType::Inner).then(|| presence.is_not_null());
        Ok(Relation { plan: plans::filter(plan, Vec::from_iter(is_matched))?, scope, order: Vec::new() })
    }

    /// Each left row with the columns of its right row, or with nulls.
    fn carried(
        &mut self,
        [left, right]: [LogicalPlan; 2],
        keys: &[Comparison],
        (times, op): &Comparison,
        versions: Option<Versions>,
    ) -> Result<LogicalPlan> {
        let mut exprs = [Vec::new(), Vec::new()];
        let mut add = |name: &str, values: [Typed; 2]| {
            let name = self.fresh(name.split('#').next().unwrap_or_default());
            exprs
                .iter_mut()
                .zip(&values)
                .for_each(|(exprs, value)| exprs.push(value.expr.clone().alias(&name)));
            values[0].with_expr(ident(name))
        };

        let partition = Vec::from_iter(keys.iter().map(|(values, _)| add("key", values.clone())));
        let time = add("time", times.clone());
        let is_left = add("left", [true, false].map(Typed::constant));
        let sorted = |value: &Typed, is_ascending| SortKey {
            value: value.clone(),
            is_ascending,
            has_nulls_first: true,
        };
        let mut order = vec![
            sorted(&time, matches!(op, Operator::Gt | Operator::GtEq)),
            sorted(&is_left, matches!(op, Operator::GtEq | Operator::LtEq)),
        ];
        order.extend(
            versions.iter().map(|versions| {
                sorted(&add("offset", [Typed::constant(0_i64), versions.offset.clone()]), true)
            }),
        );

        let mut shown = Vec::new();
        for (name, value) in columns_of(&left) {
            // The shared column is never null, so it keeps its watermark.
            let own = if value.expr == times[0].expr {
                time.clone()
            } else {
                add(&name, [value.clone(), Typed::null(&value.data_type)?])
            };
            shown.push(own.expr.alias(name));
        }

        // A record around each value tells a null of the right side from a left row.
        let mut records = Vec::new();
        for (name, value) in columns_of(&right) {
            let mut record = arrays::record(vec![("value".to_owned(), value)]);
            if let Some(versions) = &versions {
                record.expr = plans::when(versions.exists.clone(), record.expr, None);
            }
            records.push((add(&name, [Typed::null(&record.data_type)?, record]), name));
        }

        // A deletion has no event time, so it ends only the versions that precede it in the log.
        let mut offsets = Vec::new();
        if let Some(Versions { exists, offset, .. }) = &versions {
            for condition in [exists.clone(), exists.clone().is_not_true()] {
                let own = offset.with_expr(plans::when(condition, offset.expr.clone(), None));
                offsets.push(add("offset", [Typed::null(&own.data_type)?, own]));
            }
        }

        let is_known = keys
            .iter()
            .map(|(values, _)| values)
            .chain([times])
            .map(|[_, value]| value.expr.clone().is_not_null());
        let sides = [left, plans::filter(right, is_known.collect())?].into_iter().zip(exprs);
        let both = Union::try_new(
            sides.map(|(plan, exprs)| plans::project(plan, exprs).map(Arc::new)).collect::<Result<_>>()?,
        )?;

        let call = |record: &Typed| {
            (
                WindowUDF::new_from_impl(Sequence::new(SequenceKind::LastKnown, record.data_type.clone())),
                vec![record.expr.clone()],
            )
        };
        let (plan, found) = self.over_partitions(
            LogicalPlan::Union(both),
            records.iter().map(|(record, _)| record).chain(&offsets).map(call).collect(),
            &partition,
            &order,
        )?;
        let is_current = match &found[records.len()..] {
            [written, deleted] => Some(deleted.clone().gt(written.clone()).is_not_true()),
            _ => None,
        };
        for ((record, name), found) in records.iter().zip(found) {
            for (_, value) in arrays::fields(&record.with_expr(found)) {
                let value = is_current
                    .iter()
                    .fold(value.expr, |value, is_current| plans::when(is_current.clone(), value, None));
                shown.push(value.alias(name));
            }
        }
        plans::project(plans::filter(plan, vec![is_left.expr.eq(lit(true))])?, shown)
    }
}
