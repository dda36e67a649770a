//! The AlterPartition requests of a broker.

use std::collections::BTreeMap;

use ottla_record::{LeaderEpoch, Timestamp};
use ottla_wire::api::alter_partition::{
    AlterPartitionRequest, AlterPartitionResponse, BrokerState, RequestPartitionData, RequestTopicData,
    ResponsePartitionData,
};
use ottla_wire::{ErrorCode, Uuid};

use crate::{CommittedIsr, Proposal};

/// A partition by its topic's id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicIdPartition {
    /// Id of the topic.
    pub topic: Uuid,
    /// Number of the partition.
    pub partition: i32,
}

/// The controller's response to one proposal, for [`Leader::handle_answer`](crate::Leader::handle_answer).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnsweredProposal {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The proposal.
    pub proposal: Proposal,
    /// The current state, or an error.
    pub answer: Result<CommittedIsr, ErrorCode>,
}

/// Time before a retry after an error that does not concern single partitions.
const RETRY_MS: i64 = 50;

/// Combines the proposals of a broker's leaders into AlterPartition requests, with one request in flight.
#[derive(Debug, Clone, Default)]
pub struct IsrUpdates {
    unsent: BTreeMap<TopicIdPartition, Proposal>,
    in_flight: Option<BTreeMap<TopicIdPartition, Proposal>>,
    /// When the next request can be sent.
    due: Option<Timestamp>,
}

impl IsrUpdates {
    /// Adds a proposal. It replaces one of the same partition that was not sent yet.
    pub fn submit(&mut self, partition: TopicIdPartition, proposal: Proposal) {
        self.unsent.insert(partition, proposal);
    }

    /// When the next request can be sent; `None` if there are no proposals, or a request is in flight.
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        let is_idle = self.unsent.is_empty() || self.in_flight.is_some();
        (!is_idle).then(|| self.due.unwrap_or(Timestamp(0)))
    }

    /// The next request to the active controller, if one is due.
    pub fn poll_request(
        &mut self,
        now: Timestamp,
        broker_id: i32,
        broker_epoch: i64,
    ) -> Option<AlterPartitionRequest> {
        self.poll_timeout().filter(|due| *due <= now)?;
        let proposals = std::mem::take(&mut self.unsent);
        let mut topics: Vec<RequestTopicData> = Vec::new();
        for (&TopicIdPartition { topic, partition }, proposal) in &proposals {
            if topics.last().is_none_or(|last| last.topic_id != topic) {
                topics.push(RequestTopicData { topic_id: topic, ..RequestTopicData::default() });
            }
            let data = request_data(partition, proposal, broker_id, broker_epoch);
            topics.last_mut()?.partitions.push(data);
        }
        self.in_flight = Some(proposals);
        Some(AlterPartitionRequest { broker_id, broker_epoch, topics, ..AlterPartitionRequest::default() })
    }

    /// Processes the controller's response.
    pub fn handle_response(
        &mut self,
        now: Timestamp,
        response: &AlterPartitionResponse,
    ) -> Vec<AnsweredProposal> {
        let error = error_code(response.error_code);
        if error != ErrorCode::None {
            tracing::warn!(error = error.name(), "the controller refused an AlterPartition request");
            self.handle_failure(now);
            return Vec::new();
        }
        let mut sent = self.in_flight.take().unwrap_or_default();
        let mut answered = Vec::with_capacity(sent.len());
        for topic in &response.topics {
            for data in &topic.partitions {
                let partition = TopicIdPartition { topic: topic.topic_id, partition: data.partition_index };
                let Some(proposal) = sent.remove(&partition) else { continue };
                answered.push(AnsweredProposal { partition, proposal, answer: answer(data) });
            }
        }
        self.due = None;
        self.keep(sent);
        answered
    }

    /// There was no response, or an error for the whole request. All proposals are sent again later.
    pub fn handle_failure(&mut self, now: Timestamp) {
        let sent = self.in_flight.take().unwrap_or_default();
        self.keep(sent);
        self.due = Some(Timestamp(now.0.saturating_add(RETRY_MS)));
    }

    /// Sends a proposal again that failed for another reason than its content.
    pub fn retry(&mut self, now: Timestamp, partition: TopicIdPartition, proposal: Proposal) {
        self.unsent.entry(partition).or_insert(proposal);
        self.due = Some(Timestamp(now.0.saturating_add(RETRY_MS)));
    }

    /// Keeps proposals for the next request, unless their leaders have made newer ones.
    fn keep(&mut self, proposals: BTreeMap<TopicIdPartition, Proposal>) {
        for (partition, proposal) in proposals {
            self.unsent.entry(partition).or_insert(proposal);
        }
    }
}

fn request_data(
    partition_index: i32,
    proposal: &Proposal,
    broker_id: i32,
    broker_epoch: i64,
) -> RequestPartitionData {
    let state = |replica: &crate::InSyncReplica| BrokerState {
        broker_id: replica.broker,
        broker_epoch: if replica.broker == broker_id { broker_epoch } else { replica.broker_epoch },
        ..BrokerState::default()
    };
    RequestPartitionData {
        partition_index,
        leader_epoch: proposal.leader_epoch.0,
        new_isr_with_epochs: proposal.isr.iter().map(state).collect(),
        partition_epoch: proposal.partition_epoch,
        ..RequestPartitionData::default()
    }
}

fn answer(data: &ResponsePartitionData) -> Result<CommittedIsr, ErrorCode> {
    error_code(data.error_code).into_result()?;
    Ok(CommittedIsr {
        leader_epoch: LeaderEpoch(data.leader_epoch),
        partition_epoch: data.partition_epoch,
        isr: data.isr.clone(),
    })
}

/// An unknown code is treated as an error.
fn error_code(number: i16) -> ErrorCode {
    ErrorCode::from_number(number).unwrap_or(ErrorCode::UnknownServerError)
}
