//! Sends batches to one broker: chooses them, builds the requests and handles the responses.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use ottla_record::{Codec, Compressor};
use ottla_wire::ErrorCode;
use tokio::time::{Instant, sleep_until};

use super::answer::{self, Sent};
use super::error::ProduceError;
use super::partition::{Parcel, Payload, Readiness, Settled, Verdict};
use super::shared::{BrokerQueue, Shared};
use super::topic::Partition;
use super::transaction::Transactions;
use crate::error::ClientError;
use crate::net::{Connection, Purpose};

/// The response to a request, with the batches that were sent.
pub(super) type Answered = (Vec<Sent>, Result<answer::Answer, ClientError>);

/// The task that sends to one broker.
pub(super) struct Sender {
    shared: Arc<Shared>,
    queue: Arc<BrokerQueue>,
    /// Partitions with batches that wait or are in flight.
    partitions: Vec<Arc<Partition>>,
    compressor: Compressor,
    answers: FuturesUnordered<BoxFuture<'static, Answered>>,
    /// The partition that the next request begins with. It changes, so that none is starved.
    turn: usize,
}

/// The result of checking all partitions.
#[derive(Debug, Default)]
struct Survey {
    /// Whether a batch can be sent now.
    is_ready: bool,
    /// When to check again.
    due: Option<Instant>,
}

impl Survey {
    fn at(&mut self, due: Instant) {
        self.due = Some(self.due.map_or(due, |before| before.min(due)));
    }
}

impl Sender {
    pub(super) fn new(shared: Arc<Shared>, queue: Arc<BrokerQueue>) -> Self {
        Self {
            shared,
            queue,
            partitions: Vec::new(),
            compressor: Compressor::new(),
            answers: FuturesUnordered::new(),
            turn: 0,
        }
    }

    /// Runs until the task is aborted.
    pub(super) async fn run(mut self) {
        let mut due = None;
        loop {
            tokio::select! {
                () = self.queue.wake.notified() => {}
                Some(answered) = self.answers.next(), if !self.answers.is_empty() => self.take_answer(answered),
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
            }
            due = self.work().await;
        }
    }

    /// Sends as much as possible; returns when to continue.
    async fn work(&mut self) -> Option<Instant> {
        loop {
            let now = Instant::now();
            let survey = self.survey(now);
            if self.queue.broker < 0 && !self.partitions.is_empty() {
                // Metadata is requested with the retry backoff until there is a leader.
                self.shared.client.metadata().request_update();
                let again = now + self.shared.config.client.retry_backoff_max;
                return Some(survey.due.map_or(again, |due| due.min(again)));
            }
            self.queue.note_ready(survey.is_ready, now);
            let may_send = self.queue.broker >= 0 && self.answers.len() < self.shared.config.max_in_flight;
            if !survey.is_ready || !may_send {
                return survey.due;
            }
            if self.shared.rules.is_idempotent && self.shared.identities.current().is_none() {
                if self.shared.rules.is_transactional {
                    return survey.due;
                }
                self.obtain_identity(survey.due).await;
                continue;
            }
            let Some(connection) = self.connection(survey.due).await else {
                // The connection pool applies the backoff.
                return Some(Instant::now());
            };
            if let Some(until) = connection.throttled_until() {
                return Some(survey.due.map_or(until, |due| due.min(until)));
            }
            let parcels = self.collect(Instant::now());
            if parcels.is_empty() {
                return self.survey(Instant::now()).due;
            }
            self.queue.note_ready(false, now);
            self.send(connection, parcels).await;
        }
    }

