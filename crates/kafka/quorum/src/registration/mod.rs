//! The registration of this broker with the active controller: from the first request and heartbeats to controlled
//! shutdown (KIP-631).

mod error;
mod lifecycle;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use ottla_controller::features::MetadataVersion;
use ottla_controller::log_ends::ReplicaLogEnd;
use ottla_io::Backoff;
use ottla_record::Offset;
use ottla_wire::api::broker_heartbeat::BrokerHeartbeatResponse;
use ottla_wire::api::controller_registration::ControllerRegistrationRequest;
use ottla_wire::api::{Request, RequestBody};
use ottla_wire::{ErrorCode, Uuid};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

pub(crate) use error::RegistrationError;
use error::RegistrationFailure;
pub(crate) use lifecycle::BrokerIdentity;
use lifecycle::Lifecycle;

use crate::metadata::cache::MetadataCache;
use crate::{ControllerHandle, ControllerUnavailable, QuorumEnded};

/// First wait before a refused request is retried.
const RETRY: Duration = Duration::from_millis(100);
/// Maximum wait before a registration is retried.
const RETRY_MAX: Duration = Duration::from_secs(1);
/// Wait between heartbeats of a starting broker, and between the first ones of a stopping broker.
const URGENT_INTERVAL: Duration = Duration::from_millis(10);
/// How long a request waits for an active controller.
const ELECTION_MAX: Duration = Duration::from_secs(30);
/// Timeout of a controlled shutdown, as in Kafka.
const CONTROLLED_SHUTDOWN_MAX: Duration = Duration::from_secs(5 * 60);
/// How long a controlled shutdown continues while the metadata log cannot be written. A controller on another node needs
/// only one heartbeat to move the leaders.
const FULL_VOLUME_SHUTDOWN_MAX: Duration = Duration::from_secs(3);
/// Interval at which a stopping broker checks whether the metadata log can be written.
const FULL_VOLUME_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// After this time, a starting or stopping broker logs what it waits for.
const LONG_WAIT: Duration = Duration::from_secs(2);

/// A replica whose log directory is different or missing in the metadata (KIP-858).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MisplacedReplica {
    /// The directory that holds the replica.
    pub directory: Uuid,
    /// The topic.
    pub topic_id: Uuid,
    /// The partition.
    pub partition: i32,
}

/// A topic and partition, with the end of its log while it has no leader.
pub type LogEndChange = ((Uuid, i32), Option<ReplicaLogEnd>);

/// Something to report to the controller. The sender, if any, is notified afterwards.
pub(crate) enum Command {
    /// Log directories have failed.
    FailDirectories(Vec<Uuid>, oneshot::Sender<()>),
    /// Replicas are, or will be, in other log directories.
    AssignDirectories(Vec<MisplacedReplica>, oneshot::Sender<()>),
    /// These log directories get no new replicas.
    CordonDirectories(Vec<Uuid>, oneshot::Sender<()>),
    /// Replicas have lost their leader, or got one.
    ReportLogEnds(Vec<LogEndChange>),
    /// The broker is stopping, and needs new leaders for its partitions.
    ControlledShutdown(oneshot::Sender<()>),
    /// The metadata have changed. A new `metadata.version` may require another registration.
    ImagePublished,
}

/// This broker's registration.
pub(crate) struct Registration {
    lifecycle: Lifecycle,
    controller: ControllerHandle,
    cache: Arc<MetadataCache>,
    broker_epoch: Arc<AtomicI64>,
    /// Called with each new epoch.
    on_epoch: Box<dyn Fn(i64) + Send>,
    /// Timeout of the first registration.
    timeout: Duration,
    /// Whether this node's controller must still be registered.
    must_register_controller: bool,
    /// The applied metadata offset in the last heartbeat.
    reported_offset: Offset,
}

impl Registration {
    pub(crate) fn new(
        identity: BrokerIdentity,
        heartbeat_interval: Duration,
        timeout: Duration,
        controller: ControllerHandle,
        cache: Arc<MetadataCache>,
        on_epoch: Box<dyn Fn(i64) + Send>,
    ) -> Self {
        let broker_epoch = controller.epoch_cell();
        let lifecycle = Lifecycle::new(identity, heartbeat_interval);
        Self {
            lifecycle,
            controller,
            cache,
            broker_epoch,
            on_epoch,
            timeout,
            must_register_controller: true,
            reported_offset: Offset(-1),
        }
    }

