//! Two clusters of ours take turns: one follows the other and is promoted, and both get records. On the way back, those
//! that only the old one got are saved to files and cut. The quick form goes there and back once, on single nodes.

use std::collections::BTreeMap;

use anyhow::ensure;
use ottla_rival::Product;

use super::site::Site;
use super::{NEW, OLD, one_node, three_nodes};
use crate::report::Report;
use crate::test_bed::TestBed;

const TOPIC: &str = "orders";
const GROUP: &str = "billing";

/// The records that each partition gets in each turn.
const RECORDS: i64 = 100;

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.quick {
        let home = one_node(bed, Product::Ottla, "back-home", OLD, &[])?;
        let away = one_node(bed, Product::Ottla, "back-away", NEW, &[])?;
        return take_turns(report, [&Site::of_one(bed, &home), &Site::of_one(bed, &away)], 2);
    }
    let home = three_nodes(bed, Product::Ottla, "back-home", OLD)?;
    let away = three_nodes(bed, Product::Ottla, "back-away", NEW)?;
    take_turns(report, [&Site::of(bed, home.nodes()), &Site::of(bed, away.nodes())], 4)
}

fn take_turns(
    report: &mut Report,
    [mut source, mut target]: [&Site<'_>; 2],
    turns: i64,
) -> anyhow::Result<()> {
    source.create(TOPIC, "--partitions 2")?;
    (0..2).try_for_each(|partition| source.write(TOPIC, partition, 0..RECORDS))?;
    for turn in 1..=turns {
        let way = if turn % 2 == 1 { "there" } else { "back, with the cut tail in a file" };
        if !report.check(&format!("way-back: move {turn}, {way}"), || move_over(source, target, turn)) {
            break;
        }
        (source, target) = (target, source);
    }
    Ok(())
}

/// The records that the first partition of the old cluster gets after a move. They are fewer than the new cluster's in
/// some turns, and more in others.
fn tail(turn: i64) -> std::ops::Range<i64> {
    let first = turn * 1_000_000;
    first..first + if turn % 2 == 1 { RECORDS / 2 } else { RECORDS * 2 }
}

fn move_over(source: &Site<'_>, target: &Site<'_>, turn: i64) -> anyhow::Result<()> {
    let (mirror, end) = (&format!("move-{turn}"), turn * RECORDS);
    source.commit(GROUP, TOPIC, end - 10)?;
    target.follow(source, mirror, "")?;
    if turn > 1 {
        let tail: Vec<i64> = tail(turn - 1).collect();
        let partitions = target.until_state(TOPIC, "DIVERGED")?;
        ensure!(partitions[0]["records_only_here"] == tail.len(), "the status has {partitions}");
        ensure!(partitions[1]["state"] != "DIVERGED", "the status has {partitions}");
        target.must_hold(TOPIC, 0, (0..end - RECORDS).chain(tail.iter().copied()))?;
        let saved = target.accept_cut(mirror, TOPIC)?;
        ensure!(saved == BTreeMap::from([(0, tail)]), "the files have {saved:?}");
    }
    target.promote(mirror)?;
    target.until_same_bytes(source, TOPIC)?;
    target.must_have_committed(GROUP, TOPIC, end - 10)?;
    source.write(TOPIC, 0, tail(turn))?;
    for partition in 0..2 {
        target.write(TOPIC, partition, end..end + RECORDS)?;
        target.must_hold(TOPIC, partition, 0..end + RECORDS)?;
    }
    Ok(())
}
