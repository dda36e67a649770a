//! Reading JSON as Jackson reads it for Connect: numbers keep all their digits and may begin with zeros.

use std::borrow::Cow;
use std::collections::BTreeMap;

use ottla_json::{Dialect, HalfPairs, Kind, Problem, Tokenizer};

/// Deeper values are refused, as by Jackson.
const DEPTH_MAX: u16 = 1000;

/// Objects with more members are checked for repeated names through a map.
const FEW: usize = 16;

/// A value that borrows from the text.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Json<'a> {
    Null,
    Boolean(bool),
    /// As it is written.
    Number(&'a str),
    String(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    /// Each name once: of repeated ones the last value counts, in the place of the first.
    Object(Vec<Member<'a>>),
}

pub(super) type Member<'a> = (Cow<'a, str>, Json<'a>);

/// What is wrong in a text, and where.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{} at byte {}", describe(.0.problem), .0.at)]
pub(super) struct SyntaxError(ottla_json::SyntaxError);

impl From<ottla_json::SyntaxError> for SyntaxError {
    fn from(error: ottla_json::SyntaxError) -> Self {
        Self(error)
    }
}

type Result<T> = std::result::Result<T, SyntaxError>;

/// An object with the members `schema` and `payload` only.
pub(super) struct Envelope<'a> {
    /// The text of the schema, which is valid JSON only if [`parse`] says so.
    pub(super) schema: &'a str,
    pub(super) payload: Json<'a>,
}

/// Reads the only value of a text. Nothing but space may follow it: Jackson would silently leave out further
/// values.
pub(super) fn parse(text: &str) -> Result<Json<'_>> {
    let mut tokens = tokenizer(text);
    let value = read(&mut tokens, 0)?;
    tokens.end()?;
    Ok(value)
}

/// Reads an envelope, or returns none if the text is something else.
pub(super) fn parse_envelope(text: &str) -> Result<Option<Envelope<'_>>> {
    let mut tokens = tokenizer(text);
    if tokens.value()?.0 != Kind::Object {
        return parse(text).map(|_| None);
    }
    let (mut schema, mut payload) = (None, None);
    let (mut is_envelope, mut is_first) = (true, true);
    while let Some(name) = tokens.key(is_first, HalfPairs::Replaced)? {
        is_first = false;
        match &*name {
            "schema" => schema = Some(tokens.skip_unchecked()?),
            "payload" => payload = Some(read(&mut tokens, 1)?),
            _ => {
                is_envelope = false;
                read(&mut tokens, 1)?;
            }
        }
    }
    tokens.end()?;
    let both = schema.zip(payload).filter(|_| is_envelope);
    Ok(both.map(|(schema, payload)| Envelope { schema, payload }))
}

fn tokenizer(text: &str) -> Tokenizer<'_> {
    Tokenizer::new(text.strip_prefix('\u{feff}').unwrap_or(text), Dialect::LeadingZeros)
}

fn read<'a>(tokens: &mut Tokenizer<'a>, depth: u16) -> Result<Json<'a>> {
    if depth > DEPTH_MAX {
        return Err(
            ottla_json::SyntaxError { problem: Problem::TooDeep(DEPTH_MAX), at: tokens.offset() }.into()
        );
    }
    let mut value = begin(tokens)?;
    match &mut value {
        Json::Array(elements) => {
            while tokens.next_item(elements.is_empty())? {
                elements.push(read(tokens, depth + 1)?);
            }
        }
        Json::Object(members) => {
            while let Some(name) = tokens.key(members.is_empty(), HalfPairs::Replaced)? {
                members.push((name, read(tokens, depth + 1)?));
            }
            *members = with_distinct_names(std::mem::take(members));
        }
        _ => {}
    }
    Ok(value)
}

/// The next value; an array or object is still empty. This keeps the stack frame of [`read`] small.
fn begin<'a>(tokens: &mut Tokenizer<'a>) -> Result<Json<'a>> {
    let (kind, start) = tokens.value()?;
    Ok(match kind {
        Kind::Null => Json::Null,
        Kind::Boolean => Json::Boolean(tokens.since(start) == "true"),
        Kind::Integer | Kind::Fraction => Json::Number(tokens.since(start)),
        Kind::String => Json::String(tokens.string(HalfPairs::Replaced)?),
        Kind::Array => Json::Array(Vec::new()),
        Kind::Object => Json::Object(Vec::new()),
    })
}

