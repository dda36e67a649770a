//! Searches a topic: first the logs of the surrounding node, then the partitions of other nodes over the network.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_client::admin::{DescribeTopicsOptions, TopicSelector};
use ottla_wire::KafkaString;
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::Services;
use super::decoder::Decoder;
use super::messages::{PROGRESS, Selection};
use super::page::Page;
use super::reader::Reader;
use super::scan::{Done, Scan};
use crate::core::merge::{Dated, Span};
use crate::core::units::{Unit, split};
use crate::server::HostNode;
use crate::server::access::ClusterAccess;
use crate::server::error::ApiError;
use crate::server::lines::{Ended, Lines};

/// Finished units whose records wait to be written.
const WAITING_MAX: usize = 64;

impl Page<'_> {
    /// Searches these ranges, and writes the matching records ordered by time, with lines for the progress.
    pub(super) async fn search(
        &mut self,
        access: &ClusterAccess,
        services: &Arc<Services>,
        ranges: Vec<Unit>,
        lines: &mut Lines,
    ) -> Result<(), Ended> {
        let total = ranges.iter().map(|range| range.end - range.first).sum();
        let mut unread = ranges;
        if let Some(node) = &services.node
            && self.selection.reads_logs
            && !has_quota(services, access)
            && may_read(access, &self.selection.topic).await
        {
            if let Some((cluster, caller)) = services.cluster.as_ref().zip(access.caller.as_ref()) {
                cluster.note_read(caller, &self.selection.topic, "");
            }
            unread = Box::pin(self.search_logs(services, Arc::clone(node), unread, total, lines)).await?;
        }
        if self.is_full() || unread.is_empty() {
            return Ok(());
        }
        let decoder = self.selection.decoder();
        Box::pin(self.search_network(access, decoder, unread, total, lines)).await
    }

    /// Searches the partitions that the surrounding node leads. Returns the unread ranges.
    async fn search_logs(
        &mut self,
        services: &Arc<Services>,
        node: Arc<dyn HostNode>,
        ranges: Vec<Unit>,
        total: i64,
        lines: &mut Lines,
    ) -> Result<Vec<Unit>, Ended> {
        let units = split(&ranges, services.search_threads);
        let scan = Scan::new(services, node, self.selection, units).await;
        let mut receiver = scan.start(services.search_threads, WAITING_MAX)?;
        let mut waiting: BTreeMap<usize, Done> = BTreeMap::new();
        // Partitions that are not finished here.
        let mut left: BTreeSet<i32> = BTreeSet::new();
        let mut unread = Vec::new();
        let mut said: Option<Instant> = None;
        for (index, unit) in scan.units.iter().enumerate() {
            let done = loop {
                if said.is_none_or(|said| said.elapsed() >= PROGRESS) {
                    said = Some(Instant::now());
                    progress(total - scan.read.load(Ordering::Relaxed), total, lines).await?;
                }
                if let Some(done) = waiting.remove(&index) {
                    break done;
                }
                if let Some(done) = next(&mut receiver).await? {
                    waiting.insert(done.index, done);
                }
            };
            let partition = unit.partition.partition;
            if left.contains(&partition) {
                continue;
            }
            self.merge.add(Span { end: done.end, ..Span::from(unit) }, done.records);
            if let Some(time) = done.time {
                self.merge.set_bound(partition, time);
            }
            if done.end < unit.end {
                left.insert(partition);
            }
            if done.is_unread {
                let range = ranges.iter().find(|range| range.partition == unit.partition).unwrap_or(unit);
                unread.push(Unit { first: done.end, ..range.clone() });
            }
            self.write(lines).await?;
            if self.is_full() {
                break;
            }
        }
        Ok(unread)
    }

    /// Searches ranges with a consumer.
    async fn search_network(
        &mut self,
        access: &ClusterAccess,
        mut decoder: Decoder,
        ranges: Vec<Unit>,
        total: i64,
        lines: &mut Lines,
    ) -> Result<(), Ended> {
        let Selection { filter, limit, .. } = self.selection;
        let mut reader = Reader::new(access, self.selection.place.isolation)?;
        reader.assign(ranges, false).await?;
        let mut said: Option<Instant> = None;
        while !reader.is_done() && !self.is_full() {
            if said.is_none_or(|said| said.elapsed() >= PROGRESS) {
                said = Some(Instant::now());
                progress(reader.left(), total, lines).await?;
            }
            let round = reader.next().await?;
            for part in round.records.partitions() {
                let place = part.partition();
                let partition = place.partition;
                let mut found = Vec::new();
                let mut last = None;
                for record in part.iter() {
                    let (offset, time) = (record.offset().0, record.timestamp().0);
                    last = Some((offset, time));
                    if !self.selection.has_time(time) {
                        continue;
                    }
                    let record = decoder.read(record).await;
                    if record.matches(filter) {
                        found.push(Dated { offset, time, record: record.to_json(self.selection.bytes_max) });
                    }
                }
                let Some((offset, time)) = last else { continue };
                self.merge.add(Span { partition, first: offset, end: offset + 1 }, found);
                self.merge.set_bound(partition, time);
                if self.merge.waiting(partition) >= *limit {
                    // The page will be full before it needs more records of this partition.
                    reader.leave(std::slice::from_ref(place))?;
                }
            }
            for partition in round.done {
                self.merge.finish(partition.partition);
            }
            for (partition, reason) in round.silent {
                self.leave_out(partition.partition, &reason);
            }
            self.write(lines).await?;
            lines.flush().await?;
            // Fetched records are returned without waiting, and other requests need this thread.
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

async fn progress(left: i64, total: i64, lines: &mut Lines) -> Result<(), Ended> {
    lines.put(&json!({"progress": {"left": left, "total": total}})).await?;
    Ok(lines.flush().await?)
}

/// Whether the user may read the topic. The cluster does not check this when the logs are read directly.
async fn may_read(access: &ClusterAccess, topic: &str) -> bool {
    /// The bit of `READ` among a topic's operations.
    const READ: i32 = 1 << 3;
    let selector = TopicSelector::Name(KafkaString::from(topic));
    let options =
        DescribeTopicsOptions { include_authorized_operations: true, ..DescribeTopicsOptions::default() };
    let described = access.admin.describe_topics(std::slice::from_ref(&selector), options).await;
    let description = described.ok().and_then(|mut topics| topics.remove(&selector)?.ok());
    description.and_then(|topic| topic.authorized_operations).is_some_and(|bits| bits & READ != 0)
}

/// The next finished unit; none after a timeout.
async fn next(receiver: &mut mpsc::Receiver<Done>) -> Result<Option<Done>, ApiError> {
    match timeout(PROGRESS, receiver.recv()).await {
        Ok(Some(done)) => Ok(Some(done)),
        Ok(None) => Err(ApiError::new(500, "the search failed; see the node's log for the cause")),
        Err(_) => Ok(None),
    }
}

/// Only fetches are throttled, so a user with a quota does not read the node's files.
fn has_quota(services: &Services, access: &ClusterAccess) -> bool {
    let node = services.cluster.as_ref().and_then(ottla_service::Cluster::node);
    node.zip(access.caller.as_ref())
        .is_some_and(|(node, caller)| node.has_fetch_quota(caller, "ottla-console"))
}
