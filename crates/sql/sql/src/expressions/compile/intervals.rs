//! Times plus or minus an `INTERVAL`, and the fields of `DATE_TRUNC` and `EXTRACT`. All are in UTC.

use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};

use super::Compiled;
use crate::expressions::Scope;
use crate::functions::{Fault, TimeField};
use crate::parser::expression::{Expr, ExprKind, Operator};
use crate::parser::{Result, StatementError};
use crate::types::{SqlType, Value, time_zone};

/// Compiles a time plus or minus an interval; `None` for other operations. A `BIGINT` is milliseconds since 1970, as `ROWTIME` is.
pub(super) fn moved(
    operator: Operator,
    left: &Expr,
    right: &Expr,
    scope: &Scope,
) -> Result<Option<Compiled>> {
    let (time, months, milliseconds) = match (operator, &left.kind, &right.kind) {
        (Operator::Add, _, ExprKind::Interval { months, milliseconds }) => (left, *months, *milliseconds),
        (Operator::Add, ExprKind::Interval { months, milliseconds }, _) => (right, *months, *milliseconds),
        (Operator::Subtract, _, ExprKind::Interval { months, milliseconds }) => {
            (left, months.saturating_neg(), milliseconds.saturating_neg())
        }
        _ => return Ok(None),
    };
    let compiled = Compiled::time(time, scope)?;
    let sql_type = match compiled.type_or_text() {
        SqlType::Bigint => SqlType::Bigint,
        SqlType::Timestamp | SqlType::Date => SqlType::Timestamp,
        other => {
            let message = format!(
                "{time} is a {other}; an INTERVAL needs a TIMESTAMP, a DATE, or milliseconds as a BIGINT"
            );
            return Err(StatementError::new(time.at(), message));
        }
    };
    let compiled = compiled.cast_to(&sql_type);
    Ok(Some(Compiled::new(sql_type, move |cells| {
        let add =
            |time| add(time, months, milliseconds).ok_or_else(|| Fault::new("the time is out of range"));
        Ok(match compiled.eval(cells)? {
            Value::Bigint(time) => Value::Bigint(add(time)?),
            Value::Timestamp(time) => Value::Timestamp(add(time)?),
            _ => Value::Null,
        })
    })))
}

fn add(mut time: i64, months: i32, milliseconds: i64) -> Option<i64> {
    if months != 0 {
        let zoned = Timestamp::from_millisecond(time).ok()?.to_zoned_datetime(TimeZone::UTC);
        time = zoned.checked_add(Span::new().try_months(months).ok()?).ok()?.timestamp().as_millisecond();
    }
    time.checked_add(milliseconds)
}

/// Checks the field and time zone in a call of `DATE_TRUNC` or `DATE_PART`, since a wrong one would make each row null. A field without
/// fractions gets the type `BIGINT`.
pub(super) fn with_time_field(name: &str, arguments: &[Expr], call: Compiled) -> Result<Compiled> {
    let ("DATE_TRUNC" | "DATE_PART", [first @ Expr { kind: ExprKind::Text(text), .. }, ..]) =
        (name, arguments)
    else {
        return Ok(call);
    };
    if let Some(last @ Expr { kind: ExprKind::Text(zone), .. }) = arguments.get(2)
        && time_zone(zone).is_none()
    {
        return Err(StatementError::new(
            last.at(),
            format!("'{zone}' is not a time zone such as 'Europe/Berlin'"),
        ));
    }
    let field = if name == "DATE_TRUNC" { TimeField::unit(text) } else { TimeField::parse(text) };
    let field = field.map_err(|fault| StatementError::new(first.at(), fault.to_string()))?;
    Ok(if name == "DATE_PART" && field.is_whole() { call.cast_to(&SqlType::Bigint) } else { call })
}
