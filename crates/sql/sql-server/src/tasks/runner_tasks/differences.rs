//! The rows in a partition of a view's topic, so that a replacement writes only what differs.

use std::collections::HashMap;

use xxhash_rust::xxh3::xxh3_128;

/// The memory of a row beside its key.
const ROW_OVERHEAD: usize = 96;

/// A hash of the current row of each key.
#[derive(Debug, Default)]
pub(super) struct TopicRows {
    rows: HashMap<Box<[u8]>, u128>,
    pub(super) bytes: usize,
}

/// The same rows by their content.
#[derive(Debug)]
pub(super) struct Unmatched {
    /// Sorted. The first entry with a hash counts how many of those have been matched.
    rows: Vec<(u128, Box<[u8]>, usize)>,
}

/// The number of an appended row is no part of its content, and so is left out.
pub(super) fn content(key: Option<&[u8]>, row: &[u8]) -> u128 {
    xxh3_128(row) ^ key.map_or(0, xxh3_128).rotate_left(1)
}

impl TopicRows {
    /// A tombstone has no content.
    pub(super) fn add(&mut self, key: &[u8], content: Option<u128>) {
        let replaced = match content {
            Some(content) => self.rows.insert(key.into(), content),
            None => self.rows.remove(key),
        };
        self.bytes += content.map_or(0, |_| ROW_OVERHEAD + key.len());
        self.bytes -= replaced.map_or(0, |_| ROW_OVERHEAD + key.len());
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.rows.keys().map(|key| &**key)
    }

    pub(super) fn by_content(self) -> Unmatched {
        let mut rows: Vec<_> = self.rows.into_iter().map(|(key, content)| (content, key, 0)).collect();
        rows.sort_unstable();
        Unmatched { rows }
    }
}

impl Unmatched {
    pub(super) const fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns whether a row with this content was left.
    pub(super) fn take(&mut self, content: u128) -> bool {
        let first = self.rows.partition_point(|row| row.0 < content);
        let is_left = self
            .rows
            .get(first)
            .and_then(|row| self.rows.get(first + row.2))
            .is_some_and(|row| row.0 == content);
        if is_left {
            self.rows[first].2 += 1;
        }
        is_left
    }

    pub(super) fn keys(&self) -> Vec<&[u8]> {
        self.rows
            .chunk_by(|one, next| one.0 == next.0)
            .flat_map(|equal| &equal[equal[0].2..])
            .map(|row| &*row.1)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_current_row_matches_once() {
        let mut rows = TopicRows::default();
        for (key, row) in [
            ("1", Some("a")),
            ("2", Some("b")),
            ("2", Some("a")),
            ("3", Some("c")),
            ("3", None),
            ("4", Some("d")),
        ] {
            rows.add(key.as_bytes(), row.map(|row| content(None, row.as_bytes())));
        }
        assert_eq!(rows.bytes, 3 * (ROW_OVERHEAD + 1));

        let mut rows = rows.by_content();
        assert_eq!(
            ["a", "a", "a", "b", "c"].map(|row| rows.take(content(None, row.as_bytes()))),
            [true, true, false, false, false]
        );
        assert_eq!(rows.keys(), [b"4"]);
    }
}
