//! Finds erasure orders that have not reached the views: no SQL server has answered, the erasure has failed or has left out a view,
//! or the cluster was restored to an earlier point in time. The sources no longer have the person then, so a search finds nothing.

use std::collections::BTreeSet;

use ottla_forget_client::{Overview, Survey, derived_order_id};
use ottla_io::now_ms;
use ottla_wire::Uuid;

use super::holds::Erasure;
use super::lineage::{HIDDEN_VIEW, Lineage, view_of};
use super::views::Plan;
use crate::server::engine::Engine;

/// Whether a view of the lineage may have rows that an order has erased from the named topics, or lack rows in its own topic.
pub(super) async fn may_have_missed_order(
    engine: &Engine,
    lineage: &Lineage,
    plan: &Plan,
    named: &BTreeSet<String>,
) -> bool {
    if lineage.views.is_empty() {
        return false;
    }

    let views: BTreeSet<&str> = lineage.views.iter().map(|view| view.name()).collect();
    let Ok(survey) = Survey::take(engine.admin(), None).await else { return true };
    let outdated = outdated_views(&survey.overviews(), &engine.holds.all(), named, &views, now_ms());

    // No erasure rebuilds an heir from its sources, and each one searches its state.
    lineage.views.iter().any(|view| outdated.contains(view.name()) && !plan.is_inherited(&view.current.id))
}

/// The views that no erasure has rebuilt since the last order that has missed them. The oldest order comes first.
fn outdated_views<'a>(
    orders: &[Overview],
    erasures: &[Erasure],
    named: &BTreeSet<String>,
    views: &BTreeSet<&'a str>,
    now: i64,
) -> BTreeSet<&'a str> {
    let mut outdated = BTreeSet::new();
    for Overview { order, topics, .. } in orders {
        let is_reached = topics.iter().any(|topic| named.contains(topic) || views.contains(topic.as_str()));
        match erasures.iter().rfind(|erasure| !erasure.is_purge() && is_part_of(order.id, erasure.id)) {
            Some(erasure) => {
                let planned: BTreeSet<&str> = erasure.queries.iter().filter_map(|id| view_of(id)).collect();
                let report = erasure.outcome(now).unwrap_or_default();
                let left_out: BTreeSet<&str> = report.left_out_views().collect();

                if is_reached && left_out.contains(HIDDEN_VIEW) {
                    outdated.extend(views);
                }
                match report.error {
                    Some(_) => outdated.extend(views.iter().filter(|view| planned.contains(*view))),
                    None => outdated.retain(|view| !planned.contains(view)),
                }
                outdated.extend(views.iter().filter(|view| left_out.contains(*view)));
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

    use super::super::holds::Report;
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

    fn erasure(id: Uuid, view: &str, report: Option<Report>) -> Erasure {
        let queries = vec![format!("MV_{view}_0123abcd")];
        Erasure { id, principal: String::new(), queries, until: 0, report }
    }

    fn outdated_after(orders: &[Overview], erasures: &[Erasure]) -> Vec<&'static str> {
        let named = ["people".to_owned()].into();
        Vec::from_iter(outdated_views(orders, erasures, &named, &["sums", "top"].into(), 1))
    }

    fn outdated(orders: &[Overview], id: Uuid) -> Vec<&'static str> {
        outdated_after(orders, &[erasure(id, "sums", Some(Report::default()))])
    }

    fn noted(note: &str) -> Report {
        Report { notes: vec![note.to_owned()], ..Report::default() }
    }

    #[test]
    fn view_that_an_erasure_has_missed_is_outdated_until_its_own_rebuild() {
        let first = Uuid::from_halves(1, 1);
        let second = Uuid::from_halves(2, 1);
        let orders = [order(first, "people"), order(second, "people")];
        let failed = Report { error: Some("a cause".to_owned()), ..Report::default() };

        // An erasure without a report has lost its server.
        for report in [Some(failed), None, Some(noted("the view sums (a cause)"))] {
            let followed_by = |view| {
                let erasures =
                    [erasure(first, "sums", report.clone()), erasure(second, view, Some(Report::default()))];
                outdated_after(&orders, &erasures)
            };

            assert_eq!(followed_by("top"), ["sums"], "{report:?}");
            assert_eq!(followed_by("sums"), [""; 0], "{report:?}");
        }
    }

    #[test]
    fn hidden_view_can_be_any_view_of_the_erased_topics_that_was_not_rebuilt() {
        let id = Uuid::from_halves(1, 1);
        let erasures = [erasure(id, "sums", Some(noted(&format!("the view {HIDDEN_VIEW} (a cause)"))))];

        assert_eq!(outdated_after(&[order(id, "people")], &erasures), ["top"]);
        assert_eq!(outdated_after(&[order(id, "other")], &erasures), [""; 0]);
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
