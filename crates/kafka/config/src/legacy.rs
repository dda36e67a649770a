//! The values of `ottla.legacy`: meanings of earlier releases that cannot hold together with today's.

use crate::ServerConfig;

/// A meaning of an earlier release.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Legacy {
    /// `ottla connector create` gives short names their earlier classes and settings, and creates a connector that cannot run.
    ConnectorCreate,
    /// The console logs in to Kafka with each user's password.
    ConsoleLogin,
    /// `ottla.console.masks` does not count at the ports of SQL.
    ConsoleMasks,
    /// The tasks of each materialized view spread over all nodes, and commit independently.
    DistributedViews,
    /// Connectors whose classes were not built in at first run in Java.
    JavaConnectors,
    /// No star in the key of a stream is a wildcard.
    LiteralStars,
    /// Queries over topics read nested and mixed values as text, and most logical types as they are stored.
    QueryTypes,
    /// A new source with a short name repeats no snapshot, alters no table and writes no header with types.
    SourceDefaults,
    /// An SQL server has the name of its machine, whatever its address.
    SqlServerName,
    /// New streams and tables infer `BIGINT` and `DOUBLE`, and their integer columns truncate fractions.
    StreamTypes,
    /// Each star in the key of a stream is a wildcard.
    WildcardStars,
}

impl Legacy {
    /// The key.
    pub const KEY: &str = "ottla.legacy";

    /// In the order of the variants.
    pub(crate) const NAMES: &[&str] = &[
        "connector-create",
        "console-login",
        "console-masks",
        "distributed-views",
        "java-connectors",
        "literal-stars",
        "query-types",
        "source-defaults",
        "sql-server-name",
        "stream-types",
        "wildcard-stars",
    ];

    /// Its name in the key's value.
    pub const fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// Whether a value of the key has it.
    pub fn is_in(self, list: &str) -> bool {
        list.split(',').any(|name| name.trim() == self.name())
    }
}

impl ServerConfig {
    /// Whether the node keeps this meaning.
    pub fn keeps(&self, legacy: Legacy) -> bool {
        self.keys.platform.legacy.iter().any(|name| name == legacy.name())
    }
}
