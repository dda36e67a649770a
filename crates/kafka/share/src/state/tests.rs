//! Tests of the share coordinator.

use std::collections::BTreeMap;

use bytes::BytesMut;
use ottla_coordinator::{CoordinatorRecord as _, Token, WriteId};
use ottla_record::{Offset, Timestamp};
use ottla_wire::api::write_share_group_state::{PartitionData, StateBatch};
use ottla_wire::{ErrorCode, Uuid};

use super::*;

const TOPIC: Uuid = Uuid([1; 16]);
const CONFIG: ShareCoordinatorConfig =
    ShareCoordinatorConfig { updates_per_snapshot: 3, cold_snapshot_interval_ms: 1000, cut_interval_ms: 700 };

/// Start offset, then first offset, last offset and state of each batch.
type StoredBatches = (i64, Vec<(i64, i64, i8)>);

/// A coordinator and its log.
struct Scene {
    coordinator: ShareCoordinator,
    now: Timestamp,
    log: Vec<ShareRecord>,
    commits_at_once: bool,
    append_error: Option<ErrorCode>,
    uncommitted: Vec<WriteId>,
    answers: BTreeMap<Token, Response>,
    cut_below: Option<Offset>,
    next_token: u64,
}

impl Scene {
    fn new() -> Self {
        let mut scene = Self {
            coordinator: ShareCoordinator::new(CONFIG),
            now: Timestamp(1_000_000),
            log: Vec::new(),
            commits_at_once: true,
            append_error: None,
            uncommitted: Vec::new(),
            answers: BTreeMap::new(),
            cut_below: None,
            next_token: 0,
        };
        let loaded = scene.coordinator.on_loaded(scene.now.into());
        scene.settle(loaded);
        scene
    }

    fn settle(&mut self, outcome: StateOutcome) {
        self.answers.extend(outcome.replies.into_iter().map(|reply| (reply.token, reply.response)));
        self.cut_below = self.coordinator.take_cut().or(self.cut_below);
        for write in outcome.writes {
            if let Some(error) = self.append_error {
                let failed = self.coordinator.failed(write.id, error);
                self.settle(failed);
                continue;
            }
            let base_offset = Offset(self.log.len() as i64);
            self.log.extend(write.records.iter().cloned());
            self.coordinator.written(write.id, write.records, base_offset);
            self.uncommitted.push(write.id);
        }
        if self.commits_at_once {
            self.commit();
        }
        self.coordinator.invariants();
    }

    fn commit(&mut self) {
        for id in std::mem::take(&mut self.uncommitted) {
            let committed = self.coordinator.committed(id);
            self.settle(committed);
        }
    }

    fn pass(&mut self, milliseconds: i64) {
        self.now.0 += milliseconds;
        let outcome = self.coordinator.handle_timeout(self.now.into());
        self.settle(outcome);
    }

    fn send(&mut self, group: &str, request: &Request) -> Token {
        self.next_token += 1;
        let token = Token(self.next_token);
        let outcome = self.coordinator.handle(self.now.into(), &partition(group), true, request, token);
        self.settle(outcome);
        token
    }

    fn ask(&mut self, group: &str, request: &Request) -> Response {
        let token = self.send(group, request);
        self.answers.remove(&token).unwrap()
    }

    fn initialize(&mut self, group: &str, state_epoch: i32, start_offset: i64) -> ErrorCode {
        self.ask(group, &Request::Initialize(InitialState { state_epoch, start_offset })).error()
    }

    fn write(&mut self, group: &str, leader_epoch: i32, start_offset: i64, settled: (i64, i64)) -> ErrorCode {
        self.ask(group, &write(leader_epoch, start_offset, settled)).error()
    }

    /// Reads the state as a partition leader does.
    fn read(&mut self, group: &str, leader_epoch: i32) -> Result<StoredBatches, ErrorCode> {
        let Response::Read(read) = self.ask(group, &Request::Read { leader_epoch }) else { panic!() };
        match read.error_code.into() {
            ErrorCode::None => {
                let batches = read.state_batches.iter();
                let batches = batches.map(|one| (one.first_offset, one.last_offset, one.delivery_state));
                Ok((read.start_offset, batches.collect()))
            }
            error => Err(error),
        }
    }

