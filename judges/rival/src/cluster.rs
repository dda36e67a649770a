//! Clusters of several nodes, each of Apache Kafka or Ottla.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use crate::files::log_of;
use crate::process::pause;
use crate::{Node, Pair, Product, ports};

/// How long it may take until all replicas are in sync.
const PATIENCE: Duration = Duration::from_secs(120);

/// Settings that differ from those of a single node.
const SETTINGS: [(&str, &str); 5] = [
    ("offsets.topic.replication.factor", "3"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
];

/// A cluster whose nodes have the ids from 1 on. The first three are brokers and controllers. All are killed when it is
/// dropped.
#[derive(Debug)]
pub struct Cluster<'a> {
    pair: &'a Pair,
    nodes: Vec<Node<'a>>,
}

impl<'a> Cluster<'a> {
    /// Formats three nodes of these products.
    pub fn formatted(pair: &'a Pair, products: [Product; 3], name: &str) -> anyhow::Result<Self> {
        Self::formatted_with(pair, products, name, &[], &[])
    }

    /// The same with additional settings, as for [`Node::formatted_with`], and arguments for the storage tool. In
    /// `listeners`, `PORT` stands for a free port of each node.
    pub fn formatted_with(
        pair: &'a Pair,
        products: [Product; 3],
        name: &str,
        common: &[(&str, &str)],
        format: &[&str],
    ) -> anyhow::Result<Self> {
        let ports = ports_of_nodes()?;
        let voters = join(ports, |id, address| format!("{id}@{address}"));
        let settings = [&[("controller.quorum.voters", voters.as_str())], common].concat();
        Self::laid_out(pair, products, name, ports, &settings, format)
    }

    /// The same with a dynamic quorum (KIP-853): the cluster's metadata have the voters.
    pub fn with_dynamic_quorum(
        pair: &'a Pair,
        products: [Product; 3],
        name: &str,
        common: &[(&str, &str)],
    ) -> anyhow::Result<Self> {
        let ports = ports_of_nodes()?;
        let servers = join(ports, |_, address| address);
        let settings = [&[("controller.quorum.bootstrap.servers", servers.as_str())], common].concat();
        // The last part is the id of the controller's directory.
        let controllers = join(ports, |id, address| format!("{id}@{address}:Node{id}AAAAAAAAAAAAAAAAA"));
        Self::laid_out(pair, products, name, ports, &settings, &["--initial-controllers", &controllers])
    }

    fn laid_out(
        pair: &'a Pair,
        products: [Product; 3],
        name: &str,
        ports: [[u16; 2]; 3],
        common: &[(&str, &str)],
        format: &[&str],
    ) -> anyhow::Result<Self> {
        let mut nodes = Vec::new();
        for (index, (product, ports)) in products.into_iter().zip(ports).enumerate() {
            let id = (index + 1).to_string();
            let own = [("node.id", id.as_str())];
            let [further] = ports::free()?.map(|port: u16| port.to_string());
            let common: Vec<(&str, String)> =
                common.iter().map(|(key, value)| (*key, value.replace("PORT", &further))).collect();
            let common: Vec<(&str, &str)> =
                common.iter().map(|(key, value)| (*key, value.as_str())).collect();
            let settings = [&SETTINGS[..], &own, &common].concat();
            nodes.push(Node::member(pair, product, &format!("{name}-{id}"), &settings, ports, format)?);
        }
        Ok(Self { pair, nodes })
    }

