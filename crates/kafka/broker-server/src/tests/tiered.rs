//! Requests for remote records, on a node with a store in memory. The test runs the steps of the thread.

use std::rc::Rc;
use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::internode::{Asked, Line, Peer, Peers};
use ottla_broker::remote::tasks::{Worker, run_downloads};
use ottla_broker::remote::tier::PartitionTier;
use ottla_broker::remote::{Action, RemoteSettings, RemoteTier};
use ottla_broker::testing::{NODE, NOW, Rig, TOPIC, TOPIC_ID, batch_at, partition_record};
use ottla_controller::image::{MetadataLoader, Provenance};
use ottla_io::{Clock, Disk};
use ottla_object_stores::StoreSettings;
use ottla_record::{BatchSettings, Batches, Offset, Timestamp};
use ottla_tiered::{Copier, METADATA_TOPIC, note_copies};
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use ottla_wire::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::config::ConfigRecord;
use ottla_wire::metadata::topic::TopicRecord;
use ottla_wire::{ErrorCode, Uuid};
use tokio::task::{LocalSet, spawn_local};

use crate::testing::answer;

const CONFIG: &str = "ottla.remote.storage=/store\nrlmm.config.remote.log.metadata.topic.num.partitions=1\n";

/// The node as its own peer.
struct Itself(Arc<Broker>);

impl Peers for Itself {
    fn ask(&self, _: Peer, _: u32, request: RequestBody) -> Asked {
        let broker = Arc::clone(&self.0);
        Box::pin(async move { Ok(answer(&broker, request).await) })
    }

    fn line(self: Arc<Self>, _: i32) -> Box<dyn Line> {
        unreachable!("the node follows no partition")
    }
}

/// Gives the node its store, a tiered topic, and the metadata topic. Nothing of that is read yet.
fn start(rig: &Rig, store: Option<&RemoteTier>) -> Rc<Worker> {
    let settings = RemoteSettings::of(&rig.broker.config).unwrap().unwrap();
    let settings = RemoteSettings { store: StoreSettings::memory(), ..settings };
    let (disk, clock): (Arc<dyn Disk>, Arc<dyn Clock>) =
        (Arc::new(rig.disk.clone()), Arc::clone(&rig.broker.clock));
    let mut remote = RemoteTier::open(settings, rig.partitions(), &disk, &clock).unwrap();
    remote.store = store.map_or(remote.store, |former| former.store.clone());
    let remote = Arc::new(remote);
    rig.partitions().set_remote(Arc::clone(&remote));

    let mut records = Vec::<MetadataRecord>::new();
    for (name, topic_id) in [(TOPIC, TOPIC_ID), (METADATA_TOPIC, Uuid::from_halves(2, 2))] {
        records.push(TopicRecord { name: name.into(), topic_id, ..TopicRecord::default() }.into());
        records.push(partition_record(topic_id, 0).into());
    }
    let of_topic = |topic: &str, name: &str, value: &str| {
        ConfigRecord {
            resource_type: 2,
            resource_name: topic.into(),
            name: name.into(),
            value: Some(value.into()),
            ..Default::default()
        }
        .into()
    };
    records.extend([
        of_topic(TOPIC, "remote.storage.enable", "true"),
        of_topic(TOPIC, "local.retention.bytes", "1"),
        of_topic(METADATA_TOPIC, "flush.messages", "1"),
    ]);
    let mut loader = MetadataLoader::new();
    for (offset, record) in (0..).map(Offset).zip(&records) {
        loader.replay(Provenance { offset, ..Provenance::NONE }, record).unwrap();
    }
    let delta = loader.publish().unwrap();
    rig.partitions().apply(&delta);
    rig.broker.metadata.publish(delta.image);
    Worker::new(Arc::clone(&rig.broker), remote, Arc::new(Itself(Arc::clone(&rig.broker))))
}

async fn read_metadata(rig: &Rig, worker: &Rc<Worker>) {
    worker.watch_metadata_topic(false).await;
    let (reader, downloader) = (Rc::clone(worker), Rc::clone(worker));
    spawn_local(async move { reader.read_from(NODE).await });
    spawn_local(async move { run_downloads(&downloader).await });
    worker.read_to_end(rig.partition(0).remote_id()).await.unwrap();
}

/// Offsets 0 to 9 and 10 to 19 are remote, 20 to 29 local. Each batch is a millisecond younger than the one before.
async fn tiered() -> (Rig, Rc<Worker>) {
    let rig = Rig::with_config(CONFIG);
    let (worker, partition) = (start(&rig, None), rig.partition(0));
    read_metadata(&rig, &worker).await;
    for number in 0..3 {
        partition.with_log(|log| log.roll(NOW)).unwrap();
        rig.append_batch(0, &batch_at(10, Timestamp(NOW.0 + number), BatchSettings::default()));
    }
    rig.partitions().run_all_tasks();
    let tier = PartitionTier::new(&worker, Action::Copy, TOPIC.into(), partition.remote_id());
    let mut copier = Copier::default();
    while Box::pin(copier.copy_next(&tier)).await.unwrap().is_some() {}
    partition.with_log(|log| note_copies(log, &worker.remote.segments(&partition).unwrap()));
    rig.partitions().run_all_tasks();
    assert_eq!(partition.with_log(|log| (log.log_start_offset().0, log.local_start_offset().0)), (0, 20));
    (rig, worker)
}

async fn fetch(rig: &Rig, offset: i64) -> PartitionData {
    fetch_within(rig, offset, 0).await
}

