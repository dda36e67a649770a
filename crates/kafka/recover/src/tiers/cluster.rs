//! The requests to the running cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::BytesMut;
use ottla_client::admin::{
    ConfigResource, ConfigResourceType, DescribeClusterOptions, DescribeConfigsOptions,
    DescribeTopicsOptions, HangingTransaction, TopicDescription, TopicSelector,
};
use ottla_client::partitioner::partition_of_key;
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_client::{Admin, TopicPartition};
use ottla_object_stores::StoreSettings;
use ottla_record::Timestamp;
use ottla_tiered::recovery::HeldReport;
use ottla_tiered::report::{TierReport, TieredPartition};
use ottla_tiered::{METADATA_TOPIC, RemoteSegment};
use ottla_wire::remote::RemoteLogRecord;
use ottla_wire::{KafkaString, Uuid};
use tokio::time::{Instant, sleep};

use super::partition::{Relisting, Retention};
use crate::RecoverError;

/// How long the brokers may take without any progress.
const PATIENCE: Duration = Duration::from_secs(60);

/// The time between two looks at the replicas. A fetch that was under way at the first may have raised a follower's start again.
const PAUSE: Duration = Duration::from_secs(1);

/// The topics of a cluster, and where its tiered logs start.
#[derive(Debug, Default)]
pub struct ClusterState {
    pub(super) topics: BTreeMap<KafkaString, Uuid>,
    pub(super) logs: BTreeMap<(KafkaString, i32), TieredPartition>,
    pub(super) retention: BTreeMap<KafkaString, Retention>,
}

impl ClusterState {
    /// Asks the cluster that has these topics.
    ///
    /// # Errors
    ///
    /// If a broker has another store, or cannot take part in a recovery.
    pub async fn describe(
        admin: &Admin,
        topics: &[TopicDescription],
        store: &StoreSettings,
    ) -> Result<Self, RecoverError> {
        let mut state = Self {
            topics: topics.iter().map(|topic| (topic.name.clone(), topic.id)).collect(),
            ..Self::default()
        };
        for (broker, (report, _)) in reports(admin).await? {
            if report.store != *store.to_string() || report.prefix != *store.prefix {
                return Err(RecoverError(format!(
                    "broker {broker} uses the store {}, not {store}; specify that broker's \
                     configuration file",
                    report.store
                )));
            }
            state
                .logs
                .extend(report.partitions.into_iter().map(|log| ((log.topic.clone(), log.partition), log)));
        }
        let mut tiered: Vec<_> = state
            .logs
            .keys()
            .map(|(name, _)| ConfigResource::new(ConfigResourceType::Topic, name.clone()))
            .collect();
        tiered.dedup();
        for (topic, entries) in admin.describe_configs(&tiered, &DescribeConfigsOptions::default()).await {
            let entries = entries.map_err(failed("describe the settings of a topic"))?;
            let limit = |key: &str| {
                entries
                    .iter()
                    .find(|entry| entry.name == key)?
                    .value
                    .as_ref()?
                    .parse()
                    .ok()
                    .filter(|limit| *limit >= 0)
            };
            state
                .retention
                .insert(topic.name, Retention { ms: limit("retention.ms"), bytes: limit("retention.bytes") });
        }
        Ok(state)
    }
}

fn failed<E: std::fmt::Display>(action: &str) -> impl FnOnce(E) -> RecoverError {
    move |error| RecoverError(format!("cannot {action}: {error}"))
}

/// The reports of all live brokers.
async fn reports(admin: &Admin) -> Result<BTreeMap<i32, (TierReport, HeldReport)>, RecoverError> {
    let cluster = admin
        .describe_cluster(DescribeClusterOptions::default())
        .await
        .map_err(failed("describe the cluster"))?;
    let (brokers, mut reports) =
        (cluster.nodes.iter().map(|node| node.id).collect::<Vec<_>>(), BTreeMap::new());
    for (broker, found) in admin.describe_log_dirs_with(&brokers, &TierReport::default().to_fields()).await {
        let fields = found.map_err(failed(&format!("describe the logs of broker {broker}")))?.fields;
        let both = TierReport::within(&fields).zip(HeldReport::within(&fields)).ok_or_else(|| {
            RecoverError(format!(
                "broker {broker} requires ottla.remote.storage, and a release of Ottla that supports \
                 this command"
            ))
        })?;
        reports.insert(broker, both);
    }
    Ok(reports)
}

/// Lists the segments, and waits for all replicas. Returns why some partitions stay held, for another run.
///
/// `list_partitions` is the number that the brokers are configured with. They do not read partitions that were added to the topic.
///
/// # Errors
///
/// If a request fails. Another run goes on.
pub async fn relist(
    admin: &Admin,
    relistings: &[Relisting],
    list_partitions: usize,
) -> Result<Vec<String>, RecoverError> {
    let (all, now) = (relistings.iter().collect::<Vec<_>>(), Timestamp(ottla_io::now_ms()));
    let (mut deadline, mut before) = (Instant::now() + PATIENCE, BTreeSet::new());
    if all.is_empty() {
        return Ok(Vec::new());
    }
    // The brokers create the topic. A producer that asked for it too early would have it created with the defaults.
    while !admin
        .list_topics()
        .await
        .map_err(failed("list the topics"))?
        .iter()
        .any(|topic| topic.name == METADATA_TOPIC)
    {
        if Instant::now() >= deadline {
            return Err(RecoverError(format!(
                "{METADATA_TOPIC} does not exist, or the user is not authorized to describe it; check the \
                 user's ACLs, and run ottla disk to see whether tiered storage is failing"
            )));
        }
        sleep(PAUSE).await;
    }
    // This fails if a topic is missing, whose listed segments the brokers would delete.
    progress(admin, relistings).await?;
    write(admin, &all, list_partitions, |relisting, segment| {
        segment.hold(relisting.offsets.start, now).into()
    })
    .await?;
    deadline = Instant::now() + PATIENCE;
    loop {
        let Progress { ready, obstacles, may_advance } = progress(admin, relistings).await?;
        if ready.len() > before.len() {
            deadline = Instant::now() + PATIENCE;
        }
        if ready == before && (!may_advance || Instant::now() >= deadline) {
            let ready: Vec<_> = ready.into_iter().map(|index| &relistings[index]).collect();
            abort_transactions(admin, &ready).await?;
            write(admin, &ready, list_partitions, |_, segment| vec![segment.release(now)]).await?;
            return Ok(obstacles);
        }
        before = ready;
        sleep(PAUSE).await;
    }
}

