//! SQL values.

use std::cmp::Ordering;
use std::sync::Arc;

use ottla_decimal::Decimal;

/// Compares by the digits of the double, as ksqlDB does: a double could not hold all digits of the decimal.
fn compare_decimal(double: f64, decimal: &Decimal) -> Option<Ordering> {
    match Decimal::parse(&format!("{double:?}")) {
        Some(number) => Some(number.compare(decimal)),
        None => double.partial_cmp(&decimal.to_f64()),
    }
}

/// A value of some type, or null.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Null,
    Boolean(bool),
    Integer(i32),
    Bigint(i64),
    Double(f64),
    Decimal(Decimal),
    Text(Arc<str>),
    Bytes(Arc<[u8]>),
    Time(i32),
    Date(i32),
    Timestamp(i64),
    Array(Vec<Self>),
    /// Entries in their order, each key once.
    Map(Vec<(Self, Self)>),
    /// Fields in the order of the type.
    Struct(Vec<Self>),
}

// Rows have many of them.
const _: () = assert!(size_of::<Value>() == 32);

impl Value {
    pub fn text(text: impl AsRef<str>) -> Self {
        Self::Text(Arc::from(text.as_ref()))
    }

    pub const fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    pub fn as_text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// An `INTEGER` or `BIGINT`.
    pub const fn as_whole(&self) -> Option<i64> {
        match self {
            Self::Integer(number) => Some(*number as i64),
            Self::Bigint(number) => Some(*number),
            _ => None,
        }
    }

    /// Any number, rounded to a double.
    pub fn as_double(&self) -> Option<f64> {
        match self {
            Self::Double(number) => Some(*number),
            // Both operands are exact, so the quotient is the nearest double.
            Self::Decimal(number) if number.digits.unsigned_abs() < 1 << 53 && number.scale <= 15 => {
                Some(number.digits as f64 / 10_u64.pow(number.scale) as f64)
            }
            Self::Decimal(number) => Some(number.to_f64()),
            _ => self.as_whole().map(|number| number as f64),
        }
    }

    fn as_decimal(&self) -> Option<Decimal> {
        match self {
            Self::Decimal(number) => Some(*number),
            _ => self.as_whole().map(Decimal::from),
        }
    }

    /// The order of two values, or `None` if they cannot be compared. Numbers may have different types.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Text(left), Self::Text(right)) => Some(left.cmp(right)),
            (Self::Boolean(left), Self::Boolean(right)) => Some(left.cmp(right)),
            (Self::Bytes(left), Self::Bytes(right)) => Some(left.cmp(right)),
            (Self::Time(left), Self::Time(right)) | (Self::Date(left), Self::Date(right)) => {
                Some(left.cmp(right))
            }
            (Self::Timestamp(left), Self::Timestamp(right)) => Some(left.cmp(right)),
            // A date is its midnight in UTC, as in a cast.
            (Self::Date(days), Self::Timestamp(time)) => Some((i64::from(*days) * 86_400_000).cmp(time)),
            (Self::Timestamp(_), Self::Date(_)) => other.compare(self).map(Ordering::reverse),
            (Self::Double(double), Self::Decimal(decimal)) => compare_decimal(*double, decimal),
            (Self::Decimal(decimal), Self::Double(double)) => {
                compare_decimal(*double, decimal).map(Ordering::reverse)
            }
            (Self::Double(_), _) | (_, Self::Double(_)) => self.as_double()?.partial_cmp(&other.as_double()?),
            (Self::Decimal(_), _) | (_, Self::Decimal(_)) => {
                Some(self.as_decimal()?.compare(&other.as_decimal()?))
            }
            _ => Some(self.as_whole()?.cmp(&other.as_whole()?)),
        }
    }

    /// Whether the values are equal. Numbers may have different types.
    pub fn equals(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Array(left), Self::Array(right)) | (Self::Struct(left), Self::Struct(right)) => {
                left.len() == right.len() && left.iter().zip(right).all(|(left, right)| left.equals(right))
            }
            (Self::Map(left), Self::Map(right)) => {
                let has = |(key, value): &(Self, Self)| {
                    right.iter().any(|(other_key, other)| other_key.equals(key) && other.equals(value))
                };
                left.len() == right.len() && left.iter().all(has)
            }
            (Self::Null, Self::Null) => true,
            _ => self.compare(other) == Some(Ordering::Equal),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_are_compared_by_all_digits() {
        let decimal = |text| Value::Decimal(Decimal::parse(text).unwrap());
        let double = Value::Double(9_007_199_254_740_992.0);
        assert!(double.equals(&decimal("9007199254740992.00")));
        assert_eq!(decimal("9007199254740992.01").compare(&double), Some(Ordering::Greater));
        assert_eq!(double.compare(&decimal("9007199254740992.01")), Some(Ordering::Less));
        assert!(Value::Double(0.1).equals(&decimal("0.1")));
        assert_eq!(Value::Double(f64::NAN).compare(&decimal("1")), None);
    }
}
