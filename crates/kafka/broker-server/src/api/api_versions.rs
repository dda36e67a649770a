//! ApiVersions, versions 0 to 5: the APIs and versions that this node supports, and the cluster's feature levels.
//!
//! A request in an unknown version gets a response in version 0 with `UNSUPPORTED_VERSION` and the versions of
//! ApiVersions.
//!
//! From version 5 on, a client may name the cluster and broker that it means to reach (KIP-1242). If another one has
//! taken the address, as after the promotion of a mirror, `REBOOTSTRAP_REQUIRED` makes the client drop its metadata and
//! start over from its bootstrap servers, to which it names no ids.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::{ClientSoftware, RequestContext};
use ottla_controller::features::{KRAFT_VERSION, supported_features};
use ottla_wire::api::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use ottla_wire::api::{Api, ApiKey, Listener};
use ottla_wire::{ErrorCode, KafkaString, Versions};

use super::{SERVED, is_served};

/// From this version on, clients send their software name and version.
const SOFTWARE_VERSION_MIN: i16 = 3;
/// From this version on, a feature's minimum level may be 0.
const LEVEL_0_VERSION_MIN: i16 = 4;
/// The node id of a client that names none.
const NO_NODE: i32 = -1;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: ApiVersionsRequest,
) -> ApiVersionsResponse {
    if context.api_version >= SOFTWARE_VERSION_MIN {
        let (name, version) = (&request.client_software_name, &request.client_software_version);
        let has_both_ids_or_none = request.cluster_id.is_some() == (request.node_id != NO_NODE);
        if !is_software_word(name) || !is_software_word(version) || !has_both_ids_or_none {
            return failed(ErrorCode::InvalidRequest);
        }
        let software = ClientSoftware { name: name.detach(), version: version.detach() };
        // The first request of a connection counts.
        let _ = context.connection.software.set(software);
    }
    // As in Kafka, controllers do not check the ids.
    if context.connection.listener == Listener::Broker && is_misrouted(broker, &request) {
        return failed(ErrorCode::RebootstrapRequired);
    }
    let (finalized_features_epoch, finalized_features) = finalized_features(broker);
    let mut api_keys = served_on(context.connection.listener, broker.unstable_api_versions());
    api_keys.retain(|api| ApiKey::from_number(api.api_key).is_some_and(|key| is_served(broker, key)));
    if context.connection.listener == Listener::Broker {
        let known = |key| broker.controller.forwarded_versions(key);
        api_keys = api_keys.into_iter().filter_map(|api| limited_to(api, known)).collect();
    }
    ApiVersionsResponse {
        api_keys,
        supported_features: features_of_node(broker, context.api_version),
        finalized_features_epoch,
        finalized_features,
        ..ApiVersionsResponse::default()
    }
}

fn is_misrouted(broker: &Broker, request: &ApiVersionsRequest) -> bool {
    let is_other = |cluster_id: &KafkaString| {
        *cluster_id != broker.cluster_id || request.node_id != broker.config.node_id
    };
    request.cluster_id.as_ref().is_some_and(is_other)
}

fn failed(error: ErrorCode) -> ApiVersionsResponse {
    ApiVersionsResponse { error_code: error.number(), ..ApiVersionsResponse::default() }
}

/// The feature levels that this node supports. Older clients cannot read a minimum level of 0 (KAFKA-17492).
fn features_of_node(broker: &Broker, version: i16) -> Vec<SupportedFeatureKey> {
    let unstable_versions = broker.config.keys.general.unstable_feature_versions_enable;
    let features = supported_features(unstable_versions).into_iter();
    let supported = features.filter(|(_, range)| version >= LEVEL_0_VERSION_MIN || range.min > 0);
    supported
        .map(|(name, range)| SupportedFeatureKey {
            name: KafkaString::from(name),
            min_version: range.min,
            max_version: range.max,
            ..SupportedFeatureKey::default()
        })
        .collect()
}

/// The cluster's feature levels, and the offset of the metadata log up to which they hold.
fn finalized_features(broker: &Broker) -> (i64, Vec<FinalizedFeatureKey>) {
    let image = broker.metadata.peek();
    let mut levels = image.features().all_levels();
    levels.insert(KRAFT_VERSION.to_owned(), broker.metadata.quorum().kraft_version);
    let levels = levels.into_iter().filter(|(_, level)| *level != 0);
    let features = levels.map(|(name, level)| FinalizedFeatureKey {
        name: KafkaString::from(name),
        min_version_level: level,
        max_version_level: level,
        ..FinalizedFeatureKey::default()
    });
    (image.provenance.offset.0, features.collect())
}

