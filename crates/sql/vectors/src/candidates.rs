//! Positions in the order of their bounds. Most searches need only the first few, so the others are never sorted.

use std::cmp::Ordering;

const FIRST_BATCH: usize = 256;
const GROWTH: usize = 8;

/// A bound, and the position of its vector.
type Candidate = (f64, usize);

fn compare(one: &Candidate, other: &Candidate) -> Ordering {
    one.0.total_cmp(&other.0).then(one.1.cmp(&other.1))
}

/// Yields the lowest distance that a vector may have, with its position, lowest first.
#[derive(Debug)]
pub struct Candidates {
    bounds: Vec<f64>,
    /// The next ones, highest first.
    batch: Vec<Candidate>,
    batch_size: usize,
    last: Option<Candidate>,
}

impl Candidates {
    pub(crate) const fn new(bounds: Vec<f64>) -> Self {
        Self { bounds, batch: Vec::new(), batch_size: FIRST_BATCH, last: None }
    }

    fn fill_batch(&mut self) {
        let (size, batch) = (self.batch_size, &mut self.batch);
        let mut highest = f64::INFINITY;
        for (position, bound) in self.bounds.iter().copied().enumerate() {
            if bound > highest || self.last.is_some_and(|last| compare(&(bound, position), &last).is_le()) {
                continue;
            }
            batch.push((bound, position));
            if batch.len() == 2 * size {
                highest = batch.select_nth_unstable_by(size - 1, compare).1.0;
                batch.truncate(size);
            }
        }
        batch.sort_unstable_by(compare);
        batch.truncate(size);
        batch.reverse();
        self.batch_size = size.saturating_mul(GROWTH).min(self.bounds.len().max(1));
    }
}

impl Iterator for Candidates {
    type Item = Candidate;

    fn next(&mut self) -> Option<Candidate> {
        if self.batch.is_empty() {
            self.fill_batch();
        }
        self.last = Some(self.batch.pop()?);
        self.last
    }
}
