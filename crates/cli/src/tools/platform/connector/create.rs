//! `connector create` and `validate`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::anyhow;
use ottla_cli_frame::{Arguments, Console, Stop};
use ottla_client::admin::DescribeClusterOptions;
use ottla_config::Legacy;
use ottla_connect::cause::refusal;
use ottla_connect::connector_config::{ALL_PLUGINS, ConfigError, ConnectorConfig, reads_any_format};
use ottla_connect::rest::{RestError, escape};
use ottla_connect::runtime::LEGACY;
use ottla_connect::worker_variables::{KnownVariables, PROBE};
use ottla_connect_core::PIPELINE;
use serde_json::{Value, json};

use super::advice::{first_problem, has_failed, misspelt, unreadable_decimals};
use super::clients::Clients;
use super::file::read;
use super::{WITH_SCHEMAS, Worker, failed, show, team_topics};
use crate::tools::platform::connect::{IS_BUILT_IN, WAS_BUILT_IN, similar_connector};

/// Part of the worker's error if a connector has checked only some of its settings, in place of the actual errors.
/// Debezium's connectors for MySQL and `MariaDB` do this.
const HIDDEN_ERRORS: &str = "ConfigValueInfo.errors()";

const LEGACY_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn create(
    worker: &Worker,
    clients: Clients<'_>,
    console: &mut Console<'_>,
    words: &[&str],
    with_schemas: bool,
) -> Result<(), Stop> {
    let defaults = Defaults::of(worker).await?;
    let config = complete(worker, clients, configuration(words, with_schemas)?, &defaults).await?;
    // If this request fails, the next one says why.
    let found = checked(worker, &config).await.unwrap_or_default();
    let name = &config.name;
    let refuses = !Legacy::ConnectorCreate.is_in(&defaults.legacy);
    let mistakes = variable_mistakes(&config, &found);
    match (mistakes, found["refusal"].as_str()) {
        (Some(mistakes), _) if refuses || config.check_variables().is_err() => {
            return Err(Stop::Message(format!("{name} was not created:\n{mistakes}")));
        }
        (None, Some(cause)) if refuses => {
            return Err(Stop::Message(format!("{name} was not created: {cause}")));
        }
        (Some(mistakes), _) => tracing::warn!("{name}: {mistakes}"),
        (None, Some(cause)) => tracing::warn!("{name}: {cause}"),
        (None, None) => {}
    }
    let body = json!({ "name": name, "config": config.settings });
    match worker.rest.request("POST", "/connectors", Some(&body), worker.wait).await {
        Err(RestError::Refused { message, .. }) if message.contains(HIDDEN_ERRORS) => {
            return Err(Stop::Message(refusal(&errors(&found).join("\n"))));
        }
        answer => answer.map_err(|error| with_similar_class(failed(&worker.rest, &error), &config))?,
    };
    writeln!(console.out(), "{name}: created. Check it with: ottla connector status {name}")?;
    if let Some(hint) = unreadable_decimals(&config) {
        writeln!(console.out(), "{hint}")?;
    }
    console.flush()?;
    let shown = warn(&config, &found);
    let problem = first_problem(worker, &config).await;
    // The connector exists now, so a failure of this request does not matter.
    let status =
        worker.ask("GET", &format!("/connectors/{}/status", escape(name)), None).await.unwrap_or_default();
    for warning in show::warnings(&status).filter(|warning| !shown.iter().any(|shown| shown == warning)) {
        tracing::warn!("{name}: {warning}");
    }
    match problem {
        Some(cause) if refuses && has_failed(&status) => {
            return Err(Stop::Message(format!("{name} has failed: {cause}")));
        }
        Some(advice) => tracing::warn!("{name}: {advice}"),
        None => {}
    }
    Ok(())
}

/// Why the worker cannot reach or log in to the other system, if it cannot.
pub(super) async fn unreachable(
    worker: &Worker,
    clients: Clients<'_>,
    words: &[&str],
    with_schemas: bool,
) -> Result<Option<String>, Stop> {
    let config = settings_of(worker, clients, words, with_schemas).await?;
    Ok(obstacle(&checked(worker, &config).await.unwrap_or_default()))
}

