//! Times as `java.text.SimpleDateFormat` writes and reads them, in English.
//!
//! It reads leniently: `2020-13-45` is a day in February 2021, and text may follow. Days before 15 October
//! 1582 are those of the Julian calendar.

use crate::date::{calendar_date, calendar_day};
use crate::pattern::{DAYS, MONTHS, PatternError, Piece, Syntax};

const SYNTAX: Syntax = Syntax { letters: "GyYMLwWDdFEuaHkKhmsSzZX", has_sections: false };

const DAY_MS: i64 = 86_400_000;

/// Names of time zones that have a fixed offset, in hours.
const ZONES: [(&str, i64); 24] = [
    ("UTC", 0),
    ("GMT", 0),
    ("EST", -5),
    ("EDT", -4),
    ("CST", -6),
    ("CDT", -5),
    ("MST", -7),
    ("MDT", -6),
    ("PST", -8),
    ("PDT", -7),
    ("AKST", -9),
    ("AKDT", -8),
    ("HST", -10),
    ("WET", 0),
    ("WEST", 1),
    ("BST", 1),
    ("CET", 1),
    ("CEST", 2),
    ("EET", 2),
    ("EEST", 3),
    ("MSK", 3),
    ("SGT", 8),
    ("JST", 9),
    ("KST", 9),
];

/// A pattern such as `yyyy-MM-dd HH:mm:ss`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SimpleDateFormat {
    pieces: Vec<Piece>,
}

/// A time in the fields of the calendar.
struct Calendar {
    /// Days since 1970.
    day: i64,
    /// 0 is the year before the year 1.
    year: i64,
    month: i64,
    of_month: i64,
    of_day: i64,
}

/// The fields that a text has named. Times count from the zone of the text.
#[derive(Debug, Default)]
struct Fields {
    is_before_christ: bool,
    year: Option<i64>,
    /// The year had two digits and could belong to two centuries.
    is_ambiguous: bool,
    month: Option<i64>,
    of_month: Option<i64>,
    of_year: Option<i64>,
    hour: Option<i64>,
    /// The hour since midnight or noon.
    half_hour: Option<i64>,
    is_afternoon: bool,
    minute: i64,
    second: i64,
    millisecond: i64,
    offset_ms: i64,
}

impl SimpleDateFormat {
    /// Reads a pattern.
    ///
    /// # Errors
    ///
    /// It has an unknown letter, or a quote without an end.
    pub fn new(pattern: &str) -> Result<Self, PatternError> {
        let pieces = SYNTAX.parse(pattern)?;
        match pieces.iter().any(|piece| matches!(piece, Piece::Field('X', 4..))) {
            true => Err(PatternError(format!("the pattern {pattern} has more than three X in a row"))),
            false => Ok(Self { pieces }),
        }
    }

    /// The text of a time in milliseconds since 1970, in UTC.
    pub fn format(&self, time_ms: i64) -> String {
        self.format_in(time_ms, 0, "UTC")
    }

    /// The same in a zone that is so many minutes ahead of UTC, and has this short name.
    pub fn format_in(&self, time_ms: i64, minutes: i64, zone: &str) -> String {
        let time = Calendar::of(time_ms.saturating_add(minutes * 60_000));
        let mut text = String::new();
        for piece in &self.pieces {
            match piece {
                Piece::Text(literal) => text.push_str(literal),
                Piece::Field(letter @ ('z' | 'Z' | 'X'), count) => {
                    text.push_str(&zone_field(*letter, *count, minutes, zone))
                }
                Piece::Field(letter, count) => text.push_str(&time.field(*letter, *count)),
                Piece::Optional(_) => {}
            }
        }
        text
    }

    /// The time, in milliseconds since 1970, at the start of a text. Years of two digits are at most 80 years
    /// before `now_ms` and 20 years after it. Weeks cannot be read.
    pub fn parse(&self, text: &str, now_ms: i64) -> Option<i64> {
        let mut fields = Fields::default();
        let mut rest = text;
        for (index, piece) in self.pieces.iter().enumerate() {
            rest = match piece {
                Piece::Text(literal) => rest.strip_prefix(&**literal)?,
                Piece::Field(letter, count) => {
                    let is_followed = self.pieces.get(index + 1).is_some_and(is_number);
                    fields.read(rest, *letter, *count, is_followed, century_start(now_ms))?
                }
                Piece::Optional(_) => rest,
            };
        }
        let time = fields.time();
        if fields.is_ambiguous && time < century_start(now_ms) {
            fields.year = fields.year.map(|year| year + 100);
            return Some(fields.time());
        }
        Some(time)
    }
}

fn zone_field(letter: char, count: usize, minutes: i64, name: &str) -> String {
    let hours = || format!("{}{:02}", if minutes < 0 { '-' } else { '+' }, minutes.abs() / 60);
    match (letter, count) {
        ('z', 4..) if name == "UTC" => "Coordinated Universal Time".to_owned(),
        ('z', _) => name.to_owned(),
        ('X', _) if minutes == 0 => "Z".to_owned(),
        ('X', 1) => hours(),
        ('X', 3) => format!("{}:{:02}", hours(), minutes.abs() % 60),
        _ => format!("{}{:02}", hours(), minutes.abs() % 60),
    }
}

