//! Tests of one node on a simulated disk; those of three nodes are in `cluster`.

mod busy;
mod cluster;

use std::path::Path;
use std::time::Duration;

use ottla_controller::features::{KRAFT_VERSION, METADATA_VERSION};
use ottla_controller::image::{MetadataDelta, MetadataImage};
use ottla_io::Disk;
use ottla_io::sim::{Failure, Fault, FaultRule, Operation};
use ottla_wire::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use ottla_wire::api::list_partition_reassignments::ListPartitionReassignmentsRequest;
use ottla_wire::api::unregister_broker::UnregisterBrokerRequest;
use ottla_wire::control::ControlRecord;
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use tokio::sync::watch;

use super::framing::BatchRecords;
use super::snapshot::{SnapshotReader, list_snapshots};
use super::start::{StartMetadataError, spawn};
use crate::metadata::follower::MetadataPublisher;
use crate::metadata::testing::{Recorder, Rig, Running};
use crate::registration::MisplacedReplica;

#[test]
fn new_cluster_has_features_and_broker() {
    let rig = Rig::new("");
    let running = rig.start().unwrap();
    let image = running.cache.image();
    assert_eq!(image.features().all_levels()[METADATA_VERSION], 30);
    let broker = image.cluster().broker(1).unwrap();
    assert!(!broker.fenced && broker.epoch == running.handle.broker_epoch(), "{broker:?}");
    assert_eq!(broker.listeners["PLAINTEXT"].port, 9092);
    assert_eq!(broker.directories.len(), 1);
    assert!(image.cluster().controllers.contains_key(&1));
    let status = running.cache.quorum();
    assert_eq!((status.epoch.0, status.high_watermark.0), (1, image.provenance.offset.0 + 1));
    running.stop();
}

#[test]
fn change_is_published_before_the_response() {
    let rig = Rig::new("");
    let recorder = Recorder::default();
    let running = rig.start_with(vec![Box::new(recorder.clone())]).unwrap();
    assert_eq!(running.create("a"), Ok(0));
    assert_eq!(*recorder.created.lock().unwrap(), ["a"]);
    assert_eq!(running.create("a"), Ok(36));
    let image = running.cache.image();
    let topic = image.topics().topic_by_name("a").unwrap();
    assert_eq!(topic.partitions[&1].leader, 1);
    running.stop();
}

#[test]
fn restart_keeps_topics_and_starts_a_new_epoch() {
    let rig = Rig::new("");
    let running = rig.start().unwrap();
    running.create("a").unwrap();
    running.create("b").unwrap();
    let before = running.cache.image();
    running.stop();
    let recorder = Recorder::default();
    let running = rig.start_with(vec![Box::new(recorder.clone())]).unwrap();
    assert_eq!(*recorder.created.lock().unwrap(), ["a", "b"]);
    assert_eq!(running.cache.quorum().epoch.0, 2);
    let after = running.cache.image();
    assert_eq!(after.topics().topic_id("a"), before.topics().topic_id("a"));
    let partition = &after.topics().topic_by_name("a").unwrap().partitions[&0];
    assert_eq!(partition.leader, 1);
    assert!(partition.leader_epoch > before.topics().topic_by_name("a").unwrap().partitions[&0].leader_epoch);
    running.stop();
}

#[test]
fn election_of_an_only_voter_syncs_the_directory_once() {
    let rig = Rig::new("");
    rig.start().unwrap().stop();
    let before = rig.disk.counters();
    let metadata = rig.open().unwrap();
    let after = rig.disk.counters();
    let syncs = (after.syncs - before.syncs, after.directory_syncs - before.directory_syncs);
    // Recovery syncs the log and a producer snapshot, the election its file and the log.
    assert_eq!(syncs, (4, 1));
    drop(metadata);
}

