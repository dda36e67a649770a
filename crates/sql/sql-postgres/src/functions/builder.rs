//! Collects cells into an array of Arrow.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, BinaryBuilder, BooleanBuilder, Decimal128Builder, Float64Builder, Int64Builder,
    IntervalMonthDayNanoBuilder, LargeStringBuilder, ListArray, StringBuilder, StructArray, make_array,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano};

use super::numbers::{out_of_range, rescaled};
use crate::cells::{Cell, convert};
use crate::error::{QueryError, Result, code};

thread_local! {
    /// Arrow counts the bytes of texts in 31 bits.
    static BYTES_MAX: std::cell::Cell<usize> = const { std::cell::Cell::new(i32::MAX as usize) };
}

/// What the values of one array may have on this thread.
pub(super) fn bytes_max() -> usize {
    BYTES_MAX.get()
}

/// Lowers [`bytes_max`] for some work, which must not panic.
pub(crate) fn with_bytes_max<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    let before = BYTES_MAX.replace(bytes);
    let result = work();
    BYTES_MAX.set(before);
    result
}

pub(crate) struct Builder<'t> {
    data_type: &'t DataType,
    values: Values<'t>,
    bytes: usize,
    bytes_max: usize,
}

enum Values<'t> {
    Bool(BooleanBuilder),
    /// Also dates and times.
    Whole(Int64Builder),
    Float(Float64Builder),
    Decimal(Decimal128Builder),
    Text(StringBuilder),
    Json(LargeStringBuilder),
    Bytes(BinaryBuilder),
    Interval(IntervalMonthDayNanoBuilder),
    /// The items or the fields, and for each value its length, or `None` for null.
    Nested(Vec<Builder<'t>>, Vec<Option<usize>>),
}

impl<'t> Builder<'t> {
    pub(crate) fn new(data_type: &'t DataType, rows: usize) -> Self {
        let values = match data_type {
            DataType::Boolean => Values::Bool(BooleanBuilder::with_capacity(rows)),
            DataType::Float32 | DataType::Float64 => Values::Float(Float64Builder::with_capacity(rows)),
            DataType::Decimal128(..) => Values::Decimal(Decimal128Builder::with_capacity(rows)),
            DataType::LargeUtf8 => Values::Json(LargeStringBuilder::with_capacity(rows, 0)),
            DataType::Binary => Values::Bytes(BinaryBuilder::with_capacity(rows, 0)),
            DataType::Interval(_) => Values::Interval(IntervalMonthDayNanoBuilder::with_capacity(rows)),
            DataType::List(item) => Values::Nested(vec![Self::new(item.data_type(), rows)], Vec::new()),
            DataType::Struct(fields) => Values::Nested(
                fields.iter().map(|field| Self::new(field.data_type(), rows)).collect(),
                Vec::new(),
            ),
            whole if whole.is_primitive() => Values::Whole(Int64Builder::with_capacity(rows)),
            _ => Values::Text(StringBuilder::with_capacity(rows, 0)),
        };
        Self { data_type, values, bytes: 0, bytes_max: bytes_max() }
    }

    pub(crate) fn push(&mut self, cell: &Cell<'_>) -> Result<()> {
        let value = (!cell.is_null()).then_some(cell);
        self.bytes += cell.bytes().len() + 8 * cell.items().len();
        if self.bytes > self.bytes_max {
            let message = format!(
                "a function result exceeds the maximum of {} MiB per batch",
                self.bytes_max.div_ceil(1 << 20)
            );
            return Err(QueryError::new(code::LIMIT, message));
        }
        match (&mut self.values, self.data_type) {
            (Values::Bool(values), _) => values.append_option(value.map(|cell| *cell == Cell::Bool(true))),
            (Values::Whole(values), _) => values.append_option(value.map(Cell::int)),
            (Values::Float(values), _) => values.append_option(value.map(Cell::float)),
            (Values::Decimal(values), &DataType::Decimal128(precision, scale)) => {
                values.append_option(value.map(|cell| rescaled(cell, precision, scale)).transpose()?);
            }
            (Values::Decimal(values), _) => values.append_null(),
            (Values::Text(values), _) => values.append_option(value.map(Cell::str)),
            (Values::Json(values), _) => values.append_option(value.map(Cell::str)),
            (Values::Bytes(values), _) => values.append_option(value.map(Cell::bytes)),
            (Values::Interval(values), _) => values.append_option(match *cell {
                Cell::Interval(months, days, micros) => {
                    let nanos = micros.checked_mul(1000).ok_or_else(|| out_of_range(self.data_type))?;
                    Some(IntervalMonthDayNano::new(months, days, nanos))
                }
                _ => None,
            }),
            (Values::Nested(parts, lengths), DataType::List(_)) => {
                cell.items().iter().try_for_each(|item| parts[0].push(item))?;
                lengths.push(value.map(|list| list.items().len()));
            }
            (Values::Nested(parts, lengths), _) => {
                for (index, part) in parts.iter_mut().enumerate() {
                    part.push(if let Cell::Record(fields) = cell { &fields[index].1 } else { &Cell::Null })?;
                }
                lengths.push(value.map(|_| 1));
            }
        }
        Ok(())
    }

    /// The builder of integers, dates and times, for a caller that has no cells.
    pub(crate) const fn numbers(&mut self) -> Option<&mut Int64Builder> {
        if let Values::Whole(values) = &mut self.values { Some(values) } else { None }
    }

    pub(crate) fn finish(self) -> Result<ArrayRef> {
        let data_type = self.data_type;
        let array: ArrayRef = match self.values {
            Values::Bool(mut values) => Arc::new(values.finish()),
            Values::Whole(mut values) if matches!(data_type, DataType::Timestamp(..)) => {
                // A cast would move the numbers by the offset of the time zone.
                make_array(values.finish().into_data().into_builder().data_type(data_type.clone()).build()?)
            }
            Values::Whole(mut values) => {
                convert(&values.finish(), data_type).map_err(|_| out_of_range(data_type))?
            }
            Values::Float(mut values) => Arc::new(values.finish()),
            Values::Decimal(mut values) => Arc::new(values.finish().with_data_type(data_type.clone())),
            Values::Text(mut values) => Arc::new(values.finish()),
            Values::Json(mut values) => Arc::new(values.finish()),
            Values::Bytes(mut values) => Arc::new(values.finish()),
            Values::Interval(mut values) => Arc::new(values.finish()),
            Values::Nested(parts, lengths) => {
                let nulls = Some(lengths.iter().map(Option::is_some).collect());
                let mut parts = parts.into_iter().map(Self::finish).collect::<Result<Vec<_>>>()?;
                match data_type {
                    DataType::List(item) => {
                        let offsets =
                            OffsetBuffer::from_lengths(lengths.iter().map(|length| length.unwrap_or(0)));
                        Arc::new(ListArray::try_new(Arc::clone(item), offsets, parts.remove(0), nulls)?)
                    }
                    DataType::Struct(fields) => Arc::new(StructArray::try_new_with_length(
                        fields.clone(),
                        parts,
                        nulls,
                        lengths.len(),
                    )?),
                    _ => unreachable!("only lists and records are nested"),
                }
            }
        };
        Ok(if array.data_type() == data_type { array } else { convert(&array, data_type)? })
    }
}
