//! Formats and parses dates and times by patterns.

use jiff::tz::TimeZone;

use super::super::{Call, Fault, Function};
use super::volatile::system_zone;
use crate::types::{Pattern, Value, time_zone};

const DAY_MS: i64 = 86_400_000;

fn pattern(value: &Value) -> Result<Pattern, Fault> {
    Pattern::parse(value.as_text().unwrap_or_default()).map_err(|error| Fault::new(error.to_string()))
}

/// The zone that an argument names; `default` without the argument.
fn zone(value: Option<&Value>, default: fn() -> TimeZone) -> Result<TimeZone, Fault> {
    let Some(name) = value.and_then(Value::as_text) else { return Ok(default()) };
    time_zone(name).ok_or_else(|| Fault::new(format!("{name} is not a time zone")))
}

const fn utc() -> TimeZone {
    TimeZone::UTC
}

fn format(milliseconds: i64, values: &[Value], default: fn() -> TimeZone) -> Result<Value, Fault> {
    let text = pattern(&values[1])?.format(milliseconds, &zone(values.get(2), default)?);
    text.map(Value::text).ok_or_else(|| Fault::new("the time is out of range"))
}

fn read(values: &[Value], default: fn() -> TimeZone) -> Result<i64, Fault> {
    let text = values[0].as_text().unwrap_or_default();
    let time = pattern(&values[1])?.read(text, &zone(values.get(2), default)?);
    time.map_err(|error| Fault::new(error.to_string()))
}

