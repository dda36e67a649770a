//! Whether a node is starting on this machine: scripts start one and use it in the next line.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;

/// A process older than this that does not listen yet is not waited for.
const STARTING_SECONDS: u64 = 10;

/// Linux counts a process's start time in these units per second.
const TICKS: u64 = 100;

/// Whether this machine has a young process of this binary or of Apache Kafka that may soon listen where the tool
/// connects. True if processes cannot be listed.
pub(super) fn is_there() -> bool {
    let Ok(processes) = fs::read_dir("/proc") else { return true };
    let uptime = fs::read_to_string("/proc/uptime").unwrap_or_default();
    let uptime = uptime.split('.').next().and_then(|seconds| seconds.parse().ok()).unwrap_or_default();
    // A process in another network namespace has another localhost.
    let network = |process: &Path| fs::read_link(process.join("ns/net")).ok();
    let own_network = network(Path::new("/proc/self"));
    let is_number = |name: &OsStr| name.as_encoded_bytes().iter().all(u8::is_ascii_digit);
    processes.flatten().filter(|process| is_number(&process.file_name())).any(|process| {
        let process = process.path();
        fs::read(process.join("cmdline")).is_ok_and(|line| is_of_node(&line))
            && fs::read_to_string(process.join("stat")).is_ok_and(|stat| is_young(&stat, uptime))
            && network(&process).is_none_or(|network| Some(network) == own_network)
    })
}

/// Whether this is the command line of a node.
fn is_of_node(line: &[u8]) -> bool {
    let mut words = line.split(|byte| *byte == 0).filter(|word| !word.is_empty());
    let program = words.next().unwrap_or_default();
    let program = program.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    match program {
        b"ottla" => words.next().is_none_or(|word| {
            word.starts_with(b"--") || [&b"start"[..], b"server", b"kafka-server-start.sh"].contains(&word)
        }),
        program => program.starts_with(b"kafka-server-start") || words.any(|word| word == b"kafka.Kafka"),
    }
}

/// Whether the process of this `/proc/PID/stat` was started a short time before the machine reached `uptime` seconds.
fn is_young(stat: &str, uptime: u64) -> bool {
    // The program's name may contain any character. After it, the start time is the twentieth field.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
    let start = fields.split_whitespace().nth(19).and_then(|ticks| ticks.parse::<u64>().ok());
    start.is_none_or(|ticks| uptime.saturating_sub(ticks / TICKS) < STARTING_SECONDS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processes_of_nodes() {
        for (line, expected) in [
            ("/usr/bin/ottla\0", true),
            ("ottla\0server\0a.properties\0", true),
            ("java\0-Xmx1g\0kafka.Kafka\0a.properties\0", true),
            ("ottla\0--port=19092\0", true),
            ("ottla\0topics\0--list\0", false),
            ("vi\0ottla\0", false),
            ("", false),
        ] {
            assert_eq!(is_of_node(line.as_bytes()), expected, "{line}");
        }
    }

    #[test]
    fn processes_are_young_for_ten_seconds() {
        let stat =
            "71 (a) b) S 1 71 71 0 -1 4194560 900 0 0 0 1 2 0 0 20 0 5 0 10050 9000 300 18446744073709551615";
        assert!(is_young(stat, 109));
        assert!(!is_young(stat, 110));
    }
}
