//! Ranges of offsets.

use ottla_record::Offset;

/// A range of at least one offset, both ends included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct OffsetRange {
    /// The lowest.
    pub first: Offset,
    /// The highest.
    pub last: Offset,
}

impl OffsetRange {
    /// The range from `first` to `last`; none if `last` is below `first`.
    pub fn new(first: Offset, last: Offset) -> Option<Self> {
        (first <= last).then_some(Self { first, last })
    }

    /// How many offsets the range has.
    pub fn count(self) -> i64 {
        self.last.0.saturating_sub(self.first.0).saturating_add(1)
    }

    /// The offsets that both ranges have.
    pub fn overlap(self, other: Self) -> Option<Self> {
        Self::new(self.first.max(other.first), self.last.min(other.last))
    }
}
