//! What the commands promise beside the copy: filters, read-only topics, pauses, and a `promote` that waits, takes some
//! topics only, or is killed.

use std::process::Stdio;
use std::thread;
use std::time::Duration;

use anyhow::ensure;
use ottla_rival::{Cluster, Product};

use super::site::Site;
use super::{NEW, OLD, eventually, one_node, three_nodes};
use crate::report::Report;
use crate::test_bed::TestBed;

/// Longer than a mirror takes to copy records, topics and offsets.
const QUIET: Duration = Duration::from_secs(7);

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let old = one_node(bed, Product::Kafka, "commands-old", OLD, &[])?;
    let mut new = three_nodes(bed, Product::Ottla, "commands-new", NEW)?;
    let (source, target) = (Site::of_one(bed, &old), Site::of(bed, new.nodes()));
    let mut check = |what: &str, check: &mut dyn FnMut() -> anyhow::Result<()>| {
        report.check(&format!("commands: {what}"), check)
    };
    if !check("only the chosen topics and groups are copied", &mut || filters(&source, &target)) {
        return Ok(());
    }
    check("a mirrored topic refuses records and changes", &mut || {
        target.python("changes_are_refused", &[("TOPIC", "shop-orders")]).map(drop)
    });
    check("a pause outlasts kill -9 of the whole target", &mut || pause(&mut new, &source, &target));
    check("a topic of the target with the same name is left alone", &mut || namesake(&source, &target));
    check("promote opens only the chosen topics", &mut || promote_some(&source, &target));
    check("promote waits for an open transaction", &mut || open_transaction(&source, &target));
    check("a killed promote is finished by the next", &mut || killed_promote(&source, &target));
    Ok(())
}

fn filters(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    for topic in ["shop-orders", "shop-secrets", "other"] {
        source.create(topic, "--partitions 1")?;
        source.write(topic, 0, 0..100)?;
    }
    source.commit("billing", "shop-orders", 40)?;
    source.commit("billing", "other", 50)?;
    source.commit("audit", "shop-orders", 60)?;
    target.follow(source, "old", "--topics shop-.* --exclude .*secrets --groups bill.*")?;
    source.create("shop-returns", "--partitions 1")?;
    source.write("shop-returns", 0, 0..100)?;
    target.until_caught_up(source, "shop-returns")?;
    eventually(|| target.must_have_committed("billing", "shop-orders", 40))?;
    let topics = target.run("topics --list --exclude-internal")?;
    ensure!(topics == "shop-orders\nshop-returns\n", "the target has {topics}");
    let groups = target.run("consumer-groups --list")?;
    ensure!(groups == "billing\n", "the target has {groups}");
    Ok(())
}

fn pause(new: &mut Cluster<'_>, source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    target.run("mirror pause old")?;
    target.until_state("shop-orders", "PAUSED")?;
    source.write("shop-orders", 0, 100..200)?;
    (1..=3).try_for_each(|id| new.node(id).kill())?;
    new.start()?;
    target.until_state("shop-orders", "PAUSED")?;
    thread::sleep(QUIET);
    ensure!(target.mirrors()?[0]["paused"] == true, "the status does not show the pause");
    eventually(|| target.must_hold("shop-orders", 0, 0..100))?;
    target.python("changes_are_refused", &[("TOPIC", "shop-orders")])?;
    target.run("mirror resume old")?;
    target.until_same_bytes(source, "shop-orders")
}

fn namesake(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    target.create("shop-own", "--partitions 1")?;
    target.write("shop-own", 0, 1000..1010)?;
    source.create("shop-own", "--partitions 1")?;
    source.write("shop-own", 0, 0..100)?;
    eventually(|| {
        let problems = target.mirrors()?[0]["problems"].to_string();
        ensure!(problems.contains("shop-own"), "the status does not name the topic: {problems}");
        Ok(())
    })?;
    target.write("shop-own", 0, 1010..1020)?;
    target.must_hold("shop-own", 0, 1000..1020)?;
    source.run("topics --delete --topic shop-own").map(drop)
}

fn promote_some(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    target.run("mirror promote old --topics shop-returns --wait 100s --yes")?;
    target.write("shop-returns", 0, 100..110)?;
    // The mirror must not take the topic back, though its name matches and its id is the source's.
    source.write("shop-returns", 0, 1000..1100)?;
    source.write("shop-orders", 0, 200..300)?;
    target.until_caught_up(source, "shop-orders")?;
    thread::sleep(QUIET);
    ensure!(target.status("shop-returns").is_err(), "the topic is mirrored again");
    target.write("shop-returns", 0, 110..120)?;
    target.must_hold("shop-returns", 0, 0..120)?;
    target.python("changes_are_refused", &[("TOPIC", "shop-orders")]).map(drop)
}

fn open_transaction(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    let topic = [("TOPIC", "shop-orders")];
    source.python("leave_transaction_open", &topic)?;
    target.until_caught_up(source, "shop-orders")?;
    let said = target.attempt("mirror promote old --wait 10s --yes")?;
    ensure!(said.status != Some(0), "promote has not waited: {}", said.stdout);
    ensure!(format!("{}{}", said.stdout, said.stderr).contains("transaction"), "no reason in {said:?}");
    target.python("changes_are_refused", &topic)?;
    target.must_read_as(source, "shop-orders")?;
    source.python("abort_open_transaction", &topic)?;
    target.until_same_bytes(source, "shop-orders")
}

/// Kills the command at several moments around the end of its wait.
fn killed_promote(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    for millis in [1000, 5100, 5400, 5800, 6500] {
        let topic = &format!("killed-{millis}");
        source.create(topic, "--partitions 6")?;
        source.write(topic, 0, 0..100)?;
        source.commit(topic, topic, 40)?;
        target.follow(source, topic, &format!("--topics {topic}"))?;
        target.until_caught_up(source, topic)?;
        let mut promote = target.command(&format!("mirror promote {topic} --yes"));
        let mut promote = promote.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        thread::sleep(Duration::from_millis(millis));
        promote.kill()?;
        promote.wait()?;
        if target.mirrors()?.iter().any(|mirror| mirror["name"] == **topic) {
            target.promote(topic)?;
        }
        target.write(topic, 0, 100..200)?;
        target.must_hold(topic, 0, 0..200)?;
        target.must_have_committed(topic, topic, 40)?;
    }
    Ok(())
}
