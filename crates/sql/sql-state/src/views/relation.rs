//! A declared source or a plain view. It has no state: a query that names it is planned with its text.

use serde_json::{Value, json};

use super::Shape;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Relation {
    pub name: String,
    pub kind: RelationKind,
    /// What follows the name in its statement.
    pub text: String,
    /// The topic of a source, or the names in the query of a view.
    pub inputs: Vec<String>,
    /// Its columns at its creation, for the catalogs.
    pub shape: Shape,
    /// The earlier texts of a source to which it only adds columns.
    pub extended: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RelationKind {
    Source,
    /// A source that is dropped with its topic, if it has created that.
    Table,
    View,
}

impl RelationKind {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Source => "source",
            Self::Table => "table",
            Self::View => "view",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        [Self::Source, Self::Table, Self::View].into_iter().find(|kind| kind.name() == name)
    }
}

impl Relation {
    /// `None` for a view.
    pub fn topic(&self) -> Option<&str> {
        self.inputs.first().filter(|_| self.kind != RelationKind::View).map(String::as_str)
    }

    /// Whether a view that was planned with the older definition is still right.
    pub fn extends(&self, older: &Self) -> bool {
        self.name == older.name && (self.text == older.text || self.extended.contains(&older.text))
    }

    pub fn to_json(&self) -> Value {
        json!({
            "name": self.name, "kind": self.kind.name(), "text": self.text, "inputs": self.inputs, "shape": self.shape.to_json(),
            "extended": self.extended,
        })
    }

    pub fn from_json(json: &Value) -> Option<Self> {
        Some(Self {
            name: json["name"].as_str()?.to_owned(),
            kind: RelationKind::named(json["kind"].as_str()?)?,
            text: json["text"].as_str()?.to_owned(),
            inputs: serde_json::from_value(json["inputs"].clone()).ok()?,
            extended: serde_json::from_value(json["extended"].clone()).unwrap_or_default(),
            shape: Shape::from_json(&json["shape"])?,
        })
    }

    pub fn list_from_json(json: &Value) -> Vec<Self> {
        json.as_array().into_iter().flatten().filter_map(Self::from_json).collect()
    }
}
