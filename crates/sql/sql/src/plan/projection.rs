//! The `SELECT` list: expands stars and names the columns.

use std::collections::BTreeSet;

use crate::expressions::{PSEUDO_COLUMNS, Scope, ScopeColumn, Slot, WINDOW_COLUMNS, compile};
use crate::parser::ast::{Query, SelectItem};
use crate::parser::expression::{Expr, ExprKind};
use crate::parser::{Result, StatementError};
use crate::types::SqlType;

/// A column of the result.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Item {
    pub(super) name: String,
    /// Each column in it is [`qualified`].
    pub(super) expression: Expr,
}

/// The context for expanding stars and naming columns.
pub(super) struct Projection<'a> {
    pub(super) scope: &'a Scope,
    pub(super) is_join: bool,
    /// Whether a star includes the bounds of windows.
    pub(super) with_windows: bool,
    /// With `PARTITION BY`, its expressions other than columns. A star starts with them, and ends with the old key.
    pub(super) new_keys: Option<&'a [Expr]>,
}

/// Adds the source to each column, so that equal expressions compare as equal.
pub(super) fn qualified(expression: &Expr, scope: &Scope) -> Expr {
    expression.replaced(&mut |part| {
        if let ExprKind::Lambda(..) = part.kind {
            // Its parameters are not columns.
            return Some(part.clone());
        }
        let ExprKind::Column { source, name } = &part.kind else { return None };
        let column = scope.column(source.as_deref(), name, part.at()).ok()?;
        let kind = ExprKind::Column { source: column.source.clone(), name: name.clone() };
        Some(Expr::new(kind, part.at()))
    })
}

impl Projection<'_> {
    pub(super) fn items(&self, select: &[SelectItem]) -> Result<Vec<Item>> {
        let mut items = Vec::new();
        let aliases = select.iter().filter_map(|item| match item {
            SelectItem::One { alias, .. } => alias.as_deref(),
            _ => None,
        });
        let columns = self.scope.columns.iter().map(|column| column.name.as_str());
        let taken: BTreeSet<&str> = aliases.chain(columns).collect();
        let mut unnamed =
            (0..).map(|number| format!("KSQL_COL_{number}")).filter(|name| !taken.contains(name.as_str()));
        for item in select {
            match item {
                SelectItem::All { source, at } => {
                    self.star(source.as_deref(), *at, &mut unnamed, &mut items)?
                }
                SelectItem::Fields(of) => self.fields(of, &mut items)?,
                SelectItem::One { expression, alias } => {
                    let is_taken = |name: &str| {
                        taken.contains(name) || items.iter().any(|item: &Item| item.name == name)
                    };
                    let name = match (alias, &expression.kind) {
                        (Some(alias), _) => Some(alias.clone()),
                        (None, ExprKind::Field(_, field)) => {
                            let numbered = (1..).map(|number| format!("{field}_{number}"));
                            std::iter::once(field.clone()).chain(numbered).find(|name| !is_taken(name))
                        }
                        _ => self.name(expression).or_else(|| unnamed.next()),
                    };
                    let name = name.unwrap_or_default();
                    items.push(Item { name, expression: qualified(expression, self.scope) });
                }
            }
        }
        let mut names = BTreeSet::new();
        for item in &items {
            if !names.insert(item.name.as_str()) {
                let message =
                    format!("the column {} is selected twice; rename one of them with AS", item.name);
                return Err(StatementError::new(item.expression.at(), message));
            }
        }
        Ok(items)
    }

    /// The default name of the column for an expression.
    fn name(&self, expression: &Expr) -> Option<String> {
        match &expression.kind {
            ExprKind::Column { source, name } => {
                let same = self.scope.columns.iter().filter(|column| column.name == *name).count();
                match source {
                    Some(source) if self.is_join && same > 1 => Some(format!("{source}_{name}")),
                    _ => Some(name.clone()),
                }
            }
            _ => None,
        }
    }

    fn star(
        &self,
        source: Option<&str>,
        at: usize,
        unnamed: &mut dyn Iterator<Item = String>,
        items: &mut Vec<Item>,
    ) -> Result<()> {
        let before = items.len();
        if source.is_none() {
            for key in self.new_keys.unwrap_or_default() {
                let name = match &key.kind {
                    ExprKind::Column { name, .. } | ExprKind::Field(_, name) => Some(name.clone()),
                    _ => unnamed.next(),
                };
                items.push(Item { name: name.unwrap_or_default(), expression: key.clone() });
            }
        }
        let is_key = |slot| matches!(slot, Slot::Key(_));
        let is_window = |name: &str| WINDOW_COLUMNS.iter().any(|(window, ..)| *window == name);
        let columns = || {
            let of_source = move |column: &&ScopeColumn| {
                source.is_none_or(|source| column.source.as_deref() == Some(source))
            };
            self.scope.columns.iter().filter(of_source)
        };
        let keys = columns().filter(|column| is_key(column.slot));
        let windows = columns().filter(|column| self.with_windows && is_window(&column.name));
        let is_own =
            |name: &str| !is_window(name) && !PSEUDO_COLUMNS.iter().any(|(pseudo, ..)| *pseudo == name);
        let values = columns().filter(|column| !is_key(column.slot) && is_own(&column.name));
        let (first, last): (Vec<_>, Vec<_>) =
            if self.new_keys.is_some() { (Vec::new(), keys.collect()) } else { (keys.collect(), Vec::new()) };
        for column in first.into_iter().chain(windows).chain(values).chain(last) {
            let name = match &column.source {
                Some(source) if self.is_join => format!("{source}_{}", column.name),
                _ => column.name.clone(),
            };
            let kind = ExprKind::Column { source: column.source.clone(), name: column.name.clone() };
            items.push(Item { name, expression: Expr::new(kind, at) });
        }
        if items.len() == before {
            let what = source.map_or_else(|| "the source".to_owned(), |source| format!("'{source}'"));
            return Err(StatementError::new(at, format!("* selects nothing: {what} has no columns here")));
        }
        Ok(())
    }

    fn fields(&self, of: &Expr, items: &mut Vec<Item>) -> Result<()> {
        let of = qualified(of, self.scope);
        let Some(SqlType::Struct(fields)) = compile(&of, self.scope)?.sql_type else {
            return Err(StatementError::new(of.at(), format!("->* requires a STRUCT, which {of} is not")));
        };
        for (name, _) in fields {
            let expression = Expr::new(ExprKind::Field(Box::new(of.clone()), name.clone()), of.at());
            items.push(Item { name, expression });
        }
        Ok(())
    }
}

