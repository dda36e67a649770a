//! A follower whose next records are only in the remote store starts behind a remote segment, and copies just the rest.

use std::sync::Arc;

use ottla_record::{LeaderEpoch, Offset};
use ottla_replica::TopicIdPartition;
use ottla_tiered::{RemoteSegment, Segments};
use ottla_wire::api::ResponseBody;
use ottla_wire::api::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use super::{Fetcher, Partition, Partitions};

const EARLIEST_LOCAL: i64 = -4;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// The most epochs that the leader is asked about in one attempt.
const EPOCHS_MAX: usize = 16;

impl Fetcher {
    /// Makes one attempt. It does not wait for the store, so that other partitions go on; the next fetch leads here again.
    pub(super) async fn start_behind_remote(
        &mut self,
        partitions: &Partitions,
        id: TopicIdPartition,
        log_start: Offset,
    ) -> Option<()> {
        let followed = self.followed.get(&id)?;
        let (epoch, partition) = (followed.epoch(), Arc::clone(&followed.partition));
        let (topic, index) = (&partition.topic().name, id.partition);
        let remote = partition
            .remote()
            .inspect_err(|error| tracing::error!(%topic, partition = index, %error, "cannot follow"))
            .ok()?;
        // This broker's metadata may not have the topic tiered yet.
        let segments = remote
            .segments(&partition)
            .filter(|_| partition.topic().settings().log.tiering.may_be_remote())?;
        let mut first = None;
        if partitions.config().keys.replication.follower_fetch_last_tiered_offset_enable
            && partition.with_log(|log| log.size() == 0)
        {
            first = self.leader_offset(&partition, epoch, EARLIEST_PENDING_UPLOAD).await;
        }
        if first.is_none() {
            first = self.leader_offset(&partition, epoch, EARLIEST_LOCAL).await;
        }
        let segment =
            self.segment_of_leader(partitions.node_id, &segments, &partition, epoch, first?).await?;
        let start = remote.start_behind(&partition, &segment, log_start).ok()?;
        let followed = self.followed.get_mut(&id)?;
        followed.log_start = None;
        let (_copying, follower) = (partition.lock_for_fetcher(followed.turn)?, &mut followed.follower);
        let started = partition.start_behind_remote(epoch, &start, partitions.now());
        match started.and_then(|()| partition.as_follower(epoch, |log| follower.resume(log))) {
            Ok(()) => {
                tracing::info!(%topic, partition = index, offset = %start.next_offset, "replicating from the end of the remote segments")
            }
            Err(error) => {
                tracing::warn!(%topic, partition = index, %error, "cannot start replicating from the end of the remote segments");
                error.storage().into_iter().for_each(|error| partition.report_failure(error));
            }
        }
        Some(())
    }

    /// The first segment that reaches the leader's offset `first`, and belongs to the leader's log. That is so if its last epoch lasts
    /// there up to its end.
    async fn segment_of_leader(
        &mut self,
        replica_id: i32,
        segments: &Segments,
        partition: &Partition,
        epoch: LeaderEpoch,
        first: Offset,
    ) -> Option<Arc<RemoteSegment>> {
        let mut foreign = Vec::new();
        for segment in segments.finished_from(Offset(first.0 - 1)) {
            let Some(last) = segment.last_epoch().filter(|last| !foreign.contains(last)) else { continue };
            let asked = OffsetForLeaderPartition {
                partition: partition.index(),
                current_leader_epoch: epoch.0,
                leader_epoch: last.0,
                ..Default::default()
            };
            let topic = OffsetForLeaderTopic {
                topic: partition.topic().name.clone(),
                partitions: vec![asked],
                ..Default::default()
            };
            let request =
                OffsetForLeaderEpochRequest { replica_id, topics: vec![topic], ..Default::default() };
            let ResponseBody::OffsetForLeaderEpoch(response) = self.send(request.into()).await? else {
                return None;
            };
            let end = response.topics.first()?.partitions.first().filter(|end| end.error_code == 0)?;
            if end.leader_epoch == last.0 && end.end_offset > segment.end_offset.0 {
                return Some(Arc::clone(segment));
            }
            // Later segments of this epoch end even further behind its end.
            foreign.push(last);
            if foreign.len() == EPOCHS_MAX {
                break;
            }
        }
        None
    }
}
