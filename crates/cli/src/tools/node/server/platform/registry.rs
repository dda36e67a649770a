//! The schema registry of a node: `ottla.registry.listener`.

use ottla_http::server::{Listener, Standby};
use ottla_registry::server::ServerConfig;
use ottla_service::ServiceContext;

use super::{Need, Site};

pub(super) fn open(
    _: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    let config = ServerConfig::of_node(listener.address().to_string(), context);
    Ok((listener.stand_by(config), Need::Nothing))
}
