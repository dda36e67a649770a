//! Finds erasure orders that have not reached the views, because no SQL server has answered, or because the cluster was restored to
//! an earlier point in time. The sources no longer have the person then, so a search finds nothing.

use std::collections::BTreeSet;

use ottla_forget_client::{Overview, Survey, derived_order_id};
use ottla_wire::Uuid;

use super::holds::Erasure;
use super::lineage::{Lineage, view_of};
use crate::server::engine::Engine;

/// Whether a view of the lineage may have rows that an order has erased from the named topics, or lack rows in its own topic.
pub(super) async fn may_have_missed_order(
    engine: &Engine,
    lineage: &Lineage,
    named: &BTreeSet<String>,
) -> bool {
    if lineage.views.is_empty() {
        return false;
    }

    let views: BTreeSet<&str> = lineage.views.iter().map(|view| view.name()).collect();
    let Ok(survey) = Survey::take(engine.admin(), None).await else { return true };
    !outdated_views(&survey.overviews(), &engine.holds.all(), named, &views).is_empty()
}

/// The views that no erasure has rebuilt since the last order that the command topic lacks. The oldest order comes first.
fn outdated_views<'a>(
    orders: &[Overview],
    erasures: &[Erasure],
    named: &BTreeSet<String>,
    views: &BTreeSet<&'a str>,
) -> BTreeSet<&'a str> {
    let mut outdated = BTreeSet::new();
    for Overview { order, topics, .. } in orders {
        let is_reached = topics.iter().any(|topic| named.contains(topic) || views.contains(topic.as_str()));
        match erasures.iter().rfind(|erasure| !erasure.is_purge() && is_part_of(order.id, erasure.id)) {
            Some(erasure) => {
                for name in erasure.queries.iter().filter_map(|id| view_of(id)) {
                    outdated.remove(name);
                }
            }
            None if is_reached && order.count() > 0 => outdated.clone_from(views),
            None => {}
        }
    }
    outdated
}

/// The orders for the topics of views differ from their erasure only in the last bytes of the id.
fn is_part_of(order: Uuid, erasure: Uuid) -> bool {
    order.0[..12] == erasure.0[..12] || order == derived_order_id(erasure)
}

#[cfg(test)]
mod tests {
    use ottla_forget::{Offsets, Order, PartitionId, Run};
    use ottla_record::{LeaderEpoch, Offset, Timestamp};

    use super::*;

    fn order(id: Uuid, topic: &str) -> Overview {
        let offsets = Offsets::from_iter([Run::of_record(Offset(3), LeaderEpoch(0))]);
        let partitions = [(PartitionId { topic_id: id, partition: 0 }, offsets)].into();
        Overview {
            order: Order { id, principal: String::new(), time: Timestamp::NONE, partitions },
            replicas: Vec::new(),
            topics: [topic.to_owned()].into(),
            deleted: BTreeSet::new(),
            notes: Vec::new(),
        }
    }

    fn outdated(orders: &[Overview], erasure: Uuid) -> Vec<&'static str> {
        let queries = vec!["MV_sums_0123abcd".to_owned()];
        let erasure = Erasure { id: erasure, principal: String::new(), queries, until: 0, report: None };
        Vec::from_iter(outdated_views(
            orders,
            &[erasure],
            &["people".to_owned()].into(),
            &["sums", "top"].into(),
        ))
    }

    #[test]
    fn orders_of_a_known_erasure_outdate_nothing() {
        let id = Uuid::from_halves(1, 8);
        let orders = [
            order(id, "people"),
            order(derived_order_id(id), "people"),
            order(Uuid::from_halves(1, 9), "top"),
        ];

        assert_eq!(outdated(&orders, id), [""; 0]);
    }

    #[test]
    fn unknown_order_outdates_views_until_they_are_rebuilt() {
        let known = Uuid::from_halves(1, 1);
        let unknown = Uuid::from_halves(2, 1);

        assert_eq!(outdated(&[order(known, "people"), order(unknown, "people")], known), ["sums", "top"]);
        assert_eq!(outdated(&[order(unknown, "top"), order(known, "people")], known), ["top"]);
        assert_eq!(outdated(&[order(unknown, "other")], known), [""; 0]);
    }
}
