//! The MQTT listener: devices publish to Kafka's topics and subscribe to them.
//!
//! Start at `client.rs`, which runs one connection. What a client publishes goes to Kafka by `publishing.rs`. What it gets comes from
//! `hub.rs`, which reads each Kafka topic once for all clients; `catch_up.rs` brings a client that is behind its messages from `history.rs`.

mod broker;
mod catch_up;
mod client;
mod credentials;
mod device;
mod exactly_once;
mod fence;
mod history;
mod hub;
mod inbox;
mod login;
mod offers;
mod output_memory;
mod publishing;
mod retained_region;
mod retention;
mod sessions;
mod share;
mod share_group;
mod socket;
mod subscribing;
mod wills;

use std::sync::Arc;

use ottla_http::server::{ConnectionOptions, Listener, Running, Service, Threads};
use ottla_mqtt::topic::TopicMap;
use ottla_service::ServiceContext;
use tokio::sync::watch;

use self::broker::Broker;
use self::client::Client;
use crate::shared::CLOSE_TIMEOUT;
use crate::shared::clients::Clients;

/// Connections above the limit that are accepted to be refused with a reason.
const REFUSABLE_CONNECTIONS: usize = 1000;

/// An MQTT listener.
pub struct MqttConfig {
    /// The cluster, and what the port takes.
    pub context: ServiceContext,
    /// Which Kafka topic has which MQTT topics.
    pub topics: TopicMap,
    /// The web pages that may connect by WebSocket, by their origins and separated by commas.
    pub allowed_origins: String,
    /// Connections at the same time. Further clients are refused.
    pub connections_max: usize,
    /// The most bytes of its own messages that a client gets from each Kafka topic after it was away.
    pub offline_bytes_max: usize,
}

impl Service for MqttConfig {
    const THREADS: Threads = Threads { name: "mqtt", workers: 0, stack_bytes: 1 << 20 };

    fn connections(&self) -> ConnectionOptions {
        ConnectionOptions {
            count_max: Some(self.connections_max + REFUSABLE_CONNECTIONS),
            tls: self.context.tls.clone(),
            // MQTT has its own time limits.
            exchange_max: None,
            keepalive: true,
            memory_pressure: Some(self.context.cluster.memory().pressure()),
        }
    }

    fn run(self, listener: Listener, mut stopped: watch::Receiver<bool>) -> Running {
        Box::pin(async move {
            let clients = Clients::new(&self.context.cluster, "mqtt");
            let broker = Broker::start(self, listener.address().ip(), clients, stopped.clone());
            let serve = |socket, address| Client::serve(Arc::clone(&broker), socket, address);
            if let Err(error) = listener.serve_each(serve, stopped.clone()).await {
                tracing::error!(%error, "the MQTT listener has stopped");
                let _ = stopped.wait_for(|stopped| *stopped).await;
            }
            broker.until_idle(CLOSE_TIMEOUT).await;
            broker.clients.producer.close(CLOSE_TIMEOUT).await;
        })
    }
}
