//! What copies topics to the target node: the node itself, or `MirrorMaker` 2 beside it.

use std::fs::{self, File};
use std::path::Path;
use std::process::Child;

use anyhow::Context;
use ottla_rival::{Node, Pair, Product, fetch_jars, usage};

use super::mirror;

const POM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/mirror-maker/pom.xml");

/// The heap of `connect-mirror-maker.sh`.
const HEAP: [&str; 2] = ["-Xms256M", "-Xmx2G"];

/// `MirrorMaker`'s defaults, but for topics that keep their names and have one replica.
const SETTINGS: &str = "\
clusters=old, new
old->new.enabled=true
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1
";

/// `MirrorMaker` is killed when this is dropped.
pub(super) struct Copier {
    node_pid: u32,
    maker: Option<Child>,
}

impl Copier {
    /// Starts to copy the topics that match a regular expression.
    pub(super) fn start(
        pair: &Pair,
        product: Product,
        source: &Node<'_>,
        target: &Node<'_>,
        topics: &str,
    ) -> anyhow::Result<Self> {
        let (node_pid, from, to) = (target.server()?.pid(), source.bootstrap(), target.bootstrap());
        if product == Product::Ottla {
            mirror(pair, target, &["start", "old", "--from", &from, "--topics", topics])?;
            return Ok(Self { node_pid, maker: None });
        }
        let libs = pair.kafka.work.join("mirror-maker");
        fetch_jars(Path::new(POM), &libs)?;
        let file = target.dir().join("mirror-maker.properties");
        let own =
            format!("old.bootstrap.servers={from}\nnew.bootstrap.servers={to}\nold->new.topics={topics}\n");
        fs::write(&file, format!("{SETTINGS}{own}"))?;
        let log = File::create(file.with_extension("log"))?;
        let mut java = pair.kafka.java_as_shipped(&HEAP);
        // The last class path counts.
        java.arg("-cp").arg(libs.join("*")).arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(&file);
        // Without this it also runs a worker for the other direction, which would disturb the source in later turns.
        java.args(["--clusters", "new"]).stdout(log.try_clone()?).stderr(log);
        Ok(Self { node_pid, maker: Some(java.spawn().context("cannot start java")?) })
    }

    /// The CPU seconds of the target node, with those of `MirrorMaker`.
    pub(super) fn cpu_seconds(&self) -> anyhow::Result<f64> {
        self.maker.iter().map(Child::id).chain([self.node_pid]).map(usage::cpu_seconds).sum()
    }
}

impl Drop for Copier {
    fn drop(&mut self) {
        if let Some(maker) = &mut self.maker {
            // It may have ended by itself.
            let _ = maker.kill();
            let _ = maker.wait();
        }
    }
}
