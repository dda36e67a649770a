//! `CAST`, by ksqlDB's rules.

use super::{Decimal, SqlType, Value, parse_numeric, trimmed};
use super::{
    base64, date_text, double_text, parse_date, parse_time, parse_timestamp, time_text, timestamp_text,
};

/// The value cannot be represented in the target type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{value} cannot be cast to {sql_type}")]
pub(crate) struct CastError {
    value: String,
    sql_type: String,
}

/// Whether `CAST` supports these types.
pub(crate) fn is_castable(from: &SqlType, to: &SqlType) -> bool {
    use SqlType::{
        Array, Bigint, Boolean, Date, Decimal, Double, Integer, Map, Numeric, Struct, Time, Timestamp,
        Varchar,
    };
    match (from, to) {
        _ if from == to => true,
        (_, Varchar) => true,
        (
            Varchar,
            Boolean | Integer | Bigint | Double | Decimal { .. } | Numeric | Time | Date | Timestamp,
        ) => true,
        (Timestamp, Time | Date) | (Date, Timestamp) => true,
        (Array(from), Array(to)) => is_castable(from, to),
        (Map(key, value), Map(to_key, to_value)) => is_castable(key, to_key) && is_castable(value, to_value),
        (Struct(from), Struct(to)) => to.iter().all(|(name, to)| {
            from.iter().find(|(other, _)| other == name).is_none_or(|(_, from)| is_castable(from, to))
        }),
        _ => from.is_number() && to.is_number(),
    }
}

/// Casts a value. `CAST` must [support the types](is_castable).
pub(crate) fn cast(value: &Value, from: &SqlType, to: &SqlType) -> Result<Value, CastError> {
    if from == to {
        return Ok(value.clone());
    }
    let error = || CastError {
        value: text(value, from).unwrap_or_else(|| "the value".to_owned()),
        sql_type: to.to_string(),
    };
    Ok(match (value, to) {
        (Value::Null, _) => Value::Null,
        (_, SqlType::Varchar) => text(value, from).map(Value::text).ok_or_else(error)?,
        (Value::Text(text), _) => parse_value(text.trim(), to).ok_or_else(error)?,
        (Value::Timestamp(time), SqlType::Time) => Value::Time(time.rem_euclid(86_400_000) as i32),
        (Value::Timestamp(time), SqlType::Date) => Value::Date(time.div_euclid(86_400_000) as i32),
        (Value::Date(days), SqlType::Timestamp) => Value::Timestamp(i64::from(*days) * 86_400_000),
        (Value::Array(items), SqlType::Array(to)) => {
            let SqlType::Array(from) = from else { return Err(error()) };
            let items = items.iter().map(|item| cast(item, from, to));
            Value::Array(items.collect::<Result<_, CastError>>()?)
        }
        (Value::Map(entries), SqlType::Map(to_key, to_value)) => {
            let SqlType::Map(key_type, value_type) = from else { return Err(error()) };
            let entries = entries
                .iter()
                .map(|(key, value)| Ok((cast(key, key_type, to_key)?, cast(value, value_type, to_value)?)));
            Value::Map(entries.collect::<Result<_, CastError>>()?)
        }
        (Value::Struct(values), SqlType::Struct(to)) => {
            let SqlType::Struct(from) = from else { return Err(error()) };
            let field =
                |(name, to): &(String, SqlType)| match from.iter().position(|(other, _)| other == name) {
                    Some(index) => cast(&values[index], &from[index].1, to),
                    None => Ok(Value::Null),
                };
            Value::Struct(to.iter().map(field).collect::<Result<_, CastError>>()?)
        }
        _ => number(value, to).ok_or_else(error)?,
    })
}

fn number(value: &Value, to: &SqlType) -> Option<Value> {
    Some(match (to, value) {
        (SqlType::Double, _) => Value::Double(value.as_double()?),
        // Doubles are truncated, and integers that are too large wrap.
        (SqlType::Integer, Value::Double(number)) => Value::Integer(*number as i32),
        (SqlType::Bigint, Value::Double(number)) => Value::Bigint(*number as i64),
        (SqlType::Integer, Value::Decimal(number)) => Value::Integer(number.whole() as i32),
        (SqlType::Bigint, Value::Decimal(number)) => Value::Bigint(number.whole() as i64),
        (SqlType::Integer, _) => Value::Integer(value.as_whole()? as i32),
        (SqlType::Bigint, _) => Value::Bigint(value.as_whole()?),
        (SqlType::Decimal { precision, scale }, _) => {
            Value::Decimal(decimal(value)?.rescaled(*precision, *scale)?)
        }
        (SqlType::Numeric, _) => trimmed(Value::Decimal(decimal(value)?)),
        _ => return None,
    })
}

