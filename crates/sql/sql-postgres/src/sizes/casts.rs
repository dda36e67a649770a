//! `arrow_cast` and `arrow_try_cast`, for the types whose values the guards can measure.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::internal_err;
use datafusion::error::Result;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility, cast, try_cast,
};
use datafusion::scalar::ScalarValue;

use super::FIXED_ITEMS_MAX;
use crate::error::{QueryError, code};

/// Arrow's parser of types calls itself for each pair, without a limit.
const PARENTHESES_MAX: usize = 32;

/// A list of any length repeats the room of its item, so that must be small.
const LISTED_ITEMS_MAX: u64 = 64;

#[derive(Debug, PartialEq, Eq, Hash)]
struct ArrowCast {
    /// Whether a value that does not fit becomes null.
    is_lenient: bool,
    signature: Signature,
}

pub(crate) fn casts() -> [Arc<ScalarUDF>; 2] {
    [false, true].map(|is_lenient| {
        Arc::new(ScalarUDF::new_from_impl(ArrowCast {
            is_lenient,
            signature: Signature::any(2, Volatility::Immutable),
        }))
    })
}

impl ArrowCast {
    fn target(&self, name: Option<&ScalarValue>) -> Result<DataType> {
        let function = self.name();
        let Some(name) = name.and_then(|name| name.try_as_str()?) else {
            let message = format!("the type of {function} must be a literal, such as 'Int64'");
            return Err(QueryError::new(code::UNSUPPORTED, message).into());
        };
        if name.matches('(').count() <= PARENTHESES_MAX {
            // An encoding changes no value, but would hide its size.
            let target = match name.parse()? {
                DataType::Dictionary(_, values) => *values,
                DataType::RunEndEncoded(_, values) => values.data_type().clone(),
                DataType::ListView(item) | DataType::LargeListView(item) => DataType::List(item),
                plain => plain,
            };
            if fixed_items(&target).is_some() {
                return Ok(target);
            }
        }
        let message = format!(
            "values of this type may be too large for {function}; use a flatter type without fixed sizes, unions and encodings"
        );
        Err(QueryError::new(code::LIMIT, message).into())
    }
}

/// The items that even a null of this type has room for. None if they are too many, or if the guards cannot measure the type.
fn fixed_items(data_type: &DataType) -> Option<u64> {
    let of_field = |field: &FieldRef| fixed_items(field.data_type());
    let items = match data_type {
        DataType::FixedSizeBinary(length) => u64::try_from(*length).ok()?,
        DataType::FixedSizeList(item, length) => of_field(item)? * u64::try_from(*length).ok()?,
        DataType::Struct(fields) => fields.iter().map(of_field).sum::<Option<u64>>()?,
        DataType::List(item) | DataType::LargeList(item) | DataType::Map(item, _) => {
            of_field(item).filter(|items| *items <= LISTED_ITEMS_MAX)?
        }
        DataType::Dictionary(..)
        | DataType::RunEndEncoded(..)
        | DataType::ListView(_)
        | DataType::LargeListView(_)
        | DataType::Union(..) => return None,
        _ => 1,
    };
    (items <= FIXED_ITEMS_MAX).then_some(items.max(1))
}

impl ScalarUDFImpl for ArrowCast {
    fn name(&self) -> &'static str {
        if self.is_lenient { "arrow_try_cast" } else { "arrow_cast" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        self.target(None)
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        let target = self.target(arguments.scalar_arguments.get(1).copied().flatten())?;
        Ok(Arc::new(Field::new(
            self.name(),
            target,
            self.is_lenient || arguments.arg_fields[0].is_nullable(),
        )))
    }

    fn simplify(&self, mut arguments: Vec<Expr>, _: &SimplifyContext) -> Result<ExprSimplifyResult> {
        let target = self.target(arguments.get(1).and_then(Expr::as_literal))?;
        let convert = if self.is_lenient { try_cast } else { cast };
        Ok(ExprSimplifyResult::Simplified(convert(arguments.swap_remove(0), target)))
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("the optimiser replaces {} by a cast", self.name())
    }
}
