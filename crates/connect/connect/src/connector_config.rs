//! The configuration of a connector as the user writes it: a name from the catalogue, a class or a file, followed by settings.

use ottla_connect_core::settings_that_keep_nulls;
use ottla_connect_data::topics::Settings;
use ottla_connect_formats::AUTO_CONVERTER;
use ottla_debezium::anew::SINKS_ONLY;
use ottla_java::Properties;
use serde_json::{Map, Value};

use crate::file_converters::converters;
use crate::java::catalog;
use crate::settings::DECIMAL_FORMAT;
use crate::short_names::mysql::EXACT_UNSIGNED;
use crate::short_names::{
    COMPRESSION, COPIES_ANEW, LARGE_ROWS, postgres, repeats_only_for_sinks, sinks, tables,
};
use crate::worker_variables::{KnownVariables, SERVERS};

const CLASS: &str = "connector.class";
const NAME: &str = "name";
const VALUE_DECIMALS: &str = "value.converter.decimal.format";

/// Settings of Debezium 1 with their current names. A name that ends in a dot stands for all settings with this prefix.
const RENAMED: &[(&str, &str)] = &[
    ("database.server.name", "topic.prefix"),
    (
        "database.history.store.only.monitored.tables.ddl",
        "schema.history.internal.store.only.captured.tables.ddl",
    ),
    ("mongodb.name", "topic.prefix"),
    ("collection.whitelist", "collection.include.list"),
    ("collection.blacklist", "collection.exclude.list"),
    ("database.history.", "schema.history.internal."),
    ("database.whitelist", "database.include.list"),
    ("database.blacklist", "database.exclude.list"),
    ("schema.whitelist", "schema.include.list"),
    ("schema.blacklist", "schema.exclude.list"),
    ("table.whitelist", "table.include.list"),
    ("table.blacklist", "table.exclude.list"),
    ("column.whitelist", "column.include.list"),
    ("column.blacklist", "column.exclude.list"),
];

/// The keys to which the names of the catalogue have always given defaults.
const FIRST_DEFAULTS: [&str; 12] = [
    "topic.prefix",
    "plugin.name",
    "slot.name",
    "database.server.id",
    EXACT_UNSIGNED.0,
    "schema.history.internal.kafka.bootstrap.servers",
    "schema.history.internal.kafka.topic",
    "key.converter",
    "key.converter.schemas.enable",
    "value.converter",
    "value.converter.schemas.enable",
    "schema.evolution",
];

/// A connector to create.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConnectorConfig {
    /// Its name; empty if none was given.
    pub name: String,
    /// Its settings.
    pub settings: Map<String, Value>,
    /// Defaults for settings that the user does not give.
    defaults: Vec<(String, String)>,
    /// Whether it reads or writes files: then its transforms decide on the converters.
    is_for_files: bool,
    /// Whether converters and transforms are set up to keep null. A class name or a file keeps the defaults of Java.
    keeps_nulls: bool,
    /// The short name or alias by which it is created.
    short_name: Option<String>,
}

/// Why a configuration cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A file is neither of the two formats.
    #[error(
        "a connector file must be a JSON object with the connector's settings, or a properties file with connector.class"
    )]
    Format,
    /// An argument after the name is no setting.
    #[error("{0:?} is not a setting, expected KEY=VALUE")]
    Setting(String),
    /// Values look like variables of the shell: a line for each.
    #[error("{}", .0.join("\n"))]
    Variables(Vec<String>),
    /// There is no name.
    #[error("the connector has no name; specify one, as in ottla connector create NAME FILE")]
    Nameless,
    /// There is no class.
    #[error("connector.class is missing; specify a connector from ottla connect list, or a class")]
    Classless,
}

impl ConnectorConfig {
    /// Reads a JSON file: the body of a REST request, or only the settings.
    ///
    /// # Errors
    ///
    /// The document holds something else.
    pub fn from_json(document: Value) -> Result<Self, ConfigError> {
        let Value::Object(mut fields) = document else { return Err(ConfigError::Format) };
        let name = text(fields.get(NAME));
        match fields.remove("config") {
            Some(Value::Object(settings)) => Ok(Self { name, settings, ..Self::default() }),
            Some(_) => Err(ConfigError::Format),
            None => Ok(Self { name, settings: fields, ..Self::default() }),
        }
    }

