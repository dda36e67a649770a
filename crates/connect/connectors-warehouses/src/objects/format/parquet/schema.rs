//! Connect's schemas as Parquet's.

use std::sync::Arc;

use ::parquet::basic::{ConvertedType, LogicalType, Repetition, TimeUnit, Type as Physical};
use ::parquet::errors::ParquetError;
use ::parquet::schema::types::{Type, TypePtr};
use ottla_connect_data::logical::{self, Logical};
use ottla_connect_data::{Field, Kind, Schema, Value};

use super::columns::{Column, Columns, Values};

/// The precision of decimals that do not tell theirs.
const PRECISION_DEFAULT: i32 = 64;

/// A part of records, and how deep it lies. See the levels in Parquet's documentation of nested encoding.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) name: String,
    pub(super) is_optional: bool,
    /// Stands for null.
    pub(super) default: Option<Value>,
    /// The definition level of a value that is present.
    pub(super) definition: i16,
    pub(super) kind: NodeKind,
}

/// What a part consists of.
#[derive(Debug)]
pub(super) enum NodeKind {
    /// A single value, in the column of this number.
    Leaf(usize),
    /// Fields.
    Struct(Vec<Node>),
    /// Elements, whose second and further ones have this repetition level.
    List(i16, Box<Node>),
    /// Keys and values, the same.
    Map(i16, Box<(Node, Node)>),
}

/// The schema of a file, and the empty columns for its records.
pub(super) fn message(schema: &Schema) -> Result<(TypePtr, Node, Columns), String> {
    if !matches!(schema.kind(), Kind::Struct(_)) {
        let kind = schema.kind().json_name();
        return Err(format!("Parquet requires records with fields, but this record is of the type {kind}"));
    }
    // Elements that may be null need a level of their own. Without any, Confluent's connectors write the older form.
    let mut builder = Builder { has_element_level: has_optional_elements(schema), columns: Vec::new() };
    let (fields, kind) = builder.fields(schema.fields(), Levels::default())?;
    let name = schema.name().unwrap_or("ConnectDefault");
    let message = Type::group_type_builder(name).with_fields(fields).build().map_err(text)?;
    // Records themselves are never null.
    let root = Node { name: String::new(), is_optional: false, default: None, definition: 0, kind };
    Ok((message.into(), root, Columns::new(builder.columns)))
}

fn text(error: ParquetError) -> String {
    format!("the schema cannot be written as Parquet: {error}")
}

