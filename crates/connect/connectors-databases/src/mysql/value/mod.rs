//! Values of columns to Connect's: one way for snapshots, for the log and for defaults.

mod kind;
mod parse;
mod schema;

use std::net::Ipv4Addr;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use bytestring::ByteString;
use ottla_connect_data::{Decimal, Schema, Value};
use ottla_debezium::time::{Date, DateTime, Time};
use ottla_debezium::values::{binary, date, padded, structure, time_of_day, timestamp};
use ottla_debezium::{BinaryMode, DecimalMode, TimeMode};
use ottla_java::date::day_of;

use super::charset::Charset;
use super::datum::{Datum, Day};

pub(super) use self::kind::Kind;

/// The `*.handling.mode` keys and their like.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Modes {
    /// `decimal.handling.mode`
    pub decimal: DecimalMode,
    /// `time.precision.mode`
    pub time: TimeMode,
    /// `binary.handling.mode`
    pub binary: BinaryMode,
    /// `bigint.unsigned.handling.mode=precise`
    pub has_precise_bigints: bool,
    /// `enable.time.adjuster`: years of two digits belong to 1970 to 2069.
    pub adjusts_years: bool,
}

/// Why a value cannot become part of an event. The message names no data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    /// The value is not what the type promises.
    #[error("the value has an unknown format")]
    Form,
    /// The range of nanoseconds in 64 bits ends.
    #[error(
        "nanosecond timestamps only cover the years 1677 to 2262; set time.precision.mode=adaptive_time_microseconds to support all dates"
    )]
    Nanoseconds,
    /// Times can be negative, or longer than a day.
    #[error(
        "the value is not a time of day; set time.precision.mode=adaptive_time_microseconds to support all TIME values"
    )]
    Duration,
}

const DAY_MICROS: i64 = 86_400_000_000;

impl Kind {
    /// The value for what the log or the snapshot has. Dates that do not exist, such as `0000-00-00`, are null. `schema` is the one that
    /// [`Kind::schema`] made for these modes.
    pub(super) fn value(
        &self,
        datum: &Datum,
        charset: Charset,
        schema: &Arc<Schema>,
        modes: &Modes,
    ) -> Result<Value, ValueError> {
        match (self, datum) {
            (_, Datum::Null) => Ok(Value::Null),
            (Self::Integer { size, is_unsigned }, _) => integer(datum, *size, *is_unsigned, modes),
            (Self::Year, Datum::Signed(year)) => {
                i32::try_from(*year).map(Value::from).map_err(|_| ValueError::Form)
            }
            (Self::Float, _) => float(datum),
            (Self::Double, _) => double(datum),
            (Self::Decimal { scale, .. }, Datum::Decimal(text)) => decimal(text, *scale, modes.decimal),
            (Self::Bits(1), Datum::Unsigned(bits)) => Ok((*bits != 0).into()),
            (Self::Bits(length), Datum::Unsigned(bits)) => {
                let length = usize::from(*length).div_ceil(8).min(8);
                Ok(bits.to_le_bytes()[..length].to_vec().into())
            }
            (Self::Text | Self::Json, Datum::Bytes(bytes)) => Ok(charset.decode(bytes).into()),
            (Self::Bytes { length }, Datum::Bytes(bytes)) => Ok(binary(filled(bytes, *length), modes.binary)),
            (Self::Enum(_) | Self::Set(_), Datum::Bytes(bytes)) => Ok(charset.decode(bytes).into()),
            (Self::Enum(labels), Datum::Unsigned(place)) => Ok(label(labels, *place).into()),
            (Self::Set(labels), Datum::Unsigned(bits)) => Ok(chosen(labels, *bits).into()),
            (Self::Point | Self::Geometry, Datum::Bytes(bytes)) => {
                geometry(bytes, *self == Self::Point, schema).ok_or(ValueError::Form)
            }
            (Self::Uuid, Datum::Bytes(bytes)) => Ok(ottla_java::uuid::text(&filled(bytes, 16)[..16]).into()),
            (Self::Address(length), Datum::Bytes(bytes)) => {
                address(&filled(bytes, (*length).into())).map(Value::from).ok_or(ValueError::Form)
            }
            (Self::Vector, Datum::Bytes(bytes)) => {
                let (numbers, _) = bytes.as_chunks::<4>();
                Ok(Value::Array(numbers.iter().map(|number| f32::from_le_bytes(*number).into()).collect()))
            }
            _ => self.time(datum, modes),
        }
    }

