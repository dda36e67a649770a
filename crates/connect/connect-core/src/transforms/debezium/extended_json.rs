//! Reads MongoDB's Extended JSON: the canonical and the relaxed form, the old strict one in which Debezium writes documents, and what
//! users bring from the shell: names without quotes, single quotes, `/patterns/` and calls such as `ObjectId("…")`.
//!
//! It is no JSON even as Debezium writes it, since `NaN` and `Infinity` stand there without quotes.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hex::FromHex;
use ottla_java::date::day_of;
use ottla_json::{HalfPairs, escape};

/// MongoDB stores no deeper documents.
pub const DEPTH_MAX: usize = 180;

/// The subtype of binary values that are UUIDs.
pub const UUID: u8 = 4;

/// The fields of a document, in their order.
pub type Document<'a> = Vec<(Cow<'a, str>, Bson<'a>)>;

/// A value of MongoDB.
#[derive(Debug, Clone, PartialEq)]
pub enum Bson<'a> {
    /// Null.
    Null,
    /// JavaScript's `undefined`.
    Undefined,
    /// True or false.
    Boolean(bool),
    /// An integer of 32 bits.
    Int32(i32),
    /// An integer of 64 bits.
    Int64(i64),
    /// A floating-point number.
    Double(f64),
    /// The text of a decimal number of 128 bits.
    Decimal(Cow<'a, str>),
    /// Text.
    Text(Cow<'a, str>),
    /// Text with a type of its own.
    Symbol(Cow<'a, str>),
    /// An ObjectId.
    ObjectId([u8; 12]),
    /// A subtype, and bytes.
    Binary(u8, Vec<u8>),
    /// Milliseconds since 1970.
    Date(i64),
    /// Seconds since 1970, and a number within the second.
    Timestamp(u32, u32),
    /// A pattern, and its options.
    Regex(Cow<'a, str>, Cow<'a, str>),
    /// JavaScript, with its scope if it has one.
    Code(Cow<'a, str>, Option<Document<'a>>),
    /// A collection, and the id of a document in it.
    Pointer(Cow<'a, str>, [u8; 12]),
    /// Less than all other values.
    MinKey,
    /// Greater than all other values.
    MaxKey,
    /// A list.
    Array(Vec<Bson<'a>>),
    /// Fields.
    Document(Document<'a>),
}

/// The value in a text.
///
/// # Errors
///
/// What is wrong, and at which byte. The message quotes nothing.
pub fn value(text: &str) -> Result<Bson<'_>, String> {
    let mut reader = Reader { rest: text };
    let read = reader.value(0).and_then(|value| match reader.peek() {
        None => Ok(value),
        Some(_) => Err("unexpected characters follow the value"),
    });
    read.map_err(|problem| format!("invalid JSON at byte {}: {problem}", text.len() - reader.rest.len()))
}

/// The document in a text.
///
/// # Errors
///
/// As for [`value`], or the text has another value.
pub fn document(text: &str) -> Result<Document<'_>, String> {
    match value(text)? {
        Bson::Document(document) => Ok(document),
        _ => Err("a JSON object is expected".to_owned()),
    }
}

/// The value of a field.
pub fn field<'a, 'b>(document: &'a Document<'b>, name: &str) -> Option<&'a Bson<'b>> {
    document.iter().find(|(known, _)| known == name).map(|(_, value)| value)
}

type Read<T> = Result<T, &'static str>;

struct Reader<'a> {
    rest: &'a str,
}

impl<'a> Reader<'a> {
    /// The next byte that is no space.
    fn peek(&mut self) -> Option<u8> {
        self.rest = self.rest.trim_ascii_start();
        self.rest.bytes().next()
    }

    fn skip(&mut self, sign: u8) -> bool {
        let is_next = self.peek() == Some(sign);
        if is_next {
            self.take(1);
        }
        is_next
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(length);
        self.rest = rest;
        taken
    }

    /// A number, or a name without quotes.
    fn word(&mut self) -> &'a str {
        let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || b"$_.+-".contains(byte);
        self.take(self.rest.bytes().take_while(is_part).count())
    }

    fn value(&mut self, depth: usize) -> Read<Bson<'a>> {
        if depth > DEPTH_MAX {
            return Err("the value is nested too deeply");
        }
        match self.peek().ok_or("a value is expected")? {
            b'{' => typed(self.list(b'}', |reader| reader.field(depth + 1))?),
            b'[' => self.list(b']', |reader| reader.value(depth + 1)).map(Bson::Array),
            quote @ (b'"' | b'\'') => self.text(quote).map(Bson::Text),
            b'/' => self.regex(),
            _ => self.literal(depth),
        }
    }

    /// The parts between the next byte and `end`.
    fn list<T>(&mut self, end: u8, mut part: impl FnMut(&mut Self) -> Read<T>) -> Read<Vec<T>> {
        self.take(1);
        let mut parts = Vec::new();
        while !self.skip(end) {
            parts.push(part(self)?);
            if !self.skip(b',') && self.peek() != Some(end) {
                return Err("a comma or a closing bracket is expected");
            }
        }
        Ok(parts)
    }

    fn field(&mut self, depth: usize) -> Read<(Cow<'a, str>, Bson<'a>)> {
        let name = match self.peek() {
            Some(quote @ (b'"' | b'\'')) => self.text(quote)?,
            _ => Some(self.word()).filter(|name| !name.is_empty()).ok_or("a field name is expected")?.into(),
        };
        if !self.skip(b':') {
            return Err("a colon is expected");
        }
        Ok((name, self.value(depth)?))
    }

    fn text(&mut self, quote: u8) -> Read<Cow<'a, str>> {
        self.take(1);
        let mut text = Cow::Borrowed("");
        loop {
            let end = self.rest.bytes().position(|byte| byte == quote || byte == b'\\');
            text += self.take(end.ok_or("a string is not terminated")?);
            let (character, length) = match self.rest.as_bytes() {
                [b'\\', b'\'', ..] => ('\'', 2),
                rest @ [b'\\', ..] => {
                    escape(rest, HalfPairs::Refused).map_err(|_| "an escape sequence is invalid")?
                }
                _ => {
                    self.take(1);
                    return Ok(text);
                }
            };
            self.take(length);
            text.to_mut().push(character);
        }
    }

    fn regex(&mut self) -> Read<Bson<'a>> {
        self.take(1);
        let mut is_escaped = false;
        let end = self.rest.bytes().position(|byte| {
            let is_end = byte == b'/' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_end
        });
        let pattern = self.take(end.ok_or("a regular expression is not terminated")?);
        self.take(1);
        Ok(Bson::Regex(pattern.into(), self.word().into()))
    }

    fn literal(&mut self, depth: usize) -> Read<Bson<'a>> {
        let word = self.word();
        let key = match word {
            "null" => return Ok(Bson::Null),
            "undefined" => return Ok(Bson::Undefined),
            "true" | "false" => return Ok(Bson::Boolean(word == "true")),
            "new" => return self.value(depth + 1),
            "ObjectId" => "$oid",
            "ISODate" | "Date" => "$date",
            "NumberInt" => "$numberInt",
            "NumberLong" => "$numberLong",
            "NumberDecimal" => "$numberDecimal",
            "UUID" => "$uuid",
            _ => return number(word),
        };
        if self.peek() != Some(b'(') {
            return Err("an opening parenthesis is expected");
        }
        let arguments = self.list(b')', |reader| reader.value(depth + 1))?;
        let [argument] = arguments.try_into().map_err(|_| "one argument is expected")?;
        typed(vec![(key.into(), argument)])
    }
}

