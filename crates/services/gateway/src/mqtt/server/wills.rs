//! The end of a connection's claim: its will is published, also if its node has failed.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::DescribeClusterOptions;
use ottla_io::now_ms;
use ottla_mqtt::codec::Reason;
use ottla_mqtt::topic::TopicMap;
use ottla_service::{AclOperation, Cluster, ResourceType};
use tokio::time::{Instant, sleep, timeout};

use super::broker::Broker;
use super::publishing::TRY_AGAIN;
use super::sessions::ClaimId;
use crate::mqtt::{Claim, ClaimState, ClaimedWill, StoredSession};

/// The pause between attempts to publish a will.
const PAUSE: Duration = Duration::from_secs(1);

/// How often to look whether the nodes with connections are still in the cluster.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// How long the first of the remaining brokers waits before it ends the connections of a node that has left the cluster. Each further
/// broker waits as much longer, so that usually only one of them publishes the wills.
const ABSENCE: Duration = Duration::from_secs(3);

impl Broker {
    /// Publishes the will of a connection that has ended, and then releases its claim. Returns once that is under way, or waits in the
    /// background for the will's delay.
    pub(super) async fn end_claim(self: &Arc<Self>, claim: &ClaimId, will: Option<ClaimedWill>) {
        let Some(will) = will else { return self.release(claim).await };
        let waits = will.delay > 0 && self.sessions.state(claim) == ClaimState::Newest;
        if !waits && self.publish_will(claim, &will).await {
            return self.release(claim).await;
        }
        let (broker, claim) = (Arc::clone(self), claim.clone());
        tokio::spawn(async move {
            let mut pause = if waits { Duration::from_secs(will.delay.into()) } else { PAUSE };
            loop {
                // A new connection of the client waits for this, so it ends the pause.
                let _ = timeout(pause, broker.sessions.watch(&claim)).await;
                if broker.publish_will(&claim, &will).await {
                    return broker.release(&claim).await;
                }
                pause = PAUSE;
            }
        });
    }

    /// Publishes a will if it is due. False if that must be tried again.
    async fn publish_will(self: &Arc<Self>, claim: &ClaimId, will: &ClaimedWill) -> bool {
        if !will.is_due(self.sessions.state(claim)) {
            return true;
        }
        let sent = if may_publish(&self.cluster, &self.topics, will) {
            self.publish(&will.kafka_topic, &will.message, None).await
        } else {
            Err(Reason::NotAuthorized)
        };
        let published = match sent {
            Ok(written) => written.await.map_err(|not_stored| not_stored.reason),
            Err(reason) => Err(reason),
        };
        let Err(reason) = published else { return true };
        // Once the client is back, a late will would say that it is gone.
        if reason == TRY_AGAIN && self.sessions.state(claim) == ClaimState::Newest {
            return false;
        }
        tracing::warn!(client_id = &*claim.client, "MQTT: a client's will message was not stored: {reason}");
        true
    }

    /// Ends the connections of earlier runs of this node, and those of nodes that have left the cluster.
    pub(super) async fn end_lost_claims(self: Arc<Self>) {
        let sessions = &self.sessions;
        while sessions.topic.ready().await.is_err() {}
        let mut absences = Absences::default();
        let mut gone = HashSet::new();
        let mut begun = HashSet::new();
        loop {
            let is_lost = |claim: &Claim| {
                gone.contains(&claim.node) || claim.node == sessions.node && claim.run != sessions.run
            };
            let (mut others, mut lost) = (HashSet::new(), HashSet::new());
            for (client, open) in sessions.table.lock().all_claims() {
                others.extend(Some(open.claim.node).filter(|node| *node != sessions.node));
                if is_lost(&open.claim) && lost.insert(open.number) && !begun.contains(&open.number) {
                    tokio::spawn(
                        Arc::clone(&self).end_lost_claim(ClaimId::of(client, open), open.claim.will.clone()),
                    );
                }
            }
            begun = lost;
            sleep(LOOKUP_INTERVAL).await;
            let brokers = if others.is_empty() { Vec::new() } else { self.unfenced_brokers().await };
            gone = absences.gone(sessions.node, &others, &brokers, Instant::now());
        }
    }

    /// Empty if the cluster does not answer.
    async fn unfenced_brokers(&self) -> Vec<i32> {
        let cluster = self.clients.admin.describe_cluster(DescribeClusterOptions::default()).await;
        cluster.into_iter().flat_map(|cluster| cluster.nodes).map(|node| node.id).collect()
    }

