//! The order of Java's hash maps.

use ottla_java::order::{hash_code, sort_as_map};

#[test]
fn hashes_match_javas() {
    assert_eq!(hash_code(""), 0);
    assert_eq!(hash_code("hello"), 99_162_322);
    assert_eq!(hash_code("polygenelubricants"), i32::MIN as u32);
}

#[test]
fn initial_capacity_sets_the_number_of_buckets() {
    let sorted = |capacity: usize, keys: &[&str]| {
        let mut keys: Vec<String> = keys.iter().map(|key| (*key).to_owned()).collect();
        sort_as_map(&mut keys, capacity, |key| hash_code(key));
        keys
    };
    // "d" has the hash 100: the first of four buckets, the fifth of 16.
    assert_eq!(sorted(3, &["a", "b", "d"]), ["d", "a", "b"]);
    assert_eq!(sorted(16, &["a", "b", "d"]), ["a", "b", "d"]);
    // "Aa" and "BB" are in the same bucket and keep their order.
    assert_eq!(sorted(16, &["BB", "Aa"]), ["BB", "Aa"]);
}
