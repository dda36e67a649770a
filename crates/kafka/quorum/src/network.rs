//! The interface through which the crate sends requests to other nodes. The broker implements it.

use std::future::Future;
use std::pin::Pin;

pub use ottla_raft::SendFailure;
use ottla_wire::api::{ApiKey, RequestBody, ResponseBody};
use ottla_wire::{KafkaString, Versions};

/// The response to a request, once it arrives.
pub type Answering = Pin<Box<dyn Future<Output = Result<ResponseBody, SendFailure>> + Send>>;

/// Sends requests to nodes by their address.
pub trait Network: Send + Sync {
    /// Sends a request at the newest version that both nodes support.
    fn send(&self, host: &KafkaString, port: u16, request: RequestBody) -> Answering;

    /// The versions of an API that the node at this address supports. `None` before the first request to it.
    fn versions(&self, _host: &KafkaString, _port: u16, _api: ApiKey) -> Option<Versions> {
        None
    }
}

/// A network without other nodes.
pub struct NoNetwork;

impl Network for NoNetwork {
    fn send(&self, _: &KafkaString, _: u16, _: RequestBody) -> Answering {
        Box::pin(async { Err(SendFailure::Refused) })
    }
}
