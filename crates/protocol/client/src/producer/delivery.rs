//! The result of a sent record.

use std::sync::{Arc, OnceLock};

use ottla_record::{Offset, Timestamp};
use ottla_wire::KafkaString;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::error::ProduceError;

/// The pending result of a sent record. It may be dropped if the result does not matter.
#[derive(Debug, Clone)]
pub struct Delivery {
    pub(super) result: Arc<BatchResult>,
    pub(super) index: i32,
    pub(super) timestamp: Timestamp,
}

/// The metadata of an acknowledged record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordMetadata {
    /// The topic.
    pub topic: KafkaString,
    /// The partition.
    pub partition: i32,
    /// Its offset; -1 without acknowledgements, or if the broker already had the record.
    pub offset: Offset,
    /// Its timestamp, set by the producer or, depending on the topic's configuration, by the broker.
    pub timestamp: Timestamp,
}

/// The result of a batch.
#[derive(Debug)]
pub(super) struct BatchResult {
    pub(super) topic: KafkaString,
    pub(super) partition: i32,
    outcome: OnceLock<(Outcome, Instant)>,
    done: Notify,
}

#[derive(Debug)]
pub(super) enum Outcome {
    Acknowledged {
        base_offset: Offset,
        log_append_time: Option<Timestamp>,
    },
    Failed(BatchFailure),
    /// The batch was split. The runs are in the order of its records.
    Split(Vec<Run>),
}

/// Consecutive records of a split batch that are in the same part.
#[derive(Debug)]
pub(super) struct Run {
    /// The index of the first one in the batch.
    pub(super) first: i32,
    /// Its index in the part.
    pub(super) first_in_part: i32,
    pub(super) part: Arc<BatchResult>,
}

/// Why a batch has failed, with the broker's errors for single records.
#[derive(Debug)]
pub(super) struct BatchFailure {
    pub(super) error: ProduceError,
    pub(super) records: Vec<(i32, ProduceError)>,
}

impl From<ProduceError> for BatchFailure {
    fn from(error: ProduceError) -> Self {
        Self { error, records: Vec::new() }
    }
}

impl BatchFailure {
    fn of(&self, index: i32) -> ProduceError {
        match self.records.iter().find(|(failed, _)| *failed == index) {
            Some((_, error)) => error.clone(),
            None if self.records.is_empty() => self.error.clone(),
            None => ProduceError::InBadCompany,
        }
    }
}

impl BatchResult {
    pub(super) fn new(topic: KafkaString, partition: i32) -> Arc<Self> {
        Arc::new(Self { topic, partition, outcome: OnceLock::new(), done: Notify::new() })
    }

    /// Sets the outcome, unless there is one.
    pub(super) fn complete(&self, outcome: Outcome) {
        let _ = self.outcome.set((outcome, Instant::now()));
        self.done.notify_waiters();
    }

    /// Waits until the batch or all of its parts are acknowledged or have failed.
    pub(super) async fn wait(self: &Arc<Self>) {
        let mut results = vec![Arc::clone(self)];
        while let Some(result) = results.pop() {
            if let (Outcome::Split(parts), _) = result.outcome().await {
                // A part may have many runs.
                let firsts = parts.iter().filter(|run| run.first_in_part == 0);
                results.extend(firsts.map(|run| Arc::clone(&run.part)));
            }
        }
    }

    async fn outcome(&self) -> &(Outcome, Instant) {
        loop {
            let done = self.done.notified();
            if let Some(outcome) = self.outcome.get() {
                return outcome;
            }
            done.await;
        }
    }
}

impl Delivery {
    /// Waits until the record is acknowledged.
    ///
    /// # Errors
    ///
    /// Why the record was not acknowledged.
    pub async fn done(&self) -> Result<RecordMetadata, ProduceError> {
        let (mut result, mut index) = (Arc::clone(&self.result), self.index);
        loop {
            let next = match &result.outcome().await.0 {
                Outcome::Split(parts) => part(parts, &mut index),
                outcome => return self.record_result(&result, outcome, index),
            };
            result = next;
        }
    }

    /// The result and its time, if it is known already.
    pub fn try_done(&self) -> Option<(Result<RecordMetadata, ProduceError>, Instant)> {
        let (mut result, mut index) = (Arc::clone(&self.result), self.index);
        loop {
            let next = match result.outcome.get()? {
                (Outcome::Split(parts), _) => part(parts, &mut index),
                (outcome, at) => return Some((self.record_result(&result, outcome, index), *at)),
            };
            result = next;
        }
    }

    fn record_result(
        &self,
        result: &BatchResult,
        outcome: &Outcome,
        index: i32,
    ) -> Result<RecordMetadata, ProduceError> {
        let (base_offset, log_append_time) = match outcome {
            Outcome::Acknowledged { base_offset, log_append_time } => (*base_offset, *log_append_time),
            Outcome::Failed(failure) => return Err(failure.of(index)),
            Outcome::Split(_) => return Err(ProduceError::InBadCompany),
        };
        let offset = if base_offset.is_some() { base_offset + i64::from(index) } else { Offset::NONE };
        Ok(RecordMetadata {
            topic: result.topic.clone(),
            partition: result.partition,
            offset,
            timestamp: log_append_time.unwrap_or(self.timestamp),
        })
    }
}

/// The part that contains the record; changes `index` to the record's index in it.
fn part(runs: &[Run], index: &mut i32) -> Arc<BatchResult> {
    let position = runs.partition_point(|run| run.first <= *index).saturating_sub(1);
    let Run { first, first_in_part, part } = &runs[position];
    *index += first_in_part - first;
    Arc::clone(part)
}
