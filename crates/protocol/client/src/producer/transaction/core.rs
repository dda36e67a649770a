//! The state machine of a transactional producer (KIP-98, KIP-360, KIP-447, KIP-890).
//!
//! Returns the next request and handles its response; does no IO and never reads a clock. There is one request at a time. There
//! are two protocols. With transaction version 1, the producer adds partitions and groups at the coordinator before it writes to
//! them, and the epoch only changes after errors. With version 2, the brokers add them, and each transaction has its own epoch.

mod answers;

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::sync::Arc;

use super::completion::Completion;
use super::error::{Cause, TransactionError};
use super::request::{Offsets, PendingOffsets, Request};
use super::state::{State, TransactionOperation as Operation};
use crate::consumer::ConsumerGroupMetadata;
use crate::producer::batch::Identity;
use crate::topic_partition::TopicPartition;

/// The most queued calls of `send_offsets_to_transaction`; another one is an error.
const PENDING_OFFSETS_MAX: usize = 1000;

/// The state of a transactional producer.
#[derive(Debug)]
pub(in crate::producer) struct Core {
    transactional_id: String,
    state: State,
    identity: Option<Identity>,
    is_v2: bool,
    /// The epoch of the last features that were applied.
    features_epoch: i64,
    /// Whether the coordinator can increment the epoch on request.
    can_bump: bool,
    /// Whether a new epoch must be requested after the transaction.
    needs_bump: bool,
    /// Number of the transaction, starting at 1.
    number: u64,
    /// Whether the coordinator may know about the transaction.
    is_started: bool,
    /// Why the transaction or the producer has failed. Only set in the two error states.
    failure: Option<TransactionError>,
    /// Partitions that have to be added at the coordinator.
    new_partitions: BTreeSet<TopicPartition>,
    /// Partitions of a request without a response, which may or may not be added.
    asked_partitions: BTreeSet<TopicPartition>,
    /// Partitions that were added.
    partitions: HashSet<TopicPartition>,
    init: Option<Arc<Completion>>,
    offsets: VecDeque<PendingOffsets>,
    end: Option<End>,
    /// The operation in progress, whose call waits or has timed out.
    pending: Option<(Operation, Arc<Completion>)>,
}

/// A requested end of the transaction.
#[derive(Debug)]
struct End {
    is_commit: bool,
    is_v2: bool,
    /// Whether all batches are acknowledged or have failed.
    is_drained: bool,
    /// Whether the transaction has ended and only the new epoch is missing.
    is_done: bool,
    completion: Arc<Completion>,
}

/// The next step.
#[derive(Debug, PartialEq)]
pub(in crate::producer) enum Step {
    /// Nothing.
    Idle,
    /// Wait until all batches are acknowledged or have failed, then call [`Core::drained`].
    Drain,
    /// Send this request and pass the result to [`Core::handle`].
    Send(Request),
}

/// When to take the next step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::producer) enum Pace {
    Now,
    /// After the retry backoff, with a new lookup of the coordinator if `elsewhere` is set.
    Later {
        elsewhere: bool,
    },
    /// After a few milliseconds, as the last transaction is still being completed.
    Soon,
}

/// What the cluster supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::producer) struct Observed {
    /// The epoch of the features and their transaction version.
    pub(in crate::producer) features_epoch: i64,
    pub(in crate::producer) transaction_version: i16,
    /// Whether the coordinator can increment the epoch on request.
    pub(in crate::producer) can_bump: bool,
}

impl Core {
    pub(in crate::producer) fn new(transactional_id: String) -> Self {
        Self {
            transactional_id,
            state: State::Uninitialized,
            identity: None,
            is_v2: false,
            features_epoch: -1,
            can_bump: false,
            needs_bump: false,
            number: 0,
            is_started: false,
            failure: None,
            new_partitions: BTreeSet::new(),
            asked_partitions: BTreeSet::new(),
            partitions: HashSet::new(),
            init: None,
            offsets: VecDeque::new(),
            end: None,
            pending: None,
        }
    }

    pub(in crate::producer) fn identity(&self) -> Option<Identity> {
        self.identity
    }

