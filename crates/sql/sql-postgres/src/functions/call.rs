//! Makes a function of DataFusion from a closure.

use std::fmt;
use std::hash::{Hash, Hasher};

use datafusion::arrow::array::{ArrayRef, new_empty_array};
use datafusion::arrow::datatypes::DataType;
use datafusion::error::DataFusionError;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::scalar::ScalarValue;

use super::Typed;
use super::builder::Builder;
use crate::cells::{Cell, Cells};
use crate::error::Result;
use crate::folding;

/// Gets the arguments, and the number of rows.
type Kernel = Box<dyn Fn(&[ColumnarValue], usize) -> Result<ArrayRef> + Send + Sync>;

type RowKernel = Box<dyn for<'a> Fn(&'a [Cell<'a>]) -> Result<Cell<'a>> + Send + Sync>;

/// Functions with one name and one type of result must compute the same, since the optimiser takes them for equal.
struct Function {
    name: String,
    result: DataType,
    signature: Signature,
    kernel: Kernel,
}

/// Calls a function for many rows at once. With constant arguments it is called now, unless it fails or its value is long.
pub(crate) fn of_arrays(
    name: impl Into<String>,
    arguments: Vec<Typed>,
    result: DataType,
    kernel: Kernel,
) -> Typed {
    let constant = |argument: &Typed| argument.literal().cloned().map(ColumnarValue::Scalar);
    if let Some(constants) = arguments.iter().map(constant).collect::<Option<Vec<_>>>()
        && let Ok(array) = kernel(&constants, 1)
        && array.get_buffer_memory_size() <= folding::CONSTANT_BYTES_MAX
        && let Ok(value) = ScalarValue::try_from_array(&array, 0)
    {
        return Typed::constant(value);
    }
    let signature = signature(arguments.len(), Volatility::Immutable);
    let function =
        ScalarUDF::new_from_impl(Function { name: name.into(), result: result.clone(), signature, kernel });
    Typed::new(function.call(arguments.into_iter().map(|argument| argument.expr).collect()), result)
}

/// Calls a function for each row, whose result is null if an argument is.
pub(crate) fn strict(
    name: impl Into<String>,
    arguments: Vec<Typed>,
    result: DataType,
    run: impl for<'a> Fn(&'a [Cell<'a>]) -> Result<Cell<'a>> + Send + Sync + 'static,
) -> Typed {
    of_rows(name.into(), arguments, result, true, Box::new(run))
}

/// Calls a function for each row, also with nulls.
pub(crate) fn with_nulls(
    name: impl Into<String>,
    arguments: Vec<Typed>,
    result: DataType,
    run: impl for<'a> Fn(&'a [Cell<'a>]) -> Result<Cell<'a>> + Send + Sync + 'static,
) -> Typed {
    of_rows(name.into(), arguments, result, false, Box::new(run))
}

fn of_rows(name: String, arguments: Vec<Typed>, result: DataType, is_strict: bool, run: RowKernel) -> Typed {
    let data_type = result.clone();
    let kernel = move |arguments: &[ColumnarValue], rows: usize| {
        let columns = arguments.iter().map(cells).collect::<Result<Vec<_>>>()?;
        let mut row: Vec<Cell<'_>> = columns.iter().map(|column| column.get(0)).collect();
        let mut results = Builder::new(&data_type, rows);
        for index in 0..rows {
            for ((cell, column), argument) in row.iter_mut().zip(&columns).zip(arguments) {
                if index > 0 && matches!(argument, ColumnarValue::Array(_)) {
                    *cell = column.get(index);
                }
            }
            results.push(&if is_strict && row.iter().any(Cell::is_null) {
                Cell::Null
            } else {
                run(&row)?
            })?;
        }
        results.finish()
    };
    of_arrays(name, arguments, result, Box::new(kernel))
}

/// The values of an argument. A constant has one.
pub(super) fn cells(argument: &ColumnarValue) -> Result<Cells> {
    Ok(match argument {
        ColumnarValue::Array(array) => Cells::new(array)?,
        ColumnarValue::Scalar(value) => Cells::new(&value.to_array()?)?,
    })
}

/// The constant with this value.
pub(crate) fn constant(cell: &Cell<'_>, data_type: &DataType) -> Result<Typed> {
    let mut values = Builder::new(data_type, 1);
    values.push(cell)?;
    Ok(Typed::constant(ScalarValue::try_from_array(&values.finish()?, 0)?))
}

/// Takes this many arguments as they are.
pub(crate) fn signature(count: usize, volatility: Volatility) -> Signature {
    if count == 0 { Signature::nullary(volatility) } else { Signature::any(count, volatility) }
}

impl ScalarUDFImpl for Function {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType, DataFusionError> {
        Ok(self.result.clone())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue, DataFusionError> {
        if call.number_rows == 0 {
            return Ok(ColumnarValue::Array(new_empty_array(&self.result)));
        }
        if call.args.iter().all(|argument| matches!(argument, ColumnarValue::Scalar(_))) {
            let value = (self.kernel)(&call.args, 1)?;
            folding::check_value(&call.config_options, value.get_buffer_memory_size())?;
            return Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(&value, 0)?));
        }
        Ok(ColumnarValue::Array((self.kernel)(&call.args, call.number_rows)?))
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.result == other.result
    }
}

impl Eq for Function {}

impl Hash for Function {
    fn hash<H: Hasher>(&self, state: &mut H) {
        // The optimiser merges calls that have the same name, arguments and hash.
        (&self.name, &self.result).hash(state);
    }
}
