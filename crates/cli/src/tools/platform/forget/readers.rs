//! The streams, tables and connectors that read some topics, for the receipt.

use std::collections::BTreeSet;
use std::io::{self, Write};

use ottla_mirror::Filter;
use serde_json::{Value, json};

use super::services::{Services, TIMEOUT, items, text};

/// The answers of both services, or why there is none.
#[derive(Debug)]
pub(super) struct Readers {
    sources: Result<Value, String>,
    connectors: Result<Value, String>,
}

impl Readers {
    pub(super) async fn ask(services: &Services) -> Self {
        let statements = json!({"ksql": "DESCRIBE STREAMS; DESCRIBE TABLES;"});
        Self {
            sources: services.ask_sql("/ksql", &statements, TIMEOUT).await,
            connectors: services.connectors().await,
        }
    }

    /// Prints the end of a receipt. `has_sql` says whether the SQL server has erased what its queries had derived.
    pub(super) fn write(
        &self,
        topics: &BTreeSet<String>,
        has_sql: bool,
        mut notes: BTreeSet<String>,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let mut readers = self.of(topics);
        readers.retain(|reader| !has_sql || reader.starts_with("connector "));
        if !readers.is_empty() {
            writeln!(out, "The erasure does not cover these readers, which may have copies of the records:")?;
            readers.iter().try_for_each(|reader| writeln!(out, "  {reader}"))?;
        }
        notes.extend([&self.sources, &self.connectors].into_iter().filter_map(|answer| answer.clone().err()));
        notes.iter().try_for_each(|note| writeln!(out, "Not checked: {note}"))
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
            let read = topics_read(connector, &reached);
            if !read.is_empty() {
                readers.insert(format!("connector {name} (reads {})", read.join(", ")));
            }
        }
        readers.into_iter().collect()
    }
}

/// Those of the topics that a connector reads.
pub(super) fn topics_read<'a>(connector: &Value, topics: &BTreeSet<&'a str>) -> Vec<&'a str> {
    let config = &connector["info"]["config"];
    let pattern = config["topics.regex"].as_str().and_then(|pattern| Filter::new(Some(pattern), None).ok());
    let is_read = |topic: &&str| {
        text(&config["topics"]).split(',').any(|listed| listed.trim() == *topic)
            || pattern.as_ref().is_some_and(|pattern| pattern.selects(topic))
    };
    topics.iter().copied().filter(|topic| connector["info"]["type"] != "source" && is_read(topic)).collect()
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
