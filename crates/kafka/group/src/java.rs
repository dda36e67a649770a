//! The iteration order of Java's hash maps.
//!
//! Kafka breaks ties by it, and a coordinator of ours must choose the same.

use std::cmp::Reverse;

use ottla_coordinator::string_hash;
use ottla_wire::{KafkaString, Uuid};

/// The position of a string in the iteration of a `HashMap` with this many entries: the index of its bucket.
pub(crate) fn hash_map_bucket(text: &str, entries: usize) -> u32 {
    bucket(string_hash(text), entries)
}

/// The same for an id.
pub(crate) fn id_bucket(id: Uuid, entries: usize) -> u32 {
    let number = u128::from_be_bytes(id.0);
    let halves = (number >> 64) as u64 ^ number as u64;
    bucket((halves >> 32) as i32 ^ halves as i32, entries)
}

fn bucket(hash: i32, entries: usize) -> u32 {
    let hash = hash as u32;
    let capacity = (entries as u32 * 4).div_ceil(3).next_power_of_two().max(16);
    (hash ^ hash >> 16) & (capacity - 1)
}

/// The position of a string in the iteration of Kafka's `TimelineHashMap` with this many entries, if it never had more. Within a
/// slot, the last entry comes first; with increasing ids that is the highest.
pub(crate) fn timeline_place(text: &KafkaString, entries: usize) -> (u64, Reverse<&KafkaString>) {
    let capacity = (entries * 3).div_ceil(4).next_power_of_two().max(2);
    let spread = i64::from(string_hash(text)).wrapping_mul(-7_046_029_254_386_353_131) as u64;
    (spread >> (64 - capacity.trailing_zeros()), Reverse(text))
}
