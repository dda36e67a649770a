//! The figures of all loads, and the ratios between loads.

use std::collections::BTreeMap;

use ottla_rival::Product;

use super::loads::{BARE_LOOP, Load};
use super::warm_up::WarmUp;
use super::{bare_loop, micros_per_record};
use crate::clients::Report;
use crate::figures::{Better, Figures, markdown, ratio_cell};
use crate::spread::Spread;

const CPU_PER_GB: &str = "nodes' CPU for a GB before compression";
const CPU_PER_MESSAGE: &str = "nodes' CPU for a message";

/// Groups have kept up if each has read this share of the records that were acknowledged in a round.
const KEPT_UP: f64 = 0.95;

/// The share of all cores from which the machine counts as full.
const FULL: f64 = 0.9;

#[derive(Debug, Default)]
pub(super) struct Results {
    loads: BTreeMap<char, Outcome>,
    /// Microseconds for a message.
    pub(super) bare_loop: Spread,
}

/// The figures of one load.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    title: String,
    figures: Figures,
    kafka: Conditions,
    ottla: Conditions,
}

/// What tells whether a product's figures can be trusted.
#[derive(Debug, Default)]
struct Conditions {
    warm_up: String,
    rounds: u32,
    rounds_kept_up: u32,
    /// Rounds in which the nodes or the clients had no CPU time left.
    rounds_full: u32,
    failed_records: f64,
}

impl Results {
    pub(super) fn of(&mut self, load: &Load) -> &mut Outcome {
        self.loads
            .entry(load.letter)
            .or_insert_with(|| Outcome { title: load.to_string(), ..Outcome::default() })
    }

    pub(super) fn print(&self) {
        self.print_loads();
        if self.bare_loop.median().is_some() {
            println!("\n## ({BARE_LOOP}) the bare loop, {} requests a second\n", bare_loop::RATE);
            println!("CPU for a message: {} µs", self.bare_loop);
        }
        self.print_ratios();
    }

    pub(super) fn print_loads(&self) {
        for outcome in self.loads.values() {
            println!("\n## {}", outcome.title);
            outcome.figures.print();
        }
        if !self.loads.is_empty() {
            self.print_conditions();
        }
    }

    fn print_conditions(&self) {
        let mut rows = Vec::new();
        for (letter, outcome) in &self.loads {
            let both = [("Kafka", &outcome.kafka), ("Ottla", &outcome.ottla)];
            for (product, conditions) in both.into_iter().filter(|(_, conditions)| conditions.rounds > 0) {
                rows.push([
                    letter.to_string(),
                    product.to_owned(),
                    conditions.warm_up.clone(),
                    format!("in {} of {} rounds", conditions.rounds_kept_up, conditions.rounds),
                    format!("in {} of {} rounds", conditions.rounds_full, conditions.rounds),
                    conditions.failed_records.to_string(),
                ]);
            }
        }
        let header = ["load", "product", "warm-up", "groups kept up", "machine was full", "failed records"];
        print!("\n## Conditions\n\n{}", markdown(header, rows));
    }

    fn print_ratios(&self) {
        let median = |letter, product, what| self.loads.get(&letter)?.figures.median(product, what);
        let replication =
            |product| Some(median('e', product, CPU_PER_GB)? / median('c', product, CPU_PER_GB)?);
        let message = |product| Some(median('f', product, CPU_PER_MESSAGE)? / self.bare_loop.median()?);
        let products = [Product::Kafka, Product::Ottla];
        let rows: Vec<[String; 3]> = [
            ("CPU for a GB: three replicas (e) against one node (c)", products.map(replication)),
            ("CPU for a message: three nodes (f) against the bare loop (g)", products.map(message)),
        ]
        .into_iter()
        .filter(|(_, ratios)| ratios.iter().any(Option::is_some))
        .map(|(what, [kafka, ottla])| [what.to_owned(), ratio_cell(kafka), ratio_cell(ottla)])
        .collect();
        if !rows.is_empty() {
            print!("\n## Between loads\n\n{}", markdown(["ratio of medians", "Kafka", "Ottla"], rows));
        }
    }
}

impl Outcome {
    pub(super) fn note_warm_up(&mut self, product: Product, warm_up: &WarmUp) {
        self.conditions(product).warm_up = warm_up.to_string();
    }

    pub(super) fn note_round(
        &mut self,
        product: Product,
        load: &Load,
        report: &Report,
        memory_kib: u64,
    ) -> anyhow::Result<()> {
        let (seconds, cpu) = (report.number("seconds")?, report.number("cpu")?);
        let (records, bytes) = (report.number("records")?, report.number("bytes")?);
        let mut note = |what, unit, better, value| self.figures.note(product, what, unit, better, value);
        if load.rate.is_some() {
            note("nodes' CPU", "cores", Better::Less, cpu / seconds);
            note("nodes' CPU for a record", "µs", Better::Less, micros_per_record(report)?);
            note("rate", "records/s", Better::Neither, records / seconds);
        } else {
            note(CPU_PER_GB, "s", Better::Less, cpu * 1e9 / bytes);
            note("nodes' CPU", "cores", Better::Neither, cpu / seconds);
            note("rate", "records/s", Better::More, records / seconds);
            note("rate before compression", "MB/s", Better::More, bytes / 1e6 / seconds);
        }
        // At full speed the latency is the length of the clients' queues divided by the rate.
        let latency = if load.rate.is_some() { Better::Less } else { Better::Neither };
        note("producer to consumer, p50", "ms", latency, report.number("p50")?);
        note("producer to consumer, p99", "ms", latency, report.number("p99")?);
        if load.flushes {
            note("producer to consumer, p99.9", "ms", latency, report.number("p999")?);
        }
        if load.flushes && product == Product::Ottla {
            note(
                "flushes of all nodes for a record",
                "",
                Better::Neither,
                report.number("flushes")? / records,
            );
        }
        note("nodes' resident memory", "MiB", Better::Less, memory_kib as f64 / 1024.0);
        note("read by the slower group", "%", Better::Neither, report.number("read")? * 100.0 / records);
        note("clients' CPU", "cores", Better::Neither, report.number("clients_cpu")? / seconds);
        note("longest stall of the clients", "ms", Better::Neither, report.number("clients_stall")?);
        note("time that the hypervisor took", "ms", Better::Neither, report.number("stolen")?);
        if load.rate.is_some() && product == Product::Ottla {
            let messages = report.number("messages")?;
            anyhow::ensure!(messages > 0.0, "the nodes' metrics have counted no requests");
            note("messages for a record", "", Better::Neither, messages / records);
            note(CPU_PER_MESSAGE, "µs", Better::Less, cpu * 1e6 / messages);
        }
        let conditions = self.conditions(product);
        conditions.rounds += 1;
        conditions.rounds_kept_up += u32::from(report.number("read")? >= records * KEPT_UP);
        let clients_cpu = report.number("clients_cpu")?;
        let cores = std::thread::available_parallelism().map_or(1, usize::from) as f64;
        let limits = [
            (cpu, report.number("cores")?),
            (clients_cpu, report.number("clients_cores")?),
            (cpu + clients_cpu, cores),
        ];
        conditions.rounds_full +=
            u32::from(limits.iter().any(|(used, cores)| *used >= seconds * cores * FULL));
        conditions.failed_records += report.number("failed")?;
        Ok(())
    }

    fn conditions(&mut self, product: Product) -> &mut Conditions {
        match product {
            Product::Kafka => &mut self.kafka,
            Product::Ottla => &mut self.ottla,
        }
    }
}
