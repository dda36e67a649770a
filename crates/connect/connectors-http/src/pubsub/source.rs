//! The task of the source. Pulls, acknowledgements and extensions run beside it, since deadlines pass while Kafka is slow.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::{KeyValues, Source, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::{SourceOffset, SourceRecord};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::api::{
    self, AcknowledgeRequest, MESSAGES_MAX, ModifyAckDeadlineRequest, PullRequest, PullResponse,
};
use super::client::{Client, DEADLINE, Failure, SUBSCRIPTION};
use super::ledger::{EXTENSION, Ledger};
use super::record::RecordForm;
use super::{inspect, keys};
use crate::cloud::grpc::Code;

/// So many pulls wait for messages at the same time.
const PULLS: usize = 4;
const PULL_DEADLINE: Duration = Duration::from_secs(90);
/// The pause after a pull without messages. Emulators answer those at once.
const EMPTY_PAUSE: Duration = Duration::from_millis(100);
/// The pause after a call has failed with all its attempts.
const FAILURE_PAUSE: Duration = Duration::from_secs(2);

/// How long `next` waits for messages.
const IDLE: Duration = Duration::from_secs(2);
/// The same while records are not committed: the runtime tells of a commit only after `next` has returned.
const COMMIT_POLL: Duration = Duration::from_millis(20);

/// How long a task that stops tries to settle its messages.
const STOP_LIMIT: Duration = Duration::from_secs(3);

pub(super) struct PubSubSource {
    shared: Arc<Subscriber>,
    form: RecordForm,
    partition: Arc<SourceOffset>,
    /// They end only with an error.
    loops: JoinSet<Result<(), TaskError>>,
    /// Whether the last `next` has waited for all of [`IDLE`].
    is_idle: bool,
}

struct Subscriber {
    client: Client,
    warnings: Warnings,
    ledger: Mutex<Ledger>,
    /// Whether the task is paused. It also wakes all that wait for a change of the ledger.
    is_paused: watch::Sender<bool>,
    start: Instant,
}

impl PubSubSource {
    pub(super) async fn start(context: &TaskContext) -> Result<Self, TaskError> {
        let (client, form, max_messages) = {
            let values = KeyValues::new(keys::SOURCE.keys, &context.settings)?;
            let max_messages = values.number::<usize>("cps.maxBatchSize").min(MESSAGES_MAX) as i32;
            (Client::new(&values, SUBSCRIPTION)?, RecordForm::read(&values), max_messages)
        };
        inspect::subscription(&client, form.keeps_order(), &context.warnings).await?;
        let partition = SourceOffset::from([("subscription", client.resource.clone())]);
        // Another subscription of the same topic has the same messages, which its user wants in Kafka again.
        let is_own =
            |(stored, _): &&(SourceOffset, _)| stored.get("subscription") == partition.get("subscription");
        let stored: Vec<_> = context.offsets.iter().filter(is_own).cloned().collect();
        let shared = Arc::new(Subscriber {
            client,
            warnings: context.warnings.clone(),
            ledger: Mutex::new(Ledger::new(&stored)),
            is_paused: watch::Sender::new(false),
            start: Instant::now(),
        });
        let mut loops = JoinSet::new();
        for _ in 0..PULLS {
            loops.spawn(Arc::clone(&shared).pull(max_messages));
        }
        loops.spawn(Arc::clone(&shared).acknowledge());
        loops.spawn(Arc::clone(&shared).extend());
        Ok(Self { shared, form, partition: Arc::new(partition), loops, is_idle: false })
    }

    async fn read(&mut self, room: usize) -> Result<Vec<SourceRecord>, TaskError> {
        self.shared.is_paused.send_if_modified(std::mem::take);
        let mut changes = self.shared.is_paused.subscribe();
        let wait = if self.shared.ledger.lock().has_uncommitted() { COMMIT_POLL } else { IDLE };
        let until = Instant::now() + wait;
        let (messages, offset) = loop {
            if let Some(ended) = self.loops.try_join_next() {
                ended.map_err(|error| TaskError::Stop(error.to_string()))??;
            }
            if let Some(batch) = self.shared.ledger.lock().take_batch(room) {
                break batch;
            }
            tokio::select! {
                _ = changes.changed() => {}
                Some(ended) = self.loops.join_next() => ended.map_err(|error| TaskError::Stop(error.to_string()))??,
                () = sleep_until(until) => {
                    self.is_idle = wait == IDLE;
                    return Ok(Vec::new());
                }
            }
        };
        self.shared.wake();
        let offset = Arc::new(offset);
        let record = |message| {
            let record = self.form.record(message).map_err(TaskError::Stop)?;
            Ok(SourceRecord {
                record,
                source_partition: Arc::clone(&self.partition),
                source_offset: Arc::clone(&offset),
            })
        };
        messages.into_iter().map(record).collect()
    }
}

