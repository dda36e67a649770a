//! Node 1 survives node 2, on a simulated disk.

use std::path::Path;
use std::sync::Arc;

use ottla_config::ServerConfig;
use ottla_controller::VersionedRecord;
use ottla_controller::image::LeaderRecoveryState::{Recovered, Recovering};
use ottla_io::sim::{SimClock, SimDisk};
use ottla_io::{Clock, Disk};
use ottla_log::partition_metadata::write_topic_id;
use ottla_quorum::offline::{EPOCH_LEAP, append_epoch_as_only_voter};
use ottla_quorum::storage::Formatter;
use ottla_raft::ReplicaKey;
use ottla_record::{BatchBuilder, BatchSettings, Compressor, LeaderEpoch, NewRecord, Timestamp};
use ottla_wire::Uuid;
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::begin_transaction::BeginTransactionRecord;
use ottla_wire::metadata::feature_level::FeatureLevelRecord;
use ottla_wire::metadata::partition::PartitionRecord;
use ottla_wire::metadata::remove_topic::RemoveTopicRecord;
use ottla_wire::metadata::topic::TopicRecord;

use super::*;
use crate::RecoverError;

const NOW: Timestamp = Timestamp(1000);
const ORDERS: Uuid = Uuid::from_halves(7, 1);
const DELETED: Uuid = Uuid::from_halves(7, 2);
const YOUNG: Uuid = Uuid::from_halves(7, 3);

fn config() -> ServerConfig {
    let text = "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://one:9092,CONTROLLER://one:9093\n\
                controller.listener.names=CONTROLLER\nlog.dirs=/data\ncontroller.quorum.bootstrap.servers=two:9093\n";
    ServerConfig::from_properties("server.properties", text.as_bytes()).unwrap()
}

/// Each log has three records of an epoch that the metadata do not know, and a torn batch.
fn disk() -> SimDisk {
    let sim = SimDisk::new(1, &SimClock::new(NOW.0));
    let disk: Arc<dyn Disk> = Arc::new(sim.clone());
    Formatter::for_config(&config(), "cluster")
        .unwrap()
        .run(&sim, NOW, &mut || [9; 16], &mut |_| {})
        .unwrap();
    let partition = |partition_id, replicas: &[i32], isr: &[i32]| {
        let (replicas, isr) = (replicas.to_vec(), isr.to_vec());
        PartitionRecord {
            topic_id: ORDERS,
            partition_id,
            replicas,
            isr,
            leader: 2,
            leader_epoch: 4,
            ..Default::default()
        }
        .into()
    };
    let records: [MetadataRecord; 10] = [
        FeatureLevelRecord { name: "metadata.version".into(), feature_level: 30, ..Default::default() }
            .into(),
        TopicRecord { name: "orders".into(), topic_id: ORDERS, ..Default::default() }.into(),
        partition(0, &[2, 1], &[2, 1]),
        partition(1, &[2, 1], &[2]),
        partition(2, &[2, 1, 4], &[2, 4]),
        partition(3, &[2], &[2]),
        partition(4, &[2], &[2]),
        TopicRecord { name: "deleted".into(), topic_id: DELETED, ..Default::default() }.into(),
        RemoveTopicRecord { topic_id: DELETED, ..Default::default() }.into(),
        BeginTransactionRecord::default().into(),
    ];
    let records = records.map(|record| VersionedRecord { record, version: 0 });
    append_epoch_as_only_voter(&disk, &config(), ReplicaKey::new(2, YOUNG), LeaderEpoch(3), &records, NOW)
        .unwrap();
    let mut builder = BatchBuilder::new(BatchSettings {
        partition_leader_epoch: LeaderEpoch(900_000),
        ..Default::default()
    });
    for _ in 0..3 {
        builder.append(&NewRecord { timestamp: NOW, ..Default::default() }).unwrap();
    }
    let batch = builder.build(&mut Compressor::new()).unwrap();
    let orders = ["orders-0", "orders-1", "orders-2", "orders-4"].map(|name| (name, ORDERS));
    for (name, id) in orders.into_iter().chain([("deleted-0", DELETED), ("young-1", YOUNG)]) {
        let dir = Path::new("/data").join(name);
        sim.create_dir_all(&dir).unwrap();
        write_topic_id(&sim, &dir, id).unwrap();
        sim.replace(&dir.join("00000000000000000000.log"), &[&batch[..], &batch[..40]].concat()).unwrap();
    }
    sim.settle();
    sim
}

fn read(sim: &SimDisk) -> Result<Survivor, RecoverError> {
    Survivor::read(
        &(Arc::new(sim.clone()) as _),
        &config(),
        &(Arc::new(SimClock::new(NOW.0)) as Arc<dyn Clock>),
    )
}

fn recover(sim: &SimDisk, now: Timestamp) -> Result<Plan, RecoverError> {
    let (disk, config, survivor) = (Arc::new(sim.clone()) as _, config(), read(sim)?);
    let plan = Plan::new(&survivor, &config, &survivor.other_voters(), now)?;
    StoppedNode::lock(&disk, &config)?.become_only_voter(&plan, now)?;
    Ok(plan)
}

