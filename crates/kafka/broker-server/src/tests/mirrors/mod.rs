//! A broker that copies from a source, which is another broker without sockets.

mod random;
mod restore;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::mirror::records::{Answer, Ask, Copier};
use ottla_broker::mirror::status::{LinkState, status};
use ottla_broker::mirror::*;
use ottla_broker::partitions::{Append, Found, Read, Reader, TimestampAnswer};
use ottla_broker::testing::{
    NODE, NOW, Rig, TOPIC, TOPIC_ID, batch, batch_at, batch_of, idempotent_batch, partition_record,
};
use ottla_controller::image::{MetadataLoader, Provenance};
use ottla_log::log::{FetchIsolation, TimestampQuery};
use ottla_log::producer_state::AppendOrigin;
use ottla_log::validate::ValidationScratch;
use ottla_mirror::messages::{PartitionStatus, State, Transaction};
use ottla_mirror::{Cut, EPOCH_LEAD, Entry, Link, MirroredTopic, Phase, RESOURCE_TYPE, Settings};
use ottla_record::{BatchSettings, LeaderEpoch, Offset, ProducerId, Timestamp};
use ottla_wire::ErrorCode;
use ottla_wire::api::metadata::{MetadataResponse, MetadataResponsePartition, MetadataResponseTopic};
use ottla_wire::api::{Request, RequestBody};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::config::ConfigRecord;
use ottla_wire::metadata::partition::PartitionRecord;
use ottla_wire::metadata::register_broker::RegisterBrokerRecord;
use ottla_wire::metadata::topic::TopicRecord;

use crate::testing::answer;

const NAME: &str = "old";

/// Gives a broker the metadata in which it leads the topic in this epoch.
fn publish(rig: &Rig, leader_epoch: i32, entries: impl IntoIterator<Item = Entry>) {
    let partition =
        PartitionRecord { leader_epoch, partition_epoch: leader_epoch, ..partition_record(TOPIC_ID, 0) };
    publish_partition(rig, partition, entries);
}

fn publish_partition(rig: &Rig, partition: PartitionRecord, entries: impl IntoIterator<Item = Entry>) {
    publish_with(rig, partition, entries, Vec::new());
}

fn publish_with(
    rig: &Rig,
    partition: PartitionRecord,
    entries: impl IntoIterator<Item = Entry>,
    others: Vec<MetadataRecord>,
) {
    let topic = TopicRecord { name: TOPIC.into(), topic_id: TOPIC_ID, ..TopicRecord::default() };
    let record = |entry: Entry| {
        let (name, value) = (entry.key.into(), entry.value.map(Into::into));
        ConfigRecord {
            resource_type: RESOURCE_TYPE,
            resource_name: NAME.into(),
            name,
            value,
            ..Default::default()
        }
        .into()
    };
    let records: Vec<MetadataRecord> = [topic.into(), partition.into()]
        .into_iter()
        .chain(entries.into_iter().map(record))
        .chain(others)
        .collect();
    let mut loader = MetadataLoader::new();
    for (offset, record) in (0..).map(Offset).zip(&records) {
        loader.replay(Provenance { offset, ..Provenance::NONE }, record).unwrap();
    }
    let delta = loader.publish().unwrap();
    rig.partitions().apply(&delta);
    rig.broker.metadata.publish(Arc::clone(&delta.image));
    rig.broker.mirrors.image.send_replace(delta.image);
}

fn in_phase(phase: Phase) -> Entry {
    Entry::topic(TOPIC, &MirroredTopic { phase, id: TOPIC_ID, source_id: TOPIC_ID })
}

/// Makes the topic a mirrored one.
pub(crate) fn follow(rig: &Rig) {
    publish(rig, EPOCH_LEAD, [in_phase(Phase::Following)]);
}

fn source_in(epoch: i32) -> Rig {
    let source = Rig::new();
    publish(&source, epoch, []);
    source
}

fn target() -> Rig {
    let target = Rig::new();
    follow(&target);
    target
}

async fn call<R: Request>(source: &Rig, request: R) -> Result<R::Response, String>
where
    RequestBody: From<R>,
{
    Ok(R::response_in(answer(&source.broker, request.into()).await).unwrap())
}

fn metadata_of(source: &Rig) -> MetadataResponse {
    let leader_epoch = source.partition(0).leader_epoch().unwrap().0;
    let partitions = vec![MetadataResponsePartition { leader_id: NODE, leader_epoch, ..Default::default() }];
    let topic = MetadataResponseTopic {
        name: Some(TOPIC.into()),
        topic_id: TOPIC_ID,
        partitions,
        ..Default::default()
    };
    MetadataResponse { topics: vec![topic], ..MetadataResponse::default() }
}

