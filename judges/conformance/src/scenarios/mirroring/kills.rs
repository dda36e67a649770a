//! Nodes of both clusters are killed while the mirror copies plain, idempotent, transactional and compacted topics. After
//! `promote` the logs are equal, groups and transactional ids go on at the target, and Apache Kafka can take over its
//! directories. The quick form has one node as the source, and kills one of the target.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::files::segments_of;
use ottla_rival::{Cluster, Product};

use super::clients::{self, PARTITIONS};
use super::site::{Records, Site, must_be_equal, must_be_numbers};
use super::{NEW, OLD, eventually, one_node, three_nodes};
use crate::load::Load;
use crate::process::execute_ok;
use crate::report::Report;
use crate::test_bed::TestBed;

/// Topics whose partitions hold 0, 1, 2, ..., each with a transactional copy in `TOPIC-copy`.
const NUMBERED: [&str; 2] = ["java", "librdkafka"];
const UNCOMPACTED: [&str; 5] = ["java", "java-copy", "librdkafka", "librdkafka-copy", "plain"];
const GROUPS: [&str; 3] = ["java-copier", "java-reader", "librdkafka-copier"];

const CODECS: [&str; 5] = ["none", "zstd", "gzip", "lz4", "snappy"];

/// Records for `plain` and `compacted` in each round, and for each numbered partition after `promote`.
const RECORDS: i64 = 200;

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let (mut old, single) = match bed.quick {
        false => (Some(three_nodes(bed, Product::Kafka, "kills-old", OLD)?), None),
        true => (None, Some(one_node(bed, Product::Kafka, "kills-old", OLD, &[])?)),
    };
    let source = Site::of(bed, old.as_ref().map_or(single.as_slice(), Cluster::nodes));
    let mut new = three_nodes(bed, Product::Ottla, "kills-new", NEW)?;
    let target = Site::of(bed, new.nodes());

    let mut written = Written::create(&source)?;
    let mut producers = [
        clients::java(&source, &source.bootstrap, &source.bootstrap)?,
        clients::librdkafka(&source, &source.bootstrap)?,
    ];
    producers[1].makes_progress(100)?;
    source.create("librdkafka-copy", &format!("--partitions {PARTITIONS}"))?;
    let mut copier = clients::copier(&source, "librdkafka")?;
    producers[0].makes_progress(100)?;
    target.follow(&source, "old", "")?;

    let rounds = bed.rounds(8, 1);
    let is_promoted = report.check(&format!("kills: the mirror copies through {rounds} kills"), || {
        for round in 0..rounds {
            producers.iter_mut().try_for_each(|producer| producer.makes_progress(100))?;
            written.add(&source)?;
            until_copying(&target)?;
            match &mut old {
                Some(old) if round % 2 == 1 => kill_one(old, round / 2)?,
                _ => kill_one(&mut new, round / 2)?,
            }
        }
        copier.makes_progress(5)?;
        copier.stop()?;
        producers.into_iter().try_for_each(Load::stop)
    }) && report.check("kills: promote ends the mirror", || target.promote("old"));
    if !is_promoted {
        return Ok(());
    }

    report.check("kills: all replicas have the bytes of the source", || {
        UNCOMPACTED.iter().try_for_each(|topic| target.until_same_bytes(&source, topic))
    });
    report.check("kills: topics have the ids of the source, and groups its offsets", || {
        UNCOMPACTED
            .iter()
            .try_for_each(|topic| must_agree(&source, &target, |site| topic_id(site, topic)))?;
        GROUPS.iter().try_for_each(|group| must_agree(&source, &target, |site| site.committed(group)))
    });
    report.check("kills: consumers read what was acknowledged and committed", || {
        UNCOMPACTED.iter().try_for_each(|topic| target.must_read_as(&source, topic))?;
        written.must_be_at(&target)
    });
    if !bed.quick {
        report.check("kills: Apache Kafka's dump-log prints the same for both", || {
            must_agree(&source, &target, |site| dump(site, "librdkafka-copy"))
        });
    }
    drop((old, single));
    report
        .check("kills: groups and transactional ids go on, each record once and in order", || go_on(&target));
    if !bed.quick {
        report.check("kills: Apache Kafka starts on the target's directories, and has all records", || {
            hand_over(&mut new, &target, &written)
        });
    }
    Ok(())
}

