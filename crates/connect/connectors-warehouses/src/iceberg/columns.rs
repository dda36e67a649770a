//! Rows spread over the columns of Parquet, each with the id of its field.

use std::sync::Arc;

use parquet::basic::{LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::errors::Result as ParquetResult;
use parquet::schema::types::{Type, TypePtr};

use super::scalar::{Scalar, decimal_bytes};
use super::schema::{Field, Kind};
use crate::objects::format::parquet::columns::{Column, Values};
use crate::tables::Cell;

/// The columns of a file.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) message: TypePtr,
    pub(super) leaves: Vec<Leaf>,
    fields: Vec<Node>,
}

/// A field without parts.
#[derive(Debug)]
pub(super) struct Leaf {
    pub(super) id: i32,
    /// Such as `address.city`.
    pub(super) name: String,
    pub(super) kind: Kind,
    levels: Levels,
}

/// See the levels in Parquet's documentation of nested encoding.
#[derive(Debug, Clone, Copy, Default)]
struct Levels {
    definition: i16,
    repetition: i16,
}

#[derive(Debug)]
struct Node {
    name: String,
    is_required: bool,
    /// Those of a value that is present.
    levels: Levels,
    leaves: std::ops::Range<usize>,
    parts: Vec<Node>,
}

/// The rows of a row group.
pub(super) struct Group<'a> {
    layout: &'a Layout,
    pub(super) columns: Vec<Column>,
    /// For each column. Parquet does not count them.
    pub(super) nans: Vec<i64>,
    pub(super) rows: u32,
}

impl Layout {
    pub(super) fn new(fields: &[Field]) -> Result<Self, String> {
        let mut leaves = Vec::new();
        let mut build = || -> ParquetResult<_> {
            let (types, nodes) = nodes(fields.iter(), "", Levels::default(), &mut leaves)?;
            Ok((Type::group_type_builder("table").with_fields(types).build()?, nodes))
        };
        let (message, fields) =
            build().map_err(|error| format!("the schema cannot be written as Parquet: {error}"))?;
        Ok(Self { message: Arc::new(message), leaves, fields })
    }

    pub(super) fn group(&self) -> Group<'_> {
        let column = |leaf: &Leaf| {
            let values = match physical(&leaf.kind) {
                Physical::BOOLEAN => Values::Boolean(Vec::new()),
                Physical::INT32 => Values::Int32(Vec::new()),
                Physical::INT64 => Values::Int64(Vec::new()),
                Physical::FLOAT => Values::Float(Vec::new()),
                Physical::DOUBLE => Values::Double(Vec::new()),
                _ => Values::Bytes { data: Vec::new(), ends: Vec::new() },
            };
            Column::new(values, leaf.levels.definition, leaf.levels.repetition)
        };
        Group {
            layout: self,
            columns: self.leaves.iter().map(column).collect(),
            nans: vec![0; self.leaves.len()],
            rows: 0,
        }
    }
}

impl Leaf {
    /// Whether it is within a list or a map.
    pub(super) const fn is_repeated(&self) -> bool {
        self.levels.repetition > 0
    }
}

fn nodes<'a>(
    fields: impl IntoIterator<Item = &'a Field>,
    prefix: &str,
    outer: Levels,
    leaves: &mut Vec<Leaf>,
) -> ParquetResult<(Vec<TypePtr>, Vec<Node>)> {
    fields.into_iter().map(|field| node(field, prefix, outer, leaves)).collect()
}

