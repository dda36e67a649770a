//! `connector list`, `show`, `status` and `offsets`.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_cli_frame::{Arguments, Console, Stop, write_json, write_table};
use ottla_client::admin::DescribeClusterOptions;
use ottla_connect::cause::{connector_remedy, root_cause};
use ottla_connect::connector_config::ConnectorConfig;
use ottla_connect::letters::{TOPIC, TopicOffsets, retry_summary, unhandled};
use ottla_connect::rest::{Rest, escape};
use serde_json::Value;

use super::{TRACE, Worker};
use crate::tools::node::disk::size;

/// Databases have five seconds to answer the worker.
const RETAINED_LOGS_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn list(worker: &Worker, console: &mut Console<'_>) -> Result<(), Stop> {
    let all = worker.ask("GET", "/connectors?expand=status", None).await?;
    let mut rows = Vec::new();
    for (name, found) in all.as_object().into_iter().flatten() {
        let status = &found["status"];
        let tasks: Vec<&str> = items(&status["tasks"]).map(|task| text(&task["state"])).collect();
        let [kind, state] =
            [&status["type"], &status["connector"]["state"]].map(|value| text(value).to_owned());
        let tasks = match warnings(status).count() {
            0 => tasks.join(" "),
            1 => format!("{}, 1 warning", tasks.join(" ")),
            count => format!("{}, {count} warnings", tasks.join(" ")),
        };
        rows.push(vec![name.clone(), kind, state, tasks, runtime(status)]);
    }
    write_table(console.out(), &["NAME", "TYPE", "STATE", "TASKS", "RUNS IN"], &rows)?;
    Ok(())
}

/// The status of each connector, as the worker reports it.
pub(super) async fn list_json(worker: &Worker, console: &mut Console<'_>) -> Result<(), Stop> {
    let all = worker.ask("GET", "/connectors?expand=status", None).await?;
    let statuses = all.as_object().into_iter().flatten().map(|(_, found)| found["status"].clone());
    Ok(write_json(console, &statuses.collect())?)
}

/// Prints the connector's settings without its secrets.
pub(super) async fn settings(
    worker: &Worker,
    console: &mut Console<'_>,
    name: &str,
    as_json: bool,
) -> Result<(), Stop> {
    let stored = worker.ask("GET", &format!("/connectors/{}/config", escape(name)), None).await?;
    let mut config = ConnectorConfig::default().with_name(name);
    config.settings = stored.as_object().cloned().unwrap_or_default();
    let passwords = super::create::passwords(worker, &config).await?;

    config.settings.sort_keys();
    for (_, value) in config
        .settings
        .iter_mut()
        .filter(|(key, value)| must_hide(key, text(value), passwords.contains(*key)))
    {
        *value = "(hidden)".into();
    }
    if as_json {
        return Ok(write_json(console, &config.settings.into())?);
    }
    Ok(config
        .settings
        .iter()
        .try_for_each(|(key, value)| writeln!(console.out(), "{key}={}", text(value)))?)
}

/// Whether a setting has a secret. A value that only refers to a provider, such as `${env:NAME}`, has none.
pub(crate) fn must_hide(key: &str, value: &str, is_password: bool) -> bool {
    let inner = value.strip_prefix("${").and_then(|rest| rest.strip_suffix('}'));
    let is_reference = inner.is_some_and(|inner| inner.contains(':') && !inner.contains('}'));
    !value.is_empty() && !is_reference && (is_password || ottla_console::is_secret(key, &value.into()))
}

