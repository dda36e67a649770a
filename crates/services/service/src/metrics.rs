//! The metrics of a service, which its node shows with its own.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

/// A value of a metric: its name as Prometheus shows it, its labels, and the value. The node's table of metrics must have the name.
pub type Sample = (&'static str, Vec<(&'static str, String)>, f64);

type ReadSamples = Arc<dyn Fn() -> Vec<Sample> + Send + Sync>;

/// The metrics of one service. Clones share them.
#[derive(Clone)]
pub struct Metrics {
    service: &'static str,
    values: Arc<Mutex<Values>>,
}

#[derive(Default)]
struct Values {
    requests_by_status: BTreeMap<u16, u64>,
    request_time: Duration,
    sources: Vec<ReadSamples>,
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Metrics").field(&self.service).finish()
    }
}

impl Metrics {
    /// `service` is the label of its requests.
    pub fn new(service: &'static str) -> Self {
        Self { service, values: Arc::default() }
    }

    /// Counts an HTTP request.
    pub fn count_request(&self, status: u16, time: Duration) {
        let mut values = self.values.lock();
        *values.requests_by_status.entry(status).or_default() += 1;
        values.request_time += time;
    }

    /// Shows these values, too. `read` runs on another thread at each scrape. It should hold the service only weakly, since the node
    /// keeps it until its end.
    pub fn add(&self, read: impl Fn() -> Vec<Sample> + Send + Sync + 'static) {
        self.values.lock().sources.push(Arc::new(read));
    }

    /// The current values.
    pub fn samples(&self) -> Vec<Sample> {
        let service = || ("service", self.service.to_owned());
        let values = self.values.lock();
        let requests = values.requests_by_status.iter();
        let mut samples: Vec<Sample> = requests
            .map(|(status, count)| {
                (
                    "ottla_service_requests_total",
                    vec![service(), ("status", status.to_string())],
                    *count as f64,
                )
            })
            .collect();
        if !samples.is_empty() {
            samples.push((
                "ottla_service_request_milliseconds_total",
                vec![service()],
                values.request_time.as_millis() as f64,
            ));
        }
        let sources = values.sources.clone();
        drop(values);
        samples.extend(sources.iter().flat_map(|read| read()));
        samples
    }
}
