//! How much memory the process for queries gets, and the limit that the kernel holds it to.

use std::{fs, io};

use ottla_service::memory::{available_bytes, process_bytes};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// What the process needs besides the rows of its queries.
const BASE_BYTES: usize = 128 << 20;

const POOL_BYTES_MIN: usize = 16 << 20;

/// The memory of a node's queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryLimits {
    /// For groups, sorts and joins, which spill beyond it.
    pub pool_bytes: usize,
    /// What the process can never exceed. It leaves as much room for the rows in flight as the pool has.
    pub process_bytes: usize,
}

impl MemoryLimits {
    /// The limits for `ottla.query.memory`, `ottla.query.process.memory` and `ottla.memory` on this machine.
    pub fn new(pool_bytes: usize, process_bytes: Option<usize>, node_bytes: Option<usize>) -> Self {
        // The budgets of the other services take half of `ottla.memory`.
        Self::within(pool_bytes, process_bytes, node_bytes.map_or_else(available_bytes, |bytes| bytes / 2))
    }

    fn within(pool_bytes: usize, process_bytes: Option<usize>, available_bytes: usize) -> Self {
        let wanted = pool_bytes.saturating_mul(2).saturating_add(BASE_BYTES);
        let process_bytes = process_bytes.unwrap_or_else(|| wanted.min(available_bytes / 2).max(BASE_BYTES));
        Self {
            pool_bytes: pool_bytes.min(process_bytes.saturating_sub(BASE_BYTES) / 2).max(POOL_BYTES_MIN),
            process_bytes,
        }
    }
}

/// Lets this process allocate this much more. The stacks of threads count, so all must have started.
pub(super) fn limit(bytes: usize) -> io::Result<()> {
    let used = process_bytes(std::process::id(), "VmData:")
        .ok_or_else(|| io::Error::other("/proc/self/status has no VmData"))?;
    let Rlimit { current, maximum } = getrlimit(Resource::Data);
    let wanted = used.saturating_add(bytes) as u64;
    setrlimit(Resource::Data, Rlimit { current: Some(wanted.min(current.unwrap_or(u64::MAX))), maximum })?;
    setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?;
    // If the machine runs out of memory all the same, the kernel then chooses this process, and not the broker.
    let _ = fs::write("/proc/self/oom_score_adj", "1000");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_gets_half_of_a_small_machine() {
        let mebibytes = |pool: usize, process: Option<usize>, machine: usize| {
            let limits = MemoryLimits::within(pool << 20, process.map(|bytes| bytes << 20), machine << 20);
            (limits.pool_bytes >> 20, limits.process_bytes >> 20)
        };
        assert_eq!(mebibytes(512, None, 16_000), (512, 1152));
        assert_eq!(mebibytes(512, None, 1024), (192, 512));
        assert_eq!(mebibytes(512, None, 128), (16, 128));
        assert_eq!(mebibytes(64, Some(2000), 1024), (64, 2000));
    }
}
