//! Time zones, and times as PostgreSQL reads and prints them. All times are microseconds since 1970.

use std::fmt::Write as _;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use jiff::civil::{Date, DateTime, date};
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};
use ottla_columns::IsoTime;

pub(crate) const SECOND: i64 = 1_000_000;
pub(crate) const DAY: i64 = 86_400 * SECOND;

const EPOCH: DateTime = date(1970, 1, 1).at(0, 0, 0, 0);

/// Hours east of UTC.
const ABBREVIATIONS: [(&str, i8); 17] = [
    ("WET", 0),
    ("BST", 1),
    ("CET", 1),
    ("MET", 1),
    ("CEST", 2),
    ("EET", 2),
    ("EEST", 3),
    ("JST", 9),
    ("AEST", 10),
    ("EST", -5),
    ("EDT", -4),
    ("CST", -6),
    ("CDT", -5),
    ("MST", -7),
    ("MDT", -6),
    ("PST", -8),
    ("PDT", -7),
];

/// The type of a timestamp without a time zone.
pub(crate) const LOCAL: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

/// The time zone of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Zone {
    /// Its name for Arrow: one of the IANA database, or an offset such as `+01:00`.
    name: Arc<str>,
    rules: TimeZone,
}

impl Default for Zone {
    fn default() -> Self {
        Self { name: "UTC".into(), rules: TimeZone::UTC }
    }
}

impl Zone {
    /// A zone such as `Europe/Berlin` or `GMT-01:00`. As in PostgreSQL, offsets count westwards, unless they are a plain number.
    pub fn named(name: &str) -> Option<Self> {
        let upper = name.trim().to_ascii_uppercase();
        if ["UTC", "GMT", "Z", "ETC/UTC"].contains(&&*upper) {
            return Some(Self::default());
        }
        if let Ok(rules) = TimeZone::get(name.trim()) {
            return Some(Self { name: rules.iana_name()?.into(), rules });
        }
        let offset = upper.trim_start_matches("UTC").trim_start_matches("GMT");
        let (hours, minutes) = offset.split_once(':').unwrap_or((offset, "0"));
        let minutes =
            i32::from(hours.parse::<i8>().ok()?).abs() * 60 + i32::from(minutes.parse::<u8>().ok()?);
        let is_east = hours.starts_with('-') != upper.parse::<i8>().is_ok();
        let rules =
            TimeZone::fixed(Offset::from_seconds(if is_east { minutes * 60 } else { minutes * -60 }).ok()?);
        let name = format!("{}{:02}:{:02}", if is_east { '+' } else { '-' }, minutes / 60, minutes % 60);
        (minutes <= 18 * 60).then(|| Self { name: name.into(), rules })
    }

