//! `connector snapshot`: has a connector read tables again while changes go on.

use std::time::Duration;

use ottla_cli_frame::random::random_uuid;
use ottla_cli_frame::{Console, Stop};
use ottla_client::admin::{CreateTopicsOptions, DescribeClusterOptions, NewTopic};
use ottla_client::producer::ProducerRecord;
use ottla_connect::rest::escape;
use ottla_debezium::anew::AnewSettings;
use ottla_debezium::{signal_problems, signal_topic};
use ottla_wire::ErrorCode;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::Worker;
use super::clients::Clients;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait until the connector has taken the signal. It stores an offset every ten seconds even without changes.
const PATIENCE: Duration = Duration::from_secs(15);

const PAUSE: Duration = Duration::from_millis(200);

/// Writes the signal to the connector's topic, as any client of Kafka could.
pub(crate) async fn snapshot(
    worker: &Worker,
    clients: Clients<'_>,
    console: &mut Console<'_>,
    name: &str,
    tables: &[&str],
) -> Result<(), Stop> {
    let connector = worker.ask("GET", &format!("/connectors/{}", escape(name)), None).await?;
    let status = worker.ask("GET", &format!("/connectors/{}/status", escape(name)), None).await?;
    let is_built_in = status["runtime"] == "ottla";
    let (topic, prefix) = address(name, &connector["config"], is_built_in).map_err(Stop::Message)?;
    let admin = clients.admin().await?;
    let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await;
    let cluster = cluster.map_err(|error| Stop::Failed(error.into()))?;
    let root = worker.ask("GET", "/", None).await?;
    if let Some(wanted) = root["kafka_cluster_id"].as_str()
        && cluster.cluster_id.as_deref() != Some(wanted)
    {
        let host = worker.rest.host();
        return Err(Stop::Message(format!(
            "the worker at {host} belongs to another Kafka cluster; specify its brokers with --bootstrap-server HOST:PORT"
        )));
    }
    // Connectors read the first partition only.
    let new = NewTopic::new(topic.as_str(), Some(1), None);
    let created = admin.create_topics(&[new], CreateTopicsOptions::default()).await;
    let created = created.map_err(|error| Stop::Failed(error.into()))?;
    if let Some(error) = created.into_values().find_map(Result::err)
        && error.code() != ErrorCode::TopicAlreadyExists
    {
        return Err(Stop::Failed(error.into()));
    }
    let producer = clients.producer()?;
    let signal = signal(tables);
    let record = ProducerRecord {
        topic: &topic,
        partition: Some(0),
        key: Some(prefix.as_bytes()),
        value: Some(signal.as_bytes()),
        ..ProducerRecord::default()
    };
    let delivery = producer.send(&record).await.map_err(|error| Stop::Failed(error.into()))?;
    let sent = delivery.done().await.map_err(|error| Stop::Failed(error.into()))?;
    producer.close(CLOSE_TIMEOUT).await;

    if !(is_built_in && copy_settings(&connector["config"]).is_on()) {
        tracing::warn!(
            "{name}: its rows get no header __ottla.repeat, so SQL streams count rows twice if the topic already had \
             them. The header needs the built-in connector with ottla.snapshot.anew=ask or auto, and no transform that \
             routes or filters"
        );
    }

    let problems = match is_built_in {
        true if runs(&status) => problems(worker, name, sent.offset.0).await,
        true => None,
        // Debezium's offsets do not say it.
        false => Some(Vec::new()),
    };
    let Some(problems) = problems else {
        writeln!(
            console.out(),
            "{name}: reads {} again as soon as it can process the request. Check it with: ottla connector status {name}",
            tables.join(", ")
        )?;
        return Ok(());
    };
    let is_read = |table: &&&str| problems.iter().all(|(name, _)| name != table.trim());
    let read: Vec<&str> = tables.iter().filter(is_read).copied().collect();
    if !read.is_empty() {
        writeln!(
            console.out(),
            "{name}: reads {} again, while it continues to stream changes. To see the progress: ottla connector offsets \
             {name}\nIf a table cannot be read, the connector's status or the worker's log reports the cause.",
            read.join(", ")
        )?;
        console.flush()?;
    }
    if problems.is_empty() {
        return Ok(());
    }
    let problems: Vec<_> = problems.iter().map(|(name, problem)| format!("{name}: {problem}")).collect();
    Err(Stop::Message(problems.join("\n")))
}

