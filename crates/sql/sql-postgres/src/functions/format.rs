//! PostgreSQL's patterns for dates, times and numbers.

use super::numbers::{float_to_decimal, parts};
use super::times::{local, made, made_clock};
use super::{Context, Definition, intervals, text};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};
use crate::times::{self, DAY, SECOND};

pub(super) const FUNCTIONS: &[Definition] = &[
    ("to_char(timestamptz, text) text", time_to_char),
    ("to_char(timestamp, text) text", time_to_char),
    ("to_char(time, text) text", time_to_char),
    ("to_char(interval, text) text", |a, _| format_interval(&a[0], a[1].str())),
    ("to_char(numeric, text) text", |a, _| number_to_char(&a[0], a[1].str())),
    ("to_char(int, text) text", |a, _| number_to_char(&a[0], a[1].str())),
    ("to_char(float8, text) text", |a, _| {
        // A double is rounded by its bits, not by its shortest digits.
        let places =
            a[1].str().rsplit(['.', 'D', 'd']).next().filter(|_| a[1].str().contains(['.', 'D', 'd']));
        let places = places.unwrap_or_default().matches(['9', '0']).count().min(15);
        let rounded = format!("{:.places$}", a[0].float()).parse().unwrap_or(f64::NAN);
        number_to_char(&float_to_decimal(&Cell::Double(rounded))?, a[1].str())
    }),
    ("to_date(text, text) date", |a, _| {
        Ok(Cell::Date(parse(a[0].str(), a[1].str())?.div_euclid(DAY) as i32))
    }),
    ("to_timestamp(text, text) timestamptz", |a, context| {
        Ok(Cell::Instant(context.zone().instant(parse(a[0].str(), a[1].str())?)))
    }),
];

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// The fields with their directives of `strftime`, longest first where one begins another.
const FIELDS: [(&str, &str); 27] = [
    ("YYYY", "%Y"),
    ("IYYY", "%G"),
    ("YY", "%y"),
    ("MONTH", "%B"),
    ("MON", "%b"),
    ("MM", "%m"),
    ("DAY", "%A"),
    ("DY", "%a"),
    ("DDD", "%j"),
    ("DD", "%d"),
    ("ID", "%u"),
    ("IW", "%V"),
    ("HH24", "%H"),
    ("HH12", "%I"),
    ("HH", "%I"),
    ("MI", "%M"),
    ("SSSS", ""),
    ("SS", "%S"),
    ("MS", "%3f"),
    ("US", "%6f"),
    ("AM", "%p"),
    ("PM", "%p"),
    ("WW", ""),
    ("OF", ""),
    ("Q", ""),
    ("D", ""),
    ("W", ""),
];

enum Piece<'a> {
    Literal(&'a str),
    Field { written: &'a str, name: &'static str, directive: &'static str, is_trimmed: bool },
}

fn pieces(mut pattern: &str) -> Result<Vec<Piece<'_>>> {
    let (whole, mut pieces, mut is_trimmed) = (pattern, Vec::with_capacity(16), false);
    while let Some(first) = pattern.chars().next() {
        let begins =
            |name: &str| pattern.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name));
        let initial = pattern.as_bytes()[0].to_ascii_uppercase();
        let length = if begins("FM") {
            is_trimmed = true;
            2
        } else if initial.is_ascii_uppercase()
            && let Some(&(name, directive)) = FIELDS
                .iter()
                .find(|(name, _)| name.as_bytes()[0] == initial && begins(name) && !begins("IDDD"))
        {
            pieces.push(Piece::Field {
                written: &pattern[..name.len()],
                name,
                directive,
                is_trimmed: std::mem::take(&mut is_trimmed),
            });
            name.len()
        } else if let Some((quoted, _)) = pattern.strip_prefix('"').and_then(|rest| rest.split_once('"')) {
            pieces.push(Piece::Literal(quoted));
            quoted.len() + 2
        } else if first.is_ascii_alphabetic()
            && (!"TZ".contains(first) || begins("TZ") || begins("TH") || begins("TM"))
        {
            let message = format!(
                "the pattern '{whole}' is not supported at '{pattern}'; write literal letters in double quotes"
            );
            return Err(QueryError::new(code::UNSUPPORTED, message));
        } else {
            pieces.push(Piece::Literal(&pattern[..first.len_utf8()]));
            first.len_utf8()
        };
        pattern = &pattern[length..];
    }
    Ok(pieces)
}

