//! A leader whose log does not fit the list of remote segments, after one of the two has lost records.

use std::rc::Rc;
use std::sync::Arc;

use ottla_tiered::{LogView, METADATA_TOPIC, Tier as _, TierError};

use super::problems::Subject;
use super::recovery::start_ahead;
use super::store::{Requests, blocking};
use super::tasks::Worker;
use super::tier::PartitionTier;
use super::{Action, RemoteFailure};
use crate::partitions::Partition;

/// Opens a leader that waits for the store, behind the remote segments if these reach further than its log.
pub async fn resume(worker: Rc<Worker>, partition: Arc<Partition>) {
    let subject = Subject {
        action: Action::Resume,
        topic: partition.topic().name.clone(),
        partition: partition.index(),
    };
    match Box::pin(try_resume(&worker, Arc::clone(&partition))).await {
        Err(error) if partition.awaits_store() => worker.remote.problems.note(&subject, error.to_string()),
        _ => worker.remote.problems.clear(&subject),
    }
}

async fn try_resume(worker: &Worker, partition: Arc<Partition>) -> Result<(), TierError> {
    let Some(epoch) = partition.leader_epoch() else { return Ok(()) };
    let has_list = || worker.broker.metadata.peek().topics().topic_id(METADATA_TOPIC).is_some();
    if !has_list() {
        // At a start, the partitions get the metadata before this thread sees them.
        worker.confirm_metadata().await?;
    }
    if has_list() {
        worker.read_to_end(partition.remote_id()).await?;
    }
    let segments = worker.remote.segments(&partition).unwrap_or_default();
    loop {
        let (remote, partition, segments) =
            (Arc::clone(&worker.remote), Arc::clone(&partition), Arc::clone(&segments));
        let attempt = blocking(move || {
            let start = start_ahead(&remote, &partition, &segments, epoch)?;
            partition
                .resume(epoch, start.as_ref(), remote.now())
                .map_err(|error| RemoteFailure::Failed(error.to_string()))
        });
        match attempt.await {
            Err(RemoteFailure::Pending(arrival)) => arrival.done().await,
            ended => return ended.map_err(TierError::failed),
        }
    }
}

/// Reports the first offsets that have left the disk, and that the list does not have.
pub async fn report_gap(tier: &PartitionTier) -> Result<(), TierError> {
    let Requests { worker, subject } = &tier.requests;
    let (remote, subject) = (&worker.remote, Subject { action: Action::List, ..subject.clone() });
    let find = async || {
        let log = tier.with_leader_log(|log| LogView::of(log)).await.ok()?;
        let segments = tier.segments();
        // The next round of retention raises the log start over deleted segments.
        log.first_gap(&segments)
            .filter(|gap| gap.start > log.log_start || segments.deleted_end() <= Some(gap.start))
    };
    let mut gap = find().await;
    if gap.is_some() {
        tier.read_to_end().await?;
        gap = find().await;
    }
    let Some(gap) = gap else {
        remote.problems.clear(&subject);
        return Ok(());
    };
    let (Subject { topic, partition, .. }, list) = (&subject, remote.metadata.place_of(tier.partition().0));
    let (first, last) = (gap.start, gap.end.0 - 1);
    let message = format!(
        "{topic}-{partition} cannot serve offsets {first} to {last}: {METADATA_TOPIC}-{list} no longer lists their segments."
    );
    remote.problems.note(&subject, message);
    Ok(())
}
