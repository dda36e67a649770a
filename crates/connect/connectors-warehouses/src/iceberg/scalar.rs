//! Single values, in the forms that the specification gives them in files, bounds and hashes.

use super::schema::Kind;
use crate::tables::Cell;

/// A value without parts. Two of one type compare as Iceberg orders them.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Scalar<'a> {
    Null,
    Boolean(bool),
    /// Also days and microseconds.
    Integer(i64),
    Float(f64),
    /// Without its point.
    Decimal(i128),
    /// Also text.
    Bytes(&'a [u8]),
    Uuid([u8; 16]),
}

impl<'a> Scalar<'a> {
    /// The value of a cell in a column of this type.
    pub(super) fn of(kind: &Kind, cell: &'a Cell) -> Result<Self, String> {
        Ok(match (cell, kind) {
            (Cell::Absent | Cell::Null | Cell::Unavailable, _) => Self::Null,
            (Cell::Boolean(value), _) => Self::Boolean(*value),
            (Cell::Integer(number) | Cell::Time(number) | Cell::Timestamp(number), _) => {
                Self::Integer(*number)
            }
            (Cell::Date(days), _) => Self::Integer((*days).into()),
            (Cell::Float(number), Kind::Float) => Self::Float((*number as f32).into()),
            (Cell::Float(number), _) => Self::Float(*number),
            (Cell::Decimal(digits), _) => {
                Self::Decimal(unscaled(digits).ok_or_else(|| format!("{digits} has more than 38 digits"))?)
            }
            (Cell::Text(text), Kind::Uuid) => Self::Uuid(uuid(text).ok_or("the text is not a UUID")?),
            (Cell::Text(text) | Cell::Json(text), _) => Self::Bytes(text.as_bytes()),
            (Cell::Bytes(bytes), Kind::Fixed(length)) if bytes.len() != *length => {
                return Err(format!("the value has {} bytes, instead of {length}", bytes.len()));
            }
            (Cell::Bytes(bytes), _) => Self::Bytes(bytes),
            (Cell::List(_) | Cell::Map(_) | Cell::Struct(_), _) => {
                return Err("a list, map or struct cannot be a key or a partition column".to_owned());
            }
        })
    }

    /// The bytes of a lower or upper bound in a manifest.
    pub(super) fn bound(self, kind: &Kind) -> Vec<u8> {
        match (self, kind) {
            (Self::Null, _) => Vec::new(),
            (Self::Boolean(value), _) => vec![value.into()],
            (Self::Integer(number), Kind::Int | Kind::Date) => (number as i32).to_le_bytes().into(),
            (Self::Integer(number), _) => number.to_le_bytes().into(),
            (Self::Float(number), Kind::Float) => (number as f32).to_le_bytes().into(),
            (Self::Float(number), _) => number.to_le_bytes().into(),
            (Self::Decimal(number), _) => {
                let sign_bits = if number < 0 { number.leading_ones() } else { number.leading_zeros() };
                number.to_be_bytes()[(sign_bits as usize - 1) / 8..].into()
            }
            (Self::Bytes(bytes), _) => bytes.into(),
            (Self::Uuid(bytes), _) => bytes.into(),
        }
    }

    /// Appends bytes that are equal for equal values of a column, also after it has been widened, and however a file stores it.
    pub(super) fn identify(self, out: &mut Vec<u8>) {
        match self {
            Self::Null => out.push(0),
            Self::Boolean(value) => Self::Decimal(value.into()).identify(out),
            Self::Integer(number) => Self::Decimal(number.into()).identify(out),
            Self::Float(number) => Self::Decimal((number + 0.0).to_bits().into()).identify(out),
            Self::Decimal(number) => {
                out.push(1);
                out.extend_from_slice(&number.to_le_bytes());
            }
            Self::Bytes(bytes) => {
                out.push(2);
                out.extend_from_slice(&(bytes.len() as u64).to_le_bytes());
                out.extend_from_slice(bytes);
            }
            Self::Uuid(bytes) => Scalar::Bytes(&bytes).identify(out),
        }
    }
}

fn unscaled(digits: &str) -> Option<i128> {
    let add = |sum: i128, digit: u8| sum.checked_mul(10)?.checked_add((digit - b'0').into());
    let size = digits.bytes().filter(u8::is_ascii_digit).try_fold(0, add)?;
    Some(if digits.starts_with('-') { -size } else { size })
}

fn uuid(text: &str) -> Option<[u8; 16]> {
    let is_well_formed = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    let add = |sum: u128, digit: char| Some(sum << 4 | u128::from(digit.to_digit(16)?));
    text.chars()
        .filter(|sign| *sign != '-')
        .try_fold(0, add)
        .filter(|_| is_well_formed)
        .map(u128::to_be_bytes)
}

/// How many bytes a decimal with so many digits takes.
pub(super) fn decimal_bytes(precision: u32) -> usize {
    let bits = 128 - (10_u128.pow(precision) - 1).leading_zeros() + 1;
    bits.div_ceil(8) as usize
}

/// The number in two's complement, the highest byte first.
pub(super) fn signed(bytes: &[u8]) -> i128 {
    let sign = if bytes.first().is_some_and(|byte| *byte >= 0x80) { -1 } else { 0 };
    bytes.iter().fold(sign, |number, byte| number << 8 | i128::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_take_the_fewest_bytes() {
        let kind = Kind::Decimal { precision: 38, scale: 2 };
        for (digits, bytes) in [
            ("0.00", &[0][..]),
            ("1.27", &[127]),
            ("1.28", &[0, 128]),
            ("-1.28", &[128]),
            ("-1.29", &[255, 127]),
        ] {
            let cell = Cell::Decimal(digits.to_owned());
            let scalar = Scalar::of(&kind, &cell).unwrap();
            assert_eq!(scalar.bound(&kind), bytes, "{digits}");
            assert_eq!(Scalar::Decimal(signed(bytes)), scalar);
        }
        assert_eq!([1, 2, 3, 9, 10, 18, 19, 38].map(decimal_bytes), [1, 1, 2, 4, 5, 8, 9, 16]);
    }

    #[test]
    fn uuids_and_fixed_bytes_are_checked() {
        let is_uuid = |text: &str| Scalar::of(&Kind::Uuid, &Cell::Text(text.to_owned())).is_ok();
        assert!(is_uuid("F79c3e09-677c-4bbd-a479-3f349cb785e7"));
        assert!(!is_uuid("f79c3e09677c4bbda4793f349cb785e7"));
        assert!(!is_uuid("g79c3e09-677c-4bbd-a479-3f349cb785e7"));
        let error = Scalar::of(&Kind::Fixed(3), &Cell::Bytes(vec![1])).unwrap_err();
        assert_eq!(error, "the value has 1 bytes, instead of 3");
    }
}
