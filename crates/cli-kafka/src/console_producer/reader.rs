//! Parses lines into headers, key and value, as Kafka's `LineMessageReader` does.

use std::borrow::Cow;

use ottla_cli_frame::{ClientProperties, Stop};
use ottla_java::text::decode_lossy;
use ottla_record::Header;
use regex::bytes::Regex;

use super::error;

/// Parses lines into records.
#[derive(Debug)]
pub(super) struct LineReader {
    topic: String,
    parse_key: bool,
    key_separator: String,
    parse_headers: bool,
    headers_delimiter: String,
    headers_separator: String,
    /// The same separator as a regular expression, since Kafka takes it for one.
    header_end: Regex,
    headers_key_separator: String,
    ignore_error: bool,
    null_marker: Option<String>,
    line_number: u64,
}

/// A header's key and value.
type Pair<'a> = (&'a [u8], Option<&'a [u8]>);

/// The parts of a line.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Read<'a> {
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
    headers: Vec<Pair<'a>>,
}

impl<'a> Read<'a> {
    pub(super) fn headers(&self) -> Vec<Header<'a>> {
        self.headers.iter().map(|(key, value)| Header { key, value: *value }).collect()
    }
}

impl LineReader {
    pub(super) fn new(properties: &ClientProperties) -> Result<Self, Stop> {
        let text = |key: &str, default: &str| properties.get(key).map_or(default, String::as_str).to_owned();
        let flag =
            |key: &str| properties.get(key).is_some_and(|text| text.trim().eq_ignore_ascii_case("true"));
        let headers_separator = text("headers.separator", ",");
        let header_end = Regex::new(&headers_separator)
            .map_err(|_| error(format!("headers.separator is an invalid regex: {headers_separator}")))?;
        let reader = Self {
            topic: text("topic", ""),
            parse_key: flag("parse.key"),
            key_separator: text("key.separator", "\t"),
            parse_headers: flag("parse.headers"),
            headers_delimiter: text("headers.delimiter", "\t"),
            headers_separator,
            header_end,
            headers_key_separator: text("headers.key.separator", ":"),
            ignore_error: flag("ignore.error"),
            null_marker: properties.get("null.marker").cloned(),
            line_number: 0,
        };
        match reader.clash() {
            Some((one, other)) => Err(error(format!("{one} and {other} may not be equal"))),
            None => Ok(reader),
        }
    }

    /// Two separators or markers that must differ but are equal.
    fn clash(&self) -> Option<(&'static str, &'static str)> {
        let delimiter = ("headers.delimiter", Some(&self.headers_delimiter));
        let separator = ("headers.separator", Some(&self.headers_separator));
        let key_separator = ("headers.key.separator", Some(&self.headers_key_separator));
        let key = ("key.separator", Some(&self.key_separator));
        let null = ("null.marker", self.null_marker.as_ref());
        let pairs = [
            (delimiter, separator),
            (delimiter, key_separator),
            (separator, key_separator),
            (null, key),
            (null, separator),
            (null, delimiter),
            (null, key_separator),
        ];
        pairs.into_iter().find(|(one, other)| one.1 == other.1).map(|(one, other)| (one.0, other.0))
    }

    pub(super) fn topic(&self) -> &str {
        &self.topic
    }

    pub(super) const fn count_line(&mut self) {
        self.line_number += 1;
    }

    /// Parses a line.
    pub(super) fn read<'a>(&mut self, line: &'a [u8]) -> Result<Read<'a>, String> {
        self.count_line();
        let mut rest = line;
        let headers = self.part(self.parse_headers, line, &mut rest, Part::Headers)?;
        let key = self.part(self.parse_key, line, &mut rest, Part::Key)?;
        let headers = match headers.and_then(|headers| self.unless_null(headers)) {
            Some(headers) => self.headers(headers)?,
            None => Vec::new(),
        };
        let key = key.and_then(|key| self.unless_null(key));
        Ok(Read { key, value: self.unless_null(rest), headers })
    }

    /// The text up to the part's separator; `rest` continues after it.
    fn part<'a>(
        &self,
        is_wanted: bool,
        line: &[u8],
        rest: &mut &'a [u8],
        part: Part,
    ) -> Result<Option<&'a [u8]>, String> {
        if !is_wanted {
            return Ok(None);
        }
        let (separator, name) = match part {
            Part::Headers => (&self.headers_delimiter, "headers delimiter"),
            Part::Key => (&self.key_separator, "key separator"),
        };
        match split_once(rest, separator) {
            Some((before, after)) => {
                *rest = after;
                Ok(Some(before))
            }
            None if self.ignore_error => Ok(None),
            None => {
                let line: Cow<'_, str> = decode_lossy(line);
                Err(format!("No {name} found on line number {}: '{line}'", self.line_number))
            }
        }
    }

    fn headers<'a>(&self, headers: &'a [u8]) -> Result<Vec<Pair<'a>>, String> {
        split(headers, &self.header_end).into_iter().map(|pair| self.header(pair)).collect()
    }

    fn header<'a>(&self, pair: &'a [u8]) -> Result<Pair<'a>, String> {
        let Some((key, value)) = split_once(pair, &self.headers_key_separator) else {
            if self.ignore_error {
                return Ok((pair, None));
            }
            let (pair, line) = (decode_lossy(pair), self.line_number);
            return Err(format!("No header key separator found in pair '{pair}' on line number {line}"));
        };
        match &self.null_marker {
            Some(marker) if marker.as_bytes() == key => Err(format!(
                "Header keys should not be equal to the null marker '{marker}' as they can't be null"
            )),
            _ => Ok((key, self.unless_null(value))),
        }
    }

    fn unless_null<'a>(&self, text: &'a [u8]) -> Option<&'a [u8]> {
        let is_null = self.null_marker.as_ref().is_some_and(|marker| marker.as_bytes() == text);
        (!is_null).then_some(text)
    }
}

