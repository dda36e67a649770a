//! Where in a Kafka topic the messages for each filter are.
//!
//! Whatever is read for one client is matched against the filters of all sessions, so a returning fleet needs one pass over the log.
//! The index may name offsets without a match, but never leaves one out. It has no messages, so an erasure does not concern it.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use ottla_mqtt::topic::Trie;

/// Matches that are this near to each other become one range.
const GAP_MAX: i64 = 4;

/// About what a filter and a range take.
const FILTER_BYTES: usize = 400;
const RANGE_BYTES: usize = 32;

/// Filters are numbered in the order of their arrival.
pub(super) type FilterId = usize;

#[derive(Debug)]
pub(super) struct FilterIndex {
    ids: HashMap<Box<str>, FilterId>,
    trie: Trie<FilterId, ()>,
    partitions: HashMap<i32, PartitionIndex>,
    ranges: usize,
    ranges_max: usize,
    is_coarse: bool,
}

#[derive(Debug, Default)]
struct PartitionIndex {
    /// The offsets that were read, by their end: their start, and how many filters there were. They do not overlap.
    read: BTreeMap<i64, (i64, usize)>,
    /// Sorted, and without overlaps.
    matches: HashMap<FilterId, Vec<Range<i64>>>,
}

/// Where a client continues in a partition. No message for it lies before.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Lookup {
    /// These offsets may have messages for it.
    Match(Range<i64>),
    /// From this offset on, the log has not been read for all of its filters.
    Unread(i64),
}

impl FilterIndex {
    /// Beyond `bytes_max` for its ranges, the index merges neighbours.
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            ids: HashMap::new(),
            trie: Trie::default(),
            partitions: HashMap::new(),
            ranges: 0,
            ranges_max: bytes_max / RANGE_BYTES,
            is_coarse: false,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.ids.len() * FILTER_BYTES + self.ranges * RANGE_BYTES
    }

    pub(super) fn filter_count(&self) -> usize {
        self.ids.len()
    }

    /// Whether it has merged ranges for lack of memory.
    pub(super) const fn is_coarse(&self) -> bool {
        self.is_coarse
    }

    pub(super) fn id(&self, filter: &str) -> Option<FilterId> {
        self.ids.get(filter).copied()
    }

    /// Has a filter matched against all that is read from now on.
    pub(super) fn add_filter(&mut self, filter: &str) -> FilterId {
        self.id(filter).unwrap_or_else(|| {
            let id = self.ids.len();
            self.ids.insert(filter.into(), id);
            self.trie.insert(filter, id, ());
            id
        })
    }

    /// Takes the offsets and names of all messages within `offsets`. Returns the filters that have a match.
    pub(super) fn add<'a>(
        &mut self,
        partition: i32,
        offsets: Range<i64>,
        messages: impl Iterator<Item = (i64, &'a str)>,
    ) -> Vec<FilterId> {
        let index = self.partitions.entry(partition).or_default();
        let mut matched = Vec::new();
        for (offset, name) in messages {
            for (&id, ()) in self.trie.subscribers(name) {
                self.ranges += usize::from(insert(index.matches.entry(id).or_default(), offset));
                matched.push(id);
            }
        }
        if !offsets.is_empty() {
            index.mark_read(offsets, self.ids.len());
        }

        if self.ranges > self.ranges_max {
            self.coarsen();
        }
        matched
    }

    /// The first offset from `offsets.start` on that was not read for this filter and all earlier ones, or else `offsets.end`.
    pub(super) fn first_unread(&self, partition: i32, newest: FilterId, offsets: Range<i64>) -> i64 {
        let mut next = offsets.start;
        let read = self.partitions.get(&partition).map(|index| index.read.range(next.saturating_add(1)..));
        for (&end, &(start, filters)) in read.into_iter().flatten() {
            if next >= offsets.end || next < start || filters <= newest {
                break;
            }
            next = end;
        }
        next.min(offsets.end)
    }

    /// What a client with these filters reads next within `offsets`.
    pub(super) fn lookup(&self, partition: i32, filters: &[FilterId], offsets: Range<i64>) -> Option<Lookup> {
        let next_match = |id| {
            let ranges = self.partitions.get(&partition)?.matches.get(id)?;
            let range = ranges.get(ranges.partition_point(|range| range.end <= offsets.start))?;
            Some(range.start.max(offsets.start)..range.end.min(offsets.end)).filter(|range| !range.is_empty())
        };
        let first_match = filters.iter().filter_map(next_match).min_by_key(|range| range.start);

        let limit = first_match.as_ref().map_or(offsets.end, |range| range.start);
        let unread = self.first_unread(partition, *filters.iter().max()?, offsets.start..limit);
        if unread < limit { Some(Lookup::Unread(unread)) } else { first_match.map(Lookup::Match) }
    }

    /// Halves the lists that are longer than the mean, so a filter with few messages keeps their exact places.
    fn coarsen(&mut self) {
        let lists: Vec<_> =
            self.partitions.values_mut().flat_map(|index| index.matches.values_mut()).collect();
        let mean = self.ranges / lists.len().max(1);
        for ranges in lists.into_iter().filter(|ranges| ranges.len() >= mean) {
            self.ranges -= ranges.len() / 2;
            *ranges = ranges.chunks(2).map(|pair| pair[0].start..pair[pair.len() - 1].end).collect();
        }

        // Lists of one range cannot shrink, and must not cause this work at each call.
        self.ranges_max = self.ranges_max.max(self.ranges + self.ranges / 8);
        self.is_coarse = true;
    }
}

