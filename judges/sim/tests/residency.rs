//! A short run of the simulator `residency`, and proof that its checkers find planted bugs.

use ottla_sim::residency::{Plant, run_rounds};

#[test]
fn replicas_stay_in_their_regions() {
    let stats = run_rounds(0, 40, 2, None).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(
        stats.refused > 500 && stats.moves > 300 && stats.mended > 40 && stats.too_small > 0,
        "{stats:?}"
    );
}

#[test]
fn planted_bugs_are_found() {
    for (plant, what) in
        [(Plant::RuleLost, "has left its region"), (Plant::RegionsHidden, "refuses the planned")]
    {
        let failure = run_rounds(0, 20, 1, Some(plant)).expect_err(plant.name());
        assert!(failure.what.contains(what), "{} is found by another checker: {failure}", plant.name());
    }
}