/// Until the metadata log is closed, its leader epochs are only in its records.
#[test]
fn epoch_grows_after_a_power_loss() {
    let rig = Rig::new("");
    rig.start().unwrap().stop();
    let running = rig.start().unwrap();
    assert_eq!(running.create("a"), Ok(0));
    rig.disk.cut_power_after(0);
    running.abandon();
    let again = rig.on(rig.disk.crash(0));
    let running = again.start().unwrap();
    assert_eq!((running.cache.quorum().epoch.0, running.topic_names()), (3, vec!["a".to_owned()]));
    running.stop();
}

#[test]
fn simultaneous_requests_share_syncs() {
    let rig = Rig::new("");
    let running = rig.start().unwrap();
    let before = rig.disk.counters().syncs;
    let requests = (0..100).map(|number| {
        let name = format!("topic-{number}");
        running.handle.create_topics(crate::metadata::testing::create_topics(&name))
    });
    let answers = running.wait(futures_util::future::join_all(requests));
    assert!(answers.iter().all(|answer| answer.as_ref().unwrap().topics[0].error_code == 0));
    let syncs = rig.disk.counters().syncs - before;
    assert!(syncs < 100, "{syncs} syncs for 100 requests");
    running.stop();
}

#[test]
fn bootstrap_level_matters_only_for_an_empty_log() {
    let rig = Rig::new("");
    rig.start().unwrap().stop();
    rig.begin_at(1);
    let running = rig.start().unwrap();
    assert_eq!(running.cache.image().features().all_levels()[METADATA_VERSION], 30);
    running.stop();

    let rig = Rig::new("");
    rig.begin_at(1);
    let error = rig.start().err().map(|error| error.to_string()).unwrap();
    assert!(error.ends_with("specifies metadata.version 1: expected 7 to 34"), "{error}");
}

/// Cuts the power after each number of writes. Topics with a response must survive.
#[test]
fn crash_loses_no_acknowledged_topic() {
    for changes in 0..60 {
        let rig = Rig::new("");
        let running = rig.start().unwrap();
        rig.disk.cut_power_after(changes);
        let names = (0..20).map(|number| format!("topic-{number:02}"));
        let answered: Vec<String> = names.take_while(|name| running.create(name).is_ok()).collect();
        running.abandon();
        let again = rig.on(rig.disk.crash(changes));
        let running = again.start().unwrap();
        let found = running.topic_names();
        assert!(
            found.starts_with(&answered),
            "power cut after {changes} changes: {answered:?} became {found:?}"
        );
        // The last request may have no response but take effect.
        assert!(found.len() <= answered.len() + 1, "{answered:?} became {found:?}");
        running.stop();
    }
}

#[test]
fn power_cut_during_the_first_start() {
    let changes = {
        let rig = Rig::new("");
        let before = rig.disk.counters().changes();
        rig.start().unwrap().stop();
        rig.disk.counters().changes() - before
    };
    for cut in 0..changes {
        let rig = Rig::new("");
        rig.disk.cut_power_after(cut);
        if let Ok(running) = rig.start() {
            running.abandon();
        }
        let again = rig.on(rig.disk.crash(cut));
        let running = again.start().unwrap_or_else(|error| panic!("cut after {cut} changes: {error}"));
        assert_eq!(running.create("a"), Ok(0), "cut after {cut} changes");
        assert_eq!(running.cache.image().features().all_levels()[METADATA_VERSION], 30);
        running.stop();
    }
}

#[test]
fn failed_sync_is_a_failure_of_the_node() {
    let rig = Rig::new("");
    let running = rig.start().unwrap();
    running.create("a").unwrap();
    rig.disk.add_fault(FaultRule::always(
        Operation::Sync,
        ".log",
        Fault::FailAndForget(Failure::InputOutput),
    ));
    assert!(running.create("b").is_err());
    let cause = running.wait(running.handle.failed());
    assert!(cause.contains("the metadata log failed") && cause.contains(".log"), "{cause}");
    assert!(running.create("c").is_err());
    assert_eq!(running.topic_names(), ["a"]);
    running.abandon();
}