impl PartitionIndex {
    fn mark_read(&mut self, mut offsets: Range<i64>, filters: usize) {
        let touching = self.read.range(offsets.start..).take_while(|(_, (start, _))| *start <= offsets.end);
        for (end, (start, older)) in touching.map(|(end, read)| (*end, *read)).collect::<Vec<_>>() {
            self.read.remove(&end);
            if older == filters {
                offsets = offsets.start.min(start)..offsets.end.max(end);
                continue;
            }
            let rests = [start..offsets.start, offsets.end..end].into_iter().filter(|rest| !rest.is_empty());
            self.read.extend(rests.map(|rest| (rest.end, (rest.start, older))));
        }
        self.read.insert(offsets.end, (offsets.start, filters));
    }
}

/// Adds an offset. Returns whether that takes a new range.
fn insert(ranges: &mut Vec<Range<i64>>, offset: i64) -> bool {
    let after = ranges.partition_point(|range| range.start <= offset);
    if let Some(range) = ranges[..after].last_mut().filter(|range| offset <= range.end + GAP_MAX) {
        range.end = range.end.max(offset + 1);
        return false;
    }
    ranges.insert(after, offset..offset + 1);
    true
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn one_pass_serves_all_known_filters_but_no_later_one() {
        let mut index = FilterIndex::new(1 << 20);
        let [first, second] = ["commands/1", "commands/2/#"].map(|filter| index.add_filter(filter));
        assert_eq!(index.lookup(0, &[first], 0..100), Some(Lookup::Unread(0)));

        assert_eq!(index.add(0, 0..90, [(7, "gps/1"), (50, "commands/2/stop")].into_iter()), [second]);
        assert_eq!(index.lookup(0, &[first], 0..100), Some(Lookup::Unread(90)));
        assert_eq!(index.lookup(0, &[first, second], 0..100), Some(Lookup::Match(50..51)));
        assert_eq!(index.lookup(0, &[second], 51..90), None);

        let late = index.add_filter("gps/+");
        assert_eq!(index.lookup(0, &[second, late], 3..90), Some(Lookup::Unread(3)));
    }

    #[test]
    fn busy_filter_is_coarsened_and_a_quiet_one_stays_exact() {
        let mut index = FilterIndex::new(100 * RANGE_BYTES);
        let [_, quiet] = ["busy", "quiet"].map(|filter| index.add_filter(filter));
        for offset in (0..100_000).step_by(10) {
            let name = if offset % 20_000 == 0 { "quiet" } else { "busy" };
            index.add(0, offset..offset + 10, [(offset, name)].into_iter());
        }

        assert!(index.is_coarse() && index.ranges <= 100);
        assert_eq!(index.lookup(0, &[quiet], 1..100_000), Some(Lookup::Match(20_000..20_001)));
    }

    proptest! {
        #[test]
        fn lookup_never_passes_a_message(
            log in prop::collection::vec("[a-h]", 100),
            reads in prop::collection::vec(("[a-h]", 0..100_i64, 1..40_i64), 1..15),
        ) {
            let mut index = FilterIndex::new(12 * RANGE_BYTES);
            for (filter, start, count) in &reads {
                let id = index.add_filter(filter);
                let offsets = *start..(start + count).min(100);
                index.add(0, offsets.clone(), offsets.clone().map(|offset| (offset, &*log[offset as usize])));
                prop_assert_eq!(index.first_unread(0, id, offsets.clone()), offsets.end);
            }

            for ((filter, ..), from) in reads.iter().flat_map(|read| (0..100).map(move |from| (read, from))) {
                let next = match index.lookup(0, &[index.id(filter).unwrap()], from..100) {
                    Some(Lookup::Match(Range { start, .. }) | Lookup::Unread(start)) => start,
                    None => 100,
                };
                prop_assert!(!log[from as usize..next as usize].contains(filter));
            }
        }
    }
}
