//! `max.connections.per.ip.overrides`: connection limits of single addresses.

use std::collections::HashMap;
use std::net::IpAddr;

use ottla_quorum::hosts::{Resolver, address_of};
use tracing::warn;

/// The most connections that single addresses may have.
pub(super) type Overrides = HashMap<IpAddr, i32>;

/// Looks up the hosts, and leaves out those without an address. Blocks until the name servers have answered.
pub(super) fn look_up(hosts: &[(String, i32)], resolver: &dyn Resolver) -> Overrides {
    let looked_up = hosts.iter().filter_map(|(host, max)| match address_of(host, resolver) {
        Ok(address) => Some((address.ip(), *max)),
        Err(error) => {
            warn!(host, %error, "cannot resolve a host in max.connections.per.ip.overrides");
            None
        }
    });
    looked_up.collect()
}
