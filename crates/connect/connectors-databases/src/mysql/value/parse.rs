//! Text of the server, in snapshots and defaults, to what the log would have.

use std::net::IpAddr;

use bytes::Bytes;
use ottla_debezium::time::{DateTime, Time};
use ottla_debezium::values::hexadecimal;

use super::super::datum::{Datum, Day};
use super::super::definition::DefaultValue;
use super::Kind;

impl Kind {
    /// Reads a value of a snapshot. None if it has an unknown form.
    pub(in super::super) fn parse(&self, bytes: &Bytes) -> Option<Datum> {
        let text = || std::str::from_utf8(bytes).ok();
        Some(match self {
            Self::Integer { is_unsigned: true, .. } => Datum::Unsigned(text()?.parse().ok()?),
            // YEAR(2) of MariaDB.
            Self::Year if bytes.len() == 2 => {
                let year: i64 = text()?.parse().ok()?;
                Datum::Signed(year + if year < 70 { 2000 } else { 1900 })
            }
            Self::Integer { .. } | Self::Year => Datum::Signed(text()?.parse().ok()?),
            Self::Float | Self::Double => Datum::Double(text()?.parse().ok()?),
            Self::Decimal { .. } => {
                // ZEROFILL puts zeros in front.
                let digits = text()?.trim_start_matches('0');
                let zero = if digits.is_empty() || digits.starts_with('.') { "0" } else { "" };
                Datum::Decimal(format!("{zero}{digits}"))
            }
            Self::Bits(_) => {
                Datum::Unsigned(bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
            }
            Self::Date => Datum::Date(day(text()?)?),
            Self::DateTime(_) => {
                let (day, micros) = day_and_time(text()?)?;
                Datum::DateTime(day, micros)
            }
            Self::Timestamp(_) => {
                let text = text()?;
                let is_zero = day_and_time(text)?.0 == Day::default();
                let time = if is_zero { None } else { Some(DateTime::parse(text)?.micros()) };
                Datum::Timestamp(time, None)
            }
            Self::Time(_) => Datum::Time(duration(text()?)?),
            Self::Uuid => Datum::Bytes(hexadecimal(&text()?.replace('-', ""))?),
            Self::Address(_) => match text()?.parse().ok()? {
                IpAddr::V4(address) => Datum::Bytes(Bytes::copy_from_slice(&address.octets())),
                IpAddr::V6(address) => Datum::Bytes(Bytes::copy_from_slice(&address.octets())),
            },
            _ => Datum::Bytes(bytes.clone()),
        })
    }

    /// Reads the default of a column.
    pub(in super::super) fn default_datum(&self, default: &DefaultValue, is_nullable: bool) -> Option<Datum> {
        match (self, default) {
            // Debezium does not read the defaults of identifiers.
            (_, DefaultValue::None) | (Self::Uuid, _) => None,
            (Self::Timestamp(_), DefaultValue::Now) if is_nullable => None,
            (Self::Timestamp(_) | Self::DateTime(_), DefaultValue::Now) => {
                self.parse(&Bytes::from_static(b"1970-01-01 00:00:00"))
            }
            (_, DefaultValue::Now) => None,
            (Self::Bits(_), DefaultValue::Text(digits)) => {
                u64::from_str_radix(digits, 2).ok().map(Datum::Unsigned)
            }
            (_, DefaultValue::Text(text)) => {
                let datum = self.parse(&Bytes::copy_from_slice(text.as_bytes()))?;
                Some(match (self, datum) {
                    // Debezium writes all digits of the column in defaults.
                    (Self::Timestamp(digits), Datum::Timestamp(time, _)) => {
                        Datum::Timestamp(time, Some(*digits))
                    }
                    (_, datum) => datum,
                })
            }
        }
    }
}

/// `2018-06-20`; parts may be zero.
fn day(text: &str) -> Option<Day> {
    let mut parts = text.splitn(3, '-');
    let (year, month, day) = (parts.next()?, parts.next()?, parts.next()?);
    Some(Day { year: year.parse().ok()?, month: month.parse().ok()?, day: day.parse().ok()? })
}

fn day_and_time(text: &str) -> Option<(Day, i64)> {
    let (date, time) = text.split_once(' ').unwrap_or((text, "00:00:00"));
    Some((day(date)?, Time::parse(time)?.micros))
}

/// `-838:59:59.5`: more than a day has no other form.
fn duration(text: &str) -> Option<i64> {
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |text| (-1, text));
    let (hours, rest) = text.split_once(':')?;
    let hours = hours.parse::<u32>().ok()?;
    Some(sign * (i64::from(hours) * 3_600_000_000 + Time::parse(&format!("00:{rest}"))?.micros))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_may_be_long_and_negative() {
        assert_eq!(duration("-838:59:58.999"), Some(-3_020_398_999_000));
        assert_eq!(duration("-00:00:00.000001"), Some(-1));
        assert_eq!(duration("1"), None);
    }

    #[test]
    fn zero_dates_are_read() {
        let parse = |kind: &Kind, text: &'static str| kind.parse(&Bytes::from_static(text.as_bytes()));
        assert_eq!(parse(&Kind::Date, "0000-00-00"), Some(Datum::Date(Day::default())));
        let zero = parse(&Kind::Timestamp(3), "0000-00-00 00:00:00.000");
        assert_eq!(zero, Some(Datum::Timestamp(None, None)));
        let second = parse(&Kind::Timestamp(0), "1970-01-01 00:00:01");
        assert_eq!(second, Some(Datum::Timestamp(Some(1_000_000), None)));
        assert_eq!(parse(&Kind::Date, "today"), None);
    }

    #[test]
    fn defaults_of_bits_are_digits() {
        let default = DefaultValue::Text("101".to_owned());
        assert_eq!(Kind::Bits(5).default_datum(&default, true), Some(Datum::Unsigned(5)));
        assert_eq!(Kind::Text.default_datum(&DefaultValue::Now, true), None);
        let time =
            |default: &DefaultValue, is_nullable| Kind::Timestamp(3).default_datum(default, is_nullable);
        assert_eq!(time(&DefaultValue::Now, true), None);
        assert_eq!(time(&DefaultValue::Now, false), Some(Datum::Timestamp(Some(0), None)));
        let text = DefaultValue::Text("1970-01-01 00:00:00.120".to_owned());
        assert_eq!(time(&text, true), Some(Datum::Timestamp(Some(120_000), Some(3))));
    }
}
