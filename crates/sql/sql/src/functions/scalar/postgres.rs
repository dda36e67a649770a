//! Functions of PostgreSQL that ksqlDB lacks, or has under other names.

use jiff::civil::{Date, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _, ZonedDateTime};

use super::super::{Call, Fault, Function};
use crate::types::{Value, time_zone};

/// A field of `DATE_PART`. Those up to `Year` are also the units of `DATE_TRUNC`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimeField {
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    DayOfWeek,
    IsoDayOfWeek,
    DayOfYear,
    IsoYear,
    Epoch,
}

const FIELDS: [(&str, TimeField); 13] = [
    ("second", TimeField::Second),
    ("minute", TimeField::Minute),
    ("hour", TimeField::Hour),
    ("day", TimeField::Day),
    ("week", TimeField::Week),
    ("month", TimeField::Month),
    ("quarter", TimeField::Quarter),
    ("year", TimeField::Year),
    ("dow", TimeField::DayOfWeek),
    ("isodow", TimeField::IsoDayOfWeek),
    ("doy", TimeField::DayOfYear),
    ("isoyear", TimeField::IsoYear),
    ("epoch", TimeField::Epoch),
];

impl TimeField {
    /// The field of `DATE_PART` with this name.
    pub(crate) fn parse(name: &str) -> Result<Self, Fault> {
        Self::find(name, Self::Epoch)
    }

    /// The unit of `DATE_TRUNC` with this name.
    pub(crate) fn unit(name: &str) -> Result<Self, Fault> {
        Self::find(name, Self::Year)
    }

    fn find(name: &str, last: Self) -> Result<Self, Fault> {
        let fields = || FIELDS.iter().filter(|(_, field)| *field <= last);
        let singular = name.strip_suffix(['s', 'S']).unwrap_or(name);
        let found = fields().find(|(other, _)| other.eq_ignore_ascii_case(singular));
        found.map(|(_, field)| *field).ok_or_else(|| {
            let names: Vec<&str> = fields().map(|(name, _)| *name).collect();
            Fault::new(format!("'{name}' is not one of {}", names.join(", ")))
        })
    }

    /// Whether its values have no fractions.
    pub(crate) const fn is_whole(self) -> bool {
        !matches!(self, Self::Second | Self::Epoch)
    }
}

/// The time in the second argument, in the time zone of the third or in UTC.
fn zoned(values: &[Value]) -> Result<ZonedDateTime, Fault> {
    let milliseconds = match values[1] {
        Value::Timestamp(time) | Value::Bigint(time) => time,
        Value::Date(days) => i64::from(days) * 86_400_000,
        _ => return Err(Fault::new("the argument is not a time")),
    };
    let zone = values.get(2).and_then(Value::as_text).map_or(Some(TimeZone::UTC), time_zone);
    let zone = zone.ok_or_else(|| Fault::new("the time zone is unknown"))?;
    Ok(Timestamp::from_millisecond(milliseconds).map_err(fault)?.to_zoned_datetime(zone))
}

fn fault(error: jiff::Error) -> Fault {
    Fault::new(error.to_string())
}

fn truncated(time: &ZonedDateTime, unit: TimeField) -> Result<i64, jiff::Error> {
    let date = time.date();
    let first_day = match unit {
        TimeField::Day => date,
        TimeField::Week => date.checked_sub(date.weekday().to_monday_zero_offset().days())?,
        TimeField::Month => date.first_of_month(),
        TimeField::Quarter => Date::new(date.year(), (date.month() - 1) / 3 * 3 + 1, 1)?,
        TimeField::Year => date.first_of_year(),
        // The offset stays, since an hour occurs twice when summer time ends.
        _ => {
            let length = match unit {
                TimeField::Hour => 3_600_000,
                TimeField::Minute => 60_000,
                _ => 1000,
            };
            let milliseconds = time.timestamp().as_millisecond();
            let local = milliseconds + i64::from(time.offset().seconds()) * 1000;
            return Ok(milliseconds - local.rem_euclid(length));
        }
    };
    Ok(first_day
        .to_datetime(Time::midnight())
        .to_zoned_datetime(time.time_zone().clone())?
        .timestamp()
        .as_millisecond())
}

