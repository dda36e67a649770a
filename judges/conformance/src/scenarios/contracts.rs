//! Contracts of topics, as each kind of producer meets them. The story is in `python/contracts`.

use std::path::PathBuf;

use ottla_rival::Product;

use super::Scenario;
use super::operating::follow_story;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "contracts",
    about: "each kind of producer learns why its record is refused, and verdicts equal those of the formats' libraries",
    is_of_our_tools: true,
    run,
};

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        return Ok(());
    }
    let mut program = bed.python("contracts/main");
    program.env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/python"));
    let java = bed.java("Contracts");
    program.envs(java.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let words = std::iter::once(java.get_program()).chain(java.get_args()).map(PathBuf::from).collect();
    follow_story(bed, report, SCENARIO.name, program, words)
}
