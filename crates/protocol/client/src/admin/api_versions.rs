//! The API versions that each node supports.

use futures_util::future::join_all;
use tokio::time::{Instant, timeout_at};

use super::Admin;
use crate::error::ClientError;
use crate::metadata::Broker;
use crate::net::{NodeVersions, Purpose};

/// A node with the API versions that it supports.
#[derive(Debug, Clone)]
pub struct BrokerVersions {
    /// The node.
    pub broker: Broker,
    /// The versions, or why the node did not respond.
    pub versions: Result<NodeVersions, ClientError>,
}

impl Admin {
    /// The API versions of all nodes in the cluster, by node id.
    ///
    /// # Errors
    ///
    /// No node returned the cluster's metadata.
    pub async fn api_versions(&self) -> Result<Vec<BrokerVersions>, ClientError> {
        let (start, deadline) = (Instant::now(), self.deadline());
        let cluster = self.client.metadata().known(deadline).await?;
        let asked = cluster.brokers.values().map(|broker| async move {
            let connection = self.client.broker_connection(broker.id, Purpose::General, deadline);
            let versions = match timeout_at(deadline, connection).await {
                Ok(connection) => connection.map(|connection| connection.versions().clone()),
                Err(_) => Err(ClientError::TimedOut { api: None, after: start.elapsed(), last: None }),
            };
            BrokerVersions { broker: broker.clone(), versions }
        });
        Ok(join_all(asked).await)
    }
}
