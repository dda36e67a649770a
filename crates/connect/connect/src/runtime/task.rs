//! A running task: it starts, and starts again after errors, until it is told to stop or only the user can help.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::{
    BuiltIn, Retries, StartTask, TaskContext, TaskError, TaskId, Variables, Warnings, settings_without_effect,
};
use ottla_connect_data::topics::{Settings, State, Status, Waiting};
use ottla_service::AclOperation;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::metrics::Meter;
use super::null_check::NullCheck;
use super::pipeline::{Failure, Pipeline};
use super::rights::Owner;
use super::worker::Worker;
use super::{letter_retry, protected_files, sink, source};

/// After so long the status says that a task waits for the other system.
const STALL: Duration = Duration::from_secs(60);

/// The pause after Kafka has not taken an incident, or a topic of a sink has changed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How often a task checks the rights of its owner.
const RIGHTS_INTERVAL: Duration = Duration::from_secs(2);

/// The shortest time between two statuses that differ only in the records that wait.
const WAITING_INTERVAL: Duration = Duration::from_secs(4);

/// How the keys of the warnings about records that were left out begin.
pub(super) const LEFT_OUT: &str = "left-out:";

/// What a task is to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Run,
    /// It keeps its connections.
    Pause,
    Stop,
}

/// A task of a connector.
pub(super) struct Task {
    pub(super) worker: Arc<Worker>,
    pub(super) id: TaskId,
    pub(super) built_in: &'static BuiltIn,
    /// As the user wrote them.
    pub(super) settings: Settings,
    pub(super) owner: Owner,
    /// The topics that a source has had records for. Its owner needs the right to write them.
    targets: Mutex<BTreeSet<String>>,
    rights_checked: Duration,
    pub(super) orders: watch::Receiver<Order>,
    /// The generation of the worker in its group.
    pub(super) generation: i32,
    pub(super) meter: Meter,
    retries: Retries,
    told: Option<Status>,
    warnings: Warnings,
    /// The revision of the warnings that users see.
    shown_revision: u64,
    pub(super) variables: Variables,
    /// Why the task repeats what it has sent, although it goes on otherwise.
    problem: Option<String>,
    waiting: Option<Waiting>,
    waiting_due: Duration,
    /// How often it has started.
    starts: u32,
}

impl Task {
    pub(super) fn new(
        worker: Arc<Worker>,
        id: TaskId,
        built_in: &'static BuiltIn,
        settings: Settings,
        owner: Owner,
        orders: watch::Receiver<Order>,
        generation: i32,
    ) -> Self {
        let retries = Retries::default();
        let meter = worker.config.metrics.add(&id, &built_in.class, &settings);
        Self {
            worker,
            id,
            built_in,
            settings,
            owner,
            targets: Mutex::default(),
            rights_checked: Duration::ZERO,
            orders,
            generation,
            warnings: meter.warnings.clone(),
            meter,
            retries,
            told: None,
            shown_revision: 0,
            variables: Variables::default(),
            problem: None,
            waiting: None,
            waiting_due: Duration::ZERO,
            starts: 0,
        }
    }

    /// Runs the task until it is told to stop, or has failed for good.
    pub(super) async fn run(mut self) {
        loop {
            self.starts += 1;
            let ended = self.attempt().await;
            self.waiting = None;
            self.store_incidents().await;
            let error = match ended {
                // Errors of a task that ends anyway matter to none: its successor goes on at the stored offsets.
                _ if self.is_stopped() => return,
                Ok(()) => return,
                Err(error) => error,
            };
            let (cause, after) = match error {
                TaskError::Again { cause, after } => {
                    // A connector that has made a warning of the cause waits for the user.
                    if self.warnings.conditions().iter().any(|text| text.contains(&cause)) {
                        self.retries.handle_lasting_cause();
                    }
                    (self.variables.hide(&cause), after)
                }
                TaskError::Stop(cause) => {
                    let cause = self.variables.hide(&cause);
                    tracing::error!(
                        connector = self.id.connector,
                        task = self.id.task,
                        cause,
                        "the task has failed"
                    );
                    if let Err(error) = Box::pin(letter_retry::break_off(&self, &cause)).await {
                        tracing::warn!(
                            ?error,
                            connector = self.id.connector,
                            "cannot store the result of a dead-letter retry"
                        );
                    }
                    self.tell(State::Failed, Some(cause)).await;
                    return;
                }
            };
            tracing::warn!(connector = self.id.connector, task = self.id.task, cause, "restarting the task");
            self.meter.note(|metrics, _| metrics.handle_retry(ottla_io::now_ms()));
            let now = self.worker.now();
            let next = self.retries.handle_failure(cause.clone(), after, now);
            if self.retries.restarting(now).is_some() {
                self.tell(State::Restarting, Some(cause)).await;
            }
            let pause = tokio::time::sleep(next.saturating_sub(now));
            tokio::select! {
                () = pause => {}
                _ = self.orders.wait_for(|order| *order == Order::Stop) => return,
            }
        }
    }