    /// Registers the broker, waits until it is unfenced, completes `ready`, and sends heartbeats until the node stops.
    /// A node that is only a controller is ready at once.
    pub(crate) async fn run(
        mut self,
        mut commands: mpsc::UnboundedReceiver<Command>,
        ready: oneshot::Sender<Result<(), RegistrationError>>,
    ) {
        let registered = if self.lifecycle.is_broker() {
            self.register_or_warn().await
        } else {
            (self.on_epoch)(-1);
            Ok(())
        };
        if registered.is_ok() && self.lifecycle.is_broker() {
            self.wait_until_unfenced(&mut commands).await;
        }
        let is_registered = registered.is_ok();
        if ready.send(registered).is_err() || !is_registered {
            return;
        }
        let mut heartbeat_at = Instant::now() + self.lifecycle.heartbeat_interval;
        loop {
            tokio::select! {
                // A long queue of commands must not delay a heartbeat.
                biased;
                () = tokio::time::sleep_until(heartbeat_at) => {
                    if self.controller.has_ended() {
                        // The node has failed. Heartbeats would keep its session alive, so its next start could not
                        // register.
                        return;
                    }
                    if self.must_register_controller && let Err(cause) = self.register_controller(ELECTION_MAX).await {
                        tracing::info!(%cause, "this controller is not registered yet, retrying");
                    }
                    self.heartbeat().await;
                    heartbeat_at = Instant::now() + self.lifecycle.heartbeat_interval;
                }
                command = commands.recv() => match command {
                    Some(command) => self.handle(command).await,
                    None => return,
                },
            }
        }
    }

    async fn handle(&mut self, command: Command) {
        match command {
            Command::FailDirectories(directories, done) => {
                self.lifecycle.fail_directories(directories);
                self.heartbeat().await;
                let _ = done.send(());
            }
            Command::AssignDirectories(replicas, done) => {
                self.assign_directories(replicas).await;
                let _ = done.send(());
            }
            Command::CordonDirectories(directories, done) => {
                if self.lifecycle.set_cordoned_directories(directories) {
                    self.heartbeat().await;
                }
                let _ = done.send(());
            }
            Command::ReportLogEnds(changes) => {
                self.lifecycle.change_log_ends(&changes);
                if changes.iter().any(|(_, end)| end.is_some()) {
                    self.heartbeat().await;
                }
            }
            Command::ControlledShutdown(done) => {
                self.shut_down().await;
                let _ = done.send(());
            }
            Command::ImagePublished => {
                self.register_after_upgrade().await;
                self.report_offset_to_stopping_brokers().await;
            }
        }
    }

    /// Registers the broker. Logs a warning if there is no active controller for long.
    async fn register_or_warn(&mut self) -> Result<(), RegistrationError> {
        let controller = self.controller.clone();
        tokio::select! {
            result = self.register_with_retries() => result,
            never = warn_of_missing_controller(&controller) => match never {},
        }
    }

    async fn register_with_retries(&mut self) -> Result<(), RegistrationError> {
        let deadline = Instant::now() + self.timeout;
        let backoff = Backoff::new(RETRY, RETRY_MAX);
        let mut failures = 0;
        let mut last_cause = None;
        loop {
            let limit = deadline.saturating_duration_since(Instant::now());
            let Err(cause) = self.register(limit.min(ELECTION_MAX)).await else { return Ok(()) };
            if cause.is_final() {
                return Err(RegistrationError::Refused(cause));
            }
            if last_cause.replace(cause) != Some(cause) {
                tracing::warn!(%cause, "this broker is not registered yet, retrying");
            }

            failures += 1;
            tokio::time::sleep_until(deadline.min(Instant::now() + backoff.after(failures))).await;
            // An attempt without any time left would report a missing controller, whatever the cause has been.
            if Instant::now() >= deadline {
                return Err(RegistrationError::TimedOut { cause, timeout: self.timeout });
            }
        }
    }

    /// Sends a request to the active controller. A stopping node cancels all requests except those for its shutdown.
    async fn ask<R: Request>(&self, request: R, limit: Duration) -> Result<R::Response, ControllerUnavailable>
    where
        RequestBody: From<R>,
    {
        let answer = tokio::select! {
            answer = self.controller.ask_within(request.into(), R::VALID.last, limit) => answer?,
            () = self.controller.stopping(), if !self.lifecycle.is_shutting_down() => {
                return Err(ControllerUnavailable::NoneActive);
            }
        };
        R::response_in(answer).ok_or(ControllerUnavailable::NoneActive)
    }

    /// The registration of this node's controller. `None` if it has none or `metadata.version` does not support it.
    fn controller_registration(&mut self) -> Option<ControllerRegistrationRequest> {
        let version = self.cache.peek().features().metadata_version();
        self.lifecycle.registered_at = version;
        let is_supported = version.is_some_and(MetadataVersion::has_controller_registrations);
        self.lifecycle.controller_registration().filter(|_| is_supported)
    }

    /// Sends the registration of the controller. Returns whether there was one.
    async fn ask_for_controller(
        &self,
        request: Option<ControllerRegistrationRequest>,
        limit: Duration,
    ) -> Result<bool, RegistrationFailure> {
        let Some(request) = request else { return Ok(false) };
        check_error(self.ask(request, limit).await?.error_code)?;
        Ok(true)
    }

