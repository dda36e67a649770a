//! The acknowledgements for records of one partition.

use std::collections::BTreeMap;

use ottla_wire::api::share_acknowledge::AcknowledgementBatch;

/// The type for an offset without a record.
const GAP: i8 = 0;

/// How a record is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum AcknowledgeType {
    /// The record was processed.
    Accept = 1,
    /// The record is released, so that any member may process it.
    Release = 2,
    /// The record cannot be processed and is not delivered again.
    Reject = 3,
    /// The consumer needs more time: its lock is renewed, and it acknowledges the record later.
    Renew = 4,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Settlement {
    /// The user has the record and has not acknowledged it.
    Open,
    Decided(AcknowledgeType),
    /// There is no record at this offset.
    Gap,
}

/// The acquired records of one partition whose acknowledgements were not sent.
#[derive(Debug, Default)]
pub(super) struct Acknowledgements(BTreeMap<i64, Settlement>);

impl Acknowledgements {
    /// Adds a record that the user gets.
    pub(super) fn open(&mut self, offset: i64) {
        self.0.insert(offset, Settlement::Open);
    }

    /// Adds an offset without a record.
    pub(super) fn gap(&mut self, offset: i64) {
        self.0.insert(offset, Settlement::Gap);
    }

    /// Acknowledges a record that the user does not get.
    pub(super) fn settle(&mut self, offset: i64, decision: AcknowledgeType) {
        self.0.insert(offset, Settlement::Decided(decision));
    }

    /// Acknowledges a record; returns false if the user does not have it.
    pub(super) fn decide(&mut self, offset: i64, decision: AcknowledgeType) -> bool {
        match self.0.get_mut(&offset) {
            None | Some(Settlement::Gap) => false,
            Some(settlement) => {
                *settlement = Settlement::Decided(decision);
                true
            }
        }
    }

    /// Acknowledges all remaining records.
    pub(super) fn decide_rest(&mut self, decision: AcknowledgeType) {
        for settlement in self.0.values_mut().filter(|settlement| **settlement == Settlement::Open) {
            *settlement = Settlement::Decided(decision);
        }
    }

    /// The first record that the user has not acknowledged.
    pub(super) fn first_open(&self) -> Option<i64> {
        self.0.iter().find(|(_, settlement)| **settlement == Settlement::Open).map(|(offset, _)| *offset)
    }

    /// Whether there are acknowledgements to send.
    pub(super) fn is_decided(&self) -> bool {
        self.0.values().any(|settlement| *settlement != Settlement::Open)
    }

    /// Whether locks have to be renewed, which requires a request of its own.
    pub(super) fn renews(&self) -> bool {
        self.0.values().any(|settlement| *settlement == Settlement::Decided(AcknowledgeType::Renew))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes the acknowledgements to send. Records with a renewed lock must be acknowledged again later.
    pub(super) fn take(&mut self) -> Vec<AcknowledgementBatch> {
        let mut batches: Vec<AcknowledgementBatch> = Vec::new();
        self.0.retain(|&offset, settlement| {
            let kind = match *settlement {
                Settlement::Open => return true,
                Settlement::Decided(decision) => decision as i8,
                Settlement::Gap => GAP,
            };
            match batches.last_mut().filter(|batch| batch.last_offset + 1 == offset) {
                Some(batch) => {
                    batch.last_offset = offset;
                    batch.acknowledge_types.push(kind);
                }
                None => batches.push(AcknowledgementBatch {
                    first_offset: offset,
                    last_offset: offset,
                    acknowledge_types: vec![kind],
                    ..AcknowledgementBatch::default()
                }),
            }
            let stays = kind == AcknowledgeType::Renew as i8;
            if stays {
                *settlement = Settlement::Open;
            }
            stays
        });
        for batch in &mut batches {
            // One type applies to the whole batch.
            if batch.acknowledge_types.windows(2).all(|pair| pair[0] == pair[1]) {
                batch.acknowledge_types.truncate(1);
            }
        }
        batches
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(acknowledgements: &mut Acknowledgements) -> Vec<(i64, i64, Vec<i8>)> {
        let batches = acknowledgements.take().into_iter();
        batches.map(|batch| (batch.first_offset, batch.last_offset, batch.acknowledge_types)).collect()
    }

    #[test]
    fn adjacent_offsets_form_one_batch() {
        let mut records = Acknowledgements::default();
        (0..3).chain([7, 8]).for_each(|offset| records.open(offset));
        records.gap(3);
        assert!(records.decide(1, AcknowledgeType::Reject));
        assert!(!records.decide(3, AcknowledgeType::Accept) && !records.decide(9, AcknowledgeType::Accept));
        assert_eq!(records.first_open(), Some(0));
        records.decide_rest(AcknowledgeType::Accept);
        assert_eq!(taken(&mut records), [(0, 3, vec![1, 3, 1, 0]), (7, 8, vec![1])]);
        assert!(records.is_empty());
    }

    #[test]
    fn renewed_record_must_be_acknowledged_again() {
        let mut records = Acknowledgements::default();
        records.open(5);
        records.decide(5, AcknowledgeType::Renew);
        assert!(records.renews());
        assert_eq!(taken(&mut records), [(5, 5, vec![4])]);
        assert_eq!(records.first_open(), Some(5));
        assert!(taken(&mut records).is_empty());
    }
}
