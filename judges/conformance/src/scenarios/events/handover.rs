//! A connector moves to Debezium and back while changes go on, as `ottla.runtime` says.

use std::collections::HashSet;

use anyhow::{Context, ensure};
use ottla_rival::{Database, Kind};
use serde_json::Value;

use super::super::connectors::{LONG_PAUSE, Load, Node, TABLE};
use super::pair::PATIENCE;
use crate::http::ask;
use crate::process::{until, until_within};
use crate::report::Report;
use crate::test_bed::TestBed;

/// Where the connector runs, one after the other. It begins in our node.
const RUNTIMES: [&str; 4] = ["java", "ottla", "java", "ottla"];

/// How many changes each of them sends at least.
const CHANGES: usize = 1000;

pub(super) fn check(bed: &TestBed, report: &mut Report, kind: Kind) -> anyhow::Result<()> {
    let (connector, topic) = match kind {
        Kind::Postgres => ("debezium-postgres", "moved.public.orders"),
        Kind::MariaDb => ("debezium-mariadb", "moved.shop.orders"),
    };
    let database = Database::start(kind)?;
    database.run(TABLE)?;
    let node = Node::start_with_java(bed, connector)?;
    let what = format!("{connector}: each change once and in order, from ours to Debezium and back");
    report.check(&what, || {
        let settings = database.settings();
        let words: Vec<&str> = [connector].into_iter().chain(settings.iter().map(String::as_str)).collect();
        node.connectors.create("moved", &words)?;
        until(|| Ok(!node.changes(topic)?.is_empty()))?;
        let load = Load::write_during(database.client(), CHANGES, LONG_PAUSE, || {
            for (at, runtime) in RUNTIMES.iter().enumerate() {
                until_more(&node, topic)?;
                database.run(&new_column(kind, at))?;
                until_more(&node, topic)?;
                move_to(&node, runtime)
                    .with_context(|| format!("the connector does not move to {runtime}"))?;
            }
            until_more(&node, topic)
        })?;
        load.until_complete(|| without_repeats(&without_marked_rows(&node.committed(topic, "%h\\t%s\\n")?)))
    });
    Ok(())
}

/// The values of records, each on a line behind its headers and a tab. A new column with a default makes our connector send the
/// table's rows again, with a header by which consumers skip them. If a move interrupts that snapshot, Debezium keeps the request but
/// not our notes about it, so our connector later marks the rows as an overlap.
fn without_marked_rows(records: &str) -> String {
    let records = records.lines().filter_map(|line| line.split_once('\t'));
    let is_marked =
        |headers: &str| headers.contains("__ottla.repeat=") || headers.contains("__ottla.overlap=");
    let changes = records.filter(|(headers, value)| !(is_marked(headers) && value.contains(r#""op":"r""#)));
    changes.flat_map(|(_, value)| [value, "\n"]).collect()
}

/// Leaves out what our connector sends again after Debezium has stopped. A row with a new key has three records: a deletion, an empty
/// one and an insertion. Debezium may stop behind the first, and its offset does not tell.
fn without_repeats(changes: &str) -> anyhow::Result<String> {
    let (mut inserted, mut kept, mut repeats) = (HashSet::new(), String::new(), 0);
    let mut is_after_deletion = false;
    for line in changes.lines() {
        let change: Value = if line.is_empty() { Value::Null } else { serde_json::from_str(line)? };
        let is_repeat = match change["op"].as_str() {
            None => !is_after_deletion,
            Some("c") => !inserted.insert(format!("{} {}", change["after"]["id"], change["source"])),
            Some(_) => false,
        };
        is_after_deletion = change["op"] == "d";
        if is_repeat {
            repeats += 1;
        } else {
            kept.push_str(line);
            kept.push('\n');
        }
    }
    ensure!(repeats <= RUNTIMES.len(), "{repeats} records come twice");
    Ok(kept)
}

/// Changes the structure, which the next runtime must know. Where it can, the column moves the others.
fn new_column(kind: Kind, number: usize) -> String {
    let place = if kind == Kind::MariaDb { " first" } else { "" };
    format!("alter table orders add added_{number} int default 7{place};")
}

/// Waits for further changes.
fn until_more(node: &Node<'_>, topic: &str) -> anyhow::Result<()> {
    let count = || anyhow::Ok(node.changes(topic)?.lines().count());
    let before = count()?;
    until_within(PATIENCE, || Ok(count()? > before + CHANGES)).context("no further changes come")
}

/// Changes the runtime, and returns when the task runs there.
fn move_to(node: &Node<'_>, runtime: &str) -> anyhow::Result<()> {
    let config = "/connectors/moved/config";
    let (_, mut settings) = ask(node.connect_port(), &format!("GET {config}"), &Value::Null)?;
    let entries = settings.as_object_mut().context("the connector has no settings")?;
    match runtime {
        "java" => entries.insert("ottla.runtime".to_owned(), runtime.into()),
        _ => entries.remove("ottla.runtime"),
    };
    let mut refusal = Value::Null;
    until_within(PATIENCE, || {
        // Java checks the settings. While it starts, there is no answer, or 503.
        let put = ask(node.connect_port(), &format!("PUT {config}"), &settings);
        let Ok((status, answer)) = put else { return Ok(false) };
        refusal = if status < 300 { Value::Null } else { answer };
        Ok(status != 503)
    })?;
    ensure!(refusal.is_null(), "the new settings are refused: {refusal}");
    until_within(PATIENCE, || {
        let (_, status) = ask(node.connect_port(), "GET /connectors/moved/status", &Value::Null)?;
        let task = &status["tasks"][0];
        ensure!(task["state"] != "FAILED", "the task has failed: {}", task["trace"]);
        Ok(status["runtime"] == runtime && task["state"] == "RUNNING")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rest_of_a_change_may_come_again() {
        let [deleted, inserted] = ["d", "c"].map(|operation| {
            format!(r#"{{"op":"{operation}","before":{{"id":1}},"after":{{"id":2}},"source":{{"lsn":7}}}}"#)
        });
        let whole = format!("{deleted}\n\n{inserted}\n");
        for repeated in [format!("{deleted}\n\n\n{inserted}\n"), format!("{whole}\n{inserted}\n")] {
            assert_eq!(without_repeats(&repeated).unwrap(), whole);
        }
        assert!(without_repeats(&vec![inserted; 6].join("\n")).is_err());
    }
}
