//! Client configuration with Kafka's keys. Each kind of client has a table of its own.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_link::Security;

mod address;
mod admin;
pub(crate) mod common;
mod error;
mod key;
pub(crate) mod producer;
mod providers;
mod security;
mod values;

pub use address::{Address, ParseAddressError};
pub use error::ConfigError;
pub(crate) use key::{ClassRole, Key};
pub use providers::{ConfigProviders, ReadSecret, UnknownVariable};
pub(crate) use values::Values;

/// The part of the configuration that all clients share: how to find the nodes of the cluster and how to talk to them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientConfig {
    /// The nodes to connect to first.
    pub bootstrap: Bootstrap,
    /// The client's name in logs, metrics and quotas.
    pub client_id: String,
    /// The time limit of an operation, including retries.
    pub default_api_timeout: Duration,
    /// The time limit of a request. If it is exceeded, the connection is closed.
    pub request_timeout: Duration,
    /// The most retries of an operation within its time limit.
    pub retries: u32,
    /// The wait before the first retry; doubled after each further failure.
    pub retry_backoff: Duration,
    /// The longest wait before a retry.
    pub retry_backoff_max: Duration,
    /// The wait before the first reconnect; doubled after each further failure.
    pub reconnect_backoff: Duration,
    /// The longest wait before a reconnect.
    pub reconnect_backoff_max: Duration,
    /// The time limit of the first connection attempt; doubled after each failure.
    pub connection_setup_timeout: Duration,
    /// The longest time limit of a connection attempt.
    pub connection_setup_timeout_max: Duration,
    /// Idle connections are closed after this time; `None` for never.
    pub connections_max_idle: Option<Duration>,
    /// Metadata is refreshed after this time, even without an error.
    pub metadata_max_age: Duration,
    /// Whether to use the bootstrap nodes again if no other node is reachable (KIP-899, KIP-1102).
    pub rebootstrap: bool,
    /// How long metadata may be unavailable before the bootstrap nodes are used, even if other nodes are known.
    pub rebootstrap_trigger: Duration,
    /// The size of the socket's send buffer; `None` for the system's default.
    pub send_buffer_bytes: Option<usize>,
    /// The size of the socket's receive buffer; `None` for the system's default.
    pub receive_buffer_bytes: Option<usize>,
    /// The most requests in flight on one connection.
    pub in_flight_max: usize,
    /// The most bytes of a response; a larger one closes the connection.
    pub response_bytes_max: usize,
    /// Encryption and authentication: `security.protocol`, `ssl.*` and `sasl.*`.
    pub security: Security,
}

/// The nodes to connect to first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Bootstrap {
    /// Brokers: `bootstrap.servers`.
    Brokers(Vec<Address>),
    /// Controllers, which only the admin client connects to directly (KIP-919): `bootstrap.controllers`.
    Controllers(Vec<Address>),
}

impl Bootstrap {
    /// The addresses.
    pub fn addresses(&self) -> &[Address] {
        match self {
            Self::Brokers(addresses) | Self::Controllers(addresses) => addresses,
        }
    }

    pub(crate) const fn is_controllers(&self) -> bool {
        matches!(self, Self::Controllers(_))
    }
}

impl ClientConfig {
    /// The default of [`response_bytes_max`](Self::response_bytes_max): more than twice what a broker sends with its own
    /// defaults.
    pub const RESPONSE_BYTES_MAX: usize = 256 << 20;

