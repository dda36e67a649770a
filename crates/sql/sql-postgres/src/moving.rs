//! Aggregates of doubles over a window that moves.
//!
//! DataFusion subtracts each row that leaves the frame. Its rounding errors stay, and so does a NaN. Here a frame is two stacks of
//! partial results instead, so a row that has left is in none of them.

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature};
use datafusion::scalar::ScalarValue;

#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Moving(pub(crate) Arc<AggregateUDF>);

type Factory = Box<dyn Fn() -> Result<Box<dyn Accumulator>> + Send + Sync>;

struct Frame {
    create: Factory,
    /// For each of the older rows, the state of it and the older rows after it. The oldest row is last.
    older: Vec<Vec<ScalarValue>>,
    /// The arguments of the newer rows, as they came.
    newer: Vec<Vec<ArrayRef>>,
    of_newer: Box<dyn Accumulator>,
}

impl AggregateUDFImpl for Moving {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.0.return_type(types)
    }

    fn accumulator(&self, arguments: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        let (function, return_field, schema) =
            (Arc::clone(&self.0), arguments.return_field, arguments.schema.clone());
        let (exprs, fields) = (arguments.exprs.to_vec(), arguments.expr_fields.to_vec());
        let create = move || {
            function.accumulator(AccumulatorArgs {
                return_field: Arc::clone(&return_field),
                schema: &schema,
                ignore_nulls: false,
                order_bys: &[],
                is_reversed: false,
                name: function.name(),
                is_distinct: false,
                exprs: &exprs,
                expr_fields: &fields,
            })
        };
        Ok(Box::new(Frame {
            of_newer: create()?,
            create: Box::new(create),
            older: Vec::new(),
            newer: Vec::new(),
        }))
    }
}

impl Frame {
    fn make_newer_older(&mut self) -> Result<()> {
        let mut later = (self.create)()?;
        for values in std::mem::take(&mut self.newer).iter().rev() {
            for row in (0..values[0].len()).rev() {
                later.update_batch(&values.iter().map(|column| column.slice(row, 1)).collect::<Vec<_>>())?;
                self.older.push(later.state()?);
            }
        }
        self.of_newer = (self.create)()?;
        Ok(())
    }

    fn whole(&mut self) -> Result<Box<dyn Accumulator>> {
        let mut whole = (self.create)()?;
        for state in self.older.last().into_iter().chain([&self.of_newer.state()?]) {
            whole.merge_batch(&state.iter().map(ScalarValue::to_array).collect::<Result<Vec<_>>>()?)?;
        }
        Ok(whole)
    }
}

impl Accumulator for Frame {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.newer.push(values.to_vec());
        self.of_newer.update_batch(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for _ in 0..values[0].len() {
            if self.older.is_empty() {
                self.make_newer_older()?;
            }
            self.older.pop();
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.whole()?.evaluate()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.whole()?.state()
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        datafusion::common::internal_err!("a frame has no parts to merge")
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.older.iter().map(ScalarValue::size_of_vec).sum::<usize>()
    }
}

impl std::fmt::Debug for Frame {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Frame").finish_non_exhaustive()
    }
}
