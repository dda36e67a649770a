//! PostgreSQL's patterns for dates, times and numbers. DataFusion's are those of `strftime`, and would print `YYYY` as it is.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, StringArray};
use datafusion::sql::sqlparser::ast::Expr;

use super::functions::{Call, TO_TEXT, time_of};
use super::syntax::{call, text};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};
use crate::times::{self, SECOND};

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
    let (whole, mut pieces, mut is_trimmed) = (pattern, Vec::new(), false);
    while let Some(first) = pattern.chars().next() {
        let begins =
            |name: &str| pattern.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name));
        let length = if begins("FM") {
            is_trimmed = true;
            2
        } else if let Some(&(name, directive)) = FIELDS.iter().find(|(name, _)| begins(name)) {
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

/// The pattern for DataFusion's `to_date` and `to_timestamp`.
pub(super) fn for_parsing(pattern: &str) -> Result<String> {
    let piece = |piece| match piece {
        Piece::Literal(text) => Ok(text.replace('%', "%%")),
        Piece::Field { name, directive: "", .. } => {
            Err(QueryError::new(code::UNSUPPORTED, format!("{name} cannot be read from a text")))
        }
        Piece::Field { directive, .. } => Ok(directive.to_owned()),
    };
    pieces(pattern)?.into_iter().map(piece).collect()
}

pub(super) fn to_char(call: &Call<'_>) -> Result<ArrayRef> {
    let (values, patterns) = (call.cells(0)?, call.cells(1)?);
    let formatted = |(value, pattern): (Cell<'_>, Cell<'_>)| {
        match (&value, &pattern) {
            (Cell::Integer(whole), Cell::Text(pattern)) => {
                return format_number((*whole).into(), 0, pattern).map(Some);
            }
            (Cell::Decimal(digits, scale), Cell::Text(pattern)) => {
                return format_number(*digits, (*scale).into(), pattern).map(Some);
            }
            (Cell::Double(double), Cell::Text(pattern)) => {
                return format_number((double * 1e10).round() as i128, 10, pattern).map(Some);
            }
            _ => {}
        }
        let (Some((local, instant)), Cell::Text(pattern)) = (time_of(&value, call.zone)?, pattern) else {
            return Ok(None);
        };
        let offset =
            if matches!(value, Cell::Timestamp(_)) { 0 } else { ((local - instant) / SECOND) as i32 };
        Ok(format(local, offset, &pieces(pattern)?))
    };
    Ok(Arc::new(values.iter().zip(patterns.iter()).map(formatted).collect::<Result<StringArray>>()?))
}

/// Formats `digits` / 10^`scale` by a pattern of `9`, `0`, commas and a point, which may begin with `FM` and end with `%`.
fn format_number(digits: i128, scale: u32, pattern: &str) -> Result<String> {
    let upper = pattern.to_ascii_uppercase().replace('G', ",").replace('D', ".");
    let (places, is_trimmed) = upper.strip_prefix("FM").map_or((&*upper, false), |places| (places, true));
    let (places, suffix) = places.split_at(places.trim_end_matches(['%', ' ']).len());
    let (whole_places, fraction_places) = places.split_once('.').unwrap_or((places, ""));
    let unsupported = || {
        QueryError::new(
            code::UNSUPPORTED,
            format!("the pattern '{pattern}' is not supported; FM999,990.00 would be"),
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
    Ok(format!("{number:>width$}{suffix}", width = if is_trimmed { 0 } else { places.len() + 1 }))
}

/// An interval in the form that Arrow reads, which has neither `06:30:00` nor `P1D`.
pub(super) fn interval(written: &str) -> String {
    if let Some(span) = written.parse::<jiff::Span>().ok().filter(|_| written.starts_with('P')) {
        let (months, days) =
            (i32::from(span.get_years()) * 12 + span.get_months(), span.get_weeks() * 7 + span.get_days());
        let (hours, minutes, seconds) = (span.get_hours(), span.get_minutes(), span.get_seconds());
        let micros = span.get_milliseconds() * 1000 + span.get_microseconds();
        return format!(
            "{months} months {days} days {hours} hours {minutes} minutes {seconds} seconds {micros} microseconds"
        );
    }
    let word = |word: &str| {
        if !word.contains(':') {
            return word.to_owned();
        }
        let sign = if word.starts_with('-') { "-" } else { "" };
        let parts = word.trim_start_matches(['-', '+']).split(':').zip(["hours", "minutes", "seconds", "?"]);
        parts.map(|(count, unit)| format!("{sign}{count} {unit}")).collect::<Vec<_>>().join(" ")
    };
    written.replace("- ", "-").replace("+ ", "").split_whitespace().map(word).collect::<Vec<_>>().join(" ")
}

/// `format` with `%s`, `%I` and `%%`.
pub(super) fn concatenation(pattern: &str, values: &[&Expr]) -> Result<Expr> {
    let unsupported =
        || QueryError::new(code::UNSUPPORTED, "format supports %s, %I and %%, with a value for each");
    let (mut parts, mut values, mut rest) = (Vec::new(), values.iter().copied().cloned(), pattern);
    while let Some((before, after)) = rest.split_once('%') {
        let (directive, after) = after.split_at_checked(1).ok_or_else(unsupported)?;
        let value = match directive {
            "%" => Some(text("%")),
            "s" => values.next().map(|value| call(TO_TEXT, [value])),
            "I" => values.next().map(|value| call("quote_ident", [value])),
            _ => None,
        };
        parts.extend([text(before), value.ok_or_else(unsupported)?]);
        rest = after;
    }
    Ok(call("concat", parts.into_iter().chain([text(rest)])))
}

/// The regular expression for a pattern of `SIMILAR TO`.
pub(super) fn similar(pattern: &str) -> String {
    let (mut regex, mut is_in_class, mut characters) = ("(?s)^(?:".to_owned(), false, pattern.chars());
    while let Some(character) = characters.next() {
        is_in_class = (is_in_class || character == '[') && character != ']';
        match character {
            '\\' => regex.extend(['\\'].into_iter().chain(characters.next())),
            '%' if !is_in_class => regex.push_str(".*"),
            '_' if !is_in_class => regex.push('.'),
            '.' | '^' | '$' if !is_in_class => regex.extend(['\\', character]),
            _ => regex.push(character),
        }
    }
    regex + ")$"
}

fn format(local: i64, offset: i32, pieces: &[Piece<'_>]) -> Option<String> {
    let (time, mut out) = (times::civil(local)?, String::new());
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
        let mut text = match name {
            "Q" => ((time.month() + 2) / 3).to_string(),
            "D" => time.weekday().to_sunday_one_offset().to_string(),
            "W" => ((time.day() + 6) / 7).to_string(),
            "WW" => format!("{:02}", (time.day_of_year() + 6) / 7),
            "SSSS" => (local.rem_euclid(times::DAY) / SECOND).to_string(),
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
