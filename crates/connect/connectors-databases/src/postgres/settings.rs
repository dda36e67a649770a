//! The connector's configuration, read once.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connect_core::{KeyValues, SettingError, TaskContext, TaskError, Warnings, choices};
use ottla_connect_data::topics::Settings as Configuration;
use ottla_debezium::filter::Patterns;
use ottla_debezium::settings::{patterns, snapshot_queries, snapshots};
use ottla_debezium::{EventSettings, SignalSettings};

use super::identity::Identities;
use super::keys::CLASS;
use super::value::modes::Modes;
use crate::databases::postgres::{Address, TlsFiles};

/// What the connector is to do.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Where the database is.
    pub address: Address,
    /// `slot.name`
    pub slot: String,
    /// `slot.failover`
    pub slot_failover: bool,
    /// `slot.drop.on.stop`
    pub drops_slot: bool,
    /// `slot.max.retries`
    pub slot_retries: u32,
    /// `slot.retry.delay.ms`
    pub slot_retry_delay: Duration,
    /// `publication.name`
    pub publication: String,
    /// `publication.autocreate.mode`
    pub publication_mode: PublicationMode,
    /// `publish.via.partition.root`
    pub publishes_root: bool,
    /// `snapshot.mode`
    pub snapshot: SnapshotMode,
    /// `snapshot.select.statement.overrides`: tables with their own queries.
    pub snapshot_queries: BTreeMap<String, String>,
    /// How values are written.
    pub modes: Modes,
    /// What events look like.
    pub events: EventSettings,
    /// How users ask for something while the connector runs.
    pub signals: SignalSettings,
    /// Which schemas, tables and messages are wanted.
    pub(super) wanted: Wanted,
    /// `replica.identity.autoset.values`
    pub(super) identities: Identities,
    /// `ottla.events`
    pub form: EventForm,
    /// `read.only`: the connector writes nothing to the log when it reads tables again.
    pub is_read_only: bool,
    /// Whether a transform makes rows of the changes. Their consumers replace whole rows, and know no placeholder.
    pub is_flattened: bool,
    /// `ottla.types.header`, unless a transform may change the columns that the header describes.
    pub has_types_header: bool,
    /// `ottla.generated.columns`
    pub has_generated: bool,
    /// `ottla.identity.trigger`
    pub has_identity_trigger: bool,
    /// `ottla.snapshot.poll.max.bytes`
    pub poll_bytes_max: u64,
    /// The name of the connector, for the commands that warnings name.
    pub connector: String,
    /// Where the task names what it cannot handle rightly.
    pub warnings: Warnings,
}

choices! {
    /// `ottla.events`: what counts where Debezium's events make a wrong copy.
    EventForm {
        /// They stay as they are, and a warning names the table.
        "debezium" => Debezium,
        /// The topics agree with the tables.
        "consistent" => Consistent,
    }
}

/// The include and exclude lists.
#[derive(Debug, Clone, Default)]
pub(super) struct Wanted {
    pub(super) schemas: Patterns,
    pub(super) tables: Patterns,
    pub(super) prefixes: Patterns,
    /// `snapshot.include.collection.list`
    pub(super) snapshots: Patterns,
}

choices! {
    /// `publication.autocreate.mode`: who makes the publication.
    PublicationMode {
        /// The connector, for all tables.
        "all_tables" => AllTables,
        /// It must exist already.
        "disabled" => Disabled,
        /// The connector, for the tables that the lists include.
        "filtered" => Filtered,
        /// The connector, without tables: users add them.
        "no_tables" => NoTables,
    }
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
        /// Never.
        "no_data" => NoData,
        /// The former name of `no_data`.
        "never" => Never,
        /// At the first start, and then the connector ends.
        "initial_only" => InitialOnly,
    }
}

