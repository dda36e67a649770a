//! Elects the leader among registries that share a topic, by the group protocol of Confluent's registry. Only the leader writes to the topic.

use std::time::Duration;

use bytes::Bytes;
use ottla_client::{CallOptions, Client, ClientConfig, ClientError, Target};
use ottla_wire::api::heartbeat::HeartbeatRequest;
use ottla_wire::api::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use ottla_wire::api::leave_group::{LeaveGroupRequest, MemberIdentity};
use ottla_wire::api::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use ottla_wire::{ErrorCode, KafkaString};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::config::TopicConfig;
use super::topic::TopicWriter;
use crate::core::{Key, Record};

/// How long a member may send no heartbeat before the group elects another leader.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);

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
    (host, port): (String, u16),
    writer: TopicWriter,
    mut stopped: watch::Receiver<bool>,
) -> Membership {
    let (role, known) = watch::channel(Role::Unknown);
    let client = ClientConfig::admin([
        ("bootstrap.servers", config.bootstrap_servers.as_str()),
        ("client.id", "sr-1"),
    ]);
    let client = match client {
        Ok(client) => Client::new(client),
        Err(error) => {
            tracing::error!(%error, "the schema registry cannot join its group");
            return Membership { role: known, task: Mutex::new(None) };
        }
    };
    let identity = json!({
        "host": host, "port": port, "master_eligibility": config.is_eligible, "scheme": "http", "version": VERSION,
        "leader": false,
    });
    let mut member = Member {
        client,
        group_id: KafkaString::from(config.group_id.as_str()),
        member_id: KafkaString::default(),
        identity,
        role,
        writer,
    };
    let task = tokio::spawn(async move {
        tokio::select! {
            () = member.run() => {}
            _ = stopped.wait_for(|stopped| *stopped) => {}
        }
        member.leave().await;
    });
    Membership { role: known, task: Mutex::new(Some(task)) }
}

struct Member {
    client: Client,
    group_id: KafkaString,
    /// Empty until the coordinator assigns it.
    member_id: KafkaString,
    identity: Value,
    role: watch::Sender<Role>,
    writer: TopicWriter,
}

