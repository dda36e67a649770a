//! Turns the shapes of a topic's records into key and value columns of SQL.

use std::borrow::Cow;
use std::collections::BTreeSet;

use ottla_columns::{NumberType, Shape};
use ottla_json::members::{self, text_of};

use super::{Column, Format, Spelling, debezium, json};
use crate::types::SqlType;

/// The name of a key that has none in the records.
const KEY: &str = "ROWKEY";

/// Where a value is in its record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// Keys must be written again with the same bytes, so their whole numbers stay whole.
    Key,
    Value,
    /// Anywhere, with the types of release 4a38489d.
    Legacy,
}

/// The type for a member with this name. Text holds every value. Times stay texts, since a `TIMESTAMP` has neither
/// their offset nor their microseconds.
fn sql_type(shape: &Shape, name: &str, place: Place) -> SqlType {
    let read = if place == Place::Value { shape.lenient() } else { Cow::Borrowed(shape) };
    match &*read {
        Shape::Boolean => SqlType::Boolean,
        Shape::Number(numbers) if place == Place::Legacy => match numbers.exact() {
            NumberType::Integer => SqlType::Bigint,
            _ if numbers.has_long_wholes() && numbers.places() == 0 => SqlType::Varchar,
            _ => SqlType::Double,
        },
        Shape::Number(numbers) => {
            match if place == Place::Key { numbers.exact() } else { numbers.open(name) } {
                NumberType::Integer => SqlType::Bigint,
                NumberType::Decimal { .. } => SqlType::Numeric,
                NumberType::Text if numbers.has_long_wholes() => SqlType::Varchar,
                NumberType::Double | NumberType::Text => SqlType::Double,
            }
        }
        Shape::Array(item) => SqlType::Array(Box::new(match &**item {
            // Vectors and positions are arrays of doubles.
            Shape::Number(numbers) if numbers.are_doubles() && numbers.exact() != NumberType::Integer => {
                SqlType::Double
            }
            item => sql_type(item, name, place),
        })),
        // The text of a type cannot have a backtick in the name of a field.
        Shape::Object(fields) if !fields.is_empty() && !fields.keys().any(|name| name.contains('`')) => {
            SqlType::Struct(
                columns(shape, place).into_iter().map(|column| (column.name, column.sql_type)).collect(),
            )
        }
        _ => SqlType::Varchar,
    }
}

/// The members of an object, each after its name in SQL. That is upper case, like names without quotes, unless it would then be taken.
fn named_members(shape: &Shape) -> Vec<(String, &str, &Shape)> {
    let Shape::Object(fields) = shape else { return Vec::new() };
    let mut named = Vec::new();
    for (name, field) in fields {
        let upper = name.to_ascii_uppercase();
        let is_taken = fields.keys().any(|other| other != name && other.eq_ignore_ascii_case(name))
            || crate::expressions::is_pseudo_column(&upper)
            // Names are matched by their upper case in Unicode.
            || name.to_uppercase() != upper;
        named.push((if is_taken { name.clone() } else { upper }, name.as_str(), field));
    }
    named
}

fn columns(shape: &Shape, place: Place) -> Vec<Column> {
    named_members(shape)
        .into_iter()
        .map(|(own, name, field)| Column::new(own, sql_type(field, name, place)))
        .collect()
}

fn spelling(shape: &Shape, name: Option<&str>) -> Spelling {
    if let Shape::Array(item) = shape {
        return spelling(item, name);
    }
    let fields =
        named_members(shape).into_iter().map(|(own, name, field)| (own, spelling(field, Some(name))));
    let mut spelling = Spelling { name: name.map(str::to_owned), ..Spelling::of_fields(fields) };
    spelling.is_by_value |= matches!(*shape.lenient(), Shape::Date | Shape::DateTime | Shape::Instant)
        || shape.is_blank()
        || shape.misordered().is_some();
    spelling.was_whole = matches!(shape, Shape::Number(numbers) if numbers.exact() == NumberType::Integer);
    spelling
}

/// Adds a sentence for each member that is a text for want of a better type. `prefix` is the path of the object.
fn add_doubts(shape: &Shape, prefix: &str, doubts: &mut Vec<String>) {
    for (name, _, field) in named_members(shape) {
        let path = format!("{prefix}{name}");
        let content = if field.is_blank() { Some("no values so far") } else { field.misordered() };
        doubts.extend(content.map(|content| format!("{path} has {content}")));
        add_doubts(field, &format!("{path}->"), doubts);
    }
}

/// What the records so far have in common.
#[derive(Debug)]
pub struct Guess {
    key_format: Format,
    value_format: Format,
    key: Shape,
    /// The type of keys in the format `KAFKA`, which have no shape.
    kafka_key: Option<SqlType>,
    value: Shape,
    /// The members of the value whose text was the key in all records; `None` before the first record.
    copies_of_key: Option<BTreeSet<String>>,
    /// The number of records whose value is an object.
    pub records: usize,
    /// Whether numbers are `BIGINT` or `DOUBLE`, and never `DECIMAL`.
    pub has_legacy_types: bool,
}

