//! Guesses the columns of a topic from some of its records.

use indexmap::IndexMap;
use ottla_schema::{Comments, Json};

use super::{Column, Format, debezium};
use crate::types::SqlType;

/// The name of a key that has none in the records.
const KEY: &str = "ROWKEY";

/// Objects with more names than this, or nested deeper, are read as JSON text. Their names are probably data.
const FIELDS_MAX: usize = 1000;
const DEPTH_MAX: usize = 16;

/// The narrowest type of the values so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
enum Shape {
    /// There were only nulls.
    #[default]
    Unknown,
    Plain(SqlType),
    Array(Box<Self>),
    Object(IndexMap<String, Self>),
}

/// Text holds every value, also numbers with more digits than `BIGINT`.
const TEXT: Shape = Shape::Plain(SqlType::Varchar);

impl Shape {
    fn add(&mut self, json: &Json, depth: usize) {
        let own = match json {
            Json::Null => return,
            Json::Bool(_) => Self::Plain(SqlType::Boolean),
            Json::Number(digits) if digits.parse::<i64>().is_ok() => Self::Plain(SqlType::Bigint),
            Json::Number(digits) if digits.contains(['.', 'e', 'E']) => Self::Plain(SqlType::Double),
            Json::Array(_) if depth < DEPTH_MAX => Self::Array(Box::default()),
            Json::Object(_) if depth < DEPTH_MAX => Self::Object(IndexMap::new()),
            _ => TEXT,
        };
        self.widen(own);
        match (&mut *self, json) {
            (Self::Array(item), Json::Array(items)) => {
                items.iter().for_each(|json| item.add(json, depth + 1))
            }
            (Self::Object(fields), Json::Object(members)) => {
                for (name, json) in members {
                    fields.entry(name.clone()).or_default().add(json, depth + 1);
                }
                if fields.len() > FIELDS_MAX {
                    *self = TEXT;
                }
            }
            _ => {}
        }
    }

    fn widen(&mut self, other: Self) {
        *self = match (std::mem::take(self), other) {
            (Self::Unknown, other) => other,
            (own @ Self::Array(_), Self::Array(_)) | (own @ Self::Object(_), Self::Object(_)) => own,
            (own, other) if own == other => own,
            (Self::Plain(own), Self::Plain(other)) if own.is_number() && other.is_number() => {
                Self::Plain(SqlType::Double)
            }
            _ => TEXT,
        };
    }

    fn sql_type(&self) -> SqlType {
        match self {
            Self::Plain(sql_type) => sql_type.clone(),
            Self::Array(item) => SqlType::Array(Box::new(item.sql_type())),
            // The text of a type cannot have a backtick in the name of a field.
            Self::Object(fields) if !fields.is_empty() && !fields.keys().any(|name| name.contains('`')) => {
                SqlType::Struct(
                    self.columns().into_iter().map(|column| (column.name, column.sql_type)).collect(),
                )
            }
            Self::Object(_) | Self::Unknown => SqlType::Varchar,
        }
    }

    /// The members of an object. Their names are upper case, like names without quotes, unless they would then be taken.
    fn columns(&self) -> Vec<Column> {
        let Self::Object(fields) = self else { return Vec::new() };
        let upper: Vec<String> = fields.keys().map(|name| name.to_ascii_uppercase()).collect();
        let column = |((name, shape), own): ((&String, &Self), &String)| {
            let is_taken = upper.iter().filter(|other| *other == own).count() > 1
                || crate::expressions::is_pseudo_column(own)
                // Names are matched by their upper case in Unicode.
                || name.to_uppercase() != *own;
            Column::new(if is_taken { name } else { own }, shape.sql_type())
        };
        fields.iter().zip(&upper).map(column).collect()
    }
}

/// What the records so far have in common.
#[derive(Debug)]
pub struct Guess {
    key_format: Format,
    value_format: Format,
    key: Shape,
    value: Shape,
    /// The members of the value whose text was the key in all records; `None` before the first record.
    copies_of_key: Option<Vec<String>>,
    /// The number of records whose value is an object.
    pub records: usize,
}

/// The columns of a topic. No name occurs twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Guessed {
    pub key: Vec<Column>,
    pub value: Vec<Column>,
}

fn parse(text: &str) -> Option<Json> {
    Json::parse(text, Comments::Refused).ok()
}

impl Guess {
    pub const fn new(key_format: Format, value_format: Format) -> Self {
        Self {
            key_format,
            value_format,
            key: Shape::Unknown,
            value: Shape::Unknown,
            copies_of_key: None,
            records: 0,
        }
    }

