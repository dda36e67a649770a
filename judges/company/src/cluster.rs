//! A cluster with TLS, logins, ACLs, tiers and all services, set up as the manual's page on security says.

use std::fs;
use std::net::TcpStream;
use std::time::Duration;

use anyhow::ensure;
use ottla_rival::terminal::{Output, Process};

use crate::clients::{self, AUTHORITY, Clients, PASSWORD, Port, USER};
use crate::departments::teams::TEAMS;
use crate::terminal::{HOME, Terminal, succeeded};
use crate::verdict::Finding;

/// People log in with SCRAM, and nodes with PLAIN: their many logins with SCRAM would take a sixth of a seed's CPU time.
const SECURITY: &str = r#"listener.security.protocol.map=SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL
inter.broker.listener.name=SASL_SSL
controller.listener.names=CONTROLLER
ssl.keystore.type=PEM
ssl.keystore.location=certificates/localhost.pem
ssl.truststore.type=PEM
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  username="node" password="node-secret" user_node="node-secret";
sasl.mechanism.controller.protocol=PLAIN
listener.name.controller.sasl.enabled.mechanisms=PLAIN
listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  username="node" password="node-secret" user_node="node-secret";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
"#;

/// Fewer partitions and threads, and housekeeping within seconds. The services keep their defaults.
const ECONOMIES: &str = "\
offsets.topic.num.partitions=2
transaction.state.log.num.partitions=2
share.coordinator.state.topic.num.partitions=1
rlmm.config.remote.log.metadata.topic.num.partitions=1
num.io.threads=1
num.network.threads=1
group.initial.rebalance.delay.ms=0
group.share.min.heartbeat.interval.ms=500
group.share.heartbeat.interval.ms=500
group.share.assignment.interval.ms=0
log.initial.task.delay.ms=0
log.retention.check.interval.ms=2000
log.segment.delete.delay.ms=0
remote.log.manager.task.interval.ms=1000
ottla.remote.delete.delay.ms=0
";

#[derive(Debug, Clone, Copy)]
pub(crate) struct Site {
    /// Counts the clusters of a seed from 1.
    pub(crate) number: u16,
    /// The nodes that it is founded with. Later ones are only brokers.
    pub(crate) voters: u16,
    pub(crate) region: &'static str,
    pub(crate) creates_topics: bool,
    /// Also an audit log and encrypted secrets. Earlier releases have none of these.
    pub(crate) has_teams: bool,
    /// `--cross-zone`
    pub(crate) has_zones: bool,
    /// `--flush`
    pub(crate) flushes: bool,
}

/// Its nodes are killed when it is dropped.
pub(crate) struct Cluster {
    pub(crate) site: Site,
    pub(crate) terminal: Terminal,
    pub(crate) clients: Clients,
    nodes: Vec<Option<Process>>,
}

impl Site {
    pub(crate) fn address(self, node: u16, port: Port) -> String {
        format!("127.0.0.1:{}", 10_000 + self.number * 1000 + node * 10 + port as u16)
    }

    /// Has the files of all nodes, and the store.
    pub(crate) fn dir(self) -> String {
        format!("site-{}", self.number)
    }

    pub(crate) fn client_file(self) -> String {
        format!("{}/admin.properties", self.dir())
    }

    fn node_file(self, node: u16) -> String {
        format!("{}/node-{node}.properties", self.dir())
    }

    fn node_settings(self, node: u16) -> String {
        let (dir, at) = (self.dir(), |port| self.address(node, port));
        let voters: Vec<String> =
            (1..=self.voters).map(|id| format!("{id}@{}", self.address(id, Port::Controller))).collect();
        let (role, listener) = match node <= self.voters {
            true => (",controller", format!(",CONTROLLER://{}", at(Port::Controller))),
            false => Default::default(),
        };
        let mut lines = vec![
            format!("node.id={node}\nprocess.roles=broker{role}\nbroker.rack={}-{node}", self.region),
            format!("listeners=SASL_SSL://{}{listener}", at(Port::Kafka)),
            format!("controller.quorum.voters={}", voters.join(",")),
            format!("log.dirs={HOME}/{dir}/node-{node}\nottla.remote.storage={HOME}/{dir}/store"),
            format!("ssl.truststore.location={AUTHORITY}\nsuper.users=User:node;User:{USER}"),
            format!("auto.create.topics.enable={}", self.creates_topics),
            format!("ottla.mqtt.listener=mqtts://{}", at(Port::Mqtt)),
        ];
        for (service, port) in [("registry", Port::Registry), ("sql", Port::Sql), ("connect", Port::Connect)]
        {
            lines.push(format!("ottla.{service}.listener=https://{}", at(port)));
        }
        for topics in ["default", "offsets.topic", "transaction.state.log", "share.coordinator.state.topic"] {
            lines.push(format!("{topics}.replication.factor={}", self.voters));
        }
        for key in
            ["min.insync.replicas", "transaction.state.log.min.isr", "share.coordinator.state.topic.min.isr"]
        {
            lines.push(format!("{key}={}", self.voters.min(2)));
        }
        if self.has_zones {
            lines.push(ottla_rival::cross_zone_settings(&format!("{}-3", self.region)));
        }
        if self.flushes {
            lines.push("log.flush.interval.messages=1".to_owned());
        }
        if self.has_teams {
            lines.push(format!("ottla.audit.enable=true\nottla.secrets.key.file={HOME}/ottla.keys"));
        }
        format!("{SECURITY}{ECONOMIES}{}\n", lines.join("\n"))
    }
}

