//! Gives each call of a model a projection of its own, which becomes an [`Inference`].

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::logical_expr::utils::split_conjunction_owned;
use datafusion::logical_expr::{BinaryExpr, Case, Expr, JoinType, LogicalPlan, Operator, Window, ident, lit};

use super::compile::{Compiler, Rows, formula};
use super::operators::inference::Inference;
use super::operators::{Arrangement, Route};
use super::refusal;
use crate::dialect::{plans, rules};
use crate::error::Result;
use crate::models::{ModelCall, has_call};

#[derive(Default)]
pub(super) struct CallLifter {
    /// The calls so far. The index is in the name of the column.
    calls: Vec<Expr>,
}

fn column_name(index: usize) -> String {
    format!("answer {index}")
}

/// A condition that is tested only where its guard holds.
fn within(guard: Option<&Expr>, condition: Expr) -> Expr {
    match guard {
        Some(guard) => plans::when(guard.clone(), condition, Some(lit(false))),
        None => condition,
    }
}

impl CallLifter {
    /// It runs before the optimizer, so that clauses share a call, and after it, since that merges projections.
    pub(super) fn lifted(&mut self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let columns = plan.schema().columns();
        let plan = self.with_answers(plan)?;
        match plan.schema().fields().len() == columns.len() {
            true => Ok(plan),
            false => plans::project(plan, columns.into_iter().map(Expr::Column).collect()),
        }
    }

    /// The result may have further columns.
    fn with_answers(&mut self, plan: LogicalPlan) -> Result<LogicalPlan> {
        if !plan.expressions().iter().any(has_call) {
            return Ok(plan.map_children(|input| Ok(Transformed::yes(self.lifted(input)?)))?.data);
        }

        let misplaced = || {
            refusal(
                "a model in the condition of this join",
                "call the model in a subquery on one side of the join",
            )
        };
        match plan {
            LogicalPlan::Filter(filter) => {
                let (late, early): (Vec<_>, _) =
                    split_conjunction_owned(filter.predicate).into_iter().partition(has_call);
                let input = plans::filter(self.with_answers((*filter.input).clone())?, early)?;
                late.into_iter().try_fold(input, |mut input, term| {
                    let term = self.expr(rules::in_order(term), None, &mut input)?;
                    plans::filter(input, vec![term])
                })
            }
            LogicalPlan::Join(mut join) => {
                let condition =
                    join.filter.take().filter(|_| join.join_type == JoinType::Inner).ok_or_else(misplaced)?;
                self.with_answers(plans::filter(LogicalPlan::Join(join), vec![condition])?)
            }
            node => {
                let mut input = self.with_answers(node.inputs().pop().ok_or_else(misplaced)?.clone())?;
                match node
                    .map_expressions(|expr| Ok(Transformed::yes(self.expr(expr, None, &mut input)?)))?
                    .data
                {
                    LogicalPlan::Window(window) => {
                        Ok(LogicalPlan::Window(Window::try_new(window.window_expr, input.into())?))
                    }
                    node => Ok(node.map_children(|_| Ok(Transformed::yes(input.clone())))?.data),
                }
            }
        }
    }

    /// Moves the calls to `rows`. A row for which the `guard` does not hold is not sent to the model.
    fn expr(&mut self, expr: Expr, guard: Option<&Expr>, rows: &mut LogicalPlan) -> Result<Expr> {
        if let Some((call, input)) = ModelCall::of(&expr) {
            let input = self.expr(input.clone(), guard, rows)?;
            let guarded = guard.map(|guard| plans::when(guard.clone(), input.clone(), None));
            let calls = [input.clone(), guarded.unwrap_or(input)].map(|input| call.apply(input).expr);
            return self.column_for(calls, rows);
        }

        Ok(match expr {
            _ if !has_call(&expr) => expr,
            Expr::Case(case) => self.case(case, guard.cloned(), rows)?,
            Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::And | Operator::Or), right }) => {
                let [first, second] = if has_call(&right) { [left, right] } else { [right, left] };
                let first = self.expr(*first, guard, rows)?;
                let is_open = if op == Operator::And {
                    first.clone().is_not_false()
                } else {
                    first.clone().is_not_true()
                };
                let second = self.expr(*second, Some(&within(guard, is_open)), rows)?;
                Expr::BinaryExpr(BinaryExpr::new(first.into(), op, second.into()))
            }
            Expr::AggregateFunction(mut call) if call.params.filter.is_some() => {
                let filter = self.expr(*call.params.filter.take().unwrap_or_default(), None, rows)?;
                let mut call = self.expr(Expr::AggregateFunction(call), Some(&filter), rows)?;
                if let Expr::AggregateFunction(call) = &mut call {
                    call.params.filter = Some(filter.into());
                }
                call
            }
            other => other.map_children(|part| Ok(Transformed::yes(self.expr(part, guard, rows)?)))?.data,
        })
    }

    fn case(&mut self, case: Case, mut guard: Option<Expr>, rows: &mut LogicalPlan) -> Result<Expr> {
        let operand = case.expr.map(|operand| self.expr(*operand, guard.as_ref(), rows)).transpose()?;
        let mut branches = Vec::new();
        for (test, result) in case.when_then_expr {
            let test = operand.iter().cloned().fold(self.expr(*test, guard.as_ref(), rows)?, Expr::eq);
            let result = self.expr(*result, Some(&within(guard.as_ref(), test.clone())), rows)?;
            guard = Some(within(guard.as_ref(), test.clone().is_not_true()));
            branches.push((test.into(), result.into()));
        }

        let otherwise = case.else_expr.map(|result| self.expr(*result, guard.as_ref(), rows)).transpose()?;
        Ok(Expr::Case(Case::new(None, branches, otherwise.map(Box::new))))
    }

    /// The column that the rows have for either call, or a new one for the second.
    fn column_for(&mut self, calls: [Expr; 2], rows: &mut LogicalPlan) -> Result<Expr> {
        let mut known =
            (0..self.calls.len()).filter(|index| calls.contains(&self.calls[*index])).map(column_name);
        if let Some(name) = known.find(|name| rows.schema().has_column_with_unqualified_name(name)) {
            return Ok(ident(name));
        }

        let [_, call] = calls;
        let name = column_name(self.calls.len());
        *rows = plans::extend(std::mem::take(rows), vec![call.clone().alias(&name)])?;
        self.calls.push(call);
        Ok(ident(name))
    }
}

impl Compiler<'_> {
    pub(super) fn inference(
        &mut self,
        input: &LogicalPlan,
        call: &ModelCall,
        argument: &Expr,
    ) -> Result<Rows> {
        let rows = self.plan(input)?;
        let operator = Inference {
            call: call.clone(),
            input: formula(argument, input.schema())?,
            is_append_only: rows.is_append_only,
            stores_answers: !rows.is_append_only || argument.as_literal().is_some(),
        };
        if !rows.is_append_only {
            self.note_state(
                format!("model {}", call.model.usage.model),
                "the answer for each current input",
                rows.growth,
            );
        }

        let route = if rows.is_append_only { Route::Local } else { Route::ByKeyWithoutNulls };
        let arrangement = Arrangement {
            key: vec![operator.input.clone()],
            row: rows.columns(),
            route,
            ..Arrangement::default()
        };
        let mut answered = rows.clone();
        answered.types.push(call.result.clone());
        let answered =
            self.run(operator, &[(&rows, &arrangement)], call.model.usage.function.name(), answered)?;
        self.times.insert(answered.node, self.common_times(&[rows.node]));
        Ok(answered)
    }
}
