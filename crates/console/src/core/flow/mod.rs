//! The graph of what writes to topics and what reads them.
//!
//! A [`Flow`] begins with the topics that the user may describe, and takes no link to another topic. Connectors, queries and webhooks
//! come next, since groups and producers that belong to one of them get no box of their own.

mod clients;
mod rates;
mod services;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};

use serde_json::{Value, json};

pub(crate) use self::clients::{Group, Reading};
pub(crate) use self::rates::RateMeter;
use super::concern::{Concern, count};
use super::dead_letter::is_for_dead_letters;
use super::health::TopicSummary;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Producer,
    /// Many producers in one box.
    Producers,
    Mqtt,
    Webhook,
    Source,
    Topic,
    Query,
    Group,
    ShareGroup,
    Sink,
    WebhookOut,
}

impl Kind {
    const fn name(self) -> &'static str {
        match self {
            Self::Producer => "producer",
            Self::Producers => "producers",
            Self::Mqtt => "mqtt",
            Self::Webhook => "webhook",
            Self::Source => "source",
            Self::Topic => "topic",
            Self::Query => "query",
            Self::Group => "group",
            Self::ShareGroup => "share-group",
            Self::Sink => "sink",
            Self::WebhookOut => "webhook-out",
        }
    }

    fn id(self, name: &str) -> VertexId {
        VertexId { kind: self, name: name.to_owned() }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct VertexId {
    kind: Kind,
    name: String,
}

impl VertexId {
    fn text(&self) -> String {
        format!("{}:{}", self.kind.name(), self.name)
    }
}

/// A box on the page.
#[derive(Debug, Default)]
struct Vertex {
    state: Option<String>,
    /// The partitions of a topic, the class of a connector, or the statement of a query.
    detail: Option<String>,
    /// Messages per second; only topics have a rate apart from their links.
    rate: Option<f64>,
    has_dead_letters: bool,
    concerns: Vec<Concern>,
}

/// One end of each link is a topic.
#[derive(Debug, Default)]
struct Link {
    /// Messages per second.
    rate: Option<f64>,
    lag: Option<i64>,
    /// A count that grows with each message, from which the rate follows if no broker reports it.
    position: Option<i64>,
}

/// From where to where.
type Ends = (VertexId, VertexId);

/// The flow as one user may see it.
#[derive(Debug, Default)]
pub(crate) struct Flow {
    vertices: BTreeMap<VertexId, Vertex>,
    links: BTreeMap<Ends, Link>,
    /// The sinks by the ids of their groups.
    sinks: HashMap<String, VertexId>,
    /// The webhooks by their topics.
    webhooks: HashMap<String, Vec<VertexId>>,
    /// The materialized views by their topics. All views of a node share one producer.
    views: HashMap<String, VertexId>,
}

impl Flow {
    /// Leaves out internal topics.
    pub(crate) fn new(topics: &[TopicSummary], rate: impl Fn(&str) -> Option<f64>) -> Self {
        let mut flow = Self::default();
        for topic in topics.iter().filter(|topic| !topic.is_internal) {
            let vertex = flow.vertex(&Kind::Topic.id(&topic.name));
            vertex.detail = Some(count(topic.partitions, "partition", "partitions"));
            vertex.rate = rate(&topic.name);
            vertex.has_dead_letters = is_for_dead_letters(&topic.name);
            let remedy = "The overview lists the affected nodes.";
            if !topic.leaderless.is_empty() {
                let partitions = count(topic.leaderless.len(), "partition has", "partitions have");
                vertex.concerns.push(Concern::urgent(format!("{partitions} no leader."), remedy));
            }
            if !topic.under_replicated.is_empty() {
                let partitions = count(topic.under_replicated.len(), "partition is", "partitions are");
                vertex.concerns.push(Concern::mild(format!("{partitions} under-replicated."), remedy));
            }
        }
        flow
    }

    pub(crate) fn to_json(&self) -> Value {
        let boxes = self.vertices.iter().map(|(id, vertex)| {
            json!({
                "id": id.text(), "kind": id.kind.name(), "name": id.name, "state": vertex.state, "detail": vertex.detail,
                "rate": vertex.rate, "hasDeadLetters": vertex.has_dead_letters,
                "concerns": vertex.concerns.iter().map(Concern::to_json).collect::<Value>(),
            })
        });
        let links = self.links.iter().map(|((from, to), link)| {
            json!({"from": from.text(), "to": to.text(), "rate": link.rate, "lag": link.lag})
        });
        json!({"boxes": boxes.collect::<Value>(), "links": links.collect::<Value>()})
    }

    fn vertex(&mut self, id: &VertexId) -> &mut Vertex {
        self.vertices.entry(id.clone()).or_default()
    }

    fn known(&self, kind: Kind, name: &str) -> Option<VertexId> {
        Some(kind.id(name)).filter(|id| self.vertices.contains_key(id))
    }

    fn writes(&mut self, writer: &VertexId, topic: &str) -> Option<&mut Link> {
        let topic = self.known(Kind::Topic, topic)?;
        self.vertex(writer);
        Some(self.links.entry((writer.clone(), topic)).or_default())
    }

    fn reads(&mut self, reader: &VertexId, topic: &str) -> Option<&mut Link> {
        let topic = self.known(Kind::Topic, topic)?;
        self.vertex(reader);
        Some(self.links.entry((topic, reader.clone())).or_default())
    }

    fn writes_dead_letters(&mut self, writer: &VertexId, topic: &str) {
        if self.writes(writer, topic).is_some() {
            self.vertex(&Kind::Topic.id(topic)).has_dead_letters = true;
        }
    }
}
