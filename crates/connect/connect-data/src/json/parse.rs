//! Reading JSON as Jackson reads it for Connect: numbers keep all their digits and may begin with zeros.

use std::borrow::Cow;
use std::collections::BTreeMap;

/// Deeper values are refused, as by Jackson.
const DEPTH_MAX: usize = 1000;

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
#[error("{problem} at byte {at}")]
pub(super) struct SyntaxError {
    problem: &'static str,
    at: usize,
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
    let mut parser = Parser::new(text);
    let value = parser.value(0)?;
    parser.end()?;
    Ok(value)
}

/// Reads an envelope, or returns none if the text is something else.
pub(super) fn parse_envelope(text: &str) -> Result<Option<Envelope<'_>>> {
    let mut parser = Parser::new(text);
    if parser.peek() != Some(b'{') {
        return parse(text).map(|_| None);
    }
    let (mut schema, mut payload) = (None, None);
    let mut is_envelope = true;
    parser.separated(b'}', |parser| {
        let name = parser.name()?;
        match &*name {
            "schema" => schema = Some(parser.skipped()?),
            "payload" => payload = Some(parser.value(1)?),
            _ => {
                is_envelope = false;
                parser.value(1)?;
            }
        }
        Ok(())
    })?;
    parser.end()?;
    let both = schema.zip(payload).filter(|_| is_envelope);
    Ok(both.map(|(schema, payload)| Envelope { schema, payload }))
}

