//! Columns of a result: their schemas and values, as Confluent's class has them.

use bytes::Bytes;
use bytestring::ByteString;
use jiff::tz::TimeZone;
use ottla_connect_data::{Decimal, Kind, Schema, Value, logical};
use ottla_debezium::time::{Date, DateTime, Time, zoned_time};

/// A column of a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ResultColumn {
    pub(super) name: String,
    /// None for types that records do not have.
    pub(super) form: Option<ColumnForm>,
    pub(super) is_nullable: bool,
    /// Whether the server numbers its rows.
    pub(super) is_numbered: bool,
}

/// What the values of a column are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ColumnForm {
    Boolean,
    Int8,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    Decimal {
        precision: u32,
        scale: i32,
    },
    Text,
    /// As they are, as MySQL sends them.
    Bytes,
    /// As PostgreSQL's hexadecimal digits behind `\x`.
    HexBytes,
    /// As PostgreSQL's binary digits.
    Bits,
    /// As MySQL's single byte.
    BitsInByte,
    Date,
    /// A year as its first day.
    Year,
    Time,
    /// A moment, or the time of a clock in `db.timezone`.
    Timestamp {
        is_local: bool,
    },
}

/// `numeric.mapping`: which types PostgreSQL's `numeric` becomes. MySQL's has another name in JDBC, which the setting ignores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NumericMapping {
    None,
    PrecisionOnly,
    BestFit,
    BestFitEagerDouble,
}

/// Numbers of more digits do not fit into 64 bits.
const INTEGER_DIGITS: u32 = 18;
/// The scale for numbers of a column without one.
const UNKNOWN_SCALE: i32 = 127;

impl NumericMapping {
    /// The form of `numeric` with these digits; without any, each row may have others.
    pub(super) const fn form(self, digits: Option<(u32, i32)>) -> ColumnForm {
        let Some((precision, scale)) = digits else {
            return match self {
                Self::BestFit | Self::BestFitEagerDouble => ColumnForm::Float64,
                _ => ColumnForm::Decimal { precision: 0, scale: UNKNOWN_SCALE },
            };
        };
        let is_small = precision <= INTEGER_DIGITS;
        match self {
            Self::PrecisionOnly | Self::BestFit | Self::BestFitEagerDouble if scale == 0 && is_small => {
                match precision {
                    0..=2 => ColumnForm::Int8,
                    3..=4 => ColumnForm::Int16,
                    5..=9 => ColumnForm::Int32,
                    _ => ColumnForm::Int64,
                }
            }
            Self::BestFit if scale > 0 && is_small => ColumnForm::Float64,
            Self::BestFitEagerDouble if scale > 0 => ColumnForm::Float64,
            _ => ColumnForm::Decimal { precision, scale },
        }
    }
}

impl ColumnForm {
    pub(super) fn schema(self) -> Schema {
        match self {
            Self::Boolean => Kind::Boolean.into(),
            Self::Int8 | Self::Bits | Self::BitsInByte => Kind::Int8.into(),
            Self::Int16 => Kind::Int16.into(),
            Self::Int32 => Kind::Int32.into(),
            Self::Int64 => Kind::Int64.into(),
            Self::Float32 => Kind::Float32.into(),
            Self::Float64 => Kind::Float64.into(),
            Self::Text => Kind::String.into(),
            Self::Bytes | Self::HexBytes => Kind::Bytes.into(),
            Self::Decimal { precision, scale } => {
                logical::decimal(scale).with_parameter("connect.decimal.precision", precision.to_string())
            }
            Self::Date | Self::Year => logical::date(),
            Self::Time => logical::time(),
            Self::Timestamp { .. } => logical::timestamp(),
        }
    }

    /// The value of a text of the server; none if the schema has no place for it.
    pub(super) fn value(self, bytes: &Bytes, zone: &TimeZone) -> Option<Value> {
        match (self, &**bytes) {
            (Self::Bytes, _) => return Some(bytes.clone().into()),
            (Self::BitsInByte, [byte]) => return Some(byte.cast_signed().into()),
            (Self::Boolean, text) => return Some((!matches!(text, b"f" | b"0" | b"\0")).into()),
            _ => {}
        }
        let text = str::from_utf8(bytes).ok()?;
        Some(match self {
            Self::HexBytes => ottla_debezium::values::hexadecimal(text.strip_prefix("\\x")?)?.into(),
            Self::Bits => u8::from_str_radix(text, 2).ok()?.cast_signed().into(),
            Self::BitsInByte => return None,
            Self::Int8 => text.parse::<i8>().ok()?.into(),
            Self::Int16 => text.parse::<i16>().ok()?.into(),
            Self::Int32 => text.parse::<i32>().ok()?.into(),
            Self::Int64 => text.parse::<i64>().ok()?.into(),
            Self::Float32 => text.parse::<f32>().ok()?.into(),
            Self::Float64 => text.parse::<f64>().ok()?.into(),
            Self::Decimal { scale, .. } => text.parse::<Decimal>().ok()?.with_scale(scale)?.unscaled().into(),
            Self::Date => i32::try_from(Date::parse(text)?.days).ok()?.into(),
            Self::Year => i32::try_from(Date::of(text.parse().ok()?, 1, 1)?.days).ok()?.into(),
            Self::Time => {
                let has_offset = text.get(1..).is_some_and(|rest| rest.contains(['+', '-']));
                let utc = if has_offset { zoned_time(text)? } else { text.to_owned() };
                i32::try_from(Time::parse(utc.trim_end_matches('Z'))?.micros / 1000).ok()?.into()
            }
            Self::Timestamp { is_local } => micros(text, is_local, zone)?.div_euclid(1000).into(),
            _ => ByteString::from(text).into(),
        })
    }
}

