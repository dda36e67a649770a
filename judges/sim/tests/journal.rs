//! A short run of the simulator `journal`, and proof that its checkers find planted bugs.

use ottla_sim::journal::{Plant, run_round, run_rounds};

#[test]
fn acknowledged_records_survive_a_crash_at_each_change_of_the_disk() {
    let stats = run_rounds(1, 2, 2, None).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(stats.crashes > 300 && stats.journaled > stats.synced && stats.restored > 100, "{stats:?}");
}

#[test]
fn planted_bugs_are_found() {
    for plant in Plant::ALL {
        assert!(run_round(1, Some(plant)).is_err(), "{} went unnoticed", plant.name());
    }
}
