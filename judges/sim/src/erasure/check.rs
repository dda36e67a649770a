//! Compares a log and its files with the history.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};
use std::path::Path;

use ottla_io::Disk as _;
use ottla_io::sim::SimDisk;
use ottla_log::log::{FetchIsolation, Log, ReadOptions, TimestampQuery};
use ottla_record::{Batches, Decompressor, Offset, ProducerId, TransactionResult};

use super::DIR;
use super::history::{Batch, History, MARK, Record};

/// A producer, the first offset of its transaction, and the offset of the marker.
type Aborted = (ProducerId, Offset, Offset);

fn text(error: impl Display) -> String {
    error.to_string()
}

fn same<T: PartialEq + Debug>(what: impl Display, found: T, expected: T) -> Result<(), String> {
    if found == expected { Ok(()) } else { Err(format!("{what}: {found:?}, expected {expected:?}")) }
}

/// Checks a log that ends at `end`. Marked records may be there or not.
pub(super) fn check_log(log: &mut Log, history: &History, end: Offset) -> Result<(), String> {
    log.invariants();
    let batches: Vec<&Batch> = history.batches.iter().filter(|batch| batch.first < end).collect();
    let (bytes, _) = read(log, FetchIsolation::LogEnd)?;
    same("batches", Batches::new(&bytes).count(), batches.len())?;
    let mut present = Vec::new();
    for (found, batch) in Batches::new(&bytes).zip(&batches) {
        let found = found.map_err(text)?;
        let what = format!("the batch at {}", batch.first);
        same(&what, (found.base_offset, found.last_offset()), (batch.first, batch.last))?;
        same(&what, (found.producer_id, found.base_sequence), (batch.producer_id, batch.sequence))?;
        let (attributes, epoch) = (found.attributes, found.partition_leader_epoch);
        same(&what, (epoch, attributes.is_transactional()), (batch.leader_epoch, batch.is_transactional))?;
        let records = records_of(&found)?;
        if batch.result.is_some() {
            same(&what, (attributes.is_control(), records.len()), (true, 1))?;
        } else {
            let expected =
                batch.records.iter().filter(|record| !record.is_marked() || records.contains(record));
            same(&what, &records, &expected.cloned().collect())?;
        }
        present.extend(records);
    }
    check_transactions(log, &batches, end)?;
    check_times(log, &batches, &present)
}

fn check_transactions(log: &mut Log, batches: &[&Batch], end: Offset) -> Result<(), String> {
    let (mut open, mut aborted, mut sequences) =
        (BTreeMap::new(), BTreeSet::<Aborted>::new(), BTreeMap::new());
    for batch in batches.iter().filter(|batch| batch.producer_id.is_some()) {
        if let Some(result) = batch.result {
            let first = open.remove(&batch.producer_id).filter(|_| result == TransactionResult::Abort);
            aborted.extend(first.map(|first| (batch.producer_id, first, batch.first)));
            continue;
        }
        sequences.insert(batch.producer_id, batch.sequence + batch.records.len() as i32 - 1);
        if batch.is_transactional {
            open.entry(batch.producer_id).or_insert(batch.first);
        }
    }
    let known = log.active_producers().map(|producer| (producer.producer_id(), producer.last_sequence()));
    same("last sequences", known.collect(), sequences)?;
    let stable = open.into_values().min().unwrap_or(end);
    same("last stable offset", log.last_stable_offset(), stable)?;
    let (bytes, listed) = read(log, FetchIsolation::TransactionCommitted)?;
    let stable_batches = batches.iter().filter(|batch| batch.first < stable).count();
    same("stable batches", Batches::new(&bytes).count(), stable_batches)?;
    let is_stable = |(_, first, _): &Aborted| *first < stable;
    let stable_ones = |all: BTreeSet<Aborted>| all.into_iter().filter(is_stable).collect::<Vec<_>>();
    same("aborted transactions", stable_ones(listed), stable_ones(aborted))
}

fn check_times(log: &mut Log, batches: &[&Batch], present: &[Record]) -> Result<(), String> {
    let mut search =
        |query| Ok::<_, String>(log.offset_for_timestamp(query).map_err(text)?.map(|found| found.offset));
    for time in batches
        .iter()
        .flat_map(|batch| &batch.records)
        .filter(|record| record.is_marked())
        .map(|record| record.timestamp)
    {
        let first = present.iter().find(|record| record.timestamp >= time).map(|record| record.offset);
        same(format!("the first record from {time:?} on"), search(TimestampQuery::At(time))?, first)?;
    }
    let newest = present.iter().rev().max_by_key(|record| record.timestamp).map(|record| record.offset);
    same("the newest record", search(TimestampQuery::MaxTimestamp)?, newest)
}

/// Fails if any file has a marked record.
pub(super) fn check_files(disk: &SimDisk) -> Result<(), String> {
    for entry in disk.list(Path::new(DIR)).map_err(text)? {
        let bytes = disk.read(&Path::new(DIR).join(&entry.name), 1 << 20).map_err(text)?;
        let mut is_marked = bytes.windows(MARK.len()).any(|bytes| bytes == MARK.as_bytes());
        if entry.name.contains(".log") {
            for batch in Batches::new(&bytes) {
                is_marked |= records_of(&batch.map_err(text)?)?.iter().any(Record::is_marked);
            }
        }
        if is_marked {
            return Err(format!("{} has a marked record", entry.name));
        }
    }
    Ok(())
}

fn records_of(batch: &ottla_record::Batch<'_>) -> Result<Vec<Record>, String> {
    batch.verify().map_err(text)?;
    let mut decompressor = Decompressor::with_limit(1 << 20);
    let records = batch.records(&mut decompressor).map_err(text)?.map(|record| {
        let record = record.map_err(text)?;
        let value = String::from_utf8_lossy(record.value.unwrap_or_default()).into_owned();
        Ok(Record { offset: record.offset, timestamp: record.timestamp, value })
    });
    records.collect()
}

/// All batches that a consumer gets, and the aborted transactions that it is told.
fn read(log: &mut Log, isolation: FetchIsolation) -> Result<(Vec<u8>, BTreeSet<Aborted>), String> {
    let (mut all, mut aborted, mut start_offset) = (Vec::new(), BTreeSet::new(), Offset(0));
    loop {
        let read = log
            .read(&ReadOptions { start_offset, bytes_max: 1 << 20, min_one_message: true, isolation })
            .map_err(text)?;
        let Some(slice) = read.slice.filter(|slice| slice.len > 0) else { return Ok((all, aborted)) };
        let listed = read.aborted_transactions.into_iter().flatten();
        aborted.extend(listed.map(|entry| (entry.producer_id, entry.first_offset, entry.last_offset)));
        let mut bytes = vec![0; slice.len as usize];
        slice.file.read_exact_at(&mut bytes, slice.position.into()).map_err(text)?;
        for batch in Batches::new(&bytes) {
            start_offset = batch.map_err(text)?.next_offset();
        }
        all.extend(bytes);
    }
}