    async fn register_controller(&mut self, limit: Duration) -> Result<(), RegistrationFailure> {
        let request = self.controller_registration();
        let is_registered = self.ask_for_controller(request, limit).await?;
        self.must_register_controller &= !is_registered;
        Ok(())
    }

    /// Registers controller and broker at the same time, so that an active controller on this node writes both with one
    /// sync.
    async fn register(&mut self, limit: Duration) -> Result<(), RegistrationFailure> {
        if !self.lifecycle.is_broker() {
            return self.register_controller(limit).await;
        }
        let request = self.controller_registration();
        let (controller, broker) = tokio::join!(
            self.ask_for_controller(request, limit),
            self.ask(self.lifecycle.registration(), limit)
        );
        self.must_register_controller &= !controller?;
        let answer = broker?;
        check_error(answer.error_code)?;
        self.lifecycle.broker_epoch = answer.broker_epoch;
        self.broker_epoch.store(answer.broker_epoch, Ordering::Release);
        (self.on_epoch)(answer.broker_epoch);
        Ok(())
    }

    /// Sends heartbeats until the controller unfences the broker. Handles other commands first.
    async fn wait_until_unfenced(&mut self, commands: &mut mpsc::UnboundedReceiver<Command>) {
        loop {
            let applied = self.cache.applied();
            while let Ok(command) = commands.try_recv() {
                self.handle_while_fenced(command).await;
            }
            // The controller unfences a broker only once it has applied its registration. A command reports that, while
            // an early heartbeat would have to be repeated.
            if applied.0 < self.lifecycle.broker_epoch && self.cache.applied() > applied {
                continue;
            }
            if applied.0 < self.lifecycle.broker_epoch
                && let Ok(Some(command)) = tokio::time::timeout(URGENT_INTERVAL, commands.recv()).await
            {
                self.handle_while_fenced(command).await;
                continue;
            }
            match self.heartbeat_at(applied).await {
                Some(response) if response.error_code == 0 && !response.is_fenced => return,
                Some(_) => tokio::time::sleep(URGENT_INTERVAL).await,
                None if self.lifecycle.is_alive() => tokio::time::sleep(RETRY).await,
                None => return,
            }
        }
    }

    /// Handles a command before the broker is unfenced for the first time. It has just registered, so changes of the
    /// metadata do not matter yet.
    async fn handle_while_fenced(&mut self, command: Command) {
        match command {
            Command::ImagePublished => {}
            Command::ReportLogEnds(changes) => self.lifecycle.change_log_ends(&changes),
            command => self.handle(command).await,
        }
    }

    /// Registers again after an upgrade of `metadata.version` that adds registrations of controllers (KIP-919) or log
    /// directories of brokers, which they need to report failed directories (KIP-858).
    async fn register_after_upgrade(&mut self) {
        let supported =
            |version: MetadataVersion| (version.has_controller_registrations(), version.has_directories());
        let version = self.cache.peek().features().metadata_version();
        let has_ended = self.lifecycle.is_broker() && !self.lifecycle.is_alive();
        if has_ended || version.map(supported) == self.lifecycle.registered_at.map(supported) {
            return;
        }
        let former = self.lifecycle.registered_at;
        match self.register(ELECTION_MAX).await {
            // A heartbeat reports failed directories, a registration does not.
            Ok(()) => drop(self.heartbeat().await),
            // The previous registration is still valid, and the next change of the metadata causes a retry.
            Err(cause) => {
                self.lifecycle.registered_at = former;
                tracing::warn!(%cause, "cannot register this node again yet");
            }
        }
    }

    /// Sends a heartbeat. Returns the response, if any.
    async fn heartbeat(&mut self) -> Option<BrokerHeartbeatResponse> {
        self.heartbeat_at(self.cache.applied()).await
    }

    async fn heartbeat_at(&mut self, applied: Offset) -> Option<BrokerHeartbeatResponse> {
        if !self.lifecycle.is_alive() {
            return None;
        }
        self.reported_offset = applied;
        let version = self.cache.peek().features().metadata_version();
        let request = self.lifecycle.heartbeat(self.reported_offset, version);
        let response = self.ask(request, ELECTION_MAX).await.ok()?;
        match error_of(response.error_code) {
            ErrorCode::None => {}
            // As in Kafka, an unregistered broker does not register again before its next start. Otherwise it would be
            // back at once.
            ErrorCode::StaleBrokerEpoch | ErrorCode::BrokerIdNotRegistered => {
                tracing::error!(
                    "this broker was unregistered, or another process uses its node.id: it leads no partitions and gets no new \
                     replicas until it is restarted"
                );
                self.lifecycle.end();
            }
            error => {
                tracing::warn!(error = error.name(), "the controller rejected the heartbeat of this broker")
            }
        }
        Some(response)
    }