    /// Whether the transaction uses version 2.
    pub(in crate::producer) fn is_v2(&self) -> bool {
        self.is_v2
    }

    /// Whether a transaction is open or being ended.
    pub(in crate::producer) fn is_ongoing(&self) -> bool {
        matches!(self.state, State::InTransaction | State::AbortableError) || self.state.is_completing()
    }

    /// The number of the open transaction; 0 if there is none.
    pub(in crate::producer) fn open_number(&self) -> u64 {
        if self.state == State::InTransaction { self.number } else { 0 }
    }

    /// The fatal error of the producer.
    pub(in crate::producer) fn fatal(&self) -> Option<&TransactionError> {
        self.failure.as_ref().filter(|_| self.state == State::FatalError)
    }

    /// Why batches that were never sent must fail.
    pub(in crate::producer) fn unsent_failure(&self) -> Option<UnsentFailure> {
        match self.state {
            State::AbortableError => self.failure.clone().map(UnsentFailure::Failed),
            State::Aborting => Some(UnsentFailure::Aborted),
            _ => None,
        }
    }

    /// Requests the first identity.
    pub(in crate::producer) fn begin_init(&mut self) -> Result<Arc<Completion>, TransactionError> {
        let operation = Operation::Init;
        if let Some(completion) = self.same_again(operation)? {
            return Ok(completion);
        }
        self.check()?;
        self.become_by(operation, State::Initializing)?;
        let completion = Completion::new();
        self.init = Some(Arc::clone(&completion));
        self.pending = Some((operation, Arc::clone(&completion)));
        Ok(completion)
    }

    pub(in crate::producer) fn begin(&mut self) -> Result<(), TransactionError> {
        let operation = Operation::Begin;
        self.check_pending(operation)?;
        self.check()?;
        self.become_by(operation, State::InTransaction)?;
        self.number += 1;
        Ok(())
    }

    /// Starts to end the transaction, with the current features of the cluster.
    pub(in crate::producer) fn begin_end(
        &mut self,
        is_commit: bool,
        observed: Option<Observed>,
    ) -> Result<Arc<Completion>, TransactionError> {
        let (operation, next) = match is_commit {
            true => (Operation::Commit, State::Committing),
            false => (Operation::Abort, State::Aborting),
        };
        if let Some(completion) = self.same_again(operation)? {
            return Ok(completion);
        }
        if is_commit || self.state != State::AbortableError {
            self.check()?;
        }
        self.become_by(operation, next)?;
        if !is_commit {
            self.new_partitions.clear();
            self.drop_offsets();
        }
        let completion = Completion::new();
        let is_v2 = self.is_v2;
        let end =
            End { is_commit, is_v2, is_drained: false, is_done: false, completion: Arc::clone(&completion) };
        self.end = Some(end);
        self.pending = Some((operation, Arc::clone(&completion)));
        if let Some(observed) = observed {
            self.observe(observed);
            // If no transaction end has returned an epoch yet, version 2 starts with a new one.
            self.needs_bump |= !is_v2 && self.is_v2;
        }
        Ok(completion)
    }

    /// Ends an open transaction before the producer is closed: unless its end was requested, it is aborted.
    pub(in crate::producer) fn finish(
        &mut self,
        observed: Option<Observed>,
    ) -> Result<Option<Arc<Completion>>, TransactionError> {
        if let Some(end) = &self.end {
            return Ok(Some(Arc::clone(&end.completion)));
        }
        if !self.is_ongoing() {
            return Ok(None);
        }
        self.begin_end(false, observed).map(Some)
    }

