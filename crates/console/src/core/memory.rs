//! The memory of the nodes, for `top`.

use ottla_wire::memory_report::MemoryReport;

use super::concern::{Concern, NAMES_MAX};

/// From this percentage of `ottla.memory` on, a node has a warning.
const WARNING_PERCENT: i64 = 90;

/// The reports of the brokers, the fullest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct MemoryReports(Vec<(i32, MemoryReport)>);

fn percent(report: &MemoryReport) -> i64 {
    report.resident_bytes.saturating_mul(100) / report.limit_bytes.max(1)
}

impl MemoryReports {
    pub(crate) fn new(mut reports: Vec<(i32, MemoryReport)>) -> Self {
        reports.sort_by_key(|(node, report)| (-percent(report), *node));
        Self(reports)
    }

    /// A line for each of the fullest nodes.
    pub(crate) fn lines(&self) -> Vec<String> {
        self.0
            .iter()
            .take(NAMES_MAX)
            .map(|(node, report)| format!("Memory of node {node}: {}", usage(report)))
            .collect()
    }

    pub(crate) fn concerns(&self) -> impl Iterator<Item = Concern> {
        self.0.iter().filter_map(|(node, report)| {
            let text = match report.waiting_readers {
                _ if percent(report) >= WARNING_PERCENT => format!("Node {node} is near its memory limit: {}", usage(report)),
                0 => return None,
                count => format!("Readers of large records are waiting for memory on node {node}: {count}"),
            };
            Some(Concern::mild(text, "Give the node more memory (ottla.memory), or spread the clients of its services over more nodes."))
        })
    }
}

fn usage(report: &MemoryReport) -> String {
    let mut parts = vec![format!("{} of {} MiB", report.resident_bytes >> 20, report.limit_bytes >> 20)];
    for service in &report.services {
        let used = format!("{} {} MiB", service.name, service.bytes >> 20);
        match service.readers {
            0 => parts.extend((service.bytes >> 20 > 0).then_some(used)),
            1 => parts.push(format!("{used} (1 reader)")),
            readers => parts.push(format!("{used} ({readers} readers)")),
        }
    }
    parts.join(", ")
}

#[cfg(test)]
mod tests {
    use ottla_wire::memory_report::ServiceMemory;

    use super::*;

    #[test]
    fn fullest_node_is_first_and_has_a_warning() {
        let services = [("cache", 40, 0), ("mqtt", 0, 0), ("rest", 7, 300)];
        let services = services.map(|(name, mib, readers)| ServiceMemory {
            name: name.into(),
            bytes: mib << 20,
            readers,
        });
        let idle =
            MemoryReport { limit_bytes: 512 << 20, resident_bytes: 30 << 20, ..MemoryReport::default() };
        let full = MemoryReport { resident_bytes: 500 << 20, services: services.into(), ..idle };
        let reports = MemoryReports::new(vec![(1, idle), (2, full)]);

        assert_eq!(
            reports.lines(),
            [
                "Memory of node 2: 500 of 512 MiB, cache 40 MiB, rest 7 MiB (300 readers)",
                "Memory of node 1: 30 of 512 MiB"
            ]
        );
        assert_eq!(reports.concerns().count(), 1);
    }
}
