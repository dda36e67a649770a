//! Casts several expressions to a common type, such as the items of an array.

use super::compile::{Compiled, compile};
use super::scope::{Cells, Scope};
use crate::functions::common_type;
use crate::parser::expression::{Expr, ExprKind};
use crate::parser::{Result, StatementError};
use crate::types::{Decimal, SqlType, is_castable, parse_value};

/// Compiles expressions and casts them to their common type.
pub(super) fn same_type(items: &[Expr], scope: &Scope, at: usize) -> Result<Vec<Compiled>> {
    let compiled = items.iter().map(|item| compile(item, scope)).collect::<Result<Vec<_>>>()?;
    let common = common_of(items.iter().zip(&compiled), common_type, at)?.unwrap_or(SqlType::Varchar);
    Ok(compiled.into_iter().map(|item| item.cast_to(&common)).collect())
}

/// Like [`same_type`], but literals take the type of the others: `'2e1'` among integers is 20. Structs get the fields of all.
pub(super) fn unified(items: &[Expr], scope: &Scope, at: usize) -> Result<Vec<Compiled>> {
    let compiled = items.iter().map(|item| compile(item, scope)).collect::<Result<Vec<_>>>()?;
    let others = items.iter().zip(&compiled).filter(|(item, _)| !is_literal(item));
    let mut common = common_of(others, widest, at)?;
    for (item, compiled) in items.iter().zip(&compiled).filter(|(item, _)| is_literal(item)) {
        let Some(own) = &compiled.sql_type else { continue };
        common = Some(match common {
            None => own.clone(),
            Some(common) if common.is_number() => match number_type(item) {
                Some(number) => widest(&common, &number).unwrap_or(common),
                None => common,
            },
            Some(common) => widest(&common, own).unwrap_or(common),
        });
    }
    let common = common.unwrap_or(SqlType::Varchar);
    let cast = |(item, compiled): (&Expr, Compiled)| {
        let wrong =
            || StatementError::new(item.at(), format!("{item} is not a {common} like the other values"));
        if compiled.sql_type.as_ref().is_some_and(|from| !is_castable(from, &common)) {
            return Err(wrong());
        }
        let cast = compiled.cast_to(&common);
        // An invalid literal is an error of the statement, not of each row.
        if is_literal(item) && cast.eval(&Cells::EMPTY).is_err() { Err(wrong()) } else { Ok(cast) }
    };
    items.iter().zip(compiled).map(cast).collect()
}

/// Casts literals in a value for a column to the column's type: nulls, which would count as text and cannot be cast to every type,
/// times in ISO 8601, and numbers that a `DECIMAL` column holds without rounding.
pub(crate) fn fitted(expression: &Expr, to: &SqlType) -> Expr {
    let all = |items: &[Expr], to: &SqlType| items.iter().map(|item| fitted(item, to)).collect();
    let kind = match (&expression.kind, to) {
        (ExprKind::Null, _)
        | (ExprKind::Integer(_) | ExprKind::Decimal(_) | ExprKind::Double(_), SqlType::Numeric) => {
            ExprKind::Cast(Box::new(expression.clone()), to.clone())
        }
        (kind, SqlType::Decimal { precision, scale }) if fits_decimal(kind, *precision, *scale) => {
            ExprKind::Cast(Box::new(expression.clone()), to.clone())
        }
        (ExprKind::Text(text), _) if to.is_time() && parse_value(text, to).is_some() => {
            ExprKind::Cast(Box::new(expression.clone()), to.clone())
        }
        (ExprKind::Array(items), SqlType::Array(item)) => ExprKind::Array(all(items, item)),
        (ExprKind::Map(entries), SqlType::Map(_, value_type)) => {
            let entry = |(key, value): &(Expr, Expr)| (key.clone(), fitted(value, value_type));
            ExprKind::Map(entries.iter().map(entry).collect())
        }
        (ExprKind::Struct(fields), SqlType::Struct(types)) => {
            let field = |(name, value): &(String, Expr)| {
                let sql_type = types.iter().find(|(other, _)| other == name).map(|(_, sql_type)| sql_type);
                (name.clone(), sql_type.map_or_else(|| value.clone(), |to| fitted(value, to)))
            };
            ExprKind::Struct(fields.iter().map(field).collect())
        }
        _ => return expression.clone(),
    };
    Expr::new(kind, expression.at())
}

