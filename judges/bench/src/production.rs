//! Compares both products under loads as services make them: small, compressed batches of JSON orders over TLS with
//! `acks=all`, from eight producers to many partitions, which two groups follow.
//!
//! The loads of one node share a node, and those of three nodes a cluster, so that Java compiles Kafka's code only once
//! for each. The products therefore run one after the other, and do not take turns in each round.

mod bare_loop;
mod loads;
mod results;
mod warm_up;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::slice;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::Args;
use ottla_rival::files::renew;
use ottla_rival::process::execute_ok;
use ottla_rival::{Cluster, Node, Pair, Product, allow_open_files, ports};

use self::loads::{BARE_LOOP, LOADS, Load};
use self::results::{Outcome, Results};
use self::warm_up::WarmUp;
use crate::clients::{Client, Clients, QUICK_DELETION, Report, until_stored};
use crate::turns::Turns;

/// The address of all nodes, and the name in their certificate.
const HOST: &str = "127.0.0.1";

const METRICS_LISTENER: &str = "ottla.metrics.listener";

/// Options for measuring the loads of production.
#[derive(Debug, Args)]
pub struct ProductionOptions {
    /// One node: a 3,000 records/s, c full speed with lz4, d with zstd. Three nodes: b 400 records/s, e full speed,
    /// f 2,000 records/s. g is the bare loop
    #[arg(long, value_delimiter = ',', default_value = "a,b,c,d,e,f,g")]
    loads: Vec<char>,
    /// Seconds of a round, and of a window of the warm-up
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Seconds for which the first load warms Kafka at least; a third of it for later loads on the same nodes
    #[arg(long, default_value_t = 90)]
    warm_up_min: u64,
    /// The same at most. Ottla gets one window; with 0, neither product is warmed
    #[arg(long, default_value_t = 150)]
    warm_up_max: u64,
    /// At full speed, producers wait while a group has so many of their records to read; 0 is no limit
    #[arg(long, default_value_t = 100_000)]
    unread_max: u32,
    /// A further setting of all nodes, to measure what it costs
    #[arg(long, value_name = "KEY=VALUE")]
    setting: Vec<String>,
    #[command(flatten)]
    turns: Turns,
}

/// Measures both products and prints figures and ratios.
pub fn run(options: &ProductionOptions) -> anyhow::Result<()> {
    for letter in &options.loads {
        let is_known = *letter == BARE_LOOP || LOADS.iter().any(|load| load.letter == *letter);
        ensure!(is_known, "no load is called {letter}; use letters from a to {BARE_LOOP}");
    }
    let pair = options.turns.products.pair()?;
    allow_open_files(10_000)?;
    let clients = Clients::build(&pair.kafka.work)?;
    let certificates = pair.kafka.work.join("certificates");
    renew(&certificates)?;
    let mut tls = Command::new(&pair.ottla);
    tls.arg("tls").arg(&certificates).arg(HOST);
    execute_ok(tls, "")?;
    println!("# production: {} rounds of {} s", options.turns.rounds, options.seconds);

    let run = Run { options, pair: &pair, clients: &clients, certificates: &certificates };
    let mut results = Results::default();
    let measured = run.measure(&mut results);
    // A failure near the end must not cost the figures of a quarter of an hour.
    results.print();
    measured
}

struct Run<'a> {
    options: &'a ProductionOptions,
    pair: &'a Pair,
    clients: &'a Clients,
    certificates: &'a Path,
}

