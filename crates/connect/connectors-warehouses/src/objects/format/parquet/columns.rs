//! Records spread over columns.

use ::parquet::column::writer::ColumnWriter;
use ::parquet::data_type::ByteArray;
use ::parquet::errors::{ParquetError, Result as ParquetResult};
use ottla_connect_data::{Bytes, Value, java_class};

use super::schema::{Node, NodeKind};

/// The records of a row group.
#[derive(Debug)]
pub(super) struct Columns {
    columns: Vec<Column>,
    rows: usize,
    /// About the memory that the columns take.
    bytes: usize,
}

/// All values at one place of the records.
#[derive(Debug, Clone)]
pub(crate) struct Column {
    pub(crate) values: Values,
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    definition_max: i16,
    repetition_max: i16,
}

/// Values of one type, without nulls.
#[derive(Debug, Clone)]
pub(crate) enum Values {
    Boolean(Vec<bool>),
    Int32(Vec<i32>),
    Int64(Vec<i64>),
    Float(Vec<f32>),
    Double(Vec<f64>),
    /// One after another, and where each ends.
    Bytes {
        data: Vec<u8>,
        ends: Vec<usize>,
    },
}

impl Columns {
    pub(super) const fn new(columns: Vec<Column>) -> Self {
        Self { columns, rows: 0, bytes: 0 }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.rows == 0
    }

    pub(super) const fn held_bytes(&self) -> usize {
        self.bytes
    }

    /// The columns, which are empty again.
    pub(super) fn take(&mut self) -> Vec<Column> {
        (self.rows, self.bytes) = (0, 0);
        let empty = self.columns.iter().map(Column::emptied).collect();
        std::mem::replace(&mut self.columns, empty)
    }

    /// Adds a record. One that does not suit the schema leaves nothing behind.
    pub(super) fn add(&mut self, root: &Node, value: &Value) -> Result<(), String> {
        let before = self.bytes;
        if let Err(error) = self.add_part(root, value, 0) {
            self.columns.iter_mut().for_each(|column| column.truncate(self.rows));
            self.bytes = before;
            return Err(error);
        }
        self.rows += 1;
        Ok(())
    }

    fn add_part(&mut self, node: &Node, value: &Value, repetition: i16) -> Result<(), String> {
        let value = match &node.default {
            Some(default) if value.is_null() => default,
            _ => value,
        };
        let at = |error: String| if node.name.is_empty() { error } else { format!("{}: {error}", node.name) };
        match (&node.kind, value) {
            (_, Value::Null) if node.is_optional => self.add_absent(node, node.definition - 1, repetition),
            (_, Value::Null) => {
                return Err(at("the value is null, but the schema does not allow it".to_owned()));
            }
            (NodeKind::Leaf(column), _) => {
                self.bytes += self.columns[*column].add(value, node.definition, repetition).map_err(at)?;
            }
            (NodeKind::Struct(fields), Value::Struct(row)) if fields.len() == row.values().len() => {
                for (field, value) in fields.iter().zip(row.values()) {
                    self.add_part(field, value, repetition).map_err(at)?;
                }
            }
            (NodeKind::List(inner, element), Value::Array(values)) => {
                for (place, value) in values.iter().enumerate() {
                    self.add_part(element, value, if place == 0 { repetition } else { *inner })
                        .map_err(at)?;
                }
                if values.is_empty() {
                    self.add_absent(element, node.definition, repetition);
                }
            }
            (NodeKind::Map(inner, parts), Value::Map(entries)) => {
                for (place, (key, value)) in entries.iter().enumerate() {
                    let repetition = if place == 0 { repetition } else { *inner };
                    self.add_part(&parts.0, key, repetition).map_err(at)?;
                    self.add_part(&parts.1, value, repetition).map_err(at)?;
                }
                if entries.is_empty() {
                    self.add_absent(&parts.0, node.definition, repetition);
                    self.add_absent(&parts.1, node.definition, repetition);
                }
            }
            _ => return Err(at(format!("{} does not match the schema", java_class(value)))),
        }
        Ok(())
    }

    /// Notes in all columns of a part that it ends at this level.
    fn add_absent(&mut self, node: &Node, definition: i16, repetition: i16) {
        match &node.kind {
            NodeKind::Leaf(column) => {
                self.columns[*column].add_levels(definition, repetition);
                self.bytes += 2 * size_of::<i16>();
            }
            NodeKind::Struct(fields) => {
                fields.iter().for_each(|field| self.add_absent(field, definition, repetition));
            }
            NodeKind::List(_, element) => self.add_absent(element, definition, repetition),
            NodeKind::Map(_, parts) => {
                self.add_absent(&parts.0, definition, repetition);
                self.add_absent(&parts.1, definition, repetition);
            }
        }
    }
}

impl Column {
    pub(crate) const fn new(values: Values, definition_max: i16, repetition_max: i16) -> Self {
        Self { values, definitions: Vec::new(), repetitions: Vec::new(), definition_max, repetition_max }
    }