/// Microseconds since 1970 of a date and time, which is one of a clock in this zone or else in UTC.
pub(super) fn micros(text: &str, is_local: bool, zone: &TimeZone) -> Option<i64> {
    let micros = DateTime::parse(text.trim_end_matches("+00"))?.micros();
    if !is_local || *zone == TimeZone::UTC {
        return Some(micros);
    }
    let clock = jiff::Timestamp::from_microsecond(micros).ok()?.to_zoned_datetime(TimeZone::UTC).datetime();
    Some(zone.to_timestamp(clock).ok()?.as_microsecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(form: ColumnForm, text: &'static str) -> Option<Value> {
        form.value(&Bytes::from_static(text.as_bytes()), &TimeZone::UTC)
    }

    #[test]
    fn values_are_those_of_confluents_class() {
        for (form, text, expected) in [
            (ColumnForm::Boolean, "t", Value::from(true)),
            (ColumnForm::Boolean, "\0", false.into()),
            (ColumnForm::Bits, "00011", 3_i8.into()),
            (ColumnForm::BitsInByte, "\x15", 21_i8.into()),
            (ColumnForm::BitsInByte, "1", 49_i8.into()),
            (ColumnForm::BitsInByte, "t", 116_i8.into()),
            (ColumnForm::Bytes, "\\x41", b"\\x41".to_vec().into()),
            (ColumnForm::Float32, "1.1", 1.1_f32.into()),
            (ColumnForm::Decimal { precision: 5, scale: 2 }, "1.25", vec![125_u8].into()),
            (ColumnForm::HexBytes, "\\x00ff", vec![0_u8, 255].into()),
            (ColumnForm::Date, "2020-02-29", 18_321.into()),
            (ColumnForm::Year, "2020", 18_262.into()),
            (ColumnForm::Time, "12:34:56.789123", 45_296_789.into()),
            (
                ColumnForm::Timestamp { is_local: true },
                "2018-06-20 15:37:03.123456",
                1_529_509_023_123_i64.into(),
            ),
            (
                ColumnForm::Timestamp { is_local: false },
                "2018-06-20 15:37:03+00",
                1_529_509_023_000_i64.into(),
            ),
        ] {
            assert_eq!(value(form, text), Some(expected), "{text}");
        }
        assert_eq!(value(ColumnForm::Int64, "18446744073709551615"), None);
        assert_eq!(value(ColumnForm::Time, "-12:00:00"), None);
    }

    #[test]
    fn clocks_of_a_zone_tell_moments() {
        let offset = TimeZone::fixed(jiff::tz::offset(2));
        assert_eq!(micros("1970-01-01 02:00:01", true, &offset), Some(1_000_000));
        assert_eq!(micros("1970-01-01 02:00:01", false, &offset), Some(7_201_000_000));
    }

    #[test]
    fn numbers_follow_the_mapping() {
        let decimal = |precision, scale| ColumnForm::Decimal { precision, scale };
        for (mapping, digits, expected) in [
            (NumericMapping::None, Some((5, 0)), decimal(5, 0)),
            (NumericMapping::None, None, decimal(0, 127)),
            (NumericMapping::PrecisionOnly, Some((5, 0)), ColumnForm::Int32),
            (NumericMapping::PrecisionOnly, Some((5, 2)), decimal(5, 2)),
            (NumericMapping::BestFit, Some((18, 0)), ColumnForm::Int64),
            (NumericMapping::BestFit, Some((20, 0)), decimal(20, 0)),
            (NumericMapping::BestFit, Some((18, 4)), ColumnForm::Float64),
            (NumericMapping::BestFit, Some((20, 4)), decimal(20, 4)),
            (NumericMapping::BestFitEagerDouble, Some((20, 4)), ColumnForm::Float64),
            (NumericMapping::BestFit, None, ColumnForm::Float64),
        ] {
            assert_eq!(mapping.form(digits), expected, "{mapping:?} {digits:?}");
        }
    }
}
