//! Stops brokers, damages their files, and starts them again.

use std::path::Path;

use ottla_io::sim::{Corruption, Dice, SimDisk};
use ottla_io::{Disk, OpenMode};
use ottla_log::paths::{FileKind, FileName, FileState};
use ottla_record::Batches;

use super::cluster::{BROKERS, Cluster, PARTITION_DIR, Stop};
use super::workload::Workload;

/// A batch's checksum does not cover these first bytes.
const UNCHECKED_BYTES: u64 = 16;
const EPOCH_AT: u64 = 12;

/// The log files on a disk with their bytes.
pub(super) fn segments(disk: &SimDisk) -> Vec<(FileName, Vec<u8>)> {
    let dir = Path::new(PARTITION_DIR);
    let names =
        disk.list(dir).unwrap_or_default().into_iter().filter_map(|entry| FileName::parse(&entry.name));
    let logs = names.filter(|name| name.kind == FileKind::Log && name.state == FileState::Live);
    logs.map(|name| (name, disk.read(&name.in_dir(dir), u64::MAX).expect("the disk works"))).collect()
}

fn shuffled(mut brokers: Vec<i32>, dice: &mut Dice) -> Vec<i32> {
    brokers.sort_by_cached_key(|_| dice.roll());
    brokers
}

/// Returns whether a power loss may have taken acknowledged records.
pub(super) fn stop_some(
    cluster: &mut Cluster,
    workload: &mut Workload,
    spared: Option<i32>,
    dice: &mut Dice,
) -> bool {
    let stops = [None, Some(Stop::Clean), Some(Stop::Kill), Some(Stop::PowerLoss)];
    let common = dice.one_in(2).then(|| *dice.pick(&stops));
    let is_at_once = dice.one_in(2);
    if is_at_once && common.flatten().is_some() && !cluster.topic.is_compacted {
        workload.write_unacknowledged(cluster);
    }
    spared.iter().for_each(|broker| cluster.node(*broker).disk.settle());

    let mut has_lost_power = false;
    for broker in shuffled(cluster.running(), dice) {
        let Some(stop) = common.unwrap_or_else(|| *dice.pick(&stops)) else { continue };
        has_lost_power |= stop == Stop::PowerLoss;
        cluster.stop(broker, stop);
        if !is_at_once {
            (0..10).for_each(|_| cluster.step());
        }
    }

    if cluster.running().len() < 2 && dice.one_in(2) {
        cluster.trace.push("another controller takes over".to_owned());
        cluster.activate_controller();
    }
    has_lost_power && !cluster.topic.is_flushed
}

/// Each machine has written the names of its new segments, but only some of their records.
pub(super) fn cut_power_during_writeback(cluster: &mut Cluster, dice: &mut Dice) {
    let dir = Path::new(PARTITION_DIR);
    for broker in cluster.running() {
        let node = cluster.node(broker);
        if dice.one_in(2) {
            node.replica().with_log(|log| log.roll(cluster.now())).expect("the log rolls");
        }

        for (name, _) in segments(&node.disk).into_iter().filter(|_| dice.one_in(2)) {
            node.disk
                .open(&name.in_dir(dir), OpenMode::Write)
                .and_then(|file| file.sync())
                .expect("the disk works");
        }
        node.disk.sync_dir(dir).expect("the disk works");
        cluster.stop(broker, Stop::PowerLoss);
    }
}

pub(super) fn damage_some(
    cluster: &mut Cluster,
    targets: &[i32],
    mut snapshots: Vec<(i32, SimDisk)>,
    dice: &mut Dice,
) {
    for &broker in targets {
        let snapshot = snapshots.iter().position(|(of, _)| *of == broker);
        if let Some(index) = snapshot.filter(|_| !cluster.node(broker).runs() && dice.one_in(5)) {
            cluster.trace.push(format!("broker {broker} is restored from a snapshot"));
            cluster.node_mut(broker).disk = snapshots.swap_remove(index).1;
            cluster.stats.faults += 1;
            continue;
        }

        let faults = dice.below(4);
        // The neighbours of a batch vouch for its offset and its epoch, so they must be intact and without gaps.
        let hits_headers = faults == 1 && !cluster.topic.is_compacted;
        for _ in 0..faults {
            let done = damage(&cluster.node(broker).disk, hits_headers, dice);
            cluster.stats.faults += u64::from(done.is_some());
            cluster.trace.extend(done.map(|what| format!("broker {broker}: {what}")));
        }
    }
    BROKERS.iter().for_each(|broker| cluster.node(*broker).disk.settle());
}

