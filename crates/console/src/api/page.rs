//! A page of a list or search: the records of all partitions, ordered by time.

use std::collections::{BTreeMap, VecDeque};

use serde_json::{Value, json};

use super::decoder::Decoder;
use super::messages::Selection;
use super::reader::{Missing, Ranges, Reader};
use crate::core::merge::{Dated, Merge, Order, Span};
use crate::core::range::Start;
use crate::server::access::ClusterAccess;
use crate::server::lines::{Ended, Lines};

/// The maximum length of the parameter with the beginning of the next page. Browsers and servers accept URLs of 64 KiB.
const POSITIONS_MAX: usize = 50_000;

/// A page that is being written.
pub(super) struct Page<'a> {
    pub(super) selection: &'a Selection,
    /// Found records that are not written yet.
    pub(super) merge: Merge<Value>,
    /// The number of written records.
    pub(super) found: usize,
    pub(super) missing: Missing,
    /// As in [`Ranges`].
    pending: i64,
}

impl<'a> Page<'a> {
    pub(super) fn new(selection: &'a Selection, ranges: &Ranges) -> Self {
        let is_backward = selection.place.start == Start::Newest && selection.filter.is_open();
        let order = if is_backward { Order::NewestFirst } else { Order::OldestFirst };
        let spans = ranges.units.iter().map(Span::from);
        let mut merge = Merge::new(order, spans);
        if selection.filter.is_open() {
            for (partition, time) in &ranges.times {
                merge.set_bound(*partition, *time);
            }
        }
        Self { selection, merge, found: 0, missing: ranges.missing.clone(), pending: ranges.pending }
    }

    /// Whether the page has as many records as requested.
    pub(super) const fn is_full(&self) -> bool {
        self.found >= self.selection.limit
    }

    /// Writes the records whose order is certain.
    pub(super) async fn write(&mut self, lines: &mut Lines) -> Result<(), Ended> {
        while !self.is_full()
            && let Some(next) = self.merge.next()
        {
            lines.put(&json!({"record": next.record})).await?;
            self.found += 1;
        }
        Ok(())
    }

    /// Writes records from the chosen start forwards, or from the newest one backwards.
    pub(super) async fn list(
        &mut self,
        access: &ClusterAccess,
        mut decoder: Decoder,
        lines: &mut Lines,
    ) -> Result<(), Ended> {
        let mut reader = Reader::new(access, self.selection.place.isolation)?;
        loop {
            self.write(lines).await?;
            let wanted = self.merge.wanted(self.selection.limit - self.found);
            if self.is_full() || wanted.is_empty() {
                return Ok(());
            }
            self.read(&wanted, &mut reader, &mut decoder).await?;
        }
    }

    /// Reads some offsets of some partitions.
    async fn read(
        &mut self,
        spans: &[Span],
        reader: &mut Reader,
        decoder: &mut Decoder,
    ) -> Result<(), Ended> {
        let mut found: BTreeMap<i32, (Span, VecDeque<Dated<Value>>)> =
            spans.iter().map(|span| (span.partition, (*span, VecDeque::new()))).collect();
        // After compaction, a range of offsets may have few records, so large ranges are read. The next range may still have all records.
        let most = 2 * self.selection.limit + 10;
        reader.assign(spans.iter().map(|span| span.of(&self.selection.topic)).collect(), false).await?;
        while !reader.is_done() {
            let round = reader.next().await?;
            for record in round.records.iter() {
                let (offset, time) = (record.offset().0, record.timestamp().0);
                let Some((span, records)) = found.get_mut(&record.partition()) else { continue };
                if (span.first..span.end).contains(&offset) && self.selection.has_time(time) {
                    let record = decoder.read(record).await.to_json(self.selection.bytes_max);
                    records.push_back(Dated { offset, time, record });
                    span.shorten(self.merge.order(), records, most);
                }
            }
            for (partition, reason) in round.silent {
                found.remove(&partition.partition);
                self.leave_out(partition.partition, &reason);
            }
        }
        for (span, records) in found.into_values() {
            self.merge.add(span, records.into());
        }
        Ok(())
    }

    /// Excludes a partition that cannot be read.
    pub(super) fn leave_out(&mut self, partition: i32, reason: &str) {
        self.merge.remove(partition);
        self.missing.insert(partition, reason.to_owned());
    }

    /// The last line of the response.
    pub(super) fn end(&self) -> Value {
        let is_finished = self.merge.is_finished();
        // Keeps the positions of partitions that earlier pages have finished.
        let places = self.selection.place.places.clone().followed_by(self.merge.positions());
        let next = Some(places.to_string());
        // A search in the newest records has no next page.
        let is_window = self.selection.place.start == Start::Newest && !self.selection.filter.is_open();
        let next =
            next.filter(|next| !is_finished && !is_window && !next.is_empty() && next.len() <= POSITIONS_MAX);
        json!({"end": {
            "isAll": is_finished && self.missing.is_empty(),
            "found": self.found,
            "next": next,
            "missing": named(&self.missing),
            "pending": self.pending,
        }})
    }
}

/// Partitions that cannot be read, as JSON.
pub(super) fn named(missing: &Missing) -> Value {
    missing.iter().map(|(partition, reason)| json!({"partition": partition, "reason": reason})).collect()
}
