//! Where a cluster is, and how clients log in there.

use std::sync::Arc;

use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::consumer::{ReaderKind, Sharing};
use ottla_client::producer::{Producer, ProducerConfig};
use ottla_client::{Admin, ClientConfig, ConfigError};
use ottla_link::Security;

use crate::{ReadAccess, SharingRule};

const SERVERS: &str = "bootstrap.servers";

type Settings<'a> = Vec<(&'a str, &'a str)>;

/// The address of a cluster with a login. It makes the clients of a service; they must be made within a runtime.
#[derive(Debug, Clone)]
pub struct KafkaLogin {
    servers: String,
    security: Security,
    reads: Option<Arc<ReadAccess>>,
}

impl PartialEq for KafkaLogin {
    fn eq(&self, other: &Self) -> bool {
        self.servers == other.servers && self.security == other.security
    }
}

impl Eq for KafkaLogin {}

impl KafkaLogin {
    /// `servers` are `HOST:PORT`, separated by commas.
    pub fn new(servers: impl Into<String>, security: Security) -> Self {
        Self { servers: servers.into(), security, reads: None }
    }

    /// The same login, whose [readers](Self::reader) use a shared layer.
    #[must_use]
    pub fn with_reads(self, reads: ReadAccess) -> Self {
        Self { reads: Some(Arc::new(reads)), ..self }
    }

    /// Without TLS and SASL.
    pub fn plain(servers: impl Into<String>) -> Self {
        Self::new(servers, Security::default())
    }

    /// With TLS and SASL as Kafka's keys for clients describe them. Other keys are left out.
    ///
    /// # Errors
    ///
    /// A value is wrong, or a key store or trust store cannot be read.
    pub fn from_properties(servers: &str, entries: &[(&str, &str)]) -> Result<Self, ConfigError> {
        let protection =
            entries.iter().copied().filter(|(key, _)| *key != SERVERS && Self::is_connection_key(key));
        let entries: Vec<_> = protection.chain([(SERVERS, servers)]).collect();
        Ok(Self::new(servers, ClientConfig::admin(entries)?.security))
    }

    /// Whether a key of clients says where they connect, or how they log in.
    pub fn is_connection_key(key: &str) -> bool {
        ["bootstrap.", "security.", "sasl.", "ssl."].iter().any(|prefix| key.starts_with(prefix))
    }

    /// `bootstrap.servers`
    pub fn servers(&self) -> &str {
        &self.servers
    }

    /// TLS and login.
    pub const fn security(&self) -> &Security {
        &self.security
    }

    /// Makes the configuration of any kind of client: `read` parses the settings, and `client` finds the common part.
    ///
    /// Settings with a [connection key](Self::is_connection_key) replace this login as a whole, so that its password never goes to
    /// an address that a user has chosen.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub fn configure<'a, C>(
        &'a self,
        settings: &[(&'a str, &'a str)],
        read: fn(Settings<'a>) -> Result<C, ConfigError>,
        client: fn(&mut C) -> &mut ClientConfig,
    ) -> Result<C, ConfigError> {
        let mut config = read([&[(SERVERS, self.servers())], settings].concat())?;
        if !settings.iter().any(|(key, _)| Self::is_connection_key(key)) {
            client(&mut config).security = self.security.clone();
        }
        Ok(config)
    }

    /// The configuration of an admin client.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub fn admin_config(&self, settings: &[(&str, &str)]) -> Result<ClientConfig, ConfigError> {
        self.configure(settings, ClientConfig::admin, |config| config)
    }

    /// The configuration of a producer.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub fn producer_config(&self, settings: &[(&str, &str)]) -> Result<ProducerConfig, ConfigError> {
        self.configure(settings, ProducerConfig::from_properties, |config| &mut config.client)
    }

    /// The configuration of a consumer.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub fn consumer_config(&self, settings: &[(&str, &str)]) -> Result<ConsumerConfig, ConfigError> {
        self.configure(settings, ConsumerConfig::new, |config| &mut config.client)
    }

    /// An admin client.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub fn admin(&self, settings: &[(&str, &str)]) -> Result<Admin, ConfigError> {
        self.admin_config(settings).map(Admin::new)
    }

    /// A producer.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub fn producer(&self, settings: &[(&str, &str)]) -> Result<Producer, ConfigError> {
        let (config, options) =
            self.configure(settings, ProducerConfig::with_options, |(config, _)| &mut config.client)?;
        Ok(Producer::with_options(config, options))
    }

    /// A consumer of users' topics. It reads through the layer of the process, if the login has one.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub fn reader(&self, kind: ReaderKind, settings: &[(&str, &str)]) -> Result<Consumer, ConfigError> {
        let config = self.consumer_config(settings)?;
        let Some(mut access) = self.reads.as_deref().cloned() else { return Ok(Consumer::new(config)) };
        if settings.iter().any(|(key, _)| Self::is_connection_key(key)) {
            // The node knows nothing of the permissions and quotas of this login.
            access.rule = SharingRule::Fixed(Sharing::None);
        }

        let options = access.options(kind, &config.client.client_id);
        Ok(access.reads.consumer(config, options))
    }

    /// A consumer with connections and buffers of its own, for a service's state, which must not wait behind users' reads.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub fn consumer(&self, settings: &[(&str, &str)]) -> Result<Consumer, ConfigError> {
        self.consumer_config(settings).map(Consumer::new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_never_goes_to_another_address() {
        let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required username=a password=b;";
        let keys = [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "PLAIN"),
            ("sasl.jaas.config", jaas),
            ("port", "1"),
        ];
        let login = KafkaLogin::from_properties("own:9092", &keys).unwrap();
        let has_login = |setting| login.producer_config(&[setting]).unwrap().client.security.has_login();
        assert!(has_login(("linger.ms", "5")));
        assert!(!has_login((SERVERS, "other:9092")));
    }
}