/// Prints a line for the connector and each of its tasks. After a failed one comes the cause, and below it advice.
pub(super) async fn status(
    worker: &Worker,
    console: &mut Console<'_>,
    name: &str,
    arguments: &Arguments,
) -> Result<(), Stop> {
    let status = worker.ask("GET", &format!("/connectors/{}/status", escape(name)), None).await?;
    let tasks = items(&status["tasks"]).map(|task| (format!("task {}", task["id"]), task));
    for (part, found) in [("connector".to_owned(), &status["connector"])].into_iter().chain(tasks) {
        let state = text(&found["state"]);
        let Some(trace) = found["trace"].as_str() else {
            writeln!(console.out(), "{part}: {state}")?;
            if let Some(until) = found["waiting"]["until"].as_str() {
                writeln!(
                    console.out(),
                    "  buffered records: {}, until {until}",
                    found["waiting"]["records"]
                )?;
            }
            continue;
        };
        let cause = if arguments.has(&TRACE) { trace } else { root_cause(trace) };
        writeln!(console.out(), "{part}: {state}: {cause}")?;
        if let Some(remedy) = connector_remedy(trace) {
            writeln!(console.out(), "  {remedy}")?;
        }
    }
    for (topic, state) in tables(&status) {
        writeln!(console.out(), "{topic} {state}")?;
    }
    for warning in warnings(&status) {
        writeln!(console.out(), "warning: {warning}")?;
    }
    let runtime = runtime(&status);
    if !runtime.is_empty() {
        writeln!(console.out(), "runs in: {runtime}")?;
    }
    if let Some((_, bytes)) = retained_logs(&worker.rest, Some(name)).await.pop() {
        writeln!(console.out(), "log retained by the database: {}", size(bytes))?;
    }
    if let Some(summary) = retry_summary(&status) {
        writeln!(console.out(), "last retry of dead-letter records: {summary}")?;
    }
    // Asking Kafka may take a while.
    console.flush()?;
    if let Some((topic, count)) =
        dead_letters(worker, arguments, name, &status).await.filter(|(_, count)| *count > 0)
    {
        writeln!(
            console.out(),
            "records that it could not write: {count}, in {topic}. The cause is in their headers: ottla consume {topic} --json"
        )?;
        if runtime == "ottla" {
            writeln!(
                console.out(),
                "  after fixing the cause: ottla connector retry {name} [KEY=VALUE…]; to skip them: ottla connector \
                 dismiss {name}"
            )?;
        }
    }
    Ok(())
}

/// The sink's topic for dead letters, and how many of them are not handled. None if the sink has no such topic, or if the nodes on the
/// command line are not those of the worker.
async fn dead_letters(
    worker: &Worker,
    arguments: &Arguments,
    name: &str,
    status: &Value,
) -> Option<(String, i64)> {
    let config = worker.ask("GET", &format!("/connectors/{}/config", escape(name)), None).await.ok()?;
    let topic = config[TOPIC].as_str()?.to_owned();
    let admin = arguments.admin().await.ok()?;
    let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await.ok()?.cluster_id?;
    if worker.ask("GET", "/", None).await.ok()?["kafka_cluster_id"] != *cluster {
        return None;
    }
    let TopicOffsets { id, ranges } = TopicOffsets::read(&admin, &topic).await.ok()?;
    Some((
        topic,
        ranges.into_iter().enumerate().map(|(index, range)| unhandled(status, &id, index, range)).sum(),
    ))
}

/// The topics whose tables are copied or wait, each with the rest of a sentence.
pub(super) fn tables(status: &Value) -> impl Iterator<Item = (&str, &str)> {
    items(&status["tasks"])
        .flat_map(|task| items(&task["tables"]))
        .map(|table| (text(&table["topic"]), text(&table["state"])))
}

/// The warnings of a connector and its tasks, each once.
pub(super) fn warnings(status: &Value) -> impl Iterator<Item = &str> {
    let parts = [&status["connector"]].into_iter().chain(items(&status["tasks"]));
    let mut seen = BTreeSet::new();
    parts.flat_map(|part| items(&part["warnings"])).map(text).filter(move |warning| seen.insert(*warning))
}

/// Where a connector runs, and the setting that needs Java. Apache's workers do not say it.
fn runtime(status: &Value) -> String {
    match (text(&status["runtime"]), text(&status["runtime_reason"])) {
        ("java", reason) => format!("Java, because of {reason}"),
        (runtime, _) => runtime.to_owned(),
    }
}

/// The bytes of log that databases keep for connectors, the most first. None from Apache's workers, which do not tell.
pub(crate) async fn retained_logs(rest: &Rest, only: Option<&str>) -> Vec<(String, i64)> {
    let only = only.map(|name| format!("?connector={}", escape(name))).unwrap_or_default();
    let target = format!("/ottla/retained-logs{only}");
    let found = rest.exchange("GET", &target, None, RETAINED_LOGS_TIMEOUT).await.unwrap_or_default();
    let logs = found.as_object().into_iter().flatten();
    let mut logs: Vec<_> = logs.filter_map(|(name, bytes)| Some((name.clone(), bytes.as_i64()?))).collect();
    logs.sort_by_key(|(_, bytes)| -bytes);
    logs
}

/// Prints the connector's offsets, one line for each source partition.
pub(super) async fn offsets(worker: &Worker, console: &mut Console<'_>, name: &str) -> Result<(), Stop> {
    let found = worker.ask("GET", &format!("/connectors/{}/offsets", escape(name)), None).await?;
    for entry in items(&found["offsets"]) {
        writeln!(console.out(), "{}\t{}", entry["partition"], entry["offset"])?;
    }
    Ok(())
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
