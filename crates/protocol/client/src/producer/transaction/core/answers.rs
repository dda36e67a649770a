//! Handles the responses to a transaction's requests.

use ottla_wire::ErrorCode;

use super::super::error::{Cause, TransactionError};
use super::super::request::{Class, PendingOffsets, Reply, Request};
use super::super::state::{State, TransactionOperation};
use super::{Core, Pace};
use crate::error::ClientError;
use crate::producer::batch::Identity;
use crate::topic_partition::TopicPartition;

impl Core {
    /// Handles the result of a request; returns when to take the next step.
    pub(in crate::producer) fn handle(
        &mut self,
        request: &Request,
        outcome: Result<Reply, ClientError>,
    ) -> Pace {
        if self.state == State::FatalError {
            return Pace::Now;
        }
        match outcome {
            Ok(Reply::Initialized(identity)) => self.initialized(identity),
            Ok(Reply::OffsetsAdded) => {
                self.is_started = true;
                if let Some(pending) = self.offsets.front_mut() {
                    pending.is_added = true;
                }
                if self.state == State::Aborting {
                    self.offsets.clear();
                }
            }
            Ok(Reply::Ended(identity)) => {
                self.identity = identity.or(self.identity);
                self.ended();
            }
            Ok(Reply::Partitions(codes)) if matches!(request, Request::AddPartitions { .. }) => {
                return self.partitions_added(request, codes);
            }
            Ok(Reply::Partitions(codes)) => return self.offsets_committed(request, codes),
            Err(error) => return self.failed(request, &error),
        }
        Pace::Now
    }

    /// A batch has failed that may have been written.
    pub(in crate::producer) fn batch_failed(&mut self, code: ErrorCode, text: impl ToString) {
        self.batch_lost(code, text, Self::abortable_if_possible);
    }

    /// A batch has failed that was certainly not written. If the coordinator cannot increment epochs, the next transaction
    /// continues with the old one.
    pub(in crate::producer) fn batch_refused(&mut self, code: ErrorCode, text: impl ToString) {
        let needs_epoch = self.is_v2 || self.can_bump;
        self.batch_lost(code, text, if needs_epoch { Self::abortable_if_possible } else { Self::abortable });
    }

    fn batch_lost(&mut self, code: ErrorCode, text: impl ToString, give_up: fn(&mut Self, Cause)) {
        let cause = Cause::new(code, text);
        match code {
            _ if self.state == State::FatalError => {}
            ErrorCode::ProducerFenced => {
                let transactional_id = self.transactional_id.clone();
                self.fail(TransactionError::Fenced { transactional_id });
            }
            ErrorCode::ClusterAuthorizationFailed
            | ErrorCode::TransactionalIdAuthorizationFailed
            | ErrorCode::UnsupportedVersion
            | ErrorCode::InvalidProducerIdMapping => self.fail(TransactionError::Fatal(cause)),
            // The batch was not part of the transaction, whose end is being written.
            _ if self.end.as_ref().is_some_and(|end| end.is_drained) => {}
            _ if self.is_ongoing() => give_up(self, cause),
            _ => {}
        }
    }

    fn initialized(&mut self, identity: Identity) {
        self.identity = Some(identity);
        self.needs_bump = false;
        self.set_state(State::Ready);
        let end = self.end.take().map(|end| end.completion);
        if let Some(completion) = self.init.take().or(end) {
            completion.complete(Ok(()));
        }
    }

    /// Returns to the state between transactions, unless a new epoch is needed first.
    pub(super) fn ended(&mut self) {
        self.is_started = false;
        self.new_partitions.clear();
        self.asked_partitions.clear();
        self.partitions.clear();
        if self.needs_bump {
            self.set_state(State::Initializing);
            if let Some(end) = &mut self.end {
                end.is_done = true;
            }
            return;
        }
        self.set_state(State::Ready);
        if let Some(end) = self.end.take() {
            end.completion.complete(Ok(()));
        }
    }

    /// Drops the waiting offsets, because the transaction is being aborted. If the first group's request is in flight, only its
    /// response shows whether the coordinator knows the transaction and must abort it.
    pub(super) fn drop_offsets(&mut self) {
        let error = self.wrong_state(TransactionOperation::SendOffsets);
        self.offsets.iter().for_each(|pending| pending.completion.complete(Err(error.clone())));
        self.offsets.truncate(1);
        self.offsets.retain(|pending| !pending.is_added);
    }

