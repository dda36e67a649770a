//! Tables and columns that are missing, from the schemas of records.

use ottla_connect_data::{Kind, Schema, Value};

use super::change::{Change, Field};
use super::definition::{NewColumn, add_columns, create_table};
use super::dialect::{ColumnType, Dialect};
use super::fault::{NEW_SNAPSHOT, Note};
use super::guess::{self, infers_types};
use super::pgvector::{self, check_extension, waits_for_value};
use super::settings::{Product, Settings};
use super::table::{Table, own_comment};
use super::text::{Form, Origin, shape_type, text};

/// The longest name in MySQL, in characters.
const MYSQL_NAME_MAX: usize = 64;

/// The statement that makes the table of a change.
///
/// # Errors
///
/// The settings or a field without a schema do not let it.
pub(super) fn creation(settings: &Settings, change: &Change<'_>) -> Result<String, String> {
    let name = &change.table;
    if !settings.creates_tables {
        return Err(format!(
            "the table {name} does not exist: create it, or set {}",
            settings.creating_key()
        ));
    }
    if !infers_types(settings, change) && change.fields().any(|(field, _)| field.schema.is_none()) {
        return Err(format!(
            "the table {name} does not exist: create it, since records without schemas do not specify column types"
        ));
    }
    check_names(settings, change)?;
    let key =
        change.key.iter().map(|field| NewColumn { is_nullable: false, ..column(settings, field, true) });
    let rest = change
        .rest
        .iter()
        .filter(|field| !is_undecided(settings, field) && !waits_for_value(settings, change, field));
    let rest = rest.map(|field| column(settings, field, false));
    let columns: Vec<_> = key.chain(rest).collect();
    check_extension(settings, columns.iter().map(|column| &column.kind))?;
    if columns.is_empty() {
        return Err(format!(
            "the table {name} does not exist, and the record has no fields to create it from"
        ));
    }
    if settings.dialect != Dialect::Postgres && name.name.chars().count() > MYSQL_NAME_MAX {
        return Err(format!(
            "the name of the table {name} exceeds the maximum of {MYSQL_NAME_MAX} characters: specify a shorter name in collection.name.format"
        ));
    }
    let comment = own_comment(change.full_name.as_deref());
    Ok(create_table(settings.dialect, name, &columns, change.key.len(), &comment))
}

/// The statement that adds columns for these fields.
///
/// # Errors
///
/// The settings do not let it.
pub(super) fn addition(
    settings: &Settings,
    change: &Change<'_>,
    missing: &[String],
) -> Result<String, String> {
    if !settings.adds_columns {
        let (names, name) = (missing.join(", "), &change.table);
        return Err(format!(
            "the table {name} has no columns for {names}: add them, or set {}",
            settings.adding_key()
        ));
    }
    check_names(settings, change)?;
    let is_missing = |field: &&Field<'_>| missing.contains(&field.name.to_string());
    let fields = change.key.iter().chain(&change.rest).filter(is_missing);
    let columns: Vec<_> = fields
        .map(|field| {
            let column = column(settings, field, false);
            // The rows that exist have no value for it.
            NewColumn { is_nullable: column.is_nullable || column.default.is_none(), ..column }
        })
        .collect();
    check_extension(settings, columns.iter().map(|column| &column.kind))?;
    Ok(add_columns(settings.dialect, &change.table, &columns))
}

/// The new columns in which older rows may lack what they have in the source, which sends no events for them.
pub(super) fn addition_notes(
    settings: &Settings,
    table: &Table,
    change: &Change<'_>,
    missing: &[String],
) -> Vec<Note> {
    let places: Vec<_> =
        change.fields().filter_map(|(field, _)| table.place(settings, &field.name)).collect();
    let unused = table
        .columns
        .iter()
        .enumerate()
        .filter(|(place, column)| !places.contains(place) && !column.is_generated);
    let unused: Vec<_> = unused.map(|(_, column)| format!("'{}'", column.name)).collect();
    let note = |field: &Field<'_>| {
        let schema = field.schema?;
        let cause = match (schema.default_value(), column(settings, field, false).default) {
            _ if !unused.is_empty() => {
                format!("If the source has renamed {} to this column", unused.join(" or "))
            }
            (None, _) if schema.is_optional() => return None,
            (Some(_), Some(default)) if !is_zero(&default) => return None,
            (Some(_), Some(_)) => "If the source has computed its default".to_owned(),
            _ => "If the source has backfilled it".to_owned(),
        };
        let text = format!(
            "the column '{}' was added to {}. {cause}, existing rows in the target table are missing its values: {NEW_SNAPSHOT}",
            field.name, table.name
        );
        Some(Note::incident("added", &field.name, text))
    };
    let added = change.rest.iter().filter(|field| missing.iter().any(|name| *name == field.name));
    added.filter(|_| change.is_copy).filter_map(note).collect()
}

