//! Metrics that clients push to this node (KIP-714), and the subscriptions for them in the cluster's metadata.

use std::collections::BTreeMap;

use ottla_config::{ServerConfig, Written};
use ottla_controller::image::{ConfigResourceType, MetadataImage};
use ottla_telemetry::{ClientTelemetry, Subscription};
use ottla_wire::KafkaString;
use parking_lot::Mutex;

/// Configurations of subscriptions, by name.
type Configurations = BTreeMap<KafkaString, BTreeMap<KafkaString, KafkaString>>;

/// Metrics that clients push to this node.
#[derive(Debug)]
pub struct Telemetry {
    /// Whether this node exports metrics. If not, it does not ask clients for theirs.
    pub is_exported: bool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    clients: ClientTelemetry,
    /// The current subscriptions, as they are configured.
    configured: Configurations,
}

impl Telemetry {
    pub fn new(config: &ServerConfig) -> Self {
        let listeners = [&config.keys.metrics.ottla_metrics_listener, &config.keys.platform.console_listener];
        let is_exported = listeners.into_iter().flatten().any(|address| !address.is_empty());
        Self { is_exported, state: Mutex::default() }
    }

    /// Runs `work` on the clients' metrics, with the subscriptions of this image.
    pub fn with<T>(&self, image: &MetadataImage, work: impl FnOnce(&mut ClientTelemetry) -> T) -> T {
        let mut state = self.state.lock();
        let resources = image.configs().resources();
        let configured: Vec<_> = resources
            .filter(|(resource, _)| resource.resource_type == ConfigResourceType::ClientMetrics)
            .map(|(resource, values)| (&resource.name, values))
            .collect();
        if !state.configured.iter().eq(configured.iter().copied()) {
            state.configured =
                configured.into_iter().map(|(name, values)| (name.clone(), values.clone())).collect();
            let subscriptions = subscriptions(&state.configured);
            state.clients.set_subscriptions(subscriptions);
        }
        work(&mut state.clients)
    }
}

fn subscriptions(configured: &Configurations) -> Vec<Subscription> {
    let read = |(name, values): (&KafkaString, &BTreeMap<KafkaString, KafkaString>)| {
        let texts = values.iter().map(|(key, value)| (key.to_string(), value.to_string()));
        let subscription = Subscription::read(name, &Written::from_metadata_log(texts));
        subscription
            .inspect_err(|error| {
                tracing::warn!("the client metrics subscription {name} has no effect: {error}")
            })
            .ok()
    };
    configured.iter().filter_map(read).collect()
}
