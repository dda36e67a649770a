//! Takes over the orders of `ottla forget` from a source that runs Ottla. Offsets and leader epochs are the same on both sides.
//!
//! The live broker with the lowest id does it. An order keeps its id, so it does no harm if two brokers send it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_controller::image::MetadataImage;
use ottla_forget::messages::{CARRIER_VERSION, ErasureRequest, ErasureResponse};
use ottla_forget::{Offsets, Order, Orders, PartitionId};
use ottla_mirror::origin::lineage;
use ottla_mirror::{Link, MirroredTopic};
use ottla_wire::{Uuid, Versions};
use tokio::time::timeout;

use super::LinkTask;
use super::source::Source;
use super::status::Work;

const INTERVAL: Duration = Duration::from_secs(10);

pub(super) async fn run(task: &LinkTask, source: &Source) {
    // Other services than Ottla may refuse the request in any way, or never answer it. That must not hold up a promotion.
    let mut is_ottla = false;
    loop {
        let link = task.link();
        let lowest = task.broker.metadata.peek().cluster().unfenced().map(|broker| broker.id).min();
        let mut copied = Ok(());
        if lowest == Some(task.broker.config.node_id) && !link.is_paused() {
            if !is_ottla {
                task.state.set_orders_generation(link.generation());
            }
            let orders = match ask(source).await {
                Ok(Some(response)) => {
                    is_ottla = true;
                    response.into_orders()
                }
                Err(error) if is_ottla => Err(error),
                _ => Ok(Vec::new()),
            };
            copied = async { take_over(task, orders?).await }.await;
            if copied.is_ok() {
                task.state.set_orders_generation(link.generation());
            }
        }
        let problem =
            copied.err().map(|cause| format!("cannot mirror the erasure requests of ottla forget: {cause}"));
        task.state.report(Work::Erasures, problem);
        let _ = timeout(INTERVAL, task.generation_after(link.generation())).await;
    }
}

async fn ask(source: &Source) -> Result<Option<ErasureResponse>, String> {
    let carrier = ErasureRequest::status(None).wrap().map_err(|error| error.to_string())?;
    let response = source.ask_any(&carrier, Versions::new(CARRIER_VERSION, CARRIER_VERSION)).await?;
    Ok(ErasureResponse::within(&response))
}

async fn take_over(task: &LinkTask, of_source: Vec<Order>) -> Result<(), String> {
    for order in missing_orders(&task.broker.metadata.image(), &task.link(), of_source) {
        let request = ErasureRequest { action: ErasureRequest::STORE, order: (&order).into() };
        let carrier = request.wrap().map_err(|error| error.to_string())?;
        let response =
            task.broker.controller.ask(carrier, CARRIER_VERSION).await.map_err(|error| error.to_string())?;
        ErasureResponse::within(&response)
            .ok_or("the active controller does not support erasure requests")?
            .into_orders()?;
    }
    Ok(())
}

/// What the source's orders erase in the mirror's topics, and no order here does yet. Orders that were given here count for a topic
/// that is copied anew, since the source may still have their records.
fn missing_orders(image: &MetadataImage, link: &Link, of_source: Vec<Order>) -> Vec<Order> {
    let mirrored =
        link.topics().filter(|(name, topic)| image.topics().topic_id(name).is_some_and(|id| topic.holds(id)));
    let mut by_lineage: BTreeMap<u64, Vec<MirroredTopic>> = BTreeMap::new();
    for (_, topic) in mirrored {
        for first in BTreeSet::from([topic.id, topic.source_id].map(lineage)) {
            by_lineage.entry(first).or_default().push(topic);
        }
    }
    let (mut known, mut missing) = (Orders::clone(image.erasures()), Vec::new());
    let own = image.erasures().iter().map(|order| (&**order, true));
    for (order, is_own) in of_source.iter().map(|order| (order, false)).chain(own) {
        let mut partitions = BTreeMap::new();
        for (&PartitionId { topic_id, partition }, offsets) in &order.partitions {
            let applies = |topic: &&MirroredTopic| match is_own {
                true => image.topics().topic(topic_id).is_none(),
                false => topic.source_id == topic_id,
            };
            for topic in by_lineage.get(&lineage(topic_id)).into_iter().flatten().filter(applies) {
                let Some(here) = image.topics().partition(topic.id, partition) else { continue };
                let id = PartitionId { topic_id: topic.id, partition };
                // A deleted topic may have had records of its own, in epochs that the copy does not reach.
                let runs =
                    offsets.stored_runs().filter(|run| !is_own || run.leader_epoch <= here.leader_epoch);
                let offsets: Offsets = runs.collect();
                if !offsets.is_empty() && !known.of_partition(id).is_some_and(|known| known.covers(&offsets))
                {
                    partitions.insert(id, offsets);
                }
            }
        }
        if partitions.is_empty() {
            continue;
        }
        // An order never changes. For topics that the mirror has got since, there is another one.
        let id = match known.order(order.id) {
            None => order.id,
            Some(_) => Uuid::random(ottla_quorum::storage::random_bytes),
        };
        let part = Order { id, partitions, principal: order.principal.clone(), time: order.time };
        known.insert(part.clone());
        missing.push(part);
    }
    missing
}

#[cfg(test)]
mod tests {
    use ottla_controller::image::Provenance;
    use ottla_forget::Run;
    use ottla_mirror::origin::id_of_copy;
    use ottla_mirror::{Entry, Links, Phase};
    use ottla_record::{LeaderEpoch, Offset, Timestamp};
    use ottla_wire::metadata::config::ConfigRecord;
    use ottla_wire::metadata::topic::TopicRecord;

    use super::*;
    use crate::testing::partition_record;

    #[test]
    fn order_given_here_counts_once_for_a_new_copy() {
        let source_id = Uuid::from_halves(7, 7);
        let id = id_of_copy(source_id, Uuid::from_halves(8, 8));
        let purge = Offsets::purging(Offset(2));
        let offsets =
            Offsets::from_iter(purge.stored_runs().chain([Run::of_record(Offset(3), LeaderEpoch(0))]));
        let part = |topic_id| BTreeMap::from([(PartitionId { topic_id, partition: 0 }, offsets.clone())]);
        let order =
            Order { id, principal: "User:ann".to_owned(), time: Timestamp(1), partitions: part(source_id) };
        let topic = TopicRecord { name: "t".into(), topic_id: id, ..TopicRecord::default() };
        let mut records = vec![topic.into(), partition_record(id, 0).into()];
        for entry in order.entries() {
            let record = ConfigRecord {
                resource_type: ottla_forget::RESOURCE_TYPE,
                resource_name: id.to_string().into(),
                name: entry.key.into(),
                value: Some(entry.value.into()),
                ..ConfigRecord::default()
            };
            records.push(record.into());
        }
        let image = MetadataImage::of_snapshot(Provenance::NONE, &records).unwrap();
        let mut links = Links::default();
        links.replay("old", Entry::topic("t", &MirroredTopic { phase: Phase::Following, id, source_id }));
        for of_source in [vec![], vec![order]] {
            let missing = missing_orders(&image, links.link("old").unwrap(), of_source);
            assert!(
                matches!(&missing[..], [new] if new.partitions == part(id) && new.id != id),
                "{missing:?}"
            );
        }
    }
}