    /// Adds offsets of a group to the transaction.
    pub(in crate::producer) fn send_offsets(
        &mut self,
        offsets: Offsets,
        group: ConsumerGroupMetadata,
    ) -> Result<Arc<Completion>, TransactionError> {
        let operation = Operation::SendOffsets;
        self.check_pending(operation)?;
        self.check()?;
        if self.state != State::InTransaction {
            return Err(self.wrong_state(operation));
        }
        if self.offsets.len() >= PENDING_OFFSETS_MAX {
            let error = format!(
                "{PENDING_OFFSETS_MAX} calls of {operation} are in progress; wait for them to complete"
            );
            return Err(TransactionError::Invalid(error));
        }
        let completion = Completion::new();
        let is_v2 = self.is_v2;
        self.is_started |= is_v2;
        let pending =
            PendingOffsets { group, offsets, is_v2, is_added: is_v2, completion: Arc::clone(&completion) };
        self.offsets.push_back(pending);
        Ok(completion)
    }

    /// Adds a partition to the transaction. Returns whether its batches have to wait until the coordinator has added it.
    pub(in crate::producer) fn enlist(
        &mut self,
        partition: TopicPartition,
    ) -> Result<bool, TransactionError> {
        let operation = Operation::Send;
        self.check_pending(operation)?;
        self.check()?;
        if self.state != State::InTransaction {
            return Err(self.wrong_state(operation));
        }
        if self.is_v2 || self.partitions.contains(&partition) {
            return Ok(false);
        }
        self.new_partitions.insert(partition);
        Ok(true)
    }

    /// The next step. `has_records` says whether records were sent in the transaction.
    pub(in crate::producer) fn step(&mut self, has_records: bool) -> Step {
        if self.failure.is_some() {
            return Step::Idle;
        }
        match self.next_request() {
            Some(request) => Step::Send(request),
            None => self.next_of_end(has_records),
        }
    }

    fn next_request(&mut self) -> Option<Request> {
        if self.init.is_some() {
            return Some(Request::Init { current: None });
        }
        let identity = self.identity?;
        self.asked_partitions.append(&mut self.new_partitions);
        if !self.asked_partitions.is_empty() {
            let partitions = self.asked_partitions.iter().cloned().collect();
            return Some(Request::AddPartitions { identity, partitions });
        }
        let pending = self.offsets.front()?;
        let group = pending.group.clone();
        Some(match pending.is_added {
            false => Request::AddOffsets { identity, group_id: group.group_id },
            true => {
                let offsets = pending.offsets.clone();
                Request::CommitOffsets { identity, is_v2: pending.is_v2, group, offsets }
            }
        })
    }

    fn next_of_end(&mut self, has_records: bool) -> Step {
        let (Some(end), Some(identity)) = (&self.end, self.identity) else { return Step::Idle };
        if end.is_done {
            return Step::Send(Request::Init { current: Some(identity) });
        }
        if !end.is_drained {
            return Step::Drain;
        }
        // The coordinator does not know a transaction to which nothing was written.
        let is_known = self.is_started || (end.is_v2 && has_records);
        if !is_known {
            self.ended();
            return self.step(false);
        }
        let (is_v2, is_commit) = (end.is_v2, end.is_commit);
        Step::Send(Request::End { identity, is_v2, is_commit })
    }

    /// All batches of the ending transaction are acknowledged or have failed.
    pub(in crate::producer) fn drained(&mut self) {
        if let Some(end) = &mut self.end {
            end.is_drained = true;
        }
    }

    /// Applies what the cluster supports.
    pub(in crate::producer) fn observe(&mut self, observed: Observed) {
        self.can_bump = observed.can_bump;
        if observed.features_epoch > self.features_epoch {
            self.features_epoch = observed.features_epoch;
            self.is_v2 = observed.transaction_version >= 2;
        }
    }

    /// The sequence numbers are unknown, so the producer needs a new epoch to continue.
    fn abortable_if_possible(&mut self, cause: Cause) {
        if !self.is_v2 && !self.can_bump {
            return self.fail(TransactionError::Fatal(cause));
        }
        self.needs_bump |= !self.is_v2;
        self.abortable(cause);
    }

    /// The transaction can only be aborted. Does nothing if it is being aborted.
    fn abortable(&mut self, cause: Cause) {
        let error = TransactionError::Abortable(cause);
        if self.state == State::Aborting {
            tracing::debug!(%error, "a request failed while the transaction was being aborted");
            self.fail_offsets(&error);
            return;
        }
        if !self.state.may_become(State::AbortableError) {
            return self.fail(error);
        }
        self.set_state(State::AbortableError);
        self.finish_all(&error);
        self.failure.get_or_insert(error);
    }

