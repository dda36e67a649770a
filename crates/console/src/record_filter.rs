//! The filter of a search, for tools that must know which records it could not judge.

use ottla_forget_client::{Search, Wanted};

use crate::core::content::{Content, is_json, number};
use crate::core::json_path::PathCondition;

/// Finds records by their key, by a condition on their value, or by a text.
#[derive(Debug, Clone)]
pub struct RecordFilter {
    search: Search,
    /// For a search by a field. It also compares numbers.
    condition: Option<PathCondition>,
}

/// A key or a value.
#[derive(Debug, Clone, Copy, Default)]
pub struct RecordPart<'a> {
    /// Its bytes, unless it is null.
    pub bytes: Option<&'a [u8]>,
    /// Its JSON, if a schema has decoded it.
    pub decoded: Option<&'a str>,
}

/// What a filter says about a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// It matches.
    Found,
    /// It does not match.
    Other,
    /// It has an id that differs only by letter case, which may be that of another person.
    OtherCase,
    /// The part that the filter needs cannot be decoded, so the record may match.
    Undecoded,
}

impl RecordFilter {
    /// Finds the records with this key: as text, as a number of four or eight bytes, or as a schema decodes it.
    pub fn of_key(key: &str) -> Self {
        Self { search: Search::Key(Wanted::new(key)), condition: None }
    }

    /// Finds the records whose value meets a condition, such as `customer.id = 7`.
    ///
    /// # Errors
    ///
    /// If the condition is malformed, or asks for something else than equality.
    pub fn of_condition(condition: &str) -> Result<Self, String> {
        let parsed = PathCondition::parse(condition).map_err(|error| error.to_string())?;
        let parsed = parsed
            .into_identity()
            .ok_or("the condition must have the form PATH=VALUE, such as customer.id=42")?;
        Ok(Self { search: parsed.to_search(), condition: Some(parsed) })
    }

    /// Finds the records that have a text in their key, value or headers, in any letter case and in the usual encodings.
    ///
    /// # Errors
    ///
    /// If the text is empty.
    pub fn of_text(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("an empty search would find all records".to_owned());
        }
        Ok(Self { search: Search::Text(Wanted::new(text)), condition: None })
    }

    /// Lets it find ids in any letter case, as it finds mail addresses and UUIDs.
    pub fn ignore_case(&mut self) {
        self.search.ignore_case();
    }

    /// What it looks for.
    pub fn search(&self) -> &Search {
        &self.search
    }

    /// Judges a record. `headers` are the names and values of its headers.
    pub fn judge(&self, key: RecordPart<'_>, value: RecordPart<'_>, headers: &[&[u8]]) -> Verdict {
        let wanted = self.search.wanted();
        let (is_found, is_similar, is_decoded) = match (&self.search, &self.condition) {
            (_, Some(condition)) => {
                let json = value.text().map(|text| text.trim_start_matches('\u{feff}'));
                let has =
                    |test: &dyn Fn(&str) -> bool| json.is_some_and(|json| condition.has_text(json, test));
                // An equal text is for the condition to judge: "null" is not null.
                let is_variant =
                    |text: &str| text != wanted.text() && (wanted.is(text) || wanted.is_similar(text));
                let has_variant = has(&is_variant);
                let is_found = json.is_some_and(|json| condition.matches(json))
                    || has_variant && has(&|text| wanted.is(text));
                (is_found, has_variant, value.bytes.is_none() || json.is_some_and(is_json))
            }
            (Search::Key(_), None) => {
                // A schema decodes a string with its quotes.
                let unquoted = key.decoded.and_then(|json| serde_json::from_str::<String>(json).ok());
                let number = key.number().map(|number| number.to_string());
                let texts = || [key.text(), unquoted.as_deref(), number.as_deref()].into_iter().flatten();
                // Four or eight printable bytes are a text or a number, and only the user knows which.
                let as_number = key.bytes.filter(|_| key.decoded.is_none()).and_then(self::number);
                let is_doubtful = as_number.is_some_and(|number| wanted.is(&number.to_string()));
                let is_decoded = (key.is_readable() || number.is_some()) && !is_doubtful;
                (texts().any(|text| wanted.is(text)), texts().any(|text| wanted.is_similar(text)), is_decoded)
            }
            (_, None) => {
                let decoded = key.decoded.into_iter().chain(value.decoded).map(str::as_bytes);
                let mut parts = decoded.chain(key.bytes).chain(value.bytes).chain(headers.iter().copied());
                let is_found = parts.any(|part| wanted.is_in(part));
                (is_found, false, value.is_readable() && (key.is_readable() || key.number().is_some()))
            }
        };
        match (is_found, is_similar, is_decoded) {
            (true, ..) => Verdict::Found,
            (false, true, _) => Verdict::OtherCase,
            (false, false, true) => Verdict::Other,
            (false, false, false) => Verdict::Undecoded,
        }
    }
}

