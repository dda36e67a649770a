//! `FULL JOIN … USING` and `RIGHT JOIN … USING`. DataFusion takes the shared column from the left side, also where that has no row.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator as Op, Expr, Ident, JoinConstraint, JoinOperator, Query, Select, SelectItem, TableFactor,
    VisitorMut,
};

use super::syntax::{binary, call, folded};
use crate::error::{QueryError, Result, code};
use crate::walk::walk;

/// Each shared column with those of the tables that have it.
#[derive(Default)]
struct SharedColumns {
    columns: BTreeMap<String, Vec<Expr>>,
    depth: usize,
}

/// The condition of a join that may have `USING`.
pub(super) fn constraint(operator: &mut JoinOperator) -> Option<&mut JoinConstraint> {
    use JoinOperator::{FullOuter, Inner, Join, Left, LeftOuter, Right, RightOuter};
    let (Join(on) | Inner(on) | Left(on) | LeftOuter(on) | Right(on) | RightOuter(on) | FullOuter(on)) =
        operator
    else {
        return None;
    };
    Some(on)
}

/// Writes such joins with `ON`, and their shared columns with `coalesce`.
pub(super) fn merge_columns(select: &mut Select) -> Result<()> {
    let unsupported = || {
        QueryError::new(
            code::UNSUPPORTED,
            "this FULL or RIGHT JOIN needs ON; or give its tables aliases, and name the columns in place of *",
        )
    };
    let mut shared = SharedColumns::default();
    for from in &mut select.from {
        let is_faulty = |operator: &JoinOperator| {
            use JoinOperator::{FullOuter, Right, RightOuter};
            matches!(operator, FullOuter(on) | Right(on) | RightOuter(on) if matches!(on, JoinConstraint::Using(_) | JoinConstraint::Natural))
        };
        if !from.joins.iter().any(|join| is_faulty(&join.join_operator)) {
            continue;
        }
        for (index, join) in from.joins.iter_mut().enumerate() {
            let Some(on @ (JoinConstraint::Using(_) | JoinConstraint::Natural)) =
                constraint(&mut join.join_operator)
            else {
                continue;
            };
            let JoinConstraint::Using(names) = on else { return Err(unsupported()) };
            let mut terms = Vec::new();
            for name in names.iter().filter_map(|name| name.0.last()?.as_ident()) {
                let of = |table| {
                    Ok::<_, QueryError>(Expr::CompoundIdentifier(vec![
                        alias(table).ok_or_else(unsupported)?,
                        name.clone(),
                    ]))
                };
                let columns = shared.columns.entry(folded(name)).or_default();
                if columns.is_empty() {
                    columns.push(of(Some(&from.relation).filter(|_| index == 0).ok_or_else(unsupported)?)?);
                }
                terms.push(binary(call("coalesce", columns.clone()), Op::Eq, of(&join.relation)?));
                columns.push(of(&join.relation)?);
            }
            *on = JoinConstraint::On(
                terms.into_iter().reduce(|a, b| binary(a, Op::And, b)).ok_or_else(unsupported)?,
            );
        }
    }
    if shared.columns.is_empty() {
        return Ok(());
    }
    for item in &mut select.projection {
        match item {
            SelectItem::Wildcard(_) => return Err(unsupported()),
            SelectItem::UnnamedExpr(Expr::Identifier(name)) if shared.columns.contains_key(&folded(name)) => {
                *item =
                    SelectItem::ExprWithAlias { expr: Expr::Identifier(name.clone()), alias: name.clone() };
            }
            _ => {}
        }
    }
    let _ = walk(select, &mut shared);
    Ok(())
}

fn alias(table: &TableFactor) -> Option<Ident> {
    match table {
        TableFactor::Table { alias: Some(alias), .. } | TableFactor::Derived { alias: Some(alias), .. } => {
            Some(alias.name.clone())
        }
        TableFactor::Table { name, args: None, .. } => name.0.last()?.as_ident().cloned(),
        _ => None,
    }
}

impl VisitorMut for SharedColumns {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Identifier(name) = expr
            && let Some(columns) = self.columns.get(&folded(name)).filter(|_| self.depth == 0)
        {
            *expr = call("coalesce", columns.clone());
        }
        ControlFlow::Continue(())
    }
}