struct Parser<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str) -> Self {
        Self { text: text.strip_prefix('\u{feff}').unwrap_or(text), at: 0 }
    }

    fn error<T>(&self, problem: &'static str) -> Result<T> {
        Err(SyntaxError { problem, at: self.at })
    }

    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// The next byte that is no space.
    fn peek(&mut self) -> Option<u8> {
        while matches!(self.byte(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
        self.byte()
    }

    fn end(&mut self) -> Result<()> {
        if self.peek().is_none() { Ok(()) } else { self.error("more text follows the value") }
    }

    fn value(&mut self, depth: usize) -> Result<Json<'a>> {
        if depth > DEPTH_MAX {
            return self.error("values are nested more than 1000 deep");
        }
        match self.peek() {
            Some(b'{') => self.object(depth),
            Some(b'[') => {
                let mut elements = Vec::new();
                self.separated(b']', |parser| {
                    elements.push(parser.value(depth + 1)?);
                    Ok(())
                })?;
                Ok(Json::Array(elements))
            }
            Some(b'"') => self.string().map(Json::String),
            Some(b'-' | b'0'..=b'9') => self.number().map(Json::Number),
            Some(_) => self.word(),
            None => self.error("a value is missing"),
        }
    }

    fn word(&mut self) -> Result<Json<'a>> {
        for (word, value) in
            [("null", Json::Null), ("true", Json::Boolean(true)), ("false", Json::Boolean(false))]
        {
            if self.text[self.at..].starts_with(word) {
                self.at += word.len();
                return Ok(value);
            }
        }
        self.error("no value begins")
    }

    /// Reads parts between the current bracket and `last`, with commas between them.
    fn separated(&mut self, last: u8, mut part: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        self.at += 1;
        if self.peek() == Some(last) {
            self.at += 1;
            return Ok(());
        }
        loop {
            part(self)?;
            match self.peek() {
                Some(b',') => self.at += 1,
                Some(byte) if byte == last => {
                    self.at += 1;
                    return Ok(());
                }
                _ => return self.error("a comma or the closing bracket is missing"),
            }
        }
    }

    fn object(&mut self, depth: usize) -> Result<Json<'a>> {
        let mut members = Vec::new();
        self.separated(b'}', |parser| {
            let name = parser.name()?;
            members.push((name, parser.value(depth + 1)?));
            Ok(())
        })?;
        Ok(Json::Object(with_distinct_names(members)))
    }

    fn name(&mut self) -> Result<Cow<'a, str>> {
        if self.peek() != Some(b'"') {
            return self.error("a name in quotes is missing");
        }
        let name = self.string()?;
        if self.peek() != Some(b':') {
            return self.error("a colon is missing");
        }
        self.at += 1;
        Ok(name)
    }

    fn number(&mut self) -> Result<&'a str> {
        let start = self.at;
        if self.byte() == Some(b'-') {
            self.at += 1;
        }
        self.digits()?;
        if self.byte() == Some(b'.') {
            self.at += 1;
            self.digits()?;
        }
        if matches!(self.byte(), Some(b'e' | b'E')) {
            self.at += 1;
            if matches!(self.byte(), Some(b'+' | b'-')) {
                self.at += 1;
            }
            self.digits()?;
        }
        Ok(&self.text[start..self.at])
    }

    fn digits(&mut self) -> Result<()> {
        let start = self.at;
        while matches!(self.byte(), Some(b'0'..=b'9')) {
            self.at += 1;
        }
        if self.at == start { self.error("a digit is missing") } else { Ok(()) }
    }

    fn string(&mut self) -> Result<Cow<'a, str>> {
        self.at += 1;
        let mut start = self.at;
        let mut unescaped = String::new();
        loop {
            match self.byte() {
                Some(b'"') => break,
                Some(b'\\') => {
                    unescaped.push_str(&self.text[start..self.at]);
                    self.at += 1;
                    unescaped.push(self.escaped()?);
                    start = self.at;
                }
                Some(0..b' ') => return self.error("a control character in a text is not escaped"),
                Some(_) => self.at += 1,
                None => return self.error("the closing quote is missing"),
            }
        }
        let rest = &self.text[start..self.at];
        self.at += 1;
        if unescaped.is_empty() {
            return Ok(Cow::Borrowed(rest));
        }
        unescaped.push_str(rest);
        Ok(Cow::Owned(unescaped))
    }

    fn escaped(&mut self) -> Result<char> {
        let letter = match self.byte() {
            Some(letter @ (b'"' | b'\\' | b'/')) => char::from(letter),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.unicode(),
            _ => return self.error("no known escape follows the backslash"),
        };
        self.at += 1;
        Ok(letter)
    }

    /// The character of one `\u` escape or two. Half a pair becomes U+FFFD.
    fn unicode(&mut self) -> Result<char> {
        let unit = self.unit()?;
        if (0xd800..0xdc00).contains(&unit) && self.text[self.at..].starts_with("\\u") {
            let before = self.at;
            self.at += 1;
            if let Some(Ok(pair)) = char::decode_utf16([unit, self.unit()?]).next() {
                return Ok(pair);
            }
            self.at = before;
        }
        Ok(char::from_u32(unit.into()).unwrap_or(char::REPLACEMENT_CHARACTER))
    }

    /// The letter `u` and four digits.
    fn unit(&mut self) -> Result<u16> {
        let digits = self.text.get(self.at + 1..self.at + 5).filter(|digits| !digits.starts_with('+'));
        let Some(Ok(unit)) = digits.map(|digits| u16::from_str_radix(digits, 16)) else {
            return self.error("four hexadecimal digits must follow \\u");
        };
        self.at += 5;
        Ok(unit)
    }

    /// The text of a value whose brackets and quotes match; all else is unchecked.
    fn skipped(&mut self) -> Result<&'a str> {
        self.peek();
        let start = self.at;
        let mut depth = 0_usize;
        loop {
            match self.byte() {
                Some(b'"') => {
                    self.string()?;
                }
                Some(b'{' | b'[') => {
                    depth += 1;
                    self.at += 1;
                }
                Some(b'}' | b']') if depth > 0 => {
                    depth -= 1;
                    self.at += 1;
                }
                Some(b',' | b'}') if depth == 0 => break,
                Some(_) => self.at += 1,
                None => return self.error("the closing bracket is missing"),
            }
        }
        Ok(&self.text[start..self.at])
    }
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
            ("{a:1}", "a name in quotes is missing at byte 1"),
            ("1 2", "more text follows the value at byte 2"),
            ("\"a\nb\"", "a control character in a text is not escaped at byte 2"),
            ("\"\\u12g4\"", "four hexadecimal digits must follow \\u at byte 2"),
            ("\"\\x\"", "no known escape follows the backslash at byte 2"),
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