/// The item that a number stands for in `GROUP BY` or `ORDER BY`; `None` for other expressions.
pub(super) fn item_at<'a>(expression: &Expr, items: &'a [Item]) -> Result<Option<&'a Item>> {
    let ExprKind::Integer(position) = expression.kind else { return Ok(None) };
    let item = usize::try_from(position).ok().and_then(|position| items.get(position.checked_sub(1)?));
    item.map(Some).ok_or_else(|| {
        let message = format!(
            "{position} is not a position in the SELECT list, which has positions 1 to {}",
            items.len()
        );
        StatementError::new(expression.at(), message)
    })
}

/// Replaces the names of items by their expressions, unless a source has a column of the same name.
pub(super) fn without_aliases(expression: &Expr, items: &[Item], scope: &Scope) -> Expr {
    expression.replaced(&mut |part| match &part.kind {
        ExprKind::Lambda(..) => Some(part.clone()),
        ExprKind::Column { source: None, name }
            if scope.columns.iter().all(|column| column.name != *name) =>
        {
            items.iter().find(|item| item.name == *name).map(|item| item.expression.clone())
        }
        _ => None,
    })
}

/// The query with expressions for the positions in `GROUP BY`, and for the names of items there and in `HAVING`.
pub(super) fn with_resolved_groups(query: &Query, items: &[Item], scope: &Scope) -> Result<Query> {
    let mut query = query.clone();
    for key in &mut query.group_by {
        *key = match item_at(key, items)? {
            Some(item) => item.expression.clone(),
            None => without_aliases(key, items, scope),
        };
    }
    query.having = query.having.map(|having| without_aliases(&having, items, scope));
    Ok(query)
}
