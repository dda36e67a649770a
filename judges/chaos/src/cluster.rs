//! The three nodes, and what the harness asks of them together.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_client::Admin;
use ottla_client::admin::{CreateTopicsOptions, ElectionType, NewTopic};
use ottla_rival::files::see;
use ottla_rival::{Pair, Product};

use crate::connection::Connection;
use crate::load::{block_on, services};
use crate::network::{self, NODES};
use crate::node::Node;

/// How long a cluster without a fault may take for anything. It is longer than the timeout of a transaction.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// How often a condition is checked.
pub(crate) const LOOK: Duration = Duration::from_millis(100);

const ADMIN_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct Cluster<'a> {
    pub(crate) product: Product,
    pub(crate) nodes: Vec<Node<'a>>,
    /// The nodes that have ended without being told to, in words.
    pub(crate) crashes: Vec<String>,
}

impl<'a> Cluster<'a> {
    pub(crate) fn start(
        product: Product,
        pair: &'a Pair,
        clock_library: &Path,
        dir: &Path,
        options: &crate::Options,
    ) -> anyhow::Result<Self> {
        let mut nodes = Vec::new();
        for id in NODES {
            let node =
                Node::formatted(id, product, pair, Some(clock_library), dir.join(format!("node-{id}")))?;
            if product == Product::Ottla {
                node.configure(&services::settings(&network::host(id)))?;
            }
            nodes.push(node);
        }
        if options.flush {
            nodes.iter().try_for_each(|node| node.configure("log.flush.interval.messages=1\n"))?;
        }
        if options.cross_zone && product == Product::Ottla {
            let store = dir.join("store");
            std::fs::create_dir(&store)?;
            nodes.iter().try_for_each(|node| {
                node.configure(&format!(
                    "{}ottla.remote.storage={}",
                    network::zone_settings(node.id),
                    store.display()
                ))
            })?;
        }
        Self::of_nodes(product, nodes)
    }

    /// Starts formatted nodes, and waits until they have formed a cluster.
    pub(crate) fn of_nodes(product: Product, mut nodes: Vec<Node<'a>>) -> anyhow::Result<Self> {
        nodes.iter_mut().try_for_each(Node::start)?;
        let mut cluster = Self { product, nodes, crashes: Vec::new() };
        cluster.until_in_sync()?;
        Ok(cluster)
    }

    pub(crate) fn node(&mut self, id: i32) -> &mut Node<'a> {
        &mut self.nodes[id as usize - 1]
    }

    /// Repeats an attempt until it succeeds. Meanwhile it starts nodes that have ended, as a service manager does.
    pub(crate) fn until<T>(&mut self, mut attempt: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
        let end = Instant::now() + PATIENCE;
        loop {
            for node in &mut self.nodes {
                if let Some(status) = node.poll_exit()? {
                    self.crashes.push(format!(
                        "node {} has ended with {status}, {}",
                        node.id,
                        see(&node.log())
                    ));
                    ensure!(self.crashes.len() < 20, "nodes end again and again");
                    thread::sleep(Duration::from_secs(1));
                    node.start()?;
                }
            }
            match attempt() {
                Err(_) if Instant::now() < end => thread::sleep(LOOK),
                result => return result.with_context(|| format!("still after {PATIENCE:?}")),
            }
        }
    }

    /// Waits until each node says that all replicas of all partitions are in sync.
    pub(crate) fn until_in_sync(&mut self) -> anyhow::Result<()> {
        self.until(all_in_sync)
    }

    /// Gives each partition its preferred leader, so that the next victim leads some.
    pub(crate) fn elect_preferred_leaders(&mut self) -> anyhow::Result<()> {
        self.until(|| {
            let topics = Connection::to(NODES[0]).metadata(None)?.topics;
            let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
            let is_done =
                partitions.all(|partition| partition.replica_nodes.first() == Some(&partition.leader_id));
            if !is_done {
                admin(async |admin| Ok(admin.elect_leaders(ElectionType::Preferred, None).await?))?;
            }
            ensure!(is_done, "not all preferred leaders lead");
            Ok(())
        })
    }

    /// The id of the active controller.
    pub(crate) fn controller(&mut self) -> anyhow::Result<i32> {
        self.until(|| admin(async |admin| Ok(admin.describe_quorum().await?.leader)))
    }

    pub(crate) fn create_topics(topics: &[NewTopic]) -> anyhow::Result<()> {
        admin(async |admin| {
            let admin = admin.with_timeout(PATIENCE);
            for result in admin.create_topics(topics, CreateTopicsOptions::default()).await?.into_values() {
                result?;
            }
            Ok(())
        })
    }
}

/// Fails unless each node reports a leader and a full ISR for every partition.
pub(crate) fn all_in_sync() -> anyhow::Result<()> {
    NODES.into_iter().try_for_each(|id| in_sync(id).with_context(|| format!("node {id}")))
}

fn in_sync(node: i32) -> anyhow::Result<()> {
    let metadata = Connection::to(node).metadata(None)?;
    ensure!(metadata.brokers.len() == NODES.len(), "it knows of {} brokers", metadata.brokers.len());
    for topic in &metadata.topics {
        for partition in &topic.partitions {
            ensure!(
                partition.leader_id >= 0 && partition.isr_nodes.len() == partition.replica_nodes.len(),
                "{}-{} has the leader {} and the in-sync replicas {:?}",
                topic.name.as_deref().unwrap_or_default(),
                partition.partition_index,
                partition.leader_id,
                partition.isr_nodes
            );
        }
    }
    Ok(())
}

/// Uses a new client, which has no connections from before a blow.
pub(crate) fn admin<T>(call: impl AsyncFnOnce(&Admin) -> anyhow::Result<T>) -> anyhow::Result<T> {
    block_on(async {
        let admin = Admin::from_properties([("bootstrap.servers", network::bootstrap())])?;
        call(&admin.with_timeout(ADMIN_TIMEOUT)).await
    })
}
