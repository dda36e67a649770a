//! Plans the conditions of a view that have `now()`, which the binder leaves as a placeholder.

use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::{Column, DFSchema, ExprSchema, ScalarValue};
use datafusion::logical_expr::expr::Placeholder;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator, binary_expr, ident, lit};

use super::circuit::{Growth, Work};
use super::compile::{Compiler, Rows, formula, shown};
use super::operators::clock::Clock;
use super::operators::{Arrangement, Route};
use super::refusal;
use crate::dialect::{plans, rules};
use crate::error::{QueryError, Result};
use crate::functions::{Context, Typed};
use crate::times::LOCAL;

/// The value of a function that reads the clock; `None` for other functions.
pub(crate) fn call(context: &Context, name: &str, arguments: &[Typed]) -> Option<Result<Typed>> {
    let to = match (name, arguments) {
        (
            "now" | "current_timestamp" | "clock_timestamp" | "statement_timestamp" | "transaction_timestamp",
            _,
        ) => context.zone().data_type(),
        ("localtimestamp", _) => LOCAL,
        ("current_date", _) => DataType::Date32,
        ("localtime" | "current_time", _) | ("age", [_]) => return Some(Err(misplaced())),
        _ => return None,
    };
    let field = Field::new("now", context.zone().data_type(), false);
    let now = Expr::Placeholder(Placeholder::new_with_field("now()".to_owned(), Some(field.into())));
    let now = context.cast(Typed::new(now, context.zone().data_type()), &to);
    Some(match arguments {
        [] => now,
        _ => now.and_then(|now| context.apply("with_precision", [&[now], arguments].concat())),
    })
}

pub(super) fn is_in(expr: &Expr) -> bool {
    plans::contains(expr, &|part| matches!(part, Expr::Placeholder(_)))
}

pub(super) fn misplaced() -> QueryError {
    refusal(
        "now() in this part of the query",
        "all its rows would change continuously. Use now() only in conditions such as WHERE t > now() - \
         interval '1 hour', with now() alone on one side",
    )
}

/// Whether an expression has only `now()` and constants, and does not fall as time goes on.
fn grows(expr: &Expr) -> bool {
    let is_ordered =
        |to: &DataType| to.is_numeric() || matches!(to, DataType::Date32 | DataType::Timestamp(..));
    let is_positive = |factor: &Expr| {
        let factor = factor.as_literal().and_then(|factor| factor.cast_to(&DataType::Float64).ok());
        matches!(factor, Some(ScalarValue::Float64(Some(factor))) if factor > 0.0)
    };
    let (name, arguments): (String, Vec<&Expr>) = match expr {
        Expr::Placeholder(_) => return true,
        Expr::Cast(cast) => return is_ordered(cast.field.data_type()) && grows(&cast.expr),
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => (op.to_string(), vec![left, right]),
        Expr::ScalarFunction(call) if call.func.return_type(&[]).is_ok_and(|to| is_ordered(&to)) => {
            (call.name().to_owned(), call.args.iter().collect())
        }
        _ => return false,
    };
    let mut variables = arguments.iter().enumerate().filter(|(_, argument)| argument.as_literal().is_none());
    let (Some((place, variable)), None) = (variables.next(), variables.next()) else { return false };
    let is_growing = match (&*name, place) {
        ("+", _) | ("-" | "cast" | "with_precision" | "floor" | "ceil" | "round" | "trunc", 0) => true,
        ("date_trunc" | "date_bin" | "timezone", 1) => true,
        ("*", _) | ("/", 0) => is_positive(arguments[1 - place]),
        ("extract" | "date_part", 1) => {
            let unit = arguments[0].as_literal().and_then(|unit| unit.try_as_str()?);
            unit.is_some_and(|unit| ["epoch", "year"].contains(&&*unit.to_lowercase()))
        }
        _ => false,
    };
    is_growing && grows(variable)
}

/// Whether it compares a value with the clock, so that its result changes at most twice.
fn is_comparison(expr: &Expr) -> bool {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = expr else { return false };
    matches!(op, Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq | Operator::Eq)
        && (grows(left) && !is_in(right) || grows(right) && !is_in(left))
}

