//! Dates and times between ISO text and the numbers of cells.

use std::ops::RangeInclusive;

use jiff::fmt::temporal::Pieces;
use ottla_debezium::time::{Date, DateTime, Time};
use ottla_java::date::day_of;

pub(crate) const DAY_MICROS: i64 = 86_400_000_000;

/// The years 1 to 9999. Warehouses and the readers of lakes have no others.
pub(crate) const DAYS: RangeInclusive<i64> = -719_162..=2_932_896;

/// Nanoseconds since 1970 of a date, or a date with a time. Without an offset it is in UTC.
pub(super) fn read_timestamp(text: &str) -> Option<i128> {
    let text = text.trim();
    let pieces =
        Pieces::parse(text.strip_suffix('Z').or_else(|| text.strip_suffix(" UTC")).unwrap_or(text)).ok()?;
    let date = pieces.date();
    let days = day_of(date.year().into(), date.month().into(), date.day().into())?;
    let offset = pieces.to_numeric_offset().map_or(0, |offset| offset.seconds());
    let seconds = i128::from(days) * 86_400 - i128::from(offset);
    Some(seconds * 1_000_000_000 + pieces.time().map_or(0, since_midnight))
}

/// Nanoseconds since midnight of a time of day without an offset, or in UTC.
pub(super) fn read_time(text: &str) -> Option<i128> {
    let text = text.trim().trim_end_matches('Z');
    text.parse().ok().filter(|_| !text.contains(['+', '-'])).map(since_midnight)
}

fn since_midnight(time: jiff::civil::Time) -> i128 {
    time.duration_since(jiff::civil::Time::midnight()).as_nanos()
}

/// As `2020-02-29`.
pub(crate) fn date_text(days: i64) -> String {
    without_zone(Date { days }.iso())
}

/// As `13:37:03.5`.
pub(crate) fn time_text(micros: i64) -> String {
    without_zone(Time { micros }.iso())
}

/// As `2020-02-29T13:37:03.5`.
pub(crate) fn timestamp_text(micros: i64) -> String {
    without_zone(DateTime::from_micros(micros).zoned(None))
}

fn without_zone(mut iso: String) -> String {
    iso.pop();
    iso
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_forms_of_timestamps() {
        for (text, utc) in [
            ("2020-02-29", "2020-02-29T00:00:00"),
            ("2020-02-29Z", "2020-02-29T00:00:00"),
            ("2020-02-29 13:37:03.5", "2020-02-29T13:37:03.5"),
            ("2020-02-29T00:37:03+0530", "2020-02-28T19:07:03"),
            ("1969-12-31 23:59:59.999999 UTC", "1969-12-31T23:59:59.999999"),
            ("9999-12-31T23:59:59Z", "9999-12-31T23:59:59"),
        ] {
            assert_eq!(timestamp_text((read_timestamp(text).unwrap() / 1000) as i64), utc);
        }
        for text in ["", "infinity", "2021-02-29", "29.02.2020"] {
            assert_eq!(read_timestamp(text), None, "{text}");
        }
        assert_eq!([date_text(*DAYS.start()), date_text(*DAYS.end())], ["0001-01-01", "9999-12-31"]);
    }

    #[test]
    fn time_with_an_offset_is_refused() {
        assert_eq!(read_time("00:00:01.5Z"), Some(1_500_000_000));
        assert_eq!(read_time("00:00:01+02:00"), None);
    }
}
