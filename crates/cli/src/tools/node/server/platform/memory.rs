//! The memory of a node's services: `ottla.memory`.

use ottla_service::memory::{NodeMemory, available_bytes};

use super::{Node, ServerConfig, Site};

/// Divides the node's memory, and reports its use to metrics and tools.
pub(super) fn open(node: &Node, config: &ServerConfig) -> NodeMemory {
    let bytes = config.keys.platform.memory.map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
    if bytes.is_some_and(|bytes| bytes > available_bytes()) {
        tracing::warn!(
            available = available_bytes(),
            "ottla.memory exceeds the memory of the machine or container"
        );
    }

    // The temporary directory of a container is often read-only, or in memory.
    let spill_directory = config.log_dirs.first().map_or_else(std::env::temp_dir, Into::into);
    let memory = NodeMemory::with_spill_directory(bytes, spill_directory);

    let sampled = memory.clone();
    node.monitor().add_service(Box::new(move || sampled.samples()));
    if let Some(broker) = node.monitor().broker() {
        let reported = memory.clone();
        broker.service_reports.memory.get_or_init(|| Box::new(move || reported.report()));
    }
    memory
}

impl Site<'_> {
    /// The budget of a service whose own setting `key` has this value. The default shrinks on a small node.
    pub(super) fn budget(&self, key: &str, value: i64) -> u64 {
        let limit = if self.written.contains(key) { u64::MAX } else { self.memory.service_bytes() as u64 };
        value.unsigned_abs().min(limit)
    }
}
