//! Reads dates and times in ISO 8601.

use jiff::civil::{DateTime, Time, date};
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
        matches!(text.as_bytes(), [_, _, _, _, b'-', _, _, b'-', _, _, ..]).then(|| Self::parse_any(text))?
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