    /// Reads a `.properties` file.
    ///
    /// # Errors
    ///
    /// There is no `connector.class` among them.
    pub fn from_properties(properties: Properties) -> Result<Self, ConfigError> {
        let entries = properties.entries.into_iter().map(|entry| (entry.key, Value::String(entry.value)));
        let settings: Map<String, Value> = entries.collect();
        if !settings.contains_key(CLASS) {
            return Err(ConfigError::Format);
        }
        Ok(Self { name: text(settings.get(NAME)), settings, ..Self::default() })
    }

    /// The same configuration with another name.
    #[must_use]
    pub fn with_name(mut self, name: &str) -> Self {
        // Workers refuse settings with the name of another connector.
        self.settings.remove(NAME);
        Self { name: name.to_owned(), ..self }
    }

    /// A connector by its name in the catalogue or by its class.
    pub fn of_kind(name: &str, kind: &str) -> Self {
        let mut config = Self::default().with_name(name);
        let (class, defaults) = match (tables::by_name(kind), catalog::by_name(kind)) {
            (Some(short), _) => (short.class, short.defaults.concat()),
            (_, Some(connector)) => (connector.classes[0], connector.defaults.to_vec()),
            _ => (kind, Vec::new()),
        };
        config.set(CLASS, class);
        config.is_for_files = catalog::FILE_CONNECTORS.contains(&class) || kind == "file";
        config.keeps_nulls = !kind.contains('.');
        config.short_name = config.keeps_nulls.then(|| kind.to_owned());
        let (slot, id) = (slot_of(name), id_of(name).to_string());
        let value = |value: &str| value.replace("{name}", name).replace("{slot}", &slot).replace("{id}", &id);
        config.defaults = defaults.iter().map(|(key, text)| ((*key).to_owned(), value(text))).collect();
        config
    }

