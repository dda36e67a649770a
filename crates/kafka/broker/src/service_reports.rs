//! What the services of a node tell tools and other nodes through its broker, whose port is the only one that all can reach.

use std::fmt;
use std::sync::OnceLock;

use bytes::Bytes;
use ottla_wire::memory_report::MemoryReport;

/// Answers the request of another node's console.
pub type ReadConsoleSamples = Box<dyn Fn(&[u8]) -> Bytes + Send + Sync>;

/// The functions that the services have registered. They answer from memory.
#[derive(Default)]
pub struct ServiceReports {
    /// The memory of the node.
    pub memory: OnceLock<Box<dyn Fn() -> MemoryReport + Send + Sync>>,
    /// The samples of the console, once it has started. They cover all topics and groups, so only nodes get them.
    pub console_samples: OnceLock<ReadConsoleSamples>,
    /// The fields that are hidden from a caller, for tools that run queries in their own process.
    pub masks: OnceLock<ReadMasks>,
}

type ReadMasks = Box<dyn Fn(&ottla_security::Caller) -> String + Send + Sync>;

impl fmt::Debug for ServiceReports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceReports").finish_non_exhaustive()
    }
}
