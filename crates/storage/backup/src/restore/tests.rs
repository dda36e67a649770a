//! Restores of backups in memory.

use ottla_forget::{PartitionId, Run};
use ottla_mirror::messages::PartitionStatus;
use ottla_mirror::origin::id_of_copy;
use ottla_mirror::restore::Append;
use ottla_mirror::{Phase, TopicOverview};
use ottla_record::{BatchSettings, LeaderEpoch, NewRecord, Offset, Timestamp, TransactionResult};
use ottla_wire::group::offset_commit::{OffsetCommitKey, OffsetCommitValue};
use ottla_wire::{Message as _, Uuid};

use super::*;
use crate::manifest::first_series;
use crate::marker::marker_of;
use crate::schemas::SCHEMAS_TOPIC;
use crate::testing::{Recorder, batch, commit, in_transaction, plain, transactional};

impl Receiver for Vec<Append> {
    async fn append(&mut self, appends: Vec<Append>) -> Result<(), BackupError> {
        self.extend(appends);
        Ok(())
    }
}

/// Each topic with its batches: the offset of a record, `C` or `A` for a marker, `_` for an empty batch. Then the offsets of groups.
async fn restored(recorder: &Recorder, moment: Moment) -> Result<String, BackupError> {
    let plan = Plan::new(&recorder.backup, moment, &Filter::new(None, None).unwrap()).await?;
    let mut appends: Vec<Append> = Vec::new();
    let topics: Vec<_> = plan.topics.iter().collect();
    Sender::new(&recorder.backup, &plan, BTreeSet::new())
        .send(&topics, &[], &mut appends, &mut |_| {})
        .await?;
    appends.sort_by(|one, other| one.topic.cmp(&other.topic));
    let mut words = Vec::new();
    for append in appends {
        words.push(format!("{}:", append.topic));
        for batch in Batches::new(&append.records).flatten() {
            batch.verify().unwrap();
            words.push(match marker_of(&batch).map(|marker| marker.result) {
                Some(TransactionResult::Commit) => "C".to_owned(),
                Some(TransactionResult::Abort) => "A".to_owned(),
                None if batch.records_count == 0 => format!("_{}", batch.base_offset),
                None => batch.base_offset.to_string(),
            });
        }
    }
    words.extend(plan.groups.iter().map(|group| format!("{}={}", group.name, group.offsets[0].offset)));
    Ok(words.join(" "))
}

async fn check(recorder: &Recorder, moment: Moment, expected: &str) {
    assert_eq!(restored(recorder, moment).await.unwrap(), expected, "{moment:?}");
}

/// The group `g` commits an offset of `a`.
fn group_commit(settings: BatchSettings, offset: i64, time_ms: i64) -> Vec<u8> {
    let key = OffsetCommitKey { group: "g".into(), topic: "a".into(), partition: 0 }.to_bytes(0).unwrap();
    let value = OffsetCommitValue { offset, ..OffsetCommitValue::default() }.to_bytes(3).unwrap();
    let (key, value) = ([&[0, 1], &key[..]].concat(), [&[0, 3], &value[..]].concat());
    batch(
        settings,
        &NewRecord {
            timestamp: Timestamp(time_ms),
            key: Some(&key),
            value: Some(&value),
            ..NewRecord::default()
        },
    )
}

#[tokio::test]
async fn order_of_a_later_run_counts_for_earlier_runs() {
    let mut recorder = Recorder::new(&["a", "b"]);
    let topic_id = Uuid::from_halves(1, 1);
    recorder.manifest.topics[0].id = topic_id;
    let of_epoch = BatchSettings { partition_leader_epoch: LeaderEpoch(2), ..BatchSettings::default() };
    for topic in ["a", "a", "a", "b", "b"] {
        recorder.append(topic, batch(of_epoch, &NewRecord::default()));
    }
    recorder.end_run(10).await;
    recorder.end_run(20).await;
    let offsets = Offsets::from_iter([Run::of_record(Offset(1), LeaderEpoch(2))]);
    let partitions = BTreeMap::from([(PartitionId { topic_id, partition: 0 }, offsets)]);
    let order = Order { id: topic_id, principal: "User:ann".to_owned(), time: Timestamp(15), partitions };
    recorder.backup.add_orders(&[order]).await.unwrap();
    for moment in [Moment::Latest, Moment::Run(1), Moment::Until(12)] {
        check(&recorder, moment, "a: 0 _1 2 b: 0 1").await;
    }

    let (key, _) = recorder.backup.store.list("erasures/").await.unwrap().remove(0);
    recorder.backup.store.put(&key, "other".into()).await.unwrap();
    let error = restored(&recorder, Moment::Latest).await.unwrap_err().to_string();
    assert!(error.contains(&key) && error.contains("would bring erased records back"), "{error}");
}