    /// The zone of `AT TIME ZONE`, where an abbreviation such as `CET` has no summer time, and each number counts westwards.
    pub(crate) fn of_function(name: &str) -> Option<Self> {
        let abbreviation = ABBREVIATIONS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        match (abbreviation, name.parse::<i8>()) {
            (Some((_, hours)), _) => Self::named(&hours.to_string()),
            (_, Ok(hours)) => Self::named(&hours.checked_neg()?.to_string()),
            _ => Self::named(name),
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// The type of a timestamp with time zone.
    pub(crate) fn data_type(&self) -> DataType {
        DataType::Timestamp(TimeUnit::Microsecond, Some(Arc::clone(&self.name)))
    }

    /// Seconds east of UTC at this instant.
    pub(crate) fn offset(&self, instant: i64) -> i32 {
        let instant = instant.clamp(Timestamp::MIN.as_microsecond(), Timestamp::MAX.as_second() * SECOND);
        self.rules.to_offset(Timestamp::from_microsecond(instant).unwrap_or_default()).seconds()
    }

    /// What clocks in this zone show at the instant.
    pub(crate) fn local(&self, instant: i64) -> i64 {
        instant.saturating_add(i64::from(self.offset(instant)) * SECOND)
    }

    /// When clocks in this zone show this. As in PostgreSQL, a time that they skip or repeat is the later instant.
    pub(crate) fn instant(&self, local: i64) -> i64 {
        let instant = civil(local).and_then(|time| self.rules.to_ambiguous_timestamp(time).later().ok());
        instant.map_or(local, |instant| instant.as_microsecond())
    }

    /// The instant of a time; in this zone, if its text names none.
    pub(crate) fn instant_of(&self, time: IsoTime) -> i64 {
        if time.offset.is_some() { time.micros() } else { self.instant(time.local) }
    }
}

/// Reads a literal of SQL, which may have a space before its zone. JDBC sends dates with an offset.
pub(crate) fn parse_literal(text: &str) -> Option<IsoTime> {
    let text = text.trim();
    IsoTime::parse(text).or_else(|| {
        let (time, zone) = text.rsplit_once(' ')?;
        let written = IsoTime::parse(time)?;
        let offset = if zone.starts_with(['+', '-']) {
            IsoTime::parse(&format!("1970-01-01T00:00{zone}"))?.offset?
        } else {
            let zone = Zone::of_function(zone)?;
            zone.offset(zone.instant(written.local))
        };
        Some(IsoTime { offset: Some(offset), ..written })
    })
}

/// `None` beyond the years -9999 to 9999.
pub(crate) fn civil(local: i64) -> Option<DateTime> {
    match Timestamp::from_microsecond(local) {
        Ok(instant) => Some(Offset::UTC.to_datetime(instant)),
        // Instants end a day before dates do.
        Err(_) => EPOCH.checked_add(SignedDuration::from_micros(local)).ok(),
    }
}

/// Writes a number from 0 to 99 with two digits.
#[inline]
pub(crate) fn write_two_digits(out: &mut String, number: u8) {
    out.push(char::from(b'0' + number / 10 % 10));
    out.push(char::from(b'0' + number % 10));
}

/// The midnight at which a day begins.
pub(crate) fn local_of(date: Date) -> i64 {
    date.duration_since(EPOCH.date()).as_micros() as i64
}

/// The 31st becomes the last day of a shorter month.
pub(crate) fn months_later(local: i64, months: i32) -> Option<i64> {
    let later = civil(local)?.checked_add(jiff::Span::new().try_months(months).ok()?).ok()?;
    later.duration_since(EPOCH).as_micros().try_into().ok()
}

pub(crate) fn write_date(out: &mut String, local: i64) {
    match civil(local) {
        Some(time) => drop(write!(out, "{}", time.date())),
        None => out.push_str(if local < 0 { "-infinity" } else { "infinity" }),
    }
}

/// Hours may exceed 24, as in intervals.
pub(crate) fn write_clock(out: &mut String, micros: u64) {
    let (seconds, fraction) = (micros / SECOND as u64, micros % SECOND as u64);
    let _ = write!(out, "{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    if fraction > 0 {
        out.push_str(format!(".{fraction:06}").trim_end_matches('0'));
    }
}

pub(crate) fn write_timestamp(out: &mut String, local: i64, offset: Option<i32>) {
    write_date(out, local);
    if civil(local).is_none() {
        return;
    }
    out.push(' ');
    write_clock(out, local.rem_euclid(DAY).unsigned_abs());
    if let Some(offset) = offset {
        write_offset(out, offset);
    }
}

pub(crate) fn write_offset(out: &mut String, offset: i32) {
    let seconds = offset.unsigned_abs();
    let _ = write!(out, "{}{:02}", if offset < 0 { '-' } else { '+' }, seconds / 3600);
    if !seconds.is_multiple_of(3600) {
        let _ = write!(out, ":{:02}", seconds / 60 % 60);
    }
    if !seconds.is_multiple_of(60) {
        let _ = write!(out, ":{:02}", seconds % 60);
    }
}

pub(crate) fn write_interval(out: &mut String, months: i32, days: i32, micros: i64) {
    let (mut is_first, mut was_negative) = (true, false);
    for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if count != 0 {
            let (space, sign) =
                (if is_first { "" } else { " " }, if was_negative && count > 0 { "+" } else { "" });
            let _ = write!(out, "{space}{sign}{count} {unit}{}", if count == 1 { "" } else { "s" });
            (is_first, was_negative) = (false, count < 0);
        }
    }
    if micros != 0 || is_first {
        out.push_str(if is_first { "" } else { " " });
        out.push_str(match (micros < 0, was_negative) {
            (true, _) => "-",
            (false, true) => "+",
            (false, false) => "",
        });
        write_clock(out, micros.unsigned_abs());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_count_westwards_unless_plain() {
        let names = ["GMT-01:00", "+05:30", "2", "-8", "utc"].map(|name| Zone::named(name).unwrap().name);
        assert_eq!(names.each_ref().map(|name| &**name), ["+01:00", "-05:30", "+02:00", "-08:00", "UTC"]);
        assert_eq!(Zone::named("Mars/Olympus"), None);
    }

    #[test]
    fn literals_print_as_instants() {
        for (literal, printed) in [
            ("2026-12-22 10:00", "2026-12-22 10:00:00+00"),
            ("2026-12-22T10:00:00.120Z", "2026-12-22 10:00:00.12+00"),
            ("2026-12-22 +01", "2026-12-21 23:00:00+00"),
            ("2026-12-22 10:00:00 UTC", "2026-12-22 10:00:00+00"),
            ("1969-12-31 23:59:59.5", "1969-12-31 23:59:59.5+00"),
            ("9999-12-31", "9999-12-31 00:00:00+00"),
        ] {
            let mut out = String::new();
            write_timestamp(&mut out, Zone::default().instant_of(parse_literal(literal).unwrap()), Some(0));
            assert_eq!(out, printed);
        }
        assert_eq!(["20261222", "2026-13-01", "2026-12-22x"].map(parse_literal), [None; 3]);
    }

    #[test]
    fn intervals_with_mixed_signs() {
        let text = |(months, days, micros)| {
            let mut out = String::new();
            write_interval(&mut out, months, days, micros);
            out
        };
        assert_eq!(
            [(0, 0, 0), (14, 1, 3_723_500_000), (0, -1, SECOND), (0, 2, -SECOND)].map(text),
            ["00:00:00", "1 year 2 mons 1 day 01:02:03.5", "-1 days +00:00:01", "2 days -00:00:01"]
        );
    }
}
