//! Decides which shard starts next.

use std::time::Duration;

use super::ledger::{Ledger, Verdict};
use super::shard::{CAPACITY, Shard};

/// The longest time that a shard is meant to take, once its clients are installed.
pub(super) const SHARD_TIME: Duration = Duration::from_mins(10);

/// After this many rotations, a quick form goes before all older shards.
const QUICK_ROTATIONS: u64 = 3;

/// Sorts failed shards first, then quick forms that are due, then the others by the age of their results.
pub(super) fn sort(shards: &mut [&Shard], ledger: &Ledger, rotation: u64) {
    shards.sort_by_cached_key(|shard| {
        let row = ledger.row(shard);
        let has_result = row.verdict != Verdict::NotRun;
        let is_due = shard.is_quick() && (!has_result || rotation - row.rotation > QUICK_ROTATIONS);
        (row.verdict != Verdict::Failed, !is_due, has_result, row.time)
    });
}

/// Whether a shard is likely to end within the time that is left.
pub(super) fn fits(shard: &Shard, ledger: &Ledger, left: Duration) -> bool {
    let row = ledger.row(shard);
    let expected = match row.verdict {
        Verdict::Passed | Verdict::Failed => Duration::from_secs(row.seconds + row.seconds / 4 + 10),
        Verdict::NotRun => SHARD_TIME / 2,
    };
    expected.min(SHARD_TIME) <= left
}

/// The index of the shard that can start beside the running ones. A light shard does not overtake a heavy one, which might then
/// never find the machine free.
pub(super) fn next(pending: &[&Shard], running: &[&Shard]) -> Option<usize> {
    let load: u32 = running.iter().map(|shard| shard.load).sum();
    let index = pending.iter().position(|shard| !running.iter().any(|other| shard.excludes(other)))?;
    let needs_machine = pending[index].load == CAPACITY;
    (load == 0 || load < CAPACITY && !needs_machine).then_some(index)
}

#[cfg(test)]
mod tests {
    use super::super::ledger::Row;
    use super::super::shard;
    use super::*;

    fn shard(name: &str, load: u32, command: &str) -> Shard {
        shard::parse(&format!("{name}\tdev\t{load}\t{command}")).unwrap().remove(0)
    }

    #[test]
    fn failed_shards_come_first_then_due_quick_forms_then_the_oldest() {
        let rows = [
            ("failed", Verdict::Failed, 8),
            ("quick/due", Verdict::Passed, 5),
            ("interrupted", Verdict::NotRun, 8),
            ("old", Verdict::Passed, 1),
            ("quick/recent", Verdict::Passed, 6),
            ("recent", Verdict::Passed, 7),
        ];
        let mut ledger = Ledger::default();
        for (name, verdict, rotation) in rows {
            ledger.add(Row {
                shard: name.to_owned(),
                verdict,
                rotation,
                time: rotation.to_string(),
                ..Row::default()
            });
        }
        let shards = rows.map(|(name, ..)| shard(name, 1, "sim"));

        let mut sorted: Vec<&Shard> = shards.iter().rev().collect();
        sort(&mut sorted, &ledger, 9);

        assert_eq!(sorted, Vec::from_iter(&shards));
    }

    #[test]
    fn shards_share_the_machine_but_not_a_work_directory() {
        let light = &shard("a", 1, "conformance mqtt");
        let same = &shard("b", 1, "conformance mqtt --quick");
        let other = &shard("c", 1, "conformance rest");
        let heavy = &shard("d", CAPACITY, "chaos");

        assert_eq!(next(&[same, other], &[light]), Some(1));
        assert_eq!(next(&[heavy, other], &[light]), None);
        assert_eq!(next(&[heavy, other], &[]), Some(0));
    }

    #[test]
    fn shard_starts_only_if_its_last_duration_fits() {
        let mut ledger = Ledger::default();
        ledger.add(Row { shard: "a".to_owned(), verdict: Verdict::Passed, seconds: 100, ..Row::default() });
        let fits_in = |seconds| fits(&shard("a", 1, "sim"), &ledger, Duration::from_secs(seconds));

        assert!(fits_in(150) && !fits_in(100));
    }
}