async fn fetch_within(rig: &Rig, fetch_offset: i64, max_wait_ms: i32) -> PartitionData {
    let partitions =
        vec![FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..FetchPartition::default() }];
    let topics = vec![FetchTopic { topic_id: TOPIC_ID, partitions, ..FetchTopic::default() }];
    let request = FetchRequest { min_bytes: 1, max_wait_ms, topics, ..FetchRequest::default() };
    let ResponseBody::Fetch(mut response) = answer(&rig.broker, request.into()).await else {
        panic!("no fetch")
    };
    response.responses.remove(0).partitions.remove(0)
}

async fn fetched_base_offsets(rig: &Rig, offset: i64) -> Vec<i64> {
    let records = fetch(rig, offset).await.records.unwrap_or_default();
    Batches::new(&records).map(|batch| batch.unwrap().base_offset.0).collect()
}

/// A node that has a value for each metric of tiered storage.
pub(crate) fn after_a_remote_read() -> Rig {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    let read = async {
        let (rig, _worker) = tiered().await;
        fetch(&rig, 0).await;
        rig
    };
    LocalSet::new().block_on(&runtime, Box::pin(read))
}

async fn offset_at(rig: &Rig, timestamp: i64) -> i64 {
    let partitions = vec![ListOffsetsPartition { timestamp, ..ListOffsetsPartition::default() }];
    let topics = vec![ListOffsetsTopic { name: TOPIC.into(), partitions, ..ListOffsetsTopic::default() }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..ListOffsetsRequest::default() };
    let ResponseBody::ListOffsets(response) = answer(&rig.broker, request.into()).await else {
        panic!("no offsets")
    };
    response.topics[0].partitions[0].offset
}

#[tokio::test(start_paused = true)]
async fn fetch_without_max_wait_waits_for_the_store() {
    let test = async {
        let (rig, _worker) = tiered().await;
        for (offset, base_offset) in [(0, 0), (15, 10), (20, 20)] {
            assert_eq!(fetched_base_offsets(&rig, offset).await, [base_offset]);
        }
    };
    Box::pin(LocalSet::new().run_until(test)).await;
}

#[tokio::test(start_paused = true)]
async fn offsets_in_both_tiers() {
    let test = async {
        let (rig, _worker) = tiered().await;
        for (timestamp, offset) in
            [(-2, 0), (-4, 20), (-5, 19), (-6, 20), (NOW.0 + 1, 10), (NOW.0 + 2, 20), (NOW.0 + 3, -1)]
        {
            assert_eq!(offset_at(&rig, timestamp).await, offset, "{timestamp}");
        }
    };
    Box::pin(LocalSet::new().run_until(test)).await;
}

#[tokio::test(start_paused = true)]
async fn missing_object_is_named_and_not_out_of_range() {
    let test = async {
        let (rig, worker) = tiered().await;
        let objects = worker.remote.store.list("").await.unwrap();
        let (key, _) = objects
            .iter()
            .find(|(key, _)| key.contains("/00000000000000000000-") && key.ends_with(".log"))
            .unwrap();
        worker.remote.store.delete(key).await.unwrap();
        assert_eq!(fetch(&rig, 0).await.error_code, ErrorCode::KafkaStorageError.number());
        let message = worker.remote.problems().remove(0).message;
        assert!(
            message.starts_with("offsets 0 to 9 of topic-0 cannot be read") && message.contains(key.as_str()),
            "{message}"
        );
        assert_eq!(fetched_base_offsets(&rig, 10).await, [10]);
    };
    Box::pin(LocalSet::new().run_until(test)).await;
}

#[tokio::test(start_paused = true)]
async fn remote_records_after_a_power_loss() {
    let (rig, worker) = Box::pin(LocalSet::new().run_until(tiered())).await;
    let test = async {
        let rig = Rig::on(rig.disk.crash(3), rig.clock.clone(), CONFIG);
        rig.partitions().run_all_tasks();
        let worker = start(&rig, Some(&worker.remote));
        assert_eq!(fetch(&rig, 0).await.error_code, ErrorCode::ReplicaNotAvailable.number());
        read_metadata(&rig, &worker).await;
        assert_eq!(fetched_base_offsets(&rig, 0).await, [0]);
    };
    Box::pin(LocalSet::new().run_until(test)).await;
}

#[tokio::test(start_paused = true)]
async fn compaction_as_the_new_default_leaves_the_remote_part() {
    let test = async {
        let (rig, _worker) = tiered().await;
        let changed = Rig::with_config(&format!("{CONFIG}log.cleanup.policy=compact\n"));
        rig.partitions().configure(Arc::clone(&changed.broker.config), &rig.broker.metadata.image());
        assert_eq!(fetched_base_offsets(&rig, 0).await, [0]);
    };
    Box::pin(LocalSet::new().run_until(test)).await;
}

/// The paused clock only moves while all tasks wait.
#[tokio::test(start_paused = true)]
async fn fetch_rests_while_remote_records_cannot_be_read() {
    let test = async {
        let (rig, worker) = tiered().await;
        for (key, _) in worker.remote.store.list("").await.unwrap() {
            worker.remote.store.delete(&key).await.unwrap();
        }
        let began = tokio::time::Instant::now();
        assert_eq!(fetch_within(&rig, 0, 700).await.error_code, ErrorCode::KafkaStorageError.number());
        assert_eq!(began.elapsed().as_millis() / 100, 7);
    };
    Box::pin(LocalSet::new().run_until(test)).await;
}
