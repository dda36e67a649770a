//! Producers, and followers that fetch as the broker's do. A request is answered at once.

use std::rc::Rc;
use std::sync::Arc;

use ottla_log::log::{
    AppendError, FetchIsolation, FollowerAppendOptions, LeaderAppendOptions, Log, ReadError, ReadOptions,
    TimestampQuery, lock,
};
use ottla_log::manager::LogKind;
use ottla_log::offsets::LogOffsetMetadata;
use ottla_log::producer_state::AppendOrigin;
use ottla_log::validate::ValidationScratch;
use ottla_record::{
    BatchBuilder, BatchSettings, Compressor, EndTxnMarker, LeaderEpoch, MarkerSettings, NewRecord, Offset,
    ProducerId, Timestamp, TransactionResult,
};
use ottla_replica::{Answer, FetchPosition, Follower, FollowerLog, LeaderBounds, Step};
use ottla_tiered::RemoteSegment;
use ottla_wire::ErrorCode;

use super::Plant;
use super::node::name;
use super::reads::bytes_of;
use super::truth::{Batch, Content, FIRST_TRANSACTIONAL, PRODUCERS};
use super::world::{NODES, World, text};

struct Followed<'a>(&'a Log);

impl FollowerLog for Followed<'_> {
    fn log_start(&self) -> Offset {
        self.0.log_start_offset()
    }

    fn log_end(&self) -> Offset {
        self.0.log_end_offset()
    }

    fn high_watermark(&self) -> Offset {
        self.0.high_watermark()
    }

    fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.0.latest_epoch()
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.0.end_offset_for_epoch(epoch).map(|end| (end.leader_epoch, end.offset))
    }
}

impl World {
    /// Appends a batch of a random producer at a node that takes itself for the leader.
    pub(super) fn produce(&mut self, node: usize) -> Result<(), String> {
        let producer = self.dice.between(1, PRODUCERS as u64) as i64;
        let ends = self.dice.one_in(2);
        self.produce_as(node, producer, ends)
    }

    /// With `ends`, a producer with an open transaction ends it.
    pub(super) fn produce_as(&mut self, node: usize, producer: i64, ends: bool) -> Result<(), String> {
        let Some((handle, image)) = self.replica(node).filter(|(_, image)| image.leader == node) else {
            return Ok(());
        };
        let (log, now, is_current) = (&mut *lock(&handle), self.now(), image.epoch == self.newest().epoch);
        let (base, id) = (log.log_end_offset(), ProducerId(producer));
        let previous = if is_current { self.truth.batches.last().cloned() } else { self.truth.last_of(log) };
        let own = std::iter::successors(previous.as_deref(), |batch| batch.previous.as_deref())
            .find(|batch| batch.producer == producer);
        let aborts =
            own.filter(|own| own.is_in_transaction()).map_or_else(|| self.dice.one_in(2), |own| own.aborts);
        let (timestamps, content, bytes) = if ends && log.has_ongoing_transaction(id, 0) {
            let result = if aborts { TransactionResult::Abort } else { TransactionResult::Commit };
            let settings = MarkerSettings {
                offset: base,
                timestamp: now,
                partition_leader_epoch: image.epoch,
                producer_id: id,
                producer_epoch: 0,
            };
            (vec![now.0], Content::Marker, EndTxnMarker { result, coordinator_epoch: 0 }.to_batch(&settings))
        } else {
            let timestamps: Vec<_> =
                (0..self.dice.between(1, 3)).map(|_| now.0 + 50 - self.dice.below(400) as i64).collect();
            let base_sequence = log.producer(id).map_or(0, |entry| entry.last_sequence() + 1);
            let settings = BatchSettings {
                base_offset: base,
                partition_leader_epoch: image.epoch,
                producer_id: id,
                producer_epoch: 0,
                base_sequence,
                is_transactional: producer >= FIRST_TRANSACTIONAL,
                ..BatchSettings::default()
            };
            let (content, bytes) = (
                Content::Data(base_sequence + timestamps.len() as i32 - 1),
                self.build(settings, &timestamps)?,
            );
            (timestamps, content, bytes)
        };
        self.note(|| {
            format!("node {node} appends {content:?} of producer {producer} at {base}, {timestamps:?}, aborts: {aborts}")
        });

        let batch = Rc::new(Batch {
            base: base.0,
            epoch: image.epoch.0,
            timestamps,
            producer,
            content,
            aborts,
            bytes,
            previous,
        });
        // It may survive an append that fails.
        self.truth.appended.insert((batch.epoch, batch.next()), Rc::clone(&batch));
        self.truth.batches.extend(is_current.then(|| Rc::clone(&batch)));
        self.stats.batches += 1;
        let origin = if matches!(content, Content::Data(_)) {
            AppendOrigin::Client
        } else {
            AppendOrigin::Coordinator
        };
        let options =
            LeaderAppendOptions { leader_epoch: image.epoch, origin, transaction_version: Some(0), now };
        // The log assigns the offset.
        let mut sent = [&[0; 8], &batch.bytes[8..]].concat();
        if log
            .append_as_leader(&mut sent, &options, &mut ValidationScratch::new())
            .map_err(text)?
            .is_duplicate
        {
            // A former leader had forgotten the producer, whose sequences began anew there.
            self.truth.appended.remove(&(batch.epoch, batch.next()));
            self.truth.batches.pop_if(|last| Rc::ptr_eq(last, &batch));
        } else if is_current {
            self.acknowledge(log);
        }
        Ok(())
    }

