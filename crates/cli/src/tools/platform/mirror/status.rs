//! `mirror status`: the lag of each topic, and what waits for an operator.

use std::collections::BTreeSet;
use std::io::{self, Write};

use ottla_cli_frame::{Arguments, Column, Console, OptionSpec, Stop, write_columns};
use ottla_mirror::messages::{PartitionStatus, State};
use ottla_mirror::{Overview, Phase, TopicOverview, count, listed};
use serde_json::{Value, json};

use super::cluster::Mirror;
use crate::tools::node::disk::size;

pub(super) const JSON: OptionSpec =
    OptionSpec::flag("json", "With status: print the status as JSON, including every partition.");

pub(super) async fn show(
    arguments: &Arguments,
    name: Option<&str>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let mirror = Mirror::open(arguments, name.unwrap_or_default()).await?;
    if arguments.has(&JSON) {
        let all = mirror.overviews().await?;
        let mirrors: Vec<Value> = all
            .iter()
            .filter(|overview| name.is_none_or(|name| overview.name == name))
            .map(as_json)
            .collect();
        return Ok(writeln!(console.out(), "{}", json!({ "mirrors": mirrors }))?);
    }
    let overviews = if name.is_some() { vec![mirror.overview().await?] } else { mirror.overviews().await? };
    if overviews.is_empty() {
        writeln!(console.err()?, "There are no mirrors. ottla mirror start old --from old:9092 starts one.")?;
    }
    for (index, overview) in overviews.iter().enumerate() {
        write!(console.out(), "{}", if index > 0 { "\n" } else { "" })?;
        write_overview(console.out(), overview)?;
    }
    Ok(())
}

/// A throttle in words.
pub(super) fn speed(bytes_per_second: i64) -> String {
    match bytes_per_second {
        0 => "without a limit".to_owned(),
        limit => format!("at most {} a second on each broker", size(limit)),
    }
}

/// The lag of a topic; `None` unless the source's end is known for each partition.
fn lag(topic: &TopicOverview) -> Option<i64> {
    topic.partitions.iter().map(|partition| (partition.source_end_offset >= 0).then(|| partition.lag())).sum()
}

fn lag_ms(topic: &TopicOverview) -> i64 {
    topic.partitions.iter().map(|partition| partition.lag_ms).max().unwrap_or(0)
}

fn write_overview(out: &mut dyn Write, overview: &Overview) -> io::Result<()> {
    let Overview { name, source, .. } = overview;
    match (overview.is_paused, overview.bytes_per_second) {
        (true, _) => writeln!(
            out,
            "The mirror {name} of {source} is paused; resume it with ottla mirror resume {name}."
        )?,
        (false, 0) => writeln!(out, "The mirror {name} follows {source}.")?,
        (false, limit) => writeln!(out, "The mirror {name} follows {source}, with {}.", speed(limit))?,
    }
    let row = |topic: &TopicOverview| {
        let is_idle = matches!(topic.state(), State::Stopped | State::Paused | State::NoLeader);
        [
            topic.name.to_string(),
            topic.partitions.len().to_string(),
            topic.state().name().to_owned(),
            lag(topic).map_or_else(|| "-".to_owned(), |lag| lag.to_string()),
            if is_idle { "-".to_owned() } else { format!("{:.1} s", lag_ms(topic) as f64 / 1000.0) },
        ]
    };
    let columns = [
        Column::Left("TOPIC"),
        Column::Right("PARTITIONS"),
        Column::Left("STATE"),
        Column::Right("LAG"),
        Column::Right("TIME-LAG"),
    ];
    write_columns(out, columns, &overview.topics.iter().map(row).collect::<Vec<_>>())?;
    if let Some(age_ms) = overview.offsets.iter().map(|offsets| offsets.age_ms).max() {
        let groups: i32 = overview.offsets.iter().map(|offsets| offsets.groups).sum();
        match overview.offsets.iter().all(|offsets| offsets.copied_generation >= 0) {
            true => writeln!(
                out,
                "The offsets of {} were copied {} s ago.",
                count(groups, "group"),
                age_ms / 1000
            )?,
            false => writeln!(out, "Not all committed offsets have been copied yet.")?,
        }
    }
    notes(overview).iter().try_for_each(|note| writeln!(out, "Note: {note}"))?;
    problems(overview).iter().try_for_each(|problem| writeln!(out, "Problem: {problem}"))
}