    /// Replaces the coordinator by one that loads the log from where it was cut.
    fn reload(&mut self) {
        self.coordinator = ShareCoordinator::new(CONFIG);
        let first = self.cut_below.map_or(0, |offset| offset.0 as usize);
        for (offset, record) in self.log.iter().enumerate().skip(first) {
            let mut bytes = BytesMut::new();
            let key_len = record.encode(&mut bytes).unwrap();
            let (key, value) = bytes.split_at(key_len);
            let value = (!record.is_tombstone()).then_some(value);
            self.coordinator.replay_bytes(Offset(offset as i64), key, value);
        }
        let loaded = self.coordinator.on_loaded(self.now.into());
        self.settle(loaded);
    }
}

fn partition(group: &str) -> StatePartition {
    StatePartition { group_id: group.into(), topic_id: TOPIC, partition: 0 }
}

fn write(leader_epoch: i32, start_offset: i64, (first_offset, last_offset): (i64, i64)) -> Request {
    let batch = StateBatch {
        first_offset,
        last_offset,
        delivery_state: 2,
        delivery_count: 1,
        ..StateBatch::default()
    };
    Request::Write(PartitionData {
        state_epoch: 1,
        leader_epoch,
        start_offset,
        state_batches: vec![batch],
        ..PartitionData::default()
    })
}

#[test]
fn new_leader_reads_state_of_former_leader() {
    let mut scene = Scene::new();
    assert_eq!(scene.initialize("g", 1, -1), ErrorCode::None);
    assert_eq!(scene.read("g", 5), Ok((-1, vec![])));
    assert_eq!(scene.write("g", 5, 10, (12, 14)), ErrorCode::None);
    assert_eq!(scene.write("g", 5, 10, (15, 19)), ErrorCode::None);
    assert_eq!(scene.read("g", 6), Ok((10, vec![(12, 19, 2)])));
    scene.reload();
    assert_eq!(scene.read("g", 7), Ok((10, vec![(12, 19, 2)])));
}

#[test]
fn read_fences_former_leaders() {
    let mut scene = Scene::new();
    scene.initialize("g", 1, 0);
    assert!(scene.read("g", 5).is_ok());
    assert!(scene.read("g", 6).is_ok());
    assert_eq!(scene.write("g", 5, 0, (0, 4)), ErrorCode::FencedLeaderEpoch);
    assert_eq!(scene.read("g", 5), Err(ErrorCode::FencedLeaderEpoch));
    scene.reload();
    assert_eq!(scene.write("g", 5, 0, (0, 4)), ErrorCode::FencedLeaderEpoch);
    assert_eq!(scene.write("g", 6, 0, (0, 4)), ErrorCode::None);
}

#[test]
fn offset_reset_fences_older_state_epochs() {
    let mut scene = Scene::new();
    scene.initialize("g", 1, 0);
    scene.write("g", 5, 7, (7, 9));
    assert_eq!(scene.initialize("g", 2, 3), ErrorCode::None);
    assert_eq!(scene.write("g", 5, 7, (7, 9)), ErrorCode::FencedStateEpoch);
    assert_eq!(scene.initialize("g", 1, 0), ErrorCode::FencedStateEpoch);
    assert_eq!(scene.read("g", 5), Ok((3, vec![])));
}

#[test]
fn uninitialized_partition_has_no_state() {
    let mut scene = Scene::new();
    assert_eq!(scene.read("g", 1), Err(ErrorCode::InvalidRequest));
    assert_eq!(scene.write("g", 1, 0, (0, 0)), ErrorCode::InvalidRequest);
    assert_eq!(scene.ask("g", &Request::Delete).error(), ErrorCode::None);
    let Response::ReadSummary(summary) = scene.ask("g", &Request::ReadSummary) else { panic!() };
    assert_eq!((summary.start_offset, summary.delivery_complete_count, summary.error_code), (-1, -1, 0));
    assert!(scene.log.is_empty());
}

#[test]
fn initialize_refuses_unknown_partition() {
    let mut scene = Scene::new();
    let request = Request::Initialize(InitialState { state_epoch: 1, start_offset: 0 });
    let outcome = scene.coordinator.handle(scene.now.into(), &partition("g"), false, &request, Token(1));
    assert_eq!(outcome.replies[0].response.error(), ErrorCode::UnknownTopicOrPartition);
    assert!(outcome.writes.is_empty());
}