impl Member {
    async fn run(&mut self) {
        // Joins only after it has read the topic: the leader must know all schemas.
        let _ = self.writer.ready(Duration::MAX / 4).await;
        let mut is_reported = false;
        loop {
            while self.writer.mirror_refusal().await.is_some() {
                tokio::time::sleep(MIRROR_CHECK_INTERVAL).await;
            }
            match self.join_and_stay().await {
                Ok(()) => is_reported = false,
                Err(error) => {
                    if !is_reported {
                        tracing::info!(%error, group = self.group_id.as_str(), "the schema registry joins its group again");
                        is_reported = true;
                    }
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
            }
        }
    }

    /// Joins the group, learns its role, and stays until the next rebalance.
    async fn join_and_stay(&mut self) -> Result<(), ClientError> {
        let joined = self.join().await?;
        let assignments = if joined.leader == joined.member_id { choose(&joined) } else { Vec::new() };
        let request = SyncGroupRequest {
            group_id: self.group_id.clone(),
            generation_id: joined.generation_id,
            member_id: self.member_id.clone(),
            protocol_type: Some("sr".into()),
            protocol_name: Some("v0".into()),
            assignments,
            ..SyncGroupRequest::default()
        };
        let synced = self.call(request, |response| response.error_code).await?;
        let role = self.role_of(&synced.assignment);
        if role == Role::Leader {
            // Reading back this record shows that all records of earlier leaders are read.
            self.writer.write(&[Record { key: Key::Noop, value: None }]).await.map_err(unwritten)?;
            // The write may have taken so long that the group has elected another leader.
            self.heartbeat(joined.generation_id).await?;
        }
        tracing::info!(?role, "the schema registries have elected a leader");
        self.role.send_replace(role);
        let stayed = self.stay(joined.generation_id).await;
        self.role.send_replace(Role::Unknown);
        stayed
    }

    async fn join(&mut self) -> Result<JoinGroupResponse, ClientError> {
        let mut identity = self.identity.clone();
        identity["leader"] = json!(*self.role.borrow() == Role::Leader);
        let metadata = Bytes::from(identity.to_string());
        let request = |member_id: &KafkaString| JoinGroupRequest {
            group_id: self.group_id.clone(),
            session_timeout_ms: SESSION_TIMEOUT.as_millis() as i32,
            rebalance_timeout_ms: SESSION_TIMEOUT.as_millis() as i32,
            member_id: member_id.clone(),
            protocol_type: "sr".into(),
            protocols: vec![JoinGroupRequestProtocol {
                name: "v0".into(),
                metadata: metadata.clone(),
                ..JoinGroupRequestProtocol::default()
            }],
            ..JoinGroupRequest::default()
        };
        let code = |response: &JoinGroupResponse| match ErrorCode::from(response.error_code) {
            // The first response only assigns the member id.
            ErrorCode::MemberIdRequired => 0,
            _ => response.error_code,
        };
        let mut joined = self.call(request(&self.member_id), code).await;
        if let Ok(first) = &joined
            && ErrorCode::from(first.error_code) == ErrorCode::MemberIdRequired
        {
            self.member_id = first.member_id.clone();
            joined = self.call(request(&self.member_id), code).await;
        }
        match joined {
            Ok(joined) => {
                self.member_id = joined.member_id.clone();
                Ok(joined)
            }
            Err(error) => {
                if error.code() == ErrorCode::UnknownMemberId {
                    self.member_id = KafkaString::default();
                }
                Err(error)
            }
        }
    }

    /// Sends heartbeats. Returns when the group rebalances, or with an error when the coordinator has removed this member.
    async fn stay(&mut self, generation_id: i32) -> Result<(), ClientError> {
        loop {
            tokio::select! {
                () = tokio::time::sleep(HEARTBEAT_INTERVAL) => {}
                () = self.writer.replaced() => return Ok(()),
            }
            match self.heartbeat(generation_id).await {
                Ok(()) => {}
                Err(error) if error.code() == ErrorCode::RebalanceInProgress => return Ok(()),
                Err(error) => {
                    if matches!(error.code(), ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration) {
                        self.member_id = KafkaString::default();
                    }
                    return Err(error);
                }
            }
        }
    }

    /// Sends a heartbeat. A late answer is an error: the session may have ended, and another member may be the leader.
    async fn heartbeat(&self, generation_id: i32) -> Result<(), ClientError> {
        let request = HeartbeatRequest {
            group_id: self.group_id.clone(),
            generation_id,
            member_id: self.member_id.clone(),
            ..HeartbeatRequest::default()
        };
        let heartbeat = self.call(request, |response| response.error_code);
        match tokio::time::timeout(SESSION_TIMEOUT - HEARTBEAT_INTERVAL, heartbeat).await {
            Ok(answer) => answer.map(drop),
            Err(_) => Err(ErrorCode::RequestTimedOut.into()),
        }
    }

    async fn leave(&self) {
        if self.member_id.is_empty() {
            return;
        }
        let request = |version: i16| LeaveGroupRequest {
            group_id: self.group_id.clone(),
            member_id: if version < 3 { self.member_id.clone() } else { KafkaString::default() },
            members: if version < 3 {
                Vec::new()
            } else {
                vec![MemberIdentity { member_id: self.member_id.clone(), ..MemberIdentity::default() }]
            },
            ..LeaveGroupRequest::default()
        };
        let options = CallOptions { request_timeout: Some(LEAVE_TIMEOUT), ..CallOptions::default() };
        let target = Target::group(self.group_id.clone());
        let _ = self.client.call(&target, options, request, |_| ErrorCode::None).await;
    }

    async fn call<R: ottla_wire::api::Request>(
        &self,
        request: R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ClientError> {
        let target = Target::group(self.group_id.clone());
        // A member that joins waits until all others have joined.
        let options = CallOptions { request_timeout: Some(SESSION_TIMEOUT * 2), ..CallOptions::default() };
        let response = self.client.call(&target, options, |_| request.clone(), |_| ErrorCode::None).await?;
        match ErrorCode::from(code(&response)) {
            ErrorCode::None => Ok(response),
            code => {
                if matches!(code, ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable) {
                    self.client.forget_coordinator(ottla_client::CoordinatorKind::Group, &self.group_id);
                }
                Err(code.into())
            }
        }
    }

    fn role_of(&self, assignment: &[u8]) -> Role {
        let assignment: Value = serde_json::from_slice(assignment).unwrap_or_default();
        let is_chosen = assignment["master"].as_str() == Some(self.member_id.as_str());
        match (is_chosen, url(&assignment["master_identity"])) {
            (true, _) => Role::Leader,
            (false, Some(url)) => Role::Follower(url),
            (false, None) => Role::Leaderless,
        }
    }
}

fn unwritten(error: crate::error::ApiError) -> ClientError {
    ClientError::Unsupported(error.message)
}

/// The URL of a member.
fn url(identity: &Value) -> Option<String> {
    let scheme = identity["scheme"].as_str().unwrap_or("http");
    Some(format!("{scheme}://{}:{}", identity["host"].as_str()?, identity["port"].as_u64()?))
}

/// Elects the eligible member with the smallest URL. All members get the same assignment.
fn choose(joined: &JoinGroupResponse) -> Vec<SyncGroupRequestAssignment> {
    let members: Vec<(&KafkaString, Value)> = joined
        .members
        .iter()
        .map(|member| (&member.member_id, serde_json::from_slice(&member.metadata).unwrap_or_default()))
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
    let assign = |(member_id, _): &(&KafkaString, Value)| SyncGroupRequestAssignment {
        member_id: (*member_id).clone(),
        assignment: assignment.clone(),
        ..SyncGroupRequestAssignment::default()
    };
    members.iter().map(assign).collect()
}

#[cfg(test)]
mod tests {
    use ottla_wire::api::join_group::JoinGroupResponseMember;

    use super::*;

    fn joined(members: &[(&str, &str, bool)]) -> Value {
        let member = |(id, host, is_eligible): &(&str, &str, bool)| JoinGroupResponseMember {
            member_id: KafkaString::from(*id),
            metadata: Bytes::from(
                json!({"host": host, "port": 8081, "scheme": "http", "master_eligibility": is_eligible})
                    .to_string(),
            ),
            ..JoinGroupResponseMember::default()
        };
        let joined = JoinGroupResponse {
            members: members.iter().map(member).collect(),
            ..JoinGroupResponse::default()
        };
        let assignments = choose(&joined);
        assert_eq!(assignments.len(), members.len());
        serde_json::from_slice(&assignments[0].assignment).expect("an assignment is JSON")
    }

    #[test]
    fn smallest_eligible_url_is_elected() {
        let assignment = joined(&[("c", "c", true), ("a", "a", false), ("b", "b", true)]);
        assert_eq!((&assignment["master"], &assignment["error"]), (&json!("b"), &json!(0)));
        assert_eq!(url(&assignment["master_identity"]).as_deref(), Some("http://b:8081"));
    }

    #[test]
    fn no_leader_without_an_eligible_member() {
        assert_eq!(joined(&[("a", "a", false)])["master"], Value::Null);
    }

    #[test]
    fn two_members_of_one_address_are_an_error() {
        let assignment = joined(&[("a", "a", true), ("b", "a", true)]);
        assert_eq!((&assignment["master"], &assignment["error"]), (&Value::Null, &json!(1)));
    }
}
