//! Fields of messages that the console hides from all but administrators.

use std::str::FromStr;

use ottla_json::{Dialect, Tokenizer};

use super::content::{Content, is_json};

/// What a hidden field has for a value.
const HIDDEN: &str = "[hidden]";

/// The name that also hides keys that are no JSON.
const KEY: &str = "key";

/// The hidden fields of topics, such as `customers:email,card;pay-*:iban`. A `*` at the end stands for any text.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Masks(Vec<(String, Vec<String>)>);

/// A text that names no fields of topics.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "'{0}' names no fields of a topic; write them without quotes as customers:email,card.number;pay-*:iban"
)]
pub struct InvalidMasks(String);

/// The hidden fields of one topic, at any depth of its keys and values. Each is a name, or a path such as `customer.email`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Mask(Vec<String>);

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

    /// The hidden fields of a topic, by all rules for it.
    pub(crate) fn of(&self, topic: &str) -> Mask {
        let is_for = |rule: &str| match rule.strip_suffix('*') {
            Some(beginning) => topic.starts_with(beginning),
            None => rule == topic,
        };
        let rules = self.0.iter().filter(|(rule, _)| is_for(rule));
        Mask(rules.flat_map(|(_, fields)| fields.iter().cloned()).collect())
    }
}

impl Mask {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A value without the hidden fields. One that has no fields is hidden as a whole, since it may be what a field would have.
    pub(crate) fn hide_in_value<'a>(&self, value: Content<'a>) -> Content<'a> {
        if self.is_empty() { value } else { self.hide_fields(value).unwrap_or(Content::Text(HIDDEN)) }
    }

    /// The same for a key, which is only hidden as a whole if the rules say so.
    pub(crate) fn hide_in_key<'a>(&self, key: Content<'a>) -> Content<'a> {
        let is_hidden = self.0.iter().any(|field| field == KEY);
        match key {
            Content::Text(text) if !is_hidden && !has_fields(text) => Content::Text(text),
            Content::Binary(bytes) if !is_hidden => Content::Binary(bytes),
            Content::Decoded { ref json, .. } if !is_hidden && !has_fields(json) => key,
            key => self.hide_in_value(key),
        }
    }

    /// None if the content has no fields.
    fn hide_fields<'a>(&self, content: Content<'a>) -> Option<Content<'a>> {
        match content {
            Content::Null => Some(Content::Null),
            Content::Text(text) if has_fields(text) => {
                Some(Content::Decoded { json: self.without_fields(text), schema: None, size: text.len() })
            }
            Content::Decoded { json, schema, size } if has_fields(&json) => {
                Some(Content::Decoded { json: self.without_fields(&json), schema, size })
            }
            _ => None,
        }
    }

    /// Replaces the values of hidden fields in a valid JSON text, and keeps all else byte for byte.
    fn without_fields(&self, json: &str) -> String {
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
            shown.push('"');
            shown.push_str(HIDDEN);
            shown.push('"');
            at = tokens(value).skip_unchecked().map_or(json.len(), |text| value + text.len());
            copied = at;
        }
        shown.push_str(&json[copied..]);
        shown
    }
}

/// Whether a text is a JSON object or array.
fn has_fields(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && is_json(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mask(topic: &str) -> Mask {
        "customers:email,card; pay-*:iban ;pay-late:key".parse::<Masks>().unwrap().of(topic)
    }

    fn shown(topic: &str, value: &str) -> String {
        mask(topic).hide_in_value(Content::Text(value)).into_text()
    }

    #[test]
    fn hidden_fields_at_any_depth() {
        for (value, wanted) in [
            (r#"{"id": 1.50, "email": "a\"@b"}"#, r#"{"id": 1.50, "email": "[hidden]"}"#),
            (r#"{"a":{"card":{"no":[1,"}"]},"b":"email"}}"#, r#"{"a":{"card":"[hidden]","b":"email"}}"#),
            (r#"[{"card" : null},{"card":7}]"#, r#"[{"card" : "[hidden]"},{"card":"[hidden]"}]"#),
            (r#"{"e\u006dail":"x","emails":"é"}"#, r#"{"e\u006dail":"[hidden]","emails":"é"}"#),
            (r#"{"note":"\"email\": 5"}"#, r#"{"note":"\"email\": 5"}"#),
        ] {
            assert_eq!(shown("customers", value), wanted);
            assert!(is_json(wanted));
        }
    }

    #[test]
    fn values_without_fields_are_hidden() {
        for value in ["ann@example.com", "\"ann\"", "7", "{\"email\":", ""] {
            assert_eq!(shown("customers", value), HIDDEN);
        }
        assert_eq!(mask("customers").hide_in_value(Content::Binary(b"\xff")), Content::Text(HIDDEN));
        assert_eq!(mask("customers").hide_in_value(Content::Null), Content::Null);
        assert_eq!(shown("orders", "ann@example.com"), "ann@example.com");
    }

    #[test]
    fn keys_without_fields_are_hidden_by_name() {
        let key = |topic, key| mask(topic).hide_in_key(Content::Text(key)).into_text();
        assert_eq!(key("pay-2026", "DE1"), "DE1");
        assert_eq!(key("pay-2026", r#"{"iban":"DE1"}"#), r#"{"iban":"[hidden]"}"#);
        assert_eq!(key("pay-late", "DE1"), HIDDEN);
        let decoded = Content::Decoded { json: "7".to_owned(), schema: None, size: 6 };
        assert_eq!(mask("pay-2026").hide_in_key(decoded.clone()), decoded);
    }

    #[test]
    fn malformed_rules() {
        for wrong in [
            "customers",
            "customers:",
            ":email",
            "a:b;c",
            "\"a:b\"",
            "a:'b'",
            "a,b:c",
            "*-eu:c",
            "a:b,c:d",
            "a:mail*",
            "a:$",
        ] {
            assert!(wrong.parse::<Masks>().is_err(), "{wrong}");
        }
        assert!("".parse::<Masks>().unwrap().is_empty());
    }

    #[test]
    fn hidden_fields_by_path() {
        let value =
            r#"{"after":{"CUSTOMER":[{"id":{},"EMAIL":1},{"EMAIL":2}],"email":3},"customer.email":4}"#;
        let wanted = r#"{"after":{"CUSTOMER":[{"id":{},"EMAIL":"[hidden]"},{"EMAIL":"[hidden]"}],"email":3},"customer.email":"[hidden]"}"#;
        for path in [
            "customer.email",
            "$.customer.email",
            "customer[*].email",
            "customer.0.email",
            "..customer.email.*",
        ] {
            let mask = format!("orders:{path}").parse::<Masks>().unwrap().of("orders");
            assert_eq!(mask.hide_in_value(Content::Text(value)).into_text(), wanted, "{path}");
        }
    }
}
