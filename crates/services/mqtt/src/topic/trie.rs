//! Finds the filters that match a name, among many.

use std::collections::{BTreeMap, HashMap};

/// Filters with their subscribers, as a tree of levels. Finding the subscribers of a name takes time by its levels, not
/// by the number of filters.
#[derive(Debug, Clone)]
pub struct Trie<K, V> {
    root: Node<K, V>,
}

#[derive(Debug, Clone)]
struct Node<K, V> {
    /// The next level, by its text. `+` is among them.
    next: HashMap<Box<str>, Self>,
    /// Subscribers whose filter ends here.
    here: BTreeMap<K, V>,
    /// Subscribers whose filter has `#` as the next level.
    below: BTreeMap<K, V>,
}

impl<K, V> Default for Trie<K, V> {
    fn default() -> Self {
        Self { root: Node::default() }
    }
}

impl<K, V> Default for Node<K, V> {
    fn default() -> Self {
        Self { next: HashMap::new(), here: BTreeMap::new(), below: BTreeMap::new() }
    }
}

impl<K: Ord, V> Trie<K, V> {
    /// Adds a subscriber to a filter. Returns what it had there before. Of a shared filter, pass
    /// [`Filter::topics`](super::Filter::topics).
    pub fn insert(&mut self, filter: &str, subscriber: K, value: V) -> Option<V> {
        let mut node = &mut self.root;
        for level in filter.split('/') {
            if level == "#" {
                return node.below.insert(subscriber, value);
            }
            node = node.next.entry(level.into()).or_default();
        }
        node.here.insert(subscriber, value)
    }

    /// Takes a subscriber off a filter. Returns what it had there.
    pub fn remove(&mut self, filter: &str, subscriber: &K) -> Option<V> {
        self.root.remove(&mut filter.split('/'), subscriber)
    }

    /// The subscribers of all filters that match the name. One with several such filters is there several times.
    #[must_use]
    pub fn subscribers(&self, name: &str) -> Vec<(&K, &V)> {
        let mut found = Vec::new();
        self.visit(name, |subscribers| found.extend(subscribers));
        found
    }

    /// Whether no filter is left.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.root.is_empty()
    }

    fn visit<'a>(&'a self, name: &str, mut found: impl FnMut(&'a BTreeMap<K, V>)) {
        let mut nodes = vec![&self.root];
        for (depth, level) in name.split('/').enumerate() {
            let has_wildcards = depth > 0 || !level.starts_with('$');
            let mut next = Vec::new();
            for node in nodes {
                if has_wildcards {
                    found(&node.below);
                    next.extend(node.next.get("+"));
                }
                next.extend(node.next.get(level));
            }
            nodes = next;
        }
        for node in nodes {
            found(&node.here);
            found(&node.below);
        }
    }
}

impl<K: Ord, V> Node<K, V> {
    /// Removes nodes that are left empty, too. A filter has few enough levels for the stack.
    fn remove<'a>(&mut self, levels: &mut impl Iterator<Item = &'a str>, subscriber: &K) -> Option<V> {
        let Some(level) = levels.next() else { return self.here.remove(subscriber) };
        if level == "#" {
            return self.below.remove(subscriber);
        }
        let next = self.next.get_mut(level)?;
        let removed = next.remove(levels, subscriber);
        if next.is_empty() {
            self.next.remove(level);
        }
        removed
    }

    fn is_empty(&self) -> bool {
        self.next.is_empty() && self.here.is_empty() && self.below.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Trie;
    use crate::topic::Filter;

    #[test]
    fn ten_thousand_filters_take_no_more_steps_than_ten() {
        let steps = |filters: u32| {
            let mut trie = Trie::default();
            for device in 0..filters {
                trie.insert(&format!("devices/{device}/commands/#"), device, ());
            }
            trie.insert("devices/+/commands/stop", filters, ());
            let (mut steps, mut found) = (0, 0);
            trie.visit("devices/7/commands/stop", |subscribers| {
                steps += 1;
                found += subscribers.len();
            });
            assert_eq!(found, 2);
            steps
        };
        assert_eq!(steps(10_000), steps(10));
    }

    #[test]
    fn removed_filters_leave_nothing() {
        let mut trie = Trie::default();
        for filter in ["a/b/c", "a/+", "#", "a/#"] {
            assert_eq!(trie.insert(filter, 1, 'x'), None);
            assert_eq!(trie.insert(filter, 1, 'y'), Some('x'));
        }
        assert_eq!(trie.remove("a/b", &1), None);
        assert_eq!(trie.remove("a/b/c", &2), None);
        for filter in ["a/b/c", "a/+", "#", "a/#"] {
            assert!(!trie.is_empty());
            assert_eq!(trie.remove(filter, &1), Some('y'));
        }
        assert!(trie.is_empty());
    }

    proptest! {
        #[test]
        fn finds_what_matches(
            filters in prop::collection::vec("[a+$](/[ab+]){0,3}(/#)?|#", 0..20),
            name in "[ab$](/[ab]){0,4}",
        ) {
            let mut trie = Trie::default();
            for (index, filter) in filters.iter().enumerate() {
                trie.insert(filter, index, ());
            }
            let mut found: Vec<usize> = trie.subscribers(&name).into_iter().map(|(index, ())| *index).collect();
            found.sort_unstable();
            let matching = |filter: &String| Filter::parse(filter).expect("it is valid").matches(&name);
            let expected: Vec<usize> = (0..filters.len()).filter(|&index| matching(&filters[index])).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
