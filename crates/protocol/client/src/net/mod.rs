//! Connections to nodes.

mod addresses;
mod pool;
mod random;
#[cfg(test)]
mod tests;
mod transport;

pub(crate) use addresses::HostAddresses;
pub(crate) use ottla_io::Backoff;
pub use ottla_link::{Connection, ConnectionError, NodeVersions, OtherProtocol, Pending, UnsupportedVersion};
pub(crate) use ottla_link::{
    FrameReader, RequestFrame, Transport, first_answer, first_request, login_answer, login_request,
};
pub use pool::Purpose;
pub(crate) use pool::{Peer, Pool};
pub(crate) use random::{random, shuffled};
#[cfg(test)]
pub(crate) use transport::{Connecting, Resolving};
pub(crate) use transport::{Connector, Tcp};
