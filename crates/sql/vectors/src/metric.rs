//! Distances of vectors.

use std::fmt;

/// The most numbers in a vector.
pub const DIMENSIONS_MAX: usize = 65_536;

/// How a distance is measured. The nearest vector has the lowest one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Metric {
    /// One minus the cosine of the angle, from 0 to 2.
    #[default]
    Cosine,
    /// The length of the difference.
    L2,
    /// The negative dot product.
    Dot,
}

/// Why vectors have no distance.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Unfit {
    /// They have these different numbers of dimensions.
    Dimensions(usize, usize),
    /// A vector has no numbers, or more than [`DIMENSIONS_MAX`].
    Size(usize),
    /// This number is not finite, or too large for a 32-bit float.
    Number(f64),
    /// A vector of zeros has no angle.
    Zero,
}

impl fmt::Display for Unfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dimensions(one, other) => {
                write!(f, "one vector has {one} dimensions, but the other has {other}")
            }
            Self::Size(size) => {
                write!(f, "a vector has {size} dimensions, but must have 1 to {DIMENSIONS_MAX}")
            }
            Self::Number(number) => {
                write!(f, "a vector contains {number:e}, which is outside the range ±3.4e38")
            }
            Self::Zero => f.write_str("the cosine distance is undefined for a zero vector"),
        }
    }
}

impl std::error::Error for Unfit {}

/// Checks that a vector can have a distance.
pub fn check(vector: &[f64]) -> Result<(), Unfit> {
    if !(1..=DIMENSIONS_MAX).contains(&vector.len()) {
        return Err(Unfit::Size(vector.len()));
    }
    let unfit = vector.iter().find(|number| number.is_nan() || number.abs() > f64::from(f32::MAX));
    unfit.map_or(Ok(()), |number| Err(Unfit::Number(*number)))
}

fn dot(one: &[f64], other: &[f64]) -> f64 {
    one.iter().zip(other).map(|(one, other)| one * other).sum()
}

pub(crate) fn length(vector: &[f64]) -> f64 {
    dot(vector, vector).sqrt()
}

impl Metric {
    /// The metric `cosine`, `l2` or `dot`, in any case.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Cosine, Self::L2, Self::Dot]
            .into_iter()
            .find(|metric| metric.name().eq_ignore_ascii_case(name))
    }

    /// Its name in SQL.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Cosine => "cosine",
            Self::L2 => "l2",
            Self::Dot => "dot",
        }
    }

    /// The distance of two vectors.
    pub fn distance(self, one: &[f64], other: &[f64]) -> Result<f64, Unfit> {
        if one.len() != other.len() {
            return Err(Unfit::Dimensions(one.len(), other.len()));
        }
        check(one)?;
        check(other)?;
        Ok(match self {
            Self::Cosine => {
                // With one root, parallel vectors have the distance 0.
                let squares = dot(one, one) * dot(other, other);
                let lengths = if squares.is_normal() { squares.sqrt() } else { length(one) * length(other) };
                if lengths == 0.0 {
                    return Err(Unfit::Zero);
                }
                (1.0 - dot(one, other) / lengths).clamp(0.0, 2.0)
            }
            Self::L2 => one.iter().zip(other).map(|(one, other)| (one - other).powi(2)).sum::<f64>().sqrt(),
            Self::Dot => 0.0 - dot(one, other),
        })
    }

    /// The distance of vectors with these lengths and this cosine.
    #[inline]
    pub(crate) fn of_cosine(self, cosine: f64, one: f64, other: f64) -> f64 {
        match self {
            Self::Cosine => 1.0 - cosine,
            Self::L2 => ((one - other).powi(2) + 2.0 * one * other * (1.0 - cosine)).max(0.0).sqrt(),
            Self::Dot => -cosine * one * other,
        }
    }
}
