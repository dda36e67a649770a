//! Reads a topic from its start to its high watermarks, with the records of open and aborted transactions.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Display;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use ottla_client::admin::{IsolationLevel, OffsetSpec, TopicDescription};
use ottla_client::{Admin, TopicPartition};
use ottla_forget::{Offsets, PartitionId, Run};
use ottla_record::{Batches, ControlRecordType, Decompressor, Offset, ProducerId, Timestamp};
use ottla_wire::ErrorCode;
use tokio::time::Instant;

use crate::ForgetError;

/// The limit of a decompressed batch, as in a broker.
const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;
/// How long a follower may take for one fetch.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(10);

/// A record with its place.
#[derive(Debug, Clone)]
pub struct ReadRecord {
    /// Its offset, and the leader epoch of its batch.
    pub place: Run,
    /// Its time.
    pub timestamp: Timestamp,
    /// Its key.
    pub key: Option<Vec<u8>>,
    /// Its value.
    pub value: Option<Vec<u8>>,
    /// Its headers.
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl ReadRecord {
    /// The value of the last header with this name.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers.iter().rfind(|(key, _)| key == name.as_bytes())?.1.as_deref()
    }

    /// The names and values of its headers.
    pub fn header_parts(&self) -> impl Iterator<Item = &[u8]> {
        self.headers.iter().flat_map(|(name, value)| [Some(name.as_slice()), value.as_deref()]).flatten()
    }
}

/// The records of a batch.
#[derive(Debug)]
pub struct ReadBatch {
    /// The partition.
    pub partition: i32,
    /// None for a marker.
    pub records: Vec<ReadRecord>,
    /// The producer, if the batch is part of a transaction.
    pub transaction: Option<ProducerId>,
    /// For a marker: whether it commits the transaction.
    pub commits: Option<bool>,
}

/// A topic with the start offsets and high watermarks that it had at first.
#[derive(Debug)]
pub struct Reader<'a> {
    admin: &'a Admin,
    topic: &'a TopicDescription,
    starts: BTreeMap<i32, Offset>,
    ends: BTreeMap<i32, Offset>,
}

/// The part of a replica that is left to read.
#[derive(Debug)]
struct Rest {
    partition: TopicPartition,
    /// The broker of a follower, and whether it is in sync.
    follower: Option<(i32, bool)>,
    next: Offset,
    end: Offset,
}

/// One reading of a topic, partition by partition.
#[derive(Debug)]
pub struct Pass<'a> {
    admin: &'a Admin,
    rests: VecDeque<Rest>,
    /// What is left of the last fetch.
    bytes: Bytes,
    decompressor: Decompressor,
    /// The followers that could not be read to their end, with the cause.
    pub unread: BTreeMap<i32, String>,
}

impl<'a> Reader<'a> {
    /// Looks up the offsets.
    ///
    /// # Errors
    ///
    /// A leader does not tell them.
    pub async fn open(admin: &'a Admin, topic: &'a TopicDescription) -> Result<Self, ForgetError> {
        let partitions: Vec<_> = topic
            .partitions
            .iter()
            .map(|partition| TopicPartition::new(topic.name.clone(), partition.index))
            .collect();
        let ends = offsets(admin, &partitions, OffsetSpec::Latest).await?;
        Ok(Self { admin, topic, starts: offsets(admin, &partitions, OffsetSpec::Earliest).await?, ends })
    }

    /// The start offset of each partition.
    pub fn starts(&self) -> &BTreeMap<i32, Offset> {
        &self.starts
    }

    /// The high watermark of each partition.
    pub fn ends(&self) -> &BTreeMap<i32, Offset> {
        &self.ends
    }

    /// The purges of the partitions that start above offset 0. Their files may have earlier records, which no client can read.
    pub fn purges(&self) -> BTreeMap<PartitionId, Offsets> {
        let cut = self.starts.iter().filter(|(_, start)| **start > Offset(0));
        cut.map(|(&partition, start)| {
            (PartitionId { topic_id: self.topic.id, partition }, Offsets::purging(*start))
        })
        .collect()
    }

    /// Reads the leaders.
    pub fn leaders(&self) -> Pass<'a> {
        self.pass(self.topic.partitions.iter().map(|partition| self.rest(partition.index, None)).collect())
    }

    /// Reads the followers. In a compacted topic they may have records that the leader no longer has.
    pub fn followers(&self) -> Pass<'a> {
        let mut pass = self.pass(VecDeque::new());
        for partition in &self.topic.partitions {
            for &broker in partition.replicas.iter().filter(|broker| partition.leader != Some(**broker)) {
                if partition.offline.contains(&broker) {
                    pass.unread.insert(broker, "it is down".to_owned());
                }
                pass.rests.push_back(
                    self.rest(partition.index, Some((broker, partition.in_sync.contains(&broker)))),
                );
            }
        }
        pass
    }

    fn rest(&self, index: i32, follower: Option<(i32, bool)>) -> Rest {
        let partition = TopicPartition::new(self.topic.name.clone(), index);
        Rest { partition, follower, next: self.starts[&index], end: self.ends[&index] }
    }

    fn pass(&self, rests: VecDeque<Rest>) -> Pass<'a> {
        let decompressor = Decompressor::with_limit(DECOMPRESSED_BYTES_MAX);
        Pass { admin: self.admin, rests, bytes: Bytes::new(), decompressor, unread: BTreeMap::new() }
    }
}

