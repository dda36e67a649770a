//! Fetches the records that a run lacks.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::{Admin, ClientError, Purpose};
use ottla_wire::api::Request;
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use ottla_wire::api::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use ottla_wire::{ErrorCode, Uuid, Versions};
use tokio::time::Instant;

use super::{PATIENCE, Run};
use crate::manifest::{first_series, run_of};
use crate::{BackupError, OFFSETS_TOPIC};

const PARTITION_BYTES_MAX: i32 = 4 << 20;
const RESPONSE_BYTES_MAX: i32 = 8 << 20;
const PARTITIONS_PER_REQUEST: usize = 500;
/// It limits the memory for responses.
const BROKERS_AT_ONCE: usize = 4;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The versions of Fetch that name topics.
const FETCH_BY_NAME: Versions = Versions::new(4, 12);

/// A partition that a run copies.
#[derive(Debug, Clone, Copy)]
pub(super) struct Job {
    /// The position of its topic in the manifest.
    pub(super) topic: usize,
    pub(super) partition: i32,
    /// The current epoch of its leader. The leader refuses requests after the next election, since its log may have changed then.
    pub(super) leader_epoch: i32,
    /// The offset up to which it is copied.
    pub(super) limit: i64,
    /// Whether it has got records in this round.
    pub(super) has_advanced: bool,
}

/// The jobs of each leader.
pub(super) type Jobs = BTreeMap<i32, Vec<Job>>;

/// Sends a request once: after a failure the run looks for leaders again.
async fn ask<R: Request>(
    admin: &Admin,
    broker: i32,
    request: &R,
    versions: Versions,
) -> Result<R::Response, BackupError> {
    let client = admin.client();
    let answer = async {
        let connection =
            client.broker_connection(broker, Purpose::Coordinator, Instant::now() + CONNECT_TIMEOUT).await?;
        Ok::<_, ClientError>(connection.call(request, versions, client.config().request_timeout).await?)
    };
    answer.await.map_err(|error| BackupError::of_client(format_args!("read from broker {broker}"), &error))
}