#[tokio::test]
async fn timestamps_decide_only_between_two_runs() {
    let mut recorder = Recorder::new(&["a"]);
    [5, 9999].into_iter().for_each(|time| recorder.append("a", plain(time)));
    recorder.end_run(10).await;
    [12, 16, 3].into_iter().for_each(|time| recorder.append("a", plain(time)));
    recorder.end_run(20).await;
    check(&recorder, Moment::Until(15), "a: 0 1 2").await;
    check(&recorder, Moment::Until(7), "a: 0").await;
    check(&recorder, Moment::Run(1), "a: 0 1").await;
    check(&recorder, Moment::Until(20), "a: 0 1 2 3 4").await;
}

#[tokio::test]
async fn transaction_counts_everywhere_or_nowhere_with_its_offsets() {
    // With an epoch for each transaction even a slow marker is found. Without, markers must be nearer than transactions.
    for (step, spread) in [(1, 400), (0, 2)] {
        let mut recorder = Recorder::new(&[OFFSETS_TOPIC, "a", "b"]);
        (0..2).for_each(|_| recorder.append("a", plain(0)));
        recorder.end_run(10).await;
        for number in 0..2 {
            let (epoch, time) = (number * step, 1000 * (i64::from(number) + 1));
            recorder.append("b", transactional(epoch, 0));
            recorder
                .append(OFFSETS_TOPIC, group_commit(in_transaction(epoch), i64::from(number) + 1, time - 5));
            recorder.append("b", commit(epoch + step, time));
            recorder.append(OFFSETS_TOPIC, commit(epoch + step, time + spread));
        }
        recorder.end_run(5000).await;
        check(&recorder, Moment::Until(999), "a: 0 1 b: 0").await;
        check(&recorder, Moment::Until(1000), "a: 0 1 b: 0 C 2 g=1").await;
        check(&recorder, Moment::Until(1999), "a: 0 1 b: 0 C 2 g=1").await;
        check(&recorder, Moment::Until(2001), "a: 0 1 b: 0 C 2 C g=2").await;
    }
}

#[tokio::test]
async fn transaction_that_is_decided_after_the_floors_is_aborted() {
    let mut recorder = Recorder::new(&["a", "b"]);
    ["a", "b"].into_iter().for_each(|topic| recorder.append(topic, transactional(0, 1)));
    recorder.append("a", commit(1, 5));
    recorder.take_floors();
    recorder.append("b", commit(1, 6));
    // The run has missed the record of the next one in `b`.
    recorder.append("a", transactional(1, 7));
    recorder.append("a", commit(2, 8));
    recorder.end_run(5).await;
    check(&recorder, Moment::Latest, "a: 0 C 2 A b: 0 C").await;
}

#[tokio::test]
async fn transaction_without_one_of_its_markers_is_committed() {
    let mut recorder = Recorder::new(&["a", "b"]);
    ["a", "b"].into_iter().for_each(|topic| recorder.append(topic, transactional(4, 1)));
    recorder.append("a", commit(5, 5));
    recorder.end_run(10).await;
    let plan = Plan::new(&recorder.backup, Moment::Latest, &Filter::new(None, None).unwrap()).await.unwrap();
    let mut sender = Sender::new(&recorder.backup, &plan, [7].into());
    let mut appends: Vec<Append> = Vec::new();
    sender.send(&[&plan.topics[1]], &[], &mut appends, &mut |_| {}).await.unwrap();
    let batch = Batches::new(&appends[0].records).flatten().next().unwrap();
    assert!(batch.producer_id.0 > 7 && batch.verify().is_ok(), "the new cluster has a producer 7 of its own");
    let commits =
        |producer_epoch| sender.commits(&Transaction { producer_id: batch.producer_id.0, producer_epoch });
    assert_eq!((commits(4), commits(5)), (true, false));
}

