//! Pull queries that read a topic: summaries of a stream, a table as of a time, and tables without a store.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashMap;
use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, TopicPartition};
use ottla_record::Offset;
use ottla_service::KafkaLogin;
use ottla_sql::operators::Row;
use ottla_sql::parser::ast::SourceKind;
use ottla_sql::plan::Pull;
use ottla_sql::size::bytes_of;
use ottla_sql::snapshots::{RepeatedRows, overlap_warning, unread_originals};
use ottla_sql::topics::{has_all_offsets, list_offsets, offsets_since, partitions_of};
use ottla_sql::types::Value;

use super::budget::Budget;
use super::pull::PullError;
use super::runner::RunError;
use super::scan::Scan;
use super::schemas::SchemaStore;
use super::summary::Summary;
use super::task::QueuedRecord;
use crate::rights::{Needs, Rights};

/// A partition is paused while this many of its rows wait for other partitions.
const WAITING_MAX: usize = 100;

/// What [`Pull::select`] has returned for a row, and the time of the row.
type Selected = (Vec<Value>, i64);

/// A pull query, with clients that act for its caller.
#[derive(Debug)]
pub(crate) struct TopicPull {
    pub(crate) query: Arc<Pull>,
    pub(crate) rights: Rights,
    pub(crate) admin: Admin,
    pub(crate) login: KafkaLogin,
    pub(crate) schemas: SchemaStore,
    pub(crate) budget: Arc<Budget>,
    /// Whether compaction is known to have left the rows as of the time of the query.
    pub(crate) is_within_history: bool,
}

impl TopicPull {
    /// Reads the records that are committed now. Returns their summary, and warnings about those that it lacks.
    pub(crate) async fn run(self) -> Result<(Summary, Vec<String>), RunError> {
        let source = &self.query.scanned;
        let mut warnings = Vec::new();
        let ranges = self.ranges(&mut warnings).await?;
        let needs = Needs { reads: vec![source.topic.clone()], ..Needs::default() };
        let mut scan = Scan::open(&self.login, &ranges).await?;
        let mut reader = TopicReader::new(Arc::clone(&self.query), &self.budget, scan.unfinished());
        while let Some(polled) = scan.poll().await? {
            self.rights.require_needs(&needs)?;
            for record in polled.records() {
                reader.add(&self.schemas.read(source, &record).await?)?;
            }
            for partition in &polled.finished {
                reader.finish_partition(*partition)?;
            }
            if self.query.needs_order() {
                scan.hold(|partition| reader.is_ahead(partition))?;
            }
            // Records may be at hand for minutes, and other requests share this thread.
            tokio::task::yield_now().await;
        }
        scan.close().await?;
        for (partition, range) in &ranges {
            if !self.is_within_history
                && reader.needs_all_offsets(partition.partition, range.end.0)
                && !has_all_offsets(&self.admin, partition, range.end).await?
            {
                return Err(self.no_history("compaction or ottla forget", partition));
            }
        }
        warnings.extend(reader.warning());
        warnings.extend(reader.begins_with_repeat.then(|| unread_originals(source)));
        warnings.extend(reader.has_overlap.then(|| overlap_warning(source)));
        Ok((reader.finish()?, warnings))
    }

