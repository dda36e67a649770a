//! Reads the batches of a plan, run by run, and sends them to the leaders of their new partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use futures_util::future::join_all;
use ottla_client::{Admin, CallOptions, Target, TopicPartition};
use ottla_log::cleaner::BatchEraser;
use ottla_mirror::TopicOverview;
use ottla_mirror::messages::{CARRIER_VERSION, Transaction};
use ottla_mirror::restore::{Append, AppendRequest, AppendResponse};
use ottla_record::{
    Batch, BatchHeader, BatchMut, Batches, EndTxnMarker, LeaderEpoch, Magic, MarkerSettings,
    NO_PRODUCER_EPOCH, NO_SEQUENCE, Offset, ProducerId, Timestamp, TransactionResult, write_empty_batch,
};
use ottla_wire::{ErrorCode, KafkaString, Versions};
use tokio::time::{Instant, sleep};

use super::{Plan, PlannedTopic, Span};
use crate::manifest::run_of;
use crate::marker::marker_of;
use crate::{Backup, BackupError};

/// The batches are sent once they have this size.
const SEND_BYTES: usize = 8 << 20;

/// For so long leaders may fail, as during an election.
const PATIENCE: Duration = Duration::from_secs(120);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// What is added to a producer id that the new cluster uses itself. Clusters begin their ids at multiples of twice as much.
const MOVED_BY: i64 = 1 << 39;

/// The end offsets of restored partitions, by their new names.
pub type Ends = BTreeMap<TopicPartition, i64>;

/// Takes the batches of a restore.
pub trait Receiver {
    /// Appends them, with at most one entry for each partition, and waits until they are replicated.
    fn append(&mut self, appends: Vec<Append>) -> impl Future<Output = Result<(), BackupError>>;
}

/// Sends the batches of a plan.
#[derive(Debug)]
pub struct Sender<'a> {
    backup: &'a Backup,
    pub(super) plan: &'a Plan,
    taken_ids: BTreeSet<i64>,
    eraser: BatchEraser,
    /// The producer ids that were changed so far.
    pub moved_ids: BTreeSet<i64>,
    /// The bytes that were sent so far.
    pub bytes: i64,
}

/// A partition that is being restored.
struct Destination {
    partition: TopicPartition,
    span: Span,
    /// The end offset of what was sent; `None` before the first request.
    sent: Option<i64>,
    /// The end offset with `unsent`.
    end: i64,
    last_epoch: LeaderEpoch,
    unsent: Vec<u8>,
}

impl<'a> Sender<'a> {
    /// `taken_ids` are the ids of producers that write to the new cluster already, and have nothing to do with those in the backup.
    /// Batches with such an id get another one: else the first batch of that producer could pass for a repetition, and be lost.
    pub fn new(backup: &'a Backup, plan: &'a Plan, taken_ids: BTreeSet<i64>) -> Self {
        Self { backup, plan, taken_ids, eraser: BatchEraser::new(), moved_ids: BTreeSet::new(), bytes: 0 }
    }

    pub(super) fn original_id(&self, id: i64) -> i64 {
        if self.taken_ids.contains(&(id - MOVED_BY)) { id - MOVED_BY } else { id }
    }

    /// Whether this sender can continue a topic that another one has begun. The marker of an open transaction must get the producer
    /// id that its records have got, although other ids may be taken by now.
    pub fn can_continue(&self, begun: &TopicOverview) -> bool {
        let keeps_id = |&Transaction { producer_id: id, .. }: &Transaction| {
            (id & MOVED_BY != 0) == self.taken_ids.contains(&(id & !MOVED_BY))
        };
        begun.partitions.iter().flat_map(|partition| &partition.transactions).all(keeps_id)
    }

