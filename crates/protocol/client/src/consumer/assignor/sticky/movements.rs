//! Records the moves of an assignment, so that no partition moves back and forth.

use std::collections::{BTreeMap, BTreeSet};

use super::universe::{Member, Partition, Topic};

/// The source and the destination of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    from: Member,
    to: Member,
}

/// For each moved partition, its first owner and its current one.
#[derive(Debug, Default)]
pub(super) struct Movements {
    routes: BTreeMap<Partition, Route>,
    moved: BTreeMap<(Topic, Route), BTreeSet<Partition>>,
}

impl Movements {
    /// Records a move. Two moves of a partition are merged into one; a move back cancels both.
    pub(super) fn record(&mut self, topic: Topic, partition: Partition, from: Member, to: Member) {
        let from = match self.routes.remove(&partition) {
            None => from,
            Some(route) => {
                self.forget(topic, partition, route);
                route.from
            }
        };
        if from != to {
            let route = Route { from, to };
            self.routes.insert(partition, route);
            self.moved.entry((topic, route)).or_default().insert(partition);
        }
    }

    fn forget(&mut self, topic: Topic, partition: Partition, route: Route) {
        if let Some(partitions) = self.moved.get_mut(&(topic, route)) {
            partitions.remove(&partition);
            if partitions.is_empty() {
                self.moved.remove(&(topic, route));
            }
        }
    }

    /// The partition to move instead of `partition`: one of the same topic that has moved in the opposite direction, if there is
    /// one.
    pub(super) fn better(&self, topic: Topic, partition: Partition, from: Member, to: Member) -> Partition {
        let origin = self.routes.get(&partition).map_or(from, |route| route.from);
        let reverse = Route { from: to, to: origin };
        let back = self.moved.get(&(topic, reverse)).and_then(BTreeSet::first);
        back.copied().unwrap_or(partition)
    }
}
