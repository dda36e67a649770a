//! The metrics of share groups.

use ottla_wire::KafkaString;

use super::exposition::{Exposition, Labels};
use super::table::shares::{DEAD_LETTER_ATTEMPTS, DEAD_LETTER_FAILURES, DEAD_LETTERS, DEAD_LETTERS_BLOCKED};
use crate::share::{DeadLetterCounts, SharePartitionManager};

pub(super) fn encode(out: &mut Exposition, shares: &SharePartitionManager) {
    let (counts, blocked) = (shares.dead_letters.counts(), shares.dead_letters_blocked());
    let of = |group: &KafkaString| -> Labels { vec![("group", group.to_string())] };
    let each = |count: fn(&DeadLetterCounts) -> u64| {
        counts.iter().map(move |(group, counts)| (of(group), count(counts)))
    };
    out.counters(&DEAD_LETTERS, each(|counts| counts.letters));
    out.counters(&DEAD_LETTER_ATTEMPTS, each(|counts| counts.attempts));
    out.counters(&DEAD_LETTER_FAILURES, each(|counts| counts.failures));
    let blocked = counts.keys().map(|group| (of(group), blocked.get(group).copied().unwrap_or(0) as f64));
    out.gauges(&DEAD_LETTERS_BLOCKED, blocked);
}
