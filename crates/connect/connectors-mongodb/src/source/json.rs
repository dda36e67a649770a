//! Documents as text, byte for byte as Java's driver writes them for Debezium.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mongodb::bson::error::Result;
use mongodb::bson::raw::RawIter;
use mongodb::bson::{RawBsonRef, RawDocument};
use ottla_connect_core::choices;
use ottla_debezium::document::iso_time;

use super::escaped::is_escaped;

/// The last millisecond of the year 9999. Later dates, and those before 1970, are numbers even in the relaxed form.
const ISO_MAX: i64 = 253_402_300_799_999;

choices! {
    /// `json.serialization.mode`
    JsonMode {
        /// Documents are strict, and updated fields relaxed.
        "legacy" => Legacy,
        /// The first version of Extended JSON.
        "strict" => Strict,
        /// Each number has its type.
        "extended" => Extended,
        /// No number has.
        "relaxed" => Relaxed,
    }
}

/// A whole document.
pub(super) fn document(mode: JsonMode, document: &RawDocument) -> Result<String> {
    Writer::new(mode, ",").text_of(RawBsonRef::Document(document), document.as_bytes().len())
}

/// The `updatedFields` of a change.
pub(super) fn updated_fields(mode: JsonMode, fields: &RawDocument) -> Result<String> {
    match mode {
        JsonMode::Legacy => Writer::new(JsonMode::Relaxed, ", ").text_of(RawBsonRef::Document(fields), 0),
        _ => document(mode, fields),
    }
}

/// The `id` of a key.
pub(super) fn id(id: RawBsonRef<'_>) -> Result<String> {
    Writer::new(JsonMode::Relaxed, ",").text_of(id, 32)
}

struct Writer {
    out: String,
    mode: JsonMode,
    comma: &'static str,
}

macro_rules! put {
    ($writer:ident, $($format:tt)*) => {{
        // Writing to a string cannot fail.
        let _ = write!($writer.out, $($format)*);
    }};
}

impl Writer {
    const fn new(mode: JsonMode, comma: &'static str) -> Self {
        Self { out: String::new(), mode, comma }
    }

    fn text_of(mut self, value: RawBsonRef<'_>, bytes: usize) -> Result<String> {
        self.out.reserve(bytes + bytes / 4);
        self.value(value)?;
        Ok(self.out)
    }

    const fn is_strict(&self) -> bool {
        matches!(self.mode, JsonMode::Legacy | JsonMode::Strict)
    }

