//! `JsonSchemaConverter` of Confluent: records in JSON, whose schemas are in a registry.
//!
//! [`write_schema`] turns Connect's schemas into JSON Schema, [`read_schema`] turns them back. The values are those of
//! [`ottla_connect_data::json::json_schema`].

mod read_schema;
mod write_schema;

use std::sync::Arc;

use ottla_connect_data::json::json_schema::{read_value, write_value};
use ottla_connect_data::json::{DecimalFormat, JsonOptions};
use ottla_connect_data::{Bytes, DataError, Kind, Schema, SchemaAndValue, Value};
use ottla_schema::json_schema::JsonSchema;
use ottla_schema::{Policy, Schema as ParsedSchema, SchemaType, Sides};

use super::options::{Fixed, is_true, long_numbers};
use super::registry::Format;
use super::warnings::TopicWarnings;

/// The Java class.
pub(super) const CLASS: &str = "io.confluent.connect.json.JsonSchemaConverter";

/// How Connect's data is written in JSON.
pub(crate) struct JsonSchemaFormat {
    options: JsonSchemaOptions,
    values: JsonOptions,
}

/// How schemas are written and read.
#[derive(Debug, Clone, Copy)]
struct JsonSchemaOptions {
    /// `decimal.format=NUMERIC`: whether decimals are numbers.
    has_numbers: bool,
    /// `object.additional.properties`: whether objects may have properties that the schema does not name.
    is_open: bool,
    /// `use.optional.for.nonrequired`: whether properties that are not required may be null.
    has_optional: bool,
    /// `flatten.singleton.unions`: whether a union of one type is this type.
    flattens_single: bool,
    /// `latest.compatibility.strict`: whether the subject's latest schema must accept all values of the record's.
    is_strict: bool,
}

impl Format for JsonSchemaFormat {
    const TYPE: SchemaType = SchemaType::Json;
    const FIXED: &'static Fixed = &[
        ("json.fail.invalid.schema", "false"),
        ("json.indent.output", "false"),
        ("preserve.additional.properties", "false"),
        ("ignore.modern.dialects", "false"),
        ("validation.rules.execution", "disabled"),
    ];
    type Writer = ();
    type Reader = Arc<Schema>;

    fn new<'a>(setting: &dyn Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        let format = setting("decimal.format").map_or("", str::trim);
        let format = if format.is_empty() { Ok(DecimalFormat::Base64) } else { format.parse() };
        let decimal_format =
            format.map_err(|()| "decimal.format is invalid; expected BASE64 or NUMERIC".to_owned())?;
        let keeps_nulls = is_true(setting, "ignore.default.for.nullables", false)?;
        let options = JsonSchemaOptions {
            has_numbers: decimal_format == DecimalFormat::Numeric,
            is_open: is_true(setting, "object.additional.properties", true)?,
            has_optional: is_true(setting, "use.optional.for.nonrequired", false)?,
            flattens_single: is_true(setting, "flatten.singleton.unions", true)?,
            is_strict: is_true(setting, "latest.compatibility.strict", true)?,
        };
        let values = JsonOptions {
            decimal_format,
            // Confluent's converter follows the setting only when it writes.
            replace_null_with_default: !keeps_nulls,
            long_numbers: long_numbers(setting, "round")?,
            ..JsonOptions::default()
        };
        Ok(Self { options, values })
    }

    fn is_tombstone(&self, schema: Option<&Schema>) -> Result<bool, DataError> {
        Ok(schema.is_none_or(|schema| {
            let has_default = schema.default_value().is_some() && self.values.replace_null_with_default;
            !schema.is_optional() && !has_default
        }))
    }

    fn schema(&self, schema: Option<&Schema>) -> Result<ParsedSchema, DataError> {
        let needed = || {
            DataError::new(
                "JsonSchemaConverter requires values with a schema; use JsonConverter for schemaless values",
            )
        };
        write_schema::json_schema(self.options, &self.values, schema.ok_or_else(needed)?)
    }

    fn record_name(&self, schema: &ParsedSchema, _prefix: &[u8]) -> Result<String, DataError> {
        let title = json_of(schema)?.document().get("title").and_then(|title| title.as_str());
        let missing = || DataError::new("the subject name strategy requires a schema with a title");
        title.map(str::to_owned).ok_or_else(missing)
    }

    fn writer(
        &self,
        target: Arc<ParsedSchema>,
        own: &ParsedSchema,
        _schema: Option<&Arc<Schema>>,
        _warnings: TopicWarnings,
    ) -> Result<(), DataError> {
        if std::ptr::eq(&*target, own) || !self.options.is_strict {
            return Ok(());
        }
        let sides = Sides { reader: "latest", writer: "record's" };
        match target.differences(own, Policy::Strict, sides).first() {
            None => Ok(()),
            Some(difference) => Err(DataError::new(format!(
                "the subject's latest schema does not accept the record: {difference}; set latest.compatibility.strict=false to write it anyway"
            ))),
        }
    }

    fn write(
        &self,
        (): &(),
        schema: Option<&Arc<Schema>>,
        value: &Value,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        let needed = || DataError::new("JsonSchemaConverter requires values with a schema");
        write_value(&self.values, schema.ok_or_else(needed)?, value, out)
    }

    fn reader(
        &self,
        schema: Arc<ParsedSchema>,
        _prefix: &[u8],
        version: Option<i32>,
        warnings: TopicWarnings,
    ) -> Result<Arc<Schema>, DataError> {
        let schema = read_schema::connect_schema(self.options, &self.values, json_of(&schema)?, version)?;
        if let Some(name) = object_without_properties("the record", &schema) {
            warnings.add("no-properties", |_| {
                format!("the content of {name} is omitted, since the JSON Schema declares none of its properties; add them to the schema")
            });
        }
        Ok(schema)
    }

    fn read(&self, schema: &Arc<Schema>, payload: &Bytes) -> Result<SchemaAndValue, DataError> {
        let value = read_value(&self.values, schema, payload)?;
        Ok(SchemaAndValue { schema: Some(Arc::clone(schema)), value })
    }
}

/// The name of the first object that becomes a struct without fields, whatever it holds.
fn object_without_properties<'a>(name: &'a str, schema: &'a Schema) -> Option<&'a str> {
    match schema.kind() {
        Kind::Struct(fields) if fields.is_empty() => Some(name),
        Kind::Struct(fields) => {
            fields.iter().find_map(|field| object_without_properties(&field.name, &field.schema))
        }
        Kind::Array(inner) | Kind::Map(_, inner) => object_without_properties(name, inner),
        _ => None,
    }
}

fn json_of(schema: &ParsedSchema) -> Result<&JsonSchema, DataError> {
    match schema {
        ParsedSchema::Json(json) => Ok(json),
        other => {
            let found = other.schema_type().name();
            Err(DataError::new(format!("the schema in the registry is {found}, not JSON")))
        }
    }
}

#[cfg(test)]
mod tests;
