//! Builds and runs our Go program, whose commands are clients made with franz-go. `go/main.go` lists them.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_rival::files::see;
use ottla_rival::process::{Followed, execute, follow_with_input};
use ottla_rival::{Node, run};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/go");

/// How long a cluster may take for a change.
pub(crate) const PATIENCE: Duration = Duration::from_secs(900);

/// How long a client may run in the background.
pub(crate) const LIFETIME: Duration = Duration::from_secs(4 * 3600);

/// Settings by which a node removes a deleted topic's files within a second, and not in the next measurement.
pub(crate) const QUICK_DELETION: [(&str, &str); 2] =
    [("log.segment.delete.delay.ms", "500"), ("log.initial.task.delay.ms", "500")];

/// The program, and the flags that all its commands get.
#[derive(Debug, Clone)]
pub(crate) struct Clients {
    program: PathBuf,
    flags: Vec<String>,
    /// The command through which it runs, if any.
    pub(crate) launcher: Vec<String>,
}

impl Clients {
    /// Builds the program in `work`. Go rebuilds only what has changed.
    pub(crate) fn build(work: &Path) -> anyhow::Result<Self> {
        let program = work.join("go-clients");
        run(Command::new("go").args(["build", "-o"]).arg(&program).current_dir(SOURCES))?;
        Ok(Self { program, flags: Vec::new(), launcher: Vec::new() })
    }

    /// The same with one more flag.
    pub(crate) fn with(&self, name: &str, value: impl ToString) -> Self {
        let mut clients = self.clone();
        clients.flags.push(format!("-{name}={}", value.to_string()));
        clients
    }

    /// The same for these running nodes.
    pub(crate) fn of(&self, nodes: &[Node<'_>]) -> anyhow::Result<Self> {
        let addresses: Vec<String> = nodes.iter().map(Node::bootstrap).collect();
        let pids: anyhow::Result<Vec<String>> =
            nodes.iter().map(|node| Ok(node.server()?.pid().to_string())).collect();
        Ok(self.with("bootstrap", addresses.join(",")).with("pids", pids?.join(",")))
    }

    /// Runs a command to its end.
    pub(crate) fn run(&self, name: &str) -> anyhow::Result<Report> {
        Ok(Report(execute(self.command(name), "", PATIENCE)?.ok()?.stdout))
    }

    /// Starts a command that runs for long, and returns when it is ready.
    pub(crate) fn start(&self, name: &str) -> anyhow::Result<Client> {
        Client::start(&self.command(name), self.program.with_file_name(format!("go-{name}.log")))
    }

    fn command(&self, name: &str) -> Command {
        let mut command = Command::new("env");
        command.args(&self.launcher).arg(&self.program).arg(name).args(&self.flags);
        command
    }
}

/// A running command. It ends when dropped.
#[derive(Debug)]
pub(crate) struct Client {
    output: Followed,
    input: ChildStdin,
    log: PathBuf,
}

impl Client {
    /// Starts a program that answers lines of its input with reports, and returns when it is ready.
    pub(crate) fn start(command: &Command, log: PathBuf) -> anyhow::Result<Self> {
        let (output, input) = follow_with_input(command, LIFETIME, &log)?;
        let mut client = Self { output, input, log };
        client.report()?;
        Ok(client)
    }

    /// Has it measure the next seconds, or take that many steps.
    pub(crate) fn window(&mut self, seconds: u64) -> anyhow::Result<Report> {
        self.send(&seconds.to_string())?;
        self.report()
    }

    /// Has the command `bystanders` measure while `action` runs.
    pub(crate) fn during<T>(
        &mut self,
        action: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<(Report, T)> {
        self.send("start")?;
        let result = action()?;
        self.send("stop")?;
        Ok((self.report()?, result))
    }

    fn send(&mut self, line: &str) -> anyhow::Result<()> {
        writeln!(self.input, "{line}").with_context(|| self.ended())
    }

    fn report(&mut self) -> anyhow::Result<Report> {
        Ok(Report(self.output.lines.next().with_context(|| self.ended())??))
    }

    fn ended(&self) -> String {
        format!("a client has ended, {}", see(&self.log))
    }
}

/// What a command has printed: pairs of `NAME=NUMBER`.
#[derive(Debug)]
pub(crate) struct Report(String);

impl Report {
    pub(crate) fn number(&self, name: &str) -> anyhow::Result<f64> {
        let value = self.0.split_whitespace().find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        Ok(value.with_context(|| format!("no {name} in {:?}", self.0))?.parse()?)
    }
}

/// Waits until these log directories together have `count` partitions of `topic` or of `topic-N`. Those whose files
/// are still to be removed count as well.
pub(crate) fn until_stored(dirs: &[PathBuf], topic: &str, count: usize) -> anyhow::Result<()> {
    let (begin, prefix) = (Instant::now(), format!("{topic}-"));
    loop {
        let mut found = 0;
        for dir in dirs {
            for entry in fs::read_dir(dir)? {
                found += usize::from(entry?.file_name().as_encoded_bytes().starts_with(prefix.as_bytes()));
            }
        }
        if found == count {
            return Ok(());
        }
        ensure!(
            begin.elapsed() < PATIENCE,
            "{dirs:?} have {found} partitions of {topic} after {PATIENCE:?}, and should have {count}"
        );
        thread::sleep(Duration::from_millis(200));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_is_found_by_its_whole_name() {
        let report = Report("worst_p50=9 p500=7 p50=1.5\n".to_owned());
        assert_eq!(report.number("p50").unwrap(), 1.5);
        assert!(report.number("p99").is_err());
    }
}
