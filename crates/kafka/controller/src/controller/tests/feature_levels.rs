use ottla_wire::api::update_features::{FeatureUpdateKey, UpdateFeaturesRequest, UpdateFeaturesResponse};

use super::*;
use crate::controller::UpdatedFeatures;
use crate::features::{ELIGIBLE_LEADER_REPLICAS_VERSION, GROUP_VERSION, KRAFT_VERSION};
use crate::image::ConfigResource;

/// A feature, a level and the number of an upgrade type.
type Update<'a> = (&'a str, i16, i8);

fn update(cluster: &mut Cluster, updates: &[Update<'_>]) -> UpdateFeaturesResponse {
    updated(cluster, updates).response
}

fn updated(cluster: &mut Cluster, updates: &[Update<'_>]) -> UpdatedFeatures {
    let update = |&(feature, max_version_level, upgrade_type): &Update<'_>| FeatureUpdateKey {
        feature: feature.into(),
        max_version_level,
        upgrade_type,
        ..FeatureUpdateKey::default()
    };
    let request = UpdateFeaturesRequest {
        feature_updates: updates.iter().map(update).collect(),
        ..UpdateFeaturesRequest::default()
    };
    let outcome = cluster.controller.handle_update_features(cluster.now, &request, 1);
    cluster.apply(outcome)
}

#[test]
fn features_are_enabled_and_disabled() {
    let mut cluster = Cluster::new("", &[(METADATA_VERSION, 20)]);
    let response = update(&mut cluster, &[(METADATA_VERSION, 30, 1), (GROUP_VERSION, 1, 1)]);
    assert_eq!((response.error_code, response.results.len()), (0, 2));
    assert_eq!(cluster.image().features().metadata_version(), MetadataVersion::from_level(30));
    assert_eq!(cluster.image().features().level(GROUP_VERSION), 1);
    assert_eq!(update(&mut cluster, &[(GROUP_VERSION, 0, 2)]).error_code, 0);
    assert_eq!(cluster.image().features().level(GROUP_VERSION), 0);
}

#[test]
fn invalid_levels_change_nothing() {
    let mut cluster = Cluster::with_brokers(1);
    let cases: [(&[Update<'_>], &str); 10] = [
        (&[(METADATA_VERSION, 29, 1)], "upgrade type"),
        (&[(METADATA_VERSION, 29, 2)], "might delete metadata"),
        (&[(METADATA_VERSION, 29, 3)], "not supported in this version"),
        (&[(METADATA_VERSION, 6, 3)], "only supports versions 7-34"),
        (&[(GROUP_VERSION, 2, 1)], "only supports versions 0-1"),
        (&[(GROUP_VERSION, -1, 3)], "less than 0"),
        (&[(GROUP_VERSION, 1, 2)], "newer version"),
        (&[(GROUP_VERSION, 1, 0)], "upgrade type"),
        (&[(GROUP_VERSION, 1, 1), ("no.such", 1, 1)], "does not support this feature"),
        (&[("no.such", 0, 2)], "Feature no.such not found."),
    ];
    for (updates, reason) in cases {
        let response = update(&mut cluster, updates);
        assert_code(response.error_code, ErrorCode::InvalidUpdateVersion);
        let message = response.error_message.unwrap();
        assert!(message.contains(reason), "{message}");
        assert!(cluster.last.is_empty());
    }
}

#[test]
fn kraft_version_is_raised_but_never_lowered() {
    let mut cluster = Cluster::new("", &[(METADATA_VERSION, 20)]);
    let levels = |kraft_version| [(KRAFT_VERSION, kraft_version, 1), (METADATA_VERSION, 30, 1)];
    assert_eq!(updated(&mut cluster, &levels(0)).kraft_version, None);
    let raised = updated(&mut cluster, &levels(1));
    assert_eq!((raised.response.error_code, raised.kraft_version), (0, Some(1)));
    cluster.controller.set_kraft_version(1);
    let again = updated(&mut cluster, &levels(1));
    assert_eq!((again.response.error_code, again.kraft_version), (0, None));
    let lowered = updated(&mut cluster, &[(KRAFT_VERSION, 0, 2)]);
    assert_code(lowered.response.error_code, ErrorCode::InvalidUpdateVersion);
    assert_eq!(lowered.kraft_version, None);
}

#[test]
fn level_unsupported_by_a_broker_is_refused() {
    let mut cluster = Cluster::new("", &[(METADATA_VERSION, 29)]);
    let mut old = registration(1, 1);
    for feature in old.features.iter_mut().filter(|feature| feature.name == METADATA_VERSION) {
        feature.max_supported_version = 29;
    }
    assert_eq!(cluster.register(&old).error_code, 0);
    let response = update(&mut cluster, &[(METADATA_VERSION, 30, 1)]);
    assert!(response.error_message.unwrap().contains("Broker 1 only supports versions 7-29"));
}

#[test]
fn enabling_elr_sets_cluster_wide_min_isr() {
    let mut cluster = Cluster::new("min.insync.replicas=2\n", &[(METADATA_VERSION, 30)]);
    cluster.start_brokers(2);
    let own = super::super::configs::record(&ConfigResource::broker(2), "min.insync.replicas", Some("1"));
    cluster.replay(&own.record);
    assert_eq!(update(&mut cluster, &[(ELIGIBLE_LEADER_REPLICAS_VERSION, 1, 1)]).error_code, 0);
    let configs = cluster.image().configs();
    assert_eq!(configs.values(&ConfigResource::broker(2)), None);
    assert_eq!(configs.texts(&ConfigResource::ALL_BROKERS)["min.insync.replicas"], "2");
    assert!(cluster.image().features().is_elr_enabled());
}

/// A voter that has never started may not support the feature. Only the voters of a static quorum are known.
#[test]
fn only_static_voters_must_have_registered() {
    let levels = [(METADATA_VERSION, 30)];
    for (static_voters, code) in [(vec![1, 2], ErrorCode::InvalidUpdateVersion), (vec![], ErrorCode::None)] {
        let options = ControllerOptions { static_voters, ..options("", &levels) };
        let mut cluster = Cluster::of(Controller::new(options, random_bytes(7)));
        let response = update(&mut cluster, &[(GROUP_VERSION, 1, 1)]);
        assert_code(response.error_code, code);
    }
}

#[test]
fn unregistered_controller_no_longer_holds_features_back() {
    use ottla_wire::api::unregister_controller::UnregisterControllerRequest;
    use ottla_wire::metadata::register_controller::RegisterControllerRecord;
    let unregister = |cluster: &mut Cluster, controller_id| {
        let request = UnregisterControllerRequest { controller_id, ..Default::default() };
        let outcome = cluster.controller.handle_unregister_controller(cluster.now, &request);
        ErrorCode::from(cluster.apply(outcome).error_code)
    };
    let with_old_controller = |level| {
        let mut cluster = Cluster::new("", &[(METADATA_VERSION, level)]);
        cluster.replay(&RegisterControllerRecord { controller_id: 77, ..Default::default() }.into());
        cluster
    };
    assert_eq!(unregister(&mut with_old_controller(32), 77), ErrorCode::UnsupportedVersion);
    let mut cluster = with_old_controller(33);
    assert!(update(&mut cluster, &[(GROUP_VERSION, 1, 1)]).error_message.unwrap().contains("Controller 77"));
    let own = cluster.controller.options.node_id;
    assert_eq!(unregister(&mut cluster, own), ErrorCode::InvalidRequest);
    assert_eq!(unregister(&mut cluster, 77), ErrorCode::None);
    assert_eq!(unregister(&mut cluster, 77), ErrorCode::ControllerIdNotRegistered);
    assert_eq!(update(&mut cluster, &[(GROUP_VERSION, 1, 1)]).error_code, 0);
}

#[test]
fn share_version_stays_while_a_group_has_dead_letters() {
    let mut cluster = Cluster::new("", &[(METADATA_VERSION, 30), (features::SHARE_VERSION, 2)]);
    let group = ConfigResource::new(crate::image::ConfigResourceType::Group, "g");
    for (topic, expected) in [(Some("dlq.g"), ErrorCode::InvalidUpdateVersion), (None, ErrorCode::None)] {
        let key = crate::controller::configs::record(&group, "errors.deadletterqueue.topic.name", topic);
        cluster.replay(&key.record);
        let response = update(&mut cluster, &[(features::SHARE_VERSION, 1, 2)]);
        assert_eq!(ErrorCode::from(response.error_code), expected);
    }
}
