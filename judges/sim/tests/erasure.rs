//! A short run of the simulator `erasure`, and proof that its checkers find planted bugs.

use ottla_sim::erasure::{Plant, run_round, run_rounds};

#[test]
fn erasure_survives_a_crash_at_each_change_of_the_disk() {
    let stats = run_rounds(1, 12, 2, None).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(stats.crashes > 500 && stats.erased > 50, "{stats:?}");
}

#[test]
fn planted_bugs_are_found() {
    for plant in Plant::ALL {
        assert!(
            (1..=10).any(|seed| run_round(seed, Some(plant)).is_err()),
            "{} went unnoticed",
            plant.name()
        );
    }
}
