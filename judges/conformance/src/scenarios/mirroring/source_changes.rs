//! The source loses or changes what the mirror has copied. The target shows the state that the manual names, and gives up
//! records only when its operator says so, or when the source has deleted them from the start of a log. Each case has a
//! topic and a mirror of the same name.

use std::collections::BTreeMap;

use anyhow::ensure;
use ottla_rival::{Cluster, Product};

use super::site::Site;
use super::{NEW, OLD, eventually, three_nodes};
use crate::report::Report;
use crate::test_bed::TestBed;

type Case = fn(&Site<'_>, &Site<'_>) -> anyhow::Result<()>;

const CASES: &[(&str, Case)] = &[
    ("added partitions are copied", added_partitions),
    ("the log start follows DeleteRecords, within a batch and to the end", deleted_records),
    ("a copy starts where the source starts, within a batch or at its end", late_start),
    ("records deleted during a pause are a GAP", gap),
    ("a deleted topic is SOURCE_GONE, and can be promoted", deleted_topic),
    ("a topic with another id is MADE_ANEW until copy-anew", made_anew),
    ("a compacted topic that missed a tombstone is STALE until recopy", stale),
];

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let mut old = three_nodes(bed, Product::Kafka, "changes-old", OLD)?;
    let new = three_nodes(bed, Product::Ottla, "changes-new", NEW)?;
    let (source, target) = (Site::of(bed, old.nodes()), Site::of(bed, new.nodes()));
    for (what, case) in CASES {
        report.check(&format!("source-changes: {what}"), || case(&source, &target));
    }
    report
        .check("source-changes: after an unclean election, partitions are DIVERGED until accept-cut", || {
            unclean_election(&mut old, &source, &target)
        });
    Ok(())
}

/// Creates a topic with a batch of the numbers up to 100, and has the target copy it.
fn mirrored(source: &Site<'_>, target: &Site<'_>, topic: &str, options: &str) -> anyhow::Result<()> {
    source.create(topic, options)?;
    source.write(topic, 0, 0..100)?;
    target.follow(source, topic, &format!("--topics {topic}"))?;
    target.until_caught_up(source, topic)
}

/// Waits until consumers find the same at both clusters.
fn until_alike(source: &Site<'_>, target: &Site<'_>, topic: &str) -> anyhow::Result<()> {
    target.until_caught_up(source, topic)?;
    eventually(|| {
        let (here, there) = (target.starts(topic)?, source.starts(topic)?);
        ensure!(here == there, "{topic} starts at {here:?}, at the source at {there:?}");
        target.must_read_as(source, topic)
    })
}

fn pause(target: &Site<'_>, topic: &str) -> anyhow::Result<()> {
    target.run(&format!("mirror pause {topic}"))?;
    target.until_state(topic, "PAUSED").map(drop)
}

fn added_partitions(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    mirrored(source, target, "grown", "--partitions 1")?;
    source.run("topics --alter --topic grown --partitions 4")?;
    eventually(|| {
        ensure!(source.ends("grown")?.len() == 4, "the source has not added the partitions");
        Ok(())
    })?;
    (0..4).try_for_each(|partition| source.write("grown", partition, 100..200))?;
    target.until_same_bytes(source, "grown")?;
    target.until_state("grown", "COPYING").map(drop)
}

fn deleted_records(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    mirrored(source, target, "trimmed", "--partitions 1")?;
    for offset in [37, 100] {
        source.delete_records("trimmed", offset)?;
        until_alike(source, target, "trimmed")?;
    }
    source.write("trimmed", 0, 100..200)?;
    until_alike(source, target, "trimmed")?;
    target.until_state("trimmed", "COPYING").map(drop)
}

fn late_start(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    for (topic, start) in [("late", 37), ("emptied", 100)] {
        source.create(topic, "--partitions 1")?;
        source.write(topic, 0, 0..100)?;
        source.delete_records(topic, start)?;
        target.follow(source, topic, &format!("--topics {topic}"))?;
        until_alike(source, target, topic)?;
        // Nothing was missed: the records were gone before the mirror began.
        target.until_state(topic, "COPYING")?;
        target.promote(topic)?;
        target.write(topic, 0, 100..200)?;
        target.must_hold(topic, 0, start..200)?;
        ensure!(target.ends(topic)? == [200], "{topic} does not go on at the source's end");
    }
    Ok(())
}

fn gap(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    // The source starts at a batch, within one, within the one at our end, and at its own end.
    for start in [200, 250, 150, 300] {
        let topic = &format!("gap-{start}");
        mirrored(source, target, topic, "--partitions 1")?;
        pause(target, topic)?;
        source.write(topic, 0, 100..200)?;
        source.write(topic, 0, 200..300)?;
        source.delete_records(topic, start)?;
        target.must_hold(topic, 0, 0..100)?;
        target.run(&format!("mirror resume {topic}"))?;
        let partitions = target.until_state(topic, "GAP")?;
        ensure!(partitions[0]["missed_records"] == start - 100, "{topic} has {partitions}");
        source.write(topic, 0, 300..400)?;
        until_alike(source, target, topic)?;
    }
    Ok(())
}

