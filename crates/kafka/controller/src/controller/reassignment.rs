//! Reassignments: new replicas are added, and the old ones are removed after the new ones are in sync.

use std::collections::BTreeSet;

use crate::image::PartitionRegistration;

/// A reassignment in its first step.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Reassignment {
    /// Replicas to remove at the end.
    pub(crate) removing: Vec<i32>,
    /// Replicas to add.
    pub(crate) adding: Vec<i32>,
    /// All replicas meanwhile: first the target ones, then those to remove.
    pub(crate) replicas: Vec<i32>,
}

impl Reassignment {
    /// The reassignment from the current to the target replicas.
    pub(crate) fn new(current: &[i32], target: &[i32]) -> Self {
        let removing = difference(current, target);
        let replicas = target.iter().chain(&removing).copied().collect();
        Self { adding: difference(target, current), removing, replicas }
    }
}

fn difference(of: &[i32], without: &[i32]) -> Vec<i32> {
    let difference: BTreeSet<i32> = of.iter().filter(|id| !without.contains(id)).copied().collect();
    difference.into_iter().collect()
}

/// The partition's state after the reassignment.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Completed {
    pub(crate) replicas: Vec<i32>,
    pub(crate) isr: Vec<i32>,
}

/// The state after the reassignment if this ISR completes it; otherwise `None`.
pub(crate) fn completed(
    removing: &[i32],
    adding: &[i32],
    replicas: &[i32],
    isr: &[i32],
) -> Option<Completed> {
    if removing.is_empty() && adding.is_empty() {
        return None;
    }
    let kept =
        |ids: &[i32]| -> Vec<i32> { ids.iter().filter(|id| !removing.contains(id)).copied().collect() };
    let completed = Completed { replicas: kept(replicas), isr: kept(isr) };
    if !removing.is_empty() && (completed.isr.is_empty() || completed.replicas.is_empty()) {
        return None;
    }
    let in_sync = |ids: &[i32]| ids.iter().all(|id| completed.isr.contains(id));
    // If the number of replicas decreases, all remaining ones must be in sync before the others are removed.
    let is_done = in_sync(adding) && (adding.len() >= removing.len() || in_sync(&completed.replicas));
    is_done.then_some(completed)
}

/// The partition's state after a cancelled reassignment.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Reverted {
    pub(crate) replicas: Vec<i32>,
    pub(crate) isr: Vec<i32>,
    /// Whether no old replica is in sync, so that records may be lost.
    pub(crate) unclean: bool,
}

/// The state before a reassignment; `None` if all replicas are new.
pub(crate) fn reverted(partition: &PartitionRegistration) -> Option<Reverted> {
    let kept = |ids: &[i32]| -> Vec<i32> {
        ids.iter().filter(|id| !partition.adding_replicas.contains(id)).copied().collect()
    };
    let (replicas, isr) = (kept(&partition.replicas), kept(&partition.isr));
    let unclean = isr.is_empty();
    let isr = if unclean { vec![*replicas.first()?] } else { isr };
    Some(Reverted { replicas, isr, unclean })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_replicas_come_first() {
        let reassignment = Reassignment::new(&[3, 1, 2], &[4, 2]);
        assert_eq!(
            reassignment,
            Reassignment { removing: vec![1, 3], adding: vec![4], replicas: vec![4, 2, 1, 3] }
        );
    }

    #[test]
    fn completes_when_new_replicas_are_in_sync() {
        assert_eq!(completed(&[], &[], &[1], &[1]), None);
        assert_eq!(completed(&[1], &[2], &[2, 1], &[1]), None);
        let done = Completed { replicas: vec![2], isr: vec![2] };
        assert_eq!(completed(&[1], &[2], &[2, 1], &[1, 2]), Some(done));
    }

    #[test]
    fn all_remaining_replicas_must_be_in_sync() {
        assert_eq!(completed(&[3], &[], &[1, 2, 3], &[1, 3]), None);
        let done = Completed { replicas: vec![1, 2], isr: vec![1, 2] };
        assert_eq!(completed(&[3], &[], &[1, 2, 3], &[1, 2]), Some(done));
    }
}
