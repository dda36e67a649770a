//! Starts and stops complete nodes on disks in memory.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

use bytes::BytesMut;
use ottla_broker::testing::NOW;
use ottla_config::{ServerConfig, Written};
use ottla_controller::features::{METADATA_VERSION, MetadataVersion};
use ottla_io::sim::{Operation, SimClock, SimDisk};
use ottla_io::{Disk, OpenMode};
use ottla_log::meta_properties::{MetaProperties, MetaPropertiesVersion};
use ottla_log::paths::CLEAN_SHUTDOWN;
use ottla_quorum::metadata::METADATA_LOG_DIR_NAME;
use ottla_quorum::metadata::testing::{create_topics, to_levels};
use ottla_quorum::storage::{Formatter, random_bytes};
use ottla_record::{BatchBuilder, BatchSettings, Batches, Compressor, NewRecord, Timestamp};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::config::ConfigRecord;

use super::{Node, NodeOptions, StartCheck};

const CONFIG: &str = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
    listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\ncontroller.quorum.voters=1@127.0.0.1:9093\n\
    log.dirs=/data\nnum.network.threads=1\n";

fn start(more: &str) -> (SimDisk, Node) {
    start_at(None, more)
}

/// A node whose directories were formatted for another release than the latest.
fn start_at(release_version: Option<MetadataVersion>, more: &str) -> (SimDisk, Node) {
    let (disk, options) = formatted(release_version, more);
    (disk, Node::start(options).unwrap())
}

fn formatted(release_version: Option<MetadataVersion>, more: &str) -> (SimDisk, NodeOptions) {
    let disk = SimDisk::new(1, &SimClock::new(NOW.0));
    let options = options_on(&disk, more);
    disk.create_dir_all(Path::new("/data")).unwrap();
    let formatter = Formatter::for_config(&options.config, "AAAAAAAAAAAAAAAAAAAAAQ").unwrap();
    let formatter = Formatter { release_version, ..formatter };
    formatter.run(&disk, Timestamp(NOW.0), &mut random_bytes, &mut |_| {}).unwrap();
    (disk, options)
}

fn options_on(disk: &SimDisk, more: &str) -> NodeOptions {
    let file = format!("{CONFIG}{more}");
    let written = Written::from_file("server.properties", file.as_bytes()).unwrap();
    let config = ServerConfig::from_written(&written).unwrap();
    let clock = Arc::new(SimClock::new(NOW.0));
    NodeOptions { written, config, disk: Arc::new(disk.clone()), clock, loggers: Arc::default() }
}

/// Appends a record to the metadata log of a stopped node, as the active controller of its cluster would.
fn append_to_metadata_log(disk: &SimDisk, record: &MetadataRecord) {
    let path = Path::new("/data").join(METADATA_LOG_DIR_NAME).join("00000000000000000000.log");
    let log = disk.read(&path, u64::MAX).unwrap();
    let last = Batches::new(&log).last().unwrap().unwrap();
    let mut value = BytesMut::new();
    record.encode(0, &mut value).unwrap();
    let mut builder = BatchBuilder::new(BatchSettings {
        base_offset: last.last_offset() + 1,
        partition_leader_epoch: last.partition_leader_epoch,
        ..BatchSettings::default()
    });
    builder.append(&NewRecord { timestamp: NOW, value: Some(&value), ..NewRecord::default() }).unwrap();
    let mut bytes = Vec::new();
    builder.build_into(&mut Compressor::new(), &mut bytes).unwrap();
    disk.open(&path, OpenMode::Write).unwrap().write_all_at(&bytes, log.len() as u64).unwrap();
}

/// The contents of all files in a directory and its directories.
fn contents(disk: &SimDisk, dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in disk.list(dir).unwrap() {
        let path = dir.join(&entry.name);
        match disk.read(&path, u64::MAX) {
            Ok(bytes) => drop(found.insert(path.display().to_string(), bytes)),
            Err(_) => found.extend(contents(disk, &path)),
        }
    }
    found
}

#[test]
fn empty_listeners_open_no_ports() {
    let (_disk, node) = start("ottla.metrics.listener=\nottla.probes.listener=\n");
    assert_eq!(node.metrics_address(), None);
    node.shutdown();
}

