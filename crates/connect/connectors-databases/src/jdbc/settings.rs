//! What the keys of both classes ask for.

use ottla_connect_core::{GUESS_COLUMNS, KeyValues, TaskError, VIEW_KEY, choices};
use ottla_connect_data::SinkRecord;
use ottla_connect_data::topics::Settings as Configuration;
use ottla_debezium::unavailable::Placeholder;

use super::dialect::Dialect;
use super::keys::{CONFLUENT_KEYS, DEBEZIUM_KEYS};
use super::pgvector::{Extension, VECTOR_FIELDS, VectorField};
use super::time::Unit;
use super::url::Target;

/// The key for the units of numbers without a schema.
pub(super) const TIME_UNITS: &str = "ottla.time.units";

/// What a task is to do.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) target: Target,
    pub(super) dialect: Dialect,
    /// Whose types new columns have.
    pub(super) product: Product,
    pub(super) insert_mode: InsertMode,
    /// Whether the user has chosen it.
    pub(super) has_insert_mode: bool,
    pub(super) key_mode: KeyMode,
    pub(super) key_fields: Vec<String>,
    pub(super) deletes: bool,
    /// Whether users are told of deletions that are left out: the table is to have the latest rows, and they have not chosen this.
    pub(super) reports_deletes: bool,
    pub(super) truncates: bool,
    pub(super) creates_tables: bool,
    pub(super) adds_columns: bool,
    /// Whether plain JSON creates tables and columns.
    pub(super) guesses_columns: bool,
    pub(super) table_format: String,
    /// Whether names keep their capital letters.
    pub(super) keeps_case: bool,
    pub(super) filter: FieldFilter,
    /// Whether the default of an optional field takes the place of null.
    pub(super) replaces_nulls: bool,
    /// Whether the header `__ottla.original` counts. A transform may have changed the fields that it describes.
    pub(super) restores_originals: bool,
    /// The column for values that are a single text.
    pub(super) text_column: Option<String>,
    /// Records in one statement.
    pub(super) batch_size: usize,
    pub(super) postgis_schema: String,
    /// See [`Database::has_geometry`](super::database::Database::has_geometry).
    pub(super) has_geometry: bool,
    pub(super) vector_fields: Vec<VectorField>,
    pub(super) pgvector: Extension,
    pub(super) placeholder: Placeholder,
    /// Each with its field, or for all others.
    pub(super) time_units: Vec<(Option<String>, Unit)>,
}

/// Whose class the connector has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Product {
    Debezium,
    Confluent,
}

choices! {
    /// `insert.mode`: how a record is written.
    InsertMode {
        /// As a new row.
        "insert" => Insert,
        /// As a new row, or in place of the one with the same key.
        "upsert" => Upsert,
        /// In place of the row with the same key, if there is one.
        "update" => Update,
    }
}

choices! {
    /// `primary.key.mode` or `pk.mode`: where the primary key comes from.
    KeyMode {
        /// There is none.
        "none" => None,
        /// Topic, partition and offset.
        "kafka" => Kafka,
        /// The record's key.
        "record_key" => RecordKey,
        /// Its value.
        "record_value" => RecordValue,
        /// Its headers.
        "record_header" => RecordHeader,
    }
}

/// Which fields are written.
#[derive(Debug, Clone, Default)]
pub(super) struct FieldFilter {
    /// Topics, if one is named, with fields.
    fields: Vec<(Option<String>, String)>,
    /// Whether these fields are left out. An empty list leaves out none.
    excludes: bool,
}

