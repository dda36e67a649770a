//! A short run of the simulator `balance`, and proof that its checkers find planted bugs.

use ottla_sim::balance::{Plant, run_rounds};

#[test]
fn plans_end_well_despite_faults() {
    let stats = run_rounds(0, 60, 2, None).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(stats.moves > 1000 && stats.dropped > 0 && stats.drained > 0 && stats.even > 0, "{stats:?}");
}

#[test]
fn planted_bugs_are_found() {
    let plants = [
        (Plant::RacksHidden, "gives up a rack"),
        (Plant::DisksHidden, "overfills"),
        (Plant::StaleSurvey, ""),
    ];
    for (plant, what) in plants {
        let failure = run_rounds(0, 200, 1, Some(plant)).expect_err(plant.name());
        assert!(failure.what.contains(what), "{} is found by another checker: {failure}", plant.name());
    }
}
