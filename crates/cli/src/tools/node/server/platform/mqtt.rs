//! MQTT in a node: `ottla.mqtt.listener`.

use ottla_gateway::mqtt::SESSIONS_TOPIC;
use ottla_gateway::mqtt::server::MqttConfig;
use ottla_http::server::{Listener, Standby};
use ottla_service::ServiceContext;

use super::{Need, Site};

/// It also starts once there are sessions, since clients may have left a will.
pub(super) fn open(
    site: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    let keys = &site.config.keys.platform;
    let config = MqttConfig {
        context,
        topics: keys.mqtt_topics.parse().map_err(|error| format!("ottla.mqtt.topics: {error}"))?,
        allowed_origins: keys.rest_allow_origins.clone().unwrap_or_default(),
        connections_max: usize::try_from(keys.mqtt_connections).unwrap_or_default(),
        offline_bytes_max: usize::try_from(keys.mqtt_offline_bytes).unwrap_or(usize::MAX),
    };
    Ok((listener.stand_by(config), Need::Topic(SESSIONS_TOPIC.to_owned())))
}
