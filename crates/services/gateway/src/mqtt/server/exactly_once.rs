//! Messages of QoS 2, each stored in one transaction with its identifier. So a client that repeats a message after the node was killed is
//! only answered.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::producer::{Delivery, ProduceError, Producer, ProducerRecord, TransactionError};
use ottla_mqtt::MessageRecord;
use ottla_mqtt::codec::Reason;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use super::broker::Broker;
use super::fence::WriteFence;
use super::publishing::{self, NotStored, TRY_AGAIN, reason_of_code};
use super::retention::retain;
use crate::mqtt::{SESSIONS_TOPIC, SessionKey};

/// The most messages of a transaction. Those that arrive while one is committed are in the next.
const BATCH_MAX: usize = 500;

/// Messages that wait for their transaction; the clients of others wait.
const WAITING_MAX: usize = 1000;

/// The pause between attempts to end the last transaction.
const PAUSE: Duration = Duration::from_millis(100);

/// A message and its identifier.
pub(super) struct OnceRecord {
    pub(super) kafka_topic: String,
    pub(super) record: MessageRecord,
    pub(super) retained_copy: Option<MessageRecord>,
    pub(super) marker: SessionKey,
}

/// The outcome for a message, with its record in the topic of retained messages if it has one.
type Stored = Result<Option<Delivery>, NotStored>;

struct Request {
    record: OnceRecord,
    stored: oneshot::Sender<Stored>,
    fence: WriteFence,
}

impl Request {
    /// Whether the client will repeat the message, because its connection has ended or an earlier message has failed.
    fn is_abandoned(&self) -> bool {
        self.fence.is_closed() || self.stored.is_closed()
    }

    fn finish(self, result: Stored) {
        // The next transaction begins before the connection learns of this result.
        if result.as_ref().is_err_and(|not_stored| not_stored.reason == TRY_AGAIN) {
            self.fence.close();
        }

        // The client may be gone.
        let _ = self.stored.send(result);
    }
}

/// The way to the [`Writer`].
pub(super) struct ExactlyOnce {
    requests: mpsc::Sender<Request>,
}

impl ExactlyOnce {
    pub(super) fn new(node: i32) -> (Self, Writer) {
        let (sender, requests) = mpsc::channel(WAITING_MAX);
        (
            Self { requests: sender },
            Writer { transactional_id: format!("mqtt-{node}"), requests, producer: None },
        )
    }

    /// Has a message stored, and returns what gets the result.
    pub(super) async fn store(&self, record: OnceRecord, fence: WriteFence) -> oneshot::Receiver<Stored> {
        let (stored, result) = oneshot::channel();
        // If the writer has ended, the result says so.
        let _ = self.requests.send(Request { record, stored, fence }).await;
        result
    }
}

/// Why messages were not stored.
#[derive(Clone, PartialEq, Eq)]
enum Failure {
    /// The transaction was aborted.
    Aborted(NotStored),
    /// The transaction was aborted because a connection has ended. Its client repeats the message, perhaps to another node.
    Abandoned,
    /// The transaction may still be committed. The client's next connection finds the identifier if it was.
    Unknown,
}

impl Failure {
    fn reason(&self) -> Reason {
        match self {
            Self::Aborted(not_stored) => not_stored.reason,
            Self::Abandoned | Self::Unknown => TRY_AGAIN,
        }
    }

    fn not_stored(self) -> NotStored {
        if let Self::Aborted(not_stored) = self { not_stored } else { TRY_AGAIN.into() }
    }
}

impl From<ProduceError> for Failure {
    fn from(error: ProduceError) -> Self {
        Self::Aborted(error.into())
    }
}

/// The only user of the node's transactional id: a second producer with it would fence the first.
pub(super) struct Writer {
    transactional_id: String,
    requests: mpsc::Receiver<Request>,
    producer: Option<Producer>,
}

impl Writer {
    /// Writes messages as long as the server runs.
    pub(super) async fn run(mut self, broker: Arc<Broker>) {
        self.abort_open_transaction(&broker).await;
        let mut batch = Vec::new();
        while self.requests.recv_many(&mut batch, BATCH_MAX).await > 0 {
            self.write(&broker, std::mem::take(&mut batch)).await;
        }
    }

    /// Aborts what the last run of the node may have left open, since no session behind it can be read.
    async fn abort_open_transaction(&mut self, broker: &Broker) {
        // Once the node knows one topic, it knows all.
        while broker.clients.partition_count(SESSIONS_TOPIC).await.is_err() {
            sleep(PAUSE).await;
        }
        let has_transactions = broker.clients.partition_count("__transaction_state").await.is_ok();
        // The producer of the first message aborts it as well.
        while has_transactions && self.requests.is_empty() && !self.open(broker).await {
            sleep(PAUSE).await;
        }
    }

    async fn write(&mut self, broker: &Broker, mut batch: Vec<Request>) {
        let failure = loop {
            batch.retain(|request| !request.is_abandoned());
            match self.store(broker, &batch).await {
                Ok(retained) => {
                    for (request, retained) in batch.into_iter().zip(retained) {
                        request.finish(Ok(retained));
                    }
                    return;
                }
                Err(Failure::Abandoned) => {}
                Err(failure) => break failure,
            }
        };
        // If a record is refused, none of the batch is stored. Then they are stored one by one, each with its own result.
        let tries_alone = batch.len() > 1 && failure.reason() != TRY_AGAIN;
        for request in batch {
            let own = if tries_alone {
                self.store(broker, std::slice::from_ref(&request)).await
            } else {
                Err(failure.clone())
            };
            request.finish(own.map(|mut retained| retained.pop().flatten()).map_err(Failure::not_stored));
        }
    }

