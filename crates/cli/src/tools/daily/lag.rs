//! `lag`: shows the lag of consumer groups and share groups.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use ottla_cli_frame::membership::some_of;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Column, Console, JSON, Operand, OptionSpec, Run, Service,
    Stop, Syntax, TIMEOUT, Tool, most_similar, write_columns, write_json,
};
use ottla_cli_kafka::consumer_groups::{GroupRows, OffsetRow, consumer_groups, offsets_of};
use ottla_client::admin::{DescribeClusterOptions, GroupDescription, GroupListing, Results};
use ottla_client::{Admin, ClientError, Target};
use ottla_connect::rest::Rest;
use ottla_console::EmptyTails;
use ottla_wire::api::metadata::{MetadataRequest, MetadataRequestTopic};
use ottla_wire::{ErrorCode, KafkaString};
use serde_json::{Value, json};

use super::queue_lag;
use crate::tools::node::disk::size;
use crate::tools::platform::connector::retained_logs;

pub(crate) const TOOL: Tool = Tool {
    name: "lag",
    script: None,
    summary: "Show the lag of consumer groups and share groups.",
    description: "Shows the lag of all consumer groups and share groups, largest first. With GROUP, shows the lag of \
        each partition of that group. CDC connectors are listed below the groups, with the size of the log that the \
        source database retains for them.\
        \n\nIf a group has no committed offset, its lag is measured from the first record. The lag of a share group is \
        the number of records that it has not finished processing. A partition has no lag if only transaction markers \
        and aborted records remain. The lag is shown as - while a partition leader or group coordinator is not \
        responding.",
    syntax: Syntax::Operands {
        operands: &[Operand::optional("GROUP")],
        options: &[JSON, BOOTSTRAP_SERVER, WORKER, TIMEOUT, COMMAND_CONFIG],
        examples: &[
            ("ottla lag", "Show the lag of all groups."),
            ("ottla lag billing", "Show the lag of each partition that the group billing reads."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const WORKER: OptionSpec = OptionSpec::value(
    "worker",
    "URL",
    "The URL of the Connect worker whose CDC connectors are listed. Defaults to ottla.connect.url in the \
     --command-config file, or to the local worker if you specify no cluster.",
);

const WORKER_TIMEOUT: Duration = Duration::from_secs(5);

/// Printed for an unknown value, as in Kafka's tables.
const UNKNOWN: &str = "-";

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let (admin, limit) = arguments.reporting_admin().await?;
    let admin = admin.survey(limit).await?;
    let (groups, errors) = reading_groups(&admin).await?;
    let is_json = arguments.has(&JSON);
    let mut gaps: Vec<String> = errors.iter().map(ToString::to_string).collect();
    gaps.extend(missing_coordinators(&admin).await);
    let known: Vec<KafkaString> = groups.iter().map(|group| group.group_id.clone()).collect();
    match arguments.words().first() {
        // If the list is incomplete, only the group's coordinator can tell.
        Some(id) if !gaps.is_empty() || known.iter().any(|group| group.as_str() == id) => {
            of_group(&admin, id, is_json, console).await
        }
        Some(id) => Err(Stop::Message(absence(id, &known, is_hidden(&admin, id).await))),
        None => {
            if !groups.is_empty() || is_json {
                of_all(&admin, &groups, is_json, console).await?;
            } else if gaps.is_empty() {
                writeln!(console.err()?, "There are no consumer groups.")?;
            }
            for gap in gaps {
                console.note_failure();
                writeln!(console.err()?, "Groups may be missing here: {gap}")?;
            }
            match worker(arguments)?.filter(|_| !is_json) {
                Some(worker) => of_databases(&admin, &worker, console).await,
                None => Ok(()),
            }
        }
    }
}

/// The consumer groups and share groups, with the errors of the brokers that list none.
pub(crate) async fn reading_groups(admin: &Admin) -> Result<(Vec<GroupListing>, Vec<ClientError>), Stop> {
    let (consumers, queues) = tokio::join!(consumer_groups(admin), queue_lag::queues(admin));
    let (mut groups, errors) = consumers?;
    groups.extend(queues);
    Ok((groups, errors))
}

/// Says how many partitions with the offsets of groups have no leader. No broker lists their groups.
async fn missing_coordinators(admin: &Admin) -> Option<String> {
    const OFFSETS: &str = "__consumer_offsets";
    let topics = Some(vec![MetadataRequestTopic { name: Some(OFFSETS.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..MetadataRequest::default() };
    let topic = admin.client().request(&Target::Any, request).await.ok()?.topics.pop()?;
    let leaderless = topic.partitions.iter().filter(|partition| partition.leader_id < 0).count();
    let all = topic.partitions.len();
    (leaderless > 0).then(|| format!("no broker leads {leaderless} of the {all} partitions of {OFFSETS}"))
}

/// The Connect worker to ask. Unless the user names one, only the local node has one that belongs to it.
fn worker(arguments: &Arguments) -> Result<Option<Rest>, Stop> {
    let is_named = arguments.has(&WORKER)
        || arguments.profile().is_some()
        || Service::CONNECT.named_in(&arguments.service_properties()?).is_some();
    if !is_named && (arguments.has(&BOOTSTRAP_SERVER) || arguments.has(&COMMAND_CONFIG)) {
        return Ok(None);
    }
    Ok(Some(Rest::of(arguments.service(Service::CONNECT, &WORKER)?)))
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
    let unseen = if is_hidden { ", or you lack the DESCRIBE permission on it" } else { "" };
    format!("There is no consumer group {id}{unseen}.{similar} ottla lag lists all groups.")
}

/// Groups with their partitions, and the empty tails of these.
pub(crate) async fn lags_of(
    admin: &Admin,
    groups: &[KafkaString],
) -> (Results<KafkaString, GroupRows>, EmptyTails) {
    let mut found = offsets_of(admin, groups).await;
    let others = found.iter().filter(|(_, group)| group.as_ref().is_err_and(is_gone));
    let others: Vec<KafkaString> = others.map(|(id, _)| id.clone()).collect();
    found.extend(queue_lag::rows_of(admin, &others).await);

    drop_unlisted_topics(admin, &mut found).await;
    // The offset of a queue's row is only a count.
    let rows = found.values().flatten().filter(|(group, _)| !is_queue(group)).flat_map(|(_, rows)| rows);
    let unread = rows.filter_map(|row| Some((&row.partition, unread_offsets(row)?))).collect();
    let tails = EmptyTails::find(admin, unread).await;
    (found, tails)
}

fn is_queue(group: &GroupDescription) -> bool {
    group.group_type == "share"
}

/// Leaves out the partitions of topics that were deleted, or that the user may not describe. They lack no leader.
async fn drop_unlisted_topics(admin: &Admin, found: &mut Results<KafkaString, GroupRows>) {
    if found.values().flatten().flat_map(|(_, rows)| rows).all(|row| row.unread().is_some()) {
        return;
    }
    let Ok(listed) = admin.list_topics().await else { return };
    let listed: BTreeSet<&str> = listed.iter().map(|listing| listing.name.as_str()).collect();
    for (_, rows) in found.values_mut().flatten() {
        rows.retain(|row| row.unread().is_some() || listed.contains(row.partition.topic.as_str()));
    }
}

fn unread_offsets(row: &OffsetRow) -> Option<Range<i64>> {
    let end = row.end?;
    Some(end - row.unread()?..end)
}

/// The lag in a partition, if it has a leader.
pub(crate) fn lag(row: &OffsetRow, tails: &EmptyTails) -> Option<i64> {
    let Range { start, end } = unread_offsets(row)?;
    Some(if tails.contains(&row.partition, start) { 0 } else { end - start })
}

/// The title of a consumer group's offsets. A queue has counts in their place.
const COMMITTED: &str = "COMMITTED";

pub(crate) const GROUP_COLUMNS: [Column; 4] =
    [Column::Left("GROUP"), Column::Left("STATE"), Column::Right("MEMBERS"), Column::Right("LAG")];

/// The cells for [`GROUP_COLUMNS`]: groups with an unknown lag first, then the largest lag.
pub(crate) fn group_cells(
    groups: &[GroupListing],
    found: &Results<KafkaString, GroupRows>,
    tails: &EmptyTails,
) -> Vec<[String; 4]> {
    let line = |listed: &GroupListing| {
        let id = listed.group_id.to_string();
        let Some(Ok((group, rows))) = found.get(&listed.group_id) else {
            return (None, [id, listed.state.to_string(), text(None), text(None)]);
        };
        let lag = sum(rows, tails);
        (lag, [id, group.state.to_string(), group.members.len().to_string(), text(lag)])
    };
    let exists =
        |listed: &&GroupListing| !matches!(found.get(&listed.group_id), Some(Err(error)) if is_gone(error));
    let mut lines: Vec<_> = groups.iter().filter(exists).map(line).collect();
    lines.sort_by_cached_key(|(lag, cells)| (lag.map(std::cmp::Reverse), cells[0].clone()));
    lines.into_iter().map(|(_, cells)| cells).collect()
}

/// Whether a group was deleted after it was listed.
fn is_gone(error: &ClientError) -> bool {
    error.code() == ErrorCode::GroupIdNotFound
}

fn text(number: Option<i64>) -> String {
    number.map_or_else(|| UNKNOWN.to_owned(), |number| number.to_string())
}

async fn of_all(
    admin: &Admin,
    groups: &[GroupListing],
    is_json: bool,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let ids: Vec<KafkaString> = groups.iter().map(|group| group.group_id.clone()).collect();
    let (found, tails) = lags_of(admin, &ids).await;
    let described = || found.values().flatten();
    if is_json {
        write_json(console, &described().map(|group| to_json(group, &tails)).collect())?;
    } else {
        write_columns(console.out(), GROUP_COLUMNS, &group_cells(groups, &found, &tails))?;
    }

    let beginning = described().filter(|(_, rows)| rows.iter().any(|row| counts_all(row, &tails)));
    let beginning: Vec<String> = beginning.map(|(group, _)| group.group_id.to_string()).collect();
    write_note(console, &beginning)?;
    let overtaken = described().filter(|(group, rows)| !is_queue(group) && rows.iter().any(is_overtaken));
    write_overtaken(console, &Vec::from_iter(overtaken.map(|(group, _)| group.group_id.to_string())))?;
    write_unknown(console, described().flat_map(|(_, rows)| rows))?;
    let mut failed = found
        .iter()
        .filter_map(|(id, group)| {
            Some((id.to_string(), group.as_ref().err().filter(|error| !is_gone(error))?))
        })
        .peekable();
    if let Some(&(_, error)) = failed.peek() {
        let ids: Vec<String> = failed.map(|(id, _)| id).collect();
        console.note_failure();
        writeln!(console.err()?, "{}", undescribed(&some_of(&ids), error))?;
    }
    Ok(())
}

fn to_json((group, rows): &GroupRows, tails: &EmptyTails) -> Value {
    let partition = |row: &OffsetRow| {
        json!({
            "topic": row.partition.topic.as_str(),
            "partition": row.partition.partition,
            "committed": row.offset.filter(|_| !is_queue(group)),
            "end": row.end,
            "lag": lag(row, tails),
        })
    };
    json!({
        "group": group.group_id.as_str(),
        "type": group.group_type.as_str(),
        "state": group.state.as_str(),
        "members": group.members.len(),
        "lag": sum(rows, tails),
        "partitions": rows.iter().map(partition).collect::<Value>(),
    })
}

fn undescribed(groups: &str, error: &ClientError) -> String {
    match error.code() {
        ErrorCode::CoordinatorNotAvailable => {
            format!("No group coordinator is available for {groups}. ottla top shows the cause.")
        }
        _ => format!("The coordinator does not describe {groups}: {error}"),
    }
}

/// Names the partitions whose lag is unknown.
fn write_unknown<'a>(
    console: &mut Console<'_>,
    rows: impl Iterator<Item = &'a OffsetRow>,
) -> std::io::Result<()> {
    let unknown: BTreeSet<_> = rows.filter(|row| row.unread().is_none()).map(|row| &row.partition).collect();
    if unknown.is_empty() {
        return Ok(());
    }
    let names = some_of(&unknown.iter().map(ToString::to_string).collect::<Vec<_>>());
    writeln!(
        console.err()?,
        "The lag is unknown, since no leader answers for {names}. ottla top shows the cause."
    )
}

/// Whether the group has committed nothing in a partition with records, so that its lag counts from the start offset.
fn counts_all(row: &OffsetRow, tails: &EmptyTails) -> bool {
    row.begins_anew() && lag(row, tails) > Some(0)
}

/// Explains how the lag of groups or partitions without a committed offset is counted. The tool does not know where
/// their consumers will start.
fn write_note(console: &mut Console<'_>, without: &[String]) -> std::io::Result<()> {
    if without.is_empty() {
        return Ok(());
    }
    let names = some_of(without);
    writeln!(
        console.err()?,
        "The lag is measured from the first record where there is no valid committed offset: {names}. Consumers with \
         auto.offset.reset=latest, the default, will start at the end instead."
    )
}

/// Whether the partition no longer has the record at the committed offset. A single offset does not count: it is usually a marker.
fn is_overtaken(row: &OffsetRow) -> bool {
    row.offset.zip(row.start).is_some_and(|(committed, start)| start - committed > 1)
}

fn write_overtaken(console: &mut Console<'_>, names: &[String]) -> std::io::Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    writeln!(
        console.err()?,
        "Records after the committed offset have been deleted, usually by retention, and the lag does not include them: {}.",
        some_of(names)
    )
}

async fn of_group(admin: &Admin, id: &str, is_json: bool, console: &mut Console<'_>) -> Result<(), Stop> {
    let (mut groups, tails) = lags_of(admin, &[id.into()]).await;
    let unknown = |error| Stop::Message(undescribed(id, &error));
    let group = groups.remove(id).transpose().map_err(unknown)?;
    if is_json {
        return Ok(write_json(console, &group.map(|group| to_json(&group, &tails)).into())?);
    }

    let offset_title =
        if group.as_ref().is_some_and(|(group, _)| is_queue(group)) { "SETTLED" } else { COMMITTED };
    Ok(write_group(console, id, offset_title, group.map(|(_, rows)| rows).unwrap_or_default(), &tails)?)
}

fn write_group(
    console: &mut Console<'_>,
    id: &str,
    offset_title: &'static str,
    mut rows: Vec<OffsetRow>,
    tails: &EmptyTails,
) -> std::io::Result<()> {
    if rows.is_empty() {
        return writeln!(console.err()?, "Group {id} has no assigned partitions and no committed offsets.");
    }
    rows.sort_by(|left, right| left.partition.cmp(&right.partition));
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
        cells.push(["total".to_owned(), empty(), empty(), empty(), text(sum(&rows, tails)), empty()]);
    }
    let columns = [
        Column::Left("TOPIC"),
        Column::Right("PARTITION"),
        Column::Right(offset_title),
        Column::Right("END"),
        Column::Right("LAG"),
        Column::Left("CLIENT"),
    ];
    write_columns(console.out(), columns, &cells)?;
    let without: Vec<String> =
        rows.iter().filter(|row| counts_all(row, tails)).map(|row| row.partition.to_string()).collect();
    write_note(console, &without)?;
    let overtaken = rows.iter().filter(|row| offset_title == COMMITTED && is_overtaken(row));
    write_overtaken(console, &Vec::from_iter(overtaken.map(|row| row.partition.to_string())))?;
    write_unknown(console, rows.iter())
}

/// The lag of all partitions, if that of each is known.
fn sum(rows: &[OffsetRow], tails: &EmptyTails) -> Option<i64> {
    rows.iter().map(|row| lag(row, tails)).sum()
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
        write_group(&mut Console::new(&mut out, &mut err), "g", "COMMITTED", rows, &EmptyTails::default())
            .unwrap();
        expect![[r#"
            TOPIC   PARTITION  COMMITTED   END   LAG  CLIENT
            orders          2          -     7     5  -
            orders          3          7     7     0  -
            orders         10          5  1205  1200  app
            total                               1205
        "#]]
        .assert_eq(&String::from_utf8(out).unwrap());
        expect![[r#"
            The lag is measured from the first record where there is no valid committed offset: orders-2. Consumers with auto.offset.reset=latest, the default, will start at the end instead.
        "#]]
        .assert_eq(&String::from_utf8(err).unwrap());
    }

    #[test]
    fn deleted_unread_records_are_reported_without_a_lag() {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let rows = vec![row(0, Some(0), 2, None), row(1, Some(1), 2, None)];
        write_group(&mut Console::new(&mut out, &mut err), "g", COMMITTED, rows, &EmptyTails::default())
            .unwrap();

        assert!(String::from_utf8(err).unwrap().ends_with("the lag does not include them: orders-0.\n"));
    }

    #[test]
    fn partition_without_a_leader_makes_the_sum_unknown() {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let rows =
            vec![row(0, Some(5), 7, None), OffsetRow { start: None, end: None, ..row(1, Some(4), 0, None) }];
        write_group(&mut Console::new(&mut out, &mut err), "g", "COMMITTED", rows, &EmptyTails::default())
            .unwrap();
        expect![[r#"
            TOPIC   PARTITION  COMMITTED  END  LAG  CLIENT
            orders          0          5    7    2  -
            orders          1          4    -    -  -
            total                                -
            The lag is unknown, since no leader answers for orders-1. ottla top shows the cause.
        "#]]
        .assert_eq(&String::from_utf8([out, err].concat()).unwrap());
    }

    #[test]
    fn group_without_a_coordinator_has_an_unknown_lag() {
        let empty = KafkaString::default;
        let group = GroupListing {
            group_id: "g".into(),
            protocol_type: empty(),
            state: "Stable".into(),
            group_type: empty(),
        };
        let found = Results::from([("g".into(), Err(ErrorCode::CoordinatorNotAvailable.into()))]);
        let groups = [group];
        assert_eq!(group_cells(&groups, &found, &EmptyTails::default()), [["g", "Stable", "-", "-"]]);
        let gone = Results::from([("g".into(), Err(ErrorCode::GroupIdNotFound.into()))]);
        assert!(
            group_cells(&groups, &gone, &EmptyTails::default()).is_empty(),
            "a deleted group has no line"
        );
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
            "There is no consumer group pay, or you lack the DESCRIBE permission on it. ottla lag lists all groups."
        );
    }
}
