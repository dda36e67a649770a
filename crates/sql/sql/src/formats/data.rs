//! Converts the data of a schema's record to columns. The result is the same as if the data were JSON text, but for the logical types that
//! only the schema explains.

use std::borrow::Cow;
use std::collections::BTreeMap;

use ottla_decimal::twos_complement;
use ottla_schema::Data;

use super::members::is_upper_case_of;
use super::{Column, Excess, FormatError, json};
use crate::types::{Decimal, SqlType, Value};

pub(super) fn columns_of(
    data: &Data<'_>,
    columns: &[Column],
    is_wrapped: bool,
    excess: Excess,
) -> Result<Option<Vec<Value>>, FormatError> {
    let column_value = |data: &Data<'_>, column: &Column| {
        value(data, &column.sql_type, excess).ok_or_else(|| json::wrong_value(&data.to_string(), column))
    };
    if !is_wrapped && let [column] = columns {
        return Ok(Some(vec![column_value(data, column)?]));
    }
    let members = match data {
        Data::Null => return Ok(None),
        Data::Object(members) => members,
        other => return Err(json::not_an_object(&other.to_string())),
    };
    let mut values = Vec::with_capacity(columns.len());
    for column in columns {
        values.push(match find(members, &column.name) {
            Some(found) => column_value(found, column)?,
            None => Value::Null,
        });
    }
    Ok(Some(values))
}

/// Finds a member like [`members::find`](super::members::find).
fn find<'d, 'a>(members: &'d [(Cow<'a, str>, Data<'a>)], name: &str) -> Option<&'d Data<'a>> {
    let same = members.iter().rev().find(|(other, _)| other == name);
    let lowest = || {
        let similar = members.iter().rev().filter(|(other, _)| is_upper_case_of(name, other));
        similar.min_by(|one, other| one.0.cmp(&other.0))
    };
    same.or_else(lowest).map(|(_, value)| value)
}

/// Converts data to a value; `None` if it does not match the type.
fn value(data: &Data<'_>, sql_type: &SqlType, excess: Excess) -> Option<Value> {
    Some(match (data, sql_type) {
        (Data::Null, _) => Value::Null,
        (Data::Bool(value), SqlType::Boolean) => Value::Boolean(*value),
        (
            Data::Integer(number) | Data::Long(number) | Data::FineTime { steps: number, .. },
            SqlType::Bigint,
        ) => Value::Bigint(*number),
        (Data::Integer(number), SqlType::Integer) if i32::try_from(*number).is_ok() => {
            Value::Integer(*number as i32)
        }
        (Data::Integer(number), SqlType::Timestamp) => Value::Timestamp(*number),
        (Data::Integer(number), SqlType::Time) => Value::Time(*number as i32),
        (Data::Integer(number), SqlType::Date) => Value::Date(*number as i32),
        (Data::FineTime { steps, per_millisecond }, SqlType::Timestamp) => {
            Value::Timestamp(steps.div_euclid(*per_millisecond))
        }
        (Data::FineTime { steps, per_millisecond }, SqlType::Time) => {
            Value::Time(steps.div_euclid(*per_millisecond).try_into().ok()?)
        }
        (Data::Object(members), _) if sql_type.is_number() => {
            let (Data::Integer(scale), Data::Bytes(digits)) =
                (find(members, "scale")?, find(members, "value")?)
            else {
                return None;
            };
            let number = Decimal::new(twos_complement::decode(digits)?, (*scale).try_into().ok()?)?;
            return json::value(&number.to_string(), sql_type, excess);
        }
        (Data::Double(number), SqlType::Double) if number.is_finite() => Value::Double(*number),
        (Data::Text(text), SqlType::Varchar) => Value::text(text),
        (Data::Bytes(bytes), SqlType::Bytes) => Value::Bytes((*bytes).into()),
        (Data::List(items), SqlType::Array(item_type)) => {
            Value::Array(items.iter().map(|item| value(item, item_type, excess)).collect::<Option<_>>()?)
        }
        (Data::Object(members), SqlType::Struct(fields)) => {
            let field = |(name, field): &(String, SqlType)| {
                find(members, name).map_or(Some(Value::Null), |data| value(data, field, excess))
            };
            Value::Struct(fields.iter().map(field).collect::<Option<_>>()?)
        }
        (Data::Object(members), SqlType::Map(key_type, value_type)) if **key_type == SqlType::Varchar => {
            let sorted: BTreeMap<&str, &Data<'_>> =
                members.iter().map(|(name, value)| (name.as_ref(), value)).collect();
            let entry =
                |(name, data): (&str, &Data<'_>)| Some((Value::text(name), value(data, value_type, excess)?));
            Value::Map(sorted.into_iter().map(entry).collect::<Option<_>>()?)
        }
        // Other types are converted by the rules of JSON.
        _ => return json::value(&data.to_string(), sql_type, excess),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_as_json() {
        let text = |text: &'static str| Data::Text(text.into());
        let object = || {
            Data::Object(vec![
                ("aB".into(), Data::Integer(1)),
                ("Ab".into(), Data::Integer(2)),
                ("Ab".into(), Data::Integer(3)),
            ])
        };
        let entry = || Data::Object(vec![("key".into(), text("k")), ("value".into(), Data::Integer(4))]);
        let data = [
            Data::Null,
            Data::Bool(true),
            Data::Integer(-1),
            Data::Integer(1 << 40),
            Data::Integer(9_007_199_254_740_993),
            Data::Long(17),
            Data::Long(1 << 40),
            Data::Double(0.1),
            Data::Double(-0.0),
            Data::Double(1e300),
            Data::Double(f64::INFINITY),
            Data::Number("0.10".to_owned()),
            text("12"),
            text("a\"\n\\é"),
            text("true"),
            Data::Bytes(&[0, 255]),
            Data::List(vec![Data::Integer(1), Data::Null]),
            Data::List(vec![entry()]),
            object(),
            entry(),
        ];
        let whole = || Box::new(SqlType::Bigint);
        let types = [
            SqlType::Boolean,
            SqlType::Integer,
            SqlType::Bigint,
            SqlType::Double,
            SqlType::Decimal { precision: 20, scale: 2 },
            SqlType::Varchar,
            SqlType::Bytes,
            SqlType::Time,
            SqlType::Date,
            SqlType::Timestamp,
            SqlType::Array(whole()),
            SqlType::Map(Box::new(SqlType::Varchar), whole()),
            SqlType::Map(whole(), whole()),
            SqlType::Struct(vec![("AB".to_owned(), SqlType::Bigint), ("C".to_owned(), SqlType::Bigint)]),
        ];
        for data in &data {
            for sql_type in &types {
                let column = [Column::new("AB", sql_type.clone())];
                let wrapped = Data::Object(vec![("ab".into(), data.clone())]);
                for (data, is_wrapped) in [(data, false), (data, true), (&wrapped, true)] {
                    let expected =
                        json::decode(data.to_string().as_bytes(), &column, is_wrapped, &[], Excess::Cut);
                    assert_eq!(
                        columns_of(data, &column, is_wrapped, Excess::Cut),
                        expected,
                        "{data} as {sql_type}"
                    );
                }
            }
        }
    }
}
