//! The clients that wait for earlier records of one partition. Each read serves all that wait within its offsets.
//!
//! Clients that search the log move on as a group, and only those with a match are woken. Waking all for each read would cost the
//! size of the fleet times the size of the log.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use super::filter_index::FilterId;

#[derive(Debug)]
pub(super) struct ReadQueue<T> {
    /// By offset.
    groups: BTreeMap<i64, Group<T>>,
    /// The offsets of the groups by their turns.
    order: BTreeMap<u64, i64>,
    next_number: u64,
}

/// A client that wants only a read with a match for its filters.
#[derive(Debug)]
pub(super) struct Search {
    pub(super) filters: Vec<FilterId>,
    /// Where it ends without a match.
    pub(super) end: i64,
}

#[derive(Debug)]
struct Group<T> {
    turn: u64,
    /// Those that want the records at the offset.
    readers: Vec<T>,
    /// Those that search, by their numbers.
    searchers: HashMap<u64, T>,
    by_filter: HashMap<FilterId, Vec<u64>>,
    newest_filter: FilterId,
    end: i64,
}

impl<T> Default for ReadQueue<T> {
    fn default() -> Self {
        Self { groups: BTreeMap::new(), order: BTreeMap::new(), next_number: 0 }
    }
}

impl<T> ReadQueue<T> {
    pub(super) fn push(&mut self, offset: i64, search: Option<Search>, client: T) {
        let number = self.next_number;
        let group = self.group(offset);
        let Some(Search { filters, end }) = search else { return group.readers.push(client) };

        group.searchers.insert(number, client);
        group.end = group.end.min(end);
        for filter in filters {
            group.by_filter.entry(filter).or_default().push(number);
            group.newest_filter = group.newest_filter.max(filter);
        }
    }

    /// The offset that has waited longest.
    pub(super) fn first(&self) -> Option<i64> {
        self.order.values().next().copied()
    }

    /// The middle one of the offsets.
    pub(super) fn median(&self) -> Option<i64> {
        self.groups.keys().nth(self.groups.len() / 2).copied()
    }

    /// Whether a client within these offsets searches.
    pub(super) fn has_search(&self, offsets: Range<i64>) -> bool {
        self.groups.range(offsets).any(|(_, group)| !group.searchers.is_empty())
    }

    /// Returns the clients to wake after a read with matches for these filters. The others wait for the next offsets, unless
    /// `must_stop` is true for their newest filter.
    pub(super) fn complete(
        &mut self,
        read: Range<i64>,
        matched: &[FilterId],
        must_stop: impl Fn(FilterId) -> bool,
    ) -> Vec<T> {
        let mut all = Group::new(0);
        for (_, group) in self.groups.extract_if(read.clone(), |_, _| true) {
            self.order.remove(&group.turn);
            all.absorb(group);
        }

        let mut woken = std::mem::take(&mut all.readers);
        let numbers = matched.iter().filter_map(|filter| all.by_filter.remove(filter)).flatten();
        woken.extend(numbers.filter_map(|number| all.searchers.remove(&number)));
        if all.searchers.is_empty() || read.end >= all.end || must_stop(all.newest_filter) {
            woken.extend(all.searchers.into_values());
        } else {
            self.group(read.end).absorb(all);
        }
        woken
    }

    /// The group at an offset. A new one is the last in turn.
    fn group(&mut self, offset: i64) -> &mut Group<T> {
        self.next_number += 1;
        self.groups.entry(offset).or_insert_with(|| {
            self.order.insert(self.next_number, offset);
            Group::new(self.next_number)
        })
    }
}

impl<T> Group<T> {
    fn new(turn: u64) -> Self {
        Self {
            turn,
            readers: Vec::new(),
            searchers: HashMap::new(),
            by_filter: HashMap::new(),
            newest_filter: 0,
            end: i64::MAX,
        }
    }

    /// Takes time only by the size of the smaller group.
    fn absorb(&mut self, mut other: Self) {
        if other.searchers.len() > self.searchers.len() {
            std::mem::swap(&mut self.searchers, &mut other.searchers);
            std::mem::swap(&mut self.by_filter, &mut other.by_filter);
        }

        self.readers.append(&mut other.readers);
        self.searchers.extend(other.searchers);
        for (filter, numbers) in other.by_filter {
            self.by_filter.entry(filter).or_default().extend(numbers);
        }
        self.newest_filter = self.newest_filter.max(other.newest_filter);
        self.end = self.end.min(other.end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search(filter: FilterId) -> Option<Search> {
        Some(Search { filters: vec![filter], end: 1000 })
    }

    #[test]
    fn fleet_shares_one_pass_and_each_client_is_woken_once() {
        let mut queue = ReadQueue::default();
        (0..100).for_each(|client| queue.push(client as i64 % 10, search(client), client));

        let mut woken = Vec::new();
        while let Some(offset) = queue.first() {
            woken.push(queue.complete(offset..offset + 100, &[offset as usize / 100], |_| false).len());
        }
        assert_eq!(woken, [1, 1, 1, 1, 1, 1, 1, 1, 1, 91]);
    }

    #[test]
    fn long_search_takes_turns_with_others_and_stops_at_indexed_offsets() {
        let mut queue = ReadQueue::default();
        queue.push(0, search(1), "away for a week");
        queue.push(900, None, "away for a second");

        assert!(queue.complete(0..10, &[], |_| false).is_empty());
        assert_eq!(queue.first(), Some(900));
        assert_eq!(queue.complete(900..910, &[], |_| false), ["away for a second"]);
        assert_eq!(queue.complete(10..20, &[], |newest| newest == 1), ["away for a week"]);
    }
}
