//! The operations on a log during a round.

use std::time::Duration;

use ottla_io::Disk;
use ottla_log::log::{AppendError, FollowerAppendOptions, LeaderAppendOptions, Log, StorageError};
use ottla_log::producer_state::AppendOrigin;
use ottla_record::{LeaderEpoch, Offset};

use super::batch::{Batch, Content};
use super::recovered::Shutdown;
use super::round::{Interruption, Round, StepError, StepResult};
use super::truth::{Pending, Truth};
use super::workload::{Next, as_sent};
use super::{answers, checkpoints, files, retention};

type Action = fn(&mut Round) -> StepResult;

/// Each operation with its weight.
const ACTIONS: [(u64, Action); 19] = [
    (30, Round::append_as_leader),
    (10, Round::append_as_follower),
    (8, Round::end_transaction),
    (3, Round::resend),
    (6, Round::flush),
    (5, Round::flush_if_due),
    (2, Round::roll),
    (6, Round::raise_high_watermark),
    (3, Round::delete_records),
    (4, Round::apply_retention),
    (3, Round::remove_files),
    (5, Round::checkpoint),
    (12, Round::checkpoint_recovery),
    (4, Round::truncate),
    (1, Round::truncate_fully),
    (3, Round::change_leader),
    (5, Round::check),
    (2, Round::restart),
    (3, Round::interrupt_now),
];

/// More than the files of a new segment take.
const ROOM_BYTES: u64 = 1 << 20;

impl Round {
    /// Runs one random operation.
    pub(super) fn step(&mut self) -> StepResult {
        self.clock.advance(Duration::from_millis(self.dice.below(60)));
        let total = ACTIONS.iter().map(|(weight, _)| weight).sum();
        let mut drawn = self.dice.below(total);
        for (weight, action) in ACTIONS {
            match drawn.checked_sub(weight) {
                Some(rest) => drawn = rest,
                None => return action(self),
            }
        }
        Ok(())
    }

    /// Calls the log, which is open in every step.
    fn with_log<T, E: ToString>(&mut self, call: impl FnOnce(&mut Log) -> Result<T, E>) -> StepResult<T> {
        let Some(log) = &mut self.log else { return Err(StepError::Violation("there is no log".to_owned())) };
        let result = call(log);
        self.classify(result)
    }

    fn next(&self) -> Next {
        Next { base: self.truth.end, leader_epoch: self.leader_epoch, now: self.now().0 }
    }

    fn append_as_leader(&mut self) -> StepResult {
        let next = self.next();
        let batch = self.workload.data(&mut self.dice, next, &self.truth.producers);
        self.append_batch(batch, AppendOrigin::Client)
    }

    fn end_transaction(&mut self) -> StepResult {
        let next = self.next();
        match self.workload.marker(&mut self.dice, next, &self.truth.producers) {
            Some(marker) => self.append_batch(marker, AppendOrigin::Coordinator),
            None => Ok(()),
        }
    }

    fn append_batch(&mut self, batch: Batch, origin: AppendOrigin) -> StepResult {
        self.note(|_| format!("append {}", batch.describe()));
        let mut sent = as_sent(&batch);
        let options = LeaderAppendOptions {
            leader_epoch: LeaderEpoch(batch.leader_epoch),
            origin,
            transaction_version: Some(0),
            now: self.now(),
        };
        let expected = (batch.base, batch.last());
        let former = self.truth.clone();
        self.truth.append(vec![batch.clone()]);
        let Some(log) = &mut self.log else { return Err(StepError::Violation("there is no log".to_owned())) };
        let result = log.append_as_leader(&mut sent, &options, &mut self.scratch);
        if has_no_room(&result) {
            self.make_room(former)?;
            return self.append_batch(batch, origin);
        }
        let info = self.classify(result)?;
        self.stats.batches += 1;
        let found = (info.first_offset.0, info.last_offset.0);
        if found != expected || info.is_duplicate {
            return Err(StepError::Violation(format!(
                "appended as {found:?} instead of {expected:?}: {info:?}"
            )));
        }
        self.truth.acknowledge();
        Ok(())
    }

    /// Ends a full disk after a failed append, and checks that the append changed nothing.
    fn make_room(&mut self, former: Truth) -> StepResult {
        self.note(|_| "  found no room, and gets it now".to_owned());
        self.truth = former;
        self.end_faults();
        self.stats.appends_without_room += 1;
        self.check()
    }

