//! Limits patterns and JSON texts, whose parsers need up to a hundred times their size.

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, Operator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use super::estimate::Arguments;
use crate::dialect::JSON_TREE_FUNCTIONS;
use crate::error::{QueryError, code};

const PATTERN_BYTES_MAX: usize = 1 << 20;
const JSON_VALUES_MAX: usize = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Syntax {
    Pattern,
    Json,
}

/// A function that returns its argument, unless that is too large to be parsed.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Check(Syntax, Signature);

/// Puts a check around each operand that this expression parses. Returns whether it has one.
pub(super) fn guard_operands(expr: &mut Expr) -> bool {
    use Operator::{
        ILikeMatch, LikeMatch, NotILikeMatch, NotLikeMatch, RegexIMatch, RegexMatch, RegexNotIMatch,
        RegexNotMatch,
    };
    const MATCHES: [Operator; 8] = [
        ILikeMatch,
        LikeMatch,
        NotILikeMatch,
        NotLikeMatch,
        RegexIMatch,
        RegexMatch,
        RegexNotIMatch,
        RegexNotMatch,
    ];
    let (syntax, operands) = match expr {
        Expr::Like(like) | Expr::SimilarTo(like) => (Syntax::Pattern, vec![&mut *like.pattern]),
        Expr::BinaryExpr(binary) if MATCHES.contains(&binary.op) => {
            (Syntax::Pattern, vec![&mut *binary.right])
        }
        // Flags become a part of the pattern, and the optimiser makes a LIKE of `starts_with`.
        Expr::ScalarFunction(call) if call.name().starts_with("regexp_") || call.name() == "starts_with" => {
            (Syntax::Pattern, call.args.iter_mut().skip(1).collect())
        }
        Expr::ScalarFunction(call) if JSON_TREE_FUNCTIONS.contains(&call.name()) => {
            (Syntax::Json, call.args.iter_mut().collect())
        }
        _ => return false,
    };
    let check = ScalarUDF::new_from_impl(Check(syntax, Signature::any(1, Volatility::Immutable)));
    for operand in operands {
        *operand = check.call(vec![std::mem::take(operand)]);
    }
    true
}

impl ScalarUDFImpl for Check {
    fn name(&self) -> &'static str {
        "checked_size"
    }

    fn schema_name(&self, arguments: &[Expr]) -> Result<String> {
        Ok(arguments[0].schema_name().to_string())
    }

    fn signature(&self) -> &Signature {
        &self.1
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        Ok(FieldRef::clone(&arguments.arg_fields[0]))
    }

    fn invoke_with_args(&self, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        for text in Arguments::new(&call.args)?.texts(0) {
            let message = match self.0 {
                Syntax::Pattern if text.len() > PATTERN_BYTES_MAX => {
                    format!("a pattern may have {PATTERN_BYTES_MAX} bytes")
                }
                Syntax::Json
                    if text.len() > JSON_VALUES_MAX
                        && text.matches([',', '[', '{']).nth(JSON_VALUES_MAX).is_some() =>
                {
                    format!("a JSON text may have {JSON_VALUES_MAX} values here; take a part of it with ->")
                }
                _ => continue,
            };
            return Err(QueryError::new(code::LIMIT, message).into());
        }
        Ok(call.args.swap_remove(0))
    }
}
