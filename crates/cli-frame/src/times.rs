//! Times as people type them: `2h`, `2026-11-21`, `2026-11-21 10:00`, `today`.

use std::time::Duration;

use jiff::civil::{DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Span, Timestamp, ZonedDateTime};

/// Valid times, for error messages.
pub const EXAMPLES: &str = "30m, 2h, 7d, 2026-11-21, \"2026-11-21 10:00\" or today";

/// Parses a [date or age](parse_date_or_age), `now`, `today` or `yesterday`; the last two mean midnight.
pub fn parse_time(text: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    let midnight = |day: &ZonedDateTime| Some(day.start_of_day().ok()?.timestamp());
    match text.trim().to_ascii_lowercase().as_str() {
        "now" => Some(now.timestamp()),
        "today" => midnight(now),
        "yesterday" => midnight(&now.yesterday().ok()?),
        _ => parse_date_or_age(text, now),
    }
}

/// Parses a date, a date with a time, a time of today, or an age. The time zone is that of `now` unless the text ends
/// in `Z` or an offset such as `+02:00`.
pub fn parse_date_or_age(text: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    let text = text.trim();
    if let Some(age) = parse_age(text) {
        return Some(now.checked_sub(age).ok()?.timestamp());
    }
    if let Ok(time) = text.parse::<Timestamp>() {
        return Some(time);
    }
    let (text, zone) = match text.strip_suffix(['Z', 'z']) {
        Some(text) => (text, TimeZone::UTC),
        None => (text, now.time_zone().clone()),
    };
    let local = match text.parse::<DateTime>() {
        Ok(local) => local,
        Err(_) if text.contains(':') => {
            now.with_time_zone(zone.clone()).date().to_datetime(text.parse::<Time>().ok()?)
        }
        Err(_) => return None,
    };
    Some(local.to_zoned_datetime(zone).ok()?.timestamp())
}

/// Whether a text is a time without a time zone.
pub fn has_open_zone(text: &str) -> bool {
    let text = text.trim();
    let has_zone = text.ends_with(['Z', 'z']) || text.parse::<Timestamp>().is_ok();
    !has_zone && !text.eq_ignore_ascii_case("now") && parse_age(text).is_none()
}

/// A time in UTC and in the zone of `now`, the zone `first` first.
pub fn in_both_zones(time: Timestamp, first: &TimeZone, now: &ZonedDateTime) -> String {
    let shown = |zone: &TimeZone| {
        let time = time.to_zoned_datetime(zone.clone());
        match time.offset().seconds() == 0 {
            true => time.strftime("%Y-%m-%d %H:%M:%S UTC").to_string(),
            false => time.strftime("%Y-%m-%d %H:%M:%S %:z").to_string(),
        }
    };
    let (utc, local) = (shown(&TimeZone::UTC), shown(now.time_zone()));
    let both = match (utc == local, *first == TimeZone::UTC) {
        (true, _) => utc,
        (false, true) => format!("{utc}, which is {local}"),
        (false, false) => format!("{local}, which is {utc}"),
    };
    if time > now.timestamp() { format!("{both}, in the future") } else { both }
}

/// A hint about an option that takes a UTC time: its text names no time zone, or the time lies in the future.
pub fn utc_remark(option: &str, text: &str, time_ms: i64, now: &ZonedDateTime) -> Option<String> {
    let time = Timestamp::from_millisecond(time_ms).ok()?;
    let is_open = has_open_zone(text);
    let zone =
        if is_open { " is interpreted as UTC, unless it ends in an offset such as +02:00" } else { "" };
    let both = in_both_zones(time, &TimeZone::UTC, now);
    (is_open || time > now.timestamp()).then(|| format!("--{option} {text}{zone}: {both}"))
}

/// Parses a length of time in calendar units: `90s`, `30m`, `2h`, `1d 12h`, `2 weeks`, `PT2H`.
pub fn parse_age(text: &str) -> Option<Span> {
    text.parse::<Span>().ok().map(Span::abs)
}

