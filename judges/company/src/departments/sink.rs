//! A sink connector that copies orders and payments to a file, and the handling of any connector.

use std::path::Path;

use anyhow::ensure;
use ottla_rival::terminal::read_text;
use serde_json::Value;

use super::Department;
use super::orders::TOPICS;
use crate::clients::{Port, number};
use crate::events::{Event, Forms, topics};
use crate::firm::Firm;
use crate::terminal::HOME;
use crate::verdict::Finding;

const NAME: &str = "sink";
const FILE: &str = "archive.jsonl";

pub(super) const DEPARTMENT: Department = Department {
    open,
    stops: |firm| traces(firm, NAME),
    pause: |firm| stop(firm, NAME),
    resume: |firm| resume(firm, NAME),
    events: &[Event {
        name: "overtake-sink",
        about: "records are deleted before a stopped sink has read them",
        forms: Forms::Named(&TOPICS),
        weight: 1,
        play: overtake,
    }],
    ..Department::new(NAME, check)
};

fn open(firm: &mut Firm) -> anyhow::Result<()> {
    let settings = format!("file={HOME}/{FILE} topics={}", TOPICS.join(","));
    firm.main.run(&format!("ottla connector create {NAME} FileStreamSink {settings}")).map(drop)
}

fn archived() -> Vec<u64> {
    read_text(Path::new(FILE)).lines().filter_map(|line| number(line, "id")).collect()
}

fn check(firm: &mut Firm) -> anyhow::Result<Vec<Finding>> {
    let records = TOPICS.iter().flat_map(|topic| firm.model.of(topic));
    Ok(firm.model.compare(
        "the sink's file",
        &archived(),
        records.map(|record| (record, record.delivered(NAME))),
    ))
}

fn overtake(firm: &mut Firm, topic: &str) -> anyhow::Result<()> {
    topics::overtake(firm, &DEPARTMENT, topic)?;
    let found = archived();
    let is_whole = firm.model.of(topic).all(|record| found.contains(&record.id));
    firm.main.terminal.until("loss without a warning", || {
        let status = status(firm, NAME)?.to_string();
        ensure!(is_whole || status.contains(topic), "the sink lacks records of {topic}, and says {status}");
        Ok(())
    })
}

fn status(firm: &Firm, connector: &str) -> anyhow::Result<Value> {
    firm.main.clients.call(1, Port::Connect, &format!("/connectors/{connector}/status"), None)
}

/// Why a connector or its tasks do not run.
pub(super) fn traces(firm: &Firm, connector: &str) -> anyhow::Result<Vec<String>> {
    let status = status(firm, connector)?;
    let parts = status["tasks"].as_array().into_iter().flatten().chain([&status["connector"]]);
    Ok(parts.filter_map(|part| part["trace"].as_str().map(str::to_owned)).collect())
}

pub(super) fn stop(firm: &Firm, connector: &str) -> anyhow::Result<()> {
    firm.main.run(&format!("ottla connector stop {connector}"))?;
    firm.main.terminal.until("connector does not stop", || {
        let status = status(firm, connector)?;
        ensure!(status["connector"]["state"] == "STOPPED" && status["tasks"][0].is_null(), "{status}");
        Ok(())
    })
}

pub(super) fn resume(firm: &Firm, connector: &str) -> anyhow::Result<()> {
    firm.main.terminal.until("connector lost", || status(firm, connector))?;
    firm.main.run(&format!("ottla connector resume {connector}")).map(drop)
}
