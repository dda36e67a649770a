//! The highest rate that a cluster carries with a short latency, and what the loads of businesses cost.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use ottla_rival::{Node, Product};

use super::chart::{self, Curve};
use super::cores::Cores;
use super::loads::{BUSINESS_LOADS, Load};
use super::results::Results;
use super::{Orders, Run, RunOptions, keep_first_error, round_summary};
use crate::clients::Report;
use crate::figures::{Better, Figures};
use crate::spread::Spread;

const P99_MS_MAX: f64 = 20.0;

/// Producers and groups must reach this share of the rate.
const KEPT_UP: f64 = 0.97;

/// The rate that warms the nodes, and at which the search begins.
const FIRST_RATE: u32 = 4000;
const RATE_MIN: u32 = 100;

/// The search ends when a rate that has failed is at most this many times one that has passed.
const PRECISION: f64 = 1.1;

/// A failed round is repeated if the hypervisor has taken this share of its time, which alone decides a p99.
const STOLEN_MAX: f64 = 0.01;
const REPEATS_MAX: u32 = 2;

/// The chart also shows these rates if they are above the capacity, up to the first one with a p99 of a second.
const CHART_RATES: [u32; 3] = [16_000, 64_000, 256_000];
const CHART_P99_MS_MAX: f64 = 1000.0;

/// Options for measuring the capacity.
#[derive(Debug, Args)]
pub struct CapacityOptions {
    /// The sizes of the clusters whose capacity is searched
    #[arg(long, value_delimiter = ',', default_value = "1,3", value_parser = ["1", "3"])]
    nodes: Vec<String>,
    /// The loads that follow. Three nodes: i 40,000 positions/s, j the same from 2,000 producers, k 50,000 orders/s, l 200,000.
    /// One node: m 50,000 orders/s, n 200,000 in full batches, o 3,000, p 50,000 from franz-go
    #[arg(long, value_delimiter = ',', default_value = "i,j,k,l,m,n,o,p", num_args = 0..)]
    loads: Vec<char>,
    /// Measure only the loads
    #[arg(long, conflicts_with = "chart")]
    no_sweep: bool,
    /// Draw the p99 of each rate of the sweep into this SVG file
    #[arg(long, value_name = "FILE")]
    chart: Option<PathBuf>,
    /// Let clients and nodes use all cores, instead of one half each
    #[arg(long)]
    shared_cores: bool,
    #[command(flatten)]
    run: RunOptions,
}

/// Measures both products and prints figures and ratios.
pub fn run(options: &CapacityOptions) -> anyhow::Result<()> {
    let loads = Load::select(&BUSINESS_LOADS, &options.loads)?;
    let mut run = Run::prepare(&options.run, options.run.turns.products.pair()?)?;
    run.print_title("capacity");
    if !options.shared_cores {
        run.pin(Cores::of_this_process()?);
    }

    let mut capacities = Figures::default();
    let mut results = Results::default();
    let mut curves = Vec::new();
    let mut all = Ok(());
    for count in &options.nodes {
        for product in options.run.turns.measured_products() {
            let measured = run.with_nodes(product, count.parse()?, |nodes| {
                if !options.no_sweep {
                    curves.push(search(&run, product, nodes, options.chart.is_some(), &mut capacities)?);
                }
                let loads: Vec<&Load> =
                    loads.iter().copied().filter(|load| load.nodes == nodes.len()).collect();
                run.measure_loads(product, nodes, &loads, options.no_sweep, &mut results)
            });
            keep_first_error(&mut all, measured);
        }
    }

    if !options.no_sweep {
        println!("\n## The highest rate with a p99 under {P99_MS_MAX} ms");
        capacities.print();
    }
    results.print_loads();
    if let Some(file) = &options.chart {
        std::fs::write(file, chart::svg(&curves, P99_MS_MAX))?;
    }
    all
}

