//! The binary form of JSON in MySQL's log, its differences, and its text.

use std::fmt::Write;

use bytes::Bytes;
use ottla_connect_core::choices;
use ottla_java::{json as java_json, number as java_number};

use super::json_path::{self, Step};
use super::table_map::packed_size;
use super::{DecodeError, number};
use crate::databases::reader::Reader;

/// MySQL's own limit.
const DEPTH_MAX: usize = 100;

const SMALL_OBJECT: u8 = 0;
const LARGE_OBJECT: u8 = 1;
const SMALL_ARRAY: u8 = 2;
const LARGE_ARRAY: u8 = 3;
const LITERAL: u8 = 4;
const INT16: u8 = 5;
const UINT16: u8 = 6;
const INT32: u8 = 7;
const UINT32: u8 = 8;
const INT64: u8 = 9;
const UINT64: u8 = 10;
const DOUBLE: u8 = 11;
const STRING: u8 = 12;
const OPAQUE: u8 = 15;

/// The operations of differences.
const REPLACE: u8 = 0;
const INSERT: u8 = 1;
const REMOVE: u8 = 2;

choices! {
    /// `ottla.json.format`: how JSON values of the log are printed. Snapshots have the server's text.
    JsonFormat {
        /// Without spaces, as Debezium prints them.
        "debezium" => Debezium,
        /// As the server prints them.
        "server" => Server,
    }
}

/// A document, or a value in one. Only the containers that differences change are taken apart.
#[derive(Debug, Clone)]
pub enum Document {
    /// The type and the binary form.
    Binary(u8, Bytes),
    /// The members in the server's order: shorter keys first.
    Object(Vec<(Bytes, Document)>),
    /// The elements.
    Array(Vec<Document>),
}

impl Document {
    /// The document with this binary form. An empty one comes of `ALTER TABLE … NOT NULL` and counts as null.
    pub fn new(bytes: &Bytes) -> Self {
        match bytes.first() {
            Some(kind) => Self::Binary(*kind, bytes.slice(1..)),
            None => Self::Binary(LITERAL, Bytes::from_static(&[0])),
        }
    }

    /// Its text.
    ///
    /// # Errors
    ///
    /// The document breaks off or contradicts itself.
    pub fn text(&self, format: JsonFormat) -> Result<String, DecodeError> {
        let mut text = String::new();
        Writer { text: &mut text, format, left: 0 }.part(self, 0)?;
        Ok(text)
    }

    /// The document after these differences: each an operation, a path, and perhaps a value.
    ///
    /// # Errors
    ///
    /// They break off, or do not fit the document.
    pub fn changed(mut self, differences: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = reader(differences);
        while reader.left() > 0 {
            let operation = reader.u8("operation")?;
            let length = packed_size(&mut reader, "path")?;
            let path =
                json_path::read(&reader.utf8_of("path", length)?).filter(|path| path.len() <= DEPTH_MAX);
            let path =
                path.ok_or_else(|| error("the path of a partial JSON update has an unknown format"))?;
            let length = if operation == REMOVE { 0 } else { packed_size(&mut reader, "value")? };
            self.change(operation, &path, Self::new(&reader.bytes("value", length)?))?;
        }
        Ok(self)
    }

    fn change(&mut self, operation: u8, path: &[Step], value: Self) -> Result<(), DecodeError> {
        let misfit = || error("a partial JSON update does not fit the old value");
        let Some((step, rest)) = path.split_first() else {
            *self = value;
            return if operation == REPLACE { Ok(()) } else { Err(misfit()) };
        };
        if let Self::Binary(kind @ SMALL_OBJECT..=LARGE_ARRAY, bytes) = self {
            *self = container(*kind, bytes)?;
        }
        let action = if rest.is_empty() { operation } else { REPLACE };
        match (self, step) {
            (Self::Object(members), Step::Key(key)) => {
                let order =
                    |(known, _): &(Bytes, Self)| (known.len(), &**known).cmp(&(key.len(), key.as_bytes()));
                match (action, members.binary_search_by(order)) {
                    (REPLACE, Ok(at)) => members[at].1.change(operation, rest, value)?,
                    (INSERT, Err(at)) => members.insert(at, (key.clone().into(), value)),
                    (REMOVE, Ok(at)) => drop(members.remove(at)),
                    _ => return Err(misfit()),
                }
            }
            (Self::Array(elements), step) => match (action, step.index(elements.len()).ok_or_else(misfit)?) {
                (REPLACE, at) if at < elements.len() => elements[at].change(operation, rest, value)?,
                (INSERT, at) => elements.insert(at.min(elements.len()), value),
                (REMOVE, at) if at < elements.len() => drop(elements.remove(at)),
                _ => return Err(misfit()),
            },
            // Any other value counts as the only element of an array.
            (other, step) if step.index(1) == Some(0) => other.change(operation, rest, value)?,
            _ => return Err(misfit()),
        }
        Ok(())
    }
}

