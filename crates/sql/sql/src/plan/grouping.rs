//! `GROUP BY`: separates expressions into parts that are computed before and after the aggregation.

use super::Settings;
use super::projection::{Item, qualified};
use crate::expressions::{
    Compiled, LAMBDA_FUNCTIONS, PSEUDO_COLUMNS, Scope, ScopeColumn, Slot, WINDOW_COLUMNS, compile,
    is_by_value, no_signature, spelling_of,
};
use crate::formats::Spelling;
use crate::functions;
use crate::operators::AggregateColumn;
use crate::parser::ast::{Query, SelectItem};
use crate::parser::expression::{Expr, ExprKind};
use crate::parser::{Result, StatementError};
use crate::types::{PRECISION_MAX, SqlType};

/// Internal names of the columns after the aggregation. No statement can contain them.
const KEY: &str = "\u{1}KEY";
const AGGREGATE: &str = "\u{1}AGGREGATE";

/// How many digits the sum of decimals has more than they, in a pull query or a view.
const SUM_DIGITS: u32 = 10;

/// The rows that are grouped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Grouped {
    /// Those of a stream, as they arrive.
    Stream,
    /// Those of a table, as they change.
    Table,
    /// Those that a pull query reads.
    Pulled,
}

/// The aggregates of a query and their arguments.
pub(super) struct Grouping<'a> {
    scope: &'a Scope,
    /// The grouping expressions.
    pub(super) keys: Vec<Expr>,
    key_types: Vec<SqlType>,
    has_window: bool,
    grouped: Grouped,
    pub(super) settings: &'a Settings,
    /// Whether a sum has a larger type than its argument.
    pub(super) widens_sums: bool,
    /// The arguments of all aggregates, one after the other.
    pub(super) arguments: Vec<Compiled>,
    pub(super) aggregates: Vec<AggregateColumn>,
    /// The calls of `aggregates`, so that equal calls share one.
    calls: Vec<Expr>,
}

impl<'a> Grouping<'a> {
    pub(super) fn new(scope: &'a Scope, keys: &[Expr], has_window: bool, grouped: Grouped) -> Result<Self> {
        let keys: Vec<Expr> = keys.iter().map(|key| qualified(key, scope)).collect();
        for (index, key) in keys.iter().enumerate() {
            if keys[..index].contains(key) {
                return Err(StatementError::new(key.at(), format!("GROUP BY contains {key} twice")));
            }
        }
        let types = keys.iter().map(|key| Ok(compile(key, scope)?.type_or_text()));
        let key_types = types.collect::<Result<_>>()?;
        let (arguments, aggregates, calls) = (Vec::new(), Vec::new(), Vec::new());
        Ok(Self {
            scope,
            keys,
            key_types,
            has_window,
            grouped,
            settings: Settings::DEFAULT,
            widens_sums: grouped == Grouped::Pulled,
            arguments,
            aggregates,
            calls,
        })
    }

    /// Rewrites an expression to use the columns after the aggregation.
    pub(super) fn after(&mut self, expression: &Expr) -> Result<Expr> {
        let mut error = None;
        let after = qualified(expression, self.scope).replaced(&mut |part| {
            if let Some(index) = self.keys.iter().position(|key| key == part) {
                return Some(Expr::column(format!("{KEY}{index}"), part.at()));
            }
            match &part.kind {
                ExprKind::Call { name, arguments } => {
                    if !is_known(name) {
                        let message = format!("the function {name} is unknown");
                        error.get_or_insert_with(|| StatementError::new(part.at(), message));
                    }
                    let function = functions::aggregate(name)?;
                    match self.aggregate(function, arguments, part) {
                        Ok(index) => Some(Expr::column(format!("{AGGREGATE}{index}"), part.at())),
                        Err(found) => {
                            error.get_or_insert(found);
                            Some(Expr::new(ExprKind::Null, part.at()))
                        }
                    }
                }
                ExprKind::Column { name, .. } => {
                    let is_window =
                        self.has_window && WINDOW_COLUMNS.iter().any(|(window, ..)| window == name);
                    if is_window || name == PSEUDO_COLUMNS[0].0 {
                        return Some(Expr::column(name.clone(), part.at()));
                    }
                    let message = format!("{name} is neither in GROUP BY nor in an aggregate function");
                    error.get_or_insert_with(|| StatementError::new(part.at(), message));
                    Some(Expr::new(ExprKind::Null, part.at()))
                }
                _ => None,
            }
        });
        error.map_or(Ok(after), Err)
    }

