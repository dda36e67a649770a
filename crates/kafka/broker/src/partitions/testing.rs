//! Replication without fetchers, for tests that decide the order of all fetches.

#![expect(clippy::unwrap_used, reason = "only tests call it")]

use ottla_log::log::{FetchIsolation, ReadOptions};
use ottla_record::{Batches, Offset};
use ottla_replica::{Answer, Follower, LeaderBounds, Step};
use ottla_wire::ErrorCode;

use crate::partitions::{FollowerFetch, Found, Partition, Read, Reader};
use crate::testing::NOW;

impl Partition {
    /// Fetches from the leader as a follower does. Returns whether the leader has seen it at its end.
    pub fn fetch_once_from(&self, leader: &Self) -> bool {
        let epoch = leader.leader_epoch().unwrap();
        let (mut follower, first) = self.as_follower(epoch, |log| Follower::new(NOW, epoch, 0, log)).unwrap();
        if let Some(first) = first {
            self.apply_step(epoch, &first, &[], NOW).unwrap();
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
            Ok(Found::Records { .. }) => {
                records = leader.read_batches(position.offset, u32::MAX >> 1).unwrap().unwrap_or_default()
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
        self.apply_step(epoch, &step, &records, NOW).unwrap();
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
