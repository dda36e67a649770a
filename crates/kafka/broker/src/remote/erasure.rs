//! Erasure in the remote tier: which partitions have work, the task of a leader, and what a replica reports.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ottla_controller::image::MetadataImage;
use ottla_forget::Offsets;
use ottla_forget::messages::Progress;
use ottla_log::config::Tiering;
use ottla_tiered::{
    ErasureView, METADATA_TOPIC, PartitionId, Segments, Tier as _, TierError, copies_to_erase, erase,
};
use tokio::time::sleep;

use super::problems::Subject;
use super::store::Requests;
use super::tasks::Worker;
use super::tier::PartitionTier;
use super::{Action, NO_STORE};
use crate::partitions::Partitions;

/// The longest pause after a failure. Each attempt reads a whole segment, but a problem that is not repeated is soon forgotten.
const PAUSE_MAX: Duration = Duration::from_secs(90);

/// The erased records of a partition.
pub(super) fn erased(image: &MetadataImage, id: PartitionId) -> Arc<Offsets> {
    let id = ottla_forget::PartitionId { topic_id: id.topic, partition: id.index };
    image.erasures().of_partition(id).cloned().unwrap_or_default()
}

/// The segments and orders with which each partition was last found without work. Orders stay for ever, and most never have any again.
#[derive(Default)]
pub(super) struct Settled(BTreeMap<PartitionId, (Arc<Segments>, Arc<Offsets>)>);

impl Settled {
    /// The partitions that this broker leads, and whose finished copies may hold erased records.
    pub(super) fn find_work(&mut self, worker: &Rc<Worker>) -> Vec<PartitionTier> {
        let (image, mut settled, mut work) =
            (worker.broker.metadata.image(), std::mem::take(&mut self.0), Vec::new());
        for (id, erased) in image.erasures().partitions() {
            let id = PartitionId { topic: id.topic_id, index: id.partition };
            let leader = image.topics().partition(id.topic, id.index).map(|partition| partition.leader);
            let segments =
                worker.remote.metadata.segments(id).filter(|_| leader == Some(worker.broker.config.node_id));
            let Some(segments) = segments else { continue };
            let is_same = settled
                .remove(&id)
                .is_some_and(|known| Arc::ptr_eq(&known.0, &segments) && Arc::ptr_eq(&known.1, erased));
            let due = if is_same { None } else { copies_to_erase(&segments, erased).next().cloned() };
            match due {
                Some(segment) => {
                    work.push(PartitionTier::new(worker, Action::Erase, segment.topic.clone(), id))
                }
                None => drop(self.0.insert(id, (segments, Arc::clone(erased)))),
            }
        }
        work
    }
}

/// Replaces the copies that may hold erased records.
pub(super) async fn run(tier: PartitionTier) {
    let Requests { worker, subject } = &tier.requests;
    let (remote, id, mut pause) = (&worker.remote, tier.partition().0, Duration::from_secs(1));
    loop {
        match worker.erasures.run(Box::pin(erase(&tier))).await {
            Ok(()) | Err(TierError::NotLeader) => {
                remote.unerasable.lock().remove(&id);
                return remote.problems.clear(subject);
            }
            Err(error) => {
                match error {
                    TierError::Missing(_) => remote.unerasable.lock().insert(id),
                    _ => remote.unerasable.lock().remove(&id),
                };
                remote.problems.note(subject, error.to_string());
                sleep(pause).await;
                pause = (pause * 2).min(PAUSE_MAX);
            }
        }
    }
}

/// Whether the remote tier of a partition, and this broker's cache, are free of the records of one order.
pub fn erasure_progress(
    partitions: &Partitions,
    image: &MetadataImage,
    id: ottla_forget::PartitionId,
    order: &Offsets,
) -> Progress {
    let Some(topic) = partitions.topics().by_id(id.topic_id).map(|topic| Arc::clone(&topic.state)) else {
        return Progress::waiting("the broker does not know the topic yet");
    };
    let (id, tiering) =
        (PartitionId { topic: id.topic_id, index: id.partition }, topic.settings().log.tiering);
    if image.topics().topic_id(METADATA_TOPIC).is_none() {
        // No segment was ever copied, and later copies lack the records.
        return Progress::done();
    }
    let Some(remote) = partitions.remote() else {
        return match tiering {
            Tiering::Off { deletes_remote: false } => Progress::done(),
            Tiering::Off { .. } => Progress::failed(
                "the topic may still have remote segments, but this broker has no remote storage; set \
                 ottla.remote.storage",
            ),
            Tiering::On(_) | Tiering::Unknown => Progress::failed(NO_STORE),
        };
    };
    let Some(segments) = remote.metadata.segments(id) else {
        return Progress::waiting(format_args!("the broker has not read {METADATA_TOPIC} yet"));
    };
    let erased = erased(image, id);
    let progress =
        ErasureView { partition: id, segments: &segments, erased: &erased, tiering, cache: &remote.cache }
            .progress(order);
    let problem =
        |action| remote.problems.of(&Subject { action, topic: topic.name.clone(), partition: id.index });
    if progress.is_done || progress.has_failed {
        return progress;
    }
    match problem(Action::Erase).or_else(|| problem(Action::Delete)) {
        Some(cause) if remote.unerasable.lock().contains(&id) => Progress::failed(cause),
        Some(cause) => {
            Progress::waiting(format_args!("a tiered storage operation failed and will be retried: {cause}"))
        }
        None => progress,
    }
}