fn decimal(value: &Value) -> Option<Decimal> {
    match value {
        Value::Double(number) => Decimal::parse(&format!("{number:?}")),
        Value::Decimal(number) => Some(*number),
        _ => value.as_whole().map(Decimal::from),
    }
}

/// Converts a text without white space around it, as `CAST` does.
pub(crate) fn parse_value(text: &str, to: &SqlType) -> Option<Value> {
    Some(match to {
        SqlType::Boolean => {
            let text = text.to_ascii_lowercase();
            Value::Boolean(!text.is_empty() && ["true", "yes"].iter().any(|word| word.starts_with(&text)))
        }
        SqlType::Integer => match text.parse() {
            Ok(number) => Value::Integer(number),
            Err(_) => Value::Integer(i32::try_from(Decimal::parse(text)?.whole()).ok()?),
        },
        SqlType::Bigint => match text.parse() {
            Ok(number) => Value::Bigint(number),
            Err(_) => Value::Bigint(i64::try_from(Decimal::parse(text)?.whole()).ok()?),
        },
        SqlType::Double => Value::Double(text.parse().ok()?),
        SqlType::Decimal { precision, scale } => {
            Value::Decimal(Decimal::parse(text)?.rescaled(*precision, *scale)?)
        }
        SqlType::Numeric => trimmed(Value::Decimal(parse_numeric(text)?)),
        SqlType::Time => Value::Time(parse_time(text)?),
        SqlType::Date => Value::Date(parse_date(text)?),
        SqlType::Timestamp => Value::Timestamp(parse_timestamp(text)?),
        _ => return None,
    })
}

/// The result of `CAST(… AS VARCHAR)`; `None` if there is no such text.
fn text(value: &Value, sql_type: &SqlType) -> Option<String> {
    let or_null = |value: &Value, sql_type: &SqlType| match value {
        Value::Null => Some("null".to_owned()),
        _ => text(value, sql_type),
    };
    Some(match (value, sql_type) {
        (Value::Null, _) => return None,
        (Value::Boolean(value), _) => value.to_string(),
        (Value::Integer(value), _) => value.to_string(),
        (Value::Bigint(value), _) => value.to_string(),
        (Value::Double(value), _) => double_text(*value),
        (Value::Decimal(value), _) => value.to_string(),
        (Value::Text(value), _) => value.to_string(),
        (Value::Bytes(value), _) => base64(value),
        (Value::Time(value), _) => time_text(*value)?,
        (Value::Date(value), _) => date_text(*value)?,
        (Value::Timestamp(value), _) => timestamp_text(*value)?,
        (Value::Array(items), SqlType::Array(item)) => {
            let items: Option<Vec<String>> = items.iter().map(|value| or_null(value, item)).collect();
            format!("[{}]", items?.join(", "))
        }
        (Value::Map(entries), SqlType::Map(key_type, value_type)) => {
            let entry = |(key, value): &(Value, Value)| {
                Some(format!("{}={}", or_null(key, key_type)?, or_null(value, value_type)?))
            };
            let entries: Option<Vec<String>> = entries.iter().map(entry).collect();
            format!("{{{}}}", entries?.join(", "))
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            let mut texts = Vec::new();
            for ((name, field), value) in fields.iter().zip(values).filter(|(_, value)| !value.is_null()) {
                texts.push(format!("{name}={}", text(value, field)?));
            }
            format!("Struct{{{}}}", texts.join(","))
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_text() {
        let parsed = |text: &str, to| cast(&Value::text(text), &SqlType::Varchar, &to).ok();
        assert_eq!(parsed(" 12 ", SqlType::Integer), Some(Value::Integer(12)));
        assert_eq!(parsed("12.7", SqlType::Bigint), Some(Value::Bigint(12)));
        for (text, truth) in
            [("t", true), ("ye", true), ("TRUE", true), ("no", false), ("", false), ("x", false)]
        {
            assert_eq!(parsed(text, SqlType::Boolean), Some(Value::Boolean(truth)), "{text}");
        }
        assert_eq!(parsed("one", SqlType::Double), None);
    }

    #[test]
    fn numbers_wrap_truncate_and_round() {
        let to = |value: &Value, from: SqlType, to: SqlType| cast(value, &from, &to).ok();
        let wrapped = to(&Value::Bigint(1 << 32), SqlType::Bigint, SqlType::Integer);
        assert_eq!(wrapped, Some(Value::Integer(0)));
        assert_eq!(to(&Value::Double(-1.9), SqlType::Double, SqlType::Integer), Some(Value::Integer(-1)));
        let decimal = SqlType::Decimal { precision: 3, scale: 1 };
        let rounded = Value::Decimal(Decimal { digits: 13, scale: 1 });
        assert_eq!(to(&Value::Double(1.25), SqlType::Double, decimal.clone()), Some(rounded));
        assert_eq!(to(&Value::Integer(100), SqlType::Integer, decimal), None);
    }
}
