//! Replication without fetchers, for tests that decide the order of all fetches.

#![expect(clippy::unwrap_used, reason = "only tests call it")]

use std::ops::ControlFlow;

use ottla_log::cleaner::{Cleanable, Cleaner, CleanerSettings};
use ottla_log::log::{AppendError, FetchIsolation, ReadOptions};
use ottla_log::manager::{LastCleaning, lock};
use ottla_record::{Batches, Offset};
use ottla_replica::{Answer, Follower, LeaderBounds, Step};
use ottla_wire::ErrorCode;
use ottla_wire::api::offset_for_leader_epoch::OffsetForLeaderEpochResponse;
use ottla_wire::api::{RequestBody, ResponseBody};

use super::follow::FollowError;
use crate::partitions::{FollowerFetch, Found, Partition, Partitions, Read, Reader, RepairRequest};
use crate::testing::NOW;

impl Partition {
    /// Fetches from the leader as a follower does. Returns whether the leader has seen it at its end.
    pub fn fetch_once_from(&self, leader: &Self) -> bool {
        let epoch = leader.leader_epoch().unwrap();
        let (mut follower, first) = self.as_follower(epoch, |log| Follower::new(NOW, epoch, 0, log)).unwrap();
        if let Some(first) = first {
            self.apply_step(epoch, &first, &[], NOW, |_| ()).unwrap();
            return false;
        }
        let position = follower.position();
        let (broker, log_start_offset) = (self.replication.node_id, self.log_start_offset());
        let read = leader.read(&Read {
            reader: Reader::Follower(FollowerFetch {
                broker,
                broker_epoch: -1,
                log_start_offset,
                is_first_look: true,
            }),
            offset: position.offset,
            bytes_max: u32::MAX >> 1,
            min_one_message: true,
            isolation: FetchIsolation::LogEnd,
            current_leader_epoch: Some(epoch),
            last_fetched_epoch: position.last_fetched_epoch,
        });
        let bounds = leader.with_log(|log| LeaderBounds {
            log_start: log.log_start_offset(),
            log_end: log.log_end_offset(),
        });
        let mut answer = Answer {
            error: ErrorCode::None,
            diverging: None,
            high_watermark: leader.high_watermark(),
            log_start: bounds.log_start,
        };
        let mut records = Vec::new();
        match read.map(|read| read.found) {
            Ok(Found::Records { read, .. }) => {
                if let Some(slice) = read.slice {
                    records.resize(slice.len as usize, 0);
                    if slice.file.read_exact_at(&mut records, slice.position.into()).is_err() {
                        return false;
                    }
                }
            }
            Ok(Found::Pending(_)) => unreachable!("the topic is not tiered"),
            Ok(Found::Diverging(end)) => answer.diverging = Some((end.leader_epoch, end.offset)),
            Err(failure) => answer.error = failure.code(),
        }
        let step =
            self.as_follower(epoch, |log| match follower.handle_answer(NOW, &position, &answer, log) {
                Step::AskBounds => follower.handle_bounds(NOW, bounds, log),
                step => step,
            });
        let step = step.unwrap();
        match self.apply_step(epoch, &step, &records, self.replication.wall_time(), |_| ()) {
            // A fetcher tries again after these.
            Err(FollowError::Damaged(_) | FollowError::Append(AppendError::Corrupt(_))) => return false,
            applied => applied.unwrap().into_iter().for_each(|end| self.sync_segments(end, NOW).unwrap()),
        }
        matches!(step, Step::Append { .. }) && position.offset == bounds.log_end
    }

    /// The bytes of all segments, in any role.
    pub fn all_batches(&self) -> Vec<u8> {
        let (mut bytes, mut start_offset) = (Vec::new(), self.log_start_offset());
        loop {
            let options = ReadOptions {
                start_offset,
                bytes_max: u32::MAX >> 1,
                min_one_message: true,
                isolation: FetchIsolation::LogEnd,
            };
            let Some(slice) = self.with_log(|log| log.read(&options)).unwrap().slice else { return bytes };
            let mut segment = vec![0; slice.len as usize];
            slice.file.read_exact_at(&mut segment, slice.position.into()).unwrap();
            start_offset =
                Batches::new(&segment).flatten().last().map_or(Offset::NONE, |last| last.next_offset());
            bytes.extend(segment);
        }
    }
}

impl Partitions {
    /// Answers the request of another node's repair, as its listener would.
    pub fn answer_repair_request(&self, request: RequestBody) -> ResponseBody {
        let RequestBody::OffsetForLeaderEpoch(request) = request else {
            unreachable!("both nodes know repairs")
        };
        let unknown_tagged_fields =
            self.answer_repair(&RepairRequest::within(&request.unknown_tagged_fields).unwrap());
        OffsetForLeaderEpochResponse { unknown_tagged_fields, ..OffsetForLeaderEpochResponse::default() }
            .into()
    }

    /// Verifies all replicas without a limit on the rate.
    pub fn scrub_all(&self) {
        let _ = self.scrub(|_| true, None, &mut |_| ControlFlow::Continue(()), |_| {});
    }

    /// Writes the checkpoints of the high watermarks, but not those of the recovery points.
    pub fn checkpoint_all_high_watermarks(&self) {
        self.online_directories().for_each(|directory| self.checkpoint_high_watermarks(directory).unwrap());
    }

    /// Cleans each compacted log once.
    pub fn clean_all(&self) {
        let settings = CleanerSettings {
            dedupe_buffer_bytes: 8192,
            load_factor: 0.9,
            io_buffer_bytes: 0,
            hash_key: [1, 2],
        };
        for directory in self.online_directories() {
            let mut guard = directory.manager();
            let manager = guard.as_mut().unwrap();
            for log in manager.compacted_logs() {
                lock(&log.handle).flush(self.now()).unwrap();
                let cleanable = Cleanable::of(&mut lock(&log.handle), log.clean_to, self.now()).unwrap();
                if cleanable.cleanable_bytes > 0 && manager.begin_cleaning(&log, &cleanable).unwrap() {
                    let cleaned =
                        Cleaner::new(&settings)
                            .clean(&log.handle, &cleanable, self.now(), &mut |_| ControlFlow::Continue(()));
                    manager.end_cleaning(&log, LastCleaning::Done(cleaned.unwrap())).unwrap();
                }
            }
        }
    }
}
