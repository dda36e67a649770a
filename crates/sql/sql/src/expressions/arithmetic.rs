//! Comparisons and arithmetic: the types of operands and results.

use std::cmp::Ordering;

use super::compile::Compiled;
use super::scope::Cells;
use crate::functions::{Fault, common_type};
use crate::parser::expression::Operator;
use crate::types::{Decimal, PRECISION_MAX, SqlType, Value, rounded_to_fit};

/// The comparison of an operator; `None` if it does not compare. A comparison with null is false, except for `IS DISTINCT FROM`.
pub(super) fn comparison(operator: Operator) -> Option<fn(&Value, &Value) -> bool> {
    const fn known(left: &Value, right: &Value) -> bool {
        !left.is_null() && !right.is_null()
    }
    Some(match operator {
        Operator::Equal => |left, right| known(left, right) && left.equals(right),
        Operator::NotEqual => |left, right| known(left, right) && !left.equals(right),
        Operator::Less => |left, right| left.compare(right) == Some(Ordering::Less),
        Operator::LessOrEqual => |left, right| left.compare(right).is_some_and(Ordering::is_le),
        Operator::Greater => |left, right| left.compare(right) == Some(Ordering::Greater),
        Operator::GreaterOrEqual => |left, right| left.compare(right).is_some_and(Ordering::is_ge),
        Operator::IsDistinct => |left, right| !left.equals(right),
        Operator::IsNotDistinct => |left, right| left.equals(right),
        _ => return None,
    })
}

pub(super) fn are_comparable(left: &SqlType, right: &SqlType, operator: Operator) -> bool {
    let has_order =
        !matches!(left, SqlType::Boolean | SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_));
    let is_equality = !matches!(
        operator,
        Operator::Less | Operator::LessOrEqual | Operator::Greater | Operator::GreaterOrEqual
    );
    let are_points_in_time =
        [left, right].iter().all(|side| matches!(side, SqlType::Date | SqlType::Timestamp));
    are_points_in_time || common_type(left, right).is_some() && (has_order || is_equality)
}

/// Compiles an arithmetic operator or `||`. The error says why the operands do not fit.
pub(super) fn arithmetic(operator: Operator, left: Compiled, right: Compiled) -> Result<Compiled, String> {
    let (Some(one), Some(other)) = (left.sql_type.clone(), right.sql_type.clone()) else {
        return Err("NULL has no type".to_owned());
    };
    let is_sum = matches!(operator, Operator::Add | Operator::Concat);
    if is_sum && one == SqlType::Varchar && other == SqlType::Varchar {
        return Ok(Compiled::new(SqlType::Varchar, move |cells| {
            let (left, right) = (left.eval(cells)?, right.eval(cells)?);
            match (left.as_text(), right.as_text()) {
                (Some(left), Some(right)) => Ok(Value::text(format!("{left}{right}"))),
                _ => Ok(Value::Null),
            }
        }));
    }
    if operator == Operator::Concat || !one.is_number() || !other.is_number() {
        return Err(format!("the operands are {one} and {other}"));
    }
    let common = common_type(&one, &other).ok_or_else(|| "the numbers have no common type".to_owned())?;
    if let (SqlType::Decimal { .. }, Some(left_size), Some(right_size)) =
        (&common, one.as_decimal(), other.as_decimal())
    {
        return Ok(decimals(operator, left, left_size, right, right_size));
    }
    // Most quotients have no exact decimal.
    let common =
        if common == SqlType::Numeric && operator == Operator::Divide { SqlType::Double } else { common };
    let (left, right) = (left.cast_to(&common), right.cast_to(&common));
    Ok(Compiled::new(common, move |cells| {
        let null = || Fault::new(format!("{} of null", operator.symbol()));
        match (left.eval(cells)?, right.eval(cells)?) {
            (Value::Integer(left), Value::Integer(right)) => {
                let result = whole(operator, i64::from(left), i64::from(right))?;
                Ok(Value::Integer(result as i32))
            }
            (Value::Bigint(left), Value::Bigint(right)) => Ok(Value::Bigint(whole(operator, left, right)?)),
            (Value::Double(left), Value::Double(right)) => Ok(Value::Double(match operator {
                Operator::Add => left + right,
                Operator::Subtract => left - right,
                Operator::Multiply => left * right,
                Operator::Divide => left / right,
                _ => left % right,
            })),
            (Value::Decimal(left), Value::Decimal(right)) => {
                let result = rounded_to_fit(left, right, |left, right| exact(operator, left, right, 0));
                result.map(Value::Decimal).ok_or_else(|| inexact(operator, left, right))
            }
            _ => Err(null()),
        }
    }))
}

fn whole(operator: Operator, left: i64, right: i64) -> Result<i64, Fault> {
    if right == 0 && matches!(operator, Operator::Divide | Operator::Modulo) {
        return Err(Fault::new("division by zero"));
    }
    Ok(match operator {
        Operator::Add => left.wrapping_add(right),
        Operator::Subtract => left.wrapping_sub(right),
        Operator::Multiply => left.wrapping_mul(right),
        Operator::Divide => left.wrapping_div(right),
        _ => left.wrapping_rem(right),
    })
}

/// Precision and scale of the result are those of ksqlDB's `SqlDecimal`.
fn decimals(
    operator: Operator,
    left: Compiled,
    (p1, s1): (u32, u32),
    right: Compiled,
    (p2, s2): (u32, u32),
) -> Compiled {
    let scale_max = s1.max(s2);
    let (precision, scale) = match operator {
        Operator::Multiply => (p1 + p2 + 1, s1 + s2),
        Operator::Divide => {
            let scale = 6.max(s1 + p2 + 1);
            (p1 - s1 + s2 + scale, scale)
        }
        Operator::Modulo => ((p1 - s1).min(p2 - s2) + scale_max, scale_max),
        _ => (scale_max + (p1 - s1).max(p2 - s2) + 1, scale_max),
    };
    Compiled::new(SqlType::Decimal { precision, scale }, move |cells: &Cells<'_>| {
        let (left, right) = (number(&left.eval(cells)?)?, number(&right.eval(cells)?)?);
        let result = exact(operator, left, right, scale)
            .and_then(|result| result.rescaled(precision.min(PRECISION_MAX), scale));
        result.map(Value::Decimal).ok_or_else(|| inexact(operator, left, right))
    })
}

fn exact(operator: Operator, left: Decimal, right: Decimal, quotient_scale: u32) -> Option<Decimal> {
    match operator {
        Operator::Add => left.checked_add(right),
        Operator::Subtract => left.checked_sub(right),
        Operator::Multiply => left.checked_mul(right),
        Operator::Divide => left.divide(right, quotient_scale),
        _ => left.checked_rem(right),
    }
}

fn inexact(operator: Operator, left: Decimal, right: Decimal) -> Fault {
    Fault::new(format!("{left} {} {right} has no exact DECIMAL result", operator.symbol()))
}

fn number(value: &Value) -> Result<Decimal, Fault> {
    match value {
        Value::Decimal(number) => Ok(*number),
        _ => value.as_whole().map(Decimal::from).ok_or_else(|| Fault::new("arithmetic with null")),
    }
}
