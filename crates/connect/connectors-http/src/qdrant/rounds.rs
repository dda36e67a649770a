//! The order in which the changes of a batch are sent.
//!
//! Only the last change of each point counts, so a round has each point once, and its requests may come in any order. If the server
//! refuses a change, the next round has the one before it. The point ends as if each record had been sent alone.

use std::collections::HashMap;

use super::id::PointId;

/// A change of a point, as requests have it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Write {
    /// The place of its record in the batch.
    pub(super) index: usize,
    pub(super) id: PointId,
    /// The whole point as JSON; none if it is deleted.
    pub(super) point: Option<String>,
}

/// What is still to be sent to a collection.
#[derive(Debug)]
pub(super) struct Rounds {
    /// The changes that later ones have replaced, in their order.
    replaced: HashMap<PointId, Vec<Write>>,
    next: Vec<Write>,
}

impl Write {
    /// Its element of a request's list.
    pub(super) fn json(&self) -> &str {
        self.point.as_deref().unwrap_or_else(|| self.id.json())
    }
}

impl Rounds {
    pub(super) fn new(writes: Vec<Write>) -> Self {
        let mut replaced: HashMap<PointId, Vec<Write>> = HashMap::new();
        for write in writes {
            replaced.entry(write.id.clone()).or_default().push(write);
        }
        let next = replaced.values_mut().filter_map(Vec::pop).collect();
        Self { replaced, next }
    }

    /// The deletions and the upserts of the next round; none if all is done.
    pub(super) fn poll_round(&mut self) -> Option<[Vec<Write>; 2]> {
        let mut round = std::mem::take(&mut self.next);
        round.sort_unstable_by_key(|write| write.index);
        (!round.is_empty())
            .then(|| <(_, _)>::into(round.into_iter().partition(|write| write.point.is_none())))
    }

    /// The server has refused the change of this point.
    pub(super) fn handle_refused(&mut self, id: &PointId) {
        self.next.extend(self.replaced.get_mut(id).and_then(Vec::pop));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn points_end_as_if_each_change_was_sent_alone(
            changes in prop::collection::vec((0..4_u8, any::<bool>(), any::<bool>()), 0..30),
        ) {
            let write = |(index, (key, is_deleted, _)): (usize, &(u8, bool, bool))| Write {
                index,
                id: PointId::hashed(&[*key]),
                point: (!is_deleted).then(|| index.to_string()),
            };
            let writes: Vec<_> = changes.iter().enumerate().map(write).collect();
            let is_refused = |write: &Write| changes[write.index].2;
            let taken = writes.iter().filter(|write| !is_refused(write));
            let wanted: HashMap<_, _> = taken.map(|write| (write.id.clone(), write.point.clone())).collect();
            let (mut rounds, mut stored) = (Rounds::new(writes), HashMap::new());
            while let Some(round) = rounds.poll_round() {
                for write in round.concat() {
                    if is_refused(&write) {
                        rounds.handle_refused(&write.id);
                    } else {
                        prop_assert_eq!(stored.insert(write.id, write.point), None);
                    }
                }
            }
            prop_assert_eq!(stored, wanted);
        }
    }
}