    /// Formats one more node with these additional settings, which is only a broker and is not started.
    pub fn add_broker(
        &mut self,
        product: Product,
        name: &str,
        settings: &[(&str, &str)],
    ) -> anyhow::Result<&mut Node<'a>> {
        let id = self.nodes.len() + 1;
        let controllers: Vec<String> =
            self.nodes[..3].iter().map(|node| format!("127.0.0.1:{}", node.controller_port())).collect();
        let (id_text, controllers) = (id.to_string(), controllers.join(","));
        let own = [
            ("node.id", id_text.as_str()),
            ("process.roles", "broker"),
            ("controller.quorum.bootstrap.servers", controllers.as_str()),
        ];
        let settings = [&SETTINGS[..], &own, settings].concat();
        let node = Node::member(self.pair, product, &format!("{name}-{id}"), &settings, ports::free()?, &[])?;
        self.nodes.push(node);
        Ok(self.node(id))
    }

    /// Starts all nodes at once and returns when they listen.
    pub fn start(&mut self) -> anyhow::Result<()> {
        thread::scope(|scope| {
            let starting: Vec<_> = self.nodes.iter_mut().map(|node| scope.spawn(|| node.start())).collect();
            let started = starting.into_iter().map(|thread| thread.join().expect("a start does not panic"));
            started.collect()
        })
    }

    /// The nodes in the order of their ids.
    pub fn nodes(&self) -> &[Node<'a>] {
        &self.nodes
    }

    /// The node with this id.
    pub fn node(&mut self, id: usize) -> &mut Node<'a> {
        &mut self.nodes[id - 1]
    }

    /// The bootstrap servers.
    pub fn bootstrap(&self) -> String {
        self.nodes.iter().map(Node::bootstrap).collect::<Vec<_>>().join(",")
    }

    /// The id of the active controller.
    pub fn controller(&self) -> anyhow::Result<usize> {
        let status = self.tool("metadata-quorum", &["describe", "--status"])?;
        let leader = status.lines().find_map(|line| line.strip_prefix("LeaderId:"));
        Ok(leader.with_context(|| format!("no leader in {status:?}"))?.trim().parse()?)
    }

    /// The id of the node that leads the first partition of a topic.
    pub fn leader(&self, topic: &str) -> anyhow::Result<usize> {
        let described = self.tool("topics", &["--describe", "--topic", topic])?;
        let leader = described.split("Leader: ").nth(1).and_then(|rest| rest.split_whitespace().next());
        Ok(leader.with_context(|| format!("no leader in {described:?}"))?.parse()?)
    }

    /// The CPU seconds of all nodes.
    pub fn cpu_seconds(&self) -> anyhow::Result<f64> {
        self.nodes.iter().map(|node| node.server()?.cpu_seconds()).sum()
    }

    /// Waits until all replicas of all partitions are in sync.
    pub fn until_in_sync(&self) -> anyhow::Result<()> {
        let start = Instant::now();
        loop {
            let missing = self.tool("topics", &["--describe", "--under-replicated-partitions"]);
            match missing {
                Ok(missing) if missing.trim().is_empty() => return Ok(()),
                missing => {
                    ensure!(
                        start.elapsed() < PATIENCE,
                        "replicas are not in sync after {PATIENCE:?}: {missing:?}"
                    );
                }
            }
            pause(start);
        }
    }

    /// The output of one of our tools, which start faster, for nodes of either product.
    pub fn tool(&self, tool: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let mut command = self.pair.tool(Product::Ottla, tool)?;
        let said = command.args(["--bootstrap-server", &self.bootstrap()]).args(arguments).output()?;
        let stderr = String::from_utf8_lossy(&said.stderr);
        ensure!(said.status.success(), "{tool} ended with {}: {stderr}", said.status);
        Ok(String::from_utf8_lossy(&said.stdout).into_owned())
    }

    /// Fails unless all nodes have the same bytes in the log of a partition.
    pub fn must_agree(&self, topic: &str, partition: u32) -> anyhow::Result<()> {
        let logs: Vec<Vec<u8>> =
            self.nodes.iter().map(|node| log_of(&node.data(), topic, partition)).collect::<Result<_, _>>()?;
        ensure!(!logs[0].is_empty(), "{topic}-{partition} is empty");
        for (node, log) in (1..).zip(&logs) {
            let parts = logs[0].iter().zip(log).position(|(one, other)| one != other);
            ensure!(
                *log == logs[0],
                "node {node} has {} bytes of {topic}-{partition}, node 1 has {}; they part at {parts:?}",
                log.len(),
                logs[0].len()
            );
        }
        Ok(())
    }
}

/// Free ports for the clients and the controller of each node.
fn ports_of_nodes() -> anyhow::Result<[[u16; 2]; 3]> {
    let [a, b, c, d, e, f] = ports::free()?;
    Ok([[a, b], [c, d], [e, f]])
}

/// A text about each node, from its id and its controller's address, joined by commas.
fn join(ports: [[u16; 2]; 3], text: impl Fn(usize, String) -> String) -> String {
    let address = |[_, controller]: [u16; 2]| format!("127.0.0.1:{controller}");
    (1..).zip(ports).map(|(id, ports)| text(id, address(ports))).collect::<Vec<_>>().join(",")
}
