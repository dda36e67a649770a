//! A position in all partitions of a topic.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

/// The next offset to read in each partition. Its text form is `0:42,1:17`. A partition that is missing, since it is newer than the
/// position, is read from offset 0.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Positions(BTreeMap<i32, i64>);

/// A text that is no position.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected positions as PARTITION:OFFSET, separated by commas")]
pub struct ParsePositionsError;

/// What to do with records of the shared reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Read those from this offset on.
    From(i64),
    /// There are others before them, which a reader of one's own must fetch first.
    Behind,
}

impl Positions {
    /// The next offset of a partition.
    pub fn of(&self, partition: i32) -> i64 {
        self.0.get(&partition).copied().unwrap_or_default()
    }

    /// Moves forward; never back.
    pub fn advance(&mut self, partition: i32, next: i64) {
        let offset = self.0.entry(partition).or_default();
        *offset = next.max(*offset);
    }

    /// Moves back; never forward.
    pub fn retreat(&mut self, partition: i32, next: i64) {
        let offset = self.0.entry(partition).or_insert(next);
        *offset = next.min(*offset);
    }

    /// Goes to an offset, before or behind the current one.
    pub fn set(&mut self, partition: i32, next: i64) {
        self.0.insert(partition, next);
    }

    /// Moves each partition to the offset that `to` returns for it and its current one.
    pub fn relocate(&mut self, to: &impl Fn(i32, i64) -> i64) {
        self.0.iter_mut().for_each(|(partition, offset)| *offset = to(*partition, *offset));
    }

    /// Whether everything before `others` has been read.
    pub fn has_reached(&self, others: &Self) -> bool {
        others.0.iter().all(|(partition, offset)| self.of(*partition) >= *offset)
    }

    /// Which records to take when the shared reader has read this range of a partition.
    pub fn next(&self, partition: i32, read: &Range<i64>) -> Next {
        let offset = self.of(partition);
        if offset < read.start { Next::Behind } else { Next::From(offset) }
    }

    /// Partitions and offsets.
    pub fn iter(&self) -> impl Iterator<Item = (i32, i64)> {
        self.0.iter().map(|(partition, offset)| (*partition, *offset))
    }
}

impl FromIterator<(i32, i64)> for Positions {
    fn from_iter<T: IntoIterator<Item = (i32, i64)>>(offsets: T) -> Self {
        Self(offsets.into_iter().collect())
    }
}

impl fmt::Display for Positions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (partition, offset)) in self.0.iter().enumerate() {
            let comma = if index > 0 { "," } else { "" };
            write!(f, "{comma}{partition}:{offset}")?;
        }
        Ok(())
    }
}

impl FromStr for Positions {
    type Err = ParsePositionsError;

    fn from_str(text: &str) -> Result<Self, ParsePositionsError> {
        let read = |part: &str| {
            let (partition, offset) = part.split_once(':')?;
            let (partition, offset) = (partition.parse::<i32>().ok()?, offset.parse::<i64>().ok()?);
            (partition >= 0 && offset >= 0).then_some((partition, offset))
        };
        text.split(',').map(read).collect::<Option<_>>().map(Self).ok_or(ParsePositionsError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_names_all_partitions() {
        let positions = Positions::from_iter([(1, 17), (0, 42)]);
        assert_eq!(positions.to_string(), "0:42,1:17");
        assert_eq!("0:42,1:17".parse(), Ok(positions));
        for wrong in ["", "0", "0:", "0:1,", "0:-1", "-1:0", "0:1;1:2", "latest"] {
            assert_eq!(wrong.parse::<Positions>(), Err(ParsePositionsError), "{wrong}");
        }
    }

    #[test]
    fn records_follow_on_or_there_is_a_gap() {
        let positions = Positions::from_iter([(0, 5)]);
        assert_eq!(positions.next(0, &(5..9)), Next::From(5));
        // Some or all of them have been read.
        assert_eq!(positions.next(0, &(3..9)), Next::From(5));
        assert_eq!(positions.next(0, &(1..3)), Next::From(5));
        assert_eq!(positions.next(0, &(6..9)), Next::Behind);
        // A partition that was added later.
        assert_eq!([positions.next(1, &(0..2)), positions.next(1, &(1..2))], [Next::From(0), Next::Behind]);
    }

    #[test]
    fn reader_that_has_caught_up() {
        let mut positions = Positions::from_iter([(0, 5), (1, 2)]);
        let others = Positions::from_iter([(0, 6), (1, 1)]);
        assert!(!positions.has_reached(&others));
        positions.advance(0, 6);
        positions.advance(1, 0);
        assert!(positions.has_reached(&others));
        assert_eq!(positions.of(1), 2);
        positions.retreat(1, 5);
        assert_eq!(positions.of(1), 2);
        positions.retreat(1, 0);
        assert!(!positions.has_reached(&others));
    }
}
