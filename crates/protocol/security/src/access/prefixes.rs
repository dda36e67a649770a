//! Finds all prefixes of a name.

use std::sync::Arc;

use crate::persistent::Vacancy;

/// A map from prefixes to values: a radix tree whose clones share their nodes.
///
/// The root has the empty prefix. Each other node has a value or at least two children.
#[derive(Debug, Clone, Default)]
pub(super) struct Prefixes<T> {
    /// The whole prefix, with which those of all children begin.
    prefix: Box<str>,
    value: T,
    /// Sorted by the character that follows `prefix`.
    children: Vec<(char, Arc<Self>)>,
}

impl<T: Vacancy + Clone> Prefixes<T> {
    /// The values for all prefixes of a name, the shortest first.
    pub(super) fn of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a T> {
        let path = std::iter::successors(Some(self), move |node| {
            let child = &*node.children[node.position(node.next_char(name)?).ok()?].1;
            name.starts_with(&*child.prefix).then_some(child)
        });

        path.map(|node| &node.value).filter(|value| !value.is_vacant())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &T)> {
        let mut waiting = Vec::new();
        let nodes = std::iter::successors(Some(self), move |&node| {
            waiting.extend(node.children.iter().map(|(_, child)| &**child));
            waiting.pop()
        });

        nodes.filter(|node| !node.value.is_vacant()).map(|node| (&*node.prefix, &node.value))
    }

    /// Changes the value of a prefix, which starts as the default. The prefix is removed once its value is vacant.
    pub(super) fn update(&mut self, prefix: &str, change: impl FnOnce(&mut T)) {
        let mut parent = self;
        while let Some(next) = parent.next_char(prefix) {
            let index = parent.branch(next, prefix);
            if parent.children[index].1.prefix.len() < prefix.len() {
                parent = Arc::make_mut(&mut parent.children[index].1);
                continue;
            }

            let node = Arc::make_mut(&mut parent.children[index].1);
            change(&mut node.value);

            node.merge_with_only_child();
            if node.is_vacant() {
                parent.children.remove(index);
                parent.merge_with_only_child();
            }
            return;
        }

        change(&mut parent.value);
    }

    /// The index of the child on the path to `prefix`, which is created if necessary.
    fn branch(&mut self, next: char, prefix: &str) -> usize {
        let leaf = |prefix: &str| Self { prefix: prefix.into(), value: T::default(), children: Vec::new() };
        let index = self.position(next).unwrap_or_else(|index| {
            self.children.insert(index, (next, Arc::new(leaf(prefix))));
            index
        });

        // A child that leaves the path moves below a new node for the common part.
        let child = &mut self.children[index].1;
        let start = self.prefix.len();
        let mut path = prefix[start..].chars();
        let difference = child.prefix[start..].char_indices().find(|&(_, own)| path.next() != Some(own));
        if let Some((common, own)) = difference {
            let mut fork = leaf(&prefix[..start + common]);
            fork.children.push((own, Arc::clone(child)));
            *child = Arc::new(fork);
        }

        index
    }

    fn merge_with_only_child(&mut self) {
        if !self.prefix.is_empty() && self.value.is_vacant() && self.children.len() == 1 {
            *self = Arc::unwrap_or_clone(self.children.remove(0).1);
        }
    }

    fn next_char(&self, name: &str) -> Option<char> {
        name[self.prefix.len()..].chars().next()
    }

    fn position(&self, next: char) -> Result<usize, usize> {
        self.children.binary_search_by_key(&next, |&(first, _)| first)
    }
}

impl<T: Vacancy> Vacancy for Prefixes<T> {
    fn is_vacant(&self) -> bool {
        self.value.is_vacant() && self.children.is_empty()
    }
}

/// Without recursion, since thousands of nested prefixes would overflow the stack.
impl<T> Drop for Prefixes<T> {
    fn drop(&mut self) {
        while let Some((_, child)) = self.children.pop() {
            if let Some(mut child) = Arc::into_inner(child) {
                self.children.append(&mut child.children);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    /// A longer prefix that sorts before the name must not hide a shorter one: KAFKA-14265.
    #[test]
    fn longer_prefix_does_not_hide_a_shorter_one() {
        let mut prefixes = Prefixes::<usize>::default();
        prefixes.update("f", |value| *value = 1);
        prefixes.update("fooa", |value| *value = 2);

        assert_eq!(prefixes.of("foobar").collect::<Vec<_>>(), [&1]);
    }

    proptest! {
        #[test]
        fn finds_all_prefixes(
            changes in prop::collection::vec(("[aäö]{0,4}", 0..4_usize), 0..40),
            name in "[aäö]{0,6}",
        ) {
            let mut index = Prefixes::default();
            let mut model = BTreeMap::new();
            for (prefix, new) in &changes {
                index.update(prefix, |value| *value = *new);
                model.insert(prefix.as_str(), new);
            }
            model.retain(|_, value| **value > 0);

            let expected = model.iter().filter(|(prefix, _)| name.starts_with(**prefix));
            prop_assert!(index.of(&name).eq(expected.map(|(_, value)| *value)));
            prop_assert_eq!(&index.iter().collect::<BTreeMap<_, _>>(), &model);

            for prefix in model.keys() {
                index.update(prefix, |value| *value = 0);
            }
            prop_assert!(index.is_vacant());
        }
    }
}
