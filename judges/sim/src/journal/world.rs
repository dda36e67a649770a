//! A log directory, the steps that a broker takes in it, and what its logs must have.

use std::collections::BTreeMap;
use std::error::Error;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_forget::{Offsets, Run};
use ottla_io::sim::{
    CrashOptions, Dice, Failure, Fault, FaultRule, NamesAfterCrash, Operation, PlantedBug, SimClock, SimDisk,
};
use ottla_io::{Disk as _, EntryKind};
use ottla_log::cleaner::{Erasure, remove_deleted_files};
use ottla_log::config::{LogConfig, TierConfig, Tiering};
use ottla_log::journal::{BUSY_FLUSHES, IDLE_ROUNDS, MaintainJournal};
use ottla_log::log::{FetchIsolation, FollowerAppendOptions, LogHandle, ReadOptions, lock};
use ottla_log::manager::{
    CloseOptions, CreateLog, LogKind, LogManager, ManagerOptions, RemoveLog, checkpoint_log,
    delete_old_segments, flush_log,
};
use ottla_log::paths::{JOURNAL, TopicPartition};
use ottla_record::{
    BatchBuilder, BatchSettings, Batches, Compressor, Decompressor, LeaderEpoch, NewRecord, Offset, Timestamp,
};

use super::JournalStats;

const DIR: &str = "/data";
const NOW: Timestamp = Timestamp(1_700_000_000_000);
const TOPICS: [&str; 3] = ["plain", "preallocated", "tiered"];

/// So small that its halves are used again and again.
const JOURNAL_BYTES: u32 = 4096;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// What a log must have. A step that may remove records says so before it begins.
#[derive(Default)]
struct Truth {
    /// By offset.
    records: Vec<Record>,
    /// The number of records that must be there.
    acknowledged: usize,
    /// Records below it may have left the disk.
    start_max: usize,
}

struct Record {
    value: String,
    epoch: LeaderEpoch,
    may_be_erased: bool,
}

pub(super) struct World {
    disk: SimDisk,
    manager: Option<LogManager>,
    truths: [Truth; TOPICS.len()],
    erased: Vec<String>,
    epoch: LeaderEpoch,
    /// Makes values, tokens and names of directories unique.
    serial: u64,
    /// Whether the journal's file is kept from the log directory.
    is_visited: bool,
    pub(super) stats: JournalStats,
    pub(super) trace: Vec<String>,
}

fn name(log: usize) -> TopicPartition {
    TopicPartition { topic: TOPICS[log].to_owned(), partition: 0 }
}

fn config(log: usize) -> Arc<LogConfig> {
    let tier = TierConfig {
        local_retention_ms: None,
        local_retention_bytes: Some(0),
        copies: true,
        copy_lag_ms: None,
        copy_lag_bytes: None,
    };
    let config = LogConfig {
        flush_messages: 1,
        segment_bytes: 2000,
        segment_index_bytes: 256,
        ..LogConfig::default()
    };
    Arc::new(match TOPICS[log] {
        "plain" => LogConfig { retention_bytes: Some(500), ..config },
        "preallocated" => LogConfig { preallocate: true, retention_bytes: Some(500), ..config },
        _ => LogConfig { tiering: Tiering::On(tier), has_remote_store: true, ..config },
    })
}

fn journal_path() -> PathBuf {
    Path::new(DIR).join(JOURNAL)
}

impl World {
    pub(super) fn new(seed: u64, bug: Option<PlantedBug>) -> Self {
        let disk = SimDisk::new(seed, &SimClock::new(NOW.0));
        disk.create_dir_all(Path::new(DIR)).expect("an empty disk has room for a directory");
        disk.settle();
        bug.into_iter().for_each(|bug| disk.plant(bug));
        Self {
            disk,
            manager: None,
            truths: Default::default(),
            erased: Vec::new(),
            epoch: LeaderEpoch(0),
            serial: 0,
            is_visited: false,
            stats: JournalStats::default(),
            trace: Vec::new(),
        }
    }

