//! What a test can choose about its node.

use ottla_client::admin::NewTopic;
use ottla_config::Written;

use crate::server::{StartTestServerError, TestServer, on_own_thread};

/// The configuration of a node for tests. Everything that it leaves out has Kafka's default.
///
/// The only voter never connects to itself, so its port is one at which no program listens.
const SERVER_PROPERTIES: &str = "\
process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:1
log.dirs=/data
# A single node holds one replica.
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
# One partition is created and loaded faster than fifty.
offsets.topic.num.partitions=1
share.coordinator.state.topic.num.partitions=1
transaction.state.log.num.partitions=1
# The first consumer of a group need not wait for others.
group.initial.rebalance.delay.ms=0
# The longest possible, so that the broker's own session outlasts a clock that is moved.
broker.session.timeout.ms=2147483647
";

/// What a node for tests has besides the defaults. [`TestServer::builder`] creates one.
#[derive(Debug, Clone, Default)]
pub struct TestServerBuilder {
    port: u16,
    overrides: Vec<String>,
    topics: Vec<NewTopic>,
}

impl TestServerBuilder {
    /// Sets the port for clients. By default the system chooses a free one.
    #[must_use]
    pub const fn port(mut self, port: u16) -> Self {
        self.port = port;
        self
    }

    /// Sets a key of the node's configuration, such as `message.max.bytes`.
    #[must_use]
    pub fn config(mut self, key: &str, value: &str) -> Self {
        self.overrides.push(format!("{key}={value}"));
        self
    }

    /// Adds a topic, which exists once the node has started. With `None` for the partitions it has `num.partitions`. Needs a
    /// listener without TLS and logins.
    #[must_use]
    pub fn topic(mut self, name: &str, partitions: impl Into<Option<i32>>) -> Self {
        self.topics.push(NewTopic::new(name, partitions.into(), None));
        self
    }

    /// Starts the node. It serves clients when this returns.
    ///
    /// # Errors
    ///
    /// See [`StartTestServerError`].
    pub fn start(self) -> Result<TestServer, StartTestServerError> {
        let written = self.written()?;
        on_own_thread(|| TestServer::new(written, &self.topics))
    }

    /// The configuration of the node.
    ///
    /// # Errors
    ///
    /// It cannot be read.
    #[doc(hidden)]
    pub fn written(&self) -> Result<Written, StartTestServerError> {
        let mut file = SERVER_PROPERTIES.to_owned();
        file.push_str(&format!("listeners=PLAINTEXT://127.0.0.1:{},CONTROLLER://127.0.0.1:0\n", self.port));
        let written = Written::from_file("test server", file.as_bytes())?;
        Ok(written.with_overrides(self.overrides.iter().map(String::as_str)))
    }
}

#[cfg(test)]
mod tests {
    use ottla_config::ServerConfig;

    use super::*;

    #[test]
    fn defaults_are_valid() {
        let written = TestServerBuilder::default().written().unwrap();
        let config = ServerConfig::from_written(&written).unwrap();
        assert_eq!(config.warnings, [""; 0]);
        assert!(config.keys.log.auto_create_topics_enable);
    }
}
