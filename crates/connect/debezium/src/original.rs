//! Values for which Debezium's format has no place, and the header by which a database of the same kind gets them all the same.
//!
//! The header says only which special value or shape a field has. It has no data of users, since masks do not apply to headers.

use std::fmt::{self, Write as _};

use ottla_connect_core::{ConfigKey, ConfigType, Importance, ORIGINAL_HEADER};
use ottla_connect_data::Record;

#[rustfmt::skip]
pub const KEY: ConfigKey = ConfigKey::new("ottla.original.header", ConfigType::Boolean, "Whether the header __ottla.original carries details that change events cannot represent: NaN and infinite decimals, array dimensions, the length of bit varying values, the time zone of a time, and zero dates. The jdbc sink uses it to restore these values in a database of the same kind.").with_default("false").importance(Importance::Low);

/// Stands before the entries, so that no converter takes the header for a number or a list.
const START: &str = "fields";

/// What the value of a field really is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Original {
    NotANumber,
    Infinity,
    NegativeInfinity,
    /// MySQL's `0000-00-00`, without a time of day.
    ZeroDate,
    /// MySQL's `2024-00-15`. The field has January.
    ZeroMonth,
    /// MySQL's `2024-05-00`. The field has the first day of the month.
    ZeroDay,
    /// MySQL's `2024-00-00`. The field has the first day of the year.
    ZeroMonthAndDay,
    /// The number of its bits, with the zeros at the front.
    BitLength(usize),
    /// The offset from UTC of a time of day, in seconds.
    Zone(i32),
    /// The same for 24:00, whose time in UTC is also that of 00:00.
    DayEnd(i32),
    /// The first index and the length of each dimension of an array, whose elements the field has in their order.
    Dimensions(Vec<(i32, usize)>),
}

impl fmt::Display for Original {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotANumber => out.write_str("NaN"),
            Self::Infinity => out.write_str("Infinity"),
            Self::NegativeInfinity => out.write_str("-Infinity"),
            Self::ZeroDate => out.write_str("zero"),
            Self::ZeroMonth => out.write_str("zero-month"),
            Self::ZeroDay => out.write_str("zero-day"),
            Self::ZeroMonthAndDay => out.write_str("zero-month-day"),
            Self::BitLength(length) => write!(out, "bits/{length}"),
            Self::Zone(seconds) => write!(out, "zone/{seconds}"),
            Self::DayEnd(seconds) => write!(out, "end/{seconds}"),
            Self::Dimensions(dimensions) => {
                out.write_str("array")?;
                dimensions.iter().try_for_each(|(first, length)| write!(out, "/{first}+{length}"))
            }
        }
    }
}

impl Original {
    /// Reads its text.
    pub fn read(text: &str) -> Option<Self> {
        let dimension = |text: &str| {
            let (first, length) = text.split_once('+')?;
            Some((first.parse().ok()?, length.parse().ok()?))
        };

        Some(match text.split_once('/').unwrap_or((text, "")) {
            ("NaN", _) => Self::NotANumber,
            ("Infinity", _) => Self::Infinity,
            ("-Infinity", _) => Self::NegativeInfinity,
            ("zero", _) => Self::ZeroDate,
            ("zero-month", _) => Self::ZeroMonth,
            ("zero-day", _) => Self::ZeroDay,
            ("zero-month-day", _) => Self::ZeroMonthAndDay,
            ("bits", length) => Self::BitLength(length.parse().ok()?),
            ("zone", seconds) => Self::Zone(seconds.parse().ok()?),
            ("end", seconds) => Self::DayEnd(seconds.parse().ok()?),
            ("array", all) => Self::Dimensions(all.split('/').map(dimension).collect::<Option<_>>()?),
            _ => return None,
        })
    }

    /// Adds it to the text of a header, for the field at this place in `after`.
    pub fn add_to(&self, header: &mut String, place: usize) {
        if header.is_empty() {
            header.push_str(START);
        }
        _ = write!(header, ";{place}={self}");
    }
}

/// The entries of a record's header, each with the place of its field in `after`.
pub fn originals(record: &Record) -> Vec<(usize, Original)> {
    let header = record.headers.last(ORIGINAL_HEADER).and_then(|header| header.value.as_str());
    header.map(read_entries).unwrap_or_default()
}

fn read_entries(header: &str) -> Vec<(usize, Original)> {
    let entry = |entry: &str| {
        let (place, text) = entry.split_once('=')?;
        Some((place.parse().ok()?, Original::read(text)?))
    };
    header.split(';').filter_map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_is_read_as_it_was_written() {
        let entries = vec![
            (1, Original::NotANumber),
            (2, Original::NegativeInfinity),
            (4, Original::ZeroDate),
            (5, Original::BitLength(0)),
            (6, Original::Zone(-3600)),
            (7, Original::DayEnd(60)),
            (9, Original::Dimensions(vec![(-1, 2), (1, 3)])),
        ];

        let mut header = String::new();
        entries.iter().for_each(|(place, original)| original.add_to(&mut header, *place));

        assert_eq!(header, "fields;1=NaN;2=-Infinity;4=zero;5=bits/0;6=zone/-3600;7=end/60;9=array/-1+2/1+3");
        assert_eq!(read_entries(&format!("{header};10=later")), entries);
    }
}
