//! Writes numbered records and reads them back. It sends no request twice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use ottla_record::{Batches, Decompressor, Timestamp};
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use ottla_wire::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_wire::api::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::api::{RequestBody, ResponseBody};
use parking_lot::Mutex;

use super::verdict::{Partition, Record};
use crate::connection::{Connection, check_code};
use crate::load::probe::now;
use crate::network::NODES;

/// A value begins with this, and with the record's number in so many digits.
const MARK: &str = "record ";
const DIGITS: usize = 8;

const RECORDS_PER_BATCH: u64 = 2;

/// Records are this old, so that a retention of an hour deletes them as it would in a cluster that has run for long.
const AGE_MS: i64 = 2 * 3_600_000;

const TIMEOUT: Duration = Duration::from_secs(3);
const FETCH_BYTES: i32 = 4 << 20;
const EARLIEST: i64 = -2;
pub(super) const EARLIEST_LOCAL: i64 = -4;

/// What all clients have written.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    next_number: u64,
    pub(super) acknowledged: BTreeMap<Partition, Vec<Record>>,
}

#[derive(Debug)]
pub(super) struct Client {
    pub(super) ledger: Arc<Mutex<Ledger>>,
    connections: [Connection; 3],
    /// The highest leader epoch that a node has told, and its leader.
    leaders: BTreeMap<Partition, (i32, i32)>,
}

impl Client {
    pub(super) fn new(ledger: Arc<Mutex<Ledger>>) -> Self {
        Self { ledger, connections: NODES.map(Connection::of_application), leaders: BTreeMap::new() }
    }

    /// Asks all nodes for the leaders, and returns the partitions of all topics but the internal ones.
    pub(super) fn survey(&mut self) -> Vec<Partition> {
        self.leaders.clear();
        let answers = self.connections.iter_mut().filter_map(|connection| connection.metadata(None).ok());
        for topic in answers.flat_map(|metadata| metadata.topics) {
            let Some(name) = topic.name.as_deref().filter(|name| !name.starts_with('_')) else { continue };
            for partition in &topic.partitions {
                let seen = (partition.leader_epoch, partition.leader_id);
                let known =
                    self.leaders.entry(Partition::new(name, partition.partition_index)).or_insert(seen);
                *known = seen.max(*known);
            }
        }
        self.leaders.keys().cloned().collect()
    }

    /// Writes a batch of about this size, and enters it in the ledger if it is acknowledged.
    pub(super) fn write(&mut self, partition: &Partition, bytes: usize) -> anyhow::Result<()> {
        let numbers = {
            let mut ledger = self.ledger.lock();
            ledger.next_number += RECORDS_PER_BATCH;
            ledger.next_number - RECORDS_PER_BATCH..ledger.next_number
        };
        let padding = ".".repeat(bytes / RECORDS_PER_BATCH as usize);
        let values: Vec<String> =
            numbers.clone().map(|number| format!("{MARK}{number:0DIGITS$}{padding}")).collect();
        let (place, time) = ((partition.topic.as_str(), partition.index), Timestamp(now().0 - AGE_MS));
        let first = self.leader(partition)?.produce(place, &values, time, || true)?.base_offset;
        let records = numbers.zip(first..).map(|(number, offset)| Record { number, offset });
        self.ledger.lock().acknowledged.entry(partition.clone()).or_default().extend(records);
        Ok(())
    }

    /// Adds what a consumer gets that begins at the start offset.
    pub(super) fn read(&mut self, partition: &Partition, found: &mut BTreeSet<Record>) -> anyhow::Result<()> {
        let mut offset = self.offset(partition, EARLIEST)?;
        let end = self.offset(partition, -1)?;
        while offset < end {
            let fetched = self.fetch(partition, offset).with_context(|| format!("offset {offset}"))?;
            let bytes = fetched.records.unwrap_or_default();
            let last = Batches::new(&bytes).map_while(Result::ok).last();
            let next = last.map_or(offset, |batch| batch.header().next_offset().0);
            ensure!(next > offset, "offset {offset} does not arrive");
            found.extend(records_in(&bytes));
            offset = next;
        }
        Ok(())
    }