    /// Drops deleted partitions, which the coordinator can never add; returns whether there were any.
    fn drop_gone(&mut self, codes: &[(TopicPartition, ErrorCode)]) -> bool {
        let before = self.asked_partitions.len();
        for (partition, _) in codes.iter().filter(|(_, code)| *code == ErrorCode::UnknownTopicOrPartition) {
            self.asked_partitions.remove(partition);
        }
        self.asked_partitions.len() < before
    }

    fn partitions_added(&mut self, request: &Request, codes: Vec<(TopicPartition, ErrorCode)>) -> Pace {
        // An abort does not need these partitions; it only has to know whether the others were added.
        if self.state == State::Aborting && self.drop_gone(&codes) {
            return Pace::Now;
        }
        let refused = || codes.iter().filter(|(_, code)| *code != ErrorCode::None);
        // Errors that apply to the whole request come first.
        for (_, code) in refused() {
            if request.class(*code) != Class::OfPartition {
                let is_concurrent = *code == ErrorCode::ConcurrentTransactions;
                let pace = self.failed(request, &(*code).into());
                return if is_concurrent && self.partitions.is_empty() { Pace::Soon } else { pace };
            }
        }
        let reason = refused().find(|(_, code)| *code != ErrorCode::OperationNotAttempted);
        if let Some((partition, code)) = reason.or_else(|| refused().next()) {
            let text =
                format!("partition {partition} cannot be added to the transaction: {}", code.message());
            self.asked_partitions.clear();
            self.abortable(Cause::new(*code, text));
            return Pace::Now;
        }
        for (partition, _) in codes {
            if self.asked_partitions.remove(&partition) {
                self.is_started = true;
                self.partitions.insert(partition);
            }
        }
        // Partitions that the response does not contain are requested again.
        if self.asked_partitions.is_empty() { Pace::Now } else { Pace::Later { elsewhere: false } }
    }

    /// Whether the partition is part of the transaction and the coordinator knows it.
    pub(in crate::producer) fn is_added(&self, partition: &TopicPartition) -> bool {
        self.is_v2 || self.partitions.contains(partition)
    }

    fn offsets_committed(&mut self, request: &Request, codes: Vec<(TopicPartition, ErrorCode)>) -> Pace {
        let mut pace = Pace::Now;
        for (partition, code) in codes {
            if code == ErrorCode::None {
                if let Some(pending) = self.offsets.front_mut() {
                    pending.offsets.retain(|(wanted, _)| *wanted != partition);
                }
                continue;
            }
            let next = self.failed(request, &code.into());
            if !matches!(next, Pace::Later { .. }) {
                return next;
            }
            if !matches!(pace, Pace::Later { elsewhere: true }) {
                pace = next;
            }
        }
        let is_done = |pending: &mut PendingOffsets| pending.offsets.is_empty();
        if let Some(done) = self.offsets.pop_front_if(is_done) {
            done.completion.complete(Ok(()));
            return Pace::Now;
        }
        // Partitions that the response does not contain are requested again.
        if pace == Pace::Now { Pace::Later { elsewhere: false } } else { pace }
    }

    fn failed(&mut self, request: &Request, error: &ClientError) -> Pace {
        let cause = Cause::new(error.code(), error);
        let class = match error {
            ClientError::Api(error) => request.class(error.code),
            error if error.is_retriable() => Class::Retry,
            // The host names may be resolvable when the user tries again.
            ClientError::Unresolvable(_) => Class::Uninitialized,
            _ => Class::Fatal,
        };
        match class {
            Class::Retry => return Pace::Later { elsewhere: false },
            Class::RetryElsewhere => return Pace::Later { elsewhere: true },
            _ => self.asked_partitions.clear(),
        }
        match class {
            // If the abort fails, there is no way to recover.
            _ if self.state == State::Aborting
                && matches!(request, Request::End { .. })
                && class != Class::Fenced =>
            {
                self.fail(TransactionError::Fatal(cause));
            }
            Class::Uninitialized => self.uninitialized(cause),
            Class::Abortable => self.abortable(cause),
            Class::AbortableWithBump => self.abortable_if_possible(cause),
            Class::Fenced => {
                let transactional_id = self.transactional_id.clone();
                self.fail(TransactionError::Fenced { transactional_id });
            }
            _ => self.fail(TransactionError::Fatal(cause)),
        }
        Pace::Now
    }

    /// The producer is not initialized, but the user may try again.
    fn uninitialized(&mut self, cause: Cause) {
        self.set_state(State::Uninitialized);
        self.finish_all(&TransactionError::NotInitialized(cause));
    }
}