    /// The offsets to read from each partition.
    async fn ranges(
        &self,
        warnings: &mut Vec<String>,
    ) -> Result<BTreeMap<TopicPartition, Range<Offset>>, RunError> {
        let (admin, source) = (&self.admin, &self.query.source);
        let partitions = partitions_of(admin, &source.topic).await?;
        let ends = list_offsets(admin, &partitions, OffsetSpec::Latest).await?;
        let firsts = list_offsets(admin, &partitions, OffsetSpec::Earliest).await?;
        let starts = match self.query.times.seek_time(source).filter(|_| source.kind == SourceKind::Stream) {
            Some(time) => offsets_since(admin, &ends, time).await?,
            None => firsts.clone(),
        };
        // Nothing is missing if a record before the wanted time is still there.
        let is_cut = |(partition, first): &(&TopicPartition, &Offset)| {
            first.0 > 0 && starts.get(*partition) == Some(*first)
        };
        if let Some((partition, _)) = firsts.iter().find(is_cut) {
            if self.query.as_of().is_some() {
                return Err(self.no_history("retention", partition));
            }
            warnings.push(format!(
                "retention has removed the oldest records of {}, which the result may lack",
                source.name
            ));
        }
        Ok(starts
            .into_iter()
            .filter_map(|(partition, start)| Some((partition.clone(), start..*ends.get(&partition)?)))
            .collect())
    }

    fn no_history(&self, cause: &'static str, partition: &TopicPartition) -> RunError {
        PullError::NoHistory { table: self.query.source.name.clone(), cause, partition: partition.partition }
            .into()
    }
}

/// What has been read of one partition.
#[derive(Debug, Default)]
struct PartitionState {
    records: i64,
    /// Whether a record was after the time as of which a table is read.
    has_later_records: bool,
    /// The rows of a stream that wait until all partitions have reached their time.
    waiting: VecDeque<Selected>,
}

/// Turns the records of a topic into a summary, without IO.
#[derive(Debug)]
pub(super) struct TopicReader {
    query: Arc<Pull>,
    summary: Summary,
    partitions: BTreeMap<i32, PartitionState>,
    /// The latest row of each key of a table, if it meets the condition.
    table: HashMap<Vec<u8>, Selected>,
    /// In a table with a history that is read as of a time: the time of the version of each key.
    version_times: HashMap<Vec<u8>, i64>,
    needs_order: bool,
    /// The partitions that may have more records.
    unfinished: BTreeSet<i32>,
    /// Those of them without waiting rows. Their next row may be the earliest.
    awaited: BTreeSet<i32>,
    /// The time of the first waiting row of each partition.
    fronts: BinaryHeap<Reverse<(i64, i32)>>,
    /// Whether the first record of a partition was a repeated row.
    begins_with_repeat: bool,
    /// Whether a row may have been counted twice.
    has_overlap: bool,
    skipped: u64,
    first_skipped: Option<String>,
}

impl TopicReader {
    pub(super) fn new(query: Arc<Pull>, budget: &Arc<Budget>, partitions: impl Iterator<Item = i32>) -> Self {
        let unfinished: BTreeSet<i32> = partitions.collect();
        Self {
            summary: Summary::new(Arc::clone(&query), budget),
            needs_order: query.needs_order(),
            query,
            partitions: BTreeMap::new(),
            table: HashMap::new(),
            version_times: HashMap::new(),
            awaited: unfinished.clone(),
            unfinished,
            fronts: BinaryHeap::new(),
            begins_with_repeat: false,
            has_overlap: false,
            skipped: 0,
            first_skipped: None,
        }
    }

    /// Adds the next record of a partition. As in other queries, one that cannot be read is skipped.
    pub(super) fn add(&mut self, record: &QueuedRecord) -> Result<(), PullError> {
        self.partitions.entry(record.partition).or_default().records += 1;
        if RepeatedRows::Skipped.skips(&self.query.source, &record.headers) {
            self.begins_with_repeat |= self.partitions[&record.partition].records == 1;
            return Ok(());
        }
        self.has_overlap |= RepeatedRows::Skipped.may_count_twice(&self.query.source, &record.headers);

        let row = match record.decode(&self.query.scanned) {
            Ok(row) => row,
            Err(error) => {
                self.skip(record, &error.0);
                return Ok(());
            }
        };
        if self.query.source.kind == SourceKind::Table {
            return self.change_table(record, &row);
        }
        let Some(values) = self.query.select(&row)? else { return Ok(()) };
        if !self.needs_order {
            return self.summary.add(values, row.time);
        }
        let waiting = &mut self.partitions.entry(record.partition).or_default().waiting;
        if waiting.is_empty() {
            self.fronts.push(Reverse((row.time, record.partition)));
            self.awaited.remove(&record.partition);
        }
        waiting.push_back((values, row.time));
        self.merge()
    }

