//! Chooses the type for the numbers of a field.

use ottla_decimal::{Number, PRECISION_MAX};

/// The decimal places of a column that must hold later amounts, too.
pub const OPEN_SCALE: u8 = 9;

/// Amounts of money and goods have at most so many places. Numbers with more are taken for measurements.
const AMOUNT_SCALE_MAX: usize = 4;

/// The digits of the seconds since 1970, from 2001 on.
const EPOCH_DIGITS: usize = 10;

/// A type for numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NumberType {
    /// A signed integer of 64 bits.
    Integer,
    /// An exact number of 38 digits.
    Decimal {
        /// The number of digits after the point.
        scale: u8,
    },
    /// A floating-point number of 64 bits.
    Double,
    /// Only their text holds all digits.
    Text,
}

/// What the numbers of a field have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Numbers {
    are_integers: bool,
    are_doubles: bool,
    has_exponents: bool,
    whole_digits_min: usize,
    whole_digits_max: usize,
    scale_min: usize,
    scale_max: usize,
}

impl Numbers {
    pub(crate) fn of(text: &str) -> Self {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let whole_digits = whole.trim_start_matches('-').len();
        let has_exponents = text.contains(['e', 'E']);
        Self {
            are_integers: text.parse::<i64>().is_ok(),
            are_doubles: !has_exponents && text.len() <= f64::DIGITS as usize || is_double(text),
            has_exponents,
            whole_digits_min: whole_digits,
            whole_digits_max: whole_digits,
            scale_min: fraction.len(),
            scale_max: fraction.len(),
        }
    }

    pub(crate) fn widened(self, other: Self) -> Self {
        Self {
            are_integers: self.are_integers && other.are_integers,
            are_doubles: self.are_doubles && other.are_doubles,
            has_exponents: self.has_exponents || other.has_exponents,
            whole_digits_min: self.whole_digits_min.min(other.whole_digits_min),
            whole_digits_max: self.whole_digits_max.max(other.whole_digits_max),
            scale_min: self.scale_min.min(other.scale_min),
            scale_max: self.scale_max.max(other.scale_max),
        }
    }

    /// The narrowest type that holds the numbers so far.
    pub const fn exact(&self) -> NumberType {
        // Numbers that all have the same places are meant to be exact.
        let is_measured = self.are_measurements() && self.scale_min != self.scale_max;
        if self.are_integers {
            NumberType::Integer
        } else if self.fit_scale(self.scale_max) && !is_measured {
            NumberType::Decimal { scale: self.scale_max as u8 }
        } else if self.are_doubles {
            NumberType::Double
        } else {
            NumberType::Text
        }
    }

    /// The type for a column of this name that must hold later numbers, too. JSON writes the price 20.00 as `20`, so only
    /// ids and times are expected to stay whole.
    pub fn open(&self, name: &str) -> NumberType {
        let scale = self.scale_max.max(OPEN_SCALE.into());
        if self.scale_max == 0 && (is_id(name) || self.whole_digits_min >= EPOCH_DIGITS) {
            self.exact()
        } else if self.are_measurements() {
            NumberType::Double
        } else if self.fit_scale(scale) {
            NumberType::Decimal { scale: scale as u8 }
        } else {
            self.exact()
        }
    }

    /// Whether a column of this type holds each of them with all its digits.
    pub const fn fit(&self, kind: NumberType) -> bool {
        match kind {
            NumberType::Integer => self.are_integers,
            NumberType::Decimal { scale } => {
                self.scale_max <= scale as usize && self.fit_scale(scale as usize)
            }
            NumberType::Double => self.are_doubles,
            NumberType::Text => true,
        }
    }

    /// The most places that one of them has, as far as a decimal has room for them beside the longest whole part.
    pub fn places(&self) -> u32 {
        self.scale_max.min((PRECISION_MAX as usize).saturating_sub(self.whole_digits_max)) as u32
    }

    /// Whether a double holds each of them with all its digits.
    pub const fn are_doubles(&self) -> bool {
        self.are_doubles
    }

    /// Whether one has so many digits before its point that a double may mistake it for its neighbour.
    pub const fn has_long_wholes(&self) -> bool {
        self.whole_digits_max > f64::DIGITS as usize
    }

    /// Whether they are doubles with more places than amounts have.
    pub const fn are_measurements(&self) -> bool {
        self.are_doubles && (self.has_exponents || self.scale_max > AMOUNT_SCALE_MAX)
    }

    pub(crate) const fn differ_in_length(&self) -> bool {
        self.has_exponents || self.whole_digits_min != self.whole_digits_max
    }

    const fn fit_scale(&self, scale: usize) -> bool {
        !self.has_exponents && self.whole_digits_max + scale <= PRECISION_MAX as usize
    }
}

/// `id`, `user_id` or `userId`, but not `paid`.
fn is_id(name: &str) -> bool {
    let last_word = name.rsplit(['_', '-', '.', ' ']).next().unwrap_or(name);
    let stem = name.strip_suffix("Id").or_else(|| name.strip_suffix("ID"));
    last_word.eq_ignore_ascii_case("id") || stem.is_some_and(|stem| stem.ends_with(char::is_lowercase))
}

/// Whether the nearest double prints with the same digits. C prints 17 of them, where fewer would do.
fn is_double(text: &str) -> bool {
    let number = Number::new(text);
    let is_same = |printed: &str| Number::new(printed).digits().eq(number.digits());
    text.parse::<f64>().is_ok_and(|double| {
        double.is_finite()
            && (is_same(&format!("{double:e}")) || number.order() < 10 && is_same(&format!("{double:.16e}")))
    })
}

#[cfg(test)]
mod tests {
    use super::NumberType::{Decimal, Double, Integer, Text};
    use super::*;

    fn numbers(texts: &str) -> Numbers {
        texts.split(' ').map(Numbers::of).reduce(Numbers::widened).unwrap()
    }

    #[test]
    fn exact_type_keeps_all_digits() {
        for (texts, expected) in [
            ("20 -5 9007199254740993", Integer),
            ("20 19.99", Decimal { scale: 2 }),
            ("1 18446744073709551616", Decimal { scale: 0 }),
            ("0.123456 9007199254740993", Decimal { scale: 6 }),
            ("52.520008 13.4 0.10000000000000001", Double),
            ("1 1e-300", Double),
            ("1e400", Text),
            ("1e-400", Text),
        ] {
            assert_eq!(numbers(texts).exact(), expected, "{texts}");
        }
    }

    #[test]
    fn only_ids_and_times_stay_whole() {
        for name in ["id", "USER_ID", "userId", "userID"] {
            assert_eq!(numbers("20 5").open(name), Integer, "{name}");
        }
        for name in ["amount", "paid", "BID", ""] {
            assert_eq!(numbers("20 5").open(name), Decimal { scale: OPEN_SCALE }, "{name}");
        }
        assert_eq!(numbers("1772429400 1772429400000").open("at"), Integer);
        assert_eq!(numbers("52.520008").open("lat"), Double);
    }
}
