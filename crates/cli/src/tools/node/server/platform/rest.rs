//! The REST proxy of a node: `ottla.rest.listener`.

use ottla_config::Legacy;
use ottla_gateway::rest::Stars;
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
    let stars = match [Legacy::LiteralStars, Legacy::WildcardStars].map(|legacy| site.config.keeps(legacy)) {
        [true, true] => {
            return Err("ottla.legacy has both literal-stars and wildcard-stars: remove one".to_owned());
        }
        [true, false] => Stars::Literal,
        [false, true] => Stars::Wildcard,
        [false, false] => Stars::default(),
    };
    Ok((listener.stand_by(RestConfig { context, allowed_origins, stars }), Need::Nothing))
}
