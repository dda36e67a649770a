//! How a topic with guessed columns writes its names and times, so that its readers understand the records of SQL, too.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

/// How a value is written in JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Spelling {
    /// The name of its member, instead of that of its column.
    pub(super) name: Option<String>,
    /// Whether it is or holds a text of ISO 8601.
    pub has_times: bool,
    /// The fields of a struct, or of the structs in an array, by their names in SQL.
    pub(super) fields: BTreeMap<String, Self>,
}

static DEFAULT: Spelling = Spelling { name: None, has_times: false, fields: BTreeMap::new() };

impl Spelling {
    pub(crate) fn field(&self, name: &str) -> &Self {
        self.fields.get(name).unwrap_or(&DEFAULT)
    }

    /// The spelling for the result of a query, which has the names of its own columns; `None` if there are no times.
    pub(crate) fn of_result(&self) -> Option<Self> {
        let fields = self.fields.iter().filter_map(|(name, field)| Some((name.clone(), field.of_result()?)));
        self.has_times.then(|| Self { name: None, fields: fields.collect(), ..*self })
    }

    /// The form that is stored with a statement.
    pub fn to_json(&self) -> Value {
        let fields: Map<String, Value> =
            self.fields.iter().map(|(name, field)| (name.clone(), field.to_json())).collect();
        json!({ "name": self.name, "hasTimes": self.has_times, "fields": fields })
    }

    /// Reads the result of [`Self::to_json`].
    pub fn from_json(json: &Value) -> Option<Self> {
        let field = |(name, field): (&String, &Value)| Some((name.clone(), Self::from_json(field)?));
        Some(Self {
            name: json["name"].as_str().map(str::to_owned),
            has_times: json["hasTimes"] == true,
            fields: json["fields"].as_object()?.iter().map(field).collect::<Option<_>>()?,
        })
    }
}
