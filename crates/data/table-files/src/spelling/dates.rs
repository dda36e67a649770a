//! Dates and times as spreadsheets show them: `2026-03-14`, `14.03.26, 09:30`, `3/14/2026 9:30 PM`, `14. März 2026`.

use jiff::civil::{Date, DateTime, Time};

use super::is_digits;

const MONTHS: [&[&str]; 12] = [
    &["january", "januar"],
    &["february", "februar"],
    &["march", "märz", "mrz"],
    &["april"],
    &["may", "mai"],
    &["june", "juni"],
    &["july", "juli"],
    &["august"],
    &["september"],
    &["october", "oktober"],
    &["november"],
    &["december", "dezember"],
];

/// What comes first in a date such as `01/02/2026`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    /// The first of February.
    DayFirst,
    /// The second of January.
    MonthFirst,
}

/// A text that is a date, perhaps with a time, in at least one order. It has no time zone.
#[derive(Debug)]
pub(crate) struct DateText {
    day_first: Option<Date>,
    month_first: Option<Date>,
    pub(crate) time: Option<Time>,
    pub(crate) has_short_year: bool,
    /// Whether it has points, as in countries with a decimal comma.
    pub(crate) has_points: bool,
}

impl DateText {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        const LENGTH_MAX: usize = 48;
        if text.len() > LENGTH_MAX {
            return None;
        }
        let Some(colon) = text.find(':') else { return Self::of_date(text) };
        let date = text[..colon].trim_end_matches(|letter: char| letter.is_ascii_digit());
        let time = parse_time(&text[date.len()..])?;
        let date = date.strip_suffix('T').unwrap_or(date).trim_end().trim_end_matches(',');
        Some(Self { time: Some(time), ..Self::of_date(date)? })
    }

    fn of_date(text: &str) -> Option<Self> {
        let separator = text.chars().find(|letter| !letter.is_ascii_digit())?;
        let [first, second, third] =
            three(text.split([' ', '.', '/', '-', ',']).filter(|part| !part.is_empty()))?;
        let is_numeric = text.chars().all(|letter| letter.is_ascii_digit() || letter == separator);
        let clear = |date: Option<Date>| (date, date);
        let (day_first, month_first) = match separator {
            _ if !text.starts_with(char::is_alphanumeric) || !is_digits(third) || !text.ends_with(third) => {
                return None;
            }
            _ if !is_numeric => clear(match named_month(first) {
                Some(month) => date(third, month, second),
                None => date(third, named_month(second)?, first),
            }),
            '-' | '/' | '.' if first.len() == 4 => clear(date(first, small(second)?, third)),
            // `1.10.12` is rather a version, and `10-11-12` a code.
            '.' if third.len() == 4 || text.len() == 8 => clear(date(third, small(second)?, first)),
            '/' | '-' if separator == '/' || third.len() == 4 => {
                (date(third, small(second)?, first), date(third, small(first)?, second))
            }
            _ => return None,
        };
        day_first.or(month_first)?;
        let has_short_year = first.len() != 4 && third.len() == 2 || !is_numeric && third.len() == 2;
        Some(Self { day_first, month_first, time: None, has_short_year, has_points: separator == '.' })
    }

    pub(crate) fn read(&self, order: DateOrder) -> Option<DateTime> {
        let date = match order {
            DateOrder::DayFirst => self.day_first,
            DateOrder::MonthFirst => self.month_first,
        };
        Some(date?.to_datetime(self.time.unwrap_or_default()))
    }
}

fn three<'a>(mut parts: impl Iterator<Item = &'a str>) -> Option<[&'a str; 3]> {
    let three = [parts.next()?, parts.next()?, parts.next()?];
    parts.next().is_none().then_some(three)
}

/// A number of one or two digits.
fn small(text: &str) -> Option<i8> {
    (text.len() <= 2 && is_digits(text)).then(|| text.parse().ok())?
}

fn named_month(text: &str) -> Option<i8> {
    let text = Some(text).filter(|text| text.chars().count() >= 3)?.to_lowercase();
    let mut months = (1..).zip(MONTHS);
    months.find(|(_, names)| names.iter().any(|name| name.starts_with(&text))).map(|(number, _)| number)
}

fn date(year: &str, month: i8, day: &str) -> Option<Date> {
    let year = match (year.len(), year.parse::<i16>().ok()?) {
        (4, year) => year,
        // As Excel and LibreOffice read them.
        (2, year) => year + if year < 30 { 2000 } else { 1900 },
        _ => return None,
    };
    Date::new(year, month, small(day)?).ok()
}

/// Parses a time of day, such as `9:30`, `21:30:05.25` or `9:30 PM`.
pub(super) fn parse_time(text: &str) -> Option<Time> {
    let clock = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let half = &text[clock.len()..];
    let (hour, rest) = clock.trim_end().split_once(':')?;
    let (minute, rest) = rest.split_once(':').unwrap_or((rest, "00"));
    let (second, fraction) = rest.split_once(['.', ',']).unwrap_or((rest, "0"));
    if minute.len() != 2 || second.len() != 2 || fraction.len() > 9 || !is_digits(fraction) {
        return None;
    }
    let hour = match small(hour)? {
        hour if half.is_empty() => hour,
        hour @ 1..=12 if half.eq_ignore_ascii_case("am") => hour % 12,
        hour @ 1..=12 if half.eq_ignore_ascii_case("pm") => hour % 12 + 12,
        _ => return None,
    };
    let nanosecond = fraction.parse::<i32>().ok()? * 10_i32.pow(9 - u32::try_from(fraction.len()).ok()?);
    Time::new(hour, small(minute)?, small(second)?, nanosecond).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_evening() {
        for text in [
            "2026-03-14T21:30:00",
            "2026/03/14 21:30",
            "14.03.26, 21:30",
            "14.3.2026 21:30:00,000",
            "3/14/26 9:30\u{202f}PM",
            "14/03/2026 21:30",
            "14. März 2026 21:30",
            "14-Mar-26 09:30 pm",
            "Mar 14, 2026, 9:30 PM",
        ] {
            let date = DateText::parse(text).expect(text);
            let read = date.read(DateOrder::DayFirst).or_else(|| date.read(DateOrder::MonthFirst));
            assert_eq!(read.unwrap().to_string(), "2026-03-14T21:30:00", "{text}");
        }
    }

    #[test]
    fn versions_codes_and_times_with_a_zone_are_no_dates() {
        for text in
            ["1.10.12", "10-11-12", "31.02.2026", "2026-03-14T21:30:00Z", "2026-03-14 21:30+01", "1 2 2026"]
        {
            assert!(DateText::parse(text).is_none(), "{text}");
        }
    }
}