fn part(time: &ZonedDateTime, field: TimeField) -> f64 {
    match field {
        TimeField::Second => {
            f64::from(i32::from(time.second()) * 1000 + i32::from(time.millisecond())) / 1000.0
        }
        TimeField::Minute => time.minute().into(),
        TimeField::Hour => time.hour().into(),
        TimeField::Day => time.day().into(),
        TimeField::Week => time.date().iso_week_date().week().into(),
        TimeField::Month => time.month().into(),
        TimeField::Quarter => ((time.month() + 2) / 3).into(),
        TimeField::Year => time.year().into(),
        TimeField::DayOfWeek => time.weekday().to_sunday_zero_offset().into(),
        TimeField::IsoDayOfWeek => time.weekday().to_monday_one_offset().into(),
        TimeField::DayOfYear => time.day_of_year().into(),
        TimeField::IsoYear => time.date().iso_week_date().year().into(),
        TimeField::Epoch => time.timestamp().as_millisecond() as f64 / 1000.0,
    }
}

fn text(values: &[Value]) -> &str {
    values[0].as_text().unwrap_or_default()
}

pub(super) const ALL: &[Function] = &[
    Function {
        name: "UPPER",
        help: "Converts a string to uppercase, like `UCASE`.",
        signatures: &["(VARCHAR) VARCHAR"],
        examples: &[("UPPER('aB')", "\"AB\"")],
        call: Call::Strict(|values| Ok(Value::text(text(values).to_uppercase()))),
    },
    Function {
        name: "LOWER",
        help: "Converts a string to lowercase, like `LCASE`.",
        signatures: &["(VARCHAR) VARCHAR"],
        examples: &[("LOWER('aB')", "\"ab\"")],
        call: Call::Strict(|values| Ok(Value::text(text(values).to_lowercase()))),
    },
    Function {
        name: "NOW",
        help: "Returns the current time. In a pull query, this is the time at which the query started. In other queries, it \
               is the time at which the row is processed.",
        signatures: &["() TIMESTAMP"],
        examples: &[("NOW() - INTERVAL '1 hour' > TIMESTAMP '2020-01-31 10:00'", "true")],
        call: Call::Strict(|_| Ok(Value::Timestamp(ottla_io::now_ms()))),
    },
    Function {
        name: "DATE_TRUNC",
        help: "Truncates a time to the start of its second, minute, hour, day, week (Monday), month, quarter or year, in UTC \
               or in the given time zone. A `BIGINT` argument such as `ROWTIME` is read as milliseconds since 1970.",
        signatures: &[
            "(VARCHAR, TIMESTAMP) TIMESTAMP",
            "(VARCHAR, BIGINT) TIMESTAMP",
            "(VARCHAR, DATE) TIMESTAMP",
            "(VARCHAR, TIMESTAMP, VARCHAR) TIMESTAMP",
            "(VARCHAR, BIGINT, VARCHAR) TIMESTAMP",
        ],
        examples: &[
            ("DATE_TRUNC('minute', 90000)", "60000"),
            ("DATE_TRUNC('week', DATE '2026-12-26')::TEXT", "\"2026-12-21T00:00:00.000\""),
            (
                "DATE_TRUNC('day', TIMESTAMP '2026-12-22 23:30', 'Europe/Berlin')::TEXT",
                "\"2026-12-22T23:00:00.000\"",
            ),
        ],
        call: Call::Strict(|values| {
            truncated(&zoned(values)?, TimeField::unit(text(values))?).map(Value::Timestamp).map_err(fault)
        }),
    },
    Function {
        name: "DATE_PART",
        help: "Returns one field of a time, in UTC. You can also write `EXTRACT(field FROM time)`. The fields are second, \
               minute, hour, day, week, month, quarter, year, dow (0 is Sunday), isodow (1 is Monday), doy, isoyear and epoch \
               (seconds since 1970). The result is a `DOUBLE` for second and epoch, and a `BIGINT` for all other fields.",
        signatures: &["(VARCHAR, TIMESTAMP) DOUBLE", "(VARCHAR, BIGINT) DOUBLE", "(VARCHAR, DATE) DOUBLE"],
        examples: &[("EXTRACT(DOW FROM DATE '2026-12-22')", "2"), ("DATE_PART('second', 61500)", "1.5")],
        call: Call::Strict(|values| {
            Ok(Value::Double(part(&zoned(values)?, TimeField::parse(text(values))?)))
        }),
    },
];
