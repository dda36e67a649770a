//! Finds the last records of partitions. Offsets do not count them: markers, aborted transactions, compaction and erasure
//! leave offsets without a record.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use ottla_client::consumer::{Consumer, ConsumerError};
use ottla_record::Offset;

use super::POLL_TIMEOUT;
use super::start::Offsets;

/// The offset of each partition from which `count` records follow, or all that it has.
pub(super) async fn starts(
    consumer: &mut Consumer,
    count: i64,
    beginnings: &Offsets,
    ends: &Offsets,
) -> Result<Offsets, ConsumerError> {
    let mut starts = Offsets::new();
    let mut searches = BTreeMap::new();
    for (partition, end) in ends {
        searches
            .insert(partition.clone(), Search::new(beginnings.get(partition).unwrap_or(end).0..end.0, count));
    }
    loop {
        searches.retain(|partition, search| {
            let start = search.step_back();
            starts.extend(start.map(|start| (partition.clone(), Offset(start))));
            start.is_none()
        });
        if searches.is_empty() {
            return Ok(starts);
        }
        let mut unread: Vec<_> = searches.keys().cloned().collect();
        consumer.assign(unread.clone()).await?;
        for (partition, search) in &searches {
            consumer.seek(partition, Offset(search.window.start))?;
        }
        while !unread.is_empty() {
            for records in consumer.poll(POLL_TIMEOUT).await?.partitions() {
                if let Some(search) = searches.get_mut(records.partition()) {
                    records.iter().for_each(|record| search.add(record.offset().0));
                }
            }
            for partition in std::mem::take(&mut unread) {
                if consumer.position(&partition).await?.0 < searches[&partition].window.end {
                    unread.push(partition);
                } else {
                    consumer.pause(&[partition])?;
                }
            }
        }
        consumer.resume(&searches.keys().cloned().collect::<Vec<_>>())?;
    }
}

/// Goes back through a partition in windows that grow.
struct Search {
    beginning: i64,
    window: Range<i64>,
    /// How many records are wanted before the window's end.
    wanted: i64,
    /// The offsets of the window's last records, at most `wanted`.
    found: VecDeque<i64>,
}

impl Search {
    fn new(offsets: Range<i64>, wanted: i64) -> Self {
        Self { beginning: offsets.start, window: offsets.end..offsets.end, wanted, found: VecDeque::new() }
    }

    fn add(&mut self, offset: i64) {
        if self.window.contains(&offset) {
            self.found.push_back(offset);
        }
        if self.found.len() as i64 > self.wanted {
            self.found.pop_front();
        }
    }

    /// Returns the start if it is known. Otherwise the next window must be read.
    fn step_back(&mut self) -> Option<i64> {
        let (found, Range { start, end }) = (std::mem::take(&mut self.found), self.window.clone());
        self.wanted -= found.len() as i64;
        if self.wanted == 0 {
            return Some(found.front().copied().unwrap_or(end));
        }
        if start - self.beginning <= self.wanted {
            return Some(self.beginning);
        }
        let length = self.wanted.max(end - start).saturating_mul(2);
        self.window = start.saturating_sub(length).max(self.beginning)..start;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_records_are_found_among_any_gaps() {
        for pattern in 0..1 << 10 {
            let records: Vec<i64> = (5..15).filter(|offset| pattern >> (offset - 5) & 1 == 1).collect();
            for count in [0, 1, 2, 3, 9, i64::MAX] {
                let mut search = Search::new(5..15, count);
                let start = loop {
                    match search.step_back() {
                        Some(start) => break start,
                        None => records.iter().for_each(|offset| search.add(*offset)),
                    }
                };
                let printed = records.iter().filter(|offset| **offset >= start).count();
                assert_eq!(printed as i64, count.min(records.len() as i64), "{count} of {records:?}");
            }
        }
    }
}