    /// The presets that have this class.
    pub fn presets_of(class: &str) -> Vec<&'static str> {
        let names = tables::SHORT_NAMES.iter().map(|short| short.name);
        let names = names.chain(catalog::CONNECTORS.iter().map(|connector| connector.name));
        names.filter(|name| Self::of_kind("", name).class() == Some(class)).collect()
    }

    /// Gives a name of the catalogue or an alias the class and the settings that it had at first: it follows no truncates, and
    /// `snowflake` and `iceberg` copy no tables. Comes before [`add_sink_defaults`](Self::add_sink_defaults).
    pub fn keep_first_defaults(&mut self) {
        let Some(kind) = self.short_name.clone() else { return };
        match (catalog::by_name(&kind), tables::by_name(&kind)) {
            (None, Some(_)) => return,
            (Some(connector), Some(short)) if self.class() == Some(short.class) => {
                self.set(CLASS, connector.classes[0])
            }
            _ => {}
        }
        self.defaults.retain(|(key, _)| FIRST_DEFAULTS.contains(&key.as_str()));
        self.short_name = None;
    }

    /// Gives a source with a short name the defaults of release 4a38489d, unless it is part of a pipeline, which needs the later ones.
    /// Comes before [`add_source_defaults`](Self::add_source_defaults).
    pub fn keep_earlier_source_defaults(&mut self) {
        if !self.settings.contains_key(ottla_connect_core::PIPELINE) {
            let later = [COPIES_ANEW.0, postgres::TYPES_HEADER, postgres::PROTOBUF_NULLS];
            self.defaults.retain(|(key, _)| !later.contains(&key.as_str()));
        }
    }

    /// Has a sink with a short name or an alias read its topics in any format. Comes before [`complete`](Self::complete), for a worker
    /// that [can do so](reads_any_format). `is_built_in` says whether it runs these settings without Java.
    pub fn add_sink_defaults(&mut self, is_built_in: impl Fn(&Settings) -> bool) {
        let Some(kind) = &self.short_name else { return };
        let given: Settings =
            self.settings.iter().map(|(key, value)| (key.clone(), text(Some(value)))).collect();
        let defaults = sinks::defaults(kind, &given);
        let mut all: Settings = self.defaults.iter().cloned().chain(given).collect();
        all.extend(defaults.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
        if is_built_in(&all) && tables::earlier_class(&self.settings).is_none() {
            defaults.into_iter().for_each(|(key, value)| self.set(key, value));
        }
    }

    /// Has a source of changes with a short name take large rows, and compress its schemas. Comes before
    /// [`complete`](Self::complete), for a worker of Ottla that lets connectors override settings of clients.
    pub fn add_source_defaults(&mut self) {
        if !self.defaults.iter().any(|(key, _)| key == COPIES_ANEW.0) {
            return;
        }
        let has_schemas = text(self.settings.get("value.converter.schemas.enable")) == "true";
        let compresses = has_schemas && !self.settings.contains_key(COMPRESSION[0].0);
        let more = LARGE_ROWS.iter().chain(COMPRESSION.iter().filter(|_| compresses));
        self.defaults.extend(more.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    }

    /// Whether [`complete`](Self::complete) needs to know the worker's variables.
    pub fn depends_on_worker(&self) -> bool {
        let names_servers = |value: &str| value.contains(SERVERS);
        self.defaults.iter().any(|(key, value)| *key == EXACT_UNSIGNED.0 || names_servers(value))
            || self.settings.values().filter_map(Value::as_str).any(names_servers)
    }

    /// Adds the defaults that suit the worker. `servers` are the nodes of the worker's cluster, for workers without the variable
    /// [`SERVERS`].
    pub fn complete(&mut self, known: KnownVariables, servers: &str) {
        self.rename_old_keys();
        let mut defaults = std::mem::take(&mut self.defaults);
        if let Some(class) = tables::earlier_class(&self.settings).filter(|_| !defaults.is_empty()) {
            self.set(CLASS, class);
            defaults.clear();
        }
        if self.is_for_files {
            defaults.extend(converters(self.class().unwrap_or_default(), &self.settings));
        }
        // Converters without NUMERIC write decimals as bytes, which would make the whole column unreadable.
        let writes_decimals =
            known.decimal_format || text(self.settings.get(VALUE_DECIMALS)) == DECIMAL_FORMAT;
        defaults.retain(|(key, _)| writes_decimals || *key != EXACT_UNSIGNED.0);
        defaults.retain(|(key, _)| postgres::suits(key, &self.settings));
        if defaults.iter().any(|(key, _)| key == COPIES_ANEW.0) && repeats_only_for_sinks(&self.settings) {
            defaults.push((SINKS_ONLY.name.to_owned(), "true".to_owned()));
        }
        for (key, value) in defaults {
            self.settings.entry(key).or_insert_with(|| value.into());
        }
        if self.keeps_nulls {
            let settings = self.settings.iter().map(|(key, value)| (key.clone(), text(Some(value))));
            for (key, value) in settings_that_keep_nulls(&settings.collect(), &Settings::new()) {
                self.set(&key, value);
            }
        }
        if !known.servers {
            let variable = format!("${{env:{SERVERS}}}");
            for value in self.settings.values_mut() {
                if let Some(text) = value.as_str().filter(|text| text.contains(&variable)) {
                    *value = text.replace(&variable, servers).into();
                }
            }
        }
    }

    /// Converts records to JSON that includes their schemas.
    pub fn add_schemas(&mut self) {
        self.keeps_nulls = true;
        for part in ["key", "value"] {
            self.set(&format!("{part}.converter"), "org.apache.kafka.connect.json.JsonConverter");
            self.set(&format!("{part}.converter.schemas.enable"), "true");
            let format = self.settings.entry(format!("{part}.converter.decimal.format"));
            format.or_insert_with(|| DECIMAL_FORMAT.into());
        }
    }

    /// Adds `KEY=VALUE`.
    ///
    /// # Errors
    ///
    /// The word has no `=`.
    pub fn add(&mut self, word: &str) -> Result<(), ConfigError> {
        let (key, value) = word.split_once('=').ok_or_else(|| ConfigError::Setting(word.to_owned()))?;
        self.set(key, value);
        Ok(())
    }

    /// Checks what the worker would refuse or misunderstand.
    ///
    /// # Errors
    ///
    /// A setting is missing, or looks like a variable of the shell.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.name.is_empty() {
            return Err(ConfigError::Nameless);
        }
        self.class().ok_or(ConfigError::Classless)?;
        self.check_variables()
    }

    /// The part of [`check`](Self::check) that looks at values.
    ///
    /// # Errors
    ///
    /// Values look like variables of the shell.
    pub fn check_variables(&self) -> Result<(), ConfigError> {
        let problem = |(key, value): (&String, &Value)| {
            let name = shell_variable(value.as_str()?)?;
            Some(format!(
                "{key}: ${{{name}}} is used literally; add \"{key}=${name}\" to the command for the value in your shell, or write \
                 ${{env:{name}}} for the value in the node's environment"
            ))
        };
        let problems: Vec<String> = self.settings.iter().filter_map(problem).collect();
        if problems.is_empty() { Ok(()) } else { Err(ConfigError::Variables(problems)) }
    }

    /// Gives the settings of Debezium 1 their current names, and returns a sentence for each. A current name wins over an old one.
    pub fn rename_old_keys(&mut self) -> Vec<String> {
        let class = self.class().unwrap_or_default();
        let is_debezium = class.starts_with("io.debezium")
            || catalog::by_class(class).is_some_and(|known| known.name.starts_with("debezium"));
        let keys: Vec<_> =
            self.settings.keys().filter(|_| is_debezium).filter_map(|key| renamed(key)).collect();
        let rename = |(old, new): (String, String)| {
            let value = self.settings.shift_remove(&old).unwrap_or_default();
            let fate =
                if self.settings.contains_key(&new) { "is ignored in favor of" } else { "is taken as" };
            let note = format!("Debezium's old name {old} {fate} {new}");
            self.settings.entry(new).or_insert(value);
            note
        };
        keys.into_iter().map(rename).collect()
    }

    /// Its class.
    pub fn class(&self) -> Option<&str> {
        self.settings.get(CLASS)?.as_str()
    }

    fn set(&mut self, key: &str, value: &str) {
        self.settings.insert(key.to_owned(), value.into());
    }
}

