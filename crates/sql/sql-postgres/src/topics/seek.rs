//! Finds in a question's conditions which records it cannot want.

use std::ops::RangeInclusive;

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use datafusion::scalar::ScalarValue;

use super::layout::TIME;

/// Each wanted record is within these bounds. DataFusion still checks the conditions themselves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Bounds {
    pub(super) partitions: RangeInclusive<i64>,
    pub(super) offsets: RangeInclusive<i64>,
    pub(super) times_ms: RangeInclusive<i64>,
}

const ALL: RangeInclusive<i64> = i64::MIN..=i64::MAX;

impl Bounds {
    pub(super) fn of(conditions: &[Expr]) -> Self {
        let of = |column| conditions.iter().map(|condition| range(condition, column)).fold(ALL, intersection);
        Self { partitions: of("_partition"), offsets: of("_offset"), times_ms: of(TIME) }
    }

    pub(super) fn has_bound(condition: &Expr) -> bool {
        Self::of(std::slice::from_ref(condition)) != Self::of(&[])
    }
}

/// The values that the column can have where the condition holds.
fn range(condition: &Expr, column: &str) -> RangeInclusive<i64> {
    match condition {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
            intersection(range(left, column), range(right, column))
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            hull(range(left, column), range(right, column))
        }
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if is_column(left, column) => {
            compared(Some(*op), right)
        }
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if is_column(right, column) => {
            compared(op.swap(), left)
        }
        Expr::InList(list) if !list.negated && is_column(&list.expr, column) => {
            list.list.iter().map(|value| compared(Some(Operator::Eq), value)).reduce(hull).unwrap_or(ALL)
        }
        _ => ALL,
    }
}

fn compared(operator: Option<Operator>, value: &Expr) -> RangeInclusive<i64> {
    let value = match value.as_literal() {
        Some(ScalarValue::Int32(Some(value))) => i64::from(*value),
        Some(ScalarValue::Int64(Some(value)) | ScalarValue::TimestampMillisecond(Some(value), Some(_))) => {
            *value
        }
        // Rounding down is right for both ends, since the ends are inclusive and records have whole milliseconds.
        Some(ScalarValue::TimestampMicrosecond(Some(value), Some(_))) => value.div_euclid(1000),
        Some(ScalarValue::TimestampNanosecond(Some(value), Some(_))) => value.div_euclid(1_000_000),
        _ => return ALL,
    };
    match operator {
        Some(Operator::Eq) => value..=value,
        Some(Operator::Gt | Operator::GtEq) => value..=i64::MAX,
        Some(Operator::Lt | Operator::LtEq) => i64::MIN..=value,
        _ => ALL,
    }
}

/// Looks through casts that keep the value.
fn is_column(expr: &Expr, name: &str) -> bool {
    use datafusion::arrow::datatypes::TimeUnit::Nanosecond;
    match expr {
        Expr::Column(column) => column.name == name,
        Expr::Cast(cast) => match cast.field.data_type() {
            DataType::Int64 => name != TIME && is_column(&cast.expr, name),
            DataType::Timestamp(Nanosecond, Some(_)) => name == TIME && is_column(&cast.expr, name),
            _ => false,
        },
        _ => false,
    }
}

fn intersection(a: RangeInclusive<i64>, b: RangeInclusive<i64>) -> RangeInclusive<i64> {
    *a.start().max(b.start())..=*a.end().min(b.end())
}

fn hull(a: RangeInclusive<i64>, b: RangeInclusive<i64>) -> RangeInclusive<i64> {
    *a.start().min(b.start())..=*a.end().max(b.end())
}