    /// The configuration of an admin client from Kafka's configuration keys.
    ///
    /// # Errors
    ///
    /// A value is not valid for its key. Unknown keys only cause a warning.
    pub fn admin<K: AsRef<str>, V: AsRef<str>>(
        entries: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self, ConfigError> {
        let values = Values::read(&[common::KEYS, admin::KEYS], entries)?;
        let mut config = Self::from_values(&values, "adminclient")?;
        if config.default_api_timeout < config.request_timeout {
            if values.is_written("default.api.timeout.ms") {
                let least = config.request_timeout.as_millis();
                let expected = format!("expected at least request.timeout.ms, which is {least}");
                return Err(values.wrong("default.api.timeout.ms", expected));
            }
            config.default_api_timeout = config.request_timeout;
        }
        Ok(config)
    }

    /// Reads the common keys and those of `table`, which may override defaults.
    pub(crate) fn read<K: AsRef<str>, V: AsRef<str>>(
        table: &'static [Key],
        entries: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Values, ConfigError> {
        Values::read(&[common::KEYS, table], entries)
    }

    /// Reads the common part. A client without a `client.id` gets `default_id` with a number.
    pub(crate) fn from_values(values: &Values, default_id: &str) -> Result<Self, ConfigError> {
        if values.text("client.dns.lookup").is_some_and(|text| text.trim() != "use_all_dns_ips") {
            tracing::warn!(
                "client.dns.lookup: reverse DNS lookups are not supported; use_all_dns_ips is used"
            );
        }
        let client_id = match values.text("client.id") {
            Some(id) if !id.is_empty() => id.to_owned(),
            _ => format!("{default_id}-{}", next_number()),
        };
        let optional_size = |name| (values.number(name) >= 0).then_some(values.size(name));
        let has = |name| values.is_known(name);
        let retry_backoff_max = values.duration("retry.backoff.max.ms");
        // If only this key is set, the wait is meant to be constant.
        let is_constant =
            values.is_written("reconnect.backoff.ms") && !values.is_written("reconnect.backoff.max.ms");
        let reconnect_backoff_max =
            if is_constant { "reconnect.backoff.ms" } else { "reconnect.backoff.max.ms" };
        let reconnect_backoff_max = values.duration(reconnect_backoff_max);
        let idle = values.number("connections.max.idle.ms");
        Ok(Self {
            bootstrap: bootstrap(values)?,
            client_id,
            default_api_timeout: values.duration(if has("default.api.timeout.ms") {
                "default.api.timeout.ms"
            } else {
                "max.block.ms"
            }),
            request_timeout: values.duration("request.timeout.ms"),
            retries: if has("retries") {
                values.number("retries").try_into().unwrap_or(u32::MAX)
            } else {
                u32::MAX
            },
            retry_backoff: values.duration("retry.backoff.ms").min(retry_backoff_max),
            retry_backoff_max,
            reconnect_backoff: values.duration("reconnect.backoff.ms").min(reconnect_backoff_max),
            reconnect_backoff_max,
            connection_setup_timeout: values.duration("socket.connection.setup.timeout.ms"),
            connection_setup_timeout_max: values.duration("socket.connection.setup.timeout.max.ms"),
            connections_max_idle: (idle >= 0).then(|| key::milliseconds(idle)),
            metadata_max_age: values.duration("metadata.max.age.ms"),
            rebootstrap: values
                .text("metadata.recovery.strategy")
                .is_some_and(|text| text.trim().eq_ignore_ascii_case("rebootstrap")),
            rebootstrap_trigger: values.duration("metadata.recovery.rebootstrap.trigger.ms"),
            send_buffer_bytes: optional_size("send.buffer.bytes"),
            receive_buffer_bytes: optional_size("receive.buffer.bytes"),
            in_flight_max: 100,
            response_bytes_max: Self::RESPONSE_BYTES_MAX,
            security: values.security().clone(),
        })
    }
}

fn bootstrap(values: &Values) -> Result<Bootstrap, ConfigError> {
    let controllers =
        values.is_known("bootstrap.controllers") && !values.list("bootstrap.controllers").is_empty();
    let brokers = !values.list("bootstrap.servers").is_empty();
    match (brokers, controllers) {
        (true, true) => Err(values.wrong(
            "bootstrap.controllers",
            "only one of bootstrap.controllers and bootstrap.servers may be set",
        )),
        (false, true) => addresses(values, "bootstrap.controllers").map(Bootstrap::Controllers),
        (true, false) => addresses(values, "bootstrap.servers").map(Bootstrap::Brokers),
        (false, false) => {
            Err(values.wrong("bootstrap.servers", "expected a list of host:port, separated by commas"))
        }
    }
}

fn addresses(values: &Values, name: &'static str) -> Result<Vec<Address>, ConfigError> {
    let parse =
        |text: &str| text.parse().map_err(|error: ParseAddressError| values.wrong(name, error.to_string()));
    values.list(name).into_iter().map(parse).collect()
}

/// Numbers for clients without a `client.id`, unique within the process.
fn next_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admin_defaults_match_kafka() {
        let config = ClientConfig::admin([("bootstrap.servers", "a:1, b:2")]).unwrap();
        assert_eq!(config.bootstrap, Bootstrap::Brokers(vec![Address::new("a", 1), Address::new("b", 2)]));
        assert_eq!(config.default_api_timeout, Duration::from_secs(60));
        assert_eq!(config.request_timeout, Duration::from_secs(30));
        assert_eq!(config.connections_max_idle, Some(Duration::from_secs(300)));
        assert!(config.rebootstrap && config.client_id.starts_with("adminclient-"));
    }

    #[test]
    fn errors_name_value_and_expectation() {
        let error = |key: &str, value: &str| {
            ClientConfig::admin([("bootstrap.servers", "a:1"), (key, value)]).unwrap_err().to_string()
        };
        assert_eq!(
            error("retry.backoff.ms", "-1"),
            "invalid value -1 for configuration retry.backoff.ms: expected a whole number of at least 0"
        );
        assert_eq!(
            error("bootstrap.servers", "a"),
            "invalid value a for configuration bootstrap.servers: \"a\" is not an address, expected host:port or [IPv6]:port"
        );
        assert!(error("security.protocol", "TLS").contains("one of PLAINTEXT, SSL"));
        assert!(error("bootstrap.controllers", "b:2").contains("only one of"));
        assert!(error("client.dns.lookup", "x").contains("one of use_all_dns_ips"));
    }

    #[test]
    fn reconnect_backoff_alone_is_constant() {
        let waits = |entries: &[(&str, &str)]| {
            let servers = [("bootstrap.servers", "a:1")];
            let config = ClientConfig::admin(servers.iter().chain(entries).copied()).unwrap();
            (config.reconnect_backoff.as_millis(), config.reconnect_backoff_max.as_millis())
        };
        assert_eq!(waits(&[]), (50, 1000));
        assert_eq!(waits(&[("reconnect.backoff.ms", "70")]), (70, 70));
        assert_eq!(waits(&[("reconnect.backoff.ms", "70"), ("reconnect.backoff.max.ms", "900")]), (70, 900));
        assert_eq!(waits(&[("reconnect.backoff.ms", "70"), ("reconnect.backoff.max.ms", "30")]), (30, 30));
    }

    #[test]
    fn request_timeout_raises_limit_of_admin_calls() {
        let config = |entries: &[(&str, &str)]| {
            ClientConfig::admin([("bootstrap.servers", "a:1")].iter().chain(entries).copied())
        };
        let long = ("request.timeout.ms", "90000");
        assert_eq!(config(&[long]).unwrap().default_api_timeout, Duration::from_secs(90));
        assert_eq!(
            config(&[long, ("default.api.timeout.ms", "80000")]).unwrap_err().to_string(),
            "invalid value 80000 for configuration default.api.timeout.ms: expected at least request.timeout.ms, which is \
             90000"
        );
    }

    #[test]
    fn config_providers_resolve_variables() {
        let env = ("config.providers", "env");
        let class =
            ("config.providers.env.class", "org.apache.kafka.common.config.provider.EnvVarConfigProvider");
        let read = |id| ClientConfig::admin([("bootstrap.servers", "a:1"), env, class, ("client.id", id)]);
        assert_eq!(read("${env:CARGO_PKG_NAME} ").unwrap().client_id, "ottla-client");
        assert_eq!(
            read("${env:NO_SUCH_NAME}").unwrap_err().to_string(),
            "invalid value ${env:NO_SUCH_NAME} for configuration client.id: ${env:NO_SUCH_NAME} cannot be resolved: the environment variable NO_SUCH_NAME is not set"
        );
        // A configuration file for several clients may have keys that this client does not use.
        let foreign = [("bootstrap.servers", "a:1"), env, class, ("ssl.key.password", "${env:NO_SUCH_NAME}")];
        assert!(ClientConfig::admin(foreign).is_ok());
    }

    #[test]
    fn unknown_keys_are_ignored() {
        assert!(ClientConfig::admin([("bootstrap.servers", "a:1"), ("no.such.key", "1")]).is_ok());
    }
}
