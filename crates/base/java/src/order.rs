//! The iteration order of Java's hash maps and sets, where it is visible in Kafka.

/// Default number of buckets.
pub const CAPACITY: usize = 16;

/// Sorts entries with distinct keys, given in the order of insertion, into the iteration order of the map.
///
/// `capacity` is the map's initial capacity, 16 by default.
/// `hash` is Java's hash of an entry's key.
pub fn sort_as_map<T>(entries: &mut [T], capacity: usize, hash: impl Fn(&T) -> u32) {
    let mut buckets = capacity.max(1).next_power_of_two();
    while entries.len() > buckets * 3 / 4 {
        buckets *= 2;
    }
    entries.sort_by_key(|entry| spread(hash(entry)) as usize & (buckets - 1));
}

/// Sorts entries into the iteration order of a copy of a map; they are given in the order of the original.
pub fn sort_as_copied_map<T>(entries: &mut [T], hash: impl Fn(&T) -> u32) {
    let capacity = entries.len() * 4 / 3 + 1;
    sort_as_map(entries, capacity, hash);
}

/// The bits of a hash that choose the bucket.
pub const fn spread(hash: u32) -> u32 {
    hash ^ (hash >> 16)
}

/// Java's hash of a string.
pub fn hash_code(text: &str) -> u32 {
    text.encode_utf16().fold(0, |hash: u32, unit| hash.wrapping_mul(31).wrapping_add(u32::from(unit)))
}