    async fn attempt(&mut self) -> Result<(), TaskError> {
        while let Err(denial) = self.missing_right() {
            self.tell(State::Restarting, Some(denial)).await;
            if tokio::time::timeout(RIGHTS_INTERVAL, self.stopped()).await.is_ok() {
                return Ok(());
            }
        }
        let settings = self.worker.config.resolved(&self.settings).map_err(TaskError::Stop)?;
        protected_files::check(&settings, &self.worker.config.protected).map_err(TaskError::Stop)?;
        self.variables = self.worker.config.variables(&self.settings);
        self.warnings.end_conditions();
        for text in settings_without_effect(self.built_in, &self.settings, self.worker.config.settings()) {
            self.warnings.condition(format!("without-effect:{text}"), text);
        }
        let context = TaskContext {
            warnings: self.warnings.clone(),
            connector: self.id.connector.clone(),
            task: self.id.task,
            run_id: self.run_id(),
            directory: self
                .worker
                .config
                .state_dir
                .as_ref()
                .map(|root| super::state_dirs::of(root, &self.id.connector)),
            settings,
            allows_private_addresses: self.worker.config.allows_private_addresses(),
            ..TaskContext::default()
        };
        match self.built_in.start {
            StartTask::Source(start) => Box::pin(source::run(self, context, start)).await,
            StartTask::Sink(start) => {
                Box::pin(letter_retry::attend(self, &context, start)).await?;
                while !self.is_stopped() {
                    Box::pin(sink::run(self, context.clone(), start)).await?;
                    // A topic has changed, and not all brokers may know yet.
                    let _ = tokio::time::timeout(RETRY_PAUSE, self.stopped()).await;
                }
                Ok(())
            }
        }
    }

    fn missing_right(&self) -> Result<(), String> {
        let config = &self.worker.config;
        self.owner.check(config, &self.settings)?;
        self.targets
            .lock()
            .iter()
            .try_for_each(|topic| self.owner.check_topic(config, AclOperation::Write, topic))
    }

    /// Ends this run of the task if its owner has lost a right. The brokers would not notice that of an administrator.
    pub(super) fn check_rights(&mut self) -> Result<(), TaskError> {
        let now = self.worker.now();
        if now < self.rights_checked + RIGHTS_INTERVAL {
            return Ok(());
        }
        self.rights_checked = now;
        self.missing_right().map_err(TaskError::retriable)
    }

    /// Checks that the owner itself may write to a topic of a source's records, whatever the producer is granted.
    pub(super) fn check_target(&self, topic: &str) -> Result<(), TaskError> {
        let config = &self.worker.config;
        // A producer with a login of its own has the rights of that login, and no grants.
        if !config.context.cluster.has_acls() || config.has_own_login("producer", &self.settings) {
            return Ok(());
        }
        self.targets.lock().insert(topic.to_owned());
        self.owner.check_topic(config, AclOperation::Write, topic).map_err(TaskError::retriable)
    }

    /// Differs at each start.
    fn run_id(&self) -> String {
        let mut random = [0; 16];
        // Without random bytes the time and the number of the start must do.
        if rustix::rand::getrandom(&mut random, rustix::rand::GetRandomFlags::empty()).is_err() {
            random[..16].copy_from_slice(&self.worker.now().as_nanos().to_be_bytes());
            random[0] = self.starts as u8;
        }
        let hex: String = random.iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
    }

    pub(super) fn is_stopped(&self) -> bool {
        *self.orders.borrow() == Order::Stop
    }

    /// Ends when the task is told to stop.
    pub(super) async fn stopped(&self) {
        // The sender lives as long as the task.
        let _ = self.orders.clone().wait_for(|order| *order == Order::Stop).await;
    }

    /// The transforms and converters of a connector with these settings.
    pub(super) fn pipeline(&self, settings: &Settings) -> Result<Pipeline, TaskError> {
        let of_worker = self.worker.config.settings();
        let mut pipeline = Pipeline::of(&self.worker, &self.owner.caller, self.built_in, settings)?;
        pipeline.null_check = NullCheck::new(settings, of_worker, self.warnings.clone());
        pipeline.warn_in(&self.warnings);
        Ok(pipeline)
    }

    /// The committed position of the task has moved, or it has nothing to do.
    pub(super) async fn works(&mut self) {
        self.retries.handle_progress();
        self.show().await;
    }

    /// A sink has read all records, and holds some that it writes later.
    pub(super) async fn holds(&mut self) {
        self.retries.handle_holding();
        self.show().await;
    }

    /// Tells the state and the warnings of a task if they are new. After failures it stays `RESTARTING` until it works. Returns
    /// once Kafka has the incidents, so that no offset is committed past one that a crash would lose.
    pub(super) async fn show(&mut self) {
        let failure = self.retries.restarting(self.worker.now()).map(str::to_owned);
        let failure = failure.or_else(|| self.problem.clone());
        let is_paused = *self.orders.borrow() == Order::Pause;
        match failure {
            _ if is_paused => self.tell(State::Paused, None).await,
            Some(cause) => self.tell(State::Restarting, Some(cause)).await,
            None => self.tell(State::Running, None).await,
        }
    }

