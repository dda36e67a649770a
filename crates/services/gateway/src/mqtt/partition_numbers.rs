//! Numbers for partitions.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_service::TopicMark;
use ottla_wire::Uuid;

/// A partition with the name of its topic, and the mark that tells the topic from others of that name.
pub(crate) type MarkedPartition = (Arc<str>, Option<TopicMark>, i32);

/// A number for each partition that messages come from. A connection knows partitions by their numbers only.
#[derive(Debug, Default)]
pub struct PartitionNumbers {
    numbers: HashMap<(Arc<str>, Option<Uuid>, i32), u32>,
    partitions: Vec<MarkedPartition>,
}

impl PartitionNumbers {
    /// The number of a partition. It stays the same as long as the process runs.
    pub fn number(&mut self, topic: &Arc<str>, mark: Option<TopicMark>, partition: i32) -> u32 {
        let place = (Arc::clone(topic), mark.map(|mark| mark.id), partition);
        if let Some(number) = self.numbers.get(&place) {
            return *number;
        }
        // No cluster has four billion partitions.
        let number = u32::try_from(self.partitions.len()).unwrap_or(u32::MAX);
        self.numbers.insert(place, number);
        self.partitions.push((Arc::clone(topic), mark, partition));
        number
    }

    /// The partition with this number.
    pub fn partition(&self, number: u32) -> Option<&MarkedPartition> {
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
            [(&a, 1), (&b, 1), (&a, 1)].map(|(topic, partition)| numbers.number(topic, None, partition)),
            [0, 1, 0]
        );
        assert_eq!(numbers.partition(1), Some(&(b, None, 1)));
        assert_eq!(numbers.partition(2), None);
    }
}