/// The words that dead letters and traces have for a problem.
fn describe(problem: Problem) -> Cow<'static, str> {
    Cow::Borrowed(match problem {
        Problem::MissingValue => "a value is missing",
        Problem::UnknownWord => "no value begins",
        Problem::MissingKey => "a quoted field name is missing",
        Problem::MissingColon => "a colon is missing",
        Problem::UnclosedArray | Problem::UnclosedObject => "a comma or the closing bracket is missing",
        Problem::UnclosedString => "the closing quote is missing",
        Problem::ControlCharacter => "a control character in a string is not escaped",
        Problem::UnknownEscape => "a backslash is followed by an unknown escape sequence",
        _ => return problem.to_string().into(),
    })
}

fn with_distinct_names<'a>(members: Vec<Member<'a>>) -> Vec<Member<'a>> {
    let is_repeated = |index: usize| members[..index].iter().any(|(name, _)| *name == members[index].0);
    if members.len() <= FEW && !(1..members.len()).any(is_repeated) {
        return members;
    }
    let mut places = BTreeMap::new();
    let mut distinct: Vec<Member<'a>> = Vec::with_capacity(members.len());
    for (name, value) in members {
        match places.get(&name) {
            Some(place) => {
                let place: &usize = place;
                distinct[*place].1 = value;
            }
            None => {
                places.insert(name.clone(), distinct.len());
                distinct.push((name, value));
            }
        }
    }
    distinct
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_all_types() {
        let text = "\u{feff} {\"a\" : [null, true,false, -01.50E+3 ,\"\\\"\\u00e4\\ud83d\\ude00\\ud83d!\"], \"b\":{}, \"a\":[]}\n";
        let Ok(Json::Object(members)) = parse(text) else { panic!("no object") };
        assert_eq!(members, [("a".into(), Json::Array(vec![])), ("b".into(), Json::Object(vec![]))]);
        let text = "[null, true,false, -01.50E+3 ,\"\\\"\\u00e4\\ud83d\\ude00\\ud83d!\"]";
        let expected = Json::Array(vec![
            Json::Null,
            Json::Boolean(true),
            Json::Boolean(false),
            Json::Number("-01.50E+3"),
            Json::String("\"ä😀\u{fffd}!".into()),
        ]);
        assert_eq!(parse(text), Ok(expected));
    }

    #[test]
    fn errors_name_the_place() {
        for (text, message) in [
            ("", "a value is missing at byte 0"),
            ("[1,]", "no value begins at byte 3"),
            ("{a:1}", "a quoted field name is missing at byte 1"),
            ("1 2", "unexpected text after the value at byte 2"),
            ("\"a\nb\"", "a control character in a string is not escaped at byte 2"),
            ("\"\\u12g4\"", "four hexadecimal digits must follow \\u at byte 2"),
            ("\"\\x\"", "a backslash is followed by an unknown escape sequence at byte 2"),
            ("1.", "a digit is missing at byte 2"),
            ("[1", "a comma or the closing bracket is missing at byte 2"),
        ] {
            assert_eq!(parse(text).unwrap_err().to_string(), message, "{text}");
        }
        assert!(parse(&"[".repeat(100_000)).unwrap_err().to_string().contains("nested"));
    }

    #[test]
    fn repeated_names_of_large_objects() {
        let members: Vec<_> = (0..100).map(|number| format!("\"{}\":{number}", number % 50)).collect();
        let text = format!("{{{}}}", members.join(","));
        let Ok(Json::Object(members)) = parse(&text) else { panic!("no object") };
        assert_eq!(members.len(), 50);
        assert_eq!(members[3], ("3".into(), Json::Number("53")));
    }

    #[test]
    fn envelope_has_schema_and_payload_only() {
        let read = |text| parse_envelope(text).unwrap().map(|envelope| (envelope.schema, envelope.payload));
        assert_eq!(
            read("{\"payload\": 1, \"schema\":{\"a\":[\"}\"]}}"),
            Some(("{\"a\":[\"}\"]}", Json::Number("1")))
        );
        assert_eq!(read("{\"schema\":null,\"payload\":null}"), Some(("null", Json::Null)));
        for other in ["{\"payload\":1}", "{\"schema\":1,\"payload\":1,\"x\":1}", "{}", "[1]", "1"] {
            assert_eq!(read(other), None, "{other}");
        }
        for wrong in ["{\"schema\":{", "{\"schema\":{},\"payload\":1}}", "{\"schema\":[", "{"] {
            assert!(parse_envelope(wrong).is_err(), "{wrong}");
        }
    }
}
