//! Tells a renamed column of a table from a dropped one. Events have only the names, the types and the order of the columns.

/// The index among the `new` columns of the `old` one with this index, which they lack by name.
///
/// PostgreSQL adds a column at the end, so an unknown name before a known one is that of a renamed column. The last column may have been
/// dropped and replaced by another one, so it never counts as renamed.
pub(super) fn renamed(old: &[&str], new: &[&str], index: usize) -> Option<usize> {
    let in_both = |index: usize| Some((index, new.iter().position(|name| *name == old[index])?));
    let (old_start, new_start) =
        (0..index).rev().find_map(in_both).map_or((0, 0), |(old, new)| (old + 1, new + 1));
    let (old_end, new_end) = (index..old.len()).find_map(in_both)?;

    let between = new.get(new_start..new_end)?;
    (between.len() == old_end - old_start && between.iter().all(|name| !old.contains(name)))
        .then_some(new_start + index - old_start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unambiguous_place_is_a_rename() {
        let find = |new: &str, index| renamed(&["a", "b", "c", "d"], &Vec::from_iter(new.split(' ')), index);
        assert_eq!([find("a x c d e", 1), find("x y c", 1), find("x b c d", 0)], [Some(1), Some(1), Some(0)]);
        assert_eq!(
            [find("a c d x", 1), find("a x d", 1), find("a b c x", 3), find("c x a d", 1), find("a d c", 1)],
            [None; 5]
        );
    }
}
