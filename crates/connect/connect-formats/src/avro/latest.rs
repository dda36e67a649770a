//! Compares the schema of records with the subject's latest one, with which `use.latest.version` writes them.

use ottla_connect_data::logical::{Logical, TimeUnit, scale};
use ottla_connect_data::{DataError, Kind, Schema};
use ottla_schema::Json;
use ottla_schema::avro::{Avro, Kind as AvroKind, Type};

use super::super::warnings::TopicWarnings;
use super::names::is_union;
use super::options::AvroOptions;
use super::write_value::suits;

/// Warns of fields that the Avro type lacks.
///
/// # Errors
///
/// A number would mean something else: Avro's type has another scale or unit.
pub(super) fn check(
    options: AvroOptions,
    avro: &Avro,
    id: usize,
    schema: &Schema,
    warnings: &TopicWarnings,
) -> Result<(), DataError> {
    let inner = |id: usize, schema: &Schema| check(options, avro, id, schema, warnings);
    let ty = &avro.types[id];
    match (&ty.kind, schema.kind()) {
        (AvroKind::Union(_), _) if is_union(schema) => {
            schema.fields().iter().try_for_each(|member| inner(id, &member.schema))
        }
        (AvroKind::Union(types), _) => {
            let kind = |id: &&usize| &avro.types[**id].kind;
            let others: Vec<&usize> = types.iter().filter(|id| !matches!(kind(id), AvroKind::Null)).collect();
            let chosen = others.iter().find(|id| others.len() == 1 || suits(options, kind(id), schema));
            chosen.map_or(Ok(()), |id| inner(**id, schema))
        }
        (AvroKind::Record { fields, .. }, Kind::Struct(own)) => {
            for field in own {
                let name = options.name(&field.name);
                match fields.iter().find(|known| known.name == name) {
                    Some(known) => inner(known.schema, &field.schema)
                        .map_err(|error| DataError::new(format!("{name}: {error}")))?,
                    None => warnings.add_left_out(&field.name),
                }
            }
            Ok(())
        }
        (AvroKind::Array(items), Kind::Array(element)) | (AvroKind::Map(items), Kind::Map(_, element)) => {
            inner(*items, element)
        }
        (AvroKind::Array(entry), Kind::Map(key, value)) => match &avro.types[*entry].kind {
            AvroKind::Record { fields, .. } => {
                fields.iter().zip([key, value]).try_for_each(|(field, schema)| inner(field.schema, schema))
            }
            _ => Ok(()),
        },
        _ => match (meaning(schema), avro_meaning(ty)) {
            (Some(own), Some(latest)) if own != latest => Err(DataError::new(format!(
                "the record has {own}, but the subject's latest schema has {latest}; register a schema that suits the record"
            ))),
            _ => Ok(()),
        },
    }
}

/// The scale or the unit of Connect's numbers, in words.
fn meaning(schema: &Schema) -> Option<String> {
    match Logical::of(schema) {
        Some(Logical::Decimal) => Some(format!("the scale {}", scale(schema).ok()?)),
        _ => Some(TimeUnit::of(schema)?.name().to_owned()),
    }
}

/// The same of Avro's.
fn avro_meaning(ty: &Type) -> Option<String> {
    let text = |key: &str| ty.own.get(key).and_then(Json::as_str);
    let unit = match text("logicalType").and_then(|name| name.rsplit('-').next()) {
        Some("decimal") => {
            let scale = ty.own.get("scale").map_or_else(|| "0".to_owned(), ToString::to_string);
            return Some(format!("the scale {scale}"));
        }
        Some("date") => TimeUnit::Days,
        Some("millis") => TimeUnit::Milliseconds,
        Some("micros") => TimeUnit::Microseconds,
        Some("nanos") => TimeUnit::Nanoseconds,
        _ => TimeUnit::of(&Schema::new(Kind::Int64).named(text("connect.name")?))?,
    };
    Some(unit.name().to_owned())
}
