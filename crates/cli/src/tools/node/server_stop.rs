//! `server-stop`: stops nodes on this machine, as Kafka's `kafka-server-stop` does.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fmt;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use ottla_cli_frame::{Arguments, Console, OptionSpec, Run, Stop, Syntax, Tool};
use ottla_config::Written;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};

pub(crate) const TOOL: Tool = Tool {
    name: "server-stop",
    script: Some("kafka-server-stop"),
    summary: "Stop the nodes on this machine.",
    description: "USAGE: ottla server-stop [server.properties]\
        \n\nStops all nodes on this machine, or only the nodes selected by an option or a\
        \nconfiguration file, and lists the nodes that it stops. Sends SIGTERM, or the\
        \nsignal named in the environment variable SIGNAL.",
    syntax: Syntax::Options(&[PORT, PROCESS_ROLE, NODE_ID]),
    run: Run::Plain(run),
};

const PORT: OptionSpec =
    OptionSpec::value("port", "port", "Stop only the node that listens on this port.").integer();
const PROCESS_ROLE: OptionSpec = OptionSpec::value(
    "process-role",
    "role",
    "Stop only nodes with this value of process.roles: broker, controller or broker,controller.",
);
const NODE_ID: OptionSpec =
    OptionSpec::value("node-id", "id", "Stop only the node with this ID. Overrides --process-role.");

/// The names under which this binary runs a node by a configuration file.
const SERVER_NAMES: [&str; 3] = ["server", "kafka-server-start", "kafka-server-start.sh"];
const PROCESSES: &str = "/proc";

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let signal = signal(console)?;
    let choice = Choice::of(arguments, console)?;
    let servers: Vec<Server> = servers()?;
    if servers.is_empty() {
        writeln!(console.out(), "No kafka server to stop")?;
        return Err(Stop::Status(1));
    }
    let chosen: Vec<&Server> = servers.iter().filter(|server| choice.includes(server)).collect();
    if chosen.is_empty() {
        let running: Vec<String> = servers.iter().map(|server| format!("  {}", server.line())).collect();
        return Err(anyhow!("no node {choice}; these run:\n{}", running.join("\n")).into());
    }
    let mut stopped = Ok(());
    for server in chosen {
        writeln!(console.out(), "Stopping {}", server.line())?;
        // If one belongs to another user, the others are stopped all the same.
        let result = server.stop(signal);
        stopped = stopped.and(result);
    }
    Ok(stopped?)
}

/// The nodes to stop.
#[derive(Debug, PartialEq)]
enum Choice {
    All,
    /// The node that listens on a port.
    Port(u16),
    /// The node that runs by a configuration file.
    File(PathBuf),
    /// The nodes whose configuration file has this value.
    Setting(&'static str, String),
}

impl Choice {
    fn of(arguments: &Arguments, console: &mut Console<'_>) -> Result<Self, Stop> {
        let (node_id, role) = (arguments.value(&NODE_ID)?, arguments.value(&PROCESS_ROLE)?);
        let port = arguments.integer(&PORT)?;
        match (arguments.words(), port) {
            ([], None) => {}
            ([], Some(port)) if node_id.is_none() && role.is_none() => {
                let port = u16::try_from(port).ok().filter(|port| *port > 0);
                let port = port.with_context(|| "--port must be a number from 1 to 65535".to_owned())?;
                return Ok(Self::Port(port));
            }
            ([file], None) if node_id.is_none() && role.is_none() => {
                let file = fs::canonicalize(file).with_context(|| format!("cannot find {file}"))?;
                return Ok(Self::File(file));
            }
            _ => {
                let usage = "specify only one of a configuration file, --port, --node-id and --process-role";
                return Err(Stop::Usage(usage.to_owned()));
            }
        }
        if node_id.is_some() && role.is_some() {
            writeln!(
                console.out(),
                "Both --node-id and --process-role are given; --node-id takes precedence."
            )?;
        }
        Ok(match (node_id, role) {
            (Some(node_id), _) => Self::Setting("node.id", node_id.to_owned()),
            (None, Some(role)) => Self::Setting("process.roles", role.to_owned()),
            (None, None) => Self::All,
        })
    }

