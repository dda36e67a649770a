//! Functions of dates and times.

use super::super::{Call, Fault, Function};
use super::volatile::today;
use crate::types::Value;

const DAY_MS: i64 = 86_400_000;

/// Milliseconds of a unit such as `HOURS`.
fn unit(value: &Value) -> Result<i64, Fault> {
    let name = value.as_text().unwrap_or_default();
    milliseconds_of(name).ok_or_else(|| Fault::new(format!("{name} is not a unit of time: {UNITS}")))
}

/// The units of time, which have no quotes in SQL.
pub(crate) const UNITS: &str = "DAYS, HOURS, MINUTES, SECONDS, MILLISECONDS";

/// Milliseconds of a unit, which may be written as `DAY` or `days`.
pub(crate) fn milliseconds_of(unit: &str) -> Option<i64> {
    Some(match unit.to_ascii_uppercase().trim_end_matches('S') {
        "MILLISECOND" => 1,
        "SECOND" => 1000,
        "MINUTE" => 60_000,
        "HOUR" => 3_600_000,
        "DAY" => DAY_MS,
        _ => return None,
    })
}

/// Adds the duration in the first two arguments to the third one, or subtracts it.
fn moved(values: &[Value], sign: i64) -> Result<Value, Fault> {
    let out_of_range = || Fault::new("the time is out of range");
    let by = unit(&values[0])?
        .checked_mul(values[1].as_whole().unwrap_or_default() * sign)
        .ok_or_else(out_of_range)?;
    Ok(match &values[2] {
        Value::Timestamp(time) => Value::Timestamp(time.checked_add(by).ok_or_else(out_of_range)?),
        Value::Date(days) => {
            let time = (i64::from(*days) * DAY_MS).checked_add(by).ok_or_else(out_of_range)?;
            Value::Date(i32::try_from(time / DAY_MS).map_err(|_| out_of_range())?)
        }
        Value::Time(time) => Value::Time((i64::from(*time) + by % DAY_MS).rem_euclid(DAY_MS) as i32),
        _ => Value::Null,
    })
}

/// A function that adds a duration to a date or time, or subtracts it.
macro_rules! moving {
    ($name:literal, $signature:literal, $sign:literal, $help:literal, $example:literal, $value:literal) => {
        Function {
            name: $name,
            help: $help,
            signatures: &[$signature],
            examples: &[($example, $value)],
            call: Call::Strict(|values| moved(values, $sign)),
        }
    };
}

pub(super) const ALL: &[Function] = &[
    moving!(
        "TIMESTAMPADD",
        "(UNIT, INT, TIMESTAMP) TIMESTAMP",
        1,
        "Adds the given number of time units to a timestamp.",
        "TIMESTAMPADD(SECONDS, 2, CAST('1970-01-01T00:00:01' AS TIMESTAMP))",
        "3000"
    ),
    moving!(
        "TIMESTAMPSUB",
        "(UNIT, INT, TIMESTAMP) TIMESTAMP",
        -1,
        "Subtracts the given number of time units from a timestamp.",
        "TIMESTAMPSUB(SECONDS, 1, CAST('1970-01-01T00:00:01' AS TIMESTAMP))",
        "0"
    ),
    moving!(
        "DATEADD",
        "(UNIT, INT, DATE) DATE",
        1,
        "Adds the given number of time units to a date.",
        "DATEADD(DAYS, 2, CAST('1970-01-02' AS DATE))",
        "3"
    ),
    moving!(
        "DATESUB",
        "(UNIT, INT, DATE) DATE",
        -1,
        "Subtracts the given number of time units from a date.",
        "DATESUB(DAYS, 1, CAST('1970-01-02' AS DATE))",
        "0"
    ),
    moving!(
        "TIMEADD",
        "(UNIT, INT, TIME) TIME",
        1,
        "Adds the given number of time units to a time of day.",
        "TIMEADD(HOURS, 25, CAST('01:00' AS TIME))",
        "7200000"
    ),
    moving!(
        "TIMESUB",
        "(UNIT, INT, TIME) TIME",
        -1,
        "Subtracts the given number of time units from a time of day.",
        "TIMESUB(HOURS, 2, CAST('01:00' AS TIME))",
        "82800000"
    ),
    Function {
        name: "FROM_UNIXTIME",
        help: "Converts a number of milliseconds since 1970 to a timestamp.",
        signatures: &["(BIGINT) TIMESTAMP"],
        examples: &[("CAST(FROM_UNIXTIME(1000) AS VARCHAR)", "\"1970-01-01T00:00:01.000\"")],
        call: Call::Strict(|values| Ok(Value::Timestamp(values[0].as_whole().unwrap_or_default()))),
    },
    Function {
        name: "FROM_DAYS",
        help: "Converts a number of days since 1970-01-01 to a date.",
        signatures: &["(INT) DATE"],
        examples: &[("CAST(FROM_DAYS(31) AS VARCHAR)", "\"1970-02-01\"")],
        call: Call::Strict(|values| Ok(Value::Date(values[0].as_whole().unwrap_or_default() as i32))),
    },
    Function {
        name: "UNIX_TIMESTAMP",
        help: "Converts a timestamp to milliseconds since 1970. Without an argument, it uses the current time.",
        signatures: &["(TIMESTAMP) BIGINT", "() BIGINT"],
        examples: &[("UNIX_TIMESTAMP(FROM_UNIXTIME(1000))", "1000")],
        call: Call::Strict(|values| {
            Ok(Value::Bigint(if let [Value::Timestamp(time)] = values { *time } else { ottla_io::now_ms() }))
        }),
    },
    Function {
        name: "UNIX_DATE",
        help: "Converts a date to the number of days since 1970-01-01. Without an argument, it uses the current date in the \
               server's time zone.",
        signatures: &["(DATE) INT", "() INT"],
        examples: &[("UNIX_DATE(FROM_DAYS(31))", "31")],
        call: Call::Strict(|values| {
            Ok(Value::Integer(if let [Value::Date(days)] = values { *days } else { today() }))
        }),
    },
];