    /// Sends the batches of some of the plan's topics, behind those that are `present` in the cluster. `progress` gets [`Self::bytes`].
    ///
    /// # Errors
    ///
    /// The backup is damaged, or the store or the receiver fails.
    pub async fn send(
        &mut self,
        topics: &[&PlannedTopic],
        present: &[TopicOverview],
        receiver: &mut impl Receiver,
        progress: &mut dyn FnMut(i64),
    ) -> Result<Ends, BackupError> {
        let present: BTreeMap<_, _> = present.iter().map(|topic| (&topic.name, &topic.partitions)).collect();
        let mut destinations = BTreeMap::new();
        for topic in topics {
            let mut logs = present.get(&topic.new_name).copied().into_iter().flatten();
            for (index, span) in (0..).zip(topic.partitions.iter().copied()) {
                let partition = TopicPartition::new(topic.new_name.clone(), index);
                let log = logs.next().filter(|log| log.end_offset > span.start_offset);
                let sent = log.map(|log| log.end_offset);
                destinations.insert(
                    span.series,
                    Destination {
                        partition,
                        span,
                        sent,
                        end: sent.unwrap_or(span.start_offset),
                        last_epoch: LeaderEpoch(log.map_or(0, |log| log.last_epoch)),
                        unsent: Vec::new(),
                    },
                );
            }
        }
        let (backup, mut unsent) = (self.backup, 0);
        let first = destinations.keys().next().map_or(self.plan.run + 1, |series| run_of(*series));
        let mut manifests = pin!(backup.manifests(first..=self.plan.run));
        while let Some(manifest) = manifests.try_next().await? {
            let mut pieces = pin!(backup.pieces(&manifest, |piece| {
                destinations.get(&piece.series).is_some_and(|Destination { end, span, .. }| {
                    piece.end_offset > *end && piece.start_offset < span.cut_offset
                })
            }));
            while let Some((piece, bytes)) = pieces.try_next().await? {
                let Some(destination) = destinations.get_mut(&piece.series) else { continue };
                let before = destination.unsent.len();
                Batches::new(&bytes).flatten().try_for_each(|batch| self.add(destination, &batch))?;
                unsent += destination.unsent.len() - before;
                if unsent >= SEND_BYTES {
                    unsent = 0;
                    self.flush(
                        destinations.values_mut().filter(|destination| !destination.unsent.is_empty()),
                        receiver,
                    )
                    .await?;
                    progress(self.bytes);
                }
            }
        }
        destinations.values_mut().for_each(Destination::fill);
        self.flush(destinations.values_mut(), receiver).await?;
        Ok(destinations.into_values().map(|destination| (destination.partition, destination.end)).collect())
    }

    fn add(&mut self, destination: &mut Destination, batch: &Batch<'_>) -> Result<(), BackupError> {
        let Span { series, cut_offset, .. } = destination.span;
        if batch.next_offset().0 <= destination.end || batch.base_offset.0 >= cut_offset {
            return Ok(());
        }
        (destination.end, destination.last_epoch) = (batch.next_offset().0, batch.partition_leader_epoch);
        let start = destination.unsent.len();
        let commit = marker_of(batch).filter(|marker| marker.result == TransactionResult::Commit);
        match commit
            .filter(|_| !self.plan.transactions.counts(series, batch.base_offset.0, batch.max_timestamp.0))
        {
            Some(marker) => {
                let settings = MarkerSettings {
                    offset: batch.base_offset,
                    timestamp: batch.max_timestamp,
                    partition_leader_epoch: batch.partition_leader_epoch,
                    producer_id: batch.producer_id,
                    producer_epoch: batch.producer_epoch,
                };
                destination
                    .unsent
                    .extend(EndTxnMarker { result: TransactionResult::Abort, ..marker }.to_batch(&settings));
            }
            None => match self.plan.erased.get(&series) {
                Some(erased) => {
                    self.eraser.erase(batch, erased, &mut destination.unsent).map_err(|error| {
                        let (partition, offset) = (&destination.partition, batch.base_offset);
                        BackupError::Damaged(format!(
                            "cannot remove the erased records from the batch at offset {offset} of \
                             {partition}: {error}"
                        ))
                    })?;
                }
                None => destination.unsent.extend_from_slice(batch.as_bytes()),
            },
        }
        let id = batch.producer_id.0;
        if batch.has_producer_id()
            && self.taken_ids.contains(&id)
            && let Ok(mut added) = BatchMut::parse(&mut destination.unsent[start..])
        {
            added.set_producer(ProducerId(id + MOVED_BY), batch.producer_epoch);
            self.moved_ids.insert(id);
        }
        Ok(())
    }

    async fn flush(
        &mut self,
        destinations: impl Iterator<Item = &mut Destination>,
        receiver: &mut impl Receiver,
    ) -> Result<(), BackupError> {
        let appends = destinations.map(|destination| Append {
            topic: destination.partition.topic.clone(),
            partition: destination.partition.partition,
            start_offset: destination.span.start_offset,
            previous_end_offset: destination.sent.replace(destination.end).unwrap_or(-1),
            records: std::mem::take(&mut destination.unsent).into(),
        });
        let appends: Vec<Append> = appends.collect();
        self.bytes += appends.iter().map(|append| append.records.len() as i64).sum::<i64>();
        receiver.append(appends).await
    }
}

