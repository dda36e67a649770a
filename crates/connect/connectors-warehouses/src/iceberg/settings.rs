//! The settings of a task, and which tables they give a record.

use std::path::PathBuf;
use std::time::Duration;

use fancy_regex::Regex;
use ottla_connect_core::{KeyValues, TaskContext, TaskError};
use ottla_connect_data::{SinkRecord, Value};
use ottla_debezium::envelope::member;
use ottla_http::{HttpOptions, Proxy};

use super::keys::{KEYS, WORK_DIRECTORY};
use super::metadata::{MAIN, Properties};
use super::partitioning::terms;
use super::scratch::Scratch;
use crate::tables::{Mode, TableSettings, service};

/// A catalog that takes longer has failed.
const ANSWER_LIMIT: Duration = Duration::from_secs(60);

pub(super) struct Settings {
    pub(super) connector: String,
    pub(super) writer: TableSettings,
    /// The settings behind `iceberg.catalog.`.
    pub(super) catalog: Properties,
    pub(super) options: HttpOptions,
    pub(super) create_properties: Properties,
    pub(super) write_properties: Properties,
    pub(super) asks_machine: bool,
    pub(super) expires: bool,
    /// Whether several topics can go into one table.
    pub(super) shares_tables: bool,
    pub(super) cdc_field: Option<String>,
    pub(super) scratch: Scratch,
    route: Route,
    /// The settings behind `iceberg.table.`, and those behind `iceberg.tables.default-`.
    of_tables: (Properties, Properties),
}

enum Route {
    /// The topic names the table.
    Topic,
    All(Vec<String>),
    /// The tables whose expression a field matches.
    Matching(String, Vec<(String, Regex)>),
    /// A field names the table.
    Field(String),
}

impl Settings {
    pub(super) fn read(context: &TaskContext) -> Result<Self, TaskError> {
        let values = KeyValues::new(KEYS, &context.settings)?;
        let below = |prefix: &str| -> Properties {
            let entries = context.settings.iter();
            entries
                .filter_map(|(key, value)| {
                    Some((key.strip_prefix(prefix)?.to_owned(), value.trim().to_owned()))
                })
                .collect()
        };
        let of_tables = (below("iceberg.table."), below("iceberg.tables.default-"));
        for (key, setting) in of_tables.0.iter().filter(|(key, _)| key.ends_with(".partition-by")) {
            terms(setting).map_err(|cause| TaskError::Stop(format!("iceberg.table.{key}: {cause}")))?;
        }
        let cdc_field = values.optional("iceberg.tables.cdc-field").map(str::to_owned);
        let upserts = cdc_field.is_some() || values.is_true("iceberg.tables.upsert-mode-enabled");
        let evolves = values.is_true("iceberg.tables.evolve-schema-enabled");
        let writer = TableSettings {
            mode: if upserts { Mode::Upsert } else { Mode::Append },
            interval: Duration::from_millis(values.number("iceberg.control.commit.interval-ms")),
            creates: values.is_true("iceberg.tables.auto-create-enabled"),
            evolves,
            relaxes: evolves,
            ..TableSettings::default()
        };
        let route = Route::read(&values, &of_tables.0).map_err(TaskError::Stop)?;
        let has_one_topic =
            context.settings.get("topics").is_some_and(|topics| !topics.is_empty() && !topics.contains(','));
        Ok(Self {
            shares_tables: !has_one_topic && !matches!(route, Route::Topic),
            connector: context.connector.clone(),
            writer: writer.with_keys(&values),
            catalog: below("iceberg.catalog."),
            options: HttpOptions {
                answer_limit: ANSWER_LIMIT,
                ..service::options(&values, Proxy::Environment)?
            },
            create_properties: below("iceberg.tables.auto-create-props."),
            write_properties: below("iceberg.tables.write-props."),
            asks_machine: values.text("ottla.credentials") == "machine",
            expires: values.is_true("ottla.iceberg.expire"),
            cdc_field,
            scratch: Scratch(
                values.optional(WORK_DIRECTORY).map_or_else(std::env::temp_dir, PathBuf::from).into(),
            ),
            route,
            of_tables,
        })
    }

    /// A setting such as `partition-by` for a table. Java looks for some of them under the name without its namespace.
    pub(super) fn of_table(&self, table: &str, name: &str) -> &str {
        let (own, defaults) = &self.of_tables;
        let names = [table, table.rsplit('.').next().unwrap_or(table)];
        let set =
            names.iter().filter(|_| !own.is_empty()).find_map(|table| own.get(&format!("{table}.{name}")));
        set.or_else(|| defaults.get(name)).map_or("", String::as_str)
    }