    fn build(&mut self, settings: BatchSettings, timestamps: &[i64]) -> Result<Vec<u8>, String> {
        let mut builder = BatchBuilder::new(settings);
        for timestamp in timestamps {
            let mut value = vec![0; self.dice.between(8, 40) as usize];
            self.dice.fill(&mut value[..8]);
            builder
                .append(&NewRecord {
                    timestamp: Timestamp(*timestamp),
                    key: None,
                    value: Some(&value),
                    headers: &[],
                })
                .map_err(text)?;
        }
        builder.build(&mut Compressor::new()).map_err(text)
    }

    /// Raises the high watermark of the current leader's log.
    fn acknowledge(&mut self, log: &mut Log) {
        let followers = (0..NODES).filter(|node| self.in_sync[*node] && *node != self.newest().leader);
        let end = followers.map(|node| self.fetched[node]).fold(log.log_end_offset().0, i64::min);
        log.maybe_increment_high_watermark(LogOffsetMetadata::offset_only(Offset(end)));
        self.truth.acknowledged = self.truth.acknowledged.max(end);
    }

    pub(super) fn delete_records(&mut self) -> Result<(), String> {
        let Some(handle) = self.current_log(self.newest().leader) else { return Ok(()) };
        let mut log = lock(&handle);
        let (start, end) = (log.log_start_offset().0 as u64, log.high_watermark().0 as u64);
        let target = self.dice.between(start, end).min(self.dice.between(start, end)) as i64;
        self.note(|| format!("delete records below {target}"));
        self.give_up(target);
        log.maybe_increment_log_start_offset(Offset(target)).map(drop).map_err(text)
    }

    /// One fetch of a follower, from the node that it takes for the leader.
    pub(super) fn fetch(&mut self, node: usize) -> Result<(), String> {
        let Some((handle, image)) = self.replica(node).filter(|(_, image)| image.leader != node) else {
            return Ok(());
        };
        let Some((leader, _)) = self.replica(image.leader).filter(|(_, known)| known.epoch == image.epoch)
        else {
            return Ok(());
        };
        let (leader, now, is_current) = (&mut *lock(&leader), self.now(), image.epoch == self.newest().epoch);
        let (mut follower, _) = Follower::new(now, image.epoch, 0, &Followed(&lock(&handle)));
        let position = follower.position();
        let (answer, records) = answer(leader, &position, *self.dice.pick(&[1, 400, 2000, 2000]))?;
        let mut step = follower.handle_answer(now, &position, &answer, &Followed(&lock(&handle)));
        if step == Step::AskBounds {
            let bounds =
                LeaderBounds { log_start: leader.log_start_offset(), log_end: leader.log_end_offset() };
            step = follower.handle_bounds(now, bounds, &Followed(&lock(&handle)));
        }
        self.note(|| format!("node {node} fetches at {}: {:?}, {step:?}", position.offset, answer.error));
        let home = self.nodes[node].home;
        let manager = &mut self.nodes[node].managers[home];
        match step {
            Step::Append { epoch_max, high_watermark, log_start } => {
                let options = FollowerAppendOptions { leader_epoch: epoch_max, now };
                let append = || lock(&handle).append_as_follower(&records, &options);
                match append() {
                    // The leader's log starts within this batch. After an unclean election, the follower may have other records below.
                    Err(AppendError::UnexpectedOffset(error))
                        if lock(&handle).is_empty() || position.offset == log_start =>
                    {
                        manager
                            .truncate_fully_and_start_at(
                                LogKind::Current,
                                &name(),
                                error.first_offset,
                                None,
                                now,
                            )
                            .map_err(text)?;
                        append().map_err(text)?
                    }
                    appended => appended.map_err(text)?,
                };
                let log = &mut *lock(&handle);
                log.maybe_increment_high_watermark(LogOffsetMetadata::offset_only(
                    high_watermark.min(log.log_end_offset()),
                ));
                log.maybe_increment_log_start_offset(log_start.min(log.high_watermark())).map_err(text)?;
                if is_current {
                    self.fetched[node] = position.offset.0;
                    self.in_sync[node] |= position.offset.0 >= self.truth.acknowledged
                        && position.offset == leader.log_end_offset();
                    self.acknowledge(leader);
                    self.report(self.truth.check_state(log).map_err(|what| format!("node {node}: {what}")));
                }
                Ok(())
            }
            Step::Truncate(target) => {
                manager.truncate_to(LogKind::Current, &name(), target, now).map(drop).map_err(text)
            }
            Step::StartAt(start) => manager
                .truncate_fully_and_start_at(LogKind::Current, &name(), start, None, now)
                .map(drop)
                .map_err(text),
            Step::Wait if answer.error == ErrorCode::OffsetMovedToTieredStorage => {
                self.start_behind_remote(node, leader)
            }
            Step::AskBounds | Step::Wait | Step::Ignore => Ok(()),
        }
    }

