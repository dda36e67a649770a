//! `array_agg` and `string_agg` over a window. Each row gets a copy of its frame, so the result grows with the square of the rows.

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::error::Result;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature};
use datafusion::scalar::ScalarValue;

use super::check;
use super::estimate::array_bytes;

#[derive(Debug, PartialEq, Eq, Hash)]
struct Collector {
    inner: Arc<AggregateUDF>,
    bytes_max: usize,
}

#[derive(Debug)]
struct Frame {
    inner: Box<dyn Accumulator>,
    rows: usize,
    bytes: usize,
    bytes_max: usize,
}

/// The same function, which fails if the bytes of a frame times its rows are more than `bytes_max`.
pub(super) fn collector(inner: Arc<AggregateUDF>, bytes_max: usize) -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::new_from_impl(Collector { inner, bytes_max }))
}

impl AggregateUDFImpl for Collector {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(types)
    }

    fn return_field(&self, fields: &[FieldRef]) -> Result<FieldRef> {
        self.inner.return_field(fields)
    }

    fn accumulator(&self, arguments: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Frame {
            inner: self.inner.accumulator(arguments)?,
            rows: 0,
            bytes: 0,
            bytes_max: self.bytes_max,
        }))
    }
}

fn frame_bytes(arguments: &[ArrayRef]) -> usize {
    // Only `string_agg` has two arguments, and its result has no offset for each item.
    let offset_bytes = if arguments.len() == 2 { size_of::<i32>() } else { 0 };
    arguments.iter().map(|array| array_bytes(array).saturating_sub(offset_bytes * array.len())).sum()
}

impl Accumulator for Frame {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.rows += values[0].len();
        self.bytes += frame_bytes(values);
        check("array_agg or string_agg with OVER", self.rows.saturating_mul(self.bytes), self.bytes_max)?;
        self.inner.update_batch(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.rows = self.rows.saturating_sub(values[0].len());
        self.bytes = self.bytes.saturating_sub(frame_bytes(values));
        self.inner.retract_batch(values)
    }

    fn supports_retract_batch(&self) -> bool {
        self.inner.supports_retract_batch()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.inner.evaluate()
    }

    fn size(&self) -> usize {
        self.inner.size()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.inner.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.inner.merge_batch(states)
    }
}