async fn write(
    admin: &Admin,
    relistings: &[&Relisting],
    list_partitions: usize,
    records_of: impl Fn(&Relisting, &RemoteSegment) -> Vec<RemoteLogRecord>,
) -> Result<(), RecoverError> {
    let action = format!("write to {METADATA_TOPIC}");
    let defaults = ProducerConfig::from_properties([("bootstrap.servers", "localhost:9092")])
        .map_err(failed(&action))?;
    let producer = Producer::new(ProducerConfig { client: admin.client().config().clone(), ..defaults });
    let count = producer.topic(METADATA_TOPIC).await.map_err(failed(&action))?.partitions.len();
    if count < list_partitions {
        return Err(RecoverError(format!(
            "{METADATA_TOPIC} has {count} partitions, but \
             rlmm.config.remote.log.metadata.topic.num.partitions is {list_partitions}; specify a \
             broker's configuration file"
        )));
    }
    let mut deliveries = Vec::new();
    for relisting in relistings {
        let partition = Some(partition_of_key(&relisting.id.metadata_key(), list_partitions));
        for record in relisting.segments.iter().flat_map(|segment| records_of(relisting, segment)) {
            let mut value = BytesMut::new();
            record.encode(0, &mut value).map_err(failed(&action))?;
            let record = ProducerRecord { partition, ..ProducerRecord::value(METADATA_TOPIC, &value) };
            deliveries.push(producer.send(&record).await.map_err(failed(&action))?);
        }
    }
    for delivery in deliveries {
        delivery.done().await.map_err(failed(&action))?;
    }
    Ok(())
}

#[derive(Default)]
struct Progress {
    /// The relistings that all replicas have adopted, by index.
    ready: BTreeSet<usize>,
    obstacles: Vec<String>,
    /// Whether a live broker has work left.
    may_advance: bool,
}

async fn progress(admin: &Admin, relistings: &[Relisting]) -> Result<Progress, RecoverError> {
    let reports = reports(admin).await?;
    let held = reports.iter().flat_map(|(broker, (_, held))| {
        held.replicas.iter().map(|log| ((*broker, log.topic, log.partition), log))
    });
    let held: BTreeMap<_, _> = held.collect();
    let mut names: Vec<_> =
        relistings.iter().map(|relisting| TopicSelector::Name(relisting.topic.clone())).collect();
    names.dedup();
    let topics = admin
        .describe_topics(&names, DescribeTopicsOptions::default())
        .await
        .map_err(failed("describe the topics"))?;
    let partitions = topics
        .values()
        .flatten()
        .flat_map(|topic| topic.partitions.iter().map(|known| ((topic.id, known.index), known)));
    let (partitions, mut progress) = (partitions.collect::<BTreeMap<_, _>>(), Progress::default());
    for (index, Relisting { topic, id, offsets, .. }) in relistings.iter().enumerate() {
        let name = format!("{topic}-{}", id.index);
        let known = partitions
            .get(&(id.topic, id.index))
            .ok_or_else(|| RecoverError(format!("{name} does not exist")))?;
        let is_late = |broker: &&i32| {
            held.get(&(**broker, id.topic, id.index))
                .is_none_or(|log| log.log_start > offsets.start.0 || log.log_end < offsets.end.0)
        };
        match known.replicas.iter().filter(is_late).map(|broker| (reports.contains_key(broker), broker)).max()
        {
            None => drop(progress.ready.insert(index)),
            Some((false, broker)) => progress.obstacles.push(format!("{name}: broker {broker} is down")),
            Some((true, broker)) => {
                progress.may_advance = true;
                progress.obstacles.push(format!(
                    "{name}: broker {broker} has not loaded the recovered segments; see ottla disk"
                ));
            }
        }
    }
    Ok(progress)
}

/// Aborts the transactions that are open at the end of the store, in partitions that have lost their disks and with them the markers.
/// Other logs have none: a segment is copied only when its transactions are decided.
async fn abort_transactions(admin: &Admin, relistings: &[&Relisting]) -> Result<(), RecoverError> {
    let own = relistings.iter().filter(|relisting| relisting.aborts_transactions);
    let ends: BTreeMap<_, _> =
        own.map(|one| (TopicPartition::new(one.topic.clone(), one.id.index), one.offsets.end)).collect();
    for (partition, producers) in admin.describe_producers(&ends.keys().cloned().collect::<Vec<_>>()).await {
        for producer in producers.map_err(failed("describe the producers"))? {
            if producer.current_transaction_start.is_some_and(|start| start < ends[&partition]) {
                let open = HangingTransaction {
                    partition: partition.clone(),
                    producer_id: producer.producer_id,
                    producer_epoch: producer.producer_epoch as i16,
                    coordinator_epoch: producer.coordinator_epoch.unwrap_or(0),
                };
                admin.abort_transaction(&open).await.map_err(failed("abort a transaction"))?;
            }
        }
    }
    Ok(())
}
