//! Values of columns, before users' settings give them their form.

use bytes::Bytes;
use ottla_debezium::original::Original;

/// A value as the log or a snapshot has it.
#[derive(Debug, Clone, PartialEq)]
pub enum Datum {
    /// No value.
    Null,
    /// A whole number with a sign, or a year.
    Signed(i64),
    /// A whole number without a sign, bits, the place of an ENUM's text, or the texts of a SET as bits.
    Unsigned(u64),
    /// A floating-point number of 32 bits.
    Float(f32),
    /// A floating-point number of 64 bits.
    Double(f64),
    /// A decimal number with all digits of its scale.
    Decimal(String),
    /// Text in the character set of the column, or bytes.
    Bytes(Bytes),
    /// A date.
    Date(Day),
    /// A date with the microseconds since midnight.
    DateTime(Day, i64),
    /// Microseconds since 1970, with the number of digits of a second if the log tells it; none is `0000-00-00 00:00:00`.
    Timestamp(Option<i64>, Option<u8>),
    /// Microseconds, also below zero and beyond a day.
    Time(i64),
}

impl Datum {
    /// For a date with zeros: what the header `__ottla.original` says of it, and the value for its field.
    pub(super) fn original(&self) -> Option<(Original, Self)> {
        match self {
            Self::Timestamp(None, _) => Some((Original::ZeroDate, self.clone())),
            Self::Date(day) | Self::DateTime(day, 0) if *day == Day::default() => {
                Some((Original::ZeroDate, self.clone()))
            }
            Self::Date(day) => day.completed().map(|(original, day)| (original, Self::Date(day))),
            Self::DateTime(day, micros) => {
                day.completed().map(|(original, day)| (original, Self::DateTime(day, *micros)))
            }
            _ => None,
        }
    }
}

/// A day as users may write it: month and day can be zero.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Day {
    /// The year.
    pub year: u16,
    /// The month.
    pub month: u8,
    /// The day.
    pub day: u8,
}

impl Day {
    /// The first day that a date without a month or a day can mean. `enable.time.adjuster` could move a year below 100.
    fn completed(self) -> Option<(Original, Self)> {
        let original = match (self.month, self.day) {
            _ if self.year < 100 => return None,
            (0, 0) => Original::ZeroMonthAndDay,
            (0, _) => Original::ZeroMonth,
            (_, 0) => Original::ZeroDay,
            _ => return None,
        };
        Some((original, Self { month: self.month.max(1), day: self.day.max(1), ..self }))
    }
}