impl Pass<'_> {
    /// The next batch, or `None` at the end.
    ///
    /// # Errors
    ///
    /// A leader cannot be read. A follower that cannot be read is [noted](Self::unread).
    pub async fn next(&mut self) -> Result<Option<ReadBatch>, ForgetError> {
        while let Some(rest) = self.rests.front_mut() {
            let is_unread = rest.follower.is_some_and(|(broker, _)| self.unread.contains_key(&broker));
            if rest.next < rest.end && !is_unread {
                match (rest.read(self.admin, &mut self.bytes, &mut self.decompressor).await, rest.follower) {
                    (Ok(Some(batch)), _) => return Ok(Some(batch)),
                    (Ok(None), _) => continue,
                    (Err(cause), Some((broker, _))) => {
                        self.unread.insert(broker, format!("{}: {cause}", rest.partition));
                    }
                    (Err(cause), None) => {
                        let Rest { partition, next, .. } = rest;
                        return Err(ForgetError(format!(
                            "cannot read {partition} at offset {next}: {cause}"
                        )));
                    }
                }
            }
            self.rests.pop_front();
            self.bytes.clear();
        }
        Ok(None)
    }

    /// Where it is, in words.
    pub fn position(&self) -> String {
        let text =
            |Rest { partition, next, end, .. }: &Rest| format!("{partition}: at offset {next} of {end}");
        self.rests.front().map(text).unwrap_or_default()
    }
}

impl Rest {
    /// Takes the first batch of `bytes`, or else fetches more.
    async fn read(
        &mut self,
        admin: &Admin,
        bytes: &mut Bytes,
        decompressor: &mut Decompressor,
    ) -> Result<Option<ReadBatch>, String> {
        if let Some((batch, size)) = self.first_batch(bytes, decompressor)? {
            bytes.advance(size);
            return Ok(Some(batch));
        }
        let fetched = match self.follower {
            Some((broker, _)) => {
                admin
                    .fetch_batches_at(broker, &self.partition, self.next, Instant::now() + FOLLOWER_TIMEOUT)
                    .await
            }
            None => admin.fetch_batches(&self.partition, self.next).await,
        };
        *bytes = match fetched {
            // Retention may have deleted the records meanwhile.
            Err(error) if error.code() == ErrorCode::OffsetOutOfRange => {
                let starts =
                    offsets(admin, std::slice::from_ref(&self.partition), OffsetSpec::Earliest).await;
                let start = starts.map_err(text)?.into_values().find(|start| *start > self.next);
                self.next = start.ok_or_else(|| text(error))?;
                bytes.clear();
                return Ok(None);
            }
            fetched => fetched.map_err(text)?,
        };
        // The last batch may be incomplete. If another one is damaged, the next fetch begins with it.
        if Batches::new(bytes).map_while(Result::ok).any(|batch| batch.next_offset() > self.next) {
            return Ok(None);
        }
        match self.follower {
            // Its high watermark is a moment behind the leader's.
            Some((_, true)) => self.next = self.end,
            Some((_, false)) => return Err("the replica is not in sync".to_owned()),
            None => return Err("the leader has no complete batch at that offset".to_owned()),
        }
        Ok(None)
    }

    /// The first batch with its size, if it is whole.
    fn first_batch(
        &mut self,
        bytes: &[u8],
        decompressor: &mut Decompressor,
    ) -> Result<Option<(ReadBatch, usize)>, String> {
        let Some(Ok(batch)) = Batches::new(bytes).next() else { return Ok(None) };
        batch.verify().map_err(text)?;
        let transaction = batch.attributes.is_transactional().then_some(batch.producer_id);
        let mut read = ReadBatch {
            partition: self.partition.partition,
            records: Vec::new(),
            transaction,
            commits: None,
        };
        for record in batch.records(decompressor).map_err(text)? {
            let record = record.map_err(text)?;
            if batch.attributes.is_control() {
                read.commits = Some(matches!(ControlRecordType::of(&record), Ok(ControlRecordType::Commit)));
                continue;
            }
            let headers =
                record.headers.iter().map(|header| (header.key.to_vec(), header.value.map(<[u8]>::to_vec)));
            read.records.push(ReadRecord {
                place: Run::of_record(record.offset, batch.partition_leader_epoch),
                timestamp: record.timestamp,
                key: record.key.map(<[u8]>::to_vec),
                value: record.value.map(<[u8]>::to_vec),
                headers: headers.collect(),
            });
        }
        self.next = self.next.max(batch.next_offset());
        Ok(Some((read, batch.size_in_bytes())))
    }
}

fn text(error: impl Display) -> String {
    error.to_string()
}

async fn offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<BTreeMap<i32, Offset>, ForgetError> {
    let wanted = partitions.iter().map(|partition| (partition.clone(), spec)).collect();
    let mut offsets = BTreeMap::new();
    for (partition, listed) in admin.list_offsets(wanted, IsolationLevel::ReadUncommitted).await {
        let offset = listed.and_then(|listed| match listed.offset {
            offset if offset.is_some() => Ok(offset),
            _ => Err(ErrorCode::OffsetNotAvailable.into()),
        });
        let failed = |error| ForgetError(format!("cannot read the offsets of {partition}: {error}"));
        offsets.insert(partition.partition, offset.map_err(failed)?);
    }
    Ok(offsets)
}
