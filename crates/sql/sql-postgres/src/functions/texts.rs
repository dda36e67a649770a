//! The functions of texts and bytes.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::{Context, Definition, casts, count, text};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};

/// As in PostgreSQL.
const TEXT_BYTES_MAX: usize = 1 << 30;

/// The words that PostgreSQL reserves, which a name has only in quotes.
pub(super) const RESERVED: &str = "all analyse analyze and any array as asc asymmetric authorization between bigint binary bit boolean both case \
    cast char character check coalesce collate collation column concurrently constraint create cross current_catalog current_date \
    current_role current_schema current_time current_timestamp current_user dec decimal default deferrable desc distinct do else end \
    except exists extract false fetch float for foreign freeze from full grant greatest group grouping having ilike in initially inner \
    inout int integer intersect interval into is isnull join lateral leading least left like limit localtime localtimestamp national \
    natural nchar none normalize not notnull null nullif numeric offset on only or order out outer overlaps overlay placing position \
    precision primary real references returning right row select session_user setof similar smallint some substring symmetric table \
    tablesample then time timestamp to trailing treat trim true union unique user using values varchar variadic verbose when where \
    window with";

pub(super) const FUNCTIONS: &[Definition] = &[
    ("||(text, text) text", |a, _| text([a[0].str(), a[1].str()].concat())),
    ("||(bytea, bytea) bytea", |a, _| Ok(Cell::Bytes([a[0].bytes(), a[1].bytes()].concat().into()))),
    ("concat(any...) !text", |a, context| joined(a, "", context)),
    ("concat_ws(text, any...) !text", |a, context| {
        if a[0].is_null() { Ok(Cell::Null) } else { joined(&a[1..], a[0].str(), context) }
    }),
    ("format(text, any...) !text", format),
    ("length|char_length|character_length(text) int4", |a, _| count(a[0].str().chars().count())),
    ("octet_length(text) int4", |a, _| count(a[0].bytes().len())),
    ("length|octet_length(bytea) int4", |a, _| count(a[0].bytes().len())),
    ("bit_length(text) int4", |a, _| count(a[0].bytes().len() * 8)),
    ("lower(text) text", |a, _| with_case(a[0].str(), str::to_ascii_lowercase, lower)),
    ("upper(text) text", |a, _| with_case(a[0].str(), str::to_ascii_uppercase, upper)),
    ("initcap(text) text", |a, _| {
        let before = std::iter::once(' ').chain(a[0].str().chars());
        let cased = before
            .zip(a[0].str().chars())
            .map(|(before, own)| if before.is_alphanumeric() { lower(own) } else { upper(own) });
        text(cased.collect::<String>())
    }),
    ("substr|substring(text, int, int?) text", |a, _| {
        let (start, end) = range(a)?;
        text(slice(a[0].str(), start, end))
    }),
    ("substr|substring(bytea, int, int?) bytea", |a, _| {
        let (bytes, (start, end)) = (a[0].bytes(), range(a)?);
        Ok(Cell::Bytes(bytes[start.min(bytes.len())..end.min(bytes.len())].into()))
    }),
    ("left(text, int) text", |a, _| text(slice(a[0].str(), 0, from_either_end(a[0].str(), a[1].int())))),
    ("right(text, int) text", |a, _| {
        let start = if a[1].int() == 0 {
            usize::MAX
        } else {
            from_either_end(a[0].str(), a[1].int().saturating_neg())
        };
        text(slice(a[0].str(), start, usize::MAX))
    }),
    ("overlay(text, text, int, int?) text", |a, _| {
        let length = a.get(3).map_or_else(|| a[1].str().chars().count() as i64, Cell::int);
        let start = usize::try_from(a[2].int().saturating_sub(1)).map_err(|_| negative_length())?;
        let end = (start as i64).saturating_add(length).max(0) as usize;
        text([slice(a[0].str(), 0, start), a[1].str(), slice(a[0].str(), end, usize::MAX)].concat())
    }),
    ("strpos(text, text) int4", |a, _| {
        count(a[0].str().find(a[1].str()).map_or(0, |at| a[0].str()[..at].chars().count() + 1))
    }),
    ("starts_with(text, text) bool", |a, _| Ok(Cell::Bool(a[0].str().starts_with(a[1].str())))),
    ("^@(text, text) bool", |a, _| Ok(Cell::Bool(a[0].str().starts_with(a[1].str())))),
    ("btrim|trim(text, text?) text", |a, _| text(a[0].str().trim_matches(|own| is_trimmed(a, own)))),
    ("ltrim(text, text?) text", |a, _| text(a[0].str().trim_start_matches(|own| is_trimmed(a, own)))),
    ("rtrim(text, text?) text", |a, _| text(a[0].str().trim_end_matches(|own| is_trimmed(a, own)))),
    ("lpad(text, int, text?) text", |a, _| padding(a).and_then(|(kept, fill)| text(fill + kept))),
    ("rpad(text, int, text?) text", |a, _| padding(a).and_then(|(kept, fill)| text([kept, &fill].concat()))),
    ("repeat(text, int) text", |a, _| text(a[0].str().repeat(repeats(a[0].str().len(), a[1].int())?))),
    ("reverse(text) text", |a, _| text(a[0].str().chars().rev().collect::<String>())),
    ("replace(text, text, text) text", |a, _| {
        if a[1].str().is_empty() {
            Ok(a[0].clone())
        } else {
            text(a[0].str().replace(a[1].str(), a[2].str()))
        }
    }),
    ("translate(text, text, text) text", |a, _| {
        let place = |own| a[1].str().chars().position(|from| from == own);
        let translated = a[0]
            .str()
            .chars()
            .filter_map(|own| place(own).map_or(Some(own), |at| a[2].str().chars().nth(at)));
        text(translated.collect::<String>())
    }),
    ("split_part(text, text, int) text", |a, _| {
        if let (&[delimiter], Ok(number @ 1..)) = (a[1].bytes(), usize::try_from(a[2].int())) {
            let mut ends = memchr::memchr_iter(delimiter, a[0].bytes());
            let start = if number == 1 { Some(0) } else { ends.nth(number - 2).map(|end| end + 1) };
            return text(
                start.map_or("", |start| &a[0].str()[start..ends.next().unwrap_or_else(|| a[0].str().len())]),
            );
        }

        let parts: Vec<&str> =
            if a[1].str().is_empty() { vec![a[0].str()] } else { a[0].str().split(a[1].str()).collect() };
        let index = match a[2].int() {
            0 => return Err(QueryError::new(code::DATA, "field position must not be zero")),
            from_end @ ..0 => parts.len() as i64 + from_end,
            number => number - 1,
        };
        text(usize::try_from(index).ok().and_then(|index| parts.get(index).copied()).unwrap_or_default())
    }),
    ("string_to_array(text, text, text?) !_text", split),
    ("string_to_table(text, text, text?) !setof text", split),
    ("ascii(text) int4", |a, _| count(a[0].str().chars().next().map_or(0, |first| first as usize))),
    ("chr(int) text", |a, _| {
        let character = u32::try_from(a[0].int()).ok().and_then(char::from_u32).filter(|own| *own != '\0');
        text(
            character
                .ok_or_else(|| QueryError::new(code::DATA, "the code is not a valid character code"))?
                .to_string(),
        )
    }),
    ("quote_ident(text) text", |a, _| text(quote_ident(a[0].str()))),
    ("parse_ident(text) _text", |a, _| {
        let mut is_quoted = false;
        let parts = a[0].str().split(|own| {
            is_quoted ^= own == '"';
            own == '.' && !is_quoted
        });
        let name = |part: &str| match part.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            Some(quoted) => quoted.replace("\"\"", "\""),
            None => part.to_ascii_lowercase(),
        };
        Ok(Cell::List(parts.map(|part| Cell::Text(name(part.trim()).into())).collect()))
    }),
    ("quote_literal(text) text", |a, _| text(quote_literal(Some(a[0].str())))),
    ("quote_nullable(text) !text", |a, _| text(quote_literal((!a[0].is_null()).then(|| a[0].str())))),
    ("encode(bytea, text) text", |a, _| encode(a[0].bytes(), a[1].str())),
    ("encode(text, text) text", |a, _| encode(a[0].bytes(), a[1].str())),
    ("decode(text, text) bytea", |a, _| {
        let compact: String = a[0].str().split_ascii_whitespace().collect();
        let bytes = match &*a[1].str().to_lowercase() {
            "hex" => hex::decode(compact).ok(),
            "base64" => base64::prelude::BASE64_STANDARD_NO_PAD.decode(compact.trim_end_matches('=')).ok(),
            "escape" => casts::bytes(a[0].str()),
            other => return Err(QueryError::unsupported(format!("the encoding {other}"))),
        };
        Ok(Cell::Bytes(
            bytes
                .ok_or_else(|| {
                    QueryError::new(code::DATA, format!("the string is not valid {}", a[1].str()))
                })?
                .into(),
        ))
    }),
    ("convert_to(text, text) bytea", |a, _| in_utf8(&a[1]).map(|()| Cell::Bytes(a[0].bytes().into()))),
    ("convert_from(bytea, text) text", |a, _| {
        in_utf8(&a[1])?;
        text(
            std::str::from_utf8(a[0].bytes())
                .map_err(|_| QueryError::new(code::DATA, "invalid byte sequence for UTF8"))?,
        )
    }),
    ("get_byte(bytea, int) int4", |a, _| {
        let byte = usize::try_from(a[1].int()).ok().and_then(|index| a[0].bytes().get(index));
        count((*byte.ok_or_else(|| QueryError::new(code::DATA, "index out of valid range"))?).into())
    }),
];

