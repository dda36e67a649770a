//! The real controller of a new cluster, and the registrations of its brokers.

use ottla_config::{Layers, ServerConfig, Written};
use ottla_controller::features::{self, ELIGIBLE_LEADER_REPLICAS_VERSION, METADATA_VERSION, VersionRange};
use ottla_controller::{Controller, ControllerOptions, VersionedRecord};
use ottla_wire::Uuid;
use ottla_wire::api::broker_registration::{BrokerRegistrationRequest, Feature, Listener};
use ottla_wire::metadata::feature_level::FeatureLevelRecord;

const NODE: &str = "process.roles=broker,controller\nnode.id=100\ncontroller.listener.names=CONTROLLER\n\
                    listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
                    controller.quorum.voters=100@localhost:9093\nmin.insync.replicas=2\n";

/// A controller that is not active yet.
pub(crate) fn new_controller() -> Controller {
    let written = Written::from_file("server.properties", NODE.as_bytes()).expect("properties");
    let level = |(name, feature_level): (&str, i16)| VersionedRecord {
        record: FeatureLevelRecord { name: name.into(), feature_level, ..FeatureLevelRecord::default() }
            .into(),
        version: 0,
    };
    let options = ControllerOptions {
        node_id: 100,
        cluster_id: "cluster".to_owned(),
        supported_features: features::supported_features(true),
        static_voters: vec![100],
        config: ServerConfig::from_written(&written).expect("a valid configuration"),
        layers: Layers::new(&written),
        bootstrap: [(METADATA_VERSION, 30), (ELIGIBLE_LEADER_REPLICAS_VERSION, 1)].map(level).into(),
    };
    let mut next_id = 0_u128;
    let unique = move || {
        next_id += 1 << 64 | 1;
        next_id.to_be_bytes()
    };
    Controller::new(options, Box::new(unique))
}

/// The request of the broker's process number `start`. `stopped` is its epoch before a clean shutdown.
pub(crate) fn registration(broker: i32, start: u64, stopped: Option<i64>) -> BrokerRegistrationRequest {
    let feature = |(name, range): (&String, &VersionRange)| Feature {
        name: name.as_str().into(),
        min_supported_version: range.min,
        max_supported_version: range.max,
        ..Feature::default()
    };
    BrokerRegistrationRequest {
        broker_id: broker,
        cluster_id: "cluster".into(),
        incarnation_id: Uuid::from_halves(broker.unsigned_abs().into(), start),
        listeners: vec![Listener {
            name: "PLAINTEXT".into(),
            host: "localhost".into(),
            port: 9092,
            ..Listener::default()
        }],
        features: features::supported_features(true).iter().map(feature).collect(),
        log_dirs: vec![Uuid::from_halves(1000, broker.unsigned_abs().into())],
        previous_broker_epoch: stopped.unwrap_or(-1),
        ..BrokerRegistrationRequest::default()
    }
}
