//! Work on a topic that is in use.

use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context, ensure};
use rand::RngExt;
use serde_json::json;

use super::{Event, Forms};
use crate::audit;
use crate::departments::{self, Department};
use crate::firm::Firm;
use crate::verdict::Finding;

pub(super) const EVENTS: &[Event] = &[
    Event {
        name: "add-partitions",
        about: "a topic gets more partitions",
        forms: Forms::Topics,
        weight: 6,
        play: add_partitions,
    },
    Event {
        name: "make-anew",
        about: "a topic is deleted and created again",
        forms: Forms::Topics,
        weight: 5,
        play: make_anew,
    },
    Event {
        name: "trim",
        about: "records that all have read are deleted",
        forms: Forms::Topics,
        weight: 3,
        play: trim,
    },
];

/// How long a slow person leaves a topic deleted, so that the services meet the gap. No verdict waits for this time.
const GAP: Duration = Duration::from_secs(8);

/// Returns whether the product has made the change.
fn change(firm: &mut Firm, line: &str) -> anyhow::Result<bool> {
    let refusal = audit::refusal(&firm.main, line)?;
    let is_made = refusal.is_none();
    firm.findings.extend(refusal);
    Ok(is_made)
}

fn partitions(firm: &Firm, topic: &str) -> anyhow::Result<usize> {
    let count = || Ok(firm.main.clients.metadata()?.topic(topic).context("no such topic")?.partitions.len());
    firm.main.terminal.until("no answer", count)
}

fn add_partitions(firm: &mut Firm, topic: &str) -> anyhow::Result<()> {
    let count = partitions(firm, topic)? + firm.random.random_range(1..=3);
    firm.write(departments::topic(topic)?)?;
    change(firm, &format!("ottla topics --alter --topic {topic} --partitions {count}"))?;
    // A new producer uses the new partitions at once.
    firm.main.clients.disconnect();
    Ok(())
}

/// Stops the firm's own clients first. Returns whether the product has deleted the topic.
pub(crate) fn delete(firm: &mut Firm, topic: &str) -> anyhow::Result<bool> {
    firm.clusters().for_each(|cluster| cluster.clients.disconnect());
    let id = |firm: &Firm| anyhow::Ok(firm.main.clients.metadata()?.topic(topic).map(|topic| topic.id));
    let old = firm.main.terminal.until("no answer", || id(firm))?;
    if !change(firm, &format!("ottla topics --delete --topic {topic}"))? {
        return Ok(false);
    }
    firm.main.terminal.until("deleted topic stays", || {
        ensure!(id(firm)? != old, "{topic}");
        Ok(true)
    })
}

/// Fails if a service of the nodes creates a deleted topic again, which then lacks its rules.
pub(super) fn leave_deleted(firm: &mut Firm, topic: &str) -> anyhow::Result<()> {
    if firm.random.random() {
        firm.note(&format!("$ sleep {}", GAP.as_secs()));
        thread::sleep(GAP);
    }
    let view = firm.main.terminal.until("no answer", || firm.main.clients.metadata())?;
    ensure!(view.topic(topic).is_none(), Finding::wrong("service creates a deleted topic", topic));
    Ok(())
}

fn make_anew(firm: &mut Firm, name: &str) -> anyhow::Result<()> {
    if !delete(firm, name)? {
        return Ok(());
    }
    firm.model.delete_records(name);
    leave_deleted(firm, name)?;
    let topic = departments::topic(name)?;
    firm.create(topic)?;
    // An old position may then lie within the new topic, where no error shows it.
    (0..firm.random.random_range(0..4)).try_for_each(|_| firm.write(topic))
}

fn trim(firm: &mut Firm, topic: &str) -> anyhow::Result<()> {
    let ends =
        (0..partitions(firm, topic)?).map(|index| json!({"topic": topic, "partition": index, "offset": -1}));
    let cut = json!({"version": 1, "partitions": ends.collect::<Vec<_>>()}).to_string();
    firm.note(&format!("$ echo '{cut}' > cut.json"));
    fs::write("cut.json", cut)?;
    if change(firm, "ottla delete-records --offset-json-file cut.json")? {
        firm.model.delete_records(topic);
    }
    Ok(())
}

/// Deletes records that all but one department have read. That one must go on after them, with its state.
pub(crate) fn overtake(firm: &mut Firm, department: &Department, topic: &str) -> anyhow::Result<()> {
    (department.pause)(firm)?;
    let first = firm.model.records.len();
    firm.write(departments::topic(topic)?)?;
    // PAUSE ALL pauses the views, too.
    audit::of(firm, |name| name != department.name && (name, department.name) != ("views", "queries"))?;
    trim(firm, topic)?;
    for record in firm.model.records[first..].iter_mut().filter(|record| record.is_deleted) {
        record.excused = Some(department.name);
    }
    (department.resume)(firm)?;
    firm.audited_day()
}