    /// Makes one attempt, which may only queue a download.
    fn start_behind_remote(&mut self, node: usize, leader: &mut Log) -> Result<(), String> {
        let mut offset_of = |query| {
            leader
                .offset_for_timestamp(query)
                .map(|found| found.map(|found| found.offset).filter(|offset| offset.is_some()))
        };
        let pending =
            offset_of(TimestampQuery::EarliestPendingUpload).map_err(text)?.filter(|_| self.dice.one_in(3));
        let first = pending
            .or(offset_of(TimestampQuery::EarliestLocal).map_err(text)?)
            .ok_or("the leader has no local start")?;
        let is_leaders = |segment: &&Arc<RemoteSegment>| {
            let end = segment
                .last_epoch()
                .and_then(|last| leader.end_offset_for_epoch(last).filter(|end| end.leader_epoch == last));
            end.is_some_and(|end| end.offset > segment.end_offset)
        };
        let (segments, now) = (self.nodes[node].catalog.segments(self.partition()), self.now());
        let Some(segment) = segments
            .finished_from(Offset(first.0 - 1))
            .find(is_leaders)
            .filter(|_| self.nodes[node].is_ready)
        else {
            return Ok(());
        };
        let Ok(mut start) = self.nodes[node].cache.start_behind(segment, leader.log_start_offset(), now)
        else {
            return Ok(());
        };
        if self.plant == Some(Plant::EpochsCutAtLocalStart) {
            start.epochs.clear();
        }
        self.note(|| format!("node {node} starts behind {}, at {}", segment.id, start.next_offset));
        let home = self.nodes[node].home;
        let has_started =
            self.nodes[node].managers[home].start_behind_remote(&name(), &start, now).map_err(text)?;
        self.stats.remote_starts += u64::from(has_started);
        Ok(())
    }
}

fn answer(leader: &mut Log, position: &FetchPosition, bytes_max: u32) -> Result<(Answer, Vec<u8>), String> {
    let answer = Answer {
        error: ErrorCode::None,
        diverging: None,
        high_watermark: leader.high_watermark(),
        log_start: leader.log_start_offset(),
    };
    let refusal = |error| Ok((Answer { error, ..answer }, Vec::new()));
    if let Some(last) = position.last_fetched_epoch {
        let Some(end) = leader.end_offset_for_epoch(last) else {
            return refusal(ErrorCode::OffsetOutOfRange);
        };
        if end.leader_epoch < last || end.offset < position.offset {
            return Ok((Answer { diverging: Some((end.leader_epoch, end.offset)), ..answer }, Vec::new()));
        }
    }
    let options = ReadOptions {
        start_offset: position.offset,
        bytes_max,
        min_one_message: true,
        isolation: FetchIsolation::LogEnd,
    };
    match leader.read(&options) {
        Ok(read) => Ok((answer, read.slice.as_ref().map_or_else(|| Ok(Vec::new()), bytes_of)?)),
        Err(ReadError::OffsetOutOfRange(_)) => refusal(ErrorCode::OffsetOutOfRange),
        Err(ReadError::Remote(_)) => refusal(ErrorCode::OffsetMovedToTieredStorage),
        Err(error) => Err(text(error)),
    }
}
