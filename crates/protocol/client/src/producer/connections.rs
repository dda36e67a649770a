//! Connections that many producers share.

use std::sync::Arc;

use super::shared::SpareBuilders;
use super::{Producer, ProducerConfig, ProducerOptions};
use crate::ClientConfig;
use crate::net::{Pool, Tcp};

/// The requests in flight on a connection. Each producer also has its own limit.
const IN_FLIGHT_MAX: usize = 64;

/// Connections and spare buffers for producers that each have their own transactions.
#[derive(Debug)]
pub struct ProducerConnections {
    pool: Arc<Pool>,
    spare: SpareBuilders,
}

impl ProducerConnections {
    /// Connects when first used. The login and the client id are those of all its producers.
    pub fn new(config: ClientConfig) -> Self {
        let config = ClientConfig { in_flight_max: IN_FLIGHT_MAX, ..config };
        Self { pool: Arc::new(Pool::new(Arc::new(config), Arc::new(Tcp))), spare: Arc::default() }
    }

    /// A producer that opens and closes no connection of its own. All must run in the same runtime.
    pub fn producer(&self, config: ProducerConfig, options: ProducerOptions) -> Producer {
        let pool = Pool::borrowing_all(config.client.clone(), &self.pool);
        Producer::with_pool(config, options, pool, Arc::clone(&self.spare))
    }
}
