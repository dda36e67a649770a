//! Nodes on the real disk, each with a plain listener and one for TLS. The first node is the only controller.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use ottla_broker_server::{Node, NodeOptions};
use ottla_config::{ServerConfig, Written};
use ottla_io::{Clock, RealDisk, SystemClock};
use ottla_quorum::storage::{Formatter, random_bytes};
use ottla_record::Timestamp;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

const CLUSTER_ID: &str = "dHJhaW5pbmcgb2YgZGlzdA";

const SETTINGS: &str = "\
controller.listener.names=CONTROLLER
inter.broker.listener.name=SSL
ssl.keystore.type=PEM
ssl.truststore.type=PEM
offsets.topic.num.partitions=3
share.coordinator.state.topic.num.partitions=3
share.coordinator.state.topic.min.isr=1
transaction.state.log.num.partitions=3
transaction.state.log.min.isr=1
group.initial.rebalance.delay.ms=0
group.consumer.min.heartbeat.interval.ms=100
group.consumer.heartbeat.interval.ms=100
group.share.min.heartbeat.interval.ms=100
group.share.heartbeat.interval.ms=100
log.cleaner.backoff.ms=200
";

/// Only the single node checks rights, so that both ways are trained.
const AUTHORIZER: &str = "\
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
allow.everyone.if.no.acl.found=true
";

pub(crate) struct Cluster {
    nodes: Vec<Node>,
    dir: PathBuf,
    pub(crate) replicas: i16,
}

impl Cluster {
    pub(crate) fn start(dir: &Path, nodes: i16) -> anyhow::Result<Self> {
        fs::create_dir_all(dir)?;
        write_certificates(dir)?;
        let mut cluster = Self { nodes: Vec::new(), dir: dir.to_owned(), replicas: nodes };
        for id in 1..=nodes {
            let node = start_node(&cluster.properties(id)?).with_context(|| format!("node {id}"))?;
            cluster.nodes.push(node);
        }
        Ok(cluster)
    }

    pub(crate) fn stop(self) {
        self.nodes.into_iter().rev().for_each(Node::shutdown);
    }

    /// The settings by which a client connects with `PLAINTEXT` or `SSL`.
    pub(crate) fn client(&self, protocol: &str) -> anyhow::Result<Vec<(&'static str, String)>> {
        Ok(vec![
            ("bootstrap.servers", self.address(protocol)?.to_string()),
            ("security.protocol", protocol.to_owned()),
            ("ssl.truststore.type", "PEM".to_owned()),
            ("ssl.truststore.location", self.dir.join("authority.pem").display().to_string()),
        ])
    }

    fn address(&self, listener: &str) -> anyhow::Result<SocketAddr> {
        let found = self.nodes.iter().flat_map(Node::listeners).find(|bound| bound.name == listener);
        Ok(found.with_context(|| format!("no node listens as {listener}"))?.address)
    }

    fn properties(&self, id: i16) -> anyhow::Result<String> {
        let (roles, listener, controller) = match id {
            // The only voter never connects to itself.
            1 => ("broker,controller", ",CONTROLLER://127.0.0.1:0", "127.0.0.1:1".to_owned()),
            _ => ("broker", "", self.address("CONTROLLER")?.to_string()),
        };
        let (dir, replicas) = (self.dir.display(), self.replicas);
        let authorizer = if replicas == 1 { AUTHORIZER } else { "" };
        Ok(format!(
            "{SETTINGS}{authorizer}node.id={id}\nprocess.roles={roles}\ncontroller.quorum.voters=1@{controller}\n\
             listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0{listener}\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT\nlog.dirs={dir}/{id}\n\
             ssl.keystore.location={dir}/node.pem\nssl.truststore.location={dir}/authority.pem\n\
             offsets.topic.replication.factor={replicas}\ntransaction.state.log.replication.factor={replicas}\n\
             share.coordinator.state.topic.replication.factor={replicas}\n"
        ))
    }
}

fn start_node(properties: &str) -> anyhow::Result<Node> {
    let written = Written::from_file("training", properties.as_bytes())?;
    let (config, clock) = (ServerConfig::from_written(&written)?, SystemClock::new());
    let formatter = Formatter::for_config(&config, CLUSTER_ID.to_owned())?;
    formatter.run(&RealDisk, Timestamp(clock.now_ms()), &mut random_bytes, &mut |_| {})?;
    let (disk, clock) = (Arc::new(RealDisk), Arc::new(clock));
    Ok(Node::start(NodeOptions { written, config, disk, clock, loggers: Arc::default() })?)
}

fn write_certificates(dir: &Path) -> anyhow::Result<()> {
    let (key, mut authority) = (KeyPair::generate()?, CertificateParams::default());
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, "authority");
    fs::write(dir.join("authority.pem"), authority.self_signed(&key)?.pem())?;
    let (issuer, key) = (Issuer::new(authority, key), KeyPair::generate()?);
    let certificate = CertificateParams::new(["127.0.0.1".to_owned()])?.signed_by(&key, &issuer)?;
    Ok(fs::write(dir.join("node.pem"), key.serialize_pem() + &certificate.pem())?)
}
