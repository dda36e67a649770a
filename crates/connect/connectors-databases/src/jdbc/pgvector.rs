//! Columns of pgvector: which fields get one, and what it reads.

use ottla_connect_data::vector::{is_absent, list_text, numbers};
use ottla_connect_data::{Kind, Schema, Value};

use super::change::{Change, Field};
use super::dialect::ColumnType;
use super::fault::Note;
use super::guess::infers_types;
use super::settings::Settings;
use super::table::{Column, Table};
use super::text::{Form, element_schema};

/// The key that names the fields.
pub(super) const VECTOR_FIELDS: &str = "ottla.vector.fields";

/// The most that `vector` and `halfvec` have.
const DIMENSIONS_MAX: usize = 16_000;

/// An entry of [`VECTOR_FIELDS`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct VectorField {
    /// None for all lists of floating-point numbers.
    name: Option<String>,
    kind: &'static str,
    /// Without them, the first vector counts.
    dimensions: Option<usize>,
}

/// Whether a database has pgvector.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Extension {
    /// With what stands before the names of its types: its schema and a dot, unless that is in the search path.
    Usable(String),
    /// With the remedy.
    Unusable(String),
}

impl Extension {
    /// The name of one of its types, as the catalogue has it.
    pub(super) fn qualified(&self, kind: &str) -> String {
        match self {
            Self::Usable(prefix) => format!("{prefix}{kind}"),
            Self::Unusable(_) => kind.to_owned(),
        }
    }
}

impl VectorField {
    /// Reads `FIELD`, `FIELD:N`, `FIELD:TYPE` or `FIELD:TYPE(N)`.
    pub(super) fn read(entry: &str) -> Result<Self, String> {
        let (name, wanted) = entry.rsplit_once(':').unwrap_or((entry, ""));
        let wanted = wanted.trim().to_ascii_lowercase();
        let kind = if wanted.starts_with("halfvec") { "halfvec" } else { "vector" };
        let digits = wanted.strip_prefix(kind).unwrap_or(&wanted).trim_matches(['(', ')']);
        let dimensions = digits.parse().ok().filter(|count| (1..=DIMENSIONS_MAX).contains(count));
        if name.trim().is_empty() || dimensions.is_none() && !digits.is_empty() {
            return Err(format!(
                "{VECTOR_FIELDS}: '{entry}' must be FIELD, FIELD:N, FIELD:halfvec or FIELD:halfvec(N), with N from 1 to {DIMENSIONS_MAX}"
            ));
        }
        Ok(Self { name: Some(name.trim().to_owned()).filter(|name| name != "*"), kind, dimensions })
    }

    fn is_named(&self, field: &Field<'_>) -> bool {
        self.name.as_ref().is_some_and(|name| name.eq_ignore_ascii_case(&field.name))
    }
}

fn entry<'a>(settings: &'a Settings, field: &Field<'_>) -> Option<&'a VectorField> {
    let entries = &settings.vector_fields;
    let for_all = || entries.iter().find(|entry| entry.name.is_none() && has_floats(field));
    entries.iter().find(|entry| entry.is_named(field)).or_else(for_all)
}

fn has_floats(field: &Field<'_>) -> bool {
    match (field.schema, &*field.value) {
        (None, Value::Array(values)) => values.iter().any(|value| matches!(value, Value::Float64(_))),
        (schema, _) => {
            matches!(element_schema(schema).map(Schema::kind), Some(Kind::Float32 | Kind::Float64))
        }
    }
}

/// Whether a field gets its column only with a later record, since this value does not tell the type.
pub(super) fn waits_for_value(settings: &Settings, change: &Change<'_>, field: &Field<'_>) -> bool {
    match entry(settings, field) {
        Some(entry) => {
            entry.dimensions.is_none() && (is_absent(&field.value) || settings.placeholder.is(&field.value))
        }
        None => {
            // With `*`, only its numbers tell whether a list is a vector.
            let may_be_vector = settings.vector_fields.iter().any(|entry| entry.name.is_none());
            let is_open = field.value.is_null() || may_be_vector && is_absent(&field.value);
            field.schema.is_none() && infers_types(settings, change) && is_open
        }
    }
}

/// The type of a new column for a vector; none for other fields.
pub(super) fn column_type(settings: &Settings, field: &Field<'_>) -> Option<ColumnType> {
    let entry = entry(settings, field)?;
    let dimensions = match &*field.value {
        Value::Array(values) => entry.dimensions.unwrap_or(values.len()),
        _ => entry.dimensions?,
    };
    let kind = settings.pgvector.qualified(entry.kind);
    Some(ColumnType::new(format!("{kind}({dimensions})"), Form::Vector))
}

/// Refuses a record whose vector could not give a column its type.
pub(super) fn check_field(settings: &Settings, field: &Field<'_>) -> Result<(), String> {
    let problem = match &*field.value {
        Value::Array(values) if values.len() <= DIMENSIONS_MAX => return Ok(()),
        value if value.is_null() || entry(settings, field).is_none() || settings.placeholder.is(value) => {
            return Ok(());
        }
        Value::Array(_) => format!("has more than {DIMENSIONS_MAX} dimensions"),
        _ => "is not a list of numbers".to_owned(),
    };
    Err(format!("field '{}' {problem}: send a vector, or remove the field from {VECTOR_FIELDS}", field.name))
}