fn obstacle(found: &Value) -> Option<String> {
    let mut warnings = found["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let cause = warnings.find_map(|warning| warning.strip_prefix("the other system was not checked: "));
    cause.or_else(|| found["refusal"].as_str()).map(str::to_owned)
}

/// The settings that `create` would send.
pub(super) async fn settings_of(
    worker: &Worker,
    clients: Clients<'_>,
    words: &[&str],
    with_schemas: bool,
) -> Result<ConnectorConfig, Stop> {
    complete(worker, clients, configuration(words, with_schemas)?, &Defaults::of(worker).await?).await
}

/// Prints the warnings of a connector that might be created, and returns what keeps it from running.
pub(super) async fn problems(worker: &Worker, config: &ConnectorConfig) -> Result<Vec<String>, Stop> {
    let found = checked(worker, config).await?;
    if let Some(cause) = variable_mistakes(config, &found).or_else(|| obstacle(&found)) {
        return Ok(vec![cause]);
    }

    warn(config, &found);
    Ok(errors(&found))
}

/// What keeps a connector from running as it is declared, including misspelt settings. With `needs_other_system`, that also includes a
/// system that does not answer.
pub(crate) async fn mistakes(
    worker: &Worker,
    config: &ConnectorConfig,
    needs_other_system: bool,
) -> Result<Vec<String>, Stop> {
    let found = checked(worker, config).await.map_err(|error| with_similar_class(error, config))?;
    let mut mistakes = misspelt(&config.settings, &found);

    let refusal =
        if needs_other_system { obstacle(&found) } else { found["refusal"].as_str().map(str::to_owned) };
    mistakes.extend(
        variable_mistakes(config, &found).or(refusal).map_or_else(|| errors(&found), |cause| vec![cause]),
    );
    Ok(mistakes)
}

/// Has the worker check a configuration, without creating the connector.
pub(super) async fn validate(
    worker: &Worker,
    arguments: &Arguments,
    console: &mut Console<'_>,
    words: &[&str],
) -> Result<(), Stop> {
    let config = settings_of(worker, arguments.into(), words, arguments.has(&WITH_SCHEMAS)).await?;
    let found = checked(worker, &config).await.map_err(|error| with_similar_class(error, &config))?;
    if let Some(mistakes) = variable_mistakes(&config, &found) {
        writeln!(console.out(), "{mistakes}")?;
        return Err(Stop::Status(1));
    }
    let warnings = warn(&config, &found);
    let errors = found["refusal"].as_str().map_or_else(|| errors(&found), |cause| vec![cause.to_owned()]);
    if errors.is_empty() {
        let but = if warnings.is_empty() { "" } else { ", with warnings" };
        writeln!(console.out(), "{}: valid{but}", config.name)?;
        return Ok(());
    }
    writeln!(console.out(), "{}", refusal(&errors.join("\n")))?;
    Err(Stop::Status(1))
}

/// If variables have no value: a line for each of them, and for each other error, so that the user mends all at once.
fn variable_mistakes(config: &ConnectorConfig, found: &Value) -> Option<String> {
    let mut lines: Vec<String> = config.check_variables().err().iter().map(ToString::to_string).collect();
    let missing = found["missing_variables"].as_array().into_iter().flatten().filter_map(Value::as_str);
    lines.extend(missing.map(|cause| format!("{cause}. Variables are resolved by the node, not by your shell: start the node with this variable, or specify \
         the value directly")));
    if lines.is_empty() {
        return None;
    }
    // What the other system says to a login without its password would mislead.
    let of_system = found["refusal"].as_str().map(str::trim);
    lines.extend(
        errors(found).into_iter().filter(|error| of_system.is_none_or(|cause| !error.ends_with(cause))),
    );
    Some(lines.join("\n"))
}

/// Prints and returns the warnings of a validation.
fn warn(config: &ConnectorConfig, found: &Value) -> Vec<String> {
    let of_worker = found["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let mut warnings = misspelt(&config.settings, found);
    warnings.extend(of_worker.map(str::to_owned));
    for warning in &warnings {
        tracing::warn!("{}: {warning}", config.name);
    }
    warnings
}

/// A worker takes each class that it does not know for one of Java.
fn with_similar_class(error: Stop, config: &ConnectorConfig) -> Stop {
    let class = config.class().unwrap_or_default();
    match (error, similar_connector(class)) {
        (Stop::Message(message), Some(similar))
            if message.contains(class) && !message.starts_with("there is no connector") =>
        {
            Stop::Message(format!(
                "there is no connector {class}; did you mean {similar}?\nOtherwise: {message}"
            ))
        }
        (error, _) => error,
    }
}

/// The worker's `ottla.legacy`; empty for a worker that has no such key.
async fn legacy(worker: &Worker) -> Result<String, Stop> {
    // The first request waits for the worker's start, during which any path is unknown.
    worker.ask("GET", "/", None).await?;
    match worker.rest.exchange("GET", LEGACY, None, LEGACY_TIMEOUT).await {
        Ok(legacy) => Ok(legacy.as_str().unwrap_or_default().to_owned()),
        Err(RestError::Refused { .. }) => Ok(String::new()),
        Err(error) => Err(failed(&worker.rest, &error)),
    }
}

/// What decides the default settings that a worker's connectors get.
pub(crate) struct Defaults {
    legacy: String,
    pub(crate) is_of_ottla: bool,
    reads_any_format: bool,
}

impl Defaults {
    pub(crate) async fn of(worker: &Worker) -> Result<Self, Stop> {
        let legacy = legacy(worker).await?;
        let is_of_ottla = worker.ask("GET", "/", None).await?["commit"] == "ottla";
        let reads_any_format = is_of_ottla && reads_any_format(&worker.ask("GET", ALL_PLUGINS, None).await?);
        Ok(Self { legacy, is_of_ottla, reads_any_format })
    }

    #[cfg(test)]
    pub(crate) const fn of_this_release() -> Self {
        Self { legacy: String::new(), is_of_ottla: true, reads_any_format: true }
    }

    fn keep_earlier(&self, config: &mut ConnectorConfig) {
        if Legacy::ConnectorCreate.is_in(&self.legacy) {
            config.keep_first_defaults();
        }
        if Legacy::SourceDefaults.is_in(&self.legacy) {
            config.keep_earlier_source_defaults();
        }
    }

    /// Adds the default settings for a worker of Ottla.
    pub(crate) fn complete(&self, mut config: ConnectorConfig, dead_letter_topic: &str) -> ConnectorConfig {
        self.keep_earlier(&mut config);
        if self.reads_any_format {
            config.add_sink_defaults(if Legacy::JavaConnectors.is_in(&self.legacy) {
                WAS_BUILT_IN
            } else {
                IS_BUILT_IN
            });
        }
        config.add_source_defaults();
        config.complete(KnownVariables { servers: true, decimal_format: true }, "");

        if needs_dead_letters(&config) {
            add_dead_letters(&mut config, dead_letter_topic);
        }
        config
    }

    /// The same for any worker, as far as it supports them.
    pub(crate) async fn complete_at(
        &self,
        worker: &Worker,
        clients: Clients<'_>,
        mut config: ConnectorConfig,
        dead_letter_topic: &str,
    ) -> Result<ConnectorConfig, Stop> {
        if self.is_of_ottla {
            return Ok(self.complete(config, dead_letter_topic));
        }
        self.keep_earlier(&mut config);
        complete_for_java(worker, clients, config).await
    }
}

/// Adds the default settings of the connector.
async fn complete(
    worker: &Worker,
    clients: Clients<'_>,
    config: ConnectorConfig,
    defaults: &Defaults,
) -> Result<ConnectorConfig, Stop> {
    let mut topic = format!("{}-dead-letters", config.name);
    if defaults.is_of_ottla
        && defaults.complete(config.clone(), "").settings.get(DEAD_LETTERS).is_some_and(|own| own == "")
    {
        topic = team_topics::within_prefix(clients, topic).await;
    }
    defaults.complete_at(worker, clients, config, &topic).await
}

async fn complete_for_java(
    worker: &Worker,
    clients: Clients<'_>,
    mut config: ConnectorConfig,
) -> Result<ConnectorConfig, Stop> {
    if !config.depends_on_worker() {
        config.complete(KnownVariables { servers: true, decimal_format: true }, "");
        return Ok(config);
    }
    // A worker replaces variables in all settings and returns the `name`, which shows what it supports.
    let class = config.class().unwrap_or_default();
    let probe = json!({ "connector.class": class, "name": PROBE });
    let found = worker.ask("PUT", &validation(class), Some(&probe)).await?;
    let values = found["configs"].as_array().into_iter().flatten().map(|config| &config["value"]);
    let name = values.into_iter().find(|value| value["name"] == "name");
    let known = KnownVariables::of_probe(name.and_then(|name| name["value"].as_str()).unwrap_or(PROBE));
    let servers = if known.servers { String::new() } else { servers(worker, clients).await? };
    config.complete(known, &servers);
    Ok(config)
}

pub(crate) const DEAD_LETTERS: &str = "errors.deadletterqueue.topic.name";

pub(super) const fn dead_letter_settings(topic: &str) -> [(&str, &str); 4] {
    [
        ("errors.tolerance", "all"),
        (DEAD_LETTERS, topic),
        ("errors.deadletterqueue.context.headers.enable", "true"),
        // The cluster's default.
        ("errors.deadletterqueue.topic.replication.factor", "-1"),
    ]
}

/// A sink continues after records that it cannot write, and keeps them in a topic, unless the user has chosen otherwise.
fn needs_dead_letters(ConnectorConfig { settings, .. }: &ConnectorConfig) -> bool {
    let is_sink = settings.contains_key("topics") || settings.contains_key("topics.regex");
    is_sink && !settings.contains_key("errors.tolerance") && !settings.contains_key(DEAD_LETTERS)
}

fn add_dead_letters(config: &mut ConnectorConfig, topic: &str) {
    for (key, value) in dead_letter_settings(topic) {
        config.settings.entry(key).or_insert_with(|| value.into());
    }
}

/// The bootstrap servers for a worker that does not provide them: from the command line, or else from the cluster
/// itself.
async fn servers(worker: &Worker, clients: Clients<'_>) -> Result<String, Stop> {
    if let Some(servers) = clients.servers()? {
        return Ok(servers.to_owned());
    }
    let wanted = worker.ask("GET", "/", None).await?;
    let found = match clients.admin().await {
        Ok(admin) => admin.describe_cluster(DescribeClusterOptions::default()).await.ok(),
        Err(_) => None,
    };
    let found = found.filter(|cluster| cluster.cluster_id.as_deref() == wanted["kafka_cluster_id"].as_str());
    let Some(cluster) = found else {
        let host = worker.rest.host();
        return Err(Stop::Message(format!(
            "this connector stores its schema history in Kafka, and the worker at {host} does not report its brokers; \
             specify them with --bootstrap-server HOST:PORT"
        )));
    };
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.address.to_string()).collect();
    Ok(addresses.join(","))
}

fn validation(class: &str) -> String {
    format!("/connector-plugins/{}/config/validate", escape(class))
}

/// The result of the worker's validation, setting by setting.
pub(super) async fn checked(worker: &Worker, config: &ConnectorConfig) -> Result<Value, Stop> {
    let mut settings = config.settings.clone();
    settings.insert("name".to_owned(), config.name.clone().into());
    let target = validation(config.class().unwrap_or_default());
    worker.ask("PUT", &target, Some(&Value::Object(settings))).await
}

/// The settings that a connector declares as passwords. Without an answer, no value is known to be harmless.
pub(crate) async fn passwords(worker: &Worker, config: &ConnectorConfig) -> Result<BTreeSet<String>, Stop> {
    let found = checked(worker, config).await?;
    let definitions = found["configs"].as_array().into_iter().flatten().map(|config| &config["definition"]);
    let passwords = definitions.filter(|definition| definition["type"] == "PASSWORD");
    Ok(passwords.filter_map(|definition| definition["name"].as_str()).map(str::to_owned).collect())
}

/// The errors in a validation, each with the setting's name before it.
fn errors(found: &Value) -> Vec<String> {
    let values = found["configs"].as_array().into_iter().flatten().map(|config| &config["value"]);
    let mut errors = Vec::new();
    for value in values {
        let key = value["name"].as_str().unwrap_or_default();
        let said = value["errors"].as_array().into_iter().flatten().filter_map(Value::as_str);
        errors.extend(said.map(|error| format!("{key}: {}", error.trim())));
    }
    // Debezium repeats some errors.
    errors.dedup();
    errors
}

/// Parses `[NAME] CONNECTOR|CLASS|FILE [KEY=VALUE…]`. The name can be left out if the file has it.
fn configuration(words: &[&str], with_schemas: bool) -> anyhow::Result<ConnectorConfig> {
    // A file may happen to have the name of a pipeline, or that of its connector's preset.
    let is_of_pipeline =
        matches!(words, [_, kind, mark, ..] if mark.starts_with(PIPELINE) && !kind.contains(['.', '/', '=']));
    let is_file = |word: &str| !is_of_pipeline && !word.contains('=') && Path::new(word).is_file();
    let (mut config, settings) = match words {
        [file, settings @ ..] if is_file(file) => (read(file)?, settings),
        [name, file, settings @ ..] if is_file(file) => (read(file)?.with_name(name), settings),
        [name, kind, settings @ ..] if !kind.contains('=') => {
            (ConnectorConfig::of_kind(name, kind), settings)
        }
        [name, settings @ ..] => (ConnectorConfig::default().with_name(name), settings),
        [] => return Err(anyhow!("a name is missing")),
    };
    settings.iter().try_for_each(|word| config.add(word))?;
    if with_schemas {
        config.add_schemas();
    }
    for note in config.rename_old_keys() {
        tracing::warn!("{}: {note}", config.name);
    }
    match config.check() {
        // These are told together with the worker's errors.
        Ok(()) | Err(ConfigError::Variables(_)) => Ok(config),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn sink_keeps_records_that_it_cannot_write() {
        let of = |words: &[&str]| {
            let mut config = configuration(words, false).unwrap();
            if needs_dead_letters(&config) {
                add_dead_letters(&mut config, "a-dead-letters");
            }
            let setting = |key: &str| config.settings.get(key).and_then(Value::as_str).map(str::to_owned);
            (setting("errors.tolerance"), setting("errors.deadletterqueue.topic.name"))
        };
        let added = (Some("all".to_owned()), Some("a-dead-letters".to_owned()));
        assert_eq!(of(&["a", "FileStreamSink", "topics=x"]), added);
        let chosen = of(&["a", "FileStreamSink", "topics=x", "errors.tolerance=none"]);
        assert_eq!(chosen, (Some("none".to_owned()), None));
        assert_eq!(of(&["a", "FileStreamSource", "topic=x"]), (None, None));
    }

    #[test]
    fn variables_and_errors_are_told_at_once() {
        let config =
            configuration(&["a", "debezium-mysql", "database.user=${U}", "database.password=${P}"], false)
                .unwrap();
        let found = json!({"missing_variables": ["x: no X"], "configs": [{"value": {"name": "y", "errors": ["missing"]}}]});
        let mistakes = variable_mistakes(&config, &found).unwrap();
        let keys: Vec<_> = mistakes.lines().filter_map(|line| line.split(':').next()).collect();
        assert_eq!(keys, ["database.user", "database.password", "x", "y"]);
    }

    #[test]
    fn connector_by_name_class_or_file() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("sink.properties");
        fs::write(&file, "name=files\nconnector.class=FileStreamSink\ntopics=a\n").unwrap();
        let file = file.to_str().unwrap();
        let of =
            |words: &[&str]| configuration(words, false).map(|config| (config.name.clone(), config.settings));
        let (name, settings) = of(&[file, "topics=b"]).unwrap();
        assert_eq!((&*name, &settings["topics"]), ("files", &json!("b")));
        assert_eq!(of(&["other", file]).unwrap().0, "other");
        assert_eq!(of(&["x", "FileStreamSink", "file=/a"]).unwrap().1["connector.class"], "FileStreamSink");
        assert_eq!(of(&["x", "connector.class=FileStreamSink"]).unwrap().0, "x");
        assert!(of(&["x"]).unwrap_err().to_string().starts_with("connector.class is missing"));
    }
}
