//! The few metrics that the console draws.

use std::sync::{Arc, Weak};

use ottla_wire::api::ApiKey;

use super::metric::Metric;
use super::table::topics;
use super::{Format, ReadSamples, text};
use crate::broker::Broker;

/// Counters of topics, with their names in the console.
const COUNTERS: [(&Metric, &str); 3] = [
    (&topics::MESSAGES_IN, "messages-in-total"),
    (&topics::BYTES_IN, "bytes-in-total"),
    (&topics::BYTES_OUT, "bytes-out-total"),
];

/// Reads a node's metrics while it runs, without keeping it alive.
#[derive(Debug, Clone)]
pub struct Monitor(Weak<Broker>);

impl Monitor {
    /// Watches a node.
    pub fn new(broker: &Arc<Broker>) -> Self {
        Self(Arc::downgrade(broker))
    }

    /// Metrics by name; none once the node has stopped. Those that end in `-total` are counters, the others cover the last minute
    /// or two.
    pub fn numbers(&self) -> Vec<(&'static str, f64)> {
        self.0.upgrade().map_or_else(Vec::new, |broker| numbers(&broker))
    }

    pub fn broker(&self) -> Option<Arc<Broker>> {
        self.0.upgrade()
    }

    /// Shows the metrics of a service with those of the node.
    pub fn add_service(&self, samples: ReadSamples) {
        if let Some(broker) = self.0.upgrade() {
            broker.services.read_from(samples);
        }
    }

    /// The media type and the text of all metrics, in the format that the scraper's `Accept` header prefers; none once the node
    /// has stopped. Takes long if there are many partitions.
    pub fn exposition(&self, accept: &str) -> Option<(&'static str, String)> {
        let format = Format::preferred(accept);
        Some((format.content_type(), text(&*self.0.upgrade()?, format)))
    }
}

fn numbers(broker: &Broker) -> Vec<(&'static str, f64)> {
    let (all, gone) = broker.partitions.topics_and_gone();
    let mut found = Vec::new();
    for (index, (metric, of_gone)) in gone.into_iter().enumerate() {
        let Some((_, name)) = COUNTERS.iter().find(|(counter, _)| counter.name == metric.name) else {
            continue;
        };
        let of_topics = all.iter().filter_map(|topic| Some(topic.state.metrics.counters().nth(index)?.1));
        found.push((*name, (of_gone + of_topics.sum::<u64>()) as f64));
    }
    let now = broker.clock.monotonic();
    for (key, median, slowest) in [
        (ApiKey::Produce, "produce-ms-median", "produce-ms-99"),
        (ApiKey::Fetch, "fetch-ms-median", "fetch-ms-99"),
    ] {
        if let Some([median_ms, slowest_ms]) = broker.requests.median_and_99_ms(key, now) {
            found.extend([(median, median_ms), (slowest, slowest_ms)]);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::metrics::{HandledRequest, RequestTimes};
    use crate::testing::Rig;

    #[test]
    fn numbers_are_there_until_the_node_stops() {
        let rig = Rig::new();
        let times = RequestTimes { ended: Duration::from_millis(8), ..RequestTimes::default() };
        let of = ApiKey::Produce.into();
        rig.broker.requests.ended([HandledRequest { of, version: 12, bytes: 100, times, successes: 1 }]);
        let monitor = Monitor::new(&rig.broker);
        let numbers = monitor.numbers();
        assert_eq!(numbers.iter().filter(|(name, _)| name.ends_with("-total")).count(), COUNTERS.len());
        let slowest = numbers.iter().find(|(name, _)| *name == "produce-ms-99");
        assert!(slowest.is_some_and(|(_, ms)| (7.0..9.0).contains(ms)), "{numbers:?}");
        assert_eq!(Monitor(Weak::new()).numbers(), []);
        assert_eq!(Monitor(Weak::new()).exposition(""), None);
    }
}
