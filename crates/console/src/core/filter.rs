//! The filter of a search.

use regex::{Regex, RegexBuilder};

use super::content::Content;
use super::json_path::{InvalidPath, PathCondition};
use super::needle::{AnyCase, Needle};

/// The maximum memory for a compiled pattern.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// The name and the value of a header.
pub(crate) type RawHeader<'a> = (&'a [u8], Option<&'a [u8]>);

/// The filter of a search.
#[derive(Debug, Clone, Default)]
pub(crate) struct Filter {
    /// The exact key.
    key: Option<String>,
    contents: Option<Wanted>,
}

#[derive(Debug, Clone)]
enum Wanted {
    Text(AnyCase),
    /// Lower-case text with characters that are not ASCII.
    UnicodeText(String),
    Pattern(Regex),
    Path(PathCondition),
}

/// The search is malformed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidFilter {
    #[error("the regular expression is invalid: {0}")]
    Pattern(String),
    #[error(transparent)]
    Path(#[from] InvalidPath),
    #[error("'{0}' is not a valid search kind; use text, regex or path")]
    Kind(String),
}

impl Filter {
    /// A filter for records with this key and this text. `kind` says how to interpret the text: `text`, `regex` or `path`.
    ///
    /// # Errors
    ///
    /// The text is no valid pattern or path.
    pub(crate) fn new(key: Option<&str>, kind: &str, text: &str) -> Result<Self, InvalidFilter> {
        let contents = match kind {
            _ if text.is_empty() => None,
            "text" if text.is_ascii() => Some(Wanted::Text(AnyCase::new(text))),
            "text" => Some(Wanted::UnicodeText(text.to_lowercase())),
            "regex" => {
                let pattern = RegexBuilder::new(text).size_limit(PATTERN_BYTES_MAX).build();
                Some(Wanted::Pattern(pattern.map_err(|error| InvalidFilter::Pattern(reason(&error)))?))
            }
            "path" => Some(Wanted::Path(PathCondition::parse(text)?)),
            other => return Err(InvalidFilter::Kind(other.to_owned())),
        };
        Ok(Self { key: key.map(str::to_owned), contents })
    }

    /// Whether all records match.
    pub(crate) const fn is_open(&self) -> bool {
        self.key.is_none() && self.contents.is_none()
    }

    /// Bytes that each matching record contains, unless its key or value has a schema.
    pub(crate) fn needles(&self) -> Vec<Needle> {
        let mut needles: Vec<Needle> = self.key.iter().map(|key| Needle::exact(key)).collect();
        match &self.contents {
            Some(Wanted::Text(text)) => needles.push(Needle::AnyCase(text.clone())),
            Some(Wanted::UnicodeText(text)) => {
                let parts = text.split(|character: char| !character.is_ascii());
                let longest = parts.max_by_key(|part| part.len()).filter(|part| !part.is_empty());
                needles.extend(longest.map(|part| Needle::AnyCase(AnyCase::new(part))));
            }
            Some(Wanted::Path(path)) => needles.extend(path.needles()),
            Some(Wanted::Pattern(pattern)) => needles.extend(Needle::of_pattern(pattern.as_str())),
            None => {}
        }
        needles
    }

