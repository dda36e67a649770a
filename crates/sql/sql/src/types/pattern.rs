//! Formats and parses times by patterns such as `yyyy-MM-dd HH:mm:ss.SSS`, like Java's `DateTimeFormatter`.

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, ZonedDateTime};
use ottla_java::pattern::{DAYS, MONTHS, PatternError, Piece, Syntax};

/// A parsed pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pattern {
    pieces: Vec<Piece>,
}

fn mismatch(text: &str) -> PatternError {
    PatternError(format!("'{text}' does not match its pattern"))
}

/// Regions of abbreviations. `PST` and `PDT` both follow the region's daylight saving time.
const ABBREVIATIONS: [(&str, &str); 11] = [
    ("PST", "America/Los_Angeles"),
    ("PDT", "America/Los_Angeles"),
    ("MST", "America/Denver"),
    ("MDT", "America/Denver"),
    ("CST", "America/Chicago"),
    ("CDT", "America/Chicago"),
    ("EST", "America/New_York"),
    ("EDT", "America/New_York"),
    ("CET", "Europe/Paris"),
    ("IST", "Asia/Kolkata"),
    ("JST", "Asia/Tokyo"),
];

const SYNTAX: Syntax = Syntax { letters: "GyuMLQqdDHhKkmsSAnNaEXxZzV", has_sections: true };

/// The pieces need many times the size of a pattern, and `format!` panics at a width above 65,535.
const PATTERN_BYTES_MAX: usize = 32 << 10;

/// The fields that were read from a text.
#[derive(Debug, Default, Clone)]
struct Fields {
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    day_of_year: Option<i16>,
    hour: i8,
    is_afternoon: Option<bool>,
    minute: i8,
    second: i8,
    nanosecond: i32,
    zone: Option<TimeZone>,
}

impl Pattern {
    pub(crate) fn parse(text: &str) -> Result<Self, PatternError> {
        if text.len() > PATTERN_BYTES_MAX {
            return Err(PatternError(
                "the time pattern exceeds the maximum of 32 KiB; add long strings with CONCAT".to_owned(),
            ));
        }
        let with_remedy = |PatternError(mut message)| {
            if message.starts_with("the letter T ") {
                message +=
                    "; quote it, as in 'yyyy-MM-dd''T''HH:mm:ss', or read ISO 8601 with CAST(… AS TIMESTAMP)";
            } else if message.starts_with("the letter ") {
                message += "; quote letters that are plain text, as in 'HH''h''mm'";
            }
            PatternError(message)
        };
        Ok(Self { pieces: SYNTAX.parse(text).map_err(with_remedy)? })
    }

    /// Formats a timestamp in a time zone.
    pub(crate) fn format(&self, milliseconds: i64, zone: &TimeZone) -> Option<String> {
        let time = Timestamp::from_millisecond(milliseconds).ok()?.to_zoned_datetime(zone.clone());
        let mut text = String::new();
        write(&self.pieces, &time, &mut text);
        Some(text)
    }

    /// Parses a text to milliseconds since 1970; `zone` applies if the text names none.
    pub(crate) fn read(&self, text: &str, zone: &TimeZone) -> Result<i64, PatternError> {
        let (time, rest) = self.read_start(text, zone)?;
        if rest.is_empty() { Ok(time) } else { Err(mismatch(text)) }
    }

    /// Like [`read`](Self::read), but the text may go on after the pattern. Also returns the rest.
    pub(crate) fn read_start<'a>(
        &self,
        text: &'a str,
        zone: &TimeZone,
    ) -> Result<(i64, &'a str), PatternError> {
        let mut fields = Fields::default();
        let rest = fields.read_all(text, &self.pieces).ok_or_else(|| mismatch(text))?;
        Ok((fields.timestamp(zone).ok_or_else(|| mismatch(text))?, rest))
    }
}

/// Writes optional sections, too: a timestamp has all fields.
fn write(pieces: &[Piece], time: &ZonedDateTime, text: &mut String) {
    for piece in pieces {
        match piece {
            Piece::Text(literal) => text.push_str(literal),
            Piece::Field(letter, count) => text.push_str(&field(time, *letter, *count)),
            Piece::Optional(section) => write(section, time, text),
        }
    }
}

