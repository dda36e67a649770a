//! Requests about mirrors, at a controller.

use bytes::Bytes;
use ottla_config::{Layers, ServerConfig, Written};
use ottla_controller::features::{METADATA_VERSION, registered_features};
use ottla_controller::image::Provenance;
use ottla_controller::{Controller, ControllerOptions, VersionedRecord, Via};
use ottla_mirror::messages::{Action, MirrorRequest, MirrorResponse, Pair, PartitionCut, SourceTopic};
use ottla_mirror::{FEATURE, Settings};
use ottla_record::{Offset, Timestamp};
use ottla_wire::metadata::feature_level::FeatureLevelRecord;
use ottla_wire::metadata::register_broker::{BrokerFeature, RegisterBrokerRecord};
use ottla_wire::{Message, Uuid};

use crate::Target;

/// The input is requests, one after the other. Each must get a response, and its records must fit the image: all nodes would stop at one
/// that does not.
pub(super) const TARGET: Target = Target::new("mirror", run, seeds).slow();

const NOW: Timestamp = Timestamp(0);

const NODE: &str = "process.roles=controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
                    listeners=CONTROLLER://localhost:9093\ncontroller.quorum.voters=1@localhost:9093\n";

/// More would only take time.
const PARTITIONS_MAX: i32 = 50;

fn run(input: &[u8]) {
    let (mut controller, mut input) = (active_controller(), Bytes::copy_from_slice(input));
    while let Ok(mut request) = MirrorRequest::decode_prefix(&mut input, 0) {
        request.topics.iter_mut().for_each(|topic| topic.partitions = topic.partitions.min(PARTITIONS_MAX));
        let Ok(carrier) = request.wrap() else { continue };
        let outcome = controller.handle_incremental_alter_configs(NOW, &carrier, Via::Broker);
        assert!(MirrorResponse::within(&outcome.response).is_some());
        replay(&mut controller, &outcome.records);
    }
    controller.invariants();
}

fn replay(controller: &mut Controller, records: &[VersionedRecord]) {
    for VersionedRecord { record, .. } in records {
        let offset = Offset(controller.image().provenance.offset.0 + 1);
        controller.replay(Provenance { offset, ..Provenance::NONE }, record).expect("a record that fits");
    }
}

/// A controller with one broker.
fn active_controller() -> Controller {
    let written = Written::from_file("server.properties", NODE.as_bytes()).expect("properties");
    let version =
        FeatureLevelRecord { name: METADATA_VERSION.into(), feature_level: 30, ..Default::default() };
    let options = ControllerOptions {
        node_id: 1,
        cluster_id: "cluster".to_owned(),
        supported_features: registered_features(false),
        static_voters: vec![1],
        config: ServerConfig::from_written(&written).expect("a valid configuration"),
        layers: Layers::new(&written),
        bootstrap: vec![VersionedRecord { record: version.into(), version: 0 }],
    };
    let mut state = 1_u128;
    let random = move || {
        state = state.wrapping_mul(0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645).wrapping_add(1);
        state.to_be_bytes()
    };
    let mut controller = Controller::new(options, Box::new(random));
    let activation = controller.activate(NOW).expect("a new cluster");
    replay(&mut controller, &activation.records);
    let features =
        vec![BrokerFeature { name: FEATURE.into(), max_supported_version: 1, ..Default::default() }];
    let broker = RegisterBrokerRecord { broker_id: 2, fenced: false, features, ..Default::default() };
    replay(&mut controller, &[VersionedRecord { record: broker.into(), version: 0 }]);
    controller
}

fn seeds() -> Vec<Vec<u8>> {
    let client = [(Settings::SERVERS.to_owned(), "old:9092".to_owned())].into();
    let settings = Settings { client, topics: Some("t.*".to_owned()), ..Settings::default() };
    let topic = |name: &str, id| SourceTopic {
        name: name.into(),
        id: Uuid::from_halves(7, id),
        partitions: 2,
        replication_factor: 1,
        leader_epoch: 3,
        configs: Some(vec![Pair { key: "retention.ms".into(), value: "7".into() }]),
    };
    let with_topics = |action| MirrorRequest {
        topics: vec![topic("t1", 1), topic("t2", 2)],
        cuts: vec![PartitionCut { topic: "t1".into(), end_offset: 5, ..PartitionCut::default() }],
        ..MirrorRequest::new(action, "old")
    };
    let histories = [
        [Action::SyncTopics, Action::Cut, Action::Stop, Action::EndTransactions, Action::Open],
        [Action::SyncTopics, Action::CopyAnew, Action::SyncTopics, Action::Stop, Action::Resume],
    ];
    let encoded = |actions: [Action; 5]| {
        let requests = [MirrorRequest::with_settings(Action::Start, "old", &settings)]
            .into_iter()
            .chain(actions.map(with_topics));
        requests.flat_map(|request| request.to_bytes(0).expect("short texts")).collect()
    };
    histories.map(encoded).into()
}