fn search(
    run: &Run<'_>,
    product: Product,
    nodes: &[Node<'_>],
    has_chart: bool,
    figures: &mut Figures,
) -> anyhow::Result<Curve> {
    let clients = run.clients_of(product, nodes)?;
    let load = Load::paced(nodes.len(), FIRST_RATE);
    let mut orders = Orders { load, nodes, clients: &clients, topics: 0, running: None };
    let warm_up = run.warm(product, &mut orders, true)?;
    let (mut search, mut best) = (Search::default(), Vec::new());
    let mut points = BTreeMap::new();
    while let Some(rate) = search.next_rate() {
        let rounds = measure_rate(run, product, &mut orders, rate)?;
        points.insert(rate, rounds.p99()?);
        search.note(rate, rounds.passed.len() > rounds.failed.len());
        if search.passed == rate {
            best = rounds.passed.into_iter().chain(rounds.failed).collect();
        }
    }

    for rate in CHART_RATES.into_iter().filter(|_| has_chart) {
        if points.last_key_value().is_some_and(|(last, p99)| *last < rate && *p99 < CHART_P99_MS_MAX) {
            points.insert(rate, measure_rate(run, product, &mut orders, rate)?.p99()?);
        }
    }

    eprintln!("{product} was warmed for {warm_up}");
    let size = if nodes.len() == 1 { "one node" } else { "three replicas" };
    let mut note =
        |what, unit, better, value| figures.note(product, &format!("{size}: {what}"), unit, better, value);
    note("rate", "records/s", Better::More, search.passed.into());
    for report in best {
        let seconds = report.number("seconds")?;
        note("p99 at that rate", "ms", Better::Neither, report.number("p99")?);
        note("nodes' CPU", "cores", Better::Neither, report.number("cpu")? / seconds);
        note("clients' CPU", "cores", Better::Neither, report.number("clients_cpu")? / seconds);
    }
    orders.stop()?;
    Ok(Curve { product, nodes: nodes.len(), points })
}

/// The rounds at one rate.
#[derive(Debug, Default)]
struct Rounds {
    passed: Vec<Report>,
    failed: Vec<Report>,
}

impl Rounds {
    fn p99(&self) -> anyhow::Result<f64> {
        let reports = self.passed.iter().chain(&self.failed);
        let p99: Spread = reports.map(|report| report.number("p99")).collect::<Result<_, _>>()?;
        p99.median().context("no round has run")
    }
}

fn measure_rate(
    run: &Run<'_>,
    product: Product,
    orders: &mut Orders<'_>,
    rate: u32,
) -> anyhow::Result<Rounds> {
    orders.stop()?;
    orders.load.rate = Some(rate);

    let count = run.options.turns.rounds as usize;
    let mut rounds = Rounds::default();
    let mut repeats = 0;
    // The median passes if most rounds do.
    while rounds.passed.len() + rounds.failed.len() < count && 2 * rounds.failed.len() < count {
        let report = orders.window(run.options.seconds)?;
        eprintln!("{product}, {rate} records a second: {}", round_summary(&report)?);

        let is_disturbed = report.number("stolen")? > STOLEN_MAX * 1e3 * report.number("seconds")?;
        if carries(&report, rate)? {
            rounds.passed.push(report);
        } else if is_disturbed && repeats < REPEATS_MAX {
            repeats += 1;
        } else {
            rounds.failed.push(report);
        }
    }
    Ok(rounds)
}

fn carries(report: &Report, rate: u32) -> anyhow::Result<bool> {
    let records_min = KEPT_UP * f64::from(rate) * report.number("seconds")?;
    Ok(report.number("p99")? < P99_MS_MAX
        && report.number("failed")? == 0.0
        && report.number("records")?.min(report.number("read")?) >= records_min)
}

/// Doubles or halves the rate until one has passed and one has failed, and then narrows the gap.
#[derive(Debug, Default)]
struct Search {
    /// The highest rate that has passed, or 0.
    passed: u32,
    /// The lowest one that has failed.
    failed: Option<u32>,
}

impl Search {
    fn next_rate(&self) -> Option<u32> {
        match (self.passed, self.failed) {
            (0, None) => Some(FIRST_RATE),
            (passed, None) => passed.checked_mul(2),
            (0, Some(failed)) => Some(failed / 2).filter(|rate| *rate >= RATE_MIN),
            (passed, Some(failed)) => {
                let (passed, failed) = (f64::from(passed), f64::from(failed));
                (failed > passed * PRECISION).then(|| (passed * failed).sqrt() as u32)
            }
        }
    }

    fn note(&mut self, rate: u32, has_passed: bool) {
        match has_passed {
            true => self.passed = rate,
            false => self.failed = Some(rate),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_ends_at_most_a_tenth_below_the_capacity() {
        let found = |capacity| {
            let mut search = Search::default();
            while let Some(rate) = search.next_rate() {
                search.note(rate, rate <= capacity);
            }
            search.passed
        };
        for capacity in [130, 3999, 4000, 77_777, 1_000_000] {
            assert!((capacity * 10 / 11..=capacity).contains(&found(capacity)), "{capacity}");
        }
        assert_eq!(found(50), 0);
    }
}
