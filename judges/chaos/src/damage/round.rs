//! The steps of one round.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, thread};

use anyhow::{Context, ensure};
use ottla_client::admin::{NewTopic, TopicLayout, TopicSelector};
use ottla_rival::files::{copy, renew};
use ottla_rival::process::until;

use super::files::{self, partition_dir};
use super::ledger::Ledger;
use super::plan::{Damage, Kind, Outage, Plan};
use super::scan::ValidBatch;
use super::verdict::Expected;
use super::{load, recovery};
use crate::cluster::{Cluster, PATIENCE, admin};
use crate::node::Node;
use crate::pairs::terminal::Terminal;

/// A node lists its segments once a second, and cannot miss what it has not listed before a crash.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// The first topics of a round are filled and damaged. A further one only takes load.
const DAMAGED_TOPICS: usize = 2;

/// Returns a summary if the round has passed.
pub(super) fn run(
    plan: &Plan,
    cluster: &mut Cluster<'_>,
    terminal: &Terminal,
    dir: &Path,
) -> anyhow::Result<String> {
    terminal.note(&format!("== {plan}"));
    let mut ledgers = create_topics(plan)?;
    fill(plan, cluster, &mut ledgers[..DAMAGED_TOPICS])?;
    terminal.note("the topics are filled");

    let (loaded, settle_time) =
        if plan.damages_after_crash() { (DAMAGED_TOPICS, SETTLE_TIME) } else { (0, Duration::ZERO) };
    load::during(&mut ledgers[loaded], || {
        thread::sleep(settle_time + plan.outage_delay);
        terminal.note("the outage begins");
        stop_nodes(plan, cluster)
    })?;

    let expected = damage_and_survey(plan, cluster, terminal, ledgers)?;
    keep_partitions(cluster, &expected, &dir.join("after-damage"))?;
    restart_nodes(plan, cluster)?;
    terminal.note("all nodes are started");

    let summary = recovery::verify(cluster, terminal, &expected)?;
    delete_topics(&expected).context("cannot delete the topics")?;
    Ok(summary)
}

fn create_topics(plan: &Plan) -> anyhow::Result<Vec<Ledger>> {
    let ledger = |name| Ledger { topic: format!("{name}{}", plan.seed), ..Ledger::default() };
    let mut ledgers = vec![ledger("mixed"), Ledger { is_compacted: true, ..ledger("compacted") }];
    if plan.damages_after_crash() {
        ledgers.push(ledger("busy"));
    }

    let mut topics = Vec::new();
    for ledger in &ledgers {
        let layout = TopicLayout::Assignments([(0, plan.replicas.to_vec())].into());
        let mut topic = NewTopic { layout, ..NewTopic::new(ledger.topic.clone(), None, None) };
        topic.configs.insert("internal.segment.bytes".into(), "16384".into());
        if ledger.is_compacted {
            topic.configs.insert("cleanup.policy".into(), "compact".into());
        }
        topics.push(topic);
    }

    Cluster::create_topics(&topics).context("cannot create the topics")?;
    Ok(ledgers)
}

fn delete_topics(expected: &[Expected]) -> anyhow::Result<()> {
    let topics: Vec<_> =
        expected.iter().map(|topic| TopicSelector::Name(topic.ledger.topic.clone().into())).collect();
    admin(async |admin| {
        for result in admin.with_timeout(PATIENCE).delete_topics(&topics).await?.into_values() {
            result?;
        }
        Ok(())
    })
}

/// Fills the topics. Halfway, it takes the copies that will be restored.
fn fill(plan: &Plan, cluster: &mut Cluster<'_>, ledgers: &mut [Ledger]) -> anyhow::Result<()> {
    load::fill(ledgers)?;

    for damage in plan.damages.iter().filter(|damage| damage.kind.is_restore()) {
        let node = cluster.node(damage.node);
        node.signal("STOP")?;
        copy(&node.data(), &earlier_copy(node))?;
        node.signal("CONT")?;
    }

    load::fill(ledgers)?;
    if plan.syncs {
        cluster.nodes.iter().try_for_each(|node| node.disk.sync())?;
    }
    Ok(())
}

fn earlier_copy(node: &Node<'_>) -> PathBuf {
    env::temp_dir().join(format!("earlier-{}", node.id))
}

