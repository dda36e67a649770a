//! A short run of the simulator `remote`, and proof that its checkers find planted bugs.

use ottla_sim::remote::{Plant, run_rounds, trace_round};

#[test]
fn no_record_is_lost_and_no_object_left() {
    let stats = run_rounds(1, 20, 2, None).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(stats.copies > 100 && stats.deletions > 20 && stats.crashes > 50, "{stats:?}");
    assert!(stats.remote_reads > 500 && stats.remote_aborted > 50 && stats.remote_starts > 5, "{stats:?}");
    assert!(stats.erasures > 10 && stats.erased_reads > 50, "{stats:?}");
}

#[test]
fn producers_survive_a_power_loss_after_local_retention() {
    assert!(trace_round(707, None).0.is_ok());
}

#[test]
fn planted_bugs_are_found() {
    for plant in Plant::ALL {
        // These need a node that is cut off at the right moment. The search begins where it last ended.
        let first = match plant {
            Plant::StaleLeaderDeletes => 10,
            Plant::YoungTopicSwept => 2147,
            _ => 1,
        };
        let is_found = (first..first + 200).any(|seed| trace_round(seed, Some(plant)).0.is_err());
        assert!(is_found, "{} went unnoticed for 200 rounds", plant.name());
    }
}

#[test]
fn same_seed_repeats_the_run() {
    let first = trace_round(1, None);
    assert_eq!(first, trace_round(1, None));
    assert_ne!(first.1, trace_round(2, None).1);
}