#[test]
fn idle_node_survives_a_full_volume() {
    let rig = Rig::new("metadata.max.idle.interval.ms=500");
    let running = rig.start().unwrap();
    let idle = || {
        rig.clock.advance(Duration::from_secs(1));
        // Timeouts are processed before the second response.
        let nothing = ListPartitionReassignmentsRequest::default;
        (0..2).all(|_| running.wait(running.handle.ask(nothing(), 0)).is_ok())
    };
    rig.disk.set_capacity(Some(0));
    let before = running.cache.quorum().high_watermark;
    assert!(idle());
    assert_eq!(running.cache.quorum().high_watermark, before);
    rig.disk.set_capacity(None);
    assert!(idle());
    assert_eq!(running.cache.quorum().high_watermark, before + 1);
    running.stop();
}

/// The volume is full during the first write, and has room for the retry.
#[test]
fn full_volume_delays_a_change() {
    let rig = Rig::new("");
    let running = rig.start().unwrap();
    rig.disk.add_fault(FaultRule::once(Operation::Write, ".log", Fault::Fail(Failure::NoSpace)));
    assert_eq!(running.create("a"), Ok(0));
    assert_eq!(running.create("b"), Ok(0));
    running.stop();
    let running = rig.start().unwrap();
    assert_eq!(running.topic_names().len(), 2);
    running.stop();
}

#[test]
fn snapshots_replace_old_records() {
    let rig = Rig::new(
        "metadata.log.max.record.bytes.between.snapshots=10000\nmetadata.max.retention.bytes=60000\n\
         internal.metadata.log.segment.bytes=40000",
    );
    let topic = |image: &MetadataImage| image.topics().topic_id("topic-007");
    let mut before = None;
    // A stopping node finishes its snapshot, so each run leaves one.
    for start in 0..5 {
        let running = rig.start().unwrap();
        for number in start * 50..(start + 1) * 50 {
            running.create(&format!("topic-{number:03}")).unwrap();
        }
        before = topic(&running.cache.image());
        running.stop();
    }
    let snapshots = list_snapshots(&rig.disk, &rig.metadata_dir()).unwrap();
    assert!((1..20).contains(&snapshots.len()), "{snapshots:?}");
    assert!(snapshots[0].id.end_offset.0 > 0, "the first snapshot was deleted: {snapshots:?}");
    let first_segment = rig.metadata_dir().join("00000000000000000000.log");
    assert!(!rig.disk.exists(&first_segment).unwrap(), "the first segment was deleted");

    let running = rig.start().unwrap();
    let after = running.cache.image();
    assert_eq!(after.topics().len(), 250);
    assert_eq!(topic(&after), before);
    running.stop();
}

#[test]
fn snapshot_may_be_larger_than_a_batch() {
    let rig = Rig::new("metadata.log.max.record.bytes.between.snapshots=1000");
    let running = rig.start().unwrap();
    for half in ["a", "b"] {
        let subscription = |number: i32| {
            let name = KafkaString::from_static("metrics");
            let value = Some(KafkaString::from("m".repeat(32_767)));
            AlterConfigsResource {
                resource_type: 16,
                resource_name: KafkaString::from(format!("{half}{number}")),
                configs: vec![AlterableConfig { name, value, ..AlterableConfig::default() }],
                ..AlterConfigsResource::default()
            }
        };
        let request = IncrementalAlterConfigsRequest {
            resources: (0..130).map(subscription).collect(),
            ..Default::default()
        };
        let responses = running.wait(running.handle.ask(request, 1)).unwrap().responses;
        assert!(responses.iter().all(|response| response.error_code == 0), "{:?}", responses[0]);
    }
    running.stop();
    rig.start().unwrap().stop();
    let newest = list_snapshots(&rig.disk, &rig.metadata_dir()).unwrap().pop().unwrap();
    assert!(newest.len > 8 << 20, "{newest:?}");
}

