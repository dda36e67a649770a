//! Formats and parses dates and times in ISO 8601.

use std::borrow::Cow;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};
use ottla_columns::{IsoTime, time_of_day};

use super::Value;

const DAY_MS: i32 = 86_400_000;

/// `2020-01-31` for days since 1970.
pub(crate) fn date_text(days: i32) -> Option<String> {
    let date = Date::constant(1970, 1, 1).checked_add(Span::new().try_days(days).ok()?).ok()?;
    Some(date.to_string())
}

/// `10:05`, `10:05:30` or `10:05:30.123`: like `java.time.LocalTime`, without trailing zero fields.
pub(crate) fn time_text(milliseconds: i32) -> Option<String> {
    if !(0..DAY_MS).contains(&milliseconds) {
        return None;
    }
    let (seconds, rest) = (milliseconds / 1000, milliseconds % 1000);
    let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    Some(match (second, rest) {
        (0, 0) => format!("{hour:02}:{minute:02}"),
        (_, 0) => format!("{hour:02}:{minute:02}:{second:02}"),
        _ => format!("{hour:02}:{minute:02}:{second:02}.{rest:03}"),
    })
}

/// `2020-01-31T10:05:30.000`, in UTC.
pub fn timestamp_text(milliseconds: i64) -> Option<String> {
    let time = Timestamp::from_millisecond(milliseconds).ok()?.to_zoned_datetime(TimeZone::UTC).datetime();
    Some(format!(
        "{}T{:02}:{:02}:{:02}.{:03}",
        time.date(),
        time.hour(),
        time.minute(),
        time.second(),
        time.millisecond()
    ))
}

/// Completes a year or a month to its first day.
fn with_day(text: &str) -> Cow<'_, str> {
    match text.len() {
        4 => format!("{text}-01-01").into(),
        7 => format!("{text}-01").into(),
        _ => text.into(),
    }
}

/// Days since 1970 of `2020-01-31`. Only the year is required.
pub(crate) fn parse_date(text: &str) -> Option<i32> {
    IsoTime::parse_any(&with_day(text.trim())).map(IsoTime::days)
}

/// Milliseconds of `10:05:30.123`.
pub(crate) fn parse_time(text: &str) -> Option<i32> {
    time_of_day(text.trim()).map(|micros| (micros / 1000) as i32)
}

/// Milliseconds since 1970 of `2020-01-31T10:05:30.123+02:00`. Only the year is required; the default time zone is UTC.
pub(crate) fn parse_timestamp(text: &str) -> Option<i64> {
    IsoTime::parse_any(&with_day(text.trim())).map(IsoTime::millis)
}

/// Writes a text of ISO 8601 in UTC with a fixed length, so that such texts have the order of their times. Other values stay.
pub(crate) fn sortable_time(value: &Value) -> Value {
    let time = value.as_text().and_then(IsoTime::parse);
    let time = time.and_then(|time| Timestamp::from_microsecond(time.micros()).ok());
    time.map_or_else(|| value.clone(), |time| Value::text(format!("{time:.6}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_and_parses() {
        assert_eq!(date_text(18_292).as_deref(), Some("2020-01-31"));
        assert_eq!(parse_date("2020-01-31"), Some(18_292));
        assert_eq!(time_text(36_330_123).as_deref(), Some("10:05:30.123"));
        assert_eq!(parse_time("10:05:30.123"), Some(36_330_123));
        assert_eq!(timestamp_text(1_580_465_130_000).as_deref(), Some("2020-01-31T10:05:30.000"));
        assert_eq!(parse_timestamp("2020-01-31T10:05:30"), Some(1_580_465_130_000));
        assert_eq!(parse_timestamp("2020-01-31T12:05:30+02:00"), Some(1_580_465_130_000));
        assert_eq!(parse_timestamp("2020-02"), parse_timestamp("2020-02-01T00:00"));
        assert_eq!(parse_timestamp("soon"), None);
    }

    #[test]
    fn year_or_month_is_its_first_day() {
        assert_eq!(parse_date("2020-02"), Some(18_293));
        assert_eq!(parse_date("2020"), Some(18_262));
        assert_eq!(parse_date("2020-13"), None);
    }

    /// As in PostgreSQL and in earlier releases, whose stored queries group by such days.
    #[test]
    fn date_and_time_of_a_text_ignore_its_offset() {
        for text in ["2026-03-03T00:30:00+01:00", "2026-03-03 00:30-05", "2026-03-03T00:30Z"] {
            assert_eq!(parse_date(text), parse_date("2026-03-03"), "{text}");
            assert_eq!([text, &text[11..]].map(parse_time), [Some(1_800_000); 2], "{text}");
        }
        assert_eq!(parse_time("2026-03-02"), None);
    }
}
