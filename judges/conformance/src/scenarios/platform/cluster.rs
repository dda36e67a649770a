//! The cluster of `ottla --nodes 3 --secure`, on free ports.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, anyhow, ensure};
use ottla_java::Properties;
use ottla_rival::files::{renew, see};
use ottla_rival::{Server, ports, run};
use ottla_tls::TlsSettings;
use ottla_tls::rustls::ClientConfig;

use super::eventually;
use super::https::{Https, Login};
use super::kafka::{KafkaUser, Runtime};
use crate::process::execute_ok;
use crate::test_bed::TestBed;

/// The ids of the nodes.
pub(super) const NODES: [i32; 3] = [1, 2, 3];

/// The services, by their names in `ottla.NAME.listener`.
const SERVICES: [&str; 7] = ["registry", "sql", "connect", "rest", "webhook", "console", "mqtt"];

/// A variable in the environment of the nodes, and its value.
pub(super) const VARIABLE: (&str, &str) = ("PLATFORM_SECRET", "mk_variable_");

const JAAS: &str = "sasl.jaas.config";

/// Three nodes. They stop when it is dropped.
pub(super) struct SecuredCluster {
    /// The clients of the super user.
    pub(super) admin: KafkaUser,
    pub(super) admin_login: Login,
    pub(super) tls: Arc<ClientConfig>,
    /// Has the certificates, and the nodes in `data`.
    pub(super) dir: PathBuf,
    ottla: PathBuf,
    /// The client settings of the super user.
    settings: BTreeMap<String, String>,
    /// The port of each service on each node.
    ports: BTreeMap<(&'static str, i32), u16>,
    /// The port for Kafka's clients on the first node.
    first_port: u16,
    runtime: Runtime,
    /// The process that has started the nodes, and the nodes that were restarted by hand.
    processes: Processes,
}

struct Processes(Vec<Server>);

impl SecuredCluster {
    /// Starts the nodes with these further settings, each as `KEY=VALUE`.
    pub(super) fn start(bed: &TestBed, settings: &[String]) -> anyhow::Result<Self> {
        let (dir, ottla) = (bed.work().join("nodes/platform"), bed.pair.ottla.clone());
        renew(&dir)?;
        let mut certificates = command(&ottla, &dir);
        certificates.args(["tls", "certs", "localhost"]);
        execute_ok(certificates, "")?;

        let first_port = consecutive_ports()?;
        let mut nodes = command(&ottla, &dir);
        nodes.args(["--nodes", "3", "--secure", "certs", "--dir", "data", "--port", &first_port.to_string()]);
        for (service, port) in SERVICES.into_iter().zip(ports::free::<{ SERVICES.len() }>()?) {
            let scheme = if service == "mqtt" { "mqtts" } else { "https" };
            nodes.arg("--override").arg(format!("ottla.{service}.listener={scheme}://localhost:{port}"));
        }
        nodes.args(settings.iter().flat_map(|setting| ["--override", setting]));
        let page = dir.join("start.log");
        let processes = Processes(vec![Server::start(nodes, first_port, &page)?]);
        eventually(|| {
            ensure!(fs::read_to_string(&page)?.contains("ready in"), "no start page, {}", see(&page));
            Ok(())
        })?;

        let mut ports = BTreeMap::new();
        for node in NODES {
            let file = read_properties(&dir.join(format!("data/node-{node}.properties")))?;
            for service in SERVICES {
                let address = file.get(&format!("ottla.{service}.listener"));
                let port = address.and_then(|address| address.rsplit(':').next()?.parse().ok());
                ports.insert((service, node), port.with_context(|| format!("node {node} has no {service}"))?);
            }
        }
        let settings = read_properties(&dir.join("data/admin.properties"))?;
        let option = |name: &str| {
            let value = settings.get(JAAS).and_then(|jaas| jaas.split_once(&format!("{name}=\"")));
            let value = value.and_then(|(_, rest)| rest.split('"').next());
            value.map(str::to_owned).with_context(|| format!("admin.properties has no {name}"))
        };
        let admin_login = Login { user: option("username")?, password: option("password")? };
        let tls = TlsSettings::from_keys(|key| anyhow::Ok(settings.get(key).cloned()))?.client()?;
        let runtime = Runtime::start()?;
        let admin = KafkaUser::connect(&runtime, settings.clone())?;
        Ok(Self { admin, admin_login, tls, dir, ottla, settings, ports, first_port, runtime, processes })
    }

    pub(super) fn port(&self, service: &'static str, node: i32) -> u16 {
        self.ports[&(service, node)]
    }