fn number(word: &str) -> Read<Bson<'static>> {
    let digits = word.strip_prefix('-').unwrap_or(word);
    if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) {
        let number: i64 = word.parse().map_err(|_| "an integer exceeds 64 bits")?;
        return Ok(i32::try_from(number).map_or(Bson::Int64(number), Bson::Int32));
    }
    let is_number = digits.starts_with(|c: char| c.is_ascii_digit()) || matches!(digits, "NaN" | "Infinity");
    word.parse().ok().filter(|_| is_number).map(Bson::Double).ok_or("a value is expected")
}

/// The value that fields such as `$oid` stand for, or else the document.
fn typed(fields: Document<'_>) -> Read<Bson<'_>> {
    let Some((name, first)) = fields.first().filter(|(name, _)| name.starts_with('$')) else {
        return Ok(Bson::Document(fields));
    };
    let texts = |first, second| text_in(&fields, first).zip(text_in(&fields, second));
    let found = match (&**name, fields.len()) {
        ("$oid", 1) => first.object_id().map(Bson::ObjectId),
        ("$numberInt", 1) => first.integer().and_then(|number| number.try_into().ok()).map(Bson::Int32),
        ("$numberLong", 1) => first.integer().map(Bson::Int64),
        ("$numberDouble", 1) => first.text().and_then(|text| text.parse().ok()).map(Bson::Double),
        ("$numberDecimal", 1) => first.text().map(Bson::Decimal),
        ("$date", 1) => first.integer().or_else(|| iso_time(&first.text()?)).map(Bson::Date),
        ("$symbol", 1) => first.text().map(Bson::Symbol),
        ("$undefined", 1) => Some(Bson::Undefined),
        ("$minKey", 1) => Some(Bson::MinKey),
        ("$maxKey", 1) => Some(Bson::MaxKey),
        ("$uuid", 1) => {
            let bytes = first.text().and_then(|text| <[u8; 16]>::from_hex(text.replace('-', "")).ok());
            bytes.map(|bytes| Bson::Binary(UUID, bytes.into()))
        }
        ("$timestamp", 1) => first.fields().and_then(|parts| {
            let part = |name| field(parts, name)?.integer()?.try_into().ok();
            Some(Bson::Timestamp(part("t")?, part("i")?))
        }),
        ("$binary", 1) => {
            first.fields().and_then(|parts| binary(&text_in(parts, "base64")?, &text_in(parts, "subType")?))
        }
        ("$regularExpression", 1) => first
            .fields()
            .and_then(|parts| Some(Bson::Regex(text_in(parts, "pattern")?, text_in(parts, "options")?))),
        ("$dbPointer", 1) => first.fields().and_then(|parts| {
            Some(Bson::Pointer(text_in(parts, "$ref")?, field(parts, "$id")?.object_id()?))
        }),
        ("$code", 1) => first.text().map(|code| Bson::Code(code, None)),
        ("$code", 2) => {
            let scope = field(&fields, "$scope").and_then(Bson::fields);
            first.text().zip(scope).map(|(code, scope)| Bson::Code(code, Some(scope.clone())))
        }
        // Queries have operators with these names, too.
        ("$binary" | "$type", 2) if let Some((bytes, subtype)) = texts("$binary", "$type") => {
            binary(&bytes, &subtype)
        }
        ("$regex" | "$options", 2) if let Some((pattern, options)) = texts("$regex", "$options") => {
            Some(Bson::Regex(pattern, options))
        }
        _ => return Ok(Bson::Document(fields)),
    };
    found.ok_or("the preceding value is invalid for its declared type")
}

impl<'a> Bson<'a> {
    fn text(&self) -> Option<Cow<'a, str>> {
        if let Self::Text(text) = self { Some(text.clone()) } else { None }
    }

    const fn fields(&self) -> Option<&Document<'a>> {
        if let Self::Document(fields) = self { Some(fields) } else { None }
    }

    fn integer(&self) -> Option<i64> {
        match self {
            Self::Int32(number) => Some((*number).into()),
            Self::Int64(number) => Some(*number),
            _ => self.text()?.parse().ok(),
        }
    }

    fn object_id(&self) -> Option<[u8; 12]> {
        if let Self::ObjectId(id) = self { Some(*id) } else { FromHex::from_hex(&*self.text()?).ok() }
    }
}