/// Waits until records arrive, so that a kill meets a mirror at work.
fn until_copying(target: &Site<'_>) -> anyhow::Result<()> {
    let before = eventually(|| target.ends("java"))?;
    eventually(|| {
        let ends = target.ends("java")?;
        ensure!(ends.iter().zip(&before).all(|(end, before)| end > before), "java stays at {ends:?}");
        Ok(())
    })
}

/// Kills the active controller in the first turn, and then each node.
fn kill_one(cluster: &mut Cluster<'_>, turn: usize) -> anyhow::Result<()> {
    cluster.until_in_sync()?;
    let victim = if turn == 0 { eventually(|| cluster.controller())? } else { 1 + turn % 3 };
    cluster.node(victim).kill()?;
    // In some turns the other nodes elect new leaders before the killed one returns, in others not.
    thread::sleep(Duration::from_millis([1000, 0, 12_000, 300][turn % 4]));
    cluster.node(victim).start()?;
    eventually(|| cluster.controller())?;
    cluster.until_in_sync()
}

fn must_agree<T: PartialEq + std::fmt::Debug>(
    source: &Site<'_>,
    target: &Site<'_>,
    ask: impl Fn(&Site<'_>) -> anyhow::Result<T>,
) -> anyhow::Result<()> {
    let (there, here) = (ask(source)?, ask(target)?);
    ensure!(
        here == there,
        "the target has {:.2000}, the source {:.2000}",
        format!("{here:?}"),
        format!("{there:?}")
    );
    Ok(())
}

fn topic_id(site: &Site<'_>, topic: &str) -> anyhow::Result<String> {
    let said = site.run(&format!("topics --describe --topic {topic}"))?;
    let id = said.split_whitespace().skip_while(|word| *word != "TopicId:").nth(1);
    Ok(id.with_context(|| format!("no id in {said}"))?.to_owned())
}

/// What Apache Kafka's tool prints about the batches and records of a topic's first partition.
fn dump(site: &Site<'_>, topic: &str) -> anyhow::Result<Vec<String>> {
    let segments = segments_of(&site.data[0], topic, 0)?;
    let files: Vec<_> = segments.iter().map(|segment| segment.to_string_lossy()).collect();
    let mut dump = site.bed.tool(Product::Kafka, "dump-log")?;
    dump.args(["--deep-iteration", "--print-data-log", "--files", &files.join(",")]);
    let said = execute_ok(dump, "")?.stdout;
    ensure!(said.contains("endTxnMarker: ABORT"), "no transaction of {topic} was aborted");
    Ok(said.lines().filter(|line| !line.starts_with("Dumping ")).map(str::to_owned).collect())
}

/// Adds numbers at the target, and has the copiers' groups copy them. A lost or old offset would copy records twice.
fn go_on(target: &Site<'_>) -> anyhow::Result<()> {
    let mut running = Vec::new();
    for topic in NUMBERED {
        running.push((topic, target.ends(topic)?, clients::copier(target, topic)?));
    }
    for (topic, ends, _) in &running {
        for (partition, end) in (0..).zip(ends) {
            target.write(topic, partition, *end..end + RECORDS)?;
        }
    }
    for (topic, ends, copier) in running {
        let must_be_whole = |topic: &str| {
            let records = target.read(topic)?;
            (0..).zip(&ends).try_for_each(|(partition, end)| {
                must_be_numbers(records.get(&partition).map_or(&[], Vec::as_slice), 0..end + RECORDS)
                    .with_context(|| format!("{topic}-{partition}"))
            })
        };
        let copy = format!("{topic}-copy");
        eventually(|| must_be_whole(&copy))?;
        copier.stop()?;
        must_be_whole(topic)?;
        must_be_whole(&copy)?;
    }
    Ok(())
}

/// Starts Apache Kafka on all directories, so that no node of ours can answer in its place.
fn hand_over(cluster: &mut Cluster<'_>, site: &Site<'_>, written: &Written) -> anyhow::Result<()> {
    let before: Vec<Records> = UNCOMPACTED.iter().map(|topic| site.read(topic)).collect::<Result<_, _>>()?;
    for id in 1..=3 {
        cluster.node(id).stop()?;
        cluster.node(id).switch_to(Product::Kafka);
    }
    cluster.start()?;
    eventually(|| site.must_have_all_brokers())?;
    cluster.until_in_sync()?;
    for (topic, before) in UNCOMPACTED.iter().zip(&before) {
        eventually(|| must_be_equal(&site.read(topic)?, before)).context(*topic)?;
    }
    written.must_be_at(site)?;
    let end = site.ends("java")?[0];
    site.write("java", 0, end..end + RECORDS)?;
    site.must_hold("java", 0, 0..end + RECORDS)
}

/// What producers without idempotence have written to the topics `plain` and `compacted`.
#[derive(Default)]
struct Written {
    rounds: i64,
    /// The last value of each key that is not deleted.
    latest: BTreeMap<String, String>,
}

impl Written {
    fn create(source: &Site<'_>) -> anyhow::Result<Self> {
        source.create("plain", "--partitions 1 --config message.timestamp.type=LogAppendTime")?;
        let compact = "--config cleanup.policy=compact --config min.cleanable.dirty.ratio=0.01";
        source.create("compacted", &format!("--partitions 1 {compact} --config segment.ms=100"))?;
        let mut written = Self::default();
        written.add(source)?;
        if !source.bed.quick {
            // The mirror is to find gaps between the offsets.
            eventually(|| {
                written.add(source)?;
                let count = source.read("compacted")?.values().flatten().count() as i64;
                ensure!(count < written.rounds * RECORDS, "the source does not compact");
                Ok(())
            })?;
        }
        Ok(written)
    }

    fn add(&mut self, source: &Site<'_>) -> anyhow::Result<()> {
        let numbers = self.rounds * RECORDS..(self.rounds + 1) * RECORDS;
        // With one request at a time, a repeated one cannot overtake another.
        let options = format!("-X max.in.flight=1 -z {}", CODECS[self.rounds as usize % CODECS.len()]);
        let lines: String = numbers.clone().map(|number| format!("{number}\n")).collect();
        source.write_lines("plain", &format!("{options} -H round={}", self.rounds), &lines)?;
        let mut lines = String::new();
        for number in numbers {
            let key = (number * number % 331).to_string();
            if number % 7 == 0 {
                lines.push_str(&format!("{key}:\n"));
                self.latest.remove(&key);
            } else {
                lines.push_str(&format!("{key}:{number}\n"));
                self.latest.insert(key, number.to_string());
            }
        }
        self.rounds += 1;
        source.write_lines("compacted", &format!("{options} -K : -Z"), &lines)
    }

    fn must_be_at(&self, site: &Site<'_>) -> anyhow::Result<()> {
        // A producer without idempotence may write a record twice.
        let plain: BTreeSet<String> =
            site.read("plain")?.into_values().flatten().map(|record| record.value).collect();
        let expected = (0..self.rounds * RECORDS).map(|number| number.to_string()).collect();
        ensure!(plain == expected, "plain has {} values, not {}", plain.len(), self.rounds * RECORDS);
        let records = site.read("compacted")?.into_values().flatten();
        let mut latest: BTreeMap<String, String> = records.map(|record| (record.key, record.value)).collect();
        latest.retain(|_, value| !value.is_empty());
        ensure!(latest == self.latest, "compacted has {latest:?}, not {:?}", self.latest);
        Ok(())
    }
}