/// Lets a new task of the mirror make some requests. Returns the status of the partition.
async fn copy(source: &Rig, target: &Rig) -> PartitionStatus {
    let state = Arc::new(LinkState::new(NAME, &target.broker.clock));
    target.broker.mirrors.states.lock().insert(NAME.to_owned(), Arc::clone(&state));
    let mut copier = Copier::new(&target.broker, NAME, &state);
    copier.handle_image(&target.broker.metadata.image());
    for _ in 0..8 {
        for ask in copier.poll_asks().0 {
            copier.handle_answer(match ask {
                Ask::Metadata(_) => Answer::Metadata(Ok(metadata_of(source))),
                Ask::EpochEnds(broker, request) => Answer::EpochEnds(broker, call(source, request).await),
                Ask::Bounds(broker, [starts, ends]) => Answer::Bounds(
                    broker,
                    Ok([call(source, starts).await.unwrap(), call(source, ends).await.unwrap()]),
                ),
                Ask::Records(broker, request, _) => Answer::Records(broker, call(source, *request).await),
            });
        }
        target.clock.advance(Duration::from_millis(500));
    }
    status(&target.broker).remove(0).topics.remove(0).partitions.remove(0)
}

fn batches(rig: &Rig) -> Vec<u8> {
    rig.partition(0).all_batches()
}

fn produce(rig: &Rig, batch: &[u8]) -> Result<(i64, bool), ErrorCode> {
    let append = Append::as_client(AppendOrigin::Client, NOW);
    let appended = rig.partition(0).append(&mut batch.to_vec(), &append, &mut ValidationScratch::new());
    appended.map(|info| (info.first_offset.0, info.is_duplicate)).map_err(|failure| failure.code())
}

fn promote(target: &Rig) {
    publish(target, 65_600, [in_phase(Phase::Ending)]);
    target.partition(0).end_mirrored_transactions(|transaction| transaction.producer_id == 1, NOW).unwrap();
    publish(target, 65_601, []);
}