/// Whether a default is one that Debezium writes in place of a function, such as `now()`.
fn is_zero(default: &str) -> bool {
    let text = default.trim_matches('\'');
    let text = text.strip_prefix("1970-01-01").unwrap_or(text);
    text.bytes().all(|byte| b"0.:-+ TZ{}".contains(&byte))
}

/// Refuses fields whose columns would have the same name.
pub(super) fn check_names(settings: &Settings, change: &Change<'_>) -> Result<(), String> {
    let mut names = std::collections::HashMap::new();
    for (field, _) in change.fields() {
        let name = column_name(settings, &field.name);
        let name = if settings.dialect == Dialect::Postgres { name } else { name.to_lowercase() };
        if let Some(other) = names.insert(name, &field.name) {
            return Err(shared_column(settings, change, [other, &field.name]));
        }
    }
    Ok(())
}

/// The message for two fields that have one column.
pub(super) fn shared_column(settings: &Settings, change: &Change<'_>, [first, second]: [&str; 2]) -> String {
    let quoting = match settings.product {
        _ if settings.keeps_case => "",
        Product::Debezium => "preserve case with quote.identifiers=true, or ",
        Product::Confluent => "preserve case with quote.sql.identifiers=always, or ",
    };
    format!(
        "the fields '{first}' and '{second}' would share a column of {}: {quoting}rename one of them with the ReplaceField transform",
        change.table
    )
}

pub(super) fn column_name(settings: &Settings, field: &str) -> String {
    let name = if settings.keeps_case { field.to_owned() } else { field.to_lowercase() };
    settings.dialect.kept_name(&name).to_owned()
}

fn column(settings: &Settings, field: &Field<'_>, is_key: bool) -> NewColumn {
    let guessed = || field.schema.is_none().then(|| guess::column_type(settings, &field.value, is_key));
    if let Some(kind) = pgvector::column_type(settings, field).or_else(guessed) {
        return NewColumn {
            name: column_name(settings, &field.name),
            kind,
            default: None,
            is_nullable: true,
        };
    }
    let plain = Schema::new(Kind::String);
    let schema = field.schema.unwrap_or(&plain);
    let kind = own_shape(settings, &field.value)
        .unwrap_or_else(|| settings.dialect.column_type(schema, settings, is_key));
    let default = schema.default_value();
    let default = default.and_then(|value| text(Some(schema), value, &kind.form, Origin::Plain).ok()?);
    // In place of a function, the source writes an empty text or 1970, which no row is to get.
    let is_invented = |text: &str| {
        kind.form != Form::Text && (text.is_empty() || text.starts_with("1970-01-01") && is_zero(text))
    };
    let default =
        default.filter(|text| !is_invented(text)).and_then(|text| settings.dialect.default(&kind, text));
    NewColumn { name: column_name(settings, &field.name), kind, default, is_nullable: schema.is_optional() }
}

/// Whether a field is a shape that is null, for which a database without PostGIS has no type.
pub(super) fn is_undecided(settings: &Settings, field: &Field<'_>) -> bool {
    let is_shape = field.schema.and_then(Schema::name) == Some("io.debezium.data.geometry.Geometry");
    is_shape && field.value.is_null() && !settings.has_geometry && settings.product == Product::Debezium
}

/// PostgreSQL's own shapes have the schema of those of PostGIS. Only their values tell them apart.
fn own_shape(settings: &Settings, value: &Value) -> Option<ColumnType> {
    let is_known = settings.dialect == Dialect::Postgres && settings.product == Product::Debezium;
    let (name, form) = shape_type(value.as_struct().filter(|_| is_known)?)?;
    Some(ColumnType::new(name, form))
}

