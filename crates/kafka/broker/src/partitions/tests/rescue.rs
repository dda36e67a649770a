//! Replicas after an unclean election or a recovery.

use ottla_log::log::RemoteStart;
use ottla_quorum::offline::EPOCH_LEAP;
use ottla_replica::Step;

use super::*;
use crate::remote::{RemoteSettings, RemoteTier};

fn tiered() -> Rig {
    let rig = Rig::with_config("ottla.remote.storage=/store\n");
    let store = ottla_object_stores::StoreSettings::memory();
    let remote = RemoteSettings { store, ..RemoteSettings::of(&rig.broker.config).unwrap().unwrap() };
    let disk: Arc<dyn Disk> = Arc::new(rig.disk.clone());
    let remote = RemoteTier::open(remote, rig.partitions(), &disk, &rig.broker.clock).unwrap();
    rig.partitions().set_remote(Arc::new(remote));
    let mut config = rig.broker.config.topic_defaults.clone();
    config.remote_storage_enable = true;
    rig.create_topic_with(1, |settings| *settings = TopicSettings::new(&config, &rig.broker.config));
    rig
}

fn elect_uncleanly(rig: &Rig, replicas: &[i32]) -> Arc<Partition> {
    let partition = rig.partition(0);
    partition.assign(&Assignment { replicas: replicas.to_vec(), is_recovering: true, ..assignment(1) });
    partition
}

fn behind(next_offset: i64) -> RemoteStart {
    let epochs = vec![ottla_log::leader_epoch::EpochEntry { epoch: LeaderEpoch(0), start_offset: Offset(0) }];
    RemoteStart {
        log_start_offset: Offset(0),
        next_offset: Offset(next_offset),
        epochs,
        producers: Vec::new(),
    }
}

#[test]
fn recovery_is_reported_only_after_the_wait_for_the_store() {
    let rig = tiered();
    rig.append(0, 3);
    let partition = elect_uncleanly(&rig, &[NODE, 2]);
    let has_proposal = || partition.replication.isr_updates(|updates| updates.poll_timeout().is_some());
    assert!(partition.awaits_store() && !has_proposal());
    partition.resume(LeaderEpoch(1), None, NOW).unwrap();
    assert!(has_proposal());
}

#[test]
fn only_replica_waits_for_the_store_only_if_it_is_empty() {
    assert!(elect_uncleanly(&tiered(), &[NODE]).awaits_store());
    let rig = tiered();
    rig.append(0, 3);
    assert!(!elect_uncleanly(&rig, &[NODE]).awaits_store());
}

#[test]
fn recovered_segments_outrank_a_short_list_in_either_order() {
    for resumes_first in [true, false] {
        let (rig, epoch) = (tiered(), LeaderEpoch(1));
        let partition = elect_uncleanly(&rig, &[NODE]);
        if resumes_first {
            partition.resume(epoch, Some(&behind(500)), NOW).unwrap();
        }
        partition.continue_behind(epoch, &behind(1000), NOW);
        partition.resume(epoch, Some(&behind(500)), NOW).unwrap();
        assert_eq!(append(&partition, 1).unwrap(), Offset(1000));
        partition.continue_behind(epoch, &behind(2000), NOW);
        assert_eq!(partition.settled_offsets(), Offset(0)..Offset(1001));
    }
}

#[test]
fn log_below_the_leaders_start_is_saved_only_after_a_recovery() {
    for (epoch, strays) in [(1, 0), (EPOCH_LEAP, 1)] {
        let rig = Rig::new();
        rig.create_topic(1);
        rig.append(0, 3);
        let partition = rig.partition(0);
        partition.assign(&Assignment {
            replicas: vec![NODE, 2],
            isr: vec![2],
            leader: 2,
            ..assignment(epoch)
        });
        partition.apply_step(LeaderEpoch(epoch), &Step::StartAt(Offset(10)), &[], NOW, |_| ()).unwrap();
        let listing = rig.disk.list(Path::new("/data/a")).unwrap();
        assert_eq!(listing.iter().filter(|entry| entry.name.ends_with("-stray")).count(), strays);
    }
}