    fn append_as_follower(&mut self) -> StepResult {
        let mut next = self.next();
        let mut producers = self.truth.producers.clone();
        let (mut batches, mut bytes) = (Vec::new(), Vec::new());
        for _ in 0..self.dice.between(1, 3) {
            let batch = self.workload.data(&mut self.dice, next, &producers);
            if bytes.len() + batch.bytes.len() > self.config.segment_bytes as usize {
                break;
            }
            bytes.extend_from_slice(&batch.bytes);
            producers.apply(&batch);
            next.base = batch.next();
            next.leader_epoch += i32::from(self.dice.one_in(10));
            batches.push(batch);
        }
        if batches.is_empty() {
            return Ok(());
        }
        for batch in &batches {
            self.note(|_| format!("replicate {}", batch.describe()));
        }
        let last_epoch = batches.last().map_or(self.leader_epoch, |batch| batch.leader_epoch);
        self.leader_epoch = self.leader_epoch.max(last_epoch);
        self.replicate(batches, &bytes)
    }

    fn replicate(&mut self, batches: Vec<Batch>, bytes: &[u8]) -> StepResult {
        let former = self.truth.clone();
        self.truth.append(batches.clone());
        let options = FollowerAppendOptions { leader_epoch: LeaderEpoch(self.leader_epoch), now: self.now() };
        let Some(log) = &mut self.log else { return Err(StepError::Violation("there is no log".to_owned())) };
        let result = log.append_as_follower(bytes, &options);
        if has_no_room(&result) {
            self.make_room(former)?;
            return self.replicate(batches, bytes);
        }
        let info = self.classify(result)?;
        self.stats.batches += batches.len() as u64;
        let end = info.map(|info| info.last_offset.0 + 1);
        if end != Some(self.truth.end) {
            return Err(StepError::Violation(format!("replicated to {end:?} instead of {}", self.truth.end)));
        }
        self.truth.acknowledge();
        Ok(())
    }

    /// A producer that got no response sends its last batch again.
    fn resend(&mut self) -> StepResult {
        let plain = Content::Data { transactional: false };
        let idempotent = |batch: &&std::sync::Arc<Batch>| batch.content == plain && batch.producer.is_some();
        let Some(batch) = self.truth.from(self.truth.log_start).iter().rev().find(idempotent).cloned() else {
            return Ok(());
        };
        let still_last = batch.producer.is_some_and(|producer| {
            let known = self.truth.producers.known.get(&producer.id);
            known.is_some_and(|known| known.last_offset == batch.last() && known.epoch == producer.epoch)
        });
        if !still_last {
            return Ok(());
        }
        self.note(|_| format!("append again {}", batch.describe()));
        let mut sent = as_sent(&batch);
        let options = LeaderAppendOptions {
            leader_epoch: LeaderEpoch(self.leader_epoch),
            origin: AppendOrigin::Client,
            transaction_version: None,
            now: self.now(),
        };
        let Some(log) = &mut self.log else { return Err(StepError::Violation("there is no log".to_owned())) };
        let result = log.append_as_leader(&mut sent, &options, &mut self.scratch);
        let info = self.classify(result)?;
        let found = (info.first_offset.0, info.last_offset.0);
        if !info.is_duplicate || found != (batch.base, batch.last()) {
            return Err(StepError::Violation(format!("a batch sent again was not recognised: {info:?}")));
        }
        Ok(())
    }

    fn flush(&mut self) -> StepResult {
        self.note(|_| "flush".to_owned());
        let job = self.with_log(Log::flush_job)?;
        self.finish_flush(job)?;
        if self.dice.one_in(2) {
            self.checkpoint()?;
        }
        if self.dice.one_in(4) && self.truth.durable == self.truth.end {
            self.check_files().map_err(StepError::Violation)?;
        }
        Ok(())
    }

    fn flush_if_due(&mut self) -> StepResult {
        let now = self.now();
        if !self.log.as_ref().is_some_and(|log| log.is_flush_due(now)) {
            return Ok(());
        }
        self.note(|_| "flush what was rolled".to_owned());
        let job = self.with_log(Log::flush_job_for_rolled)?;
        self.finish_flush(job)
    }

    fn finish_flush(&mut self, job: ottla_log::log::FlushJob) -> StepResult {
        let target = job.target().0;
        let outcome = job.run();
        // The log is not locked while the files are synced, so it may take appends.
        if self.dice.one_in(4) {
            self.append_as_leader()?;
        }
        let now = self.now();
        let completed = self.with_log(|log| log.complete_flush(outcome, now));
        // A second sync would succeed although the first one has lost data.
        if completed.is_err() && self.log.as_mut().is_some_and(|log| log.flush(now).is_ok()) {
            return Err(StepError::Violation(
                "a log whose sync has failed is flushed all the same".to_owned(),
            ));
        }
        completed?;
        self.truth.flushed(target);
        Ok(())
    }