impl Cluster {
    pub(crate) fn found(site: Site, terminal: &Terminal) -> anyhow::Result<Self> {
        fs::create_dir_all(format!("{}/store", site.dir()))?;
        let services = [
            ("schema.registry.url", Port::Registry),
            ("ottla.sql.url", Port::Sql),
            ("ottla.connect.url", Port::Connect),
        ];
        let services = services.map(|(key, port)| (key, format!("https://{}", site.address(1, port))));
        let settings = clients::settings(site, &[]).into_iter().chain(services);
        fs::write(
            site.client_file(),
            settings.map(|(key, value)| format!("{key}={value}\n")).collect::<String>(),
        )?;
        let clients = Clients::new(site, terminal.clone())?;
        let mut cluster = Self { site, terminal: terminal.clone(), clients, nodes: Vec::new() };
        for _ in 0..site.voters {
            cluster.format_node()?;
        }
        cluster.start()?;
        cluster.set_default(&format!("ottla.remote.storage.rack={}-1", site.region))?;
        Ok(cluster)
    }

    pub(crate) fn size(&self) -> u16 {
        self.nodes.len() as u16
    }

    /// Prepares one more node.
    pub(crate) fn format_node(&mut self) -> anyhow::Result<()> {
        self.nodes.push(None);
        let file = self.site.node_file(self.size());
        fs::write(&file, self.site.node_settings(self.size()))?;
        // Neither mirrors nor backups have passwords.
        let users = [USER].into_iter().chain(TEAMS.map(|team| team.user));
        let users: String = users
            .map(|user| format!(" --add-scram 'SCRAM-SHA-512=[name={user},password={PASSWORD}]'"))
            .collect();
        let line = format!(
            "ottla storage format --cluster-id C{:020}A --config {file} --feature share.version=2{users}",
            self.site.number
        );
        succeeded(&line, self.terminal.run_quietly(&line)?).map(drop)
    }

    /// Starts the nodes that are stopped, and waits until all serve and are in sync.
    pub(crate) fn start(&mut self) -> anyhow::Result<()> {
        for (node, process) in (1..).zip(&mut self.nodes).filter(|(_, process)| process.is_none()) {
            let name = format!("{}-node-{node}", self.site.dir());
            *process =
                Some(self.terminal.start(&name, &format!("ottla server {}", self.site.node_file(node)))?);
        }
        self.terminal.until("node does not start", || {
            // A connection to the port of a service would start that service.
            for node in 1..=self.size() {
                TcpStream::connect(self.site.address(node, Port::Kafka))?;
            }
            let view = self.clients.metadata()?;
            ensure!(view.brokers.len() == self.nodes.len(), "the brokers are {:?}", view.brokers.keys());
            for topic in view.topics() {
                let is_in_sync = topic
                    .partitions
                    .iter()
                    .all(|partition| partition.in_sync.len() == partition.replicas.len());
                ensure!(is_in_sync, "{} is not in sync", topic.name);
            }
            Ok(())
        })
    }

    pub(crate) fn stop(&mut self, node: u16) -> anyhow::Result<()> {
        self.terminal.note(&format!("node {node} of {} is stopped", self.site.dir()));
        let Some(process) = self.nodes[usize::from(node - 1)].take() else { return Ok(()) };
        process.terminate()?;
        let ended = process.finish(Duration::from_secs(self.terminal.patience.saturating_mul(3)))?;
        ensure!(ended.is_ok, Finding::wrong("node does not stop", format!("node {node}")));
        Ok(())
    }

    pub(crate) fn kill(&mut self, node: u16) {
        self.terminal.note(&format!("node {node} of {} is killed", self.site.dir()));
        self.nodes[usize::from(node - 1)] = None;
    }

    pub(crate) fn kill_all(&mut self) {
        (1..=self.size()).for_each(|node| self.kill(node));
        self.clients.disconnect();
    }

    /// Fails if a node has ended by itself.
    pub(crate) fn check_nodes(&mut self) -> anyhow::Result<()> {
        for (node, process) in (1..).zip(&mut self.nodes) {
            let runs = process.as_mut().is_none_or(Process::runs);
            ensure!(runs, Finding::wrong("node ends", format!("node {node} of {}", self.site.dir())));
        }
        Ok(())
    }

    /// Runs a command that must succeed.
    pub(crate) fn run(&self, line: &str) -> anyhow::Result<String> {
        self.terminal.run(&self.addressed(line))
    }

    pub(crate) fn attempt(&self, line: &str) -> anyhow::Result<Output> {
        self.terminal.attempt(&self.addressed(line))
    }

    /// Runs a command that only looks, without a word in the transcript.
    pub(crate) fn show(&self, line: &str) -> anyhow::Result<String> {
        Ok(self.terminal.run_quietly(&self.addressed(line))?.text)
    }

    pub(crate) fn sql(&self, statements: &str) -> anyhow::Result<()> {
        self.run(&format!("ottla sql -e \"{statements}\"")).map(drop)
    }

    /// Sets a key for all brokers.
    pub(crate) fn set_default(&self, setting: &str) -> anyhow::Result<()> {
        self.run(&format!(
            "ottla configs --alter --entity-type brokers --entity-default --add-config '{setting}'"
        ))
        .map(drop)
    }

    fn addressed(&self, line: &str) -> String {
        let mut line = line.to_owned();
        if !line.contains("--command-config") {
            line += &format!(" --command-config {}", self.site.client_file());
        }
        // The default of 3 s is too short for a busy machine.
        if !["ottla sql", "ottla schema", "--timeout"].iter().any(|words| line.contains(words)) {
            line += " --timeout 60s";
        }
        line
    }
}
