//! What operators do, on machines that are namespaces. Each scenario is a story in Python, which prints the name of each
//! step and then its outcome.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::Product;

use super::{Scenario, container};
use crate::clients::own_or_from_conda;
use crate::process::follow;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const JOINING: Scenario = Scenario {
    name: "joining",
    about: "ottla join for new and wiped machines, with TLS and logins; ready-to-stop and unregister",
    is_of_our_tools: false,
    run: |bed, report| tell(bed, report, "joining", || Ok(Vec::new())),
};

pub(super) const KUBERNETES: Scenario = Scenario {
    name: "kubernetes",
    about: "the Helm chart against Kubernetes' schemas; its pods, and one of Strimzi, played in namespaces",
    is_of_our_tools: false,
    run: |bed, report| tell(bed, report, "helm_chart", || Ok(vec![helm(bed)?, container::assemble(bed)?])),
};

pub(super) const RECOVERING: Scenario = Scenario {
    name: "recovering",
    about: "ottla recover: one survivor becomes the quorum, a lost node returns, and the tiers come back from their store",
    is_of_our_tools: false,
    run: |bed, report| tell(bed, report, "recovering", || Ok(kafka_server(bed))),
};

pub(super) const STANDBY_CONNECTORS: Scenario = Scenario {
    name: "standby-connectors",
    about: "a standby cluster runs the connectors that a mirror has copied only after the promotion",
    is_of_our_tools: true,
    run: |bed, report| tell(bed, report, "standby_connectors", || Ok(Vec::new())),
};

const TIMEOUT: Duration = Duration::from_secs(900);

pub(super) fn tell(
    bed: &TestBed,
    report: &mut Report,
    story: &str,
    further_arguments: impl FnOnce() -> anyhow::Result<Vec<PathBuf>>,
) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        // It has none of these commands.
        return Ok(());
    }
    follow_story(bed, report, story, bed.python(story), further_arguments()?)
}

/// Runs the program of a story, and reports its steps.
pub(super) fn follow_story(
    bed: &TestBed,
    report: &mut Report,
    story: &str,
    program: Command,
    further_arguments: Vec<PathBuf>,
) -> anyhow::Result<()> {
    follow_long_story(bed, report, story, program, further_arguments, Duration::ZERO)
}

/// The same for a story that spends `extra` time on purpose.
pub(super) fn follow_long_story(
    bed: &TestBed,
    report: &mut Report,
    story: &str,
    mut program: Command,
    further_arguments: Vec<PathBuf>,
    extra: Duration,
) -> anyhow::Result<()> {
    program.arg(bed.work().join(story)).arg(&bed.pair.ottla).arg(bed.pick("full", "quick"));
    program.args(further_arguments);
    let errors = bed.work().join(format!("{story}.log"));
    let mut told = follow(&program, TIMEOUT + extra, &errors)?;
    while let Some(step) = told.lines.next() {
        report.check(&step?, || {
            let outcome = told.lines.next().context("the story has ended")??;
            let rest = told.lines.by_ref().map_while(Result::ok);
            ensure!(outcome == "ok", "{outcome}\n{}", rest.collect::<Vec<_>>().join("\n"));
            Ok(())
        });
    }
    told.process.finish().with_context(|| fs::read_to_string(errors).unwrap_or_default())
}

fn helm(bed: &TestBed) -> anyhow::Result<PathBuf> {
    own_or_from_conda(bed.work(), "helm", "kubernetes-helm=4")
}

/// The command that starts Apache Kafka, without its file.
pub(super) fn kafka_server(bed: &TestBed) -> Vec<PathBuf> {
    let server = bed.pair.server(Product::Kafka, Path::new(""));
    let words = [server.get_program()].into_iter().chain(server.get_args());
    words.filter(|word| !word.is_empty()).map(PathBuf::from).collect()
}
