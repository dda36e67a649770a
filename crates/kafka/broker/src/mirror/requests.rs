//! The requests of `ottla mirror` that a broker answers itself.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_mirror::CommitFinder;
use ottla_mirror::messages::{Action, MirrorRequest, MirrorResponse, Transaction};
use ottla_record::{Batches, Offset, ProducerId};
use ottla_wire::ErrorCode;

use super::status::status_response;
use super::survey;
use crate::broker::Broker;
use crate::partitions::{Partition, ReadFailure};
use crate::remote::RemoteFailure;

/// How far before the end of a partition the search for a commit marker begins, in offsets.
const SEARCHED_OFFSETS: i64 = 100_000;
const READ_BYTES: u32 = 1 << 20;

/// Whether the controller decides a request.
pub fn is_for_controller(request: &MirrorRequest) -> bool {
    !matches!(Action::from_id(request.action), Some(Action::Status | Action::Survey | Action::FindCommits))
}

/// Answers a request that is not for the controller.
pub async fn handle(broker: &Arc<Broker>, request: MirrorRequest) -> MirrorResponse {
    if request.action == Action::Survey as i8 {
        let survey = Box::pin(survey::survey(broker, &request)).await;
        return survey.unwrap_or_else(|error| MirrorResponse::error(ErrorCode::InvalidRequest, error));
    }
    let (is_status, wanted) =
        (request.action == Action::Status as i8, Arc::new(request.transactions.into_iter().collect()));
    loop {
        let (broker, wanted) = (Arc::clone(broker), Arc::clone(&wanted));
        let answer =
            move || if is_status { Ok(status_response(&broker)) } else { find_commits(&broker, &wanted) };
        match tokio::task::spawn_blocking(answer).await {
            Ok(Ok(response)) => return response,
            Ok(Err(RemoteFailure::Pending(arrival))) => arrival.done().await,
            Ok(Err(failure)) => return MirrorResponse::error(failure.code(), failure),
            Err(error) => return MirrorResponse::error(ErrorCode::UnknownServerError, error),
        }
    }
}

fn find_commits(broker: &Broker, wanted: &BTreeSet<Transaction>) -> Result<MirrorResponse, RemoteFailure> {
    let topics = Arc::clone(&broker.partitions.topics());
    let led = topics
        .iter()
        .flat_map(|topic| topic.partitions())
        .filter(|partition| partition.is_leader() && partition.is_mirrored());
    let commits: Result<Vec<_>, _> = led.map(|partition| commits_in(partition, wanted)).collect();
    Ok(MirrorResponse { transactions: commits?.into_iter().flatten().collect(), ..MirrorResponse::default() })
}

fn commits_in(
    partition: &Partition,
    wanted: &BTreeSet<Transaction>,
) -> Result<Vec<Transaction>, RemoteFailure> {
    let start = partition.with_log(|log| {
        let has_later_epoch = |transaction: &Transaction| {
            let producer = log.producer(ProducerId(transaction.producer_id));
            producer.is_some_and(|producer| producer.producer_epoch() > transaction.producer_epoch)
        };
        wanted
            .iter()
            .any(has_later_epoch)
            .then(|| Offset(log.log_end_offset().0 - SEARCHED_OFFSETS).max(log.log_start_offset()))
    });
    let (mut finder, mut commits, mut next) = (CommitFinder::new(wanted), Vec::new(), start);
    while let Some(offset) = next.take() {
        let batches = match partition.read_batches(offset, READ_BYTES) {
            Ok(Some(batches)) => batches,
            // The store will answer later.
            Err(ReadFailure::Remote(failure)) => return Err(failure),
            // Without proof a transaction is aborted, so a failed read only ends the search.
            Ok(None) | Err(_) => break,
        };
        for batch in Batches::new(&batches).flatten() {
            commits.extend(finder.read(&batch));
            next = Some(batch.next_offset());
        }
    }
    Ok(commits)
}
