//! A second cluster that follows the first, and takes its place: by plan or after a loss, and back.

use std::mem;

use anyhow::{Context, ensure};

use super::orders::{self, ORDERS, PAYMENTS};
use super::{ALL, Department};
use crate::audit;
use crate::cluster::Cluster;
use crate::events::backups::COPY;
use crate::events::{Event, Forms};
use crate::firm::{Firm, REGION};
use crate::verdict::Finding;

pub(crate) const NAME: &str = "mirror";

/// Each cluster has its own.
const TRAIL: &str = "_ottla_audit";

pub(super) const DEPARTMENT: Department = Department {
    stops,
    events: &[
        Event {
            name: "mirror",
            about: "a new cluster follows from now on; a person may look at its services before or after",
            forms: Forms::Named(&["plain", "look-before", "look-after"]),
            weight: 2,
            play: start,
        },
        Event {
            name: "fail-over",
            about: "the firm moves to its mirror by plan, with its services paused or running",
            forms: Forms::Named(&["paused", "running"]),
            weight: 2,
            play: fail_over,
        },
        Event {
            name: "lose-site",
            about: "all nodes are lost, after the queries' work or in the middle of it, and the mirror is promoted",
            forms: Forms::Named(&["quiet", "busy"]),
            weight: 3,
            play: lose_site,
        },
        Event {
            name: "fail-back",
            about: "the firm returns to the cluster that it has left; it fails over first if there is none",
            forms: Forms::One,
            weight: 2,
            play: fail_back,
        },
    ],
    ..Department::new(NAME, check)
};

fn check(firm: &mut Firm) -> anyhow::Result<Vec<Finding>> {
    if firm.standby.is_none() {
        return Ok(Vec::new());
    }
    let mut topics = firm.main.clients.topics()?;
    topics.retain(|topic| topic != COPY && topic != TRAIL);
    differences(firm, &topics)
}

/// The topics whose records or offsets are not the same at the mirror.
fn differences(firm: &Firm, topics: &[impl AsRef<str>]) -> anyhow::Result<Vec<Finding>> {
    let mut originals = firm.main.clients.read(topics)?;
    let copies = standby(firm)?.clients.read(topics)?;
    originals.retain(|topic, rows| copies[topic] != *rows);
    Ok(originals.keys().map(|topic| Finding::lag("mirror differs", topic)).collect())
}

/// The status names its commands within a sentence, and leaves the topic to the reader.
fn stops(firm: &Firm) -> anyhow::Result<Vec<String>> {
    let (status, name) = (standby(firm)?.show("ottla mirror status")?, firm.main.site.dir());
    let stop = |row: &str| {
        let [topic, _, state, ..] = row.split_whitespace().collect::<Vec<_>>()[..] else { return None };
        let command = match state {
            "DIVERGED" => format!("ottla mirror accept-cut {name}"),
            "STALE" | "MADE_ANEW" => format!("ottla mirror recopy {name}"),
            _ => return None,
        };
        status.contains(&command).then(|| format!("{topic} is {state}: {command} {topic} --yes"))
    };
    Ok(status.lines().filter_map(stop).collect())
}

fn standby(firm: &Firm) -> anyhow::Result<&Cluster> {
    firm.standby.as_ref().context("the firm has no mirror")
}

fn start(firm: &mut Firm, form: &str) -> anyhow::Result<()> {
    let cluster = firm.new_cluster(REGION)?;
    if form == "look-before" {
        look_at_services(&cluster)?;
    }
    follow(firm, cluster)?;
    if form == "look-after" {
        look_at_services(standby(firm)?)?;
    }
    Ok(())
}

/// A mirror may refuse to answer, but a look must do no harm.
fn look_at_services(cluster: &Cluster) -> anyhow::Result<()> {
    cluster.attempt("ottla connector list")?;
    cluster.attempt("ottla sql -e 'SHOW QUERIES;'").map(drop)
}

fn follow(firm: &mut Firm, cluster: Cluster) -> anyhow::Result<()> {
    let source = firm.main.site;
    cluster.run(&format!(
        "ottla mirror start {} --from-config {} --exclude {COPY} --yes",
        source.dir(),
        source.client_file()
    ))?;
    firm.standby = Some(cluster);
    audit::of(firm, |name| name == NAME)
}

/// Ends when the firm has a mirror with all records, the last of which have only just arrived.
pub(crate) fn catch_up(firm: &mut Firm) -> anyhow::Result<()> {
    if firm.standby.is_none() {
        start(firm, "plain")?;
    }
    write_orders(firm)?;
    audit::of(firm, |name| name == "queries")?;
    audit::of(firm, |name| name == NAME)
}

fn write_orders(firm: &mut Firm) -> anyhow::Result<()> {
    firm.write(&ORDERS)?;
    firm.write(&PAYMENTS)
}

fn fail_over(firm: &mut Firm, form: &str) -> anyhow::Result<()> {
    catch_up(firm)?;
    let paused = if form == "paused" { ALL } else { &[] };
    paused.iter().try_for_each(|department| (department.pause)(firm))?;
    promote(firm, "--yes")?;
    paused.iter().try_for_each(|department| (department.resume)(firm))
}

/// The mirror has all that the firm has written, so nothing excuses a wrong result.
fn lose_site(firm: &mut Firm, form: &str) -> anyhow::Result<()> {
    catch_up(firm)?;
    if form == "busy" {
        write_orders(firm)?;
        firm.main.terminal.until("mirror differs", || {
            ensure!(differences(firm, &orders::TOPICS)?.is_empty(), "orders or payments");
            Ok(())
        })?;
    }
    firm.main.kill_all();
    promote(firm, "--now --yes")
}

fn promote(firm: &mut Firm, options: &str) -> anyhow::Result<()> {
    let new = firm.standby.take().context("the firm has no mirror")?;
    new.run(&format!("ottla mirror promote {} {options}", firm.main.site.dir()))?;
    firm.former.insert(mem::replace(&mut firm.main, new)).kill_all();
    Ok(())
}

fn fail_back(firm: &mut Firm, _: &str) -> anyhow::Result<()> {
    if firm.former.is_none() {
        fail_over(firm, "paused")?;
        firm.audited_day()?;
    }
    let mut former = firm.former.take().context("the firm has left no cluster")?;
    former.terminal = firm.main.terminal.clone();
    former.start()?;
    // The manual's remedy for "different topics with the same names exist".
    let (old, new) = (former.clients.metadata()?, firm.main.clients.metadata()?);
    for name in former.clients.topics()?.into_iter().filter(|name| name != TRAIL) {
        if old.topic(&name).zip(new.topic(&name)).is_some_and(|(old, new)| old.id != new.id) {
            former.run(&format!("ottla topics --delete --topic {name}"))?;
        }
    }
    follow(firm, former)?;
    standby(firm)?.attempt(&format!("ottla mirror accept-cut {} --yes", firm.main.site.dir()))?;
    fail_over(firm, "paused")
}
