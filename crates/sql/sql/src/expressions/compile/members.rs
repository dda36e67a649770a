//! PostgreSQL's `value -> 'name'` and `value ->> 'name'`, for JSON in a text and for structs, maps and arrays.

use ottla_schema::{Comments, Json};

use super::{Compiled, compile, element, field};
use crate::expressions::Scope;
use crate::formats::json_text;
use crate::parser::expression::{Expr, ExprKind};
use crate::parser::{Result, StatementError};
use crate::size::check_json;
use crate::types::{SqlType, Value};

/// Compiles the member with a name, or the item at a position. Positions count from 0, or from the end if they are negative.
pub(super) fn member(of: &Expr, key: &Expr, as_text: bool, scope: &Scope) -> Result<Compiled> {
    let (at, compiled) = (key.at(), compile(of, scope)?);
    let found = match (compiled.type_or_text(), &key.kind) {
        (SqlType::Varchar, _) => return of_json(compiled, key, as_text, scope),
        (SqlType::Struct(fields), ExprKind::Text(name)) => {
            let is_exact = fields.iter().any(|(other, _)| other == name);
            field(compiled, &if is_exact { name.clone() } else { name.to_uppercase() }, at)?
        }
        (SqlType::Array(_), ExprKind::Integer(position)) => {
            let from_one = ExprKind::Integer(position.saturating_add(i64::from(*position >= 0)));
            element(compiled, compile(&Expr::new(from_one, at), scope)?, at)?
        }
        (SqlType::Map(..), _) => element(compiled, compile(key, scope)?, at)?,
        (other, _) => {
            return Err(StatementError::new(at, format!("{of} is a {other}, which has no member {key}")));
        }
    };
    Ok(match found.type_or_text() {
        _ if !as_text => found,
        nested @ (SqlType::Struct(_) | SqlType::Array(_) | SqlType::Map(..)) => {
            Compiled::new(SqlType::Varchar, move |cells| match found.eval(cells)? {
                Value::Null => Ok(Value::Null),
                value => Ok(Value::text(json_text(&value, &nested))),
            })
        }
        _ => found.cast_to(&SqlType::Varchar),
    })
}

fn of_json(text: Compiled, key: &Expr, as_text: bool, scope: &Scope) -> Result<Compiled> {
    let compiled = compile(key, scope)?.whole_if_numeric();
    if !matches!(compiled.type_or_text(), SqlType::Varchar | SqlType::Integer | SqlType::Bigint) {
        return Err(StatementError::new(
            key.at(),
            format!("{key} is neither a field name nor an array index"),
        ));
    }
    Ok(Compiled::new(SqlType::Varchar, move |cells| {
        let (text, key) = (text.eval(cells)?, compiled.eval(cells)?);
        check_json(std::slice::from_ref(&text))?;
        let json = text.as_text().and_then(|text| Json::parse(text, Comments::Refused).ok());
        Ok(match json.as_ref().and_then(|json| find(json, &key)) {
            None => Value::Null,
            Some(Json::Null) if as_text => Value::Null,
            Some(Json::String(text)) if as_text => Value::text(text),
            Some(other) => Value::text(other.to_string()),
        })
    }))
}

fn find<'a>(json: &'a Json, key: &Value) -> Option<&'a Json> {
    let Some(position) = key.as_whole() else { return json.get(key.as_text()?) };
    let items = json.as_array()?;
    items.get(usize::try_from(if position < 0 { position + items.len() as i64 } else { position }).ok()?)
}
