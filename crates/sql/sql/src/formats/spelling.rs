//! How a topic with guessed columns writes its names and times, so that its readers understand the records of SQL, too.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

/// How a value is written in JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Spelling {
    /// The name of its member, instead of that of its column.
    pub(super) name: Option<String>,
    /// Whether it is or holds texts that may be times or numbers, and then compare as such.
    pub(crate) is_by_value: bool,
    /// Whether the records from which it was guessed had only whole numbers.
    pub(crate) was_whole: bool,
    /// The fields of a struct, or of the structs in an array, by their names in SQL.
    pub(super) fields: BTreeMap<String, Self>,
}

static DEFAULT: Spelling =
    Spelling { name: None, is_by_value: false, was_whole: false, fields: BTreeMap::new() };

impl Spelling {
    pub(crate) fn field(&self, name: &str) -> &Self {
        self.fields.get(name).unwrap_or(&DEFAULT)
    }

    /// The names of the fields whose texts may be times or numbers.
    pub fn fields_by_value(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().filter(|(_, field)| field.is_by_value).map(|(name, _)| name.as_str())
    }

    pub(crate) fn of_fields(fields: impl Iterator<Item = (String, Self)>) -> Self {
        let fields: BTreeMap<String, Self> = fields.collect();
        Self { is_by_value: fields.values().any(|field| field.is_by_value), fields, ..Self::default() }
    }

    /// The spelling of values that come from several places. The first name counts.
    pub fn merged(all: impl IntoIterator<Item = Self>) -> Self {
        let mut merged = Self::default();
        for Self { name, is_by_value, was_whole, fields } in all {
            merged.name = merged.name.or(name);
            merged.is_by_value |= is_by_value;
            merged.was_whole |= was_whole;
            for (name, field) in fields {
                let known = merged.fields.entry(name).or_default();
                *known = Self::merged([std::mem::take(known), field]);
            }
        }
        merged
    }

    /// The same names, with texts that compare by their bytes.
    pub(super) fn ordered_as_text(self) -> Self {
        let fields = self.fields.into_iter().map(|(name, field)| (name, field.ordered_as_text())).collect();
        Self { is_by_value: false, fields, ..self }
    }

    /// The spelling for the result of a query, which has the names of its own columns; `None` if no text goes by value.
    pub(crate) fn of_result(&self) -> Option<Self> {
        let fields = self.fields.iter().filter_map(|(name, field)| Some((name.clone(), field.of_result()?)));
        self.is_by_value.then(|| Self { name: None, fields: fields.collect(), ..*self })
    }

    /// The form that is stored with a statement.
    pub fn to_json(&self) -> Value {
        let fields: Map<String, Value> =
            self.fields.iter().map(|(name, field)| (name.clone(), field.to_json())).collect();
        json!({ "name": self.name, "hasTimes": self.is_by_value, "wasWhole": self.was_whole, "fields": fields })
    }

    /// Reads the result of [`Self::to_json`].
    pub fn from_json(json: &Value) -> Option<Self> {
        let field = |(name, field): (&String, &Value)| Some((name.clone(), Self::from_json(field)?));
        Some(Self {
            name: json["name"].as_str().map(str::to_owned),
            is_by_value: json["hasTimes"] == true,
            was_whole: json["wasWhole"] == true,
            fields: json["fields"].as_object()?.iter().map(field).collect::<Option<_>>()?,
        })
    }
}
