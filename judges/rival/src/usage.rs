//! What processes use of the machine, as Linux counts it.

use std::fs;

use anyhow::Context;

/// The clock ticks per second in `/proc/PID/stat`, on every current Linux.
const TICKS_PER_SECOND: f64 = 100.0;

/// The CPU seconds that a process has used, in user mode and in the kernel.
pub fn cpu_seconds(pid: u32) -> anyhow::Result<f64> {
    sum_of_times(pid, 2)
}

/// The same, with those of the descendants that it has waited for.
pub fn cpu_seconds_with_children(pid: u32) -> anyhow::Result<f64> {
    sum_of_times(pid, 4)
}

fn sum_of_times(pid: u32, count: usize) -> anyhow::Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The program's name, in parentheses, may contain spaces. The fields after it are counted from 3.
    let (_, fields) = stat.rsplit_once(')').context("no such process")?;
    let ticks: Result<Vec<u64>, _> = fields.split_whitespace().skip(11).take(count).map(str::parse).collect();
    Ok(ticks?.iter().sum::<u64>() as f64 / TICKS_PER_SECOND)
}

/// The processes that the threads of a process have started.
pub fn children(pid: u32) -> anyhow::Result<Vec<u32>> {
    let mut children = Vec::new();
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let listed = fs::read_to_string(thread?.path().join("children")).unwrap_or_default();
        children.extend(listed.split_whitespace().filter_map(|child| child.parse::<u32>().ok()));
    }
    Ok(children)
}

/// A field of `/proc/PID/status` in KiB, such as `VmRSS`.
pub fn memory_kib(pid: u32, field: &str) -> anyhow::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let kib = line.and_then(|line| line.trim().strip_suffix(" kB")).context("no such field")?;
    Ok(kib.trim().parse()?)
}