fn damage(disk: &SimDisk, hits_headers: bool, dice: &mut Dice) -> Option<String> {
    let mut segments = segments(disk);
    segments.retain(|(_, bytes)| Batches::new(bytes).next().is_some_and(|batch| batch.is_ok()));
    let (name, bytes) = segments.get(dice.below(segments.len().max(1) as u64) as usize)?;
    let dir = Path::new(PARTITION_DIR);
    let path = name.in_dir(dir);

    let sizes: Vec<u64> =
        Batches::new(bytes).map_while(Result::ok).map(|batch| batch.size_in_bytes() as u64).collect();
    let index = dice.below(sizes.len() as u64) as usize;
    let start: u64 = sizes[..index].iter().sum();
    let is_inner = index > 0 && index + 1 < sizes.len();
    let position = start + dice.between(UNCHECKED_BYTES, sizes[index] - 1);

    let (range, corruption) = match dice.below(7) {
        0 | 1 => {
            let kinds = [
                FileKind::Log,
                FileKind::OffsetIndex,
                FileKind::TimeIndex,
                FileKind::TransactionIndex,
                FileKind::ProducerSnapshot,
            ];
            let kinds = &kinds[..*dice.pick(&[1, kinds.len()])];
            kinds
                .iter()
                .for_each(|kind| drop(disk.remove_file(&FileName { kind: *kind, ..*name }.in_dir(dir))));
            return Some(format!("{name} is removed with {} other files", kinds.len() - 1));
        }
        2 => {
            let len = *dice.pick(&[start, position]);
            disk.open(&path, OpenMode::Write).and_then(|file| file.set_len(len)).expect("the disk works");
            return Some(format!("{name} is cut at {len}"));
        }
        3 => {
            let last = dice.between(index as u64, sizes.len() as u64 - 1) as usize;
            (
                *dice.pick(&[start, position])..sizes[..=last].iter().sum(),
                *dice.pick(&[Corruption::Zeros, Corruption::Garbage]),
            )
        }
        4 if hits_headers && is_inner => (start..start + UNCHECKED_BYTES, Corruption::FlipBit),
        _ => (position..position + 1, Corruption::FlipBit),
    };
    disk.corrupt(&path, range.clone(), corruption).expect("the disk works");
    Some(format!("{name} gets {corruption:?} at {range:?}"))
}

/// Flips a bit in the leader epoch of one broker's batch at the edge of an epoch, where a low bit may leave the epochs in order.
pub(super) fn flip_epoch(cluster: &mut Cluster, dice: &mut Dice) {
    let broker = *dice.pick(&BROKERS);
    let disk = &cluster.node(broker).disk;
    let mut batches = Vec::new();
    for (name, bytes) in segments(disk) {
        let mut position = 0;
        for batch in Batches::new(&bytes).map_while(Result::ok) {
            batches.push((name, position + EPOCH_AT, batch.partition_leader_epoch.0));
            position += batch.size_in_bytes() as u64;
        }
    }

    let Some(last) = batches.last() else { return };
    let edges: Vec<_> =
        batches.chunk_by(|one, next| one.2 == next.2).flat_map(|run| [run[0], run[run.len() - 1]]).collect();
    let (name, position, epoch) = if dice.one_in(2) { *last } else { *dice.pick(&edges) };
    let flipped = epoch ^ (1 << *dice.pick(&[0, 0, 1, 1, 2, 3, 31]));
    disk.open(&name.in_dir(Path::new(PARTITION_DIR)), OpenMode::Write)
        .and_then(|file| file.write_all_at(&flipped.to_be_bytes(), position))
        .expect("the disk works");
    disk.settle();

    cluster.stats.faults += 1;
    cluster.trace.push(format!(
        "broker {broker}: the epoch at {position} of {name} changes from {epoch} to {flipped}"
    ));
}

/// After a mere power loss, elections do not wait for replicas that were out of sync, so all brokers start together then.
pub(super) fn restart_all(cluster: &mut Cluster, starts_together: bool, dice: &mut Dice) {
    let stopped = BROKERS.into_iter().filter(|broker| !cluster.node(*broker).runs()).collect();
    for broker in shuffled(stopped, dice) {
        cluster.start(broker);
        if !starts_together {
            (0..*dice.pick(&[0, 2, 14])).for_each(|_| cluster.step());
        }
    }

    if dice.one_in(2) {
        let broker = *dice.pick(&BROKERS);
        cluster.node(broker).partitions().scrub_all();
        cluster.node(broker).disk.settle();
        cluster.node(broker).disk.cut_power_after(dice.below(150));
        cluster.repair(broker);

        cluster.stop(broker, Stop::PowerLoss);
        cluster.start(broker);
    }
}
