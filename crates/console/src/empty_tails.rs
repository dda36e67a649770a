//! Finds groups that only seem to have a lag, by fetching the last batches of their partitions.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::IsolationLevel;
use ottla_client::{Admin, CallOptions, Target, TopicPartition};
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use ottla_wire::api::metadata::{MetadataRequest, MetadataRequestTopic};
use ottla_wire::{ErrorCode, KafkaString, Versions};
use tokio::time::Instant;

use crate::core::tail::TailSearch;
use crate::server::access::READ;

/// Limits of one call. A partition that is not settled within them keeps its lag.
const ROUNDS_MAX: usize = 24;
const BYTES_MAX: i32 = 32 << 20;
const TIMEOUT: Duration = Duration::from_secs(3);

/// The versions of Fetch that name topics and know transactions.
const FETCH_VERSIONS: Versions = Versions::new(4, 12);

type Searches = BTreeMap<TopicPartition, TailSearch>;

/// The offsets at the ends of partitions that have only markers of transactions and aborted records. A group there has no lag.
#[derive(Debug, Default)]
pub struct EmptyTails(HashMap<TopicPartition, i64>);

impl EmptyTails {
    /// Searches these ranges, each from a committed offset to the end offset. The cost depends on the partitions, not on the groups.
    /// Partitions that the user may not read, or whose leader does not answer, have no empty tail.
    pub async fn find(admin: &Admin, unread: Vec<(&TopicPartition, Range<i64>)>) -> Self {
        let mut partitions: BTreeMap<&TopicPartition, (BTreeSet<i64>, i64)> = BTreeMap::new();
        for (partition, range) in unread.into_iter().filter(|(_, range)| !range.is_empty()) {
            let (offsets, end) = partitions.entry(partition).or_default();
            offsets.insert(range.start);
            *end = range.end.max(*end);
        }
        let mut searches = Searches::new();
        for (partition, (offsets, end)) in partitions {
            searches.insert(partition.clone(), TailSearch::new(offsets, end));
        }
        if !searches.is_empty() {
            Box::pin(search(admin, &mut searches)).await;
        }
        Self(searches.into_iter().map(|(partition, search)| (partition, search.tail())).collect())
    }

    /// Whether a group at this offset has nothing to read.
    pub fn contains(&self, partition: &TopicPartition, offset: i64) -> bool {
        self.0.get(partition).is_some_and(|tail| offset >= *tail)
    }
}

async fn search(admin: &Admin, searches: &mut Searches) {
    let deadline = Instant::now() + TIMEOUT;
    let leaders = leaders(admin, searches, deadline).await;
    let mut budget = BYTES_MAX;
    for _ in 0..ROUNDS_MAX {
        let requests = requests(searches, &leaders, &mut budget);
        if requests.is_empty() || Instant::now() >= deadline {
            return;
        }
        let fetches = requests.iter().map(|(leader, request)| fetch(admin, *leader, request, deadline));
        for topic in join_all(fetches).await.into_iter().flatten().flat_map(|response| response.responses) {
            for data in &topic.partitions {
                let partition = TopicPartition::new(topic.topic.clone(), data.partition_index);
                if let Some(search) = searches.get_mut(&partition) {
                    search.handle_fetched(data);
                }
            }
        }
    }
}

/// The leaders of the partitions that the user may read. A refused fetch would be a line in the broker's log each time.
async fn leaders(admin: &Admin, searches: &Searches, deadline: Instant) -> HashMap<TopicPartition, i32> {
    let names: BTreeSet<&KafkaString> = searches.keys().map(|partition| &partition.topic).collect();
    let mut request = MetadataRequest {
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..MetadataRequest::default()
    };
    let topic = |name: &KafkaString| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() };
    request.topics = Some(names.into_iter().map(topic).collect());
    let options = CallOptions {
        versions: Versions::new(8, i16::MAX),
        deadline: Some(deadline),
        ..CallOptions::default()
    };
    let response = admin.client().call(&Target::Any, options, |_| request.clone(), |_| ErrorCode::None).await;
    let mut leaders = HashMap::new();
    for topic in response.map(|response| response.topics).unwrap_or_default() {
        let Some(name) = topic.name.filter(|_| topic.topic_authorized_operations & READ != 0) else {
            continue;
        };
        for partition in topic.partitions.iter().filter(|partition| partition.leader_id >= 0) {
            leaders.insert(TopicPartition::new(name.clone(), partition.partition_index), partition.leader_id);
        }
    }
    leaders
}

/// The next request for each leader, with the fetches that fit the budget.
fn requests(
    searches: &Searches,
    leaders: &HashMap<TopicPartition, i32>,
    budget: &mut i32,
) -> BTreeMap<i32, FetchRequest> {
    let mut requests = BTreeMap::new();
    for (partition, search) in searches {
        let fetch = search.next_fetch().filter(|(_, bytes)| bytes <= budget);
        let (Some((fetch_offset, bytes)), Some(leader)) = (fetch, leaders.get(partition)) else { continue };
        *budget -= bytes;
        let request = requests.entry(*leader).or_insert_with(|| FetchRequest {
            isolation_level: IsolationLevel::ReadCommitted as i8,
            ..FetchRequest::default()
        });
        let part = FetchPartition {
            partition: partition.partition,
            fetch_offset,
            partition_max_bytes: bytes,
            ..FetchPartition::default()
        };
        match request.topics.last_mut().filter(|topic| topic.topic == partition.topic) {
            Some(topic) => topic.partitions.push(part),
            None => request.topics.push(FetchTopic {
                topic: partition.topic.clone(),
                partitions: vec![part],
                ..FetchTopic::default()
            }),
        }
    }
    requests
}

async fn fetch(
    admin: &Admin,
    leader: i32,
    request: &FetchRequest,
    deadline: Instant,
) -> Option<FetchResponse> {
    let options =
        CallOptions { versions: FETCH_VERSIONS, deadline: Some(deadline), ..CallOptions::default() };
    admin.client().call(&Target::Broker(leader), options, |_| request.clone(), |_| ErrorCode::None).await.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fetches_stay_within_the_budget() {
        let partitions = || (0..10).map(|index| TopicPartition::new("orders", index));
        let searches = partitions().map(|partition| (partition, TailSearch::new([5].into(), 9))).collect();
        let leaders = partitions().skip(1).zip([1, 2].into_iter().cycle()).collect();
        let asked = |request: &FetchRequest| -> Vec<i32> {
            request.topics[0].partitions.iter().map(|part| part.partition).collect()
        };
        let requests = requests(&searches, &leaders, &mut 1000);
        assert_eq!(requests.values().map(asked).collect::<Vec<_>>(), [vec![1, 3], vec![2]]);
    }
}
