//! The programs that write and read while a mirror runs. Each partition of their topics gets 0, 1, 2, ...

use std::process::Command;

use super::TIMEOUT;
use super::site::Site;
use crate::load::Load;

pub(super) const PARTITIONS: u32 = 3;

/// Records per second of each producer.
const RATE: &str = "150";

/// Starts Java's idempotent producer for the topic `java`, a transactional copier to `java-copy` that aborts some of its
/// transactions, and a group that reads the copy. The producer connects to `producers`, the others to `consumers`.
pub(super) fn java(site: &Site<'_>, producers: &str, consumers: &str) -> anyhow::Result<Load> {
    let mut java = site.bed.java("Failover");
    java.args([consumers, "java", &PARTITIONS.to_string()]);
    start(site, "java", java, &[RATE, producers])
}

/// Starts librdkafka's idempotent producer for the topic `librdkafka`.
pub(super) fn librdkafka(site: &Site<'_>, bootstrap: &str) -> anyhow::Result<Load> {
    let mut python = site.bed.python("failover");
    python.args([bootstrap, "librdkafka", &PARTITIONS.to_string()]);
    start(site, "librdkafka", python, &[RATE])
}

/// Starts librdkafka's transactional copier from a topic to `TOPIC-copy`. It aborts some of its transactions. Its group
/// and its transactional id are `TOPIC-copier`, as those of Java's.
pub(super) fn copier(site: &Site<'_>, topic: &str) -> anyhow::Result<Load> {
    let name = format!("{topic}-copier");
    let mut python = site.bed.python("transactions");
    python.args([&site.bootstrap, topic, &format!("{topic}-copy"), &name]);
    start(site, &name, python, &[])
}

/// Starts a group of librdkafka that reads the topic `librdkafka`, and must never get a committed record again.
pub(super) fn reader(site: &Site<'_>, bootstrap: &str) -> anyhow::Result<Load> {
    let mut python = site.bed.python("reader");
    python.args([bootstrap, "librdkafka", &PARTITIONS.to_string()]);
    start(site, "librdkafka-reader", python, &[])
}

fn start(site: &Site<'_>, name: &str, mut command: Command, further: &[&str]) -> anyhow::Result<Load> {
    let stop = site.dir.join(format!("{name}.stop"));
    command.arg(&stop).args(further);
    Load::start(&command, TIMEOUT, &stop, &site.dir.join(format!("{name}.log")))
}
