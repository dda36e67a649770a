//! The quorum's thread: it owns the metadata log, the state machine of the quorum and the controller.
//!
//! Requests to the controller are decided in rounds. The records of a round share one append and one sync, are replayed
//! in the controller at once, and the requests are answered once the records are committed.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ottla_controller::audit::event_records;
use ottla_controller::{Controller, Outcome, VersionedRecord, Via};
use ottla_io::Clock;
use ottla_raft::{BatchPlace, Inbound, LeaderAndEpoch, Output, Raft, RequestId};
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_security::StoredEvent;
use ottla_wire::ErrorCode;
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::metadata::MetadataRecord;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::MetadataFailure;
use super::controller::{RequestOutcome, decide_for};
use super::ended::quorum_ended;
use super::handle::{Command, InboundRequest, RefusedBroker};
use super::log::{LoadedBatch, MetadataLog};
use super::messages::{is_for_raft, not_controller, to_raft};
use super::network::Network;
use super::round::{Await, Decision, PendingResponse, Reply, Round};
use crate::dead_brokers::Suspects;
use crate::metadata::cache::QuorumStatus;
use crate::metadata::follower::{Committed, FollowerQueue};

/// Maximum number of requests in one round.
const ROUND_REQUESTS_MAX: usize = 256;
/// Interval between checks for old snapshots and segments.
const CLEAN_INTERVAL: Duration = Duration::from_secs(60);
/// Wait before a write that failed on a full volume is retried.
const ROOM_RETRY: Duration = Duration::from_millis(100);
/// How long a stopping leader waits until another voter is elected.
const HANDOVER_MAX: Duration = Duration::from_secs(1);
/// Limit of [`Await::BriefPublication`].
const BRIEF_PUBLICATION_MAX: Duration = Duration::from_millis(500);

/// The state of the quorum's thread.
pub(super) struct QuorumThread {
    pub(super) node_id: i32,
    pub(super) cluster_id: String,
    pub(super) raft: Raft,
    pub(super) log: MetadataLog,
    /// `None` on a node that is only a broker.
    pub(super) controller: Option<Controller>,
    /// The epoch in which this node is the active controller.
    pub(super) active_epoch: Option<LeaderEpoch>,
    /// The epoch that this node leads while its controller still has to replay the records of earlier leaders.
    pub(super) elected_epoch: Option<LeaderEpoch>,
    /// Responses that wait until the log is committed up to an offset.
    pub(super) pending: VecDeque<(Offset, PendingResponse)>,
    /// Responses to committed requests that wait until the follower has received the log up to an offset.
    pub(super) unpublished: VecDeque<(Offset, PendingResponse)>,
    /// End offset of the committed records that the follower has received.
    pub(super) applied: Offset,
    /// End offset of the committed records that the controller has replayed. It is ahead of `applied` while the queue
    /// of the follower is full.
    pub(super) replayed: Offset,
    /// The output that failed on a full volume. It is retried before any other.
    pub(super) unwritten: Option<Output>,
    /// Whether the last write has failed on a full volume.
    pub(super) waits_for_room: Arc<AtomicBool>,
    /// Whether the node has started. Before that, a full volume is an error that ends the start.
    pub(super) is_serving: bool,
    pub(super) follower: FollowerQueue,
    /// Requests that the state machine of the quorum has not answered yet.
    pub(super) waiting: BTreeMap<RequestId, oneshot::Sender<Reply>>,
    pub(super) next_request: u64,
    pub(super) network: Arc<dyn Network>,
    /// Receives the responses of other replicas.
    pub(super) inbox: mpsc::WeakSender<Command>,
    pub(super) leader: watch::Sender<LeaderAndEpoch>,
    /// Epoch of this node's broker; negative before it is registered.
    pub(super) broker_epoch: Arc<AtomicI64>,
    /// Takes brokers that may have ended. A new controller names all, since they were connected to the previous one.
    pub(super) suspects: Option<Suspects>,
    pub(super) clock: Arc<dyn Clock>,
    /// Time of day at the zero of the monotonic clock.
    pub(super) started_at: Timestamp,
    pub(super) failure: watch::Sender<Option<Arc<str>>>,
}

