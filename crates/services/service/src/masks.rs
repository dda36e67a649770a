//! Fields of messages that the console and SQL hide from all but administrators: `ottla.console.masks`.

use std::fmt;
use std::str::FromStr;

use ottla_json::{Dialect, Tokenizer};

/// The name that also hides keys that are no JSON.
const KEY: &str = "key";

/// The default names of the topics for dead letters end with this. They may have records of any topic.
const DEAD_LETTERS: &str = "dead-letters";

/// The headers of a dead letter that may quote its record.
const CAUSE_HEADERS: [&[u8]; 6] = [
    b"__connect.errors.exception.message",
    b"__connect.errors.exception.stacktrace",
    b"__streams.errors.message",
    b"__streams.errors.stacktrace",
    b"kafka_dlt-exception-message",
    b"kafka_dlt-exception-stacktrace",
];

/// The hidden fields of topics, such as `customers:email,card;pay-*:iban`. A `*` at the end stands for any text.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Masks(Vec<(String, Vec<String>)>);

/// A text that names no fields of topics.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "'{0}' is not a valid mask; expected TOPIC:FIELD,FIELD without quotes and with ; between topics, such \
     as customers:email,card.number;pay-*:iban"
)]
pub struct InvalidMasks(String);

/// The hidden fields of one topic, at any depth of its keys and values. Each is a name, or a path such as `customer.email`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Mask(Vec<String>);

impl FromStr for Masks {
    type Err = InvalidMasks;

    fn from_str(text: &str) -> Result<Self, InvalidMasks> {
        let rule = |part: &str| {
            let invalid = || InvalidMasks(part.to_owned());
            let (topic, fields) = part.split_once(':').ok_or_else(invalid)?;
            let fields = fields.split(',').map(str::trim).filter(|field| !field.is_empty());
            let fields: Vec<String> = fields.map(str::to_owned).collect();
            // A later colon is that of another rule, with a comma in place of the semicolon.
            let is_valid = is_topic_pattern(topic.trim())
                && !fields.is_empty()
                && fields.iter().all(|field| is_field(field))
                && !fields[1..].iter().any(|field| field.contains(':'));
            is_valid.then(|| (topic.trim().to_owned(), fields)).ok_or_else(invalid)
        };
        let parts = text.split(';').map(str::trim).filter(|part| !part.is_empty());
        parts.map(rule).collect::<Result<_, _>>().map(Self)
    }
}

/// Whether a text is the name of a topic, or its beginning and a `*`.
fn is_topic_pattern(text: &str) -> bool {
    let name = text.strip_suffix('*').unwrap_or(text);
    !text.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// Whether a text is a name or a path. Quotes, patterns and conditions would match no field.
fn is_field(text: &str) -> bool {
    let path = dotted(text);
    (!path.is_empty() || text.parse::<u64>().is_ok()) && !path.contains(['"', '\'', '*', '=', '?'])
}

/// The names of a path in lower case, each behind a dot, without the steps into arrays: `$.items[*].Card` is `.items.card`.
fn dotted(path: &str) -> String {
    let path = path.strip_suffix(".*").unwrap_or(path).replace("[*]", ".");
    let is_name = |step: &&str| *step != "$" && !step.bytes().all(|byte| byte.is_ascii_digit());
    path.to_lowercase().split(['.', '[', ']']).filter(is_name).flat_map(|name| [".", name]).collect()
}

impl Masks {
    /// Whether nothing is hidden.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The hidden fields of a topic, by all rules for it. All rules apply to dead letters.
    pub fn of(&self, topic: &str) -> Mask {
        let is_for = |rule: &str| match rule.strip_suffix('*') {
            Some(beginning) => topic.starts_with(beginning),
            None => rule == topic,
        };
        let rules = self.0.iter().filter(|(rule, _)| is_for(rule) || topic.ends_with(DEAD_LETTERS));
        Mask(rules.flat_map(|(_, fields)| fields.iter().cloned()).collect())
    }
}

/// The form that [`from_str`](FromStr::from_str) reads.
impl fmt::Display for Masks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(topic, fields)| write!(f, "{topic}:{};", fields.join(",")))
    }
}

impl Mask {
    /// Whether it hides nothing.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether it hides a key that has no fields.
    pub fn hides_key(&self) -> bool {
        self.0.iter().any(|field| field == KEY)
    }

    /// The value to show for a header.
    pub fn header_value<'a>(&self, name: &[u8], value: Option<&'a [u8]>) -> Option<&'a [u8]> {
        if !self.is_empty() && CAUSE_HEADERS.contains(&name) { Some(b"[hidden]") } else { value }
    }

    /// Whether it hides a field with this name.
    pub fn hides(&self, name: &str) -> bool {
        self.0.iter().any(|field| field == name || dotted(field) == dotted(name))
    }

    /// Replaces the values of hidden fields in a valid JSON text, and keeps all else byte for byte.
    pub fn without_fields(&self, json: &str, hidden_value: &str) -> String {
        let mut shown = String::with_capacity(json.len());
        let paths: Vec<String> =
            self.0.iter().map(|field| dotted(field)).filter(|path| !path.is_empty()).collect();
        // The path of the current field, and the length of that of each open object.
        let (mut path, mut objects) = (String::new(), Vec::new());
        let (mut at, mut copied) = (0, 0);
        let tokens = |start: usize| Tokenizer::new(&json[start..], Dialect::Strict);
        while let Some(start) = json[at..].find(['"', '{', '}']).map(|found| at + found) {
            at = start + 1;
            match json.as_bytes()[start] {
                b'{' => objects.push(path.len()),
                b'}' => path.truncate(objects.pop().unwrap_or_default()),
                _ => at = tokens(start).skip_value().map_or(json.len(), |text| start + text.len()),
            }
            let Some(value) = json[at..].trim_start().strip_prefix(':') else { continue };
            let name: String = serde_json::from_str(&json[start..at]).unwrap_or_default();
            path.truncate(objects.last().copied().unwrap_or_default());
            path.push_str(&dotted(&name));
            if !self.0.contains(&name) && !paths.iter().any(|hidden| path.ends_with(hidden)) {
                continue;
            }
            let value = json.len() - value.trim_start().len();
            shown.push_str(&json[copied..value]);
            shown.push_str(hidden_value);
            at = tokens(value).skip_unchecked().map_or(json.len(), |text| value + text.len());
            copied = at;
        }
        shown.push_str(&json[copied..]);
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_letters_hide_the_fields_of_all_topics_and_their_cause() {
        let masks: Masks = "customers:email".parse().unwrap();
        let cause = |topic| masks.of(topic).header_value(CAUSE_HEADERS[0], Some(b"row (ann@example.com)"));

        assert!(masks.of("shop.sink-dead-letters").hides("email"));
        assert_eq!(cause("shop.sink-dead-letters"), Some(&b"[hidden]"[..]));
        assert_eq!(cause("orders"), Some(&b"row (ann@example.com)"[..]));
    }
}
