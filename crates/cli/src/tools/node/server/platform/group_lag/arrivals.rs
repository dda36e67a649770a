//! Remembers when offsets arrived in their partitions. The times of records cannot tell that, since producers choose them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_client::TopicPartition;

/// An age may be too low by this fraction, so that a week takes about a hundred points.
const PRECISION: u32 = 8;

/// For each partition, rising end offsets with the time at which each was first seen.
#[derive(Default)]
pub(super) struct Arrivals(BTreeMap<TopicPartition, Vec<(i64, Duration)>>);

impl Arrivals {
    /// Adds the known ends, and forgets all but these partitions.
    pub(super) fn record(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        ends: &BTreeMap<TopicPartition, i64>,
        now: Duration,
    ) {
        self.0.retain(|partition, _| partitions.contains(partition));
        for (partition, end) in ends {
            // Copies the name: otherwise it would keep the whole response in memory.
            let points =
                self.0.entry(TopicPartition::new(partition.topic.detach(), partition.partition)).or_default();
            match points.last() {
                Some((last, _)) if last == end => continue,
                // The log was truncated, or its topic made anew.
                Some((last, _)) if last > end => points.clear(),
                _ => {}
            }
            points.push((*end, now));
            for index in (1..points.len() - 1).rev() {
                let (before, after) = (points[index - 1].1, points[index + 1].1);
                if after.saturating_sub(before) < now.saturating_sub(after) / PRECISION {
                    points.remove(index);
                }
            }
        }
    }

    /// The last end offset that was seen.
    pub(super) fn end(&self, partition: &TopicPartition) -> Option<i64> {
        Some(self.0.get(partition)?.last()?.0)
    }

    /// A time at which the partition surely had this offset.
    pub(super) fn time_of(&self, partition: &TopicPartition, offset: i64) -> Option<Duration> {
        Some(self.0.get(partition)?.iter().find(|(end, _)| *end > offset)?.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A partition with one of these ends at each minute.
    fn recorded(ends: impl IntoIterator<Item = i64>) -> (Arrivals, TopicPartition) {
        let (mut arrivals, partition) = (Arrivals::default(), TopicPartition::new("orders", 0));
        for (minute, end) in (0..).zip(ends) {
            arrivals.record(
                &[partition.clone()].into(),
                &[(partition.clone(), end)].into(),
                Duration::from_mins(minute),
            );
        }
        (arrivals, partition)
    }

    #[test]
    fn week_of_ends_takes_few_points() {
        let (arrivals, partition) = recorded(1..=10_000);
        assert!(arrivals.0[&partition].len() < 120);
        for offset in 0..10_000 {
            let minute = arrivals.time_of(&partition, offset).unwrap().as_secs().cast_signed() / 60;
            assert!((offset..=offset + (10_000 - offset) / 8).contains(&minute), "{offset}: {minute}");
        }
    }

    #[test]
    fn record_after_a_quiet_time_is_new() {
        let (arrivals, partition) = recorded([3, 3, 3, 4, 4]);
        assert_eq!(arrivals.time_of(&partition, 3), Some(Duration::from_mins(3)));
        assert_eq!(arrivals.time_of(&partition, 4), None);
    }

    #[test]
    fn topic_made_anew() {
        let (arrivals, partition) = recorded([1, 9, 2]);
        assert_eq!(arrivals.time_of(&partition, 0), Some(Duration::from_mins(2)));
    }
}
