//! Producer ids, which another part of the node allocates, and the requests that wait for one.

use std::collections::VecDeque;

use ottla_coordinator::{Now, Token};
use ottla_record::ProducerId;
use ottla_wire::ErrorCode;

use super::TransactionCoordinator;
use super::end_txn::EndTxn;
use super::init_producer_id::Initializing;
use super::transaction::Refusal;
use crate::outcome::{Outcome, Reply};

/// The most requests that wait for a producer id at a time. Further ones are answered with a retriable error, as Kafka answers
/// all of them.
const PARKED_MAX: usize = 1000;

/// A request that waits for a producer id.
#[derive(Debug)]
pub(super) enum ParkedRequest {
    InitProducerId(Initializing, Token),
    EndTxn(EndTxn, Token),
}

impl ParkedRequest {
    pub(super) fn into_failure(self, error: ErrorCode) -> Reply {
        match self {
            Self::InitProducerId(request, token) => Reply { token, response: request.error(error) },
            Self::EndTxn(request, token) => Reply { token, response: request.error(error) },
        }
    }
}

impl TransactionCoordinator {
    /// Delivers a producer id that an [`Outcome`] asked for, or the error that prevented it.
    ///
    /// The id must not be used elsewhere. If no request needs it now, a later one will get it.
    pub fn handle_producer_id(&mut self, now: Now, producer_id: Result<ProducerId, ErrorCode>) -> Outcome {
        self.producer_ids_coming = self.producer_ids_coming.saturating_sub(1);
        let parked = self.parked.pop_front();
        match producer_id {
            Ok(id) => {
                self.spare_producer_ids.push_back(id);
                // The request is decided again, as the state may have changed meanwhile.
                match parked {
                    Some(ParkedRequest::InitProducerId(request, token)) => {
                        self.initialize(now, request, token)
                    }
                    Some(ParkedRequest::EndTxn(request, token)) => self.end(now, request, token),
                    None => {}
                }
            }
            Err(error) => {
                tracing::warn!(%error, "cannot allocate a producer id");
                self.outcome.replies.extend(parked.map(|parked| parked.into_failure(error)));
            }
        }
        self.take_outcome()
    }

    /// Makes a request wait for a producer id.
    pub(super) fn park(&mut self, parked: ParkedRequest) {
        if self.parked.len() >= PARKED_MAX {
            let reply = parked.into_failure(ErrorCode::CoordinatorLoadInProgress);
            self.outcome.replies.push(reply);
            return;
        }
        self.parked.push_back(parked);
        self.want_producer_id();
    }

    pub(super) fn want_producer_id(&mut self) {
        self.producer_ids_coming += 1;
        self.outcome.producer_ids_wanted += 1;
    }
}

pub(super) fn take_producer_id(spare: &mut VecDeque<ProducerId>) -> Result<ProducerId, Refusal> {
    spare.pop_front().ok_or(Refusal::NeedsProducerId)
}