impl Settings {
    pub(super) const fn creating_key(&self) -> &'static str {
        match self.product {
            Product::Debezium => "schema.evolution=basic",
            Product::Confluent => "auto.create=true",
        }
    }

    pub(super) const fn adding_key(&self) -> &'static str {
        match self.product {
            Product::Debezium => "schema.evolution=basic",
            Product::Confluent => "auto.evolve=true",
        }
    }
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use expect_test::expect;
    use ottla_connect_data::logical;

    use super::*;
    use crate::jdbc::change::test_change;
    use crate::jdbc::settings::test_settings;
    use crate::jdbc::table::test_table;

    fn row(fields: &[(&'static str, &Schema)]) -> std::sync::Arc<Schema> {
        let field = |(name, schema): &(&'static str, &Schema)| {
            ottla_connect_data::Field::new(*name, (*schema).clone())
        };
        Schema::of_fields(fields.iter().map(field)).shared()
    }

    #[test]
    fn schemas_become_columns() {
        let settings = test_settings(&[("schema.evolution", "basic")]);
        let number = Schema::new(Kind::Int32);
        let optional = number.clone().optional();
        let price = logical::decimal(2).with_default(vec![4_u8, 0xe2]);
        let row = row(&[("ID", &optional), ("a", &number), ("b", &optional), ("price", &price)]);
        let change = test_change(&row, vec![Value::Null; 4]);
        expect![[r#"CREATE TABLE "orders" ("id" integer NOT NULL, "a" integer NOT NULL, "b" integer, "price" numeric(38,2) DEFAULT '12.50' NOT NULL, PRIMARY KEY ("id")); COMMENT ON TABLE "orders" IS 'Created by Ottla'"#]]
            .assert_eq(&creation(&settings, &change).unwrap());
        let missing = ["a".to_owned(), "price".to_owned()];
        expect![[r#"ALTER TABLE "orders" ADD COLUMN "a" integer, ADD COLUMN "price" numeric(38,2) DEFAULT '12.50' NOT NULL"#]]
            .assert_eq(&addition(&settings, &change, &missing).unwrap());
    }

    #[test]
    fn missing_tables_and_columns_are_named_with_the_remedy() {
        let settings = test_settings(&[]);
        let number = Schema::new(Kind::Int32);
        let row = row(&[("a", &number)]);
        let change = test_change(&row, vec![Value::Null]);
        assert_eq!(
            creation(&settings, &change).unwrap_err(),
            "the table orders does not exist: create it, or set schema.evolution=basic"
        );
        assert_eq!(
            addition(&settings, &change, &["a".to_owned()]).unwrap_err(),
            "the table orders has no columns for a: add them, or set schema.evolution=basic"
        );
        let bare = Field { name: "a".into(), schema: None, value: Cow::Owned(Value::Null) };
        let change = Change { rest: vec![bare], ..change };
        let problem = creation(&test_settings(&[("schema.evolution", "basic")]), &change).unwrap_err();
        assert!(problem.contains("records without schemas"), "{problem}");
    }

    #[test]
    fn null_shape_needs_no_postgis() {
        let shape = Schema::of_fields([]).named("io.debezium.data.geometry.Geometry").optional();
        let row = row(&[("id", &Schema::new(Kind::Int32)), ("b", &shape)]);
        let change = test_change(&row, vec![Value::Null; 2]);
        let settings = test_settings(&[("schema.evolution", "basic")]);
        assert!(creation(&settings, &change).unwrap().contains("geometry"));
        assert!(
            !creation(&Settings { has_geometry: false, ..settings }, &change).unwrap().contains("geometry")
        );
    }

    #[test]
    fn added_column_may_lack_the_values_of_older_rows() {
        let (settings, number) = (test_settings(&[]), Schema::new(Kind::Int32).optional());
        let is_noted = |columns: &[&str], added: Schema| {
            let columns: Vec<_> = columns.iter().map(|name| (*name, "integer", Form::Text, false)).collect();
            let row = row(&[("id", &number), ("b", &added)]);
            let change = test_change(&row, vec![Value::Null; 2]);
            !addition_notes(&settings, &test_table(&columns), &change, &["b".to_owned()]).is_empty()
        };
        assert!(!is_noted(&["id"], number.clone()));
        assert!(!is_noted(&["id"], number.clone().with_default(7)));
        assert!(is_noted(&["id", "a"], number.clone()), "a may have become b");
        assert!(is_noted(&["id"], number.clone().required()));
        assert!(is_noted(&["id"], logical::timestamp().optional().with_default(0_i64)), "it may be now()");
    }
}