    /// Checks all partitions: drops those that are done or have moved to another broker, fails expired batches, and starts new
    /// epochs.
    fn survey(&mut self, now: Instant) -> Survey {
        self.partitions.append(&mut self.queue.incoming.lock());
        let mut survey = Survey::default();
        let shared = Arc::clone(&self.shared);
        let fatal = shared.fatal.lock().clone();
        let (urgent, rules) = (shared.is_urgent(), &shared.rules);
        let broker = self.queue.broker;
        self.partitions.retain(|partition| {
            let mut state = partition.state.lock();
            let expired = state.batches.expire(now, rules);
            let aborted = fatal.as_ref().map_or(0, |error| state.batches.abort(error));
            let skipped = state.batches.skip_invalid(rules);
            shared.report_failure(&mut state);
            // Read with the partition locked: otherwise the next transaction could begin meanwhile and append records.
            let failure = shared.transactions.as_ref().and_then(Transactions::unsent_failure);
            let unsent = failure.map_or(0, |failure| state.batches.fail_unsent(&failure));
            shared.metrics.records_failed.add(expired + aborted + skipped + unsent);
            if let Some(stale) = state.batches.stale_identity() {
                shared.identities.retire(stale);
                if let Some(identity) = shared.identities.current() {
                    state.batches.reset(identity);
                }
            }
            partition.depth.store(state.batches.waiting() as u32, Ordering::Relaxed);
            if state.batches.is_empty() {
                state.is_listed = false;
                return false;
            }
            if partition.leader() != broker {
                state.is_listed = false;
                shared.list(partition, &mut state);
                return false;
            }
            if let Some(expiry) = state.batches.expiry(rules) {
                survey.at(expiry);
            }
            // Without an identity, any waiting batch is a reason to request one.
            let identity = shared.identities.current();
            match state.batches.readiness(now, urgent, identity, rules) {
                Readiness::Now => survey.is_ready = true,
                Readiness::At(due) => survey.at(due),
                Readiness::Never => {
                    survey.is_ready |= rules.is_idempotent && !rules.is_transactional && identity.is_none();
                }
            }
            true
        });
        survey
    }

    /// Requests a producer id, until `due` at the latest.
    async fn obtain_identity(&mut self, due: Option<Instant>) {
        let shared = &self.shared;
        let now = Instant::now();
        let limit = now + shared.config.client.request_timeout;
        // Only expiring batches justify an interruption.
        let deadline =
            due.filter(|due| *due > now + shared.config.linger).map_or(limit, |due| due.min(limit));
        match shared.identities.obtain(&shared.client, deadline).await {
            Ok(()) => shared.wake_all(),
            // The call has been retried; the next round continues.
            Err(error) if error.is_retriable() => tracing::debug!(%error, "no producer id yet"),
            // The authorization may be granted later: the next record causes another attempt.
            Err(error) if error.code() == ErrorCode::ClusterAuthorizationFailed => {
                tracing::error!(%error, "the producer is not authorized to get a producer id");
                shared.fail_all(&ProduceError::NoProducerId(error));
            }
            Err(error) => {
                tracing::error!(%error, "cannot get a producer id from the cluster");
                *shared.fatal.lock() = Some(ProduceError::NoProducerId(error));
                shared.wake_all();
            }
        }
    }

    /// Connects to the broker. Returns none if there is nothing left to send before that succeeds: batches may expire and
    /// partitions may move to new leaders meanwhile.
    async fn connection(&mut self, mut due: Option<Instant>) -> Option<Connection> {
        let (shared, queue) = (Arc::clone(&self.shared), Arc::clone(&self.queue));
        let (client, broker) = (&shared.client, queue.broker);
        if let Some(connection) = client.open_connection(broker, Purpose::General) {
            return Some(connection);
        }
        let limit = Instant::now() + shared.config.client.connection_setup_timeout_max;
        let mut connecting = pin!(client.broker_connection(broker, Purpose::General, limit));
        let connected = loop {
            tokio::select! {
                connected = &mut connecting => break connected,
                () = queue.wake.notified() => {}
                Some(answered) = self.answers.next(), if !self.answers.is_empty() => self.take_answer(answered),
                () = sleep_until(due.unwrap_or(limit)), if due.is_some() => {}
            }
            due = self.survey(Instant::now()).due;
            if self.partitions.is_empty() {
                return None;
            }
        };
        match connected {
            Ok(connection) => Some(connection),
            Err(error) => {
                tracing::debug!(broker, %error, "cannot reach the broker");
                client.metadata().request_update();
                tokio::time::sleep(shared.config.client.reconnect_backoff).await;
                None
            }
        }
    }

    /// Takes one batch of each partition, as many as fit into one request.
    fn collect(&mut self, now: Instant) -> Vec<(Arc<Partition>, Parcel)> {
        let shared = &self.shared;
        let mut room = shared.config.max_request_size;
        let mut parcels = Vec::new();
        let count = self.partitions.len();
        for step in 0..count {
            let position = (self.turn + step) % count;
            let partition = &self.partitions[position];
            let mut state = partition.state.lock();
            let most = if parcels.is_empty() { usize::MAX } else { room };
            // Read with the partition locked, so that no record gets the identity of the last transaction.
            let identity = shared.identities.current();
            let Some(parcel) = state.batches.take(now, most, identity, &shared.rules) else { continue };
            partition.depth.store(state.batches.waiting() as u32, Ordering::Relaxed);
            drop(state);
            room = room.saturating_sub(parcel.uncompressed);
            parcels.push((Arc::clone(partition), parcel));
        }
        self.turn = self.turn.wrapping_add(1);
        parcels
    }

