//! A short run of the simulator `repair`, and proof that its checkers find planted bugs.

use ottla_sim::repair::{Plant, run_round, run_rounds};

#[test]
fn damaged_replicas_end_equal_or_report_the_loss() {
    let stats = run_rounds(1, 40, 2, None).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(stats.repairs > 20 && stats.lost_batches > 0 && stats.power_losses > 5, "{stats:?}");
}

#[test]
fn planted_bugs_are_found() {
    for plant in Plant::ALL {
        assert!(
            (1..=100).any(|seed| run_round(seed, Some(plant)).is_err()),
            "{} went unnoticed",
            plant.name()
        );
    }
}
