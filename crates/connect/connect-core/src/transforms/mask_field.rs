//! `MaskField`: replaces the values of fields by zero, empty text, or a value that the user gives.

use ottla_connect_data::logical::{Logical, decimal_value};
use ottla_connect_data::{Bytes, Decimal, Kind, Schema, SchemaAndValue, Value};
use ottla_java::order::{CAPACITY, hash_code, sort_as_map};

use super::cast::decimal_to;
use super::chain::{Change, OnPart, Part, Transform};
use super::data::{JavaMap, class_of, map_for, struct_for, struct_of, values_of};
use super::debezium::check_not_columns;
use super::failure::{Failure, Outcome};
use super::options::{Problem, REPLACE_NULL, distinct, empty_error, empty_list_error};
use crate::{ConfigKey, ConfigType, Importance, KeyValues, Validator};

const PURPOSE: &str = "mask fields";
const FIELDS: &str = "fields";
const REPLACEMENT: &str = "replacement";

pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(FIELDS, ConfigType::List, "The fields to mask.")
        .required()
        .valid_if(Validator::Checked(empty_list_error)),
    ConfigKey::new(
        REPLACEMENT,
        ConfigType::String,
        "The replacement value for all masked fields. If it is set, these fields must be numbers or strings.",
    )
    .valid_if(Validator::Checked(empty_error))
    .importance(Importance::Low),
    REPLACE_NULL,
];

#[derive(Debug)]
struct MaskField {
    fields: Vec<String>,
    replacement: Option<String>,
    replaces_null: bool,
}

pub(super) fn build(options: &KeyValues<'_>, part: Part) -> Result<Box<dyn Transform>, Problem> {
    let mut fields = distinct(options.text(FIELDS));
    // Missing fields are added to maps in the order of Java's set.
    let capacity = CAPACITY.max(fields.len() * 4 / 3 + 1);
    sort_as_map(&mut fields, capacity, |field| hash_code(field));
    let replacement = options.value(REPLACEMENT).map(str::to_owned);
    let replaces_null = options.is_true(REPLACE_NULL.name);
    Ok(Box::new(OnPart(part, MaskField { fields, replacement, replaces_null })))
}

impl Change for MaskField {
    fn change(&self, SchemaAndValue { schema, value }: SchemaAndValue, _: i64) -> Outcome<SchemaAndValue> {
        check_not_columns(&value, &self.fields)?;
        let Some(schema) = schema else {
            let mut map = JavaMap::copy_of(map_for(PURPOSE, value)?);
            for field in &self.fields {
                let masked = self.masked(None, map.get(field).unwrap_or(&Value::Null))?;
                map.put(field, masked);
            }
            return Ok(SchemaAndValue::schemaless(map.into_value()));
        };
        let mut values = values_of(struct_for(PURPOSE, value, Some(&schema))?, self.replaces_null);
        for (field, value) in schema.fields().iter().zip(&mut values) {
            if self.fields.iter().any(|name| field.name == *name) {
                *value = self.masked(Some(&field.schema), value)?;
            }
        }
        Ok(SchemaAndValue::new(schema.clone(), struct_of(&schema, values)?))
    }
}

impl MaskField {
    fn masked(&self, schema: Option<&Schema>, value: &Value) -> Outcome<Value> {
        match &self.replacement {
            _ if value.is_null() => Ok(Value::Null),
            None => emptied(schema, value),
            Some(text) => replaced(schema, value, text),
        }
    }
}

fn emptied(schema: Option<&Schema>, value: &Value) -> Outcome<Value> {
    Ok(match value {
        Value::Boolean(_) => false.into(),
        Value::Int8(_) => 0_i8.into(),
        Value::Int16(_) => 0_i16.into(),
        Value::Int32(_) => 0_i32.into(),
        Value::Int64(_) => 0_i64.into(),
        Value::Float32(_) => 0_f32.into(),
        Value::Float64(_) => 0_f64.into(),
        Value::String(_) => "".into(),
        Value::Array(_) => Value::Array(Vec::new()),
        Value::Map(_) => Value::Map(Vec::new()),
        Value::Bytes(_) if schema.and_then(Logical::of) == Some(Logical::Decimal) => {
            Bytes::from_static(&[0]).into()
        }
        _ => {
            return Err(Failure::data(format!(
                "Cannot mask value of type: class {}",
                class_of(schema, value)
            )));
        }
    })
}

fn replaced(schema: Option<&Schema>, value: &Value, text: &str) -> Outcome<Value> {
    let number = || {
        text.parse::<Decimal>().map_err(|_| {
            Failure::data(format!("Unable to convert {text} (class java.lang.String) to a number"))
        })
    };
    let kind = match (schema.and_then(Logical::of), value) {
        (_, Value::String(_)) => return Ok(text.into()),
        (Some(Logical::Decimal), Value::Bytes(_)) => {
            return Ok(schema
                .map(|schema| decimal_value(schema, number()?).map_err(Failure::from))
                .transpose()?
                .into());
        }
        (None, Value::Int8(_)) => Kind::Int8,
        (None, Value::Int16(_)) => Kind::Int16,
        (None, Value::Int32(_)) => Kind::Int32,
        (None, Value::Int64(_)) => Kind::Int64,
        (None, Value::Float32(_)) => Kind::Float32,
        (None, Value::Float64(_)) => Kind::Float64,
        _ => {
            let class = class_of(schema, value);
            return Err(Failure::data(format!(
                "Cannot mask value of type class {class} with custom replacement."
            )));
        }
    };
    decimal_to(&number()?, &kind)
}
