//! Searches, training sets and predictions in SQL. The story is in `python/features`.

use std::path::Path;
use std::process::Command;

use ottla_rival::Product;

use super::Scenario;
use super::operating::follow_story;
use crate::clients;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "features",
    about: "searches as numpy's, joins as of a time as pandas', and predictions as scikit-learn's, on two servers",
    is_of_our_tools: true,
    run,
};

const PYTHON: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python");

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        return Ok(());
    }
    let programs = Path::new(PYTHON).join(SCENARIO.name);
    let python = clients::virtual_environment(
        &bed.work().join("features-venv"),
        &programs.join("requirements.txt"),
        &[],
    )?;
    let mut program = Command::new(python);
    program.arg(programs.join("main.py")).env("PYTHONPATH", PYTHON);
    follow_story(bed, report, SCENARIO.name, program, Vec::new())
}
