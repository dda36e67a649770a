//! Adds groups and producers to the flow. Their ids tell whether they belong to a connector, a query or the gateway.

use std::collections::{BTreeMap, HashMap};

use ottla_telemetry::TopicProducer;
use ottla_wire::ErrorCode;

use super::{Flow, Kind, VertexId};
use crate::core::concern::Concern;

/// A group of any type.
#[derive(Debug, Default)]
pub(crate) struct Group {
    pub(crate) is_share_group: bool,
    pub(crate) state: String,
    /// By topic, one for each partition with an offset. A topic that is only assigned has none.
    pub(crate) topics: BTreeMap<String, Vec<Reading>>,
    pub(crate) dead_letter_topic: Option<String>,
}

/// How far a group has read a partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reading {
    pub(crate) offset: i64,
    pub(crate) lag: Option<i64>,
}

impl Flow {
    /// `concerns` are those of the overview, about all groups.
    pub(crate) fn add_group(&mut self, name: &str, group: &Group, concerns: &[Concern]) {
        let query = name.strip_prefix("_confluent-ksql-").and_then(|rest| rest.split_once("query_"));
        let query = query.and_then(|(_, id)| self.known(Kind::Query, id));
        let own = if group.is_share_group { Kind::ShareGroup.id(name) } else { Kind::Group.id(name) };
        let id = query.or_else(|| self.sinks.get(name).cloned()).unwrap_or_else(|| own.clone());
        let mut has_lag = false;
        for (topic, readings) in &group.topics {
            let Some(link) = self.reads(&id, topic).filter(|_| !readings.is_empty()) else { continue };
            // A client can commit any offset.
            link.position = readings.iter().try_fold(0_i64, |sum, reading| sum.checked_add(reading.offset));
            link.lag = readings.iter().try_fold(0_i64, |sum, reading| sum.checked_add(reading.lag?));
            has_lag |= link.lag > Some(0);
        }
        let Some(vertex) = self.vertices.get_mut(&own) else { return };
        vertex.state = Some(group.state.clone());
        if has_lag && group.state == "Empty" {
            vertex
                .concerns
                .push(Concern::mild("The group has a lag, but no members.", "Start its consumers."));
        } else if has_lag {
            vertex.concerns.extend(
                concerns.iter().filter(|concern| concern.groups.iter().any(|id| id == name)).cloned(),
            );
        }
        if let Some(topic) = &group.dead_letter_topic {
            self.writes_dead_letters(&id, topic);
        }
    }

    /// Takes the entries of all brokers, each of which counts what it has appended as a leader.
    pub(crate) fn add_producers(&mut self, producers: &[TopicProducer]) {
        for producer in producers {
            let Some(id) = self.owner(producer) else { continue };
            let Some(link) = self.writes(&id, &producer.topic) else { continue };
            *link.rate.get_or_insert(0.0) += rate(producer);
            if producer.error_code != 0 {
                let text = format!("Messages for {} were refused.", producer.topic);
                let concern = Concern::urgent(text, ErrorCode::from(producer.error_code).message());
                let concerns = &mut self.vertex(&id).concerns;
                if !concerns.contains(&concern) {
                    concerns.push(concern);
                }
            }
        }
    }

    /// If all brokers report, their counts replace the growth of offsets, which is older and includes the markers of transactions.
    pub(crate) fn set_topic_rates(&mut self, producers: &[TopicProducer]) {
        let mut rates: HashMap<&str, f64> = HashMap::new();
        for producer in producers {
            *rates.entry(producer.topic.as_str()).or_default() += rate(producer);
        }
        for (id, vertex) in self.vertices.iter_mut().filter(|(id, _)| id.kind == Kind::Topic) {
            vertex.rate = rates.get(id.name.as_str()).copied().or(vertex.rate);
        }
    }

    /// The box with whose name a client id begins. The id of a process follows, and both may have hyphens.
    fn at_start(&self, kind: Kind, client: &str) -> Option<VertexId> {
        client.rmatch_indices('-').find_map(|(end, _)| self.known(kind, &client[..end]))
    }

    fn owner(&self, producer: &TopicProducer) -> Option<VertexId> {
        let client = producer.client_id.as_str();
        // The owner may be hidden from the user, so its name is left out. If it is deleted, the box goes with the rate.
        let unnamed = |name: &str| (producer.records_per_minute > 0).then(|| Kind::Producers.id(name));
        let of_tasks = ["connector-producer-", "connector-dlq-producer-", "connector-history-producer-"];
        if let Some(task) = of_tasks.iter().find_map(|prefix| client.strip_prefix(prefix)) {
            let name = task.rsplit_once('-').map_or(task, |(name, _)| name);
            let mut kinds = [Kind::Source, Kind::Sink, Kind::WebhookOut].into_iter();
            return kinds.find_map(|kind| self.known(kind, name)).or_else(|| unnamed("Kafka Connect"));
        }
        let of_ksql = client.strip_prefix("_confluent-ksql-").and_then(|rest| rest.split_once("query_"));
        let query = of_ksql.map_or(client, |(_, query)| query);
        let known = self.at_start(Kind::Query, query);
        if known.is_some()
            || ["CSAS_", "CTAS_", "INSERTQUERY_"].iter().any(|prefix| query.starts_with(prefix))
        {
            return known.or_else(|| unnamed("SQL"));
        }
        if client.contains("-StreamThread-")
            && let Some(application) = self.at_start(Kind::Group, client)
        {
            return Some(application);
        }
        match client.strip_prefix("ottla-gateway-") {
            Some(door) if door == "mqtt" || door.starts_with("producer-mqtt-") => {
                Some(Kind::Mqtt.id("MQTT devices"))
            }
            Some("views") => self.views.get(producer.topic.as_str()).cloned().or_else(|| unnamed("SQL")),
            Some("rest-proxy") => Some(Kind::Producers.id("REST proxy")),
            Some("webhooks") => match self.webhooks.get(producer.topic.as_str()).map(Vec::as_slice) {
                Some([only]) => Some(only.clone()),
                // Their own counts tell them apart.
                Some(_) => None,
                None => unnamed("Webhooks"),
            },
            _ if producer.is_remainder => Some(Kind::Producers.id("Other clients")),
            _ if client.is_empty() => Some(Kind::Producers.id("Without a client id")),
            _ => Some(Kind::Producer.id(client)),
        }
    }
}

fn rate(producer: &TopicProducer) -> f64 {
    producer.records_per_minute as f64 / 60.0
}
