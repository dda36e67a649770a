//! A function that checks the size of another one's result before it calls it.

use std::sync::Arc;

use datafusion::arrow::compute::kernels::concat_elements::concat_elements_dyn;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::error::Result;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::scalar::ScalarValue;

use super::estimate::{Arguments, array_bytes};
use super::{Account, check};

#[derive(Debug, PartialEq, Eq, Hash)]
struct Guard {
    inner: Arc<ScalarUDF>,
    account: Account,
}

/// The operator `||` as a function, for operands of one type.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Concatenation(Signature);

pub(super) fn function(inner: Arc<ScalarUDF>, account: Account) -> ScalarUDF {
    ScalarUDF::new_from_impl(Guard { inner, account })
}

pub(super) fn concatenation(account: Account) -> ScalarUDF {
    function(
        Arc::new(ScalarUDF::new_from_impl(Concatenation(Signature::any(2, Volatility::Immutable)))),
        account,
    )
}

impl Guard {
    /// The estimate for a batch may be far too high, such as for one element of a long list. Here the real results count.
    fn invoke_by_row(&self, call: &ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (mut values, mut bytes) = (Vec::new(), 0);
        for row in 0..call.number_rows {
            let mut of_row = ScalarFunctionArgs { number_rows: 1, ..call.clone() };
            for argument in &mut of_row.args {
                if let ColumnarValue::Array(array) = argument {
                    *array = array.slice(row, 1);
                }
            }
            let result = self.invoke_with_args(of_row)?.into_array(1)?;
            bytes += array_bytes(&result);
            check(self.name(), bytes, self.account.limits.growth_bytes)?;
            values.push(ScalarValue::try_from_array(&result, 0)?.compacted());
        }
        self.account.hold(self.name(), bytes)?;
        Ok(ColumnarValue::Array(ScalarValue::iter_to_array(values)?))
    }
}

impl ScalarUDFImpl for Guard {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn schema_name(&self, arguments: &[Expr]) -> Result<String> {
        self.inner.schema_name(arguments)
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.inner.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(types)
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        self.inner.return_field_from_args(arguments)
    }

    fn simplify(&self, arguments: Vec<Expr>, context: &SimplifyContext) -> Result<ExprSimplifyResult> {
        match self.name() {
            // These would join constants, and return a call without a guard.
            "concat" | "concat_ws" => Ok(ExprSimplifyResult::Original(arguments)),
            _ => self.inner.simplify(arguments, context),
        }
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (name, growth_max) = (self.name(), self.account.limits.growth_bytes);
        let growth = Arguments::new(&call.args)?.growth(name, growth_max);
        if growth > growth_max && call.number_rows > 1 {
            return self.invoke_by_row(&call);
        }
        check(name, growth, growth_max)?;
        self.account.hold(name, growth)?;
        let result = self.inner.invoke_with_args(call)?;
        let bytes = match &result {
            ColumnarValue::Array(array) => array_bytes(array),
            ColumnarValue::Scalar(value) => value.size(),
        };
        self.account.hold(name, bytes)?;
        Ok(result)
    }
}

impl ScalarUDFImpl for Concatenation {
    fn name(&self) -> &'static str {
        "||"
    }

    /// That of the operator, by which other nodes of the plan know the column.
    fn schema_name(&self, operands: &[Expr]) -> Result<String> {
        Ok(format!("{} || {}", operands[0].schema_name(), operands[1].schema_name()))
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[usize::from(types[0].is_null())].clone())
    }

    fn return_field_from_args(&self, operands: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        let types: Vec<_> = operands.arg_fields.iter().map(|field| field.data_type().clone()).collect();
        let is_nullable = operands.arg_fields.iter().any(|field| field.is_nullable());
        Ok(Arc::new(Field::new(self.name(), self.return_type(&types)?, is_nullable)))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if call.args.iter().any(|operand| operand.data_type().is_null()) {
            return Ok(ColumnarValue::Scalar(call.return_type().try_into()?));
        }
        let operands = ColumnarValue::values_to_arrays(&call.args)?;
        let joined = concat_elements_dyn(&operands[0], &operands[1])?;
        if call.args.iter().all(|operand| matches!(operand, ColumnarValue::Scalar(_))) {
            return Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(&joined, 0)?));
        }
        Ok(ColumnarValue::Array(joined))
    }
}
