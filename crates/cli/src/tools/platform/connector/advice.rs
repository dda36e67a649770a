//! Warnings about likely mistakes in a new connector: misspelt settings, a task that fails, and lists of tables that
//! match none.

use std::time::Duration;

use ottla_cli_frame::most_similar;
use ottla_connect::cause::{connector_remedy, root_cause};
use ottla_connect::connector_config::ConnectorConfig;
use ottla_connect::java::catalog::by_class;
use ottla_connect::rest::escape;
use serde_json::{Map, Value};
use tokio::time::{Instant, sleep};

use super::Worker;

/// How long to wait for the first row of chosen tables once the connector runs.
const PATIENCE: Duration = Duration::from_secs(10);

/// The same for all tables of a database, which may well be empty.
const SHORT_PATIENCE: Duration = Duration::from_secs(3);

/// How long to wait until the connector runs.
const LIMIT: Duration = Duration::from_secs(60);

const PAUSE: Duration = Duration::from_millis(250);

/// Settings of Debezium's connectors that choose tables.
const INCLUDE_LISTS: [&str; 4] =
    ["table.include.list", "collection.include.list", "schema.include.list", "database.include.list"];

/// A warning for each setting that the connector does not know but that resembles one of its own.
pub(super) fn misspelt(settings: &Map<String, Value>, found: &Value) -> Vec<String> {
    let definitions = found["configs"].as_array().into_iter().flatten();
    let known: Vec<&str> = definitions.filter_map(|config| config["definition"]["name"].as_str()).collect();
    let unknown = settings.keys().filter(|key| !known.contains(&key.as_str()));
    let advice = |key: &String| {
        // A setting that begins with another setting's name belongs to that one.
        let others = known.iter().copied().filter(|name| {
            !settings.contains_key(*name) && !key.starts_with(name) && !name.starts_with(key.as_str())
        });
        let similar = most_similar(key, others)?;
        Some(format!("{key} is not a setting of this connector, and has no effect; did you mean {similar}?"))
    };
    unknown.filter_map(advice).collect()
}

/// What a new connector does.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    /// It has no tasks yet.
    Starts,
    Runs,
    /// The user has created it paused or stopped.
    Waits,
    /// A task fails, with this cause.
    Fails(String),
}

impl Outcome {
    /// Reads the worker's answer for the connector's status.
    fn of(status: &Value) -> Self {
        let tasks = || status["tasks"].as_array().into_iter().flatten();
        for part in [&status["connector"]].into_iter().chain(tasks()) {
            if part["state"] == "FAILED" || part["state"] == "RESTARTING" {
                let trace = part["trace"].as_str().unwrap_or_default();
                let remedy =
                    connector_remedy(trace).map(|remedy| format!("\n  {remedy}")).unwrap_or_default();
                return Self::Fails(format!("{}{remedy}", root_cause(trace)));
            }
        }
        if status["connector"]["state"] == "PAUSED" || status["connector"]["state"] == "STOPPED" {
            return Self::Waits;
        }
        let runs = tasks().next().is_some() && tasks().all(|task| task["state"] == "RUNNING");
        if runs { Self::Runs } else { Self::Starts }
    }
}

/// Waits until a new connector runs, and has sent its first row if it copies tables, so that the topic is there for the
/// user's next command. Returns a warning if a task fails, or if no row comes.
pub(crate) async fn first_problem(worker: &Worker, config: &ConnectorConfig) -> Option<String> {
    let chosen = chosen_tables(config);
    let patience = match chosen {
        Some(_) => PATIENCE,
        None if copies_rows(config) => SHORT_PATIENCE,
        None => Duration::ZERO,
    };
    let prefix = config.settings.get("topic.prefix").and_then(Value::as_str).unwrap_or_default();
    let target = format!("/connectors/{}", escape(&config.name));
    let start = Instant::now();
    let mut runs_since = None;
    while runs_since.is_none_or(|since: Instant| since.elapsed() < patience) {
        // A worker does not know a new connector for a moment.
        let topics = worker.ask("GET", &format!("{target}/topics"), None).await.unwrap_or_default();
        let status = worker.ask("GET", &format!("{target}/status"), None).await.unwrap_or_default();
        let has_rows = has_rows(&topics[&config.name]["topics"], prefix);
        match Outcome::of(&status) {
            Outcome::Fails(cause) => return Some(cause),
            Outcome::Waits => return None,
            Outcome::Runs if runs_since.is_none() => runs_since = Some(Instant::now()),
            Outcome::Runs | Outcome::Starts => {}
        }
        if start.elapsed() > LIMIT {
            return None;
        }
        // After the first row, the pause lets its transaction end.
        sleep(PAUSE).await;
        if has_rows {
            return None;
        }
    }
    let (key, list) = chosen?;
    Some(format!(
        "no row has come yet: {key}={list} matches no table, or only empty ones. Names are regular expressions for SCHEMA.TABLE in \
         PostgreSQL, and DATABASE.TABLE in MySQL and MariaDB"
    ))
}

/// Whether a connector or one of its tasks has failed for good.
pub(crate) fn has_failed(status: &Value) -> bool {
    let tasks = status["tasks"].as_array().into_iter().flatten();
    [&status["connector"]].into_iter().chain(tasks).any(|part| part["state"] == "FAILED")
}