fn stop_nodes(plan: &Plan, cluster: &mut Cluster<'_>) -> anyhow::Result<()> {
    recovery::check_alive(cluster)?;

    // All nodes get a signal first, so that the outage hits them at about the same time.
    let signal = if plan.outage == Outage::CleanStop { "TERM" } else { "STOP" };
    plan.stopped.iter().try_for_each(|id| cluster.node(*id).signal(signal))?;

    for &id in &plan.stopped {
        let node = cluster.node(id);
        match plan.outage {
            Outage::None => {}
            Outage::CleanStop => {
                await_exit(node).with_context(|| format!("node {id} does not stop cleanly"))?
            }
            Outage::Kill => node.kill()?,
            Outage::PowerCut => node.cut_power()?,
        }
    }
    Ok(())
}

fn await_exit(node: &mut Node<'_>) -> anyhow::Result<()> {
    until(|| {
        let Some(status) = node.poll_exit()? else { return Ok(false) };
        ensure!(status.success(), "{status}");
        Ok(true)
    })
}

fn restart_nodes(plan: &Plan, cluster: &mut Cluster<'_>) -> anyhow::Result<()> {
    if plan.outage == Outage::None {
        return cluster.nodes.iter().try_for_each(|node| node.signal("CONT"));
    }

    for &id in &plan.stopped {
        cluster.node(id).start()?;
        thread::sleep(plan.restart_pause);
    }
    Ok(())
}

/// Applies the damage, and finds the batches that still have an intact copy.
fn damage_and_survey(
    plan: &Plan,
    cluster: &mut Cluster<'_>,
    terminal: &Terminal,
    ledgers: Vec<Ledger>,
) -> anyhow::Result<Vec<Expected>> {
    let targets = &ledgers[..DAMAGED_TOPICS];
    let (restores, changes): (Vec<Damage>, Vec<Damage>) =
        plan.damages.iter().partition(|damage| damage.kind.is_restore());
    for damage in restores {
        restore(cluster.node(damage.node), damage.kind, targets)?;
    }

    let mut expected = Vec::new();
    for (index, ledger) in ledgers.into_iter().enumerate() {
        let mut intact = all_batches(cluster, &ledger.topic);
        if index < DAMAGED_TOPICS {
            for &damage in &changes {
                let dir = partition_dir(&cluster.node(damage.node).data(), &ledger.topic);
                terminal.note(&files::damage_segment(&dir, damage, ledger.last_offset())?);
            }

            // A valid checksum is not enough, since it covers neither the offset nor the leader epoch.
            let left: BTreeSet<_> =
                all_batches(cluster, &ledger.topic).into_iter().map(|batch| batch.bytes).collect();
            intact.retain(|batch| left.contains(&batch.bytes));
        }

        let topic = Expected { is_lossless: plan.is_lossless(), ..Expected::new(ledger, &intact) };
        terminal.note(&topic.to_string());
        expected.push(topic);
    }

    // Otherwise the power cut of a later round could undo a part of a restore.
    for damage in plan.damages.iter().filter(|damage| damage.kind.is_restore()) {
        cluster.node(damage.node).disk.sync()?;
    }
    Ok(expected)
}

fn restore(node: &Node<'_>, kind: Kind, ledgers: &[Ledger]) -> anyhow::Result<()> {
    if kind == Kind::RestoreDirectory {
        return copy(&earlier_copy(node), &node.data());
    }

    for Ledger { topic, .. } in ledgers {
        copy(&partition_dir(&earlier_copy(node), topic), &partition_dir(&node.data(), topic))?;
    }
    Ok(())
}

fn all_batches(cluster: &Cluster<'_>, topic: &str) -> Vec<ValidBatch> {
    cluster.nodes.iter().flat_map(|node| files::scan(&node.data(), topic).batches).collect()
}

/// Saves the damaged state for debugging, since a faulty repair overwrites it.
fn keep_partitions(cluster: &Cluster<'_>, expected: &[Expected], dir: &Path) -> anyhow::Result<()> {
    for node in &cluster.nodes {
        let kept = dir.join(format!("node-{}", node.id));
        renew(&kept)?;

        // Files of a running node may vanish during the copy, and the verdict does not depend on it.
        let partitions = expected.iter().map(|topic| partition_dir(&node.data(), &topic.ledger.topic));
        Command::new("cp").args(["-a", "--sparse=always"]).args(partitions).arg(kept).output()?;
    }
    Ok(())
}