fn text_in<'a>(fields: &Document<'a>, name: &str) -> Option<Cow<'a, str>> {
    field(fields, name)?.text()
}

fn binary(base64: &str, subtype: &str) -> Option<Bson<'static>> {
    Some(Bson::Binary(u8::from_str_radix(subtype, 16).ok()?, STANDARD.decode(base64).ok()?))
}

/// Milliseconds since 1970 of a date such as `2020-01-31`, which may have a time and a zone behind it.
fn iso_time(text: &str) -> Option<i64> {
    let number = |text: &str| text.parse::<u16>().ok().map(i64::from);
    let (date, time) = text.split_once('T').unwrap_or((text, "00:00"));
    let [year, month, day] = date.split('-').map(number).collect::<Option<Vec<_>>>()?.try_into().ok()?;
    let (time, zone) = time.split_at(time.find(['Z', '+', '-']).unwrap_or(time.len()));
    let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
    let seconds = match time.split(':').map(number).collect::<Option<Vec<_>>>()?[..] {
        [hour @ 0..24, minute @ 0..60] => hour * 3600 + minute * 60,
        [hour @ 0..24, minute @ 0..60, second @ 0..60] => hour * 3600 + minute * 60 + second,
        _ => return None,
    };
    let ahead = match zone {
        "" | "Z" => 0,
        _ => {
            let digits = number(&format!("{:0<4}", zone[1..].replace(':', "")))?;
            (digits / 100 * 3600 + digits % 100 * 60) * if zone.starts_with('-') { -1 } else { 1 }
        }
    };
    let millis = number(format!("{fraction:0<3}").get(..3)?)?;
    Some((day_of(year, month, day)? * 86_400 + seconds - ahead) * 1000 + millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_forms_of_a_value_are_equal() {
        for (expected, forms) in [
            (Bson::Int64(5), &[r#"{"$numberLong": "5"}"#, "NumberLong(5)"][..]),
            (Bson::Int32(-5), &["-5", r#"{"$numberInt": "-5"}"#]),
            (Bson::Double(f64::NEG_INFINITY), &["-Infinity", r#"{"$numberDouble": "-Infinity"}"#]),
            (Bson::Text("ä\"😀".into()), &[r#""\u00e4\"\ud83d\ude00""#, "'ä\"😀'"]),
            (Bson::Regex("a".into(), "i".into()), &["/a/i", r#"{"$regex": "a","$options": "i"}"#]),
            (
                Bson::Binary(0x80, vec![1]),
                &[r#"{"$binary": "AQ==","$type": "80"}"#, "{$binary: {base64: 'AQ==', subType: '80'}}"],
            ),
            (
                Bson::Date(86_400_120),
                &[
                    r#"{"$date": 86400120}"#,
                    r#"{"$date": {"$numberLong": "86400120"}}"#,
                    r#"{"$date": "1970-01-02T00:00:00.12Z"}"#,
                    "new Date('1970-01-01T22:30:00.120-01:30')",
                ],
            ),
        ] {
            for form in forms {
                assert_eq!(value(form).as_ref(), Ok(&expected), "{form}");
            }
        }
    }

    #[test]
    fn operators_of_queries_stay_documents() {
        for text in ["{$regex: 'a'}", "{$type: 'string', $ne: ''}", "{$ref: 'a', $id: 1}"] {
            document(text).unwrap();
        }
    }

    #[test]
    fn broken_text_is_refused() {
        let deep = "[".repeat(100_000);
        for text in
            ["", "{", "{a 1}", "[1 2]", "'a", "1 2", "nan", "{$oid: 'ä'}", "'\\ud83d'", "'\\ä'", &deep]
        {
            assert!(value(text).unwrap_err().starts_with("invalid JSON at byte"), "{text}");
        }
        value("9223372036854775808").unwrap_err();
    }
}