impl Run<'_> {
    fn measure(&self, results: &mut Results) -> anyhow::Result<()> {
        for nodes in [1, 3] {
            let is_wanted = |load: &&Load| load.nodes == nodes && self.options.loads.contains(&load.letter);
            let loads: Vec<&Load> = LOADS.iter().filter(is_wanted).collect();
            for product in self.options.turns.measured_products().filter(|_| !loads.is_empty()) {
                self.with_nodes(product, nodes, |nodes| self.measure_loads(product, nodes, &loads, results))?;
            }
        }
        if self.options.loads.contains(&BARE_LOOP) {
            let (rounds, seconds) = (self.options.turns.rounds, self.options.seconds);
            results.bare_loop = bare_loop::measure(&self.pair.kafka.work, self.clients, rounds, seconds)?;
        }
        Ok(())
    }

    /// Starts one node or three, with TLS on all listeners.
    fn with_nodes(
        &self,
        product: Product,
        count: usize,
        measure: impl FnOnce(&[Node<'_>]) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let (keys, authority) = (self.certificate(&format!("{HOST}.pem")), self.certificate("ca.pem"));
        let port = if count == 1 { ports::free::<1>()?[0].to_string() } else { "PORT".to_owned() };
        let metrics = format!("{HOST}:{port}");
        let mut settings = vec![
            // The listeners that every node has keep their names.
            ("listener.security.protocol.map", "CONTROLLER:SSL,PLAINTEXT:SSL"),
            ("inter.broker.listener.name", "PLAINTEXT"),
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.location", &keys),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &authority),
            // The two products would choose ciphers of different cost.
            ("ssl.cipher.suites", "TLS_AES_128_GCM_SHA256"),
            (METRICS_LISTENER, &metrics),
        ];
        settings.extend(QUICK_DELETION);
        for setting in &self.options.setting {
            let Some(setting) = setting.split_once('=') else {
                anyhow::bail!("--setting {setting} is not KEY=VALUE")
            };
            settings.push(setting);
        }
        let name = format!("bench-{product}");
        if count == 1 {
            let mut node = Node::formatted_with(self.pair, product, &name, &settings)?;
            node.start()?;
            return measure(slice::from_ref(&node));
        }
        // Kafka's default. These partitions are idle, but they are part of the followers' fetch sessions.
        settings.push(("offsets.topic.num.partitions", "50"));
        let mut cluster = Cluster::formatted_with(self.pair, [product; 3], &name, &settings, &[])?;
        cluster.start()?;
        measure(cluster.nodes())
    }

    fn measure_loads(
        &self,
        product: Product,
        nodes: &[Node<'_>],
        loads: &[&Load],
        results: &mut Results,
    ) -> anyhow::Result<()> {
        let mut clients = self.clients.of(nodes)?.with("ca", self.certificate("ca.pem"));
        clients = clients.with("unread-max", self.options.unread_max);
        if product == Product::Ottla {
            let addresses: anyhow::Result<Vec<String>> =
                nodes.iter().map(|node| node.setting(METRICS_LISTENER)).collect();
            clients = clients.with("metrics", addresses?.join(","));
        }
        for (index, load) in loads.iter().enumerate() {
            eprintln!("{product}, {load}");
            let share = if index == 0 { 1 } else { 3 };
            let [least, most] = [self.options.warm_up_min, self.options.warm_up_max]
                .map(|seconds| Duration::from_secs(seconds) / share);
            let orders = Orders { load, nodes, clients: &clients, topics: 0, running: None };
            self.measure_load(product, orders, WarmUp::new(product, least, most), results.of(load))
                .with_context(|| format!("{product}, {load}"))?;
        }
        Ok(())
    }

    fn measure_load(
        &self,
        product: Product,
        mut orders: Orders<'_>,
        mut warm_up: WarmUp,
        outcome: &mut Outcome,
    ) -> anyhow::Result<()> {
        let begin = Instant::now();
        while !warm_up.is_over() {
            let cost = micros_per_record(&orders.window(self.options.seconds)?)?;
            eprintln!("  warm-up, {:.0} s: {cost:.2} µs a record", begin.elapsed().as_secs_f64());
            warm_up.add(begin.elapsed(), cost);
        }
        outcome.note_warm_up(product, &warm_up);
        for round in 1..=self.options.turns.rounds {
            let report = orders.window(self.options.seconds)?;
            eprintln!("  round {round}: {:.2} µs a record", micros_per_record(&report)?);
            let memory_kib: anyhow::Result<u64> =
                orders.nodes.iter().map(|node| node.server()?.memory_kib("VmRSS")).sum();
            outcome.note_round(product, orders.load, &report, memory_kib?)?;
        }
        orders.stop()
    }

    fn certificate(&self, name: &str) -> String {
        self.certificates.join(name).display().to_string()
    }
}

/// A load on running nodes.
struct Orders<'a> {
    load: &'a Load,
    nodes: &'a [Node<'a>],
    clients: &'a Clients,
    /// How many topics it has deleted.
    topics: u32,
    running: Option<Client>,
}

impl Orders<'_> {
    /// A paced load goes on between its windows. At full speed each window has a new topic, so that neither the page
    /// cache nor the groups' lag holds anything of the window before, however long a product was warmed.
    fn window(&mut self, seconds: u64) -> anyhow::Result<Report> {
        if self.load.rate.is_none() {
            self.stop()?;
        }
        let client = match self.running.take() {
            Some(client) => client,
            None => self.start()?,
        };
        self.running.insert(client).window(seconds)
    }

    fn start(&self) -> anyhow::Result<Client> {
        let Load { nodes, partitions, codec, rate, .. } = *self.load;
        let clients = self.clients.with("topic", self.topic());
        clients.with("partitions", partitions).with("replicas", nodes).run("create")?;
        until_stored(&self.dirs(), &self.topic(), partitions * nodes)?;
        clients.with("codec", codec).with("rate", rate.unwrap_or(0)).start("orders")
    }

    fn stop(&mut self) -> anyhow::Result<()> {
        if self.running.take().is_some() {
            self.clients.with("topic", self.topic()).run("delete")?;
            until_stored(&self.dirs(), &self.topic(), 0)?;
            self.topics += 1;
        }
        Ok(())
    }

    fn topic(&self) -> String {
        format!("orders-{}{}", self.load.letter, self.topics)
    }

    fn dirs(&self) -> Vec<PathBuf> {
        self.nodes.iter().map(Node::data).collect()
    }
}

fn micros_per_record(report: &Report) -> anyhow::Result<f64> {
    Ok(report.number("cpu")? * 1e6 / report.number("records")?)
}