/// The columns of a topic. No name occurs twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Guessed {
    pub key: Vec<Column>,
    pub value: Vec<Column>,
}

impl Guess {
    pub const fn new(key_format: Format, value_format: Format) -> Self {
        Self {
            key_format,
            value_format,
            key: Shape::Unknown,
            kafka_key: None,
            value: Shape::Unknown,
            copies_of_key: None,
            records: 0,
            has_legacy_types: false,
        }
    }

    /// Adds a record, unless its value is no object.
    pub fn add(&mut self, key: Option<&[u8]>, value: &[u8]) {
        let text = match self.value_format {
            Format::Debezium => debezium::row_of(value).ok().flatten(),
            _ => std::str::from_utf8(value).ok(),
        };
        let Some(text) = text else { return };
        let mut copies = BTreeSet::new();
        let object = members::each(text, |name, value| {
            if key.is_some_and(|key| text_of(value).as_deref().unwrap_or(value).as_bytes() == key) {
                copies.insert(name.into_owned());
            }
        });
        if object.is_none() {
            return;
        }
        self.records += 1;
        self.value.add(text);
        let Some(key) = key else { return };
        self.copies_of_key.get_or_insert_with(|| copies.clone()).retain(|name| copies.contains(name));
        match self.key_format {
            Format::Json => self.key.add(json::valid(key).unwrap_or("null")),
            Format::Debezium => self.key.add(debezium::payload(key).unwrap_or("null")),
            Format::Kafka => self.kafka_key = Some(kafka_key(self.kafka_key.as_ref(), key)),
            _ => {}
        }
    }

    /// How the values write their names and times.
    pub fn spelling(&self) -> Spelling {
        let spelling = spelling(&self.value, None);
        if self.has_legacy_types { spelling.ordered_as_text() } else { spelling }
    }

    /// What the user must know of the columns that are texts although they may hold numbers or times.
    pub fn doubts(&self) -> Option<String> {
        let mut doubts = Vec::new();
        add_doubts(&self.value, "", &mut doubts);
        (!doubts.is_empty() && !self.has_legacy_types).then(|| {
            format!(
                "{}. Such a column is a STRING whose numbers and times are ordered by value; to compute with it, cast it or declare the columns.",
                doubts.join("; ")
            )
        })
    }

    /// The columns. Without `needs_key`, there is no key column for a key that the value has, too.
    pub fn columns(&self, needs_key: bool) -> Guessed {
        let [in_key, in_value] =
            if self.has_legacy_types { [Place::Legacy; 2] } else { [Place::Key, Place::Value] };
        let mut value = columns(&self.value, in_value);
        let is_copy = |column: &Column| {
            self.copies_of_key.iter().flatten().any(|name| name.eq_ignore_ascii_case(&column.name))
        };
        let copy = columns(&self.value, in_key).into_iter().find(is_copy);
        let key_type = self.kafka_key.clone().unwrap_or_else(|| sql_type(&self.key, KEY, in_key));
        let fields = columns(&self.key, in_key);
        let key = match copy {
            _ if self.key == Shape::Unknown && self.kafka_key.is_none() => Vec::new(),
            Some(_) if !needs_key => Vec::new(),
            Some(copy) if copy.sql_type == key_type => vec![copy],
            // A single key column in JSON is not a member of an object.
            _ if fields.len() > 1 || self.key_format == Format::Debezium => {
                let is_in_value = |field: &Column| value.iter().any(|column| column.name == field.name);
                if !needs_key && fields.iter().all(is_in_value) { Vec::new() } else { fields }
            }
            _ if value.iter().any(|column| column.name == KEY) => {
                vec![Column::new(format!("{KEY}_1"), key_type)]
            }
            _ => vec![Column::new(KEY, key_type)],
        };
        let is_free = |name: &str| {
            !crate::expressions::is_pseudo_column(name) && key.iter().all(|key| key.name != name)
        };
        value.retain(|column| is_free(&column.name));
        Guessed { key, value }
    }
}

