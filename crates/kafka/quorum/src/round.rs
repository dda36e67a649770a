//! A round: decisions of the controller that share one append and one sync.

use std::time::Duration;

use ottla_controller::image::Provenance;
use ottla_controller::{Controller, VersionedRecord};
use ottla_raft::BatchPlace;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::api::ResponseBody;
use tokio::sync::oneshot;

use super::MetadataFailure;
use super::framing::{BATCH_BYTES_MAX, MetadataBatches};

/// Maximum number of records in a batch if the decision is not atomic.
const SPLIT_RECORDS: usize = 1000;

/// The reply to a request from within this node.
#[derive(Debug)]
pub(crate) enum Reply {
    Response(Box<ResponseBody>),
    /// The records of the request do not fit into one batch of the metadata log.
    TooLarge,
}

/// What a response waits for after the commit of its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Await {
    /// Nothing. The requester is a node, which learns of changes from the log. It would be fenced, or its partitions
    /// would stand still, if it had to wait for the disks of this node's broker.
    Nothing,
    /// That this node has published the records, so that the requester finds their effects here.
    Publication,
    /// The same, but not for long. The requester is a client of another broker, which may or may not come here next.
    BriefPublication,
}

/// A response that is sent once its records are committed.
#[derive(Debug)]
pub(crate) struct PendingResponse {
    pub(super) to: oneshot::Sender<Reply>,
    pub(super) response: ResponseBody,
    pub(super) awaits: Await,
}

impl PendingResponse {
    /// Whether the registration of this node waits for it. It sends its requests one after another.
    pub(crate) const fn is_for_registration(&self) -> bool {
        matches!(self.response, ResponseBody::BrokerHeartbeat(_))
    }

    /// Sends the response after `limit`, or as soon as the returned one is sent in its place. Needs a runtime.
    pub(super) fn sent_within(self, limit: Duration) -> Self {
        let (to, published) = oneshot::channel();
        let stand_in = Self { to, response: ResponseBody::Envelope(Default::default()), awaits: self.awaits };
        tokio::spawn(async move {
            let _ = tokio::time::timeout(limit, published).await;
            self.send();
        });
        stand_in
    }

    /// Sends the response, if the requester still waits.
    pub(crate) fn send(self) {
        let _ = self.to.send(Reply::Response(Box::new(self.response)));
    }
}

/// The records of a decision, which are not committed yet, and the response.
pub(super) struct Decision {
    pub(super) records: Vec<VersionedRecord>,
    pub(super) atomic: bool,
    /// `None` if no request has caused the decision.
    pub(super) answer: Option<PendingResponse>,
}

/// Decisions that share one append. The controller has replayed them already.
pub(super) struct Round {
    epoch: LeaderEpoch,
    timestamp: Timestamp,
    batches: MetadataBatches,
    answers: Vec<PendingResponse>,
}

impl Round {
    pub(super) fn new(place: BatchPlace) -> Self {
        let BatchPlace { epoch, timestamp, .. } = place;
        let batches = MetadataBatches::new(place);
        Self { epoch, timestamp, batches, answers: Vec::new() }
    }

    /// The offset of the next record.
    pub(super) fn next_offset(&self) -> Offset {
        self.batches.next_offset()
    }

    /// Whether there is nothing to append.
    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Whether the round must be appended before more decisions.
    pub(super) fn is_full(&self) -> bool {
        self.batches.uncompressed_size() >= BATCH_BYTES_MAX
    }

    /// Adds a decision and replays it in the controller. One whose records are too large is refused.
    pub(super) fn add(
        &mut self,
        decision: Decision,
        controller: &mut Controller,
    ) -> Result<(), MetadataFailure> {
        let Decision { records, atomic, answer } = decision;
        let together = if atomic { records.len().max(1) } else { SPLIT_RECORDS };
        let first = self.next_offset();
        let pushed = records.chunks(together).try_for_each(|chunk| self.batches.push(chunk));
        let count = usize::try_from(self.next_offset() - first).unwrap_or(0);
        for (offset, record) in (first.0..).zip(records).take(count) {
            let provenance =
                Provenance { offset: Offset(offset), epoch: self.epoch, timestamp: self.timestamp };
            controller
                .replay(provenance, &record.record)
                .map_err(|source| MetadataFailure::Replay { offset: provenance.offset, source })?;
        }
        match pushed {
            Ok(()) => self.answers.extend(answer),
            Err(error) => {
                tracing::error!(%error, "cannot write the controller's records to the metadata log");
                if let Some(answer) = answer {
                    let _ = answer.to.send(Reply::TooLarge);
                }
            }
        }
        Ok(())
    }

    /// Takes the batches to append.
    pub(super) fn take_bytes(&mut self) -> Vec<u8> {
        self.batches.take_bytes()
    }

    /// The responses to the requests of this round.
    pub(super) fn into_answers(self) -> impl Iterator<Item = PendingResponse> {
        self.answers.into_iter()
    }
}