/// Refuses new columns that need the extension, if the role cannot use it.
pub(super) fn check_extension<'a>(
    settings: &Settings,
    mut kinds: impl Iterator<Item = &'a ColumnType>,
) -> Result<(), String> {
    // Debezium's vectors may go to another extension's types of the same names, so there the server decides.
    let is_needed = !settings.vector_fields.is_empty() && kinds.any(|kind| kind.form == Form::Vector);
    match &settings.pgvector {
        Extension::Unusable(remedy) if is_needed => Err(remedy.clone()),
        _ => Ok(()),
    }
}

/// Warnings for named fields that do not become vectors.
pub(super) fn notes(settings: &Settings, table: &Table, change: &Change<'_>) -> Vec<Note> {
    let note = |entry: &VectorField| {
        let name = entry.name.as_deref()?;
        let field = change.rest.iter().find(|field| entry.is_named(field));
        let place = table.place(settings, field.map_or(name, |field| &field.name));
        let text = match place.map(|place| &table.columns[place]) {
            Some(column) if column.form != Form::Vector => format!(
                "the column '{}' of {} has the type {}, although {VECTOR_FIELDS} lists it: change the column type to {}",
                column.name, table.name, column.kind, entry.kind
            ),
            None if field.is_none() => {
                format!(
                    "{VECTOR_FIELDS} lists '{name}', which is neither a record field nor a column of {}: check its spelling",
                    table.name
                )
            }
            _ => return None,
        };
        Some(Note::condition("vector", name, text))
    };
    settings.vector_fields.iter().filter_map(note).collect()
}

/// Refuses a field that has the name of the key's column and another value, which would be lost.
pub(super) fn check_copy_of_key(key: &Field<'_>, field: &Field<'_>) -> Result<(), String> {
    let text =
        |value: &Value| value.as_str().map(str::to_owned).or_else(|| Some(value.as_i64()?.to_string()));
    if field.value.is_null()
        || key.value == field.value
        || text(&key.value).is_some_and(|key| Some(key) == text(&field.value))
    {
        return Ok(());
    }
    Err(format!(
        "the field '{}' differs from the record's key, which is written to the same column: specify a different column in primary.key.fields",
        field.name
    ))
}

