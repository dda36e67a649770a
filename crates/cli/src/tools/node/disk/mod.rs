//! `disk`: shows how much disk space topics use, and what lies in tiered storage.

mod orphans;
mod remote;
pub(super) mod segments;

use std::collections::{BTreeMap, BTreeSet};

use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Column, Console, Operand, OptionSpec, Run, Stop, Syntax,
    TIMEOUT, Tool, write_columns,
};
use ottla_client::admin::{DescribeClusterOptions, LogDir};
use ottla_client::{Admin, TopicPartition};
use ottla_console::Tiers;
use ottla_wire::{ErrorCode, KafkaString};

use self::remote::RemoteUsage;
use crate::tools::daily::topic_names::ensure_exists;

const ORPHANS: OptionSpec = OptionSpec::value(
    "orphans",
    "URL",
    "Find orphaned and missing objects by comparing this object store (such as s3://bucket/prefix or a directory) with \
     the cluster's remote segments. Nothing is deleted.",
);

pub(crate) const TOOL: Tool = Tool {
    name: "disk",
    script: None,
    summary: "Show the disk usage of topics.",
    description: "Shows the disk usage of each topic, largest first, and the free space of each broker. With TOPIC, \
        shows the replicas of that topic. If tiered storage is enabled, the command also shows the data in the object \
        store and any tiered storage failures.",
    syntax: Syntax::Operands {
        operands: &[Operand::optional("TOPIC")],
        options: &[ORPHANS, BOOTSTRAP_SERVER, TIMEOUT, COMMAND_CONFIG],
        examples: &[
            ("ottla disk", "Show all topics and disks."),
            (
                "ottla disk orders",
                "Show each replica of the topic orders, and which offsets are in tiered storage.",
            ),
            (
                "ottla disk --orphans s3://logs/prod",
                "List objects that belong to no known segment, and segments whose objects are missing.",
            ),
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
    let (topic, url) = (arguments.words().first().map(String::as_str), arguments.value(&ORPHANS)?);
    if topic.is_some() && url.is_some() {
        return Err(Stop::Usage(
            "--orphans checks a whole object store, and does not accept a topic.".to_owned(),
        ));
    }
    let (admin, limit) = arguments.reporting_admin().await?;
    let admin = admin.survey(limit).await?;
    if let Some(url) = url {
        return Box::pin(orphans::run(&admin, url, console)).await;
    }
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
    let (tiers, log_dirs) = Tiers::with_log_dirs(&admin, &brokers).await;
    for (broker, directories) in log_dirs {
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
        Some(topic) => Box::pin(show_topic(&admin, topic, &disks, &tiers, console)).await?,
        None => Box::pin(show_all(&admin, &disks, &tiers, console)).await?,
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

async fn show_all(
    admin: &Admin,
    disks: &[Disk],
    tiers: &Tiers,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let read =
        if remote::has_metadata_topic(disks) { Some(RemoteUsage::read(admin, disks).await) } else { None };
    let reported = RemoteUsage::reported(tiers);
    let usage = read.as_ref().and_then(|read| read.as_ref().ok()).unwrap_or(&reported);
    write_topics(console, disks, &usage.partitions)?;
    writeln!(console.out())?;
    write_disks(console, disks)?;
    usage.write_deleted(console)?;
    if let Some(Err(error)) = read {
        console.note_failure();
        writeln!(console.err()?, "Remote segments may be missing here: {error:#}")?;
    }
    Ok(remote::write_failures(console, tiers, None)?)
}

async fn show_topic(
    admin: &Admin,
    topic: &str,
    disks: &[Disk],
    tiers: &Tiers,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    write_replicas(console, topic, disks)?;
    let is_reported = tiers.partitions.keys().any(|partition| partition.topic.as_str() == topic);
    let is_tiered =
        is_reported || remote::has_metadata_topic(disks) && remote::may_be_tiered(admin, topic).await;
    if !is_tiered {
        return Ok(());
    }
    let replicas = disks.iter().flat_map(|disk| disk.content.replicas.keys());
    let partitions: BTreeSet<_> =
        replicas.filter(|partition| partition.topic.as_str() == topic).cloned().collect();
    let partitions = Vec::from_iter(partitions);
    // Only the metadata topic has the sizes of partitions whose leader gives no report.
    let is_complete = partitions.iter().all(|partition| tiers.partitions.contains_key(partition));
    let read = if is_complete { None } else { Some(RemoteUsage::read(admin, disks).await) };
    let partitions = tiers.of_partitions(admin, &partitions).await;
    writeln!(console.out())?;
    remote::write_partitions(console, &partitions, read.as_ref().and_then(|read| read.as_ref().ok()))?;
    if let Some(Err(error)) = read {
        console.note_failure();
        writeln!(console.err()?, "Remote sizes are missing here: {error:#}")?;
    }
    Ok(remote::write_failures(console, tiers, Some(topic))?)
}

/// What a topic uses on all disks together.
#[derive(Default)]
struct Usage {
    partitions: BTreeSet<i32>,
    replicas: usize,
    bytes: i64,
    remote_bytes: Option<i64>,
}

fn write_topics(
    console: &mut Console<'_>,
    disks: &[Disk],
    remote: &BTreeMap<TopicPartition, i64>,
) -> std::io::Result<()> {
    let mut topics: BTreeMap<&KafkaString, Usage> = BTreeMap::new();
    for (TopicPartition { topic, partition }, replica) in disks.iter().flat_map(|disk| &disk.content.replicas)
    {
        let usage = topics.entry(topic).or_default();
        usage.partitions.insert(*partition);
        usage.replicas += 1;
        usage.bytes += replica.size;
    }
    for (partition, bytes) in remote {
        *topics.entry(&partition.topic).or_default().remote_bytes.get_or_insert(0) += bytes;
    }
    let mut topics: Vec<_> = topics.into_iter().collect();
    topics.sort_by_key(|(topic, usage)| (std::cmp::Reverse(usage.bytes), *topic));
    let rows = topics.iter().map(|(topic, usage)| {
        let remote = usage.remote_bytes.map_or_else(|| "-".to_owned(), size);
        let partitions = usage.partitions.len().to_string();
        [topic.as_str().to_owned(), size(usage.bytes), remote, partitions, usage.replicas.to_string()]
    });
    let columns = [
        Column::Left("TOPIC"),
        Column::Right("SIZE"),
        Column::Right("REMOTE"),
        Column::Right("PARTITIONS"),
        Column::Right("REPLICAS"),
    ];
    if remote.is_empty() {
        return write_columns(
            console.out(),
            without_remote(columns),
            &rows.map(without_remote).collect::<Vec<_>>(),
        );
    }
    write_columns(console.out(), columns, &rows.collect::<Vec<_>>())
}

fn without_remote<T>([topic, size, _, partitions, replicas]: [T; 5]) -> [T; 4] {
    [topic, size, partitions, replicas]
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
        .assert_eq(&written(|console| write_topics(console, &disks(), &BTreeMap::new())));
    }

    #[test]
    fn remote_segments_add_a_column() {
        let remote = [0, 1].map(|partition| (TopicPartition::new("orders", partition), 1 << 30)).into();
        expect![[r#"
            TOPIC      SIZE   REMOTE  PARTITIONS  REPLICAS
            orders  6.5 MiB  2.0 GiB           2         3
            a          70 B        -           1         1
        "#]]
        .assert_eq(&written(|console| write_topics(console, &disks(), &remote)));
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