#[test]
fn unfinished_metrics_request_does_not_delay_shutdown() {
    let (_disk, node) = start("ottla.metrics.listener=127.0.0.1:0\n");
    let address = node.metrics_address().unwrap();
    let mut endless = TcpStream::connect(address).unwrap();
    endless.write_all(b"GET /metrics HTTP/1.1\r\nHost: ").unwrap();
    // Once a later request has its response, the node has accepted the endless one, too.
    let mut other = TcpStream::connect(address).unwrap();
    other.write_all(b"GET /metrics HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n").unwrap();
    let mut response = String::new();
    other.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200") && response.contains("kafka_"), "{response}");
    node.shutdown();
}

/// The cluster starts at a release without directories in its metadata and is upgraded while the node runs.
#[test]
fn failed_directory_loses_its_leaders_after_an_upgrade() {
    let (_disk, node) = start_at(MetadataVersion::from_name("3.6"), "log.dirs=/data,/more\n");
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let created = node.controller.create_topics(create_topics("a")).await.unwrap();
        assert_eq!(created.topics[0].error_code, 0);
        let updated = node.controller.update_features(to_levels(&[(METADATA_VERSION, 30)]), 2).await.unwrap();
        assert_eq!(updated.error_code, 0);
        let lost = node.partitions.partition("a", 1).unwrap().directory().id();
        node.controller.fail_directories(vec![lost]).await.unwrap();
        // The response to a heartbeat does not wait for the node's image, but that to a client does.
        node.controller.create_topics(create_topics("b")).await.unwrap();
    });
    let image = node.metadata.cache().image();
    let partitions = &image.topics().topic_by_name("a").unwrap().partitions;
    let leaders: Vec<i32> = partitions.values().map(|partition| partition.leader).collect();
    assert_eq!(leaders, [1, -1]);
    node.shutdown();
}

#[test]
fn metadata_log_is_closed_before_the_clean_shutdown_file() {
    let (disk, node) = start("");
    disk.start_trace();
    node.shutdown();
    let trace = disk.take_trace();
    let is_of_log = |name: &str| name.ends_with(".log") || name.ends_with(".snapshot");
    let last_of_log = trace.iter().rposition(|event| is_of_log(&event.name)).unwrap();
    let clean_shutdown = trace
        .iter()
        .position(|event| event.operation == Operation::Write && event.name.starts_with(CLEAN_SHUTDOWN));
    assert!(last_of_log < clean_shutdown.unwrap(), "{trace:#?}");
}

#[test]
fn zookeeper_partitions_are_refused() {
    let (disk, options) = formatted(None, "");
    let data = Path::new("/data");
    let properties = MetaProperties::read(&disk, data).unwrap().unwrap();
    let properties = MetaProperties { version: MetaPropertiesVersion::V0, ..properties };
    properties.write(&disk, data, Timestamp(NOW.0)).unwrap();
    disk.create_dir_all(&data.join("a-0")).unwrap();
    let error = Node::start(options).err().map(|error| error.to_string()).unwrap();
    assert!(error.starts_with("/data has partitions of a cluster that still uses ZooKeeper"), "{error}");
    assert!(disk.exists(&data.join("a-0")).unwrap());
}

/// Several voters must first agree on which records are committed, so a node goes by all that it has.
#[test]
fn tiered_topics_are_refused_in_a_cluster_of_several_voters() {
    let (disk, node) = start("");
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(node.controller.create_topics(create_topics("a"))).unwrap();
    node.shutdown();
    let voters = "controller.quorum.voters=1@127.0.0.1:9093,2@127.0.0.1:9094,3@127.0.0.1:9095\n";
    let options = options_on(&disk, voters);
    let check = StartCheck::new(options.clone());
    let before = contents(&disk, Path::new("/data"));
    let stored = check.metadata().unwrap();
    assert!(stored.image.topics().topic_by_name("a").is_some());
    assert!(check.unsupported(&stored).is_empty());

    let tiered = ConfigRecord {
        resource_type: 2,
        resource_name: "a".into(),
        name: "remote.storage.enable".into(),
        value: Some("true".into()),
        ..ConfigRecord::default()
    };
    assert_eq!(contents(&disk, Path::new("/data")), before, "the check has changed nothing");
    append_to_metadata_log(&disk, &tiered.into());
    let expected = "topic a has remote.storage.enable=true";
    let found = check.unsupported(&check.metadata().unwrap());
    assert!(found[0].to_string().starts_with(expected), "{found:?}");
    let error = Node::start(options).err().map(|error| error.to_string()).unwrap();
    assert!(error.starts_with(expected), "{error}");
}