    /// Why the event's value differs from the server's, and the remedy; none if it is the same.
    pub(super) fn flaw(&self, datum: &Datum, modes: &Modes) -> Option<&'static str> {
        const NO_DATE: &str = "a date that does not exist, such as 0000-00-00, became null, a default or another day in events: correct \
         such dates in the table, or exclude the column with column.exclude.list";
        match datum {
            Datum::Timestamp(None, _) => Some(NO_DATE),
            Datum::Date(day) | Datum::DateTime(day, _) => {
                if day_of(day.year.into(), day.month.into(), day.day.into()).is_none() {
                    return Some(NO_DATE);
                }
                (day.year < 100 && modes.adjusts_years).then_some(
                    "a year below 100 was converted to a year between 1970 and 2069 in events: set enable.time.adjuster=false, and read the \
                     table again",
                )
            }
            Datum::Unsigned(number) if matches!(self, Self::Integer { .. }) && !modes.has_precise_bigints => {
                i64::try_from(*number).is_err().then_some(
                    "a BIGINT UNSIGNED value became negative in events: set bigint.unsigned.handling.mode=precise, and read the table again",
                )
            }
            _ => None,
        }
    }

    fn time(&self, datum: &Datum, modes: &Modes) -> Result<Value, ValueError> {
        match (self, datum) {
            (Self::Date, Datum::Date(day)) => {
                Ok(modes.date(*day).map_or(Value::Null, |day| date(day, modes.time)))
            }
            (Self::DateTime(digits), Datum::DateTime(day, micros)) => {
                let Some(date) = modes.date(*day) else { return Ok(Value::Null) };
                let time = DateTime::Finite(date, Time { micros: *micros });
                timestamp(time, (*digits).into(), modes.time).ok_or(ValueError::Nanoseconds)
            }
            (Self::Timestamp(_), Datum::Timestamp(None, _)) => Ok(Value::Null),
            (Self::Timestamp(_), Datum::Timestamp(Some(micros), digits)) => {
                Ok(DateTime::from_micros(*micros).zoned(digits.map(usize::from)).into())
            }
            (Self::Time(_), Datum::Time(micros)) if modes.time == TimeMode::AdaptiveTimeMicroseconds => {
                Ok((*micros).into())
            }
            (Self::Time(digits), Datum::Time(micros)) if (0..DAY_MICROS).contains(micros) => {
                Ok(time_of_day(Time { micros: *micros }, (*digits).into(), modes.time))
            }
            (Self::Time(_), Datum::Time(_)) => Err(ValueError::Duration),
            _ => Err(ValueError::Form),
        }
    }

    /// What Debezium writes where a column that is NOT NULL has no value and no default.
    pub(super) fn zero(&self, schema: &Arc<Schema>, modes: &Modes) -> Value {
        let epoch = Day { year: 1970, month: 1, day: 1 };
        let datum = match self {
            Self::Integer { is_unsigned: false, .. } | Self::Year => Datum::Signed(0),
            Self::Integer { .. } | Self::Bits(_) | Self::Enum(_) | Self::Set(_) => Datum::Unsigned(0),
            Self::Float | Self::Double => Datum::Double(0.0),
            Self::Decimal { .. } => Datum::Decimal("0".to_owned()),
            Self::Date => Datum::Date(epoch),
            Self::DateTime(_) => Datum::DateTime(epoch, 0),
            Self::Timestamp(_) => Datum::Timestamp(Some(0), None),
            Self::Time(_) => Datum::Time(0),
            Self::Json => Datum::Bytes(Bytes::from_static(b"{}")),
            // An empty collection.
            Self::Point | Self::Geometry => {
                Datum::Bytes(Bytes::from_static(b"\0\0\0\0\x01\x07\0\0\0\0\0\0\0"))
            }
            Self::Text | Self::Bytes { .. } | Self::Vector | Self::Uuid | Self::Address(_) => {
                Datum::Bytes(Bytes::new())
            }
        };
        self.value(&datum, Charset::Utf8, schema, modes).unwrap_or_default()
    }
}

impl Modes {
    fn year(&self, year: i16) -> i16 {
        match year {
            0..=69 if self.adjusts_years => year + 2000,
            70..=99 if self.adjusts_years => year + 1900,
            _ => year,
        }
    }

