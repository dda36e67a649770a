//! Parquet with flat columns that may be null. Lists and objects have the logical type JSON.

use std::io::{self, Write};
use std::sync::Arc;

use jiff::civil::Time;
use ottla_decimal::Decimal;
use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, FixedLenByteArray};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type;

use crate::cell::{EPOCH, text_of};
use crate::{Cell, Column, ColumnType};

/// A row group ends with the row that reaches so many bytes in memory.
const GROUP_BYTES: usize = 32 << 20;
/// The digits that 128 bits hold. Few readers take more.
pub(super) const PRECISION_MAX: u8 = 38;

pub(super) struct ParquetWriter<W: Write + Send> {
    file: SerializedFileWriter<W>,
    chunks: Vec<Chunk>,
    held_bytes: usize,
}

/// The cells of a column in the open row group. Its type decides which one list of values is used.
#[derive(Default)]
struct Values {
    /// 0 for null, else 1.
    levels: Vec<i16>,
    booleans: Vec<bool>,
    days: Vec<i32>,
    longs: Vec<i64>,
    doubles: Vec<f64>,
    decimals: Vec<FixedLenByteArray>,
    bytes: Vec<ByteArray>,
}

struct Chunk {
    column_type: ColumnType,
    values: Values,
}

impl<W: Write + Send> ParquetWriter<W> {
    pub(super) fn new(names: &[String], columns: &[Column], out: W) -> io::Result<Self> {
        let mut fields = Vec::new();
        let mut chunks = Vec::new();
        for (name, column) in names.iter().zip(columns) {
            let column_type = match column.column_type {
                ColumnType::Decimal { precision, .. } if precision > PRECISION_MAX => ColumnType::Json,
                other => other,
            };
            fields.push(Arc::new(field(name, column_type)?));
            chunks.push(Chunk { column_type, values: Values::default() });
        }
        let schema = Type::group_type_builder("schema").with_fields(fields).build()?;
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
        let file = SerializedFileWriter::new(out, schema.into(), properties.into())?;
        Ok(Self { file, chunks, held_bytes: 0 })
    }

