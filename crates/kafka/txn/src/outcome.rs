//! What the coordinator returns after each event.

use ottla_record::{NO_PRODUCER_EPOCH, ProducerId};
use ottla_wire::ErrorCode;
use ottla_wire::api::add_partitions_to_txn::AddPartitionsToTxnResult;
use ottla_wire::api::{describe_transactions, list_transactions};
use ottla_wire::messages::{AddOffsetsToTxnResponse, EndTxnResponse, InitProducerIdResponse};

use crate::marker::MarkersToWrite;
use crate::record::TransactionRecord;

/// Records of transactional ids to append as one batch.
pub type Write = ottla_coordinator::Write<TransactionRecord>;

/// The reply to a request.
pub type Reply = ottla_coordinator::Reply<Response>;

/// What the caller has to do after an event.
#[derive(Debug, Default)]
#[must_use = "replies must leave, records and markers must be written"]
pub struct Outcome {
    /// Replies to send now.
    pub replies: Vec<Reply>,
    /// Batches to append, in this order, before the coordinator handles the next event.
    pub writes: Vec<Write>,
    /// Markers to write. The decision to end their transactions is committed.
    pub markers: Vec<MarkersToWrite>,
    /// How many producer ids are needed, besides those of earlier outcomes. Deliver each with
    /// [`handle_producer_id`](crate::TransactionCoordinator::handle_producer_id).
    pub producer_ids_wanted: usize,
}

/// The response to a request. The caller sets throttle times.
#[derive(Debug, Clone, PartialEq)]
pub enum Response {
    /// To InitProducerId.
    InitProducerId(InitProducerIdResponse),
    /// The part of AddPartitionsToTxn for one transaction.
    AddPartitionsToTxn(AddPartitionsToTxnResult),
    /// To AddOffsetsToTxn.
    AddOffsetsToTxn(AddOffsetsToTxnResponse),
    /// To EndTxn.
    EndTxn(EndTxnResponse),
    /// The part of DescribeTransactions for one coordinator, in the order of the ids.
    DescribeTransactions(Vec<describe_transactions::TransactionState>),
    /// The part of ListTransactions for one coordinator.
    ListTransactions(Vec<list_transactions::TransactionState>),
}

impl Response {
    /// Turns the response into an error, because a write that it depends on failed or the coordinator has moved.
    pub(crate) fn into_failure(self, error: ErrorCode) -> Self {
        match self {
            Self::InitProducerId(_) => Self::InitProducerId(init_producer_id_error(error)),
            Self::AddPartitionsToTxn(mut result) => {
                let topics = result.topic_results.iter_mut();
                topics
                    .flat_map(|topic| &mut topic.results_by_partition)
                    .for_each(|partition| partition.partition_error_code = error.number());
                Self::AddPartitionsToTxn(result)
            }
            Self::AddOffsetsToTxn(_) => Self::AddOffsetsToTxn(add_offsets_to_txn_error(error)),
            Self::EndTxn(_) => Self::EndTxn(end_txn_error(error)),
            // They depend on no write.
            Self::DescribeTransactions(_) | Self::ListTransactions(_) => self,
        }
    }
}

pub(crate) fn init_producer_id_error(error: ErrorCode) -> InitProducerIdResponse {
    InitProducerIdResponse {
        error_code: error.number(),
        producer_id: ProducerId::NONE.0,
        producer_epoch: NO_PRODUCER_EPOCH,
        ..InitProducerIdResponse::default()
    }
}

pub(crate) fn add_offsets_to_txn_error(error: ErrorCode) -> AddOffsetsToTxnResponse {
    AddOffsetsToTxnResponse { error_code: error.number(), ..AddOffsetsToTxnResponse::default() }
}

pub(crate) fn end_txn_error(error: ErrorCode) -> EndTxnResponse {
    EndTxnResponse { error_code: error.number(), ..EndTxnResponse::default() }
}
