//! A short run of the simulator `share`, and proof that its checkers find planted bugs.

use ottla_sim::share::{Plant, run_rounds, trace_round};

#[test]
fn each_record_is_settled_or_reaches_the_delivery_limit() {
    let stats = run_rounds(1, 300, 2, None).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(stats.settled > 1000 && stats.given_up > 10 && stats.refused > 100, "{stats:?}");
    assert!(stats.leaders > 1000 && stats.failed_writes > 100 && stats.reloads > 100, "{stats:?}");
    assert!(stats.cuts > 50 && stats.dead_letters > 1000 && stats.delayed > 1000, "{stats:?}");
}

#[test]
fn planted_bugs_are_found() {
    for plant in Plant::ALL {
        let found = run_rounds(1, 500, 2, Some(plant));
        assert!(found.is_err(), "{} went unnoticed: {found:?}", plant.name());
    }
}

#[test]
fn same_seed_repeats_the_run() {
    assert_eq!(trace_round(7, None), trace_round(7, None));
    assert_ne!(trace_round(7, None).1, trace_round(8, None).1);
}
