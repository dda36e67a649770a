//! Quantiles of recent numbers.

use std::time::Duration;

/// The buckets between a power of two and the next: a quantile is off by at most an eighth.
const PARTS: usize = 8;
const PART_BITS: u32 = PARTS.trailing_zeros();
const BUCKETS: usize = (64 - PART_BITS as usize + 1) * PARTS;

/// Quantiles cover the current window of this length and the one before it.
const WINDOW: Duration = Duration::from_secs(60);

/// The exported quantiles, each spelled as Prometheus 3 writes the number: it does not keep another spelling.
pub(crate) const QUANTILES: [(&str, f64); 6] =
    [("0.5", 0.5), ("0.75", 0.75), ("0.95", 0.95), ("0.98", 0.98), ("0.99", 0.99), ("0.999", 0.999)];

/// Counts the numbers of the last minute or two by their size.
#[derive(Debug, Default)]
pub(crate) struct RecentHistogram {
    /// The current window and the one before it, at the places of [`index_of`].
    windows: [Window; 2],
    count: u64,
}

#[derive(Debug, Default)]
struct Window {
    /// Counted from the node's start.
    number: u64,
    /// By bucket, up to that of the largest number: most are small.
    counts: Vec<u32>,
}

impl RecentHistogram {
    /// Adds a number. `now` is the time since the node's start.
    pub(crate) fn add(&mut self, now: Duration, number: u64) {
        self.count += 1;
        let current = window_at(now);
        let window = &mut self.windows[index_of(current)];
        window.advance_to(current);
        if window.number == current {
            window.add(bucket(number), 1);
        }
    }

    /// Adds the numbers of another histogram.
    pub(crate) fn merge(&mut self, other: &Self) {
        self.count += other.count;
        for (window, other) in self.windows.iter_mut().zip(&other.windows) {
            // Windows at the same place are the same one, or the older of them is outdated.
            window.advance_to(other.number);
            if window.number == other.number {
                (0..).zip(&other.counts).for_each(|(bucket, count)| window.add(bucket, *count));
            }
        }
    }

    /// How many numbers were ever added.
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// The recent quantiles, in the order of [`QUANTILES`]; zeros if there are no numbers.
    pub(crate) fn quantiles(&self, now: Duration) -> [u64; QUANTILES.len()] {
        let mut counts = [0_u64; BUCKETS];
        for window in self.windows.iter().filter(|window| window.number + 1 >= window_at(now)) {
            counts.iter_mut().zip(&window.counts).for_each(|(sum, count)| *sum += u64::from(*count));
        }
        let total: u64 = counts.iter().sum();
        QUANTILES.map(|(_, quantile)| {
            let rank = (quantile * total as f64).ceil() as u64;
            let mut seen = 0;
            let found = counts.iter().position(|count| {
                seen += count;
                total > 0 && seen >= rank
            });
            found.map_or(0, smallest_of)
        })
    }
}

impl Window {
    /// Empties it if it is older than the window with this number.
    fn advance_to(&mut self, number: u64) {
        if self.number < number {
            self.number = number;
            self.counts.clear();
        }
    }

    fn add(&mut self, bucket: usize, count: u32) {
        if self.counts.len() <= bucket {
            self.counts.resize(bucket + 1, 0);
        }
        self.counts[bucket] += count;
    }
}

fn window_at(now: Duration) -> u64 {
    now.as_secs() / WINDOW.as_secs()
}

fn index_of(window: u64) -> usize {
    usize::from(window % 2 == 1)
}

/// The bucket of a number: small numbers have one each, larger ones share it with those near them.
fn bucket(number: u64) -> usize {
    if number < PARTS as u64 {
        return number as usize;
    }
    let power = number.ilog2() - PART_BITS;
    (power as usize + 1) * PARTS + (number >> power) as usize - PARTS
}

/// The smallest number of a bucket.
fn smallest_of(bucket: usize) -> u64 {
    if bucket < PARTS {
        return bucket as u64;
    }
    let (power, part) = (bucket / PARTS - 1, bucket % PARTS);
    ((PARTS + part) as u64) << power
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn buckets_start_at_or_below_their_numbers() {
        for number in (0..200).chain([1 << 20, (1 << 40) + 12345, u64::MAX]) {
            let smallest = smallest_of(bucket(number));
            assert!(smallest <= number && number - smallest <= number / 8, "{number}: {smallest}");
        }
        assert!(bucket(u64::MAX) < BUCKETS);
    }

    #[test]
    fn quantiles_are_spelled_as_numbers() {
        assert!(QUANTILES.iter().all(|(name, number)| *name == number.to_string()));
    }

    #[test]
    fn quantiles_of_one_to_a_hundred() {
        let mut histogram = RecentHistogram::default();
        (1..=100).for_each(|number| histogram.add(SECOND, number));
        assert_eq!(histogram.quantiles(SECOND), [48, 72, 88, 96, 96, 96]);
        assert_eq!(histogram.count(), 100);
    }

    #[test]
    fn old_numbers_are_forgotten() {
        let mut histogram = RecentHistogram::default();
        histogram.add(SECOND, 7);
        assert_eq!(histogram.quantiles(61 * SECOND)[0], 7);
        assert_eq!(histogram.quantiles(121 * SECOND)[0], 0);
        histogram.add(122 * SECOND, 3);
        assert_eq!(histogram.quantiles(1000 * SECOND)[0], 0);
        assert_eq!(histogram.count(), 2);
    }

    #[test]
    fn merged_histograms_count_recent_numbers() {
        let [mut all, mut idle, mut busy] = std::array::from_fn(|_| RecentHistogram::default());
        idle.add(SECOND, 1000);
        busy.add(121 * SECOND, 5);
        busy.add(181 * SECOND, 7);
        [&busy, &idle, &busy].into_iter().for_each(|histogram| all.merge(histogram));
        assert_eq!(all.count(), 5);
        assert_eq!(all.quantiles(181 * SECOND), [5, 7, 7, 7, 7, 7]);
        assert_eq!(all.quantiles(241 * SECOND), [7; 6], "the first window is outdated");
    }
}
