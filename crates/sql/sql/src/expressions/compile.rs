//! Compiles expressions: checks their types and makes them ready to be evaluated.

mod intervals;
mod members;

use std::cell::Cell;
use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use super::by_value::{ORDERING_FUNCTIONS, compared, is_by_value};
use super::scope::{Cells, Scope, ScopeColumn, Slot};
use super::{arithmetic, coercion, lambdas};
use crate::functions::{self, Call, Fault};
use crate::parser::expression::{Expr, ExprKind, Operator};
use crate::parser::{Result, StatementError};
use crate::predictions;
use crate::size::{bytes_inside, bytes_of, check_json, check_row, check_text, field_bytes};
use crate::types::{
    Decimal, SqlType, Value, cast, exact_whole, is_castable, parse_date, parse_time, parse_timestamp, ranked,
    sortable_time, trimmed, unranked,
};

/// Computes the value of an expression for a row.
type Evaluate = dyn Fn(&Cells<'_>) -> std::result::Result<Value, Fault> + Send + Sync;

/// How the value of an expression is computed for a row.
#[derive(Clone)]
enum Work {
    Constant(Value),
    Column(Slot),
    Call(Arc<Evaluate>),
}

/// An expression that can be evaluated.
#[derive(Clone)]
pub(crate) struct Compiled {
    /// `None` for null, which fits every type.
    pub(crate) sql_type: Option<SqlType>,
    work: Work,
    /// The function or operator, for the error past a limit.
    name: Option<Arc<str>>,
}

impl fmt::Debug for Compiled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Compiled({:?})", self.sql_type)
    }
}

