//! The soak test; see `python/soak_story.py`. `SOAK_MINUTES=120` is the form that a release needs.

use std::env;
use std::time::Duration;

use anyhow::{Context, ensure};

use super::Scenario;
use super::operating::follow_long_story;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "soak",
    about: "three secured nodes give exact results through kills and redeployments, with retention of minutes",
    is_of_our_tools: true,
    run,
};

/// The shortest run in which records expire.
const MINUTES_MIN: u64 = 5;

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let minutes = env::var("SOAK_MINUTES").map_or(Ok(MINUTES_MIN), |text| text.parse());
    let minutes = minutes.context("SOAK_MINUTES must be a whole number")?;
    ensure!(minutes >= MINUTES_MIN, "SOAK_MINUTES must be at least {MINUTES_MIN}");

    let arguments = vec![minutes.to_string().into()];
    follow_long_story(bed, report, "soak", bed.python("soak_story"), arguments, Duration::from_mins(minutes))
}
