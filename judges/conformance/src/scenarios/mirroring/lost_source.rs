//! All nodes of the source are killed under load, while the mirror lags and a transaction is open. `promote --now` keeps a
//! prefix of each partition, and prints where it ends.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use ottla_record::Batches;
use ottla_rival::Product;
use ottla_rival::files::log_of;

use super::clients::{self, PARTITIONS};
use super::site::{Site, must_be_numbers};
use super::{NEW, OLD, eventually, three_nodes};
use crate::report::Report;
use crate::test_bed::TestBed;

/// Topics that are written until the source dies.
const BUSY: [&str; 3] = ["java", "java-copy", "librdkafka"];

/// The records of a kilobyte in the topic `behind`, and a throttle under which they would take eight minutes.
const BACKLOG: i64 = 10_000;
const BYTES_PER_SECOND: u32 = 20_000;

/// A row that `promote --now` prints.
#[derive(Debug, Clone, Copy)]
struct Row {
    end_offset: i64,
    missing: i64,
}

type Rows = BTreeMap<(String, u32), Row>;

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let old = three_nodes(bed, Product::Kafka, "lost-old", OLD)?;
    let new = three_nodes(bed, Product::Ottla, "lost-new", NEW)?;
    let (source, target) = (Site::of(bed, old.nodes()), Site::of(bed, new.nodes()));
    source.create("behind", "--partitions 1")?;
    source.create("open", "--partitions 1")?;
    source.write("behind", 0, 0..10)?;
    source.write("open", 0, 0..10)?;
    source.python("leave_transaction_open", &[("TOPIC", "open")])?;
    source.write("open", 0, 10..20)?;
    let mut producers = [
        clients::java(&source, &source.bootstrap, &source.bootstrap)?,
        clients::librdkafka(&source, &source.bootstrap)?,
    ];
    producers.iter_mut().try_for_each(|producer| producer.makes_progress(1000))?;
    target.follow(&source, "old", "")?;
    target.until_caught_up(&source, "open")?;
    target.until_caught_up(&source, "behind")?;
    producers.iter_mut().try_for_each(|producer| producer.makes_progress(500))?;

    target.run(&format!("mirror throttle old {BYTES_PER_SECOND}"))?;
    let line = format!("{}\n", "x".repeat(1000));
    source.write_lines(
        "behind",
        "-X enable.idempotence=true -X batch.size=300000",
        &line.repeat(BACKLOG as usize - 10),
    )?;
    source.commit("ahead", "behind", BACKLOG)?;
    let is_behind = report.check("lost-source: a throttled mirror lags, and knows the source's end", || {
        eventually(|| {
            let status = target.status("behind")?;
            ensure!(status["partitions"][0]["source_end_offset"] == BACKLOG, "{status}");
            ensure!(status["lag_records"].as_i64() > Some(0), "{status}");
            target.must_have_committed("ahead", "behind", BACKLOG)
        })
    });
    drop(old);
    drop(producers);

    let mut rows = Rows::new();
    let is_promoted = report.check("lost-source: promote --now opens all topics", || {
        let said = target.run("mirror promote old --now --yes")?;
        rows = said.lines().filter_map(row).collect();
        ensure!(rows.len() == 2 + BUSY.len() * PARTITIONS as usize, "not all partitions are in:\n{said}");
        ensure!(target.mirrors()?.is_empty(), "the mirror is left");
        Ok(())
    });
    if !is_promoted {
        return Ok(());
    }
    report.check("lost-source: each partition is a prefix of the source's, up to the printed offset", || {
        rows.iter().try_for_each(|((topic, partition), row)| {
            eventually(|| must_be_prefix(&source, &target, topic, *partition, *row))
                .with_context(|| format!("{topic}-{partition}, {row:?}"))
        })
    });
    if is_behind {
        report.check(
            "lost-source: the loss of a quiet partition is exact, and its group is at the end",
            || {
                let row = rows.get(&("behind".to_owned(), 0)).context("no row")?;
                ensure!(row.missing > 0 && row.end_offset + row.missing == BACKLOG, "{row:?} of {BACKLOG}");
                target.must_have_committed("ahead", "behind", row.end_offset)
            },
        );
    }
    report.check("lost-source: open transactions are aborted, and later records are kept", || {
        target.write("open", 0, 20..30)?;
        target.must_hold("open", 0, 0..30)?;
        BUSY.iter().try_for_each(|topic| must_go_on(&target, topic).context(*topic))
    });
    Ok(())
}

fn row(line: &str) -> Option<((String, u32), Row)> {
    let [topic, partition, end_offset, missing] = line.split_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    let row = Row { end_offset: end_offset.parse().ok()?, missing: missing.parse().ok()? };
    Some(((topic.to_owned(), partition.parse().ok()?), row))
}

/// Fails unless each replica has the source's bytes up to the row's offset, and only markers after it.
fn must_be_prefix(
    source: &Site<'_>,
    target: &Site<'_>,
    topic: &str,
    partition: u32,
    row: Row,
) -> anyhow::Result<()> {
    let logs: Vec<Vec<u8>> =
        source.data.iter().map(|data| log_of(data, topic, partition)).collect::<Result<_, _>>()?;
    let there = logs.iter().max_by_key(|log| log.len()).context("the source has no nodes")?;
    let (mut copied, mut copied_end, mut source_end) = (0, 0, 0);
    // The kill may have cut the last batch short.
    for batch in Batches::new(there).map_while(Result::ok) {
        source_end = batch.base_offset.0 + i64::from(batch.last_offset_delta) + 1;
        if source_end <= row.end_offset {
            (copied, copied_end) = (copied + batch.size_in_bytes(), source_end);
        }
    }
    ensure!(copied > 0 && copied_end == row.end_offset, "no batch of the source ends there");
    ensure!((0..=source_end - row.end_offset).contains(&row.missing), "the source ends at {source_end}");
    for (node, data) in (1..).zip(&target.data) {
        let here = log_of(data, topic, partition)?;
        let rest =
            here.strip_prefix(&there[..copied]).with_context(|| format!("node {node} has other bytes"))?;
        for batch in Batches::new(rest) {
            let batch = batch?;
            ensure!(batch.attributes.is_control(), "node {node} has records at {}", batch.base_offset.0);
        }
    }
    Ok(())
}

/// Each partition has the numbers up to some point, and consumers of committed records get those that are added.
fn must_go_on(target: &Site<'_>, topic: &str) -> anyhow::Result<()> {
    let records = target.read(topic)?;
    ensure!(records.len() == PARTITIONS as usize, "only {} partitions have records", records.len());
    for (partition, records) in records {
        let count = records.len() as i64;
        must_be_numbers(&records, 0..count)?;
        target.write(topic, partition, count..count + 10)?;
        target.must_hold(topic, partition, 0..count + 10)?;
    }
    Ok(())
}
