//! The median and the range of a figure's rounds.

use std::fmt;

/// The values of all rounds. It is displayed as `median (least to most)`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Spread {
    sorted: Vec<f64>,
}

impl Spread {
    pub(crate) fn add(&mut self, value: f64) {
        let place = self.sorted.partition_point(|other| *other < value);
        self.sorted.insert(place, value);
    }

    /// Of an even number of values, the mean of the two in the middle. `None` without values.
    pub(crate) fn median(&self) -> Option<f64> {
        let count = self.sorted.len();
        let upper = self.sorted.get(count / 2)?;
        Some(f64::midpoint(self.sorted[(count - 1) / 2], *upper))
    }

    /// How many times this median is the other one; `None` if either is missing or the other is 0.
    pub(crate) fn ratio_to(&self, other: &Self) -> Option<f64> {
        Some(self.median()? / other.median()?).filter(|ratio| ratio.is_finite())
    }
}

impl FromIterator<f64> for Spread {
    fn from_iter<T: IntoIterator<Item = f64>>(values: T) -> Self {
        let mut spread = Self::default();
        values.into_iter().for_each(|value| spread.add(value));
        spread
    }
}

impl fmt::Display for Spread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let median = self.median().map_or_else(|| "-".to_owned(), rounded);
        match self.sorted[..] {
            [least, .., most] => f.pad(&format!("{median} ({} to {})", rounded(least), rounded(most))),
            _ => f.pad(&median),
        }
    }
}

/// A value with about three digits.
pub(crate) fn rounded(value: f64) -> String {
    let decimals = match value {
        0.0 | 100.0.. => 0,
        10.0.. => 1,
        1.0.. => 2,
        _ => 3,
    };
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_comes_with_its_range() {
        let shown = |values: &[f64]| values.iter().copied().collect::<Spread>().to_string();
        assert_eq!(shown(&[]), "-");
        assert_eq!(shown(&[0.25]), "0.250");
        assert_eq!(shown(&[4.0, 1.0]), "2.50 (1.00 to 4.00)");
        assert_eq!(shown(&[900.0, 0.0, 12.0]), "12.0 (0 to 900)");
    }
}
