//! The settings that all table sinks share.

use std::time::Duration;

use ottla_connect_core::{
    Choice, ConfigKey, ConfigType, GUESS_COLUMNS, Importance, KeyValues, Validator, choices,
};
use ottla_connect_data::topics::Settings;
use ottla_debezium::unavailable::Placeholder;

use super::column::Type;

choices! {
    /// How records become rows.
    Mode {
        /// Each record is a row.
        "append" => Append,
        /// Each record replaces or deletes the row with its key.
        "upsert" => Upsert,
        /// Events of changes are followed, and other records appended.
        "auto" => Auto,
    }
}

#[rustfmt::skip]
pub(crate) const MODE: ConfigKey = ConfigKey::new("ottla.table.mode", ConfigType::String, "How records are written: append adds a row for each record; upsert replaces the row with the record's key, or deletes it for a tombstone; auto uses upsert for change events, streaming SQL tables and target tables with a key, and append otherwise. If it is not set, the connector's other settings determine this.").valid_if(Validator::OneOfAnyCase(Mode::NAMES));
#[rustfmt::skip]
pub(crate) const TYPES: ConfigKey = ConfigKey::new("ottla.table.types", ConfigType::String, "How the sink chooses the types of new columns. class uses the same types as the original Java connector, and exact maps Debezium's dates, times, decimals and JSON to the matching native types.").with_default("class").valid_if(Validator::OneOf(&["class", "exact"]));
#[rustfmt::skip]
pub(crate) const INTERVAL: ConfigKey = ConfigKey::new("ottla.table.interval.ms", ConfigType::Long, "Time in milliseconds that the sink buffers rows before it writes them to the table. If it is not set, the connector's other settings determine this.").valid_if(Validator::AtLeast(10));
#[rustfmt::skip]
pub(crate) const EVOLVES: ConfigKey = ConfigKey::new("ottla.table.evolve", ConfigType::Boolean, "Whether the sink creates tables, adds and widens columns, and makes columns nullable (schema evolution). If it is not set, the connector's other settings determine this.");
#[rustfmt::skip]
pub(crate) const COORDINATES: ConfigKey = ConfigKey::new("ottla.table.coordinates", ConfigType::Boolean, "Whether the sink adds the columns _kafka_topic, _kafka_partition and _kafka_offset to each row.").with_default("false").importance(Importance::Low);

#[rustfmt::skip]
pub(crate) const NAMES: ConfigKey = ConfigKey::new("ottla.table.names", ConfigType::String, "How the sink derives a table name from a topic that has no explicit mapping. class uses the same name as the original Java connector, and plain replaces dots and dashes with underscores, so that the name needs no quotes in SQL.").with_default("class").valid_if(Validator::OneOf(&["class", "plain"]));

#[rustfmt::skip]
pub(crate) const REPLACES: ConfigKey = ConfigKey::new("ottla.table.replace", ConfigType::Boolean, "Whether a re-snapshot is loaded into a second table, which then replaces the table that the sink created. Pipelines enable this setting.").with_default("false");

/// How the table writer works.
#[derive(Debug, Clone)]
pub(crate) struct TableSettings {
    pub(crate) mode: Mode,
    /// See [`TYPES`].
    pub(crate) is_exact: bool,
    /// The type of new columns for numbers without a declared precision. Without one, they are text.
    pub(crate) numeric_type: Option<Type>,
    pub(crate) interval: Duration,
    pub(crate) creates: bool,
    /// Whether columns are added and widened.
    pub(crate) evolves: bool,
    /// Whether columns lose NOT NULL.
    pub(crate) relaxes: bool,
    /// Whether a record with a value that has no column is refused. Otherwise the value is left out, with a warning.
    pub(crate) refuses_unknown: bool,
    pub(crate) adds_coordinates: bool,
    /// See [`GUESS_COLUMNS`].
    pub(crate) guesses_columns: bool,
    pub(crate) placeholder: Placeholder,
}

/// The keys that are set and have no effect. Each of `names` is a key, or with a dot at its end the beginning of keys.
pub(crate) fn without_effect(settings: &Settings, names: &[&str]) -> Vec<String> {
    let is_named =
        |key: &&String| names.iter().any(|name| key == name || name.ends_with('.') && key.starts_with(name));
    settings.keys().filter(is_named).cloned().collect()
}

impl Default for TableSettings {
    fn default() -> Self {
        Self {
            mode: Mode::Append,
            is_exact: false,
            numeric_type: None,
            interval: Duration::from_secs(1),
            creates: false,
            evolves: false,
            relaxes: false,
            refuses_unknown: false,
            adds_coordinates: false,
            guesses_columns: false,
            placeholder: Placeholder::default(),
        }
    }
}

impl TableSettings {
    /// These settings, which the keys of a class give, with what [`KEYS`] change.
    pub(crate) fn with_keys(self, values: &KeyValues<'_>) -> Self {
        let evolves = values.optional(EVOLVES.name).map(|_| values.is_true(EVOLVES.name));
        let interval =
            values.optional(INTERVAL.name).map(|_| Duration::from_millis(values.number(INTERVAL.name)));
        Self {
            mode: values.optional(MODE.name).map_or(self.mode, |_| values.choice(MODE.name)),
            is_exact: values.text(TYPES.name) == "exact",
            interval: interval.unwrap_or(self.interval),
            creates: evolves.unwrap_or(self.creates),
            evolves: evolves.unwrap_or(self.evolves),
            relaxes: evolves.unwrap_or(self.relaxes),
            adds_coordinates: values.is_true(COORDINATES.name),
            guesses_columns: values.is_true(GUESS_COLUMNS.name),
            placeholder: Placeholder::read(values),
            ..self
        }
    }
}
