//! How benchmarks measure and print.

use std::hint::black_box;
use std::time::{Duration, Instant};

/// How much work a run does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scale {
    /// Enough for meaningful figures.
    Full,
    /// Enough to check that the benchmark still works.
    Tiny,
}

/// A run of benchmarks.
#[derive(Debug, Clone, Copy)]
pub struct Session {
    scale: Scale,
}

/// One round, or the median of several.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Measured {
    /// Nanoseconds per operation in that round.
    pub nanos: f64,
    /// Heap allocations per operation, averaged over that round.
    pub allocations: f64,
    /// Nanoseconds per operation in the fastest round and in the slowest.
    pub range: [f64; 2],
}

impl Measured {
    /// One round.
    pub fn new(nanos: f64, allocations: f64) -> Self {
        Self { nanos, allocations, range: [nanos; 2] }
    }

    /// The round in the middle, with the range of all.
    ///
    /// # Panics
    ///
    /// If there are no rounds.
    pub fn median(mut rounds: Vec<Self>) -> Self {
        rounds.sort_by(|a, b| a.nanos.total_cmp(&b.nanos));
        Self { range: [rounds[0].nanos, rounds[rounds.len() - 1].nanos], ..rounds[rounds.len() / 2] }
    }

    /// The range in percent of the median; empty for one round.
    fn deviation(&self) -> String {
        let [fastest, slowest] = self.range.map(|nanos| (nanos / self.nanos - 1.0) * 100.0);
        if fastest < slowest { format!("{fastest:+.0} to {slowest:+.0} %") } else { String::new() }
    }
}

/// Our time and the limit, for the same bytes.
#[derive(Debug, Clone, Copy)]
pub struct Comparison<'a> {
    /// What was measured.
    pub what: &'a str,
    /// Bytes per operation; 0 if their number does not matter.
    pub bytes: usize,
    /// Our time.
    pub ours: Measured,
    /// What the limit is.
    pub limit_is: &'a str,
    /// The limit's time.
    pub limit: Measured,
}

impl Session {
    /// Starts a run of this scale.
    pub fn new(scale: Scale) -> Self {
        Self { scale }
    }

    /// `full`, or `tiny` in tests, for sizes that a benchmark sets itself.
    pub fn pick<T>(&self, full: T, tiny: T) -> T {
        match self.scale {
            Scale::Full => full,
            Scale::Tiny => tiny,
        }
    }

    /// Measures `operation` in rounds of about 50 ms.
    pub fn measure<T>(&self, mut operation: impl FnMut() -> T) -> Measured {
        let rounds = self.pick(9, 1);
        let round_time = self.pick(Duration::from_millis(50), Duration::ZERO);
        let repeats = repeats_for(round_time, &mut operation);
        Measured::median((0..rounds).map(|_| round(repeats, &mut operation)).collect())
    }

    /// Prints a line with our time and the limit, each with its range, and their ratio.
    pub fn print(&self, comparison: &Comparison<'_>) {
        let Comparison { what, bytes, ours, limit_is, limit } = comparison;
        println!(
            "{what:<44} {:>12} {:>13} {:>11} | {limit_is:<20} {:>12} {:>13} {:>11} | {:>6.2}x | {:>5.1} allocations",
            time(ours.nanos),
            ours.deviation(),
            rate(*bytes, ours.nanos),
            time(limit.nanos),
            limit.deviation(),
            rate(*bytes, limit.nanos),
            ours.nanos / limit.nanos,
            ours.allocations,
        );
    }
}

/// How often to repeat `operation` for a round of about `round_time`. Runs it a few times to warm up.
fn repeats_for<T>(round_time: Duration, operation: &mut impl FnMut() -> T) -> u32 {
    let mut repeats = 1;
    loop {
        let nanos = round(repeats, operation).nanos * f64::from(repeats);
        if nanos >= round_time.as_nanos() as f64 || repeats >= 1 << 24 {
            return repeats;
        }
        repeats *= 2;
    }
}

fn round<T>(repeats: u32, operation: &mut impl FnMut() -> T) -> Measured {
    let allocations_before = crate::allocations::count();
    let start = Instant::now();
    for _ in 0..repeats {
        black_box(operation());
    }
    let nanos = start.elapsed().as_nanos() as f64;
    let allocations = crate::allocations::count() - allocations_before;
    Measured::new(nanos / f64::from(repeats), allocations as f64 / f64::from(repeats))
}

fn time(nanos: f64) -> String {
    match nanos {
        n if n < 1e3 => format!("{n:.1} ns"),
        n if n < 1e6 => format!("{:.2} µs", n / 1e3),
        n if n < 1e9 => format!("{:.2} ms", n / 1e6),
        n => format!("{:.2} s", n / 1e9),
    }
}

fn rate(bytes: usize, nanos: f64) -> String {
    if bytes == 0 { String::new() } else { format!("{:.2} GB/s", bytes as f64 / nanos) }
}