impl<'a> RecordPart<'a> {
    /// Its text, unless it is null or binary.
    pub fn text(&self) -> Option<&'a str> {
        self.decoded.or_else(|| match Content::of(self.bytes) {
            Content::Text(text) => Some(text),
            _ => None,
        })
    }

    fn is_readable(&self) -> bool {
        self.bytes.is_none() || self.text().is_some()
    }

    fn number(&self) -> Option<i64> {
        self.bytes.filter(|_| self.text().is_none()).and_then(number)
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Found, Other, OtherCase, Undecoded};
    use super::*;

    fn part(bytes: &[u8]) -> RecordPart<'_> {
        RecordPart { bytes: Some(bytes), decoded: None }
    }

    #[test]
    fn key_as_text_number_or_string_of_a_schema() {
        let judge = |key| RecordFilter::of_key("42").judge(key, part(b"42"), &[]);
        let decoded = RecordPart { decoded: Some("\"42\""), ..part(b"\0\0\0\0\x01\x0442\0") };
        assert_eq!([part(b"42"), part(b"\0\0\0\x2a"), decoded].map(judge), [Found; 3]);
        assert_eq!([part(b"420"), part(b"\0\0\0\x2b"), RecordPart::default()].map(judge), [Other; 3]);
        assert_eq!(judge(RecordPart { decoded: None, ..decoded }), Undecoded);
    }

    #[test]
    fn printable_number_as_key_is_in_doubt() {
        assert_eq!(RecordFilter::of_key("1094861636").judge(part(b"ABCD"), part(b""), &[]), Undecoded);
    }

    #[test]
    fn condition_finds_only_the_very_id() {
        let filter = RecordFilter::of_condition("id=1200").unwrap();
        let judge = |value: &str| filter.judge(RecordPart::default(), part(value.as_bytes()), &[]);
        assert_eq!(
            [r#"{"id":1200.0}"#, r#"{"id":"1200"}"#, r#"{"id":"12e2"}"#].map(judge),
            [Found, Found, Other]
        );
        assert!(RecordFilter::of_condition("id").is_err() && RecordFilter::of_condition("id!=7").is_err());
    }

    #[test]
    fn condition_cannot_judge_what_is_no_json() {
        let filter = RecordFilter::of_condition("id=7").unwrap();
        let judge = |value| filter.judge(RecordPart::default(), value, &[]);
        let values =
            [part(br#"{"id":7}"#), part(br#"{"id":8}"#), RecordPart::default(), part(b"id=7"), part(b"\xff")];
        assert_eq!(values.map(judge), [Found, Other, Other, Undecoded, Undecoded]);
    }

    #[test]
    fn text_is_found_behind_escapes_and_in_binary_data() {
        let filter = RecordFilter::of_text("Müller").unwrap();
        let judge = |value| filter.judge(RecordPart::default(), part(value), &[]);
        let values: [&[u8]; 4] = [br#"{"a":"M\u00fcller"}"#, b"\xff\x00M\xc3\xbcller", b"Meier", b"\xff\x00"];
        assert_eq!(values.map(judge), [Found, Found, Other, Undecoded]);
        assert_eq!(filter.judge(part(b""), part(b""), &["müller".as_bytes()]), Found);
        assert!(RecordFilter::of_text("").is_err() && RecordFilter::of_condition("").is_err());
    }

    #[test]
    fn other_letter_case_is_the_same_address_but_perhaps_another_id() {
        let (key, value) = (part(b"Ann@Example.com"), part(br#"{"mail":"Ann@Example.com","id":"Ab3"}"#));
        let judge = |filter: &RecordFilter| filter.judge(key, value, &[]);
        assert_eq!(judge(&RecordFilter::of_key("ann@example.com")), Found);
        assert_eq!(judge(&RecordFilter::of_condition("mail=ann@example.com").unwrap()), Found);
        let mut id = RecordFilter::of_condition("id=aB3").unwrap();
        assert_eq!(judge(&id), OtherCase);
        id.ignore_case();
        assert_eq!(judge(&id), Found);
    }
}