impl Compiled {
    pub(crate) fn new(
        sql_type: SqlType,
        work: impl Fn(&Cells<'_>) -> std::result::Result<Value, Fault> + Send + Sync + 'static,
    ) -> Self {
        let work: Arc<Evaluate> = match sql_type {
            SqlType::Numeric => Arc::new(move |cells: &Cells<'_>| work(cells).map(trimmed)),
            _ => Arc::new(work),
        };
        Self { sql_type: Some(sql_type), work: Work::Call(work), name: None }
    }

    const fn constant(sql_type: Option<SqlType>, value: Value) -> Self {
        Self { sql_type, work: Work::Constant(value), name: None }
    }

    pub(crate) fn slot(column: &ScopeColumn) -> Self {
        Self { sql_type: Some(column.sql_type.clone()), work: Work::Column(column.slot), name: None }
    }

    /// The slot of the column, if the expression is just a column. Then it cannot fail.
    pub(crate) const fn column(&self) -> Option<Slot> {
        if let Work::Column(slot) = &self.work { Some(*slot) } else { None }
    }

    /// The value, which counts towards the [limits](crate::size) of the row until the expression around it has its own.
    pub(crate) fn eval(&self, cells: &Cells<'_>) -> std::result::Result<Value, Fault> {
        let Some(held) = cells.held else { return self.eval(&Cells { held: Some(&Cell::new(0)), ..*cells }) };
        let before = held.get();
        let named = |fault: Fault| fault.within(self.name.as_deref());
        let value = match &self.work {
            Work::Constant(value) => value.clone(),
            Work::Column(slot) => cells.get(*slot),
            Work::Call(work) => {
                let mut value = work(cells);
                held.set(before);
                match &mut value {
                    Ok(Value::Text(text)) => check_text(text.len()).map_err(named)?,
                    Ok(Value::Bytes(bytes)) => check_text(bytes.len()).map_err(named)?,
                    // Only items count, so a result must not keep the room of those that it has dropped.
                    Ok(Value::Array(items)) => items.shrink_to(2 * items.len() + 4),
                    Ok(Value::Map(entries)) => entries.shrink_to(2 * entries.len() + 4),
                    _ => {}
                }
                value.map_err(named)?
            }
        };
        let names = self.sql_type.as_ref().map_or(0, |own| field_bytes(&value, own, own));
        let after = before + bytes_inside(&value) + names;
        check_row(after).map_err(named)?;
        held.set(after);
        Ok(value)
    }

    /// The values of the columns of one row, which share its limit.
    pub(crate) fn eval_row<'a>(
        columns: impl IntoIterator<Item = &'a Self>,
        cells: Cells<'a>,
    ) -> impl Iterator<Item = std::result::Result<Value, Fault>> {
        let held = Cell::new(0);
        columns.into_iter().map(move |column| column.eval(&Cells { held: Some(&held), ..cells }))
    }

    /// The value of a lambda's body for these parameters.
    pub(super) fn apply(&self, cells: &Cells<'_>, parameters: &[Value]) -> std::result::Result<Value, Fault> {
        let own = Cell::new(0);
        let held = cells.held.unwrap_or(&own);
        // Each lambda within another one copies the parameters of those around it.
        let copied = bytes_of(cells.locals);
        check_row(held.get() + copied)?;
        held.set(held.get() + copied);
        let value =
            self.eval(&Cells { locals: &[cells.locals, parameters].concat(), held: Some(held), ..*cells });
        held.set(held.get() - copied);
        value
    }

    /// The value, or null if it fails, so that the expression around it still has a value.
    fn or_null(&self, cells: &Cells<'_>) -> std::result::Result<Value, Fault> {
        self.eval(cells).or_else(Fault::into_null)
    }

    /// The same expression, but null for a row without value columns.
    pub(crate) fn null_without_values(self) -> Self {
        if matches!(self.column(), Some(Slot::Value(_))) {
            return self;
        }
        Self::new(self.type_or_text(), move |cells| {
            if cells.value.is_empty() { Ok(Value::Null) } else { self.eval(cells) }
        })
    }

    /// Whether the condition is true. Null is not.
    pub(crate) fn holds(&self, cells: &Cells<'_>) -> std::result::Result<bool, Fault> {
        Ok(self.eval(cells)? == Value::Boolean(true))
    }

    /// The type; `VARCHAR` for null.
    pub(crate) fn type_or_text(&self) -> SqlType {
        self.sql_type.clone().unwrap_or(SqlType::Varchar)
    }

    /// Like [`Self::cast_to`], where the statement has no `CAST`: a fraction is not cut off, but fails.
    pub(crate) fn passed_as(self, to: &SqlType) -> Self {
        if self.sql_type != Some(SqlType::Numeric) || !matches!(to, SqlType::Integer | SqlType::Bigint) {
            return self.cast_to(to);
        }
        let to = to.clone();
        Self::new(to.clone(), move |cells| match self.eval(cells)? {
            Value::Decimal(number) => {
                exact_whole(number, &to).ok_or_else(|| Fault::new(format!("{number} is not a valid {to}")))
            }
            other => Ok(other),
        })
    }

    /// A `DECIMAL` without a precision as a `BIGINT`, where a whole number is wanted. Other types stay.
    pub(crate) fn whole_if_numeric(self) -> Self {
        if self.sql_type == Some(SqlType::Numeric) { self.passed_as(&SqlType::Bigint) } else { self }
    }

    /// Compiles an expression where a time is wanted: a guessed text is ISO 8601, and a number is milliseconds.
    pub(crate) fn time(expression: &Expr, scope: &Scope) -> Result<Self> {
        let time = compile(expression, scope)?;
        let is_text = time.sql_type == Some(SqlType::Varchar) && is_by_value(expression, scope);
        Ok(if is_text { time.cast_to(&SqlType::Timestamp) } else { time.whole_if_numeric() })
    }

    /// Texts in a form that sorts by their [values](ranked).
    pub(crate) fn ranked(self) -> Self {
        Self::new(self.type_or_text(), move |cells| Ok(ranked(&self.eval(cells)?)))
    }

    /// Texts of ISO 8601 in a form that is equal if their times are.
    fn sortable_times(self) -> Self {
        match &self.work {
            _ if self.sql_type != Some(SqlType::Varchar) => self,
            Work::Constant(value) => Self::constant(Some(SqlType::Varchar), sortable_time(value)),
            _ => Self::new(SqlType::Varchar, move |cells| Ok(sortable_time(&self.eval(cells)?))),
        }
    }

    /// Casts the values to another type. `CAST` must support it.
    pub(crate) fn cast_to(self, to: &SqlType) -> Self {
        match &self.sql_type {
            None => Self { sql_type: Some(to.clone()), ..self },
            Some(from) if from == to => self,
            Some(from) => {
                if let Work::Constant(value) = &self.work
                    && let Ok(value) = cast(value, from, to)
                {
                    return Self::constant(Some(to.clone()), value);
                }
                let (from, to) = (from.clone(), to.clone());
                let target = to.clone();
                Self::new(target, move |cells| {
                    let value = self.eval(cells)?;
                    check_row(field_bytes(&value, &from, &to))?;
                    cast(&value, &from, &to).map_err(|error| Fault::new(error.to_string()))
                })
            }
        }
    }
}

/// Compiles an expression over the columns of a scope.
pub(crate) fn compile(expression: &Expr, scope: &Scope) -> Result<Compiled> {
    let at = expression.at();
    let error = |message: String| Err(StatementError::new(at, message));
    let mut compiled = match &expression.kind {
        ExprKind::Null => Compiled::constant(None, Value::Null),
        ExprKind::Boolean(value) => Compiled::constant(Some(SqlType::Boolean), Value::Boolean(*value)),
        ExprKind::Integer(value) => match i32::try_from(*value) {
            Ok(value) => Compiled::constant(Some(SqlType::Integer), Value::Integer(value)),
            Err(_) => Compiled::constant(Some(SqlType::Bigint), Value::Bigint(*value)),
        },
        ExprKind::Double(value) => Compiled::constant(Some(SqlType::Double), Value::Double(*value)),
        ExprKind::Decimal(text) => decimal(text, at)?,
        ExprKind::Text(text) => Compiled::constant(Some(SqlType::Varchar), Value::text(text)),
        ExprKind::Column { source, name } => Compiled::slot(scope.column(source.as_deref(), name, at)?),
        ExprKind::Field(of, name) => field(compile(of, scope)?, name, at)?,
        ExprKind::Index(of, index) => element(compile(of, scope)?, compile(index, scope)?, at)?,
        ExprKind::Not(of) => {
            let of = condition(of, scope)?;
            Compiled::new(SqlType::Boolean, move |cells| match of.eval(cells)? {
                Value::Boolean(value) => Ok(Value::Boolean(!value)),
                _ => Err(Fault::new("NOT of null")),
            })
        }
        ExprKind::Negate(of) => {
            let zero = Expr::new(ExprKind::Integer(0), at);
            let difference = ExprKind::Binary(Operator::Subtract, Box::new(zero), of.clone());
            let of_type = compile(of, scope)?.type_or_text();
            compile(&Expr::new(difference, at), scope)?.cast_to(&of_type)
        }
        ExprKind::Binary(operator, left, right) => {
            let is_null = |side: &Expr| side.kind == ExprKind::Null;
            let takes_null = matches!(operator, Operator::IsDistinct | Operator::IsNotDistinct);
            if arithmetic::comparison(*operator).is_some() && !takes_null && (is_null(left) || is_null(right))
            {
                return error(format!("comparison with NULL is never true: {expression}; use IS NULL"));
            }
            binary(*operator, left, right, scope)?
        }
        ExprKind::IsNull { of, negated } => {
            let (of, negated) = (compile(of, scope)?, *negated);
            Compiled::new(SqlType::Boolean, move |cells| {
                Ok(Value::Boolean(of.eval(cells)?.is_null() != negated))
            })
        }
        ExprKind::Between { of, low, high, negated } => between(of, low, high, *negated, scope)?,
        ExprKind::In { of, list, negated } => in_list(of, list, *negated, scope, at)?,
        ExprKind::Like { of, pattern, escape, negated } => like(of, pattern, *escape, *negated, scope)?,
        ExprKind::Case { when, otherwise } => case(when, otherwise.as_deref(), scope)?,
        ExprKind::Cast(of, to) => {
            let of = compile(of, scope)?;
            match &of.sql_type {
                Some(from) if !is_castable(from, to) => {
                    return error(format!("cannot cast {from} to {to}"));
                }
                _ => of.cast_to(to),
            }
        }
        ExprKind::Call { name, arguments } => {
            intervals::with_time_field(name, arguments, call(name, arguments, scope, at)?)?
        }
        ExprKind::Array(items) => array(items, scope, at)?,
        ExprKind::Map(entries) => map(entries, scope, at)?,
        ExprKind::Struct(fields) => structure(fields, scope, at)?,
        ExprKind::Member { of, key, as_text } => members::member(of, key, *as_text, scope)?,
        ExprKind::Distinct(_) => {
            return error("DISTINCT can only be used in an aggregate function".to_owned());
        }
        ExprKind::Interval { .. } => {
            return error("an INTERVAL can only be added to a time, or subtracted from one".to_owned());
        }
        ExprKind::Model(_) => return error("a model can only be an argument of a function".to_owned()),
        ExprKind::Lambda(..) => return error("a lambda can only be an argument of a function".to_owned()),
    };
    if compiled.name.is_none() {
        compiled.name = builder_name(&expression.kind).map(Arc::from);
    }
    Ok(compiled)
}

/// The name of an expression that may build a large value.
fn builder_name(kind: &ExprKind) -> Option<&str> {
    Some(match kind {
        ExprKind::Call { name, .. } => name.as_str(),
        ExprKind::Binary(operator @ (Operator::Add | Operator::Concat), ..) => operator.symbol(),
        ExprKind::Member { as_text: true, .. } => "->>",
        ExprKind::Member { .. } => "->",
        ExprKind::Cast(..) => "CAST",
        ExprKind::Array(_) => "ARRAY",
        ExprKind::Map(_) => "MAP",
        ExprKind::Struct(_) => "STRUCT",
        _ => return None,
    })
}

/// The value of an expression that is the same for all rows, as a value of this type; `None` if there is none.
pub fn constant(expression: &Expr, to: &SqlType) -> Option<Value> {
    if expression.calls(|name| {
        ["RANDOM", "UUID", "NOW", "UNIX_TIMESTAMP", "UNIX_DATE", predictions::PREDICT].contains(&name)
    }) {
        return None;
    }
    let compiled = compile(expression, &Scope::default()).ok()?;
    let can_cast = compiled.sql_type.as_ref().is_none_or(|from| is_castable(from, to));
    can_cast.then(|| compiled.cast_to(to).eval(&Cells::EMPTY).ok())?
}

fn decimal(text: &str, at: usize) -> Result<Compiled> {
    let Some(value) = Decimal::parse(text) else {
        return Err(StatementError::new(at, format!("{text} has too many digits")));
    };
    let digits = value.digits.unsigned_abs().to_string().len() as u32;
    let sql_type = SqlType::Decimal { precision: digits.max(value.scale), scale: value.scale };
    Ok(Compiled::constant(Some(sql_type), Value::Decimal(value)))
}

fn between(of: &Expr, low: &Expr, high: &Expr, negated: bool, scope: &Scope) -> Result<Compiled> {
    let low = binary(Operator::GreaterOrEqual, of, low, scope)?;
    let high = binary(Operator::LessOrEqual, of, high, scope)?;
    Ok(Compiled::new(SqlType::Boolean, move |cells| {
        Ok(Value::Boolean((low.holds(cells)? && high.holds(cells)?) != negated))
    }))
}

/// A value that is equal to another of its type only if this is.
#[derive(PartialEq, Eq, Hash)]
enum Hashed {
    Whole(i64),
    Text(Arc<str>),
}

fn hashed(value: Value) -> Option<Hashed> {
    match value {
        Value::Text(text) => Some(Hashed::Text(text)),
        other => other.as_whole().map(Hashed::Whole),
    }
}

fn hashed_constant(item: &Compiled) -> Option<Hashed> {
    if let Work::Constant(value) = &item.work { hashed(value.clone()) } else { None }
}

fn in_list(of: &Expr, list: &[Expr], negated: bool, scope: &Scope, at: usize) -> Result<Compiled> {
    let all: Vec<Expr> = std::iter::once(of).chain(list).cloned().collect();
    let mut items = coercion::unified(&all, scope, at)?;
    if all.iter().any(|item| is_by_value(item, scope)) {
        items = items.into_iter().map(Compiled::sortable_times).collect();
    }
    let of = items.remove(0);
    if let Some(listed) = items.iter().map(hashed_constant).collect::<Option<HashSet<Hashed>>>() {
        // A look-up may list thousands of keys, and has as many rows.
        return Ok(Compiled::new(SqlType::Boolean, move |cells| {
            Ok(Value::Boolean(hashed(of.eval(cells)?).is_some_and(|of| listed.contains(&of)) != negated))
        }));
    }
    Ok(Compiled::new(SqlType::Boolean, move |cells| {
        let of = of.eval(cells)?;
        for item in &items {
            if !of.is_null() && item.or_null(cells)?.equals(&of) {
                return Ok(Value::Boolean(!negated));
            }
        }
        Ok(Value::Boolean(negated))
    }))
}

fn like(of: &Expr, pattern: &Expr, escape: Option<char>, negated: bool, scope: &Scope) -> Result<Compiled> {
    let text = |part: &Expr| {
        let compiled = compile(part, scope)?;
        match compiled.sql_type {
            None | Some(SqlType::Varchar) => Ok(compiled),
            Some(other) => {
                let message = format!("LIKE requires strings, but {part} is a {other}");
                Err(StatementError::new(part.at(), message))
            }
        }
    };
    let (of, pattern) = (text(of)?, text(pattern)?);
    Ok(Compiled::new(SqlType::Boolean, move |cells| {
        let (of, pattern) = (of.eval(cells)?, pattern.eval(cells)?);
        let matches = match (of.as_text(), pattern.as_text()) {
            (Some(text), Some(pattern)) => super::like::matches(text, pattern, escape),
            _ => return Ok(Value::Boolean(false)),
        };
        Ok(Value::Boolean(matches != negated))
    }))
}

fn all_or_null(items: &[Compiled], cells: &Cells<'_>) -> std::result::Result<Vec<Value>, Fault> {
    let mut values = Vec::with_capacity(items.len());
    for item in items {
        values.push(item.or_null(cells)?);
    }
    Ok(values)
}

fn array(items: &[Expr], scope: &Scope, at: usize) -> Result<Compiled> {
    let items = coercion::unified(items, scope, at)?;
    let item_type = items.first().map_or(SqlType::Varchar, Compiled::type_or_text);
    Ok(Compiled::new(SqlType::Array(Box::new(item_type)), move |cells| {
        Ok(Value::Array(all_or_null(&items, cells)?))
    }))
}

fn map(entries: &[(Expr, Expr)], scope: &Scope, at: usize) -> Result<Compiled> {
    if entries.iter().all(|(key, _)| key.kind == ExprKind::Null) {
        return Err(StatementError::new(at, "a MAP requires a key that is not NULL"));
    }
    let (keys, values): (Vec<Expr>, Vec<Expr>) = entries.iter().cloned().unzip();
    let (keys, values) = (coercion::unified(&keys, scope, at)?, coercion::unified(&values, scope, at)?);
    let sql_type = SqlType::Map(Box::new(keys[0].type_or_text()), Box::new(values[0].type_or_text()));
    Ok(Compiled::new(sql_type, move |cells| {
        let mut entries: Vec<(Value, Value)> = Vec::with_capacity(keys.len());
        for (key, value) in keys.iter().zip(&values) {
            let key = key.eval(cells)?;
            // Of equal keys, the last counts.
            entries.retain(|(other, _)| *other != key);
            entries.push((key, value.or_null(cells)?));
        }
        Ok(Value::Map(entries))
    }))
}

fn structure(fields: &[(String, Expr)], scope: &Scope, at: usize) -> Result<Compiled> {
    let is_duplicate =
        |(index, (name, _)): (usize, &(String, Expr))| fields[..index].iter().any(|(other, _)| other == name);
    if let Some(duplicate) = fields.iter().enumerate().position(is_duplicate) {
        let message = format!("the STRUCT has two fields named {}", fields[duplicate].0);
        return Err(StatementError::new(at, message));
    }
    let values = fields.iter().map(|(_, value)| compile(value, scope)).collect::<Result<Vec<_>>>()?;
    let typed = fields.iter().zip(&values).map(|((name, _), value)| (name.clone(), value.type_or_text()));
    Ok(Compiled::new(SqlType::Struct(typed.collect()), move |cells| {
        Ok(Value::Struct(all_or_null(&values, cells)?))
    }))
}

/// Compiles an expression that must be a `BOOLEAN`.
pub(crate) fn condition(expression: &Expr, scope: &Scope) -> Result<Compiled> {
    let compiled = compile(expression, scope)?;
    match &compiled.sql_type {
        None | Some(SqlType::Boolean) => Ok(compiled),
        Some(other) => {
            let message = format!("{expression} is a {other}, but a condition (BOOLEAN) is required");
            Err(StatementError::new(expression.at(), message))
        }
    }
}

fn field(of: Compiled, name: &str, at: usize) -> Result<Compiled> {
    let Some(SqlType::Struct(fields)) = &of.sql_type else {
        return Err(StatementError::new(
            at,
            format!("->{name} requires a STRUCT, not a {}", of.type_or_text()),
        ));
    };
    let Some(index) = fields.iter().position(|(other, _)| other == name) else {
        return Err(StatementError::new(at, format!("the STRUCT has no field {name}")));
    };
    // A field of a column is read without copying and measuring the whole struct.
    if let Some(Slot::Value(column)) = of.column() {
        return Ok(Compiled::new(fields[index].1.clone(), move |cells| {
            Ok(match cells.value.get(column) {
                Some(Value::Struct(fields)) => fields.get(index).cloned().unwrap_or(Value::Null),
                _ => Value::Null,
            })
        }));
    }
    Ok(Compiled::new(fields[index].1.clone(), move |cells| {
        Ok(match of.eval(cells)? {
            Value::Struct(mut fields) if index < fields.len() => fields.swap_remove(index),
            _ => Value::Null,
        })
    }))
}

/// `array[1]`, counted from 1, or from the end if negative; `map['key']`.
fn element(of: Compiled, index: Compiled, at: usize) -> Result<Compiled> {
    let index = if matches!(of.sql_type, Some(SqlType::Array(_))) { index.whole_if_numeric() } else { index };
    let index_type = index.sql_type.clone();
    match (of.sql_type.clone(), &index_type) {
        (Some(SqlType::Array(item)), Some(SqlType::Integer | SqlType::Bigint)) => {
            Ok(Compiled::new(*item, move |cells| {
                let (Value::Array(mut items), Some(position)) =
                    (of.eval(cells)?, index.eval(cells)?.as_whole())
                else {
                    return Ok(Value::Null);
                };
                let position = if position < 0 { position + items.len() as i64 } else { position - 1 };
                let position = usize::try_from(position).ok().filter(|position| *position < items.len());
                Ok(position.map_or(Value::Null, |position| items.swap_remove(position)))
            }))
        }
        (Some(SqlType::Map(key, value)), Some(index_type)) if *key == *index_type => {
            Ok(Compiled::new(*value, move |cells| {
                let (Value::Map(entries), key) = (of.eval(cells)?, index.eval(cells)?) else {
                    return Ok(Value::Null);
                };
                let found = entries.into_iter().find(|(other, _)| *other == key);
                Ok(found.map_or(Value::Null, |(_, value)| value))
            }))
        }
        (of, _) => {
            let of = of.map_or_else(|| "null".to_owned(), |of| of.to_string());
            let index = index.type_or_text();
            Err(StatementError::new(at, format!("a {of} cannot be indexed by {index}")))
        }
    }
}

fn case(when: &[(Expr, Expr)], otherwise: Option<&Expr>, scope: &Scope) -> Result<Compiled> {
    let conditions = when.iter().map(|(when, _)| condition(when, scope)).collect::<Result<Vec<_>>>()?;
    let mut results: Vec<Expr> = when.iter().map(|(_, then)| then.clone()).collect();
    let at = results[0].at();
    results.push(otherwise.cloned().unwrap_or_else(|| Expr::new(ExprKind::Null, at)));
    if results.iter().all(|result| result.kind == ExprKind::Null) {
        return Err(StatementError::new(at, "all branches of CASE are NULL: at least one must have a value"));
    }
    let results = coercion::same_type(&results, scope, at)?;
    Ok(Compiled::new(results[0].type_or_text(), move |cells| {
        for (index, condition) in conditions.iter().enumerate() {
            if condition.holds(cells)? {
                return results[index].eval(cells);
            }
        }
        results[conditions.len()].eval(cells)
    }))
}

fn call(name: &str, arguments: &[Expr], scope: &Scope, at: usize) -> Result<Compiled> {
    if functions::aggregate(name).is_some() {
        let message = format!(
            "{name} is an aggregate function: it can only be used in the SELECT list, HAVING and ORDER BY, and not inside another one"
        );
        return Err(StatementError::new(at, message));
    }
    if functions::table_function(name).is_some() {
        let message = format!("{name} returns several rows: it can only be used in the SELECT list");
        return Err(StatementError::new(at, message));
    }
    if name == predictions::PREDICT {
        return predictions::compile_call(arguments, scope, at);
    }
    if lambdas::NAMES.contains(&name) {
        return lambdas::call(name, arguments, scope, at);
    }
    if super::models::model_task(name).is_some() {
        let message = format!("{name} must be a whole column in the SELECT list of a query on a stream");
        return Err(StatementError::new(at, message));
    }
    let Some(function) = functions::function(name) else {
        return Err(StatementError::new(at, format!("the function {name} is unknown")));
    };
    let takes_unit = function.signatures[0].starts_with("(UNIT");
    let argument = |(index, argument): (usize, &Expr)| match &argument.kind {
        // Units such as `DAYS` have no quotes, so they are parsed as columns.
        ExprKind::Column { source: None, name } if takes_unit && index == 0 => {
            if functions::milliseconds_of(name).is_none() {
                let message = format!("{name} is not a unit of time: {}", functions::UNITS);
                return Err(StatementError::new(argument.at(), message));
            }
            Ok(Compiled::constant(Some(SqlType::Varchar), Value::text(name)))
        }
        _ if name == functions::DISTANCE => distance_argument(index, argument, scope),
        _ => compile(argument, scope),
    };
    let mut compiled = arguments.iter().enumerate().map(argument).collect::<Result<Vec<_>>>()?;
    let types: Vec<Option<SqlType>> = compiled.iter().map(|argument| argument.sql_type.clone()).collect();
    // `UNIT` in a signature counts as a type parameter, which would accept any type.
    let has_unit =
        !takes_unit || types.first().is_some_and(|unit| matches!(unit, None | Some(SqlType::Varchar)));
    let Some(found) = functions::find(function.signatures, &types).filter(|_| has_unit) else {
        return Err(no_signature(name, function.signatures, &types, at));
    };
    compiled =
        compiled.into_iter().zip(&found.parameters).map(|(argument, to)| argument.passed_as(to)).collect();
    let is_ranked =
        ORDERING_FUNCTIONS.contains(&name) && arguments.iter().any(|argument| is_by_value(argument, scope));
    if is_ranked {
        compiled = compiled.into_iter().map(Compiled::ranked).collect();
    }
    let parameters = found.parameters;
    let parses_json = name.contains("JSON") && name != "TO_JSON_STRING";
    Ok(Compiled::new(found.result, move |cells| {
        // An argument that fails is null, so that functions such as IFNULL can replace it.
        let values = all_or_null(&compiled, cells)?;
        if parses_json {
            check_json(&values)?;
        }
        let result = match function.call {
            Call::Strict(_) if values.iter().any(Value::is_null) => Ok(Value::Null),
            Call::Strict(work) | Call::Lenient(work) => work(&values),
            Call::Typed(work) => work(&values, &parameters),
        };
        if is_ranked { result.map(unranked) } else { result }
    }))
}

/// Computes a constant vector once and not for each row, and refuses an unknown metric.
fn distance_argument(index: usize, argument: &Expr, scope: &Scope) -> Result<Compiled> {
    if index == 2 {
        let metric = functions::metric_of(constant(argument, &SqlType::Varchar).as_ref());
        metric.map_err(|fault| StatementError::new(argument.at(), fault.0))?;
    }
    match constant(argument, &functions::vector_type()) {
        // No limit of a row counts what the plan keeps, so it keeps only a vector that the statement spells out.
        Some(Value::Array(items)) if items.len() <= argument.to_string().len() => {
            Ok(Compiled::constant(Some(functions::vector_type()), Value::Array(items)))
        }
        _ => compile(argument, scope),
    }
}

/// The error if the arguments match no signature of a function.
pub(crate) fn no_signature(
    name: &str,
    signatures: &[&str],
    types: &[Option<SqlType>],
    at: usize,
) -> StatementError {
    let given: Vec<String> = types
        .iter()
        .map(|given| given.as_ref().map_or_else(|| "null".to_owned(), ToString::to_string))
        .collect();
    let known: Vec<String> = signatures.iter().map(|signature| format!("{name}{signature}")).collect();
    let message =
        format!("function {name} does not accept ({}); expected {}", given.join(", "), known.join(" or "));
    StatementError::new(at, message)
}

fn binary(operator: Operator, left: &Expr, right: &Expr, scope: &Scope) -> Result<Compiled> {
    let at = left.at();
    if let Operator::And | Operator::Or = operator {
        let (left, right) = (condition(left, scope)?, condition(right, scope)?);
        let decides = operator == Operator::Or;
        return Ok(Compiled::new(SqlType::Boolean, move |cells| {
            let truth = |side: &Compiled| match side.eval(cells)? {
                Value::Boolean(value) => Ok(value),
                _ => Err(Fault::new(format!("{} of null", operator.symbol()))),
            };
            Ok(Value::Boolean(if truth(&left)? == decides { decides } else { truth(&right)? }))
        }));
    }
    if let Some(moved) = intervals::moved(operator, left, right, scope)? {
        return Ok(moved);
    }
    let refused = |why: String| {
        StatementError::new(at, format!("cannot compute {left} {} {right}: {why}", operator.symbol()))
    };
    let by_value = [left, right].map(|side| is_by_value(side, scope));
    let (mut left, mut right) = (compile(left, scope)?, compile(right, scope)?);
    if let Some(compare) = arithmetic::comparison(operator) {
        left = as_time(left, &right);
        right = as_time(right, &left);
        let types = (left.sql_type.clone(), right.sql_type.clone());
        if let (Some(one), Some(other)) = &types
            && !arithmetic::are_comparable(one, other, operator)
        {
            return Err(refused(format!("{one} and {other} cannot be compared with this operator")));
        }
        return Ok(Compiled::new(SqlType::Boolean, move |cells| {
            let (left, right) = (left.eval(cells)?, right.eval(cells)?);
            if by_value.contains(&true) {
                let [left, right] = compared(operator, [(left, by_value[0]), (right, by_value[1])]);
                return Ok(Value::Boolean(compare(&left, &right)));
            }
            Ok(Value::Boolean(compare(&left, &right)))
        }));
    }
    arithmetic::arithmetic(operator, left, right).map_err(refused)
}

/// Parses a text that is compared with a time, and converts a time that is compared with `ROWTIME`.
fn as_time(side: Compiled, other: &Compiled) -> Compiled {
    if matches!(side.sql_type, Some(SqlType::Timestamp | SqlType::Date)) && is_rowtime(other) {
        let time = side.cast_to(&SqlType::Timestamp);
        return Compiled::new(SqlType::Bigint, move |cells| match time.eval(cells)? {
            Value::Timestamp(time) => Ok(Value::Bigint(time)),
            other => Ok(other),
        });
    }
    let parse: fn(&str) -> Option<Value> = match (&side.sql_type, &other.sql_type) {
        (Some(SqlType::Varchar), Some(SqlType::Timestamp)) => {
            |text| parse_timestamp(text).map(Value::Timestamp)
        }
        (Some(SqlType::Varchar), Some(SqlType::Date)) => |text| parse_date(text).map(Value::Date),
        (Some(SqlType::Varchar), Some(SqlType::Time)) => |text| parse_time(text).map(Value::Time),
        (Some(SqlType::Varchar), Some(SqlType::Bigint)) if is_rowtime(other) => {
            |text| parse_timestamp(text).map(Value::Bigint)
        }
        _ => return side,
    };
    let sql_type = other.type_or_text();
    Compiled::new(sql_type, move |cells| match side.eval(cells)? {
        Value::Text(text) => parse(&text).ok_or_else(|| Fault::new(format!("'{text}' is not a time"))),
        other => Ok(other),
    })
}

/// Whether the expression is `ROWTIME` or a bound of the window, which may be compared with text.
fn is_rowtime(side: &Compiled) -> bool {
    let probe = Cells { time: i64::MIN + 7, window: Some((i64::MIN + 7, i64::MIN + 7)), ..Cells::EMPTY };
    side.eval(&probe) == Ok(Value::Bigint(i64::MIN + 7))
}

/// The slot of the column, if the expression is just a column.
pub(crate) fn slot_of(expression: &Expr, scope: &Scope) -> Option<Slot> {
    let ExprKind::Column { source, name } = &expression.kind else { return None };
    scope.column(source.as_deref(), name, expression.at()).ok().map(|column| column.slot)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parser::parse_expression;

    #[test]
    fn plan_keeps_no_generated_vector() {
        let is_kept = |text: &str| {
            let vector = distance_argument(0, &parse_expression(text).unwrap(), &Scope::default()).unwrap();
            matches!(vector.work, Work::Constant(_))
        };
        assert!(is_kept("ARRAY[1, 2]"));
        assert!(!is_kept("GENERATE_SERIES(1, 1000)"));
    }
}
