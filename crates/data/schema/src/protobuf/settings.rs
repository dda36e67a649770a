//! Normalizes options, so that options with the same meaning have the same text.
//!
//! `(rule).min = 1, (rule).max = 3` and `(rule) = {min: 1, max: 3}` are the same option, and so are `0x10` and `16`.

use std::collections::BTreeMap;

use super::types::{Declaration, Extension, Types};
use super::{Field, FieldType, Label, Message, Setting, Value};

/// The options of `confluent/meta.proto`, which schemas may import without a reference. [`META_SINGLE`] is their only field that is no list.
const META_OPTIONS: [&str; 5] = [
    "confluent.file_meta",
    "confluent.message_meta",
    "confluent.field_meta",
    "confluent.enum_meta",
    "confluent.enum_value_meta",
];
const META_SINGLE: &str = "doc";

impl Setting {
    /// The name of the extension without its parentheses, and the value of the whole extension that the option sets.
    pub(crate) fn of_extension(&self) -> Option<(&str, Value)> {
        let (name, path) = self.name.strip_prefix('(')?.split_once(')')?;
        let inner = path.split('.').filter(|part| !part.is_empty());
        let value = inner
            .rev()
            .fold(self.value.clone(), |value, field| Value::Message(vec![(field.to_owned(), value)]));
        Some((name, value))
    }

    /// The key by which options are sorted.
    fn sort_key(&self) -> &str {
        self.name.trim_start_matches('(').split(')').next().unwrap_or_default()
    }
}

/// The type of an extension's value, if it is known.
#[derive(Debug, Clone, Copy)]
enum Holder<'a> {
    Message(&'a Message, &'a str),
    /// A message of `confluent/meta.proto`.
    Meta,
    Unknown,
}

/// The sorted options, with full names of extensions, merged parts and normalized numbers.
pub(super) fn normalized(options: &[Setting], types: &Types<'_>, scope: &str) -> Vec<Setting> {
    let mut all: Vec<Setting> = Vec::new();
    let mut sorted: Vec<Setting> = options.iter().map(|option| resolved(option, types, scope)).collect();
    sorted.sort_by(|one, other| one.sort_key().cmp(other.sort_key()));
    for mut option in sorted {
        normalize(&mut option.value, types, scope);
        let full = option.name.strip_prefix('(').and_then(|name| name.strip_suffix(')'));
        let known = full.and_then(|full| holder(full, types));
        match (all.last_mut(), known) {
            (Some(last), Some(holder)) if last.name == option.name => {
                let former = std::mem::replace(&mut last.value, Value::List(Vec::new()));
                last.value = merged(former, option.value, true, holder, types);
            }
            _ => all.push(option),
        }
    }
    all
}

/// An option of a known extension with its full name and the value of the whole extension. Other options are unchanged.
fn resolved(option: &Setting, types: &Types<'_>, scope: &str) -> Setting {
    let known = option.of_extension().and_then(|(name, value)| Some((full_name(name, types, scope)?, value)));
    known.map_or_else(|| option.clone(), |(full, value)| Setting { name: format!("({full})"), value })
}

fn full_name(name: &str, types: &Types<'_>, scope: &str) -> Option<String> {
    let absolute = name.strip_prefix('.').unwrap_or(name);
    match types.extension(name, scope) {
        Some((full, _)) => Some(full),
        None => META_OPTIONS.contains(&absolute).then(|| absolute.to_owned()),
    }
}

/// The type of an extension's value; `None` for unknown extensions, and for lists, whose options are not merged.
fn holder<'a>(full: &str, types: &'a Types<'_>) -> Option<Holder<'a>> {
    if META_OPTIONS.contains(&full) {
        return Some(Holder::Meta);
    }
    let (_, Extension { field, scope }) = types.extension(full, "")?;
    (field.label != Some(Label::Repeated)).then(|| message_of(field, scope, types))
}

fn message_of<'a>(field: &'a Field, scope: &str, types: &'a Types<'_>) -> Holder<'a> {
    let FieldType::Named(name) = &field.ty else { return Holder::Unknown };
    match types.declared(name, scope) {
        Some((full, Declaration::Message(message))) => Holder::Message(message, full),
        _ => Holder::Unknown,
    }
}

