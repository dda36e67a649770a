//! The connector's configuration, read once.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connect_core::{KeyValues, SettingError, Warnings, choices};
use ottla_connect_data::topics::Settings as Configuration;
use ottla_debezium::filter::Patterns;
use ottla_debezium::settings::{include_or_exclude, patterns, snapshot_queries, snapshots};
use ottla_debezium::{EventSettings, SignalSettings, TimeMode};

use super::Product;
use super::binlog::json::JsonFormat;
use super::history::HistorySettings;
use super::value::Modes;
use crate::databases::mysql::{Address, MariaDbSslMode, SslMode, TlsFiles};

/// What the connector is to do.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The kind of database.
    pub product: Product,
    /// The name of the connector.
    pub name: String,
    /// Where the task names what it cannot handle rightly.
    pub warnings: Warnings,
    /// Where the database is.
    pub address: Address,
    /// `database.server.id`: what the server takes us for. No other reader of its log may have the same number.
    pub server_id: u32,
    /// `snapshot.mode`
    pub snapshot: SnapshotMode,
    /// `snapshot.locking.mode`
    pub locking: LockingMode,
    /// `snapshot.lock.timeout.ms`
    pub lock_timeout: Duration,
    /// `snapshot.select.statement.overrides`: tables with their own queries.
    pub snapshot_queries: BTreeMap<String, String>,
    /// `include.schema.changes`
    pub has_structure_changes: bool,
    /// `include.query`
    pub has_queries: bool,
    /// How values are written.
    pub modes: Modes,
    /// `ottla.json.format`
    pub json: JsonFormat,
    /// Whether `TRUNCATE` has no event, although the user has not asked for that.
    pub(super) skips_truncates_by_default: bool,
    /// What events look like.
    pub events: EventSettings,
    /// How users ask for something while the connector runs.
    pub signals: SignalSettings,
    /// Where Debezium looks for the history of structures.
    pub history: Option<HistorySettings>,
    /// `gtid.source.includes` or `gtid.source.excludes`
    pub(super) gtid_sources: Patterns,
    /// `gtid.source.filter.dml.events`: whether changes of other sources are left out.
    pub(super) filters_changes: bool,
    /// The include and exclude lists.
    pub(super) wanted: Wanted,
}

/// The include and exclude lists.
#[derive(Debug, Clone, Default)]
pub(super) struct Wanted {
    databases: Patterns,
    pub(super) tables: Patterns,
    /// `snapshot.include.collection.list`
    pub(super) snapshots: Patterns,
}

choices! {
    /// `snapshot.mode`: when tables are read as a whole.
    SnapshotMode {
        /// At the first start.
        "initial" => Initial,
        /// At each start.
        "always" => Always,
        /// At the first start, and if the stored position is gone.
        "when_needed" => WhenNeeded,
        /// Only their structure; changes come from now on.
        "no_data" => NoData,
        /// The former name of `no_data`.
        "schema_only" => SchemaOnly,
        /// Never: changes come from the beginning of the log.
        "never" => Never,
        /// At the first start, and then the connector ends.
        "initial_only" => InitialOnly,
        /// As `no_data`. Debezium then restores its history of structures, which is not read here.
        "recovery" => Recovery,
        /// The former name of `recovery`.
        "schema_only_recovery" => SchemaOnlyRecovery,
    }
}

choices! {
    /// `snapshot.locking.mode`: how long a snapshot keeps others from writing.
    LockingMode {
        /// Until the position is known.
        "minimal" => Minimal,
        /// Until all tables are read, which tables that are not InnoDB's need.
        "extended" => Extended,
        /// Never. A change of the structure during the snapshot can lead to errors.
        "none" => None,
    }
}

choices! {
    /// `bigint.unsigned.handling.mode`
    BigintMode {
        /// As 64 bits with a sign.
        "long" => Long,
        /// Exactly, as Connect's `Decimal`.
        "precise" => Precise,
    }
}

impl SnapshotMode {
    /// Whether topics begin with the rows that their tables have.
    pub(super) const fn reads_rows(self) -> bool {
        matches!(self, Self::Initial | Self::InitialOnly | Self::Always | Self::WhenNeeded)
    }
}

impl Settings {
    /// Reads the configuration of a connector.
    ///
    /// # Errors
    ///
    /// All keys that are missing or have a wrong value.
    pub fn read(values: &Configuration, product: Product) -> Result<Self, Vec<SettingError>> {
        KeyValues::read(product.class().keys, values, |keys| settings(keys, product))
    }

    /// Whether the lists include a table.
    pub(super) fn wants_table(&self, database: &str, table: &str) -> bool {
        self.wants_database(database) && self.wanted.tables.wants(&format!("{database}.{table}"))
    }

    pub(super) fn wants_database(&self, database: &str) -> bool {
        !is_internal(database) && self.wanted.databases.wants(database)
    }
}

/// The servers' own databases.
pub(super) fn is_internal(database: &str) -> bool {
    ["mysql", "information_schema", "performance_schema", "sys"]
        .iter()
        .any(|name| name.eq_ignore_ascii_case(database))
}