    /// Adds an aggregate unless there is an equal one. Returns its index.
    fn aggregate(
        &mut self,
        function: &'static functions::Aggregate,
        arguments: &[Expr],
        call: &Expr,
    ) -> Result<usize> {
        if let Some(index) = self.calls.iter().position(|other| other == call) {
            return Ok(index);
        }
        if self.grouped == Grouped::Table && function.undo.is_none() {
            let message =
                format!("{} cannot be used on a table, since rows of a table change", function.name);
            return Err(StatementError::new(call.at(), message));
        }
        let is_distinct = arguments.first().is_some_and(|first| matches!(first.kind, ExprKind::Distinct(_)));
        let widens = self.widens_sums && function.name == "SUM";
        let argument = |argument: &Expr| {
            let plain = if let ExprKind::Distinct(of) = &argument.kind { of } else { argument };
            compile(plain, self.scope).map(|compiled| if widens { widened(compiled) } else { compiled })
        };
        let compiled = arguments.iter().map(argument).collect::<Result<Vec<_>>>()?;
        let types: Vec<Option<SqlType>> = compiled.iter().map(|argument| argument.sql_type.clone()).collect();
        let found = function
            .find(&types)
            .ok_or_else(|| no_signature(function.name, function.signatures, &types, call.at()))?;
        let first = self.arguments.len();
        let cast = compiled.into_iter().zip(&found.parameters).map(|(argument, to)| argument.cast_to(to));
        self.arguments.extend(cast);
        if let Some(limit) = self.settings.limit_of(function.name) {
            self.arguments.push(compile(&Expr::new(ExprKind::Integer(limit.into()), call.at()), self.scope)?);
        }
        let is_by_value = arguments.first().is_some_and(|first| is_by_value(first, self.scope));
        let arguments = first..self.arguments.len();
        self.aggregates.push(AggregateColumn {
            function: if is_by_value { function.by_value() } else { function },
            arguments,
            is_distinct,
            result: found.result,
            text: call.to_string(),
        });
        self.calls.push(call.clone());
        Ok(self.calls.len() - 1)
    }

    /// The columns after the aggregation.
    pub(super) fn scope_after(&self) -> Scope {
        let column = |name: String, sql_type: &SqlType, slot| ScopeColumn {
            source: None,
            name,
            sql_type: sql_type.clone(),
            spelling: match slot {
                Slot::Key(index) => spelling_of(&self.keys[index], self.scope),
                Slot::Value(index) => spelling_of(&self.calls[index], self.scope),
                _ => Spelling::default(),
            },
            slot,
        };
        let keys = self.key_types.iter().enumerate();
        let keys = keys.map(|(index, sql_type)| column(format!("{KEY}{index}"), sql_type, Slot::Key(index)));
        let aggregates = self.aggregates.iter().enumerate();
        let aggregates = aggregates.map(|(index, aggregate)| {
            column(format!("{AGGREGATE}{index}"), &aggregate.result, Slot::Value(index))
        });
        let pseudo = PSEUDO_COLUMNS.iter().chain(WINDOW_COLUMNS.iter().filter(|_| self.has_window));
        let pseudo = pseudo.map(|(name, sql_type, slot)| column((*name).to_owned(), sql_type, *slot));
        Scope { columns: keys.chain(aggregates).chain(pseudo).collect() }
    }

    /// The keys as columns after the aggregation.
    pub(super) fn keys_after(&self) -> Vec<Expr> {
        self.keys
            .iter()
            .enumerate()
            .map(|(index, key)| Expr::column(format!("{KEY}{index}"), key.at()))
            .collect()
    }

    /// Rewrites items like [`after`](Self::after).
    pub(super) fn items_after(&mut self, items: Vec<Item>) -> Result<Vec<Item>> {
        let after = |item: Item| Ok(Item { expression: self.after(&item.expression)?, name: item.name });
        items.into_iter().map(after).collect()
    }
}

/// Whether there is a scalar, lambda or aggregate function with this name.
pub(super) fn is_known(name: &str) -> bool {
    LAMBDA_FUNCTIONS.contains(&name)
        || name == crate::predictions::PREDICT
        || functions::function(name).is_some()
        || functions::aggregate(name).is_some()
}

/// Whether an expression calls an aggregate function.
pub(super) fn has_aggregate(expression: &Expr) -> bool {
    expression.calls(|name| functions::aggregate(name).is_some())
}

/// Whether a query has `GROUP BY`, or aggregates all its rows.
pub(super) fn is_grouped(query: &Query) -> bool {
    let selected = query.select.iter().filter_map(|item| match item {
        SelectItem::All { .. } => None,
        SelectItem::Fields(expression) | SelectItem::One { expression, .. } => Some(expression),
    });
    let sorted = query.order_by.iter().map(|key| &key.expression);
    !query.group_by.is_empty() || selected.chain(&query.having).chain(sorted).any(has_aggregate)
}

/// Casts the argument of `SUM` to a larger type. As in ksqlDB, a sum has the type of its argument, and that of `INT` would wrap.
fn widened(argument: Compiled) -> Compiled {
    match argument.sql_type {
        Some(SqlType::Integer) => argument.cast_to(&SqlType::Bigint),
        Some(SqlType::Decimal { precision, scale }) if precision < PRECISION_MAX => argument
            .cast_to(&SqlType::Decimal { precision: (precision + SUM_DIGITS).min(PRECISION_MAX), scale }),
        _ => argument,
    }
}