/// Merges two settings of the same field: a message gets the fields of both, a list gets all items, and of other values the later one counts.
fn merged(former: Value, later: Value, is_single: bool, holder: Holder<'_>, types: &Types<'_>) -> Value {
    if !is_single {
        let items = |value| if let Value::List(items) = value { items } else { vec![value] };
        let mut all = items(former);
        for item in items(later) {
            if !all.contains(&item) {
                all.push(item);
            }
        }
        return Value::List(all);
    }
    let (Value::Message(former), Value::Message(later)) = (former, &later) else { return later };
    let mut entries: BTreeMap<String, Value> = former.into_iter().collect();
    for (name, value) in later {
        let (is_single, inner) = match holder {
            Holder::Message(message, full) => {
                let field = message.all_fields().map(|(field, _)| field).find(|field| field.name == *name);
                let scope = format!("{full}.");
                field.map_or((false, Holder::Unknown), |field| {
                    let is_single =
                        field.label != Some(Label::Repeated) && !matches!(field.ty, FieldType::Map(..));
                    (is_single, message_of(field, &scope, types))
                })
            }
            Holder::Meta => (name == META_SINGLE, Holder::Unknown),
            Holder::Unknown => (false, Holder::Unknown),
        };
        let value = match entries.remove(name) {
            Some(former) => merged(former, value.clone(), is_single, inner, types),
            None => value.clone(),
        };
        entries.insert(name.clone(), value);
    }
    Value::Message(entries.into_iter().collect())
}

/// Normalizes numbers, sorts the entries of a message by name, joins the entries of a repeated field to one list, and replaces a list of
/// one item by the item.
fn normalize(value: &mut Value, types: &Types<'_>, scope: &str) {
    match value {
        Value::Word(word) => {
            if let Some(number) = number(word) {
                *word = number;
            }
        }
        Value::Text(_) | Value::Bytes(_) => {}
        Value::List(items) => items.iter_mut().for_each(|item| normalize(item, types, scope)),
        Value::Message(entries) => {
            let mut by_name: BTreeMap<String, Vec<Value>> = BTreeMap::new();
            for (name, mut value) in std::mem::take(entries) {
                normalize(&mut value, types, scope);
                let extension = name.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
                let full = extension.and_then(|name| full_name(name, types, scope));
                let items = by_name.entry(full.map_or(name, |full| format!("[{full}]"))).or_default();
                match value {
                    Value::List(more) => items.extend(more),
                    one => items.push(one),
                }
            }
            by_name.retain(|_, items| !items.is_empty());
            *entries = by_name
                .into_iter()
                .map(|(name, mut items)| {
                    let only = (items.len() == 1).then(|| items.remove(0));
                    (name, only.unwrap_or(Value::List(items)))
                })
                .collect();
        }
    }
}

/// A number in the format of Confluent's registry: decimal, with at most three digits after the point. A number that would become 0 keeps
/// all its digits. `None` if the token is no number, such as `inf` or the name of a constant.
fn number(word: &str) -> Option<String> {
    let (sign, digits) = word.strip_prefix('-').map_or(("", word), |digits| ("-", digits));
    if !digits.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    let whole = match digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        Some(digits) => Some(u128::from_str_radix(digits, 16).ok()?),
        None if digits.starts_with('0') && digits.bytes().all(|digit| digit.is_ascii_digit()) => {
            Some(u128::from_str_radix(digits, 8).ok()?)
        }
        None => digits.parse().ok(),
    };
    if let Some(whole) = whole {
        return Some(if whole == 0 { "0".to_owned() } else { format!("{sign}{whole}") });
    }
    let value: f64 = digits.trim_end_matches(['f', 'F']).parse().ok()?;
    if !value.is_finite() {
        return None;
    }
    let all = format!("{value}");
    let decimals = all.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    let rounded = if decimals > 3 { format!("{value:.3}") } else { all };
    let rounded =
        if rounded.contains('.') { rounded.trim_end_matches('0').trim_end_matches('.') } else { &rounded };
    Some(if rounded == "0" && value != 0.0 { format!("{sign}{value:e}") } else { format!("{sign}{rounded}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_their_value() {
        for (written, normalized) in [
            ("1.5e-10", "1.5e-10"),
            ("0.00000000015", "1.5e-10"),
            ("2.123456e5", "212345.6"),
            ("3.14159", "3.142"),
            ("-0.0005e-1", "-5e-5"),
            ("1e21", "1000000000000000000000"),
            ("1.50", "1.5"),
            ("2.000", "2"),
            ("1.5f", "1.5"),
            ("0x1F", "31"),
            ("-0x10", "-16"),
            ("010", "8"),
            ("0", "0"),
            ("18446744073709551615", "18446744073709551615"),
        ] {
            assert_eq!(number(written).as_deref(), Some(normalized), "{written}");
        }
    }

    #[test]
    fn constants_are_no_numbers() {
        for word in ["inf", "-inf", "nan", "true", "E5", "09", "1e999"] {
            assert_eq!(number(word), None, "{word}");
        }
    }
}
