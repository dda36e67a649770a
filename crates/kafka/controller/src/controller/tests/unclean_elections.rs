use ottla_wire::api::elect_leaders::ElectLeadersRequest;
use ottla_wire::metadata::clear_elr::ClearElrRecord;

use super::*;
use crate::controller::survivors::REPORT_WAIT_MS;
use crate::image::NO_LEADER;
use crate::incidents::IncidentReport;
use crate::log_ends::{FEATURE, LogEnd, LogEndReport, ReplicaLogEnd};

const LOST: LogEnd = LogEnd { is_lost: true, ..LogEnd::intact(-1, 0) };
const ORDERS: [[i32; 3]; 6] = [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]];

const fn at_offset(offset: i64) -> LogEnd {
    LogEnd::intact(0, offset)
}

impl Cluster {
    /// Three brokers that report their logs, and the topic `t`.
    fn reporting(config: &str, elr: i16, replicas: &[i32]) -> Self {
        let mut cluster =
            Self::new(config, &[(METADATA_VERSION, 30), (ELIGIBLE_LEADER_REPLICAS_VERSION, elr)]);
        for broker in 1..=3 {
            cluster.register_after_crash(broker);
            cluster.unfence(broker);
        }
        cluster.create_assigned("t", &[replicas]);
        cluster
    }

    fn register_after_crash(&mut self, broker: i32) {
        let mut request = registration(broker, self.next_offset.0 as u64);
        request.features.push(Feature {
            name: FEATURE.into(),
            max_supported_version: 1,
            ..Feature::default()
        });
        self.controller.broker_ended(broker);
        assert_eq!(self.register(&request).error_code, 0);
    }

    fn fail_power(&mut self) {
        self.controller.deactivate();
        let outcome = self.controller.activate(self.now).unwrap();
        self.apply(outcome);
    }

    /// A heartbeat. Returns the leader after it.
    fn report(&mut self, broker: i32, end: LogEnd) -> i32 {
        let topic_id = self.image().topics().topic_by_name("t").unwrap().id;
        let partition = self.partition("t", 0);
        let replica = ReplicaLogEnd { topic_id, partition: 0, leader_epoch: partition.leader_epoch.0, end };
        let report = LogEndReport { replicas: if partition.has_leader() { vec![] } else { vec![replica] } };
        self.heartbeat(&BrokerHeartbeatRequest {
            unknown_tagged_fields: report.to_fields(),
            ..self.caught_up(broker)
        });
        self.partition("t", 0).leader
    }

    fn elect_uncleanly(&mut self) -> i32 {
        let request = ElectLeadersRequest { election_type: 1, topic_partitions: None, ..Default::default() };
        let outcome = self.controller.handle_elect_leaders(self.now, &request);
        self.apply(outcome);
        self.partition("t", 0).leader
    }

    fn lost_from(&self) -> Vec<i64> {
        self.image().losses().map(|loss| loss.from.unwrap().0).collect()
    }
}

#[test]
fn longest_log_leads_after_power_failure_in_any_order() {
    let cases = [
        (1, [LOST, LOST]),
        (0, [LOST, LOST]),
        (1, [LOST, at_offset(90)]),
        (1, [at_offset(80), at_offset(90)]),
    ];
    for (elr, [first, second]) in cases {
        for (registrations, ranks) in ORDERS.iter().flat_map(|one| ORDERS.map(|other| (one, other))) {
            for reports in [[1, 2, 3], [3, 2, 1]] {
                let end = |broker: i32| {
                    [first, second, at_offset(100)][ranks.iter().position(|&id| id == broker).unwrap()]
                };
                let mut cluster = Cluster::reporting("min.insync.replicas=2", elr, &[1, 2, 3]);
                cluster.fail_power();
                registrations.iter().for_each(|&broker| cluster.register_after_crash(broker));
                let [.., leader] = reports.map(|broker| cluster.report(broker, end(broker)));
                assert_eq!(
                    (leader, cluster.lost_from()),
                    (ranks[2], vec![]),
                    "{elr} {registrations:?} {ranks:?} {reports:?}"
                );
            }
        }
    }
}

#[test]
fn wait_for_a_report_ends() {
    let mut cluster = Cluster::reporting("", 1, &[1, 2]);
    cluster.fail_power();
    cluster.register_after_crash(1);
    cluster.register_after_crash(2);
    assert_eq!(cluster.report(2, at_offset(5)), NO_LEADER);
    cluster.now.0 += REPORT_WAIT_MS;
    assert_eq!(cluster.report(2, at_offset(5)), 2);
}

