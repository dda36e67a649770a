//! Orders to erase records, the nodes' reports about them, and what must be gone.
//!
//! The logs keep the records, as if their own erasure were slow. So a leader must filter all that it copies.

use std::sync::Arc;

use ottla_forget::{Offsets, Run};
use ottla_record::{Decompressor, LeaderEpoch, Offset};
use ottla_tiered::{ErasureView, SegmentState};

use super::Plant;
use super::truth::{Batch, Content};
use super::world::{Image, NODES, World, text};

/// An order for the current topic.
#[derive(Debug)]
pub(super) struct Order {
    /// The first image that has it.
    image: usize,
    offsets: Offsets,
    /// The random front of each record's value.
    marks: Vec<[u8; 8]>,
    /// Which nodes have reported it as done at some time.
    reported: [bool; NODES],
}

impl Order {
    fn is_in(&self, bytes: &[u8]) -> bool {
        bytes.windows(8).any(|window| self.marks.iter().any(|mark| mark == window))
    }
}

/// The offset, timestamp and value of each record.
fn records_of(bytes: &[u8]) -> Result<Vec<(i64, i64, Vec<u8>)>, String> {
    let (batch, mut decompressor) =
        (ottla_record::Batch::parse(bytes).map_err(text)?, Decompressor::with_limit(1 << 20));
    batch.verify().map_err(text)?;
    let records = batch.records(&mut decompressor).map_err(text)?;
    records
        .map(|record| {
            record
                .map(|record| {
                    (record.offset.0, record.timestamp.0, record.value.unwrap_or_default().to_vec())
                })
                .map_err(text)
        })
        .collect()
}

/// Checks a batch that may lack erased records. Returns whether it does.
pub(super) fn check_filtered(bytes: &[u8], batch: &Batch, erased: &Offsets) -> Result<bool, String> {
    let header = |bytes| {
        let batch = ottla_record::Batch::parse(bytes).map_err(text)?;
        Ok::<_, String>((
            batch.base_offset,
            batch.last_offset(),
            batch.partition_leader_epoch,
            batch.producer_id,
            batch.base_sequence,
            batch.attributes,
        ))
    };
    let (found, mut expected) = (records_of(bytes)?, records_of(&batch.bytes)?);
    expected.retain(|record| {
        found.contains(record) || !erased.contains(Offset(record.0), LeaderEpoch(batch.epoch))
    });
    if found != expected || header(bytes)? != header(&batch.bytes)? {
        return Err(format!("the batch at offset {} has lost more than erased records", batch.base));
    }
    Ok(found.len() < batch.timestamps.len())
}

impl World {
    /// Erases some acknowledged records.
    pub(super) fn order_erasure(&mut self) -> Result<(), String> {
        let batches = self.truth.below(self.truth.acknowledged);
        let batches: Vec<_> = batches.iter().filter(|batch| batch.content != Content::Marker).collect();
        if batches.is_empty() {
            return Ok(());
        }
        let (mut runs, mut marks) = (Vec::new(), Vec::new());
        for _ in 0..self.dice.between(1, 4) {
            let batch = self.dice.pick(&batches);
            let (offset, _, value) = self.dice.pick(&records_of(&batch.bytes)?).clone();
            runs.push(Run::of_record(Offset(offset), LeaderEpoch(batch.epoch)));
            marks.extend(value.first_chunk::<8>());
        }
        let offsets = Offsets::from_iter(runs);
        self.note(|| format!("erase {offsets:?}"));
        let erased = Arc::new(self.newest().erased.union(&offsets));
        self.orders.push(Order { image: self.images.len(), offsets, marks, reported: [false; NODES] });
        self.publish(Image { erased, ..self.newest().clone() });
        Ok(())
    }

    /// Asks a node about the orders that it knows. Returns whether it reports all orders as done.
    pub(super) fn report_erasures(&mut self, node: usize) -> bool {
        let (own, partition) = (&self.nodes[node], self.partition());
        let Some(number) = own.image.filter(|_| own.is_ready && !self.orders.is_empty()) else {
            return self.orders.is_empty();
        };
        let (image, mut catalog) = (&self.images[number], own.catalog.clone());
        if self.plant == Some(Plant::ErasureReportedEarly) {
            for segment in catalog.segments(partition).iter() {
                catalog.apply(&segment.update(SegmentState::DeleteFinished, 0, self.now()));
            }
        }
        let (segments, tiering) = (catalog.segments(partition), image.config.tiering);
        let view =
            ErasureView { partition, segments: &segments, erased: &image.erased, tiering, cache: &own.cache };
        let mut are_done = true;
        for order in &mut self.orders {
            let is_done = order.image <= number && view.progress(&order.offsets).is_done;
            self.stats.erasures += u64::from(
                is_done
                    && !order.reported[node]
                    && order.reported.iter().filter(|done| **done).count() == NODES - 1,
            );
            order.reported[node] |= is_done;
            are_done &= is_done;
        }
        are_done
    }

    /// Checks that no object has the records of an order that all nodes have reported as done.
    pub(super) fn check_erased(&self) -> Result<(), String> {
        let done: Vec<_> = self.orders.iter().filter(|order| order.reported == [true; NODES]).collect();
        for (key, bytes) in &self.store.objects {
            if key.ends_with(".log")
                && !self.store.is_late(key)
                && done.iter().any(|order| order.is_in(bytes))
            {
                return Err(format!("{key} has an erased record"));
            }
        }
        Ok(())
    }

    /// Checks that no file of a node's cache has an erased record.
    pub(super) fn check_cache_erased(&self, node: usize) -> Result<(), String> {
        let files = self.nodes[node].cached_files().map_err(text)?;
        match files.iter().any(|bytes| self.orders.iter().any(|order| order.is_in(bytes))) {
            true => Err(format!("the cache of node {node} has an erased record")),
            false => Ok(()),
        }
    }
}
