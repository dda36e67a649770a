//! The copies from which a damaged replica takes records, and this node's answers as such a copy.

use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_log::log::{FetchIsolation, ReadError, ReadOptions};
use ottla_log::repair::{REPLY_BYTES_MAX, RangeReply, RangeRequest, Source, read_range};
use ottla_record::{Batches, Magic, Offset};
use ottla_tiered::{LogView, RemoteRecords};
use ottla_wire::ErrorCode;
use ottla_wire::api::ResponseBody;
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData, ReplicaState};
use ottla_wire::api::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use ottla_wire::codec::UnknownTaggedFields;

use super::super::{Partition, Partitions};
use super::AskBroker;
use super::messages::{RepairRequest, reply_fields, reply_within};
use crate::remote::RemoteFailure;

/// How often and for how long a repair checks whether a download has ended.
const DOWNLOAD_POLL: Duration = Duration::from_millis(10);
const DOWNLOAD_POLLS_MAX: u32 = 300;

impl Partitions {
    /// Answers another broker's request for records. Blocks for as long as the disk takes.
    pub fn answer_repair(&self, request: &RepairRequest) -> UnknownTaggedFields {
        reply_fields(
            self.read_for_repair(request).unwrap_or_else(|reason| RangeReply::Unavailable(reason.to_owned())),
        )
    }

    fn read_for_repair(&self, request: &RepairRequest) -> Result<RangeReply, &'static str> {
        let partition = self
            .partition_of(request.id())
            .filter(|partition| partition.is_online())
            .ok_or("its replica is offline")?;
        // The erasure also removes older values of the keys, which the order does not list.
        if partition.topic().settings().log.cleanup_policy.compact && self.has_pending_erasure(&partition) {
            return Err("it has not applied an erasure yet");
        }

        read_range(&partition.home().log, &request.range()).map_err(|error| {
            if let ReadError::Storage(error) = &error {
                partition.report_failure(error);
            }
            partition.note_damage();
            "its replica is damaged, too"
        })
    }
}

/// The replica on another broker.
pub(super) struct ReplicaSource<'a> {
    partitions: &'a Partitions,
    partition: &'a Partition,
    broker: i32,
    ask: &'a AskBroker<'a>,
    /// Whether all sources have been tried, so that a leader's gap must be accepted.
    is_last_resort: bool,
}

impl<'a> ReplicaSource<'a> {
    pub(super) fn new(
        partitions: &'a Partitions,
        partition: &'a Partition,
        broker: i32,
        ask: &'a AskBroker<'a>,
        is_last_resort: bool,
    ) -> Self {
        Self { partitions, partition, broker, ask, is_last_resort }
    }

    fn try_read(&self, request: &RangeRequest) -> Result<RangeReply, String> {
        let carrier = OffsetForLeaderEpochRequest {
            replica_id: self.partitions.node_id,
            topics: Vec::new(),
            unknown_tagged_fields: RepairRequest::fields(self.partition.id(), request),
        };
        if let ResponseBody::OffsetForLeaderEpoch(response) =
            (self.ask)(self.broker, carrier.into()).map_err(unreachable)?
            && let Some(reply) = reply_within(&response.unknown_tagged_fields)
        {
            return Ok(reply);
        }

        // Apache Kafka and earlier releases serve a consumer from any replica. A broker without `Read` can still fetch from the leader.
        let offset = request.offsets.start;
        let mut data = self.fetch(offset, ReplicaState::default())?;
        if data.error_code == ErrorCode::TopicAuthorizationFailed.number() || data.preferred_read_replica >= 0
        {
            let replica_epoch = self.partitions.broker_epoch.load(Ordering::Acquire);
            data = self.fetch(
                offset,
                ReplicaState {
                    replica_id: self.partitions.node_id,
                    replica_epoch,
                    ..ReplicaState::default()
                },
            )?;
            if data.error_code == ErrorCode::NotLeaderOrFollower.number() {
                return Err("this broker's principal requires the READ permission on the topic".to_owned());
            }
        }
        self.reply_of(offset, &data)
    }

    fn fetch(&self, offset: Offset, replica_state: ReplicaState) -> Result<PartitionData, String> {
        let wanted = FetchPartition {
            partition: self.partition.index(),
            fetch_offset: offset.0,
            log_start_offset: self.partition.log_start_offset().0,
            partition_max_bytes: REPLY_BYTES_MAX as i32,
            ..FetchPartition::default()
        };
        let topic = FetchTopic {
            topic_id: self.partition.topic().id,
            partitions: vec![wanted],
            ..FetchTopic::default()
        };
        let request = FetchRequest { replica_state, topics: vec![topic], ..FetchRequest::default() };

        let topics = match (self.ask)(self.broker, request.into()).map_err(unreachable)? {
            ResponseBody::Fetch(response) => response.responses,
            _ => Vec::new(),
        };
        topics
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .next()
            .ok_or_else(|| "it throttles or refuses the fetch".to_owned())
    }

