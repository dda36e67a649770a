//! Copies the records of the partitions that this broker leads, with one request at a time to each broker of the source.

mod copier;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ottla_mirror::Phase;
use ottla_wire::Versions;
use tokio::time::{sleep, timeout};

pub(super) use copier::Copies;
pub use copier::{Answer, Ask, Copier};

use super::LinkTask;
use super::source::Source;
use super::status::Work;

/// How often transactions are looked at again, after a marker could not be written.
const MARKER_BACKOFF: Duration = Duration::from_secs(1);

pub(super) async fn run(task: &LinkTask, source: impl Future<Output = Source>) {
    let source = source.await;
    let mut images = task.broker.mirrors.image.subscribe();
    images.mark_changed();
    let mut copier = Copier::new(&task.broker, &task.name, &task.state);
    let mut in_flight = FuturesUnordered::new();
    loop {
        let (asks, rest) = copier.poll_asks();
        in_flight.extend(asks.into_iter().map(|ask| send(&source, ask)));
        tokio::select! {
            Ok(()) = images.changed() => {
                let image = Arc::clone(&images.borrow_and_update());
                copier.handle_image(&image);
            }
            Some(answer) = in_flight.next() => copier.handle_answer(answer),
            () = sleep(rest) => {}
        }
    }
}

async fn send(source: &Source, ask: Ask) -> Answer {
    match ask {
        Ask::Metadata(topics) => Answer::Metadata(source.metadata(Some(topics)).await),
        Ask::EpochEnds(broker, request) => {
            Answer::EpochEnds(broker, source.ask(broker, &request, Versions::ALL).await)
        }
        Ask::Bounds(broker, [starts, ends]) => {
            let both = async {
                Ok([
                    source.ask(broker, &starts, Versions::ALL).await?,
                    source.ask(broker, &ends, Versions::ALL).await?,
                ])
            };
            Answer::Bounds(broker, both.await)
        }
        Ask::Records(broker, request, versions) => {
            Answer::Records(broker, source.ask(broker, &*request, versions).await)
        }
    }
}

/// Ends the transactions that are open in topics which are being promoted.
pub(super) async fn end_transactions(task: &LinkTask) {
    let mut images = task.broker.mirrors.image.subscribe();
    loop {
        images.mark_unchanged();
        let (link, here) = (task.link(), Arc::clone(&task.broker.partitions.topics()));
        let ending = link
            .topics()
            .filter(|(_, topic)| topic.phase == Phase::Ending)
            .filter_map(|(_, topic)| here.by_id(topic.id));
        let led = ending.flat_map(|topic| topic.partitions()).filter(|partition| partition.is_leader());
        let failures = led.filter_map(|partition| {
            let error = partition
                .end_mirrored_transactions(|transaction| link.commits(transaction), task.broker.now())
                .err()?;
            Some(format!(
                "cannot end the open transactions of {}-{}: {error}",
                partition.topic().name,
                partition.index()
            ))
        });
        // All partitions are tried.
        let failure = failures.reduce(|first, _| first);
        let wait = if failure.is_some() { MARKER_BACKOFF } else { Duration::MAX };
        task.state.report(Work::Markers, failure);
        let _ = timeout(wait, images.changed()).await;
    }
}
