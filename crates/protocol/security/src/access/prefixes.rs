//! Finds all prefixes of a name.

/// An immutable map from prefixes to values.
///
/// The prefixes are sorted, and each entry links to the longest other prefix of itself. All entries between a prefix of a name
/// and the name itself begin with that prefix; so the last entry before the name and its chain of links contain all prefixes of
/// the name.
#[derive(Debug, Clone)]
pub(super) struct Prefixes<T> {
    entries: Vec<Entry<T>>,
}

#[derive(Debug, Clone)]
struct Entry<T> {
    prefix: Box<str>,
    value: T,
    /// Index of the longest other entry that is a prefix of this one.
    shorter: Option<usize>,
}

impl<T> Default for Prefixes<T> {
    fn default() -> Self {
        Self { entries: Vec::new() }
    }
}

impl<T> Prefixes<T> {
    /// Builds the map from sorted, distinct prefixes.
    pub(super) fn new(sorted: impl IntoIterator<Item = (Box<str>, T)>) -> Self {
        let mut prefixes = Self::default();
        for (prefix, value) in sorted {
            let last = prefixes.entries.len().checked_sub(1);
            debug_assert!(last.is_none_or(|last| prefixes.entries[last].prefix < prefix), "sorted");
            let shorter =
                prefixes.chain(last).find(|&index| prefix.starts_with(&*prefixes.entries[index].prefix));
            prefixes.entries.push(Entry { prefix, value, shorter });
        }
        prefixes
    }

    /// The values for all prefixes of a name, the longest first.
    pub(super) fn of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a T> {
        let before = self.entries.partition_point(|entry| *entry.prefix <= *name).checked_sub(1);
        let entries = self.chain(before).map(|index| &self.entries[index]);
        entries.filter(move |entry| name.starts_with(&*entry.prefix)).map(|entry| &entry.value)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &T)> {
        self.entries.iter().map(|entry| (&*entry.prefix, &entry.value))
    }

    /// An entry and those that its links lead to.
    fn chain(&self, start: Option<usize>) -> impl Iterator<Item = usize> {
        std::iter::successors(start, |&index| self.entries[index].shorter)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// A longer prefix that sorts before the name must not hide a shorter one: KAFKA-14265.
    #[test]
    fn longer_prefix_does_not_hide_a_shorter_one() {
        let prefixes = Prefixes::new(["f", "fooa"].map(|prefix| (prefix.into(), prefix)));
        assert_eq!(prefixes.of("foobar").collect::<Vec<_>>(), [&"f"]);
    }

    proptest! {
        #[test]
        fn finds_all_prefixes(
            prefixes in prop::collection::btree_set("[abö]{0,4}", 0..20),
            name in "[abö]{0,6}",
        ) {
            let index = Prefixes::new(prefixes.iter().map(|prefix| (prefix.as_str().into(), prefix.clone())));
            let found: BTreeSet<String> = index.of(&name).cloned().collect();
            let expected: BTreeSet<String> = prefixes.into_iter().filter(|prefix| name.starts_with(prefix)).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