pub(super) const ALL: &[Function] = &[
    Function {
        name: "FORMAT_TIMESTAMP",
        help: "Formats a timestamp with a pattern, in UTC or in the given time zone.",
        signatures: &["(TIMESTAMP, VARCHAR) VARCHAR", "(TIMESTAMP, VARCHAR, VARCHAR) VARCHAR"],
        examples: &[
            ("FORMAT_TIMESTAMP(FROM_UNIXTIME(1000), 'yyyy-MM-dd HH:mm:ss')", "\"1970-01-01 00:00:01\""),
            ("FORMAT_TIMESTAMP(FROM_UNIXTIME(0), 'HH:mm', '+02:00')", "\"02:00\""),
            ("FORMAT_TIMESTAMP(FROM_UNIXTIME(0), 'E, d MMM')", "\"Thu, 1 Jan\""),
        ],
        call: Call::Strict(|values| {
            let Value::Timestamp(time) = values[0] else { return Ok(Value::Null) };
            format(time, values, utc)
        }),
    },
    Function {
        name: "PARSE_TIMESTAMP",
        help: "Parses a timestamp from a string, using a pattern, in UTC or in the given time zone.",
        signatures: &["(VARCHAR, VARCHAR) TIMESTAMP", "(VARCHAR, VARCHAR, VARCHAR) TIMESTAMP"],
        examples: &[
            ("PARSE_TIMESTAMP('1970-01-01 00:00:01', 'yyyy-MM-dd HH:mm:ss')", "1000"),
            ("PARSE_TIMESTAMP('1970-01-01 00:00:01', 'yyyy-MM-dd HH:mm:ss[.SSS]')", "1000"),
        ],
        call: Call::Strict(|values| read(values, utc).map(Value::Timestamp)),
    },
    Function {
        name: "FORMAT_DATE",
        help: "Formats a date with a pattern.",
        signatures: &["(DATE, VARCHAR) VARCHAR"],
        examples: &[("FORMAT_DATE(FROM_DAYS(31), 'dd.MM.yyyy')", "\"01.02.1970\"")],
        call: Call::Strict(|values| {
            let Value::Date(days) = values[0] else { return Ok(Value::Null) };
            format(i64::from(days) * DAY_MS, values, utc)
        }),
    },
    Function {
        name: "PARSE_DATE",
        help: "Parses a date from the start of a string, using a pattern.",
        signatures: &["(VARCHAR, VARCHAR) DATE"],
        examples: &[
            ("PARSE_DATE('01.02.1970', 'dd.MM.yyyy')", "31"),
            ("PARSE_DATE('1970-02-01T10:00', 'yyyy-MM-dd')", "31"),
        ],
        call: Call::Strict(|values| {
            let text = values[0].as_text().unwrap_or_default();
            let time = pattern(&values[1])?.read_start(text, &TimeZone::UTC);
            let (time, _) = time.map_err(|error| Fault::new(error.to_string()))?;
            Ok(Value::Date(time.div_euclid(DAY_MS) as i32))
        }),
    },
    Function {
        name: "FORMAT_TIME",
        help: "Formats a time of day with a pattern.",
        signatures: &["(TIME, VARCHAR) VARCHAR"],
        examples: &[("FORMAT_TIME(CAST('10:05:30' AS TIME), 'HH.mm')", "\"10.05\"")],
        call: Call::Strict(|values| {
            let Value::Time(time) = values[0] else { return Ok(Value::Null) };
            format(i64::from(time), values, utc)
        }),
    },
    Function {
        name: "PARSE_TIME",
        help: "Parses a time of day from a string, using a pattern.",
        signatures: &["(VARCHAR, VARCHAR) TIME"],
        examples: &[("PARSE_TIME('00.01', 'HH.mm')", "60000")],
        call: Call::Strict(|values| Ok(Value::Time(read(values, utc)?.rem_euclid(DAY_MS) as i32))),
    },
    Function {
        name: "TIMESTAMPTOSTRING",
        help: "Formats milliseconds since 1970 with a pattern, in the server's time zone or the given time zone. Prefer \
               FORMAT_TIMESTAMP.",
        signatures: &["(BIGINT, VARCHAR) VARCHAR", "(BIGINT, VARCHAR, VARCHAR) VARCHAR"],
        examples: &[("TIMESTAMPTOSTRING(0, 'yyyy-MM-dd HH:mm', 'Asia/Tokyo')", "\"1970-01-01 09:00\"")],
        call: Call::Strict(|values| format(values[0].as_whole().unwrap_or_default(), values, system_zone)),
    },
    Function {
        name: "STRINGTOTIMESTAMP",
        help: "Parses a string with a pattern, in the server's time zone or the given time zone, and returns milliseconds \
               since 1970. Prefer PARSE_TIMESTAMP.",
        signatures: &["(VARCHAR, VARCHAR) BIGINT", "(VARCHAR, VARCHAR, VARCHAR) BIGINT"],
        examples: &[("STRINGTOTIMESTAMP('1971', 'yyyy', 'UTC')", "31536000000")],
        call: Call::Strict(|values| read(values, system_zone).map(Value::Bigint)),
    },
    Function {
        name: "DATETOSTRING",
        help: "Formats a number of days since 1970-01-01 with a date pattern. Prefer FORMAT_DATE.",
        signatures: &["(INT, VARCHAR) VARCHAR"],
        examples: &[("DATETOSTRING(31, 'yyyy-MM-dd')", "\"1970-02-01\"")],
        call: Call::Strict(|values| format(values[0].as_whole().unwrap_or_default() * DAY_MS, values, utc)),
    },
    Function {
        name: "STRINGTODATE",
        help: "Parses a string with a date pattern, and returns the number of days since 1970-01-01. Prefer PARSE_DATE.",
        signatures: &["(VARCHAR, VARCHAR) INT"],
        examples: &[("STRINGTODATE('1970-02-01', 'yyyy-MM-dd')", "31")],
        call: Call::Strict(|values| Ok(Value::Integer(read(values, utc)?.div_euclid(DAY_MS) as i32))),
    },
    Function {
        name: "CONVERT_TZ",
        help: "Converts a timestamp from the time zone in the second argument to the time zone in the third argument.",
        signatures: &["(TIMESTAMP, VARCHAR, VARCHAR) TIMESTAMP"],
        examples: &[("CONVERT_TZ(FROM_UNIXTIME(0), '+00:00', '+01:00')", "3600000")],
        call: Call::Strict(|values| {
            let Value::Timestamp(time) = values[0] else { return Ok(Value::Null) };
            let moment =
                jiff::Timestamp::from_millisecond(time).map_err(|error| Fault::new(error.to_string()))?;
            let seconds = |zone: TimeZone| i64::from(zone.to_offset(moment).seconds());
            let moved = seconds(zone(values.get(2), utc)?) - seconds(zone(values.get(1), utc)?);
            Ok(Value::Timestamp(time + moved * 1000))
        }),
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_time_zone_is_the_system_one() {
        let call = |name: &str, values: &[Value]| {
            let function = ALL.iter().find(|function| function.name == name).unwrap();
            let Call::Strict(call) = function.call else { panic!("{name} takes no nulls") };
            call(values).unwrap()
        };
        let pattern = Value::text("yyyy-MM-dd HH:mm");
        let expected = jiff::Timestamp::UNIX_EPOCH.to_zoned_datetime(TimeZone::system());
        let text = call("TIMESTAMPTOSTRING", &[Value::Bigint(0), pattern.clone()]);
        assert_eq!(text, Value::text(expected.strftime("%Y-%m-%d %H:%M").to_string()));
        assert_eq!(call("STRINGTOTIMESTAMP", &[text, pattern]), Value::Bigint(0));
    }
}