#[test]
fn dynamic_configuration_is_applied() {
    let rig = Rig::new("");
    let running = rig.start().unwrap();
    assert_eq!(running.config.current().keys.cleaner.log_cleaner_threads, 1);
    let config = AlterableConfig {
        name: KafkaString::from("log.cleaner.threads"),
        value: Some(KafkaString::from("2")),
        ..AlterableConfig::default()
    };
    let resource = AlterConfigsResource { resource_type: 4, configs: vec![config], ..Default::default() };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let response = running.wait(running.handle.ask(request, 1));
    let response = response.unwrap();
    assert_eq!(response.responses[0].error_code, 0, "{response:?}");
    assert_eq!(running.config.current().keys.cleaner.log_cleaner_threads, 2);
    running.stop();

    let running = rig.start().unwrap();
    assert_eq!(running.config.current().keys.cleaner.log_cleaner_threads, 2);
    running.stop();
}

/// A publisher that cordons all log directories once there is a topic.
struct CordonAll(Vec<Uuid>, bool);

impl MetadataPublisher for CordonAll {
    fn apply(&mut self, delta: &MetadataDelta) {
        self.1 = !delta.image.topics().is_empty();
    }

    fn cordoned_directories(&self) -> Option<Vec<Uuid>> {
        Some(if self.1 { self.0.clone() } else { Vec::new() })
    }
}

#[test]
fn directories_are_cordoned_before_the_response() {
    let rig = Rig::new("");
    let directories = rig.options().storage.directories.values().copied().collect();
    let running = rig.start_with(vec![Box::new(CordonAll(directories, false))]).unwrap();
    assert_eq!(running.create("a"), Ok(0));
    assert_eq!(running.create("b"), Ok(ErrorCode::InvalidReplicationFactor.number()));
    running.stop();
}

#[test]
fn static_quorum_writes_the_same_state_as_kafka() {
    let rig = Rig::new("controller.quorum.voters=1@localhost:9093");
    let running = rig.start().unwrap();
    assert_eq!(running.create("a"), Ok(0));
    running.stop();
    let state = rig.disk.read(&rig.metadata_dir().join("quorum-state"), 1000).unwrap();
    assert_eq!(
        String::from_utf8(state).unwrap(),
        r#"{"clusterId":"","leaderId":1,"leaderEpoch":1,"votedId":-1,"appliedOffset":0,"currentVoters":[{"voterId":1}],"data_version":0}"#
    );
}

/// The cluster was formatted with static voters, but the new configuration has none. It must not need formatting.
#[test]
fn missing_static_voters_are_named_in_the_error() {
    let mut rig = Rig::new("controller.quorum.voters=1@localhost:9093");
    rig.start().unwrap().stop();
    let original = std::mem::replace(&mut rig.written, Rig::unformatted("").written);
    let error = rig.start().err().map(|error| error.to_string()).unwrap();
    assert!(error.ends_with("set controller.quorum.voters=1@localhost:9093"), "{error}");
    rig.written = original;
    rig.start().unwrap().stop();
}

/// Two of the levels that `kafka-features upgrade --release-version` requests.
const LATEST_LEVELS: [(&str, i16); 2] = [(KRAFT_VERSION, 1), (METADATA_VERSION, 30)];

fn levels(running: &Running) -> [i16; 2] {
    let metadata_version = running.cache.image().features().metadata_version().unwrap();
    [running.cache.quorum().kraft_version, metadata_version.level()]
}

