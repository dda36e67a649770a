//! All rounds of one product, on one cluster.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use ottla_rival::{Kafka, Machine, Pair, Product};

use crate::cluster::Cluster;
use crate::history::Event;
use crate::install::{Installed, SOURCES};
use crate::load::Load;
use crate::node::Node;
use crate::plan::{self, Round};
use crate::recorder::Recorder;
use crate::round::{Played, Stage};
use crate::{Options, table, verdict};

#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) product: Product,
    pub(crate) rounds: Vec<Played>,
    pub(crate) faults: Vec<String>,
}

pub(crate) fn play(
    options: &Options,
    dir: &Path,
    product: Product,
    rounds: &[Round],
) -> anyhow::Result<Outcome> {
    let installed = Installed::at(&options.work)?;
    let pair = |name: &str, ottla: PathBuf, sources: Option<&Path>| {
        let kafka = Kafka::prepare(&dir.join(name), Some(&installed.jars()), sources)?;
        anyhow::Ok(Pair { kafka, ottla, machine: Machine::Quick })
    };
    let current = pair("java", options.ottla.canonicalize()?, Some(&Path::new(SOURCES).join("java")))?;
    let former = pair("java-former", installed.former(), None)?;
    let first = if plan::has_upgrade(rounds) { &former } else { &current };

    let recorder = Recorder::create(&dir.join("history.txt"))?;
    let mut cluster = Cluster::start(product, first, &installed.clock_library(), dir, options)?;
    let load = Load::start(&mut cluster, &current.kafka, &first.ottla, &installed, &recorder, dir)?;
    let hold = Duration::from_secs(options.hold);
    let mut stage = Stage { load, cluster, recorder, former: &former, current: &current, hold };
    stage.until_progress(&stage.load.measured()).context("before the first blow")?;

    let mut outcome = Outcome { product, rounds: Vec::new(), faults: Vec::new() };
    play_rounds(&mut stage, rounds, &mut outcome);
    let judged =
        stage.load.finish(&mut stage.cluster).and_then(|()| verdict::judge(&mut stage, &outcome.rounds));
    outcome.faults.extend(judged.unwrap_or_else(|error| vec![format!("no verdict: {error:#}")]));
    outcome.faults.append(&mut stage.cluster.crashes);
    for node in &stage.cluster.nodes {
        outcome.faults.extend(node.panics()?);
    }
    print_errors(&stage.recorder);
    for fault in &outcome.faults {
        println!("FAULT of {product}: {fault}");
    }
    if !outcome.faults.is_empty() {
        stage.cluster.nodes.iter_mut().try_for_each(Node::kill)?;
        stage.cluster.nodes.iter().try_for_each(Node::keep_disk)?;
    }
    Ok(outcome)
}

/// Plays until the cluster or a client does not recover from a round.
fn play_rounds(stage: &mut Stage<'_>, rounds: &[Round], outcome: &mut Outcome) {
    println!(
        "round, blow, victim (* the controller), seconds of blow and recovery: the figures of the table"
    );
    for (number, round) in (1..).zip(rounds) {
        stage.recorder.note(&format!("round {number}"));
        let played = stage.play(*round);
        let place = format!("round {number}, {}", round.blow);
        outcome.faults.extend(stage.cluster.crashes.drain(..).map(|crash| format!("{place}: {crash}")));
        match played {
            Ok(played) => {
                let window = played.window;
                println!(
                    "{number:>3} {:<12} {}{} {:>4.1} {:>4.1}: {}",
                    round.blow,
                    played.victim,
                    if round.places[0] == 0 { '*' } else { ' ' },
                    (window.healed - window.struck).as_secs_f64(),
                    (window.recovered - window.healed).as_secs_f64(),
                    table::cells(&[&played]).join(" | ")
                );
                outcome.rounds.push(played);
            }
            Err(error) => return outcome.faults.push(format!("{place}: {error:#}")),
        }
    }
}

/// Prints how many errors reached each application, and the first.
fn print_errors(recorder: &Recorder) {
    recorder.since(Duration::ZERO, |events| {
        let mut errors = BTreeMap::new();
        for (_, event) in events {
            if let Event::Error { client, text } = event {
                errors.entry(client).or_insert((0, text)).0 += 1;
            }
        }
        for (client, (count, first)) in errors {
            println!("{client} saw {count} errors, first: {first}");
        }
    });
}
