//! Compares a table with its copy by checksums: first of ranges of keys, and then of the rows in the ranges that differ.

use std::collections::{BTreeMap, BTreeSet};

use ottla_connect_data::SinkRecord;

use crate::Work;

/// The hashes of keys are divided into so many ranges. It is a power of two.
pub const KEY_RANGES: u32 = 1 << 18;

/// So many characters of a key count. Rows whose keys begin alike are compared together.
pub const KEY_TEXT_MAX: usize = 200;

/// The checksums of one table of a sink. The target makes both kinds, so that its forms of values do not matter.
///
/// [`TaskError::Stop`](crate::TaskError::Stop) says that the table cannot be equal, as if it lacks a column.
pub trait CopySums: Send {
    /// The sums of the rows that these records of a snapshot would become.
    fn expected<'a>(&'a mut self, records: &'a [SinkRecord]) -> Work<'a, Vec<RowSum>>;

    /// Those of the table's rows in these ranges; or else one for each range that has rows, without a key.
    fn stored<'a>(&'a mut self, ranges: Option<&'a BTreeSet<u32>>) -> Work<'a, Vec<RowSum>>;

    /// The columns that the sums do not cover, or in which the copy has less than the source.
    fn inexact_columns(&self) -> Vec<String> {
        Vec::new()
    }
}

/// The checksum of a row, or of a range.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RowSum {
    /// Below [`KEY_RANGES`].
    pub range: u32,
    /// For people. A table without a key has the row here.
    pub key: String,
    /// What is added up.
    pub sum: Sum,
}

/// Of any number of rows, in any order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sum {
    /// Their number.
    pub rows: u64,
    /// Their hashes, added with overflow.
    pub hashes: u64,
}

impl Sum {
    /// Adds rows.
    pub const fn add(&mut self, other: Self) {
        self.rows += other.rows;
        self.hashes = self.hashes.wrapping_add(other.hashes);
    }
}

impl RowSum {
    /// Reads a row of an answer in SQL: range, key, number of rows, and the sum of their hashes.
    pub fn read(row: &[String]) -> Option<Self> {
        let [range, key, rows, hashes] = row else { return None };
        let sum = Sum { rows: rows.parse().ok()?, hashes: hashes.parse::<i128>().ok()? as u64 };
        Some(Self { range: range.parse().ok()?, key: key.clone(), sum })
    }
}

/// Sums by their ranges, or by their keys.
pub type Sums<K> = BTreeMap<K, Sum>;

/// The keys for which the sums differ.
fn differing<'a, K: Ord>(one: &'a Sums<K>, other: &'a Sums<K>) -> impl Iterator<Item = &'a K> {
    let changed = one.iter().filter(|(key, sum)| other.get(key) != Some(sum)).map(|(key, _)| key);
    changed.chain(other.keys().filter(|key| !one.contains_key(key)))
}

/// The ranges that differ, in groups of about `rows_max` rows.
pub fn differing_ranges(source: &Sums<u32>, copy: &Sums<u32>, rows_max: u64) -> Vec<BTreeSet<u32>> {
    let (mut groups, mut rows) = (Vec::new(), rows_max);
    for range in differing(source, copy) {
        if rows >= rows_max {
            groups.push(BTreeSet::new());
            rows = 0;
        }
        groups.last_mut().into_iter().for_each(|group| _ = group.insert(*range));
        rows +=
            [source, copy].iter().filter_map(|sums| Some(sums.get(range)?.rows)).max().unwrap_or_default();
    }
    groups
}

/// The rows that differ between the first readings of source and copy.
#[derive(Debug, Default)]
pub struct Suspects {
    /// Each key with its sums in the source and in the copy.
    rows: BTreeMap<String, [Sum; 2]>,
    /// How many have changed during the comparison, and so say nothing.
    pub changed: usize,
}

impl Suspects {
    /// The copy was read after the source, when the sink had caught up.
    pub fn new(source: &Sums<String>, copy: &Sums<String>) -> Self {
        let sums = |key: &String| [source, copy].map(|sums| sums.get(key).copied().unwrap_or_default());
        Self { rows: differing(source, copy).map(|key| (key.clone(), sums(key))).collect(), changed: 0 }
    }

    /// Keeps those that are as before in a later reading of the source, or of the copy.
    pub fn confirm(&mut self, is_copy: bool, later: &Sums<String>) {
        let count = self.rows.len();
        self.rows
            .retain(|key, sums| sums[usize::from(is_copy)] == later.get(key).copied().unwrap_or_default());
        self.changed += count - self.rows.len();
    }

    /// Whether none is left.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Each key with what is wrong in the copy: `missing`, `surplus` or `different`.
    pub fn into_rows(self) -> impl Iterator<Item = (String, &'static str)> {
        self.rows.into_iter().map(|(key, [source, copy])| match copy.rows.cmp(&source.rows) {
            std::cmp::Ordering::Less => (key, "missing"),
            std::cmp::Ordering::Greater => (key, "surplus"),
            std::cmp::Ordering::Equal => (key, "different"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sums<K: Ord + From<T>, T: Copy>(rows: &[(T, u64)]) -> Sums<K> {
        rows.iter().map(|(key, hashes)| (K::from(*key), Sum { rows: 1, hashes: *hashes })).collect()
    }

    #[test]
    fn ranges_come_in_groups() {
        let (source, copy) =
            (sums(&[(1_u32, 1), (2, 2), (3, 3), (4, 4)]), sums(&[(1_u32, 1), (2, 9), (5, 5)]));
        assert_eq!(differing_ranges(&source, &copy, 3), [[2, 3, 4].into(), BTreeSet::from([5])]);
        assert!(differing_ranges(&source, &source, 3).is_empty());
    }

    #[test]
    fn rows_that_change_meanwhile_are_not_named() {
        let source = [("equal", 1), ("gone", 2), ("hot", 3), ("late", 4), ("wrong", 5)];
        let copy = [("equal", 1), ("hot", 30), ("extra", 6), ("wrong", 50)];
        let mut suspects = Suspects::new(&sums(&source), &sums(&copy));
        suspects.confirm(false, &sums(&[("equal", 1), ("gone", 2), ("hot", 31), ("late", 4), ("wrong", 5)]));
        suspects.confirm(true, &sums(&[("equal", 1), ("late", 4), ("extra", 6), ("wrong", 50)]));
        assert_eq!(suspects.changed, 2);
        let named: Vec<_> = suspects.into_rows().map(|(key, what)| format!("{key} {what}")).collect();
        assert_eq!(named, ["extra surplus", "gone missing", "wrong different"]);
    }

    #[test]
    fn sum_of_a_database_overflows_as_ours() {
        let read =
            |hashes: &str| RowSum::read(&["7", "", "2", hashes].map(str::to_owned)).unwrap().sum.hashes;
        assert_eq!([read("-1"), read("18446744073709551617")], [u64::MAX, 1]);
    }
}
