//! Orders and payments, and their rules: a contract, a region and tiers.

use std::path::Path;

use ottla_rival::files::files;
use serde_json::{Value, json};

use super::{Department, Topic, queries};
use crate::clients::ids;
use crate::firm::Firm;
use crate::model::Record;
use crate::verdict::Finding;

pub(super) const CONTRACT: &str = "ottla.value.contract=enforce";
pub(super) const PLACEMENT: &str = "ottla.placement=eu-*";
pub(super) const BAD_RECORD: &str = r#"{"id":"none"}"#;

pub(crate) const ORDERS: Topic = Topic {
    name: "orders",
    configs: &[CONTRACT, PLACEMENT, "remote.storage.enable=true", "local.retention.ms=1000"],
    write: write_orders,
};
pub(crate) const PAYMENTS: Topic = Topic::new("payments", &[PLACEMENT]);
pub(super) const TOPICS: [&str; 2] = [ORDERS.name, PAYMENTS.name];

pub(super) const DEPARTMENT: Department =
    Department { topics: &[ORDERS, PAYMENTS], open, ..Department::new("orders", check) };

pub(super) fn schema() -> Value {
    json!({"type": "object", "properties": {"id": {"type": "integer"}}})
}

fn open(firm: &mut Firm) -> anyhow::Result<()> {
    firm.main.clients.register(ORDERS.name, "JSON", &schema())?;
    firm.main.set_default("ottla.placement.prefixes=[eu.:eu-*]")
}

/// A contract must hold from the first record on, so the audit's patience is not for it.
fn write_orders(firm: &mut Firm, records: &[Record]) -> anyhow::Result<()> {
    firm.main.clients.write(records)?;
    if !firm.audits(DEPARTMENT.name) {
        return Ok(());
    }
    match firm.main.clients.send(ORDERS.name, &[("s0".to_owned(), BAD_RECORD.to_owned())]) {
        Ok(()) => firm.findings.push(Finding::wrong("contract lost", format!("orders takes {BAD_RECORD}"))),
        Err(error) if format!("{error:#}").contains("INVALID_RECORD") => {}
        Err(error) => firm.findings.push(Finding::wrong("write fails", error)),
    }
    Ok(())
}

fn check(firm: &mut Firm) -> anyhow::Result<Vec<Finding>> {
    let store = files(&Path::new(&firm.main.site.dir()).join("store"))?;
    // Events are to meet remote segments. Later clusters may have none: a mirror leaves the keys of tiers out.
    if firm.backups.is_empty() && store.is_empty() {
        return Ok(vec![Finding::wrong("nothing tiered", ORDERS.name)]);
    }
    let mut findings = stored(firm, &TOPICS)?;
    let page = firm.main.show("ottla residency")?;
    let has_region = |name: &str| page.lines().any(|line| line.split_whitespace().take(2).eq([name, "eu-*"]));
    let existing = firm.main.clients.topics()?;
    for topic in
        existing.iter().filter(|topic| TOPICS.contains(&topic.as_str()) || queries::is_derived(topic))
    {
        findings.extend((!has_region(topic)).then(|| Finding::wrong("region lost", topic)));
    }
    findings.extend((!has_region("eu.")).then(|| Finding::wrong("rule for a prefix lost", "eu.")));
    Ok(findings)
}

/// Each of these topics has its records exactly once, as they were written.
pub(super) fn stored(firm: &Firm, topics: &[&str]) -> anyhow::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for (topic, rows) in firm.main.clients.read(topics)? {
        let expected = firm.model.of(&topic).map(|record| (record, record.stored()));
        findings.extend(firm.model.compare(&topic, &ids(&rows), expected));
        let written: Vec<String> = firm.model.of(&topic).map(Record::json).collect();
        // The writer of orders has told of its bad record already.
        let has_bad = topic != ORDERS.name && rows.iter().any(|row| row.value == BAD_RECORD);
        findings
            .extend(has_bad.then(|| Finding::wrong("contract lost", format!("{topic} has {BAD_RECORD}"))));
        let changed = rows.iter().find(|row| row.value != BAD_RECORD && !written.contains(&row.value));
        findings.extend(changed.map(|row| Finding::wrong("record changed", format!("{topic}: {row:?}"))));
    }
    Ok(findings)
}
