//! A short run of the simulator `cluster`, and proof that its checkers find planted bugs.

use ottla_sim::cluster::{Plant, run_rounds, trace_round};

#[test]
fn quorum_survives_faults() {
    let stats = run_rounds(1, 10, 2, None).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(stats.leaders > 20 && stats.acknowledged > 1000 && stats.messages > 10_000, "{stats:?}");
    assert!(stats.kills > 10 && stats.power_losses > 10 && stats.cuts > 10, "{stats:?}");
    assert!(stats.truncations > 0 && stats.snapshots > 0 && stats.wipes > 0, "{stats:?}");
}

/// The first seeds that show each bug. If the simulator changes, find others with `cargo xtask sim cluster --plant
/// NAME`.
#[test]
fn planted_bugs_are_found() {
    let seeds = [
        (Plant::VoteForgotten, 275),
        (Plant::EpochResumed, 7),
        (Plant::SyncSkipped, 1),
        (Plant::AnsweredTooSoon, 1),
    ];
    assert_eq!(seeds.map(|(plant, _)| plant), Plant::ALL);
    for (plant, seed) in seeds {
        let found = run_rounds(seed, 1, 1, Some(plant));
        assert!(found.is_err(), "{} went unnoticed: {found:?}", plant.name());
        let without = run_rounds(seed, 1, 1, None);
        assert!(without.is_ok(), "seed {seed} fails without a bug: {without:?}");
    }
}

#[test]
fn same_seed_repeats_the_run() {
    assert_eq!(trace_round(7, None), trace_round(7, None));
    assert_ne!(trace_round(7, None).1, trace_round(8, None).1);
}
