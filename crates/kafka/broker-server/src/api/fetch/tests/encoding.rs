//! Compares the hand-written encoding of responses with the codec.

use std::path::Path;

use bytes::{Bytes, BytesMut};
use ottla_broker::testing::Rig;
use ottla_io::{Disk, OpenMode};
use ottla_log::index::AbortedTransaction as Aborted;
use ottla_log::log::LogSlice;
use ottla_record::ProducerId;
use ottla_wire::api::encode_response;
use ottla_wire::api::fetch::{
    AbortedTransaction, EpochEndOffset, FetchResponse, FetchableTopicResponse, LeaderIdAndEpoch,
    NodeEndpoint, PartitionData,
};

use super::super::respond::{CopyLimits, Head, encode};
use super::super::*;
use crate::api::Piece;
use crate::api::leaders::CurrentLeader;
use crate::testing::concatenated;

#[test]
fn response_is_encoded_as_by_codec() {
    let rig = Rig::new();
    let (small, large) = (slice_of(&rig, 100), slice_of(&rig, 100_000));
    for version in 4..=18 {
        let partitions: Vec<_> = [&small, &large, &small, &small]
            .into_iter()
            .zip(0..)
            .map(|(slice, index)| partition(version, index, slice))
            .collect();
        let head =
            Head { version, correlation_id: 42, error: ErrorCode::None, session_id: 77, throttle_time_ms: 0 };
        let endpoint = |node_id, rack| NodeEndpoint {
            node_id,
            host: KafkaString::from_static("host"),
            port: 9092,
            rack,
            ..NodeEndpoint::default()
        };
        let endpoints = match version >= 16 {
            true => vec![endpoint(2, None), endpoint(3, Some(KafkaString::from_static("rack")))],
            false => Vec::new(),
        };
        let by_hand = concatenated(&encode(&head, &partitions, &endpoints, CopyLimits::CONSUMER));

        let response = FetchResponse {
            session_id: if version < 7 { 0 } else { 77 },
            node_endpoints: endpoints,
            responses: vec![
                topic_response(version, &partitions[..2]),
                topic_response(version, &partitions[2..3]),
                topic_response(version, &partitions[3..]),
            ],
            ..FetchResponse::default()
        };
        let mut by_codec = BytesMut::new();
        encode_response(42, &response.into(), version, &mut by_codec).unwrap();
        assert_eq!(by_hand, by_codec, "version {version}");

        let head = Head { error: ErrorCode::FetchSessionIdNotFound, session_id: 0, ..head };
        let by_hand = concatenated(&encode(&head, &[], &[], CopyLimits::CONSUMER));
        let error_code = ErrorCode::FetchSessionIdNotFound.number();
        let response = FetchResponse { error_code, ..FetchResponse::default() };
        let mut by_codec = BytesMut::new();
        encode_response(42, &response.into(), version, &mut by_codec).unwrap();
        assert_eq!(by_hand, by_codec, "version {version}");
    }
}

#[test]
fn small_record_sets_are_copied() {
    let rig = Rig::new();
    let pieces = |slices: Vec<LogSlice>| {
        let head = Head {
            version: 11,
            correlation_id: 42,
            error: ErrorCode::None,
            session_id: 0,
            throttle_time_ms: 0,
        };
        let partition = |slice| PartitionResponse { slice: Some(slice), ..PartitionResponse::empty() };
        let partitions: Vec<_> = slices.into_iter().map(partition).collect();
        let pieces = encode(&head, &partitions, &[], CopyLimits::CONSUMER);
        let bytes: usize = pieces.iter().map(Piece::len).sum();
        let of_files = pieces.iter().filter(|piece| matches!(piece, Piece::File(_))).count();
        (pieces.len(), of_files, bytes)
    };
    let small = slice_of(&rig, 1000);
    let (_, _, around) = pieces(vec![slice_of(&rig, 0); 50]);
    assert_eq!(pieces(vec![small.clone(); 50]), (1, 0, around + 50_000));
    let (count, of_files, _) = pieces(vec![small.clone(); 100]);
    assert!(count > 1 && of_files == 100 - (64 << 10) / 1000, "{of_files} are above the limit for copies");
    assert_eq!(pieces(vec![slice_of(&rig, 20_000)]).1, 1);

    // Records that cannot be read remain a part of the file, and sending that part fails.
    let mut slices = vec![small; 50];
    slices[25].position = 500;
    assert_eq!(pieces(slices), (3, 1, around + 50_000));
}

