//! Dates as `java.text.SimpleDateFormat` reads and writes them.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use ottla_java::SimpleDateFormat;

/// Formats a time in milliseconds since the epoch by a pattern such as `yyyy-MM-dd HH:mm:ss:SSS`, in the time zone. A malformed
/// pattern stays as it is.
pub fn format_date(pattern: &str, time_ms: i64, zone: &TimeZone) -> String {
    let zone = zone.to_offset_info(Timestamp::from_millisecond(time_ms).unwrap_or_default());
    let minutes = i64::from(zone.offset().seconds()) / 60;
    SimpleDateFormat::new(pattern)
        .map_or_else(|_| pattern.to_owned(), |format| format.format_in(time_ms, minutes, zone.abbreviation()))
}

/// Parses `2026-11-25T10:00:00.000`, in UTC or with `Z`, `+02` or `+02:00` after it, to milliseconds since the epoch.
/// The error has the text of Java's exception.
pub fn parse_timestamp(text: &str) -> Result<i64, String> {
    let Some((date, time)) = text.split_once('T') else {
        return Err(
            "Error parsing timestamp. It does not contain a 'T' according to ISO8601 format".to_owned()
        );
    };
    let has_zone = time.contains(['+', '-', 'Z']);
    let whole = if has_zone { text.to_owned() } else { format!("{text}Z") };
    let unparseable = || format!("Unparseable date: \"{whole}\"");
    let (clock, zone) = match time.find(['+', '-', 'Z']) {
        Some(at) => time.split_at(at),
        None => (time, "Z"),
    };
    let parsed = || {
        let time =
            DateTime::from_parts(date_of(date)?, time_of(clock)?).to_zoned_datetime(TimeZone::UTC).ok()?;
        Some(time.timestamp().as_millisecond() - zone_ms(zone)?)
    };
    parsed().ok_or_else(unparseable)
}

fn numbers<const N: usize>(text: &str, separators: [char; N]) -> Option<([i64; N], i64)> {
    let mut rest = text;
    let mut found = [0; N];
    for (number, separator) in found.iter_mut().zip(separators) {
        let (left, right) = rest.split_once(separator)?;
        *number = digits(left)?;
        rest = right;
    }
    Some((found, digits(rest)?))
}

fn digits(text: &str) -> Option<i64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}

fn date_of(text: &str) -> Option<Date> {
    let ([year, month], day) = numbers(text, ['-', '-'])?;
    Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?).ok()
}

fn time_of(text: &str) -> Option<Time> {
    let ([hour, minute, second], ms) = numbers(text, [':', ':', '.'])?;
    let nanoseconds = i32::try_from(ms).ok()?.checked_mul(1_000_000)?;
    let part = |number: i64| i8::try_from(number).ok();
    Time::new(part(hour)?, part(minute)?, part(second)?, nanoseconds).ok()
}

fn zone_ms(text: &str) -> Option<i64> {
    if text == "Z" {
        return Some(0);
    }
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let digits_only = text.get(1..)?.replace(':', "");
    let (hours, minutes) = match digits_only.len() {
        2 => (digits(&digits_only)?, 0),
        4 => (digits(&digits_only[..2])?, digits(&digits_only[2..])?),
        _ => return None,
    };
    (hours < 24 && minutes < 60).then_some(sign * (hours * 60 + minutes) * 60_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_in_patterns() {
        let utc = |pattern, time_ms| format_date(pattern, time_ms, &TimeZone::UTC);
        assert_eq!(utc("yyyy-MM-dd HH:mm:ss:SSS", 1_795_603_412_144), "2026-11-25 10:43:32:144");
        assert_eq!(utc("yy/M/d 'at' H''", 951_782_400_000), "00/2/29 at 0'");
        assert_eq!(utc("yyyy-MM-dd XXX é", -1), "1969-12-31 Z é");
    }

    #[test]
    fn dates_are_those_of_the_zone() {
        let india =
            TimeZone::fixed(jiff::tz::offset(5).saturating_add(jiff::SignedDuration::from_mins(30)).unwrap());
        let text = format_date("yyyy-MM-dd HH:mm Z XXX", 1_795_603_412_144, &india);
        assert_eq!(text, "2026-11-25 16:13 +0530 +05:30");
    }

    #[test]
    fn timestamps() {
        assert_eq!(parse_timestamp("2026-11-25T10:43:32.144"), Ok(1_795_603_412_144));
        assert_eq!(parse_timestamp("2026-11-25T12:43:32.144+02:00"), Ok(1_795_603_412_144));
        assert_eq!(parse_timestamp("2026-11-25T08:43:32.144-02"), Ok(1_795_603_412_144));
        assert_eq!(
            parse_timestamp("2026-11-25T10:43:32").unwrap_err(),
            "Unparseable date: \"2026-11-25T10:43:32Z\""
        );
        assert!(parse_timestamp("2026-11-25").unwrap_err().contains("does not contain a 'T'"));
        for wrong in
            ["2026-02-30T00:00:00.000", "2026-13-01T00:00:00.000", "2026-01-01T24:00:00.000", "T", "-T:::."]
        {
            assert!(parse_timestamp(wrong).is_err(), "{wrong}");
        }
    }
}
