//! `--describe`: offsets, members, states.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use ottla_cli_frame::java::{CAPACITY, hash_of_partition, sort_as_map};
use ottla_cli_frame::{Arguments, Console};
use ottla_client::admin::{IsolationLevel, OffsetSpec, StreamsGroupDescription, StreamsTasks};
use ottla_client::{Admin, OffsetAndMetadata, TopicPartition};
use ottla_wire::KafkaString;

use super::STREAMS;
use crate::consumer_groups::options::{MEMBERS, STATE, VERBOSE};
use crate::consumer_groups::{Failure, committed, print_error, text, width};

const WIDTH_MIN: usize = 15;

/// The offsets of a group in a partition.
struct OffsetRow {
    partition: TopicPartition,
    committed: Option<OffsetAndMetadata>,
    end: i64,
    lag: i64,
}

pub(super) async fn describe(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Failure> {
    let is_verbose = arguments.has(&VERBOSE);
    for id in STREAMS.selected(admin, arguments).await? {
        let group = describe_one(admin, &id).await?;
        if arguments.has(&MEMBERS) {
            write_members(console, &group, is_verbose)?;
        } else if arguments.has(&STATE) {
            write_state(console, &group, is_verbose)?;
        } else {
            write_offsets(console, &group, &offset_rows(admin, &group).await?, is_verbose)?;
        }
    }
    Ok(())
}

pub(super) async fn describe_one(
    admin: &Admin,
    id: &KafkaString,
) -> Result<StreamsGroupDescription, Failure> {
    let mut described = admin.describe_streams_groups(std::slice::from_ref(id)).await;
    let group = described.remove(id).expect("each group that is asked for has an answer");
    group.map_err(|error| Failure::caused(&error))
}

/// Prints a notice if the state of a group is special. Returns whether the group has members to print.
fn has_members(console: &mut Console<'_>, group: &StreamsGroupDescription) -> io::Result<bool> {
    match &*group.state {
        "Dead" => print_error(console, &format!("Streams group '{}' does not exist.", group.group_id))?,
        "Empty" => writeln!(console.err()?, "\nStreams group '{}' has no active members.", group.group_id)?,
        _ => {}
    }
    Ok(&*group.state != "Dead" && !group.members.is_empty())
}

/// Writes a row. Each column but the last is padded to its width.
fn write_row<const N: usize>(out: &mut dyn io::Write, widths: [usize; N], row: [&str; N]) -> io::Result<()> {
    let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}"));
    writeln!(out, "{}", cells.collect::<Vec<_>>().join(" "))
}

fn write_state(
    console: &mut Console<'_>,
    group: &StreamsGroupDescription,
    is_verbose: bool,
) -> io::Result<()> {
    has_members(console, group)?;
    let coordinator = match &group.coordinator {
        Some(broker) => format!("{}:{} ({})", broker.address.host, broker.address.port, broker.id),
        None => "-".to_owned(),
    };
    let (id, members) = (group.group_id.as_str(), group.members.len().to_string());
    let (of_group, of_coordinator) =
        (width(WIDTH_MIN, [id].into_iter()), width(25, [coordinator.as_str()].into_iter()));
    let out = console.out();
    if !is_verbose {
        let widths = [of_group, of_coordinator, 25, 0];
        write_row(out, widths, ["GROUP", "COORDINATOR (ID)", "STATE", "#MEMBERS"])?;
        return write_row(out, widths, [id, &coordinator, &group.state, &members]);
    }
    let widths = [of_group, of_coordinator, 25, 15, 25, 0];
    let headers =
        ["GROUP", "COORDINATOR (ID)", "STATE", "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH", "#MEMBERS"];
    write_row(out, widths, headers)?;
    let (epoch, target) = (group.group_epoch.to_string(), group.target_assignment_epoch.to_string());
    write_row(out, widths, [id, &coordinator, &group.state, &epoch, &target, &members])
}

fn write_members(
    console: &mut Console<'_>,
    group: &StreamsGroupDescription,
    is_verbose: bool,
) -> io::Result<()> {
    if !has_members(console, group)? {
        return Ok(());
    }
    let (id, members) = (group.group_id.as_str(), &group.members);
    let of_group = width(WIDTH_MIN, [id].into_iter());
    let of_members = width(WIDTH_MIN, members.iter().map(|member| member.member_id.as_str()));
    let of_processes = width(WIDTH_MIN, members.iter().map(|member| member.process_id.as_str()));
    let of_clients = width(WIDTH_MIN, members.iter().map(|member| member.client_id.as_str()));
    let out = console.out();
    if !is_verbose {
        let widths = [of_group, of_members, of_processes, of_clients, 0];
        write_row(out, widths, ["GROUP", "MEMBER", "PROCESS", "CLIENT-ID", "ASSIGNMENTS"])?;
        return members.iter().try_for_each(|member| {
            let tasks = tasks_text(&member.assignment, "");
            write_row(out, widths, [id, &member.member_id, &member.process_id, &member.client_id, &tasks])
        });
    }
    // As in Kafka's tool, there is no space between the topology's epoch and the member.
    let widths = [of_group, 25, 15 + of_members, 15, 15, of_processes, of_clients, 0];
    let joined = |epoch: &str, member: &str| format!("{epoch:15}{member}");
    let (epoch, member) = ("TARGET-ASSIGNMENT-EPOCH", joined("TOPOLOGY-EPOCH", "MEMBER"));
    let (protocol, of_member) = ("MEMBER-PROTOCOL", "MEMBER-EPOCH");
    let headers = ["GROUP", epoch, &member, protocol, of_member, "PROCESS", "CLIENT-ID", "ASSIGNMENTS"];
    write_row(out, widths, headers)?;
    members.iter().try_for_each(|member| {
        let tasks =
            format!("{}{}", tasks_text(&member.assignment, ""), tasks_text(&member.target, "TARGET-"));
        let (target, epoch) = (group.target_assignment_epoch.to_string(), member.epoch.to_string());
        let joined = joined(&text(group.topology_epoch), &member.member_id);
        let protocol = if member.is_classic { "classic" } else { "streams" };
        let (process, client) = (&*member.process_id, &*member.client_id);
        write_row(out, widths, [id, &target, &joined, protocol, &epoch, process, client, &tasks])
    })
}

