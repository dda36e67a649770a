//! Tests of an active controller whose own broker does not finish applying a change.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use ottla_controller::Via;
use ottla_controller::features::registered_features;
use ottla_controller::image::MetadataDelta;
use ottla_wire::api::allocate_producer_ids::AllocateProducerIdsRequest;
use ottla_wire::api::alter_partition::AlterPartitionRequest;
use ottla_wire::api::assign_replicas_to_dirs::AssignReplicasToDirsRequest;
use ottla_wire::api::broker_heartbeat::BrokerHeartbeatRequest;
use ottla_wire::api::broker_registration::{BrokerRegistrationRequest, Feature, Listener};
use ottla_wire::api::{Request, RequestBody};
use ottla_wire::{ErrorCode, Uuid};

use crate::ClientOrigin;
use crate::metadata::follower::MetadataPublisher;
use crate::metadata::testing::{Rig, Running, create_topics};

/// Only a failing test waits so long.
const PATIENCE: Duration = Duration::from_secs(20);

/// A publisher that stands still at the topic `slow` until the test drops the other end of `resume`.
struct SlowDisk {
    stalled: Sender<()>,
    resume: Receiver<()>,
}

impl MetadataPublisher for SlowDisk {
    fn apply(&mut self, delta: &MetadataDelta) {
        if delta.created_topics().any(|topic| topic.name == "slow") {
            self.stalled.send(()).unwrap();
            let _ = self.resume.recv();
        }
    }
}

/// Runs a test while the node's publisher stands still. Returns the topics once it has caught up.
fn while_stalled(test: impl FnOnce(&Running)) -> Vec<String> {
    let ((stalled, is_stalled), (resume, resumed)) = (channel(), channel());
    let running = Rig::new("").start_with(vec![Box::new(SlowDisk { stalled, resume: resumed })]).unwrap();
    std::thread::scope(|scope| {
        let _resume: Sender<()> = resume;
        let creation = scope.spawn(|| assert_eq!(running.create("slow"), Ok(0)));
        is_stalled.recv().unwrap();
        test(&running);
        assert!(!creation.is_finished(), "this node's own client waits for its topic");
    });
    running.wait_for_registration();
    let names = running.topic_names();
    running.stop();
    names
}

/// Sends a request as another node does.
fn ask<R: Request>(running: &Running, request: R) -> R::Response
where
    RequestBody: From<R>,
{
    let (client, listener) = (ClientOrigin::default(), "CONTROLLER".into());
    let asked = running.handle.ask_here(request.into(), R::VALID.last, Via::Broker, client, listener);
    let response = running.wait(async { tokio::time::timeout(PATIENCE, asked).await });
    R::response_in(response.expect("a response in time").unwrap().unwrap()).unwrap()
}

/// Registers broker 2, and returns its epoch.
fn register(running: &Running) -> i64 {
    let features = registered_features(false).into_iter().map(|(name, range)| Feature {
        name: name.into(),
        min_supported_version: range.min,
        max_supported_version: range.max,
        ..Feature::default()
    });
    let listener = Listener { name: "PLAINTEXT".into(), host: "two".into(), ..Listener::default() };
    let request = BrokerRegistrationRequest {
        broker_id: 2,
        cluster_id: "AAAAAAAAAAAAAAAAAAAAAQ".into(),
        incarnation_id: Uuid::from_halves(2, 2),
        listeners: vec![listener],
        features: features.collect(),
        log_dirs: vec![Uuid::from_halves(200, 200)],
        ..BrokerRegistrationRequest::default()
    };
    let response = ask(running, request);
    assert_eq!(ErrorCode::from(response.error_code), ErrorCode::None);
    response.broker_epoch
}

#[test]
fn other_broker_joins_works_and_stops() {
    while_stalled(|running| {
        let (broker_id, broker_epoch) = (2, register(running));
        let heartbeat = |want_shut_down| BrokerHeartbeatRequest {
            broker_id,
            broker_epoch,
            current_metadata_offset: broker_epoch,
            want_shut_down,
            ..Default::default()
        };
        assert!(!ask(running, heartbeat(false)).is_fenced);
        let errors = [
            ask(running, AlterPartitionRequest { broker_id, broker_epoch, ..Default::default() }).error_code,
            ask(running, AllocateProducerIdsRequest { broker_id, broker_epoch, ..Default::default() })
                .error_code,
            ask(running, AssignReplicasToDirsRequest { broker_id, broker_epoch, ..Default::default() })
                .error_code,
        ];
        assert_eq!(errors, [0; 3]);
        assert!(running.cache.image().cluster().broker(2).is_none());
        assert!(running.cache.registrations().is_active(2), "the controller can dial the new broker");
        assert!(ask(running, heartbeat(true)).should_shut_down);
    });
}

#[test]
fn own_heartbeats_are_answered() {
    while_stalled(|running| {
        // Each call sends a heartbeat and waits for the response.
        let heartbeat =
            async { tokio::time::timeout(PATIENCE, running.handle.fail_directories(Vec::new())).await };
        assert_eq!(running.wait(heartbeat), Ok(Ok(())));
    });
}

#[test]
fn forwarded_request_is_answered() {
    while_stalled(|running| assert_eq!(ask(running, create_topics("other")).topics[0].error_code, 0));
}

#[test]
fn full_queue_delays_no_node_and_loses_no_record() {
    let names = while_stalled(|running| {
        let mut large = create_topics("large");
        large.topics[0].num_partitions = 2000;
        assert_eq!(ask(running, large).topics[0].error_code, 0);
        let broker_epoch = register(running);
        // The quorum's thread shows registrations right after it has answered, and so before it takes the next request.
        let producer_ids = AllocateProducerIdsRequest { broker_id: 2, broker_epoch, ..Default::default() };
        assert_eq!(ask(running, producer_ids).error_code, 0);
        assert!(running.cache.registrations().broker(2).is_some_and(|broker| broker.epoch == broker_epoch));
    });
    assert_eq!(names, ["large", "slow"]);
}