fn field(time: &ZonedDateTime, letter: char, count: usize) -> String {
    let number = |number: i64| format!("{number:0count$}");
    let hour = i64::from(time.hour());
    let quarter = (time.month() - 1) / 3;
    match letter {
        'G' => ["AD", "Anno Domini", "A"][width(count)].to_owned(),
        'Q' | 'q' if count > 2 => {
            let (ordinal, quarter) = (["1st", "2nd", "3rd", "4th"][quarter as usize], quarter + 1);
            [format!("Q{quarter}"), format!("{ordinal} quarter"), quarter.to_string()][width(count)].clone()
        }
        'Q' | 'q' => number(i64::from(quarter) + 1),
        'y' | 'u' if count == 2 => format!("{:02}", time.year() % 100),
        'y' | 'u' => number(i64::from(time.year())),
        'M' | 'L' if count > 2 => name(MONTHS[time.month() as usize - 1], count),
        'M' | 'L' => number(i64::from(time.month())),
        'd' => number(i64::from(time.day())),
        'D' => number(i64::from(time.day_of_year())),
        'H' => number(hour),
        'h' => number((hour + 11) % 12 + 1),
        'K' => number(hour % 12),
        'k' => number((hour + 23) % 24 + 1),
        'm' => number(i64::from(time.minute())),
        's' => number(i64::from(time.second())),
        'S' => format!("{:09}", time.subsec_nanosecond())[..count.min(9)].to_owned(),
        'A' => number(nanosecond_of_day(time) / 1_000_000),
        'N' => number(nanosecond_of_day(time)),
        'n' => number(i64::from(time.subsec_nanosecond())),
        'a' => if hour < 12 { "AM" } else { "PM" }.to_owned(),
        'E' => name(DAYS[time.weekday().to_monday_zero_offset() as usize], count),
        'V' | 'z' if time.time_zone().iana_name().is_none() => offset(time.offset(), 'X', 3),
        'V' => time.time_zone().iana_name().unwrap_or_default().to_owned(),
        'z' if time.offset() == Offset::UTC => "UTC".to_owned(),
        'z' => time.time_zone().to_offset_info(time.timestamp()).abbreviation().to_owned(),
        _ => offset(time.offset(), letter, count),
    }
}

fn nanosecond_of_day(time: &ZonedDateTime) -> i64 {
    let seconds = (i64::from(time.hour()) * 60 + i64::from(time.minute())) * 60 + i64::from(time.second());
    seconds * 1_000_000_000 + i64::from(time.subsec_nanosecond())
}

/// The index of the form of a name: short, full, or its first letter.
const fn width(count: usize) -> usize {
    match count {
        ..=3 => 0,
        4 => 1,
        _ => 2,
    }
}

fn name(name: &str, count: usize) -> String {
    [&name[..3], name, &name[..1]][width(count)].to_owned()
}

fn offset(offset: Offset, letter: char, count: usize) -> String {
    let seconds = offset.seconds();
    if letter == 'X' && seconds == 0 {
        return "Z".to_owned();
    }
    let sign = if seconds < 0 { '-' } else { '+' };
    let (hours, minutes) = (seconds.abs() / 3600, seconds.abs() / 60 % 60);
    match (letter, count) {
        ('X' | 'x', 1) if minutes == 0 => format!("{sign}{hours:02}"),
        ('X' | 'x', 1 | 2) | ('Z', 1..=3) => format!("{sign}{hours:02}{minutes:02}"),
        _ => format!("{sign}{hours:02}:{minutes:02}"),
    }
}