    fn skip(&mut self, record: &QueuedRecord, why: &str) {
        self.skipped += 1;
        self.first_skipped.get_or_insert_with(|| {
            format!("partition {}, offset {}: {why}", record.partition, record.offset)
        });
    }

    fn change_table(&mut self, record: &QueuedRecord, row: &Row) -> Result<(), PullError> {
        if row.key.values.iter().all(Value::is_null) {
            self.skip(record, "it has no key, which a table requires for each row");
            return Ok(());
        }
        if self.query.as_of().is_some_and(|time| row.time > time) {
            self.partitions.entry(record.partition).or_default().has_later_records = true;
            return Ok(());
        }
        let (key, memory) = (row.key.bytes(), &mut self.summary.memory);
        if self.query.source.history.is_some() && self.query.as_of().is_some() {
            match self.version_times.get(&key) {
                Some(time) if *time > row.time => return Ok(()),
                Some(_) => {}
                None => memory.grow(2 * size_of::<(Vec<u8>, i64)>() + key.len())?,
            }
            self.version_times.insert(key.clone(), row.time);
        }
        let key_bytes = key.capacity();
        let bytes = |values: &[Value]| 2 * size_of::<(Vec<u8>, Selected)>() + key_bytes + bytes_of(values);
        let before = match self.query.select(row)? {
            Some(values) => {
                memory.grow(bytes(&values))?;
                self.table.insert(key, (values, row.time))
            }
            None => self.table.remove(&key),
        };
        memory.shrink(before.map_or(0, |(values, _)| bytes(&values)));
        Ok(())
    }

    pub(super) fn finish_partition(&mut self, partition: i32) -> Result<(), PullError> {
        self.unfinished.remove(&partition);
        self.awaited.remove(&partition);
        self.merge()
    }

    /// Adds waiting rows by their time, while each partition keeps its own order. The rows of a group may be in several
    /// partitions, whose offsets say nothing about each other.
    fn merge(&mut self) -> Result<(), PullError> {
        while self.awaited.is_empty()
            && let Some(Reverse((_, partition))) = self.fronts.pop()
        {
            let waiting = &mut self.partitions.entry(partition).or_default().waiting;
            if let Some((values, time)) = waiting.pop_front() {
                self.summary.add(values, time)?;
            }
            match waiting.front() {
                Some((_, time)) => self.fronts.push(Reverse((*time, partition))),
                None => self.awaited.extend(self.unfinished.get(&partition)),
            }
        }
        Ok(())
    }

    fn is_ahead(&self, partition: i32) -> bool {
        self.partitions.get(&partition).is_some_and(|state| state.waiting.len() >= WAITING_MAX)
    }

    /// Whether the result is only right if the offsets without a record are markers of transactions, or aborted. Otherwise,
    /// compaction may have removed a row for the sake of a later one.
    pub(super) fn needs_all_offsets(&self, partition: i32, end: i64) -> bool {
        self.partitions.get(&partition).is_some_and(|state| state.has_later_records && state.records < end)
    }

    pub(super) fn warning(&self) -> Option<String> {
        let (name, first) = (&self.query.source.name, self.first_skipped.as_ref()?);
        Some(format!(
            "records of {name} that cannot be read were skipped: {}. The first is at {first}",
            self.skipped
        ))
    }

    /// The summary, once all partitions are finished.
    pub(super) fn finish(mut self) -> Result<Summary, PullError> {
        for (values, time) in self.table.into_values() {
            self.summary.memory.shrink(bytes_of(&values));
            self.summary.add(values, time)?;
        }
        Ok(self.summary)
    }
}