#[test]
fn stale_replicas_need_the_operator() {
    for elr in [0, 1] {
        let mut cluster = Cluster::reporting("", elr, &[1, 2, 3]);
        for broker in [2, 3, 1] {
            cluster.register_after_crash(broker);
        }
        cluster.report(1, LOST);
        // Its records beyond the other's were never acknowledged.
        cluster.report(2, at_offset(120));
        assert_eq!(cluster.report(3, LogEnd { epoch: 1, ..at_offset(100) }), NO_LEADER);
        assert_eq!((cluster.elect_uncleanly(), cluster.lost_from()), (3, vec![100]));
    }
}

#[test]
fn replica_is_stale_once_the_leader_is_heard() {
    let mut cluster = Cluster::reporting("", 1, &[1, 2]);
    cluster.fail_power();
    cluster.register_after_crash(2);
    cluster.unfence(1);
    cluster.register_after_crash(1);
    cluster.report(1, LOST);
    assert_eq!(cluster.report(2, at_offset(7)), NO_LEADER);
}

#[test]
fn automatic_unclean_election_compares_logs() {
    let mut cluster = Cluster::reporting("unclean.leader.election.enable=true", 1, &[1, 2, 3]);
    for broker in [2, 3] {
        cluster.fence(broker);
        cluster.unfence(broker);
    }
    cluster.fence(1);
    assert_eq!(cluster.report(2, LOST), NO_LEADER);
    assert_eq!((cluster.report(3, at_offset(40)), cluster.lost_from()), (3, vec![40]));
}

#[test]
fn loss_of_the_only_replica_is_stored() {
    for elr in [0, 1] {
        let mut cluster = Cluster::reporting("", elr, &[3]);
        cluster.register_after_crash(3);
        cluster.unfence(3);
        assert_eq!((cluster.partition("t", 0).leader, cluster.lost_from()), (3, vec![]));
        cluster.register_after_crash(3);
        assert_eq!((cluster.report(3, LOST), cluster.lost_from()), (3, vec![0]));
        let records = cluster.image().records(cluster.image().features().metadata_version().unwrap());
        let read =
            MetadataImage::of_snapshot(cluster.image().provenance, records.iter().map(|one| &one.record));
        assert_eq!(&read.unwrap(), cluster.image());
    }
}

#[test]
fn loss_is_reported_for_a_day_to_users_who_see_the_topic() {
    let mut cluster = Cluster::reporting("", 1, &[1]);
    cluster.register_after_crash(1);
    cluster.report(1, LOST);
    let time = cluster.image().losses().next().unwrap().time;
    let reported = |hours: i64, visible: &str| {
        let now = Timestamp(time.0 + hours * 3_600_000);
        let report = IncidentReport::of(cluster.image(), now, |topic| topic == visible);
        report.losses.first().map(|loss| (loss.partition, loss.from))
    };
    assert_eq!([reported(23, "t"), reported(24, "t"), reported(0, "other")], [Some((0, 0)), None, None]);
}

#[test]
fn offline_last_leader_is_waited_for() {
    let mut cluster = Cluster::reporting("", 1, &[1, 2]);
    cluster.register_after_crash(2);
    cluster.register_after_crash(1);
    cluster.report(2, at_offset(60));
    assert_eq!(cluster.report(1, LogEnd::OFFLINE), NO_LEADER);
}

#[test]
fn longer_log_of_a_dead_broker_is_a_loss() {
    let mut cluster = Cluster::reporting("", 1, &[1, 2]);
    cluster.fail_power();
    cluster.register_after_crash(2);
    cluster.register_after_crash(1);
    cluster.report(2, at_offset(100));
    let outcome = cluster.controller.handle_timeout(Timestamp(cluster.now.0 + REPORT_WAIT_MS));
    cluster.apply(outcome);
    assert_eq!((cluster.report(1, at_offset(80)), cluster.lost_from()), (1, vec![80]));
}

#[test]
fn broker_of_kafka_leads_after_the_wait() {
    let mut cluster = Cluster::reporting("", 1, &[1, 2]);
    cluster.register_after_crash(2);
    cluster.controller.broker_ended(1);
    cluster.register(&registration(1, 99));
    cluster.unfence(1);
    assert_eq!(cluster.partition("t", 0).leader, NO_LEADER);
    cluster.register_after_crash(2);
    cluster.now.0 += REPORT_WAIT_MS;
    cluster.unfence(1);
    assert_eq!(cluster.partition("t", 0).leader, 1);
}