impl Settings {
    /// Reads the configuration of a connector.
    ///
    /// # Errors
    ///
    /// All keys that are missing or have a wrong value.
    pub fn read(values: &Configuration) -> Result<Self, Vec<SettingError>> {
        KeyValues::read(CLASS.keys, values, settings)
    }

    /// The settings of a task.
    pub(super) fn of_task(context: &TaskContext) -> Result<Self, TaskError> {
        let settings = Self::read(&context.settings)?;
        Ok(Self { connector: context.connector.clone(), warnings: context.warnings.clone(), ..settings })
    }

    pub(super) fn is_consistent(&self) -> bool {
        self.form == EventForm::Consistent
    }

    /// A value that cannot be computed costs a snapshot, so those must be possible.
    pub(super) fn computes_generated(&self) -> bool {
        self.has_generated && self.is_consistent() && self.events.anew.is_wanted()
    }

    /// Whether the connector reads changes at all.
    pub(super) fn streams(&self) -> bool {
        self.snapshot != SnapshotMode::InitialOnly
    }

    /// Whether the user wants the rows that exist already.
    pub(super) const fn takes_snapshots(&self) -> bool {
        !matches!(self.snapshot, SnapshotMode::NoData | SnapshotMode::Never)
    }

    /// Whether the lists include a table.
    pub(super) fn wants_table(&self, schema: &str, table: &str) -> bool {
        self.wanted.schemas.wants(schema) && self.wanted.tables.wants(&format!("{schema}.{table}"))
    }
}

fn settings(keys: &KeyValues<'_>) -> Settings {
    let is_type = |key: &str| key.strip_prefix("transforms.").is_some_and(|key| key.ends_with(".type"));
    let is_flattened =
        keys.all().iter().any(|(key, value)| is_type(key) && value.contains("ExtractNewRecordState"));
    let harmless = ["ExtractNewRecordState", "RegexRouter", "ByLogicalTableRouter", "Filter"];
    let keeps_columns = keys
        .all()
        .iter()
        .all(|(key, value)| !is_type(key) || harmless.iter().any(|name| value.contains(name)));
    Settings {
        address: address(keys),
        slot: slot(keys),
        slot_failover: keys.is_true("slot.failover"),
        drops_slot: keys.is_true("slot.drop.on.stop"),
        slot_retries: keys.number("slot.max.retries"),
        slot_retry_delay: Duration::from_millis(keys.number("slot.retry.delay.ms")),
        publication: keys.string("publication.name"),
        publication_mode: keys.choice("publication.autocreate.mode"),
        publishes_root: keys.is_true("publish.via.partition.root"),
        snapshot: keys.choice("snapshot.mode"),
        snapshot_queries: snapshot_queries(keys),
        modes: modes(keys),
        events: EventSettings::read(keys),
        signals: SignalSettings::read(keys),
        wanted: Wanted {
            schemas: patterns(keys, "schema"),
            tables: patterns(keys, "table"),
            prefixes: patterns(keys, "message.prefix"),
            snapshots: snapshots(keys),
        },
        identities: keys.parse("replica.identity.autoset.values", Identities::read),
        form: keys.choice("ottla.events"),
        is_read_only: keys.is_true("read.only"),
        is_flattened,
        has_types_header: keys.is_true("ottla.types.header") && keeps_columns,
        has_generated: keys.is_true("ottla.generated.columns"),
        has_identity_trigger: keys.is_true("ottla.identity.trigger"),
        poll_bytes_max: keys.number("ottla.snapshot.poll.max.bytes"),
        connector: String::new(),
        warnings: Warnings::default(),
    }
}

fn address(keys: &KeyValues<'_>) -> Address {
    Address {
        host: keys.required("database.hostname"),
        port: keys.number("database.port"),
        user: keys.required("database.user"),
        password: keys.string("database.password"),
        database: keys.required("database.dbname"),
        ssl_mode: keys.choice("database.sslmode"),
        tls_files: TlsFiles {
            root_certificate: keys.optional_string("database.sslrootcert"),
            certificate: keys.optional_string("database.sslcert"),
            key: keys.optional_string("database.sslkey"),
            password: keys.optional_string("database.sslpassword"),
        },
    }
}

