//! SQLAlchemy's queries for the columns and options of tables.

use datafusion::sql::sqlparser::ast::{Ident, SelectItem, SetExpr, Statement};

use super::names::column_name;
use super::syntax::{cast, null};
use crate::error::Result;

/// For each query, the columns about what no topic has, which DataFusion cannot plan. The first one identifies the query.
const ABSENT: [&[&str]; 2] =
    [&["identity_options", "default", "collation"], &["access_method_name", "reloptions"]];

/// Replaces these columns by null, which is PostgreSQL's answer for a plain table.
pub(super) fn clear_absent_columns(statement: &mut Statement) -> Result<()> {
    let Statement::Query(query) = statement else { return Ok(()) };
    let SetExpr::Select(select) = &mut *query.body else { return Ok(()) };
    let has = |column: &str| select.projection.iter().filter_map(name).any(|name| name.value == column);
    let Some(absent) = ABSENT.into_iter().find(|columns| has(columns[0])) else { return Ok(()) };
    for item in &mut select.projection {
        if let Some(alias) = name(item).filter(|name| absent.contains(&name.value.as_str())).cloned() {
            *item = SelectItem::ExprWithAlias { expr: cast(null(), "text")?, alias };
        }
    }
    Ok(())
}

fn name(item: &SelectItem) -> Option<&Ident> {
    match item {
        SelectItem::UnnamedExpr(expr) => column_name(expr),
        SelectItem::ExprWithAlias { alias, .. } => Some(alias),
        _ => None,
    }
}