impl Source for PubSubSource {
    fn next(&mut self, room: usize) -> Work<'_, Vec<SourceRecord>> {
        Box::pin(self.read(room))
    }

    fn committed(&mut self, offset: &SourceOffset) {
        self.shared.change(|ledger| ledger.handle_committed(offset));
    }

    fn idle_offset(&mut self) -> Option<SourceOffset> {
        self.is_idle.then(|| self.shared.ledger.lock().take_empty_offset())?
    }

    fn idle_partition(&self) -> Option<SourceOffset> {
        Some((*self.partition).clone())
    }

    fn notes(&mut self) -> Option<(SourceOffset, SourceOffset)> {
        let (mut partition, notes) = self.shared.ledger.lock().take_notes(self.shared.start.elapsed())?;
        partition.0.extend(self.partition.0.iter().cloned());
        Some((partition, notes))
    }

    fn pause(&mut self) {
        self.shared.is_paused.send_replace(true);
    }

    fn stop(mut self: Box<Self>) -> Work<'static, ()> {
        Box::pin(async move {
            self.loops.shutdown().await;
            // What is left comes again after its deadline.
            let _ = timeout(STOP_LIMIT, self.shared.settle()).await;
            Ok(())
        })
    }
}

impl Subscriber {
    fn wake(&self) {
        self.is_paused.send_modify(|_| {});
    }

    fn change(&self, change: impl FnOnce(&mut Ledger)) {
        change(&mut self.ledger.lock());
        self.wake();
    }

    async fn pull(self: Arc<Self>, max_messages: i32) -> Result<(), TaskError> {
        let request = PullRequest { subscription: self.client.resource.clone(), max_messages };
        let mut changes = self.is_paused.subscribe();
        loop {
            let _ = changes.wait_for(|is_paused| !is_paused && self.ledger.lock().has_room()).await;
            let pulled = self.client.call::<PullResponse>(api::PULL, &request, PULL_DEADLINE).await;
            let Some(pulled) = self.bear("pulled", pulled).await? else { continue };
            self.warnings.end_condition(inspect::DENIED);
            if pulled.received_messages.is_empty() {
                sleep(EMPTY_PAUSE).await;
            } else {
                self.change(|ledger| ledger.handle_pulled(pulled.received_messages, self.start.elapsed()));
            }
        }
    }

    async fn acknowledge(self: Arc<Self>) -> Result<(), TaskError> {
        let mut changes = self.is_paused.subscribe();
        loop {
            if self.bear("acknowledged", self.acknowledge_due().await).await?.is_some() {
                let _ = changes.changed().await;
            }
        }
    }

    async fn acknowledge_due(&self) -> Result<(), Failure> {
        loop {
            let (messages, ack_ids) = self.ledger.lock().due_acknowledgements();
            if messages.is_empty() {
                return Ok(());
            }
            let request = AcknowledgeRequest { subscription: self.client.resource.clone(), ack_ids };
            match self.client.call::<()>(api::ACKNOWLEDGE, &request, DEADLINE).await {
                Ok(()) => self.change(|ledger| ledger.handle_acknowledged(&messages, &request.ack_ids)),
                Err(Failure { code: Some(Code::InvalidArgument), .. }) => {
                    self.change(|ledger| {
                        ledger.handle_expired(&messages, &request.ack_ids, self.start.elapsed())
                    });
                }
                Err(failure) => return Err(failure),
            }
        }
    }

    async fn extend(self: Arc<Self>) -> Result<(), TaskError> {
        loop {
            sleep(Duration::from_secs(1)).await;
            let due = self.ledger.lock().take_extensions(self.start.elapsed());
            self.set_deadlines(&due, EXTENSION).await;
        }
    }

    /// A failure does no harm: the ledger knows the messages when they come again.
    async fn set_deadlines(&self, ack_ids: &[String], deadline: Duration) {
        for ack_ids in ack_ids.chunks(MESSAGES_MAX) {
            let request = ModifyAckDeadlineRequest {
                subscription: self.client.resource.clone(),
                ack_deadline_seconds: deadline.as_secs() as i32,
                ack_ids: ack_ids.to_vec(),
            };
            if let Err(failure) = self.client.call::<()>(api::MODIFY_ACK_DEADLINE, &request, DEADLINE).await {
                tracing::debug!(
                    cause = failure.cause(),
                    "cannot extend the acknowledgment deadlines of messages"
                );
            }
        }
    }

    /// Acknowledges what Kafka has, and hands the rest back.
    async fn settle(&self) -> Result<(), Failure> {
        self.acknowledge_due().await?;
        let open = self.ledger.lock().open_ack_ids();
        self.set_deadlines(&open, Duration::ZERO).await;
        Ok(())
    }

    /// The answer; or none after a passing error, which users see as a warning. The task goes on, and so keeps its messages.
    async fn bear<T>(&self, verb: &str, result: Result<T, Failure>) -> Result<Option<T>, TaskError> {
        match result {
            Ok(answer) => {
                self.warnings.end_condition(verb);
                Ok(Some(answer))
            }
            Err(failure) if failure.code.is_some_and(Code::is_passing) => {
                self.warnings
                    .condition(verb, format!("messages are not {verb} at present: {}", failure.cause()));
                sleep(FAILURE_PAUSE).await;
                Ok(None)
            }
            Err(failure) => Err(failure.into()),
        }
    }
}