    /// Adds a record, unless its value is no object.
    pub fn add(&mut self, key: Option<&[u8]>, value: &[u8]) {
        let text = match self.value_format {
            Format::Debezium => debezium::row_of(value).ok().flatten(),
            _ => std::str::from_utf8(value).ok(),
        };
        let Some(json) = text.and_then(parse) else { return };
        let Some(members) = json.as_object() else { return };
        self.records += 1;
        self.value.add(&json, 0);
        let Some(key) = key else { return };
        let copies = self.copies_of_key.get_or_insert_with(|| members.keys().cloned().collect());
        copies.retain(|name| match members.get(name) {
            Some(Json::String(text) | Json::Number(text)) => text.as_bytes() == key,
            _ => false,
        });
        let text = std::str::from_utf8(key).ok();
        let json = match self.key_format {
            Format::Json => text.and_then(parse),
            Format::Debezium => debezium::payload(key).ok().and_then(parse),
            Format::Kafka => return self.key = kafka_key(&self.key, key),
            _ => None,
        };
        self.key.add(&json.unwrap_or(Json::Null), 0);
    }

    /// The columns. Without `needs_key`, there is no key column for a key that the value has, too.
    pub fn columns(&self, needs_key: bool) -> Guessed {
        let mut value = self.value.columns();
        let is_copy = |column: &&Column| {
            self.copies_of_key.iter().flatten().any(|name| name.eq_ignore_ascii_case(&column.name))
        };
        let copy = value.iter().find(is_copy);
        let fields = self.key.columns();
        let key = match copy {
            _ if self.key == Shape::Unknown => Vec::new(),
            Some(_) if !needs_key => Vec::new(),
            Some(copy) if copy.sql_type == self.key.sql_type() => vec![copy.clone()],
            // A single key column in JSON is not a member of an object.
            _ if fields.len() > 1 || self.key_format == Format::Debezium => {
                let is_in_value = |field: &Column| value.iter().any(|column| column.name == field.name);
                if !needs_key && fields.iter().all(is_in_value) { Vec::new() } else { fields }
            }
            _ if value.iter().any(|column| column.name == KEY) => {
                vec![Column::new(format!("{KEY}_1"), self.key.sql_type())]
            }
            _ => vec![Column::new(KEY, self.key.sql_type())],
        };
        let is_free = |name: &str| {
            !crate::expressions::is_pseudo_column(name) && key.iter().all(|key| key.name != name)
        };
        value.retain(|column| is_free(&column.name));
        Guessed { key, value }
    }
}

/// The shape of keys in the format `KAFKA` with one more: text, a number of 4 or 8 bytes, or else bytes.
fn kafka_key(before: &Shape, key: &[u8]) -> Shape {
    let is_text = std::str::from_utf8(key).is_ok_and(|text| !text.contains(char::is_control));
    let own = Shape::Plain(match key.len() {
        _ if is_text => SqlType::Varchar,
        4 => SqlType::Integer,
        8 => SqlType::Bigint,
        _ => SqlType::Bytes,
    });
    if *before == Shape::Unknown || *before == own { own } else { Shape::Plain(SqlType::Bytes) }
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
            "`N` BIGINT, `PRICE` DOUBLE, `MIXED` STRING, `NONE` STRING, `TAGS` ARRAY<BIGINT>, `IN` STRUCT<`A` BOOLEAN, `B` STRING>, \
             `BIG` STRING, `LATE` BOOLEAN"
        );
    }

    #[test]
    fn names_that_would_be_taken_keep_their_case() {
        let records = [("", r#"{"id":1,"Id":2,"rowtime":3,"ROWOFFSET":4,"größe":5}"#)];
        assert_eq!(
            guessed(JSON, false, &records),
            "`id` BIGINT, `Id` BIGINT, `rowtime` BIGINT, `größe` BIGINT"
        );
    }

    #[test]
    fn key_columns() {
        let copied = [("a", r#"{"sku":"a","n":1}"#), ("b", r#"{"sku":"b","n":1}"#)];
        assert_eq!(guessed(JSON, false, &copied), "`SKU` STRING, `N` BIGINT");
        assert_eq!(guessed(JSON, true, &copied), "`SKU` STRING KEY, `N` BIGINT");
        assert_eq!(guessed(JSON, false, &[("a", r#"{"n":1}"#)]), "`ROWKEY` STRING KEY, `N` BIGINT");
        assert_eq!(guessed(JSON, true, &[("\0\0\0\u{7}", r#"{"n":1}"#)]), "`ROWKEY` INTEGER KEY, `N` BIGINT");
        let change = [(r#"{"id":1}"#, r#"{"op":"c","after":{"id":1,"n":2}}"#)];
        assert_eq!(guessed([Format::Debezium; 2], true, &change), "`ID` BIGINT KEY, `N` BIGINT");
    }
}
