//! `lag`: shows the lag of consumer groups.

use std::ops::Range;
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::{DescribeClusterOptions, GroupDescription};
use ottla_connect::rest::Rest;
use ottla_console::EmptyTails;
use ottla_wire::{ErrorCode, KafkaString};

use crate::frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Column, Console, Operand, OptionSpec, Run, Service, Stop,
    Syntax, TIMEOUT, Tool, most_similar, write_columns,
};
use crate::tools::kafka::consumer_groups::{OffsetRow, consumer_groups, offsets_of};
use crate::tools::node::disk::size;
use crate::tools::platform::connector::retained_logs;

pub(crate) const TOOL: Tool = Tool {
    name: "lag",
    script: None,
    summary: "Show the lag of consumer groups.",
    description: "Shows the lag of consumer groups, the largest first, or of each partition of one group. Below the groups are connectors for which a database keeps its log. Without a committed offset, the lag counts from the first record. A partition has no lag if only markers of transactions and aborted records are left to read.",
    syntax: Syntax::Operands {
        operands: &[Operand::optional("GROUP")],
        options: &[BOOTSTRAP_SERVER, WORKER, TIMEOUT, COMMAND_CONFIG],
        examples: &[
            ("ottla lag", "All groups."),
            ("ottla lag billing", "Each partition that the group billing reads."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const WORKER: OptionSpec = OptionSpec::value(
    "worker",
    "URL",
    "The REST API of a Connect worker, for the log that databases keep for connectors. By default \
     ottla.connect.url of --command-config; without a file and servers, the local one.",
);

const WORKER_TIMEOUT: Duration = Duration::from_secs(5);

/// Printed for an unknown value, as in Kafka's tables.
const UNKNOWN: &str = "-";

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let admin = arguments.admin().await?;
    let known: Vec<KafkaString> =
        consumer_groups(&admin).await?.into_iter().map(|group| group.group_id).collect();
    match arguments.words().first() {
        Some(id) if known.iter().any(|group| group.as_str() == id) => of_group(&admin, id, console).await,
        Some(id) => Err(Stop::Message(absence(id, &known, is_hidden(&admin, id).await))),
        None => {
            of_all(&admin, &known, console).await?;
            match worker(arguments).await? {
                Some(worker) => of_databases(&admin, &worker, console).await,
                None => Ok(()),
            }
        }
    }
}

/// The Connect worker to ask. Unless the user names one, only the local node has one that belongs to it.
async fn worker(arguments: &Arguments) -> Result<Option<Rest>, Stop> {
    let is_named =
        arguments.has(&WORKER) || Service::CONNECT.named_in(&arguments.service_properties()?).is_some();
    if !is_named && (arguments.has(&BOOTSTRAP_SERVER) || arguments.has(&COMMAND_CONFIG)) {
        return Ok(None);
    }
    Ok(Some(Rest::of(arguments.service(Service::CONNECT, &WORKER).await?)))
}

/// Shows the log that databases keep for connectors: what their sources have not read yet.
async fn of_databases(admin: &Admin, worker: &Rest, console: &mut Console<'_>) -> Result<(), Stop> {
    let logs = retained_logs(worker, None).await;
    if logs.is_empty() || !serves_cluster(admin, worker).await {
        return Ok(());
    }
    let rows: Vec<_> = logs.into_iter().map(|(connector, bytes)| [connector, size(bytes)]).collect();
    writeln!(console.out())?;
    Ok(write_columns(console.out(), [Column::Left("CONNECTOR"), Column::Right("DATABASE LOG")], &rows)?)
}

/// Whether the worker is one of this cluster, and not of another on the same machine.
async fn serves_cluster(admin: &Admin, worker: &Rest) -> bool {
    let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await;
    let root = worker.exchange("GET", "/", None, WORKER_TIMEOUT).await.unwrap_or_default();
    cluster.is_ok_and(|cluster| cluster.cluster_id.as_deref() == root["kafka_cluster_id"].as_str())
}

/// Whether the cluster hides the group from this user, who lacks the right to describe it.
async fn is_hidden(admin: &Admin, id: &str) -> bool {
    let described = admin.describe_groups(&[id.into()], false).await.into_values().next();
    matches!(described, Some(Err(error)) if error.code() == ErrorCode::GroupAuthorizationFailed)
}

fn absence(id: &str, known: &[KafkaString], is_hidden: bool) -> String {
    let similar = most_similar(id, known.iter().map(KafkaString::as_str));
    let similar = similar.map(|name| format!(" Did you mean {name}?")).unwrap_or_default();
    let unseen = if is_hidden { ", or you lack the right DESCRIBE for it" } else { "" };
    format!("There is no consumer group {id}{unseen}.{similar} ottla lag lists all groups.")
}

/// Groups with their partitions, and the empty tails of these.
pub(crate) async fn lags_of(
    admin: &Admin,
    groups: &[KafkaString],
) -> Result<(Vec<(GroupDescription, Vec<OffsetRow>)>, EmptyTails), Stop> {
    let found = offsets_of(admin, groups).await?;
    let rows = found.iter().flat_map(|(_, rows)| rows);
    let unread = rows.filter_map(|row| Some((&row.partition, unread_offsets(row)?))).collect();
    let tails = EmptyTails::find(admin, unread).await;
    Ok((found, tails))
}

fn unread_offsets(row: &OffsetRow) -> Option<Range<i64>> {
    let end = row.end?;
    Some(end - row.unread()?..end)
}

/// The lag in a partition, if it has a leader.
fn lag(row: &OffsetRow, tails: &EmptyTails) -> Option<i64> {
    let Range { start, end } = unread_offsets(row)?;
    Some(if tails.contains(&row.partition, start) { 0 } else { end - start })
}

async fn of_all(admin: &Admin, groups: &[KafkaString], console: &mut Console<'_>) -> Result<(), Stop> {
    if groups.is_empty() {
        return Ok(writeln!(console.err()?, "There are no consumer groups.")?);
    }
    let (mut found, mut beginning) = (Vec::new(), Vec::new());
    let (groups, tails) = lags_of(admin, groups).await?;
    for (group, rows) in groups {
        if rows.iter().any(|row| counts_all(row, &tails)) {
            beginning.push(group.group_id.as_str().to_owned());
        }
        found.push((sum(&rows, &tails), group));
    }
    found.sort_by(|(left, one), (right, other)| (right, &one.group_id).cmp(&(left, &other.group_id)));
    let rows: Vec<_> = found
        .into_iter()
        .map(|(lag, group)| {
            let members = group.members.len().to_string();
            [group.group_id.as_str().to_owned(), group.state.as_str().to_owned(), members, lag.to_string()]
        })
        .collect();
    let columns =
        [Column::Left("GROUP"), Column::Left("STATE"), Column::Right("MEMBERS"), Column::Right("LAG")];
    write_columns(console.out(), columns, &rows)?;
    beginning.sort();
    Ok(write_note(console, &beginning)?)
}

/// Whether the group has committed nothing in a partition with records, so that its lag counts from the start offset.
fn counts_all(row: &OffsetRow, tails: &EmptyTails) -> bool {
    row.begins_anew() && lag(row, tails) > Some(0)
}

/// Explains how the lag of groups or partitions without a committed offset is counted. The tool does not know where
/// their consumers will start.
fn write_note(console: &mut Console<'_>, without: &[String]) -> std::io::Result<()> {
    const NAMES_MAX: usize = 5;
    if without.is_empty() {
        return Ok(());
    }
    let more = match without.len().saturating_sub(NAMES_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let names = without[..without.len().min(NAMES_MAX)].join(", ");
    writeln!(
        console.err()?,
        "The lag counts from the first record if there is no valid committed offset: {names}{more}. Consumers with \
         auto.offset.reset=latest, the default, will start at the end instead."
    )
}

async fn of_group(admin: &Admin, id: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    let (groups, tails) = lags_of(admin, &[id.into()]).await?;
    Ok(write_group(console, id, groups.into_iter().flat_map(|(_, rows)| rows).collect(), &tails)?)
}

fn write_group(
    console: &mut Console<'_>,
    id: &str,
    mut rows: Vec<OffsetRow>,
    tails: &EmptyTails,
) -> std::io::Result<()> {
    if rows.is_empty() {
        return writeln!(console.err()?, "Group {id} has no assigned partitions and no committed offsets.");
    }
    rows.sort_by(|left, right| left.partition.cmp(&right.partition));
    let text = |number: Option<i64>| number.map_or_else(|| UNKNOWN.to_owned(), |number| number.to_string());
    let mut cells: Vec<_> = rows
        .iter()
        .map(|row| {
            let member = row.member.as_ref().map_or(UNKNOWN, |[_, _, client_id]| client_id);
            [
                row.partition.topic.as_str().to_owned(),
                row.partition.partition.to_string(),
                text(row.offset),
                text(row.end),
                text(lag(row, tails)),
                member.to_owned(),
            ]
        })
        .collect();
    if rows.len() > 1 {
        let empty = String::new;
        cells.push(["total".to_owned(), empty(), empty(), empty(), sum(&rows, tails).to_string(), empty()]);
    }
    let columns = [
        Column::Left("TOPIC"),
        Column::Right("PARTITION"),
        Column::Right("COMMITTED"),
        Column::Right("END"),
        Column::Right("LAG"),
        Column::Left("CLIENT"),
    ];
    write_columns(console.out(), columns, &cells)?;
    let without: Vec<String> =
        rows.iter().filter(|row| counts_all(row, tails)).map(|row| row.partition.to_string()).collect();
    write_note(console, &without)
}

/// The lag of all partitions whose lag is known.
pub(crate) fn sum(rows: &[OffsetRow], tails: &EmptyTails) -> i64 {
    rows.iter().filter_map(|row| lag(row, tails)).sum()
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use ottla_client::TopicPartition;

    use super::*;

    fn row(partition: i32, offset: Option<i64>, end: i64, client: Option<&str>) -> OffsetRow {
        OffsetRow {
            partition: TopicPartition::new("orders", partition),
            leader_epoch: None,
            offset,
            start: Some(2),
            end: Some(end),
            member: client.map(|client| ["id", "/127.0.0.1", client].map(str::to_owned)),
        }
    }

    #[test]
    fn partitions_of_a_group_with_their_sum() {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let rows = vec![row(10, Some(5), 1205, Some("app")), row(2, None, 7, None), row(3, Some(7), 7, None)];
        write_group(&mut Console::new(&mut out, &mut err), "g", rows, &EmptyTails::default()).unwrap();
        expect![[r#"
            TOPIC   PARTITION  COMMITTED   END   LAG  CLIENT
            orders          2          -     7     5  -
            orders          3          7     7     0  -
            orders         10          5  1205  1200  app
            total                               1205
        "#]]
        .assert_eq(&String::from_utf8(out).unwrap());
        expect![[r#"
            The lag counts from the first record if there is no valid committed offset: orders-2. Consumers with auto.offset.reset=latest, the default, will start at the end instead.
        "#]]
        .assert_eq(&String::from_utf8(err).unwrap());
    }

    #[test]
    fn lag_counts_from_where_the_group_continues() {
        // The partition has the offsets 2 to 7.
        for (committed, unread, begins_anew) in [
            (None, 5, true),
            (Some(4), 3, false),
            (Some(7), 0, false),
            // Retention has deleted these records.
            (Some(0), 5, true),
            // An offset of a deleted topic with the same name.
            (Some(90), 5, true),
        ] {
            let row = row(0, committed, 7, Some("app"));
            assert_eq!((row.unread(), row.begins_anew()), (Some(unread), begins_anew), "{committed:?}");
        }
        assert_eq!(OffsetRow { end: None, ..row(0, Some(4), 7, None) }.unread(), None, "no leader");
    }

    #[test]
    fn unknown_group_gets_a_suggestion() {
        assert_eq!(
            absence("biling", &["billing".into(), "mail".into()], false),
            "There is no consumer group biling. Did you mean billing? ottla lag lists all groups."
        );
        assert_eq!(
            absence("pay", &[], true),
            "There is no consumer group pay, or you lack the right DESCRIBE for it. ottla lag lists all groups."
        );
    }
}
