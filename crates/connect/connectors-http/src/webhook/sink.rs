//! The task: it sends what `lanes` says, and tells it the answers.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use ottla_connect_core::{
    Deliveries, DeliveryNews, Refused, Sink, SinkOffsets, TaskContext, TaskError, Warnings, Work,
};
use ottla_connect_data::SinkRecord;
use ottla_connect_data::json::{DecimalFormat, JsonConverter, JsonOptions};
use ottla_io::now_ms;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::answer::outcome_of;
use super::lanes::{Attempt, Lanes, Outcome, Partition, Record};
use super::message::{KEY_CHARS_MAX, Message, key_header, key_of, order_of};
use super::settings::WebhookSettings;

/// How long requests under way may take when others go on with their records.
const HOLD_LIMIT: Duration = Duration::from_secs(5);

/// After so many refusals in a row, the records are hardly the cause.
const REFUSALS_MAX: u32 = 10;

/// Sends records to a URL, several at the same time.
pub(super) struct WebhookSink {
    shared: Arc<Shared>,
    converter: JsonConverter,
    sender: JoinHandle<()>,
    /// Whether the last record was Debezium's event for a deletion. The tombstone behind it tells the receiver nothing new.
    was_deletion: bool,
}

/// What the sink has in common with the task that sends.
struct Shared {
    lanes: Mutex<Lanes<Message>>,
    settings: WebhookSettings,
    warnings: Warnings,
    /// There may be a new request to send.
    is_due: Notify,
    /// No request is under way.
    is_quiet: Notify,
    /// The clock of `lanes`, which never goes back.
    start: (Instant, Duration),
}

impl WebhookSink {
    pub(super) fn start(context: &TaskContext) -> Result<Self, TaskError> {
        let settings = WebhookSettings::read(context)?;
        let json = JsonOptions {
            schemas_enable: false,
            decimal_format: DecimalFormat::Numeric,
            replace_null_with_default: false,
            ..JsonOptions::default()
        };
        let converter = JsonConverter::new(json).map_err(|error| TaskError::Stop(error.to_string()))?;
        let shared = Arc::new(Shared {
            lanes: Mutex::new(Lanes::new(settings.give_up, settings.tag.clone())),
            settings,
            warnings: context.warnings.clone(),
            is_due: Notify::new(),
            is_quiet: Notify::new(),
            start: (Instant::now(), Duration::from_millis(now_ms().unsigned_abs())),
        });
        let sender = tokio::spawn(send_all(Arc::clone(&shared)));
        Ok(Self { shared, converter, sender, was_deletion: false })
    }

    /// The request for a record; none for a tombstone, since receivers expect a body.
    fn message(&mut self, record: &SinkRecord, key: Option<&[u8]>) -> Option<Result<Message, String>> {
        let (topic, warnings) = (&record.original.0, &self.shared.warnings);
        let follows_deletion = std::mem::take(&mut self.was_deletion);
        if record.record.value.value.is_null() {
            if follows_deletion {
                return None;
            }
            let text = format!(
                "{topic} has records without a value, which are not sent: the receiver is not notified of these deletions"
            );
            warnings.condition(format!("tombstones:{topic}"), text);
            return None;
        }
        let header = key.filter(|_| self.shared.settings.sends_key).map(key_header);
        if header == Some(None) {
            let text = format!(
                "records of {topic} are sent without their keys, which exceed {KEY_CHARS_MAX} characters: include the keys in the value"
            );
            warnings.condition(format!("keys:{topic}"), text);
        }
        let message = Message::of(&mut self.converter, record);
        self.was_deletion = message.as_ref().is_ok_and(Message::is_deletion);
        Some(message.map(|message| Message { key: header.flatten(), ..message }))
    }
}

impl Drop for WebhookSink {
    fn drop(&mut self) {
        self.sender.abort();
    }
}

impl Shared {
    fn now(&self) -> Duration {
        self.start.1 + self.start.0.elapsed()
    }

    /// Warns of an outcome that concerns all records, and returns how many were refused in a row. Receivers also answer a wrong
    /// signature with 400, and then each record becomes a dead letter.
    fn report(&self, count: u32, outcome: &Outcome) -> u32 {
        match outcome {
            Outcome::Delivered => {
                self.warnings.end_condition("refusals");
                0
            }
            Outcome::Refused(cause) => {
                if count == REFUSALS_MAX {
                    let text = format!(
                        "the receiver keeps rejecting records: check its secret, and the clocks of the node and the receiver. {cause}"
                    );
                    self.warnings.condition("refusals", text);
                }
                count.saturating_add(1)
            }
            // With this, the task is RESTARTING at its first failure.
            Outcome::Halted(cause) => {
                self.warnings
                    .condition("halted", format!("delivery is halted, and all records are kept: {cause}"));
                count
            }
            _ => count,
        }
    }