#[test]
fn upgrade_from_static_to_dynamic_quorum() {
    let rig = Rig::new(
        "controller.quorum.voters=1@localhost:9093\nmetadata.log.max.record.bytes.between.snapshots=1000",
    );
    rig.begin_at(20);
    let running = rig.start().unwrap();
    assert_eq!(levels(&running), [0, 20]);
    assert_eq!(running.update_features(&LATEST_LEVELS), Ok(0));
    running.stop();
    for topic in ["a", "b", "c"] {
        let running = rig.start().unwrap();
        assert_eq!(levels(&running), [1, 30]);
        assert_eq!(running.update_features(&LATEST_LEVELS), Ok(0), "the current levels are accepted");
        assert_eq!(running.create(topic), Ok(0));
        running.stop();
    }
    let snapshot = list_snapshots(&rig.disk, &rig.metadata_dir()).unwrap().pop().unwrap();
    let mut snapshot = SnapshotReader::open(&rig.disk, &rig.metadata_dir(), snapshot.id).unwrap();
    let Some(BatchRecords::Control(first)) = snapshot.next_batch().unwrap() else {
        panic!("no control batch")
    };
    assert!(
        matches!(first[..], [_, ControlRecord::KraftVersion(_), ControlRecord::KraftVoters(_)]),
        "{first:?}"
    );
}

#[test]
fn power_cut_during_upgrade_to_dynamic_quorum() {
    for cut in 0.. {
        let rig = Rig::new("controller.quorum.voters=1@localhost:9093");
        rig.begin_at(20);
        let running = rig.start().unwrap();
        rig.disk.cut_power_after(cut);
        let answered = running.update_features(&LATEST_LEVELS);
        let was_off = rig.disk.is_off();
        running.abandon();
        let running = rig.on(rig.disk.crash(cut)).start().unwrap();
        assert!(answered.is_err() || levels(&running) == [1, 30], "cut after {cut} changes");
        assert_eq!(running.update_features(&LATEST_LEVELS), Ok(0), "cut after {cut} changes");
        assert_eq!(levels(&running), [1, 30]);
        running.stop();
        if !was_off {
            break;
        }
    }
}

#[test]
fn locked_directory_is_refused() {
    let rig = Rig::new("");
    let metadata = rig.open().unwrap_or_else(|error| panic!("{error}"));
    assert!(
        matches!(rig.open(), Err(StartMetadataError::Locked(path)) if path == Path::new("/data/one/.lock"))
    );
    drop(metadata);
    assert!(rig.open().is_ok());
}

/// A publisher that reports each new replica in another directory than the metadata.
struct MisplaceAll {
    directory: Uuid,
    found: Vec<MisplacedReplica>,
}

impl MetadataPublisher for MisplaceAll {
    fn apply(&mut self, delta: &MetadataDelta) {
        for change in delta.changed_partitions() {
            if change.current.directory(1) != Some(self.directory) {
                let (directory, topic_id) = (self.directory, change.topic.id);
                self.found.push(MisplacedReplica { directory, topic_id, partition: change.partition });
            }
        }
    }

    fn take_misplaced(&mut self) -> Vec<MisplacedReplica> {
        std::mem::take(&mut self.found)
    }
}

#[test]
fn misplaced_replicas_are_reported() {
    let rig = Rig::new("");
    let directory = Uuid::from_halves(7, 7);
    let running = rig.start_with(vec![Box::new(MisplaceAll { directory, found: Vec::new() })]).unwrap();
    running.create("a").unwrap();
    running.wait_for_registration();
    let image = running.cache.image();
    let partitions = &image.topics().topic_by_name("a").unwrap().partitions;
    assert!(partitions.values().all(|partition| partition.directory(1) == Some(directory)), "{partitions:?}");
    running.stop();

    // The broker does not have that directory. The replicas lead again once they are in one that it has.
    let directory = *rig.options().storage.directories.values().next().unwrap();
    let running = rig.start_with(vec![Box::new(MisplaceAll { directory, found: Vec::new() })]).unwrap();
    running.wait_for_registration();
    let image = running.cache.image();
    let partitions = &image.topics().topic_by_name("a").unwrap().partitions;
    assert!(partitions.values().all(|partition| partition.leader == 1), "{partitions:?}");
    running.stop();
}

