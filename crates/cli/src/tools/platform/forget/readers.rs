//! The streams, tables and connectors that read some topics. An order does not reach what they have made of the records.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_cli_frame::{Arguments, OptionSpec, Service, Stop};
use ottla_client::Admin;
use ottla_mirror::Filter;
use serde_json::{Value, json};

pub(super) const SQL_SERVER: OptionSpec = OptionSpec::value(
    "sql-server",
    "URL",
    "With status: the server that knows streams and tables; by default ottla.sql.url of --command-config, or port 8088 of the first server.",
);
pub(super) const WORKER: OptionSpec = OptionSpec::value(
    "worker",
    "URL",
    "With status: the Connect worker; by default ottla.connect.url of --command-config, or port 8083 of the first server.",
);

const TIMEOUT: Duration = Duration::from_secs(10);

/// The answers of both services, or why there is none.
#[derive(Debug)]
pub(super) struct Readers {
    sources: Result<Value, String>,
    connectors: Result<Value, String>,
}

impl Readers {
    pub(super) async fn ask(arguments: &Arguments, admin: &Admin) -> Result<Self, Stop> {
        let properties = arguments.client_properties()?;
        let topics = admin.list_topics().await.context("cannot list the topics")?;
        let ask = async |service: Service,
                         given: Option<&str>,
                         own_topic: &str,
                         target: &str,
                         body: Option<Value>| {
            // The usual port may be that of another cluster's service, and an SQL server that was never used would start.
            let has_topic = topics.iter().any(|topic| topic.name.ends_with(own_topic));
            ensure!(
                has_topic || given.or_else(|| service.named_in(&properties)).is_some(),
                "the cluster shows no sign of one"
            );
            let client = service.client(given, &properties)?;
            let (method, body) = body.map_or(("GET", String::new()), |body| ("POST", body.to_string()));
            let response = client
                .send(method, target, &[("Content-Type", "application/json")], body.as_bytes(), TIMEOUT)
                .await;
            let response = response.with_context(|| format!("{} does not answer", client.url()))?;
            ensure!(response.status == 200, "{} answers with status {}", client.url(), response.status);
            Ok(serde_json::from_slice::<Value>(&response.body)?)
        };
        let statements = json!({"ksql": "DESCRIBE STREAMS; DESCRIBE TABLES;"});
        let sources =
            ask(Service::SQL, arguments.value(&SQL_SERVER)?, "_command_topic", "/ksql", Some(statements))
                .await;
        let connectors = ask(
            Service::CONNECT,
            arguments.value(&WORKER)?,
            "connect-configs",
            "/connectors?expand=info",
            None,
        )
        .await;
        Ok(Self {
            sources: sources
                .map_err(|error| format!("streams and tables (SQL server: {error:#}; see --sql-server)")),
            connectors: connectors
                .map_err(|error| format!("connectors (Connect worker: {error:#}; see --worker)")),
        })
    }

    /// Prints the end of a receipt.
    pub(super) fn write(&self, topics: &BTreeSet<String>, out: &mut dyn Write) -> io::Result<()> {
        let readers = self.of(topics);
        if !readers.is_empty() {
            writeln!(out, "Not reached, and may have copies of the records:")?;
            readers.iter().try_for_each(|reader| writeln!(out, "  {reader}"))?;
        }
        let unasked =
            [&self.sources, &self.connectors].into_iter().filter_map(|answer| answer.as_ref().err());
        unasked.into_iter().try_for_each(|cause| writeln!(out, "Not checked: {cause}"))
    }

    /// The readers of these topics, and those of the topics that queries derive from them.
    fn of(&self, topics: &BTreeSet<String>) -> Vec<String> {
        let answers = self.sources.iter().flat_map(items);
        let sources: Vec<&Value> = answers.flat_map(|answer| items(&answer["sourceDescriptions"])).collect();
        let mut reached: BTreeSet<&str> = topics.iter().map(String::as_str).collect();
        let mut open: Vec<&str> = reached.iter().copied().collect();
        let mut readers = BTreeSet::new();
        while let Some(topic) = open.pop() {
            for source in sources.iter().filter(|source| source["topic"] == topic) {
                let (kind, name) = (text(&source["type"]).to_lowercase(), text(&source["name"]));
                readers.insert(format!("{kind} {name} (topic {topic})"));
                let sinks = items(&source["readQueries"]).flat_map(|query| items(&query["sinkKafkaTopics"]));
                open.extend(sinks.map(text).filter(|sink| reached.insert(sink)));
            }
        }
        for (name, connector) in self.connectors.iter().filter_map(Value::as_object).flatten() {
            let config = &connector["info"]["config"];
            let pattern =
                config["topics.regex"].as_str().and_then(|pattern| Filter::new(Some(pattern), None).ok());
            let is_read = |topic: &&str| {
                text(&config["topics"]).split(',').any(|listed| listed.trim() == *topic)
                    || pattern.as_ref().is_some_and(|pattern| pattern.selects(topic))
            };
            let read: Vec<&str> = reached.iter().copied().filter(is_read).collect();
            if !read.is_empty() && connector["info"]["type"] != "source" {
                readers.insert(format!("connector {name} (reads {})", read.join(", ")));
            }
        }
        readers.into_iter().collect()
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_of_derived_topics_are_named() {
        let source = |kind, name, topic, sinks: &[&str]| json!({"type": kind, "name": name, "topic": topic, "readQueries": [{"sinkKafkaTopics": sinks}]});
        let sources = [
            source("STREAM", "ORDERS", "orders", &["totals"]),
            source("TABLE", "TOTALS", "totals", &["orders"]),
            source("STREAM", "CLICKS", "clicks", &[]),
        ];
        let sink = |key: &str, value| json!({"info": {"type": "sink", "config": {key: value}}});
        let connectors = json!({"a": sink("topics", "clicks, orders"), "b": sink("topics.regex", "tot.*"), "c": sink("topics", "clicks")});
        let readers =
            Readers { sources: Ok(json!([{"sourceDescriptions": sources}])), connectors: Ok(connectors) };
        assert_eq!(
            readers.of(&["orders".to_owned()].into()),
            [
                "connector a (reads orders)",
                "connector b (reads totals)",
                "stream ORDERS (topic orders)",
                "table TOTALS (topic totals)"
            ]
        );
    }
}