    fn includes(&self, server: &Server) -> bool {
        match self {
            Self::All => true,
            Self::Port(port) => server.ports.contains(port),
            Self::File(file) => server
                .file
                .as_ref()
                .is_some_and(|of_server| fs::canonicalize(of_server).ok().as_ref() == Some(file)),
            Self::Setting(key, value) => server.setting(key).as_ref() == Some(value),
        }
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => write!(f, "runs"),
            Self::Port(port) => write!(f, "listens on port {port}"),
            Self::File(file) => write!(f, "runs with {}", file.display()),
            Self::Setting(key, value) => write!(f, "has {key}={value} in its configuration file"),
        }
    }
}

fn signal(console: &Console<'_>) -> anyhow::Result<Signal> {
    let name = console.variable("SIGNAL").unwrap_or_else(|| "TERM".to_owned());
    match name.strip_prefix("SIG").unwrap_or(&name) {
        "TERM" | "15" => Ok(Signal::TERM),
        "INT" | "2" => Ok(Signal::INT),
        "KILL" | "9" => Ok(Signal::KILL),
        _ => Err(anyhow!("SIGNAL: {name:?} is not a signal that stops a node; use TERM, INT or KILL")),
    }
}

/// A node that runs on this machine.
struct Server {
    pid: Pid,
    /// Its configuration file; `None` if it runs without one.
    file: Option<PathBuf>,
    /// Its command line.
    command: String,
    /// The ports on which it listens; empty if it belongs to another user.
    ports: BTreeSet<u16>,
}

impl Server {
    /// Describes the process for the user.
    fn line(&self) -> String {
        let ports: Vec<String> = self.ports.iter().map(u16::to_string).collect();
        let ports = match &ports[..] {
            [] => String::new(),
            [port] => format!(" on port {port}"),
            ports => format!(" on ports {}", ports.join(", ")),
        };
        format!("process {}{ports}: {}", self.pid.as_raw_nonzero(), self.command)
    }

    fn stop(&self, signal: Signal) -> anyhow::Result<()> {
        match kill_process(self.pid, signal) {
            // The process has ended by itself in the meantime.
            Ok(()) | Err(Errno::SRCH) => Ok(()),
            Err(error) => {
                Err(error).with_context(|| format!("cannot stop process {}", self.pid.as_raw_nonzero()))
            }
        }
    }

    /// A value in its configuration file; `None` if the file is gone.
    fn setting(&self, key: &str) -> Option<String> {
        let file = self.file.as_ref()?;
        let written = Written::from_file(&file.to_string_lossy(), &fs::read(file).ok()?).ok()?;
        written.text(key).map(|text| text.trim().to_owned())
    }
}

fn servers() -> anyhow::Result<Vec<Server>> {
    let processes = fs::read_dir(PROCESSES).with_context(|| format!("cannot read {PROCESSES}"))?;
    let mut servers = Vec::new();
    for process in processes.flatten() {
        let path = process.path();
        let number = process.file_name().to_str().and_then(|name| name.parse().ok());
        let Some(pid) = number.and_then(Pid::from_raw) else { continue };
        // The process may have ended by now.
        let Ok(line) = fs::read(path.join("cmdline")) else { continue };
        if let Some(file) = configuration_file(&line) {
            let directory = fs::read_link(path.join("cwd")).unwrap_or_default();
            servers.push(Server {
                pid,
                file: file.map(|file| directory.join(file)),
                command: command(&line),
                ports: ports(&path),
            });
        }
    }
    Ok(servers)
}

/// A command line as text.
fn command(line: &[u8]) -> String {
    let words = line.split(|byte| *byte == 0).filter(|word| !word.is_empty());
    words.map(|word| String::from_utf8_lossy(word).into_owned()).collect::<Vec<_>>().join(" ")
}

