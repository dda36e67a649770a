//! The container image, without a container engine: its files in a folder, which processes see as their root. Nodes
//! start there step by step as Testcontainers and Compose start them.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use ottla_rival::files::renew;
use ottla_rival::{Product, install, ports};

use super::Scenario;
use crate::process::{Followed, execute, execute_ok, follow, until};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "container",
    about: "nodes of the container image, as Testcontainers and Compose start them",
    is_of_our_tools: false,
    run,
};

/// The folder of the scripts that build the image.
const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/container");

/// Enough to compress a binary without optimisation.
const BUILD_TIMEOUT: Duration = Duration::from_secs(600);
const NODE_TIMEOUT: Duration = Duration::from_secs(120);

/// Testcontainers waits for these words of the log.
const READY: &str = "Transitioning from RECOVERY to RUNNING";

/// How a module of Testcontainers starts a node: it copies a script to a container that waits for it.
struct Module {
    language: &'static str,
    script: &'static str,
    shell: &'static str,
    /// The commands of the script after the addresses are known.
    steps: &'static str,
}

const MODULES: [Module; 3] = [
    Module {
        language: "Java",
        script: "tmp/testcontainers_start.sh",
        shell: "",
        steps: "/etc/kafka/docker/run",
    },
    Module {
        language: "Go",
        script: "usr/sbin/testcontainers_start.sh",
        shell: "bash ",
        steps: "source /etc/confluent/docker/bash-config\n\
                sed -i /ZOOKEEPER/d /etc/confluent/docker/configure\n\
                echo 'kafka-storage format -g -t $(kafka-storage random-uuid) -c /etc/kafka/kafka.properties' >> /etc/confluent/docker/configure\n\
                echo > /etc/confluent/docker/ensure\n\
                /etc/confluent/docker/configure\n\
                /etc/confluent/docker/launch",
    },
    Module {
        language: "Node.js",
        script: "tmp/testcontainers_start.sh",
        shell: "sh ",
        steps: "/etc/confluent/docker/run",
    },
];

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        // Only a container engine could fetch its image.
        return Ok(());
    }
    let layer = build(bed).context("the image cannot be built")?;
    for module in &MODULES {
        report.check(&format!("Testcontainers for {}", module.language), || test_module(bed, &layer, module));
    }
    report.check("a configuration file and a volume", || test_mounted(bed, &layer));
    Ok(())
}

/// Collects the files of the image and returns their folder.
pub(super) fn assemble(bed: &TestBed) -> anyhow::Result<PathBuf> {
    let work = bed.work().join("container");
    fs::create_dir_all(&work)?;
    let files = work.join("files");
    let mut assemble = install::online(format!("{SCRIPTS}/assemble"));
    assemble.arg(&bed.pair.ottla).arg(&files).arg(work.join("packages"));
    execute(assemble, "", BUILD_TIMEOUT)?.ok()?;
    Ok(files)
}

/// Builds the image and returns the archive of its files.
fn build(bed: &TestBed) -> anyhow::Result<PathBuf> {
    let (files, work) = (assemble(bed)?, bed.work().join("container"));
    let mut pack = Command::new(format!("{SCRIPTS}/pack"));
    pack.arg(&files).args(["test", "0"]).arg(work.join("ottla.tar"));
    execute(pack, "", BUILD_TIMEOUT)?.ok()?;
    Ok(work.join("root.tar.gz"))
}

fn test_module(bed: &TestBed, layer: &Path, module: &Module) -> anyhow::Result<()> {
    let Module { script, shell, steps, .. } = module;
    let container = Container::create(bed, layer)?;
    let [client, broker, controller] = ports::free()?;
    let variables = [
        ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw".to_owned()),
        ("KAFKA_NODE_ID", "1".to_owned()),
        ("KAFKA_PROCESS_ROLES", "broker,controller".to_owned()),
        (
            "KAFKA_LISTENERS",
            format!(
                "PLAINTEXT://0.0.0.0:{client},BROKER://0.0.0.0:{broker},CONTROLLER://0.0.0.0:{controller}"
            ),
        ),
        (
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP",
            "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT".to_owned(),
        ),
        ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER".to_owned()),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER".to_owned()),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS", format!("1@localhost:{controller}")),
        ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1".to_owned()),
    ];
    let waiting = format!("while [ ! -f /{script} ]; do sleep 0.1; done; {shell}/{script}");
    let mut command = container.command(&["sh", "-c", &waiting]);
    command.envs(variables);
    let mut node = container.start(&command)?;
    let advertised = format!("PLAINTEXT://localhost:{client},BROKER://localhost:{broker}");
    let text = format!("#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS={advertised}\n{steps}\n");
    container.copy(script, &text)?;
    container.wait_until_ready(&mut node)?;
    exchange(bed, client, "hello")?;
    let servers = format!("localhost:{client}");
    execute_ok(container.command(&["kafka-broker-api-versions.sh", "--bootstrap-server", &servers]), "")?;
    execute_ok(container.command(&["nc", "-z", "localhost", &client.to_string()]), "")?;
    node.process.kill()
}