fn with_case(
    source: &str,
    of_ascii: fn(&str) -> String,
    of_character: fn(char) -> char,
) -> Result<Cell<'static>> {
    text(if source.is_ascii() { of_ascii(source) } else { source.chars().map(of_character).collect() })
}

/// PostgreSQL changes the case of each character alone, so `ß` stays.
fn upper(own: char) -> char {
    let mut upper = own.to_uppercase();
    if upper.len() == 1 { upper.next().unwrap_or(own) } else { own }
}

fn lower(own: char) -> char {
    own.to_lowercase().next().unwrap_or(own)
}

/// The characters from `start` to `end`, counted from 0.
pub(super) fn slice(text: &str, start: usize, end: usize) -> &str {
    let offset = |text: &str, index| text.char_indices().nth(index).map_or(text.len(), |(at, _)| at);
    let rest = &text[offset(text, start)..];
    if end >= text.len().saturating_add(start) {
        rest
    } else {
        &rest[..offset(rest, end.saturating_sub(start))]
    }
}

/// The range of `substr`, which may begin before the text.
fn range(a: &[Cell<'_>]) -> Result<(usize, usize)> {
    let (start, length) = (a[1].int().saturating_sub(1), a.get(2).map(Cell::int));
    if length.is_some_and(|length| length < 0) {
        return Err(negative_length());
    }
    Ok((
        start.max(0) as usize,
        length.map_or(usize::MAX, |length| start.saturating_add(length).max(0) as usize),
    ))
}

fn negative_length() -> QueryError {
    QueryError::new(code::DATA, "negative substring length not allowed")
}

/// A negative number counts from the end.
fn from_either_end(text: &str, number: i64) -> usize {
    if number < 0 { (text.chars().count() as i64 + number).max(0) as usize } else { number as usize }
}

fn is_trimmed(a: &[Cell<'_>], character: char) -> bool {
    a.get(1).map_or(" ", Cell::str).contains(character)
}

fn repeats(bytes: usize, count: i64) -> Result<usize> {
    let (count, bytes_max) = (count.max(0) as usize, TEXT_BYTES_MAX.min(super::builder::bytes_max()));
    let too_long =
        || QueryError::new(code::LIMIT, format!("the string exceeds the maximum of {bytes_max} bytes"));
    (bytes.saturating_mul(count) <= bytes_max).then_some(count).ok_or_else(too_long)
}

/// What stays of the text, and what fills it up.
fn padding<'a>(a: &'a [Cell<'a>]) -> Result<(&'a str, String)> {
    let length = repeats(4, a[1].int())?;
    let kept = slice(a[0].str(), 0, length);
    Ok((kept, a.get(2).map_or(" ", Cell::str).chars().cycle().take(length - kept.chars().count()).collect()))
}

pub(super) fn joined(values: &[Cell<'_>], separator: &str, context: &Context) -> Result<Cell<'static>> {
    text(values.iter().filter_map(|value| value.text(context.zone())).collect::<Vec<_>>().join(separator))
}

fn split<'a>(a: &'a [Cell<'a>], _: &Context) -> Result<Cell<'a>> {
    let parts: Vec<&str> = match (&a[0], &a[1]) {
        (Cell::Null, _) => return Ok(Cell::Null),
        (whole, _) if whole.str().is_empty() => Vec::new(),
        (whole, Cell::Null) => whole.str().split_inclusive(|_| true).collect(),
        (whole, separator) if separator.str().is_empty() => vec![whole.str()],
        (whole, separator) => whole.str().split(separator.str()).collect(),
    };
    let item = |part: &'a str| {
        Some(Cell::Text(part.into())).filter(|item| Some(item) != a.get(2)).unwrap_or(Cell::Null)
    };
    Ok(Cell::List(parts.into_iter().map(item).collect()))
}

pub(super) fn quote_ident(name: &str) -> String {
    let is_plain = |own: char| own.is_ascii_lowercase() || own.is_ascii_digit() || own == '_';
    let is_word = name.chars().all(is_plain) && name.starts_with(|first: char| !first.is_ascii_digit());
    if is_word && !RESERVED.split(' ').any(|word| word == name) {
        return name.to_owned();
    }
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn quote_literal(value: Option<&str>) -> String {
    let Some(value) = value else { return "NULL".to_owned() };
    format!(
        "{}'{}'",
        if value.contains('\\') { "E" } else { "" },
        value.replace('\'', "''").replace('\\', "\\\\")
    )
}

/// `format` with `%s`, `%I`, `%L` and `%%`, positions such as `%2$s`, and widths.
fn format<'a>(a: &'a [Cell<'a>], context: &Context) -> Result<Cell<'a>> {
    if a[0].is_null() {
        return Ok(Cell::Null);
    }
    let wrong = || {
        QueryError::new(
            code::DATA,
            "format supports only %s, %I, %L and %%, and requires an argument for each placeholder",
        )
    };
    let (mut out, mut rest, mut index) = (String::new(), a[0].str(), 0);
    while let Some((before, after)) = rest.split_once('%') {
        out.push_str(before);
        let (options, after) =
            after.split_at(after.find(|own| !"0123456789$-".contains(own)).ok_or_else(wrong)?);
        let directive;
        (directive, rest) = after.split_at_checked(1).ok_or_else(wrong)?;
        if directive == "%" {
            out.push('%');
            continue;
        }
        let (position, width) = options.split_once('$').unwrap_or(("", options));
        index = position.parse().unwrap_or(index + 1);
        let value = a.get(index).filter(|_| index > 0).ok_or_else(wrong)?.text(context.zone());
        let value = match directive {
            "s" => value.unwrap_or_default(),
            "I" => quote_ident(&value.ok_or_else(wrong)?),
            "L" => quote_literal(value.as_deref()),
            _ => return Err(wrong()),
        };
        let length = repeats(1, width.trim_start_matches('-').parse().unwrap_or(0))?;
        let fill = " ".repeat(length.saturating_sub(value.chars().count()));
        out.extend(if width.starts_with('-') { [value, fill] } else { [fill, value] });
    }
    text(out + rest)
}

fn encode(bytes: &[u8], encoding: &str) -> Result<Cell<'static>> {
    let escaped = |byte: &u8| match byte {
        b'\\' => "\\\\".to_owned(),
        0 | 128.. => format!("\\{byte:03o}"),
        _ => char::from(*byte).to_string(),
    };
    // A line has 76 characters.
    let line = |bytes: &[u8]| BASE64_STANDARD.encode(bytes) + if bytes.len() == 57 { "\n" } else { "" };
    text(match &*encoding.to_lowercase() {
        "hex" => hex::encode(bytes),
        "base64" => bytes.chunks(57).map(line).collect(),
        "escape" => bytes.iter().map(escaped).collect(),
        other => return Err(QueryError::unsupported(format!("the encoding {other}"))),
    })
}

fn in_utf8(encoding: &Cell<'_>) -> Result<()> {
    let is_utf8 = ["utf8", "utf-8"].contains(&&*encoding.str().to_lowercase());
    is_utf8.then_some(()).ok_or_else(|| QueryError::unsupported(format!("the encoding {}", encoding.str())))
}
