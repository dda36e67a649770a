//! Measures the lag of the groups that this broker coordinates, for its metrics. Other brokers lead most of their partitions, so it asks as
//! a client, and a scrape gets the last result.

mod arrivals;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_broker_server::Node;
use ottla_client::admin::{DescribeTopicsOptions, IsolationLevel, OffsetSpec, TopicSelector};
use ottla_client::{Admin, ClientError, Target, TopicPartition};
use ottla_connect::runtime::ConnectMetrics;
use ottla_console::EmptyTails;
use ottla_service::Sample;
use ottla_wire::KafkaString;
use ottla_wire::api::list_groups::ListGroupsRequest;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

use self::arrivals::Arrivals;

const INTERVAL: Duration = Duration::from_secs(10);

/// After this time a broker that does not answer is left out.
const PATIENCE: Duration = Duration::from_secs(3);

/// Groups whose offsets are fetched at once.
const CHUNK: usize = 1000;

/// Where a group stands in a partition.
struct Position {
    group: KafkaString,
    partition: TopicPartition,
    offset: i64,
    /// The lag of a share group, which has finished some records behind its offset.
    unsettled: Option<i64>,
}

/// Measures from the first scrape on, so that a node without monitoring has no cost.
pub(super) async fn keep_measuring(
    node: &Node,
    connect: impl Fn() -> Result<Admin, String>,
    worker: &ConnectMetrics,
) -> Infallible {
    if !node.config().process_roles.broker {
        pending::<Infallible>().await;
    }
    let (result, last_result) = watch::channel(Vec::new());
    let scrapes = Arc::new(Notify::new());
    let scraped = Arc::clone(&scrapes);
    node.monitor().add_service(Box::new(move || {
        scraped.notify_one();
        last_result.borrow().clone()
    }));
    let (start, mut arrivals, mut admin, mut last_error) = (Instant::now(), Arrivals::default(), None, None);
    scrapes.notified().await;
    loop {
        let measuring = async {
            let admin = admin.insert(admin.clone().map_or_else(&connect, Ok)?);
            let measured = measure(admin, node.config().node_id, worker, &mut arrivals, start).await;
            measured.map_err(|error| error.to_string())
        };
        let measured = measuring.await;
        let error = measured.as_ref().err().cloned();
        if error.is_some() && error != last_error {
            tracing::warn!(error, "consumer group lag is missing from the metrics");
        }
        last_error = error;
        result.send_replace(measured.unwrap_or_default());
        sleep(INTERVAL).await;
    }
}

async fn measure(
    admin: &Admin,
    broker: i32,
    worker: &ConnectMetrics,
    arrivals: &mut Arrivals,
    start: Instant,
) -> Result<Vec<Sample>, ClientError> {
    let admin = &admin.survey(PATIENCE).await?;
    // The ends come second: no offset is then beyond its end.
    let mut positions = positions(admin, broker).await?;
    positions.extend(uncommitted(admin, &worker.sinks()).await?);
    let partitions: BTreeSet<_> = positions.iter().map(|position| position.partition.clone()).collect();
    let (starts, ends) = tokio::join!(
        offsets(admin, &partitions, OffsetSpec::Earliest),
        offsets(admin, &partitions, OffsetSpec::Latest)
    );
    let now = start.elapsed();
    arrivals.record(&partitions, &ends, now);
    for Position { partition, offset, .. } in &mut positions {
        *offset = starts.get(partition).map_or(*offset, |start| *start.max(offset));
    }
    let unread =
        positions.iter().filter_map(|at| Some((&at.partition, at.offset..*ends.get(&at.partition)?)));
    let tails = EmptyTails::find(admin, unread.collect()).await;
    positions
        .iter_mut()
        .filter(|at| tails.contains(&at.partition, at.offset))
        .for_each(|at| at.unsettled = Some(0));
    Ok(samples(&positions, arrivals, now))
}

async fn positions(admin: &Admin, broker: i32) -> Result<Vec<Position>, ClientError> {
    let listed = admin.client().request(&Target::Broker(broker), ListGroupsRequest::default()).await?.groups;
    let ids = |is_share: bool| -> Vec<KafkaString> {
        let chosen = listed.iter().filter(|group| (group.protocol_type == "share") == is_share);
        chosen.map(|group| group.group_id.clone()).collect()
    };
    let mut positions = Vec::new();
    for groups in ids(false).chunks(CHUNK) {
        for (group, offsets) in admin.list_offsets_of_groups(groups).await {
            positions.extend(offsets.into_iter().flatten().filter_map(|(partition, committed)| {
                Some(Position {
                    group: group.clone(),
                    partition,
                    offset: committed.ok()??.offset.0,
                    unsettled: None,
                })
            }));
        }
    }
    let groups = ids(true);
    let found = join_all(groups.iter().map(|group| admin.list_share_group_offsets(group))).await;
    for (group, offsets) in groups.iter().zip(found) {
        positions.extend(offsets.into_iter().flatten().filter_map(|(partition, state)| {
            let state = state.ok()??;
            Some(Position {
                group: group.clone(),
                partition,
                offset: state.start_offset,
                unsettled: state.lag,
            })
        }));
    }
    Ok(positions)
}