/// A part of a line before the value.
#[derive(Debug, Clone, Copy)]
enum Part {
    Headers,
    Key,
}

fn split_once<'a>(text: &'a [u8], separator: &str) -> Option<(&'a [u8], &'a [u8])> {
    let separator = separator.as_bytes();
    if separator.is_empty() {
        return Some((&[], text));
    }
    let position = text.windows(separator.len()).position(|window| window == separator)?;
    Some((&text[..position], &text[position + separator.len()..]))
}

/// Splits a list. As in Java, empty parts at the end do not count, unless the whole list is empty.
fn split<'a>(text: &'a [u8], separator: &Regex) -> Vec<&'a [u8]> {
    let (mut pieces, mut start) = (Vec::new(), 0);
    for found in separator.find_iter(text).filter(|found| found.end() > 0) {
        pieces.push(&text[start..found.start()]);
        start = found.end();
    }
    if pieces.is_empty() {
        return vec![text];
    }
    pieces.push(&text[start..]);
    while pieces.last().is_some_and(|piece| piece.is_empty()) {
        pieces.pop();
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(entries: &[(&str, &str)]) -> LineReader {
        let properties = entries.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        LineReader::new(&properties.collect()).unwrap()
    }

    fn shown(read: &Result<Read<'_>, String>) -> String {
        let text = |bytes: Option<&[u8]>| {
            bytes.map_or_else(|| "null".to_owned(), |bytes| decode_lossy(bytes).into_owned())
        };
        match read {
            Ok(read) => {
                let headers =
                    read.headers.iter().map(|(key, value)| format!("{}={}", text(Some(key)), text(*value)));
                let headers: Vec<_> = headers.collect();
                format!("[{}] {} -> {}", headers.join(" "), text(read.key), text(read.value))
            }
            Err(error) => error.clone(),
        }
    }

    #[test]
    fn lines_are_parsed_as_in_kafka() {
        let all = [("parse.key", "true"), ("parse.headers", "true"), ("null.marker", "NULL")];
        let keyed = [("parse.key", "True "), ("key.separator", "||")];
        let barred = [("parse.headers", "true"), ("headers.separator", r"\|")];
        let lenient = [("parse.key", "true"), ("parse.headers", "true"), ("ignore.error", "true")];
        for (entries, line, expected) in [
            (&[][..], "a\tb", "[] null -> a\tb"),
            (&keyed, "k||v||w", "[] k -> v||w"),
            (&keyed, "kv", "No key separator found on line number 1: 'kv'"),
            (&all, "h1:v1,h2:NULL\tkey\tvalue", "[h1=v1 h2=null] key -> value"),
            (&all, "NULL\tNULL\tNULL", "[] null -> null"),
            (&barred, "a:1|b:2\tv", "[a=1 b=2] null -> v"),
            (&all, "h\tk\tv", "No header key separator found in pair 'h' on line number 1"),
            (
                &all,
                "NULL:x\tk\tv",
                "Header keys should not be equal to the null marker 'NULL' as they can't be null",
            ),
            (&all, "h:v", "No headers delimiter found on line number 1: 'h:v'"),
            (&lenient, "h\tk\tv", "[h=null] k -> v"),
            (&lenient, "only", "[] null -> only"),
            (&lenient, "h:1,,\t\t", "[h=1]  -> "),
        ] {
            assert_eq!(shown(&reader(entries).read(line.as_bytes())), expected, "{entries:?} {line}");
        }
    }

    #[test]
    fn separators_must_differ() {
        let properties = [("null.marker".to_owned(), ":".to_owned())];
        let Err(Stop::Message(message)) = LineReader::new(&properties.into()) else { panic!() };
        assert_eq!(
            message,
            "org.apache.kafka.common.KafkaException: null.marker and headers.key.separator may not be equal"
        );
    }
}