#[test]
fn node_registers_again_after_upgrade() {
    let static_quorum = "controller.quorum.voters=1@localhost:9093";
    let rig = Rig::new(&format!("{static_quorum}\nlog.dirs=/data/one,/data/two,/data/three"));
    rig.begin_at(14);
    let mut directories: Vec<Uuid> = rig.options().storage.directories.values().copied().collect();
    let running = rig.start().unwrap();
    running.create("a").unwrap();
    let mut fail_one =
        || running.wait(running.handle.fail_directories(directories.pop().into_iter().collect()));
    fail_one().unwrap();
    let image = running.cache.image();
    assert!(
        image.cluster().controllers.is_empty() && image.cluster().broker(1).unwrap().directories.is_empty()
    );

    assert_eq!(running.update_features(&[(METADATA_VERSION, 30)]), Ok(0));
    running.wait_for_registration();
    let image = running.cache.image();
    assert!(image.cluster().controllers.contains_key(&1));
    let broker = image.cluster().broker(1).unwrap();
    assert_eq!((broker.epoch, broker.fenced), (running.handle.broker_epoch(), false));
    assert_eq!(broker.directories.len(), 2);
    assert_eq!(image.topics().topic_by_name("a").unwrap().partitions[&0].leader_epoch.0, 0);
    fail_one().unwrap();
    running.wait_for_registration();
    assert_eq!(running.cache.image().cluster().broker(1).unwrap().directories, directories);
    running.stop();
}

#[test]
fn unregistered_broker_returns_after_restart() {
    let rig = Rig::new("");
    let running = rig.start().unwrap();
    let request = UnregisterBrokerRequest { broker_id: 1, ..UnregisterBrokerRequest::default() };
    assert_eq!(running.wait(running.handle.ask(request, 0)).unwrap().error_code, 0);
    // Each call sends a heartbeat.
    (0..2).for_each(|_| running.wait(running.handle.fail_directories(Vec::new())).unwrap());
    assert_eq!(running.cache.image().cluster().broker(1), None);
    running.stop();
    let running = rig.start().unwrap();
    assert!(running.cache.image().cluster().broker(1).is_some_and(|broker| !broker.fenced));
    running.stop();
}

#[test]
fn panic_of_a_thread_is_a_failure_of_the_node() {
    let failure = watch::Sender::new(None);
    let thread = spawn("a-thread", failure.clone(), || async { panic!("a bug") }).unwrap();
    thread.join().unwrap();
    assert_eq!(failure.borrow().as_deref(), Some("the thread a-thread has panicked"));
}

#[test]
fn damage_in_committed_records_stops_the_start_and_a_torn_end_does_not() {
    for (name, is_clean) in [(b"bbbbb", true), (b"ccccc", false)] {
        let rig = Rig::new("");
        let running = rig.start().unwrap();
        assert_eq!(["aaaaa", "bbbbb", "ccccc"].map(|name| running.create(name)), [Ok(0), Ok(0), Ok(0)]);
        let rig = if is_clean {
            running.stop();
            rig
        } else {
            rig.disk.settle();
            rig.disk.cut_power_after(0);
            running.abandon();
            rig.on(rig.disk.crash(0))
        };
        let path = rig.metadata_dir().join("00000000000000000000.log");
        let sound = rig.disk.read(&path, u64::MAX).unwrap();
        let mut damaged = sound.clone();
        damaged[sound.windows(5).position(|bytes| bytes == name).unwrap()] = b'x';
        rig.disk.replace(&path, &damaged).unwrap();
        assert!(matches!(rig.open(), Err(StartMetadataError::Damaged(_))));
        assert_eq!(rig.disk.read(&path, u64::MAX).unwrap(), damaged);

        rig.disk.replace(&path, &[&sound[..], &sound[..40]].concat()).unwrap();
        let running = rig.start().unwrap();
        assert_eq!(running.topic_names().len(), 3);
        running.stop();
    }
}
