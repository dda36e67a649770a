//! Conditions on a JSON value: a path, and a comparison of the value at the path.
//!
//! `$.customer.id = 7`, `items[*].name = "tea"`, `["a b"][0] != null`, `..refund`. Without a comparison, the value must exist and not be
//! null.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use ottla_forget_client::{PathStep, Search, Wanted};
use ottla_json::compact;
use serde_json::value::RawValue;

use super::needle::Needle;
use super::numeral::Numeral;

/// How deeply arrays and objects are searched.
const DEPTH_MAX: usize = 128;

/// A condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PathCondition {
    steps: Vec<Step>,
    comparison: Option<(Operator, Literal)>,
}

/// The literal of a comparison.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Literal {
    Null,
    Number(Numeral),
    /// A number that equals a string only if both are written alike.
    Id(Numeral),
    /// A text or a boolean.
    Text(String),
}

/// A JSON value whose parts are parsed when they are needed.
enum Node<'a> {
    Null,
    /// A number or a boolean.
    Bare,
    Text(String),
    Array(Vec<&'a RawValue>),
    Object(BTreeMap<String, &'a RawValue>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    /// The field with this name.
    Name(String),
    /// The element at this index.
    Index(usize),
    /// Any field or element.
    Each,
    /// A field with this name at any depth.
    Anywhere(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operator {
    Equal,
    Unequal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// Longer operators come first, because they begin with shorter ones.
const OPERATORS: [(&str, Operator); 7] = [
    ("==", Operator::Equal),
    ("!=", Operator::Unequal),
    ("<=", Operator::LessOrEqual),
    (">=", Operator::GreaterOrEqual),
    ("=", Operator::Equal),
    ("<", Operator::Less),
    (">", Operator::Greater),
];

/// The condition is malformed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the path is invalid at '{0}'; use a form such as $.customer.id = 7 or items[*].name")]
pub(crate) struct InvalidPath(String);

impl PathCondition {
    /// Parses a condition.
    ///
    /// # Errors
    ///
    /// The text is malformed. The error has the rest of the text from the mistake.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidPath> {
        let mut rest = text.trim();
        rest = rest.strip_prefix('$').unwrap_or(rest);
        let mut steps = Vec::new();
        loop {
            let trimmed = rest.trim_start();
            if trimmed.is_empty() {
                break;
            }
            if let Some((sign, operator)) = OPERATORS.iter().find(|(sign, _)| trimmed.starts_with(sign)) {
                let literal = trimmed[sign.len()..].trim();
                if steps.is_empty() || literal.is_empty() {
                    return Err(InvalidPath(trimmed.to_owned()));
                }
                return Ok(Self { steps, comparison: Some((*operator, read_literal(literal))) });
            }
            let (step, after) = step(rest, steps.is_empty()).ok_or_else(|| InvalidPath(rest.to_owned()))?;
            steps.push(step);
            rest = after;
        }
        if steps.is_empty() {
            return Err(InvalidPath(text.to_owned()));
        }
        Ok(Self { steps, comparison: None })
    }

    /// The condition as it must be to find one person: `"12e2"` is another id than 1200. `None` unless it asks for equality.
    pub(crate) fn into_identity(self) -> Option<Self> {
        let literal = match self.comparison? {
            (Operator::Equal, Literal::Number(number)) => Literal::Id(number),
            (Operator::Equal, literal) => literal,
            _ => return None,
        };
        Some(Self { steps: self.steps, comparison: Some((Operator::Equal, literal)) })
    }

    /// The same condition for those who follow its field through queries.
    pub(crate) fn to_search(&self) -> Search {
        let step = |step: &Step| match step {
            Step::Name(name) => PathStep::Name(name.clone()),
            Step::Index(_) | Step::Each => PathStep::Each,
            Step::Anywhere(name) => PathStep::Anywhere(name.clone()),
        };
        let text = match &self.comparison {
            Some((_, Literal::Text(text))) => text,
            Some((_, Literal::Number(number) | Literal::Id(number))) => number.text(),
            Some((_, Literal::Null)) | None => "null",
        };
        Search::Field(self.steps.iter().map(step).collect(), Wanted::new(text))
    }

    /// Bytes that each matching JSON text contains: the last name of the path, and the literal if it has only one spelling.
    pub(crate) fn needles(&self) -> Vec<Needle> {
        let mut names = self.steps.iter().rev().filter_map(|step| match step {
            Step::Name(name) | Step::Anywhere(name) => Some(name),
            Step::Index(_) | Step::Each => None,
        });
        let name = names.next().and_then(|name| text_needle(name));
        let literal = match &self.comparison {
            Some((Operator::Equal, wanted)) => literal_needle(wanted),
            _ => None,
        };
        literal.into_iter().chain(name).collect()
    }

    /// Whether a JSON text matches.
    pub(crate) fn matches(&self, json: &str) -> bool {
        self.any_at_path(json, &|node, json| match &self.comparison {
            None => !matches!(node, Node::Null),
            Some((operator, wanted)) => operator.holds(compare(node, json, wanted)),
        })
    }

    /// Whether the path leads to a string for which a test holds.
    pub(crate) fn has_text(&self, json: &str, test: &dyn Fn(&str) -> bool) -> bool {
        self.any_at_path(json, &|node, _| matches!(node, Node::Text(text) if test(text)))
    }

    fn any_at_path(&self, json: &str, test: &dyn Fn(&Node<'_>, &str) -> bool) -> bool {
        // Some editors write a byte order mark.
        let json = json.strip_prefix('\u{feff}').unwrap_or(json);
        serde_json::from_str(json).is_ok_and(|value| Self::holds(&self.steps, value, DEPTH_MAX, test))
    }

    /// `test` gets each value at the path, with its text.
    fn holds(steps: &[Step], value: &RawValue, depth: usize, test: &dyn Fn(&Node<'_>, &str) -> bool) -> bool {
        let (Some(node), Some(depth)) = (Node::read(value), depth.checked_sub(1)) else { return false };
        let Some((step, rest)) = steps.split_first() else { return test(&node, value.get()) };
        let field = |name: &str| match &node {
            Node::Object(fields) => {
                fields.get(name).is_some_and(|value| Self::holds(rest, value, depth, test))
            }
            _ => false,
        };
        match step {
            Step::Name(name) => field(name),
            Step::Index(index) => match &node {
                Node::Array(items) => {
                    items.get(*index).is_some_and(|value| Self::holds(rest, value, depth, test))
                }
                _ => false,
            },
            Step::Each => node.parts().any(|value| Self::holds(rest, value, depth, test)),
            Step::Anywhere(name) => {
                field(name) || node.parts().any(|value| Self::holds(steps, value, depth, test))
            }
        }
    }
}

impl<'a> Node<'a> {
    fn read(value: &'a RawValue) -> Option<Self> {
        let text = value.get();
        match text.as_bytes().first()? {
            b'n' => Some(Self::Null),
            b'"' => serde_json::from_str(text).ok().map(Self::Text),
            b'[' => serde_json::from_str(text).ok().map(Self::Array),
            b'{' => serde_json::from_str(text).ok().map(Self::Object),
            _ => Some(Self::Bare),
        }
    }

    fn parts(&self) -> Box<dyn Iterator<Item = &'a RawValue> + '_> {
        match self {
            Self::Array(items) => Box::new(items.iter().copied()),
            Self::Object(fields) => Box::new(fields.values().copied()),
            Self::Null | Self::Bare | Self::Text(_) => Box::new(std::iter::empty()),
        }
    }
}

/// Finds a text in JSON. The text may have escapes such as `\\u0041`.
fn text_needle(text: &str) -> Option<Needle> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b" -_.:@".contains(&byte);
    (!text.is_empty() && text.bytes().all(is_plain))
        .then(|| Needle::OneOf(vec![Needle::exact(text), Needle::exact("\\u")]))
}

/// Finds a value in JSON that equals this literal.
fn literal_needle(wanted: &Literal) -> Option<Needle> {
    match wanted {
        Literal::Null => None,
        Literal::Text(text) => text_needle(text),
        Literal::Number(number) | Literal::Id(number) => {
            let beginnings = number.beginnings();
            let exact = beginnings.iter().map(|text| Needle::exact(text));
            Some(Needle::OneOf(exact.chain([Needle::Exponent]).collect()))
        }
    }
}

/// Parses the first step of a path; returns it with the rest of the text.
fn step(text: &str, is_first: bool) -> Option<(Step, &str)> {
    if let Some(rest) = text.strip_prefix('[') {
        let (inside, rest) = match rest.chars().next()? {
            quote @ ('"' | '\'') => {
                let (name, rest) = rest[1..].split_once(quote)?;
                return Some((Step::Name(name.to_owned()), rest.strip_prefix(']')?));
            }
            _ => rest.split_once(']')?,
        };
        let step = if inside.trim() == "*" { Step::Each } else { Step::Index(inside.trim().parse().ok()?) };
        return Some((step, rest));
    }
    let (is_deep, rest) = match (text.strip_prefix(".."), text.strip_prefix('.')) {
        (Some(rest), _) => (true, rest),
        (None, Some(rest)) => (false, rest),
        (None, None) if is_first => (false, text),
        (None, None) => return None,
    };
    let is_end = |character: char| "[.=!<> ".contains(character);
    let end = rest.find(is_end).unwrap_or(rest.len());
    let (name, rest) = rest.split_at(end);
    let step = match name {
        "" => return None,
        "*" => Step::Each,
        name if is_deep => Step::Anywhere(name.to_owned()),
        name => Step::Name(name.to_owned()),
    };
    Some((step, rest))
}

/// Parses a literal: a JSON value, or text without quotes.
fn read_literal(text: &str) -> Literal {
    if let Some(quoted) = text.strip_prefix('\'').and_then(|text| text.strip_suffix('\'')) {
        return Literal::Text(quoted.to_owned());
    }
    if text == "null" {
        return Literal::Null;
    }
    if let Some(number) = Numeral::parse(text) {
        return Literal::Number(number);
    }
    let is_json = serde_json::from_str::<&RawValue>(text).is_ok();
    let quoted = serde_json::from_str(text).ok();
    Literal::Text(quoted.unwrap_or_else(|| if is_json { compact(text) } else { text.to_owned() }))
}

impl Operator {
    fn holds(self, order: Option<Ordering>) -> bool {
        match self {
            Self::Equal => order == Some(Ordering::Equal),
            Self::Unequal => order != Some(Ordering::Equal),
            Self::Less => order == Some(Ordering::Less),
            Self::LessOrEqual => order.is_some_and(Ordering::is_le),
            Self::Greater => order == Some(Ordering::Greater),
            Self::GreaterOrEqual => order.is_some_and(Ordering::is_ge),
        }
    }
}

/// Compares numbers by value, even if they are strings, and other values as text. `json` is the text of `node`.
fn compare(node: &Node<'_>, json: &str, wanted: &Literal) -> Option<Ordering> {
    let text: Cow<'_, str> = match node {
        Node::Null => return (*wanted == Literal::Null).then_some(Ordering::Equal),
        Node::Bare => json.into(),
        Node::Text(text) => text.into(),
        Node::Array(_) | Node::Object(_) => compact(json).into(),
    };
    match wanted {
        Literal::Null => None,
        Literal::Text(wanted) => Some(text.as_ref().cmp(wanted)),
        Literal::Id(wanted) if matches!(node, Node::Text(_)) => Some(text.as_ref().cmp(wanted.text())),
        Literal::Number(wanted) | Literal::Id(wanted) => Some(match Numeral::parse(&text) {
            Some(number) => number.compare(wanted),
            None => text.as_ref().cmp(wanted.text()),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = r#" {"id": 4711, "customer": {"id": "7", "name": "Ann Lee"}, "paid": false, "note": null,
        "items": [{"name": "tea", "price": 3.5}, {"name": "cake", "price": 4}], "a b": [ 1 ], "big": 1e400,
        "long": 73314510714175488, "total": "10.50", "version": "1.10", "third": 0.29999999999999999} "#;

    fn holds(path: &str) -> bool {
        PathCondition::parse(path).unwrap_or_else(|error| panic!("{error}")).matches(ORDER)
    }

    #[test]
    fn paths_and_comparisons() {
        for path in [
            "$.id = 4711",
            "id=4711",
            "$.customer.id = 7",
            "customer.id == \"7\"",
            "customer.name = Ann Lee",
            "items[1].name = 'cake'",
            "items[*].price > 3.9",
            "$..price<=3.5",
            "..name = tea",
            "[\"a b\"][0] = 1",
            "paid = false",
            "note = null",
            "id != 3",
            "customer",
            "items.*.name = cake",
            "id >= 4711",
            "id = 4.711E3",
            "id = '4711'",
            "[\"a b\"] = [1]",
            "big > 1e399",
            "long = 73314510714175488",
            "total > 9",
            "total = 10.5",
            "version = '1.10'",
            "third = 0.3",
        ] {
            assert!(holds(path), "{path}");
        }
        for path in [
            "$.id = 4712",
            "note",
            "missing",
            "items[2]",
            "items[*].price > 4",
            "id < 4711",
            "paid = true",
            "long = 73314510714175490",
            "version = '1.1'",
            "note < 1",
            "customer = 7",
        ] {
            assert!(!holds(path), "{path}");
        }
    }

    #[test]
    fn deeply_nested_values_are_not_searched() {
        let deep = format!("{}1{}", "[".repeat(100_000), "]".repeat(100_000));
        assert!(!PathCondition::parse("..a").unwrap().matches(&deep));
        assert!(!PathCondition::parse("..a").unwrap().matches("{"));
    }

    #[test]
    fn error_has_the_rest_of_the_text() {
        for (text, from) in
            [("", ""), ("a..", ".."), ("items[x]", "[x]"), ("= 7", "= 7"), ("a =", "="), ("a b", " b")]
        {
            assert_eq!(PathCondition::parse(text), Err(InvalidPath(from.to_owned())), "{text}");
        }
    }
}
