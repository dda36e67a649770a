//! The bytes per second that clients write to a partition and read from it, by which `ottla balance` weighs it. Their
//! timer also serves the meters of `ottla cost`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_balance::messages::{PartitionTraffic, TopicTraffic, TrafficReport};
use ottla_cost::{Period, Requests};
use parking_lot::Mutex;

use super::Partitions;

/// The rates are averages over about this time, or since the node leads.
const WINDOW_MS: i64 = 5 * 60 * 1000;

/// The traffic of one partition at its leader.
#[derive(Debug, Default)]
pub struct Traffic {
    /// Bytes since the last measurement: written, and read.
    counted: [AtomicU64; 2],
    average: Mutex<Option<Average>>,
}

#[derive(Debug, Clone, Copy)]
struct Average {
    since_ms: i64,
    measured_ms: i64,
    rates: [f32; 2],
}

impl Traffic {
    pub(super) fn count_in(&self, bytes: u64) {
        self.counted[0].fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn count_out(&self, bytes: u64) {
        self.counted[1].fetch_add(bytes, Ordering::Relaxed);
    }

    fn measure(&self, now_ms: i64, is_leader: bool) {
        let counted = self.counted.each_ref().map(|bytes| bytes.swap(0, Ordering::Relaxed));
        let mut average = self.average.lock();
        match &mut *average {
            _ if !is_leader => *average = None,
            None => *average = Some(Average { since_ms: now_ms, measured_ms: now_ms, rates: [0.0; 2] }),
            Some(average) => {
                let elapsed_ms = (now_ms - average.measured_ms).max(1) as f32;
                let weight = (elapsed_ms / (now_ms - average.since_ms).clamp(1, WINDOW_MS) as f32).min(1.0);
                for (rate, bytes) in average.rates.iter_mut().zip(counted) {
                    *rate += (bytes as f32 * 1000.0 / elapsed_ms - *rate) * weight;
                }
                average.measured_ms = now_ms;
            }
        }
    }

    /// Bytes per second written and read; `None` before the second measurement as the leader.
    fn rates(&self) -> Option<[i64; 2]> {
        let average = self.average.lock().filter(|average| average.measured_ms > average.since_ms)?;
        Some(average.rates.map(|rate| rate.round() as i64))
    }
}

impl Partitions {
    pub(super) fn measure_traffic(&self) {
        let now_ms = self.replication.now().0;
        let since_start = self.clock.monotonic().as_millis() as i64;
        for topic in self.topics().iter() {
            topic.partitions().for_each(|partition| partition.traffic.measure(now_ms, partition.is_leader()));
            topic.state.meter.lock().tick(since_start);
        }
        self.store_requests(Period::Day);
    }

    /// The seconds that are counted, and the requests to the store in each: of tiered storage, and between zones.
    pub fn store_requests(&self, period: Period) -> (f64, [Requests; 2]) {
        let billed = |counts: Option<BTreeMap<(&str, bool), u64>>| {
            let count = |kind| {
                counts
                    .as_ref()
                    .and_then(|counts| counts.get(&(kind, true)))
                    .map_or(0.0, |count| *count as f64)
            };
            Requests { puts: count("put") + count("list"), gets: count("get") }
        };
        let (mut meter, now) = (self.zones.requests.lock(), self.clock.monotonic().as_millis() as i64);
        let totals = [
            self.remote().map(|remote| remote.request_counts()),
            self.zones.counts().map(|counts| counts.requests),
        ];
        meter.tick(now, totals.map(billed));
        meter.rates(period, now)
    }

    /// The traffic of the partitions that this node has led long enough.
    pub fn traffic(&self) -> TrafficReport {
        let mut topics = Vec::new();
        for topic in self.topics().iter() {
            let led = topic.partitions().filter(|partition| partition.is_leader());
            let measured = led.filter_map(|partition| {
                let [bytes_in, bytes_out] = partition.traffic.rates()?;
                Some(PartitionTraffic { index: partition.index(), bytes_in, bytes_out })
            });
            topics.push(TopicTraffic { name: topic.state.name.clone(), partitions: measured.collect() });
        }
        topics.retain(|topic| !topic.partitions.is_empty());
        TrafficReport { topics }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_averages_since_the_node_leads() {
        let traffic = Traffic::default();
        traffic.count_in(1 << 30);
        traffic.measure(0, true);
        assert_eq!(traffic.rates(), None);
        traffic.count_in(10_000);
        traffic.measure(5000, true);
        assert_eq!(traffic.rates(), Some([2000, 0]));
        traffic.count_out(40_000);
        traffic.measure(10_000, true);
        assert_eq!(traffic.rates(), Some([1000, 4000]));
        (3..400).for_each(|step| traffic.measure(step * 5000, true));
        assert_eq!(traffic.rates(), Some([0, 0]), "old traffic fades");
        traffic.measure(2_000_000, false);
        assert_eq!(traffic.rates(), None);
    }
}
