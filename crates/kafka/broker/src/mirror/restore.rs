//! Appends the batches that `ottla restore` sends.

use std::sync::Arc;
use std::time::Duration;

use ottla_mirror::messages::PartitionStatus;
use ottla_mirror::restore::{Append, AppendRequest, AppendResponse, AppendResult};
use ottla_record::{Batches, LeaderEpoch, Offset};
use ottla_wire::ErrorCode;
use tokio::time::{Instant, sleep};

use crate::broker::Broker;
use crate::partitions::Partition;

/// No more than the smallest `segment.bytes`, since one append goes to one segment.
const APPEND_BYTES_MAX: usize = 1 << 20;

const REPLICATION_TIMEOUT: Duration = Duration::from_secs(20);
const REPLICATION_POLL: Duration = Duration::from_millis(2);

/// A partition that has taken its batches.
struct Appended {
    partition: Arc<Partition>,
    epoch: LeaderEpoch,
    start: Offset,
}

/// Answers when all in-sync replicas have the batches, so that the next request can continue at any leader.
pub async fn append_restored(broker: &Arc<Broker>, request: AppendRequest) -> AppendResponse {
    let (broker, count) = (Arc::clone(broker), request.appends.len());
    let all =
        move || request.appends.iter().map(|one| append(&broker, &request.mirror, one)).collect::<Vec<_>>();
    let appended = match tokio::task::spawn_blocking(all).await {
        Ok(appended) => appended,
        Err(error) => {
            return AppendResponse {
                results: vec![AppendResult::error(ErrorCode::UnknownServerError, error); count],
            };
        }
    };
    let (deadline, mut results) = (Instant::now() + REPLICATION_TIMEOUT, Vec::with_capacity(count));
    for appended in appended {
        results.push(match appended {
            Ok(appended) => replicated(&appended, deadline).await,
            Err(result) => result,
        });
    }
    AppendResponse { results }
}

fn not_leader() -> AppendResult {
    AppendResult::error(ErrorCode::NotLeaderOrFollower, "the broker is not the leader of the partition")
}

fn append(broker: &Broker, mirror: &str, append: &Append) -> Result<Appended, AppendResult> {
    let refused = |cause: &dyn std::fmt::Display| AppendResult::error(ErrorCode::InvalidRequest, cause);
    let partition = broker.partitions.partition(&append.topic, append.partition).map_err(|_| not_leader())?;
    let epoch = partition.leader_epoch().ok_or_else(not_leader)?;
    let image = broker.metadata.image();
    // The partitions may get an image a moment before it is published.
    let id = image
        .topics()
        .topic_id(&append.topic)
        .filter(|id| *id == partition.topic().id)
        .ok_or_else(not_leader)?;
    match image.mirrors().of_topic(&append.topic, id) {
        Some((name, link, _)) if name == mirror && link.is_restore() => {}
        // The topic that the restore has replaced may still be here.
        _ => {
            return Err(AppendResult::error(
                ErrorCode::NotLeaderOrFollower,
                "the partition does not belong to this restore",
            ));
        }
    }
    let end = partition.with_log(|log| log.log_end_offset());
    if end.0 < append.previous_end_offset {
        return Err(refused(&format_args!(
            "the partition has lost the restored records starting at offset {end}"
        )));
    }
    // Where each append begins. What the log has already is of an attempt whose answer was lost.
    let (mut starts, mut position, mut first) = (Vec::new(), 0, None);
    for batch in Batches::new(&append.records) {
        let batch = batch.map_err(|error| refused(&error))?;
        let next = position + batch.size_in_bytes();
        if batch.next_offset() > end && starts.last().is_none_or(|start| next - start > APPEND_BYTES_MAX) {
            starts.push(position);
            first.get_or_insert(batch.base_offset);
        }
        position = next;
    }
    // A log may start within a batch, which it takes whole.
    let start = Offset(append.start_offset);
    let begin =
        if append.previous_end_offset < 0 { first.map_or(start, |first| first.min(start)) } else { end };
    starts.push(position);
    let parts = starts.windows(2).map(|part| &append.records[part[0]..part[1]]);
    for part in [&[][..]].into_iter().chain(parts) {
        partition.append_mirrored(epoch, begin, part, broker.now()).map_err(|error| {
            match partition.leader_epoch() == Some(epoch) {
                true => refused(&error),
                false => not_leader(),
            }
        })?;
    }
    Ok(Appended { partition, epoch, start })
}

async fn replicated(Appended { partition, epoch, start }: &Appended, deadline: Instant) -> AppendResult {
    loop {
        match partition
            .mirror_status(PartitionStatus::default())
            .filter(|status| status.leader_epoch == epoch.0)
        {
            None => return not_leader(),
            Some(status) if status.is_replicated => {
                partition.follow_source_start(*epoch, *start);
                return AppendResult::default();
            }
            Some(_) if Instant::now() >= deadline => {
                return AppendResult::error(
                    ErrorCode::RequestTimedOut,
                    "too few replicas have the partition's records",
                );
            }
            Some(_) => sleep(REPLICATION_POLL).await,
        }
    }
}
