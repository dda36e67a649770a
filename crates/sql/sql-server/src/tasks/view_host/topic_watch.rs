//! Notices that the topics of a view or the permissions of its owner have changed. It asks the brokers only after the node's own metadata has.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use ottla_client::{Client, CoordinatorKind};
use ottla_residency::PLACEMENT;
use ottla_service::{HostNode, Regions};

use super::ViewHost;
use crate::tasks::query_regions::narrow_and_log;
use crate::tasks::query_topics::QueryTopics;
use crate::tasks::runner::{Job, RunError};

const INTERVAL: Duration = Duration::from_secs(2);

/// The number of checks after a change, since the broker that answers may learn of it later.
const CHECKS: usize = 3;

/// A region that could not be set is tried again after this many intervals.
const RETRY_INTERVALS: u64 = 15;

/// After a change of leaders, the clients renew their metadata for this many intervals, in which a failed broker is also fenced.
const REFRESHES: usize = 6;

/// Hashes of what makes the view restart, and of the leaders of its partitions.
fn fingerprint(node: &dyn HostNode, job: &Job) -> [u64; 2] {
    let [mut topics, mut leaders] = [(); 2].map(|()| DefaultHasher::new());
    for topic in job.topics[..job.plan.inputs.len()].iter().chain(&job.outputs).chain([&job.processing_log]) {
        let known = node.topic_epochs(topic);
        known.hash(&mut leaders);
        known.map(|(id, epochs)| (id, epochs.len())).hash(&mut topics);
        node.topic_setting(topic, PLACEMENT).hash(&mut topics);
    }
    // Its leader epoch shows that the cluster has become a mirror.
    node.topic_epochs(&job.positions.name).hash(&mut topics);
    [topics.finish(), leaders.finish()]
}

/// An idle client would learn of a broker that hangs only by one timeout after another.
fn refresh(client: &Client, job: &Job) {
    client.metadata().request_update();
    client.forget_coordinator(CoordinatorKind::Group, &job.group.as_str().into());
    client.forget_coordinator(CoordinatorKind::Transaction, &job.transactional_ids[0].as_str().into());
}

/// Returns why the view must restart. Meanwhile, it keeps the view's topics in the region of its sources.
pub(super) async fn until_changed(
    host: &ViewHost,
    job: &Job,
    topics: &QueryTopics,
    clients: &[Client],
) -> RunError {
    let mut ticks = host.ticks(INTERVAL);
    let mut known = fingerprint(&*host.node, job);
    let mut checks = 1;
    let mut refreshes = 0;
    let mut failure = None;
    let mut number = 0;
    loop {
        ticks.tick().await;
        number += 1;
        if let Err(error) = job.check_rights() {
            return error.into();
        }

        let current = fingerprint(&*host.node, job);
        checks = if current[0] == known[0] { checks } else { CHECKS };
        refreshes = if current == known { refreshes } else { REFRESHES };
        known = current;
        if refreshes > 0 {
            refreshes -= 1;
            clients.iter().for_each(|client| refresh(client, job));
        }

        if checks > 0 || failure.is_some() && number % RETRY_INTERVALS == 0 {
            match Box::pin(topics.check(job)).await {
                Ok(()) => checks = checks.saturating_sub(1),
                Err(RunError::Changed) => return RunError::Changed,
                Err(_) => continue,
            }
            Box::pin(narrow_and_log(job, &Regions::new(host.admin.clone()), &mut failure)).await;
        }
    }
}