/// A warning for PostgreSQL connectors whose decimals some consumers cannot read.
pub(super) fn unreadable_decimals(config: &ConnectorConfig) -> Option<&'static str> {
    let is_postgres = by_class(config.class()?)?.name == "debezium-postgres";
    let is_chosen =
        ["decimal.handling.mode", "value.converter"].iter().any(|key| config.settings.contains_key(*key));
    (is_postgres && !is_chosen).then_some(
        "Columns of type numeric without a precision arrive as bytes; with decimal.handling.mode=string all decimals are text.",
    )
}

/// Whether the connector first copies the rows that are there.
fn copies_rows(config: &ConnectorConfig) -> bool {
    let mode = config.settings.get("snapshot.mode").and_then(Value::as_str);
    let is_debezium = |kind: &str| kind.starts_with("debezium-");
    config.class().and_then(by_class).is_some_and(|found| is_debezium(found.name))
        && matches!(mode, None | Some("initial" | "always" | "when_needed"))
}

/// The setting that chooses tables, if the connector copies existing rows.
fn chosen_tables(config: &ConnectorConfig) -> Option<(&'static str, &str)> {
    let setting = |key: &str| config.settings.get(key).and_then(Value::as_str);
    let chosen = INCLUDE_LISTS.iter().find_map(|key| Some((*key, setting(key)?)));
    chosen.filter(|_| copies_rows(config))
}

/// Whether one of the topics holds rows; others hold schema changes, transactions or heartbeats.
fn has_rows(topics: &Value, prefix: &str) -> bool {
    let topics = topics.as_array().into_iter().flatten().filter_map(Value::as_str);
    let of_connector = [prefix.to_owned(), format!("{prefix}.transaction")];
    topics
        .into_iter()
        .any(|topic| !topic.starts_with("__debezium") && !of_connector.iter().any(|own| own == topic))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn misspelt_settings_get_a_suggestion() {
        let names = ["table.include.list", "table.exclude.list", "transforms", "name"];
        let configs: Vec<Value> = names.iter().map(|name| json!({"definition": {"name": name}})).collect();
        let found = json!({"configs": configs});
        let advice = |settings: Value| misspelt(settings.as_object().unwrap(), &found);
        assert_eq!(
            advice(json!({"name": "x", "tabel.include.list": "a"})),
            [
                "tabel.include.list is not a setting of this connector, and has no effect; did you mean table.include.list?"
            ]
        );
        let fine = json!({"table.include.list": "a", "transforms.a.b": "c", "driver.socketTimeout": "1"});
        assert_eq!(advice(fine), [""; 0]);
    }

    #[test]
    fn decimals_of_postgres_need_a_choice() {
        let mut config = ConnectorConfig::of_kind("shop", "debezium-postgres");
        assert!(unreadable_decimals(&config).is_some());
        config.add("decimal.handling.mode=string").unwrap();
        assert_eq!(unreadable_decimals(&config), None);
        assert_eq!(unreadable_decimals(&ConnectorConfig::of_kind("shop", "debezium-mysql")), None);
    }

    #[test]
    fn outcome_of_a_new_connector() {
        let of = |connector: &str, task: Value| {
            Outcome::of(&json!({"connector": {"state": connector}, "tasks": task}))
        };
        assert_eq!(Outcome::of(&Value::Null), Outcome::Starts, "the worker does not know it yet");
        assert_eq!(of("RUNNING", json!([])), Outcome::Starts);
        assert_eq!(of("RUNNING", json!([{"state": "RUNNING"}, {"state": "UNASSIGNED"}])), Outcome::Starts);
        assert_eq!(of("RUNNING", json!([{"state": "RUNNING"}])), Outcome::Runs);
        assert_eq!(of("STOPPED", json!([])), Outcome::Waits);
        for state in ["FAILED", "RESTARTING"] {
            let failed =
                of("RUNNING", json!([{"state": "RUNNING"}, {"state": state, "trace": "no such host"}]));
            assert_eq!(failed, Outcome::Fails("no such host".to_owned()));
        }
    }

    #[test]
    fn row_topics_are_recognized() {
        assert!(!has_rows(&json!(["shop", "shop.transaction", "__debezium-heartbeat.shop"]), "shop"));
        assert!(has_rows(&json!(["shop", "shop.public.orders"]), "shop"));
        assert!(has_rows(&json!(["renamed"]), "shop"));
    }

    #[test]
    fn rows_are_waited_for_where_they_are_copied() {
        let chosen = |kind: &str, settings: &[&str]| {
            let mut config = ConnectorConfig::of_kind("x", kind);
            settings.iter().for_each(|setting| config.add(setting).unwrap());
            (copies_rows(&config), chosen_tables(&config).map(|(key, list)| format!("{key}={list}")))
        };
        let setting = "table.include.list=public.a";
        assert_eq!(chosen("debezium-postgres", &[setting]), (true, Some(setting.to_owned())));
        assert_eq!(chosen("debezium-postgres", &[]), (true, None));
        assert_eq!(chosen("debezium-postgres", &[setting, "snapshot.mode=no_data"]), (false, None));
        assert_eq!(chosen("jdbc", &[setting]), (false, None));
    }
}