impl Run<'_> {
    fn failure(&self, job: &Job, code: i16) -> BackupError {
        let what = format_args!("read {}-{}", self.manifest.topics[job.topic].name, job.partition);
        BackupError::of_client(what, &ErrorCode::from(code).into())
    }

    /// Asks each new leader whether it has all that was copied, as a consumer does. If not, the partition is copied anew.
    pub(super) async fn compare(&mut self, jobs: &Jobs) -> Result<(), BackupError> {
        for (broker, jobs) in jobs {
            let (mut asked, mut topics) = (BTreeMap::new(), Vec::<OffsetForLeaderTopic>::new());
            for job in jobs {
                let topic = self.manifest.topics[job.topic].name.clone();
                let partition = self.partition(job);
                if partition.leader_epoch == job.leader_epoch || partition.last_epoch < 0 {
                    partition.leader_epoch = job.leader_epoch;
                    continue;
                }
                if topics.last().is_none_or(|last| last.topic != topic) {
                    topics.push(OffsetForLeaderTopic { topic: topic.clone(), ..Default::default() });
                }
                let question = OffsetForLeaderPartition {
                    partition: job.partition,
                    current_leader_epoch: job.leader_epoch,
                    leader_epoch: partition.last_epoch,
                    ..Default::default()
                };
                topics.last_mut().into_iter().for_each(|topic| topic.partitions.push(question.clone()));
                asked.insert((topic, job.partition), job);
            }
            if topics.is_empty() {
                continue;
            }
            let request = OffsetForLeaderEpochRequest { replica_id: -1, topics, ..Default::default() };
            for topic in ask(self.admin, *broker, &request, Versions::ALL).await?.topics {
                for end in topic.partitions {
                    let Some(job) = asked.remove(&(topic.topic.clone(), end.partition)) else { continue };
                    match ErrorCode::from(end.error_code) {
                        ErrorCode::None => {}
                        ErrorCode::TopicAuthorizationFailed if topic.topic == OFFSETS_TOPIC => {}
                        _ => return Err(self.failure(job, end.error_code)),
                    }
                    let partition = self.partition(job);
                    let has_all =
                        end.end_offset >= partition.end_offset && end.leader_epoch == partition.last_epoch;
                    let is_gone = partition.start_offset >= partition.end_offset;
                    if !has_all && !is_gone {
                        let lost_from = [end.end_offset, job.limit]
                            .into_iter()
                            .find(|from| (0..partition.end_offset).contains(from));
                        // The leader lacks the epoch of the last batch, and does not say where the logs part.
                        if lost_from.is_none() {
                            let last = partition.end_offset - 1;
                            self.note_loss(job, &format!("replaced the last records up to offset {last}"));
                        }
                        self.begin_anew(job, lost_from);
                    }
                    self.partition(job).leader_epoch = job.leader_epoch;
                }
            }
            if let Some(job) = asked.into_values().next() {
                return Err(self.failure(job, ErrorCode::UnknownServerError.number()));
            }
        }
        Ok(())
    }

    /// Copies all partitions up to their limits. One that fails does not hold up the others; its error comes at the end.
    pub(super) async fn copy(&mut self, jobs: Jobs) -> Result<(), BackupError> {
        let mut queues: VecDeque<(i32, VecDeque<Job>)> = VecDeque::new();
        for (broker, mut jobs) in jobs {
            jobs.retain(|job| self.partition(job).end_offset < job.limit);
            queues.extend((!jobs.is_empty()).then(|| (broker, jobs.into())));
        }
        let (mut trouble, mut moved_at) = (None, Instant::now());
        while !queues.is_empty() {
            let mut turn: Vec<_> = queues.drain(..queues.len().min(BROKERS_AT_ONCE)).collect();
            let asked: Vec<Vec<Job>> = turn
                .iter_mut()
                .map(|(_, queue)| queue.drain(..queue.len().min(PARTITIONS_PER_REQUEST)).collect())
                .collect();
            let answers =
                join_all(turn.iter().zip(&asked).map(|((broker, _), jobs)| self.fetch(*broker, jobs))).await;
            for (((broker, mut queue), answer), jobs) in turn.into_iter().zip(answers).zip(&asked) {
                let answer = match answer {
                    Ok(answer) => answer,
                    Err(error) => {
                        self.has_advanced_before_failure |= jobs.iter().any(|job| job.has_advanced);
                        trouble = Some(error);
                        continue;
                    }
                };
                for (mut job, data) in answer {
                    let before = self.partition(&job).end_offset;
                    match self.take(&job, &data) {
                        Ok(()) => {}
                        Err(error @ BackupError::Unavailable(_)) => {
                            self.has_advanced_before_failure |= job.has_advanced;
                            trouble = Some(error);
                            continue;
                        }
                        Err(error) => return Err(error),
                    }
                    let end = self.partition(&job).end_offset;
                    job.has_advanced |= end > before;
                    moved_at = if end == before { moved_at } else { Instant::now() };
                    if moved_at.elapsed() > PATIENCE {
                        let name = &self.manifest.topics[job.topic].name;
                        let text = format!(
                            "broker {broker} returns no records of {name}-{} starting at offset {end}",
                            job.partition
                        );
                        return Err(BackupError::Unavailable(text));
                    }
                    queue.extend((end < job.limit).then_some(job));
                    if self.chunks.is_full() {
                        self.write_chunk().await?;
                        // The wait for the store says nothing about the brokers.
                        moved_at = Instant::now();
                    }
                }
                queues.extend((!queue.is_empty()).then_some((broker, queue)));
            }
            (self.progress)(self.chunks.bytes);
        }
        trouble.map_or(Ok(()), Err)
    }

    /// Those without records come first in the result, and so in a later request: only its first batch may exceed the limits.
    async fn fetch(&self, broker: i32, jobs: &[Job]) -> Result<Vec<(Job, PartitionData)>, BackupError> {
        let topics = jobs.chunk_by(|one, next| one.topic == next.topic).map(|jobs| {
            let topic = &self.manifest.topics[jobs[0].topic];
            let partitions = jobs.iter().map(|job| FetchPartition {
                partition: job.partition,
                current_leader_epoch: job.leader_epoch,
                fetch_offset: topic.partitions[job.partition.unsigned_abs() as usize].end_offset,
                partition_max_bytes: PARTITION_BYTES_MAX,
                ..FetchPartition::default()
            });
            FetchTopic {
                topic: topic.name.clone(),
                topic_id: topic.id,
                partitions: partitions.collect(),
                ..FetchTopic::default()
            }
        });
        let request = FetchRequest {
            topics: topics.collect(),
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes: RESPONSE_BYTES_MAX,
            ..FetchRequest::default()
        };
        // With ids, a topic that is made anew meanwhile is not taken for the old one.
        let has_ids = request.topics.iter().all(|topic| !topic.topic_id.is_zero());
        let response =
            ask(self.admin, broker, &request, if has_ids { Versions::ALL } else { FETCH_BY_NAME }).await?;
        if let Some(job) = jobs.first().filter(|_| response.error_code != 0) {
            return Err(self.failure(job, response.error_code));
        }
        let mut found = BTreeMap::new();
        for topic in response.responses {
            found.extend(
                topic
                    .partitions
                    .into_iter()
                    .map(|data| ((topic.topic_id, topic.topic.clone(), data.partition_index), data)),
            );
        }
        let answered = jobs.iter().map(|job| {
            let topic = &self.manifest.topics[job.topic];
            let data = found.remove(&(topic.id, "".into(), job.partition));
            // A quota empties a response.
            (
                *job,
                data.or_else(|| found.remove(&(Uuid::ZERO, topic.name.clone(), job.partition)))
                    .unwrap_or_default(),
            )
        });
        let mut answered: Vec<_> = answered.collect();
        answered.sort_by_key(|(_, data)| data.records.as_ref().is_some_and(|records| !records.is_empty()));
        Ok(answered)
    }

    fn take(&mut self, job: &Job, data: &PartitionData) -> Result<(), BackupError> {
        let topic = &mut self.manifest.topics[job.topic];
        match ErrorCode::from(data.error_code) {
            ErrorCode::None => {}
            ErrorCode::TopicAuthorizationFailed if topic.name == OFFSETS_TOPIC => {
                self.reads_offsets_topic = false;
                return Err(BackupError::Unavailable(format!(
                    "this user is not authorized to read {OFFSETS_TOPIC}"
                )));
            }
            _ => return Err(self.failure(job, data.error_code)),
        }
        let tombstones_ms = topic.limit_ms("compact", "delete.retention.ms");
        let partition = &mut topic.partitions[job.partition.unsigned_abs() as usize];
        let records = data.records.as_deref().unwrap_or_default();
        let before = partition.end_offset;
        let has_holes = match self.chunks.add(partition, records, job.limit) {
            Ok(Some(piece)) => piece.has_holes,
            Ok(None) => partition.end_offset > before,
            Err(cause) => {
                return Err(BackupError::Refused(format!(
                    "the cluster has a damaged batch in {}-{} {cause}; skip the topic with --exclude, \
                     or delete the records with ottla delete-records",
                    topic.name, job.partition
                )));
            }
        };
        // Compaction may have removed a tombstone that no run has seen. Its key would be back after a restore.
        let continued = self.continued.unwrap_or_default().series;
        let is_old = partition.series <= first_series(self.manifest.run) + continued;
        let seen_ms = match run_of(partition.series) < self.manifest.run {
            true => self.previous.as_ref().map(|previous| previous.time_ms),
            false => Some(self.began_ms),
        };
        let since_ms = seen_ms.map(|seen_ms| super::now_ms() - seen_ms);
        if has_holes && is_old && tombstones_ms.is_some_and(|kept| since_ms > Some(kept)) {
            self.begin_anew(job, None);
        } else if let Some(kept) = tombstones_ms.filter(|_| !is_old) {
            // Another copy would take as long as this one.
            let now_ms = super::now_ms();
            let first_ms = *self.first_fetches_ms.entry(partition.series).or_insert(now_ms);
            if has_holes && now_ms - first_ms > kept {
                self.slow_topics.insert(topic.name.clone());
            }
        }
        Ok(())
    }
}
