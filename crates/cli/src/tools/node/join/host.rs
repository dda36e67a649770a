//! The name and the ports of this machine.

use std::net::{IpAddr, TcpListener, ToSocketAddrs, UdpSocket};

use anyhow::Context;
use ottla_client::Address;

pub(super) fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

pub(super) fn is_free(port: u16) -> bool {
    TcpListener::bind(("0.0.0.0", port)).is_ok()
}

/// How a broker can reach this machine: by a name if the broker has one itself and this machine's leads here, or else by the
/// address from which packets to the broker leave.
pub(super) fn towards(broker: &Address) -> anyhow::Result<String> {
    if is_loopback(&broker.host) {
        return Ok(broker.host.clone());
    }
    let unknown = || {
        format!(
            "cannot determine the address from which this machine reaches {broker}; specify it with --host"
        )
    };
    let own = source_address(broker).with_context(unknown)?;
    if broker.host.parse::<IpAddr>().is_ok() {
        return Ok(own.to_string());
    }
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let in_same_domain = broker.host.split_once('.').map(|(_, domain)| format!("{name}.{domain}"));
    let leads_here = |name: &String| {
        (name.as_str(), 0).to_socket_addrs().into_iter().flatten().any(|found| found.ip() == own)
    };
    Ok(in_same_domain.into_iter().chain([name]).find(leads_here).unwrap_or_else(|| own.to_string()))
}

/// Connecting a UDP socket chooses a route and sends nothing.
fn source_address(broker: &Address) -> Option<IpAddr> {
    (broker.host.as_str(), broker.port).to_socket_addrs().ok()?.find_map(|target| {
        let socket = UdpSocket::bind((if target.is_ipv4() { "0.0.0.0" } else { "::" }, 0)).ok()?;
        socket.connect(target).ok()?;
        Some(socket.local_addr().ok()?.ip())
    })
}
