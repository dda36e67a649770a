//! The node's listeners and connections.
//!
//! Each connection is a task of an [IO pool](ottla_broker::io_pool), and handles its requests one after another. Only produce requests overlap: the
//! next one may start while earlier ones wait for their replicas, but not while one waits for a transaction coordinator.
//! Responses are sent in the order of the requests.
//!
//! A connection's task may move to another thread between two polls, so a thread-local buffer must not hold data across an `await`.

mod accept;
mod connection;
mod encode;
mod error;
mod frame;
mod header;
mod login;
mod outgoing;
mod pending;
#[cfg(test)]
mod secure_tests;
mod sending;
mod stream;
#[cfg(test)]
mod tests;
mod threads;
mod throttle;
mod tls;

pub use accept::BindError;
pub(crate) use accept::{BoundSocket, CLOSING_MAX, Entrance, accept, bind};
pub(crate) use connection::ConnectionOptions;
#[cfg(test)]
pub(crate) use connection::ConnectionTask;
pub(crate) use threads::IoThreads;