    pub(super) fn write_row(&mut self, names: &[String], cells: &[Cell<'_>]) -> io::Result<()> {
        for ((chunk, cell), name) in self.chunks.iter_mut().zip(cells).zip(names) {
            self.held_bytes += chunk.push(cell).ok_or_else(|| {
                let (value, column_type) = (cell.to_json(), chunk.column_type);
                let message = format!("{value} does not fit the column {name} of type {column_type:?}");
                io::Error::new(io::ErrorKind::InvalidInput, message)
            })?;
        }
        if self.held_bytes >= GROUP_BYTES {
            self.end_group()?;
        }
        Ok(())
    }

    fn end_group(&mut self) -> Result<(), ParquetError> {
        if std::mem::take(&mut self.held_bytes) == 0 {
            return Ok(());
        }
        let mut group = self.file.next_row_group()?;
        for chunk in &mut self.chunks {
            let Some(mut writer) = group.next_column()? else { break };
            std::mem::take(&mut chunk.values).write(writer.untyped())?;
            writer.close()?;
        }
        group.close().map(drop)
    }

    pub(super) fn out(&mut self) -> &mut W {
        self.file.inner_mut()
    }

    pub(super) fn finish(mut self) -> io::Result<W> {
        self.end_group()?;
        Ok(self.file.into_inner()?)
    }
}

fn field(name: &str, column_type: ColumnType) -> Result<Type, ParquetError> {
    let unit = TimeUnit::MICROS;
    let builder =
        |physical| Type::primitive_type_builder(name, physical).with_repetition(Repetition::OPTIONAL);
    let (physical, logical) = match column_type {
        ColumnType::Boolean => (Physical::BOOLEAN, None),
        ColumnType::Integer => (Physical::INT64, None),
        ColumnType::Double => (Physical::DOUBLE, None),
        ColumnType::Decimal { precision, scale } => {
            let (precision, scale) = (i32::from(precision), i32::from(scale));
            let builder = builder(Physical::FIXED_LEN_BYTE_ARRAY).with_length(16);
            let builder = builder.with_precision(precision).with_scale(scale);
            return builder.with_logical_type(Some(LogicalType::decimal(scale, precision))).build();
        }
        ColumnType::Text => (Physical::BYTE_ARRAY, Some(LogicalType::String)),
        ColumnType::Bytes => (Physical::BYTE_ARRAY, None),
        ColumnType::Date => (Physical::INT32, Some(LogicalType::Date)),
        ColumnType::Time => (Physical::INT64, Some(LogicalType::time(false, unit))),
        ColumnType::Timestamp | ColumnType::DateTime => {
            let is_adjusted_to_u_t_c = column_type == ColumnType::Timestamp;
            (Physical::INT64, Some(LogicalType::timestamp(is_adjusted_to_u_t_c, unit)))
        }
        ColumnType::Json => (Physical::BYTE_ARRAY, Some(LogicalType::Json)),
    };
    builder(physical).with_logical_type(logical).build()
}

impl Chunk {
    /// Adds a cell, and returns about how much memory it takes; `None` if it does not fit the column.
    fn push(&mut self, cell: &Cell<'_>) -> Option<usize> {
        /// What a value on the heap takes besides its bytes.
        const ALLOCATION: usize = 64;
        let values = &mut self.values;
        values.levels.push(i16::from(*cell != Cell::Null));
        let mut push_bytes = |bytes: Vec<u8>| {
            let size = bytes.len() + ALLOCATION;
            values.bytes.push(bytes.into());
            Some(size)
        };
        match (self.column_type, cell) {
            (_, Cell::Null) => {}
            (ColumnType::Text, cell) => return push_bytes(text_of(&cell.to_json()).as_bytes().to_vec()),
            (ColumnType::Json, cell) => return push_bytes(cell.to_json().to_string().into_bytes()),
            (ColumnType::Bytes, Cell::Bytes(bytes)) => return push_bytes(bytes.to_vec()),
            (ColumnType::Decimal { precision, scale }, Cell::Number(_) | Cell::Integer(_)) => {
                let number = Decimal::parse_exact(&cell.to_json().to_string(), scale.into())?;
                let unscaled = number.rescaled(precision.into(), scale.into())?.digits;
                values.decimals.push(unscaled.to_be_bytes().to_vec().into());
                return Some(ALLOCATION);
            }
            (ColumnType::Boolean, Cell::Boolean(value)) => values.booleans.push(*value),
            (ColumnType::Integer, Cell::Integer(value)) => values.longs.push(*value),
            (ColumnType::Integer, Cell::Number(text)) => values.longs.push(text.parse().ok()?),
            (ColumnType::Double, Cell::Double(value)) => values.doubles.push(*value),
            (ColumnType::Double, Cell::Number(text)) => values.doubles.push(text.parse().ok()?),
            (ColumnType::Date, Cell::Date(date)) => values.days.push(date.since(EPOCH).ok()?.get_days()),
            (ColumnType::Time, Cell::Time(time)) => {
                values.longs.push(time.duration_since(Time::MIN).as_micros().try_into().ok()?);
            }
            (ColumnType::Timestamp, Cell::Timestamp(time)) => values.longs.push(time.as_microsecond()),
            (ColumnType::DateTime, Cell::DateTime(time)) => {
                values.longs.push(time.duration_since(EPOCH.into()).as_micros().try_into().ok()?);
            }
            _ => return None,
        }
        Some(10)
    }
}

impl Values {
    fn write(&self, writer: &mut ColumnWriter<'_>) -> Result<usize, ParquetError> {
        let levels = Some(self.levels.as_slice());
        match writer {
            ColumnWriter::BoolColumnWriter(writer) => writer.write_batch(&self.booleans, levels, None),
            ColumnWriter::Int32ColumnWriter(writer) => writer.write_batch(&self.days, levels, None),
            ColumnWriter::Int64ColumnWriter(writer) => writer.write_batch(&self.longs, levels, None),
            ColumnWriter::DoubleColumnWriter(writer) => writer.write_batch(&self.doubles, levels, None),
            ColumnWriter::ByteArrayColumnWriter(writer) => writer.write_batch(&self.bytes, levels, None),
            ColumnWriter::FixedLenByteArrayColumnWriter(writer) => {
                writer.write_batch(&self.decimals, levels, None)
            }
            ColumnWriter::Int96ColumnWriter(_) | ColumnWriter::FloatColumnWriter(_) => {
                unreachable!("no column has this type")
            }
        }
    }
}