/// The number of elements, the size, then for objects the places and lengths of their keys, then for each element its type and its
/// place, or the value itself if it is short.
fn container(kind: u8, bytes: &Bytes) -> Result<Document, DecodeError> {
    let size = if matches!(kind, LARGE_OBJECT | LARGE_ARRAY) { 4 } else { 2 };
    let is_object = matches!(kind, SMALL_OBJECT | LARGE_OBJECT);
    let mut reader = reader(bytes);
    let count = low_first(&mut reader, "number of elements", size)?;
    reader.low_first("size", size)?;
    let mut keys = Vec::new();
    for _ in 0..if is_object { count } else { 0 } {
        let place = low_first(&mut reader, "place of a key", size)?;
        let length = low_first(&mut reader, "length of a key", 2)?;
        keys.push(Reader::new("JSON", behind(bytes, place)?).bytes("key", length)?);
    }
    let mut elements = Vec::new();
    for _ in 0..count {
        let kind = reader.u8("type")?;
        let is_short =
            matches!(kind, LITERAL | INT16 | UINT16) || size == 4 && matches!(kind, INT32 | UINT32);
        let value = match is_short {
            true => reader.bytes("value", size)?,
            false => behind(bytes, low_first(&mut reader, "place of a value", size)?)?,
        };
        elements.push(Document::Binary(kind, value));
    }
    Ok(if is_object {
        Document::Object(keys.into_iter().zip(elements).collect())
    } else {
        Document::Array(elements)
    })
}

struct Writer<'a> {
    text: &'a mut String,
    format: JsonFormat,
    /// Offsets may point to the same bytes again and again: so many values are enough for the length of the part at hand.
    left: usize,
}

fn reader(bytes: &Bytes) -> Reader {
    Reader::new("JSON", bytes.clone())
}

fn error(problem: &str) -> DecodeError {
    reader(&Bytes::new()).error("document", problem)
}

