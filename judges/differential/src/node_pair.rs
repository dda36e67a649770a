//! The two nodes that are compared: Apache Kafka's and the other one.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail};
use ottla_rival::{Node, Pair, Product, Release, run};
use ottla_wire::Versions;
use ottla_wire::api::ApiKey;
use serde_json::{Value, json};

use crate::answer::Answer;
use crate::connection::Connection;
use crate::normalise::NodeValues;
use crate::request;

/// How long a node may take to answer ApiVersions.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// The latest version of ApiVersions that all releases have.
const API_VERSIONS: i16 = 4;

/// Configuration of both nodes. Background work such as deleting old segments would change them at different times.
/// So would the interval between assignments, which may have passed on only one of them, and the sessions of members, which stay in their
/// groups while later scripts list all groups.
const SETTINGS: &[(&str, &str)] = &[
    ("log.initial.task.delay.ms", "86400000"),
    ("group.consumer.assignment.interval.ms", "0"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.consumer.session.timeout.ms", "86400000"),
    ("group.consumer.max.session.timeout.ms", "86400000"),
    ("group.share.session.timeout.ms", "86400000"),
    ("group.share.max.session.timeout.ms", "86400000"),
    ("group.streams.session.timeout.ms", "86400000"),
    ("group.streams.max.session.timeout.ms", "86400000"),
];

/// One of the two nodes.
#[derive(Debug)]
pub(crate) struct ComparedNode<'a> {
    node: Node<'a>,
    pub(crate) values: NodeValues,
    /// The supported versions by API key.
    pub(crate) versions_by_key: BTreeMap<i16, Versions>,
}

impl<'a> ComparedNode<'a> {
    /// Starts a new node of `product`.
    pub(crate) fn start(pair: &'a Pair, product: Product, name: &str) -> anyhow::Result<Self> {
        let mut node = Node::formatted_with(pair, product, name, SETTINGS)?;
        node.start()?;
        if (product, pair.kafka.release) == (Product::Ottla, Release::V4_4) {
            // A new node of ours has the features of 4.3.
            let mut features = pair.tool(product, "features")?;
            run(features.args([
                "--bootstrap-server",
                &node.bootstrap(),
                "upgrade",
                "--release-version",
                "4.4",
            ]))?;
        }
        let texts = vec![
            (node.data().display().to_string(), "<data>"),
            (node.dir().display().to_string(), "<dir>"),
            (format!(":{}", node.port()), ":<port>"),
            (format!(":{}", node.controller_port()), ":<controller port>"),
        ];
        let values = NodeValues { texts, ports: [node.port(), node.controller_port()] };
        let versions_by_key = versions_by_key(node.port())?;
        Ok(Self { node, values, versions_by_key })
    }

    pub(crate) fn port(&self) -> u16 {
        self.node.port()
    }

    /// Fails if the node has ended.
    pub(crate) fn must_run(&mut self) -> anyhow::Result<()> {
        self.node.must_run()
    }
}

/// The versions that a node supports, by API key.
fn versions_by_key(port: u16) -> anyhow::Result<BTreeMap<i16, Versions>> {
    let body = json!({ "clientSoftwareName": "differential", "clientSoftwareVersion": "1" });
    let mut connection = Connection::open(port)?;
    connection.send_frame(&request::encode(ApiKey::ApiVersions, API_VERSIONS, 1, &body)?);
    let received = connection.receive(ANSWER_TIMEOUT)?;
    let answer = Answer::read(&received, ApiKey::ApiVersions, API_VERSIONS, 1);
    let Answer::Body(body) = answer else { bail!("ApiVersions is answered by {answer}") };
    let number = |value: &Value| value.as_i64().and_then(|number| i16::try_from(number).ok());
    let apis = body["apiKeys"].as_array().context("no list of APIs")?;
    let versions_by_key = apis.iter().map(|api| {
        let versions = Versions::new(number(&api["minVersion"])?, number(&api["maxVersion"])?);
        Some((number(&api["apiKey"])?, versions))
    });
    versions_by_key.collect::<Option<_>>().context("an API without versions")
}

/// The two nodes.
#[derive(Debug)]
pub(crate) struct NodePair<'a> {
    /// Apache Kafka's node first.
    pub(crate) nodes: [ComparedNode<'a>; 2],
    /// The release of Apache Kafka's node.
    pub(crate) release: Release,
}

impl NodePair<'_> {
    /// The versions that both nodes support.
    pub(crate) fn versions(&self, api: ApiKey) -> Option<Versions> {
        let of = |side: &ComparedNode<'_>| side.versions_by_key.get(&api.number()).copied();
        // ApiVersions includes Produce from version 0 on for old clients, but nodes refuse versions below 3.
        let readable = api.api()?.request.valid;
        let both = of(&self.nodes[0])?.intersect(of(&self.nodes[1])?).intersect(readable);
        (!both.is_empty()).then_some(both)
    }

    /// Fails if a node has ended.
    pub(crate) fn must_run(&mut self) -> anyhow::Result<()> {
        self.nodes.iter_mut().try_for_each(ComparedNode::must_run)
    }
}