impl Fields {
    /// Reads all pieces from the start of a text and returns the rest.
    fn read_all<'a>(&mut self, text: &'a str, pieces: &[Piece]) -> Option<&'a str> {
        let mut rest = text;
        for (index, piece) in pieces.iter().enumerate() {
            rest = match piece {
                Piece::Text(literal) => {
                    let (start, after) = rest.split_at_checked(literal.len())?;
                    (start.to_lowercase() == literal.to_lowercase()).then_some(after)?
                }
                Piece::Field(letter, count) => {
                    // The length is fixed if another field follows directly.
                    let is_fixed = matches!(pieces.get(index + 1), Some(Piece::Field(..)));
                    self.read(rest, *letter, *count, is_fixed)?
                }
                Piece::Optional(section) => {
                    // Fields of a section that does not match are dropped.
                    let mut fields = self.clone();
                    match fields.read_all(rest, section) {
                        Some(after) => {
                            *self = fields;
                            after
                        }
                        None => rest,
                    }
                }
            };
        }
        Some(rest)
    }

    /// Reads a field from the start of a text and returns the rest.
    fn read<'a>(&mut self, text: &'a str, letter: char, count: usize, is_fixed: bool) -> Option<&'a str> {
        match letter {
            'M' | 'L' if count > 2 => {
                let (index, rest) = named(text, &MONTHS, count)?;
                self.month = Some(index as i8 + 1);
                return Some(rest);
            }
            'E' => return named(text, &DAYS, count).map(|(_, rest)| rest),
            'a' => {
                let half = text.get(..2)?.to_ascii_uppercase();
                self.is_afternoon = Some(half == "PM");
                return (half == "AM" || half == "PM").then(|| &text[2..]);
            }
            'X' | 'x' | 'Z' | 'z' | 'V' => return self.read_zone(text, letter),
            'G' => {
                let era = ["AD", "Anno Domini", "A"][width(count)];
                let is_era = text.get(..era.len()).is_some_and(|start| start.eq_ignore_ascii_case(era));
                return is_era.then(|| &text[era.len()..]);
            }
            _ => {}
        }
        let most = if is_fixed || count > 1 && !matches!(letter, 'y' | 'u') { count } else { 19 };
        let length = text.bytes().take(most).take_while(u8::is_ascii_digit).count();
        let is_long_year = matches!(letter, 'y' | 'u') && count > 2 && length > count;
        if length < count || is_long_year {
            return None;
        }
        let (digits, rest) = text.split_at(length);
        let number: i64 = digits.parse().ok()?;
        match letter {
            'y' | 'u' if count == 2 => self.year = Some(2000 + i16::try_from(number).ok()?),
            'y' | 'u' => self.year = Some(i16::try_from(number).ok()?),
            'M' | 'L' => self.month = Some(i8::try_from(number).ok()?),
            'd' => self.day = Some(i8::try_from(number).ok()?),
            'D' => self.day_of_year = Some(i16::try_from(number).ok()?),
            'H' => self.hour = i8::try_from(number).ok()?,
            'K' if number < 12 => self.hour = number as i8,
            'h' if (1..=12).contains(&number) => self.hour = (number % 12) as i8,
            'k' if (1..=24).contains(&number) => self.hour = (number % 24) as i8,
            'm' => self.minute = i8::try_from(number).ok()?,
            's' => self.second = i8::try_from(number).ok()?,
            'S' => self.nanosecond = format!("{digits:0<9}").get(..9)?.parse().ok()?,
            'n' => self.nanosecond = i32::try_from(number).ok()?,
            'A' => self.set_nanosecond_of_day(number.checked_mul(1_000_000)?)?,
            'N' => self.set_nanosecond_of_day(number)?,
            _ => return None,
        }
        Some(rest)
    }

    fn set_nanosecond_of_day(&mut self, nanosecond: i64) -> Option<()> {
        let seconds = nanosecond / 1_000_000_000;
        self.hour = i8::try_from(seconds / 3600).ok()?;
        (self.minute, self.second) = ((seconds / 60 % 60) as i8, (seconds % 60) as i8);
        self.nanosecond = (nanosecond % 1_000_000_000) as i32;
        Some(())
    }

    fn read_zone<'a>(&mut self, text: &'a str, letter: char) -> Option<&'a str> {
        let is_name = matches!(letter, 'z' | 'V');
        let belongs = |c: char| {
            c.is_ascii_digit() || "+-:".contains(c) || is_name && (c.is_alphabetic() || "/_".contains(c))
        };
        let length = text.find(|character| !belongs(character)).unwrap_or(text.len());
        if length < 2
            && let Some(rest) = text.strip_prefix(['Z', 'z'])
        {
            self.zone = Some(TimeZone::UTC);
            return Some(rest);
        }
        let (zone, rest) = text.split_at(length);
        self.zone = Some(time_zone(zone)?);
        Some(rest)
    }

    fn timestamp(self, zone: &TimeZone) -> Option<i64> {
        let year = self.year.unwrap_or(1970);
        let date = match self.day_of_year {
            Some(day) => Date::new(year, 1, 1).ok()?.checked_add(jiff::Span::new().days(day - 1)).ok()?,
            None => Date::new(year, self.month.unwrap_or(1), self.day.unwrap_or(1)).ok()?,
        };
        let hour = self.hour + if self.is_afternoon == Some(true) && self.hour < 12 { 12 } else { 0 };
        let time = Time::new(hour, self.minute, self.second, self.nanosecond).ok()?;
        let time =
            DateTime::from_parts(date, time).to_zoned_datetime(self.zone.unwrap_or_else(|| zone.clone()));
        Some(time.ok()?.timestamp().as_millisecond())
    }
}

fn named<'a>(text: &'a str, names: &[&str], count: usize) -> Option<(usize, &'a str)> {
    let length = |name: &str| if count <= 3 { 3 } else { name.len() };
    let is_start = |name: &&str| {
        text.get(..length(name)).is_some_and(|start| start.eq_ignore_ascii_case(&name[..length(name)]))
    };
    let index = names.iter().position(is_start)?;
    Some((index, &text[length(names[index])..]))
}

