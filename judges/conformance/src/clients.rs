//! Installs other projects' clients from their registries into the work directory, each once.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
pub(crate) use ottla_rival::conda::{from_conda, own_or_from_conda};
use ottla_rival::files::renew;
pub(crate) use ottla_rival::virtual_environment;
use ottla_rival::{Kafka, TOOLS, install, run};

/// The packages for kafka-python and its codecs.
const REQUIREMENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python/requirements.txt");

/// The folder of the virtual environment with these packages.
pub(crate) const VENV: &str = "venv";

/// The packages of kafkajs and its schema registry client.
const KAFKAJS: &[&str] = &["kafkajs@2.2.4", "@kafkajs/confluent-schema-registry@4.1.0"];

/// The package that checks the types of the console's scripts.
const TYPESCRIPT: &[&str] = &["typescript@7.1.2"];

/// The folder of our Go programs.
pub(crate) const GO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/go");

/// The Debian packages of kcat and its libraries.
const KCAT: &[&str] = &[
    "kcat",
    "libdb5.3",
    "liblz4-1",
    "librdkafka1",
    "libsasl2-2",
    "libsasl2-modules-db",
    "libyajl2",
    "libzstd1",
];

/// The part of Apache Kafka's `config/server.properties` that the tutorial needs.
const SERVER_PROPERTIES: &str = "\
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
log.dirs=/tmp/kraft-combined-logs
num.partitions=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
";

/// A Python installation with the common clients.
pub(crate) fn python(work: &Path) -> anyhow::Result<PathBuf> {
    virtual_environment(&work.join(VENV), Path::new(REQUIREMENTS), &[])
}

/// The folder with the kafkajs modules.
pub(crate) fn kafkajs(work: &Path) -> anyhow::Result<PathBuf> {
    node_modules(&work.join("kafkajs"), KAFKAJS)
}

/// The compiler that checks the types of scripts.
pub(crate) fn typescript(work: &Path) -> anyhow::Result<PathBuf> {
    Ok(node_modules(&work.join("typescript"), TYPESCRIPT)?.join(".bin/tsc"))
}

/// Installs these packages in `root` and returns the folder of the modules.
pub(crate) fn node_modules(root: &Path, packages: &[&str]) -> anyhow::Result<PathBuf> {
    let modules = root.join("node_modules");
    let wanted = packages.join("\n");
    if !fs::read_to_string(modules.join(".installed")).is_ok_and(|had| had == wanted) {
        eprintln!("fetching {}", packages.join(", "));
        renew(root)?;
        run(install::online("npm")
            .args(["install", "--silent", "--no-audit", "--no-fund", "--prefix"])
            .arg(root)
            .args(packages))?;
        fs::write(modules.join(".installed"), wanted)?;
    }
    Ok(modules)
}

/// Builds one of our Go programs.
pub(crate) fn go(work: &Path, name: &str) -> anyhow::Result<PathBuf> {
    let program = work.join(format!("go-{name}"));
    compile_go(&["build"], &Path::new(GO).join(name), &program)?;
    Ok(program)
}

/// Compiles the package in `dir` by this command of `go`. It is not optimised, which would take longer than the program runs.
pub(crate) fn compile_go(command: &[&str], dir: &Path, program: &Path) -> anyhow::Result<()> {
    // Two builds at a time would both compile the libraries that they share.
    let _lock = install::lock("go")?;
    let mut go = install::online("go");
    go.args(command).args(["-buildvcs=false", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w", "-o"]);
    run(go.arg(program).env("CGO_ENABLED", "0").env("GOGC", "400").current_dir(dir))
}

/// Installs a connector in Java and its worker for a user with this `XDG_DATA_HOME`.
pub(crate) fn java_connector(
    ottla: &Path,
    data_home: &Path,
    connector: impl AsRef<OsStr>,
) -> anyhow::Result<()> {
    let mut ottla = Command::new(ottla);
    install::by_maven(ottla.env("XDG_DATA_HOME", data_home).args(["connect", "install"]).arg(connector))
}

/// Unpacks packages of Debian without installing them.
fn unpack(packages: &[&str], root: &Path) -> anyhow::Result<()> {
    let _lock = install::lock("apt")?;
    eprintln!("fetching {}", packages[0]);
    renew(root)?;
    run(install::online("apt-get")
        .args(["-qq", "download"])
        .args(packages)
        .current_dir(root)
        .stderr(Stdio::null()))?;
    for entry in fs::read_dir(root)?.collect::<Vec<_>>() {
        run(Command::new("dpkg").arg("-x").arg(entry?.path()).arg(root))?;
    }
    Ok(())
}

/// A launcher that shifts the clock of a program by the seconds in a file.
pub(crate) fn faketime(work: &Path, file: &Path) -> anyhow::Result<Vec<String>> {
    let root = work.join("faketime");
    let library =
        root.join(format!("usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH));
    if !library.exists() {
        unpack(&["libfaketime"], &root)?;
    }

    fs::write(file, "+0")?;
    let fixed = "env FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_FORCE_MONOTONIC_FIX=0 NO_FAKE_STAT=1";
    let paths =
        [format!("LD_PRELOAD={}", library.display()), format!("FAKETIME_TIMESTAMP_FILE={}", file.display())];
    Ok(fixed.split(' ').map(str::to_owned).chain(paths).collect())
}

/// librdkafka's command line tool, unpacked but not installed.
#[derive(Debug)]
pub(crate) struct Kcat {
    root: PathBuf,
}

impl Kcat {
    pub(crate) fn at(work: &Path) -> Self {
        Self { root: work.join("kcat") }
    }

    pub(crate) fn install(&self) -> anyhow::Result<()> {
        if self.works() {
            return Ok(());
        }
        let root = &self.root;
        unpack(KCAT, root)?;
        ensure!(self.works(), "kcat does not start, see {}", root.display());
        Ok(())
    }

    fn works(&self) -> bool {
        self.command().arg("-V").output().is_ok_and(|output| output.status.success())
    }

    pub(crate) fn command(&self) -> Command {
        let mut kcat = Command::new(self.root.join("usr/bin/kcat"));
        let libraries =
            ["usr/lib", "lib"].map(|dir| self.root.join(dir).join("x86_64-linux-gnu").display().to_string());
        kcat.env("LD_LIBRARY_PATH", libraries.join(":"));
        kcat
    }
}

/// Creates scripts with the names of Apache Kafka's, and their configuration files.
pub(crate) fn lay_out_kafka(kafka: &Kafka, dir: &Path) -> anyhow::Result<()> {
    let (bin, config) = (dir.join("bin"), dir.join("config"));
    renew(&bin)?;
    renew(&config)?;
    for (name, _) in TOOLS {
        let java = kafka.tool(name, 512)?;
        let words: Vec<String> =
            java.get_args().map(|argument| format!("'{}'", argument.to_string_lossy())).collect();
        let script = bin.join(format!("kafka-{name}.sh"));
        fs::write(&script, format!("#!/bin/sh\nexec java {} \"$@\"\n", words.join(" ")))?;
        fs::set_permissions(&script, PermissionsExt::from_mode(0o755))?;
    }
    fs::write(config.join("server.properties"), SERVER_PROPERTIES).context("cannot write server.properties")
}
