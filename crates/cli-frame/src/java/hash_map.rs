//! The order of a `java.util.HashMap` that is filled by `computeIfAbsent`, which shows in the output of Kafka's tools.
//! [`ottla_config::java_order`] has the order of other maps.

use ottla_config::java_order::{CAPACITY, hash_code, spread};

/// A map with text keys, in the order of `computeIfAbsent`.
///
/// Java picks a bucket by the low bits of a spread hash. `computeIfAbsent` puts new keys at the front of their bucket.
/// It doubles the buckets whenever it finds the map more than three quarters full, also for a known key; doubling keeps
/// the order within a bucket. (Nine keys in one bucket would become a tree, which takes thousands of keys or an
/// attack.)
#[derive(Clone, Debug)]
pub struct HashMap<T> {
    /// In the order of insertion.
    entries: Vec<(String, T)>,
    buckets: usize,
}

impl<T> Default for HashMap<T> {
    fn default() -> Self {
        Self { entries: Vec::new(), buckets: CAPACITY }
    }
}

impl<T: Default> HashMap<T> {
    /// The value of `key`, a new one if there is none. The search begins with the newest key, since tools often ask for
    /// the same one again.
    pub fn get_or_insert(&mut self, key: String) -> &mut T {
        if self.entries.len() > self.buckets / 4 * 3 {
            self.buckets *= 2;
        }
        let place = match self.entries.iter().rposition(|(known, _)| *known == key) {
            Some(place) => place,
            None => {
                self.entries.push((key, T::default()));
                self.entries.len() - 1
            }
        };
        &mut self.entries[place].1
    }

    /// Keys and values in Java's order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &T)> {
        let bucket = |key: &str| spread(hash_code(key)) as usize & (self.buckets - 1);
        let mut entries: Vec<_> =
            self.entries.iter().rev().map(|(key, value)| (bucket(key), key.as_str(), value)).collect();
        entries.sort_by_key(|(bucket, ..)| *bucket);
        entries.into_iter().map(|(_, key, value)| (key, value))
    }
}

/// The hash of a partition.
pub fn hash_of_partition(topic: &str, partition: i32) -> u32 {
    const PRIME: u32 = 31;
    PRIME.wrapping_mul(PRIME.wrapping_add(partition as u32)).wrapping_add(hash_code(topic))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(keys: &[&str]) -> Vec<String> {
        let mut map = HashMap::<()>::default();
        for key in keys {
            map.get_or_insert((*key).to_owned());
        }
        map.iter().map(|(key, ())| key.to_owned()).collect()
    }

    #[test]
    fn order_is_by_bucket_then_newest_first() {
        assert_eq!(order(&["c", "b", "a"]), ["a", "b", "c"]);
        // The hashes of the two are equal.
        assert_eq!(order(&["BB", "Aa"]), ["Aa", "BB"]);
        assert_eq!(order(&["Aa", "BB"]), ["BB", "Aa"]);
    }

    #[test]
    fn map_grows_on_lookup_when_too_full() {
        // The hash of "p" is 112. With 16 buckets it comes before "a" (97), with 32 buckets after it.
        let thirteen = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "p"];
        assert_eq!(order(&thirteen)[0], "p");
        let again = [&thirteen[..], &["p"]].concat();
        assert_eq!(order(&again)[0], "a");
    }
}