/// Whether a literal is a number that a `DECIMAL` holds without rounding.
fn fits_decimal(literal: &ExprKind, precision: u32, scale: u32) -> bool {
    let number = match literal {
        ExprKind::Integer(number) => Some(Decimal::from(*number)),
        ExprKind::Decimal(text) => Decimal::parse(text),
        ExprKind::Double(number) => Decimal::parse(&format!("{number:?}")),
        _ => None,
    };
    number.is_some_and(|number| {
        number.rescaled(precision, scale).is_some_and(|rescaled| rescaled.compare(&number).is_eq())
    })
}

fn is_literal(expression: &Expr) -> bool {
    match &expression.kind {
        ExprKind::Negate(of) => is_literal(of),
        ExprKind::Array(items) => items.iter().all(is_literal),
        ExprKind::Map(entries) => entries.iter().all(|(key, value)| is_literal(key) && is_literal(value)),
        ExprKind::Struct(fields) => fields.iter().all(|(_, value)| is_literal(value)),
        kind => matches!(
            kind,
            ExprKind::Null
                | ExprKind::Text(_)
                | ExprKind::Integer(_)
                | ExprKind::Double(_)
                | ExprKind::Decimal(_)
                | ExprKind::Boolean(_)
        ),
    }
}

/// The smallest type that holds a literal number, which may be in quotes.
fn number_type(literal: &Expr) -> Option<SqlType> {
    let compiled = compile(literal, &Scope::default()).ok()?;
    let text = match (compiled.sql_type, &literal.kind) {
        (Some(SqlType::Varchar), ExprKind::Text(text)) => text,
        (own, _) => return own.filter(SqlType::is_number),
    };
    let number = Decimal::parse(text.trim())?;
    let digits = number.digits.unsigned_abs().to_string().len() as u32;
    let is_whole = !text.contains(['.', 'e', 'E']);
    Some(match i64::try_from(number.digits) {
        Ok(whole) if is_whole && i32::try_from(whole).is_ok() => SqlType::Integer,
        Ok(_) if is_whole => SqlType::Bigint,
        _ => SqlType::Decimal { precision: digits.max(number.scale), scale: number.scale },
    })
}

fn common_of<'a>(
    items: impl Iterator<Item = (&'a Expr, &'a Compiled)>,
    common: fn(&SqlType, &SqlType) -> Option<SqlType>,
    at: usize,
) -> Result<Option<SqlType>> {
    let mut found: Option<SqlType> = None;
    for (expression, item) in
        items.filter_map(|(expression, item)| Some((expression, item.sql_type.as_ref()?)))
    {
        found = Some(match &found {
            None => item.clone(),
            Some(so_far) => common(so_far, item).ok_or_else(|| {
                let message = format!("{expression} is a {item}, which has no common type with {so_far}");
                StatementError::new(at, message)
            })?,
        });
    }
    Ok(found)
}

/// The common type of two types. That of two structs has the fields of both.
fn widest(left: &SqlType, right: &SqlType) -> Option<SqlType> {
    let (SqlType::Struct(fields), SqlType::Struct(others)) = (left, right) else {
        return common_type(left, right);
    };
    let mut all = fields.clone();
    for (name, other) in others {
        match all.iter_mut().find(|(known, _)| known == name) {
            Some((_, field)) => *field = widest(field, other)?,
            None => all.push((name.clone(), other.clone())),
        }
    }
    Some(SqlType::Struct(all))
}