fn node(
    field: &Field,
    prefix: &str,
    outer: Levels,
    leaves: &mut Vec<Leaf>,
) -> ParquetResult<(TypePtr, Node)> {
    let levels = Levels { definition: outer.definition + i16::from(!field.is_required), ..outer };
    let repetition = if field.is_required { Repetition::REQUIRED } else { Repetition::OPTIONAL };
    let (name, first_leaf) = (format!("{prefix}{}", field.name), leaves.len());
    let group = Type::group_type_builder(&field.name).with_repetition(repetition).with_id(Some(field.id));
    let (built, parts) = match &field.kind {
        Kind::Struct(parts) => {
            let (types, parts) = nodes(parts, &format!("{name}."), levels, leaves)?;
            (group.with_fields(types).build()?, parts)
        }
        Kind::List(_) | Kind::Map(..) => {
            let inner = Levels { definition: levels.definition + 1, repetition: levels.repetition + 1 };
            let (types, parts) = nodes(field.kind.parts(), &format!("{name}."), inner, leaves)?;
            let (entry, logical) =
                if parts.len() == 1 { ("list", LogicalType::List) } else { ("key_value", LogicalType::Map) };
            let entry = Type::group_type_builder(entry)
                .with_repetition(Repetition::REPEATED)
                .with_fields(types)
                .build()?;
            (group.with_logical_type(Some(logical)).with_fields(vec![entry.into()]).build()?, parts)
        }
        kind => {
            leaves.push(Leaf { id: field.id, name: name.clone(), kind: kind.clone(), levels });
            (primitive(field, repetition)?, Vec::new())
        }
    };
    Ok((
        Arc::new(built),
        Node { name, is_required: field.is_required, levels, leaves: first_leaf..leaves.len(), parts },
    ))
}

const fn physical(kind: &Kind) -> Physical {
    match kind {
        Kind::Boolean => Physical::BOOLEAN,
        Kind::Int | Kind::Date | Kind::Decimal { precision: ..=9, .. } => Physical::INT32,
        Kind::Long
        | Kind::Time
        | Kind::Timestamp
        | Kind::Zoned
        | Kind::Decimal { precision: 10..=18, .. } => Physical::INT64,
        Kind::Float => Physical::FLOAT,
        Kind::Double => Physical::DOUBLE,
        Kind::Decimal { .. } | Kind::Uuid | Kind::Fixed(_) => Physical::FIXED_LEN_BYTE_ARRAY,
        _ => Physical::BYTE_ARRAY,
    }
}

fn primitive(field: &Field, repetition: Repetition) -> ParquetResult<Type> {
    let builder = Type::primitive_type_builder(&field.name, physical(&field.kind));
    let builder = builder.with_repetition(repetition).with_id(Some(field.id));
    let timestamp = |is_adjusted_to_u_t_c| LogicalType::timestamp(is_adjusted_to_u_t_c, TimeUnit::MICROS);
    let (builder, logical) = match field.kind {
        Kind::Decimal { precision, scale } => {
            let length = if precision > 18 { decimal_bytes(precision) as i32 } else { -1 };
            let (precision, scale) = (precision as i32, scale as i32);
            let builder = builder.with_length(length).with_precision(precision).with_scale(scale);
            (builder, Some(LogicalType::decimal(scale, precision)))
        }
        Kind::Date => (builder, Some(LogicalType::Date)),
        Kind::Time => (builder, Some(LogicalType::time(false, TimeUnit::MICROS))),
        Kind::Timestamp => (builder, Some(timestamp(false))),
        Kind::Zoned => (builder, Some(timestamp(true))),
        Kind::String => (builder, Some(LogicalType::String)),
        Kind::Uuid => (builder.with_length(16), Some(LogicalType::Uuid)),
        Kind::Fixed(length) => (builder.with_length(length as i32), None),
        _ => (builder, None),
    };
    builder.with_logical_type(logical).build()
}

