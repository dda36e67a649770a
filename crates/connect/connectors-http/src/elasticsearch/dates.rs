//! Dates and times as text that the server reads as such. Connect and Debezium count days, or parts of seconds.

use ottla_connect_core::{ConfigKey, ConfigType};
use ottla_connect_data::logical::Logical;
use ottla_connect_data::{Schema, Value};
use ottla_debezium::document::iso_time;

#[rustfmt::skip]
pub(super) const DATES: ConfigKey = ConfigKey::new("ottla.dates", ConfigType::Boolean, "Whether dates and timestamps in records with schemas are written as ISO strings to fields of the type date. If false, they are written as numbers.").with_default("false");

const SECOND_NANOS: i128 = 1_000_000_000;

/// The nanoseconds in one of what a value counts.
fn unit(schema: &Schema) -> Option<i128> {
    Some(match schema.name()? {
        name if name == "io.debezium.time.Date" || Logical::of(schema) == Some(Logical::Date) => {
            86_400 * SECOND_NANOS
        }
        "io.debezium.time.Timestamp" => 1_000_000,
        "io.debezium.time.MicroTimestamp" => 1000,
        "io.debezium.time.NanoTimestamp" => 1,
        _ => return None,
    })
}

pub(super) fn is_date(schema: &Schema) -> bool {
    unit(schema).is_some() || schema.name() == Some("io.debezium.time.ZonedTimestamp")
}

/// None unless the value counts time since 1970.
pub(super) fn text(schema: &Schema, value: &Value) -> Option<String> {
    let unit = unit(schema)?;
    let nanos = i128::from(value.as_i64()?) * unit;
    let text = iso_time(i64::try_from(nanos.div_euclid(1_000_000)).ok()?);
    if unit > SECOND_NANOS {
        return text.split('T').next().map(str::to_owned);
    }
    let fraction = format!(".{:09}", nanos.rem_euclid(SECOND_NANOS));
    Some(format!("{text}{}Z", fraction.trim_end_matches('0').trim_end_matches('.')))
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::Kind;

    use super::*;

    #[test]
    fn days_and_microseconds() {
        let of = |name: &str, number: i64| {
            text(&Schema::new(Kind::Int64).named(format!("io.debezium.time.{name}")), &number.into())
        };
        assert_eq!(of("Date", 19_724).unwrap(), "2024-01-02");
        assert_eq!(of("MicroTimestamp", -1).unwrap(), "1969-12-31T23:59:59.999999Z");
        assert_eq!(of("Timestamp", 1000).unwrap(), "1970-01-01T00:00:01Z");
        assert_eq!(of("MicroTime", 1), None);
    }
}