/// Tasks in the format of Kafka's tool: `ACTIVE: 0:[0,1]; `.
fn tasks_text(tasks: &StreamsTasks, prefix: &str) -> String {
    let kinds = [("ACTIVE", &tasks.active), ("STANDBY", &tasks.standby), ("WARMUP", &tasks.warmup)];
    let of_kind = |(name, tasks): (&str, &Vec<(KafkaString, Vec<i32>)>)| {
        let part = |(id, partitions): &(KafkaString, Vec<i32>)| {
            let partitions: Vec<String> = partitions.iter().map(ToString::to_string).collect();
            format!("{id}:[{}]; ", partitions.join(","))
        };
        format!("{prefix}{name}: {}", tasks.iter().map(part).collect::<String>())
    };
    kinds.into_iter().filter(|(_, tasks)| !tasks.is_empty()).map(of_kind).collect()
}

fn write_offsets(
    console: &mut Console<'_>,
    group: &StreamsGroupDescription,
    rows: &[OffsetRow],
    is_verbose: bool,
) -> io::Result<()> {
    if !has_members(console, group)? {
        return Ok(());
    }
    let id = group.group_id.as_str();
    let of_group = width(WIDTH_MIN, [id].into_iter());
    let of_topics = width(WIDTH_MIN, rows.iter().map(|row| row.partition.topic.as_str()));
    let out = console.out();
    if !is_verbose {
        let widths = [of_group, of_topics, 10, 0];
        write_row(out, widths, ["GROUP", "TOPIC", "PARTITION", "OFFSET-LAG"])?;
        return rows.iter().try_for_each(|OffsetRow { partition, lag, .. }| {
            let (number, lag) = (partition.partition.to_string(), lag.to_string());
            write_row(out, widths, [id, &partition.topic, &number, &lag])
        });
    }
    let widths = [of_group, of_topics, 10, 15, 15, 15, 15];
    let headers =
        ["GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LEADER-EPOCH", "LOG-END-OFFSET", "OFFSET-LAG"];
    write_row(out, widths, headers)?;
    rows.iter().try_for_each(|OffsetRow { partition, committed, end, lag }| {
        let current = text(committed.as_ref().map(|committed| committed.offset.0));
        let epoch =
            text(committed.as_ref().and_then(|committed| committed.leader_epoch).map(|epoch| epoch.0));
        let (number, end, lag) = (partition.partition.to_string(), end.to_string(), lag.to_string());
        write_row(out, widths, [id, &partition.topic, &number, &current, &epoch, &end, &lag])
    })
}

/// The partitions that active tasks read.
fn read_partitions(group: &StreamsGroupDescription) -> BTreeSet<TopicPartition> {
    let mut partitions = BTreeSet::new();
    for (id, numbers) in group.members.iter().flat_map(|member| &member.assignment.active) {
        let part = group.subtopologies.iter().find(|part| part.id == *id);
        let topics = part
            .into_iter()
            .flat_map(|part| part.source_topics.iter().chain(&part.repartition_source_topics));
        for topic in topics {
            partitions.extend(numbers.iter().map(|number| TopicPartition::new(topic.clone(), *number)));
        }
    }
    partitions
}

async fn offset_rows(admin: &Admin, group: &StreamsGroupDescription) -> Result<Vec<OffsetRow>, Failure> {
    let partitions = read_partitions(group);
    if partitions.is_empty() {
        return Ok(Vec::new());
    }
    let starts = ends(admin, &partitions, OffsetSpec::Earliest).await?;
    let committed = committed(admin, &group.group_id).await?;
    let row = |(partition, end): (TopicPartition, i64)| {
        let committed = committed.get(&partition).cloned();
        let start = starts.get(&partition).copied().unwrap_or(0);
        let lag = end - committed.as_ref().map_or(start, |committed| committed.offset.0);
        OffsetRow { partition, committed, end, lag }
    };
    let ends = ends(admin, &partitions, OffsetSpec::Latest).await?;
    let mut rows: Vec<OffsetRow> = ends.into_iter().map(row).collect();
    sort_as_map(&mut rows, CAPACITY, |row| hash_of_partition(&row.partition.topic, row.partition.partition));
    Ok(rows)
}

async fn ends(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
    spec: OffsetSpec,
) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    let asked = partitions.iter().map(|partition| (partition.clone(), spec)).collect();
    let found = admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await.into_iter();
    let found = found.map(|(partition, found)| Ok((partition, found?.offset.0)));
    found.collect::<Result<_, _>>().map_err(|error| Failure::caused(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_stand_by_kind_and_subtopology() {
        let tasks = StreamsTasks {
            active: vec![("0".into(), vec![0, 1]), ("1".into(), vec![2])],
            standby: vec![("1".into(), vec![0])],
            warmup: Vec::new(),
        };
        assert_eq!(tasks_text(&tasks, ""), "ACTIVE: 0:[0,1]; 1:[2]; STANDBY: 1:[0]; ");
        assert_eq!(tasks_text(&tasks, "TARGET-"), "TARGET-ACTIVE: 0:[0,1]; 1:[2]; TARGET-STANDBY: 1:[0]; ");
    }
}