impl Writer<'_> {
    /// Writes a document, or a part of one that differences have taken apart.
    fn part(&mut self, part: &Document, depth: usize) -> Result<(), DecodeError> {
        if let Document::Binary(_, bytes) = part {
            self.left = bytes.len().saturating_mul(8) + 64;
        }
        self.document(part, depth, Self::part)
    }

    fn within(&mut self, value: &Document, depth: usize) -> Result<(), DecodeError> {
        self.document(value, depth, Self::within)
    }

    fn document(
        &mut self,
        document: &Document,
        depth: usize,
        write: fn(&mut Self, &Document, usize) -> Result<(), DecodeError>,
    ) -> Result<(), DecodeError> {
        let [comma, colon] = if self.format == JsonFormat::Server { [", ", ": "] } else { [",", ":"] };
        match document {
            Document::Binary(kind, bytes) => self.value(*kind, bytes, depth)?,
            Document::Object(members) => {
                self.text.push('{');
                for (at, (key, value)) in members.iter().enumerate() {
                    self.text.push_str(if at > 0 { comma } else { "" });
                    self.string(&String::from_utf8_lossy(key));
                    self.text.push_str(colon);
                    write(self, value, depth + 1)?;
                }
                self.text.push('}');
            }
            Document::Array(elements) => {
                self.text.push('[');
                for (at, element) in elements.iter().enumerate() {
                    self.text.push_str(if at > 0 { comma } else { "" });
                    write(self, element, depth + 1)?;
                }
                self.text.push(']');
            }
        }
        Ok(())
    }

    fn string(&mut self, text: &str) {
        match self.format {
            JsonFormat::Debezium => java_json::write_string(self.text, text),
            JsonFormat::Server => self.text.push_str(&serde_json::Value::from(text).to_string()),
        }
    }

    fn value(&mut self, kind: u8, bytes: &Bytes, depth: usize) -> Result<(), DecodeError> {
        if depth > DEPTH_MAX {
            return Err(error("it is nested too deeply"));
        }
        self.left = self.left.checked_sub(1).ok_or_else(|| error("its parts overlap"))?;
        let mut reader = reader(bytes);
        let _never_fails = match kind {
            SMALL_OBJECT | LARGE_OBJECT | SMALL_ARRAY | LARGE_ARRAY => {
                return self.within(&container(kind, bytes)?, depth);
            }
            LITERAL => {
                self.text.push_str(match reader.u8("literal")? {
                    0 => "null",
                    1 => "true",
                    _ => "false",
                });
                Ok(())
            }
            INT16 => write!(self.text, "{}", (reader.low_first("number", 2)? << 48).cast_signed() >> 48),
            INT32 => write!(self.text, "{}", (reader.low_first("number", 4)? << 32).cast_signed() >> 32),
            INT64 => write!(self.text, "{}", reader.low_first("number", 8)?.cast_signed()),
            UINT16 => write!(self.text, "{}", reader.low_first("number", 2)?),
            UINT32 => write!(self.text, "{}", reader.low_first("number", 4)?),
            UINT64 => write!(self.text, "{}", reader.low_first("number", 8)?),
            DOUBLE => {
                let print = if self.format == JsonFormat::Server { server_double } else { double };
                self.text.push_str(&print(f64::from_bits(reader.low_first("number", 8)?)));
                Ok(())
            }
            STRING => {
                let length = length(&mut reader)?;
                self.string(&reader.utf8_of("text", length)?);
                Ok(())
            }
            OPAQUE => return self.opaque(reader),
            other => return Err(error(&format!("the type {other} is unknown"))),
        };
        Ok(())
    }

    /// A value of a type that JSON lacks.
    fn opaque(&mut self, mut reader: Reader) -> Result<(), DecodeError> {
        use crate::mysql::column_type as of;
        let kind = reader.u8("type")?;
        let length = length(&mut reader)?;
        let bytes = reader.bytes("value", length)?;
        let mut reader = Reader::new("JSON", bytes.clone());
        let _never_fails = match kind {
            0 | of::NEWDECIMAL => {
                let (precision, scale) = (reader.u8("precision")?, reader.u8("scale")?);
                self.text.push_str(&number::decimal(&mut reader, precision.into(), scale.into())?);
                Ok(())
            }
            of::DATE
            | of::TIME
            | of::TIME2
            | of::DATETIME
            | of::DATETIME2
            | of::TIMESTAMP
            | of::TIMESTAMP2 => {
                let packed = reader.low_first("time", 8)?.cast_signed();
                self.time(kind, packed)
            }
            _ => {
                self.bytes(kind, &bytes);
                Ok(())
            }
        };
        Ok(())
    }

    fn bytes(&mut self, kind: u8, bytes: &[u8]) {
        use base64::Engine as _;
        let encoded = |bytes| base64::engine::general_purpose::STANDARD.encode(bytes);
        match self.format {
            JsonFormat::Debezium => self.string(&encoded(bytes)),
            JsonFormat::Server => {
                // Lines have 76 characters.
                let lines: Vec<_> = bytes.chunks(57).map(encoded).collect();
                self.string(&format!("base64:type{kind}:{}", lines.join("\n")));
            }
        }
    }

    fn time(&mut self, kind: u8, packed: i64) -> std::fmt::Result {
        use crate::mysql::column_type as of;
        let (sign, packed) = (if packed < 0 { "-" } else { "" }, packed.unsigned_abs());
        let (number, micros) = (packed >> 24, packed & 0xFF_FFFF);
        let (months, day) = (number >> 22 & 0x1_FFFF, number >> 17 & 31);
        let (minute, second) = (number >> 6 & 63, number & 63);
        let fraction = format!(".{micros:06}");
        let fraction = match self.format {
            JsonFormat::Debezium => fraction.trim_end_matches('0').trim_end_matches('.'),
            JsonFormat::Server => &fraction,
        };
        let date = format!("{:04}-{:02}-{day:02}", months / 13, months % 13);
        match kind {
            of::DATE => write!(self.text, "\"{date}\""),
            of::TIME | of::TIME2 => {
                let hour = number >> 12 & 0x3FF;
                write!(self.text, "\"{sign}{hour:02}:{minute:02}:{second:02}{fraction}\"")
            }
            _ => {
                let hour = number >> 12 & 31;
                write!(self.text, "\"{date} {hour:02}:{minute:02}:{second:02}{fraction}\"")
            }
        }
    }
}

fn low_first(reader: &mut Reader, field: &'static str, size: usize) -> Result<usize, DecodeError> {
    Ok(usize::try_from(reader.low_first(field, size)?).unwrap_or(usize::MAX))
}

/// Seven bits in each byte, the lowest first.
fn length(reader: &mut Reader) -> Result<usize, DecodeError> {
    let mut length = 0;
    for shift in (0..35).step_by(7) {
        let byte = reader.u8("length")?;
        length |= usize::from(byte & 0x7F) << shift;
        if byte & 0x80 == 0 {
            return Ok(length);
        }
    }
    Err(error("a length has more than five bytes"))
}

