//! Adds connectors, queries and webhooks to the flow, from the answers of their servers.

use serde_json::Value;

use super::{Flow, Kind};
use crate::core::concern::{Concern, grouped};

/// How long a refused request marks its webhook.
const REFUSAL_AGE_MAX_MS: i64 = 5 * 60 * 1000;

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl Flow {
    /// `known` has `info` and `status` as the worker lists them, and for a source the `topics` that it has used.
    pub(crate) fn add_connector(&mut self, name: &str, known: &Value, concerns: Vec<Concern>) {
        let (config, status) = (&known["info"]["config"], &known["status"]);
        let class = text(&config["connector.class"]).rsplit('.').next().unwrap_or_default();
        let id = match text(&status["type"]) {
            "source" => Kind::Source.id(name),
            _ if class.starts_with("WebhookSink") => Kind::WebhookOut.id(name),
            _ => Kind::Sink.id(name),
        };
        let has_failed = items(&status["tasks"]).any(|task| task["state"] == "FAILED");
        let state = if has_failed { Some("FAILED") } else { status["connector"]["state"].as_str() };
        let vertex = self.vertex(&id);
        vertex.state = state.map(str::to_lowercase);
        vertex.detail = Some(class.to_owned());
        vertex.concerns = concerns;
        if id.kind == Kind::Source {
            for topic in items(&known["topics"]).chain([&config["topic"], &config["kafka.topic"]]) {
                self.writes(&id, text(topic));
            }
            return;
        }
        // The topics of `topics.regex` come with the group.
        for topic in text(&config["topics"]).split(',') {
            self.reads(&id, topic.trim());
        }
        self.writes_dead_letters(&id, text(&config["errors.deadletterqueue.topic.name"]));
        let group = config["consumer.override.group.id"].as_str();
        self.sinks.insert(group.map_or_else(|| format!("connect-{name}"), str::to_owned), id);
    }

    /// Takes an answer to `DESCRIBE STREAMS` or `DESCRIBE TABLES`, and then one to `SHOW QUERIES`, which has the states of all servers.
    /// Statements and causes may have the values of hidden fields, so they are only for a user who sees all.
    pub(crate) fn add_queries(&mut self, answer: &Value, sees_all: bool) {
        for query in items(&answer["queries"]) {
            self.add_query(query, sees_all);
            // No stream or table names the topics of a materialized view.
            if text(&query["id"]).starts_with("MV_") {
                let id = Kind::Query.id(text(&query["id"]));
                for topic in items(&query["sourceKafkaTopics"]) {
                    self.reads(&id, text(topic));
                }
                for topic in items(&query["sinkKafkaTopics"]) {
                    self.writes(&id, text(topic));
                    self.views.insert(text(topic).to_owned(), id.clone());
                }
            }
        }
        for source in items(&answer["sourceDescriptions"]) {
            for query in items(&source["readQueries"]) {
                self.add_query(query, sees_all);
                self.reads(&Kind::Query.id(text(&query["id"])), text(&source["topic"]));
            }
            for query in items(&source["writeQueries"]) {
                self.add_query(query, sees_all);
                self.writes(&Kind::Query.id(text(&query["id"])), text(&source["topic"]));
            }
        }
    }

    fn add_query(&mut self, query: &Value, sees_all: bool) {
        let shown = |field: &str| query[field].as_str().filter(|_| sees_all).map(str::to_owned);
        let vertex = self.vertex(&Kind::Query.id(text(&query["id"])));
        vertex.state = query["state"].as_str().map(str::to_lowercase);
        vertex.detail = shown("queryString");
        vertex.concerns.clear();
        if query["state"] == "ERROR" {
            vertex
                .concerns
                .push(Concern::urgent("The query has failed.", shown("error").unwrap_or_default()));
        }
        if let Some(skipped @ 1..) = query["skippedRecords"].as_i64() {
            let text = format!("Skipped messages: {}.", grouped(skipped));
            vertex.concerns.push(Concern::mild(text, shown("lastProblem").unwrap_or_default()));
        }
    }

    /// Takes a webhook as `/api/webhooks` lists it.
    pub(crate) fn add_webhook(&mut self, webhook: &Value, now_ms: i64) {
        let id = Kind::Webhook.id(text(&webhook["name"]));
        let (topic, journal) = (text(&webhook["topic"]), &webhook["journal"]);
        let concerns = &mut self.vertex(&id).concerns;
        concerns.extend(
            webhook["failure"].as_str().map(|cause| Concern::urgent("Its settings cannot be read.", cause)),
        );
        let is_recent = |refusal: &&Value| refusal["at"].as_i64() > Some(now_ms - REFUSAL_AGE_MAX_MS);
        let refusal = items(&journal["refused"]).filter(is_recent).last();
        concerns
            .extend(refusal.map(|refusal| Concern::mild("Requests were refused.", text(&refusal["cause"]))));
        if let Some(link) = self.writes(&id, topic) {
            link.position = journal["storedCount"].as_i64();
            self.webhooks.entry(topic.to_owned()).or_default().push(id);
        }
    }
}
