//! Completes a `CREATE` statement with default formats, and with columns from the schema registry.

use std::collections::BTreeMap;

use ottla_client::schema_registry::Part;
use ottla_sql::formats::{Format, FormatError, Layout};
use ottla_sql::parser::ast::{ColumnRole, CreateSource, Name, PropertyValue, SourceKind};
use ottla_sql::parser::{Result, StatementError, parse_columns};
use ottla_sql::plan::With;
use ottla_sql::types::SqlType;

use super::commands::Command;
use super::error::RequestError;
use crate::properties::has_legacy_types;
use crate::tasks::{SchemaError, SchemaStore};

/// The column names of a key and a value that are not records.
const KEY: &str = "ROWKEY";
const VALUE: &str = "ROWVAL";

/// The columns that the statement omits, as SQL. Returns `None` if no columns are missing.
pub(super) async fn columns(
    schemas: &SchemaStore,
    create: &CreateSource,
    properties: &BTreeMap<String, String>,
) -> std::result::Result<Option<String>, RequestError> {
    let with = With::new(&with_default_formats(create, properties).properties)?;
    let has =
        |is_wanted: fn(&ColumnRole) -> bool| create.columns.iter().any(|column| is_wanted(&column.role));
    let has_key = has(|role| matches!(role, ColumnRole::Key | ColumnRole::PrimaryKey));
    let has_value = has(|role| *role == ColumnRole::Value);
    let missing_format =
        |format: Option<Format>, has: bool| format.filter(|format| format.is_registered() && !has);
    let (key, value) =
        (missing_format(with.key_format, has_key), missing_format(with.value_format, has_value));
    let Some(topic) = with.topic.as_deref().filter(|_| key.or(value).is_some()) else { return Ok(None) };
    let failed = |error: SchemaError| match error.is_denial() {
        true => RequestError::Api(error.into()),
        false => StatementError::new(create.name.at, error.to_string()).into(),
    };
    let mut columns = Vec::new();
    if let Some(format) = key {
        let layout = Layout { options: with.key_schema.clone(), ..Layout::key(format, Vec::new()) };
        let role = key_role(create.kind);
        let is_single = format.can_unwrap();
        let found = registered_columns(schemas, topic, Part::Key, &layout, is_single, role, properties).await;
        columns.extend(found.map_err(failed)?);
    }
    if let Some(format) = value {
        let layout = Layout { options: with.value_schema.clone(), ..Layout::key(format, Vec::new()) };
        let is_single = with.wrap_single_value == Some(false);
        let found = registered_columns(schemas, topic, Part::Value, &layout, is_single, "", properties).await;
        columns.extend(found.map_err(failed)?);
    }
    Ok(Some(columns.join(", ")))
}

/// The words after the type of a key column.
pub(super) fn key_role(kind: SourceKind) -> &'static str {
    if kind == SourceKind::Table { " PRIMARY KEY" } else { " KEY" }
}

/// The definition of a column in SQL.
pub(super) fn column_text(name: &str, sql_type: &SqlType, role: &str) -> String {
    format!("`{}` {sql_type}{role}", name.replace('`', "``"))
}

/// The columns of the schema of a topic's keys or values, as SQL.
async fn registered_columns(
    schemas: &SchemaStore,
    topic: &str,
    part: Part,
    layout: &Layout,
    is_single: bool,
    role: &str,
    properties: &BTreeMap<String, String>,
) -> std::result::Result<Vec<String>, SchemaError> {
    let data_type = schemas.data_type(topic, part, layout).await?;
    // If the statement names a schema by its id, the columns have exactly the names of its fields.
    let keeps_names = layout.options.id.is_some();
    // Such a schema is also written. And two keys must not become one, as they would without their microseconds.
    let is_as_written = keeps_names || part == Part::Key || has_legacy_types(properties);
    let sql_type =
        if is_as_written { SqlType::from(&data_type) } else { layout.format.meant_type(&data_type) };
    let sql_type = renamed(sql_type, keeps_names);
    let column = |name: &str, sql_type: &SqlType| column_text(name, sql_type, role);
    match (sql_type, is_single) {
        (sql_type, true) => Ok(vec![column(if part == Part::Key { KEY } else { VALUE }, &sql_type)]),
        (SqlType::Struct(fields), false) => {
            Ok(fields.iter().map(|(name, field)| column(name, field)).collect())
        }
        (other, false) => {
            let message =
                format!("the schema of {topic} is not a record but {other}: add WRAP_SINGLE_VALUE=FALSE");
            Err(FormatError(message).into())
        }
    }
}

/// Converts the names of all fields to upper case, unless `keeps_names` is set.
fn renamed(sql_type: SqlType, keeps_names: bool) -> SqlType {
    match sql_type {
        SqlType::Array(item) => SqlType::Array(Box::new(renamed(*item, keeps_names))),
        SqlType::Map(key, value) => SqlType::Map(key, Box::new(renamed(*value, keeps_names))),
        SqlType::Struct(fields) => {
            let field = |(name, field): (String, SqlType)| {
                (if keeps_names { name } else { name.to_uppercase() }, renamed(field, keeps_names))
            };
            SqlType::Struct(fields.into_iter().map(field).collect())
        }
        other => other,
    }
}

/// Each format in `WITH`, and the property with its default.
pub(super) const DEFAULT_FORMATS: [(&str, &str); 2] = [
    ("KEY_FORMAT", "ksql.persistence.default.format.key"),
    ("VALUE_FORMAT", "ksql.persistence.default.format.value"),
];

/// Adds the default formats that `WITH` does not set.
fn with_default_formats(create: &CreateSource, properties: &BTreeMap<String, String>) -> CreateSource {
    let mut create = create.clone();
    for (format, default) in DEFAULT_FORMATS {
        let is_given =
            create.properties.iter().any(|(name, _)| [format, "FORMAT"].contains(&name.text.as_str()));
        if let (false, Some(default)) = (is_given, properties.get(default)) {
            let name = Name { text: format.to_owned(), at: create.name.at };
            create.properties.push((name, PropertyValue::Text(default.clone())));
        }
    }
    create
}

/// Adds the default formats, the default wrapping and the columns that the statement of a command omits.
pub(super) fn complete(create: &CreateSource, command: &Command) -> Result<CreateSource> {
    let mut complete = with_default_formats(create, &command.properties);
    let with = With::new(&complete.properties)?;
    let declared = create.columns.iter().filter(|column| column.role == ColumnRole::Value).count();
    let settings = command.settings()?;
    if with.wrap_single_value.is_none()
        && with.value_format.is_some_and(|format| settings.unwraps(format, declared))
    {
        let name = Name { text: "WRAP_SINGLE_VALUE".to_owned(), at: create.name.at };
        complete.properties.push((name, PropertyValue::Boolean(false)));
    }
    if let Some(text) = &command.columns {
        complete.columns.extend(parse_columns(text)?);
    }
    Ok(complete)
}
