//! [`ControllerHandle`]: sends requests to the active controller, on this node or another one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use ottla_controller::Via;
use ottla_controller::audit::is_real;
use ottla_raft::{LeaderAndEpoch, Response, SendFailure, SendId, SnapshotId, VoterSet};
use ottla_record::{LeaderEpoch, Timestamp};
use ottla_security::{AuditEvent, AuditKind, ChangeKind, StoredEvent};
use ottla_wire::api::allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use ottla_wire::api::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
#[cfg(any(test, feature = "testing"))]
use ottla_wire::api::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use ottla_wire::api::{ApiKey, Request, RequestBody, ResponseBody};
use ottla_wire::{KafkaString, Message, Uuid, Versions};
use thiserror::Error;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::ended::{QuorumEnded, quorum_ended};
use super::envelope::{self, AuditOrigin, ClientOrigin};
use super::messages::is_not_controller;
use super::network::Network;
#[cfg(any(test, feature = "testing"))]
use super::network::NoNetwork;
use super::round::Reply;
use crate::registration::{self, MisplacedReplica};

/// Maximum length of the queue of the quorum's thread. Senders wait while it is full.
pub(super) const INBOX_MAX: usize = 1024;
/// How long a request waits for an active controller by default.
const ELECTION_MAX: Duration = Duration::from_secs(30);
/// Wait before a request is retried, unless a new leader is elected earlier.
const RETRY: Duration = Duration::from_millis(50);

/// No controller can process the request. Clients get `NOT_CONTROLLER`, and retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ControllerUnavailable {
    /// The quorum has no leader, or this node's part in it has failed or stops.
    #[error("no controller is active")]
    NoneActive,
    /// The active controller is another node, which does not support the request at the version of this node.
    #[error(
        "the active controller, node {0}, runs a release that does not support this operation; run the same \
         release on all nodes"
    )]
    Incompatible(i32),
}

/// A request to this node's controller, or to its part of the quorum.
pub(super) struct InboundRequest {
    pub(super) request: RequestBody,
    pub(super) version: i16,
    pub(super) via: Via,
    /// The client that has sent the request.
    pub(super) client: ClientOrigin,
    /// The listener on which the request was received.
    pub(super) listener: KafkaString,
    /// Receives the reply. An inactive controller may drop it instead.
    pub(super) answer: oneshot::Sender<Reply>,
}

/// A broker that refuses connections.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RefusedBroker {
    pub(crate) broker: i32,
    /// Epoch of the registration with the refused address.
    pub(crate) epoch: i64,
    /// Monotonic time of the first refused connection.
    pub(crate) since: Duration,
}

/// A message to the quorum's thread.
pub(super) enum Command {
    /// A request to this node.
    Request(Box<InboundRequest>),
    /// The response of another replica, or the failure to get one.
    Response { node: i32, id: SendId, result: Result<Response, SendFailure> },
    /// A broker refuses connections.
    BrokerRefused(RefusedBroker),
    /// The follower has written a snapshot.
    SnapshotWritten { id: SnapshotId, len: u64, timestamp: Timestamp },
    /// The queue of the follower has room for more committed records.
    FollowerHasRoom,
    /// Return the voters.
    DescribeVoters(oneshot::Sender<VoterSet>),
    /// Hand over leadership, close the log and end the thread.
    Stop,
}

/// The queue of the quorum's thread for the follower. It does not keep the thread alive.
#[derive(Clone)]
pub(crate) struct WeakInbox(pub(super) mpsc::WeakSender<Command>);

impl WeakInbox {
    /// Reports that the queue of the follower has room for more committed records.
    pub(crate) async fn notify_room(&self) {
        self.send(Command::FollowerHasRoom).await;
    }

    /// Reports a finished snapshot.
    pub(crate) async fn notify_snapshot(&self, id: SnapshotId, len: u64, timestamp: Timestamp) {
        self.send(Command::SnapshotWritten { id, len, timestamp }).await;
    }

    async fn send(&self, command: Command) {
        if let Some(inbox) = self.0.upgrade() {
            let _ = inbox.send(command).await;
        }
    }
}

