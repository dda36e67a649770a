//! Recognises a query that selects columns of a view by a parameter for each column of its key.

use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::sqlparser::ast::{
    self, BinaryOperator, Expr, SelectItem, SetExpr, Statement, TableFactor,
};
use serde_json::{Value, json};

use super::selection::Selection;
use crate::dialect;
use crate::statement::Question;

/// A session keeps the text with the plan.
const TEXT_BYTES_MAX: usize = 8 << 10;

/// What a [`Lookup`](super::lookup::Lookup) needs, if the query with this unoptimised plan is one.
pub(crate) fn lookup_plan(question: &Question, plan: &LogicalPlan) -> Option<Value> {
    if question.parameter_count == 0 || question.text.len() > TEXT_BYTES_MAX {
        return None;
    }
    let unlimited = without_limit(plan);
    let plan = unlimited.as_ref().unwrap_or(plan);
    let Selection { table, outputs, conditions } =
        Selection::of(plan).filter(|selection| selection.table.may_use_stores())?;

    // The plan has the values of the parameters in their places, so only the text tells which they are.
    let (name, terms) = equalities(&dialect::parse(&question.text).ok()?)?;
    let view = &table.view;
    let key = view.shape.key.as_ref().filter(|key| key.len() == terms.len() && name == view.name)?;
    let is_tested = |column: &String| {
        conditions.iter().flat_map(|condition| condition.column_refs()).any(|tested| tested.name == *column)
    };
    let parameter = |column: &String| {
        terms.iter().find(|(name, _)| name == column && is_tested(column)).map(|(_, index)| *index)
    };
    let parameters: Vec<usize> = key.iter().map(parameter).collect::<Option<_>>()?;

    let columns: Vec<&String> =
        outputs.iter().map(|output| Some(&output.try_as_col()?.name)).collect::<Option<_>>()?;
    Some(json!([view.name, view.build.as_ref()?, view.tasks, view.shape.to_json(), parameters, columns]))
}

/// A key has one row at most, so `LIMIT 1` changes nothing.
fn without_limit(plan: &LogicalPlan) -> Option<LogicalPlan> {
    match plan {
        LogicalPlan::Limit(limit) => Some((*limit.input).clone()),
        LogicalPlan::Projection(projection) => {
            let mut projection = projection.clone();
            projection.input = without_limit(&projection.input)?.into();
            Some(LogicalPlan::Projection(projection))
        }
        _ => None,
    }
}

fn folded(name: &ast::Ident) -> String {
    if name.quote_style.is_some() { name.value.clone() } else { name.value.to_ascii_lowercase() }
}

fn column_name(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Identifier(name) => Some(folded(name)),
        Expr::CompoundIdentifier(parts) => parts.last().map(folded),
        _ => None,
    }
}

/// The table of `SELECT columns FROM table WHERE column = $1 AND … [LIMIT n]`, and each tested column with the index of its parameter.
fn equalities(statement: &Statement) -> Option<(String, Vec<(String, usize)>)> {
    let Statement::Query(query) = statement else { return None };
    let SetExpr::Select(select) = &*query.body else { return None };
    let from @ TableFactor::Table { name, alias, args: None, .. } = &select.from.first()?.relation else {
        return None;
    };
    let condition = select.selection.as_ref()?;

    let is_plain = |item: &SelectItem| match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => column_name(expr).is_some(),
        other => other.to_string().ends_with('*'),
    };
    let items: Vec<String> = select
        .projection
        .iter()
        .map(|item| is_plain(item).then(|| item.to_string()))
        .collect::<Option<_>>()?;
    // Any other clause makes the texts differ.
    let text = statement.to_string();
    let rest = text.strip_prefix(&format!("SELECT {} FROM {from} WHERE {condition}", items.join(", ")))?;
    let keeps_row = rest.is_empty() || rest.strip_prefix(" LIMIT ")?.parse::<u32>().ok()? > 0;
    if !keeps_row || alias.as_ref().is_some_and(|alias| !alias.columns.is_empty()) {
        return None;
    }

    let mut terms = Vec::new();
    add_terms(condition, &mut terms)?;
    let parts: Vec<String> = name.0.iter().map(|part| part.as_ident().map(folded)).collect::<Option<_>>()?;
    let name = parts.join(".");
    Some((name.strip_prefix("public.").unwrap_or(&name).to_owned(), terms))
}

fn add_terms(condition: &Expr, terms: &mut Vec<(String, usize)>) -> Option<()> {
    let parameter = |expr: &Expr| expr.to_string().strip_prefix('$')?.parse::<usize>().ok()?.checked_sub(1);
    match condition {
        Expr::Nested(inner) => add_terms(inner, terms),
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            add_terms(left, terms).and_then(|()| add_terms(right, terms))
        }
        Expr::BinaryOp { left, op: BinaryOperator::Eq, right } => {
            terms.push(
                column_name(left)
                    .zip(parameter(right))
                    .or_else(|| column_name(right).zip(parameter(left)))?,
            );
            Some(())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_equalities_are_lookups() {
        let read = |text: &str| equalities(&dialect::parse(text).unwrap());
        assert_eq!(
            read("select t.*, a as x from public.V t where ($2 = t.A) and \"B\" = $1 limit 1"),
            Some(("v".to_owned(), vec![("a".to_owned(), 1), ("B".to_owned(), 0)]))
        );

        for text in [
            "select a + 1 from v where a = $1",
            "select * from v where a = $1 or b = $2",
            "select * from v where a = $1 and b > 0",
            "select * from v where a = $1 limit 0",
            "select * from v where a = $1 limit $2",
            "select * from v where a = $1 limit 1 offset 1",
            "select * from v t(b, a) where a = $1",
            "select * from v, w where a = $1",
            "select * from history('v') where a = $1",
            "with v as (select 1 a) select * from v where a = $1",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