fn modes(keys: &KeyValues<'_>) -> Modes {
    Modes {
        decimal: keys.choice("decimal.handling.mode"),
        time: keys.choice("time.precision.mode"),
        binary: keys.choice("binary.handling.mode"),
        interval: keys.choice("interval.handling.mode"),
        hstore: keys.choice("hstore.handling.mode"),
        money_digits: keys.number("money.fraction.digits"),
        // As most locales have, until the server has told its own.
        currency_digits: 2,
        includes_unknown: keys.is_true("include.unknown.datatypes"),
        has_all_columns: ottla_debezium::anew::AnewSettings::read(keys.all()).is_wanted(),
        keeps_bit_lengths: keys.is_true(ottla_debezium::original::KEY.name),
        placeholder: keys.string("unavailable.value.placeholder").into(),
    }
}

fn slot(keys: &KeyValues<'_>) -> String {
    let slot = keys.string("slot.name");
    let is_name = slot.bytes().all(|c| matches!(c, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    if !is_name || slot.is_empty() || slot.len() > 63 {
        let problem = "a slot name must consist of 1 to 63 lowercase letters, digits and underscores";
        keys.wrong("slot.name", problem.to_owned());
    }
    slot
}

/// What the short name adds.
#[cfg(test)]
pub(super) const CONSISTENT: &[(&str, &str)] = &[
    ("ottla.events", "consistent"),
    ("publication.name", "own"),
    ("publication.autocreate.mode", "filtered"),
];

#[cfg(test)]
pub(super) fn test_settings(more: &[(&str, &str)]) -> Settings {
    let basic = [
        ("topic.prefix", "shop"),
        ("database.hostname", "localhost"),
        ("database.user", "postgres"),
        ("database.dbname", "shop"),
    ];
    let all = basic.iter().chain(more).map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Settings::read(&all.collect()).unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(key: &str, value: &str, expected: &str) {
        let values = [
            ("topic.prefix", "shop"),
            ("database.hostname", "localhost"),
            ("database.user", "postgres"),
            ("database.dbname", "shop"),
            (key, value),
        ];
        let values = values.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let errors = Settings::read(&values.into()).unwrap_err();
        assert_eq!(errors.iter().map(ToString::to_string).collect::<Vec<_>>(), [expected]);
    }

    #[test]
    fn errors_name_key_value_and_remedy() {
        check("database.dbname", "", "database.dbname: it must be set");
        check("slot.failover", "yes", "slot.failover: 'yes' is not true or false");
        check(
            "decimal.handling.mode",
            "exact",
            "decimal.handling.mode: 'exact' is not one of precise, double, string",
        );
        check("skipped.operations", "x", "skipped.operations: 'x' must be 'none' or a list of c, u, d and t");
        let slot = "slot.name: a slot name must consist of 1 to 63 lowercase letters, digits and underscores";
        check("slot.name", "My-Slot", slot);
    }

    #[test]
    fn defaults_are_those_of_debezium() {
        let settings = test_settings(&[]);
        assert_eq!((&*settings.slot, &*settings.publication), ("debezium", "dbz_publication"));
        assert_eq!((settings.snapshot, &*settings.events.skipped), (SnapshotMode::Initial, "t"));
        let events = settings.events;
        assert!(events.writes_tombstones && events.has_headers && !events.has_transactions);
    }

    #[test]
    fn transform_that_may_change_columns_ends_the_types_header() {
        let has_header = |class| {
            test_settings(&[("ottla.types.header", "true"), ("transforms.a.type", class)]).has_types_header
        };
        assert_eq!(
            ["io.debezium.transforms.ExtractNewRecordState", "Cast$Value"].map(has_header),
            [true, false]
        );
    }
}
