//! Restores values that events cannot hold, in a database of the source's kind. See [`Original`].

use bytestring::ByteString;
use ottla_connect_data::Value;
use ottla_debezium::original::Original;
use ottla_debezium::time::time_in_zone;

use super::capacity::Capacity;
use super::change::Field;
use super::dialect::Dialect;
use super::table::Column;
use super::text::{Form, Origin, bits, text};

/// The limits of PostgreSQL.
const DIMENSIONS_MAX: usize = 6;
const BITS_MAX: usize = 83_886_080;

/// The cell for a field; none if the column cannot hold the original.
pub(super) fn cell(
    dialect: Dialect,
    column: &Column,
    field: &Field<'_>,
    original: &Original,
) -> Option<ByteString> {
    if dialect != Dialect::Postgres {
        return date_with_zeros(dialect, column, field, original);
    }

    match (original, &*field.value, &column.capacity) {
        (Original::NotANumber | Original::Infinity | Original::NegativeInfinity, _, Capacity::Decimal(_)) => {
            Some(original.to_string().into())
        }
        (Original::BitLength(length @ ..=BITS_MAX), Value::Bytes(bytes), _)
            if column.kind == "bit varying" =>
        {
            Some(bits(bytes, Some(*length)).into())
        }
        (Original::Zone(seconds), Value::String(utc), Capacity::Time { is_zoned: true, .. }) => {
            time_in_zone(utc, *seconds).map(Into::into)
        }
        (Original::DayEnd(seconds), Value::String(utc), Capacity::Time { is_zoned: true, .. }) => {
            Some(format!("24{}", time_in_zone(utc, *seconds)?.strip_prefix("00")?).into())
        }
        (Original::Dimensions(dimensions), Value::Array(elements), Capacity::Array(_)) => {
            let bound = |(first, length): &(i32, usize)| {
                format!("[{first}:{}]", i64::from(*first) + *length as i64 - 1)
            };
            let nested = nested(elements, dimensions)?;
            let text = text(field.schema, &nested, &column.form, Origin::Event).ok()??;
            Some(format!("{}={text}", dimensions.iter().map(bound).collect::<String>()).into())
        }
        _ => None,
    }
}

fn date_with_zeros(
    dialect: Dialect,
    column: &Column,
    field: &Field<'_>,
    original: &Original,
) -> Option<ByteString> {
    let (start, zeros) = match original {
        _ if !matches!(column.form, Form::Date | Form::Timestamp(_)) => return None,
        Original::ZeroDate => return Some("'0000-00-00'".into()),
        Original::ZeroMonth => ("'yyyy-", "00"),
        Original::ZeroDay => ("'yyyy-mm-", "00"),
        Original::ZeroMonthAndDay => ("'yyyy-", "00-00"),
        _ => return None,
    };

    let first_day = text(field.schema, &field.value, &column.form, Origin::Event).ok()??;
    let literal = dialect.cell(&column.form, first_day).ok()?;
    Some(
        format!("{}{zeros}{}", literal.get(..start.len())?, literal.get(start.len() + zeros.len()..)?).into(),
    )
}

/// None if the dimensions have another number of elements.
fn nested(elements: &[Value], dimensions: &[(i32, usize)]) -> Option<Value> {
    let count = dimensions.iter().try_fold(1_usize, |count, (_, length)| count.checked_mul(*length))?;
    if count != elements.len() || count == 0 || dimensions.len() > DIMENSIONS_MAX {
        return None;
    }

    let group = |values: Vec<Value>, (_, length): &(i32, usize)| {
        values.chunks(*length).map(|values| Value::Array(values.to_vec())).collect()
    };
    dimensions.iter().rev().fold(elements.to_vec(), group).pop()
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use super::super::table::test_table;
    use super::*;
    use crate::databases::mysql::Product;

    fn restored(kind: &str, form: Form, value: Value, original: &str) -> Option<ByteString> {
        let table = test_table(&[("a", kind, form, false)]);
        let field = Field { name: "a".into(), schema: None, value: Cow::Owned(value) };
        cell(Dialect::Postgres, &table.columns[0], &field, &Original::read(original).unwrap())
    }

    #[test]
    fn special_values_need_their_column_type() {
        assert_eq!(restored("numeric", Form::Number(None), Value::Null, "NaN").unwrap(), "NaN");
        assert_eq!(restored("integer", Form::Number(Some(0)), Value::Null, "NaN"), None);
        assert_eq!(
            restored("time with time zone", Form::Time(6), "23:00:00Z".into(), "zone/7200").unwrap(),
            "01:00:00+02:00:00"
        );
        assert_eq!(
            restored("time with time zone", Form::Time(6), "22:00:00Z".into(), "end/7200").unwrap(),
            "24:00:00+02:00:00"
        );
        assert_eq!(restored("date", Form::Date, Value::Null, "zero"), None);
        assert_eq!(restored("bit varying", Form::Bits, vec![5_u8].into(), "bits/5").unwrap(), "00101");
    }

    #[test]
    fn array_gets_its_dimensions_and_bounds() {
        let array = |original| {
            let elements = Value::Array((1..=4).map(Value::Int32).collect());
            restored("integer[]", Form::Array(Form::Number(Some(0)).into()), elements, original)
        };

        assert_eq!(array("array/0+2/1+2").unwrap(), r#"[0:1][1:2]={{"1","2"},{"3","4"}}"#);
        assert_eq!(array("array/1+3"), None);
    }

    #[test]
    fn partial_date_gets_its_zeros() {
        let restored = |form, value: &str, original| {
            let table = test_table(&[("a", "date", form, false)]);
            let field = Field { name: "a".into(), schema: None, value: Cow::Owned(value.to_owned().into()) };
            cell(
                Dialect::MySql(Product::MariaDb),
                &table.columns[0],
                &field,
                &Original::read(original).unwrap(),
            )
        };

        assert_eq!(restored(Form::Date, "2024-01-01", "zero-month-day").unwrap(), "'2024-00-00'");
        assert_eq!(restored(Form::Date, "2024-01-31", "zero-month").unwrap(), "'2024-00-31'");
        assert_eq!(
            restored(Form::Timestamp(6), "1890-05-01 12:30:00", "zero-day").unwrap(),
            "'1890-05-00 12:30:00'"
        );
        assert_eq!(restored(Form::Bits, "1", "zero-day"), None);
    }
}