    /// Sends an early heartbeat if another broker is stopping. That broker waits until all others have applied the
    /// metadata with the new leaders of its partitions.
    async fn report_offset_to_stopping_brokers(&mut self) {
        let waits = self.cache.peek().cluster().unfenced().any(|broker| broker.in_controlled_shutdown);
        if waits && self.cache.applied() > self.reported_offset {
            self.heartbeat().await;
        }
    }

    async fn assign_directories(&mut self, replicas: Vec<MisplacedReplica>) {
        let Some(request) = self.lifecycle.assignment(replicas) else { return };
        match self.ask(request, ELECTION_MAX).await {
            Ok(response) if response.error_code == 0 => {}
            Ok(response) => {
                let error = error_of(response.error_code).name();
                tracing::warn!(
                    error,
                    "the controller rejected the log directory assignments of this broker's replicas"
                );
            }
            Err(error) => {
                tracing::warn!(%error, "cannot report the log directories of this broker's replicas")
            }
        }
    }

    /// Controlled shutdown: the controller elects new leaders for this broker's partitions. After a timeout, the broker
    /// stops without them.
    async fn shut_down(&mut self) {
        self.lifecycle.begin_shutdown();
        if self.lifecycle.is_alive() {
            let controller = self.controller.clone();
            let seconds = CONTROLLED_SHUTDOWN_MAX.as_secs();
            tokio::select! {
                has_consent = self.hand_over_leadership() => if !has_consent {
                    tracing::warn!("stopping without a controlled shutdown: no controller is active");
                },
                QuorumEnded { ended, voters } = controller.quorum_ended() => tracing::warn!(
                    "stopping without a controlled shutdown: {ended} of {voters} controllers have \
                     stopped, and none can become active"
                ),
                () = tokio::time::sleep(CONTROLLED_SHUTDOWN_MAX) => tracing::warn!(
                    "stopping without a controlled shutdown: after {seconds} s, this broker's \
                     partitions still have no other leaders"
                ),
                () = volume_stays_full(&controller) => tracing::warn!(
                    "stopping without a controlled shutdown: the volume of the metadata log is full"
                ),
                never = warn_of_long_shutdown() => match never {},
            }
        }
        self.lifecycle.end();
    }

    /// Sends heartbeats until the controller has elected new leaders for this broker's partitions. Returns whether it
    /// has.
    async fn hand_over_leadership(&mut self) -> bool {
        let backoff = Backoff::new(URGENT_INTERVAL, self.lifecycle.heartbeat_interval);
        // Without other brokers, the controller consents to the second heartbeat, so do not wait before it.
        let mut pauses = 0;
        while self.lifecycle.is_alive() {
            match self.heartbeat().await {
                Some(response) if response.should_shut_down => return true,
                Some(_) if pauses == 0 => {}
                Some(_) => tokio::time::sleep(backoff.after(pauses)).await,
                None => return false,
            }
            pauses += 1;
        }
        true
    }
}

/// Logs a warning if no controller is active after [`LONG_WAIT`].
async fn warn_of_missing_controller(controller: &ControllerHandle) -> Infallible {
    tokio::time::sleep(LONG_WAIT).await;
    if controller.active().is_none() {
        tracing::warn!(
            "no controller is active: this node waits until a majority of the controllers is running, \
             or all of them if some have an empty disk. If most are permanently lost, stop this node \
             and run `ottla recover --config FILE`"
        );
    }
    std::future::pending().await
}

/// Waits until the metadata log has been unwritable for [`FULL_VOLUME_SHUTDOWN_MAX`]. Such a node can neither commit its own
/// shutdown nor learn of a new active controller.
async fn volume_stays_full(controller: &ControllerHandle) {
    let mut had_room_at = Instant::now();

    while had_room_at.elapsed() < FULL_VOLUME_SHUTDOWN_MAX {
        tokio::time::sleep(FULL_VOLUME_CHECK_INTERVAL).await;
        if !controller.waits_for_room() {
            had_room_at = Instant::now();
        }
    }
}

async fn warn_of_long_shutdown() -> Infallible {
    tokio::time::sleep(LONG_WAIT).await;
    tracing::warn!("waiting for leadership of this broker's partitions to move to other brokers");
    std::future::pending().await
}

fn error_of(code: i16) -> ErrorCode {
    ErrorCode::from_number(code).unwrap_or(ErrorCode::UnknownServerError)
}

fn check_error(code: i16) -> Result<(), RegistrationFailure> {
    match error_of(code) {
        ErrorCode::None => Ok(()),
        error => Err(RegistrationFailure::of(error)),
    }
}