#[tokio::test]
async fn group_proves_that_a_record_with_a_late_timestamp_was_there() {
    let mut recorder = Recorder::new(&[OFFSETS_TOPIC, "a"]);
    recorder.end_run(10).await;
    [99, 99].into_iter().for_each(|time| recorder.append("a", plain(time)));
    recorder.append(OFFSETS_TOPIC, group_commit(BatchSettings::default(), 1, 12));
    recorder.append(OFFSETS_TOPIC, group_commit(BatchSettings::default(), 2, 18));
    recorder.end_run(20).await;
    check(&recorder, Moment::Until(15), "a: 0 g=1").await;
}

#[tokio::test]
async fn moment_before_an_accident_has_what_it_destroyed() {
    let mut recorder = Recorder::new(&["a", "b", "c"]);
    ["a", "a", "b", "b", "c"].into_iter().for_each(|topic| recorder.append(topic, plain(1)));
    recorder.end_run(10).await;
    // The records of `a` are deleted, `b` is made anew, and `c` is deleted.
    recorder.append("a", plain(12));
    recorder.partition("a").start_offset = 3;
    recorder.manifest.topics[1].id = Uuid::from_halves(1, 1);
    *recorder.partition("b") =
        Partition { series: first_series(2), floor_offset: i64::MAX, ..Partition::default() };
    recorder.append("b", plain(18));
    recorder.manifest.topics.pop();
    recorder.end_run(20).await;
    check(&recorder, Moment::Until(15), "a: 0 1 2 b: 0 1 c: 0").await;
    check(&recorder, Moment::Latest, "a: b: 0").await;
}

#[tokio::test]
async fn end_offset_stays_after_compaction() {
    let mut recorder = Recorder::new(&["a"]);
    recorder.append("a", plain(1));
    recorder.partition("a").end_offset = 5;
    recorder.end_run(10).await;
    check(&recorder, Moment::Latest, "a: 0 _4").await;
}

#[tokio::test]
async fn damage_stops_only_the_restores_that_need_the_object() {
    let mut recorder = Recorder::new(&["a"]);
    for time in [10, 20, 30] {
        recorder.append("a", plain(time));
        recorder.end_run(time).await;
    }
    recorder.backup.store.delete(&recorder.backup.chunk_key(2, 2, 0)).await.unwrap();
    assert!(matches!(restored(&recorder, Moment::Latest).await, Err(BackupError::Damaged(_))));
    check(&recorder, Moment::Run(1), "a: 0").await;
}

#[tokio::test]
async fn query_whose_next_records_are_gone_goes_back_to_the_run_before() {
    let mut recorder = Recorder::new(&["a", "q-repartition"]);
    ["a", "q-repartition"].into_iter().for_each(|topic| recorder.append(topic, plain(1)));
    recorder.end_run(10).await;
    recorder.append("a", plain(12));
    let purged = Partition {
        series: first_series(2),
        first_offset: 5,
        start_offset: 5,
        end_offset: 5,
        ..Partition::default()
    };
    *recorder.partition("q-repartition") = purged;
    recorder.end_run(20).await;
    check(&recorder, Moment::Until(15), "a: 0 q-repartition: 0").await;
    let plan = async |topics| {
        Plan::new(&recorder.backup, Moment::Until(15), &Filter::new(topics, None).unwrap()).await.unwrap()
    };
    assert!(plan(None).await.warnings[0].starts_with("this is run 1"));
    assert_eq!(plan(Some("a")).await.time_ms, 15);
}

async fn warnings(recorder: &Recorder, moment: Moment) -> String {
    let plan = Plan::new(&recorder.backup, moment, &Filter::new(None, None).unwrap()).await.unwrap();
    plan.warnings.join("\n")
}

