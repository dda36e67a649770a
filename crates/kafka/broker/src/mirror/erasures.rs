//! Takes over the orders of `ottla forget` from a source that runs Ottla. Offsets and leader epochs are the same on both sides.
//!
//! The live broker with the lowest id does it. An order keeps its id, so it does no harm if two brokers send it.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_controller::image::MetadataImage;
use ottla_forget::messages::{CARRIER_VERSION, ErasureRequest, ErasureResponse};
use ottla_forget::{Offsets, Order, PartitionId};
use ottla_mirror::Link;
use ottla_wire::{Uuid, Versions};
use tokio::time::timeout;

use super::LinkTask;
use super::source::Source;
use super::status::Work;

const INTERVAL: Duration = Duration::from_secs(10);

pub(super) async fn run(task: &LinkTask, source: &Source) {
    // Other services than Ottla may refuse the request in any way, which is no problem.
    let mut is_ottla = false;
    loop {
        let link = task.link();
        let lowest = task.broker.metadata.peek().cluster().unfenced().map(|broker| broker.id).min();
        let mut problem = None;
        if lowest == Some(task.broker.config.node_id) && !link.is_paused() {
            match ask(source).await {
                Ok(Some(response)) => {
                    is_ottla = true;
                    problem = take_over(task, response).await.err();
                }
                Ok(None) => {}
                Err(error) => problem = is_ottla.then_some(error),
            }
        }
        let problem = problem.map(|cause| format!("the orders of ottla forget are not copied: {cause}"));
        task.state.report(Work::Erasures, problem);
        let _ = timeout(INTERVAL, task.generation_after(link.generation())).await;
    }
}

async fn ask(source: &Source) -> Result<Option<ErasureResponse>, String> {
    let carrier = ErasureRequest::status(None).wrap().map_err(|error| error.to_string())?;
    let response = source.ask_any(&carrier, Versions::new(CARRIER_VERSION, CARRIER_VERSION)).await?;
    Ok(ErasureResponse::within(&response))
}

async fn take_over(task: &LinkTask, response: ErasureResponse) -> Result<(), String> {
    for order in response.into_orders()? {
        let Some(order) = missing_part(&task.broker.metadata.image(), &task.link(), order) else { continue };
        let request = ErasureRequest { action: ErasureRequest::STORE, order: (&order).into() };
        let carrier = request.wrap().map_err(|error| error.to_string())?;
        let response =
            task.broker.controller.ask(carrier, CARRIER_VERSION).await.map_err(|error| error.to_string())?;
        ErasureResponse::within(&response)
            .ok_or("the active controller does not know orders")?
            .into_orders()?;
    }
    Ok(())
}

/// What an order of the source erases in the mirror's topics and no order here does yet; `None` if that is nothing.
fn missing_part(image: &MetadataImage, link: &Link, order: Order) -> Option<Order> {
    let mirrored =
        link.topics().filter(|(name, topic)| image.topics().topic_id(name).is_some_and(|id| topic.holds(id)));
    let ids: BTreeMap<Uuid, Uuid> = mirrored.map(|(_, topic)| (topic.source_id, topic.id)).collect();
    let missing = |(id, offsets): (PartitionId, Offsets)| {
        let id = PartitionId { topic_id: *ids.get(&id.topic_id)?, ..id };
        image.topics().partition(id.topic_id, id.partition)?;
        let is_known = image.erasures().of_partition(id).is_some_and(|known| known.covers(&offsets));
        (!is_known).then_some((id, offsets))
    };
    let partitions: BTreeMap<_, _> = order.partitions.into_iter().filter_map(missing).collect();
    // An order never changes. For topics that the mirror has got since, there is another one.
    let id = match image.erasures().order(order.id) {
        None => order.id,
        Some(_) => Uuid::random(ottla_quorum::storage::random_bytes),
    };
    (!partitions.is_empty()).then_some(Order { id, partitions, ..order })
}