    async fn end_lost_claim(self: Arc<Self>, claim: ClaimId, will: Option<ClaimedWill>) {
        let session = self.sessions.table.lock().sessions(&claim.client).0.cloned();
        // The session's time runs from now on, unless a later connection has it.
        if let Some(session) = session.filter(|session| session.ended_at_ms.is_none())
            && self.sessions.state(&claim) == ClaimState::Newest
        {
            let session = StoredSession { ended_at_ms: Some(now_ms()), ..session };
            self.store_session(&claim.client, claim.number, &session).await;
        }
        self.end_claim(&claim, will).await;
    }
}

/// Whether the client still has the right to its will. The will comes from a record in the topic of sessions, and the node writes it with
/// its own rights, so it must not lead to any other topic than those of MQTT.
fn may_publish(cluster: &Cluster, topics: &TopicMap, will: &ClaimedWill) -> bool {
    let may_write =
        |caller| cluster.require(caller, AclOperation::Write, ResourceType::Topic, &will.kafka_topic).is_ok();
    let is_of_mqtt = !cluster.has_acls() || topics.kafka_topics().any(|topic| topic == will.kafka_topic);
    is_of_mqtt && will.caller.as_ref().is_none_or(may_write)
}

/// Since when nodes with connections have been missing among the cluster's brokers.
#[derive(Default)]
struct Absences(HashMap<i32, Instant>);

impl Absences {
    /// Those of `nodes` whose connections the node `own` must end now.
    fn gone(&mut self, own: i32, nodes: &HashSet<i32>, brokers: &[i32], now: Instant) -> HashSet<i32> {
        // A node that is fenced itself, or gets no answer, cannot judge others.
        let is_missing =
            |node: &i32| brokers.contains(&own) && nodes.contains(node) && !brokers.contains(node);
        self.0.retain(|node, _| is_missing(node));
        let wait: Duration = brokers.iter().filter(|broker| **broker <= own).map(|_| ABSENCE).sum();
        let missing = nodes.iter().copied().filter(is_missing);
        missing.filter(|node| now >= *self.0.entry(*node).or_insert(now) + wait).collect()
    }
}

#[cfg(test)]
mod tests {
    use ottla_service::testing::{FakeNode, caller};
    use serde_json::json;

    use super::*;
    use crate::mqtt::message_from_json;

    #[test]
    fn will_needs_the_right_and_a_topic_of_mqtt() {
        let cluster = FakeNode::with_acls(&["ann WRITE TOPIC mqtt"]).cluster();
        let may = |user: Option<&str>, topic: &str| {
            let message = message_from_json(&json!({"topic": "gone", "payload": "", "headers": []})).unwrap();
            let will =
                ClaimedWill { delay: 0, kafka_topic: topic.to_owned(), message, caller: user.map(caller) };
            may_publish(&cluster, &TopicMap::default(), &will)
        };
        assert_eq!([Some("ann"), Some("bob"), None].map(|user| may(user, "mqtt")), [true, false, true]);
        assert_eq!([Some("admin"), None].map(|user| may(user, "_schemas")), [false; 2]);
    }

    /// Whether the node `own` gives up on node 1, for each second and list of brokers.
    fn judge<const N: usize>(own: i32, looks: [(u64, &[i32]); N]) -> [bool; N] {
        let (mut absences, start) = (Absences::default(), Instant::now());
        looks.map(|(second, brokers)| {
            absences.gone(own, &HashSet::from([1]), brokers, start + Duration::from_secs(second)).contains(&1)
        })
    }

    #[test]
    fn remaining_brokers_take_turns() {
        let looks: [(u64, &[i32]); 3] = [(0, &[2, 3]), (3, &[2, 3]), (6, &[2, 3])];
        assert_eq!(judge(2, looks), [false, true, true]);
        assert_eq!(judge(3, looks), [false, false, true]);
    }

    #[test]
    fn node_that_returns_keeps_its_connections() {
        assert_eq!(judge(2, [(0, &[2]), (2, &[1, 2]), (3, &[2]), (6, &[2])]), [false, false, false, true]);
    }

    #[test]
    fn fenced_node_ends_no_connections() {
        assert_eq!(judge(2, [(0, &[3]), (60, &[3]), (120, &[])]), [false; 3]);
    }
}
