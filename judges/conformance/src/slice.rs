//! Divides the parts of a scenario, or the tests of a suite, among several runs.

use std::str::FromStr;

/// One of several runs that together have each part once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Slice {
    /// Counts from 0.
    index: usize,
    count: usize,
}

impl Slice {
    /// Whether it has the part with this index, if the slices take parts in turn.
    pub(crate) const fn has(self, part: usize) -> bool {
        part % self.count == self.index
    }

    /// Its consecutive share of a list. The tests of one class stay together that way, and share a process.
    pub(crate) fn of<T>(self, list: &[T]) -> &[T] {
        let border = |index: usize| list.len() * index / self.count;
        &list[border(self.index)..border(self.index + 1)]
    }
}

impl FromStr for Slice {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (number, count) = text.split_once('/')?;
            Some(Self { index: number.parse::<usize>().ok()?.checked_sub(1)?, count: count.parse().ok()? })
        };
        parse()
            .filter(|slice| slice.index < slice.count)
            .ok_or("expected a slice such as 2/5, the second of five")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slices_together_have_each_part_once() {
        let parts: Vec<usize> = (0..11).collect();
        for count in [1, 3, 11, 20] {
            let slices: Vec<Slice> =
                (1..=count).map(|number| format!("{number}/{count}").parse().unwrap()).collect();

            assert!(slices.iter().flat_map(|slice| slice.of(&parts)).eq(&parts));
            assert!(parts.iter().all(|part| slices.iter().filter(|slice| slice.has(*part)).count() == 1));
        }
    }

    #[test]
    fn slice_outside_its_count_is_refused() {
        for text in ["0/3", "4/3", "1/0", "2", "a/b"] {
            assert!(text.parse::<Slice>().is_err(), "{text}");
        }
    }
}