    /// Notes why the task repeats what it has sent. Users see it as for a task that starts again: it keeps trying.
    pub(super) fn set_problem(&mut self, problem: Option<String>) {
        self.problem = problem.map(|problem| self.variables.hide(&problem));
    }

    /// Notes the records that a sink holds on purpose. Returns false if it is too early for another status.
    pub(super) fn set_waiting(&mut self, waiting: Option<Waiting>) -> bool {
        let now = self.worker.now();
        let is_due = now >= self.waiting_due;
        if is_due {
            (self.waiting, self.waiting_due) = (waiting, now + WAITING_INTERVAL);
        }
        is_due
    }

    fn waiting_in(&self, state: State) -> Option<&Waiting> {
        self.waiting.as_ref().filter(|_| state == State::Running)
    }

    async fn report(&self, status: Status) {
        self.meter.set_waiting(status.waiting.as_ref().map_or(0, |waiting| waiting.records));
        self.worker.report_task(&self.id, status).await;
    }

    /// Notes a record that `errors.tolerance=all` leaves out. One warning stands for all of a topic.
    pub(super) fn note_left_out(&self, topic: &str, failure: &Failure, dead_letters: Option<&str>) {
        let key = format!("{LEFT_OUT}{topic}");
        let known = self.worker.state.read();
        if known.statuses.get(&self.id.connector).is_some_and(|known| known.incidents.contains_key(&key)) {
            return;
        }
        let fate = match dead_letters {
            Some(letters) => format!("went to the dead-letter topic {letters}"),
            None => "were skipped, as errors.tolerance=all allows".to_owned(),
        };
        let text = format!("{topic}: records {fate}, for example because of this error: {}", failure.cause);
        self.warnings.incident(key, text);
    }

    /// Runs work that waits for the other system. If that takes long, the status says so meanwhile.
    pub(super) async fn watched<T>(&self, work: impl Future<Output = T>) -> T {
        const KEY: &str = "stalled";
        let mut work = pin!(work);
        if let Ok(done) = tokio::time::timeout(STALL, &mut work).await {
            return done;
        }
        let text = format!(
            "offsets are not being committed: the target has not accepted records for over {} s",
            STALL.as_secs()
        );
        self.warnings.condition(KEY, text);
        if let Some(told) = self.told.as_ref().filter(|_| !self.is_stopped()) {
            self.report(Status { waiting: None, ..self.status(told.state, told.trace.clone()) }).await;
        }
        let done = work.await;
        self.warnings.end_condition(KEY);
        if let Some(told) = self.told.clone().filter(|_| !self.is_stopped()) {
            self.report(told).await;
        }
        done
    }

    /// Waits until Kafka has the new incidents, or the task is told to stop.
    pub(super) async fn store_incidents(&self) {
        let mended = self.warnings.take_mended();
        if !mended.is_empty()
            && let Err(error) = self.worker.end_incidents(&self.id.connector, &mended).await
        {
            tracing::warn!(
                error,
                connector = self.id.connector,
                "a warning is still shown, although its cause is fixed"
            );
        }
        let incidents = self.warnings.take_incidents().into_iter();
        let incidents: Vec<_> =
            incidents.map(|(key, text)| (self.variables.hide(&key), self.variables.hide(&text))).collect();
        while !incidents.is_empty()
            && let Err(error) = self.worker.report_incidents(&self.id, incidents.clone()).await
            && !self.is_stopped()
        {
            tracing::warn!(error, connector = self.id.connector, "a warning cannot be stored at the moment");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Tells the state if it is new.
    async fn tell(&mut self, state: State, trace: Option<String>) {
        let revision = self.warnings.revision();
        let is_same = |told: &Status| {
            (told.state, &told.trace, told.waiting.as_ref()) == (state, &trace, self.waiting_in(state))
        };
        if revision == self.shown_revision && self.told.as_ref().is_some_and(is_same) {
            return;
        }
        self.shown_revision = revision;
        Box::pin(self.store_incidents()).await;
        let status = self.status(state, trace);
        if self.told.as_ref() == Some(&status) || self.is_stopped() {
            return;
        }
        let known = self.told.replace(status.clone()).map(|told| told.warnings).unwrap_or_default();
        for text in status.warnings.iter().filter(|text| !known.contains(text)) {
            tracing::warn!(connector = self.id.connector, task = self.id.task, "{text}");
        }
        self.meter.note(|metrics, now| metrics.handle_state(state, now));
        self.report(status).await;
    }

    /// A state of this task, as the topic of states has it.
    pub(super) fn status(&self, state: State, trace: Option<String>) -> Status {
        Status {
            state,
            trace,
            worker_id: self.worker.config.worker_id().to_owned(),
            generation: self.generation,
            version: Some(self.built_in.class.version.to_owned()),
            waiting: self.waiting_in(state).cloned(),
            tables: self
                .warnings
                .tables()
                .into_iter()
                .map(|(topic, state)| (topic, self.variables.hide(&state)))
                .collect(),
            warnings: self.warnings.conditions().iter().map(|text| self.variables.hide(text)).collect(),
        }
    }
}