    fn reply_of(&self, offset: Offset, data: &PartitionData) -> Result<RangeReply, String> {
        let records = data.records.as_deref().unwrap_or_default();
        match ErrorCode::from_number(data.error_code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None if !records.is_empty() => {
                let is_compacted = self.partition.topic().settings().log.cleanup_policy.compact;
                Ok(if is_compacted || self.is_leader() && self.is_last_resort {
                    RangeReply::Records(records.to_vec())
                } else {
                    up_to_gap(offset, records)
                })
            }
            ErrorCode::None
                if self.partition.is_in_sync(self.broker) && offset < self.partition.high_watermark() =>
            {
                Err("it has not yet learned that they are committed".to_owned())
            }
            ErrorCode::OffsetOutOfRange if data.log_start_offset > offset.0 => {
                Ok(RangeReply::Lacks(Offset(data.log_start_offset)))
            }
            ErrorCode::None
            | ErrorCode::OffsetOutOfRange
            | ErrorCode::CorruptMessage
            | ErrorCode::OffsetMovedToTieredStorage => Ok(RangeReply::END),
            error => Err(format!("it answers {}", error.name())),
        }
    }
}

impl Source for ReplicaSource<'_> {
    fn read(&mut self, request: &RangeRequest) -> RangeReply {
        self.try_read(request).unwrap_or_else(RangeReply::Unavailable)
    }

    fn is_leader(&self) -> bool {
        self.partition.source().is_some_and(|(leader, _)| leader == self.broker)
    }
}

fn unreachable(error: impl std::fmt::Display) -> String {
    tracing::debug!(%error, "a request for a repair failed");
    "it cannot be reached".to_owned()
}

/// The reply for batches from a broker that does not notice its own missing segments.
fn up_to_gap(mut offset: Offset, records: &[u8]) -> RangeReply {
    let mut len = 0;
    for batch in Batches::new(records).map_while(Result::ok) {
        if batch.magic == Magic::V2 && batch.base_offset > offset {
            if len == 0 {
                return RangeReply::Lacks(batch.base_offset);
            }
            break;
        }
        len += batch.size_in_bytes();
        offset = batch.next_offset();
    }
    RangeReply::Records(records[..len].to_vec())
}

/// The partition's segments in tiered storage.
pub(super) struct StoreSource<'a>(pub(super) &'a Partition);

impl StoreSource<'_> {
    fn try_read(&self, request: &RangeRequest) -> Result<RangeReply, RemoteFailure> {
        let Self(partition) = *self;
        let Ok(remote) = partition.remote() else { return Ok(RangeReply::END) };
        let segments = remote.segments(partition).ok_or(RemoteFailure::NotReady)?;

        // The store is read as if the disk had none of these offsets.
        let start_offset = request.offsets.start;
        let mut log = LogView {
            log_start: start_offset,
            local_start: request.offsets.end,
            ..partition.with_log(|log| LogView::of(log))
        };
        match log.first_gap(&segments) {
            Some(gap) if gap.start <= start_offset => return Ok(RangeReply::Lacks(gap.end)),
            Some(gap) => log.local_start = gap.start,
            None => {}
        }

        let options = ReadOptions {
            start_offset,
            bytes_max: REPLY_BYTES_MAX,
            min_one_message: true,
            isolation: FetchIsolation::LogEnd,
        };
        let slice = match remote.read(partition, &log, options, log.local_start)? {
            RemoteRecords::Found(read) => read.slice.ok_or(RemoteFailure::NotReady)?,
            RemoteRecords::NoneBelow(offset) => return Ok(RangeReply::Compacted(offset)),
        };
        let mut bytes = vec![0; slice.len as usize];
        slice
            .file
            .read_exact_at(&mut bytes, slice.position.into())
            .map_err(|error| RemoteFailure::Failed(error.to_string()))?;
        Ok(RangeReply::Records(bytes))
    }
}

impl Source for StoreSource<'_> {
    fn read(&mut self, request: &RangeRequest) -> RangeReply {
        let mut polls = 0;
        loop {
            match self.try_read(request) {
                Err(RemoteFailure::Pending(_)) if polls < DOWNLOAD_POLLS_MAX => {
                    std::thread::sleep(DOWNLOAD_POLL)
                }
                reply => return reply.unwrap_or_else(|failure| RangeReply::Unavailable(failure.to_string())),
            }
            polls += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::batch;

    #[test]
    fn gap_in_the_log_of_a_kafka_broker_is_not_copied() {
        let at = |offset: i64| [&offset.to_be_bytes()[..], &batch(2)[8..]].concat();
        let records = [at(4), at(6), at(20)].concat();

        assert_eq!(up_to_gap(Offset(0), &records), RangeReply::Lacks(Offset(4)));
        assert_eq!(up_to_gap(Offset(4), &records), RangeReply::Records([at(4), at(6)].concat()));
    }
}