/// The response to a request in an unknown version.
pub(crate) fn unsupported_version(listener: Listener) -> ApiVersionsResponse {
    let api_keys = served_on(listener, false);
    let this = api_keys.into_iter().filter(|api| api.api_key == ApiKey::ApiVersions.number()).collect();
    ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion.number(),
        api_keys: this,
        ..ApiVersionsResponse::default()
    }
}

fn served_on(listener: Listener, unstable_versions: bool) -> Vec<ApiVersion> {
    let apis = SERVED.iter().filter_map(|key| key.api()).filter(|api| api.is_on(listener));
    let mut versions: Vec<ApiVersion> =
        apis.map(|api| version_of(api, listener, unstable_versions)).collect();
    versions.sort_by_key(|api| api.api_key);
    versions
}

fn version_of(api: &Api, listener: Listener, unstable_versions: bool) -> ApiVersion {
    let versions = api.advertised_versions(listener, unstable_versions);
    ApiVersion {
        api_key: api.key.number(),
        min_version: versions.first,
        max_version: versions.last,
        ..ApiVersion::default()
    }
}

/// For a forwarded API, only the versions that the active controller supports, too, since it may have an older release;
/// `None` if there are none.
fn limited_to(mut api: ApiVersion, known: impl Fn(ApiKey) -> Option<Versions>) -> Option<ApiVersion> {
    if let Some(known) = ApiKey::from_number(api.api_key).and_then(known) {
        let both = Versions::new(api.min_version, api.max_version).intersect(known);
        (api.min_version, api.max_version) = (both.first, both.last);
        return (!both.is_empty()).then_some(api);
    }
    Some(api)
}

/// Whether the name or version has only letters, digits, dashes and dots, and begins and ends with a letter or digit.
fn is_software_word(word: &KafkaString) -> bool {
    let bytes = word.as_str().as_bytes();
    let (Some(first), Some(last)) = (bytes.first(), bytes.last()) else { return false };
    first.is_ascii_alphanumeric()
        && last.is_ascii_alphanumeric()
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unstable_versions_are_offered_if_enabled() {
        let last = |unstable_versions| {
            let offered = served_on(Listener::Broker, unstable_versions);
            let init = offered.iter().find(|api| api.api_key == ApiKey::InitProducerId.number());
            init.unwrap().max_version
        };
        assert_eq!((last(false), last(true)), (5, 6));
    }

    #[test]
    fn older_controller_limits_what_it_answers() {
        let offered = |first, last| {
            let known = |key| (key == ApiKey::UpdateFeatures).then_some(Versions::new(first, last));
            let apis = served_on(Listener::Broker, false).into_iter();
            let apis: Vec<_> = apis.filter_map(|api| limited_to(api, known)).collect();
            let range = |key: ApiKey| {
                let api = apis.iter().find(|api| api.api_key == key.number());
                api.map(|api| (api.min_version, api.max_version))
            };
            (range(ApiKey::UpdateFeatures), range(ApiKey::Heartbeat))
        };
        assert_eq!(offered(0, 1), (Some((0, 1)), Some((0, 4))));
        assert_eq!(offered(0, 9), (Some((0, 2)), Some((0, 4))));
        assert_eq!(offered(0, -1), (None, Some((0, 4))));
    }

    #[tokio::test]
    async fn misrouted_client_must_start_over() {
        let rig = ottla_broker::testing::Rig::new();
        let own = rig.broker.config.node_id;
        for (cluster_id, node_id, expected) in [
            (None, NO_NODE, ErrorCode::None),
            (Some("cluster"), own, ErrorCode::None),
            (Some("cluster"), own + 1, ErrorCode::RebootstrapRequired),
            (Some("another"), own, ErrorCode::RebootstrapRequired),
            (Some("cluster"), NO_NODE, ErrorCode::InvalidRequest),
            (None, own, ErrorCode::InvalidRequest),
        ] {
            let request = ApiVersionsRequest {
                client_software_name: "a".into(),
                client_software_version: "1".into(),
                cluster_id: cluster_id.map(KafkaString::from),
                node_id,
                ..ApiVersionsRequest::default()
            };
            let response = handle(&rig.broker, &rig.context(ApiKey::ApiVersions, 5), request).await;
            assert_eq!(ErrorCode::from(response.error_code), expected, "{cluster_id:?} {node_id}");
        }
    }
}