/// The names that had no effect, each with the cause. None if the connector has not taken the signal in time.
async fn problems(worker: &Worker, name: &str, signal: i64) -> Option<Vec<(String, String)>> {
    let limit = Instant::now() + PATIENCE;
    while Instant::now() < limit {
        let found = worker.ask("GET", &format!("/connectors/{}/offsets", escape(name)), None).await.ok()?;
        let mut offsets = found["offsets"].as_array().into_iter().flatten();
        if let Some(problems) = offsets.find_map(|entry| signal_problems(&entry["offset"], signal)) {
            return Some(problems);
        }
        sleep(PAUSE).await;
    }
    None
}

/// Whether the connector takes signals now, by the worker's answer for its status.
fn runs(status: &Value) -> bool {
    let mut tasks = status["tasks"].as_array().into_iter().flatten();
    tasks.any(|task| task["state"] == "RUNNING")
}

fn signal(tables: &[&str]) -> String {
    let data = json!({ "type": "incremental", "data-collections": tables });
    json!({ "id": random_uuid().to_string(), "type": "execute-snapshot", "data": data }).to_string()
}

/// The topic and the key of signals for a connector.
fn address(name: &str, config: &Value, is_built_in: bool) -> Result<(String, String), String> {
    let value = |key: &str| config[key].as_str().unwrap_or_default().trim();
    if !value("connector.class").starts_with("io.debezium.connector.") || value("topic.prefix").is_empty() {
        return Err(format!("{name} has no tables to re-snapshot: only Debezium sources support snapshots"));
    }
    let topic = signal_topic(|key| config[key].as_str())
        .filter(|_| is_built_in || !value("signal.enabled.channels").is_empty());
    let topic = topic.ok_or_else(|| {
        format!("{name} does not accept signals from Kafka: set signal.enabled.channels=source,kafka in its configuration")
    })?;
    let copies = copy_settings(config);
    if is_built_in && value("connector.class").contains(".mongodb.") && !copies.is_on() {
        let remedy = copies
            .obstacle
            .map_or_else(|| "set ottla.snapshot.anew=ask".to_owned(), |key| format!("remove {key}"));
        return Err(format!("{name} does not accept signals: {remedy} in its configuration"));
    }
    if topic.contains("${") || value("topic.prefix").contains("${") {
        return Err(format!(
            "the signal topic ({topic}) or topic.prefix of {name} contains a config provider variable, \
             which only the worker can resolve; use literal values for both in the connector's configuration"
        ));
    }
    Ok((topic, value("topic.prefix").to_owned()))
}

fn copy_settings(config: &Value) -> AnewSettings {
    let settings = config.as_object().into_iter().flatten();
    AnewSettings::read(
        &settings.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_running_task_takes_signals() {
        let runs = |tasks: Value| runs(&json!({ "tasks": tasks }));
        assert!(runs(json!([{ "state": "RUNNING" }])));
        assert!(
            !runs(json!([{ "state": "FAILED" }]))
                && !runs(json!([{ "state": "PAUSED" }]))
                && !runs(json!([]))
        );
    }

    #[test]
    fn source_for_mongodb_takes_signals_only_if_it_copies_collections() {
        let problem = |mode: &str, snapshot_mode: &str| {
            let config = json!({
                "connector.class": "io.debezium.connector.mongodb.MongoDbConnector", "topic.prefix": "shop",
                "ottla.snapshot.anew": mode, "snapshot.mode": snapshot_mode,
            });
            address("a", &config, true).err()
        };

        assert_eq!(problem("auto", "initial"), None);
        assert!(problem("off", "initial").unwrap().contains("set ottla.snapshot.anew=ask"));
        assert!(problem("auto", "no_data").unwrap().contains("remove snapshot.mode"));
    }

    #[test]
    fn signals_go_to_the_topic_of_the_connector() {
        let address = |more: Value, is_built_in| {
            let mut config = json!({ "connector.class": "io.debezium.connector.mysql.MySqlConnector", "topic.prefix": "shop" });
            config.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            address("a", &config, is_built_in)
        };
        let to = |topic: &str| Ok((topic.to_owned(), "shop".to_owned()));
        assert_eq!(address(json!({}), true), to("shop-signal"));
        assert_eq!(address(json!({ "signal.kafka.topic": "signals" }), true), to("signals"));
        let off = "a does not accept signals from Kafka: set signal.enabled.channels=source,kafka in its configuration";
        assert_eq!(address(json!({ "signal.enabled.channels": "source" }), true).unwrap_err(), off);
        assert_eq!(address(json!({}), false).unwrap_err(), off);
        assert_eq!(address(json!({ "signal.enabled.channels": "kafka" }), false), to("shop-signal"));
        assert!(
            address(json!({ "topic.prefix": "${env:A}" }), true).unwrap_err().contains("provider variable")
        );
        assert!(
            address(json!({ "connector.class": "FileStreamSource" }), true)
                .unwrap_err()
                .contains("no tables")
        );
    }
}