/// The bytes from `place` on.
fn behind(bytes: &Bytes, place: usize) -> Result<Bytes, DecodeError> {
    if place > bytes.len() {
        return Err(error("an element extends beyond the end of the value"));
    }
    Ok(bytes.slice(place..))
}

/// As MySQL prints it: with an exponent only if more than 15 places would be filled up with zeros.
fn server_double(number: f64) -> String {
    let (plain, scientific) = (number.to_string(), format!("{number:e}"));
    let exponent = scientific.split_once('e').and_then(|(_, exponent)| exponent.parse::<i32>().ok());
    match (exponent.unwrap_or_default(), plain.contains('.')) {
        (..-15, _) | (15.., false) => scientific,
        (_, true) => plain,
        (_, false) => plain + ".0",
    }
}

/// As Java prints it, but with all digits instead of an exponent.
fn double(number: f64) -> String {
    let text = java_number::double(number);
    if !text.contains('E') {
        return text;
    }
    let digits = format!("{number:.1074}");
    digits.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `{"a":[true,1]}`
    const OBJECT: &[u8] = b"\0\x01\0\x16\0\x0B\0\x01\0\x02\x0C\0a\x02\0\x0A\0\x04\x01\0\x05\x01\0";

    fn text(document: &Bytes) -> Result<String, DecodeError> {
        Document::new(document).text(JsonFormat::Debezium)
    }

    #[track_caller]
    fn check(document: &'static [u8], expected: &str) {
        assert_eq!(text(&Bytes::from_static(document)).unwrap(), expected);
    }

    #[test]
    fn scalars_and_containers() {
        check(b"\x04\0", "null");
        check(b"\x05\xFF\xFF", "-1");
        check(b"\x0C\x01x", "\"x\"");
        check(b"\x02\0\0\x04\0", "[]");
        check(OBJECT, "{\"a\":[true,1]}");
    }

    #[test]
    fn numbers_have_no_exponent() {
        assert_eq!(double(1.5), "1.5");
        assert_eq!(double(1e22), "10000000000000000000000");
        assert_eq!(double(2_f64.powi(-14)), "0.00006103515625");
    }

    #[test]
    fn overlapping_parts_end() {
        // An array whose only element is the array itself.
        let document = b"\x02\x01\0\x07\0\x02\0\0";
        assert!(text(&Bytes::from_static(document)).is_err());
    }

    #[test]
    fn empty_key() {
        check(b"\0\x01\0\x0D\0\x0B\0\0\0\x0C\x0B\0\x01x", "{\"\":\"x\"}");
    }

    #[test]
    fn server_format_is_that_of_snapshots() {
        let text = |bytes: &'static [u8]| {
            Document::new(&Bytes::from_static(bytes)).text(JsonFormat::Server).unwrap()
        };
        assert_eq!(text(OBJECT), "{\"a\": [true, 1]}");
        assert_eq!(text(b"\x0F\x0F\x02\xCA\xFE"), "\"base64:type15:yv4=\"");
        assert_eq!(text(b"\x0F\x0B\x08\0\0\0\x83\x10\0\0\0"), "\"01:02:03.000000\"");
        let numbers = [1e22, 1e-7, 100.0, 1e15, 1e14, 1.234_567_890_123_456_8e17, 1e-15, 1.5e-16, -0.0];
        let expected = "1e22 0.0000001 100.0 1e15 100000000000000.0 1.2345678901234568e17 0.000000000000001 1.5e-16 -0.0";
        assert_eq!(numbers.map(server_double).join(" "), expected);
    }

    #[test]
    fn differences_replace_insert_and_remove() {
        let changed = |differences: &'static [u8]| {
            let document = Document::new(&Bytes::from_static(OBJECT));
            document.changed(&Bytes::from_static(differences))?.text(JsonFormat::Debezium)
        };
        assert_eq!(changed(b"").unwrap(), r#"{"a":[true,1]}"#);
        assert_eq!(changed(b"\0\x06$.a[1]\x03\x0C\x01x\x02\x06$.a[0]").unwrap(), r#"{"a":["x"]}"#);
        assert_eq!(changed(b"\x01\x06$.a[9]\x02\x04\0").unwrap(), r#"{"a":[true,1,null]}"#);
        assert_eq!(changed(b"\x01\x04$.\"\"\x02\x04\0\x02\x09$.a[last]").unwrap(), r#"{"":null,"a":[true]}"#);
        changed(b"\x02\x03$.b").unwrap_err();
    }
}