    pub(super) fn branch(&self, table: &str) -> &str {
        Some(self.of_table(table, "commit-branch")).filter(|branch| !branch.is_empty()).unwrap_or(MAIN)
    }

    pub(super) fn id_columns(&self, table: &str) -> impl Iterator<Item = &str> {
        self.of_table(table, "id-columns").split(',').map(str::trim).filter(|name| !name.is_empty())
    }

    pub(super) const fn routes_by_value(&self) -> bool {
        matches!(self.route, Route::Field(_) | Route::Matching(..))
    }

    /// The tables that the settings name.
    pub(super) fn tables(&self) -> Vec<&str> {
        match &self.route {
            Route::All(tables) => tables.iter().map(String::as_str).collect(),
            Route::Matching(_, tables) => tables.iter().map(|(table, _)| &**table).collect(),
            Route::Topic | Route::Field(_) => Vec::new(),
        }
    }

    pub(super) fn route(&self, record: &SinkRecord) -> Result<Vec<String>, String> {
        let tables = match &self.route {
            Route::All(tables) => tables.clone(),
            Route::Topic => vec![match record.record.topic.rsplit_once('.') {
                Some((namespace, name)) => format!("{}.{name}", namespace.replace('.', "_")),
                None => record.record.topic.to_string(),
            }],
            Route::Field(field) => {
                // Two spellings of a table would share its offsets.
                let spelt = |name: String| {
                    name.strip_prefix("default.")
                        .filter(|rest| !rest.contains('.'))
                        .map_or_else(|| name.clone(), str::to_owned)
                };
                field_text(record, field)?.map(|name| spelt(name.to_lowercase())).into_iter().collect()
            }
            Route::Matching(field, tables) => {
                let Some(text) = field_text(record, field)? else { return Ok(Vec::new()) };
                let matching =
                    tables.iter().filter(|(_, expression)| expression.is_match(&text).unwrap_or_default());
                matching.map(|(table, _)| table.clone()).collect()
            }
        };
        match tables.iter().find(|table| table.split('.').any(str::is_empty)) {
            Some(table) => Err(format!("'{table}' is not a table name: expected NAMESPACE.NAME")),
            None => Ok(tables),
        }
    }
}

/// A field of the record's value such as `source.table`, as text; none for null.
pub(super) fn field_text(record: &SinkRecord, path: &str) -> Result<Option<String>, String> {
    match path.split('.').try_fold(&record.record.value.value, member) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text.to_string())),
        Some(Value::Boolean(value)) => Ok(Some(value.to_string())),
        Some(other) => other
            .as_i64()
            .map(|number| Some(number.to_string()))
            .ok_or_else(|| format!("{path} is neither text nor an integer")),
    }
}

impl Route {
    fn read(values: &KeyValues<'_>, of_tables: &Properties) -> Result<Self, String> {
        let tables: Vec<_> = values.list("iceberg.tables").map(str::to_owned).collect();
        let field = values.optional("iceberg.tables.route-field").map(str::to_owned);
        let matching = |table: String| {
            let key = format!("{table}.route-regex");
            let text = of_tables
                .get(&key)
                .ok_or_else(|| format!("{table} would receive no records: set iceberg.table.{key}"))?;
            let expression = Regex::new(&format!("^(?:{text})$"))
                .map_err(|error| format!("iceberg.table.{key}: {error}"))?;
            Ok::<_, String>((table, expression))
        };
        match (values.is_true("iceberg.tables.dynamic-enabled"), field, tables.is_empty()) {
            (true, _, false) => {
                Err("iceberg.tables and iceberg.tables.dynamic-enabled are mutually exclusive".to_owned())
            }
            (true, None, true) => {
                Err("iceberg.tables.dynamic-enabled needs iceberg.tables.route-field".to_owned())
            }
            (true, Some(field), true) => Ok(Self::Field(field)),
            (false, Some(_), true) => {
                Err("iceberg.tables.route-field requires iceberg.tables or iceberg.tables.dynamic-enabled"
                    .to_owned())
            }
            (false, Some(field), false) => {
                Ok(Self::Matching(field, tables.into_iter().map(matching).collect::<Result<_, _>>()?))
            }
            (false, None, false) => Ok(Self::All(tables)),
            (false, None, true) => Ok(Self::Topic),
        }
    }
}
