//! A batch of records on its way to the broker.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_record::{BatchBuilder, BatchMut, ProducerId, increment_sequence};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::delivery::{BatchFailure, BatchResult};
use crate::error::{ApiError, ClientError};

/// A producer id with its epoch (KIP-98).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) producer_id: ProducerId,
    pub(super) epoch: i16,
}

/// The identity and the sequence number of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sequence {
    pub(super) identity: Identity,
    pub(super) first: i32,
}

/// The contents of a batch.
#[derive(Debug)]
pub(super) enum Contents {
    /// Records are still appended, or not compressed yet.
    Open(BatchBuilder),
    /// The sender is building the batch.
    Lent,
    /// The encoded batch.
    Built(Bytes),
}

/// A batch of records on its way to the broker.
#[derive(Debug)]
pub(super) struct Batch {
    /// Identifies the batch within the partition; later ones have higher numbers.
    pub(super) number: u64,
    pub(super) contents: Contents,
    pub(super) result: Arc<BatchResult>,
    pub(super) created: Instant,
    /// The most bytes before compression.
    pub(super) limit: usize,
    pub(super) records: i32,
    pub(super) uncompressed: usize,
    pub(super) record_size_max: usize,
    /// Whether no further record is appended.
    pub(super) is_full: bool,
    /// Whether it is a part of a batch that was too large.
    pub(super) is_split: bool,
    pub(super) attempts: u32,
    /// The last error of the broker, if there was one.
    pub(super) refusal: Option<ApiError>,
    /// The refusal of records that its transaction skips. The batch waits until it is the oldest and none is on the wire.
    pub(super) invalid: Option<Box<BatchFailure>>,
    /// Why an attempt got no response, if one did not. That request may still reach a broker.
    pub(super) lost: Option<Box<ClientError>>,
    pub(super) retry_at: Option<Instant>,
    pub(super) sequence: Option<Sequence>,
    pub(super) is_on_wire: bool,
    /// Whether a later batch was acknowledged. Then the brokers must have this one, too, even without a response.
    pub(super) is_written: bool,
    /// The buffer memory that it uses.
    pub(super) memory: Option<OwnedSemaphorePermit>,
}

impl Batch {
    pub(super) fn is_expired(&self, now: Instant, delivery_timeout: Duration) -> bool {
        now.saturating_duration_since(self.created) >= delivery_timeout
    }

    /// Whether it may be sent now, even if it is not full.
    pub(super) fn is_due(&self, now: Instant, linger: Duration) -> bool {
        match self.retry_at {
            Some(retry_at) => now >= retry_at,
            None => self.is_full || now.saturating_duration_since(self.created) >= linger,
        }
    }

    /// When it may be sent even if it is not full.
    pub(super) fn due(&self, linger: Duration) -> Instant {
        self.retry_at.unwrap_or(self.created + linger)
    }

    /// Sets the identity and the sequence number, also in the encoded batch.
    pub(super) fn set_sequence(&mut self, sequence: Sequence) {
        self.sequence = Some(sequence);
        if let Contents::Built(bytes) = &mut self.contents {
            *bytes = with_sequence(bytes, sequence);
        }
    }

    /// The sequence number of the next batch.
    pub(super) fn next_sequence(&self) -> Option<i32> {
        self.sequence.map(|sequence| increment_sequence(sequence.first, self.records))
    }
}

/// The encoded batch with another identity and sequence number.
pub(super) fn with_sequence(bytes: &Bytes, sequence: Sequence) -> Bytes {
    let mut bytes = bytes.to_vec();
    if let Ok(mut batch) = BatchMut::parse(&mut bytes) {
        batch.set_producer(sequence.identity.producer_id, sequence.identity.epoch);
        batch.set_base_sequence(sequence.first);
    }
    bytes.into()
}
