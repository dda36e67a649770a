//! Elects the leader among registries that share a topic, by the group protocol of Confluent's registry. Only the leader writes to the topic.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::{Client, ClientError, ConfigError, GroupMember, GroupMemberConfig};
use ottla_wire::{ErrorCode, KafkaString};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::config::TopicConfig;
use super::topic::SchemasTopic;

/// How long a member may send no heartbeat before the group elects another leader.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Members learn of a new one by their next heartbeat. A registry starts with its first request, which waits for that.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// Shorter than what is left of the session when a heartbeat is sent.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(7);

/// The pause after a failure.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// How often a registry whose topic follows another cluster checks whether it still does. Until then no leader could write.
const MIRROR_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long the registry may take to leave its group.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// The version of the members' metadata.
const VERSION: i32 = 1;

/// The role of this registry in the group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Role {
    /// The group is rebalancing.
    Unknown,
    /// This registry is the leader.
    Leader,
    /// Another registry is the leader, at this URL.
    Follower(String),
    /// No member may become the leader.
    Leaderless,
}

/// The membership of this registry in its group.
pub(super) struct Membership {
    pub(super) role: watch::Receiver<Role>,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Membership {
    /// Waits until the registry has left the group, which it does when the server stops. The others can then elect a leader at once.
    pub(super) async fn close(&self) {
        let task = self.task.lock().take();
        if let Some(task) = task {
            let _ = tokio::time::timeout(LEAVE_TIMEOUT, task).await;
        }
    }
}

/// Joins the group.
pub(super) fn start(
    config: &TopicConfig,
    (scheme, host, port): (&str, String, u16),
    topic: Arc<SchemasTopic>,
    mut stopped: watch::Receiver<bool>,
) -> Result<Membership, ConfigError> {
    let (role, known) = watch::channel(Role::Unknown);
    let client = Client::new(config.login.admin_config(&[("client.id", "sr-1")])?);
    let group = GroupMemberConfig {
        group_id: config.group_id.as_str().into(),
        group_instance_id: None,
        protocol_type: "sr".into(),
        protocol: "v0".into(),
        session_timeout: SESSION_TIMEOUT,
    };
    let identity = json!({
        "host": host, "port": port, "master_eligibility": config.is_eligible, "scheme": scheme, "version": VERSION,
        "leader": false,
    });
    let mut member = Member { group: GroupMember::new(client, group), identity, role, topic };
    let task = tokio::spawn(async move {
        tokio::select! {
            () = member.run() => {}
            _ = stopped.wait_for(|stopped| *stopped) => {}
        }
        member.group.leave().await;
    });
    Ok(Membership { role: known, task: Mutex::new(Some(task)) })
}

struct Member {
    group: GroupMember,
    identity: Value,
    role: watch::Sender<Role>,
    topic: Arc<SchemasTopic>,
}

impl Member {
    async fn run(&mut self) {
        let mut is_reported = false;
        loop {
            // The leader must know all schemas.
            let mut readiness = self.topic.followed.readiness();
            let _ = readiness.wait_for(|is_ready| *is_ready).await;
            while self.topic.mirror_refusal().await.is_some() {
                tokio::time::sleep(MIRROR_CHECK_INTERVAL).await;
            }
            match self.join_and_stay(readiness).await {
                Ok(()) => is_reported = false,
                Err(error) => {
                    if !is_reported {
                        tracing::info!(%error, "the schema registry is rejoining its group");
                        is_reported = true;
                    }
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
            }
        }
    }

    /// Joins the group, learns its role, and stays until the next rebalance.
    async fn join_and_stay(&mut self, readiness: watch::Receiver<bool>) -> Result<(), ClientError> {
        let joined = self.group.join(self.identity.to_string().into()).await?;
        let assignment = self.group.sync(choose(&joined.members)).await?;
        let role = role_of(&self.identity, &assignment);
        if role == Role::Leader {
            let announced = self.topic.announce(&url(&self.identity).unwrap_or_default()).await;
            announced.map_err(|error| ClientError::Invalid(error.to_string()))?;
            // The write may have taken so long that the group has elected another leader.
            self.heartbeat().await?;
        }
        tracing::info!(?role, "the schema registries have elected a leader");
        self.role.send_replace(role);
        let stayed = self.stay(readiness).await;
        self.role.send_replace(Role::Unknown);
        stayed
    }

    /// Sends heartbeats. Returns when the group rebalances or a mirror replaces the topic, and with an error when the coordinator has
    /// removed this member.
    async fn stay(&mut self, mut readiness: watch::Receiver<bool>) -> Result<(), ClientError> {
        while tokio::time::timeout(HEARTBEAT_INTERVAL, readiness.changed()).await.is_err() {
            match self.heartbeat().await {
                Err(error) if error.code() == ErrorCode::RebalanceInProgress => break,
                answer => answer?,
            }
        }
        Ok(())
    }

    /// Sends a heartbeat. A late answer is an error: the session may have ended, and another member may be the leader.
    async fn heartbeat(&mut self) -> Result<(), ClientError> {
        let answer = tokio::time::timeout(HEARTBEAT_TIMEOUT, self.group.heartbeat()).await;
        answer.unwrap_or_else(|_| Err(ErrorCode::RequestTimedOut.into()))
    }
}

/// The role of a member. Its URL names it, since an assignment has an error if two members share one.
fn role_of(identity: &Value, assignment: &[u8]) -> Role {
    let assignment: Value = serde_json::from_slice(assignment).unwrap_or_default();
    match url(&assignment["master_identity"]).filter(|_| assignment["error"].as_i64().unwrap_or(0) == 0) {
        None => Role::Leaderless,
        leader if leader == url(identity) => Role::Leader,
        Some(leader) => Role::Follower(leader),
    }
}

/// The URL of a member.
fn url(identity: &Value) -> Option<String> {
    let scheme = identity["scheme"].as_str().unwrap_or("http");
    Some(format!("{scheme}://{}:{}", identity["host"].as_str()?, identity["port"].as_u64()?))
}

/// Elects the eligible member with the smallest URL. All members get the same assignment.
fn choose(members: &[(KafkaString, Bytes)]) -> Vec<(KafkaString, Bytes)> {
    let members: Vec<(&KafkaString, Value)> = members
        .iter()
        .map(|(member_id, metadata)| (member_id, serde_json::from_slice(metadata).unwrap_or_default()))
        .collect();
    let mut urls: Vec<String> = members.iter().filter_map(|(_, identity)| url(identity)).collect();
    urls.sort_unstable();
    let has_double = urls.windows(2).any(|pair| pair[0] == pair[1]);
    let eligible = members.iter().filter(|(_, identity)| {
        // The field was renamed; members may use either name.
        let is_eligible = identity.get("master_eligibility").or_else(|| identity.get("leader_eligibility"));
        is_eligible.and_then(Value::as_bool).unwrap_or(false)
    });
    let chosen = eligible.min_by_key(|(_, identity)| url(identity)).filter(|_| !has_double);
    let assignment = json!({
        "error": i32::from(has_double),
        "master": chosen.map(|(member_id, _)| member_id.as_str()),
        "master_identity": chosen.map(|(_, identity)| identity),
        "version": VERSION,
    });
    let assignment = Bytes::from(assignment.to_string());
    members.iter().map(|(member_id, _)| ((*member_id).clone(), assignment.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The assignment for members with these hosts and eligibilities, and the role of each.
    fn elect(members: &[(&str, bool)]) -> (Value, Vec<Role>) {
        let identity = |(host, is_eligible): &(&str, bool)| json!({"host": host, "port": 8081, "scheme": "http", "master_eligibility": is_eligible});
        let identities: Vec<Value> = members.iter().map(identity).collect();
        let member = |(id, identity): (&str, &Value)| (id.into(), identity.to_string().into());
        let assignments =
            choose(&["x", "y", "z"].into_iter().zip(&identities).map(member).collect::<Vec<_>>());
        let roles =
            identities.iter().zip(&assignments).map(|(own, (_, assignment))| role_of(own, assignment));
        (serde_json::from_slice(&assignments[0].1).expect("an assignment is JSON"), roles.collect())
    }

    #[test]
    fn smallest_eligible_url_is_elected() {
        let (assignment, roles) = elect(&[("c", true), ("a", false), ("b", true)]);
        assert_eq!((&assignment["master"], &assignment["error"]), (&json!("z"), &json!(0)));
        let follower = || Role::Follower("http://b:8081".to_owned());
        assert_eq!(roles, [follower(), follower(), Role::Leader]);
    }

    #[test]
    fn no_leader_without_an_eligible_member() {
        assert_eq!(elect(&[("a", false)]).1, [Role::Leaderless]);
    }

    #[test]
    fn two_members_of_one_address_are_an_error() {
        let (assignment, roles) = elect(&[("a", true), ("a", true)]);
        assert_eq!((&assignment["error"], roles), (&json!(1), vec![Role::Leaderless; 2]));
    }
}