    /// The offset for a time, or for one of Kafka's negative times.
    pub(super) fn offset(&mut self, partition: &Partition, timestamp: i64) -> anyhow::Result<i64> {
        let partitions =
            vec![ListOffsetsPartition { partition_index: partition.index, timestamp, ..Default::default() }];
        let topics =
            vec![ListOffsetsTopic { name: partition.topic.clone().into(), partitions, ..Default::default() }];
        let request =
            RequestBody::ListOffsets(ListOffsetsRequest { replica_id: -1, topics, ..Default::default() });
        let ResponseBody::ListOffsets(response) = ask(self.leader(partition)?, 8, &request)? else {
            bail!("the response is not that to ListOffsets");
        };
        let found =
            response.topics.iter().flat_map(|topic| &topic.partitions).next().context("no partition")?;
        check_code(found.error_code).map(|()| found.offset)
    }

    /// Commits offset 0 of a topic for a group of the same name. Only the coordinator accepts that.
    pub(super) fn commit(&mut self, topic: &'static str) -> anyhow::Result<()> {
        let partitions = vec![OffsetCommitRequestPartition::default()];
        let topics = vec![OffsetCommitRequestTopic { name: topic.into(), partitions, ..Default::default() }];
        let request = RequestBody::OffsetCommit(OffsetCommitRequest {
            group_id: topic.into(),
            topics,
            ..Default::default()
        });
        let commit = |connection| {
            let ResponseBody::OffsetCommit(response) = ask(connection, 8, &request)? else {
                bail!("the response is not that to OffsetCommit");
            };
            let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            check_code(partitions.next().context("no partition")?.error_code)
        };
        let errors: Vec<String> = self
            .connections
            .iter_mut()
            .filter_map(|connection| Some(commit(connection).err()?.to_string()))
            .collect();
        ensure!(errors.len() < NODES.len(), "{}", errors.join(", "));
        Ok(())
    }

    fn fetch(&mut self, partition: &Partition, fetch_offset: i64) -> anyhow::Result<PartitionData> {
        let partitions = vec![FetchPartition {
            partition: partition.index,
            fetch_offset,
            partition_max_bytes: FETCH_BYTES,
            ..Default::default()
        }];
        let topics =
            vec![FetchTopic { topic: partition.topic.clone().into(), partitions, ..Default::default() }];
        let request = FetchRequest { max_wait_ms: 1500, min_bytes: 1, topics, ..Default::default() };
        let ResponseBody::Fetch(response) = ask(self.leader(partition)?, 12, &RequestBody::Fetch(request))?
        else {
            bail!("the response is not that to Fetch");
        };
        let found = response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .next()
            .context("no partition")?;
        check_code(found.error_code).map(|()| found)
    }

    fn leader(&mut self, partition: &Partition) -> anyhow::Result<&mut Connection> {
        let (_, leader) = self.leaders.get(partition).context("no such partition")?;
        self.connections.iter_mut().find(|connection| connection.node == *leader).context("no leader")
    }
}

fn ask(connection: &mut Connection, version: i16, request: &RequestBody) -> anyhow::Result<ResponseBody> {
    let end = Instant::now() + TIMEOUT;
    connection.ask(version, request, || Instant::now() < end)
}

/// Our records in the whole batches at the beginning of these bytes.
pub(super) fn records_in(bytes: &[u8]) -> Vec<Record> {
    let number =
        |value: &[u8]| str::from_utf8(value.strip_prefix(MARK.as_bytes())?.get(..DIGITS)?).ok()?.parse().ok();
    let (mut found, mut decompressor) = (Vec::new(), Decompressor::with_limit(FETCH_BYTES as usize));
    for batch in Batches::new(bytes).map_while(Result::ok).filter(|batch| batch.verify().is_ok()) {
        for record in batch.records(&mut decompressor).into_iter().flatten().map_while(Result::ok) {
            found.extend(
                record.value.and_then(number).map(|number| Record { number, offset: record.offset.0 }),
            );
        }
    }
    found
}