/// Whether a field has digits.
fn is_number(piece: &Piece) -> bool {
    match piece {
        Piece::Field('M' | 'L', count) => *count <= 2,
        Piece::Field(letter, _) => !"GEazZX".contains(*letter),
        Piece::Text(_) | Piece::Optional(_) => false,
    }
}

/// The first moment that a year of two digits can mean.
fn century_start(now_ms: i64) -> i64 {
    let now = Calendar::of(now_ms);
    calendar_day(now.year - 80, now.month, now.of_month) * DAY_MS + now.of_day
}

impl Calendar {
    fn of(time_ms: i64) -> Self {
        let (day, of_day) = (time_ms.div_euclid(DAY_MS), time_ms.rem_euclid(DAY_MS));
        let (year, month, of_month) = calendar_date(day);
        Self { day, year, month, of_month, of_day }
    }

    /// Sunday is 0.
    const fn weekday(&self) -> i64 {
        (self.day + 4).rem_euclid(7)
    }

    /// The year and the number of the week, which begins on Sunday. The first week has the first of January.
    fn week(&self) -> (i64, i64) {
        let first = calendar_day(self.year, 1, 1);
        let next = calendar_day(self.year + 1, 1, 1);
        if self.day - self.weekday() + 6 >= next {
            return (self.year + 1, 1);
        }
        (self.year, (self.day - first + (first + 4).rem_euclid(7)) / 7 + 1)
    }

    fn field(&self, letter: char, count: usize) -> String {
        let number = |number: i64| format!("{number:0count$}");
        let year = |year: i64| if count == 2 { format!("{:02}", year % 100) } else { number(year) };
        let name = |name: &str| if count > 3 { name.to_owned() } else { name[..3].to_owned() };
        let hour = self.of_day / 3_600_000;
        match letter {
            'G' => if self.year > 0 { "AD" } else { "BC" }.to_owned(),
            'y' => year(if self.year > 0 { self.year } else { 1 - self.year }),
            'Y' => year(self.week().0),
            'M' | 'L' if count > 2 => name(MONTHS[self.month as usize - 1]),
            'M' | 'L' => number(self.month),
            'w' => number(self.week().1),
            'W' => number((self.of_month + 6 + (self.weekday() - self.of_month + 1).rem_euclid(7)) / 7),
            'D' => number(self.day - calendar_day(self.year, 1, 1) + 1),
            'd' => number(self.of_month),
            'F' => number((self.of_month - 1) / 7 + 1),
            'E' => name(DAYS[(self.weekday() + 6) as usize % 7]),
            'u' => number((self.weekday() + 6) % 7 + 1),
            'a' => if hour < 12 { "AM" } else { "PM" }.to_owned(),
            'H' => number(hour),
            'k' => number((hour + 23) % 24 + 1),
            'K' => number(hour % 12),
            'h' => number((hour + 11) % 12 + 1),
            'm' => number(self.of_day / 60_000 % 60),
            's' => number(self.of_day / 1000 % 60),
            _ => number(self.of_day % 1000),
        }
    }
}