#[tokio::test]
async fn records_deleted_before_a_full_run_are_restored_or_named() {
    let mut recorder = Recorder::new(&["a"]);
    (0..3).for_each(|_| recorder.append("a", plain(1)));
    recorder.end_run(10).await;
    *recorder.partition("a") = Partition {
        series: first_series(2),
        first_offset: 2,
        start_offset: 2,
        end_offset: 2,
        floor_offset: i64::MAX,
        ..Partition::default()
    };
    [1, 16].into_iter().for_each(|time| recorder.append("a", plain(time)));
    recorder.end_run(20).await;
    check(&recorder, Moment::Until(15), "a: 0 1 2").await;
    assert_eq!(warnings(&recorder, Moment::Until(15)).await, "");
    check(&recorder, Moment::Until(17), "a: 2 3").await;
    assert!(
        warnings(&recorder, Moment::Until(17))
            .await
            .ends_with("--run 1 to restore them: offsets 0 to 1 of a-0")
    );
}

#[tokio::test]
async fn replay_into_a_new_topic_does_not_pass_for_the_old_one() {
    let mut recorder = Recorder::new(&["a"]);
    (0..2).for_each(|_| recorder.append("a", plain(1)));
    recorder.end_run(10).await;
    recorder.manifest.topics[0].id = Uuid::from_halves(1, 1);
    *recorder.partition("a") =
        Partition { series: first_series(2), floor_offset: i64::MAX, ..Partition::default() };
    recorder.append("a", plain(1));
    recorder.end_run(20).await;
    check(&recorder, Moment::Until(15), "a: 0 1").await;
    assert!(warnings(&recorder, Moment::Until(15)).await.ends_with("This restores the old a"));
}

#[test]
fn topics_of_connect_are_known_by_their_words() {
    assert!(["connect-configs", "my_connect_configs", "connect-eu-config"].into_iter().all(has_definitions));
    assert!(["connect-offsets", "my_connect_offsets", "Connect.Offset"].into_iter().all(has_positions));
    assert!(!has_definitions("connection-configs") && !has_positions("offsets"));
}

async fn plan_of(recorder: &Recorder, moment: Moment) -> Plan {
    Plan::new(&recorder.backup, moment, &Filter::new(None, None).unwrap()).await.unwrap()
}

/// Seven runs, at 10 to 70, each with a record. The sixth copies the partition anew, which has lost all before.
async fn seven_runs() -> Recorder {
    let mut recorder = Recorder::new(&["a"]);
    for run in 1..=7 {
        recorder.manifest.losses.clear();
        if run == 6 {
            *recorder.partition("a") =
                Partition { series: first_series(6), floor_offset: i64::MAX, ..Partition::default() };
            recorder.manifest.losses.push("all is lost".into());
        }
        recorder.append("a", plain(run * 10 - 1));
        recorder.end_run(run * 10).await;
    }
    recorder
}

#[tokio::test]
async fn search_for_a_time_passes_damaged_manifests_that_it_does_not_need() {
    for damaged in 0..1 << 7 {
        let recorder = seven_runs().await;
        let is_damaged = |run: &i64| damaged >> (run - 1) & 1 == 1;
        for run in (1..=7).filter(is_damaged) {
            recorder.backup.store.put(&recorder.backup.manifest_key(run), "x".into()).await.unwrap();
        }
        for (time, needed, expected) in [(25, 1..=3, "a: 0 1"), (65, 6..=7, "a: 0")] {
            let is_whole = !needed.into_iter().any(|run| is_damaged(&run));
            let found = restored(&recorder, Moment::Until(time)).await.ok();
            assert_eq!(found.as_deref(), is_whole.then_some(expected), "{damaged:b} {time}");
        }
    }
}

