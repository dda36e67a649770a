//! Tests of a registration whose requests the test answers.

use std::collections::BTreeMap;

use ottla_controller::features::METADATA_VERSION;
use ottla_controller::image::{MetadataLoader, Provenance};
use ottla_record::{LeaderEpoch, Timestamp};
use ottla_wire::KafkaString;
use ottla_wire::api::broker_registration::BrokerRegistrationResponse;
use ottla_wire::api::{ApiKey, ResponseBody};
use ottla_wire::metadata::feature_level::FeatureLevelRecord;

use super::*;
use crate::handle::{Command as ControllerCommand, InboundRequest};
use crate::metadata::testing::Rig;
use crate::round::Reply;

type Requests = mpsc::Receiver<ControllerCommand>;

/// A registration, the metadata of its node, and its requests to the active controller.
fn registration() -> (Registration, Arc<MetadataCache>, Requests) {
    let listeners = Rig::unformatted("").config().listeners;
    let identity = BrokerIdentity {
        node_id: 1,
        cluster_id: "c".to_owned(),
        incarnation_id: Uuid::from_halves(0, 2),
        broker_endpoints: listeners.advertised_broker,
        controller_endpoints: listeners.advertised_controller,
        rack: None,
        supported_features: BTreeMap::new(),
        directories: vec![Uuid::from_halves(0, 10)],
        cordoned_directories: Vec::new(),
        previous_broker_epoch: -1,
    };
    let mut loader = MetadataLoader::new();
    let name = KafkaString::from_static(METADATA_VERSION);
    let level = FeatureLevelRecord { name, feature_level: 30, ..FeatureLevelRecord::default() };
    let provenance = Provenance { offset: Offset(0), epoch: LeaderEpoch(1), timestamp: Timestamp(0) };
    loader.replay(provenance, &level.into()).unwrap();
    let cache: Arc<MetadataCache> = Arc::default();
    cache.publish(loader.publish().unwrap().image);
    let (inbox, requests) = mpsc::channel(8);
    let controller = ControllerHandle { inbox, ..ControllerHandle::detached() };
    let (interval, timeout) = (Duration::from_secs(2), Duration::from_secs(60));
    let registration =
        Registration::new(identity, interval, timeout, controller, Arc::clone(&cache), Box::new(|_| ()));
    (registration, cache, requests)
}

/// The next request. The registration must send it before it gets other responses.
async fn next_request(requests: &mut Requests) -> InboundRequest {
    match tokio::time::timeout(LONG_WAIT, requests.recv()).await {
        Ok(Some(ControllerCommand::Request(request))) => *request,
        _ => panic!("the registration sends nothing"),
    }
}

fn answer(request: InboundRequest, response: ResponseBody) {
    assert!(request.answer.send(Reply::Response(Box::new(response))).is_ok(), "the registration waits");
}

#[tokio::test(start_paused = true)]
async fn controller_and_broker_register_at_the_same_time() {
    let (mut registration, _cache, mut requests) = registration();
    let answering = async {
        let controller = next_request(&mut requests).await;
        let broker = next_request(&mut requests).await;
        assert_eq!(controller.request.api_key(), ApiKey::ControllerRegistration);
        answer(controller, ResponseBody::ControllerRegistration(Default::default()));
        let registered = BrokerRegistrationResponse { broker_epoch: 7, ..Default::default() };
        answer(broker, ResponseBody::BrokerRegistration(registered));
    };
    let (registered, ()) = tokio::join!(registration.register(ELECTION_MAX), answering);
    assert_eq!(registered, Ok(()));
    assert_eq!((registration.lifecycle.broker_epoch, registration.must_register_controller), (7, false));
}

#[tokio::test(start_paused = true)]
async fn first_heartbeat_reports_the_applied_registration() {
    let (mut registration, cache, mut requests) = registration();
    registration.lifecycle.broker_epoch = 7;
    let (sender, mut commands) = mpsc::unbounded_channel();
    let publishing = async {
        cache.set_applied(Offset(7));
        assert!(sender.send(Command::ImagePublished).is_ok());
        let heartbeat = next_request(&mut requests).await;
        let RequestBody::BrokerHeartbeat(request) = &heartbeat.request else { panic!("no heartbeat") };
        assert_eq!(request.current_metadata_offset, 7);
        let unfenced = BrokerHeartbeatResponse { is_fenced: false, ..Default::default() };
        answer(heartbeat, ResponseBody::BrokerHeartbeat(unfenced));
    };
    tokio::join!(registration.wait_until_unfenced(&mut commands), publishing);
    assert!(requests.try_recv().is_err(), "one heartbeat is enough");
}

/// How long a controlled shutdown takes, on a paused clock, if the controller never responds.
async fn unanswered_shutdown(prepare: impl FnOnce(&ControllerHandle)) -> Duration {
    let (mut registration, _cache, _requests) = registration();
    registration.lifecycle.broker_epoch = 7;
    prepare(&registration.controller);

    let started = Instant::now();
    registration.shut_down().await;
    started.elapsed()
}

#[tokio::test(start_paused = true)]
async fn only_a_full_volume_shortens_the_controlled_shutdown() {
    let full = unanswered_shutdown(|controller| controller.waits_for_room.store(true, Ordering::Relaxed));
    assert_eq!(full.await, FULL_VOLUME_SHUTDOWN_MAX);

    assert!(unanswered_shutdown(|_| ()).await >= ELECTION_MAX);
}
