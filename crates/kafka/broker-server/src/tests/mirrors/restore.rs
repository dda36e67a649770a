//! A broker that gets the batches of a restore.

use bytes::Bytes;
use ottla_mirror::restore::{Append, AppendRequest};
use ottla_record::BatchMut;

use super::*;

fn restoring() -> Rig {
    let (rig, settings) = (Rig::new(), Settings { backup: Some("folder".to_owned()), ..Settings::default() });
    publish(
        &rig,
        EPOCH_LEAD,
        Link::default().change_settings(&settings).into_iter().chain([in_phase(Phase::Following)]),
    );
    rig
}

/// Batches of three records each.
fn batches_at(offsets: &[i64]) -> Bytes {
    let at = |offset: &i64| {
        let mut bytes = batch(3).to_vec();
        BatchMut::parse(&mut bytes).unwrap().set_base_offset(Offset(*offset));
        bytes
    };
    offsets.iter().flat_map(at).collect()
}

/// Returns the error, the start offset and the end offset.
async fn send(
    rig: &Rig,
    start_offset: i64,
    previous_end_offset: i64,
    offsets: &[i64],
) -> (ErrorCode, i64, i64) {
    let append = Append {
        topic: TOPIC.into(),
        partition: 0,
        start_offset,
        previous_end_offset,
        records: batches_at(offsets),
    };
    let response =
        append_restored(&rig.broker, AppendRequest { mirror: NAME.into(), appends: vec![append] }).await;
    rig.partition(0).with_log(|log| {
        (response.results[0].error_code.into(), log.log_start_offset().0, log.log_end_offset().0)
    })
}

#[tokio::test]
async fn log_starts_within_a_batch_keeps_gaps_and_takes_nothing_twice() {
    let rig = restoring();
    assert_eq!(send(&rig, 11, -1, &[10, 20]).await, (ErrorCode::None, 11, 23));
    assert_eq!(send(&rig, 11, -1, &[10, 20]).await, (ErrorCode::None, 11, 23));
    assert_eq!(send(&rig, 11, 23, &[30]).await, (ErrorCode::None, 11, 33));
    assert_eq!(batches(&rig), batches_at(&[10, 20, 30]));
}

#[tokio::test]
async fn log_that_has_lost_records_gets_no_hole() {
    let rig = restoring();
    send(&rig, 0, -1, &[0]).await;
    assert_eq!(send(&rig, 0, 6, &[6]).await, (ErrorCode::InvalidRequest, 0, 3));
}

#[tokio::test]
async fn topics_of_clients_and_of_other_mirrors_take_nothing() {
    for rig in [source_in(3), target()] {
        assert_eq!(send(&rig, 5, -1, &[5]).await, (ErrorCode::NotLeaderOrFollower, 0, 0));
    }
}
