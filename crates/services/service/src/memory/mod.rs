//! The memory of a node: the budgets that follow from `ottla.memory`, and what the services use of them.

mod system;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use ottla_client::consumer::SharedReads;
use ottla_http::server::{MemoryPressure, MemoryState, SpillSpace};
use ottla_wire::memory_report::{MemoryReport, ServiceMemory};
use parking_lot::Mutex;

pub use self::system::{available_bytes, process_bytes};
use crate::Sample;

/// The service that runs in a child process, whose memory adds to that of the node.
pub const QUERY_SERVICE: &str = "query";

/// The least that SQL and Connect work with.
const SERVICE_BYTES_MIN: usize = 16 << 20;

/// The node's memory for each reader that a service admits.
const BYTES_PER_READER: usize = 512 << 10;

/// The files for slow clients may have this many times the node's memory, up to a limit.
const SPILL_FACTOR: usize = 4;
const SPILL_BYTES_MAX: usize = 4 << 30;

type Gauge = Box<dyn Fn() -> usize + Send + Sync>;

/// The memory of a process with services. Cheap to clone.
#[derive(Clone)]
pub struct NodeMemory {
    bytes: usize,
    reads: SharedReads,
    spill: Arc<SpillSpace>,
    gauges: Arc<Mutex<Vec<(&'static str, Gauge)>>>,
}

impl NodeMemory {
    /// `bytes` is `ottla.memory`. Without it, the limit of the container applies, or the memory of the machine.
    pub fn new(bytes: Option<usize>) -> Self {
        Self::with_spill_directory(bytes, std::env::temp_dir())
    }

    /// The same, with the directory whose disk takes the output of slow clients.
    pub fn with_spill_directory(bytes: Option<usize>, directory: PathBuf) -> Self {
        let bytes = bytes.unwrap_or_else(available_bytes).min(i64::MAX as usize);
        let spill =
            Arc::new(SpillSpace::new(directory, bytes.saturating_mul(SPILL_FACTOR).min(SPILL_BYTES_MAX)));
        Self { bytes, reads: SharedReads::new(bytes / 4), spill, gauges: Arc::default() }
    }

    /// The read layer of all services.
    pub const fn reads(&self) -> &SharedReads {
        &self.reads
    }

    /// The most that SQL or Connect gets without a setting of its own.
    pub fn service_bytes(&self) -> usize {
        (self.bytes / 8).max(SERVICE_BYTES_MIN)
    }

    /// How many readers a service may have open for its clients, unless it has a limit of its own.
    pub const fn readers_max(&self) -> usize {
        self.bytes / BYTES_PER_READER
    }

    /// Tells a port when it must free the memory that slow clients hold.
    pub fn pressure(&self) -> MemoryPressure {
        let reads = self.reads.clone();
        let state = move || {
            if reads.is_exhausted() {
                MemoryState::Exhausted
            } else if reads.is_short() {
                MemoryState::Short
            } else {
                MemoryState::Ample
            }
        };
        MemoryPressure { state: Arc::new(state), spill: Arc::clone(&self.spill) }
    }

    /// Reports memory that a service has outside the read layer. `bytes` runs on other threads, and should hold the service weakly.
    pub fn add_gauge(&self, service: &'static str, bytes: impl Fn() -> usize + Send + Sync + 'static) {
        self.gauges.lock().push((service, Box::new(bytes)));
    }

    /// The current use.
    pub fn report(&self) -> MemoryReport {
        let usage = self.reads.usage();
        let mut services = BTreeMap::from([("cache", (usage.cache_bytes, 0))]);
        services.extend(usage.services.iter().map(|used| (used.service, (used.bytes, used.readers))));
        for (service, gauge) in self.gauges.lock().iter() {
            services.entry(service).or_default().0 += gauge();
        }

        let own_bytes = process_bytes(std::process::id(), "RssAnon:").unwrap_or_default();
        let child_bytes = services.get(QUERY_SERVICE).map_or(0, |(bytes, _)| *bytes);
        let services = services.into_iter().map(|(name, (bytes, readers))| ServiceMemory {
            name: name.into(),
            bytes: bytes as i64,
            readers: readers as i32,
        });
        MemoryReport {
            limit_bytes: self.bytes as i64,
            resident_bytes: (own_bytes + child_bytes) as i64,
            waiting_readers: usage.waiting_readers as i32,
            services: services.collect(),
        }
    }

    /// The same as metrics.
    pub fn samples(&self) -> Vec<Sample> {
        let report = self.report();
        let mut samples = vec![
            ("ottla_memory_limit_bytes", Vec::new(), report.limit_bytes as f64),
            ("ottla_memory_resident_bytes", Vec::new(), report.resident_bytes as f64),
            ("ottla_service_waiting_readers", Vec::new(), report.waiting_readers.into()),
            ("ottla_service_spilled_bytes", Vec::new(), self.spill.used_bytes() as f64),
            ("ottla_service_fetched_bytes_total", Vec::new(), self.reads.usage().fetched_bytes as f64),
        ];
        for service in report.services {
            let labels = vec![("service", service.name.to_string())];
            samples.push(("ottla_service_memory_bytes", labels.clone(), service.bytes as f64));
            samples.push(("ottla_service_readers", labels, service.readers.into()));
        }
        samples
    }
}

impl fmt::Debug for NodeMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("NodeMemory").field(&self.bytes).finish()
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::consumer::ReaderKind;

    use super::*;

    #[test]
    fn budgets_follow_the_setting() {
        let memory = NodeMemory::new(Some(512 << 20));
        assert_eq!(memory.reads().usage().cache_bytes_max, 48 << 20);
        assert_eq!((memory.service_bytes(), memory.readers_max()), (64 << 20, 1024));
        assert_eq!(NodeMemory::new(Some(usize::MAX)).report().limit_bytes, i64::MAX);
    }

    #[test]
    fn report_adds_reads_and_gauges_by_service() {
        let memory = NodeMemory::new(Some(512 << 20));
        let _held = memory.reads().account("sql", ReaderKind::Client).charge(100);
        memory.add_gauge("sql", || 20);
        memory.add_gauge(QUERY_SERVICE, || 1 << 40);

        let report = memory.report();
        let used: Vec<_> =
            report.services.iter().map(|service| (service.name.as_str(), service.bytes)).collect();
        assert_eq!(used, [("cache", 0), ("query", 1 << 40), ("sql", 120)]);
        assert!(report.resident_bytes >= 1 << 40);
    }
}
