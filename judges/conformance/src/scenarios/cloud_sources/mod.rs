//! Google Pub/Sub and Salesforce, against mocks that refuse calls, let tokens expire and lose answers, while the node is killed.
//!
//! The long form has more kills, and asks programs that others wrote: Google's emulator, Google's sink, and a client of Salesforce.

mod emulator;
mod java_sink;
pub(super) mod mock;
mod pubsub;
mod salesforce;

use std::process::Command;

use anyhow::{Context, ensure};
use ottla_rival::Product;
use serde_json::Value;

use self::mock::Mock;
use super::Scenario;
use super::connectors::Node;
use crate::process::{execute_ok, until};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "cloud-sources",
    about: "Google Pub/Sub and Salesforce as mocks: nothing is lost over kill -9, 429, 5xx and expired tokens",
    is_of_our_tools: true,
    run,
};

/// So many records the sink gets in each round.
const RECORDS: usize = 1500;

/// A node with the mocks.
struct Site<'a> {
    bed: &'a TestBed,
    node: Node<'a>,
    mock: Mock,
}

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        return Ok(());
    }
    let node = Node::start_named(bed, SCENARIO.name, &["ottla.mqtt.listener="])?;
    let mut site = Site { bed, mock: Mock::start(bed, node.dir())?, node };
    let rounds = bed.pick(10, 1);
    let name = format!("five connectors run on through each fault, and {rounds} times kill -9");
    if !report.check(&name, || site.endure(rounds)) {
        return Ok(());
    }
    report
        .check("Pub/Sub source: each message once, in the order of its key", || pubsub::check_source(&site));
    report.check("Pub/Sub sink: each record, in the order of its key", || {
        pubsub::check_sink(&site, rounds * RECORDS)
    });
    report.check("Salesforce: each change event and platform event once, in order", || {
        salesforce::check_events(&site)
    });
    report.check("Salesforce: the topics have the org's rows", || salesforce::check_rows(&site));
    if !bed.quick {
        report.check("Salesforce: another client reads the mock's events as we do", || {
            salesforce::check_mock(&site)
        });
    }
    report.check("Salesforce: a new field, a dropped one, and an overflow", || {
        salesforce::check_reshaping(&site)
    });
    report.check("Salesforce: lost events stop the tasks until settings allow a gap", || {
        salesforce::check_gap(&site)
    });
    report.check("Salesforce: wrong settings and used-up requests are explained", || {
        salesforce::check_mistakes(&site)
    });
    report.check("Pub/Sub: wrong settings are explained, and refused records are dead letters", || {
        pubsub::check_mistakes(&site)
    });
    if !bed.quick {
        report.check("Salesforce: jdbc keeps a table of PostgreSQL equal", || salesforce::check_table(&site));
        report.check("Pub/Sub: records go through Google's emulator and back, with kill -9", || {
            emulator::check(&mut site)
        });
        report.check("Pub/Sub: our sink publishes what Google's does", || java_sink::check(&mut site));
    }
    Ok(())
}

impl Site<'_> {
    fn endure(&mut self, rounds: usize) -> anyhow::Result<()> {
        pubsub::create(self)?;
        salesforce::create(self)?;
        self.mock.order("start")?;
        for round in 0..rounds {
            self.mock.order("trouble")?;
            self.produce("out", &pubsub::records(round * RECORDS..(round + 1) * RECORDS))?;
            let mut left = Value::Null;
            let struck = until(|| {
                left = self.mock.order("faults")?;
                Ok(left.as_array().is_some_and(Vec::is_empty))
            });
            struck.with_context(|| format!("faults are left for {left}"))?;
            // The node dies when Kafka has messages that Pub/Sub will send again, and the first time amid Salesforce's load.
            self.mock.order("hold")?;
            until(|| Ok(self.mock.order("subscription")?["held"] != 0))?;
            self.node.kill()?;
            self.mock.order("release")?;
            self.mock.order("finishLoad")?;
            self.node.start_again()?;
        }
        self.mock.order("stop").map(drop)
    }

    /// Runs `ottla connector` with words that have no spaces, and returns all that it prints.
    fn connector(&self, words: &str) -> anyhow::Result<String> {
        let output = self.node.connectors.run(&words.split_whitespace().collect::<Vec<_>>())?;
        Ok(output.stdout + &output.stderr)
    }

    fn create(&self, name: &str, words: &str) -> anyhow::Result<()> {
        self.node.connectors.create(name, &words.split_whitespace().collect::<Vec<_>>())
    }

    /// Fails unless `validate` says this about the settings.
    fn explains(&self, words: &str, cause: &str) -> anyhow::Result<()> {
        let said = self.connector(&format!("validate trial {words}"))?;
        ensure!(said.contains(cause), "{cause:?} is not in {said:?}");
        Ok(())
    }

    fn until_status_has(&self, name: &str, text: &str) -> anyhow::Result<()> {
        eventually(|| {
            let status = self.connector(&format!("status {name}"))?;
            ensure!(status.contains(text), "{text:?} is not in {status:?}");
            Ok(())
        })
    }

    /// Writes lines of the form `KEY:VALUE`.
    fn produce(&self, topic: &str, lines: &str) -> anyhow::Result<()> {
        execute_ok(self.ottla(&["topics", "--create", "--if-not-exists", "--topic", topic]), "")?;
        execute_ok(self.ottla(&["produce", topic, "-K", ":"]), lines).map(drop)
    }

    /// The committed records as pairs of key and value. Both are text, or null.
    fn consume(&self, topic: &str) -> anyhow::Result<Vec<(Value, Value)>> {
        let lines = execute_ok(self.ottla(&["consume", topic, "--json"]), "")?.stdout;
        let pair = |line| {
            serde_json::from_str::<Value>(line)
                .map(|mut record| (record["key"].take(), record["value"].take()))
        };
        Ok(lines.lines().map(pair).collect::<Result<_, _>>()?)
    }

    fn ottla(&self, words: &[&str]) -> Command {
        let mut ottla = Command::new(&self.bed.pair.ottla);
        ottla.args(words).args(["-b", &self.node.bootstrap()]);
        ottla
    }
}

/// Repeats a check until it passes, and otherwise returns its last error.
fn eventually(mut check: impl FnMut() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let mut last = Ok(());
    let waited = until(|| {
        last = check();
        Ok(last.is_ok())
    });
    last.and(waited)
}
