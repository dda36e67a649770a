//! The state machine of one partition of `__transaction_state`.

mod add_partitions;
mod check;
mod describe;
mod end_txn;
mod expire;
mod init_producer_id;
mod list;
mod markers;
mod producer_ids;
mod replay;
#[cfg(test)]
mod tests;
mod timeout;
mod transaction;
mod write;

use std::collections::{BTreeMap, VecDeque};

use ottla_coordinator::{Now, Timers, Token, Writes};
use ottla_record::{LeaderEpoch, ProducerId, Timestamp};
use ottla_wire::{ErrorCode, KafkaString};

use crate::config::TransactionCoordinatorConfig;
use crate::marker::MarkersId;
use crate::metadata::TransactionMetadata;
use crate::outcome::{Outcome, Reply, Response};
use crate::version::TransactionVersion;

use markers::InFlight;
use producer_ids::ParkedRequest;
use transaction::Transaction;
use write::Completion;

pub use add_partitions::partitions_result;
pub use init_producer_id::Initializing;
pub use list::TransactionFilter;

/// The most timers that one call of [`TransactionCoordinator::handle_timeout`] runs; the next call is due at once.
const TIMERS_PER_CALL: usize = 1000;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Scan for transactions that have timed out.
    AbortTimedOut,
    /// Scan for expired transactional ids.
    RemoveExpired,
    /// Retry to end the transaction: to write its markers, or the record that completes it.
    End(KafkaString),
}

/// The coordinator of the transactional ids in one partition of `__transaction_state`.
///
/// Load it with [`replay`](Self::replay) and [`on_loaded`](Self::on_loaded); then it takes requests. Append the writes of an
/// [`Outcome`] in order before handling the next event, and call [`committed`](Self::committed) once a write is replicated, or
/// [`failed`](Self::failed). Report written markers with [`handle_markers_written`](Self::handle_markers_written) and deliver
/// producer ids with [`handle_producer_id`](Self::handle_producer_id), in any order and at any time.
///
/// Every request gets one [`Reply`], which is held back until the state that it reports is committed.
#[derive(Debug)]
pub struct TransactionCoordinator {
    config: TransactionCoordinatorConfig,
    coordinator_epoch: LeaderEpoch,
    version: TransactionVersion,
    transactions: BTreeMap<KafkaString, Transaction>,
    /// Requests to write markers whose results are not complete.
    in_flight: BTreeMap<MarkersId, InFlight>,
    next_markers_id: u64,
    /// Requests that wait for a producer id, in the order of their arrival.
    parked: VecDeque<ParkedRequest>,
    /// Producer ids that are not in use; never more than the most requests that were parked at a time.
    spare_producer_ids: VecDeque<ProducerId>,
    /// How many calls of [`handle_producer_id`](Self::handle_producer_id) are outstanding.
    producer_ids_coming: usize,
    timers: Timers<Timer>,
    writes: Writes<Completion, Response>,
    outcome: Outcome,
}

impl TransactionCoordinator {
    /// Creates a coordinator without state.
    ///
    /// `coordinator_epoch` is the leader epoch of its partition, `version` the finalized level of `transaction.version`.
    pub fn new(
        config: TransactionCoordinatorConfig,
        coordinator_epoch: LeaderEpoch,
        version: TransactionVersion,
    ) -> Self {
        Self {
            config,
            coordinator_epoch,
            version,
            transactions: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            next_markers_id: 0,
            parked: VecDeque::new(),
            spare_producer_ids: VecDeque::new(),
            producer_ids_coming: 0,
            timers: Timers::default(),
            writes: Writes::default(),
            outcome: Outcome::default(),
        }
    }

    /// Changes the finalized level of `transaction.version`.
    pub fn set_transaction_version(&mut self, version: TransactionVersion) {
        self.version = version;
    }

    /// The transactional ids, in order, with their state.
    pub fn transactions(&self) -> impl Iterator<Item = (&KafkaString, &TransactionMetadata)> {
        self.transactions.iter().map(|(id, transaction)| (id, &transaction.metadata))
    }

    /// The state of a transactional id.
    pub fn transaction(&self, transactional_id: &str) -> Option<&TransactionMetadata> {
        self.transactions.get(transactional_id).map(|transaction| &transaction.metadata)
    }

    /// Call it when all records are replayed. Continues to end prepared transactions.
    pub fn on_loaded(&mut self, now: Now) -> Outcome {
        self.schedule_timeout_scan(now, false);
        self.schedule_expiration_scan(now, false);
        let prepared = self.transactions.iter().filter(|(_, transaction)| transaction.is_prepared());
        let ids: Vec<KafkaString> = prepared.map(|(id, _)| id.clone()).collect();
        for id in ids {
            tracing::info!(transactional_id = %id, "resuming the completion of a prepared transaction");
            self.begin_markers(now, &id);
        }
        self.take_outcome()
    }

    /// Call it when another broker leads the partition: waiting requests fail.
    pub fn on_unloaded(mut self) -> Vec<Reply> {
        let moved = ErrorCode::NotCoordinator;
        let waiting = self.writes.take_all().into_iter().flat_map(|write| write.replies);
        let mut replies: Vec<Reply> = waiting.map(|reply| failed_reply(reply, moved)).collect();
        replies.extend(self.parked.drain(..).map(|parked| parked.into_failure(moved)));
        replies
    }

    /// The monotonic time at which to call [`handle_timeout`](Self::handle_timeout), if no event comes before.
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        self.timers.next()
    }

    /// Runs the timers that are due.
    pub fn handle_timeout(&mut self, now: Now) -> Outcome {
        for _ in 0..TIMERS_PER_CALL {
            let Some(timer) = self.timers.pop(now.steady) else { break };
            match timer {
                Timer::AbortTimedOut => self.abort_timed_out(now),
                Timer::RemoveExpired => self.remove_expired(now),
                Timer::End(id) => self.end_again(now, &id),
            }
        }
        self.take_outcome()
    }

    /// Sets a timer that fires in `milliseconds`.
    fn schedule(&mut self, timer: Timer, now: Now, milliseconds: i64) {
        self.timers.schedule(timer, Timestamp(now.steady.0.saturating_add(milliseconds)));
    }

    fn reply(&mut self, token: Token, response: Response) {
        self.outcome.replies.push(Reply { token, response });
    }

    fn take_outcome(&mut self) -> Outcome {
        std::mem::take(&mut self.outcome)
    }
}

fn failed_reply(reply: Reply, error: ErrorCode) -> Reply {
    Reply { token: reply.token, response: reply.response.into_failure(error) }
}

/// Translates an error for clients of older versions, which do not know `PRODUCER_FENCED`.
fn error_for_client(error: ErrorCode, api_version: i16, first_with_fenced: i16) -> ErrorCode {
    match error {
        ErrorCode::ProducerFenced if api_version < first_with_fenced => ErrorCode::InvalidProducerEpoch,
        other => other,
    }
}
