//! Checks a package by starting its node as the service would, with the package's own files.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};

use super::node::Node;
use super::{COMPLETIONS, KAFKA_SCRIPTS, MAN_PAGES};
use crate::shell;

const UNIT: &str = "usr/lib/systemd/system/ottla.service";
const CONFIG: &str = "etc/ottla/server.properties";
const DATA: &str = "/var/lib/ottla/data";

/// The node reports that it is ready once its services listen, too, which is after the broker has started.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn check(package: &Path) -> anyhow::Result<()> {
    let root = package.with_file_name("unpacked");
    shell::run(Command::new("dpkg-deb").arg("--extract").arg(package).arg(&root))?;
    check_files(&root)?;
    let config = localize(&root)?;
    let binary = root.join("usr/bin/ottla");
    let cluster_id = shell::output(Command::new(&binary).args(["storage", "random-uuid"]))?;
    let mut format = Command::new(&binary);
    format.args(["storage", "format", "--standalone", "--cluster-id", cluster_id.trim(), "--config"]);
    shell::output(format.arg(config))?;
    run_service(&root)
}

fn check_files(root: &Path) -> anyhow::Result<()> {
    let completions = COMPLETIONS.iter().map(|(_, target)| (*target).to_owned());
    let script = format!("{KAFKA_SCRIPTS}/kafka-topics.sh");
    for target in completions.chain([format!("{MAN_PAGES}/ottla.1.gz"), script.clone()]) {
        let file = fs::metadata(root.join(&target)).with_context(|| format!("the package lacks {target}"))?;
        ensure!(file.len() > 0, "{target} is empty in the package");
    }
    let text = fs::read_to_string(root.join(script))?;
    ensure!(
        text.contains("ottla='/usr/bin/ottla'"),
        "Kafka's scripts do not run the installed binary:\n{text}"
    );
    Ok(())
}

/// Adapts the package's configuration: data below `root`, and free ports.
fn localize(root: &Path) -> anyhow::Result<PathBuf> {
    let file = root.join(CONFIG);
    let data = root.join("data");
    let mut text = fs::read_to_string(&file)?;
    // Bound at the same time, so that they differ.
    let listeners =
        [TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?, TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?];
    let ports =
        [listeners[0].local_addr()?.port().to_string(), listeners[1].local_addr()?.port().to_string()];
    let data = data.to_str().context("the target directory has a name that is not UTF-8")?;
    for (old, new) in [(DATA, data), ("9092", &ports[0]), ("9093", &ports[1])] {
        ensure!(text.contains(old), "{CONFIG} does not name {old}");
        text = text.replace(old, new);
    }
    fs::write(&file, text)?;
    Ok(file)
}

/// Runs the unit's command, waits until the node serves clients, and stops it.
fn run_service(root: &Path) -> anyhow::Result<()> {
    let unit = fs::read_to_string(root.join(UNIT))?;
    let line =
        unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).context("the unit starts nothing")?;
    // All paths in it are the package's.
    let mut words = line
        .split(' ')
        .map(|word| word.strip_prefix('/').map_or_else(|| word.into(), |path| root.join(path)));
    let socket = root.join("notify");
    let manager = UnixDatagram::bind(&socket)?;
    manager.set_read_timeout(Some(NOTICE_TIMEOUT))?;

    let mut command = Command::new(words.next().context("the unit starts nothing")?);
    let node = Node::start(command.args(words).env("NOTIFY_SOCKET", &socket))?;
    let ready = state(&manager);
    node.stop()?;
    let states = [ready?, state(&manager)?];
    ensure!(states == ["READY=1", "STOPPING=1"], "the node told its service manager {states:?}");
    Ok(())
}

/// The next state that the node reports to the service manager.
fn state(manager: &UnixDatagram) -> anyhow::Result<String> {
    let mut buffer = [0; 64];
    let length = manager.recv(&mut buffer).context("the node has told its service manager nothing")?;
    Ok(String::from_utf8_lossy(&buffer[..length]).into_owned())
}