fn settings(keys: &KeyValues<'_>, product: Product) -> Settings {
    Settings {
        product,
        name: name(keys).unwrap_or("NAME").to_owned(),
        warnings: Warnings::default(),
        address: address(keys, product),
        server_id: server_id(keys),
        snapshot: keys.choice("snapshot.mode"),
        locking: keys.choice("snapshot.locking.mode"),
        lock_timeout: Duration::from_millis(keys.number("snapshot.lock.timeout.ms")),
        snapshot_queries: snapshot_queries(keys),
        has_structure_changes: keys.is_true("include.schema.changes"),
        has_queries: keys.is_true("include.query"),
        modes: modes(keys),
        json: keys.choice("ottla.json.format"),
        skips_truncates_by_default: keys.all().get("skipped.operations").is_none_or(String::is_empty),
        events: EventSettings::read(keys),
        signals: SignalSettings::read(keys),
        history: history(keys),
        gtid_sources: include_or_exclude(keys, "gtid.source.includes", "gtid.source.excludes"),
        filters_changes: keys.is_true("gtid.source.filter.dml.events"),
        wanted: Wanted {
            databases: patterns(keys, "database"),
            tables: patterns(keys, "table"),
            snapshots: snapshots(keys),
        },
    }
}

fn name<'a>(keys: &KeyValues<'a>) -> Option<&'a str> {
    keys.all().get("name").map(String::as_str).filter(|name| !name.is_empty())
}

fn address(keys: &KeyValues<'_>, product: Product) -> Address {
    const SSL_MODE: &str = "database.ssl.mode";
    Address {
        host: keys.required("database.hostname"),
        port: keys.number("database.port"),
        user: keys.required("database.user"),
        password: keys.string("database.password"),
        ssl_mode: match product {
            Product::MySql => keys.choice::<SslMode>(SSL_MODE),
            Product::MariaDb => keys.choice::<MariaDbSslMode>(SSL_MODE).into(),
        },
        tls_files: TlsFiles {
            keystore: keys.optional_string("database.ssl.keystore"),
            keystore_password: keys.optional_string("database.ssl.keystore.password"),
            truststore: keys.optional_string("database.ssl.truststore"),
            truststore_password: keys.optional_string("database.ssl.truststore.password"),
        },
    }
}

fn modes(keys: &KeyValues<'_>) -> Modes {
    const TIME: &str = "time.precision.mode";
    let time = keys.choice(TIME);
    if time == TimeMode::Adaptive {
        keys.wrong(
            TIME,
            "'adaptive' cannot represent all TIME values; use adaptive_time_microseconds".to_owned(),
        );
    }
    Modes {
        decimal: keys.choice("decimal.handling.mode"),
        time,
        binary: keys.choice("binary.handling.mode"),
        has_precise_bigints: keys.choice::<BigintMode>("bigint.unsigned.handling.mode")
            == BigintMode::Precise,
        adjusts_years: keys.is_true("enable.time.adjuster"),
    }
}

/// Debezium does not start without these settings; this connector does.
fn history(keys: &KeyValues<'_>) -> Option<HistorySettings> {
    let servers = keys.optional_string("schema.history.internal.kafka.bootstrap.servers")?;
    let topic = keys.optional_string("schema.history.internal.kafka.topic")?;
    let own = keys
        .all()
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix("schema.history.internal.producer.")?, value)));
    let mut client: BTreeMap<_, _> = own.map(|(key, value)| (key.to_owned(), value.clone())).collect();
    client.insert("bootstrap.servers".to_owned(), servers);
    Some(HistorySettings { topic, client })
}

/// Without a number of its own, each connector gets one that follows from its name, in Debezium's range.
fn server_id(keys: &KeyValues<'_>) -> u32 {
    const KEY: &str = "database.server.id";
    let name = format!("{}/{}", name(keys).unwrap_or_default(), keys.string("topic.prefix"));
    let hash =
        name.bytes().fold(0x811C_9DC5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    let id = if keys.raw(KEY).is_empty() { 100_000_000 + hash % 1_900_000_000 } else { keys.number(KEY) };
    if id == 0 {
        keys.wrong(KEY, "it must be at least 1".to_owned());
    }
    id
}

#[cfg(test)]
pub(super) fn test_settings(product: Product, more: &[(&str, &str)]) -> Settings {
    let basic = [("topic.prefix", "shop"), ("database.hostname", "localhost"), ("database.user", "ottla")];
    let all = basic.iter().chain(more).map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Settings::read(&all.collect(), product).unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn products_have_their_own_modes_of_tls() {
        let mode = |product, text: &str| {
            let more: &[_] = if text.is_empty() { &[] } else { &[("database.ssl.mode", text)] };
            test_settings(product, more).address.ssl_mode
        };
        assert_eq!(mode(Product::MySql, ""), SslMode::Preferred);
        assert_eq!(mode(Product::MariaDb, ""), SslMode::Disabled);
        assert_eq!(mode(Product::MariaDb, "verify-full"), SslMode::VerifyIdentity);
    }

    #[test]
    fn each_connector_has_its_number() {
        let id = |name| test_settings(Product::MySql, &[("name", name)]).server_id;
        assert_ne!(id("a"), id("b"));
        assert_eq!(id("a"), id("a"));
        assert_eq!(test_settings(Product::MySql, &[("database.server.id", "7")]).server_id, 7);
    }

    #[test]
    fn the_servers_own_databases_are_left_out() {
        let settings = test_settings(Product::MySql, &[("table.exclude.list", "shop.b")]);
        assert!(settings.wants_table("shop", "a"));
        assert!(!settings.wants_table("shop", "b") && !settings.wants_table("mysql", "user"));
    }

    #[test]
    fn times_have_no_place_in_adaptive_mode() {
        let values = [
            ("topic.prefix", "shop"),
            ("database.hostname", "localhost"),
            ("database.user", "ottla"),
            ("time.precision.mode", "adaptive"),
        ];
        let values = values.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let errors = Settings::read(&values, Product::MySql).unwrap_err();
        assert_eq!(errors[0].key, "time.precision.mode");
    }
}