impl Compiler<'_> {
    /// Adds a column for each comparison with `now()`, and makes the expressions use those.
    pub(super) fn with_clock_columns(
        &mut self,
        mut rows: Rows,
        exprs: &mut [Expr],
        schema: &DFSchema,
    ) -> Result<(Rows, DFSchema)> {
        let mut comparisons = indexmap::IndexSet::new();
        let mut column = |left: &Expr, op, right: &Expr| {
            ident(format!("now {}", comparisons.insert_full((left.clone(), op, right.clone())).0))
        };
        for expr in exprs.iter_mut().filter(|expr| is_in(expr)) {
            *expr = plans::replace(expr.clone(), &mut |part| {
                Ok(match part {
                    Expr::BinaryExpr(BinaryExpr { left, op, right }) if is_comparison(part) => {
                        Some(match op {
                            Operator::Eq => {
                                column(left, Operator::GtEq, right).and(column(left, Operator::LtEq, right))
                            }
                            _ => column(left, *op, right),
                        })
                    }
                    _ => None,
                })
            })?;
        }

        let mut schema = schema.clone();
        for (index, (left, op, right)) in comparisons.into_iter().enumerate() {
            let value = if is_in(&left) { &right } else { &left };
            let is_time = |column: &&Column| {
                schema.field_from_column(column).is_ok_and(|field| field.data_type().is_temporal())
            };
            if rules::can_fail(value) && !value.column_refs().iter().all(is_time) {
                return Err(refusal(
                    "an expression that can fail together with now() in FILTER, CASE or OR",
                    "it would be computed for all rows; use try_cast, or a generated column of a source",
                ));
            }

            let is_null = value.clone().is_null();
            let [holds, fails] = [op, op.negate().ok_or_else(misplaced)?]
                .map(|op| binary_expr(left.clone(), op, right.clone()));

            let mut parts = Vec::new();
            for (term, result) in [(holds, Some(true)), (fails, Some(false)), (is_null, None)] {
                let part = self.filter(rows.clone(), &[&term], &schema)?;
                let result = formula(&lit(ScalarValue::Boolean(result)), &schema)?;
                parts.push(self.map(&part, [part.columns(), vec![result]].concat())?);
            }

            let all = Rows { is_append_only: false, growth: rows.growth, ..parts[0].clone() };
            rows = self.add(Work::Union, parts.iter().map(|part| part.node).collect(), all)?;
            schema = schema.join(
                &Schema::new(vec![Field::new(format!("now {index}"), DataType::Boolean, true)]).try_into()?,
            )?;
        }
        Ok((rows, schema))
    }

    /// A condition that has its comparisons with `now()` within `OR`, `CASE` or the like.
    fn partly_timed(&mut self, rows: Rows, term: &Expr, schema: &DFSchema) -> Result<Rows> {
        let columns = rows.columns();
        let mut terms = [term.clone()];
        let (rows, schema) = self.with_clock_columns(rows, &mut terms, schema)?;
        if is_in(&terms[0]) {
            return Err(misplaced());
        }

        let rows = self.filter(rows, &[&terms[0]], &schema)?;
        self.map(&rows, columns)
    }

    pub(super) fn timed(&mut self, rows: Rows, term: &Expr, schema: &DFSchema) -> Result<Rows> {
        let Some(Expr::BinaryExpr(BinaryExpr { left, op, right })) = is_comparison(term).then_some(term)
        else {
            return self.partly_timed(rows, term, schema);
        };
        let (value, operator, bound) =
            if is_in(left) { (right, op.swap(), left) } else { (left, Some(*op), right) };
        // Whether rows end or begin with the bound, and whether they do so as soon as it equals their value.
        let limits: &[(bool, bool)] = match operator {
            Some(Operator::Gt) => &[(true, true)],
            Some(Operator::GtEq) => &[(true, false)],
            Some(Operator::Lt) => &[(false, false)],
            Some(Operator::LtEq) => &[(false, true)],
            Some(Operator::Eq) => &[(true, false), (false, true)],
            _ => return Err(misplaced()),
        };
        let now = ScalarValue::try_from(self.context.zone().data_type())?;
        let of_now = DFSchema::from_unqualified_fields(
            [Field::new("now", now.data_type(), true)].into_iter().collect(),
            Default::default(),
        )?;
        let bound = plans::replace((**bound).clone(), &mut |part| {
            Ok(matches!(part, Expr::Placeholder(_)).then(|| ident("now")))
        })?;
        let (bound, order) = (formula(&bound, &of_now)?, vec![formula(value, schema)?]);
        let mut rows = self.filter(rows, &[&value.clone().is_not_null()], schema)?;
        let input = Arrangement {
            order,
            directions: vec![SortOptions::default()],
            row: rows.columns(),
            route: Route::Local,
            key: Vec::new(),
        };
        for &(ends_rows, is_inclusive) in limits {
            let clock = Clock {
                input: input.clone(),
                bound: bound.clone(),
                now: now.clone(),
                ends_rows,
                is_inclusive,
            };
            clock.bound_at(self.context.now)?;
            let (growth, is_append_only) =
                (rows.growth.min(Growth::Period), rows.is_append_only && !ends_rows);
            let content = if ends_rows {
                "the rows until their time is over"
            } else {
                "the rows until their time has come"
            };
            self.note_state(format!("condition with now(){}", shown([&**value])), content, growth);
            let passed =
                Rows { is_append_only, growth: if ends_rows { growth } else { rows.growth }, ..rows.clone() };
            rows =
                self.run(clock, &[(&rows, &input)], &format!("clock {ends_rows} {is_inclusive}"), passed)?;
        }
        Ok(rows)
    }
}