#[test]
fn late_write_does_not_undo_later_one() {
    let mut scene = Scene::new();
    scene.initialize("g", 1, 0);
    scene.write("g", 1, 5, (7, 7));
    assert_eq!(scene.write("g", 1, 0, (2, 5)), ErrorCode::None);
    assert_eq!(scene.read("g", 1), Ok((5, vec![(5, 5, 2), (7, 7, 2)])));
}

#[test]
fn snapshot_follows_several_updates() {
    let mut scene = Scene::new();
    scene.initialize("g", 1, 0);
    for offset in 0..8 {
        scene.write("g", 1, 0, (offset, offset));
    }
    let kinds: String = scene.log.iter().map(|record| if record.is_snapshot() { 's' } else { 'u' }).collect();
    assert_eq!(kinds, "suuusuuus");
    assert_eq!(scene.read("g", 0), Ok((0, vec![(0, 7, 2)])));
}

#[test]
fn reply_waits_for_commit() {
    let mut scene = Scene::new();
    scene.initialize("g", 1, 0);
    scene.commits_at_once = false;
    let written = scene.send("g", &write(1, 0, (0, 4)));
    let read = scene.send("g", &Request::Read { leader_epoch: -1 });
    assert!(scene.answers.is_empty());
    scene.commit();
    assert!(scene.answers.contains_key(&written) && scene.answers.contains_key(&read));
}

#[test]
fn failed_append_leaves_state_unchanged() {
    let mut scene = Scene::new();
    scene.initialize("g", 1, 0);
    scene.append_error = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(scene.write("g", 1, 0, (0, 4)), ErrorCode::CoordinatorNotAvailable);
    scene.append_error = None;
    assert_eq!(scene.read("g", -1), Ok((0, vec![])));
}

#[test]
fn waiting_requests_fail_when_the_coordinator_moves() {
    let mut scene = Scene::new();
    scene.initialize("g", 1, 0);
    scene.commits_at_once = false;
    scene.send("g", &write(1, 0, (0, 4)));
    let errors: Vec<_> = scene.coordinator.on_unloaded().iter().map(|reply| reply.response.error()).collect();
    assert_eq!(errors, [ErrorCode::NotCoordinator]);
}

#[test]
fn log_is_cut_below_oldest_needed_snapshot() {
    let mut scene = Scene::new();
    scene.initialize("quiet", 1, 0);
    scene.initialize("busy", 1, 0);
    for offset in 0..6 {
        scene.write("busy", 1, 0, (offset, offset));
    }
    scene.pass(700);
    assert_eq!(scene.cut_below, None, "the first record is still the quiet group's only one");
    scene.pass(300);
    scene.pass(700);
    assert_eq!(scene.cut_below, Some(Offset(8)), "each has got another snapshot");
    scene.reload();
    assert_eq!(scene.read("busy", -1), Ok((0, vec![(0, 5, 2)])));
    assert_eq!(scene.read("quiet", -1), Ok((0, vec![])));
}

#[test]
fn log_is_not_cut_for_uncommitted_snapshot() {
    let mut scene = Scene::new();
    scene.initialize("g", 1, 0);
    scene.commits_at_once = false;
    scene.pass(1000);
    assert_eq!((scene.log.len(), scene.cut_below), (2, None));
    scene.commit();
    scene.pass(700);
    assert_eq!(scene.cut_below, Some(Offset(1)));
}

#[test]
fn idle_log_does_not_grow() {
    let mut scene = Scene::new();
    scene.initialize("g", 1, 0);
    (0..10).for_each(|_| scene.pass(1000));
    assert_eq!(scene.log.len(), 2);
}

#[test]
fn deleted_topic_loses_its_state() {
    let mut scene = Scene::new();
    scene.initialize("g", 1, 0);
    scene.initialize("h", 1, 0);
    let outcome = scene.coordinator.handle_topics_deleted(&[Uuid([9; 16])]);
    scene.settle(outcome);
    assert_eq!(scene.log.len(), 2, "of that one there is nothing");
    let outcome = scene.coordinator.handle_topics_deleted(&[TOPIC]);
    scene.settle(outcome);
    assert_eq!(scene.read("g", -1), Err(ErrorCode::InvalidRequest));
    scene.pass(700);
    assert_eq!(scene.cut_below, Some(Offset(3)), "nothing but the last deletion is left");
}
