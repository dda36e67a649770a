//! Numbers for partitions.

use std::collections::HashMap;
use std::sync::Arc;

/// A number for each partition that messages come from. A connection knows partitions by their numbers only.
#[derive(Debug, Default)]
pub struct PartitionNumbers {
    numbers: HashMap<(Arc<str>, i32), u32>,
    partitions: Vec<(Arc<str>, i32)>,
}

impl PartitionNumbers {
    /// The number of a partition. It stays the same as long as the process runs.
    pub fn number(&mut self, topic: &Arc<str>, partition: i32) -> u32 {
        let place = (Arc::clone(topic), partition);
        if let Some(number) = self.numbers.get(&place) {
            return *number;
        }
        // No cluster has four billion partitions.
        let number = u32::try_from(self.partitions.len()).unwrap_or(u32::MAX);
        self.numbers.insert(place.clone(), number);
        self.partitions.push(place);
        number
    }

    /// The partition with this number.
    pub fn partition(&self, number: u32) -> Option<&(Arc<str>, i32)> {
        self.partitions.get(usize::try_from(number).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_keep_their_numbers() {
        let mut numbers = PartitionNumbers::default();
        let (a, b) = (Arc::from("a"), Arc::from("b"));
        assert_eq!(
            [(&a, 1), (&b, 1), (&a, 1)].map(|(topic, partition)| numbers.number(topic, partition)),
            [0, 1, 0]
        );
        assert_eq!(numbers.partition(1), Some(&(b, 1)));
        assert_eq!(numbers.partition(2), None);
    }
}