/// What an operator should know before clients move.
pub(super) fn notes(overview: &Overview) -> Vec<String> {
    let mut notes: Vec<String> = overview.acl_notes.iter().cloned().collect();
    let busy: BTreeSet<_> =
        overview.offsets.iter().flat_map(|offsets| &offsets.groups_with_members).collect();
    if !busy.is_empty() {
        notes.push(format!(
            "these groups have members here, so their offsets are not copied: {}",
            listed(busy)
        ));
    }
    let gaps = || overview.partitions().filter(|(_, partition)| partition.missed_records > 0);
    let missed: i64 = gaps().map(|(_, partition)| partition.missed_records).sum();
    if missed > 0 {
        let names = listed(gaps().map(|(topic, partition)| format!("{}-{}", topic.name, partition.index)));
        notes
            .push(format!("the source deleted {} before they were copied: {names}", count(missed, "record")));
    }
    if !overview.topics_of_early_producers.is_empty() {
        notes.push(format!(
            "producers of {} got their ids before the mirror started, and the source may use the same ids; restart them before they write to a \
             promoted topic, with a new transactional.id if they have one",
            listed(&overview.topics_of_early_producers)
        ));
    }
    notes
}

fn problems(overview: &Overview) -> Vec<String> {
    let mut problems = overview.decisions();
    let is_restore = overview.name.starts_with("restore-") || overview.name.as_str() == "recover-tiers";
    if is_restore
        && !overview.topics.is_empty()
        && overview.topics.iter().all(|topic| topic.phase != Phase::Following)
    {
        problems.push(
            "a restore has not ended; if it is no longer running, ottla top shows the command that resumes it"
                .to_owned(),
        );
    } else if overview.topics.iter().any(|topic| topic.phase != Phase::Following) {
        problems.push(format!(
            "a promotion has not ended; if it no longer runs, ottla mirror promote {} finishes it",
            overview.name
        ));
    }
    // Partitions with the same error share a line.
    let errors: BTreeSet<&str> =
        overview.partitions().map(|(_, partition)| partition.error.as_str()).collect();
    problems.extend(errors.into_iter().filter(|error| !error.is_empty()).map(|error| {
        let failed = overview.partitions().filter(|(_, partition)| partition.error == error);
        format!(
            "{}: {error}",
            listed(failed.map(|(topic, partition)| format!("{}-{}", topic.name, partition.index)))
        )
    }));
    problems.extend(overview.problems.iter().map(ToString::to_string));
    problems
}

fn as_json(overview: &Overview) -> Value {
    let partition = |partition: &PartitionStatus| {
        json!({
            "partition": partition.index,
            "state": partition.state().name(),
            "end_offset": partition.end_offset,
            "source_end_offset": (partition.source_end_offset >= 0).then_some(partition.source_end_offset),
            "missed_records": partition.missed_records,
            "records_only_here": partition.records_only_here(),
        })
    };
    let topic = |topic: &TopicOverview| {
        json!({
            "name": topic.name.as_str(),
            "state": topic.state().name(),
            "lag_records": lag(topic),
            "lag_seconds": lag_ms(topic) as f64 / 1000.0,
            "partitions": topic.partitions.iter().map(partition).collect::<Vec<_>>(),
        })
    };
    json!({
        "name": overview.name.as_str(),
        "source": overview.source.as_str(),
        "paused": overview.is_paused,
        "notes": notes(overview),
        "problems": problems(overview),
        "topics": overview.topics.iter().map(topic).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use ottla_mirror::messages::{LinkStatus, TopicStatus};

    use super::*;

    #[test]
    fn status_names_the_command_that_continues() {
        let partition = |index, state: State| PartitionStatus {
            index,
            leader_epoch: 65_536,
            state: state as i8,
            end_offset: 90,
            source_end_offset: 100,
            lag_ms: 250,
            ..PartitionStatus::default()
        };
        let topic = |name: &str, partitions| TopicStatus {
            name: name.into(),
            phase: 0,
            partition_count: 2,
            partitions,
        };
        let diverged = PartitionStatus { diverging_offset: 87, ..partition(1, State::Diverged) };
        let topics = vec![
            topic("orders", vec![partition(0, State::Copying), diverged]),
            topic(
                "stock",
                vec![PartitionStatus { error: "no route".into(), ..partition(0, State::Retrying) }],
            ),
        ];
        let report =
            LinkStatus { name: "old".into(), source: "old:9092".into(), topics, ..LinkStatus::default() };
        let mut out = Vec::new();
        write_overview(&mut out, &Overview::of_all([report])[0]).unwrap();
        expect![[r#"
            The mirror old follows old:9092.
            TOPIC   PARTITIONS  STATE      LAG  TIME-LAG
            orders           2  DIVERGED    20     0.2 s
            stock            2  NO_LEADER    -         -
            Problem: the source does not have 3 records of this cluster; run ottla mirror accept-cut old to save them to files, remove them and resume mirroring: orders-1
            Problem: stock-0: no route
        "#]]
        .assert_eq(&String::from_utf8(out).unwrap());
    }
}
