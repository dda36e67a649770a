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

#[test]
fn rare_histories_end_equal() {
    let seeds = [
        (17, "an abort marker is lost with its index"),
        (288, "the producers are replayed through an index that points behind its log"),
        (769, "a restored replica has missed a tombstone"),
        (794, "a segment is removed before its flush"),
        (1463, "the leader ends with a hole whose records a follower does not know to be committed"),
        (1787, "a broker is killed after its log start has passed a hole"),
        (1795, "the leader has lost an epoch that a follower knows"),
        (5_002_676, "the power fails after a repair has created a removed active segment again"),
        (5_005_684, "a flipped bit makes an offset in the last segment negative"),
        (5_008_154, "a follower ends with a hole, and has lost the epoch that began in it"),
        (71_001_502, "a hole lies in a transaction whose abort is missing from the index of a later segment"),
        (71_003_093, "a follower has missed the compacted start of an epoch, which its source still has"),
        (71_006_029, "a restored replica catches up from two leaders that have compacted differently"),
        (71_007_046, "a bit flips in the epoch of a batch that begins an epoch, which is not stored yet"),
        (71_011_306, "a segment of a compacted log is removed with its indexes before its flush"),
        (72_009_461, "a segment of a compacted log is cut between two batches before its flush"),
        (72_013_321, "such a segment is emptied while the last one is cut"),
        (73_003_427, "a lost marker leaves one offset for two open transactions"),
        (73_024_460, "the last batch of an epoch is corrupt, and no segment was rolled in the next one"),
        (73_027_842, "a truncation rebuilds the producers from corrupt markers"),
        (962_463_888, "the power fails while a repair writes a transaction index"),
        (962_464_477, "the log of a follower ends within a placeholder of its leader"),
        (962_465_687, "the first segment is removed with its indexes before its flush"),
    ];
    for (seed, history) in seeds {
        run_round(seed, None).unwrap_or_else(|failure| panic!("{history}: {failure}"));
    }
}
