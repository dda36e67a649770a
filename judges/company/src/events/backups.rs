//! Backups, and restores of a topic or of all: in place, beside the original, and into other clusters.

use anyhow::{Context, ensure};
use rand::RngExt;
use serde_json::json;

use super::{Event, Forms, topics};
use crate::audit;
use crate::clients::ids;
use crate::cluster::Cluster;
use crate::departments::{mirror, queries};
use crate::firm::{Firm, REGION};
use crate::model::Times;
use crate::terminal::succeeded;
use crate::verdict::Finding;

/// The name under which an old state of a topic is restored for a moment.
pub(crate) const COPY: &str = "old-copy";

pub(super) const EVENTS: &[Event] = &[
    Event {
        name: "restore-topic",
        about: "a topic is deleted and restored",
        forms: Forms::Topics,
        weight: 5,
        play: restore_topic,
    },
    Event {
        name: "restore-old",
        about: "the orders of the first backup are restored under another name, with or without a new run before",
        forms: Forms::Named(&["at-once", "after-run"]),
        weight: 4,
        play: restore_old,
    },
    Event {
        name: "restore-all",
        about: "all is lost, and a new cluster gets the backup of the old one or of its mirror",
        forms: Forms::Named(&["own", "of-mirror"]),
        weight: 3,
        play: restore_all,
    },
    Event {
        name: "restore-abroad",
        about: "the backup is restored into a cluster outside the region",
        forms: Forms::One,
        weight: 1,
        play: restore_abroad,
    },
    Event {
        name: "restore-schemas",
        about: "a topic in Avro is restored into a cluster whose registry has other schemas",
        forms: Forms::One,
        weight: 1,
        play: restore_schemas,
    },
];

/// The runs in the folder `backup`.
#[derive(Debug, Default)]
pub(crate) struct Backups {
    /// The number of the site that the last run has copied.
    last_site: Option<u16>,
    /// The first run has the ids below this one.
    first_end: u64,
}

impl Backups {
    pub(crate) fn is_empty(&self) -> bool {
        self.last_site.is_none()
    }

    fn add_run(&mut self, cluster: &Cluster) -> anyhow::Result<()> {
        let is_same = self.last_site.replace(cluster.site.number) == Some(cluster.site.number);
        let line = format!("ottla backup backup --rack {REGION}-1{}", if is_same { "" } else { " --full" });
        let mut output = cluster.attempt(&line)?;
        // After deleted records a run counts, although its status is 1.
        output.is_ok |= output.text.contains(" of backup has added ");
        succeeded(&line, output).map(drop)
    }
}

pub(crate) fn run(firm: &mut Firm) -> anyhow::Result<()> {
    if firm.backups.is_empty() {
        firm.backups.first_end = firm.model.records.len() as u64;
    }
    firm.backups.add_run(&firm.main)
}

fn restore_topic(firm: &mut Firm, topic: &str) -> anyhow::Result<()> {
    run(firm)?;
    let paused = firm.random.random_ratio(1, 3).then_some(&queries::DEPARTMENT);
    paused.map_or(Ok(()), |department| (department.pause)(firm))?;
    if topics::delete(firm, topic)? {
        topics::leave_deleted(firm, topic)?;
        firm.main.run(&format!("ottla restore backup --topics {topic} --yes"))?;
    }
    paused.map_or(Ok(()), |department| (department.resume)(firm))
}

fn restore_old(firm: &mut Firm, form: &str) -> anyhow::Result<()> {
    if form == "after-run" {
        run(firm)?;
    }
    let said = firm
        .main
        .run(&format!("ottla restore backup --run 1 --topics orders --rename orders={COPY} --yes"))?;
    let compare = || {
        let records = firm.model.of("orders").filter(|record| record.id < firm.backups.first_end);
        let expected = records.map(|record| match record.is_forgotten {
            // No order can name a record that had left the cluster before the search. The restore must warn of that.
            true if record.is_deleted && said.contains("forget") => (record, Times::AtMostOnce),
            true => (record, Times::Never),
            false => (record, Times::Once),
        });
        let findings = firm.model.compare(COPY, &ids(&firm.main.clients.read(&[COPY])?[COPY]), expected);
        ensure!(!findings.iter().any(|finding| finding.is_lag), "{findings:?}");
        Ok(findings)
    };
    let findings = firm.main.terminal.until("records missing", compare)?;
    firm.findings.extend(findings);
    topics::delete(firm, COPY).map(drop)
}

fn restore_all(firm: &mut Firm, form: &str) -> anyhow::Result<()> {
    if form == "of-mirror" {
        mirror::catch_up(firm)?;
        firm.main.kill_all();
        firm.backups.add_run(firm.standby.as_ref().context("the firm has no mirror")?)?;
    } else {
        firm.day()?;
        run(firm)?;
        firm.main.kill_all();
    }
    (firm.standby, firm.former) = (None, None);
    firm.main = firm.new_cluster(REGION)?;
    firm.main.run("ottla restore backup --yes").map(drop)
}

fn restore_abroad(firm: &mut Firm, _: &str) -> anyhow::Result<()> {
    let abroad = firm.new_cluster("us")?;
    // A restore replaces an empty topic.
    abroad.run("ottla topics --create --topic jobs")?;
    abroad.terminal.until("no answer", || abroad.clients.read(&["jobs"]))?;
    let refusal = audit::refusal(&abroad, "ottla restore backup --yes")?;
    firm.findings
        .push(refusal.unwrap_or_else(|| Finding::wrong("region lost", "orders are restored in us-1")));
    Ok(())
}

fn restore_schemas(firm: &mut Firm, _: &str) -> anyhow::Result<()> {
    let schema = |name: &str, fields: [&str; 2]| json!({"type": "record", "name": name, "fields": fields.map(|name| json!({"name": name, "type": "long"}))});
    let id = firm.main.clients.register("refunds", "AVRO", &schema("Refund", ["account", "cents"]))?;
    firm.main.run("ottla topics --create --topic refunds --if-not-exists")?;
    firm.note("refunds gets the account 7 with 42 cents");
    let value = String::from_utf8(vec![0, 0, 0, 0, id.try_into()?, 7 * 2, 42 * 2])?;
    firm.main.clients.send("refunds", &[(String::new(), value)])?;
    run(firm)?;
    let other = firm.new_cluster(REGION)?;
    for name in (1..=id).map(|number| format!("other{number}")) {
        other.clients.register(&name, "AVRO", &schema(&name, ["cents", "account"]))?;
    }
    if let Some(refusal) = audit::refusal(&other, "ottla restore backup --topics refunds --yes")? {
        firm.findings.push(refusal);
        return Ok(());
    }
    other.terminal.until("read with another schema", || {
        let read = other.show("ottla consume refunds")?;
        ensure!(read.contains(r#""account":7"#), "the account 7 with 42 cents reads as {read}");
        Ok(())
    })
}
