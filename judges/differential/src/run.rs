//! A whole run: starts the nodes, runs the scripts and random requests, and prints the result.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_rival::{Pair, Product};
use ottla_wire::api::{APIS, ApiKey};

use crate::Options;
use crate::cases::{self, Script, random};
use crate::compare::Difference;
use crate::explained::{self, Explained};
use crate::finding::Finding;
use crate::node_pair::{ComparedNode, NodePair};
use crate::peer::Peer;
use crate::play::{Play, Stage};
use crate::report::Report;

/// The default number of random requests, in a full and in a quick run.
const CASES: [u64; 2] = [2000, 300];

/// Scripts that take longer are named, since they slow the whole run down.
const SLOW: Duration = Duration::from_secs(2);

/// Runs what `options` ask for. Returns whether there are only intended differences.
pub(crate) fn run(options: &Options, pair: &Pair, peer: &Path) -> anyhow::Result<bool> {
    for name in &options.only {
        let known = APIS.iter().any(|api| api.key.name() == name);
        ensure!(known, "no API is called {name}; Kafka's names are meant, as Fetch or ListOffsets");
    }
    let start = Instant::now();
    let nodes = [
        ComparedNode::start(pair, Product::Kafka, "kafka")?,
        ComparedNode::start(pair, options.against, &format!("beside-{}", options.against))?,
    ];
    let stage = Stage {
        pair: NodePair { nodes, release: pair.kafka.release },
        peer: Peer::start(peer)?,
        with_texts: options.texts,
        trace: options.trace,
        samples: Vec::new(),
        requests: 0,
    };
    let mut run = Run { options, stage, report: Report::verbose(), plays: 0 };
    let outcome = run.all();
    run.print(start);
    outcome?;
    Ok(run.report.unexplained() == 0 && (options.is_partial() || run.missing().is_empty()))
}

impl Options {
    /// Whether the run is too small to conclude anything from missing differences.
    fn is_partial(&self) -> bool {
        let all = self.only.is_empty() && self.script.is_none() && self.version.is_none();
        !all || self.quick || self.texts || self.against == Product::Kafka
    }

    /// The intended differences. Between two nodes of Apache Kafka there are none.
    fn table(&self) -> &'static [Explained] {
        match self.against {
            Product::Ottla => explained::table(self.kafka),
            Product::Kafka => &[],
        }
    }

    fn wants(&self, api: ApiKey) -> bool {
        self.only.is_empty() || self.only.iter().any(|name| api.name() == name)
    }
}

struct Run<'a, 'b> {
    options: &'a Options,
    stage: Stage<'b>,
    report: Report,
    plays: usize,
}

impl Run<'_, '_> {
    fn all(&mut self) -> anyhow::Result<()> {
        let version = self.stage.pair.versions(ApiKey::Metadata).context("no Metadata is offered")?.last;
        Play::new(&mut self.stage, "warming up", (ApiKey::Metadata, version), 0).warm_up()?;
        for script in cases::all() {
            let named = self.options.script.as_ref().is_none_or(|part| script.name.contains(part.as_str()));
            if named && self.options.wants(script.walks) {
                self.script(script)?;
            }
        }
        self.random()
    }

    /// Runs a script at every version that both nodes support. A quick run tests only the first, the last and the first
    /// flexible version.
    fn script(&mut self, script: &'static Script) -> anyhow::Result<()> {
        let Some(versions) = self.stage.pair.versions(script.walks) else { return Ok(()) };
        let flexible = script.walks.api().map_or(0, |api| api.request.flexible.first);
        for version in versions.iter() {
            let is_edge = [versions.first, flexible, versions.last].contains(&version);
            let is_wanted = self.options.version.is_none_or(|only| only == version);
            if is_wanted && (is_edge || !(self.options.quick || script.at_edges)) {
                self.play(script, version)?;
            }
        }
        Ok(())
    }

    fn play(&mut self, script: &'static Script, version: i16) -> anyhow::Result<()> {
        self.plays += 1;
        if self.options.trace {
            eprintln!("{} ({} v{version})", script.name, script.walks);
        }
        let start = Instant::now();
        let mut play = Play::new(&mut self.stage, script.name, (script.walks, version), self.plays);
        let outcome = (script.run)(&mut play);
        let findings = play.findings;
        if start.elapsed() > SLOW {
            let seconds = start.elapsed().as_secs_f64();
            eprintln!("{} ({} v{version}) took {seconds:.1} s", script.name, script.walks);
        }
        if let Err(error) = &outcome {
            // If the script fails on both nodes in the same way, the script is wrong.
            let difference = Difference::new("to its end", "", format!("{error:#}"));
            let played_at = (script.walks, version);
            let ended = Finding { script: script.name, played_at, api: script.walks, version, difference };
            self.report.take(self.options.table(), vec![ended]);
        }
        self.report.take(self.options.table(), findings);
        self.stage.pair.must_run().with_context(|| format!("after {} v{version}", script.name))
    }

    fn random(&mut self) -> anyhow::Result<()> {
        if self.options.script.is_some() {
            return Ok(());
        }
        let cases = self.options.cases.unwrap_or_else(|| CASES[usize::from(self.options.quick)]);
        let wanted: Vec<ApiKey> =
            APIS.iter().map(|api| api.key).filter(|api| self.options.wants(*api)).collect();
        for case in 0..cases {
            self.plays += 1;
            let findings = random::play(&mut self.stage, &wanted, self.options.seed, case, self.plays)?;
            self.report.take(self.options.table(), findings);
            let seed = self.options.seed;
            self.stage.pair.must_run().with_context(|| format!("after case {case} of seed {seed}"))?;
        }
        Ok(())
    }

    fn missing(&self) -> Vec<&'static Explained> {
        self.report.missing(self.options.table())
    }

    fn print(&self, start: Instant) {
        println!("{}", self.report.print());
        if !self.options.is_partial() {
            for missing in self.missing() {
                println!("explained, but missing: {} {} ({})", missing.api, missing.path, missing.why);
            }
        }
        let Stage { requests, peer, .. } = &self.stage;
        println!(
            "{} plays, {requests} requests, {} kinds of differences, {} explained findings; another codec read {} \
             answers and did not know {}; {:.1} s",
            self.plays,
            self.report.unexplained(),
            self.report.explained(),
            peer.read,
            peer.unknown,
            start.elapsed().as_secs_f64(),
        );
    }
}