impl Destination {
    /// Adds a batch without records if compaction had removed the last ones, so that their offsets are not given out again.
    fn fill(&mut self) {
        if self.end >= self.span.cut_offset {
            return;
        }
        self.end = self.span.cut_offset;
        let header = BatchHeader {
            base_offset: Offset(self.end - 1),
            batch_length: 0,
            partition_leader_epoch: self.last_epoch,
            magic: Magic::V2,
            crc: 0,
            attributes: Default::default(),
            last_offset_delta: 0,
            base_timestamp: Timestamp::NONE,
            max_timestamp: Timestamp::NONE,
            producer_id: ProducerId::NONE,
            producer_epoch: NO_PRODUCER_EPOCH,
            base_sequence: NO_SEQUENCE,
            records_count: 0,
        };
        write_empty_batch(&header, &mut self.unsent);
    }
}

/// The leaders of a cluster in which a mirror holds the topics of a restore.
#[derive(Debug)]
pub struct Leaders<'a> {
    /// The cluster.
    pub admin: &'a Admin,
    /// The name of the mirror.
    pub mirror: &'a str,
}

impl Receiver for Leaders<'_> {
    async fn append(&mut self, mut appends: Vec<Append>) -> Result<(), BackupError> {
        let (client, deadline) = (self.admin.client(), Instant::now() + PATIENCE);
        client.metadata().want_all();
        let (mut cluster, mut pause) = (client.metadata().cluster(), Duration::ZERO);
        loop {
            let mut by_leader: BTreeMap<Option<i32>, Vec<Append>> = BTreeMap::new();
            for append in appends.drain(..) {
                by_leader
                    .entry(cluster.leader(&append.topic, append.partition).map(|leader| leader.id))
                    .or_default()
                    .push(append);
            }
            let mut cause = String::new();
            for answer in
                join_all(by_leader.into_iter().map(|(leader, appends)| self.ask(leader, appends))).await
            {
                for (append, error) in answer? {
                    cause = format!("{}-{} does not accept records: {error}", append.topic, append.partition);
                    appends.push(append);
                }
            }
            if appends.is_empty() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(BackupError::Unavailable(cause));
            }
            sleep(pause).await;
            pause = (pause + RETRY_PAUSE).min(RETRY_PAUSE * 20);
            cluster = client
                .metadata()
                .refresh(deadline)
                .await
                .map_err(|error| BackupError::of_client("find the leaders", &error))?;
        }
    }
}

impl Leaders<'_> {
    /// Returns those that must be sent again, each with the cause.
    async fn ask(
        &self,
        leader: Option<i32>,
        appends: Vec<Append>,
    ) -> Result<Vec<(Append, KafkaString)>, BackupError> {
        let again = |appends: Vec<Append>, cause: KafkaString| {
            Ok(appends.into_iter().map(|append| (append, cause.clone())).collect())
        };
        let Some(leader) = leader else { return again(appends, "it has no leader".into()) };
        let request = AppendRequest { mirror: self.mirror.into(), appends };
        let carrier = request.wrap().map_err(|error| BackupError::Refused(error.to_string()))?;
        let options = CallOptions {
            versions: Versions::new(CARRIER_VERSION, CARRIER_VERSION),
            deadline: Some(Instant::now() + REQUEST_TIMEOUT),
            request_timeout: Some(REQUEST_TIMEOUT),
        };
        let response = match self
            .admin
            .client()
            .call(&Target::Broker(leader), options, |_| carrier.clone(), |_| ErrorCode::None)
            .await
        {
            Ok(response) => AppendResponse::within(&response)
                .filter(|response| response.results.len() == request.appends.len()),
            Err(error) => return again(request.appends, format!("broker {leader}: {error}").into()),
        };
        let response = response.ok_or_else(|| {
            BackupError::Refused(format!(
                "broker {leader} does not run a release of Ottla that supports restores"
            ))
        })?;
        let mut failed = Vec::new();
        for (append, result) in request.appends.into_iter().zip(response.results) {
            match ErrorCode::from(result.error_code) {
                ErrorCode::None => {}
                ErrorCode::NotLeaderOrFollower | ErrorCode::RequestTimedOut => {
                    failed.push((append, result.error_message))
                }
                _ => {
                    return Err(BackupError::Refused(format!(
                        "cannot restore {}-{}: {}",
                        append.topic, append.partition, result.error_message
                    )));
                }
            }
        }
        Ok(failed)
    }
}
