//! Another service of the same node, which a service calls for its own callers.

use std::sync::Arc;

use ottla_client::schema_registry::{RegistryError, SchemaRegistry};
use ottla_security::Caller;
use ottla_tls::rustls::ClientConfig;

use crate::{Cluster, tickets};

/// Another service of the same node, such as the registry for streaming SQL.
#[derive(Debug, Clone)]
pub struct Peer {
    /// `http://HOST:PORT` or `https://HOST:PORT`.
    pub url: String,
    /// Trusts the certificate of that port, if it has TLS.
    pub tls: Option<Arc<ClientConfig>>,
    /// The cluster of both.
    pub cluster: Cluster,
}

impl Peer {
    /// `HOST:PORT`
    pub fn host(&self) -> &str {
        self.url.split_once("://").map_or(&self.url, |(_, host)| host)
    }

    /// The header `Authorization` of requests for this caller. It counts as long as the node runs, so it must go to no other address,
    /// and never be stored or shown.
    pub fn authorization(&self, caller: &Caller) -> Option<String> {
        self.cluster.node().map(|node| tickets::issue(&**node, caller, tickets::LOCAL))
    }

    /// A client with the caller's rights, if the peer is a schema registry. It has a cache of its own.
    ///
    /// # Errors
    ///
    /// The URL is wrong.
    pub fn registry(&self, caller: &Caller) -> Result<SchemaRegistry, RegistryError> {
        SchemaRegistry::with_tls(&self.url, self.authorization(caller).map(Into::into), self.tls.clone())
    }
}