/// A file of `len` bytes.
fn slice_of(rig: &Rig, len: u32) -> LogSlice {
    let file = rig.disk.open(Path::new(&format!("/data/a/{len}")), OpenMode::Create).unwrap();
    let bytes: Vec<u8> = (0..len).map(|byte| byte as u8).collect();
    file.write_all_at(&bytes, 0).unwrap();
    LogSlice { file, position: 0, len }
}

/// A partition's response: 0 and 1 are of one topic, 2 and 3 of one each.
fn partition(version: i16, index: i32, slice: &LogSlice) -> PartitionResponse {
    let diverging = ottla_log::offsets::OffsetAndEpoch { leader_epoch: LeaderEpoch(3), offset: Offset(17) };
    let aborted = vec![Aborted { producer_id: ProducerId(5), first_offset: Offset(1), ..aborted_default() }];
    let topic = ["one", "one", "two", "three"][index as usize];
    PartitionResponse {
        topic: if version < 13 { KafkaString::from_static(topic) } else { KafkaString::EMPTY },
        topic_id: if version < 13 {
            Uuid::ZERO
        } else {
            Uuid::from_halves(1, topic.len() as u64 + u64::from(topic == "two"))
        },
        index,
        error: if index == 3 { ErrorCode::NotLeaderOrFollower } else { ErrorCode::None },
        high_watermark: 10,
        last_stable_offset: 9,
        log_start_offset: if version < 5 { -1 } else { 1 },
        diverging: (index == 2 && version >= 12).then_some(diverging),
        aborted_transactions: (index < 2).then_some(aborted),
        slice: (index != 2).then(|| slice.clone()),
        current_leader: (index >= 2 && version >= 12).then_some(CurrentLeader { id: 2, epoch: 9 }),
        ..PartitionResponse::empty()
    }
}

fn aborted_default() -> Aborted {
    Aborted {
        producer_id: ProducerId(0),
        first_offset: Offset(0),
        last_offset: Offset(0),
        last_stable_offset: Offset(0),
    }
}

fn topic_response(version: i16, partitions: &[PartitionResponse]) -> FetchableTopicResponse {
    let partition = |partition: &PartitionResponse| PartitionData {
        partition_index: partition.index,
        error_code: partition.error.number(),
        high_watermark: partition.high_watermark,
        last_stable_offset: partition.last_stable_offset,
        log_start_offset: partition.log_start_offset,
        diverging_epoch: partition.diverging.map_or_else(EpochEndOffset::default, |diverging| {
            EpochEndOffset {
                epoch: diverging.leader_epoch.0,
                end_offset: diverging.offset.0,
                ..EpochEndOffset::default()
            }
        }),
        aborted_transactions: partition.aborted_transactions.as_ref().map(|aborted| {
            let transaction = |aborted: &Aborted| AbortedTransaction {
                producer_id: aborted.producer_id.0,
                first_offset: aborted.first_offset.0,
                ..AbortedTransaction::default()
            };
            aborted.iter().map(transaction).collect()
        }),
        current_leader: partition.current_leader.map_or_else(LeaderIdAndEpoch::default, |leader| {
            LeaderIdAndEpoch {
                leader_id: leader.id,
                leader_epoch: leader.epoch,
                ..LeaderIdAndEpoch::default()
            }
        }),
        records: Some(partition.slice.as_ref().map_or_else(Bytes::new, |slice| {
            let mut bytes = vec![0; slice.len as usize];
            slice.file.read_exact_at(&mut bytes, slice.position.into()).unwrap();
            bytes.into()
        })),
        ..PartitionData::default()
    };
    FetchableTopicResponse {
        topic: partitions[0].topic.clone(),
        topic_id: if version < 13 { Uuid::ZERO } else { partitions[0].topic_id },
        partitions: partitions.iter().map(partition).collect(),
        ..FetchableTopicResponse::default()
    }
}