/// Sends requests to the active controller. A response arrives after the changes are committed. If this node's
/// controller is the active one, those of clients are also published within the node by then.
#[derive(Clone)]
pub struct ControllerHandle {
    pub(super) node_id: i32,
    pub(super) inbox: mpsc::Sender<Command>,
    pub(super) leader: watch::Receiver<LeaderAndEpoch>,
    /// The listener of the controllers.
    pub(super) listener: KafkaString,
    pub(super) network: Arc<dyn Network>,
    pub(super) registration: mpsc::UnboundedSender<registration::Command>,
    /// Whether the node is stopping. The registration then gives up its other requests.
    pub(super) is_stopping: watch::Sender<bool>,
    pub(super) broker_epoch: Arc<AtomicI64>,
    pub(super) waits_for_room: Arc<AtomicBool>,
    pub(super) failure: watch::Receiver<Option<Arc<str>>>,
    /// Whether the changes that this node asks for by itself get audit events.
    pub(super) is_audited: bool,
}

type ControllerResult<R> = Result<R, ControllerUnavailable>;

impl ControllerHandle {
    /// A handle without a controller, for tests.
    #[cfg(any(test, feature = "testing"))]
    pub fn detached() -> Self {
        Self {
            node_id: -1,
            inbox: mpsc::channel(1).0,
            leader: watch::channel(LeaderAndEpoch { leader_id: Some(-1), ..LeaderAndEpoch::default() }).1,
            listener: KafkaString::default(),
            network: Arc::new(NoNetwork),
            registration: mpsc::unbounded_channel().0,
            is_stopping: watch::Sender::new(false),
            broker_epoch: Arc::default(),
            waits_for_room: Arc::default(),
            failure: watch::channel(None).1,
            is_audited: false,
        }
    }

    /// The node id of the active controller, if known.
    pub fn active(&self) -> Option<i32> {
        self.leader.borrow().leader_id
    }

    /// The versions of an API that this broker can forward to the active controller. `None` if there is no known limit.
    pub fn forwarded_versions(&self, api: ApiKey) -> Option<Versions> {
        let leader = self.leader.borrow();
        if leader.leader_id == Some(self.node_id) || !envelope::is_forwarded(api) {
            return None;
        }
        let endpoint = leader.endpoints.of_listener(&self.listener)?;
        self.network.versions(&endpoint.host, endpoint.port, api)
    }

