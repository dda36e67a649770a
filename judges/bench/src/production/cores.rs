//! Divides the machine's cores between the clients and the nodes.

use std::process::Command;

use anyhow::{Context, ensure};
use ottla_rival::process::execute_ok;

#[derive(Debug)]
pub(super) struct Cores {
    /// The first half is for the clients.
    allowed: Vec<u32>,
}

impl Cores {
    pub(super) fn of_this_process() -> anyhow::Result<Self> {
        let status = std::fs::read_to_string("/proc/self/status")?;
        let list = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
        Self::parse(list.context("the system does not list the cores of a process")?.trim())
    }

    fn parse(list: &str) -> anyhow::Result<Self> {
        let mut allowed = Vec::new();
        for range in list.split(',') {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            allowed.extend(first.parse::<u32>()?..=last.parse()?);
        }

        ensure!(allowed.len() > 1, "clients and nodes need a core each; use --shared-cores");
        Ok(Self { allowed })
    }

    pub(super) fn client_launcher(&self) -> Vec<String> {
        taskset(&self.allowed[..self.allowed.len() / 2])
    }

    pub(super) fn node_launcher(&self) -> Vec<String> {
        taskset(self.of_nodes())
    }

    /// Lets a running node use all cores, or only those of the nodes again.
    pub(super) fn set_shared(&self, pid: u32, is_shared: bool) -> anyhow::Result<()> {
        let cores = if is_shared { &self.allowed } else { self.of_nodes() };
        let set = || {
            let mut taskset = Command::new("taskset");
            taskset.args(["--all-tasks", "--pid", "--cpu-list", &list(cores), &pid.to_string()]);
            execute_ok(taskset, "")
        };

        // A thread may begin or end during the first attempt.
        let _ = set();
        set().map(drop)
    }

    fn of_nodes(&self) -> &[u32] {
        &self.allowed[self.allowed.len() / 2..]
    }
}

fn taskset(cores: &[u32]) -> Vec<String> {
    vec!["taskset".to_owned(), "-c".to_owned(), list(cores)]
}

fn list(cores: &[u32]) -> String {
    cores.iter().map(u32::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_and_nodes_share_no_core() {
        let cores = Cores::parse("0,4-6,9").unwrap();
        assert_eq!(cores.client_launcher(), ["taskset", "-c", "0,4"]);
        assert_eq!(cores.node_launcher(), ["taskset", "-c", "5,6,9"]);
        assert!(Cores::parse("3").is_err());
    }
}
