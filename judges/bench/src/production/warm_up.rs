//! Decides when a load has warmed a product.

use std::fmt;
use std::time::Duration;

use ottla_rival::Product;

/// Costs are flat if the highest is at most this many times the lowest.
const FLAT: f64 = 1.05;

/// On a full core, any cost at a fixed rate is flat. So Java's compilers must also take less than this share of a window.
const COMPILING_MAX: f64 = 0.05;

/// The windows of a load before its rounds.
#[derive(Debug)]
pub(super) struct WarmUp {
    product: Product,
    least: Duration,
    most: Duration,
    elapsed: Duration,
    /// The CPU time for a record in each window.
    costs: Vec<f64>,
    /// The share of the last window that Java's compilers have taken.
    compiling: f64,
}

impl WarmUp {
    pub(super) fn new(product: Product, least: Duration, most: Duration) -> Self {
        Self { product, least, most, elapsed: Duration::ZERO, costs: Vec::new(), compiling: 0.0 }
    }

    /// Adds a window that has ended `elapsed` after the start.
    pub(super) fn add(&mut self, elapsed: Duration, cost: f64, compiling: f64) {
        self.compiling = compiling;
        self.elapsed = elapsed;
        self.costs.push(cost);
    }

    pub(super) fn is_over(&self) -> bool {
        let is_warm = match self.product {
            Product::Kafka => self.elapsed >= self.least && self.has_settled(),
            // It compiles nothing, but its buffers and the page cache have a first use too.
            Product::Ottla => !self.costs.is_empty(),
        };
        is_warm || self.elapsed >= self.most
    }

    /// Whether the last three windows have a flat cost.
    fn has_settled(&self) -> bool {
        let [.., first, second, third] = self.costs[..] else { return false };
        first.max(second).max(third) <= first.min(second).min(third) * FLAT && self.compiling < COMPILING_MAX
    }
}

impl fmt::Display for WarmUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.elapsed.as_secs();
        match (self.product, self.has_settled()) {
            (Product::Kafka, true) => write!(f, "{seconds} s, settled"),
            (Product::Kafka, false) => write!(f, "{seconds} s, NOT settled"),
            (Product::Ottla, _) => write!(f, "{seconds} s"),
        }
    }
}

/// The CPU time of the compiler threads of a process, which is zero unless it is Java.
pub(super) fn compiler_time(pid: u32) -> anyhow::Result<Duration> {
    let mut time = Duration::ZERO;
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        let thread = thread?.path();
        // A thread may have ended meanwhile.
        let read = |name| std::fs::read_to_string(thread.join(name)).unwrap_or_default();
        if read("comm").contains(" Compiler") {
            let nanos = read("schedstat").split(' ').next().and_then(|nanos| nanos.parse().ok());
            time += Duration::from_nanos(nanos.unwrap_or(0));
        }
    }
    Ok(time)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The end of a warm-up of 40 to 70 s in windows of 10 s.
    fn end(product: Product, costs: [u32; 8]) -> String {
        let mut warm_up = WarmUp::new(product, Duration::from_secs(40), Duration::from_secs(70));
        for (window, cost) in (1..).zip(costs) {
            if !warm_up.is_over() {
                warm_up.add(Duration::from_secs(10 * window), cost.into(), 0.0);
            }
        }
        warm_up.to_string()
    }

    #[test]
    fn kafka_is_warmed_until_its_cost_is_flat() {
        assert_eq!(end(Product::Kafka, [900, 500, 520, 400, 395, 410, 400, 400]), "60 s, settled");
        assert_eq!(end(Product::Kafka, [400, 500, 400, 500, 400, 500, 400, 500]), "70 s, NOT settled");
        assert_eq!(end(Product::Kafka, [300, 900, 500, 400, 300, 200, 100, 90]), "70 s, NOT settled");
    }

    #[test]
    fn flat_cost_does_not_count_while_java_compiles() {
        let mut warm_up = WarmUp::new(Product::Kafka, Duration::ZERO, Duration::from_secs(70));
        (1..=3).for_each(|window| warm_up.add(Duration::from_secs(window), 400.0, 0.2));
        assert!(!warm_up.is_over());

        warm_up.add(Duration::from_secs(4), 400.0, 0.01);
        assert!(warm_up.is_over());
    }

    #[test]
    fn warm_up_stays_within_its_limits() {
        assert_eq!(end(Product::Kafka, [400; 8]), "40 s, settled");
        assert_eq!(end(Product::Kafka, [900, 800, 700, 600, 500, 400, 300, 200]), "70 s, NOT settled");
        assert_eq!(end(Product::Ottla, [900, 800, 700, 600, 500, 400, 300, 200]), "10 s");
    }
}
