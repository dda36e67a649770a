//! Fields of records, by names such as `address.city`.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;
use ottla_connect_data::logical::{DATE, TIMESTAMP};
use ottla_connect_data::{Schema, SchemaAndValue, Value};

const DAY_MS: i64 = 86_400_000;

/// A field with its schema, if it has one. Dots separate the names of nested fields.
pub(super) fn field<'a>(
    value: &'a SchemaAndValue,
    path: &str,
) -> Result<(Option<&'a Schema>, &'a Value), String> {
    let mut found = (value.schema.as_deref(), &value.value);
    for name in path.split('.') {
        let next = match found.1 {
            Value::Struct(row) => {
                row.schema().field(name).map(|(index, schema)| (Some(&**schema), &row.values()[index]))
            }
            Value::Map(entries) => {
                let entry = entries.iter().find(|(key, _)| key.as_str() == Some(name));
                entry.map(|(_, value)| (None, value))
            }
            _ => None,
        };
        found = next.ok_or_else(|| format!("the record has no field {path}"))?;
    }
    Ok(found)
}

/// The time in a field, in milliseconds since 1970. Numbers are milliseconds, unless their schema says otherwise.
pub(super) fn time(value: &SchemaAndValue, path: &str) -> Result<i64, String> {
    let (schema, value) = field(value, path)?;
    let wrong = || format!("the field {path} does not contain a timestamp");
    let name = schema.and_then(Schema::name);
    if let Value::String(text) = value {
        return text_time(text)
            .ok_or_else(|| format!("the field {path} does not contain a valid ISO 8601 timestamp: {text}"));
    }
    let number = value.as_i64().ok_or_else(wrong)?;
    match name {
        Some(DATE | "io.debezium.time.Date") => number.checked_mul(DAY_MS).ok_or_else(wrong),
        Some("io.debezium.time.MicroTimestamp") => Ok(number.div_euclid(1_000)),
        Some("io.debezium.time.NanoTimestamp") => Ok(number.div_euclid(1_000_000)),
        None | Some(TIMESTAMP) | Some(_) => Ok(number),
    }
}

/// Text without an offset is in UTC.
fn text_time(text: &str) -> Option<i64> {
    let text = text.trim();
    if let Ok(time) = text.parse::<Timestamp>() {
        return Some(time.as_millisecond());
    }
    let local = text.parse::<DateTime>().or_else(|_| text.parse::<Date>().map(|date| date.at(0, 0, 0, 0)));
    Some(local.ok()?.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp().as_millisecond())
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::{Field, Kind, Struct, logical};

    use super::*;

    fn record() -> SchemaAndValue {
        let place = Schema::of_fields([Field::new("city", Schema::new(Kind::String))]).shared();
        let schema = Schema::of_fields([
            Field::new("place", place.clone()),
            Field::new("day", logical::date()),
            Field::new("micro", Schema::new(Kind::Int64).named("io.debezium.time.MicroTimestamp")),
            Field::new("plain", Schema::new(Kind::Int64)),
        ]);
        let schema = schema.shared();
        let place = Struct::new(place, vec!["Bonn".into()]);
        let values = vec![place.into(), 2_i32.into(), 1_500_000_i64.into(), 7_i64.into()];
        SchemaAndValue::new(schema.clone(), Struct::new(schema, values))
    }

    #[test]
    fn nested_fields_of_structs_and_maps() {
        let record = record();
        assert_eq!(field(&record, "place.city").unwrap().1, &Value::from("Bonn"));
        assert_eq!(field(&record, "place.street"), Err("the record has no field place.street".to_owned()));
        let map = SchemaAndValue::schemaless(Value::Map(vec![("a".into(), 5_i64.into())]));
        assert_eq!(field(&map, "a").unwrap().1, &Value::from(5_i64));
        assert!(field(&map, "a.b").is_err());
    }

    #[test]
    fn times_in_their_units() {
        let record = record();
        assert_eq!(time(&record, "day"), Ok(2 * DAY_MS));
        assert_eq!(time(&record, "micro"), Ok(1_500));
        assert_eq!(time(&record, "plain"), Ok(7));
        assert_eq!(time(&record, "place"), Err("the field place does not contain a timestamp".to_owned()));
    }

    #[test]
    fn times_as_text() {
        for (text, expected) in [
            ("1970-01-01T00:00:01Z", Some(1_000)),
            ("1970-01-01T02:00:01.5+02:00", Some(1_500)),
            ("1970-01-01T00:00:02", Some(2_000)),
            ("1970-01-02", Some(DAY_MS)),
            ("soon", None),
        ] {
            assert_eq!(text_time(text), expected, "{text}");
        }
    }
}