#[tokio::test]
async fn plan_knows_its_size_and_the_loss_before_an_earlier_run() {
    let recorder = seven_runs().await;
    let mut plan = plan_of(&recorder, Moment::Latest).await;
    for _ in 0..2 {
        plan.measure(&recorder.backup, 100).await.unwrap();
    }
    assert_eq!(plan.topics[0].partitions[0].local_bytes, 2 * plain(1).len() as i64);
    assert_eq!(plan.warnings, ["before run 6, all is lost"]);
    assert_eq!(plan.fingerprint(), plan_of(&recorder, Moment::Run(7)).await.fingerprint());
    assert_ne!(plan.fingerprint(), plan_of(&recorder, Moment::Until(69)).await.fingerprint());
}

fn begun(log: PartitionStatus) -> TopicOverview {
    TopicOverview { name: "a".into(), phase: Phase::Following, partitions: vec![log] }
}

#[tokio::test]
async fn continued_restore_reads_and_sends_only_the_rest() {
    let recorder = seven_runs().await;
    let (backup, plan) = (&recorder.backup, plan_of(&recorder, Moment::Run(5)).await);
    for end_offset in 1..=5 {
        backup.store.delete(&backup.chunk_key(end_offset, end_offset, 0)).await.unwrap();
        let (present, mut appends) =
            ([begun(PartitionStatus { end_offset, ..PartitionStatus::default() })], Vec::new());
        let mut sender = Sender::new(backup, &plan, BTreeSet::new());
        let ends = sender.send(&[&plan.topics[0]], &present, &mut appends, &mut |_| {}).await.unwrap();
        assert!(
            Batches::new(&appends[0].records).flatten().map(|batch| batch.base_offset.0).eq(end_offset..5)
        );
        assert_eq!((appends[0].previous_end_offset, ends.into_values().sum::<i64>()), (end_offset, 5));
    }
}

#[tokio::test]
async fn open_transaction_is_continued_only_under_the_same_producer_id() {
    let recorder = seven_runs().await;
    let plan = plan_of(&recorder, Moment::Latest).await;
    let moved = 7 + (1 << 39);
    for (producer_id, taken, expected) in [(7, 8, true), (7, 7, false), (moved, 7, true), (moved, 8, false)] {
        let transactions = vec![Transaction { producer_id, producer_epoch: 0 }];
        let topic = begun(PartitionStatus { transactions, ..PartitionStatus::default() });
        assert_eq!(Sender::new(&recorder.backup, &plan, [taken].into()).can_continue(&topic), expected);
    }
}

#[tokio::test]
async fn restore_of_a_restored_topic_keeps_the_first_id() {
    let (first, second) = (Uuid::from_halves(1, 1), Uuid::from_halves(1, 2));
    let mut recorder = Recorder::new(&["a"]);
    recorder.manifest.topics[0].id = first;
    for end in [1, 2] {
        recorder.append("a", plain(end));
        recorder.end_run(10 * end).await;
        let plan =
            Plan::new(&recorder.backup, Moment::Latest, &Filter::new(None, None).unwrap()).await.unwrap();
        let origin = plan.topics[0].origin().unwrap();
        assert_eq!(origin, Origin { id: first, ends: vec![end] });
        let topic = &mut recorder.manifest.topics[0];
        topic.configs = vec![Config { key: ORIGIN.into(), value: origin.value().into(), is_own: true }];
        topic.id = second;
    }
}

const FIRST_ID: Uuid = Uuid::from_halves(1, 1);

/// A backup of the topic `a` with three records of epoch 2.
async fn three_records() -> Recorder {
    let mut recorder = Recorder::new(&["a"]);
    recorder.manifest.topics[0].id = FIRST_ID;
    let of_epoch = BatchSettings { partition_leader_epoch: LeaderEpoch(2), ..BatchSettings::default() };
    (0..3).for_each(|_| recorder.append("a", batch(of_epoch, &NewRecord::default())));
    recorder.end_run(10).await;
    recorder
}

/// An order for records with these offsets and leader epochs.
fn order_in(topic_id: Uuid, records: &[(i64, i32)]) -> Order {
    let offsets = records.iter().map(|&(offset, epoch)| Run::of_record(Offset(offset), LeaderEpoch(epoch)));
    let partitions = BTreeMap::from([(PartitionId { topic_id, partition: 0 }, offsets.collect())]);
    Order { id: Uuid::from_halves(9, 9), principal: "User:ann".to_owned(), time: Timestamp(15), partitions }
}

