//! Requests for remote records, on a node with a store in memory. The test runs the steps of the thread.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::internode::{Asked, Line, Peer, Peers};
use ottla_broker::remote::tasks::{Worker, run_downloads};
use ottla_broker::remote::tier::PartitionTier;
use ottla_broker::remote::{Action, RemoteSettings, RemoteTier, archive};
use ottla_broker::testing::{NODE, NOW, Rig, TOPIC, TOPIC_ID, batch_at, batch_of, partition_record};
use ottla_controller::image::{MetadataLoader, Provenance};
use ottla_io::{Clock, Disk};
use ottla_object_stores::StoreSettings;
use ottla_record::{
    BatchSettings, Batches, EndTxnMarker, LeaderEpoch, MarkerSettings, Offset, ProducerId, Timestamp,
    TransactionResult,
};
use ottla_tiered::{Copier, METADATA_TOPIC, Tier as _, TierError, expire, note_copies};
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use ottla_wire::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::config::ConfigRecord;
use ottla_wire::metadata::partition::PartitionRecord;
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
    start_with(rig, store, partition_record(TOPIC_ID, 0))
}

fn start_with(rig: &Rig, store: Option<&RemoteTier>, tiered: PartitionRecord) -> Rc<Worker> {
    let settings = RemoteSettings::of(&rig.broker.config).unwrap().unwrap();
    let settings = match settings.store.folder_path() == Some(Path::new("/store")) {
        true => RemoteSettings { store: StoreSettings::memory(), ..settings },
        false => settings,
    };
    let (disk, clock): (Arc<dyn Disk>, Arc<dyn Clock>) =
        (Arc::new(rig.disk.clone()), Arc::clone(&rig.broker.clock));
    let mut remote = RemoteTier::open(settings, rig.partitions(), &disk, &clock).unwrap();
    remote.store = store.map_or(remote.store, |former| former.store.clone());
    let remote = Arc::new(remote);
    rig.partitions().set_remote(Arc::clone(&remote));

    let mut records = Vec::<MetadataRecord>::new();
    for (name, topic_id) in [(TOPIC, TOPIC_ID), (METADATA_TOPIC, Uuid::from_halves(2, 2))] {
        records.push(TopicRecord { name: name.into(), topic_id, ..TopicRecord::default() }.into());
    }
    records.extend([tiered.into(), partition_record(Uuid::from_halves(2, 2), 0).into()]);
    // A partition that was added to the metadata topic changes nothing.
    records.push(partition_record(Uuid::from_halves(2, 2), 1).into());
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
    tiered_with(CONFIG).await
}

async fn tiered_with(config: &str) -> (Rig, Rc<Worker>) {
    let rig = Rig::with_config(config);
    let (worker, partition) = (start(&rig, None), rig.partition(0));
    read_metadata(&rig, &worker).await;
    for number in 0..3 {
        partition.with_log(|log| log.roll(NOW)).unwrap();
        rig.append_batch(0, &batch_at(10, Timestamp(NOW.0 + number), BatchSettings::default()));
    }
    move_rolled(&rig, &worker).await.unwrap();
    assert_eq!(partition.with_log(|log| (log.log_start_offset().0, log.local_start_offset().0)), (0, 20));
    (rig, worker)
}

fn tier(rig: &Rig, worker: &Rc<Worker>) -> PartitionTier {
    PartitionTier::new(worker, Action::Copy, TOPIC.into(), rig.partition(0).remote_id())
}

/// Copies the rolled segments, and applies local retention. Returns the local start.
async fn move_rolled(rig: &Rig, worker: &Rc<Worker>) -> Result<i64, TierError> {
    rig.partitions().run_all_tasks();
    let (tier, partition, mut copier) = (tier(rig, worker), rig.partition(0), Copier::default());
    while Box::pin(copier.copy_next(&tier)).await?.is_some() {}
    partition.with_log(|log| note_copies(log, &tier.segments()));
    rig.partitions().run_all_tasks();
    Ok(partition.with_log(|log| log.local_start_offset().0))
}

/// Begins a segment with ten records of the earliest time.
fn roll(rig: &Rig) {
    rig.partition(0).with_log(|log| log.roll(NOW)).unwrap();
    rig.append(0, 10);
}