/// Says whether a connector with these settings runs without Java.
pub type BuiltInCheck = fn(&Settings) -> bool;

/// The request that lists a worker's connectors and converters.
pub const ALL_PLUGINS: &str = "/connector-plugins?connectorsOnly=false";

/// Whether the worker with this answer to [`ALL_PLUGINS`] has `AutoConverter`. Apache's and those of earlier releases lack it.
pub fn reads_any_format(plugins: &Value) -> bool {
    plugins.as_array().into_iter().flatten().any(|plugin| plugin["class"] == AUTO_CONVERTER)
}

fn text(value: Option<&Value>) -> String {
    value.and_then(Value::as_str).unwrap_or_default().to_owned()
}

/// The name in a value that is `${NAME}` and nothing else. Placeholders of connectors, such as `${topic}`, are in small letters.
fn shell_variable(value: &str) -> Option<&str> {
    let name = value.trim().strip_prefix("${")?.strip_suffix('}')?;
    let is_name = name.starts_with(|letter: char| letter.is_ascii_uppercase() || letter == '_')
        && name.chars().all(|letter| matches!(letter, 'A'..='Z' | '0'..='9' | '_'));
    is_name.then_some(name)
}

fn renamed(key: &str) -> Option<(String, String)> {
    let new = RENAMED.iter().find_map(|(old, new)| match key.strip_prefix(old)? {
        "" => Some((*new).to_owned()),
        rest if old.ends_with('.') => Some(format!("{new}{rest}")),
        _ => None,
    });
    new.map(|new| (key.to_owned(), new))
}

/// The name with only characters that PostgreSQL allows in names of replication slots, which have at most 63.
fn slot_of(name: &str) -> String {
    const LETTERS: usize = 50;
    let letter =
        |letter: char| if letter.is_ascii_alphanumeric() { letter.to_ascii_lowercase() } else { '_' };
    name.chars().map(letter).take(LETTERS).collect()
}

