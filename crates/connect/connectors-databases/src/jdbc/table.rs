//! Tables as the catalogue has them.

use std::collections::{BTreeMap, HashMap};
use std::fmt;

use super::capacity::Capacity;
use super::change::Change;
use super::settings::Settings;
use super::text::Form;

/// The comment by which the sink knows its own tables, and what stands between it and [`Change::full_name`].
const OWN: &str = "Created by Ottla";
const FOR: &str = " for ";

/// A table's name, as the catalogue writes it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct TableName {
    /// Without one, the search path counts.
    pub(super) schema: Option<String>,
    pub(super) name: String,
}

/// A table that exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Table {
    pub(super) name: TableName,
    pub(super) columns: Vec<Column>,
    /// The columns of each unique index.
    pub(super) unique: Vec<Vec<usize>>,
    /// Whether an upsert may find its row by another index than that of its key, as in MySQL.
    pub(super) is_ambiguous: bool,
    /// Whether triggers may fill in what a row lacks.
    pub(super) has_triggers: bool,
    pub(super) comment: String,
    places: HashMap<String, usize>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Column {
    pub(super) name: String,
    /// The type without a length, to which text is cast. A cast with a length would cut off the rest in silence.
    pub(super) cast: String,
    /// The whole type, as the catalogue has it.
    pub(super) kind: String,
    pub(super) capacity: Capacity,
    pub(super) form: Form,
    /// What a statement that changes the column must repeat behind its type; none if the sink leaves the column alone.
    pub(super) attributes: Option<String>,
    pub(super) is_nullable: bool,
    /// Whether texts that differ in capitals or accents count as the same.
    pub(super) ignores_case: bool,
    /// Whether each new row must bring a value.
    pub(super) is_required: bool,
    /// Whether the server calculates it.
    pub(super) is_generated: bool,
    /// Whether the server numbers it and refuses other values.
    pub(super) is_always_identity: bool,
}

impl TableName {
    /// Reads `TABLE`, `SCHEMA.TABLE` or `DATABASE.SCHEMA.TABLE`.
    pub(super) fn read(text: &str, keeps_case: bool) -> Result<Self, String> {
        let text = if keeps_case { text.to_owned() } else { text.to_lowercase() };
        let parts: Vec<&str> = text.split('.').collect();
        let (schema, name) = match parts[..] {
            [name] => (None, name),
            [schema, name] | [_, schema, name] => (Some(schema.to_owned()), name),
            _ => return Err(format!("'{text}' is not a table name: it has more than three parts")),
        };
        if name.is_empty() {
            return Err(format!("'{text}' is not a table name"));
        }
        Ok(Self { schema, name: name.to_owned() })
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.schema {
            Some(schema) => write!(f, "{schema}.{}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

impl Table {
    pub(super) fn new(name: TableName, columns: Vec<Column>) -> Self {
        // The exact name counts before one that differs in capital letters.
        let mut places = HashMap::new();
        for (place, column) in columns.iter().enumerate() {
            places.entry(column.name.to_lowercase()).or_insert(place);
        }
        places.extend(columns.iter().enumerate().map(|(place, column)| (column.name.clone(), place)));
        Self {
            name,
            columns,
            unique: Vec::new(),
            is_ambiguous: false,
            has_triggers: false,
            comment: String::new(),
            places,
        }
    }

    /// Takes the name of each unique index with that of each of its columns. An index on an expression has no column.
    pub(super) fn set_unique(&mut self, parts: impl Iterator<Item = [String; 2]>) {
        let mut unique: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for [index, name] in parts {
            unique
                .entry(index)
                .or_default()
                .extend(self.columns.iter().position(|column| column.name == name));
        }
        self.unique = unique.into_values().collect();
        self.unique.iter_mut().for_each(|places| places.sort_unstable());
    }

    /// The place of a field's column.
    pub(super) fn place(&self, settings: &Settings, field: &str) -> Option<usize> {
        let field = settings.dialect.kept_name(field);
        let is_small = !field.chars().any(char::is_uppercase);
        let exact = self.places.get(field).filter(|_| settings.keeps_case || is_small);
        if exact.is_some() || is_small {
            return exact.copied();
        }
        self.places.get(settings.dialect.kept_name(&field.to_lowercase())).copied()
    }

    /// Whether the sink has created the table.
    pub(super) fn is_own(&self) -> bool {
        self.comment.starts_with(OWN)
    }

    /// The [`Change::full_name`] for which it has.
    pub(super) fn full_name(&self) -> Option<&str> {
        self.comment.strip_prefix(OWN)?.strip_prefix(FOR)
    }

    /// Whether the table is meant to have whatever such changes bring. Otherwise its types and constraints are a test for records.
    pub(super) fn follows(&self, change: &Change<'_>) -> bool {
        change.is_copy || self.is_own()
    }
}

/// The comment of a new table.
pub(super) fn own_comment(full_name: Option<&str>) -> String {
    full_name.map_or_else(|| OWN.to_owned(), |name| format!("{OWN}{FOR}{name}"))
}

#[cfg(test)]
pub(super) fn test_table(columns: &[(&str, &str, Form, bool)]) -> Table {
    let column = |(name, cast, form, is_required): &(&str, &str, Form, bool)| Column {
        name: (*name).to_owned(),
        cast: (*cast).to_owned(),
        kind: (*cast).to_owned(),
        capacity: Capacity::of(super::dialect::Dialect::Postgres, cast),
        form: form.clone(),
        attributes: Some(String::new()),
        is_nullable: !*is_required,
        ignores_case: false,
        is_required: *is_required,
        is_generated: false,
        is_always_identity: false,
    };
    Table::new(TableName::read("orders", true).unwrap(), columns.iter().map(column).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jdbc::dialect::Dialect;
    use crate::jdbc::settings::test_settings;

    #[test]
    fn names_have_up_to_three_parts() {
        let sql =
            |text, keeps_case| TableName::read(text, keeps_case).map(|name| Dialect::Postgres.table(&name));
        assert_eq!(sql("Orders", false).unwrap(), "\"orders\"");
        assert_eq!(sql("Shop.a\"b", true).unwrap(), "\"Shop\".\"a\"\"b\"");
        assert_eq!(sql("db.public.orders", true).unwrap(), "\"public\".\"orders\"");
        assert_eq!(sql("", true).unwrap_err(), "'' is not a table name");
        assert!(sql("a.b.c.d", true).is_err());
    }

    #[test]
    fn columns_are_found_with_and_without_capitals() {
        let table = test_table(&[("id", "integer", Form::Text, false), ("Name", "text", Form::Text, false)]);
        let place = |field, keeps_case| table.place(&Settings { keeps_case, ..test_settings(&[]) }, field);
        assert_eq!((place("id", true), place("ID", true), place("ID", false)), (Some(0), Some(0), Some(0)));
        assert_eq!((place("Name", true), place("name", false), place("x", true)), (Some(1), Some(1), None));
    }

    #[test]
    fn long_name_finds_the_column_that_the_server_has_cut() {
        let table = test_table(&[(&"ä".repeat(31), "integer", Form::Text, false)]);
        assert_eq!(table.place(&test_settings(&[]), &"Ä".repeat(40)), Some(0));
    }
}
