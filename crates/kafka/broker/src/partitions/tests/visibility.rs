//! Which records are visible and acknowledged, and requests that wait for that.

use std::path::Path;
use std::time::Duration;

use ottla_replica::{Acknowledgement, Wait};

use super::*;

/// Waits until all in-sync replicas have all records below an offset, in the first epoch.
fn wait(offset: i64) -> Wait {
    Wait { leader_epoch: LeaderEpoch(0), offset: Offset(offset) }
}

#[test]
fn acks_all_fails_below_min_isr() {
    let rig = Rig::new();
    let two = Assignment { replicas: vec![NODE, 2], isr: vec![NODE], ..assignment(0) };
    let strict = TopicSettings { min_insync_replicas: 2, ..settings(&rig) };
    rig.partitions().set_topic(&name(), TOPIC_ID, &strict, &[two, assignment(0)]);
    let failure = append(&rig.partition(0), 1).unwrap_err();
    assert_eq!(failure.code(), ErrorCode::NotEnoughReplicas);
    // `min.insync.replicas` counts as no more than the replicas that exist.
    append(&rig.partition(1), 1).unwrap();
}

#[test]
fn lower_min_isr_raises_high_watermark() {
    let rig = Rig::new();
    let two = Assignment { replicas: vec![NODE, 2], isr: vec![NODE], ..assignment(0) };
    let strict = TopicSettings { min_insync_replicas: 2, ..settings(&rig) };
    rig.partitions().set_topic(&name(), TOPIC_ID, &strict, &[two]);
    let partition = rig.partition(0);
    let leader_only = Append { needs_all_replicas: false, ..Append::as_client(AppendOrigin::Client, NOW) };
    partition.append(&mut batch(1).to_vec(), &leader_only, &mut ValidationScratch::new()).unwrap();
    assert_eq!(partition.high_watermark(), Offset(0));
    rig.partitions().configure_topic(TOPIC_ID, &settings(&rig));
    assert_eq!(partition.high_watermark(), Offset(1));
}

#[test]
fn restart_keeps_high_watermark_with_too_few_replicas() {
    let rig = Rig::new();
    rig.create_topic(1);
    append(&rig.partition(0), 5).unwrap();
    rig.partitions().close();
    let path = Path::new("/data/a/replication-offset-checkpoint");
    assert_eq!(rig.disk.read(path, 1 << 10).unwrap(), b"0\n1\ntopic 0 5\n");
    // The last checkpoint is above the log end offset, as after a loss of power.
    for (checkpointed, expected) in [(3, 3), (5, 5), (9, 5)] {
        let disk = rig.disk.kill();
        disk.write_atomically(path, format!("0\n1\ntopic 0 {checkpointed}\n").as_bytes()).unwrap();
        let again = Rig::on(disk, rig.clock.clone(), "");
        let alone = Assignment { replicas: vec![NODE, 2, 3], ..assignment(1) };
        let strict = TopicSettings { min_insync_replicas: 2, ..settings(&again) };
        again.partitions().set_topic(&name(), TOPIC_ID, &strict, &[alone]);
        assert_eq!(again.partition(0).high_watermark(), Offset(expected));
        again.partitions().run_all_tasks();
        let kept = again.disk.read(path, 1 << 10).unwrap();
        assert_eq!(kept, format!("0\n1\ntopic 0 {expected}\n").as_bytes());
    }
}

#[tokio::test(start_paused = true)]
async fn high_watermark_wakes_waiting_request() {
    let rig = Rig::new();
    let two = Assignment { replicas: vec![NODE, 2], isr: vec![NODE, 2], ..assignment(0) };
    rig.partitions().set_topic(&name(), TOPIC_ID, &settings(&rig), std::slice::from_ref(&two));
    let partition = rig.partition(0);
    append(&partition, 2).unwrap();
    assert_eq!(partition.high_watermark(), Offset(0), "the other replica lacks the records");
    let late = partition.wait_for(wait(2), Duration::from_millis(5)).await;
    assert_eq!(late, Acknowledgement::Pending);

    let waiting = tokio::spawn({
        let partition = Arc::clone(&partition);
        async move { partition.wait_for(wait(2), Duration::from_secs(30)).await }
    });
    tokio::task::yield_now().await;
    assert_eq!(partition.waiters().len(), 1);
    let alone = Assignment { isr: vec![NODE], ..two };
    rig.partitions().set_topic(&name(), TOPIC_ID, &settings(&rig), &[alone]);
    assert_eq!(waiting.await.unwrap(), Acknowledgement::Done);
    assert_eq!(partition.waiters().len(), 0);
}

#[test]
fn no_wait_for_reached_high_watermark() {
    let rig = Rig::new();
    rig.create_topic(1);
    let partition = rig.partition(0);
    append(&partition, 2).unwrap();
    let waits = |offset: i64| {
        let mut registration = Registration::for_high_watermarks(1);
        registration.add(&partition, Wanted::HighWatermark(Offset(offset)));
        registration.done().now_or_never().is_none()
    };
    assert!(!waits(2));
    assert!(waits(3));
}

#[test]
fn last_partition_wakes_waiting_request() {
    let rig = Rig::new();
    rig.create_topic(2);
    let partitions = [rig.partition(0), rig.partition(1)];
    let mut registration = Registration::for_high_watermarks(2);
    partitions.iter().for_each(|partition| registration.add(partition, Wanted::HighWatermark(Offset(1))));
    let mut done = Box::pin(registration.done());
    assert!(done.as_mut().now_or_never().is_none());
    append(&partitions[0], 1).unwrap();
    assert!(done.as_mut().now_or_never().is_none());
    assert_eq!(partitions.each_ref().map(|partition| partition.waiters().len()), [0, 1]);
    append(&partitions[1], 1).unwrap();
    assert!(done.now_or_never().is_some());
    assert_eq!(partitions[1].waiters().len(), 0);
}

#[tokio::test(start_paused = true)]
async fn deletion_wakes_waiting_request() {
    let rig = Rig::new();
    rig.create_topic(1);
    let partition = rig.partition(0);
    let waiting = tokio::spawn({
        let partition = Arc::clone(&partition);
        async move { partition.wait_for(wait(9), Duration::from_secs(3600)).await }
    });
    tokio::task::yield_now().await;
    rig.partitions().remove_topics(&[TOPIC_ID]);
    assert_eq!(waiting.await.unwrap(), Acknowledgement::Lost);
}

#[test]
fn records_are_visible_after_required_flush() {
    let rig = Rig::new();
    rig.create_topic_with(1, |settings| Arc::make_mut(&mut settings.log).flush_messages = 1);
    let partition = rig.partition(0);
    append(&partition, 2).unwrap();
    assert_eq!(partition.high_watermark(), Offset(0));
    partition.flush(Offset(2), NOW).unwrap();
    assert_eq!(partition.high_watermark(), Offset(2));

    // The client disconnects before its records are flushed.
    append(&partition, 1).unwrap();
    rig.partitions().run_all_tasks();
    assert_eq!(partition.high_watermark(), Offset(3));
}
