//! A node with its services on free ports, and the tools that call it.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

const OTTLA: &str = env!("CARGO_BIN_EXE_ottla");

/// Far longer than any command takes.
pub(crate) const LONG: Duration = Duration::from_secs(300);

const SETTINGS: &[&str] = &[
    "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
    "advertised.listeners=PLAINTEXT://127.0.0.1:0",
    // The only voter never connects to itself.
    "controller.quorum.bootstrap.servers=127.0.0.1:1",
    "ottla.registry.listener=127.0.0.1:0",
    "ottla.sql.listener=127.0.0.1:0",
    "ottla.connect.listener=127.0.0.1:0",
    "ottla.console.listener=",
    "ottla.query.listener=",
    "ottla.rest.listener=",
    "ottla.webhook.listener=",
    "ottla.mqtt.listener=",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    // A busy machine must not fence the broker.
    "broker.session.timeout.ms=600000",
];

pub(crate) struct Node {
    child: Child,
    /// By their titles on the start page.
    addresses: BTreeMap<String, String>,
    directory: TempDir,
}

/// What a tool has printed.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) is_ok: bool,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Node {
    pub(crate) fn start(settings: &[&str]) -> Self {
        let directory = TempDir::new().expect("a directory");
        let mut command = Command::new(OTTLA);
        command.args(["start", "--dir", "data"]).current_dir(directory.path());
        command.args(SETTINGS.iter().chain(settings).flat_map(|setting| ["--override", *setting]));
        let mut child = command.stdout(Stdio::piped()).spawn().expect("it starts");
        let mut addresses = BTreeMap::new();
        // The page is read to its end, so that the node has written it whole.
        for line in BufReader::new(child.stdout.as_mut().expect("a pipe")).lines().map_while(Result::ok) {
            if line.contains("Ctrl-C") {
                break;
            }
            if let Some((title, address)) = line.trim().split_once(' ') {
                addresses.insert(title.to_owned(), address.trim().to_owned());
            }
        }
        Self { child, addresses, directory }
    }

    /// The address of `Clients`, or the URL of `Registry`, `SQL` or `Connect`.
    pub(crate) fn address(&self, title: &str) -> &str {
        self.addresses.get(title).unwrap_or_else(|| panic!("the start page has no {title}"))
    }

    /// Has the node's data. Node and tools run in it.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Runs `ottla` with exactly these words.
    pub(crate) fn call(&self, words: &[&str], input: &str) -> Ended {
        let mut command = Command::new(OTTLA);
        command.args(words).current_dir(self.directory());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("it starts");
        // Fails if the tool ends without reading its input.
        let _ = child.stdin.take().expect("a pipe").write_all(input.as_bytes());
        let (pid, (sender, receiver)) = (Pid::from_child(&child), mpsc::channel());
        thread::spawn(move || sender.send(child.wait_with_output()).is_ok());
        let Ok(output) = receiver.recv_timeout(LONG) else {
            let _ = kill_process(pid, Signal::KILL);
            panic!("{words:?} does not end");
        };
        let output = output.expect("it ends");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ended { is_ok: output.status.success(), out: text(&output.stdout), err: text(&output.stderr) }
    }

    /// Runs a tool that calls the broker.
    pub(crate) fn ask(&self, line: &str, input: &str) -> Ended {
        let line = format!("{line} --bootstrap-server {} --timeout 120s", self.address("Clients"));
        self.call(&Vec::from_iter(line.split(' ')), input)
    }

    /// The output of such a tool, which must succeed.
    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> String {
        self.ask(line, "").succeeded()
    }

    /// Writes a record for each line, which is `KEY=VALUE`.
    #[track_caller]
    pub(crate) fn produce(&self, topic: &str, lines: &str) {
        self.ask(&format!("produce {topic} --key-separator ="), lines).succeeded();
    }

    /// All records in the same form.
    #[track_caller]
    pub(crate) fn consume(&self, topic: &str) -> String {
        self.run(&format!("consume {topic} --raw --key-separator ="))
    }

    /// The field `TOTAL` in the last row of each key, once a query has written a row with the key `last`.
    #[track_caller]
    pub(crate) fn totals_until(&self, topic: &str, last: &str) -> BTreeMap<String, i64> {
        self.run(&format!("consume {topic} --raw --follow --key {last} --count 1"));
        let total = |row: &str| {
            let (key, value) = row.split_once('=')?;
            let value: serde_json::Value = serde_json::from_str(value).ok()?;
            Some((key.to_owned(), value["TOTAL"].as_i64()?))
        };
        self.consume(topic).lines().filter_map(total).collect()
    }

    #[track_caller]
    pub(crate) fn sql(&self, statements: &str) -> String {
        self.call(&["sql", "--server", self.address("SQL"), "-e", statements], "").succeeded()
    }

    /// Registers a JSON Schema for the values of a topic, and makes it the topic's contract.
    #[track_caller]
    pub(crate) fn enforce(&self, topic: &str, schema: &str) {
        std::fs::write(self.directory().join("schema.json"), schema).expect("it is written");
        let (subject, registry) = (format!("{topic}-value"), self.address("Registry"));
        self.call(&["schema", "register", &subject, "schema.json", "--registry", registry], "").succeeded();
        self.run(&format!("configs --alter --topic {topic} --add-config ottla.value.contract=enforce"));
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

impl Ended {
    /// Returns the standard output.
    #[track_caller]
    pub(crate) fn succeeded(self) -> String {
        assert!(self.is_ok, "{}{}", self.out, self.err);
        self.out
    }
}