/// The server id by which MySQL knows a connector: always the same for a name, and seldom the same for two names.
fn id_of(name: &str) -> u32 {
    const FIRST: u32 = 10_000;
    const IDS: u32 = 1 << 30;
    FIRST + name.bytes().fold(0u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into())) % IDS
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const OURS: KnownVariables = KnownVariables { servers: true, decimal_format: true };
    const OTHERS: KnownVariables = KnownVariables { servers: false, decimal_format: false };

    fn completed(name: &str, kind: &str, known: KnownVariables) -> Map<String, Value> {
        let mut config = ConnectorConfig::of_kind(name, kind);
        config.complete(known, "a:1,b:2");
        config.settings
    }

    #[test]
    fn files_of_both_formats_are_read() {
        let properties = |text| ConnectorConfig::from_properties(Properties::parse_text(text).unwrap());
        for config in [
            ConnectorConfig::from_json(json!({"name": "shop", "config": {"connector.class": "X"}})),
            ConnectorConfig::from_json(json!({"name": "shop", "connector.class": "X"})),
            properties("name=shop\nconnector.class=X\n"),
        ] {
            let config = config.unwrap();
            assert_eq!((&*config.name, config.class()), ("shop", Some("X")));
        }
        assert_eq!(ConnectorConfig::from_json(json!([1])), Err(ConfigError::Format));
        assert_eq!(ConnectorConfig::from_json(json!({"config": 1})), Err(ConfigError::Format));
        assert_eq!(properties("name=shop"), Err(ConfigError::Format));
    }

    #[test]
    fn snowflake_with_old_keys_keeps_the_old_class() {
        assert_eq!(completed("s", "snowflake", OURS)["ottla.table.mode"], "auto");
        let mut config = ConnectorConfig::of_kind("s", "snowflake");
        config.add("snowflake.ingestion.method=SNOWPIPE").unwrap();
        config.complete(OURS, "");
        assert_eq!(config.class(), Some("com.snowflake.kafka.connector.SnowflakeSinkConnector"));
        assert!(!config.settings.contains_key("ottla.table.mode"));
    }

    #[test]
    fn settings_replace_the_defaults_of_a_catalogue_connector() {
        assert_eq!(completed("shop", "debezium-postgres", OURS)["topic.prefix"], "shop");
        let mut config = ConnectorConfig::of_kind("shop", "debezium-postgres");
        config.add("topic.prefix=other=1").unwrap();
        config.complete(OURS, "");
        assert_eq!(config.settings["topic.prefix"], "other=1");
        assert_eq!(config.add("word"), Err(ConfigError::Setting("word".to_owned())));
        assert_eq!(config.check(), Ok(()));
    }

    #[test]
    fn worker_without_our_variables() {
        let servers = "schema.history.internal.kafka.bootstrap.servers";
        let ours = completed("shop", "debezium-mariadb", OURS);
        assert_eq!(ours[servers], "${env:OTTLA_BOOTSTRAP_SERVERS}");
        assert_eq!(ours[EXACT_UNSIGNED.0], EXACT_UNSIGNED.1);
        let others = completed("shop", "debezium-mariadb", OTHERS);
        assert_eq!(others[servers], "a:1,b:2");
        assert_eq!(others.get(EXACT_UNSIGNED.0), None);

        let mut with_schemas = ConnectorConfig::of_kind("shop", "debezium-mysql");
        assert!(with_schemas.depends_on_worker());
        with_schemas.add_schemas();
        with_schemas.complete(OTHERS, "a:1");
        assert_eq!(with_schemas.settings[VALUE_DECIMALS], "NUMERIC");
        assert_eq!(with_schemas.settings[EXACT_UNSIGNED.0], EXACT_UNSIGNED.1);
        assert!(!ConnectorConfig::of_kind("shop", "debezium-postgres").depends_on_worker());
    }

    #[test]
    fn each_connector_has_its_own_replication_slot() {
        let slot = |name| completed(name, "debezium-postgres", OURS)["slot.name"].clone();
        assert_eq!(slot("Shop-2"), "debezium_shop_2");
        assert_ne!(slot("a"), slot("b"));
    }

    #[test]
    fn short_names_keep_null() {
        let switch = |kind: &str| {
            let mut config = ConnectorConfig::of_kind("shop", kind);
            config.add("value.converter=JsonConverter").unwrap();
            config.complete(OURS, "");
            config.settings.get("value.converter.replace.null.with.default").cloned()
        };
        assert_eq!(switch("debezium-postgres"), Some(json!("false")));
        assert_eq!(switch("io.debezium.connector.postgresql.PostgresConnector"), None);
    }

    #[test]
    fn formats_without_types_get_a_header() {
        let added = |setting: &str| {
            let mut config = ConnectorConfig::of_kind("shop", "debezium-postgres");
            config.add(setting).unwrap();
            config.complete(OURS, "");
            ["ottla.types.header", "value.converter.optional.for.nullables"]
                .map(|key| config.settings.contains_key(key))
        };
        assert_eq!(added("a="), [true, false]);
        assert_eq!(added("value.converter=io.confluent.connect.protobuf.ProtobufConverter"), [true, true]);
        assert_eq!(added("value.converter=io.confluent.connect.avro.AvroConverter"), [false, false]);
    }

    #[test]
    fn publication_is_the_connectors_own_unless_the_user_chooses_one() {
        let publication = |setting: &str| {
            let mut config = ConnectorConfig::of_kind("shop", "debezium-postgres");
            config.add(setting).unwrap();
            config.complete(OURS, "");
            ["publication.name", "publication.autocreate.mode"].map(|key| text(config.settings.get(key)))
        };
        assert_eq!(publication("table.include.list=a"), ["debezium_shop", "filtered"]);
        assert_eq!(publication("publication.autocreate.mode=filtered"), ["debezium_shop", "filtered"]);
        assert_eq!(publication("publication.name=mine"), ["mine", ""]);
        assert_eq!(publication("publication.autocreate.mode=disabled"), ["", "disabled"]);
    }

    #[test]
    fn only_short_names_and_aliases_read_any_format() {
        let setting = |kind: &str, given: &str, key: &str| {
            let mut config = ConnectorConfig::of_kind("a", kind);
            config.add(given).unwrap();
            config.add_sink_defaults(|all| !all.contains_key("ottla.runtime"));
            config.complete(OURS, "");
            text(config.settings.get(key))
        };
        for (kind, given, key, value) in [
            ("s3", "a=", "key.converter", AUTO_CONVERTER),
            ("file", "a=", "key.converter", AUTO_CONVERTER),
            ("http", "a=", "http.headers.content.type", "application/json"),
            ("http", "batching.enabled=true", "http.headers.content.type", ""),
            ("http", "http.headers.additional=Content-Type:text/csv", "http.headers.content.type", ""),
            ("http", "a=", "behavior.on.null.values", "ignore"),
            ("gcs", "a=", "behavior.on.null.values", "ignore"),
            ("s3", "behavior.on.null.values=fail", "behavior.on.null.values", "fail"),
            ("S3Sink", "a=", "behavior.on.null.values", ""),
            ("S3Sink", "a=", "value.converter", AUTO_CONVERTER),
            ("io.confluent.connect.s3.S3SinkConnector", "a=", "value.converter", ""),
            ("s3", "ottla.runtime=java", "value.converter", ""),
            ("debezium-postgres", "a=", "value.converter", ""),
            ("s3", "flush.size=9", "rotate.schedule.interval.ms", "60000"),
            ("S3Sink", "flush.size=9", "rotate.schedule.interval.ms", ""),
            ("opensearch", "a=", "key.converter.form", "id"),
            ("OpensearchSink", "a=", "key.converter.form", ""),
            ("ElasticsearchSink", "a=", "ottla.guess.columns", ""),
            ("elasticsearch", "a=", "ottla.guess.columns", "true"),
            ("opensearch", "key.ignore=false", "key.converter.form", ""),
            ("opensearch", "transforms.id.type=ValueToKey", "key.converter.form", ""),
            ("opensearch", "key.converter=StringConverter", "behavior.on.null.values", ""),
            ("iceberg", "value.converter=JsonConverter", "value.converter.schemas.enable", ""),
        ] {
            assert_eq!(setting(kind, given, key), value, "{kind} {given}");
        }
    }

    #[test]
    fn file_connectors_convert_text() {
        let settings = completed("lines", "FileStreamSink", OTHERS);
        assert_eq!(settings["value.converter"], "org.apache.kafka.connect.storage.StringConverter");
        assert_eq!(completed("x", "io.example.Other", OTHERS).len(), 1);
    }

    #[test]
    fn shell_variable_in_a_value_is_refused() {
        let check = |setting: &str| {
            let mut config = ConnectorConfig::of_kind("shop", "jdbc");
            config.add(setting).unwrap();
            config.check().map_err(|error| error.to_string())
        };
        let said = check("connection.password=${DB_PASSWORD}").unwrap_err();
        assert_eq!(
            said,
            "connection.password: ${DB_PASSWORD} is used literally; add \"connection.password=$DB_PASSWORD\" to the command for \
             the value in your shell, or write ${env:DB_PASSWORD} for the value in the node's environment"
        );
        for fine in
            ["collection.name.format=${topic}", "connection.password=${env:DB_PASSWORD}", "a=$X", "a=${}"]
        {
            assert_eq!(check(fine), Ok(()), "{fine}");
        }
    }

    #[test]
    fn old_debezium_setting_gets_its_new_name() {
        let settings = |kind: &str, words: &[&str]| {
            let mut config = ConnectorConfig::of_kind("shop", kind);
            words.iter().for_each(|word| config.add(word).unwrap());
            config.complete(OURS, "");
            config.settings
        };
        let old = settings("debezium-mysql", &["database.server.name=a", "database.history.kafka.topic=b"]);
        assert_eq!([&old["topic.prefix"], &old["schema.history.internal.kafka.topic"]], ["a", "b"]);
        let both = settings("Postgres", &["topic.prefix=b", "database.server.name=a"]);
        assert_eq!((&both["topic.prefix"], both.get("database.server.name")), (&json!("b"), None));
        assert_eq!(settings("io.example.Other", &["table.whitelist=a"])["table.whitelist"], "a");
    }

    #[test]
    fn first_defaults_follow_no_truncates_and_copy_no_tables() {
        let first = |kind| {
            let mut config = ConnectorConfig::of_kind("shop", kind);
            config.keep_first_defaults();
            config.add_sink_defaults(|_| true);
            config.complete(OURS, "");
            config.settings
        };
        assert_eq!(
            Value::Object(first("debezium-postgres")),
            json!({
                "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
                "topic.prefix": "shop", "plugin.name": "pgoutput", "slot.name": "debezium_shop",
            })
        );
        assert_eq!(first("snowflake")[CLASS], "com.snowflake.kafka.connector.SnowflakeSinkConnector");
        for (kind, key, is_set) in [
            ("jdbc", "truncate.enabled", false),
            ("jdbc", "schema.evolution", true),
            ("debezium-mysql", "skipped.operations", false),
            ("iceberg", "ottla.table.mode", false),
            ("clickhouse", "ottla.table.mode", true),
        ] {
            assert_eq!(first(kind).contains_key(key), is_set, "{kind} {key}");
        }
    }

    #[test]
    fn source_repeats_snapshots_only_where_consumers_can_tell() {
        let unwrapped = "transforms.row.type=io.debezium.transforms.ExtractNewRecordState";
        for (words, is_legacy, mode) in [
            (&[][..], false, "auto"),
            (&[unwrapped], false, "auto true"),
            (&[unwrapped, "ottla.snapshot.anew=auto"], false, "auto"),
            (&[], true, ""),
            (&[unwrapped, "ottla.pipeline=shop"], true, "auto"),
        ] {
            let mut config = ConnectorConfig::of_kind("shop", "debezium-postgres");
            words.iter().for_each(|word| config.add(word).unwrap());
            if is_legacy {
                config.keep_earlier_source_defaults();
            }
            config.complete(KnownVariables { servers: true, decimal_format: true }, "");

            let values = [COPIES_ANEW.0, SINKS_ONLY.name].map(|key| text(config.settings.get(key)));
            assert_eq!(values.join(" ").trim(), mode, "{words:?}");
        }
    }
}
