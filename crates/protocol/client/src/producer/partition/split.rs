//! Splits batches that are too large for the broker, or of which it refuses some records.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_record::{Batch as RecordBatch, BatchBuilder, Decompressor};

use super::{Batches, Rules, Settled};
use crate::producer::batch::{Batch, Contents, Sequence};
use crate::producer::delivery::{BatchFailure, BatchResult, Outcome, Run};
use crate::producer::error::ProduceError;

impl Batches {
    /// Replaces a batch that is too large for the broker by several smaller ones.
    pub(super) fn split(&mut self, position: usize, rules: &Rules) -> Settled {
        let Some(batch) = self.in_flight.remove(position) else { return Settled::Gone };
        let target = match batch.is_split || batch.uncompressed <= rules.batch_size {
            true => batch.record_size_max.max(batch.uncompressed / 2),
            false => rules.batch_size,
        };
        self.replace(position, batch, target, &BTreeMap::new(), rules).unwrap_or(Settled::Split)
    }

    /// Fails the records of a batch that the broker has named, and sends the others again. They would be refused for no fault of theirs.
    pub(super) fn sort_out(&mut self, position: usize, failure: BatchFailure, rules: &Rules) -> Settled {
        let Some(batch) = self.in_flight.remove(position) else { return Settled::Gone };
        let refused: BTreeMap<_, _> = failure.records.into_iter().collect();
        // Behind a batch with an unknown fate, the broker's refusal of the gap asks for the new epoch later.
        self.needs_reset |= rules.is_idempotent && position == 0;
        self.has_gap |= rules.is_idempotent;
        self.replace(position, batch, usize::MAX, &refused, rules)
            .unwrap_or(Settled::SortedOut(refused.len()))
    }

    /// Takes the invalid records out of a transaction's oldest batches, and returns how many records have failed. A transaction keeps its
    /// epoch, so the later records take over the sequence numbers. That is safe only once brokers have refused all requests with the old ones.
    pub(in crate::producer) fn skip_invalid(&mut self, rules: &Rules) -> usize {
        let mut failed = 0;
        while self.on_wire == 0
            && let Some(failure) = self.in_flight.front_mut().and_then(|batch| batch.invalid.take())
        {
            let Batch { records, is_written, sequence, .. } = self.in_flight[0];
            let lost = self.in_flight.iter().find_map(|batch| batch.lost.as_deref().cloned());
            if is_written || lost.is_some() {
                // A late request could be written in place of other records. The abort brings a new epoch, which fences it.
                self.fail(0, lost.map_or(*failure, |error| ProduceError::Lost(error).into()), rules);
                failed += records as usize;
                continue;
            }
            let Some(batch) = self.in_flight.pop_front() else { break };
            let refused: BTreeMap<_, _> = failure.records.into_iter().collect();
            if self.replace(0, batch, usize::MAX, &refused, rules).is_some() {
                failed += records as usize;
            } else if let Some(sequence) = sequence {
                failed += refused.len();
                self.renumber(sequence);
            }
        }
        failed
    }

    /// Puts the parts of a batch in its place, and fails the refused records. Returns what has happened if there are no parts.
    fn replace(
        &mut self,
        mut position: usize,
        batch: Batch,
        target: usize,
        refused: &BTreeMap<i32, ProduceError>,
        rules: &Rules,
    ) -> Option<Settled> {
        let (parts, runs) = match self.parts_of(&batch, target, refused, rules) {
            Ok(split) => split,
            Err(error) => {
                let error = ProduceError::Build(error);
                self.note_failure(&error, false, rules);
                batch.result.complete(Outcome::Failed(error.into()));
                return Some(Settled::Failed);
            }
        };
        let mut memory = batch.memory;
        for mut part in parts {
            part.memory = memory.take();
            self.in_flight.insert(position, part);
            position += 1;
        }
        batch.result.complete(Outcome::Split(runs));
        None
    }

    /// The parts with the records that are not refused, and where each record is. Parts are sent one by one, so a refused record
    /// does not end one.
    fn parts_of(
        &mut self,
        batch: &Batch,
        target: usize,
        refused: &BTreeMap<i32, ProduceError>,
        rules: &Rules,
    ) -> Result<(Vec<Batch>, Vec<Run>), String> {
        let Contents::Built(bytes) = &batch.contents else { return Err("its bytes are gone".to_owned()) };
        let whole = RecordBatch::parse(bytes).map_err(|error| error.to_string())?;
        let mut decompressor = Decompressor::with_limit(batch.uncompressed);
        let records = whole.records(&mut decompressor).map_err(|error| error.to_string())?;
        let settings = rules.batch_settings();
        let (mut parts, mut runs): (Vec<Batch>, Vec<Run>) = (Vec::new(), Vec::new());
        for (index, record) in (0..).zip(records) {
            let record = record.map_err(|error| error.to_string())?;
            if let Some(error) = refused.get(&index) {
                let part = BatchResult::new(batch.result.topic.clone(), batch.result.partition);
                part.complete(Outcome::Failed(error.clone().into()));
                runs.push(Run { first: index, first_in_part: 0, part });
                continue;
            }
            let size = record_size(&record);
            let fits = |part: &Batch| part.uncompressed + size <= target;
            if !parts.last().is_some_and(fits) {
                let mut part = self.batch(batch.created, BatchBuilder::new(settings), target);
                part.is_split = true;
                part.is_full = true;
                part.attempts = batch.attempts;
                part.is_written = batch.is_written;
                part.lost.clone_from(&batch.lost);
                // The parts count as in flight, but are due at once.
                part.retry_at = Some(batch.created);
                parts.push(part);
            }
            let Some(part) = parts.last_mut() else { continue };
            if !runs.last().is_some_and(|run| Arc::ptr_eq(&run.part, &part.result)) {
                runs.push(Run { first: index, first_in_part: part.records, part: Arc::clone(&part.result) });
            }
            let Contents::Open(builder) = &mut part.contents else { continue };
            let offset = builder.next_offset();
            builder.append_record_at(offset, &record).map_err(|error| error.to_string())?;
            part.records += 1;
            part.uncompressed = builder.uncompressed_size();
            part.record_size_max = part.record_size_max.max(size);
        }
        if let Some(Sequence { identity, mut first }) = batch.sequence {
            for part in &mut parts {
                part.set_sequence(Sequence { identity, first });
                first = part.next_sequence().unwrap_or(0);
            }
        }
        Ok((parts, runs))
    }
}

/// Estimates the size of a record in another batch.
fn record_size(record: &ottla_record::Record<'_>) -> usize {
    let bytes = |bytes: Option<&[u8]>| 5 + bytes.map_or(0, <[u8]>::len);
    let headers = record.headers.iter().map(|header| bytes(Some(header.key)) + bytes(header.value));
    26 + bytes(record.key) + bytes(record.value) + headers.sum::<usize>()
}