    /// Opens a producer unless there is one. That ends the transaction of the one before.
    async fn open(&mut self, broker: &Broker) -> bool {
        if self.producer.is_some() {
            return true;
        }
        match broker.clients.transactional_producer(&self.transactional_id) {
            Ok(producer) => match producer.init_transactions().await {
                Ok(()) => self.producer = Some(producer),
                Err(error) => tracing::warn!(%error, "QoS 2 messages cannot be stored at the moment"),
            },
            Err(error) => tracing::error!(%error, "cannot create the producer for QoS 2 messages"),
        }
        self.producer.is_some()
    }

    /// Stores messages in one transaction.
    async fn store(&mut self, broker: &Broker, batch: &[Request]) -> Result<Vec<Option<Delivery>>, Failure> {
        if batch.is_empty() {
            return Ok(Vec::new());
        }
        self.open(broker).await;
        let Some(producer) = &self.producer else { return Err(Failure::Unknown) };
        let result = store_with(producer, batch).await;
        if matches!(result, Err(Failure::Unknown)) {
            // The next producer ends the transaction.
            self.producer = None;
        }
        result
    }
}

async fn store_with(producer: &Producer, batch: &[Request]) -> Result<Vec<Option<Delivery>>, Failure> {
    let unknown = |error: TransactionError| {
        tracing::warn!(%error, "the transaction for QoS 2 messages failed");
        Failure::Unknown
    };
    producer.begin_transaction().map_err(unknown)?;
    let failure = match send(producer, batch).await {
        Err(failure) => failure,
        Ok(retained) => match producer.commit_transaction().await {
            Ok(()) => return Ok(retained),
            Err(error) if error.is_abortable() => Failure::Aborted(reason_of_code(error.code()).into()),
            Err(error) => return Err(unknown(error)),
        },
    };
    producer.abort_transaction().await.map_err(unknown)?;
    Err(failure)
}

/// Writes the records of a batch. Returns for each message its record in the topic of retained messages.
async fn send(producer: &Producer, batch: &[Request]) -> Result<Vec<Option<Delivery>>, Failure> {
    // The messages go first. No node reads sessions behind an open transaction, so it must not reach their topic and then wait for a
    // partition that is unavailable.
    let mut messages = Vec::with_capacity(batch.len());
    for Request { record, .. } in batch {
        messages.push(publishing::send(producer, &record.kafka_topic, &record.record, None).await?);
    }
    let mut failures = Vec::new();
    for message in messages {
        failures.extend(message.done().await.err().map(Failure::from));
    }
    // A refused record makes others fail, too. The refusal is the cause.
    if let Some(failure) = failures.into_iter().min_by_key(|failure| failure.reason() == TRY_AGAIN) {
        return Err(failure);
    }
    if batch.iter().any(Request::is_abandoned) {
        return Err(Failure::Abandoned);
    }

    let mut markers = Vec::with_capacity(batch.len());
    let mut retained = Vec::with_capacity(batch.len());
    for request in batch {
        let OnceRecord { kafka_topic, retained_copy, marker, .. } = &request.record;
        let key = marker.to_string();
        let marker = ProducerRecord::keyed(SESSIONS_TOPIC, key.as_bytes(), b"{}");
        markers.push(producer.send(&ProducerRecord { partition: Some(0), ..marker }).await?);
        retained.push(match retained_copy {
            Some(copy) => Some(retain(producer, kafka_topic, copy).await?),
            None => None,
        });
    }

    // An outage may delay the markers until the client has connected again. That connection would not find them, and would store the
    // messages a second time. Markers that are in the log before this connection ends make the next one wait for the transaction.
    for marker in markers {
        marker.done().await?;
    }
    if batch.iter().any(Request::is_abandoned) {
        return Err(Failure::Abandoned);
    }

    Ok(retained)
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU16;

    use super::*;

    fn request(fence: &WriteFence) -> (Request, oneshot::Receiver<Stored>) {
        let record = OnceRecord {
            kafka_topic: "mqtt".to_owned(),
            record: MessageRecord { key: "meters/1".into(), value: "1".into(), headers: Vec::new() },
            retained_copy: None,
            marker: SessionKey::Received(NonZeroU16::MIN, "meter".to_owned()),
        };

        let (stored, result) = oneshot::channel();
        (Request { record, stored, fence: fence.clone() }, result)
    }

    #[test]
    fn only_a_message_that_is_repeated_stops_later_ones() {
        let fence = WriteFence::default();
        let (later, _later_result) = request(&fence);
        let (of_other_client, _other_result) = request(&WriteFence::default());

        request(&fence).0.finish(Err(Reason::NotAuthorized.into()));
        assert!(!later.is_abandoned());

        request(&fence).0.finish(Err(TRY_AGAIN.into()));
        assert!(later.is_abandoned());
        assert!(!of_other_client.is_abandoned());
    }
}
