//! What Linux reports about memory.

use std::fs;
use std::path::Path;

/// The memory of the machine, or the lowest limit of this process's control groups.
pub fn available_bytes() -> usize {
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let files = groups.lines().filter_map(|line| match line.splitn(3, ':').collect::<Vec<_>>()[..] {
        [_, "", group] => Some(("/sys/fs/cgroup", group, "memory.max")),
        [_, "memory", group] => Some(("/sys/fs/cgroup/memory", group, "memory.limit_in_bytes")),
        _ => None,
    });
    let files = files.flat_map(|(root, group, name)| {
        Path::new(group).ancestors().map(move |group| format!("{root}{}/{name}", group.display()))
    });
    let limits = files.filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok());
    limits.chain(kibibytes("/proc/meminfo", "MemTotal:").map(|total| total << 10)).min().unwrap_or(usize::MAX)
}

/// A size in the status of a process, such as `RssAnon:`.
pub fn process_bytes(process: u32, field: &str) -> Option<usize> {
    // The id of this process may be another one in the namespace of `/proc`.
    let name = if process == std::process::id() { "self".to_owned() } else { process.to_string() };
    Some(kibibytes(&format!("/proc/{name}/status"), field)? << 10)
}

fn kibibytes(file: &str, field: &str) -> Option<usize> {
    let text = fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(field))?.split_whitespace().next()?.parse().ok()
}
