//! What becomes of a row that has the searched value.

use ottla_forget_client::Search;

use super::trace::{ANYWHERE, KeyPart, Shape, Trace, has_mark, is_mark};
use crate::state::codec::Reader;
use crate::types::{Value, trimmed};

/// What a row has to do with the person.
#[derive(Debug, Clone, PartialEq)]
pub enum Fate {
    /// Nothing.
    Other,
    /// It is the person's, and goes.
    Own,
    /// It sums up other people, too. It stays with these values, which lack the searched one.
    Quoted(Vec<Value>),
}

impl Trace {
    /// Judges a row. A tombstone has no values.
    pub fn fate(&self, search: &Search, key: &[Value], values: &[Value]) -> Fate {
        if (Finder { search, counts_numbers: true }).is_in_any(&self.key, key) {
            return Fate::Own;
        }
        // A sum that happens to be the searched text is no person.
        let finder = Finder { search, counts_numbers: !self.is_shared };
        match finder.is_in_any(&self.values, values) {
            false => Fate::Other,
            true if self.is_shared => Fate::Quoted(finder.each_without(&self.values, values)),
            true => Fate::Own,
        }
    }
}

impl Shape {
    /// Judges an entry of a store.
    pub fn fate(&self, search: &Search, mut key: &[u8], values: &[Value]) -> Fate {
        for part in &self.key {
            let rest = match part {
                KeyPart::Skip(length) => key.get(*length..),
                KeyPart::Tag(tag) => key.strip_prefix(&tag[..]),
                KeyPart::Value(mark) => {
                    let mut reader = Reader::new(key);
                    match reader.value() {
                        Ok(value) if (Finder { search, counts_numbers: true }).is_in(mark, &value) => {
                            return Fate::Own;
                        }
                        value => value.ok().map(|_| reader.rest()),
                    }
                }
            };
            let Some(rest) = rest else { return Fate::Other };
            key = rest;
        }
        self.trace.fate(search, &[], values)
    }
}

/// Compares values with the searched one, in the places of marks.
struct Finder<'a> {
    search: &'a Search,
    /// Whether a number without a mark of its own may be the searched text.
    counts_numbers: bool,
}

impl Finder<'_> {
    fn is_in_any(&self, marks: &[Value], values: &[Value]) -> bool {
        marks.iter().zip(values).any(|(mark, value)| self.is_in(mark, value))
    }

    fn is_in(&self, mark: &Value, value: &Value) -> bool {
        match value {
            _ if mark.is_null() => false,
            Value::Struct(fields) => fields
                .iter()
                .enumerate()
                .any(|(index, field)| self.is_in(of_field(mark, index, field), field)),
            Value::Array(items) => items.iter().any(|item| self.is_item(mark, item)),
            Value::Map(entries) => entries.iter().any(|entry| self.is_entry(mark, entry)),
            Value::Text(text) => self.is_text(mark, text.as_bytes()),
            Value::Bytes(bytes) => self.is_text(mark, bytes),
            _ if !(is_mark(mark) || *mark == ANYWHERE && self.counts_numbers) => false,
            Value::Integer(number) => self.search.wanted().is(&number.to_string()),
            Value::Bigint(number) => self.search.wanted().is(&number.to_string()),
            Value::Double(number) => self.search.wanted().is(&number.to_string()),
            Value::Decimal(_) => {
                matches!(trimmed(value.clone()), Value::Decimal(number) if self.search.wanted().is(&number.to_string()))
            }
            _ => false,
        }
    }

    fn is_text(&self, mark: &Value, bytes: &[u8]) -> bool {
        if is_mark(mark) {
            return std::str::from_utf8(bytes).is_ok_and(|text| self.search.wanted().is(text));
        }
        has_mark(mark) && self.search.is_distinctive() && self.search.is_mentioned(bytes)
    }

    fn is_item(&self, mark: &Value, item: &Value) -> bool {
        match mark {
            Value::Array(marks) => marks.iter().any(|mark| self.is_in(mark, item)),
            _ => *mark == ANYWHERE && self.is_in(mark, item),
        }
    }

    fn is_entry(&self, mark: &Value, (key, value): &(Value, Value)) -> bool {
        match mark {
            Value::Map(marks) => marks.iter().any(|(of_key, of_value)| {
                self.is_in(of_key, key) || (of_key.is_null() || of_key == key) && self.is_in(of_value, value)
            }),
            _ => *mark == ANYWHERE && (self.is_in(mark, key) || self.is_in(mark, value)),
        }
    }

    fn each_without(&self, marks: &[Value], values: &[Value]) -> Vec<Value> {
        values
            .iter()
            .enumerate()
            .map(|(index, value)| self.without(marks.get(index).unwrap_or(&Value::Null), value))
            .collect()
    }

    /// The value without the items and entries that have the searched one, and with null in its other places.
    fn without(&self, mark: &Value, value: &Value) -> Value {
        match value {
            _ if !self.is_in(mark, value) => value.clone(),
            Value::Struct(fields) => {
                let without = |(index, field)| self.without(of_field(mark, index, field), field);
                Value::Struct(fields.iter().enumerate().map(without).collect())
            }
            Value::Array(items) => {
                Value::Array(items.iter().filter(|item| !self.is_item(mark, item)).cloned().collect())
            }
            Value::Map(entries) => {
                Value::Map(entries.iter().filter(|entry| !self.is_entry(mark, entry)).cloned().collect())
            }
            _ => Value::Null,
        }
    }
}

/// The mark of a field of a struct.
fn of_field<'a>(mark: &'a Value, index: usize, field: &Value) -> &'a Value {
    match (mark, field) {
        (Value::Struct(marks), _) => marks.get(index).unwrap_or(&Value::Null),
        // The state of a function has its items in a struct, beside their limit.
        (Value::Array(_), Value::Array(_)) => mark,
        _ if *mark == ANYWHERE => mark,
        _ => &Value::Null,
    }
}
