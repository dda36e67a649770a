//! Flushes for `flush.messages`.

use super::*;

const PARTITIONS: i32 = 12;

fn rig() -> Rig {
    let rig = Rig::with_config("log.dirs=/data/a\nlog.flush.interval.messages=1\n");
    rig.disk.settle();
    rig.create_topic(PARTITIONS as usize);
    rig
}

/// A request with a record for each partition. Returns the number of syncs.
async fn produce(rig: &Rig) -> u64 {
    let partitions = (0..PARTITIONS).map(|index| rig.partition(index));
    let wanted: Vec<_> =
        partitions.map(|partition| (append(&partition, 1).unwrap() + 1, partition)).collect();
    let wanted: Vec<_> = wanted.into_iter().map(|(end, partition)| (partition, end)).collect();
    rig.disk.reset_counters();
    assert!(flush_all(&wanted, NOW).await.iter().all(Result::is_ok));
    assert!(wanted.iter().all(|(partition, end)| partition.high_watermark() == *end));
    rig.disk.counters().syncs
}

fn ends_after_power_loss(rig: Rig) -> Vec<i64> {
    let rig = Rig::on(rig.disk.crash(1), rig.clock, "log.dirs=/data/a\n");
    rig.create_topic(PARTITIONS as usize);
    (0..PARTITIONS).map(|index| rig.partition(index).with_log(|log| log.log_end_offset().0)).collect()
}

#[tokio::test]
async fn one_sync_serves_all_partitions_of_a_request() {
    let rig = rig();
    rig.partitions().open_small_journals();
    // The first flush also makes each log's mark durable.
    assert!(produce(&rig).await >= 12);
    assert_eq!([produce(&rig).await, produce(&rig).await], [1, 1]);
    assert_eq!(ends_after_power_loss(rig), [3; 12]);
}

#[tokio::test]
async fn segments_are_synced_if_the_journal_fails() {
    let rig = rig();
    rig.partitions().open_small_journals();
    produce(&rig).await;
    rig.disk.add_fault(FaultRule::always(
        Operation::Sync,
        "journal",
        Fault::FailAndForget(Failure::InputOutput),
    ));
    assert!(produce(&rig).await >= 12);
    rig.partitions().run_tick();
    assert!(!rig.disk.exists(Path::new("/data/a/ottla-journal")).unwrap());
    assert_eq!(ends_after_power_loss(rig), [2; 12]);
}

#[tokio::test]
async fn records_that_the_journals_removal_flushes_become_visible() {
    let rig = rig();
    rig.partitions().open_small_journals();
    produce(&rig).await;
    produce(&rig).await;
    // The client is gone before its flush.
    append(&rig.partition(0), 1).unwrap();
    rig.partitions().purge_journals(&rig.partition(1).name()).unwrap();
    assert_eq!(rig.partition(0).high_watermark(), Offset(3));
}

#[tokio::test]
async fn journal_needs_load_and_can_be_turned_off() {
    for (more, requests) in [("", 1), ("ottla.flush.journal.enable=false\n", 10)] {
        let rig = Rig::with_config(&format!("log.dirs=/data/a\nlog.flush.interval.messages=1\n{more}"));
        rig.create_topic(PARTITIONS as usize);
        for _ in 0..requests {
            produce(&rig).await;
        }
        rig.partitions().run_tick();
        assert!(!rig.disk.exists(Path::new("/data/a/ottla-journal")).unwrap(), "{more}");
    }
}
