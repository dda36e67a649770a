//! Plans operators, sums and types where DataFusion's results would differ from PostgreSQL's.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{DFSchema, TableReference};
use datafusion::error::Result;
use datafusion::logical_expr::planner::{
    ExprPlanner, PlannerResult, RawAggregateExpr, RawBinaryExpr, RawWindowExpr, TypePlanner,
};
use datafusion::logical_expr::{Expr, ExprSchemable, cast};
use datafusion::sql::sqlparser::ast::{self, BinaryOperator as Op, TimezoneInfo};
use datafusion_pg_catalog::pg_catalog::oid_type_planner::PgOidTypePlanner;

use super::functions::{self as own, function};
use super::json_order::is_member;
use crate::error::{QueryError, code};
use crate::sizes::FIXED_ITEMS_MAX;
use crate::times::{LOCAL, Zone};

/// The digits after the point that a dividend has at least. Arrow's quotient has four more.
const DIVIDEND_SCALE: i8 = 10;

#[derive(Debug)]
struct Postgres(Zone);

pub(crate) fn operators(zone: &Zone) -> Arc<dyn ExprPlanner> {
    Arc::new(Postgres(zone.clone()))
}

pub(crate) fn types(zone: &Zone) -> Arc<dyn TypePlanner> {
    Arc::new(Postgres(zone.clone()))
}

impl Postgres {
    fn call(&self, name: &str, arguments: Vec<Expr>) -> Expr {
        function(name, &self.0).call(arguments)
    }

    /// A literal in quotes takes the type of the other side, and a decimal beside a double becomes one.
    fn adapted(&self, expr: Expr, own: &DataType, other: &DataType, is_comparison: bool) -> Expr {
        let is_text = own == &DataType::Utf8 && expr.as_literal().is_some();
        match other {
            DataType::Timestamp(_, Some(_)) if is_text && is_comparison => {
                self.call(own::TO_INSTANT, vec![expr])
            }
            DataType::Timestamp(_, None) if is_text && is_comparison => {
                self.call(own::TO_TIMESTAMP, vec![expr])
            }
            DataType::Date32 if is_text && is_comparison => {
                cast(self.call(own::TO_TIMESTAMP, vec![expr]), DataType::Date32)
            }
            // Arrow would read the one without a zone in UTC, or cut off the time of the other.
            DataType::Timestamp(_, Some(_))
                if matches!(own, DataType::Date32 | DataType::Timestamp(_, None)) =>
            {
                self.call(own::TO_INSTANT, vec![expr])
            }
            DataType::Timestamp(_, None) if own == &DataType::Date32 => {
                self.call(own::TO_TIMESTAMP, vec![expr])
            }
            DataType::Interval(_) | DataType::Duration(_) if own == &DataType::Date32 => {
                self.call(own::TO_TIMESTAMP, vec![expr])
            }
            // DataFusion would read 19.99 as the type of the other side, which may have fewer digits.
            _ if is_comparison && other.is_floating() && is_member(&expr) => cast(expr, DataType::Float64),
            _ if is_comparison && other.is_numeric() && is_member(&expr) => {
                self.call(own::TO_NUMERIC, vec![expr])
            }
            DataType::Decimal128(..) if is_text => cast(expr, DataType::Decimal128(38, DIVIDEND_SCALE)),
            _ if is_text && (other.is_numeric() || other == &DataType::Boolean) => cast(expr, other.clone()),
            _ if own.is_decimal() && other.is_floating() => cast(expr, DataType::Float64),
            _ => expr,
        }
    }
}

impl ExprPlanner for Postgres {
    fn plan_compound_identifier(
        &self,
        field: &Field,
        _: Option<&TableReference>,
        members: &[String],
    ) -> Result<PlannerResult<Vec<Expr>>> {
        Ok(super::dots::refusal(field, members)
            .map_or_else(|| PlannerResult::Original(Vec::new()), PlannerResult::Planned))
    }