async fn plan_of_run(recorder: &Recorder, run: i64, topics: &str) -> Plan {
    Plan::new(&recorder.backup, Moment::Run(run), &Filter::new(Some(topics), None).unwrap()).await.unwrap()
}

#[tokio::test]
async fn order_for_a_restored_topic_counts_for_the_first_one() {
    let recorder = three_records().await;
    let of_copy = order_in(id_of_copy(FIRST_ID, Uuid::from_halves(2, 2)), &[(1, 2), (2, 65_540)]);
    recorder.backup.add_orders(&[of_copy, order_in(Uuid::from_halves(3, 1), &[(0, 2)])]).await.unwrap();
    check(&recorder, Moment::Latest, "a: 0 _1 2").await;
}

#[tokio::test]
async fn orders_pass_to_a_renamed_copy_and_not_back() {
    let recorder = three_records().await;
    let mut plan = plan_of_run(&recorder, 1, "a").await;
    plan.topics[0].new_name = "a-test".into();
    let origin = plan.topics[0].origin().unwrap();
    let id = id_of_copy(origin.id, Uuid::from_halves(2, 2));
    recorder.backup.add_orders(&[order_in(id, &[(1, 2)])]).await.unwrap();
    check(&recorder, Moment::Latest, "a: 0 1 2").await;

    // The copy as a later run has it.
    let copy = &mut plan.topics[0];
    (copy.name, copy.id) = ("a-test".into(), id);
    copy.set(ORIGIN, &origin.value());
    plan.add_orders(vec![order_in(FIRST_ID, &[(0, 2)]), order_in(id, &[(1, 2)])]);
    assert_eq!(plan.erased.values().map(Offsets::count).sum::<u64>(), 2);
    plan.topics[0].new_name = "a".into();
    assert_eq!(plan.topics[0].origin().unwrap().id, FIRST_ID);
}

#[tokio::test]
async fn later_order_for_a_changelog_names_its_query() {
    let recorder = three_records().await;
    let changelog = "_confluent-ksql-default_query_CTAS_BY-CITY_3-Aggregate-Materialize-changelog";
    for (name, time, offset, expected) in [
        (changelog, 15, 1, Some("CTAS_BY-CITY_3")),
        (changelog, 5, 1, None),
        (changelog, 15, 3, None),
        ("a", 15, 1, None),
    ] {
        let mut plan = plan_of_run(&recorder, 1, "a").await;
        (plan.topics[0].name, plan.topics[0].new_name) = (name.into(), name.into());
        plan.add_orders(vec![Order { time: Timestamp(time), ..order_in(FIRST_ID, &[(offset, 2)]) }]);
        let warning = plan.state_warning();
        assert_eq!(warning.as_deref().and_then(|text| text.rsplit(": ").next()), expected);
    }
}

#[tokio::test]
async fn later_order_outdates_only_views_that_are_restored_with_their_definitions() {
    let recorder = three_records().await;
    let changelog = "_confluent-ksql-default_query_MV_sums_0123abcd-changelog";
    let commands = "_confluent-ksql-default__command_topic";
    let of_a = "_confluent-ksql-default_query_MV_a_0123abcd-changelog";
    let of_a_b = "_confluent-ksql-default_query_MV_a_b_0123abcd-changelog";
    let outdated = |view: Option<&str>| {
        Some(OutdatedViews {
            topics: ["a".to_owned()].into(),
            views: view.into_iter().map(str::to_owned).collect(),
        })
    };

    for (others, time, expected) in [
        (&[changelog, commands, "untouched"][..], 15, outdated(None)),
        (&[of_a, commands], 15, outdated(Some("a"))),
        (&[of_a_b, commands], 15, outdated(None)),
        (&[changelog, commands], 5, None),
        (&[changelog], 15, None),
        (&[commands], 15, None),
    ] {
        let mut plan = plan_of_run(&recorder, 1, "a").await;
        for &name in others {
            let mut topic = plan.topics[0].clone();
            (topic.name, topic.new_name, topic.id) = (name.into(), name.into(), Uuid::from_halves(7, 7));
            plan.topics.push(topic);
        }

        plan.add_orders(vec![Order { time: Timestamp(time), ..order_in(FIRST_ID, &[(1, 2)]) }]);

        assert_eq!(plan.outdated_views(), expected, "{others:?} {time}");
    }
}

