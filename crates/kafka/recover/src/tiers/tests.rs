//! Plans for the topic `orders`, whose segments have ten offsets each.

use ottla_log::leader_epoch::EpochEntry;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_tiered::report::TieredPartition;
use ottla_tiered::{Catalog, METADATA_TOPIC, PartitionId, RemoteSegment, SegmentState};
use ottla_wire::Uuid;

use super::archive::Unlisted;
use super::partition::Retention;
use super::*;

const ID: PartitionId = PartitionId { topic: Uuid::from_halves(7, 7), index: 1 };
const NOW: Timestamp = Timestamp(100);

fn segment(start: i64, copied: i64) -> RemoteSegment {
    RemoteSegment {
        topic: "orders".into(),
        partition: ID,
        id: Uuid::from_halves(start as u64, copied as u64),
        start_offset: Offset(start),
        end_offset: Offset(start + 9),
        max_timestamp: Timestamp(start),
        epochs: vec![EpochEntry { epoch: LeaderEpoch(5), start_offset: Offset(start) }],
        size: 100,
        has_no_aborts: true,
        custom_metadata: None,
        state: SegmentState::CopyStarted,
        broker: 1,
        changed: Timestamp(copied),
    }
}

#[derive(Default)]
struct Case {
    archive: Archive,
    catalog: Catalog,
    cluster: ClusterState,
    takes_all: bool,
}

impl Case {
    fn new(starts: &[i64], recorded_start: i64) -> Self {
        let (mut case, segments) =
            (Self::default(), starts.iter().zip(0..).map(|(start, time)| segment(*start, time)).collect());
        case.archive.partitions.insert(ID, Unlisted { segments, log_start: Some(Offset(recorded_start)) });
        case
    }

    fn with_log(mut self, log_start: i64, local_start: i64) -> Self {
        let log = TieredPartition {
            log_start,
            local_start,
            high_watermark: 99,
            local_bytes: 1,
            ..Default::default()
        };
        self.cluster.topics.insert("orders".into(), ID.topic);
        self.cluster.logs.insert(("orders".into(), 1), log);
        self
    }

    fn with_listed(mut self, start: i64) -> Self {
        self.catalog.apply(&segment(start, 0).first_record());
        self.catalog.apply(&segment(start, 0).update(SegmentState::CopyFinished, 1, NOW));
        self
    }

    fn plan(&self) -> Plan {
        let scope =
            Scope { selects: &|_| true, is_named: false, takes_all: self.takes_all, unfinished: [].into() };
        Plan::new(&self.archive, &self.catalog, &self.cluster, &scope, NOW)
    }

    #[track_caller]
    fn check(&self, expected: &str) {
        let plan = self.plan();
        let listed =
            plan.relistings.iter().map(|one| format!("{} from {}", one.segments.len(), one.offsets.start));
        let losses = plan.losses.iter().map(|loss| {
            loss.to_string().replace(": orders-1 offsets", "").replace(&format!(": {}", loss.reason), "")
        });
        assert_eq!(listed.chain(losses).collect::<Vec<_>>().join("; "), expected);
    }
}

#[test]
fn raised_start_moves_down_to_the_recorded_one() {
    Case::new(&[0, 10, 20], 0).with_log(20, 20).check("3 from 0");
    Case::new(&[0, 10, 20], 13).with_log(30, 30).check("2 from 13; left out 0 to 12");
}

#[test]
fn deleted_records_stay_deleted() {
    Case::new(&[0, 10, 20], 0).with_log(4, 30).check("3 from 4; left out 0 to 3");
    let mut case = Case::new(&[0], 0).with_log(20, 20);
    case.catalog.apply(&segment(10, 1).first_record());
    case.catalog.apply(&segment(10, 1).update(SegmentState::DeleteStarted, 1, NOW));
    case.check("left out 0 to 9");
}

#[test]
fn segments_that_retention_would_delete_are_left_out() {
    for retention in [Retention { ms: Some(95), bytes: None }, Retention { ms: None, bytes: Some(150) }] {
        let mut case = Case::new(&[0, 10, 20], 0).with_log(30, 30);
        case.cluster.retention.insert("orders".into(), retention);
        case.check("2 from 10; left out 0 to 9");
    }
}

#[test]
fn gap_is_named_and_passed_only_on_request() {
    let case = Case::new(&[0, 20], 0).with_log(30, 30);
    case.check("1 from 20; lost 10 to 19; left out 0 to 9");
    Case { takes_all: true, ..case }.check("2 from 0; lost 10 to 19");
    Case::new(&[0, 20], 0).with_log(0, 30).check("2 from 0; lost 10 to 19");
}

#[test]
fn new_cluster_gets_the_topic_with_the_copy_of_an_erasure() {
    let case = Case::new(&[0, 10, 0], 0);
    case.check("2 from 0; may be lost 20 and later; may be lost: orders-0 offsets 0 and later");
    assert_eq!(case.plan().relistings[0].segments, [segment(10, 1), segment(0, 2)]);
    assert_eq!(
        case.plan().missing["orders"],
        MissingTopic { id: ID.topic, partitions: 2, leader_epoch: LeaderEpoch(5) }
    );
}

#[test]
fn cluster_that_has_used_tiers_revives_no_topic() {
    let mut case = Case::new(&[0], 0);
    case.cluster.topics.insert(METADATA_TOPIC.into(), Uuid::ZERO);
    case.check("left out 0 to 9");
}

#[test]
fn interrupted_run_goes_on_wherever_the_log_has_come() {
    for (count, start) in [(1, 30), (2, 30), (2, 20), (4, 10), (5, 10), (6, 3)] {
        let mut case = Case::new(&[0, 10, 20], 3).with_log(start, 30);
        let records =
            [segment(20, 2), segment(10, 1), segment(0, 0)].map(|segment| segment.hold(Offset(3), NOW));
        records.iter().flatten().take(count).for_each(|record| case.catalog.apply(record));
        case.check("3 from 3; left out 0 to 2");
    }
}

#[test]
fn start_among_unlisted_segments_is_a_deletion() {
    Case::new(&[0, 10, 20], 0).with_log(15, 30).check("2 from 15; left out 0 to 14");
    Case::new(&[0, 10, 20], 0).with_log(20, 30).check("1 from 20; left out 0 to 19");
    Case::new(&[0, 10], 0).with_listed(20).with_log(20, 30).check("2 from 0");
}

#[test]
fn log_that_resumed_behind_a_short_list_continues_behind_the_store() {
    let mut case = Case::new(&[10, 20], 0).with_listed(0).with_log(0, 10);
    case.cluster.logs.values_mut().for_each(|log| (log.high_watermark, log.local_bytes) = (10, 0));
    case.check("3 from 0; may be lost 30 and later");
}