#[tokio::test(start_paused = true)]
async fn batches_keep_offsets_epochs_and_producers() {
    let (source, target) = (source_in(0), target());
    source.append(0, 3);
    publish(&source, 2, []);
    source.append_batch(0, &idempotent_batch(2, 0, 0));
    let status = copy(&source, &target).await;
    assert_eq!(
        (status.state(), status.end_offset, status.last_epoch, status.lag()),
        (State::Copying, 5, 2, 0)
    );
    assert_eq!(batches(&target), batches(&source));
    assert_eq!(produce(&target, &batch(1)), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(target.partition(0).delete_records_below(1).unwrap_err().code(), ErrorCode::PolicyViolation);
    promote(&target);
    assert_eq!(
        produce(&target, &idempotent_batch(2, 0, 0)),
        Ok((3, true)),
        "a producer that moves repeats its batch"
    );
    assert_eq!(produce(&target, &idempotent_batch(1, 0, 2)), Ok((5, false)));
}

#[tokio::test(start_paused = true)]
async fn other_producer_with_the_same_id_is_no_repetition() {
    let (source, target) = (source_in(0), target());
    source.append_batch(0, &idempotent_batch(1, 0, 0));
    copy(&source, &target).await;
    promote(&target);
    let settings = BatchSettings {
        producer_id: ProducerId(9),
        producer_epoch: 0,
        base_sequence: 0,
        ..Default::default()
    };
    let later = batch_at(1, Timestamp(NOW.0 + 1), settings);
    assert_eq!(produce(&target, &later), Err(ErrorCode::OutOfOrderSequenceNumber));
}

#[tokio::test(start_paused = true)]
async fn copy_waits_while_a_replica_is_outside_the_region() {
    let (source, target) = (source_in(0), target());
    source.append(0, 3);
    for (rack, state, end_offset) in [("us-1", State::Retrying, 0), ("eu-1", State::Copying, 3)] {
        let broker = RegisterBrokerRecord { broker_id: NODE, rack: Some(rack.into()), ..Default::default() };
        let region = ConfigRecord {
            resource_type: 2,
            resource_name: TOPIC.into(),
            name: "ottla.placement".into(),
            value: Some("eu-*".into()),
            ..Default::default()
        };
        let partition = PartitionRecord {
            leader_epoch: EPOCH_LEAD,
            partition_epoch: EPOCH_LEAD,
            ..partition_record(TOPIC_ID, 0)
        };
        publish_with(&target, partition, [in_phase(Phase::Following)], vec![broker.into(), region.into()]);
        let status = copy(&source, &target).await;
        assert_eq!((status.state(), status.end_offset), (state, end_offset), "{}", status.error);
    }
}

#[tokio::test(start_paused = true)]
async fn consumers_see_no_truncation() {
    let (source, target) = (source_in(1), target());
    source.append(0, 3);
    copy(&source, &target).await;
    let partition = target.partition(0);
    let latest = partition
        .offset_for_timestamp(TimestampQuery::Latest, Some(FetchIsolation::HighWatermark), None)
        .unwrap();
    assert!(
        matches!(latest, TimestampAnswer::Found(found) if found.leader_epoch == Some(LeaderEpoch(1))),
        "{latest:?}"
    );
    let end_of = |epoch| {
        partition
            .end_offset_for_epoch(LeaderEpoch(epoch), None)
            .unwrap()
            .map(|end| (end.leader_epoch.0, end.offset.0))
    };
    assert_eq!([end_of(1), end_of(4)], [Some((1, 3)); 2], "the source may be in an epoch without records");
    promote(&target);
    target.append(0, 1);
    assert_eq!([end_of(1), end_of(4)], [Some((1, 3)); 2]);
}

#[tokio::test(start_paused = true)]
async fn consumer_ahead_of_the_copy_waits() {
    let (source, target) = (source_in(0), target());
    let has_records_at = |offset| {
        let read = Read {
            reader: Reader::OfLeader,
            offset: Offset(offset),
            bytes_max: 1 << 20,
            min_one_message: true,
            isolation: FetchIsolation::HighWatermark,
            current_leader_epoch: None,
            last_fetched_epoch: None,
        };
        let found = target.partition(0).read(&read).map_err(|failure| failure.code())?.found;
        Ok(matches!(found, Found::Records { read, .. } if read.slice.is_some()))
    };
    source.append(0, 3);
    copy(&source, &target).await;
    assert_eq!(has_records_at(5), Ok(false));
    source.append(0, 3);
    copy(&source, &target).await;
    assert_eq!(has_records_at(5), Ok(true));
    promote(&target);
    assert_eq!(has_records_at(7), Err(ErrorCode::OffsetOutOfRange));
}

#[tokio::test(start_paused = true)]
async fn lost_records_stay_until_the_cut_is_accepted() {
    let (source, successor, target) = (source_in(0), source_in(0), target());
    for rig in [&source, &source, &successor] {
        rig.append(0, 2);
    }
    copy(&source, &target).await;
    publish(&successor, 1, []);
    successor.append(0, 5);
    let status = copy(&successor, &target).await;
    assert_eq!((status.state(), status.diverging_offset, status.end_offset), (State::Diverged, 2, 4));
    let cut = Cut { offset: Offset(2), end_offset: Offset(4), last_epoch: LeaderEpoch(0) };
    for epoch in [65_537, 65_538] {
        publish(&target, epoch, [in_phase(Phase::Following), Entry::cut(TOPIC, 0, Some(&cut))]);
        assert_eq!(
            target.partition(0).high_watermark().0,
            if epoch == 65_537 { 2 } else { 7 },
            "it is made once"
        );
        assert_eq!(copy(&successor, &target).await.state(), State::Copying);
    }
    assert_eq!(batches(&target), batches(&successor));
}

#[tokio::test(start_paused = true)]
async fn log_start_follows_the_source() {
    for (deleted, state, missed) in
        [(1, State::Copying, 0), (4, State::Gap, 1), (7, State::Gap, 4), (9, State::Gap, 6)]
    {
        let (source, target) = (source_in(0), target());
        source.append(0, 3);
        copy(&source, &target).await;
        (0..2).for_each(|_| source.append(0, 3));
        source.partition(0).delete_records_below(deleted).unwrap();
        let status = copy(&source, &target).await;
        assert_eq!(
            (status.state(), status.missed_records, status.start_offset, status.end_offset),
            (state, missed, deleted, 9)
        );
        assert!(status.is_replicated);
    }
}

#[tokio::test(start_paused = true)]
async fn promoted_topic_without_own_records_follows_again() {
    let (source, target) = (source_in(3), target());
    source.append(0, 2);
    copy(&source, &target).await;
    promote(&target);
    source.append(0, 2);
    publish(&target, 65_602, [in_phase(Phase::Following)]);
    assert_eq!(copy(&source, &target).await.end_offset, 4);
    let epochs = target.partition(0).with_log(|log| log.leader_epochs().entries().to_vec());
    assert_eq!(
        epochs.iter().map(|entry| (entry.epoch.0, entry.start_offset.0)).collect::<Vec<_>>(),
        [(3, 0)]
    );
}

#[tokio::test(start_paused = true)]
async fn promotion_ends_open_transactions() {
    let (source, target) = (source_in(0), target());
    for id in [1, 2] {
        let settings = BatchSettings {
            producer_id: ProducerId(id),
            producer_epoch: 4,
            base_sequence: 0,
            is_transactional: true,
            ..Default::default()
        };
        source.append_batch(0, &batch_of(1, settings));
    }
    let open = copy(&source, &target).await.transactions;
    assert_eq!(open, [1, 2].map(|producer_id| Transaction { producer_id, producer_epoch: 4 }));
    promote(&target);
    let (stable, aborted) = target
        .partition(0)
        .with_log(|log| (log.last_stable_offset(), log.aborted_transactions(Offset(0), Offset(4)).unwrap()));
    assert_eq!(
        (stable.0, aborted.iter().map(|transaction| transaction.producer_id.0).collect::<Vec<_>>()),
        (4, vec![2])
    );
}

#[tokio::test(start_paused = true)]
async fn stopped_topic_takes_no_late_response() {
    let target = target();
    publish(&target, 65_537, [in_phase(Phase::Stopped)]);
    for epoch in [65_536, 65_537] {
        assert!(target.partition(0).append_mirrored(LeaderEpoch(epoch), Offset(0), &batch(1), NOW).is_err());
    }
    assert_eq!(target.partition(0).topic().settings().log.retention_ms, None, "retention rests");
}