/// The TCP ports on which a process listens.
fn ports(process: &Path) -> BTreeSet<u16> {
    let Ok(descriptors) = fs::read_dir(process.join("fd")) else { return BTreeSet::new() };
    let links = descriptors.flatten().filter_map(|descriptor| fs::read_link(descriptor.path()).ok());
    let sockets: BTreeSet<String> = links.map(|link| link.to_string_lossy().into_owned()).collect();
    let tables =
        ["net/tcp", "net/tcp6"].map(|table| fs::read_to_string(process.join(table)).unwrap_or_default());
    let listening = tables.iter().flat_map(|table| table.lines().filter_map(listening_socket));
    listening
        .filter(|(_, inode)| sockets.contains(&format!("socket:[{inode}]")))
        .map(|(port, _)| port)
        .collect()
}

/// The port and inode of a line in `/proc/net/tcp`, if the socket listens.
fn listening_socket(line: &str) -> Option<(u16, &str)> {
    const LISTENS: &str = "0A";
    let columns: Vec<&str> = line.split_whitespace().collect();
    let (address, state, inode) = (columns.get(1)?, columns.get(3)?, columns.get(9)?);
    let (_, port) = address.rsplit_once(':')?;
    (*state == LISTENS).then_some((u16::from_str_radix(port, 16).ok()?, *inode))
}

/// The configuration file in a node's command line; `Some(None)` for a node without one, `None` for another program.
fn configuration_file(line: &[u8]) -> Option<Option<PathBuf>> {
    let mut words = line.split(|byte| *byte == 0).filter(|word| !word.is_empty()).map(OsStr::from_bytes);
    let program = Path::new(words.next()?).file_name()?;
    if is_any_of(program, &SERVER_NAMES[1..]) {
        return Some(first_file(words));
    }
    if program != "ottla" {
        return None;
    }
    match words.next() {
        None => Some(None),
        Some(word) if word == "start" || word.as_bytes().starts_with(b"--") => Some(None),
        Some(word) if word == "join" => {
            let words: Vec<_> = words.map(OsStr::to_string_lossy).collect();
            Some(Some(PathBuf::from(super::join::file_among(&words))))
        }
        Some(word) if is_any_of(word, &SERVER_NAMES) => Some(first_file(words)),
        Some(_) => None,
    }
}

fn is_any_of(word: &OsStr, names: &[&str]) -> bool {
    names.iter().any(|name| word == *name)
}

fn first_file<'a>(mut words: impl Iterator<Item = &'a OsStr>) -> Option<PathBuf> {
    words.find(|word| !word.as_bytes().starts_with(b"-")).map(PathBuf::from)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn process_is_found_by_its_port() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let this = |ports| Server {
            pid: Pid::from_raw(7).unwrap(),
            file: Some("server.properties".into()),
            command: command(b"ottla\0server\0server.properties\0"),
            ports,
        };
        let found = ports(Path::new("/proc/self"));
        assert!(Choice::Port(port).includes(&this(found)));
        drop(listener);
        assert!(!ports(Path::new("/proc/self")).contains(&port));
        assert_eq!(
            this([9092, 9093].into()).line(),
            "process 7 on ports 9092, 9093: ottla server server.properties"
        );
    }

    #[test]
    fn nodes_are_found_by_command_line() {
        let file = |line: &str| configuration_file(line.replace(' ', "\0").as_bytes());
        let some = |path: &str| Some(Some(PathBuf::from(path)));
        assert_eq!(file("/usr/bin/ottla server a.properties --override b=c "), some("a.properties"));
        assert_eq!(file("ottla kafka-server-start.sh a.properties"), some("a.properties"));
        assert_eq!(file("bin/kafka-server-start a.properties"), some("a.properties"));
        assert_eq!(file("ottla join one:9092"), some("server.properties"));
        assert_eq!(file("ottla join one:9092 --config a.properties --id 2"), some("a.properties"));
        assert_eq!(file("ottla join --config=a.properties one:9092"), some("a.properties"));
        assert_eq!(file("ottla"), Some(None));
        assert_eq!(file("ottla --port 1"), Some(None));
        assert_eq!(file("./ottla start --port 1"), Some(None));
        assert_eq!(file("ottla topics --list"), None);
        assert_eq!(file("vi server a.properties"), None);
        assert_eq!(file(""), None);
    }
}
