//! The order in which objects are created.

use std::collections::BTreeSet;

/// The objects that one object needs, by their indexes.
#[derive(Debug, Clone, Default)]
pub struct Dependencies {
    /// It reads these.
    pub certain: Vec<usize>,
    /// It has their names, which may also be those of columns.
    pub possible: Vec<usize>,
}

/// Puts each object after those that it needs, and otherwise keeps their order. Possible dependencies give way in a cycle.
///
/// # Errors
///
/// The index of an object that is in a cycle of certain dependencies, or behind one.
pub fn in_dependency_order(objects: &[Dependencies]) -> Result<Vec<usize>, usize> {
    // For each object, how many certain and how many possible dependencies are not placed yet.
    let mut open = vec![(0_usize, 0_usize); objects.len()];
    let mut dependents = vec![Vec::new(); objects.len()];
    for (index, Dependencies { certain, possible }) in objects.iter().enumerate() {
        let all =
            certain.iter().map(|other| (*other, true)).chain(possible.iter().map(|other| (*other, false)));
        for (other, is_certain) in all.filter(|(other, _)| *other != index) {
            *(if is_certain { &mut open[index].0 } else { &mut open[index].1 }) += 1;
            dependents[other].push((index, is_certain));
        }
    }

    let rank = |(certain, possible): (usize, usize), index: usize| (certain > 0, possible > 0, index);
    let mut waiting: BTreeSet<_> = open.iter().enumerate().map(|(index, open)| rank(*open, index)).collect();
    let mut order = Vec::with_capacity(objects.len());
    while let Some((is_blocked, _, index)) = waiting.pop_first() {
        if is_blocked {
            return Err(index);
        }

        order.push(index);
        for &(dependent, is_certain) in &dependents[index] {
            if waiting.remove(&rank(open[dependent], dependent)) {
                *(if is_certain { &mut open[dependent].0 } else { &mut open[dependent].1 }) -= 1;
                waiting.insert(rank(open[dependent], dependent));
            }
        }
    }
    Ok(order)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(objects: &[(&[usize], &[usize])]) -> Result<Vec<usize>, usize> {
        let of = |(certain, possible): &(&[usize], &[usize])| Dependencies {
            certain: certain.to_vec(),
            possible: possible.to_vec(),
        };
        in_dependency_order(&objects.iter().map(of).collect::<Vec<_>>())
    }

    #[test]
    fn objects_follow_what_they_need() {
        assert_eq!(order(&[(&[2], &[2]), (&[], &[0, 1]), (&[], &[]), (&[], &[])]), Ok(vec![2, 0, 1, 3]));
    }

    #[test]
    fn column_with_the_name_of_a_view_makes_no_cycle() {
        assert_eq!(order(&[(&[1], &[1]), (&[], &[0])]), Ok(vec![1, 0]));
    }

    #[test]
    fn real_cycle_is_refused() {
        assert_eq!(order(&[(&[], &[]), (&[2], &[]), (&[1], &[])]), Err(1));
    }
}