    fn plan_binary_op(&self, raw: RawBinaryExpr, schema: &DFSchema) -> Result<PlannerResult<RawBinaryExpr>> {
        let is_comparison = matches!(raw.op, Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq);
        if !is_comparison
            && !matches!(raw.op, Op::Plus | Op::Minus | Op::Multiply | Op::Divide | Op::StringConcat)
        {
            return Ok(PlannerResult::Original(raw));
        }
        let (Ok(left_type), Ok(right_type)) = (raw.left.get_type(schema), raw.right.get_type(schema)) else {
            return Ok(PlannerResult::Original(raw));
        };
        let RawBinaryExpr { op, mut left, mut right } = raw;
        if op == Op::StringConcat {
            let is_printed_otherwise =
                |data_type: &DataType| data_type.is_temporal() || data_type.is_floating();
            let text = |expr, data_type| {
                if is_printed_otherwise(data_type) { self.call(own::TO_TEXT, vec![expr]) } else { expr }
            };
            return Ok(PlannerResult::Original(RawBinaryExpr {
                op,
                left: text(left, &left_type),
                right: text(right, &right_type),
            }));
        }
        left = self.adapted(left, &left_type, &right_type, is_comparison);
        right = self.adapted(right, &right_type, &left_type, is_comparison);

        let is_span =
            |data_type: &DataType| matches!(data_type, DataType::Interval(_) | DataType::Duration(_));
        let planned = |name, arguments| Ok(PlannerResult::Planned(self.call(name, arguments)));
        let are_integers = left_type.is_integer() && right_type.is_integer();
        match (&op, scale(&left_type).zip(scale(&right_type))) {
            // Arrow compares months, days and nanoseconds one after another.
            _ if is_comparison && (is_span(&left_type) || is_span(&right_type)) => {
                (left, right) =
                    (self.call(own::SPAN_LENGTH, vec![left]), self.call(own::SPAN_LENGTH, vec![right]));
            }
            (Op::Multiply, _) if is_span(&left_type) => return planned(own::SPAN_TIMES, vec![left, right]),
            (Op::Multiply, _) if is_span(&right_type) => return planned(own::SPAN_TIMES, vec![right, left]),
            (Op::Divide, _) if is_span(&left_type) => return planned(own::SPAN_OVER, vec![left, right]),
            // DataFusion's integers wrap around.
            (Op::Plus, _) if are_integers => return planned(own::ADD, vec![left, right]),
            (Op::Minus, _) if are_integers => return planned(own::SUBTRACT, vec![left, right]),
            (Op::Multiply, _) if are_integers => return planned(own::MULTIPLY, vec![left, right]),
            // Its doubles become infinite.
            (Op::Divide, _) if left_type.is_floating() || right_type.is_floating() => {
                right = self.call(own::DIVISOR, vec![right])
            }
            // A decimal has 38 digits. With too many after the point, ordinary numbers would not fit.
            (Op::Multiply, Some((left_scale, right_scale))) if left_scale + right_scale > 20 => {
                (left, right) = (cast(left, DataType::Float64), cast(right, DataType::Float64));
            }
            (Op::Divide, Some((left_scale, right_scale)))
                if left_scale.max(DIVIDEND_SCALE) + right_scale > 16 =>
            {
                (left, right) = (
                    cast(left, DataType::Float64),
                    self.call(own::DIVISOR, vec![cast(right, DataType::Float64)]),
                );
            }
            (Op::Divide, Some((left_scale, _))) if !are_integers => {
                left = cast(left, DataType::Decimal128(38, left_scale.max(DIVIDEND_SCALE)))
            }
            _ => {}
        }
        Ok(PlannerResult::Original(RawBinaryExpr { op, left, right }))
    }

    fn plan_aggregate(&self, mut raw: RawAggregateExpr) -> Result<PlannerResult<RawAggregateExpr>> {
        raw.args = self.summands(raw.func.name(), raw.args);
        Ok(PlannerResult::Original(raw))
    }

    fn plan_window(&self, mut raw: RawWindowExpr) -> Result<PlannerResult<RawWindowExpr>> {
        raw.args = self.summands(raw.func_def.name(), raw.args);
        Ok(PlannerResult::Original(raw))
    }
}

impl Postgres {
    /// Sums of `bigint` and averages of whole numbers are decimals, which do not wrap around.
    fn summands(&self, aggregate: &str, arguments: Vec<Expr>) -> Vec<Expr> {
        match aggregate {
            "sum" if arguments.len() == 1 => vec![self.call(own::SUMMAND, arguments)],
            "avg" if arguments.len() == 1 => vec![self.call(own::AVERAGED, arguments)],
            _ => arguments,
        }
    }
}

/// The digits after the point of an exact number.
fn scale(data_type: &DataType) -> Option<i8> {
    if let DataType::Decimal128(_, scale) = data_type {
        Some(*scale)
    } else {
        data_type.is_integer().then_some(0)
    }
}

fn fixed_items(sql_type: &ast::DataType) -> u64 {
    match sql_type {
        ast::DataType::Array(ast::ArrayElemTypeDef::SquareBracket(item, length)) => {
            fixed_items(item).saturating_mul(length.unwrap_or(1))
        }
        _ => 1,
    }
}

impl TypePlanner for Postgres {
    fn plan_type_field(&self, sql_type: &ast::DataType) -> Result<Option<FieldRef>> {
        if fixed_items(sql_type) > FIXED_ITEMS_MAX {
            let message =
                format!("an array type may have {FIXED_ITEMS_MAX} items; write [] without a length");
            return Err(QueryError::new(code::LIMIT, message).into());
        }
        let data_type = match sql_type {
            ast::DataType::Timestamp(_, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone) => self.0.data_type(),
            ast::DataType::Timestamp(..) => LOCAL,
            ast::DataType::Float(ast::ExactNumberInfo::None) => DataType::Float64,
            ast::DataType::JSON
            | ast::DataType::JSONB
            | ast::DataType::Uuid
            | ast::DataType::CharacterVarying(_) => DataType::Utf8,
            ast::DataType::Custom(name, _)
                if ["name", "bpchar", "\"char\"", "char"].contains(&&*name.to_string()) =>
            {
                DataType::Utf8
            }
            other => return PgOidTypePlanner.plan_type_field(other),
        };
        Ok(Some(Arc::new(Field::new("", data_type, true))))
    }
}
