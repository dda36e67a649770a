//! The limit on what a subscriber reads of the time in which it was away.

use super::Positions;

/// The records that were written while a subscriber was away. Later ones do not count, however slowly it reads them.
#[derive(Debug)]
pub struct Backlog {
    end: Positions,
    bytes_left: Option<usize>,
}

impl Backlog {
    /// A backlog before `end`, of which at most so many bytes are read.
    pub fn new(end: Positions, bytes_max: usize) -> Self {
        Self { end, bytes_left: Some(bytes_max) }
    }

    /// Counts a message for the subscriber.
    pub fn count(&mut self, partition: i32, offset: i64, bytes: usize) {
        if offset < self.end.of(partition) {
            self.bytes_left = self.bytes_left.and_then(|left| left.checked_sub(bytes));
        }
    }

    /// Whether the subscriber has read more than it may.
    pub fn is_exceeded(&self) -> bool {
        self.bytes_left.is_none()
    }

    /// Moves positions behind the backlog. Returns the number of offsets that this skips.
    pub fn skip(self, positions: &mut Positions) -> i64 {
        let skipped = self.end.iter().map(|(partition, end)| (end - positions.of(partition)).max(0)).sum();
        self.end.iter().for_each(|(partition, end)| positions.advance(partition, end));
        skipped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_records_before_the_return_count() {
        let mut backlog = Backlog::new(Positions::from_iter([(0, 10), (1, 10)]), 100);
        backlog.count(0, 10, 1000);
        backlog.count(1, 0, 100);
        assert!(!backlog.is_exceeded());
        backlog.count(1, 1, 1);
        assert!(backlog.is_exceeded());
        let mut positions = Positions::from_iter([(0, 11), (1, 2)]);
        assert_eq!((backlog.skip(&mut positions), positions.to_string()), (8, "0:11,1:10".to_owned()));
    }
}
