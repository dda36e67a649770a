//! `--describe`: offsets, members, states.

use std::io;

use ottla_cli_frame::{Arguments, Console};
use ottla_client::admin::{GroupDescription, GroupMember, ShareGroupOffset};
use ottla_client::{Admin, TopicPartition};
use ottla_wire::KafkaString;

use super::{MISSING, SHARE, warn_of_dead_letters};
use crate::consumer_groups::options::{MEMBERS, STATE, VERBOSE};
use crate::consumer_groups::{Failure, assignment_text, print_error, text, width};

const WIDTH_MIN: usize = 15;

type Offsets = Vec<(TopicPartition, Option<ShareGroupOffset>)>;

pub(super) async fn describe(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Failure> {
    let mut ids = SHARE.selected(admin, arguments).await?;
    ids.sort();
    ids.dedup();
    let mut described = Vec::new();
    for group in admin.describe_share_groups(&ids).await.into_values() {
        described.push(group.map_err(|error| Failure::caused(&error))?);
    }
    let is_verbose = arguments.has(&VERBOSE);
    for group in &described {
        if arguments.has(&MEMBERS) {
            write_members(console, group, is_verbose)?;
        } else if arguments.has(&STATE) {
            write_state(console, group, is_verbose)?;
        } else {
            let offsets = offsets(admin, &group.group_id).await?;
            write_offsets(console, &group.group_id, &offsets, is_verbose)?;
        }
        warn_of_dead_letters(admin, console, &group.group_id, None).await?;
    }
    Ok(())
}

/// The offsets of the group in each partition.
pub(super) async fn offsets(admin: &Admin, group: &KafkaString) -> Result<Offsets, Failure> {
    let found = admin.list_share_group_offsets(group).await.map_err(|error| Failure::caused_twice(&error))?;
    let found = found.into_iter();
    found
        .map(|(partition, offset)| Ok((partition, offset.map_err(|error| Failure::caused_twice(&error))?)))
        .collect()
}

/// Writes a table with columns as wide as needed; the last column is not padded.
fn write_table<const N: usize>(
    console: &mut Console<'_>,
    widths: [usize; N],
    headers: [&str; N],
    rows: &[[String; N]],
    hidden: &[usize],
) -> io::Result<()> {
    let out = console.out();
    let mut write_row = |row: [&str; N]| {
        let columns = row.iter().zip(widths).enumerate().filter(|(column, _)| !hidden.contains(column));
        let cells: Vec<String> = columns.map(|(_, (cell, width))| format!("{cell:width$}")).collect();
        write!(out, "\n{}", cells.join(" "))
    };
    write_row(headers)?;
    rows.iter().try_for_each(|row| write_row(row.each_ref().map(String::as_str)))?;
    writeln!(out)
}

fn write_offsets(
    console: &mut Console<'_>,
    group: &KafkaString,
    offsets: &Offsets,
    is_verbose: bool,
) -> io::Result<()> {
    if offsets.is_empty() {
        return writeln!(console.out(), "\nShare group '{group}' has no offset information.");
    }
    let rows: Vec<[String; 6]> = offsets
        .iter()
        .map(|(partition, offset)| {
            [
                group.as_str().to_owned(),
                partition.topic.as_str().to_owned(),
                partition.partition.to_string(),
                text(offset.and_then(|offset| offset.leader_epoch)),
                text(offset.map(|offset| offset.start_offset)),
                text(offset.and_then(|offset| offset.lag)),
            ]
        })
        .collect();
    let topics = width(WIDTH_MIN, offsets.iter().map(|(partition, _)| partition.topic.as_str()));
    let widths = [width(WIDTH_MIN, [group.as_str()].into_iter()), topics, 10, 13, 13, 0];
    let headers = ["GROUP", "TOPIC", "PARTITION", "LEADER-EPOCH", "START-OFFSET", "LAG"];
    write_table(console, widths, headers, &rows, if is_verbose { &[] } else { &[3] })
}

/// Prints a notice if the state of a group is special. Returns whether there are rows to print.
fn shows(console: &mut Console<'_>, group: &GroupDescription, rows: usize) -> io::Result<bool> {
    let id = &group.group_id;
    match &*group.state {
        "Dead" => print_error(console, &format!("Share group '{id}' does not exist."))?,
        "Empty" => writeln!(console.err()?, "\nShare group '{id}' has no active members.")?,
        _ => {}
    }
    Ok(&*group.state != "Dead" && rows > 0)
}

fn write_state(console: &mut Console<'_>, group: &GroupDescription, is_verbose: bool) -> io::Result<()> {
    if !shows(console, group, 1)? {
        return Ok(());
    }
    let coordinator = match &group.coordinator {
        Some(broker) => format!("{}:{}  ({})", broker.address.host, broker.address.port, broker.id),
        None => MISSING.to_owned(),
    };
    let row = [
        group.group_id.as_str().to_owned(),
        coordinator,
        group.state.as_str().to_owned(),
        text(group.group_epoch),
        text(group.target_assignment_epoch),
        group.members.len().to_string(),
    ];
    let widths = [
        width(WIDTH_MIN, [row[0].as_str()].into_iter()),
        width(25, [row[1].as_str()].into_iter()),
        15,
        12,
        17,
        0,
    ];
    let headers = ["GROUP", "COORDINATOR (ID)", "STATE", "GROUP-EPOCH", "ASSIGNMENT-EPOCH", "#MEMBERS"];
    write_table(console, widths, headers, &[row], if is_verbose { &[] } else { &[3, 4] })
}

fn write_members(console: &mut Console<'_>, group: &GroupDescription, is_verbose: bool) -> io::Result<()> {
    if !shows(console, group, group.members.len())? {
        return Ok(());
    }
    let mut members: Vec<&GroupMember> = group.members.iter().collect();
    members.sort_by(|one, other| one.member_id.cmp(&other.member_id));
    let row = |member: &&GroupMember| {
        let assignment = match member.assignment.is_empty() {
            true => String::new(),
            false => assignment_text(&member.assignment),
        };
        [
            group.group_id.as_str().to_owned(),
            member.member_id.as_str().to_owned(),
            member.host.as_str().to_owned(),
            member.client_id.as_str().to_owned(),
            member.assignment.len().to_string(),
            text(member.epoch),
            assignment,
        ]
    };
    let rows: Vec<[String; 7]> = members.iter().map(row).collect();
    let widest = |column: usize| width(WIDTH_MIN, rows.iter().map(|row| row[column].as_str()));
    let widths = [widest(0), widest(1), widest(2), widest(3), 12, 13, 0];
    let headers = ["GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID", "#PARTITIONS", "MEMBER-EPOCH", "ASSIGNMENT"];
    write_table(console, widths, headers, &rows, if is_verbose { &[] } else { &[5] })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_stand_in_kafkas_columns() {
        let offset = ShareGroupOffset { start_offset: 7, leader_epoch: Some(0), lag: Some(3) };
        let offsets =
            vec![(TopicPartition::new("jobs", 0), Some(offset)), (TopicPartition::new("jobs", 1), None)];
        let written = |offsets: &Offsets, is_verbose| {
            let (mut out, mut err) = (Vec::new(), Vec::new());
            write_offsets(&mut Console::new(&mut out, &mut err), &"workers".into(), offsets, is_verbose)
                .unwrap();
            String::from_utf8(out).unwrap()
        };
        assert_eq!(
            written(&offsets, false),
            "\nGROUP           TOPIC           PARTITION  START-OFFSET  LAG\n\
             workers         jobs            0          7             3\n\
             workers         jobs            1          -             -\n"
        );
        assert!(written(&offsets, true).contains("PARTITION  LEADER-EPOCH  START-OFFSET  LAG\n"));
        assert_eq!(written(&Vec::new(), false), "\nShare group 'workers' has no offset information.\n");
    }
}