    fn checkpoint_recovery(&mut self) -> StepResult {
        self.flush_if_due()?;
        let (durable_bytes, end) = (*self.dice.pick(&[0, 500, u32::MAX]), self.truth.end);
        self.note(|_| format!("recovery checkpoint at {end}"));
        let Some(job) = self.log.as_mut().and_then(|log| log.checkpoint_job(durable_bytes)) else {
            return self.check_power();
        };
        let truncations = self.log.as_ref().map(Log::rewrites);
        // The log is not locked while the job waits for the disk.
        while self.dice.one_in(3) {
            let meanwhile: [Action; 6] = [
                Self::append_as_leader,
                Self::append_as_follower,
                Self::end_transaction,
                Self::truncate,
                Self::roll,
                Self::apply_retention,
            ];
            self.dice.pick(&meanwhile)(self)?;
        }
        let outcome = job.run();
        self.with_log(|log| log.complete_checkpoint(outcome))?;
        // The job has synced the records, so they must not be corrupted as unflushed ones, even if it has failed since.
        if self.log.as_ref().map(Log::rewrites) == truncations {
            self.checkpointed = end;
        }
        if durable_bytes == 0 && self.log.as_ref().and_then(Log::checkpoint_offset) == Some(Offset(end)) {
            self.truth.flushed(end);
        }
        self.check_power()
    }

    /// The log does not report that a checkpoint could not be written.
    fn check_power(&self) -> StepResult {
        if self.disk.is_off() { Err(StepError::Fault("the power is off".to_owned())) } else { Ok(()) }
    }

    fn roll(&mut self) -> StepResult {
        self.note(|_| "roll".to_owned());
        let now = self.now();
        self.with_log(|log| log.roll(now))
    }

    fn raise_high_watermark(&mut self) -> StepResult {
        let end = self.truth.end;
        let offset = if self.dice.one_in(2) { end } else { self.pick_offset() };
        self.note(|_| format!("high watermark to {offset}"));
        let Some(log) = &mut self.log else { return Ok(()) };
        if offset > log.high_watermark().0 {
            let metadata = ottla_log::offsets::LogOffsetMetadata::offset_only(Offset(offset));
            log.maybe_increment_high_watermark(metadata);
        }
        Ok(())
    }

    fn pick_offset(&mut self) -> i64 {
        self.dice.between(self.truth.log_start as u64, self.truth.end as u64) as i64
    }

    fn delete_records(&mut self) -> StepResult {
        let high_watermark = self.log.as_ref().map_or(0, |log| log.high_watermark().0);
        let offset = self.pick_offset().min(high_watermark);
        self.note(|_| format!("delete records below {offset}"));
        self.with_log(|log| log.maybe_increment_log_start_offset(Offset(offset)))?;
        let expected = self.truth.log_start.max(offset);
        self.update_log_start();
        match self.truth.log_start == expected {
            true => Ok(()),
            false => Err(StepError::Violation(format!(
                "the log starts at {}, not {expected}",
                self.truth.log_start
            ))),
        }
    }

    fn apply_retention(&mut self) -> StepResult {
        self.note(|_| "apply retention".to_owned());
        let now = self.now();
        // The log start may have moved even if a later part failed.
        let result = self.with_log(|log| log.delete_old_segments(now));
        let log_start = self.log.as_ref().map_or(0, |log| log.log_start_offset().0);
        retention::check_removed(&self.truth, &self.config, now.0, log_start)
            .map_err(StepError::Violation)?;
        self.update_log_start();
        result?;
        self.check_retained().map_err(StepError::Violation)
    }

    fn check_retained(&mut self) -> Result<(), String> {
        let Some(log) = &self.log else { return Ok(()) };
        let high_watermark = log.high_watermark().0;
        let has_room = self.disk.space(&self.dir).is_ok_and(|space| space.usable > ROOM_BYTES);
        self.end_faults();
        let segments = files::segment_bases(&self.disk, &self.dir);
        let first = segments.first().copied().unwrap_or(self.truth.end);
        let end = segments.get(1).copied().unwrap_or(self.truth.end);
        // Without room for another segment the last one stays.
        if high_watermark < end || self.truth.has_hole || (segments.len() == 1 && !has_room) {
            return Ok(());
        }
        retention::check_kept(&self.truth, &self.config, self.now().0, first..end)
    }

    fn update_log_start(&mut self) {
        if let Some(log) = &self.log {
            self.truth.log_start = log.log_start_offset().0;
            self.truth.log_start_max = self.truth.log_start_max.max(self.truth.log_start);
        }
    }

    fn remove_files(&mut self) -> StepResult {
        let now = self.now();
        let Some(job) = self.log.as_mut().and_then(|log| log.due_deletions(now)) else { return Ok(()) };
        self.note(|_| format!("remove {} old files", job.len()));
        self.classify(job.run())
    }

