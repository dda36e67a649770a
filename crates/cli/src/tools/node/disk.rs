//! `disk`: shows how much disk space topics use.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::TopicPartition;
use ottla_client::admin::{DescribeClusterOptions, LogDir};
use ottla_wire::{ErrorCode, KafkaString};

use crate::frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Column, Console, Operand, Run, Stop, Syntax, TIMEOUT, Tool,
    write_columns,
};
use crate::tools::daily::topic_names::ensure_exists;

pub(crate) const TOOL: Tool = Tool {
    name: "disk",
    script: None,
    summary: "Show the disk usage of topics.",
    description: "Shows the disk usage of topics, the largest first, and the free space of all brokers; or the replicas of one topic.",
    syntax: Syntax::Operands {
        operands: &[Operand::optional("TOPIC")],
        options: &[BOOTSTRAP_SERVER, TIMEOUT, COMMAND_CONFIG],
        examples: &[
            ("ottla disk", "All topics and disks."),
            ("ottla disk orders", "Each replica of the topic orders."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

/// A log directory of a broker, with the replicas in it.
struct Disk {
    broker: i32,
    path: KafkaString,
    content: LogDir,
}

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let (admin, limit) = arguments.reporting_admin().await?;
    let admin = admin.survey(limit).await?;
    let topic = arguments.words().first();
    if let Some(topic) = topic {
        ensure_exists(&admin, topic, arguments).await?;
    }
    let with_fenced = DescribeClusterOptions { include_fenced_brokers: true, ..Default::default() };
    let cluster = match admin.describe_cluster(with_fenced).await {
        // Older brokers do not report fenced ones.
        Err(error) if error.code() == ErrorCode::UnsupportedVersion => {
            admin.describe_cluster(DescribeClusterOptions::default()).await?
        }
        cluster => cluster?,
    };
    let brokers: Vec<i32> = cluster.nodes.iter().filter(|node| !node.is_fenced).map(|node| node.id).collect();
    let (mut disks, mut failures) = (Vec::new(), Vec::new());
    for (broker, directories) in admin.describe_log_dirs(&brokers).await {
        match directories {
            Ok(found) => {
                disks.extend(found.into_iter().map(|(path, content)| Disk { broker, path, content }))
            }
            Err(error) => failures.push((broker, error)),
        }
    }
    if disks.is_empty() && !failures.is_empty() {
        return Err(failures.swap_remove(0).1.into());
    }
    match topic {
        Some(topic) => write_replicas(console, topic, &disks)?,
        None => {
            write_topics(console, &disks)?;
            writeln!(console.out())?;
            write_disks(console, &disks)?;
        }
    }
    for disk in disks.iter().filter(|disk| disk.content.error != ErrorCode::None) {
        console.note_failure();
        let (broker, path, why) = (disk.broker, &disk.path, disk.content.error.message());
        writeln!(console.err()?, "Broker {broker} cannot use {path}: {why}")?;
    }
    for (broker, error) in failures {
        console.note_failure();
        writeln!(console.err()?, "The disks of broker {broker} are missing here: {error}")?;
    }
    for node in cluster.nodes.iter().filter(|node| node.is_fenced) {
        writeln!(console.err()?, "The disks of broker {} are missing here: it is down or fenced.", node.id)?;
    }
    Ok(())
}

/// What a topic uses on all disks together.
#[derive(Default)]
struct Usage {
    partitions: BTreeSet<i32>,
    replicas: usize,
    bytes: i64,
}

fn write_topics(console: &mut Console<'_>, disks: &[Disk]) -> std::io::Result<()> {
    let mut topics: BTreeMap<&KafkaString, Usage> = BTreeMap::new();
    for (TopicPartition { topic, partition }, replica) in disks.iter().flat_map(|disk| &disk.content.replicas)
    {
        let usage = topics.entry(topic).or_default();
        usage.partitions.insert(*partition);
        usage.replicas += 1;
        usage.bytes += replica.size;
    }
    let mut topics: Vec<_> = topics.into_iter().collect();
    topics.sort_by_key(|(topic, usage)| (std::cmp::Reverse(usage.bytes), *topic));
    let rows: Vec<_> = topics
        .iter()
        .map(|(topic, usage)| {
            let partitions = usage.partitions.len().to_string();
            [topic.as_str().to_owned(), size(usage.bytes), partitions, usage.replicas.to_string()]
        })
        .collect();
    let columns = [
        Column::Left("TOPIC"),
        Column::Right("SIZE"),
        Column::Right("PARTITIONS"),
        Column::Right("REPLICAS"),
    ];
    write_columns(console.out(), columns, &rows)
}

fn write_disks(console: &mut Console<'_>, disks: &[Disk]) -> std::io::Result<()> {
    let text = |bytes: Option<i64>| bytes.map_or_else(|| "-".to_owned(), size);
    let rows: Vec<_> = disks
        .iter()
        .map(|disk| {
            let used = disk.content.replicas.values().map(|replica| replica.size).sum();
            let path = disk.path.as_str().to_owned();
            [
                disk.broker.to_string(),
                path,
                size(used),
                text(disk.content.usable_bytes),
                text(disk.content.total_bytes),
            ]
        })
        .collect();
    let columns = [
        Column::Right("BROKER"),
        Column::Left("LOG DIRECTORY"),
        Column::Right("TOPICS"),
        Column::Right("FREE"),
        Column::Right("DISK"),
    ];
    write_columns(console.out(), columns, &rows)
}

fn write_replicas(console: &mut Console<'_>, topic: &str, disks: &[Disk]) -> std::io::Result<()> {
    let mut replicas = Vec::new();
    for disk in disks {
        let of_topic =
            disk.content.replicas.iter().filter(|(partition, _)| partition.topic.as_str() == topic);
        replicas.extend(of_topic.map(|(partition, replica)| (partition.partition, disk, replica.size)));
    }
    replicas.sort_by_key(|(partition, disk, _)| (*partition, disk.broker));
    let rows: Vec<_> = replicas
        .iter()
        .map(|(partition, disk, bytes)| {
            [partition.to_string(), size(*bytes), disk.broker.to_string(), disk.path.as_str().to_owned()]
        })
        .collect();
    let columns = [
        Column::Right("PARTITION"),
        Column::Right("SIZE"),
        Column::Right("BROKER"),
        Column::Left("LOG DIRECTORY"),
    ];
    write_columns(console.out(), columns, &rows)
}

/// A size in the largest unit that gives at least 1, with one decimal.
pub(crate) fn size(bytes: i64) -> String {
    const UNITS: [&str; 5] = ["KiB", "MiB", "GiB", "TiB", "PiB"];
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    let mut amount = bytes as f64 / 1024.0;
    let mut units = UNITS.into_iter();
    let mut unit = units.next().unwrap_or_default();
    // 1023.95 and above would be printed as 1024.0, so take the next unit.
    while amount >= 1023.95 {
        let Some(next) = units.next() else { break };
        (amount, unit) = (amount / 1024.0, next);
    }
    format!("{amount:.1} {unit}")
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use ottla_client::admin::ReplicaSize;

    use super::*;

    fn disks() -> Vec<Disk> {
        let replica = |topic: &str, partition, size| {
            (TopicPartition::new(topic, partition), ReplicaSize { size, offset_lag: 0, is_future: false })
        };
        let disk = |broker, replicas: Vec<_>| Disk {
            broker,
            path: "/data".into(),
            content: LogDir {
                error: ErrorCode::None,
                replicas: replicas.into_iter().collect(),
                total_bytes: Some(1 << 40),
                usable_bytes: None,
                is_cordoned: false,
            },
        };
        vec![
            disk(1, vec![replica("a", 0, 70), replica("orders", 0, 3 << 20), replica("orders", 1, 1 << 19)]),
            disk(2, vec![replica("orders", 0, 3 << 20)]),
        ]
    }

    fn written(write: impl FnOnce(&mut Console<'_>) -> std::io::Result<()>) -> String {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        write(&mut Console::new(&mut out, &mut err)).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn topics_by_size() {
        expect![[r#"
            TOPIC      SIZE  PARTITIONS  REPLICAS
            orders  6.5 MiB           2         3
            a          70 B           1         1
        "#]]
        .assert_eq(&written(|console| write_topics(console, &disks())));
    }

    #[test]
    fn log_directories_with_free_space() {
        expect![[r#"
            BROKER  LOG DIRECTORY   TOPICS  FREE     DISK
                 1  /data          3.5 MiB     -  1.0 TiB
                 2  /data          3.0 MiB     -  1.0 TiB
        "#]]
        .assert_eq(&written(|console| write_disks(console, &disks())));
    }

    #[test]
    fn replicas_of_a_topic() {
        expect![[r#"
            PARTITION       SIZE  BROKER  LOG DIRECTORY
                    0    3.0 MiB       1  /data
                    0    3.0 MiB       2  /data
                    1  512.0 KiB       1  /data
        "#]]
        .assert_eq(&written(|console| write_replicas(console, "orders", &disks())));
    }

    #[test]
    fn sizes() {
        for (bytes, expected) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1024, "1.0 KiB"),
            ((1 << 20) - 1, "1.0 MiB"),
            (i64::MAX, "8192.0 PiB"),
        ] {
            assert_eq!(size(bytes), expected);
        }
    }
}