impl QuorumThread {
    /// The time of day, for timestamps of records.
    pub(super) fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }

    /// The monotonic time, for elections, sessions and timeouts.
    pub(super) fn steady_now(&self) -> Timestamp {
        self.steady(self.clock.monotonic())
    }

    fn steady(&self, monotonic: Duration) -> Timestamp {
        let elapsed = i64::try_from(monotonic.as_millis()).unwrap_or(i64::MAX);
        Timestamp(self.started_at.0.saturating_add(elapsed))
    }

    /// Serves requests and timers until the node stops or the log fails.
    pub(super) async fn run(mut self, mut inbox: mpsc::Receiver<Command>) {
        self.is_serving = true;
        let mut ended = self.serve(&mut inbox).await;
        if ended.is_ok() {
            ended = self.hand_over(&mut inbox).await;
        }
        match ended {
            Ok(()) => {
                let now = self.now();
                if let Err(error) = self.log.close(now) {
                    tracing::error!(%error, "cannot close the metadata log");
                }
            }
            Err(failure) => {
                let cause = failure.to_string();
                tracing::error!(cause, "the metadata quorum thread has failed; the node is stopping");
                self.failure.send_replace(Some(cause.into()));
            }
        }
    }

    async fn serve(&mut self, inbox: &mut mpsc::Receiver<Command>) -> Result<(), MetadataFailure> {
        let mut clean_at = Instant::now() + CLEAN_INTERVAL;
        // A command that ended a round and is not part of it.
        let mut unhandled = None;
        self.execute_outputs()?;
        loop {
            let wake_at = self.wake_at().map_or(clean_at, |due| due.min(clean_at));
            tokio::select! {
                biased;
                command = next_command(unhandled.take(), inbox) => match command {
                    Some(Command::Stop) | None => return Ok(()),
                    Some(command) => unhandled = self.handle(command, inbox)?,
                },
                () = tokio::time::sleep_until(wake_at) => {}
            }
            self.handle_timeouts()?;
            if Instant::now() >= clean_at {
                let now = self.now();
                let log_start = self.log.clean(now)?;
                self.raft.move_log_start(log_start);
                clean_at = Instant::now() + CLEAN_INTERVAL;
            }
        }
    }

    /// A stopping leader waits until another voter is elected, which may still need to fetch records from it.
    async fn hand_over(&mut self, inbox: &mut mpsc::Receiver<Command>) -> Result<(), MetadataFailure> {
        let now = self.steady_now();
        self.raft.shut_down(now);
        self.execute_outputs()?;
        let give_up_at = Instant::now() + HANDOVER_MAX;
        let (network, voters) = (Arc::clone(&self.network), self.raft.quorum().voters().clone());
        let mut others_ended = pin!(quorum_ended(&*network, self.node_id, &voters));
        while !self.raft.is_shut_down() && Instant::now() < give_up_at {
            let wake_at = self.wake_at().map_or(give_up_at, |due| due.min(give_up_at));
            tokio::select! {
                command = inbox.recv() => {
                    let Some(command) = command else { return Ok(()) };
                    self.handle(command, inbox)?;
                }
                () = tokio::time::sleep_until(wake_at) => {}
                _ = &mut others_ended => return Ok(()),
            }
            let now = self.steady_now();
            self.raft.handle_timeout(now);
            self.execute_outputs()?;
        }
        Ok(())
    }

    /// The next timeout of the quorum or the controller.
    fn wake_at(&self) -> Option<Instant> {
        if self.unwritten.is_some() {
            return Some(Instant::now() + ROOM_RETRY);
        }
        let controller_due = self.active_epoch.and_then(|_| self.controller.as_ref()?.poll_timeout());
        let due = [self.raft.poll_timeout(), controller_due].into_iter().flatten().min()?;
        let wait = u64::try_from(due.0.saturating_sub(self.steady_now().0)).unwrap_or(0);
        Some(Instant::now() + Duration::from_millis(wait))
    }

    /// Handles a command. A request may start a round, which returns the command that ended it, if any.
    fn handle(
        &mut self,
        command: Command,
        inbox: &mut mpsc::Receiver<Command>,
    ) -> Result<Option<Command>, MetadataFailure> {
        let now = self.steady_now();
        let mut unhandled = None;
        match command {
            Command::Request(inbound) if !is_for_raft(&inbound.request) => {
                unhandled = self.decide_round(*inbound, inbox)?
            }
            Command::Request(inbound) => {
                let InboundRequest { request, version, listener, answer, .. } = *inbound;
                if let Some(request) = to_raft(request) {
                    self.next_request += 1;
                    let id = RequestId(self.next_request);
                    self.waiting.insert(id, answer);
                    self.raft.handle_request(now, Inbound { id, listener, version, request });
                }
            }
            Command::Response { node, id, result: Ok(response) } => {
                self.raft.handle_response(now, node, id, response);
                if self.raft.is_of_another_cluster() {
                    return Err(MetadataFailure::OtherCluster(self.cluster_id.clone()));
                }
            }
            Command::Response { node, id, result: Err(failure) } => {
                self.raft.handle_failure(now, node, id, failure);
            }
            Command::BrokerRefused(RefusedBroker { broker, epoch, since }) => {
                let since = self.steady(since);
                if let Some(controller) = &mut self.controller {
                    controller.handle_refused_broker(broker, epoch, since);
                }
            }
            Command::SnapshotWritten { id, len, timestamp } => {
                self.log.add_snapshot(id, len, timestamp);
                self.raft.add_snapshot(id, len);
                let now = self.now();
                let log_start = self.log.clean(now)?;
                self.raft.move_log_start(log_start);
            }
            Command::FollowerHasRoom => self.apply()?,
            Command::DescribeVoters(answer) => drop(answer.send(self.raft.quorum().voters().clone())),
            Command::Stop => unhandled = Some(Command::Stop),
        }
        self.execute_outputs()?;
        Ok(unhandled)
    }

    /// Processes timeouts of the quorum and the controller.
    fn handle_timeouts(&mut self) -> Result<(), MetadataFailure> {
        let now = self.steady_now();
        if self.unwritten.is_some() {
            self.execute_outputs()?;
        }
        if self.raft.poll_timeout().is_some_and(|due| due <= now) {
            self.raft.handle_timeout(now);
            self.execute_outputs()?;
        }
        let node_id = self.node_id;
        if let Some(controller) = &mut self.controller {
            controller.broker_lives(now, node_id);
        }
        while self.active_epoch.is_some()
            && self.unwritten.is_none()
            && let Some(controller) = &mut self.controller
            && controller.poll_timeout().is_some_and(|due| due <= now)
        {
            let outcome = controller.handle_timeout(now);
            // A `NoOpRecord` must not take the last space on the volume, which changes of the cluster may need.
            if !is_no_op(&outcome) || self.log.has_room() {
                self.append_outcome(outcome)?;
            }
        }
        Ok(())
    }

    /// Decides a request and those behind it in the inbox. Returns the command that ended the round, if any.
    fn decide_round(
        &mut self,
        first: InboundRequest,
        inbox: &mut mpsc::Receiver<Command>,
    ) -> Result<Option<Command>, MetadataFailure> {
        let mut round = self.begin_round();
        let mut unhandled = None;
        let mut next = Some(first);
        let mut room = ROUND_REQUESTS_MAX;
        while let Some(inbound) = next.take() {
            let raises_kraft_version = self.decide_one(inbound, &mut round)?;
            room -= 1;
            if room == 0 || round.is_full() || raises_kraft_version {
                break;
            }
            match inbox.try_recv() {
                Ok(Command::Request(inbound)) if !is_for_raft(&inbound.request) => next = Some(*inbound),
                Ok(other) => unhandled = Some(other),
                Err(_) => {}
            }
        }
        self.commit(round)?;
        Ok(unhandled)
    }

    /// Decides one request. Returns whether it has raised `kraft.version`, after which the round must end.
    fn decide_one(&mut self, inbound: InboundRequest, round: &mut Round) -> Result<bool, MetadataFailure> {
        let awaits = self.awaits(&inbound);
        let InboundRequest { request, version, via, client, answer, .. } = inbound;
        let now = self.steady_now();
        // While the volume is full, this controller cannot write decisions. Another one may become active.
        let active_epoch = self.active_epoch.filter(|_| self.unwritten.is_none());
        let (Some(controller), Some(_)) = (&mut self.controller, active_epoch) else {
            if let Some(refusal) = not_controller(&request) {
                let _ = answer.send(Reply::Response(Box::new(refusal)));
            }
            return Ok(false);
        };
        let Some(RequestOutcome { mut outcome, kraft_version }) =
            decide_for(controller, now, round.next_offset(), &request, version, via, &client)
        else {
            return Ok(false);
        };

        if let Some(origin) = &client.audit {
            origin.set_stored();
            if !outcome.records.is_empty() || kraft_version.is_some() {
                // One clock orders the events of all brokers.
                let template =
                    StoredEvent { time: Timestamp(self.clock.now_ms()), ..origin.template.clone() };
                let events =
                    event_records(controller.image(), &template, &request, &outcome, round.next_offset());
                outcome.records.splice(..0, events);
            }
        }

        let Outcome { records, mut response, atomic } = outcome;
        let Some(level) = kraft_version else {
            let answer = Some(PendingResponse { to: answer, response, awaits });
            round.add(Decision { records, atomic, answer }, controller)?;
            return Ok(false);
        };
        // `kraft.version` goes first. After a crash in between, the other features keep their levels, but the client
        // has no response either, and retries.
        let earlier = std::mem::replace(round, self.begin_round());
        self.commit(earlier)?;
        let raised = self.raft.raise_kraft_version(now, level, false);
        let Some(controller) = &mut self.controller else { return Ok(true) };
        let records = match raised {
            Ok(()) => {
                controller.set_kraft_version(level);
                records
            }
            Err(error) => {
                if let ResponseBody::UpdateFeatures(response) = &mut response {
                    response.error_code = ErrorCode::InvalidUpdateVersion.number();
                    response.error_message = Some(error.to_string().into());
                    response.results.clear();
                }
                Vec::new()
            }
        };
        *round = self.begin_round();
        let Some(controller) = &mut self.controller else { return Ok(true) };
        let answer = Some(PendingResponse { to: answer, response, awaits });
        round.add(Decision { records, atomic, answer }, controller)?;
        Ok(true)
    }

    /// What the response to a request will wait for after the commit.
    fn awaits(&self, inbound: &InboundRequest) -> Await {
        match &inbound.request {
            // This node's broker serves clients only once it knows that it is unfenced, and closes its logs only once it
            // has resigned. Its session does not end meanwhile: see `Controller::broker_lives`.
            RequestBody::BrokerHeartbeat(heartbeat) if heartbeat.broker_id == self.node_id => {
                let cluster = self.controller.as_ref().map(|controller| controller.image().cluster());
                let is_active = cluster.is_some_and(|cluster| cluster.is_active(self.node_id));
                if is_active && !heartbeat.want_shut_down { Await::Nothing } else { Await::Publication }
            }
            RequestBody::BrokerHeartbeat(_)
            | RequestBody::BrokerRegistration(_)
            | RequestBody::ControllerRegistration(_)
            | RequestBody::AlterPartition(_)
            | RequestBody::AssignReplicasToDirs(_)
            | RequestBody::AllocateProducerIds(_) => Await::Nothing,
            _ if inbound.via == Via::Broker && !inbound.listener.is_empty() => Await::BriefPublication,
            _ => Await::Publication,
        }
    }

    fn begin_round(&self) -> Round {
        Round::new(BatchPlace {
            base_offset: self.raft.log().end_offset(),
            epoch: self.raft.epoch(),
            timestamp: self.now(),
        })
    }

    /// Appends records that no request has caused.
    fn append_outcome(&mut self, outcome: Outcome<()>) -> Result<(), MetadataFailure> {
        let mut round = self.begin_round();
        let Outcome { records, atomic, .. } = outcome;
        let Some(controller) = &mut self.controller else { return Ok(()) };
        round.add(Decision { records, atomic, answer: None }, controller)?;
        self.commit(round)
    }

    /// Appends a round. Its requests are answered once its records, and all before them, are committed.
    fn commit(&mut self, mut round: Round) -> Result<(), MetadataFailure> {
        if !round.is_empty() {
            let now = self.steady_now();
            let epoch = self.raft.epoch();
            let appended = self.raft.append(now, epoch, Bytes::from(round.take_bytes()));
            // Rounds exist only on the leader, and the epoch cannot have changed since this one began.
            appended.expect("a leader appends");
        }
        let end_offset = self.raft.log().end_offset();
        self.pending.extend(round.into_answers().map(|answer| (end_offset, answer)));
        self.execute_outputs()
    }

    /// Executes all outputs of the state machine of the quorum, or stops at one that failed on a full volume.
    pub(super) fn execute_outputs(&mut self) -> Result<(), MetadataFailure> {
        while let Some(output) = self.unwritten.take().or_else(|| self.raft.poll_output()) {
            self.execute(output)?;
            if self.unwritten.is_some() {
                break;
            }
        }
        self.send_committed_responses();
        if let Some(controller) = &self.controller {
            self.follower.publish_registrations(controller.image().shared_cluster());
        }
        Ok(())
    }

    /// Sends the responses to committed requests, or passes them to the follower, which sends them after it has published
    /// the records.
    fn send_committed_responses(&mut self) {
        while let Some((end_offset, answer)) = self.pending.pop_front_if(|(end, _)| *end <= self.replayed) {
            match answer.awaits {
                Await::Nothing => answer.send(),
                Await::Publication => self.unpublished.push_back((end_offset, answer)),
                Await::BriefPublication => {
                    let answer = answer.sent_within(BRIEF_PUBLICATION_MAX);
                    self.unpublished.push_back((end_offset, answer));
                }
            }
        }
        while let Some((_, answer)) = self.unpublished.pop_front_if(|(end, _)| *end <= self.applied) {
            self.follower.respond(answer);
        }
    }

    /// Passes committed records to the follower, until its queue is full, and replays all in an inactive controller.
    pub(super) fn apply(&mut self) -> Result<(), MetadataFailure> {
        let committed = self.raft.high_watermark().unwrap_or(Offset(0));
        if self.active_epoch == Some(self.raft.epoch()) {
            // The active controller has replayed its records when it decided them.
            self.replayed = self.replayed.max(committed);
        }
        while self.applied < committed && self.follower.has_room() {
            let batches = self.log.read_batches(self.applied, committed)?;
            let Some(last) = batches.last() else { break };
            self.applied = last.end_offset;
            self.replay(&batches)?;
            let quorum = self.raft.quorum();
            let voters = quorum.voters_before(self.applied).map(ottla_raft::VoterSet::to_record);
            let kraft_version = quorum.kraft_version_before(self.applied);
            self.follower.take(Committed { batches, kraft_version, voters, status: self.status() });
        }
        if self.applied >= committed {
            self.follower.put_caught_up();
        }
        self.replay_up_to(committed)?;
        self.activate_if_ready()
    }

    /// Reads committed records that an inactive controller lacks, and replays them.
    fn replay_up_to(&mut self, committed: Offset) -> Result<(), MetadataFailure> {
        while self.controller.is_some() && self.active_epoch.is_none() && self.replayed < committed {
            let batches = self.log.read_batches(self.replayed, committed)?;
            if batches.is_empty() {
                break;
            }
            self.replay(&batches)?;
        }
        Ok(())
    }

    /// Replays those batches that an inactive controller lacks.
    fn replay(&mut self, batches: &[LoadedBatch]) -> Result<(), MetadataFailure> {
        let (Some(controller), None) = (&mut self.controller, self.active_epoch) else { return Ok(()) };
        for batch in batches {
            if batch.end_offset <= self.replayed {
                continue;
            }
            for (provenance, record) in batch.records() {
                let replayed = controller.replay(provenance, &record.record);
                replayed.map_err(|source| MetadataFailure::Replay { offset: provenance.offset, source })?;
            }
            self.replayed = batch.end_offset;
        }
        Ok(())
    }

    /// Activates the controller of a new leader once it has replayed all committed records.
    pub(super) fn activate_if_ready(&mut self) -> Result<(), MetadataFailure> {
        let committed = self.raft.high_watermark().unwrap_or(Offset(0));
        if self.elected_epoch.is_none() || self.replayed < committed {
            return Ok(());
        }
        let (epoch, now, node_id) = (self.elected_epoch.take(), self.steady_now(), self.node_id);
        let kraft_version = self.raft.quorum().kraft_version();
        let Some(controller) = &mut self.controller else { return Ok(()) };
        controller.set_kraft_version(kraft_version);
        let outcome = controller.activate(now)?;
        if self.broker_epoch.load(Ordering::Acquire) < 0 {
            // This broker has not registered yet, so the session in the metadata is that of its previous process.
            controller.broker_ended(node_id);
        }
        self.active_epoch = epoch;
        tracing::info!(epoch = self.raft.epoch().0, "this node is the active controller");
        let cluster = controller.image().shared_cluster();
        self.follower.publish_registrations(cluster);
        if let Some(suspects) = &self.suspects {
            let others = cluster.unfenced().filter(|broker| broker.id != node_id);
            others.for_each(|broker| suspects.name(broker.id));
        }
        self.append_outcome(outcome)
    }

    /// Resets the controller to the committed records. Requests without a response are retried at the next controller.
    pub(super) fn deactivate(&mut self) -> Result<(), MetadataFailure> {
        self.elected_epoch = None;
        self.pending.clear();
        if self.active_epoch.take().is_none() {
            return Ok(());
        }
        tracing::info!("this node is no longer the active controller");
        let image = self.follower.published();
        let Some(controller) = &mut self.controller else { return Ok(()) };
        let mut offset = image.provenance.offset + 1;
        if offset >= self.raft.log().start_offset() {
            controller.restore(&image);
        } else if let Some(id) = self.log.latest_snapshot() {
            let loaded = self.log.read_snapshot(id)?;
            let records = loaded.records.iter().map(|record| &record.record);
            let replayed = controller.load_snapshot(loaded.provenance, records);
            replayed.map_err(|source| MetadataFailure::Replay { offset: id.end_offset, source })?;
            offset = id.end_offset;
        }
        let committed = std::mem::replace(&mut self.replayed, offset).max(self.applied);
        self.replay_up_to(committed)
    }

    pub(super) fn status(&self) -> QuorumStatus {
        QuorumStatus {
            epoch: self.raft.epoch(),
            kraft_version: self.raft.quorum().kraft_version(),
            high_watermark: self.raft.high_watermark().unwrap_or(Offset(0)),
        }
    }
}

/// Whether the only record is a `NoOpRecord`.
fn is_no_op(outcome: &Outcome<()>) -> bool {
    matches!(&outcome.records[..], [VersionedRecord { record: MetadataRecord::NoOp(_), .. }])
}

/// The command that ended the last round, or the next one in the inbox.
async fn next_command(unhandled: Option<Command>, inbox: &mut mpsc::Receiver<Command>) -> Option<Command> {
    match unhandled {
        Some(command) => Some(command),
        None => inbox.recv().await,
    }
}
