//! Reads dates and times in ISO 8601.

use jiff::civil::{Date, DateTime, Time, date};
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

const EPOCH: DateTime = date(1970, 1, 1).at(0, 0, 0, 0);
const SECOND: i64 = 1_000_000;

/// The offsets of real time zones, in seconds.
const OFFSETS: std::ops::RangeInclusive<i32> = -12 * 3600..=14 * 3600;

/// A date, with its time of day and offset if the text has them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IsoTime {
    /// Microseconds from 1970 to the date and time as they are written.
    pub local: i64,
    /// Whether the text has a time of day.
    pub has_time: bool,
    /// Seconds east of UTC.
    pub offset: Option<i32>,
}

impl IsoTime {
    /// Reads `2026-12-22`, `2026-12-22 10:00` or `2026-12-22T10:00:00.123+01:00`. The date needs its hyphens, since
    /// `20261222` may be a number or a code.
    pub fn parse(text: &str) -> Option<Self> {
        matches!(text.as_bytes(), [_, _, _, _, b'-', _, _, b'-', _, _, ..])
            .then(|| Self::parse_usual(text).or_else(|| Self::parse_any(text)))?
    }

    /// Reads the form that most records have, with seconds and without a numeric offset, several times faster than the general parser.
    fn parse_usual(text: &str) -> Option<Self> {
        let local = text.strip_suffix('Z').unwrap_or(text).as_bytes();
        let (whole @ [.., b'T' | b' ', _, _, b':', _, _, b':', _, _], fraction) =
            local.split_first_chunk::<19>()?
        else {
            return None;
        };
        let number = |digits: &[u8]| {
            digits.iter().try_fold(0, |sum: i64, digit| {
                digit.is_ascii_digit().then(|| sum * 10 + i64::from(digit - b'0'))
            })
        };
        let part = |at: usize, limit: i64| number(&whole[at..at + 2]).filter(|part| *part < limit);

        let day = Date::new(number(&whole[..4])? as i16, part(5, 13)? as i8, part(8, 32)? as i8).ok()?;
        let seconds = day.duration_since(EPOCH.date()).as_secs()
            + (part(11, 24)? * 60 + part(14, 60)?) * 60
            + part(17, 60)?;
        let micros = match fraction {
            [] => 0,
            [b'.', digits @ ..] if (1..=6).contains(&digits.len()) => {
                number(digits)? * 10_i64.pow(6 - digits.len() as u32)
            }
            _ => return None,
        };
        Some(Self {
            local: seconds * SECOND + micros,
            has_time: true,
            offset: (local.len() < text.len()).then_some(0),
        })
    }

    /// Like [`Self::parse`], for a text that may be no time: `2026-12-22 14:00-16:00` is a slot, and has no offset.
    pub fn guess(text: &str) -> Option<Self> {
        let is_slot =
            matches!(text.as_bytes().get(10..), Some([b' ', _, _, b':', _, _, b'-', _, _, b':', _, _]));
        Self::parse(text)
            .filter(|time| !is_slot && time.offset.is_none_or(|offset| OFFSETS.contains(&offset)))
    }

    /// Also reads `20261222T100000Z`, for a text that is known to be a time.
    pub fn parse_any(text: &str) -> Option<Self> {
        let pieces = Pieces::parse(text).ok()?;
        let time = pieces.date().to_datetime(pieces.time().unwrap_or_else(Time::midnight));
        Some(Self {
            local: i64::try_from(time.duration_since(EPOCH).as_nanos().div_euclid(1000)).ok()?,
            has_time: pieces.time().is_some(),
            offset: pieces.to_numeric_offset().map(Offset::seconds),
        })
    }

    /// Microseconds since 1970. A time without an offset is in UTC.
    pub fn micros(self) -> i64 {
        self.local - i64::from(self.offset.unwrap_or(0)) * SECOND
    }

    /// Like [`Self::micros`], in milliseconds.
    pub fn millis(self) -> i64 {
        self.micros().div_euclid(1000)
    }

    /// Days from 1970 to the date as it is written.
    pub const fn days(self) -> i32 {
        self.local.div_euclid(86_400 * SECOND) as i32
    }
}

/// Microseconds since midnight of `10:05` or `10:05:30.123Z`, as it is written: a date and an offset do not count.
pub fn time_of_day(text: &str) -> Option<i64> {
    let time: Time = text.strip_suffix(['Z', 'z']).unwrap_or(text).parse().ok()?;
    time.duration_since(Time::MIN).as_micros().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_form_agrees_with_the_general_parser() {
        for day in
            ["2024-02-29", "2025-02-29", "0000-01-01", "1969-12-31", "9999-12-31", "2026-00-10", "20x6-01-01"]
        {
            for time in ["T00:00:00", " 23:59:59", "T23:59:60", "T24:00:00", "t10:00:00", "T1o:00:00"] {
                for end in ["", "Z", ".", ".5", ".123Z", ".000001", ".1234567", ".1x", "+01:00", "ZZ"] {
                    let text = [day, time, end].concat();
                    assert_eq!(IsoTime::parse(&text), IsoTime::parse_any(&text), "{text}");
                }
            }
        }
        assert!(IsoTime::parse_usual("2026-03-01 10:00:00.123").is_some());
    }

    #[test]
    fn spellings_of_one_instant() {
        for clock in
            ["", "T00:00:00Z", " 00:00", "t00:00:00.000000001z", "T01:00:00+01:00", " 05:30:00,0+0530"]
        {
            let time = IsoTime::parse(&format!("1970-01-02{clock}")).unwrap();
            assert_eq!((time.millis(), time.days()), (86_400_000, 1), "{clock}");
        }
    }

    #[test]
    fn codes_are_no_times() {
        assert_eq!(["20261222", "2026-02-30", "2026-12-22x", "2026-12", ""].map(IsoTime::parse), [None; 5]);
    }
}