/// `UTC`, `Europe/Berlin`, `+02:00` or `-0730`.
pub(crate) fn time_zone(name: &str) -> Option<TimeZone> {
    if ["UTC", "GMT", "Z"].contains(&name) {
        return Some(TimeZone::UTC);
    }
    if let Some(offset) = name.strip_prefix("GMT").or_else(|| name.strip_prefix("UTC"))
        && offset.starts_with(['+', '-'])
    {
        return time_zone(offset);
    }
    if let Some((_, region)) = ABBREVIATIONS.iter().find(|(short, _)| *short == name) {
        return TimeZone::get(region).ok();
    }
    let Some(sign) = name.strip_prefix('+').map(|_| 1).or_else(|| name.strip_prefix('-').map(|_| -1)) else {
        return TimeZone::get(name).ok();
    };
    // `+5` is `+05`.
    let digits: String = name[1..].chars().filter(char::is_ascii_digit).collect();
    let hours: i32 = digits.get(..2).unwrap_or(&digits).parse().ok()?;
    let minutes: i32 = digits.get(2..4).map_or(Some(0), |minutes| minutes.parse().ok())?;
    Some(TimeZone::fixed(Offset::from_seconds(sign * (hours * 3600 + minutes * 60)).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_and_parses() {
        for (pattern, text) in [
            ("yyyy-MM-dd HH:mm:ss.SSS", "2020-01-31 10:05:30.123"),
            ("yyyyMMddHHmmssSSS", "20200131100530123"),
            ("yyyy-MM-dd'T'HH:mm:ss.SSSX", "2020-01-31T10:05:30.123Z"),
            ("EEE, dd MMM yyyy hh:mm:ss.SSS a", "Fri, 31 Jan 2020 10:05:30.123 AM"),
        ] {
            let pattern = Pattern::parse(pattern).unwrap();
            assert_eq!(pattern.read(text, &TimeZone::UTC), Ok(1_580_465_130_123), "{text}");
            assert_eq!(pattern.format(1_580_465_130_123, &TimeZone::UTC).as_deref(), Some(text));
        }
    }

    #[test]
    fn optional_sections_may_be_missing() {
        let pattern = Pattern::parse("yyyy-MM-dd['T'HH:mm[:ss[.SSS]]][ VV]").unwrap();
        let day = 1_580_428_800_000;
        for (text, expected) in [
            ("2020-01-31", day),
            ("2020-01-31T10:05", day + 36_300_000),
            ("2020-01-31T10:05:30", day + 36_330_000),
            ("2020-01-31T10:05:30.123", day + 36_330_123),
            ("2020-01-31T10:05 Europe/Berlin", day + 36_300_000 - 3_600_000),
        ] {
            assert_eq!(pattern.read(text, &TimeZone::UTC), Ok(expected), "{text}");
        }
        assert!(pattern.read("2020-01-31T10", &TimeZone::UTC).is_err());
        assert_eq!(pattern.format(day, &TimeZone::UTC).as_deref(), Some("2020-01-31T00:00:00.000 UTC"));
        assert!(Pattern::parse("yyyy]").is_err());
        assert!(Pattern::parse(&"[".repeat(100_000)).is_err());
    }

    /// The expected texts are those of Java's `DateTimeFormatter` with `Locale.ENGLISH`.
    #[test]
    fn names_have_three_widths() {
        for (pattern, expected) in [
            ("E EE EEE EEEE EEEEE", "Fri Fri Fri Friday F"),
            ("M MM MMM MMMM MMMMM", "1 01 Jan January J"),
            ("G Q QQQ QQQQ", "AD 1 Q1 1st quarter"),
            ("K h k A", "10 10 10 36330123"),
        ] {
            let pattern = Pattern::parse(pattern).unwrap();
            assert_eq!(pattern.format(1_580_465_130_123, &TimeZone::UTC).as_deref(), Some(expected));
        }
    }

    #[test]
    fn time_zones_shift_the_timestamp() {
        let pattern = Pattern::parse("yyyy-MM-dd HH:mm XXX").unwrap();
        assert_eq!(pattern.read("1970-01-01 02:00 +02:00", &TimeZone::UTC), Ok(0));
        assert!(pattern.read("1970-01-01", &TimeZone::UTC).is_err());
        let pattern = Pattern::parse("yyyy-MM-dd HH:mm zzz").unwrap();
        assert_eq!(pattern.read("1970-07-01 00:00 PST", &TimeZone::UTC), Ok((181 * 24 + 7) * 3_600_000));
        assert!(Pattern::parse("yyyy-ww").is_err());
    }

    #[test]
    fn unquoted_letter_has_a_remedy() {
        for (pattern, remedy) in [("yyyy-MM-ddTHH", "CAST(… AS TIMESTAMP)"), ("dd of MMM", "quote letters")]
        {
            assert!(Pattern::parse(pattern).unwrap_err().0.contains(remedy), "{pattern}");
        }
    }
}