fn has_optional_elements(schema: &Schema) -> bool {
    match schema.kind() {
        Kind::Array(element) => element.is_optional() || has_optional_elements(element),
        Kind::Map(_, value) => has_optional_elements(value),
        Kind::Struct(fields) => fields.iter().any(|field| has_optional_elements(&field.schema)),
        _ => false,
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Levels {
    definition: i16,
    repetition: i16,
}

impl Levels {
    const fn repeated(self) -> Self {
        Self { definition: self.definition + 1, repetition: self.repetition + 1 }
    }
}

struct Builder {
    has_element_level: bool,
    columns: Vec<Column>,
}

impl Builder {
    fn fields(&mut self, fields: &[Field], levels: Levels) -> Result<(Vec<TypePtr>, NodeKind), String> {
        if fields.is_empty() {
            return Err("Parquet does not support structs without fields".to_owned());
        }
        let (mut types, mut nodes) = (Vec::new(), Vec::new());
        for field in fields {
            let (ty, node) = self.part(&field.name, &field.schema, None, levels)?;
            types.push(ty);
            nodes.push(node);
        }
        Ok((types, NodeKind::Struct(nodes)))
    }

    /// A part with this name. `repetition` is given where the element of a list repeats itself.
    fn part(
        &mut self,
        name: &str,
        schema: &Schema,
        repetition: Option<Repetition>,
        outer: Levels,
    ) -> Result<(TypePtr, Node), String> {
        let is_optional = schema.is_optional();
        let levels = Levels { definition: outer.definition + i16::from(is_optional), ..outer };
        let own = if is_optional { Repetition::OPTIONAL } else { Repetition::REQUIRED };
        let repetition = repetition.unwrap_or(own);
        let group = |fields: Vec<TypePtr>, kind: Option<(LogicalType, ConvertedType)>| {
            let builder = Type::group_type_builder(name).with_repetition(repetition).with_fields(fields);
            match kind {
                None => builder.build(),
                Some((logical, converted)) => {
                    builder.with_logical_type(Some(logical)).with_converted_type(converted).build()
                }
            }
        };
        let (ty, kind) = match schema.kind() {
            Kind::Struct(fields) => {
                let (types, kind) = self.fields(fields, levels)?;
                (group(types, None), kind)
            }
            Kind::Array(element) => {
                let (list, kind) = self.list(element, levels)?;
                (group(vec![list], Some((LogicalType::List, ConvertedType::LIST))), kind)
            }
            // Confluent's converter has such maps as lists of entries.
            Kind::Map(key, value) if !matches!(key.kind(), Kind::String) || key.is_optional() => {
                let entry = Schema::of_fields([
                    Field::new("key", Arc::clone(key)),
                    Field::new("value", Arc::clone(value)),
                ]);
                let (list, kind) = self.list(&entry, levels)?;
                (group(vec![list], Some((LogicalType::List, ConvertedType::LIST))), entries(kind))
            }
            Kind::Map(key, value) => {
                let inner = levels.repeated();
                let (key_type, key) = self.part("key", key, None, inner)?;
                let (value_type, value) = self.part("value", value, None, inner)?;
                let entry = Type::group_type_builder("key_value")
                    .with_repetition(Repetition::REPEATED)
                    .with_fields(vec![key_type, value_type])
                    .build();
                let entry = entry.map_err(text)?.into();
                let kind = NodeKind::Map(inner.repetition, Box::new((key, value)));
                (group(vec![entry], Some((LogicalType::Map, ConvertedType::MAP))), kind)
            }
            _ => {
                let (ty, values) = leaf(name, schema, repetition)?;
                let column = Column::new(values, levels.definition, levels.repetition);
                self.columns.push(column);
                (Ok(ty), NodeKind::Leaf(self.columns.len() - 1))
            }
        };
        // Where null is allowed, it stays null.
        let default = schema.default_value().filter(|_| !is_optional).cloned();
        let node = Node { name: name.to_owned(), is_optional, default, definition: levels.definition, kind };
        Ok((ty.map_err(text)?.into(), node))
    }

    /// The group within a list.
    fn list(&mut self, element: &Schema, levels: Levels) -> Result<(TypePtr, NodeKind), String> {
        let inner = levels.repeated();
        if !self.has_element_level {
            let (ty, node) = self.part("array", element, Some(Repetition::REPEATED), inner)?;
            return Ok((ty, NodeKind::List(inner.repetition, Box::new(node))));
        }
        let (ty, node) = self.part("element", element, None, inner)?;
        let list =
            Type::group_type_builder("list").with_repetition(Repetition::REPEATED).with_fields(vec![ty]);
        Ok((list.build().map_err(text)?.into(), NodeKind::List(inner.repetition, Box::new(node))))
    }
}

/// A list of entries, whose values come from a map.
fn entries(list: NodeKind) -> NodeKind {
    if let NodeKind::List(repetition, entry) = list {
        if let Node { kind: NodeKind::Struct(fields), .. } = *entry
            && let Ok([key, value]) = <[Node; 2]>::try_from(fields)
        {
            return NodeKind::Map(repetition, Box::new((key, value)));
        }
        unreachable!("an entry has a key and a value");
    }
    list
}

fn leaf(name: &str, schema: &Schema, repetition: Repetition) -> Result<(Type, Values), String> {
    let (physical, values) = match schema.kind() {
        Kind::Boolean => (Physical::BOOLEAN, Values::Boolean(Vec::new())),
        Kind::Int8 | Kind::Int16 | Kind::Int32 => (Physical::INT32, Values::Int32(Vec::new())),
        Kind::Int64 => (Physical::INT64, Values::Int64(Vec::new())),
        Kind::Float32 => (Physical::FLOAT, Values::Float(Vec::new())),
        Kind::Float64 => (Physical::DOUBLE, Values::Double(Vec::new())),
        _ => (Physical::BYTE_ARRAY, Values::Bytes { data: Vec::new(), ends: Vec::new() }),
    };
    let builder = Type::primitive_type_builder(name, physical).with_repetition(repetition);
    let logical = match (schema.kind(), Logical::of(schema)) {
        (Kind::Bytes, Some(Logical::Decimal)) => {
            let scale = logical::scale(schema).map_err(|error| error.to_string())?;
            let precision =
                schema.parameter("connect.decimal.precision").and_then(|number| number.parse().ok());
            let precision = precision.unwrap_or(PRECISION_DEFAULT).max(scale);
            let logical = LogicalType::decimal(scale, precision);
            let builder =
                builder.with_precision(precision).with_scale(scale).with_logical_type(Some(logical));
            return Ok((builder.build().map_err(text)?, values));
        }
        (Kind::String, _) => Some(LogicalType::String),
        (Kind::Int32, Some(Logical::Date)) => Some(LogicalType::Date),
        (Kind::Int32, Some(Logical::Time)) => Some(LogicalType::time(true, TimeUnit::MILLIS)),
        (Kind::Int64, Some(Logical::Timestamp)) => Some(LogicalType::timestamp(true, TimeUnit::MILLIS)),
        _ => None,
    };
    Ok((builder.with_logical_type(logical).build().map_err(text)?, values))
}