    fn value(&mut self, value: RawBsonRef<'_>) -> Result<()> {
        let comma = self.comma;
        match value {
            RawBsonRef::Document(document) => self.elements(document.iter_elements(), ['{', '}'])?,
            RawBsonRef::Array(array) => self.elements(array.iter_elements(), ['[', ']'])?,
            RawBsonRef::String(text) => self.text("", text, ""),
            RawBsonRef::Null => self.out.push_str("null"),
            RawBsonRef::Boolean(value) => put!(self, "{value}"),
            RawBsonRef::Int32(number) if self.mode == JsonMode::Extended => {
                put!(self, r#"{{"$numberInt": "{number}"}}"#)
            }
            RawBsonRef::Int32(number) => put!(self, "{number}"),
            RawBsonRef::Int64(number) if self.mode == JsonMode::Relaxed => put!(self, "{number}"),
            RawBsonRef::Int64(number) => put!(self, r#"{{"$numberLong": "{number}"}}"#),
            RawBsonRef::Double(number) => self.double(number),
            RawBsonRef::Decimal128(number) => put!(self, r#"{{"$numberDecimal": "{number}"}}"#),
            RawBsonRef::ObjectId(id) => put!(self, r#"{{"$oid": "{id}"}}"#),
            RawBsonRef::DateTime(time) => self.date(time.timestamp_millis()),
            RawBsonRef::Timestamp(at) => {
                put!(self, r#"{{"$timestamp": {{"t": {}{comma}"i": {}}}}}"#, at.time, at.increment)
            }
            RawBsonRef::Binary(binary) => self.binary(binary.subtype.into(), binary.bytes),
            RawBsonRef::RegularExpression(regex) => {
                self.regex(regex.pattern.as_str(), regex.options.as_str())
            }
            RawBsonRef::Symbol(text) => self.text(r#"{"$symbol": "#, text, "}"),
            RawBsonRef::JavaScriptCode(code) => self.text(r#"{"$code": "#, code, "}"),
            RawBsonRef::JavaScriptCodeWithScope(code) => {
                self.text(r#"{"$code": "#, code.code, comma);
                self.out.push_str(r#""$scope": "#);
                self.value(RawBsonRef::Document(code.scope))?;
                self.out.push('}');
            }
            RawBsonRef::DbPointer(_) => self.pointer(value),
            RawBsonRef::Undefined => self.out.push_str(r#"{"$undefined": true}"#),
            RawBsonRef::MinKey => self.out.push_str(r#"{"$minKey": 1}"#),
            RawBsonRef::MaxKey => self.out.push_str(r#"{"$maxKey": 1}"#),
        }
        Ok(())
    }

    fn elements(&mut self, elements: RawIter<'_>, [open, close]: [char; 2]) -> Result<()> {
        self.out.push(open);
        for (at, element) in elements.enumerate() {
            let element = element?;
            if at > 0 {
                self.out.push_str(self.comma);
            }
            if open == '{' {
                self.text("", element.key().as_str(), ": ");
            }
            match element.value() {
                Ok(value) => self.value(value)?,
                // The server stores text that is no UTF-8. Java replaces such bytes, too.
                Err(_) => self.value(element.value_utf8_lossy()?.as_raw_bson_ref())?,
            }
        }
        self.out.push(close);
        Ok(())
    }

    fn text(&mut self, before: &str, mut text: &str, behind: &str) {
        self.out.extend([before, "\""]);
        while let Some(at) =
            text.bytes().position(|byte| !matches!(byte, b' '..=b'~') || byte == b'"' || byte == b'\\')
        {
            self.out.push_str(&text[..at]);
            let mut rest = text[at..].chars();
            match rest.next().unwrap_or_default() {
                sign @ ('"' | '\\') => self.out.extend(['\\', sign]),
                '\x08' => self.out.push_str("\\b"),
                '\x0c' => self.out.push_str("\\f"),
                '\n' => self.out.push_str("\\n"),
                '\r' => self.out.push_str("\\r"),
                '\t' => self.out.push_str("\\t"),
                other if other < ' ' || is_escaped(other) => {
                    other.encode_utf16(&mut [0; 2]).iter().for_each(|unit| put!(self, "\\u{unit:04x}"));
                }
                other => self.out.push(other),
            }
            text = rest.as_str();
        }
        self.out.extend([text, "\"", behind]);
    }

    fn double(&mut self, number: f64) {
        let text = ottla_java::number::double(number);
        if self.is_strict() || self.mode == JsonMode::Relaxed && number.is_finite() {
            self.out.push_str(&text);
        } else {
            put!(self, r#"{{"$numberDouble": "{text}"}}"#);
        }
    }

    fn date(&mut self, millis: i64) {
        if self.is_strict() {
            put!(self, r#"{{"$date": {millis}}}"#);
        } else if self.mode == JsonMode::Relaxed && (0..=ISO_MAX).contains(&millis) {
            let fraction = format!(".{:03}", millis % 1000);
            let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
            put!(self, r#"{{"$date": "{}{fraction}Z"}}"#, iso_time(millis));
        } else {
            put!(self, r#"{{"$date": {{"$numberLong": "{millis}"}}}}"#);
        }
    }

    fn binary(&mut self, subtype: u8, bytes: &[u8]) {
        let (base64, comma) = (STANDARD.encode(bytes), self.comma);
        if self.is_strict() {
            put!(self, r#"{{"$binary": "{base64}"{comma}"$type": "{subtype:02X}"}}"#);
        } else {
            put!(self, r#"{{"$binary": {{"base64": "{base64}"{comma}"subType": "{subtype:02X}"}}}}"#);
        }
    }

    fn regex(&mut self, pattern: &str, options: &str) {
        let mut options: Vec<char> = options.chars().collect();
        options.sort_unstable();
        let [first, second, end] = match self.is_strict() {
            true => [r#"{"$regex": "#, r#""$options": "#, "}"],
            false => [r#"{"$regularExpression": {"pattern": "#, r#""options": "#, "}}"],
        };
        self.text(first, pattern, self.comma);
        self.text(second, &String::from_iter(options), end);
    }

    /// The library shows the parts of a pointer only to serializers.
    fn pointer(&mut self, pointer: RawBsonRef<'_>) {
        let json = serde_json::to_value(pointer).unwrap_or_default();
        let part = |path| json.pointer(path).and_then(|part| part.as_str()).unwrap_or_default();
        let [start, end] = if self.is_strict() { ["", ""] } else { [r#"{"$dbPointer": "#, "}"] };
        self.out.push_str(start);
        self.text(r#"{"$ref": "#, part("/$dbPointer/$ref"), self.comma);
        put!(self, r#""$id": {{"$oid": "{}"}}}}{end}"#, part("/$dbPointer/$id/$oid"));
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use mongodb::bson::RawDocumentBuf;
    use ottla_connect_core::transforms::extended_json;

    use super::*;
    use crate::encode;

    const ALL_TYPES: &str = r#"{i: 1, l: NumberLong(2), d: [1.0, -0.0, 1e21, NaN], m: NumberDecimal('1.50'), s: 'ä"\n\u0301😀',
        o: ObjectId('0123456789abcdef01234567'), t: [ISODate('2020-01-31T10:00:00.120Z'), {$date: -1}], n: [null, true, undefined],
        b: [{$binary: 'AQ==', $type: '8A'}, {$binary: 'AQ==', $type: '02'}], r: /a/im, ts: {$timestamp: {t: 4294967295, i: 2}},
        c: [{$code: 'x'}, {$code: 'x', $scope: {a: 1}}, {$symbol: 'y'}], k: [{$minKey: 1}, {$maxKey: 1}, {}, []],
        p: {$dbPointer: {$ref: 'a.b', $id: {$oid: '0123456789abcdef01234567'}}}}"#;

    fn raw(text: &str) -> RawDocumentBuf {
        encode::document(&extended_json::document(text).unwrap()).unwrap()
    }

    #[test]
    fn all_types_have_the_text_of_javas_driver() {
        let all = raw(ALL_TYPES);
        expect![[r#"{"i": 1,"l": {"$numberLong": "2"},"d": [1.0,-0.0,1.0E21,NaN],"m": {"$numberDecimal": "1.50"},"s": "ä\"\n\u0301\ud83d\ude00","o": {"$oid": "0123456789abcdef01234567"},"t": [{"$date": 1580464800120},{"$date": -1}],"n": [null,true,{"$undefined": true}],"b": [{"$binary": "AQ==","$type": "8A"},{"$binary": "AQ==","$type": "02"}],"r": {"$regex": "a","$options": "im"},"ts": {"$timestamp": {"t": 4294967295,"i": 2}},"c": [{"$code": "x"},{"$code": "x","$scope": {"a": 1}},{"$symbol": "y"}],"k": [{"$minKey": 1},{"$maxKey": 1},{},[]],"p": {"$ref": "a.b","$id": {"$oid": "0123456789abcdef01234567"}}}"#]].assert_eq(&document(JsonMode::Legacy, &all).unwrap());
        expect![[r#"{"i": 1, "l": 2, "d": [1.0, -0.0, 1.0E21, {"$numberDouble": "NaN"}], "m": {"$numberDecimal": "1.50"}, "s": "ä\"\n\u0301\ud83d\ude00", "o": {"$oid": "0123456789abcdef01234567"}, "t": [{"$date": "2020-01-31T10:00:00.12Z"}, {"$date": {"$numberLong": "-1"}}], "n": [null, true, {"$undefined": true}], "b": [{"$binary": {"base64": "AQ==", "subType": "8A"}}, {"$binary": {"base64": "AQ==", "subType": "02"}}], "r": {"$regularExpression": {"pattern": "a", "options": "im"}}, "ts": {"$timestamp": {"t": 4294967295, "i": 2}}, "c": [{"$code": "x"}, {"$code": "x", "$scope": {"a": 1}}, {"$symbol": "y"}], "k": [{"$minKey": 1}, {"$maxKey": 1}, {}, []], "p": {"$dbPointer": {"$ref": "a.b", "$id": {"$oid": "0123456789abcdef01234567"}}}}"#]].assert_eq(&updated_fields(JsonMode::Legacy, &all).unwrap());
    }

    #[test]
    fn extended_text_gives_the_same_bytes_again() {
        let all = raw(ALL_TYPES);
        assert_eq!(raw(&document(JsonMode::Extended, &all).unwrap()).as_bytes(), all.as_bytes());
    }

    #[test]
    fn bytes_that_are_no_text_are_replaced() {
        let mut bytes = raw("{a: 'xy'}").into_bytes();
        bytes[11] = 0xff;
        let text = document(JsonMode::Legacy, RawDocument::from_bytes(&bytes).unwrap()).unwrap();
        assert_eq!(text, "{\"a\": \"\u{fffd}y\"}");
    }
}
