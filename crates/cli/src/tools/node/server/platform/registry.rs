//! The schema registry of a node: `ottla.registry.listener`.

use ottla_http::server::{Listener, Standby};
use ottla_registry::server::{ServerConfig, Storage, TopicConfig};
use ottla_service::ServiceContext;

use super::{Need, Site};

pub(super) fn open(
    _: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    let topic = TopicConfig::new(context.cluster.own().servers().to_owned());
    let config = ServerConfig::new(listener.address().to_string(), Storage::Topic(topic));
    Ok((listener.stand_by(config), Need::Nothing))
}