    /// Plays the steps of these seeds, with a crash after `changes_max` changes of the disk.
    pub(super) fn play(&mut self, steps: &[u64], changes_max: u64, chance: &mut Dice) -> Outcome {
        self.start()?;
        let mut changes_left = Some(changes_max);
        for &seed in steps {
            self.disk.reset_counters();
            changes_left.into_iter().for_each(|changes| self.disk.cut_power_after(changes));
            let mut done = self.step(&mut Dice::new(seed));
            // The start that follows a stop is a part of the step.
            if self.manager.is_none() && !self.disk.is_off() && done.is_ok() {
                changes_left = changes_left.map(|left| left.saturating_sub(self.disk.counters().changes()));
                self.disk = self.disk.kill();
                self.disk.reset_counters();
                changes_left.into_iter().for_each(|changes| self.disk.cut_power_after(changes));
                done = self.start();
            }
            if self.disk.is_off() {
                (changes_left, self.stats.crashes) = (None, 1);
                let loses_power = !chance.one_in(4);
                self.crash(loses_power, chance)?;
            } else {
                done?;
                changes_left = changes_left.map(|left| left.saturating_sub(self.disk.counters().changes()));
            }
        }
        self.crash(true, chance)
    }

    fn crash(&mut self, loses_power: bool, chance: &mut Dice) -> Outcome {
        self.trace.push(if loses_power { "the power fails" } else { "the process dies" }.to_owned());
        self.manager = None;
        let names = *chance.pick(&[NamesAfterCrash::Ordered, NamesAfterCrash::AnySubset]);
        let options = CrashOptions { names, ..CrashOptions::default() };
        self.disk =
            if loses_power { self.disk.crash_with(chance.roll(), &options) } else { self.disk.kill() };
        self.disk.clear_faults();
        let before = self.segment_files()?;
        self.start()?;
        let has_grown = |(path, bytes): (&PathBuf, &Vec<u8>)| {
            before.get(path).is_some_and(|before| !before.starts_with(bytes))
        };
        self.stats.restored += u64::from(self.segment_files()?.iter().any(has_grown));
        Ok(())
    }

    fn start(&mut self) -> Outcome {
        let options = ManagerOptions {
            default_config: config(0),
            topic_configs: (0..TOPICS.len()).map(|log| (name(log).topic, config(log))).collect(),
            threads: 1,
            now: NOW,
            progress: &|_| (),
        };
        self.manager = Some(LogManager::open(Arc::new(self.disk.clone()), Path::new(DIR), &options)?.0);
        for log in 0..TOPICS.len() {
            self.create(log)?;
            self.check(log).map_err(|what| format!("{}: {what}", name(log)))?;
        }
        self.check_erased()?;
        if self.is_visited { Ok(()) } else { self.maintain(true) }
    }

    fn step(&mut self, dice: &mut Dice) -> Outcome {
        let log = dice.below(TOPICS.len() as u64) as usize;
        let mut note = |what: &str| self.trace.push(format!("{what} ({})", name(log)));
        match dice.below(40) {
            0..20 => {
                note("append and flush");
                let logs: Vec<usize> =
                    (0..TOPICS.len()).filter(|other| *other == log || dice.one_in(2)).collect();
                logs.iter().try_for_each(|log| self.append(*log, dice))?;
                self.flush(&logs)
            }
            20..23 => {
                note("append");
                self.append(log, dice)
            }
            23..28 => {
                note("maintain");
                self.maintain(true)
            }
            28..31 => {
                note("truncate");
                self.truncate(log, dice)
            }
            31 => {
                note("create again");
                self.create_again(log)
            }
            32 | 33 => {
                note("erase");
                self.erase(log, dice)
            }
            34 | 35 => {
                note("remove old segments");
                self.remove_old_segments(log)
            }
            36 => {
                note("checkpoint");
                checkpoint_log(&self.log(log))?;
                Ok(self.manager().checkpoint_recovery_points()?)
            }
            37 => {
                note("the journal fails or rests");
                if dice.one_in(2) {
                    let operation = *dice.pick(&[Operation::Sync, Operation::Write]);
                    self.disk.add_fault(FaultRule::once(
                        operation,
                        JOURNAL,
                        Fault::FailAndForget(Failure::InputOutput),
                    ));
                    self.append(log, dice)?;
                    self.flush(&[log])?;
                    self.disk.clear_faults();
                }
                (0..=IDLE_ROUNDS + 1).try_for_each(|_| self.maintain(false))?;
                self.maintain(true)
            }
            38 => {
                note("stop");
                let manager = self.manager.take().filter(|_| dice.one_in(2));
                let Some(manager) = manager else { return Ok(()) };
                manager.close(&CloseOptions { broker_epoch: 1, threads: 1, now: NOW })?;
                if self.disk.exists(&journal_path())? {
                    Err("the journal outlives an orderly stop".into())
                } else {
                    Ok(())
                }
            }
            _ => {
                note("other software visits");
                self.visit(log, dice)
            }
        }
    }

    fn manager(&mut self) -> &mut LogManager {
        self.manager.as_mut().expect("the directory is open")
    }