    /// Epoch of this broker's registration; negative before the first one.
    pub fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::Acquire)
    }

    /// Whether the volume of the metadata log is full. The node then learns of no change, not even of a new controller.
    pub fn waits_for_room(&self) -> bool {
        self.waits_for_room.load(Ordering::Relaxed)
    }

    /// The cell in which the registration stores the epoch.
    pub(crate) fn epoch_cell(&self) -> Arc<AtomicI64> {
        Arc::clone(&self.broker_epoch)
    }

    /// Waits until the quorum's thread or the follower's thread fails, and returns the cause. The node must stop then.
    pub async fn failed(&self) -> Arc<str> {
        let mut failure = self.failure.clone();
        let cause = failure.wait_for(Option::is_some).await.ok().and_then(|cause| cause.clone());
        match cause {
            Some(cause) => cause,
            None => std::future::pending().await,
        }
    }

    /// Sends a request to the active controller, and waits for one if there is none. It is sent in the name of this
    /// broker, which must have authorized it.
    pub async fn ask<R: Request>(&self, request: R, version: i16) -> ControllerResult<R::Response>
    where
        RequestBody: From<R>,
    {
        let response = self.ask_within(request.into(), version, ELECTION_MAX).await?;
        R::response_in(response).ok_or(ControllerUnavailable::NoneActive)
    }

    /// Whether the quorum's thread has ended.
    pub fn has_ended(&self) -> bool {
        self.inbox.is_closed()
    }

    /// Like [`ask`](Self::ask), but in the name of a client, whose request this broker has authorized.
    pub async fn ask_for<R: Request>(
        &self,
        client: ClientOrigin,
        request: R,
        version: i16,
    ) -> ControllerResult<R::Response>
    where
        RequestBody: From<R>,
    {
        let response = self.ask_as(Some(&client), request.into(), version, ELECTION_MAX).await?;
        R::response_in(response).ok_or(ControllerUnavailable::NoneActive)
    }

    /// Like [`ask`](Self::ask), for any request and with a limit on the wait for an active controller.
    pub async fn ask_within(
        &self,
        request: RequestBody,
        version: i16,
        limit: Duration,
    ) -> ControllerResult<ResponseBody> {
        self.ask_as(None, request, version, limit).await
    }

    /// `client` is `None` for a request of this broker itself.
    async fn ask_as(
        &self,
        client: Option<&ClientOrigin>,
        request: RequestBody,
        version: i16,
        limit: Duration,
    ) -> ControllerResult<ResponseBody> {
        let deadline = Instant::now() + limit;
        let mut leader = self.leader.clone();
        loop {
            let known = leader.borrow_and_update().clone();
            let answer = match known.leader_id {
                Some(id) if id == self.node_id => {
                    let client = client.cloned().unwrap_or_else(|| self.own_origin(&request));
                    let answer =
                        self.ask_here(request.clone(), version, Via::Broker, client, KafkaString::default());
                    let is_heartbeat = matches!(request, RequestBody::BrokerHeartbeat(_));
                    let elected = async {
                        if leader.wait_for(|leader| leader.epoch != known.epoch).await.is_err() {
                            std::future::pending().await
                        }
                    };
                    tokio::select! {
                        biased;
                        answer = answer => answer?.filter(|answer| !is_not_controller(answer)),
                        // The response may wait for this node's disks, while a new controller misses the heartbeats.
                        () = elected, if is_heartbeat => None,
                    }
                }
                Some(_) => tokio::select! {
                    answer = self.ask_there(client, &known, &request, version) => answer?,
                    // The controller may never respond. After an election, the request goes to the new one.
                    () = next_epoch(&mut leader, known.epoch) => None,
                    () = tokio::time::sleep_until(deadline) => None,
                },
                None => None,
            };
            if let Some(answer) = answer {
                return Ok(answer);
            }
            let now = Instant::now();
            if now >= deadline || self.inbox.is_closed() {
                return Err(ControllerUnavailable::NoneActive);
            }
            let _ = tokio::time::timeout_at(deadline.min(now + RETRY), leader.changed()).await;
        }
    }

    /// A controller on another node audits this node's requests at its listener, which those to its own controller do not pass.
    fn own_origin(&self, request: &RequestBody) -> ClientOrigin {
        let origin = ClientOrigin::default();
        let is_change =
            matches!(request, RequestBody::CreateTopics(_) | RequestBody::IncrementalAlterConfigs(_));
        if !self.is_audited || !is_change || !is_real(request) || AuditOrigin::is_marked_audited(request) {
            return origin;
        }

        let user = format!("Node:{}", self.node_id);
        let operation = request.api_key().to_string();
        let event = AuditEvent::new(
            AuditKind::Change(ChangeKind::Update),
            &user,
            origin.address,
            &self.listener,
            &operation,
        );

        // The controller sets the time.
        let template =
            StoredEvent { event, time: Timestamp(0), node: self.node_id, broker_epoch: self.broker_epoch() };
        ClientOrigin { audit: Some(AuditOrigin::new(template)), ..origin }
    }

    /// Sends a request to the controller of this node. `None` if it is not active.
    pub async fn ask_here(
        &self,
        request: RequestBody,
        version: i16,
        via: Via,
        client: ClientOrigin,
        listener: KafkaString,
    ) -> ControllerResult<Option<ResponseBody>> {
        let (answer, answered) = oneshot::channel();
        let command =
            Command::Request(Box::new(InboundRequest { request, version, via, client, listener, answer }));
        self.inbox.send(command).await.map_err(|_| ControllerUnavailable::NoneActive)?;
        match answered.await {
            Ok(Reply::Response(response)) => Ok(Some(*response)),
            Ok(Reply::TooLarge) => Err(ControllerUnavailable::NoneActive),
            // The thread has ended. Otherwise, the controller is not active.
            Err(_) if self.inbox.is_closed() => Err(ControllerUnavailable::NoneActive),
            Err(_) => Ok(None),
        }
    }

    /// Sends a request to the controller of another node. `None` if it is not active or cannot be reached.
    async fn ask_there(
        &self,
        client: Option<&ClientOrigin>,
        leader: &LeaderAndEpoch,
        request: &RequestBody,
        version: i16,
    ) -> ControllerResult<Option<ResponseBody>> {
        let Some(endpoint) = leader.endpoints.of_listener(&self.listener) else { return Ok(None) };
        let incompatible = ControllerUnavailable::Incompatible(leader.leader_id.unwrap_or(-1));
        let api = request.api_key();
        // The controller authorizes the principal in an envelope. The broker's own is that of its connection.
        let client = client.filter(|_| envelope::is_forwarded(api));
        let sent = match client {
            Some(client) => envelope::wrap(request, version, client).map_err(|_| incompatible)?.into(),
            None => request.clone(),
        };
        let answer = match self.network.send(&endpoint.host, endpoint.port, sent).await {
            Ok(ResponseBody::Envelope(answer)) if let Some(client) = client => {
                client.audit.iter().for_each(|audit| audit.read_confirmation(&answer));
                envelope::unwrap(api, version, answer).map_err(|_| incompatible)?
            }
            Ok(answer) => Some(answer),
            Err(SendFailure::UnsupportedVersion) => return Err(incompatible),
            Err(SendFailure::Refused | SendFailure::Disconnected) => None,
        };
        Ok(answer.filter(|answer| !is_not_controller(answer)))
    }

    /// Sends a CreateTopics request.
    pub async fn create_topics(
        &self,
        request: CreateTopicsRequest,
    ) -> ControllerResult<CreateTopicsResponse> {
        self.ask(request, CreateTopicsRequest::VALID.last).await
    }

    /// Sends an UpdateFeatures request.
    #[cfg(any(test, feature = "testing"))]
    pub async fn update_features(
        &self,
        request: UpdateFeaturesRequest,
        version: i16,
    ) -> ControllerResult<UpdateFeaturesResponse> {
        self.ask(request, version).await
    }

    /// Sends an AllocateProducerIds request.
    pub(crate) async fn allocate_producer_ids(
        &self,
        request: AllocateProducerIdsRequest,
    ) -> ControllerResult<AllocateProducerIdsResponse> {
        self.ask(request, AllocateProducerIdsRequest::VALID.last).await
    }

    /// Reports to this node's controller that a broker refuses connections.
    pub(crate) async fn report_refused(&self, refused: RefusedBroker) {
        let _ = self.inbox.send(Command::BrokerRefused(refused)).await;
    }

    /// Reports to the controller that log directories of this broker have failed.
    pub async fn fail_directories(&self, directories: Vec<Uuid>) -> ControllerResult<()> {
        self.send_to_registration(|done| registration::Command::FailDirectories(directories, done)).await
    }

    /// Reports to the controller that replicas of this broker are, or will be, in other log directories.
    pub async fn assign_directories(&self, replicas: Vec<MisplacedReplica>) -> ControllerResult<()> {
        self.send_to_registration(|done| registration::Command::AssignDirectories(replicas, done)).await
    }

    /// Hands the partitions that this broker leads over to others, since it is stopping.
    pub async fn controlled_shutdown(&self) -> ControllerResult<()> {
        self.is_stopping.send_replace(true);
        self.send_to_registration(registration::Command::ControlledShutdown).await
    }

    /// Waits until the node is stopping.
    pub async fn stopping(&self) {
        // The sender lives as long as `self`.
        let _ = self.is_stopping.subscribe().wait_for(|is_stopping| *is_stopping).await;
    }

    /// Waits until most controllers have ended, so that none can become active.
    pub(crate) async fn quorum_ended(&self) -> QuorumEnded {
        let (answer, voters) = oneshot::channel();
        let _ = self.inbox.send(Command::DescribeVoters(answer)).await;
        match voters.await {
            Ok(voters) => quorum_ended(&*self.network, self.node_id, &voters).await,
            // The quorum's thread has ended, so no request waits for a controller.
            Err(_) => std::future::pending().await,
        }
    }

    async fn send_to_registration<R>(
        &self,
        command: impl FnOnce(oneshot::Sender<R>) -> registration::Command,
    ) -> ControllerResult<R> {
        let (done, is_done) = oneshot::channel();
        self.registration.send(command(done)).map_err(|_| ControllerUnavailable::NoneActive)?;
        is_done.await.map_err(|_| ControllerUnavailable::NoneActive)
    }
}

/// Waits until the epoch of the quorum changes.
async fn next_epoch(leader: &mut watch::Receiver<LeaderAndEpoch>, epoch: LeaderEpoch) {
    let _ = leader.wait_for(|leader| leader.epoch != epoch).await;
}

impl std::fmt::Debug for ControllerHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ControllerHandle").field("broker_epoch", &self.broker_epoch()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_changes_are_audited_unless_the_broker_does_so() {
        let handle = ControllerHandle { is_audited: true, node_id: 3, ..ControllerHandle::detached() };
        let user = |request: CreateTopicsRequest| {
            handle.own_origin(&request.into()).audit.map(|audit| audit.template.event.user.clone())
        };
        let mut marked = CreateTopicsRequest::default();
        AuditOrigin::mark_audited(&mut marked);

        assert_eq!(user(CreateTopicsRequest::default()).as_deref(), Some("Node:3"));
        assert_eq!(user(marked), None);
    }
}
