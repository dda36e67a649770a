//! Responses by topic, in which a duplicate topic of the request has one entry.

use std::hash::Hash;

use hashbrown::HashMap;

/// The responses of topics, in the order in which the request first names them.
pub(super) struct ByTopic<K, T> {
    topics: Vec<T>,
    /// The key of the first topic. Most requests name no other.
    first: Option<K>,
    /// The places of the other topics.
    places: HashMap<K, usize>,
}

impl<K: Hash + Eq, T> ByTopic<K, T> {
    pub(super) fn new() -> Self {
        Self { topics: Vec::new(), first: None, places: HashMap::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    /// The response of a topic, created with `new` if there is none yet.
    pub(super) fn topic(&mut self, key: K, new: impl FnOnce() -> T) -> &mut T {
        let next = self.topics.len();
        let place = match &self.first {
            Some(first) if *first == key => 0,
            Some(_) => *self.places.entry(key).or_insert(next),
            None => {
                self.first = Some(key);
                0
            }
        };
        if place == next {
            self.topics.push(new());
        }
        &mut self.topics[place]
    }

    pub(super) fn into_topics(self) -> Vec<T> {
        self.topics
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_topic_has_one_entry() {
        let mut topics = ByTopic::new();
        for (number, name) in ["a", "b", "c", "b", "a", "c"].into_iter().enumerate() {
            topics.topic(name, || (name, Vec::new())).1.push(number);
        }
        assert_eq!(topics.into_topics(), [("a", vec![0, 4]), ("b", vec![1, 3]), ("c", vec![2, 5])]);
    }
}