/// The type of keys in the format `KAFKA` with one more: text, a number of 4 or 8 bytes, or else bytes.
fn kafka_key(before: Option<&SqlType>, key: &[u8]) -> SqlType {
    let is_text = std::str::from_utf8(key).is_ok_and(|text| !text.contains(char::is_control));
    let own = match key.len() {
        _ if is_text => SqlType::Varchar,
        4 => SqlType::Integer,
        8 => SqlType::Bigint,
        _ => SqlType::Bytes,
    };
    if before.is_none_or(|before| *before == own) { own } else { SqlType::Bytes }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::{Columns, Layout};

    fn guessed(formats: [Format; 2], needs_key: bool, records: &[(&str, &str)]) -> String {
        let mut guess = Guess::new(formats[0], formats[1]);
        for (key, value) in records {
            guess.add(Some(key.as_bytes()).filter(|key| !key.is_empty()), value.as_bytes());
        }
        let Guessed { key, value } = guess.columns(needs_key);
        let layout = Layout { is_wrapped: true, ..Layout::key(formats[1], value.clone()) };
        for (_, value) in records.iter().filter(|(_, value)| value.starts_with('{')) {
            layout.decode(Some(value.as_bytes()), None).expect("the columns hold each record");
        }
        Columns { key: &key, value: &value }.to_string()
    }

    const JSON: [Format; 2] = [Format::Kafka, Format::Json];

    #[test]
    fn types_hold_all_values() {
        let records = [
            ("", r#"{"n":1,"price":2,"mixed":1,"none":null,"tags":[],"in":{"a":true},"big":1}"#),
            ("", "not JSON"),
            (
                "",
                r#"{"price":2.5,"mixed":"x","tags":[1],"in":{"b":{}},"big":12345678901234567890,"late":false}"#,
            ),
        ];
        assert_eq!(
            guessed(JSON, false, &records),
            "`N` DECIMAL, `PRICE` DECIMAL, `MIXED` STRING, `NONE` STRING, `TAGS` ARRAY<DECIMAL>, `IN` STRUCT<`A` BOOLEAN, `B` STRING>, \
             `BIG` DECIMAL, `LATE` BOOLEAN"
        );
    }

    #[test]
    fn names_that_would_be_taken_keep_their_case() {
        let records = [("", r#"{"id":1,"Id":2,"rowtime":3,"ROWOFFSET":4,"größe":5}"#)];
        assert_eq!(
            guessed(JSON, false, &records),
            "`id` BIGINT, `Id` BIGINT, `rowtime` DECIMAL, `größe` DECIMAL"
        );
    }

    #[test]
    fn rows_are_written_as_the_topic_has_them() {
        let record = r#"{"userId":9007199254740993,"n":20,"at":"2026-03-02T05:30:00.123456+01:00","in":[{"day":"2026-03-02","local":"2026-03-02T05:30:00.120"}]}"#;
        let mut guess = Guess::new(Format::Kafka, Format::Json);
        guess.add(None, record.as_bytes());
        let written = |spelling: Option<Spelling>| {
            let layout = Layout {
                spelling: spelling.map(Into::into),
                ..Layout::key(Format::Json, guess.columns(false).value)
            };
            let row = layout.decode(Some(record.as_bytes()), None).unwrap().unwrap();
            String::from_utf8(layout.encode(&row).unwrap().unwrap()).unwrap()
        };
        assert_eq!(written(Spelling::from_json(&guess.spelling().to_json())), record);
        assert_eq!(written(guess.spelling().of_result()), record.to_uppercase());
    }

    #[test]
    fn key_columns() {
        let copied = [("a", r#"{"sku":"a","n":1}"#), ("b", r#"{"sku":"b","n":1}"#)];
        assert_eq!(guessed(JSON, false, &copied), "`SKU` STRING, `N` DECIMAL");
        assert_eq!(guessed(JSON, true, &copied), "`SKU` STRING KEY, `N` DECIMAL");
        assert_eq!(guessed(JSON, false, &[("a", r#"{"n":1}"#)]), "`ROWKEY` STRING KEY, `N` DECIMAL");
        assert_eq!(
            guessed(JSON, true, &[("\0\0\0\u{7}", r#"{"n":1}"#)]),
            "`ROWKEY` INTEGER KEY, `N` DECIMAL"
        );
        let change = [(r#"{"id":1}"#, r#"{"op":"c","after":{"id":1,"n":2}}"#)];
        assert_eq!(guessed([Format::Debezium; 2], true, &change), "`ID` BIGINT KEY, `N` DECIMAL");
    }

    #[test]
    fn doubles_that_are_printed_with_many_digits_are_numbers() {
        assert_eq!(guessed(JSON, false, &[("", r#"{"n":1.000000000000000056e-01}"#)]), "`N` DOUBLE");
    }

    #[test]
    fn number_in_quotes_among_numbers_is_one() {
        let records = [("", r#"{"n":9}"#), ("", r#"{"n":100}"#), ("", r#"{"n":"20.50"}"#)];
        assert_eq!(guessed(JSON, false, &records), "`N` DECIMAL");
    }

    #[test]
    fn texts_for_want_of_a_type_are_named() {
        let mut guess = Guess::new(Format::Kafka, Format::Json);
        guess.add(None, br#"{"name":"a","tip":null,"in":{"n":1}}"#);
        guess.add(None, br#"{"in":{"n":"n/a"}}"#);
        assert!(
            guess
                .doubts()
                .unwrap()
                .starts_with("TIP has no values so far; IN->N has numbers among other values. ")
        );
    }
}
