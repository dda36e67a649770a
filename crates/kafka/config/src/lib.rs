//! Every configuration key of Kafka 4.4, declared once with its name, type, default, valid values, documentation and
//! update mode.
//!
//! A configuration has three stages. It is *written* ([`Written`]): values from a properties file, the command line or
//! the metadata log, each with its position. It is *merged* ([`Layers`]): defaults, the file, dynamic values of the
//! cluster and of a broker, and overrides of a topic, group or client. It is *resolved* ([`ServerConfig`],
//! [`TopicConfig`], [`GroupConfig`] …): structs with typed fields, checked against each other, so that other code never
//! looks up a key by its name.
//!
//! The crate never accesses files, sockets or clocks, never resolves host names, and never prints a password in an
//! error, a warning or debug output. Names of Java classes are kept as strings; the code that uses them decides what
//! they mean.
//!
//! Start with [`ServerConfig::from_written`] to start a node, [`Layers`] for DescribeConfigs, [`validate_alter`] for
//! IncrementalAlterConfigs, and [`Definition`] for the keys. To add a key, add a field to its section, such as
//! [`NetworkConfig`].

mod address;
mod alter;
mod broker;
mod client_metrics;
mod definition;
mod describe;
mod error;
mod group;
mod java;
mod key;
mod layers;
mod legacy;
mod quota;
mod reference;
mod remote_log_metadata;
mod resource;
mod section;
mod server;
mod synonyms;
mod topic;
mod validator;
mod value;
mod values;
mod written;

pub use address::{Endpoint, HostPort, ListenerName, SecurityProtocol};
pub use alter::{AlterError, Change, Operation, apply_alter, validate_alter};
pub use broker::{
    BYTE_LIMITS, BrokerConfig, CleanerConfig, CompanyConfig, ConsumerGroupConfig, DelegationTokenConfig,
    GeneralConfig, GroupCoordinatorConfig, KRaftConfig, LogDefaultsConfig, MetadataLogConfig, MetricsConfig,
    NetworkConfig, OAuthBearerConfig, PARTITION_LIMITS, PlatformConfig, QuorumConfig, QuotaConfig,
    RemoteLogConfig, ReplicationConfig, SaslConfig, ShareCoordinatorConfig, ShareGroupConfig, SslConfig,
    StreamsGroupConfig, ThrottleConfig, TransactionConfig, prefix_limits,
};
pub use client_metrics::ClientMetricsConfig;
pub use definition::Definition;
pub use describe::{ConfigEntry, ConfigSource, ConfigSynonym};
pub use error::{ConfigError, ConfigErrors};
pub use group::GroupConfig;
pub use key::{Default, Effect, Importance, Key, Type, UpdateMode};
pub use layers::Layers;
pub use legacy::Legacy;
pub use ottla_java::order as java_order;
pub use quota::{ClientQuotaConfig, IpQuotaConfig, ScramConfig};
pub use reference::reference_page;
pub use remote_log_metadata::RemoteLogMetadataConfig;
pub use resource::Resource;
pub use server::{ListenersConfig, ProcessRoles, ServerConfig};
pub use topic::TopicConfig;
pub use validator::Validator;
pub use value::Value;
pub use values::Values;
pub use written::{Origin, UnreadableFile, Written, WrittenValue};