    async fn send(self: Arc<Self>, attempt: Attempt<Message>) -> (Attempt<Message>, Outcome) {
        let Message { id, content_type, body, key } = &*attempt.content;
        let WebhookSettings { client, signer, limit, .. } = &self.settings;
        let seconds = now_ms().unsigned_abs() / 1000;
        let (time, signature) = (seconds.to_string(), signer.sign(id, seconds, body));
        let mut headers = vec![
            ("Content-Type", &**content_type),
            ("webhook-id", id),
            ("webhook-timestamp", &time),
            ("webhook-signature", &signature),
        ];
        headers.extend(key.as_deref().map(|key| ("ottla-key", key)));
        let answer = timeout(*limit, client.post("", &headers, body)).await.unwrap_or_else(|_| {
            let problem = format!("no response within {} ms", limit.as_millis());
            Err(io::Error::new(io::ErrorKind::TimedOut, problem))
        });
        let outcome = outcome_of(&client.url(), &answer, SystemTime::now());
        (attempt, outcome)
    }
}

/// Sends requests as they become due, until the sink is dropped.
async fn send_all(shared: Arc<Shared>) {
    let (mut requests, mut refusals) = (JoinSet::new(), 0);
    loop {
        let next_time = {
            let mut lanes = shared.lanes.lock();
            while let Some(attempt) = lanes.poll_attempt(shared.now()) {
                requests.spawn(Arc::clone(&shared).send(attempt));
            }
            lanes.next_time()
        };
        let pause = next_time.unwrap_or_default().saturating_sub(shared.now());
        tokio::select! {
            Some(sent) = requests.join_next() => {
                // A panic is a bug, which ends the sink.
                let Ok((attempt, outcome)) = sent else { return };
                refusals = shared.report(refusals, &outcome);
                let mut lanes = shared.lanes.lock();
                lanes.handle_outcome(attempt, outcome, shared.now(), random());
                if lanes.is_quiet() {
                    shared.is_quiet.notify_one();
                }
            }
            () = shared.is_due.notified() => {}
            () = sleep(pause), if next_time.is_some() => {}
        }
    }
}

/// A number from 0 to 1, which is good enough to keep clients from calling at the same time.
fn random() -> f64 {
    f64::from(RandomState::new().build_hasher().finish() as u32) / f64::from(u32::MAX)
}

impl Sink for WebhookSink {
    fn put(&mut self, records: Vec<SinkRecord>) -> Work<'_, Vec<Refused>> {
        Box::pin(async move {
            let now = self.shared.now();
            for record in &records {
                let key = key_of(&mut self.converter, record);
                let written = u64::try_from(record.record.timestamp.unwrap_or_default()).unwrap_or_default();
                let taken = Record {
                    offset: record.offset,
                    written: Duration::from_millis(written),
                    content: self.message(record, key.as_deref()),
                };
                let order = order_of(record).or(key.as_deref());
                self.shared.lanes.lock().handle_record(&record.original, order, taken, now);
            }
            self.shared.is_due.notify_one();
            Ok(Vec::new())
        })
    }

    fn flush(&mut self) -> Work<'_, SinkOffsets> {
        Box::pin(async { Ok(self.shared.lanes.lock().offsets()) })
    }

    fn revoked(&mut self, partitions: &[Partition]) {
        self.shared.lanes.lock().forget(partitions);
    }

    fn deliveries(&mut self) -> Option<&mut dyn Deliveries> {
        Some(self)
    }
}

impl Deliveries for WebhookSink {
    fn take_news(&mut self) -> DeliveryNews {
        let mut news = self.shared.lanes.lock().take_news(self.shared.now());
        if self.sender.is_finished() {
            news.failure =
                Some(TaskError::Stop("internal error in the connector; see the node's log".to_owned()));
        }
        news
    }

    fn hold(&mut self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let shared = Arc::clone(&self.shared);
        shared.lanes.lock().hold(true);
        Box::pin(async move {
            let quiet = async {
                while !shared.lanes.lock().is_quiet() {
                    shared.is_quiet.notified().await;
                }
            };
            // Later answers count, too, unless others have the records by then.
            let _ = timeout(HOLD_LIMIT, quiet).await;
        })
    }

    fn resume(&mut self) {
        self.shared.lanes.lock().hold(false);
        self.shared.is_due.notify_one();
    }

    fn position(&self, partition: &Partition) -> String {
        self.shared.lanes.lock().position(partition)
    }

    fn recall(&mut self, partition: &Partition, position: &str) {
        self.shared.lanes.lock().recall(partition, position);
    }
}