/// The time that a text shows. Fields that the text or the pattern lacks have their lowest values.
fn parse(written: &str, pattern: &str) -> Result<i64> {
    let wrong =
        |name: &str| QueryError::new(code::DATA, format!("invalid value for {name} in \"{written:.60}\""));
    let (pieces, mut rest) = (pieces(pattern)?, written);
    let ([mut year, mut month, mut day], [mut hour, mut minute, mut second, mut micros]) = ([1; 3], [0; 4]);
    let (mut has_half_days, mut is_afternoon) = (false, false);
    for (index, piece) in pieces.iter().enumerate() {
        let name = match *piece {
            _ if rest.is_empty() => break,
            Piece::Field { name, .. } => name,
            // Any separator stands for any other.
            Piece::Literal(literal) => {
                for expected in literal.chars() {
                    rest = rest
                        .strip_prefix(|own: char| expected.is_alphanumeric() || !own.is_alphanumeric())
                        .unwrap_or(rest);
                }
                continue;
            }
        };
        rest = rest.trim_start();
        if let "MON" | "MONTH" | "DY" | "DAY" | "AM" | "PM" = name {
            let word;
            (word, rest) =
                rest.split_at(rest.find(|own: char| !own.is_ascii_alphabetic()).unwrap_or(rest.len()));
            let word = word.to_ascii_lowercase();
            let number = MONTHS.iter().position(|full| word == if name == "MON" { &full[..3] } else { full });
            match name {
                "MON" | "MONTH" => month = number.ok_or_else(|| wrong(name))? as i64 + 1,
                "AM" | "PM" if word != "am" && word != "pm" => return Err(wrong(name)),
                "AM" | "PM" => (has_half_days, is_afternoon) = (true, word == "pm"),
                _ => {}
            }
            continue;
        }
        let width = [("YYYY", 4), ("MS", 3), ("US", 6)]
            .iter()
            .find(|(wide, _)| *wide == name)
            .map_or(2, |(_, width)| *width);
        let length = rest.find(|own: char| !own.is_ascii_digit()).unwrap_or(rest.len());
        let digits;
        (digits, rest) = rest.split_at(if matches!(pieces.get(index + 1), Some(Piece::Field { .. })) {
            length.min(width)
        } else {
            length
        });
        let number = i64::from(digits.parse::<i32>().map_err(|_| wrong(name))?);
        match name {
            "YY" if digits.len() < 4 && number < 100 => year = number + if number < 70 { 2000 } else { 1900 },
            "YYYY" | "YY" => year = number,
            "MM" => month = number,
            "DD" => day = number,
            "HH24" => hour = number,
            "HH" | "HH12" if (1..=12).contains(&number) => (hour, has_half_days) = (number, true),
            "MI" => minute = number,
            "SS" if number < 60 => second = number,
            "MS" | "US" if digits.len() <= width => micros = number * 10i64.pow(6 - digits.len() as u32),
            "HH" | "HH12" | "SS" | "MS" | "US" => return Err(wrong(name)),
            _ => return Err(QueryError::unsupported(format!("parsing {name} from a string"))),
        }
    }
    let hour = if has_half_days { hour % 12 + if is_afternoon { 12 } else { 0 } } else { hour };
    Ok(made(&[year, month, day].map(Cell::Integer))?
        + made_clock(&[hour, minute, second].map(Cell::Integer))?
        + micros)
}