    fn log(&mut self, log: usize) -> LogHandle {
        Arc::clone(self.manager().log(LogKind::Current, &name(log)).expect("each start creates the logs"))
    }

    fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    fn create(&mut self, log: usize) -> Outcome {
        let create = CreateLog {
            kind: LogKind::Current,
            config: Some(config(log)),
            topic_id: None,
            unique: 0,
            now: NOW,
        };
        self.manager().create_log(&name(log), &create)?;
        Ok(())
    }

    fn append(&mut self, log: usize, dice: &mut Dice) -> Outcome {
        let value = format!("<{}{}>", self.next_serial(), "v".repeat(dice.below(120) as usize));
        let (base_offset, epoch) = (Offset(self.truths[log].records.len() as i64), self.epoch);
        let mut batch = BatchBuilder::new(BatchSettings {
            base_offset,
            partition_leader_epoch: epoch,
            ..BatchSettings::default()
        });
        batch.append(&NewRecord {
            timestamp: NOW,
            key: None,
            value: Some(value.as_bytes()),
            headers: &[],
        })?;
        self.truths[log].records.push(Record { value, epoch, may_be_erased: false });
        let options = FollowerAppendOptions { leader_epoch: epoch, now: NOW };
        lock(&self.log(log)).append_as_follower(&batch.build(&mut Compressor::new())?, &options)?;
        Ok(())
    }

    /// As a broker does for a request, which it then answers.
    fn flush(&mut self, logs: &[usize]) -> Outcome {
        let handles: Vec<LogHandle> = logs.iter().map(|log| self.log(*log)).collect();
        self.manager().journal().commit(&handles);
        for (log, handle) in logs.iter().zip(&handles) {
            let end = self.truths[*log].records.len();
            if lock(handle).durable_point() < Offset(end as i64) {
                flush_log(handle, NOW)?;
                self.stats.synced += 1;
            } else {
                self.stats.journaled += 1;
            }
            self.truths[*log].acknowledged = end;
            let visible = lock(handle).high_watermark_max();
            lock(handle).update_high_watermark(visible);
        }
        Ok(())
    }

    fn maintain(&mut self, is_busy: bool) -> Outcome {
        let unique = u128::from(self.next_serial()) << 20;
        let journal = self.manager().journal();
        journal.note_demand(if is_busy { BUSY_FLUSHES } else { 0 });
        Ok(journal
            .maintain(&MaintainJournal { bytes: Some(JOURNAL_BYTES), unique }, &|log| flush_log(log, NOW))?)
    }

    fn truncate(&mut self, log: usize, dice: &mut Dice) -> Outcome {
        let truth = &mut self.truths[log];
        let end = truth.records.len().saturating_sub(dice.between(1, 4) as usize).max(truth.start_max);
        truth.acknowledged = truth.acknowledged.min(end);
        self.manager().truncate_to(LogKind::Current, &name(log), Offset(end as i64), NOW)?;
        self.truths[log].records.truncate(end);
        self.epoch.0 += 1;
        Ok(())
    }

    fn create_again(&mut self, log: usize) -> Outcome {
        self.truths[log].acknowledged = 0;
        let remove = RemoveLog { kind: LogKind::Current, unique: self.next_serial().into(), now: NOW };
        self.manager().delete_log(&name(log), &remove)?;
        self.truths[log] = Truth::default();
        self.create(log)
    }

    /// Erases one of the newest records, which the journal is likely to have.
    fn erase(&mut self, log: usize, dice: &mut Dice) -> Outcome {
        self.flush(&[log])?;
        let handle = self.log(log);
        let truth = &mut self.truths[log];
        let offset = truth.records.len().saturating_sub(dice.between(1, 3) as usize).max(truth.start_max);
        let Some(record) = truth.records.get_mut(offset) else { return Ok(()) };
        record.may_be_erased = true;
        let (offsets, value) =
            (Offsets::from_iter([Run::of_record(Offset(offset as i64), record.epoch)]), record.value.clone());
        let mut pace = |_| ControlFlow::Continue(());
        if let Some(erasure) = Erasure::find(&handle, &offsets, NOW, &mut pace)? {
            assert!(erasure.prepare(NOW)?, "all records are replicated");
            erasure.rewrite(NOW, &mut pace)?;
        }
        remove_deleted_files(&handle)?;
        self.manager().journal().purge(&name(log), &|log| flush_log(log, NOW))?;
        self.erased.push(value);
        self.check_erased()
    }

