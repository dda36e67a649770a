//! Refuses `addr.city` for a column with JSON, and names `addr ->> 'city'`.

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::utils::quote_identifier;
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use crate::error::{QueryError, code};

/// An expression that fails when it is planned, if the column is a text. DataFusion would ignore an error of the planner itself.
pub(super) fn refusal(field: &Field, members: &[String]) -> Option<Expr> {
    let (last, path) = members.split_last().filter(|_| *field.data_type() == DataType::Utf8)?;
    let column = quote_identifier(field.name());
    let step = |arrow: &str, name: &str| format!(" {arrow} '{}'", name.replace('\'', "''"));
    let steps: String = path.iter().map(|name| step("->", name)).chain([step("->>", last)]).collect();
    let message =
        format!("{column} is a column and not a table; for a member of its JSON, write {column}{steps}");
    let refusal = Refusal { message, signature: Signature::nullary(Volatility::Volatile) };
    Some(ScalarUDF::new_from_impl(refusal).call(Vec::new()))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Refusal {
    message: String,
    signature: Signature,
}

impl ScalarUDFImpl for Refusal {
    fn name(&self) -> &str {
        &self.message
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Err(QueryError::new(code::NO_TABLE, &self.message).into())
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        Err(QueryError::new(code::NO_TABLE, &self.message).into())
    }
}