    /// The producer has failed for good.
    pub(in crate::producer) fn fail(&mut self, error: TransactionError) {
        let error = match error {
            TransactionError::Abortable(cause) => TransactionError::Fatal(cause),
            error => error,
        };
        if self.state == State::FatalError {
            return;
        }
        if matches!(error, TransactionError::Closed) {
            tracing::debug!(transactional_id = self.transactional_id, "the producer is closed");
        } else {
            tracing::error!(transactional_id = self.transactional_id, %error, "the producer cannot continue");
        }
        self.set_state(State::FatalError);
        self.finish_all(&error);
        self.failure = Some(error);
    }

    fn finish_all(&mut self, error: &TransactionError) {
        self.fail_offsets(error);
        self.new_partitions.clear();
        let end = self.end.take().map(|end| end.completion);
        for completion in self.init.take().into_iter().chain(end) {
            completion.complete(Err(error.clone()));
        }
    }

    fn fail_offsets(&mut self, error: &TransactionError) {
        for pending in self.offsets.drain(..) {
            pending.completion.complete(Err(error.clone()));
        }
    }

    fn set_state(&mut self, next: State) {
        assert!(self.state.may_become(next), "a transaction cannot go from `{}` to `{next}`", self.state);
        tracing::debug!(transactional_id = self.transactional_id, from = %self.state, to = %next, "transaction");
        self.state = next;
        if next != State::AbortableError {
            self.failure = None;
        }
    }

    /// Changes the state for an operation of the user, if that is allowed.
    fn become_by(&mut self, operation: Operation, next: State) -> Result<(), TransactionError> {
        if !self.state.may_become(next) {
            return Err(self.wrong_state(operation));
        }
        self.set_state(next);
        Ok(())
    }

    fn wrong_state(&self, operation: Operation) -> TransactionError {
        TransactionError::WrongState { operation, state: self.state.to_string() }
    }

    /// The error that prevents everything except an abort.
    fn check(&self) -> Result<(), TransactionError> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    fn pending_operation(&self) -> Option<Operation> {
        self.pending
            .as_ref()
            .filter(|(_, completion)| !completion.is_reported())
            .map(|(operation, _)| *operation)
    }

    /// The operation in progress, if it is the same one; another one is an error.
    fn same_again(&mut self, operation: Operation) -> Result<Option<Arc<Completion>>, TransactionError> {
        match self.pending_operation() {
            Some(pending) if pending != operation => {
                return Err(TransactionError::Pending { operation, pending });
            }
            Some(_) => {}
            None => self.pending = None,
        }
        Ok(self.pending.as_ref().map(|(_, completion)| Arc::clone(completion)))
    }

    /// Fails while another operation is in progress.
    fn check_pending(&self, operation: Operation) -> Result<(), TransactionError> {
        self.pending_operation()
            .map_or(Ok(()), |pending| Err(TransactionError::Pending { operation, pending }))
    }

    /// Checks the invariants.
    #[cfg(test)]
    pub(super) fn invariants(&self) {
        let is_error = matches!(self.state, State::AbortableError | State::FatalError);
        assert_eq!(self.failure.is_some(), is_error, "{:?}", self.state);
        let is_ending =
            self.state.is_completing() || (self.state == State::Initializing && self.init.is_none());
        assert_eq!(self.end.is_some(), is_ending, "{:?}", self.state);
        assert!(self.identity.is_some() || !self.is_ongoing(), "{:?}", self.state);
        assert!(!is_error || (self.offsets.is_empty() && self.new_partitions.is_empty()));
    }

    #[cfg(test)]
    pub(super) fn state(&self) -> State {
        self.state
    }
}

/// Why batches that were never sent must fail.
#[derive(Debug, Clone)]
pub(in crate::producer) enum UnsentFailure {
    /// The transaction has failed.
    Failed(TransactionError),
    /// The user has aborted the transaction.
    Aborted,
}