impl FieldFilter {
    fn new<'a>(fields: impl Iterator<Item = &'a str>, excludes: bool) -> Self {
        let split = |field: &str| match field.split_once(':') {
            Some((topic, field)) => (Some(topic.trim().to_owned()), field.trim().to_owned()),
            None => (None, field.to_owned()),
        };
        Self { fields: fields.map(split).collect(), excludes }
    }

    pub(super) const fn wants_all(&self) -> bool {
        self.fields.is_empty()
    }

    pub(super) fn wants(&self, topic: &str, field: &str) -> bool {
        let names = |(of_topic, name): &(Option<String>, String)| {
            name == field && of_topic.as_ref().is_none_or(|of_topic| of_topic == topic)
        };
        self.fields.is_empty() || self.fields.iter().any(names) != self.excludes
    }
}

impl Settings {
    /// Whether the sink creates a table for each topic, and may so choose another name where two would be the same.
    pub(super) fn has_table_per_topic(&self) -> bool {
        self.product == Product::Debezium && self.creates_tables && self.table_format.contains("${topic}")
    }

    /// Reads the keys of Debezium's class.
    pub(super) fn debezium(values: &Configuration) -> Result<Self, TaskError> {
        let keys = KeyValues::new(DEBEZIUM_KEYS, values)?;
        let excluded: Vec<_> = keys.list("field.exclude.list").collect();
        let included: Vec<_> = keys.list("field.include.list").collect();
        if !excluded.is_empty() && !included.is_empty() {
            let problem = "field.exclude.list: only one of it and field.include.list may be set";
            return Err(TaskError::Stop(problem.to_owned()));
        }
        let excludes = !excluded.is_empty();
        let fields = if excludes { excluded } else { included };
        let evolves = keys.text("schema.evolution").eq_ignore_ascii_case("basic");
        let former_format =
            keys.optional("table.name.format").filter(|_| !values.contains_key("collection.name.format"));
        let target = target(&keys, "connection.username")?;
        let dialect = target.dialect();
        let settings = Self {
            target,
            dialect,
            product: Product::Debezium,
            insert_mode: keys.choice("insert.mode"),
            has_insert_mode: values.contains_key("insert.mode"),
            key_mode: keys.choice("primary.key.mode"),
            key_fields: keys.list("primary.key.fields").map(str::to_owned).collect(),
            deletes: keys.is_true("delete.enabled"),
            reports_deletes: reports_deletes(&keys, values),
            truncates: keys.is_true("truncate.enabled"),
            creates_tables: evolves,
            adds_columns: evolves,
            table_format: former_format.unwrap_or_else(|| keys.text("collection.name.format")).to_owned(),
            keeps_case: keys.is_true("quote.identifiers") || !dialect.folds_names(),
            filter: FieldFilter::new(fields.into_iter(), excludes),
            replaces_nulls: false,
            restores_originals: !has_transforms(values),
            text_column: None,
            batch_size: keys.number::<usize>("batch.size").max(1),
            has_geometry: true,
            postgis_schema: keys.text("dialect.postgres.postgis.schema").to_owned(),
            guesses_columns: keys.is_true(GUESS_COLUMNS.name),
            vector_fields: vector_fields(&keys)?,
            pgvector: Extension::Usable(String::new()),
            placeholder: Placeholder::read(&keys),
            time_units: time_units(&keys)?,
        };
        settings.checked("primary.key.mode")
    }