impl Fields {
    /// Reads a field from the start of a text and returns the rest.
    fn read<'a>(
        &mut self,
        text: &'a str,
        letter: char,
        count: usize,
        is_followed: bool,
        century_start: i64,
    ) -> Option<&'a str> {
        let trimmed = text.trim_start_matches([' ', '\t']);
        match letter {
            'G' => {
                let (era, rest) = named(text, &["BC", "AD"])?;
                self.is_before_christ = era == 0;
                return Some(rest);
            }
            'M' | 'L' if count > 2 => {
                let (month, rest) =
                    named(text, &MONTHS).or_else(|| named(text, &MONTHS.map(|name| &name[..3])))?;
                self.month = Some(month as i64 + 1);
                return Some(rest);
            }
            'E' => {
                return named(text, &DAYS)
                    .or_else(|| named(text, &DAYS.map(|name| &name[..3])))
                    .map(|found| found.1);
            }
            'a' => {
                let (half, rest) = named(text, &["AM", "PM"])?;
                self.is_afternoon = half == 1;
                return Some(rest);
            }
            'z' | 'Z' | 'X' => {
                let (offset, rest) = if letter == 'X' { iso_zone(trimmed, count) } else { zone(trimmed) }?;
                self.offset_ms = offset * 60_000;
                return Some(rest);
            }
            _ => {}
        }
        // The length is fixed if another number follows directly; it includes the space in front.
        let most = if is_followed {
            text.get(..count)?.len().checked_sub(text.len() - trimmed.len())?
        } else {
            trimmed.len()
        };
        let (number, rest) = number(trimmed, most)?;
        let digits = trimmed.len() - rest.len();
        match letter {
            'y' if count <= 2 && digits == 2 && trimmed.starts_with(|first: char| first.is_ascii_digit()) => {
                let start = Calendar::of(century_start).year;
                self.is_ambiguous = number == start % 100;
                let next = if number < start % 100 { 100 } else { 0 };
                self.year = Some(start / 100 * 100 + next + number);
            }
            'y' => self.year = Some(number),
            'M' | 'L' => self.month = Some(number),
            'd' => self.of_month = Some(number),
            'D' => self.of_year = Some(number),
            'H' => self.hour = Some(number),
            'k' => self.hour = Some(if number == 24 { 0 } else { number }),
            'K' => self.half_hour = Some(number),
            'h' => self.half_hour = Some(if number == 12 { 0 } else { number }),
            'm' => self.minute = number,
            's' => self.second = number,
            'S' => self.millisecond = number,
            'u' => {}
            _ => return None,
        }
        Some(rest)
    }

    fn time(&self) -> i64 {
        let year = match self.year {
            Some(year) if self.is_before_christ => 1 - year,
            Some(year) => year,
            None => 1970,
        };
        let day = match self.of_year {
            Some(of_year) if self.of_month.is_none() => calendar_day(year, 1, of_year),
            _ => calendar_day(year, self.month.unwrap_or(1), self.of_month.unwrap_or(1)),
        };
        let half = if self.is_afternoon { 12 } else { 0 };
        let hour = self.hour.unwrap_or_else(|| self.half_hour.unwrap_or_default() + half);
        let seconds = (hour * 60 + self.minute) * 60 + self.second;
        // Years beyond 292 million do not fit; as in Java, the time is then another one.
        day.wrapping_mul(DAY_MS).wrapping_add(seconds * 1000 + self.millisecond - self.offset_ms)
    }
}

/// The integer in at most so many bytes at the start of a text, and the rest. As in Java, 32 bits count.
fn number(text: &str, most: usize) -> Option<(i64, &str)> {
    let sign = usize::from(text.starts_with('-'));
    let digits = text.bytes().take(most).skip(sign).take_while(u8::is_ascii_digit).count();
    let (number, rest) = text.split_at(sign + digits);
    let number =
        if digits == 0 { None } else { Some(number.parse::<i64>().map_or(i32::MAX, |number| number as i32)) };
    Some((number?.into(), rest))
}

/// The index of the name at the start of a text, in small or capital letters, and the rest.
fn named<'a>(text: &'a str, names: &[&str]) -> Option<(usize, &'a str)> {
    let is_start = |name: &&str| text.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name));
    let index = names.iter().position(is_start)?;
    Some((index, &text[names[index].len()..]))
}

/// The offset in minutes of `PST`, `GMT+2:00` or `-0730`, and the rest.
fn zone(text: &str) -> Option<(i64, &str)> {
    if text.starts_with(['+', '-']) {
        return offset(text, false, false);
    }
    if let Some((_, rest)) = named(text, &["GMT"]) {
        return if rest.starts_with(['+', '-']) { offset(rest, true, true) } else { Some((0, rest)) };
    }
    let names = ZONES.map(|(name, _)| name);
    let (index, rest) = named(text, &names)?;
    Some((ZONES[index].1 * 60, rest))
}

/// The offset in minutes of `Z`, `+02`, `+0200` or `+02:00`, by the count of letters, and the rest.
fn iso_zone(text: &str, count: usize) -> Option<(i64, &str)> {
    if let Some(rest) = text.strip_prefix('Z') {
        return Some((0, rest));
    }
    if count > 1 {
        return offset(text, count == 3, false);
    }
    let hours = text.get(1..3).filter(|hours| hours.bytes().all(|digit| digit.is_ascii_digit()))?;
    let minutes = hours.parse::<i64>().ok().filter(|hours| *hours < 24)? * 60;
    Some((signed(text, minutes)?, &text[3..]))
}

/// `+0200`, or with a colon `+02:00`. Then the hour may have one digit, unless that is not allowed.
fn offset(text: &str, has_colon: bool, may_be_short: bool) -> Option<(i64, &str)> {
    let unsigned = text.get(1..)?;
    let digits = unsigned.bytes().take(2).take_while(u8::is_ascii_digit).count();
    let (hours, rest) = unsigned.split_at(digits);
    let rest = if has_colon { rest.strip_prefix(':')? } else { rest };
    let minutes = rest.get(..2).filter(|minutes| minutes.bytes().all(|digit| digit.is_ascii_digit()))?;
    let (hours, minutes): (i64, i64) = (hours.parse().ok()?, minutes.parse().ok()?);
    let is_valid = (digits == 2 || may_be_short) && hours < 24 && minutes < 60;
    Some((signed(text, hours * 60 + minutes).filter(|_| is_valid)?, &rest[2..]))
}

fn signed(text: &str, number: i64) -> Option<i64> {
    match text.as_bytes().first()? {
        b'+' => Some(number),
        b'-' => Some(-number),
        _ => None,
    }
}
