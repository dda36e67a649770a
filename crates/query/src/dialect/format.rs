//! PostgreSQL's patterns for dates and times. DataFusion's are those of `strftime`, and would print `YYYY` as it is.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, StringArray};

use super::functions::{Call, time_of};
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
        if !matches!(value, Cell::Null | Cell::Date(_) | Cell::Timestamp(_) | Cell::Instant(_)) {
            return Err(QueryError::new(
                code::UNSUPPORTED,
                "to_char supports dates and timestamps; round() formats numbers",
            ));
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
