//! Tables as indices of OpenSearch. The name of a table is an alias, which moves to a new index after a snapshot or a truncation.
//!
//! A document's version is the stamp of its batch, so a request that comes late changes nothing.

mod indices;
mod requests;
mod target;

use ottla_connect_core::{
    BuiltIn, ConfigKey, ConfigType, ConnectorClass, ConnectorKind, GUESS_COLUMNS, Validator,
};
use ottla_connectors_http::cloud::trust::{TRUSTSTORE, TRUSTSTORE_PASSWORD};
use ottla_debezium::unavailable::PLACEHOLDER;

use crate::tables::settings::{COORDINATES, EVOLVES, INTERVAL, MODE, TYPES};
use crate::tables::warehouse::built_in;

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn = built_in::<target::OpenSearch>(ConnectorClass {
    class: "io.ottla.connect.opensearch.OpenSearchTableSinkConnector",
    kind: ConnectorKind::Sink,
    version: env!("CARGO_PKG_VERSION"),
    keys: KEYS,
    needs_java: |_| None,
});

#[rustfmt::skip]
const KEYS: &[ConfigKey] = &[
    ConfigKey::new("connection.url", ConfigType::String, "The URL of an OpenSearch node or of a load balancer.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("connection.username", ConfigType::String, "The user name with which the sink logs in. The user must be allowed to create, write and delete the indexes and their aliases."),
    ConfigKey::new("connection.password", ConfigType::Password, "The password of connection.username."),
    MODE, TYPES, INTERVAL, EVOLVES, GUESS_COLUMNS, COORDINATES, PLACEHOLDER, TRUSTSTORE, TRUSTSTORE_PASSWORD,
];