    /// None if there is no such day.
    fn date(&self, day: Day) -> Option<Date> {
        let year = self.year(i16::try_from(day.year).ok()?);
        if day.day > 0 { Date::of(year.into(), day.month.into(), day.day.into()) } else { None }
    }
}

fn integer(datum: &Datum, size: u8, is_unsigned: bool, modes: &Modes) -> Result<Value, ValueError> {
    let number = match datum {
        Datum::Signed(number) => *number,
        // Debezium's 64 bits have a sign.
        Datum::Unsigned(number) => number.cast_signed(),
        _ => return Err(ValueError::Form),
    };
    let narrow = |_| ValueError::Form;
    Ok(match (size, is_unsigned) {
        (1, false) => i8::try_from(number).map_err(narrow)?.into(),
        (1, true) | (2, false) => i16::try_from(number).map_err(narrow)?.into(),
        (2, true) | (3, _) | (4, false) => i32::try_from(number).map_err(narrow)?.into(),
        (8, true) if modes.has_precise_bigints => {
            decimal(&number.cast_unsigned().to_string(), 0, DecimalMode::Precise)?
        }
        _ => number.into(),
    })
}

#[expect(clippy::cast_possible_truncation, reason = "the column has no more digits")]
const fn narrow(number: f64) -> f32 {
    number as f32
}

fn float(datum: &Datum) -> Result<Value, ValueError> {
    match datum {
        Datum::Float(number) => Ok((*number).into()),
        Datum::Double(number) => Ok(narrow(*number).into()),
        _ => Err(ValueError::Form),
    }
}

fn double(datum: &Datum) -> Result<Value, ValueError> {
    match datum {
        Datum::Float(number) => Ok(f64::from(*number).into()),
        Datum::Double(number) => Ok((*number).into()),
        _ => Err(ValueError::Form),
    }
}

fn decimal(text: &str, scale: u8, mode: DecimalMode) -> Result<Value, ValueError> {
    match mode {
        DecimalMode::Precise => {
            let number = text.parse::<Decimal>().map_err(|_| ValueError::Form)?;
            Ok(number.with_scale(scale.into()).ok_or(ValueError::Form)?.unscaled().into())
        }
        DecimalMode::Double => text.parse::<f64>().map(Value::from).map_err(|_| ValueError::Form),
        DecimalMode::String => Ok(padded(text, scale.into()).into()),
    }
}

/// The log cuts the zeros at the end of BINARY.
fn filled(bytes: &Bytes, length: usize) -> Bytes {
    if bytes.len() >= length {
        return bytes.clone();
    }
    let mut filled = bytes.to_vec();
    filled.resize(length, 0);
    filled.into()
}

/// As MariaDB prints it in snapshots: two colons stand for the first of the longest runs of zeros, also for a single zero.
fn address(bytes: &[u8]) -> Option<String> {
    let version_4 = Ipv4Addr::from(*bytes.last_chunk::<4>()?);
    if bytes.len() == 4 {
        return Some(version_4.to_string());
    }
    let groups: Vec<_> = bytes.as_chunks::<2>().0.iter().map(|group| u16::from_be_bytes(*group)).collect();
    let zeros = |start: usize| groups[start..].iter().take_while(|group| **group == 0).count();
    let start = (0..groups.len()).rev().max_by_key(|start| zeros(*start))?;
    let joined =
        |groups: &[u16]| groups.iter().map(|group| format!("{group:x}")).collect::<Vec<_>>().join(":");
    Some(match (start, zeros(start)) {
        (_, 0) => joined(&groups),
        (0, 6) => format!("::{version_4}"),
        (0, 5) if groups.get(5) == Some(&0xFFFF) => format!("::ffff:{version_4}"),
        (_, count) => format!("{}::{}", joined(&groups[..start]), joined(&groups[start + count..])),
    })
}

/// The first text has the number 1; 0 stands for a text that was refused.
fn label(labels: &[ByteString], place: u64) -> ByteString {
    let place = usize::try_from(place).ok().and_then(|place| place.checked_sub(1));
    place.and_then(|place| labels.get(place)).cloned().unwrap_or_default()
}

fn chosen(labels: &[ByteString], bits: u64) -> String {
    let is_chosen = |(at, _): &(usize, &ByteString)| bits >> at & 1 == 1;
    let chosen = labels.iter().take(64).enumerate().filter(is_chosen);
    chosen.map(|(_, label)| &**label).collect::<Vec<_>>().join(",")
}