#[tokio::test]
async fn later_order_for_another_topic_gets_a_warning() {
    let mut plan = plan_of_run(&three_records().await, 1, "a").await;
    let other = order_in(Uuid::from_halves(3, 1), &[(0, 2)]);
    plan.add_orders(vec![Order { time: Timestamp(5), ..other.clone() }]);
    assert_eq!(plan.erasure_warning(), None);
    plan.add_orders(vec![other]);
    assert!(plan.erasure_warning().unwrap().ends_with("run it again for: a"));
}

#[tokio::test]
async fn new_cluster_gets_each_order_once_for_the_restored_records() {
    let mut plan = plan_of_run(&three_records().await, 1, "a").await;
    let (given, new_id) =
        (order_in(FIRST_ID, &[(2, 2), (3, 2), (1, 3)]), id_of_copy(FIRST_ID, Uuid::from_halves(2, 2)));
    plan.add_orders(vec![given.clone(), given.clone()]);
    let (ids, expected) = ([("a".into(), new_id)].into(), vec![order_in(new_id, &[(2, 2)])]);
    assert_eq!(plan.orders_for(&ids, Vec::new()), expected);
    let in_same_cluster = plan.orders_for(&ids, vec![given.clone()]);
    assert!(matches!(&in_same_cluster[..], [order] if order.id != given.id));
    assert_eq!(plan.orders_for(&ids, expected), []);
}

#[tokio::test]
async fn later_region_holds_for_an_earlier_run() {
    let mut recorder = three_records().await;
    recorder.manifest.topics[0].configs =
        vec![Config { key: PLACEMENT.into(), value: "eu-*".into(), is_own: true }];
    recorder.end_run(20).await;
    assert_eq!(plan_of_run(&recorder, 1, "a").await.topics[0].config(PLACEMENT), Some("eu-*"));
}

/// A backup whose registry has these schemas with the ids from 1 on, and whose topic `a` has a record with the id 2.
async fn with_schemas(schemas: [&str; 3]) -> Recorder {
    let mut recorder = Recorder::new(&[SCHEMAS_TOPIC, "a"]);
    let record = |key: Option<&[u8]>, value: &[u8]| {
        batch(BatchSettings::default(), &NewRecord { key, value: Some(value), ..NewRecord::default() })
    };
    for ((id, schema), subject) in (1..).zip(schemas).zip(["a-value", "com.Payment", "a-b-value"]) {
        let key = serde_json::json!({"keytype": "SCHEMA", "subject": subject, "version": 1}).to_string();
        let value = serde_json::json!({"id": id, "schema": schema}).to_string();
        recorder.append(SCHEMAS_TOPIC, record(Some(key.as_bytes()), value.as_bytes()));
    }
    recorder.append("a", record(None, &[0, 0, 0, 0, 2, 14]));
    recorder.end_run(10).await;
    recorder
}

#[tokio::test]
async fn id_is_misread_only_if_records_have_it_and_its_schema_differs() {
    let recorder = with_schemas(["[1]", "[2]", "[3]"]).await;
    let plan = plan_of_run(&recorder, 1, "a").await;
    let old = plan.schemas(&recorder.backup).await.unwrap();
    assert_eq!(old.of_topic("a").map(|(id, _)| id).collect::<Vec<_>>(), [1]);
    for (schemas, expected) in [(["[7]", "[ 2 ]", "[7]"], None), (["[1]", "[7]", "[3]"], Some([2].into()))] {
        let here = plan.schemas(&with_schemas(schemas).await.backup).await.unwrap();
        assert_eq!(plan.misread_ids(&recorder.backup, &old, &here).await.unwrap().remove("a"), expected);
    }
}