    /// The node whose service has this port.
    pub(super) fn node_at(&self, port: u16) -> Option<i32> {
        self.ports.iter().find(|(_, known)| **known == port).map(|((_, node), _)| *node)
    }

    /// The port of a node for Kafka's clients.
    pub(super) fn kafka_port(&self, node: i32) -> u16 {
        self.first_port + 2 * (node as u16 - 1)
    }

    /// A client of one service on one node.
    pub(super) fn https(&self, service: &'static str, node: i32, login: Option<&Login>) -> Https {
        Https::new(Arc::clone(&self.tls), self.port(service, node), login)
    }

    /// The same for the super user.
    pub(super) fn admin_https(&self, service: &'static str, node: i32) -> Https {
        self.https(service, node, Some(&self.admin_login))
    }

    /// The client settings of a user.
    pub(super) fn settings_of(&self, Login { user, password }: &Login) -> BTreeMap<String, String> {
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
        let mut settings = self.settings.clone();
        settings
            .insert(JAAS.into(), format!("{module} required username=\"{user}\" password=\"{password}\";"));
        settings
    }

    /// The Kafka clients of a user, which begin at this node.
    pub(super) fn kafka(&self, login: &Login, node: i32) -> anyhow::Result<KafkaUser> {
        let mut settings = self.settings_of(login);
        settings.insert("bootstrap.servers".into(), format!("localhost:{}", self.kafka_port(node)));
        KafkaUser::connect(&self.runtime, settings)
    }

    /// A tool with the login of a user.
    pub(super) fn tool(&self, login: &Login, name: &str) -> anyhow::Result<Command> {
        let file = self.dir.join(format!("{}.properties", login.user));
        let lines = self.settings_of(login).into_iter().map(|(key, value)| format!("{key}={value}\n"));
        fs::write(&file, lines.collect::<String>())?;
        let mut tool = command(&self.ottla, &self.dir);
        tool.arg(name).arg("--command-config").arg(file);
        Ok(tool)
    }

    /// Runs `ottla webhook` as a user, with this on its standard input.
    pub(super) fn webhook_tool(&self, login: &Login, arguments: &[&str], input: &str) -> anyhow::Result<()> {
        let mut tool = self.tool(login, "webhook")?;
        tool.args(arguments).args(["--timeout", "2m"]);
        tool.arg("--worker").arg(format!("https://localhost:{}", self.port("connect", NODES[0])));
        execute_ok(tool, input).map(drop)
    }

    /// Stops a node of the first start, and starts it by its file, as the start page tells.
    pub(super) fn restart(&mut self, node: i32) -> anyhow::Result<()> {
        let (page, log) = (self.dir.join("start.log"), format!("data/node-{node}.log"));
        let text = fs::read_to_string(&page)?;
        let mut rows = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let process = rows.find_map(|row| match row[..] {
            [id, .., process, last] if id == node.to_string() && last == log => process.parse::<u32>().ok(),
            _ => None,
        });
        let process = process.with_context(|| format!("node {node} has no process, {}", see(&page)))?;
        run(Command::new("kill").arg(process.to_string()))?;
        eventually(|| {
            let has_ended = fs::read_to_string(&page)?.contains(&format!("process {process}, has ended"));
            ensure!(has_ended, "node {node} does not stop, {}", see(&self.dir.join(&log)));
            Ok(())
        })?;
        let mut server = command(&self.ottla, &self.dir);
        server.arg("server").arg(format!("data/node-{node}.properties"));
        let server = Server::start(server, self.kafka_port(node), &self.dir.join(log))?;
        self.processes.0.push(server);
        Ok(())
    }
}

impl Drop for Processes {
    /// The first process must end its nodes itself, so that none outlives the scenario.
    fn drop(&mut self) {
        for process in self.0.drain(..).rev() {
            if let Err(error) = process.stop() {
                eprintln!("      {error:#}");
            }
        }
    }
}

fn command(ottla: &Path, dir: &Path) -> Command {
    let mut command = Command::new(ottla);
    command.current_dir(dir).env(VARIABLE.0, VARIABLE.1);
    command
}

/// The first of six free ports: each node has one for clients and the next for its controller.
fn consecutive_ports() -> anyhow::Result<u16> {
    for _ in 0..100 {
        let [first, .., last] = ports::free::<6>()?;
        if last == first + 5 {
            return Ok(first);
        }
    }
    Err(anyhow!("there are no six free ports in a row"))
}

fn read_properties(path: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let bytes = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(Properties::parse(&bytes)?.entries.into_iter().map(|entry| (entry.key, entry.value)).collect())
}
