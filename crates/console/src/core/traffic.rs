//! How much is written to topics, by the growth of their partitions. Any cluster tells these, whereas only some have metrics.

use std::collections::HashMap;

/// The end of a partition, and the bytes of its largest replica. None if its leader or brokers have not answered.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PartitionEnd {
    pub(crate) offset: Option<i64>,
    pub(crate) bytes: Option<i64>,
}

/// Messages and bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Amount {
    pub(crate) messages: f64,
    pub(crate) bytes: f64,
}

impl Amount {
    fn add(&mut self, other: Self) {
        self.messages += other.messages;
        self.bytes += other.bytes;
    }
}

/// Measures what is written to each topic.
#[derive(Debug, Default)]
pub(crate) struct TrafficMeter {
    topics: HashMap<String, Topic>,
    measured_ms: Option<i64>,
    /// What was written to all topics since the first measurement.
    total: Amount,
}

#[derive(Debug, Default)]
struct Topic {
    partitions: Vec<PartitionEnd>,
    total: Amount,
    /// What was written in a second between the last two measurements.
    rate: Option<Amount>,
}

impl TrafficMeter {
    /// Takes the partitions of all topics. Other topics are forgotten.
    pub(crate) fn measure(&mut self, topics: impl Iterator<Item = (String, Vec<PartitionEnd>)>, now_ms: i64) {
        let seconds = self.measured_ms.map(|before| (now_ms - before).max(1) as f64 / 1000.0);
        let mut known = std::mem::take(&mut self.topics);
        for (name, partitions) in topics {
            let Some(mut topic) = known.remove(&name) else {
                self.topics.insert(name, Topic { partitions, ..Topic::default() });
                continue;
            };
            let written = growth(&topic.partitions, &partitions);
            // A partition that has not answered counts from its last known end.
            let latest = partitions.into_iter().enumerate().map(|(index, now)| {
                let before = topic.partitions.get(index).copied().unwrap_or_default();
                PartitionEnd { offset: now.offset.or(before.offset), bytes: now.bytes.or(before.bytes) }
            });
            topic.partitions = latest.collect();
            topic.total.add(written);
            self.total.add(written);
            topic.rate = seconds.map(|seconds| Amount {
                messages: written.messages / seconds,
                bytes: written.bytes / seconds,
            });
            self.topics.insert(name, topic);
        }
        self.measured_ms = Some(now_ms);
    }

    /// What was last written to a topic in a second.
    pub(crate) fn rate(&self, topic: &str) -> Option<Amount> {
        self.topics.get(topic)?.rate
    }

    /// All topics with their rates.
    pub(crate) fn rates(&self) -> impl Iterator<Item = (&str, Option<Amount>)> {
        self.topics.iter().map(|(name, topic)| (name.as_str(), topic.rate))
    }

    /// A meter with the rates that another node has measured.
    pub(crate) fn with_rates(rates: impl Iterator<Item = (String, Option<Amount>)>) -> Self {
        Self {
            topics: rates.map(|(name, rate)| (name, Topic { rate, ..Topic::default() })).collect(),
            ..Self::default()
        }
    }

    /// What was written to a topic since the first measurement.
    pub(crate) fn total(&self, topic: &str) -> Option<Amount> {
        self.topics.get(topic).map(|topic| topic.total)
    }

    /// The same for all topics.
    pub(crate) const fn total_of_all(&self) -> Amount {
        self.total
    }
}

/// What was written between two measurements. Partitions that have shrunk, by retention or since the topic was created again, count as
/// not written to.
fn growth(before: &[PartitionEnd], now: &[PartitionEnd]) -> Amount {
    let grown = |before: Option<i64>, now: Option<i64>| Some((now? - before?).max(0) as f64);
    let mut written = Amount::default();
    for (before, now) in before.iter().zip(now) {
        written.add(Amount {
            messages: grown(before.offset, now.offset).unwrap_or_default(),
            bytes: grown(before.bytes, now.bytes).unwrap_or_default(),
        });
    }
    written
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measure(meter: &mut TrafficMeter, seconds: i64, ends: &[(Option<i64>, i64)]) -> Option<(f64, f64)> {
        let end =
            |(offset, bytes): &(Option<i64>, i64)| PartitionEnd { offset: *offset, bytes: Some(*bytes) };
        let partitions = ends.iter().map(end).collect();
        meter.measure([("orders".to_owned(), partitions)].into_iter(), seconds * 1000);
        meter.rate("orders").map(|rate| (rate.messages, rate.bytes))
    }

    #[test]
    fn rate_of_a_topic_is_the_growth_of_its_partitions() {
        let mut meter = TrafficMeter::default();
        assert_eq!(measure(&mut meter, 0, &[(Some(5), 100), (Some(7), 0)]), None);
        assert_eq!(measure(&mut meter, 10, &[(Some(25), 200), (Some(7), 50)]), Some((2.0, 15.0)));
        assert_eq!(meter.total_of_all(), Amount { messages: 20.0, bytes: 150.0 });
    }

    #[test]
    fn deleted_segments_do_not_hide_what_others_write() {
        let mut meter = TrafficMeter::default();
        measure(&mut meter, 0, &[(Some(0), 1000), (Some(0), 0)]);
        assert_eq!(measure(&mut meter, 10, &[(Some(10), 20), (Some(10), 50)]), Some((2.0, 5.0)));
    }

    #[test]
    fn partition_without_a_leader_counts_once_it_answers() {
        let mut meter = TrafficMeter::default();
        measure(&mut meter, 0, &[(Some(10), 0)]);
        assert_eq!(measure(&mut meter, 10, &[(None, 0)]), Some((0.0, 0.0)));
        assert_eq!(measure(&mut meter, 20, &[(Some(40), 0)]), Some((3.0, 0.0)));
    }

    #[test]
    fn deleted_topics_are_forgotten() {
        let mut meter = TrafficMeter::default();
        measure(&mut meter, 0, &[(Some(10), 0)]);
        meter.measure(std::iter::empty(), 10_000);
        assert_eq!(meter.total("orders"), None);
    }
}