    fn remove_old_segments(&mut self, log: usize) -> Outcome {
        self.flush(&[log])?;
        let handle = self.log(log);
        let rolled = lock(&handle).active_segment_base_offset();
        // Only flushed segments are copied. A log without tiers ignores this.
        let copied = rolled.min(lock(&handle).recovery_point());
        lock(&handle).set_copied_end_offset(Some(copied));
        self.truths[log].start_max = self.truths[log].start_max.max(rolled.0 as usize);
        delete_old_segments(&handle, NOW)?;
        Ok(())
    }

    /// After `kill -9`, a release without a journal opens the logs, and replaces the last records of one.
    fn visit(&mut self, log: usize, dice: &mut Dice) -> Outcome {
        let Ok(journal) = self.disk.read(&journal_path(), u64::MAX) else { return Ok(()) };
        // Such a release loses records of a journal if the power fails, so the kernel has written them by now.
        self.manager = None;
        self.disk = self.disk.kill();
        self.disk.remove_file(&journal_path())?;
        self.disk.settle();
        self.is_visited = true;
        self.start()?;
        self.truncate(log, dice)?;
        self.append(log, dice)?;
        self.flush(&[log])?;
        (self.manager, self.is_visited) = (None, false);
        self.disk.write_atomically(&journal_path(), &journal)?;
        self.disk.settle();
        Ok(())
    }

    /// Compares a log with its truth, which then ends where the log does.
    fn check(&mut self, log: usize) -> Outcome {
        let handle = self.log(log);
        let (mut log, truth) = (lock(&handle), &mut self.truths[log]);
        let (start, end) = (log.local_start_offset(), log.log_end_offset());
        if start.0 as usize > truth.start_max
            || !(truth.acknowledged..=truth.records.len()).contains(&(end.0 as usize))
        {
            let Truth { acknowledged, start_max, records } = truth;
            let appended = records.len();
            return Err(format!("has {start} to {end}, but {appended} were appended, and {start_max} to {acknowledged} must stay").into());
        }
        truth.records.truncate(end.0 as usize);
        truth.start_max = truth.start_max.min(end.0 as usize);
        let mut next = start;
        while next < end {
            let options = ReadOptions {
                start_offset: next,
                bytes_max: 1 << 20,
                min_one_message: true,
                isolation: FetchIsolation::LogEnd,
            };
            let Some(slice) = log.read(&options)?.slice else { break };
            let mut bytes = vec![0; slice.len as usize];
            slice.file.read_exact_at(&mut bytes, slice.position.into())?;
            for batch in Batches::new(&bytes) {
                let batch = batch?;
                batch.verify()?;
                let mut decompressor = Decompressor::with_limit(1 << 20);
                let found =
                    batch.records(&mut decompressor)?.next().transpose()?.and_then(|record| record.value);
                let skipped =
                    truth.records.get(next.0 as usize..batch.base_offset.0 as usize).unwrap_or_default();
                let expected = &truth.records[batch.base_offset.0 as usize];
                let is_right =
                    found.map_or(expected.may_be_erased, |found| found == expected.value.as_bytes());
                if !is_right || !skipped.iter().all(|record| record.may_be_erased) {
                    return Err(format!("has another record at {next} than {}", expected.value).into());
                }
                next = batch.last_offset() + 1;
            }
        }
        if !truth.records[next.0 as usize..].iter().all(|record| record.may_be_erased) {
            return Err(format!("lacks the records from {next} on").into());
        }
        Ok(())
    }

    fn check_erased(&self) -> Outcome {
        if self.erased.is_empty() {
            return Ok(());
        }
        for (path, bytes) in self.files(Path::new(DIR))? {
            let text = String::from_utf8_lossy(&bytes);
            if let Some(value) = self.erased.iter().find(|value| text.contains(*value)) {
                return Err(format!("{} has the erased record {value}", path.display()).into());
            }
        }
        Ok(())
    }

    fn segment_files(&self) -> Outcome<BTreeMap<PathBuf, Vec<u8>>> {
        let mut files = self.files(Path::new(DIR))?;
        files.retain(|path, _| path.extension().is_some_and(|extension| extension == "log"));
        Ok(files)
    }

    /// The files that can have records.
    fn files(&self, dir: &Path) -> Outcome<BTreeMap<PathBuf, Vec<u8>>> {
        let mut files = BTreeMap::new();
        for entry in self.disk.list(dir)? {
            let path = dir.join(&entry.name);
            if entry.kind == EntryKind::Directory {
                files.extend(self.files(&path)?);
            } else if entry.name == JOURNAL || entry.name.contains(".log") {
                let bytes = self.disk.read(&path, u64::MAX)?;
                files.insert(path, bytes);
            }
        }
        Ok(files)
    }
}
