//! The REST proxy of a node: `ottla.rest.listener`.

use ottla_gateway::rest::server::RestConfig;
use ottla_http::server::{Listener, Standby};
use ottla_service::ServiceContext;

use super::{Need, Site};

pub(super) fn open(
    site: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    let allowed_origins = site.config.keys.platform.rest_allow_origins.clone().unwrap_or_default();
    Ok((listener.stand_by(RestConfig { context, allowed_origins }), Need::Nothing))
}