/// The user's configuration file applies, and another start finds the data of the first.
fn test_mounted(bed: &TestBed, layer: &Path) -> anyhow::Result<()> {
    let container = Container::create(bed, layer)?;
    let [client, controller] = ports::free()?;
    let file = format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:{controller}\n\
         listeners=PLAINTEXT://:{client},CONTROLLER://:{controller}\ncontroller.listener.names=CONTROLLER\n\
         advertised.listeners=PLAINTEXT://localhost:{client}\nlog.dirs=/nowhere\n"
    );
    container.copy("mnt/shared/config/server.properties", &file)?;
    let mut command = container.command(&["/etc/kafka/docker/run", "KAFKA_NUM_PARTITIONS=1"]);
    command.env("KAFKA_LOG_DIRS", "/var/lib/kafka/data");
    for expected in ["first", "first\nsecond"] {
        let mut node = container.start(&command)?;
        container.wait_until_ready(&mut node)?;
        let (_, sent) = expected.rsplit_once('\n').unwrap_or(("", expected));
        let read = exchange(bed, client, sent)?;
        ensure!(read.trim_end() == expected, "the topic has {read:?} instead of {expected:?}");
        node.process.kill()?;
        until(|| Ok(ports::is_free(client)))?;
    }
    Ok(())
}

/// Sends a record to a topic, and returns the values of all its records.
fn exchange(bed: &TestBed, port: u16, record: &str) -> anyhow::Result<String> {
    let servers = format!("localhost:{port}");
    let mut producer = bed.kcat.command();
    producer.args(["-b", &servers, "-P", "-t", "orders"]);
    execute_ok(producer, record)?;
    let mut consumer = bed.kcat.command();
    consumer.args(["-b", &servers, "-C", "-t", "orders", "-o", "beginning", "-e", "-q"]);
    let read = execute_ok(consumer, "")?.stdout;
    ensure!(read.lines().any(|line| line == record), "{record:?} was sent, but {read:?} received");
    Ok(read)
}

/// The files of a new container.
struct Container {
    root: PathBuf,
    /// The command that runs another in the container.
    enter: Vec<String>,
}

impl Container {
    fn create(bed: &TestBed, layer: &Path) -> anyhow::Result<Self> {
        let root = bed.work().join("container/root");
        renew(&root)?;
        let mut unpack = Command::new("tar");
        unpack.args(["--extract", "--gzip", "--preserve-permissions", "--file"]).arg(layer);
        unpack.arg("--directory").arg(&root);
        execute_ok(unpack, "")?;
        let enter = enter(&root)?;
        let container = Self { root, enter };
        // A container engine provides them.
        container.copy("etc/hosts", "127.0.0.1 localhost\n")?;
        container.copy("dev/null", "")?;
        Ok(container)
    }

    /// Copies a file to the container, for every user. It appears there with its whole text.
    fn copy(&self, path: &str, text: &str) -> anyhow::Result<()> {
        let part = self.root.join("part");
        fs::write(&part, text)?;
        fs::set_permissions(&part, Permissions::from_mode(0o777))?;
        fs::rename(part, self.root.join(path)).with_context(|| format!("cannot copy {path}"))
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(&self.enter[0]);
        command.args(&self.enter[1..]).args(words);
        command.env("PATH", "/usr/bin:/usr/sbin:/opt/kafka/bin");
        command
    }

    fn start(&self, command: &Command) -> anyhow::Result<Followed> {
        follow(command, NODE_TIMEOUT, &self.errors())
    }

    /// The file with the error output of the last start.
    fn errors(&self) -> PathBuf {
        self.root.with_file_name("errors.txt")
    }

    fn wait_until_ready(&self, node: &mut Followed) -> anyhow::Result<()> {
        let mut log = String::new();
        for line in &mut node.lines {
            let line = line?;
            if line.contains(READY) {
                return Ok(());
            }
            log.push_str(&line);
            log.push('\n');
        }
        let errors = fs::read_to_string(self.errors())?;
        bail!("the container has ended without the words {READY:?}:\n{log}{errors}")
    }
}

/// The command by which this machine lets another one run below `root`: as the image's user, or without the rights for
/// that as the superuser of a namespace.
fn enter(root: &Path) -> anyhow::Result<Vec<String>> {
    let root = root.display().to_string();
    let mut reasons = Vec::new();
    for words in
        [vec!["chroot", "--userspec=1000:1000", &root], vec!["unshare", "--map-root-user", "chroot", &root]]
    {
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).arg("/bin/true");
        match execute_ok(command, "") {
            Ok(_) => return Ok(words.into_iter().map(str::to_owned).collect()),
            Err(error) => reasons.push(format!("{error:#}")),
        }
    }
    bail!("neither chroot nor a user namespace works here: {}", reasons.join("; "))
}
