//! Which records of a captured table its `TRUNCATE`s have removed.
//!
//! The event comes after the records that it removes, so a query that meets a new one must begin again.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use ottla_client::consumer::ConsumerRecord;
use ottla_json::members::member;
use ottla_sql_state::views::Truncation;

/// The last truncation of each partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Truncations(BTreeMap<i32, Truncation>);

/// The truncation, if `event` is one. Its record has no key, since it is about all rows.
pub(super) fn truncation_of(record: &ConsumerRecord<'_>, event: &str) -> Option<Truncation> {
    (record.key().is_none() && member(event, "op") == Some("\"t\"")).then(|| place_of(record))
}

pub(super) fn place_of(record: &ConsumerRecord<'_>) -> Truncation {
    Truncation { partition: record.partition(), offset: record.offset().0, time_ms: record.timestamp().0 }
}

impl FromIterator<Truncation> for Truncations {
    fn from_iter<T: IntoIterator<Item = Truncation>>(all: T) -> Self {
        let mut last = Self::default();
        all.into_iter().for_each(|truncation| last.add(truncation));
        last
    }
}

impl Truncations {
    pub(super) fn add(&mut self, truncation: Truncation) {
        let last = self.0.entry(truncation.partition).or_insert(truncation);
        *last = truncation.max(*last);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Truncation> {
        self.0.values().copied()
    }

    /// Whether the record at this place comes before the last truncation, or after all. Between partitions only the times can tell,
    /// and those may be equal.
    pub(crate) fn order_of(&self, place: Truncation) -> Ordering {
        let order = |last: Truncation| match last.partition == place.partition {
            true => place.offset.cmp(&last.offset),
            false => place.time_ms.cmp(&last.time_ms),
        };
        self.iter().map(order).min().unwrap_or(Ordering::Greater)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_order_within_a_partition_and_times_between_them() {
        let place = |(partition, offset, time_ms)| Truncation { partition, offset, time_ms };
        let truncations: Truncations = [(0, 9, 50), (0, 4, 20)].map(place).into_iter().collect();
        let places = [(0, 8, 60), (0, 10, 40), (1, 99, 49), (1, 0, 50), (1, 0, 51)];
        assert_eq!(places.map(|own| truncations.order_of(place(own)) as i8), [-1, 1, -1, 0, 1]);
    }
}