    /// Whether a record matches. Text and patterns are searched in keys, values, and the names and values of headers; paths only in
    /// values.
    pub(crate) fn matches(&self, key: &Content<'_>, value: &Content<'_>, headers: &[RawHeader<'_>]) -> bool {
        let has_key = self.key.as_ref().is_none_or(|wanted| key.text() == Some(wanted));
        let any = |test: &dyn Fn(&str) -> bool| {
            let is_found = |bytes| Content::of(Some(bytes)).text().is_some_and(test);
            [key, value].iter().any(|part| part.text().is_some_and(test))
                || headers.iter().any(|(name, value)| is_found(*name) || value.is_some_and(is_found))
        };
        has_key
            && match &self.contents {
                None => true,
                Some(Wanted::Text(text)) => any(&|part| text.is_in(part.as_bytes())),
                Some(Wanted::UnicodeText(text)) => any(&|part| part.to_lowercase().contains(text)),
                Some(Wanted::Pattern(pattern)) => any(&|part| pattern.is_match(part)),
                Some(Wanted::Path(path)) => value.text().is_some_and(|text| path.matches(text)),
            }
    }
}

/// The last line of the message, without the excerpt above it.
fn reason(error: &regex::Error) -> String {
    let text = error.to_string();
    text.lines().next_back().unwrap_or_default().trim_start_matches("error: ").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds(filter: &Filter, key: &str, value: &str) -> bool {
        filter.matches(&Content::Text(key), &Content::Text(value), &[])
    }

    #[test]
    fn text_matches_regardless_of_case() {
        let filter = Filter::new(None, "text", "ReFund").unwrap();
        assert!(holds(&filter, "k", r#"{"kind":"REFUND"}"#));
        assert!(holds(&filter, "refund-7", ""));
        assert!(!holds(&filter, "k", "refun"));
        assert!(holds(&Filter::new(None, "text", "ÄPFEL").unwrap(), "", "zwei Äpfel"));
    }

    #[test]
    fn headers_are_searched() {
        let headers: [RawHeader<'_>; 3] =
            [(b"trace", Some(b"a-4711")), (b"refund", None), (b"raw", Some(b"\xffz"))];
        let holds = |kind, text| {
            Filter::new(None, kind, text).unwrap().matches(&Content::Null, &Content::Null, &headers)
        };
        assert!(holds("text", "A-47") && holds("text", "refund") && holds("regex", r"^a-\d+$"));
        assert!(!holds("text", "z") && !holds("text", "b-47") && !holds("path", "trace"));
    }

    #[test]
    fn key_and_text_must_both_match() {
        let filter = Filter::new(Some("7"), "regex", r"^\d+ apples$").unwrap();
        assert!(holds(&filter, "7", "12 apples"));
        assert!(!holds(&filter, "8", "12 apples"));
        assert!(!holds(&filter, "7", "no apples"));
    }

    #[test]
    fn paths_need_json() {
        let filter = Filter::new(None, "path", "$.id = 7").unwrap();
        assert!(holds(&filter, "", r#"{"id": 7}"#));
        assert!(!holds(&filter, "", "id = 7"));
        assert!(!filter.matches(&Content::Null, &Content::Binary(b"\xff"), &[]));
    }

    #[test]
    fn empty_filter_matches_all_records() {
        assert!(Filter::new(None, "path", "").unwrap().is_open());
        assert!(Filter::default().matches(&Content::Null, &Content::Null, &[]));
    }

    #[test]
    fn matching_records_contain_the_needles() {
        let cases = [
            (Some("7"), "text", "Zwei Äpfel", r#"{"a":"zwei äpfel"}"#),
            (None, "path", "$.customer.id = 4711", r#"{"customer":{"id":4711.0}}"#),
            (None, "path", "total = 12345678", r#"{"total":1.2345678E7}"#),
            (None, "path", "total = 10000000", r#"{"total":1.0E7}"#),
            (None, "path", "total = 100", r#"{"total":1E+2}"#),
            (None, "path", "total = 1e2", r#"{"total":100}"#),
            (None, "path", "total = 0.3", r#"{"total":0.29999999999999999}"#),
            (None, "path", "total = 0.12345678901234567", r#"{"total":0.12345678901234567}"#),
            (None, "path", "total = 4", r#"{"total":4,"big":1e400}"#),
            (None, "path", "name = 'Ann Lee'", r#"{"name":"\u0041nn Lee"}"#),
            (None, "path", "name = 'Ann'", r#"{"n\u0061me":"Ann"}"#),
            (None, "path", "items[*].price > 3", r#"{"items":[{"price":4}]}"#),
            (None, "path", "a = 7", r#"{"a":"7"}"#),
            (None, "path", "a != 7", r#"{"a":8}"#),
            (None, "regex", "a.c", "abc"),
            (None, "regex", r#""id":\s*4711\b"#, r#"{"id": 4711}"#),
            (None, "regex", r"^\d+ apples$", "12 apples"),
            (None, "regex", "(?i)REFUND|return", "a Refund"),
            (None, "regex", "x*", ""),
        ];
        for (key, kind, text, value) in cases {
            let filter = Filter::new(key, kind, text).unwrap();
            assert!(holds(&filter, "7", value), "{text}");
            let bytes = format!("7{value}");
            assert!(filter.needles().iter().all(|needle| needle.is_in(bytes.as_bytes())), "{text}");
        }
        for (kind, text) in [("path", "$.id = 4711"), ("regex", "^.*4711$")] {
            let filter = Filter::new(None, kind, text).unwrap();
            assert!(!filter.needles().iter().all(|needle| needle.is_in(br#"{"id":4712}"#)), "{text}");
        }
    }

    #[test]
    fn errors_of_malformed_searches() {
        let problem = |kind, text| Filter::new(None, kind, text).unwrap_err().to_string();
        assert_eq!(problem("regex", "(a"), "the regular expression is invalid: unclosed group");
        assert_eq!(problem("glob", "a*"), "'glob' is not a valid search kind; use text, regex or path");
        assert!(
            problem("regex", &"(a{1000}){1000}".repeat(3)).starts_with("the regular expression is invalid")
        );
    }
}