    /// Reads the keys of Confluent's class.
    pub(super) fn confluent(values: &Configuration) -> Result<Self, TaskError> {
        let keys = KeyValues::new(CONFLUENT_KEYS, values)?;
        let target = target(&keys, "connection.user")?;
        let dialect = target.dialect();
        let settings = Self {
            target,
            dialect,
            product: Product::Confluent,
            insert_mode: keys.choice("insert.mode"),
            has_insert_mode: values.contains_key("insert.mode"),
            key_mode: keys.choice("pk.mode"),
            key_fields: keys.list("pk.fields").map(str::to_owned).collect(),
            deletes: keys.is_true("delete.enabled"),
            reports_deletes: reports_deletes(&keys, values),
            truncates: false,
            creates_tables: keys.is_true("auto.create"),
            adds_columns: keys.is_true("auto.evolve"),
            table_format: keys.text("table.name.format").to_owned(),
            keeps_case: keys.text("quote.sql.identifiers").eq_ignore_ascii_case("always")
                || !dialect.folds_names(),
            filter: FieldFilter::new(keys.list("fields.whitelist"), false),
            replaces_nulls: keys.is_true("replace.null.with.default"),
            restores_originals: !has_transforms(values),
            text_column: Some(keys.text("string.output.value.column.name").to_owned()),
            batch_size: keys.number::<usize>("batch.size").max(1),
            has_geometry: true,
            postgis_schema: "public".to_owned(),
            guesses_columns: keys.is_true(GUESS_COLUMNS.name),
            vector_fields: vector_fields(&keys)?,
            pgvector: Extension::Usable(String::new()),
            placeholder: Placeholder::read(&keys),
            time_units: time_units(&keys)?,
        };
        settings.checked("pk.mode")
    }

    /// What numbers without a schema count in a field for times, if the settings say it.
    pub(super) fn time_unit(&self, field: &str) -> Option<Unit> {
        let named = self.time_units.iter().find(|(name, _)| name.as_deref() == Some(field));
        named.or_else(|| self.time_units.iter().find(|(name, _)| name.is_none())).map(|(_, unit)| *unit)
    }

    /// Whether the record is a view's row that replaces the one with its key, since the user has not chosen how to write it.
    pub(super) fn upserts_by_default(&self, record: &SinkRecord) -> bool {
        !self.has_insert_mode
            && record.record.key.schema.as_ref().is_some_and(|schema| schema.name() == Some(VIEW_KEY))
    }

    /// The settings for such rows.
    pub(super) fn for_views(&self) -> Self {
        Self {
            insert_mode: InsertMode::Upsert,
            has_insert_mode: true,
            key_mode: KeyMode::RecordKey,
            deletes: true,
            ..self.clone()
        }
    }

    /// What is wrong with the changes of a table of SQL, unless the user has chosen how to write them.
    pub(super) const fn unchosen_mode(&self) -> Option<&'static str> {
        Some(match self.product {
            _ if self.has_insert_mode => return None,
            Product::Debezium => {
                "each change to this table is inserted as a new row. To keep one row per key, set: insert.mode=upsert \
                 primary.key.mode=record_key delete.enabled=true"
            }
            Product::Confluent => {
                "each change to this table is inserted as a new row. To keep one row per key, set: insert.mode=upsert pk.mode=record_key \
                 delete.enabled=true"
            }
        })
    }

    /// Refuses modes that do not go together.
    fn checked(self, key: &str) -> Result<Self, TaskError> {
        let mode = match self.insert_mode {
            InsertMode::Insert => "",
            InsertMode::Upsert => "insert.mode=upsert",
            InsertMode::Update => "insert.mode=update",
        };
        let from_record = match self.product {
            Product::Debezium => "record_key, record_value or record_header",
            Product::Confluent => "record_key",
        };
        let problem = if self.deletes && matches!(self.key_mode, KeyMode::None | KeyMode::Kafka) {
            format!("delete.enabled=true needs {key}={from_record}")
        } else if !mode.is_empty() && self.key_mode == KeyMode::None {
            format!("{mode} requires a primary key: set {key}, for example to record_key")
        } else if self.key_mode == KeyMode::Kafka && !matches!(self.key_fields.len(), 0 | 3) {
            format!(
                "{key}=kafka requires three columns (topic, partition and offset), but {} are specified",
                self.key_fields.len()
            )
        } else if !self.vector_fields.is_empty() && self.dialect != Dialect::Postgres {
            format!("{VECTOR_FIELDS} requires PostgreSQL: remove the setting, or use the jdbc connector")
        } else {
            return Ok(self);
        };
        Err(TaskError::Stop(problem))
    }
}

fn has_transforms(values: &Configuration) -> bool {
    values.get("transforms").is_some_and(|names| !names.trim().is_empty())
}