    async fn send(&mut self, connection: Connection, parcels: Vec<(Arc<Partition>, Parcel)>) {
        let mut sent = Vec::with_capacity(parcels.len());
        for (partition, parcel) in parcels {
            match self.build(&partition, parcel.payload, parcel.uncompressed, parcel.number) {
                Ok(bytes) => {
                    self.count(&bytes, parcel.records, parcel.uncompressed, parcel.is_retry);
                    if !parcel.is_retry {
                        let queued = parcel.created.elapsed().as_micros() as usize;
                        self.shared.metrics.queue_time_micros.add(queued);
                    }
                    sent.push(Sent { partition, number: parcel.number, records: parcel.records, bytes });
                }
                Err(error) => {
                    let verdict = Verdict::Lost(ClientError::Invalid(error));
                    self.settle(&partition, parcel.number, parcel.records, verdict);
                }
            }
        }
        if sent.is_empty() {
            return;
        }
        self.shared.metrics.requests_sent.add(1);
        let answer = answer::send(&self.shared, &connection, &mut sent).await;
        match answer {
            Ok(pending) => self.answers.push(Box::pin(async move { (sent, pending.await) })),
            Err(error) => self.take_answer((sent, Err(error))),
        }
    }

    fn build(
        &mut self,
        partition: &Partition,
        payload: Payload,
        uncompressed: usize,
        number: u64,
    ) -> Result<Bytes, String> {
        let builder = match payload {
            Payload::Built(bytes) => return Ok(bytes),
            Payload::ToBuild(builder) => builder,
        };
        let bytes: Bytes = builder.build(&mut self.compressor).map_err(|error| error.to_string())?.into();
        self.shared.give_back(builder);
        if self.shared.config.compression.codec() != Codec::None
            && let Some(topic) = self.shared.topics.read().get(partition.topic.as_str())
        {
            topic.ratio.observe(uncompressed, bytes.len());
        }
        partition.state.lock().batches.keep(number, bytes.clone());
        Ok(bytes)
    }

    fn count(&self, bytes: &Bytes, records: i32, uncompressed: usize, is_retry: bool) {
        let metrics = &self.shared.metrics;
        metrics.batches_sent.add(1);
        metrics.records_sent.add(records as usize);
        metrics.bytes_sent.add(bytes.len());
        metrics.bytes_uncompressed.add(uncompressed);
        if is_retry {
            metrics.records_retried.add(records as usize);
        }
    }

    fn take_answer(&self, (sent, answer): Answered) {
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) => {
                tracing::debug!(broker = self.queue.broker, %error, "a produce request got no response");
                self.shared.client.metadata().request_update();
                for sent in sent {
                    let verdict = Verdict::Lost(error.clone());
                    self.settle(&sent.partition, sent.number, sent.records, verdict);
                }
                return;
            }
        };
        self.shared.metrics.requests_answered.add(1);
        self.shared.metrics.request_latency_micros.add(answer.latency.as_micros() as usize);
        self.shared.metrics.throttle_millis.add(answer.throttle_ms);
        let moved = answer::heed(&self.shared, &answer);
        let mut verdicts: HashMap<(&str, i32), Verdict> = answer.verdicts(&sent);
        for sent in &sent {
            let partition = &sent.partition;
            let verdict = verdicts.remove(&(partition.topic.as_str(), partition.index));
            let verdict = verdict.unwrap_or_else(|| Verdict::Lost(answer::no_verdict()));
            self.settle(partition, sent.number, sent.records, verdict);
            if moved {
                partition.state.lock().batches.hurry(Instant::now());
            }
        }
    }

    fn settle(&self, partition: &Arc<Partition>, number: u64, records: i32, verdict: Verdict) {
        let mut state = partition.state.lock();
        let settled = state.batches.settle(number, verdict, Instant::now(), &self.shared.rules);
        self.shared.report_failure(&mut state);
        drop(state);
        match settled {
            Settled::Failed => self.shared.metrics.records_failed.add(records as usize),
            Settled::SortedOut(failed) => self.shared.metrics.records_failed.add(failed),
            Settled::Split => {
                self.shared.metrics.batches_split.add(1);
                if let Some(topic) = self.shared.topics.read().get(partition.topic.as_str()) {
                    topic.ratio.reset();
                }
            }
            Settled::Acknowledged | Settled::Retried | Settled::Gone => {}
        }
        // If the partition has a new leader, another sender is responsible for it.
        if partition.leader() != self.queue.broker {
            self.shared.wake(partition.leader());
        }
    }
}
