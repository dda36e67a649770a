//! Functions in `FROM`. DataFusion has none that take the columns of a row, and names their results otherwise.

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, JoinConstraint, JoinOperator, TableAlias, TableFactor, TableFunctionArgs, TableWithJoins,
    Value,
};

use super::syntax::{self, expressions, folded, last_name};
use super::{json, series};
use crate::error::{QueryError, Result, code};

/// A column of a function that has become a column of the table before it.
#[derive(Debug)]
pub(super) struct MovedColumn {
    /// How the question may write it: the function's alias, and a name.
    pub(super) written: [String; 2],
    pub(super) name: Ident,
}

/// A call such as `jsonb_array_elements(o.items) WITH ORDINALITY AS item(value, number)`.
struct ItemsCall<'a> {
    /// The text of the items as a list.
    list: String,
    alias: Option<&'a TableAlias>,
    has_ordinality: bool,
}

/// Gives the one column of a function the name that PostgreSQL gives it. Unless the function is DataFusion's series of numbers, it
/// becomes a subquery.
pub(super) fn translate_table(table: &mut TableFactor) -> Result<()> {
    if let TableFactor::Table { sample: Some(_), .. } | TableFactor::Derived { sample: Some(_), .. } = table {
        return Err(QueryError::new(
            code::UNSUPPORTED,
            "TABLESAMPLE is not supported; WHERE random() < 0.01 takes a sample",
        ));
    }
    let TableFactor::Table { name, args: Some(arguments), alias, with_ordinality: false, .. } = &*table
    else {
        return Ok(());
    };
    let (function, arguments) = (last_name(name), expressions(&arguments.args));
    let is_series = function == "generate_series";
    if !is_series && json::list_function(&function).is_none() {
        return Ok(());
    }
    let table_alias = alias.as_ref().map_or_else(|| Ident::new(&function), |alias| alias.name.clone());
    let unnamed = if is_series { table_alias.clone() } else { Ident::new("value") };
    let column = alias.iter().flat_map(|alias| &alias.columns).next().map_or(&unnamed, |column| &column.name);
    let call =
        format!("{function}({})", arguments.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "));
    let is_whole = |expr: &&Expr| matches!(syntax::value(expr), Some(Value::Number(digits, _)) if digits.parse::<i64>().is_ok());
    *table = syntax::table(&match is_series && arguments.iter().all(is_whole) {
        true => format!("{call} AS {table_alias}({column})"),
        false => format!("(SELECT {call} AS {column}) AS {table_alias}"),
    })?;
    Ok(())
}

/// Turns `orders o, jsonb_array_elements(o.items) item` into a subquery of `orders` with one more column.
pub(super) fn move_items(from: &mut Vec<TableWithJoins>) -> Result<Vec<MovedColumn>> {
    let (mut index, mut moved) = (0, Vec::new());
    while index < from.len() {
        let joined = from[index]
            .joins
            .first()
            .and_then(|join| Some((&join.relation, keeps_rows(&join.join_operator)?)));
        let next =
            from.get(index + 1).filter(|_| from[index].joins.is_empty()).map(|next| (&next.relation, false));
        let Some((call, is_outer)) =
            joined.or(next).and_then(|(function, is_outer)| Some((ItemsCall::of(function)?, is_outer)))
        else {
            index += 1;
            continue;
        };
        let merged = call.merged(&from[index].relation, is_outer, &mut moved)?;
        if joined.is_some() {
            from[index].joins.remove(0);
        } else {
            from[index].joins = from.remove(index + 1).joins;
        }
        from[index].relation = merged;
    }
    Ok(moved)
}

/// Whether a join without a condition keeps rows that have no items; `None` for other joins.
fn keeps_rows(operator: &JoinOperator) -> Option<bool> {
    let is_true = |on: &Expr| syntax::value(on) == Some(&Value::Boolean(true));
    match operator {
        JoinOperator::CrossJoin(JoinConstraint::None) => Some(false),
        JoinOperator::Join(JoinConstraint::On(on)) | JoinOperator::Inner(JoinConstraint::On(on))
            if is_true(on) =>
        {
            Some(false)
        }
        JoinOperator::Left(JoinConstraint::On(on)) | JoinOperator::LeftOuter(JoinConstraint::On(on))
            if is_true(on) =>
        {
            Some(true)
        }
        _ => None,
    }
}

impl<'a> ItemsCall<'a> {
    fn of(function: &'a TableFactor) -> Option<Self> {
        let (list, alias, with_ordinality) = match function {
            TableFactor::Table {
                name,
                args: Some(TableFunctionArgs { args, .. }),
                alias,
                with_ordinality,
                ..
            }
            | TableFactor::Function { name, args, alias, with_ordinality, .. } => (
                format!("{}({})", json::list_function(&last_name(name))?, expressions(args).first()?),
                alias,
                with_ordinality,
            ),
            TableFactor::UNNEST { alias, array_exprs, with_ordinality, .. } if array_exprs.len() == 1 => {
                (array_exprs[0].to_string(), alias, with_ordinality)
            }
            _ => return None,
        };
        Some(Self { list, alias: alias.as_ref(), has_ordinality: *with_ordinality })
    }

    fn merged(
        &self,
        table: &TableFactor,
        is_outer: bool,
        moved: &mut Vec<MovedColumn>,
    ) -> Result<TableFactor> {
        let named = |index: usize| Some(self.alias?.columns.get(index)?.name.clone());
        let item = named(0).or_else(|| Some(self.alias?.name.clone())).unwrap_or_else(|| Ident::new("value"));
        let number = named(1).unwrap_or_else(|| Ident::new("ordinality"));
        let list = &self.list;
        if list.len() > 2000 {
            return Err(syntax::too_complex("the argument of a function in FROM"));
        }
        let items = if is_outer {
            format!("CASE WHEN cardinality({list}) > 0 THEN {list} ELSE ARRAY[NULL] END")
        } else {
            list.clone()
        };
        let numbers = self
            .has_ordinality
            .then(|| format!(", unnest({}(1, cardinality({list}), 1)) AS {number}", series::LIST));
        let table_alias = match table {
            TableFactor::Table { alias: Some(alias), .. }
            | TableFactor::Derived { alias: Some(alias), .. } => alias.name.to_string(),
            TableFactor::Table { name, args: None, .. } => {
                name.0.last().map(ToString::to_string).unwrap_or_default()
            }
            _ => "items".to_owned(),
        };
        let merged = format!(
            "(SELECT *, unnest({items}) AS {item}{} FROM {table}) AS {table_alias}",
            numbers.unwrap_or_default()
        );
        if let Some(alias) = self.alias {
            let names = [(folded(&item), &item), ("value".to_owned(), &item), (folded(&number), &number)];
            moved.extend(names.map(|(written, name)| MovedColumn {
                written: [folded(&alias.name), written],
                name: name.clone(),
            }));
        }
        syntax::table(&merged)
    }
}