fn leaders(sim: &SimDisk) -> Vec<i32> {
    let image = read(sim).unwrap().metadata.image;
    image
        .topics()
        .iter()
        .flat_map(|topic| topic.partitions.values())
        .map(|partition| partition.leader)
        .collect()
}

#[test]
fn records_that_only_the_journal_has_count() {
    let (sim, dir) = (disk(), Path::new("/data/orders-0"));
    let segment = dir.join("00000000000000000000.log");
    let batch = sim.read(&segment, 1 << 20).unwrap();
    // Token, base offset and position are 0.
    let body = [&[0; 21][..], b"\x08orders-0", &batch].concat();
    let mut journal =
        [&(body.len() as u32).to_be_bytes()[..], &ottla_record::crc32c(&body).to_be_bytes(), &body].concat();
    journal.resize(2 * journal.len(), 0);
    sim.replace(Path::new("/data/ottla-journal"), &journal).unwrap();
    sim.replace(&dir.join("09100000000000000000.snapshot.deleted"), &[]).unwrap();
    sim.replace(&segment, &[]).unwrap();
    let found = || {
        let survivor = read(&sim).unwrap();
        (survivor.has_journal, survivor.logs.iter().find(|log| log.path == dir).unwrap().end.0)
    };
    assert_eq!(found(), (true, 0));
    let (disk, config) = (Arc::new(sim.clone()) as _, config());
    let _node = StoppedNode::lock(&disk, &config).unwrap();
    assert_eq!(found(), (false, 3));
}

#[test]
fn survivor_leads_its_last_copies_and_names_each_loss() {
    let sim = disk();
    let losses: Vec<_> = recover(&sim, NOW).unwrap().losses.iter().map(ToString::to_string).collect();
    assert_eq!(
        losses,
        [
            "left out: deleted-0 offsets 0 to 2: its topic was deleted, or is unknown, so the node renames /data/deleted-0 to *-stray",
            "may be lost: orders-0 offsets 3 and later: in sync, as far as this node knows",
            "may be lost: orders-2 offsets 3 and later: only records that are missing from the in-sync replicas on 4",
            "may be lost: young-0 offsets 0 and later: the partition is not in this node's metadata",
            "may be lost: young-1 offsets 3 and later: the partition is not in this node's metadata",
            "lost: orders-1 offsets 3 and later: this replica was out of sync",
            "lost: orders-3 offsets 0 and later: its only replicas were on 2",
            "lost: orders-4 offsets 3 and later: this replica was out of sync",
        ]
    );
    assert_eq!(leaders(&sim), [1, 1, 4, -1, 1, 1, 1]);
    let metadata = read(&sim).unwrap().metadata;
    assert_eq!((metadata.epoch.0, metadata.image.next_producer_id()), (3 + EPOCH_LEAP, 1 << 32));
    assert_eq!(metadata.image.topics().partition(ORDERS, 0).unwrap().leader_epoch.0, 900_000 + EPOCH_LEAP);
}

#[test]
fn reading_needs_no_write() {
    let sim = disk();
    sim.set_read_only(true);
    assert_eq!(read(&sim).unwrap().logs.len(), 6);
}

#[test]
fn power_loss_at_each_step_leaves_all_or_nothing_and_a_second_run_finishes() {
    for changes in 0.. {
        let sim = disk();
        sim.cut_power_after(changes);
        let is_done = recover(&sim, NOW).is_ok();
        let sim = sim.crash(changes);
        if read(&sim).unwrap().other_voters().is_empty() {
            assert!(sim.exists(Path::new("/data/__cluster_metadata-0.1000-stray/losses.txt")).unwrap());
        } else {
            assert!(!is_done && leaders(&sim) == [2; 5]);
            recover(&sim, Timestamp(2000)).unwrap();
        }
        assert_eq!(leaders(&sim), [1, 1, 4, -1, 1, 1, 1], "after {changes} changes");
        if is_done {
            return assert!(changes > 10);
        }
    }
}

#[test]
fn running_node_is_refused() {
    let sim = disk();
    let _running = sim.try_lock(Path::new("/data/.lock")).unwrap();
    assert!(recover(&sim, NOW).unwrap_err().to_string().starts_with("a node runs on /data"));
}

#[test]
fn last_copies_lead_as_after_an_unclean_election() {
    let sim = disk();
    recover(&sim, NOW).unwrap();
    let image = read(&sim).unwrap().metadata.image;
    let states =
        [0, 1, 2].map(|index| image.topics().partition(ORDERS, index).unwrap().leader_recovery_state);
    assert_eq!(states, [Recovering, Recovering, Recovered]);
    let losses: Vec<_> = image.losses().map(|loss| (loss.partition, loss.from.unwrap().0)).collect();
    assert_eq!(losses, [(1, 3), (4, 3)]);
}

#[test]
fn high_watermarks_of_last_copies_rise_to_their_ends() {
    let (sim, path) = (disk(), Path::new("/data/replication-offset-checkpoint"));
    sim.replace(path, b"0\n2\norders 0 1\norders 2 1\n").unwrap();
    recover(&sim, NOW).unwrap();
    assert_eq!(
        sim.read(path, 1000).unwrap(),
        b"0\n5\norders 0 3\norders 1 3\norders 2 1\norders 4 3\nyoung 1 3\n"
    );
}