/// The text of a list for a column of the type `vector`, `halfvec` or `sparsevec`.
pub(super) fn text(column: &Column, values: &[Value]) -> Result<String, String> {
    let numbers = numbers(values)?;
    let dimensions =
        column.kind.strip_suffix(')').and_then(|kind| kind.rsplit_once('(')?.1.parse::<usize>().ok());
    if dimensions.is_some_and(|dimensions| dimensions != numbers.len()) {
        return Err(format!(
            "the vector has {} dimensions, but its column has the type {}: use an embedding model that matches the column, or write to \
             another table",
            numbers.len(),
            column.kind
        ));
    }
    if !column.cast.ends_with("sparsevec") {
        return Ok(list_text(&numbers));
    }
    let others = (1..).zip(&numbers).filter(|(_, number)| **number != 0.0);
    let pairs: Vec<_> = others.map(|(place, number): (usize, _)| format!("{place}:{number:?}")).collect();
    Ok(format!("{{{}}}/{}", pairs.join(","), numbers.len()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use expect_test::expect;
    use ottla_connect_data::vector::test_record;

    use super::*;
    use crate::jdbc::change::{read, test_change};
    use crate::jdbc::creation::creation;
    use crate::jdbc::row::{Placed, place};
    use crate::jdbc::settings::test_settings;
    use crate::jdbc::table::{own_comment, test_table};

    fn settings(fields: &str) -> Settings {
        test_settings(&[
            (VECTOR_FIELDS, fields),
            ("schema.evolution", "basic"),
            ("insert.mode", "upsert"),
            ("primary.key.mode", "record_key"),
            ("primary.key.fields", "id"),
        ])
    }

    /// The columns of the table for a record, or why there is none.
    fn created(settings: &Settings, value: &str) -> String {
        let record = test_record("\"a\"", value);
        let statement = read(settings, &record).and_then(|change| creation(settings, &change.unwrap()));
        statement
            .map_or_else(|cause| cause, |text| text[22..text.find(", PRIMARY").unwrap()].replace('"', ""))
    }

    /// What becomes of a record in the sink's own table, whose column `v` has this type.
    fn placed(kind: &str, fields: &str, value: &str) -> String {
        let form = if kind == "jsonb" { Form::Json } else { Form::Vector };
        let mut table = test_table(&[
            ("id", "text", Form::Text, true),
            ("n", "bigint", Form::Number(Some(0)), false),
            ("v", kind, form, false),
        ]);
        table.columns[2].cast = kind.split('(').next().unwrap().to_owned();
        table.comment = own_comment(None);
        let (settings, record, mut notes) = (settings(fields), test_record("\"a\"", value), Vec::new());
        let change = read(&settings, &record).unwrap().unwrap();
        let shown = match place(&settings, &Arc::new(table), &change, &mut notes) {
            Ok(Placed::Row(row)) => row.cells.iter().last().unwrap().1.unwrap_or("null").to_owned(),
            Ok(other) => format!("{other:?}"),
            Err(fault) => format!("{fault:?}"),
        };
        notes.iter().fold(shown, |shown, note| format!("{shown} {}", note.key))
    }

    #[test]
    fn json_without_a_schema_makes_a_table() {
        let value = r#"{"V":[1,0.5],"N":1,"LATER":null}"#;
        assert_eq!(created(&settings("*"), value), "id text NOT NULL, v vector(2), n bigint");
        for (fields, value, expected) in [
            ("v", r#"{"V":[1,2,3]}"#, ", v vector(3)"),
            ("*", r#"{"V":[1,2,3]}"#, ", v jsonb"),
            ("*:halfvec", r#"{"V":[0.5]}"#, ", v halfvec(1)"),
            ("*,v:halfvec(4)", r#"{"V":null}"#, ", v halfvec(4)"),
            ("v:4", r#"{"V":[0.5]}"#, ", v vector(4)"),
            ("v", r#"{"V":null}"#, ""),
            ("v", r#"{"V":[]}"#, ""),
        ] {
            assert_eq!(
                created(&settings(fields), value),
                format!("id text NOT NULL{expected}"),
                "{fields} {value}"
            );
        }
        assert!(created(&settings("v"), r#"{"V":"a"}"#).starts_with("field 'V' is not a list of numbers"));
        assert!(created(&settings(""), value).contains("records without schemas"));
    }

    #[test]
    fn field_with_the_name_of_the_key() {
        assert_eq!(created(&settings("*"), r#"{"ID":"a","V":[0.5]}"#), "id text NOT NULL, v vector(1)");
        assert!(created(&settings("*"), r#"{"id":"b","V":[0.5]}"#).ends_with("primary.key.fields"));
    }

    #[test]
    fn record_without_a_vector_removes_the_old_one() {
        assert_eq!(placed("vector(2)", "*", r#"{"N":1}"#), "null");
    }

    #[test]
    fn required_list_of_floats_makes_a_nullable_vector() {
        let fields = [("id", Schema::new(Kind::Int32)), ("v", Schema::array_of(Schema::new(Kind::Float32)))];
        let row =
            Schema::of_fields(fields.map(|(name, schema)| ottla_connect_data::Field::new(name, schema)))
                .shared();
        let change = test_change(&row, vec![1.into(), Value::Array(vec![Value::Float32(1.0)])]);
        let statement = creation(&settings("*"), &change).unwrap();
        assert!(statement.contains("\"v\" vector(1), PRIMARY"), "{statement}");
    }

    #[test]
    fn extension_is_named_with_its_schema_or_missed() {
        let with = |pgvector| created(&Settings { pgvector, ..settings("*") }, r#"{"v":[0.5]}"#);
        assert_eq!(with(Extension::Usable("ext.".to_owned())), "id text NOT NULL, v ext.vector(1)");
        assert_eq!(with(Extension::Unusable("create it".to_owned())), "create it");
    }

    #[test]
    fn wrong_entries_are_refused() {
        for entry in ["v:0", "v:16001", "v:sparsevec", ":3", "v:halfvec(x)"] {
            VectorField::read(entry).unwrap_err();
        }
    }

    #[test]
    fn lists_suit_all_three_types() {
        assert_eq!(placed("vector(3)", "", r#"{"V":[1,0,0.5]}"#), "[1.0,0.0,0.5]");
        assert_eq!(placed("ext.halfvec", "", r#"{"V":[1]}"#), "[1.0]");
        assert_eq!(placed("sparsevec(3)", "", r#"{"V":[1,0,0.5]}"#), "{1:1.0,3:0.5}/3");
        assert_eq!(placed("vector(3)", "", r#"{"V":[]}"#), "null");
    }

    #[test]
    fn wrong_vector_is_the_fault_of_its_record() {
        expect![[r#"Record("field 'V': the vector has 1 dimensions, but its column has the type vector(2): use an embedding model that matches the column, or write to another table")"#]]
            .assert_eq(&placed("vector(2)", "*", r#"{"V":[1]}"#));
        assert!(placed("vector(2)", "*", r#"{"V":[1,null]}"#).starts_with("Record("));
    }

    #[test]
    fn other_fields_get_their_columns_with_their_first_values() {
        assert_eq!(placed("vector", "*", r#"{"V":[1],"more":null}"#), "[1.0]");
        assert_eq!(placed("vector", "*", r#"{"V":[1],"more":1}"#), r#"Missing(["more"])"#);
        // The server refuses this record. The task must not wait for a wider column.
        assert_eq!(placed("vector", "*", r#"{"n":"many"}"#), "null");
    }

    #[test]
    fn named_field_that_is_no_vector_is_warned_of() {
        assert_eq!(placed("jsonb", "v", r#"{"V":[1]}"#), "[1] vector:v");
        assert_eq!(placed("vector", "w", r#"{"V":[1]}"#), "[1.0] vector:w");
    }
}