impl Group<'_> {
    /// Adds a row that the table writer has checked. After an error the group is of no use.
    pub(super) fn add(&mut self, cells: &[Cell]) -> Result<(), String> {
        self.rows += 1;
        self.add_fields(&self.layout.fields, cells, 0)
    }

    fn add_fields(&mut self, fields: &[Node], cells: &[Cell], repetition: i16) -> Result<(), String> {
        if fields.len() != cells.len() {
            return Err(format!("a row has {} values for {} fields", cells.len(), fields.len()));
        }
        fields.iter().zip(cells).try_for_each(|(field, cell)| self.add_cell(field, cell, repetition))
    }

    fn add_cell(&mut self, node: &Node, cell: &Cell, repetition: i16) -> Result<(), String> {
        let of_entry = |place: usize| if place == 0 { repetition } else { node.levels.repetition + 1 };
        match (cell, &*node.parts) {
            _ if cell.is_null() && node.is_required => {
                return Err(format!("{} is required, but has no value", node.name));
            }
            _ if cell.is_null() => self.end_at(node, node.levels.definition - 1, repetition),
            (Cell::Struct(cells), parts) => self.add_fields(parts, cells, repetition)?,
            (Cell::List(cells), _) if cells.is_empty() => {
                self.end_at(node, node.levels.definition, repetition)
            }
            (Cell::Map(entries), _) if entries.is_empty() => {
                self.end_at(node, node.levels.definition, repetition)
            }
            (Cell::List(cells), [element]) => {
                for (place, cell) in cells.iter().enumerate() {
                    self.add_cell(element, cell, of_entry(place))?;
                }
            }
            (Cell::Map(entries), [key_node, value_node]) => {
                for (place, (key, value)) in entries.iter().enumerate() {
                    self.add_cell(key_node, key, of_entry(place))?;
                    self.add_cell(value_node, value, of_entry(place))?;
                }
            }
            (_, []) if node.leaves.len() == 1 => {
                let value = Scalar::of(&self.layout.leaves[node.leaves.start].kind, cell)?;
                self.add_value(node.leaves.start, value, repetition)?;
            }
            _ => return Err(format!("a value does not have the type of {}", node.name)),
        }
        Ok(())
    }

    /// Notes in all columns of a field that it ends at this level.
    fn end_at(&mut self, node: &Node, definition: i16, repetition: i16) {
        self.columns[node.leaves.clone()]
            .iter_mut()
            .for_each(|column| column.add_levels(definition, repetition));
    }

    /// Adds a row to a layout whose fields are all required and have no parts.
    pub(super) fn add_plain(&mut self, values: &[Scalar<'_>]) -> Result<(), String> {
        self.rows += 1;
        values.iter().enumerate().try_for_each(|(place, value)| self.add_value(place, *value, 0))
    }

    fn add_value(&mut self, place: usize, value: Scalar<'_>, repetition: i16) -> Result<(), String> {
        let (leaf, column) = (&self.layout.leaves[place], &mut self.columns[place]);
        let wrong = || format!("a value does not have the type of {}", leaf.name);
        match (&mut column.values, value) {
            (Values::Boolean(values), Scalar::Boolean(value)) => values.push(value),
            (Values::Int32(values), Scalar::Integer(number)) => {
                values.push(number.try_into().map_err(|_| wrong())?)
            }
            (Values::Int32(values), Scalar::Decimal(number)) => {
                values.push(number.try_into().map_err(|_| wrong())?)
            }
            (Values::Int64(values), Scalar::Integer(number)) => values.push(number),
            (Values::Int64(values), Scalar::Decimal(number)) => {
                values.push(number.try_into().map_err(|_| wrong())?)
            }
            (Values::Float(values), Scalar::Float(number)) => values.push(number as f32),
            (Values::Double(values), Scalar::Float(number)) => values.push(number),
            (Values::Bytes { data, ends }, _) => {
                match (value, &leaf.kind) {
                    (Scalar::Bytes(bytes), _) => data.extend_from_slice(bytes),
                    (Scalar::Uuid(bytes), _) => data.extend_from_slice(&bytes),
                    (Scalar::Decimal(number), Kind::Decimal { precision, .. }) => {
                        data.extend_from_slice(&number.to_be_bytes()[16 - decimal_bytes(*precision)..]);
                    }
                    _ => return Err(wrong()),
                }
                ends.push(data.len());
            }
            _ => return Err(wrong()),
        }
        self.nans[place] += i64::from(matches!(value, Scalar::Float(number) if number.is_nan()));
        column.add_levels(leaf.levels.definition, repetition);
        Ok(())
    }
}
