//! Guards `array_agg` and `string_agg` where their results are much larger than their items.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::error::Result;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature};
use datafusion::scalar::ScalarValue;

use super::estimate::array_bytes;
use super::{Account, check};

#[derive(Debug, PartialEq, Eq, Hash)]
struct Collector {
    inner: Arc<AggregateUDF>,
    budget: Budget,
}

#[derive(Debug)]
struct Collection {
    inner: Box<dyn Accumulator>,
    budget: Budget,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Budget {
    /// Each row of a window gets a copy of its frame, so the result grows with the square of the rows.
    Frame { rows: usize, bytes: usize, bytes_max: usize },
    /// The total has the delimiters of all groups.
    Delimiters(Account),
}

/// The same function, which fails if the bytes of a frame times its rows are more than `bytes_max`.
pub(super) fn of_window(inner: Arc<AggregateUDF>, bytes_max: usize) -> Arc<AggregateUDF> {
    let budget = Budget::Frame { rows: 0, bytes: 0, bytes_max };
    Arc::new(AggregateUDF::new_from_impl(Collector { inner, budget }))
}

/// The same `string_agg`, which fails if its delimiters add more than one call may.
pub(super) fn of_groups(inner: Arc<AggregateUDF>, account: Account) -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::new_from_impl(Collector { inner, budget: Budget::Delimiters(account) }))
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
        Ok(Box::new(Collection { inner: self.inner.accumulator(arguments)?, budget: self.budget.clone() }))
    }

    fn state_fields(&self, arguments: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        self.inner.state_fields(arguments)
    }
}

fn frame_bytes(arguments: &[ArrayRef]) -> usize {
    // Only `string_agg` has two arguments, and its result has no offset for each item.
    let offset_bytes = if arguments.len() == 2 { size_of::<i32>() } else { 0 };
    arguments.iter().map(|array| array_bytes(array).saturating_sub(offset_bytes * array.len())).sum()
}

impl Accumulator for Collection {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        match &mut self.budget {
            Budget::Frame { rows, bytes, bytes_max } => {
                *rows += values[0].len();
                *bytes += frame_bytes(values);
                check("array_agg or string_agg with OVER", rows.saturating_mul(*bytes), *bytes_max)?;
            }
            Budget::Delimiters(Account { limits, total, .. }) => {
                let bytes = array_bytes(&values[1]);
                check("string_agg", total.fetch_add(bytes, Ordering::SeqCst) + bytes, limits.growth_bytes)?;
            }
        }
        self.inner.update_batch(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        if let Budget::Frame { rows, bytes, .. } = &mut self.budget {
            *rows = rows.saturating_sub(values[0].len());
            *bytes = bytes.saturating_sub(frame_bytes(values));
        }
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
