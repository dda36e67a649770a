//! Random numbers that spread the load of many clients.

use std::hash::{BuildHasher, Hasher, RandomState};

/// A random number, good enough to spread the clients' retries.
pub(crate) fn random() -> u64 {
    RandomState::new().build_hasher().finish()
}

/// The items in random order.
pub(crate) fn shuffled<T>(mut items: Vec<T>) -> Vec<T> {
    let mut random = random();
    for last in (1..items.len()).rev() {
        items.swap(last, (random % (last as u64 + 1)) as usize);
        random = random.rotate_right(7).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
    items
}
