//! Sends changes of in-sync replicas to the controller.

use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use ottla_replica::AnsweredProposal;
use ottla_wire::api::alter_partition::AlterPartitionRequest;
use ottla_wire::api::{RequestBody, ResponseBody};
use tokio::sync::watch;

use super::Partitions;
use crate::internode::{Peer, Peers};

/// The thread that sends AlterPartition requests and checks for followers that are behind.
pub(in crate::partitions) struct IsrSender {
    stop: watch::Sender<bool>,
    join: JoinHandle<()>,
}

impl IsrSender {
    pub(super) fn start(partitions: &Arc<Partitions>, peers: Arc<dyn Peers>) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        let (stop, mut stopped) = watch::channel(false);
        let partitions = Arc::downgrade(partitions);
        let work = move || {
            runtime.block_on(async {
                tokio::select! {
                    () = send(&partitions, &*peers) => {}
                    () = check(&partitions) => {}
                    _ = stopped.wait_for(|stopped| *stopped) => {}
                }
            });
        };
        let join = std::thread::Builder::new().name("ottla-isr".to_owned()).spawn(work)?;
        Ok(Self { stop, join })
    }

    pub(super) fn stop(self) {
        let _ = self.stop.send(true);
        if self.join.join().is_err() {
            tracing::error!("the thread that sends in-sync replicas to the controller has panicked");
        }
    }
}

/// Checks for followers that are behind, twice per `replica.lag.time.max.ms`. Ends with the node.
async fn check(partitions: &Weak<Partitions>) {
    while let Some(partitions) = partitions.upgrade() {
        partitions.check_followers();
        let lag_time_max_ms = partitions.replication.lag_time_max_ms();
        drop(partitions);
        let pause = Duration::from_millis(u64::try_from(lag_time_max_ms / 2).unwrap_or(0));
        tokio::time::sleep(pause.max(Duration::from_millis(1))).await;
    }
}

/// Sends the proposals of this node's leaders. Ends with the node.
async fn send(partitions: &Weak<Partitions>, peers: &dyn Peers) {
    while let Some(here) = partitions.upgrade() {
        let (request, due) = here.next_isr_update();
        let now = here.replication.now();
        let replication = Arc::clone(&here.replication);
        drop(here);
        match (request, due) {
            (Some(request), _) => {
                let answer = peers.ask(Peer::Controller, 0, RequestBody::from(request)).await.ok();
                let Some(here) = partitions.upgrade() else { return };
                here.handle_isr_response(answer);
            }
            (None, Some(due)) => {
                let pause = Duration::from_millis(u64::try_from(due - now).unwrap_or(0));
                let _ = tokio::time::timeout(pause, replication.has_updates.notified()).await;
            }
            (None, None) => replication.has_updates.notified().await,
        }
    }
}

impl Partitions {
    /// Checks all partitions that this node leads for followers that are behind.
    pub(super) fn check_followers(&self) {
        for topic in self.topics().iter() {
            topic.partitions().for_each(|partition| partition.check_followers());
        }
    }

    /// The next AlterPartition request, or the time when there may be one.
    pub fn next_isr_update(&self) -> (Option<AlterPartitionRequest>, Option<ottla_record::Timestamp>) {
        let (now, broker_epoch) = (self.replication.now(), self.broker_epoch.load(Ordering::Acquire));
        self.replication.isr_updates(|updates| {
            let request = updates.poll_request(now, self.node_id, broker_epoch);
            (request, updates.poll_timeout())
        })
    }

    /// Handles the controller's response; `None` if the request failed.
    pub fn handle_isr_response(&self, answer: Option<ResponseBody>) {
        let now = self.replication.now();
        let answered = self.replication.isr_updates(|updates| match answer {
            Some(ResponseBody::AlterPartition(response)) => updates.handle_response(now, &response),
            _ => {
                updates.handle_failure(now);
                Vec::new()
            }
        });
        let metrics = &self.replication.metrics;
        let counts = || (metrics.expands.value(), metrics.shrinks.value());
        let before = counts();
        for AnsweredProposal { partition: id, proposal, answer } in answered {
            let Some(partition) = self.partition_of(id) else { continue };
            let answer = answer.as_ref().map_err(|error| *error);
            if let Some(proposal) = partition.handle_isr_answer(&proposal, answer) {
                self.replication.isr_updates(|updates| updates.retry(now, id, proposal));
            }
        }
        let after = counts();
        let (expanded, shrunk) = (after.0 - before.0, after.1 - before.1);
        if expanded + shrunk > 0 {
            tracing::info!(
                expanded,
                shrunk,
                "in-sync replicas of partitions led by this broker have changed"
            );
        }
    }
}