/// The number of the coordinate system, 0 for none, and the shape in the well-known binary form.
fn geometry(bytes: &Bytes, is_point: bool, schema: &Arc<Schema>) -> Option<Value> {
    let mut wkb = bytes.clone();
    let system = wkb.try_get_i32_le().ok()?;
    let system = Value::from(Some(system).filter(|system| *system != 0));
    if !is_point {
        return Some(structure(schema, vec![wkb.into(), system, Value::Null]));
    }
    let mut point = wkb.clone();
    let is_high_first = point.try_get_u8().ok()? == 0;
    let kind = if is_high_first { point.try_get_u32() } else { point.try_get_u32_le() }.ok()?;
    let mut number = || if is_high_first { point.try_get_f64() } else { point.try_get_f64_le() }.ok();
    let (x, y) = (number()?, number()?);
    (kind == 1).then(|| structure(schema, vec![x.into(), y.into(), wkb.into(), system]))
}

#[cfg(test)]
pub(super) const MODES: Modes = Modes {
    decimal: DecimalMode::Precise,
    time: TimeMode::AdaptiveTimeMicroseconds,
    binary: BinaryMode::Bytes,
    has_precise_bigints: false,
    adjusts_years: true,
};

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(kind: &Kind, datum: &Datum, expected: impl Into<Value>) {
        let schema = kind.schema(&MODES).shared();
        assert_eq!(kind.value(datum, Charset::Utf8, &schema, &MODES), Ok(expected.into()), "{kind:?}");
    }

    #[test]
    fn bits_have_the_lowest_byte_first() {
        check(&Kind::Bits(1), &Datum::Unsigned(1), true);
        check(&Kind::Bits(10), &Datum::Unsigned(0x201), vec![1, 2]);
        check(&Kind::Bits(8), &Datum::Unsigned(0), vec![0]);
    }

    #[test]
    fn dates_that_do_not_exist_are_null() {
        check(&Kind::Date, &Datum::Date(Day::default()), Value::Null);
        check(&Kind::Date, &Datum::Date(Day { year: 2018, month: 6, day: 20 }), 17_702);
        check(&Kind::Date, &Datum::Date(Day { year: 18, month: 6, day: 20 }), 17_702);
        check(&Kind::Timestamp(0), &Datum::Timestamp(None, Some(0)), Value::Null);
        check(&Kind::Timestamp(3), &Datum::Timestamp(Some(1_120_000), Some(3)), "1970-01-01T00:00:01.120Z");
    }

    #[test]
    fn labels_are_counted_from_one() {
        let labels: Arc<[ByteString]> = ["x".into(), "y".into(), "z".into()].into();
        check(&Kind::Enum(Arc::clone(&labels)), &Datum::Unsigned(3), "z");
        check(&Kind::Enum(Arc::clone(&labels)), &Datum::Unsigned(0), "");
        check(&Kind::Set(labels), &Datum::Unsigned(5), "x,z");
    }

    #[test]
    fn large_unsigned_numbers_are_negative_or_decimal() {
        let kind = Kind::Integer { size: 8, is_unsigned: true };
        check(&kind, &Datum::Unsigned(u64::MAX), -1_i64);
        let modes = Modes { has_precise_bigints: true, ..MODES };
        let value = kind.value(&Datum::Unsigned(255), Charset::Utf8, &kind.schema(&modes).shared(), &modes);
        assert_eq!(value, Ok(vec![0, 255].into()));
    }

    #[test]
    fn mariadbs_own_types_are_text() {
        // The log cuts zeros at the end.
        let uuid = b"\x12\x3E\x45\x67\xE8\x9B\x12\xD3\xA4\x56\x42\x66\x55\x44";
        check(&Kind::Uuid, &Datum::Bytes(Bytes::from_static(uuid)), "123e4567-e89b-12d3-a456-426655440000");
        check(&Kind::Address(4), &Datum::Bytes(Bytes::from_static(&[10])), "10.0.0.0");
        for text in
            ["::1", "::", "::1.2.3.4", "::ffff:1.2.3.4", "1::2:3:4:5:0:7", "1:0:2::", "1:2:3:4:5:6:7:8"]
        {
            check(&Kind::Address(16), &Kind::Address(16).parse(&text.into()).unwrap(), text);
        }
    }

    #[test]
    fn binary_columns_are_filled() {
        check(&Kind::Bytes { length: 3 }, &Datum::Bytes(Bytes::from_static(b"a")), b"a\0\0".to_vec());
    }
}