#[test]
fn only_replica_leads_after_its_elr_was_cleared() {
    let mut cluster = Cluster::reporting("", 1, &[3]);
    cluster.fence(3);
    cluster.replay(&ClearElrRecord::default().into());
    cluster.unfence(3);
    assert_eq!(cluster.partition("t", 0).leader, 3);
}

#[test]
fn damaged_replica_leads_only_if_all_are_damaged() {
    let damaged = |offset| LogEnd { is_lost: true, is_partial: true, ..at_offset(offset) };
    for last in [at_offset(100), damaged(30)] {
        for registrations in ORDERS {
            let mut cluster = Cluster::reporting("min.insync.replicas=2", 1, &[1, 2, 3]);
            cluster.fail_power();
            registrations.iter().for_each(|&broker| cluster.register_after_crash(broker));

            assert_eq!(cluster.report(1, damaged(10)), NO_LEADER);
            assert_eq!(cluster.report(2, damaged(20)), NO_LEADER);
            let expected = (3, if last.is_lost { vec![30] } else { vec![] });
            assert_eq!((cluster.report(3, last), cluster.lost_from()), expected, "{registrations:?}");
        }
    }
}

#[test]
fn stale_replica_replaces_a_damaged_leader_once_all_have_reported() {
    for elr in [0, 1] {
        let mut cluster = Cluster::reporting("", elr, &[1, 2, 3]);
        for broker in [2, 3, 1] {
            cluster.register_after_crash(broker);
        }
        cluster.report(1, LogEnd { is_lost: true, is_partial: true, ..at_offset(10) });
        cluster.now.0 += REPORT_WAIT_MS;

        assert_eq!(cluster.report(2, at_offset(50)), NO_LEADER);
        assert_eq!((cluster.report(3, at_offset(100)), cluster.lost_from()), (3, vec![100]));
    }
}

#[test]
fn power_loss_is_reported_unless_a_complete_replica_was_spared() {
    let rebooted = |offset| LogEnd { may_lack_unsynced: true, ..at_offset(offset) };
    for (third, lost) in [(rebooted(80), vec![100]), (at_offset(100), vec![])] {
        for registrations in ORDERS {
            let mut cluster = Cluster::reporting("min.insync.replicas=2", 1, &[1, 2, 3]);
            cluster.fail_power();
            registrations.iter().for_each(|&broker| cluster.register_after_crash(broker));
            cluster.report(1, rebooted(100));
            cluster.report(2, rebooted(90));

            assert_ne!(cluster.report(3, third), NO_LEADER);
            assert_eq!(cluster.lost_from(), lost, "{registrations:?}");
        }
    }
}

#[test]
fn log_with_holes_leads_only_if_it_is_the_longest() {
    for (offset, leader) in [(100, 1), (101, 2)] {
        let mut cluster = Cluster::reporting("", 1, &[1, 2]);
        cluster.fail_power();
        cluster.register_after_crash(1);
        cluster.register_after_crash(2);
        cluster.report(2, LogEnd { has_holes: true, ..at_offset(offset) });

        assert_eq!(cluster.report(1, at_offset(100)), leader);
    }
}

#[test]
fn unconfirmed_epoch_wins_only_where_no_complete_log_contradicts_it() {
    for (offset, wins) in [(90, false), (100, false), (101, true)] {
        for [doubtful, longest, shortest] in ORDERS {
            let mut cluster = Cluster::reporting("min.insync.replicas=2", 1, &[1, 2, 3]);
            cluster.fail_power();
            (1..=3).for_each(|broker| cluster.register_after_crash(broker));

            cluster.report(doubtful, LogEnd { epoch: 1, alternative_epoch: 0, ..at_offset(offset) });
            cluster.report(longest, at_offset(100));
            assert_eq!(cluster.report(shortest, at_offset(80)), if wins { doubtful } else { longest });
        }
    }
}

#[test]
fn incomplete_log_contradicts_an_unconfirmed_epoch() {
    for (offset, wins) in [(89, true), (90, false), (100, false)] {
        for [doubtful, longest, shortest] in ORDERS {
            let mut cluster = Cluster::reporting("min.insync.replicas=2", 1, &[1, 2, 3]);
            cluster.fail_power();
            (1..=3).for_each(|broker| cluster.register_after_crash(broker));

            cluster.report(doubtful, LogEnd { epoch: 1, alternative_epoch: 0, ..at_offset(90) });
            cluster.report(longest, LogEnd { is_lost: true, is_partial: true, ..at_offset(offset) });
            assert_eq!(cluster.report(shortest, at_offset(80)), if wins { doubtful } else { longest });
        }
    }
}