fn time_to_char<'a>(a: &'a [Cell<'a>], context: &Context) -> Result<Cell<'a>> {
    let local = local(&a[0], context.zone());
    let offset = ((local - a[0].int()) / SECOND) as i32;
    format(local, offset, &pieces(a[1].str())?)
        .filter(|_| !a[1].str().is_empty())
        .map_or(Ok(Cell::Null), text)
}

fn format_interval(interval: &Cell<'_>, pattern: &str) -> Result<Cell<'static>> {
    let [_, days, micros] = intervals::parts(interval);
    let piece = |piece| {
        let (name, is_trimmed) = match piece {
            Piece::Literal(text) => return Ok(text.to_owned()),
            Piece::Field { name, is_trimmed, .. } => (name, is_trimmed),
        };
        let number = match name {
            _ if days < 0 || micros < 0 => {
                return Err(QueryError::unsupported("to_char of a negative interval"));
            }
            "DD" => days,
            "HH24" => micros / SECOND / 3600,
            "MI" => micros / SECOND / 60 % 60,
            "SS" => micros / SECOND % 60,
            "MS" => return Ok(format!("{:03}", micros % SECOND / 1000)),
            _ => return Err(QueryError::unsupported(format!("{name} in to_char of an interval"))),
        };
        Ok(if is_trimmed { number.to_string() } else { format!("{number:02}") })
    };
    text(pieces(pattern)?.into_iter().map(piece).collect::<Result<String>>()?)
}

fn number_to_char(number: &Cell<'_>, pattern: &str) -> Result<Cell<'static>> {
    let (digits, scale) = parts(number);
    text(format_number(digits, scale.into(), pattern)?)
}

/// Formats `digits` / 10^`scale` by a pattern of `9`, `0`, commas and a point, which may begin with `FM` and `$`, and end with `%`.
fn format_number(digits: i128, scale: u32, pattern: &str) -> Result<String> {
    let upper = pattern.to_ascii_uppercase().replace('G', ",").replace('D', ".");
    let (places, is_trimmed) = upper.strip_prefix("FM").map_or((&*upper, false), |places| (places, true));
    let (prefix, places) = places.split_at(usize::from(places.starts_with('$')));
    let (places, suffix) = places.split_at(places.trim_end_matches(['%', ' ']).len());
    let (whole_places, fraction_places) = places.split_once('.').unwrap_or((places, ""));
    let unsupported = || {
        QueryError::new(
            code::UNSUPPORTED,
            format!(
                "the pattern '{pattern}' is not supported; a pattern can contain FM, $, 9, 0, commas, a decimal point and %, as in FM$999,990.00"
            ),
        )
    };
    if !whole_places.chars().all(|place| "90,".contains(place))
        || !fraction_places.chars().all(|place| "90".contains(place))
    {
        return Err(unsupported());
    }
    let shown = fraction_places.len() as u32;
    let rounded = match scale.checked_sub(shown) {
        Some(dropped) => 10u128.checked_pow(dropped).map(|unit| (digits.unsigned_abs() + unit / 2) / unit),
        None => 10u128.checked_pow(shown - scale).and_then(|unit| digits.unsigned_abs().checked_mul(unit)),
    };
    let rounded = rounded.ok_or_else(unsupported)?;
    let text = format!("{rounded:0>0$}", fraction_places.len());
    let (whole, mut fraction) = text.split_at(text.len() - fraction_places.len());
    let (mut rest, mut out) = (whole.chars().rev(), Vec::new());
    for (index, place) in whole_places.char_indices().rev() {
        let is_padded = whole_places[..=index].contains('0');
        match place {
            ',' if is_padded || rest.clone().next().is_some() => out.push(','),
            ',' => {}
            _ => out.extend(rest.next().or_else(|| is_padded.then_some('0'))),
        }
    }
    let sign = if digits < 0 && rounded > 0 { "-" } else { "" };
    let point = if places.contains('.') { "." } else { "" };
    if is_trimmed {
        let kept =
            fraction.trim_end_matches('0').len().max(fraction_places.rfind('0').map_or(0, |last| last + 1));
        fraction = &fraction[..kept];
        out.extend((out.is_empty() && fraction.is_empty()).then_some('0'));
    }
    let number = match rest.next() {
        Some(_) => format!("{sign}{}", places.replace(['9', '0'], "#")),
        None => format!("{sign}{}{point}{fraction}", out.iter().rev().collect::<String>()),
    };
    Ok(format!("{prefix}{number:>width$}{suffix}", width = if is_trimmed { 0 } else { places.len() + 1 }))
}

fn format(local: i64, offset: i32, pieces: &[Piece<'_>]) -> Option<String> {
    let (time, mut out) = (times::civil(local)?, String::with_capacity(32));
    for piece in pieces {
        let (written, name, directive, is_trimmed) = match *piece {
            Piece::Literal(text) => {
                out.push_str(text);
                continue;
            }
            Piece::Field { name: "OF", .. } => {
                times::write_offset(&mut out, offset);
                continue;
            }
            Piece::Field { written, name, directive, is_trimmed } => (written, name, directive, is_trimmed),
        };
        let pairs: &[i8] = match name {
            _ if is_trimmed => &[],
            "YYYY" if time.year() > 0 => &[(time.year() / 100) as i8, (time.year() % 100) as i8],
            "MM" => &[time.month()],
            "DD" => &[time.day()],
            "HH24" => &[time.hour()],
            "MI" => &[time.minute()],
            "SS" => &[time.second()],
            _ => &[],
        };
        if !pairs.is_empty() {
            pairs.iter().for_each(|pair| times::write_two_digits(&mut out, *pair as u8));
            continue;
        }

        let mut text = match name {
            "Q" => ((time.month() + 2) / 3).to_string(),
            "D" => time.weekday().to_sunday_one_offset().to_string(),
            "W" => ((time.day() + 6) / 7).to_string(),
            "WW" => format!("{:02}", (time.day_of_year() + 6) / 7),
            "SSSS" => (local.rem_euclid(DAY) / SECOND).to_string(),
            _ => time.strftime(directive).to_string(),
        };
        if written == name {
            text.make_ascii_uppercase();
        } else if written.starts_with(char::is_lowercase) {
            text.make_ascii_lowercase();
        }
        match name {
            "MONTH" | "DAY" if !is_trimmed => out.push_str(&format!("{text:9}")),
            "MS" | "US" => out.push_str(&text),
            _ if is_trimmed => {
                out.push_str(&text[text.find(|digit| digit != '0').unwrap_or(text.len() - 1)..])
            }
            _ => out.push_str(&text),
        }
    }
    Some(out)
}