/// Parses a short duration such as a timeout: `500ms`, `30s`, `2m`.
pub fn parse_duration(text: &str) -> Option<Duration> {
    text.parse::<SignedDuration>().ok()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses at 2026-11-25 10:43, in a zone two hours ahead of UTC.
    fn shown(text: &str) -> String {
        let now: ZonedDateTime = "2026-11-25T10:43:00+02:00[+02:00]".parse().unwrap();
        parse_time(text, &now).map_or_else(|| "none".to_owned(), |time| time.to_string())
    }

    #[test]
    fn ages() {
        assert_eq!(shown("2h"), "2026-11-25T06:43:00Z");
        assert_eq!(shown("30d"), "2026-10-26T08:43:00Z");
        assert_eq!(shown("1d 12h"), "2026-11-23T20:43:00Z");
        assert_eq!(shown("90 seconds ago"), "2026-11-25T08:41:30Z");
        assert_eq!(shown("PT2H"), "2026-11-25T06:43:00Z");
    }

    #[test]
    fn dates_are_local_unless_they_name_a_zone() {
        assert_eq!(shown("2026-11-21"), "2026-11-20T22:00:00Z");
        assert_eq!(shown("2026-11-21Z"), "2026-11-21T00:00:00Z");
        for local in
            ["2026-11-21 10:00", "2026-11-21T10:00", "2026-11-21 10:00:00", "2026-11-21T10:00:00.000"]
        {
            assert_eq!(shown(local), "2026-11-21T08:00:00Z", "{local}");
        }
        for exact in ["2026-11-21 10:00Z", "2026-11-21T10:00:00z", "2026-11-21T11:00+01:00"] {
            assert_eq!(shown(exact), "2026-11-21T10:00:00Z", "{exact}");
        }
    }

    #[test]
    fn days_and_clocks() {
        assert_eq!(shown("now"), "2026-11-25T08:43:00Z");
        assert_eq!(shown("Today"), "2026-11-24T22:00:00Z");
        assert_eq!(shown("yesterday"), "2026-11-23T22:00:00Z");
        assert_eq!(shown("09:30"), "2026-11-25T07:30:00Z");
    }

    #[test]
    fn times_in_both_zones() {
        let now: ZonedDateTime = "2026-11-25T10:43:00+02:00[+02:00]".parse().unwrap();
        let both = |text: &str, first: &TimeZone| in_both_zones(text.parse().unwrap(), first, &now);
        let local = now.time_zone();
        assert_eq!(
            both("2026-11-25T07:30:00Z", local),
            "2026-11-25 09:30:00 +02:00, which is 2026-11-25 07:30:00 UTC"
        );
        assert_eq!(
            both("2026-11-25T09:30:00Z", &TimeZone::UTC),
            "2026-11-25 09:30:00 UTC, which is 2026-11-25 11:30:00 +02:00, in the future"
        );
        let utc = now.with_time_zone(TimeZone::UTC);
        let time = "2026-11-25T07:30:00Z".parse().unwrap();
        assert_eq!(in_both_zones(time, &TimeZone::UTC, &utc), "2026-11-25 07:30:00 UTC");
    }

    #[test]
    fn options_in_utc_say_so() {
        let now = "2026-11-25T10:43:00+01:00[+01:00]".parse().unwrap();
        let remark = |text: &str, time: &str| {
            utc_remark("to-datetime", text, time.parse::<Timestamp>().unwrap().as_millisecond(), &now)
        };
        assert_eq!(
            remark("2026-11-25 10:30", "2026-11-25T10:30:00Z").as_deref(),
            Some(
                "--to-datetime 2026-11-25 10:30 is interpreted as UTC, unless it ends in an offset such as +02:00: \
                 2026-11-25 10:30:00 UTC, which is 2026-11-25 11:30:00 +01:00, in the future"
            )
        );
        assert_eq!(remark("2026-11-25T09:30+01:00", "2026-11-25T08:30:00Z"), None);
    }

    #[test]
    fn only_dates_and_clocks_leave_the_zone_open() {
        for open in ["2026-11-21", "2026-11-21 10:00", "2026-11-21T10:00:00.000", "09:30", "today"] {
            assert!(has_open_zone(open), "{open}");
        }
        for clear in ["2h", "now", "2026-11-21Z", "2026-11-21T11:00+01:00"] {
            assert!(!has_open_zone(clear), "{clear}");
        }
    }

    #[test]
    fn durations_have_a_unit() {
        assert_eq!(parse_duration("30s"), Some(Duration::from_secs(30)));
        assert_eq!(parse_duration("1m 500ms"), Some(Duration::from_millis(60_500)));
        for wrong in ["30", "-3s", "1w", ""] {
            assert_eq!(parse_duration(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn invalid_times() {
        for text in ["", "soon", "2026-02-30", "2026-11-21 25:00", "h", "12", "99999999999999999d"] {
            assert_eq!(shown(text), "none", "{text}");
        }
    }
}
