//! The layout of a topic whose columns `CREATE SOURCE` has declared.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::sql::sqlparser::ast;
use serde_json::Value;

use super::arrays::field_of;
use super::layout::{Column, Extras, Layout, Origin};
use super::nested::Members;
use super::sample::Sample;
use super::stored::kind_json;
use super::typing::Kinds;
use super::values::{Kind, MILLIS};
use crate::dialect::{TableFacts, type_parts};
use crate::error::{QueryError, Result};
use crate::functions::Context;
use crate::functions::types::list_of;
use crate::relations::source::{FieldType, SourceSpec};
use crate::settings::TypeRules;

#[derive(Debug, Clone, Default)]
pub(crate) struct SourceFields {
    columns: Vec<Column>,
    arrays: Kinds,
    pub(crate) nested: Members,
    key: Vec<String>,
    has_changes: bool,
    has_schemas: bool,
}

/// The kind of a type or of its items, and whether it is an array.
fn kind_of(written: &ast::DataType) -> Result<(Kind, bool)> {
    let (name, numbers, is_array) = type_parts(written);
    if name == "vector" && !is_array {
        return Ok((Kind::Double, true));
    }

    let kind = match (&*name, &numbers[..]) {
        ("bool", _) => Kind::Bool,
        ("int2" | "int4", _) => Kind::Int,
        ("int8", _) => Kind::Long,
        ("float4" | "float8", _) => Kind::Double,
        ("numeric", []) => Kind::ANY_DECIMAL,
        ("numeric", &[precision @ 1..=38, ref scale @ ..])
            if scale.iter().all(|scale| *scale <= precision) =>
        {
            Kind::decimal(precision, scale.first().copied().unwrap_or(0), false)
        }
        ("text" | "varchar" | "bpchar" | "uuid", _) => Kind::Text,
        ("json" | "jsonb", _) => Kind::Json,
        ("date", _) => Kind::Date,
        ("time", _) => Kind::Time { unit: MILLIS },
        ("timestamp", _) => Kind::Timestamp { unit: MILLIS },
        ("timestamptz", _) => Kind::INSTANT,
        ("bytea", _) if !is_array => Kind::Bytes,
        ("interval", _) if !is_array => Kind::Interval,
        _ => return Err(QueryError::unsupported(format!("the type {written} in a source"))),
    };
    Ok((kind, is_array))
}

fn nested_type(field: &FieldType) -> Result<Value> {
    match field {
        FieldType::Plain(written) => {
            kind_of(written).map(|(kind, is_array)| kind_json(if is_array { Kind::Json } else { kind }))
        }
        FieldType::Struct(fields) => {
            fields.iter().map(|(name, field)| Ok((name, nested_type(field)?))).collect()
        }
    }
}

impl SourceFields {
    pub(crate) fn of(spec: &SourceSpec) -> Result<Self> {
        let mut fields = Self {
            key: spec.key.clone(),
            has_changes: spec.has_changes,
            has_schemas: spec.has_schemas,
            ..Self::default()
        };
        for (name, field) in spec.fields() {
            let mut kind = Kind::Json;
            match field {
                FieldType::Struct(_) => _ = fields.nested.insert(name.clone(), nested_type(field)?),
                FieldType::Plain(written) => match kind_of(written)? {
                    (item, true) => _ = fields.arrays.insert(name.clone(), item),
                    (own, false) => kind = own,
                },
            }
            fields.columns.push(Column { name: name.clone(), kind, origin: Origin::Field(name.clone()) });
        }
        Ok(fields)
    }

    pub(crate) fn types(&self, context: &Context) -> Vec<(String, DataType)> {
        let type_of = |Column { name, kind, .. }: &Column| match self.arrays.get(name) {
            Some(item) => list_of(item.data_type(context.zone())),
            None => kind.data_type(context.zone()),
        };
        self.columns.iter().map(|column| (column.name.clone(), type_of(column))).collect()
    }

    /// The sample tells only how the records are written.
    pub(super) fn layout(&self, sample: &Sample) -> Layout {
        let guessed = Layout::new(sample, None, self.has_changes);
        let layout = Layout {
            fields: self.columns.clone(),
            arrays: self.arrays.clone(),
            nested: self.nested.clone(),
            primary_key: self.key.clone(),
            unwraps_changes: self.has_changes,
            has_value_schemas: self.has_schemas || guessed.has_value_schemas,
            is_declared: true,
            ignores_case: true,
            type_rules: TypeRules::Current,
            problems: Vec::from_iter(sample.problem.clone()),
            misordered: Vec::new(),
            stated: Kinds::new(),
            guesses: Default::default(),
            ..guessed
        };
        Layout { is_enveloped: layout.is_enveloped && !layout.declares_envelope(), ..layout }
    }
}

/// The table of a source whose topic may not exist yet.
pub(crate) fn without_records(
    spec: &SourceSpec,
    context: &Context,
) -> Result<(Arc<dyn TableProvider>, TableFacts)> {
    let layout = SourceFields::of(spec)?.layout(&Sample::default());
    let fields = Vec::from_iter(
        layout.columns(Extras::ALL).iter().map(|column| field_of(column, &layout.arrays, context.zone())),
    );
    Ok((
        Arc::new(MemTable::try_new(Schema::new(fields).into(), vec![Vec::new()])?),
        TableFacts { keys: Vec::new(), nested: layout.nested },
    ))
}

/// What a view stores of a source without records.
#[cfg(test)]
pub(crate) fn stored_layout(text: &str) -> Value {
    let layout = SourceFields::of(&SourceSpec::parse(text).unwrap()).unwrap().layout(&Sample::default());
    super::StoredLayout::new(&layout, Extras::ALL, true, &Default::default()).to_json()
}