    fn emptied(&self) -> Self {
        let values = match self.values {
            Values::Boolean(_) => Values::Boolean(Vec::new()),
            Values::Int32(_) => Values::Int32(Vec::new()),
            Values::Int64(_) => Values::Int64(Vec::new()),
            Values::Float(_) => Values::Float(Vec::new()),
            Values::Double(_) => Values::Double(Vec::new()),
            Values::Bytes { .. } => Values::Bytes { data: Vec::new(), ends: Vec::new() },
        };
        Self::new(values, self.definition_max, self.repetition_max)
    }

    /// Adds a value, and returns about how many bytes it takes.
    fn add(&mut self, value: &Value, definition: i16, repetition: i16) -> Result<usize, String> {
        let size = match (&mut self.values, value) {
            (Values::Boolean(values), Value::Boolean(value)) => push(values, *value),
            (Values::Int32(values), Value::Int8(value)) => push(values, (*value).into()),
            (Values::Int32(values), Value::Int16(value)) => push(values, (*value).into()),
            (Values::Int32(values), Value::Int32(value)) => push(values, *value),
            (Values::Int64(values), Value::Int64(value)) => push(values, *value),
            (Values::Float(values), Value::Float32(value)) => push(values, *value),
            (Values::Double(values), Value::Float64(value)) => push(values, *value),
            (Values::Bytes { data, ends }, Value::Bytes(_) | Value::String(_)) => {
                let bytes = match value {
                    Value::Bytes(bytes) => &**bytes,
                    _ => value.as_str().unwrap_or_default().as_bytes(),
                };
                data.extend_from_slice(bytes);
                push(ends, data.len()) + bytes.len()
            }
            _ => return Err(format!("{} does not match the schema", java_class(value))),
        };
        self.add_levels(definition, repetition);
        Ok(size + 2 * size_of::<i16>())
    }

    /// Notes where a value, or the lack of one, stands in its record.
    pub(crate) fn add_levels(&mut self, definition: i16, repetition: i16) {
        self.definitions.push(definition);
        self.repetitions.push(repetition);
    }

    /// Removes what belongs to records after the first `rows`. Only the last one can.
    fn truncate(&mut self, rows: usize) {
        let starts = self.repetitions.iter().filter(|level| **level == 0).count();
        if starts <= rows {
            return;
        }
        let start = self.repetitions.iter().rposition(|level| *level == 0).unwrap_or_default();
        let removed = self.definitions[start..].iter().filter(|level| **level == self.definition_max).count();
        self.definitions.truncate(start);
        self.repetitions.truncate(start);
        match &mut self.values {
            Values::Boolean(values) => values.truncate(values.len() - removed),
            Values::Int32(values) => values.truncate(values.len() - removed),
            Values::Int64(values) => values.truncate(values.len() - removed),
            Values::Float(values) => values.truncate(values.len() - removed),
            Values::Double(values) => values.truncate(values.len() - removed),
            Values::Bytes { data, ends } => {
                ends.truncate(ends.len() - removed);
                data.truncate(ends.last().copied().unwrap_or_default());
            }
        }
    }

    /// Writes the column into its place of a row group.
    pub(crate) fn write(self, writer: &mut ColumnWriter<'_>) -> ParquetResult<()> {
        let definitions = (self.definition_max > 0).then_some(&*self.definitions);
        let repetitions = (self.repetition_max > 0).then_some(&*self.repetitions);
        let written = match (writer, self.values) {
            (ColumnWriter::BoolColumnWriter(writer), Values::Boolean(values)) => {
                writer.write_batch(&values, definitions, repetitions)
            }
            (ColumnWriter::Int32ColumnWriter(writer), Values::Int32(values)) => {
                writer.write_batch(&values, definitions, repetitions)
            }
            (ColumnWriter::Int64ColumnWriter(writer), Values::Int64(values)) => {
                writer.write_batch(&values, definitions, repetitions)
            }
            (ColumnWriter::FloatColumnWriter(writer), Values::Float(values)) => {
                writer.write_batch(&values, definitions, repetitions)
            }
            (ColumnWriter::DoubleColumnWriter(writer), Values::Double(values)) => {
                writer.write_batch(&values, definitions, repetitions)
            }
            (ColumnWriter::ByteArrayColumnWriter(writer), Values::Bytes { data, ends }) => {
                writer.write_batch(&pieces(data, &ends), definitions, repetitions)
            }
            (ColumnWriter::FixedLenByteArrayColumnWriter(writer), Values::Bytes { data, ends }) => {
                writer.write_batch(&pieces(data, &ends), definitions, repetitions)
            }
            _ => Err(ParquetError::General(
                "internal error: the values of a column do not have the type of its Parquet schema"
                    .to_owned(),
            )),
        };
        written.map(|_| ())
    }
}

fn pieces<T: From<ByteArray>>(data: Vec<u8>, ends: &[usize]) -> Vec<T> {
    let data = Bytes::from(data);
    let starts = std::iter::once(0).chain(ends.iter().copied());
    starts.zip(ends).map(|(start, end)| ByteArray::from(data.slice(start..*end)).into()).collect()
}

fn push<T>(values: &mut Vec<T>, value: T) -> usize {
    values.push(value);
    size_of::<T>()
}