fn reports_deletes(keys: &KeyValues<'_>, values: &Configuration) -> bool {
    keys.choice::<InsertMode>("insert.mode") != InsertMode::Insert && !values.contains_key("delete.enabled")
}

fn time_units(keys: &KeyValues<'_>) -> Result<Vec<(Option<String>, Unit)>, TaskError> {
    let entry = |entry: &str| {
        let (field, unit) =
            entry.rsplit_once(':').map_or((None, entry), |(field, unit)| (Some(field.to_owned()), unit));
        let unit = Unit::named(unit).ok_or_else(|| {
            TaskError::Stop(format!(
                "{TIME_UNITS}: '{unit}' must be one of seconds, milliseconds, microseconds, nanoseconds"
            ))
        })?;
        Ok((field, unit))
    };
    keys.list(TIME_UNITS).map(entry).collect()
}

fn vector_fields(keys: &KeyValues<'_>) -> Result<Vec<VectorField>, TaskError> {
    keys.list(VECTOR_FIELDS).map(|entry| VectorField::read(entry).map_err(TaskError::Stop)).collect()
}

fn target(keys: &KeyValues<'_>, user: &str) -> Result<Target, TaskError> {
    let password = Some(keys.raw("connection.password")).filter(|password| !password.is_empty());
    Target::read(keys.text("connection.url"), keys.optional(user), password).map_err(TaskError::Stop)
}

#[cfg(test)]
pub(super) fn test_settings(more: &[(&str, &str)]) -> Settings {
    let basic = [("connection.url", "jdbc:postgresql://localhost/shop"), ("connection.username", "app")];
    let all = basic.iter().chain(more).map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Settings::debezium(&all.collect()).unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(read: fn(&Configuration) -> Result<Settings, TaskError>, more: &[(&str, &str)]) -> String {
        let basic = [
            ("connection.url", "jdbc:postgresql://localhost/shop"),
            ("connection.username", "app"),
            ("connection.user", "app"),
        ];
        let all = basic.iter().chain(more).map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        match read(&all.collect()) {
            Err(TaskError::Stop(problem)) => problem,
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn modes_that_do_not_go_together_are_refused() {
        assert_eq!(
            error(Settings::debezium, &[("insert.mode", "upsert")]),
            "insert.mode=upsert requires a primary key: set primary.key.mode, for example to record_key"
        );
        assert_eq!(
            error(Settings::confluent, &[("delete.enabled", "true"), ("pk.mode", "kafka")]),
            "delete.enabled=true needs pk.mode=record_key"
        );
        assert_eq!(
            error(Settings::confluent, &[("pk.mode", "kafka"), ("pk.fields", "a,b")]),
            "pk.mode=kafka requires three columns (topic, partition and offset), but 2 are specified"
        );
        assert_eq!(
            error(Settings::debezium, &[("field.include.list", "a"), ("field.exclude.list", "b")]),
            "field.exclude.list: only one of it and field.include.list may be set"
        );
    }

    #[test]
    fn former_name_of_the_format_still_counts() {
        let format = |more: &[(&str, &str)]| test_settings(more).table_format;
        assert_eq!(format(&[]), "${topic}");
        assert_eq!(format(&[("table.name.format", "a")]), "a");
        assert_eq!(format(&[("table.name.format", "a"), ("collection.name.format", "b")]), "b");
    }

    #[test]
    fn fields_are_filtered_by_name_and_topic() {
        let included = test_settings(&[("field.include.list", "id, shop:name")]).filter;
        assert!(included.wants("other", "id") && included.wants("shop", "name"));
        assert!(!included.wants("other", "name"));
        let excluded = test_settings(&[("field.exclude.list", "shop:name")]).filter;
        assert!(!excluded.wants("shop", "name") && excluded.wants("other", "name"));
        assert!(FieldFilter::default().wants("shop", "name"));
    }
}
