//! Brokers that are fenced because they refuse connections.

use super::*;
use crate::image::NO_LEADER;

const SESSION_MS: i64 = 9000;

/// A topic that allows unclean elections, with leader 1 and lagging followers 2 and 3.
fn with_followers_behind(levels: &[(&str, i16)]) -> Cluster {
    let mut cluster = Cluster::new("unclean.leader.election.enable=true\n", levels);
    cluster.start_brokers(3);
    cluster.create_assigned("t", &[&[1, 2, 3]]);
    for behind in [2, 3] {
        cluster.fence(behind);
        cluster.unfence(behind);
    }
    assert_eq!(cluster.state("t", 0), (1, vec![1], vec![]));
    cluster
}

/// The active controller finds that a broker's address refuses connections.
fn refuse(cluster: &mut Cluster, broker: i32) {
    let epoch = cluster.caught_up(broker).broker_epoch;
    cluster.controller.handle_refused_broker(broker, epoch, cluster.now);
    do_what_is_due(cluster);
}

fn do_what_is_due(cluster: &mut Cluster) {
    while cluster.controller.poll_timeout().is_some_and(|due| due <= cluster.now) {
        let outcome = cluster.controller.handle_timeout(cluster.now);
        cluster.apply(outcome);
    }
    cluster.controller.invariants();
}

#[test]
fn in_sync_replica_leads_at_once() {
    let mut cluster = Cluster::with_brokers(3);
    cluster.create_assigned("t", &[&[1, 2, 3]]);
    refuse(&mut cluster, 1);
    assert_eq!(cluster.state("t", 0), (2, vec![2, 3], vec![]));
    assert_eq!(cluster.register(&registration(1, 2)).error_code, 0, "its next process need not wait");
}

#[test]
fn later_heartbeat_prevents_fencing() {
    let mut cluster = Cluster::with_brokers(2);
    let dialled_at = cluster.now;
    cluster.now = Timestamp(cluster.now.0 + 1);
    cluster.unfence(1);
    let epoch = cluster.caught_up(1).broker_epoch;
    cluster.controller.handle_refused_broker(1, epoch, dialled_at);
    do_what_is_due(&mut cluster);
    assert!(cluster.image().cluster().is_active(1));
}

/// Each new controller wrongly fences all brokers, and hears first from those that lack records.
#[test]
fn wrongly_fenced_brokers_lose_no_record() {
    for levels in
        [&[(METADATA_VERSION, 30)][..], &[(METADATA_VERSION, 30), (ELIGIBLE_LEADER_REPLICAS_VERSION, 1)]]
    {
        let mut cluster = with_followers_behind(levels);
        for change in 0..10 {
            cluster.controller.deactivate();
            let outcome = cluster.controller.activate(cluster.now).unwrap();
            cluster.apply(outcome);
            for broker in [1, 2, 3] {
                refuse(&mut cluster, broker);
                assert!([1, NO_LEADER].contains(&cluster.partition("t", 0).leader), "change {change}");
            }
            if change % 2 == 0 {
                // Another controller takes over before the brokers are heard from.
                cluster.controller.deactivate();
                let outcome = cluster.controller.activate(cluster.now).unwrap();
                cluster.apply(outcome);
            }
            cluster.now = Timestamp(cluster.now.0 + 2000);
            cluster.unfence(2);
            cluster.unfence(3);
            assert_eq!(cluster.partition("t", 0).leader, NO_LEADER, "change {change}");
            cluster.unfence(1);
            do_what_is_due(&mut cluster);
            assert_eq!(cluster.state("t", 0), (1, vec![1], vec![]), "change {change}");
        }
    }
}

#[test]
fn dead_leader_is_replaced_uncleanly_after_its_session() {
    let mut cluster = with_followers_behind(&[(METADATA_VERSION, 30)]);
    cluster.now = Timestamp(cluster.now.0 + 100);
    let last_heard = cluster.now;
    for broker in [1, 2, 3] {
        cluster.unfence(broker);
    }
    cluster.now = Timestamp(last_heard.0 + 500);
    refuse(&mut cluster, 1);
    assert_eq!(cluster.partition("t", 0).leader, NO_LEADER);
    cluster.now = Timestamp(last_heard.0 + SESSION_MS);
    for broker in [2, 3] {
        cluster.unfence(broker);
    }
    do_what_is_due(&mut cluster);
    assert_eq!(cluster.partition("t", 0).leader, NO_LEADER);
    cluster.now = Timestamp(last_heard.0 + SESSION_MS + 1);
    do_what_is_due(&mut cluster);
    assert_eq!(cluster.state("t", 0), (2, vec![2], vec![]));
}

/// A process that restarts at once keeps its leaderships.
#[test]
fn restarted_leader_keeps_its_records() {
    let mut cluster = with_followers_behind(&[(METADATA_VERSION, 30)]);
    refuse(&mut cluster, 1);
    cluster.now = Timestamp(cluster.now.0 + 1000);
    assert_eq!(cluster.register(&registration(1, 2)).error_code, 0);
    cluster.fence(2);
    cluster.unfence(2);
    assert_eq!(cluster.partition("t", 0).leader, NO_LEADER);
    cluster.unfence(1);
    assert_eq!(cluster.state("t", 0), (1, vec![1], vec![]));
}
