//! The patterns of `path.format`, such as `'year'=YYYY/'month'=MM`, which are those of Joda-Time.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use ottla_java::pattern::{DAYS, MONTHS, PatternError, Piece, Syntax};

const SYNTAX: Syntax = Syntax { letters: "YyxwEeDMdaKhHkmsS", has_sections: false };

/// Turns times into directories.
#[derive(Debug, Clone)]
pub(super) struct PathFormat {
    pieces: Vec<Piece>,
    zone: TimeZone,
    /// Times are rounded down to a multiple of this before they are written; 0 for no rounding.
    duration_ms: i64,
}

impl PathFormat {
    /// Reads a pattern.
    pub(super) fn new(pattern: &str, zone: TimeZone, duration_ms: i64) -> Result<Self, PatternError> {
        Ok(Self { pieces: SYNTAX.parse(pattern)?, zone, duration_ms })
    }

    /// Whether the text depends on a language.
    pub(super) fn has_names(&self) -> bool {
        let is_name = |piece: &Piece| match piece {
            Piece::Field(letter, count) => match letter {
                'E' | 'a' => true,
                'M' => *count > 2,
                _ => false,
            },
            _ => false,
        };
        self.pieces.iter().any(is_name)
    }

    /// The directory of a time in milliseconds since 1970, or none if the calendar ends before it.
    pub(super) fn directory(&self, time_ms: i64) -> Option<String> {
        let local = self.zone.to_datetime(Timestamp::from_millisecond(time_ms).ok()?);
        let local = match self.duration_ms {
            ..=0 => local,
            duration => {
                let utc = local.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp().as_millisecond();
                let start = utc.div_euclid(duration).checked_mul(duration)?;
                TimeZone::UTC.to_datetime(Timestamp::from_millisecond(start).ok()?)
            }
        };
        let part = |piece: &Piece| match piece {
            Piece::Text(text) => text.clone(),
            Piece::Field(letter, count) => field(local, *letter, *count),
            Piece::Optional(_) => String::new(),
        };
        Some(self.pieces.iter().map(part).collect())
    }
}

fn field(time: DateTime, letter: char, count: usize) -> String {
    let number = |number: i64| format!("{number:0count$}");
    let hour = i64::from(time.hour());
    let week = time.date().iso_week_date();
    let name = |name: &str| if count > 3 { name.to_owned() } else { name[..3].to_owned() };
    match letter {
        'Y' | 'y' if count == 2 => format!("{:02}", time.year().rem_euclid(100)),
        'x' if count == 2 => format!("{:02}", week.year().rem_euclid(100)),
        'x' => number(week.year().into()),
        'w' => number(week.week().into()),
        'e' => number(time.weekday().to_monday_one_offset().into()),
        'E' => name(DAYS[time.weekday().to_monday_zero_offset() as usize]),
        'D' => number(time.day_of_year().into()),
        'M' if count > 2 => name(MONTHS[time.month() as usize - 1]),
        'M' => number(time.month().into()),
        'd' => number(time.day().into()),
        'a' => if hour < 12 { "AM" } else { "PM" }.to_owned(),
        'K' => number(hour % 12),
        'h' => number((hour + 11) % 12 + 1),
        'H' => number(hour),
        'k' => number((hour + 23) % 24 + 1),
        'm' => number(time.minute().into()),
        's' => number(time.second().into()),
        'S' => format!("{:0<count$}", format!("{:03}", time.millisecond()))[..count].to_owned(),
        _ => number(time.year().into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory(pattern: &str, zone: &str, duration_ms: i64, time: &str) -> String {
        let zone = TimeZone::get(zone).unwrap();
        let time: Timestamp = time.parse().unwrap();
        PathFormat::new(pattern, zone, duration_ms).unwrap().directory(time.as_millisecond()).unwrap()
    }

    #[test]
    fn directories_of_a_time() {
        let time = "2026-12-31T23:05:09.070Z";
        for (pattern, zone, expected) in [
            ("'year'=YYYY/'month'=MM/'day'=dd/'hour'=HH", "UTC", "year=2026/month=12/day=31/hour=23"),
            (
                "'year'=YYYY/'month'=MM/'day'=dd/'hour'=HH",
                "Europe/Berlin",
                "year=2027/month=01/day=01/hour=00",
            ),
            ("YYYY-MM-dd", "America/New_York", "2026-12-31"),
            ("yy/M/d/H", "UTC", "26/12/31/23"),
            ("xxxx-'W'ww-e", "UTC", "2026-W53-4"),
            ("EEE, dd MMM", "UTC", "Thu, 31 Dec"),
            ("EEEE MMMM hh a", "UTC", "Thursday December 11 PM"),
            ("DDD mm:ss.SSS S", "UTC", "365 05:09.070 0"),
        ] {
            assert_eq!(directory(pattern, zone, -1, time), expected, "{pattern}");
        }
    }

    #[test]
    fn times_are_rounded_in_their_zone() {
        let quarter = 15 * 60 * 1000;
        assert_eq!(directory("HH-mm", "UTC", quarter, "2026-01-01T10:44:59Z"), "10-30");
        // Nepal's clocks are 5 hours and 45 minutes ahead.
        assert_eq!(directory("HH-mm", "Asia/Kathmandu", 3_600_000, "2026-01-01T10:44:59Z"), "16-00");
        assert_eq!(directory("YYYY-MM-dd", "UTC", 86_400_000, "1969-12-31T10:00:00Z"), "1969-12-31");
    }

    #[test]
    fn patterns_with_unknown_letters_are_refused() {
        assert!(
            PathFormat::new("year=YYYY", TimeZone::UTC, -1).is_err(),
            "r is no field: quotes are missing"
        );
        assert!(PathFormat::new("HH'h", TimeZone::UTC, -1).is_err());
    }

    #[test]
    fn only_names_depend_on_the_language() {
        let has_names = |pattern| PathFormat::new(pattern, TimeZone::UTC, -1).unwrap().has_names();
        assert!(!has_names("'Monat'=MM"));
        assert!(has_names("MMM"));
    }
}