/// Starts the node again, after the log of a topic has lost its records from an offset on.
fn after_loss(rig: &Rig, topic: &str, end: i64) -> Rig {
    let partition = rig.partitions().partition(topic, 0).unwrap();
    partition.with_log(|log| log.truncate_to(Offset(end), NOW).map(drop)).unwrap();
    Rig::on(rig.disk.kill(), rig.clock.clone(), CONFIG)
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

#[tokio::test(start_paused = true)]
async fn max_timestamp_is_found_in_either_tier() {
    let test = async {
        let (rig, worker) = tiered().await;
        assert_eq!(offset_at(&rig, -3).await, 20);
        roll(&rig);
        assert_eq!(move_rolled(&rig, &worker).await, Ok(30));
        assert_eq!(offset_at(&rig, -3).await, 20);
    };
    Box::pin(LocalSet::new().run_until(test)).await;
}

#[tokio::test(start_paused = true)]
async fn segments_leave_a_disk_whose_reserve_groups_and_followers_have_used() {
    let test = async {
        let (rig, worker) = tiered().await;
        roll(&rig);
        let other = rig.disk.open(Path::new("/other"), ottla_io::OpenMode::Create).unwrap();
        other.write_all_at(&vec![1; 16 << 20], 0).unwrap();
        let used = rig.disk.used_bytes();
        rig.disk.set_capacity(Some(used + used / 16 / 5));
        assert_eq!(move_rolled(&rig, &worker).await, Ok(30));
    };
    Box::pin(LocalSet::new().run_until(test)).await;
}

#[tokio::test(start_paused = true)]
async fn list_outlasts_cluster_defaults_and_delete_records() {
    let test = async {
        let (rig, _worker) = tiered_with(&format!("{CONFIG}log.retention.bytes=1\n")).await;
        let list = rig.partitions().partition(METADATA_TOPIC, 0).unwrap();
        assert_eq!(list.delete_records_below(-1).unwrap_err().code(), ErrorCode::PolicyViolation);
        assert_eq!(
            list.with_log(|log| (log.config().retention_bytes, log.config().retention_ms)),
            (None, None)
        );
    };
    Box::pin(LocalSet::new().run_until(test)).await;
}

#[tokio::test(start_paused = true)]
async fn lost_list_is_named_and_the_log_start_stays() {
    let (rig, worker) = Box::pin(LocalSet::new().run_until(tiered())).await;
    let test = async {
        let rig = after_loss(&rig, METADATA_TOPIC, 0);
        let worker = start(&rig, Some(&worker.remote));
        read_metadata(&rig, &worker).await;
        Box::pin(expire(&tier(&rig, &worker))).await.unwrap();
        assert_eq!(offset_at(&rig, -2).await, 0);
        Box::pin(archive::report_gap(&tier(&rig, &worker))).await.unwrap();
        let expected =
            "topic-0 cannot serve offsets 0 to 19: __remote_log_metadata-0 no longer lists their segments.";
        assert_eq!(worker.remote.problems()[0].message.as_str(), expected);
    };
    Box::pin(LocalSet::new().run_until(test)).await;
}

#[tokio::test(start_paused = true)]
async fn empty_leader_goes_on_behind_the_store_without_open_transactions() {
    let before = async {
        let (rig, worker) = tiered().await;
        let (producer_id, producer_epoch) = (ProducerId(9), 0);
        let open = BatchSettings {
            producer_id,
            producer_epoch,
            base_sequence: 0,
            is_transactional: true,
            ..Default::default()
        };
        rig.append_batch(0, &batch_of(10, open));
        roll(&rig);
        let settings = MarkerSettings {
            offset: Offset(0),
            timestamp: NOW,
            partition_leader_epoch: LeaderEpoch::NONE,
            producer_id,
            producer_epoch,
        };
        rig.append_marker(
            0,
            EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 }.to_batch(&settings),
        );
        assert_eq!(move_rolled(&rig, &worker).await, Ok(40));
        (rig, worker)
    };
    let (rig, worker) = Box::pin(LocalSet::new().run_until(before)).await;
    let test = async {
        let rig = after_loss(&rig, TOPIC, 0);
        let elected = PartitionRecord { leader_epoch: 1, ..partition_record(TOPIC_ID, 0) };
        let worker = start_with(&rig, Some(&worker.remote), elected);
        assert_eq!(fetch(&rig, 15).await.error_code, ErrorCode::NotLeaderOrFollower.number());
        read_metadata(&rig, &worker).await;
        archive::resume(worker, rig.partition(0)).await;
        rig.append(0, 1);
        assert_eq!(fetched_base_offsets(&rig, 0).await, [0]);
        assert_eq!(fetch(&rig, 41).await.last_stable_offset, 42);
    };
    Box::pin(LocalSet::new().run_until(test)).await;
}

#[tokio::test(start_paused = true)]
async fn bare_mount_point_gets_no_copy_before_or_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let (store, share) = (dir.path().join("store"), dir.path().join("share"));
    let config = CONFIG.replace("/store", store.to_str().unwrap());
    let assert_refused = async |rig: &Rig, worker: &Rc<Worker>| {
        assert!(move_rolled(rig, worker).await.unwrap_err().to_string().contains("not mounted"));
        assert!(tier(rig, worker).delete("object").await.is_err());
        assert_eq!(std::fs::read_dir(&store).unwrap().count(), 0);
    };
    let before = async {
        let (rig, worker) = tiered_with(&config).await;
        std::fs::rename(&store, &share).and_then(|()| std::fs::create_dir(&store)).unwrap();
        roll(&rig);
        assert_refused(&rig, &worker).await;
        rig
    };
    let rig = Box::pin(LocalSet::new().run_until(before)).await;
    let after = async {
        let rig = Rig::on(rig.disk.kill(), rig.clock.clone(), &config);
        let worker = start(&rig, None);
        read_metadata(&rig, &worker).await;
        assert_refused(&rig, &worker).await;
        // The folder of an earlier release has no marker.
        std::fs::remove_dir(share.join(".ottla-store"))
            .and_then(|()| std::fs::rename(&share, &store))
            .unwrap();
        assert_eq!(move_rolled(&rig, &worker).await, Ok(30));
    };
    Box::pin(LocalSet::new().run_until(after)).await;
}
