//! The IP addresses of a host.

use std::collections::VecDeque;
use std::net::SocketAddr;

use ottla_link::ConnectionError;

use super::transport::Connector;
use crate::config::Address;

/// The IP addresses of a host, which connection attempts use in turn.
#[derive(Debug, Default)]
pub(crate) struct HostAddresses {
    host: Option<Address>,
    /// Addresses that were not tried since the last lookup.
    left: VecDeque<SocketAddr>,
    last: Option<SocketAddr>,
}

impl HostAddresses {
    /// The address for the next attempt. After all addresses were tried, the host is looked up again; the last address is then
    /// tried last.
    pub(crate) async fn next(
        &mut self,
        connector: &dyn Connector,
        host: &Address,
    ) -> Result<SocketAddr, ConnectionError> {
        if self.host.as_ref() != Some(host) {
            *self = Self { host: Some(host.clone()), ..Self::default() };
        }
        if self.left.is_empty() {
            self.left = connector.resolve(host).await?.into();
            if self.left.front() == self.last.as_ref() {
                self.left.rotate_left(1);
            }
        }
        let Some(next) = self.left.pop_front() else {
            let error = std::io::Error::from(std::io::ErrorKind::NotFound).into();
            return Err(ConnectionError::Resolve { host: host.host.clone(), error });
        };
        self.last = Some(next);
        Ok(next)
    }

    /// How many attempts follow before the host is looked up again.
    pub(crate) fn left(&self) -> usize {
        self.left.len()
    }

    /// Makes the next attempt look up the host, as its addresses may have changed since the last connection.
    pub(crate) fn look_up_again(&mut self) {
        self.left.clear();
    }
}