/// The starts of the partitions in which sinks have no offset. The coordinator of a sink's group measures the others.
async fn uncommitted(admin: &Admin, sinks: &[(String, Vec<String>)]) -> Result<Vec<Position>, ClientError> {
    if sinks.is_empty() {
        return Ok(Vec::new());
    }
    let selector = |topic: &String| TopicSelector::Name(topic.as_str().into());
    let topics: BTreeSet<&String> = sinks.iter().flat_map(|(_, topics)| topics).collect();
    let topics: Vec<_> = topics.into_iter().map(selector).collect();
    let described = admin.describe_topics(&topics, DescribeTopicsOptions::default()).await?;
    let groups: Vec<KafkaString> = sinks.iter().map(|(group, _)| group.as_str().into()).collect();
    let committed = admin.list_offsets_of_groups(&groups).await;
    let mut positions = Vec::new();
    for (group, (_, topics)) in groups.iter().zip(sinks) {
        let Some(Ok(offsets)) = committed.get(group) else { continue };
        for topic in topics {
            let Some(Ok(found)) = described.get(&selector(topic)) else { continue };
            let all =
                (0..).take(found.partitions.len()).map(|index| TopicPartition::new(topic.as_str(), index));
            let unread = all.filter(|partition| matches!(offsets.get(partition), None | Some(Ok(None))));
            positions.extend(unread.map(|partition| Position {
                group: group.clone(),
                partition,
                offset: 0,
                unsettled: None,
            }));
        }
    }
    Ok(positions)
}

async fn offsets(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
    spec: OffsetSpec,
) -> BTreeMap<TopicPartition, i64> {
    let asked: BTreeMap<_, _> = partitions.iter().map(|partition| (partition.clone(), spec)).collect();
    let found = admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await;
    found.into_iter().filter_map(|(partition, found)| Some((partition, found.ok()?.offset.0))).collect()
}

/// The sum of the records and the longest wait, for each group and topic.
fn samples(positions: &[Position], arrivals: &Arrivals, now: Duration) -> Vec<Sample> {
    let mut lags: BTreeMap<(&str, &str), (i64, Duration)> = BTreeMap::new();
    for Position { group, partition, offset, unsettled } in positions {
        let Some(end) = arrivals.end(partition) else { continue };
        let (sum, longest) = lags.entry((group.as_str(), partition.topic.as_str())).or_default();
        let records = unsettled.unwrap_or(end.saturating_sub(*offset));
        if records > 0 {
            *sum += records;
            *longest = now.saturating_sub(arrivals.time_of(partition, *offset).unwrap_or(now)).max(*longest);
        }
    }
    let mut samples = Vec::new();
    for ((group, topic), (records, wait)) in lags {
        let labels = vec![("group", group.to_owned()), ("topic", topic.to_owned())];
        samples.push(("ottla_group_lag_records", labels.clone(), records as f64));
        samples.push(("ottla_group_lag_seconds", labels, wait.as_secs() as f64));
    }
    samples
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_the_sum_of_records_and_the_longest_wait() {
        let orders = |index| TopicPartition::new("orders", index);
        let (partitions, mut arrivals) = ([orders(0), orders(1)].into(), Arrivals::default());
        arrivals.record(&partitions, &[(orders(0), 5), (orders(1), 5)].into(), Duration::ZERO);
        // The second partition has lost its leader, and keeps its last end.
        arrivals.record(&partitions, &[(orders(0), 9)].into(), Duration::from_secs(40));
        let lag = |offsets: [i64; 2], unsettled| -> Vec<f64> {
            let position = |(index, offset)| Position {
                group: "billing".into(),
                partition: orders(index),
                offset,
                unsettled,
            };
            let positions: Vec<_> = (0..).zip(offsets).map(position).collect();
            samples(&positions, &arrivals, Duration::from_secs(50)).iter().map(|sample| sample.2).collect()
        };
        assert_eq!(lag([5, 2], None), [7.0, 50.0]);
        assert_eq!(lag([5, 5], None), [4.0, 10.0]);
        assert_eq!(lag([9, 6], None), [0.0, 0.0]);
        assert_eq!(lag([5, 2], Some(0)), [0.0, 0.0]);
    }

    #[tokio::test]
    async fn sink_stands_at_the_start_of_partitions_without_an_offset() {
        let server = ottla_testing::TestServer::builder().topic("orders", 2).start().unwrap();
        let admin = Admin::from_properties([("bootstrap.servers", server.bootstrap_servers())]).unwrap();
        let offset = ottla_client::OffsetAndMetadata::new(ottla_record::Offset(0));
        let offsets = [(TopicPartition::new("orders", 0), offset)].into();
        admin.alter_group_offsets(&"connect-half".into(), &offsets).await.unwrap();
        let sink = |group: &str| (group.to_owned(), vec!["orders".to_owned(), "missing".to_owned()]);
        let found = uncommitted(&admin, &[sink("connect-down"), sink("connect-half")]).await.unwrap();
        let found: Vec<_> = found.iter().map(|at| format!("{} {}", at.group, at.partition)).collect();
        assert_eq!(found, ["connect-down orders-0", "connect-down orders-1", "connect-half orders-1"]);
    }
}