fn deleted_topic(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    mirrored(source, target, "gone", "--partitions 1")?;
    source.run("topics --delete --topic gone")?;
    target.until_state("gone", "SOURCE_GONE")?;
    target.must_hold("gone", 0, 0..100)?;
    target.python("changes_are_refused", &[("TOPIC", "gone")])?;
    let topics = source.run("topics --list")?;
    ensure!(topics.lines().all(|topic| topic != "gone"), "the mirror has created the topic at the source");
    target.run("mirror promote gone --now --yes")?;
    target.write("gone", 0, 100..200)?;
    target.must_hold("gone", 0, 0..200)
}

fn made_anew(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    mirrored(source, target, "anew", "--partitions 1")?;
    // The mirror never sees the topic missing, and finds it longer than its own.
    pause(target, "anew")?;
    source.run("topics --delete --topic anew")?;
    eventually(|| source.run("topics --create --topic anew --partitions 1"))?;
    source.write("anew", 0, 1000..1100)?;
    source.write("anew", 0, 1100..1200)?;
    target.run("mirror resume anew")?;
    target.until_state("anew", "MADE_ANEW")?;
    target.must_hold("anew", 0, 0..100)?;
    target.run("mirror copy-anew anew anew --yes")?;
    target.until_same_bytes(source, "anew")?;
    target.until_state("anew", "COPYING").map(drop)
}

fn stale(source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    let configs =
        "cleanup.policy=compact delete.retention.ms=10000 segment.ms=100 min.cleanable.dirty.ratio=0";
    let configs: String = configs.split(' ').map(|config| format!(" --config {config}")).collect();
    let has_key = |site: &Site<'_>| {
        anyhow::Ok(site.read("stale")?.values().flatten().any(|record| record.key == "deleted"))
    };
    source.create("stale", &format!("--partitions 1 {configs}"))?;
    source.write_lines("stale", "-K :", "deleted:1\nkept:2\n")?;
    target.follow(source, "stale", "--topics stale")?;
    target.until_caught_up(source, "stale")?;
    pause(target, "stale")?;
    source.write_lines("stale", "-K : -Z", "deleted:\n")?;
    eventually(|| {
        source.write_lines("stale", "-K :", "other:3\n")?;
        ensure!(!has_key(source)?, "the source keeps the tombstone");
        Ok(())
    })?;
    target.run("mirror resume stale")?;
    target.until_state("stale", "STALE")?;
    ensure!(has_key(target)?, "the target has lost a record by itself");
    target.run("mirror recopy stale stale --yes")?;
    target.until_state("stale", "COPYING")?;
    target.until_caught_up(source, "stale")?;
    ensure!(!has_key(target)?, "the deleted key lives on");
    ensure!(target.read("stale")?.values().flatten().any(|record| record.key == "kept"), "a key is lost");
    Ok(())
}

/// Node 1 alone gets the numbers from 100 to 150 and dies, and node 2 is elected. In the topic `shorter` the source then
/// ends before the target. In `longer` it has passed the target with other records before the mirror looks again.
fn unclean_election(old: &mut Cluster<'_>, source: &Site<'_>, target: &Site<'_>) -> anyhow::Result<()> {
    const TOPICS: [&str; 2] = ["shorter", "longer"];
    for topic in TOPICS {
        mirrored(source, target, topic, "--replica-assignment 1:2 --config min.insync.replicas=1")?;
    }
    old.node(2).stop()?;
    for topic in TOPICS {
        source.write_lines(topic, "", &(100..150).map(|number| format!("{number}\n")).collect::<String>())?;
        target.until_caught_up(source, topic)?;
    }
    pause(target, "longer")?;
    old.node(1).kill()?;
    old.node(2).start()?;
    for topic in TOPICS {
        eventually(|| {
            source
                .attempt(&format!("leader-election --election-type unclean --topic {topic} --partition 0"))?;
            ensure!(old.leader(topic)? == 2, "node 2 does not lead {topic}");
            Ok(())
        })?;
    }
    old.node(1).start()?;
    source.write("longer", 0, 1000..1050)?;
    source.write("longer", 0, 1050..1100)?;
    target.run("mirror resume longer")?;
    for topic in TOPICS {
        let partitions = target.until_state(topic, "DIVERGED")?;
        ensure!(partitions[0]["records_only_here"] == 50, "{topic} has {partitions}");
        source.write(topic, 0, 2000..2100)?;
        target.must_hold(topic, 0, 0..150)?;
        let saved = target.accept_cut(topic, topic)?;
        ensure!(saved == BTreeMap::from([(0, (100..150).collect())]), "{topic}: the files have {saved:?}");
        target.until_state(topic, "COPYING")?;
        until_alike(source, target, topic)?;
        target.until_same_bytes(source, topic)?;
    }
    Ok(())
}
