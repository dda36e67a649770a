//! Tests of client metrics: subscription, push and export.

use ottla_broker::metrics::{Format, text};
use ottla_broker::testing::Rig;
use ottla_wire::api::api_versions::ApiVersionsRequest;
use ottla_wire::api::get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest;
use ottla_wire::api::push_telemetry::PushTelemetryRequest;
use ottla_wire::api::{ApiKey, ResponseBody};
use ottla_wire::{ErrorCode, Uuid};

use super::Node;
use super::configs::set;
use crate::testing::Requests;

/// A gauge `a.b` with the value 2.5, as OpenTelemetry encodes it.
fn gauge() -> Vec<u8> {
    let point = [&[0x21][..], &2.5_f64.to_le_bytes()].concat();
    let field = |tag: u8, content: &[u8]| [&[tag, content.len() as u8][..], content].concat();
    let metric = [field(0x0a, b"a.b"), field(0x2a, &field(0x0a, &point))].concat();
    field(0x0a, &field(0x12, &field(0x12, &metric)))
}

#[test]
fn client_pushes_subscribed_metrics() {
    let node = Node::start();
    let results = node.alter(vec![set(16, "all", "metrics", Some("*"))]);
    assert_eq!(results, [(0, None)]);
    let request = GetTelemetrySubscriptionsRequest::default();
    let ResponseBody::GetTelemetrySubscriptions(subscription) =
        node.ask(ApiKey::GetTelemetrySubscriptions, 0, &request)
    else {
        panic!()
    };
    assert_eq!((subscription.error_code, subscription.push_interval_ms), (0, 300_000));
    assert_eq!(subscription.requested_metrics, ["*"]);
    assert!(!subscription.client_instance_id.is_zero());

    let push = |client_instance_id, subscription_id| {
        let metrics = gauge().into();
        let request =
            PushTelemetryRequest { client_instance_id, subscription_id, metrics, ..Default::default() };
        match node.ask(ApiKey::PushTelemetry, 0, &request) {
            ResponseBody::PushTelemetry(response) => response.error_code,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(push(Uuid::ZERO, subscription.subscription_id), ErrorCode::InvalidRequest.number());
    assert_eq!(push(subscription.client_instance_id, subscription.subscription_id), 0);
    let text = text(&node.rig.broker, Format::Text);
    let exported = text.lines().find(|line| line.starts_with("ottla_client_a_b{")).unwrap();
    assert!(
        exported.contains(&format!("client_instance_id=\"{}\"", subscription.client_instance_id)),
        "{exported}"
    );
    assert!(exported.ends_with("} 2.5"), "{exported}");
    node.stop();
}

#[tokio::test]
async fn telemetry_is_offered_only_if_metrics_are_exported() {
    for (config, is_offered) in [("", false), ("ottla.metrics.listener=localhost:0\n", true)] {
        let rig = Rig::with_config(config);
        let ResponseBody::ApiVersions(versions) =
            rig.ask(ApiKey::ApiVersions, 0, &ApiVersionsRequest::default()).await
        else {
            panic!()
        };
        let number = ApiKey::GetTelemetrySubscriptions.number();
        assert_eq!(versions.api_keys.iter().any(|api| api.api_key == number), is_offered, "{config}");
    }
}
