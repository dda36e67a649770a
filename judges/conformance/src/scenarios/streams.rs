//! The smoke test of Kafka Streams: an application with windows, joins and state, and a driver that knows the expected
//! output. Both the application and the node are killed.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::{LOGGING, Node};

use super::Scenario;
use crate::process::{Followed, execute_ok, follow};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "streams",
    about: "the smoke test of Kafka Streams, at least once and exactly once",
    is_of_our_tools: false,
    run,
};

const POM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/streams/pom.xml");

const GUARANTEES: [&str; 2] = ["at_least_once", "exactly_once_v2"];

/// The settings of each protocol. With the streams protocol (KIP-1071), the timeouts are settings of the node.
const PROTOCOLS: [(&str, &str); 2] =
    [("classic", "session.timeout.ms=10000\n"), ("streams", "group.protocol=streams\n")];

/// The input and output topics of the application.
const TOPICS: [&str; 14] = [
    "echo",
    "data",
    "min",
    "min-suppressed",
    "min-raw",
    "max",
    "sum",
    "sws-raw",
    "sws-suppressed",
    "dif",
    "cnt",
    "avg",
    "wcnt",
    "tagg",
];

/// The driver produces for a minute and a half, and fails if no output arrives for some minutes.
const TIMEOUT: Duration = Duration::from_secs(600);

/// The application prints this every few hundred records. The first kill comes after so many lines.
const PROGRESS_LINES: usize = 10;

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let libs = bed.release().own(&bed.work().join("streams"));
    bed.release().fetch_jars(Path::new(POM), &libs)?;
    for (protocol, settings) in PROTOCOLS {
        for guarantee in GUARANTEES {
            let mut node = bed.fresh(&format!("streams-{protocol}-{guarantee}"))?;
            let name = format!("{protocol} protocol, {guarantee}, with kill -9 of application and node");
            report.check(&name, || {
                let smoke = Smoke::prepare(
                    bed,
                    &node,
                    &format!("{settings}processing.guarantee={guarantee}\n"),
                    &libs,
                )?;
                smoke.run(&mut node)
            });
        }
    }
    Ok(())
}

/// The smoke test with a protocol and a guarantee.
struct Smoke {
    libs: PathBuf,
    settings: PathBuf,
}

impl Smoke {
    fn prepare(bed: &TestBed, node: &Node<'_>, settings_of_case: &str, libs: &Path) -> anyhow::Result<Self> {
        for topic in TOPICS {
            let mut create = bed.tool(bed.subject, "topics")?;
            create.args(["--bootstrap-server", &node.bootstrap(), "--create", "--topic", topic]);
            create.args(["--partitions", "5", "--replication-factor", "1"]);
            execute_ok(create, "")?;
        }
        let settings = node.dir().join("streams.properties");
        let text = format!(
            "bootstrap.servers={}\nacks=all\ncommit.interval.ms=1000\n{settings_of_case}",
            node.bootstrap()
        );
        fs::write(&settings, text).with_context(|| format!("cannot write {}", settings.display()))?;
        Ok(Self { libs: libs.to_owned(), settings })
    }

    /// Kills an application while another one continues, then kills the node. The driver must find the complete output.
    fn run(&self, node: &mut Node<'_>) -> anyhow::Result<()> {
        let mut first = self.start("process", node, "first")?;
        until(&mut first, "REBALANCING -> RUNNING", 1)?;
        let mut driver = self.start("run", node, "driver")?;
        until(&mut first, "processed", PROGRESS_LINES)?;
        first.process.kill()?;
        let mut second = self.start("process", node, "second")?;
        until(&mut second, "processed", PROGRESS_LINES)?;
        node.kill()?;
        node.start()?;
        // The remaining output of the second application fits into the pipe.
        let said = driver.lines.by_ref().collect::<Result<Vec<_>, _>>()?;
        second.process.kill()?;
        driver.process.finish()?;
        let verdict = said.iter().rfind(|line| ["SUCCESS", "FAILURE"].contains(&line.trim()));
        let last = &said[said.len().saturating_sub(20)..];
        ensure!(
            verdict.is_some_and(|verdict| verdict.trim() == "SUCCESS"),
            "the driver says:\n{}",
            last.join("\n")
        );
        Ok(())
    }

    fn start(&self, role: &str, node: &Node<'_>, name: &str) -> anyhow::Result<Followed> {
        let mut java = Command::new("java");
        java.args(["-Xmx400m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
        java.arg(format!("-Dlog4j2.configurationFile={LOGGING}"));
        java.arg(format!("-Djava.io.tmpdir={}", node.dir().display()));
        java.arg("-cp").arg(format!("{}/*", self.libs.display()));
        java.arg("org.apache.kafka.streams.tests.StreamsSmokeTest").arg(&self.settings).arg(role);
        follow(&java, TIMEOUT, &node.dir().join(format!("{name}.log")))
    }
}

/// Reads a program's output until this many lines contain `what`.
fn until(program: &mut Followed, what: &str, lines: usize) -> anyhow::Result<()> {
    let mut seen = 0;
    while seen < lines {
        let line = program.lines.next().with_context(|| format!("it ended before it said {what:?}"))??;
        ensure!(!line.contains("EXCEPTION"), "the application failed: {line}");
        seen += usize::from(line.contains(what));
    }
    Ok(())
}