    /// Writes the checkpoints of the log directory.
    fn checkpoint(&mut self) -> StepResult {
        let Some(log) = &self.log else { return Ok(()) };
        let (recovery_point, log_start) = (log.recovery_point(), log.log_start_offset().0);
        let written = checkpoints::write_recovery_point(&self.disk, log);
        self.note(|_| format!("checkpoint recovery point {recovery_point}"));
        self.classify(written)?;
        self.truncated_since_checkpoint = false;
        if self.dice.one_in(2) {
            let Some(log) = &self.log else { return Ok(()) };
            let written = checkpoints::write_log_start(&self.disk, log);
            self.note(|_| format!("checkpoint log start {log_start}"));
            self.classify(written)?;
            self.truth.log_start_checkpointed = self.truth.log_start_checkpointed.max(log_start);
        }
        Ok(())
    }

    fn truncate(&mut self) -> StepResult {
        if self.truth.log_start == self.truth.end {
            return Ok(());
        }
        let target = self.pick_offset();
        if self.truth.at(target).is_some_and(|batch| batch.base < self.truth.log_start) {
            // No leader's log ends within a batch.
            return Ok(());
        }
        self.note(|_| format!("truncate to {target}"));
        let end = self.truth.end_after_truncation(target);
        self.truth.pending = Pending::Truncation(target);
        self.truncated_since_checkpoint = true;
        let now = self.now();
        self.with_log(|log| log.truncate_to(Offset(target), now))?;
        self.truth.replays.extend(self.log.as_ref().map(|log| log.first_segment_base_offset().0));
        self.truth.set_end(end);
        if let Some(log) = &self.log {
            answers::check_producers(log, &mut self.truth).map_err(StepError::Violation)?;
        }
        self.checkpoint_after_truncation()
    }

    /// A recovery point above the end of a truncated log must not outlive the next append.
    fn checkpoint_after_truncation(&mut self) -> StepResult {
        let Some(log) = &self.log else { return Ok(()) };
        let end = (log.log_start_offset().0, log.log_end_offset().0);
        if end != (self.truth.log_start, self.truth.end) {
            return Err(StepError::Violation(format!(
                "after the cut the log is {end:?}, expected {:?}",
                (self.truth.log_start, self.truth.end)
            )));
        }
        let written = checkpoints::write_recovery_point(&self.disk, log);
        self.classify(written)?;
        self.truncated_since_checkpoint = false;
        Ok(())
    }

    fn truncate_fully(&mut self) -> StepResult {
        let offset = self.truth.end + self.dice.below(20) as i64;
        self.note(|_| format!("begin anew at {offset}"));
        self.truth.pending = Pending::Restart(offset);
        self.truncated_since_checkpoint = true;
        let now = self.now();
        self.with_log(|log| log.truncate_fully_and_start_at(Offset(offset), None, now))?;
        self.truth.restarted(offset);
        self.checkpoint_after_truncation()
    }

    fn change_leader(&mut self) -> StepResult {
        self.leader_epoch += 1;
        let (epoch, start_offset) = (LeaderEpoch(self.leader_epoch), Offset(self.truth.end));
        self.note(|_| format!("leader epoch {epoch}"));
        if self.dice.one_in(2)
            && let Some(log) = &mut self.log
        {
            log.assign_epoch_start_offset(ottla_log::leader_epoch::EpochEntry { epoch, start_offset });
        }
        Ok(())
    }

    fn check(&mut self) -> StepResult {
        let Some(log) = &mut self.log else { return Ok(()) };
        log.invariants();
        let checked = answers::check_offsets(log, &self.truth)
            .and_then(|()| answers::check_read(log, &self.truth, &mut self.dice));
        match checked {
            Err(what) if self.fault.is_none() && !self.disk.is_off() => Err(StepError::Violation(what)),
            Err(what) => Err(StepError::Fault(what)),
            Ok(()) => Ok(()),
        }
    }

    fn restart(&mut self) -> StepResult {
        let how = if self.dice.one_in(2) { Shutdown::CleanClose } else { Shutdown::PowerLoss };
        self.close_and_open(how).map_err(StepError::Violation)
    }

    fn interrupt_now(&mut self) -> StepResult {
        let how = if self.dice.one_in(3) { Interruption::Kill } else { Interruption::PowerLoss };
        self.interrupt(how).map_err(StepError::Violation)
    }
}

fn has_no_room<T>(appended: &Result<T, AppendError>) -> bool {
    matches!(appended, Err(AppendError::Storage(StorageError::NoRoom(_))))
}
