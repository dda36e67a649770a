//! Compares both products under loads as services make them: small, compressed batches of JSON orders over TLS with
//! `acks=all`, from eight producers to many partitions, which two groups follow.
//!
//! The loads of one node share a node, and those of three nodes a cluster, so that Java compiles Kafka's code only once
//! for each. The products therefore run one after the other, and do not take turns in each round.

mod bare_loop;
pub mod batches;
pub mod capacity;
mod chart;
mod cores;
mod loads;
mod results;
mod warm_up;

use std::path::PathBuf;
use std::process::Command;
use std::slice;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use ottla_rival::files::renew;
use ottla_rival::process::execute_ok;
use ottla_rival::{Cluster, Node, Pair, Product, allow_open_files, ports};

use self::cores::Cores;
use self::loads::{BARE_LOOP, LOADS, Load, Paced};
use self::results::{Outcome, Results};
use self::warm_up::{WarmUp, compiler_time};
use crate::clients::{Client, Clients, QUICK_DELETION, Report, until_stored};
use crate::turns::Turns;

/// The address of all nodes, and the name in their certificate.
const HOST: &str = "127.0.0.1";

const METRICS_LISTENER: &str = "ottla.metrics.listener";

/// Options for measuring the loads of production.
#[derive(Debug, Args)]
pub struct ProductionOptions {
    /// One node: a 3,000 records/s, c full speed with lz4, d with zstd. Three nodes: b 400 records/s, e full speed,
    /// f 2,000 records/s, h the same with flush.messages=1. g is the bare loop
    #[arg(long, value_delimiter = ',', default_value = "a,b,c,d,e,f,g,h")]
    loads: Vec<char>,
    #[command(flatten)]
    run: RunOptions,
}

#[derive(Debug, Args)]
struct RunOptions {
    /// Seconds of a round, and of a window of the warm-up
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Seconds for which the first load warms Kafka at least; a third of it for later loads on the same nodes
    #[arg(long, default_value_t = 90)]
    warm_up_min: u64,
    /// The same at most. Ottla gets one window; with 0, neither product is warmed
    #[arg(long, default_value_t = 600)]
    warm_up_max: u64,
    /// At full speed, producers wait while a group has so many of their records to read; 0 is no limit
    #[arg(long, default_value_t = 100_000)]
    unread_max: u32,
    /// A further setting of all nodes, to measure what it costs
    #[arg(long, value_name = "KEY=VALUE")]
    setting: Vec<String>,
    /// Run the nodes of Ottla with this binary, such as ottla-tuning; --ottla then only formats them
    #[arg(long, value_name = "FILE")]
    server: Option<PathBuf>,
    #[command(flatten)]
    turns: Turns,
}

/// Measures both products and prints figures and ratios.
pub fn run(options: &ProductionOptions) -> anyhow::Result<()> {
    let letters: Vec<char> = options.loads.iter().copied().filter(|letter| *letter != BARE_LOOP).collect();
    let loads = Load::select(&LOADS, &letters)?;
    let run = Run::prepare(&options.run, options.run.turns.products.pair()?)?;
    let mut results = Results::default();
    run.print_title("production");
    let measured = run.measure(&loads, options.loads.contains(&BARE_LOOP), &mut results);
    // A failure near the end must not cost the figures of a quarter of an hour.
    results.print();
    measured
}

struct Run<'a> {
    options: &'a RunOptions,
    pair: Pair,
    clients: Clients,
    certificates: PathBuf,
    /// The command through which the nodes run, if any.
    launcher: Vec<String>,
    cores: Option<Cores>,
}

impl<'a> Run<'a> {
    fn prepare(options: &'a RunOptions, pair: Pair) -> anyhow::Result<Self> {
        allow_open_files(10_000)?;
        let clients = Clients::build(&pair.kafka.work)?;
        let certificates = pair.kafka.work.join("certificates");
        renew(&certificates)?;
        let mut tls = Command::new(&pair.ottla);
        tls.arg("tls").arg(&certificates).arg(HOST);
        execute_ok(tls, "")?;

        Ok(Self { options, pair, clients, certificates, launcher: Vec::new(), cores: None })
    }

    fn print_title(&self, name: &str) {
        println!("# {name}: {} rounds of {} s", self.options.turns.rounds, self.options.seconds);
    }

    /// Keeps the clients from the cores of the nodes.
    fn pin(&mut self, cores: Cores) {
        self.launcher = cores.node_launcher();
        self.clients.launcher = cores.client_launcher();
        self.cores = Some(cores);
    }

    fn measure(&self, loads: &[&Load], has_bare_loop: bool, results: &mut Results) -> anyhow::Result<()> {
        for nodes in [1, 3] {
            let loads: Vec<&Load> = loads.iter().copied().filter(|load| load.nodes == nodes).collect();
            for product in self.options.turns.measured_products().filter(|_| !loads.is_empty()) {
                self.with_nodes(product, nodes, |nodes| {
                    self.measure_loads(product, nodes, &loads, true, results)
                })?;
            }
        }
        if has_bare_loop {
            let (rounds, seconds) = (self.options.turns.rounds, self.options.seconds);
            results.bare_loop = bare_loop::measure(&self.pair.kafka.work, &self.clients, rounds, seconds)?;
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
        let binary = self.options.server.as_deref().filter(|_| product == Product::Ottla);
        if count == 1 {
            let mut node = Node::formatted_with(&self.pair, product, &name, &settings)?;
            node.set_launcher(&self.launcher, binary);
            node.start()?;
            return measure(slice::from_ref(&node));
        }
        // Kafka's default. These partitions are idle, but they are part of the followers' fetch sessions.
        settings.push(("offsets.topic.num.partitions", "50"));
        let mut cluster = Cluster::formatted_with(&self.pair, [product; 3], &name, &settings, &[])?;
        (1..=count).for_each(|id| cluster.node(id).set_launcher(&self.launcher, binary));
        cluster.start()?;
        measure(cluster.nodes())
    }

    fn clients_of(&self, product: Product, nodes: &[Node<'_>]) -> anyhow::Result<Clients> {
        let clients = self.clients.of(nodes)?.with("ca", self.certificate("ca.pem"));
        let clients = clients.with("unread-max", self.options.unread_max);
        if product != Product::Ottla {
            return Ok(clients);
        }
        let addresses: anyhow::Result<Vec<String>> =
            nodes.iter().map(|node| node.setting(METRICS_LISTENER)).collect();
        Ok(clients.with("metrics", addresses?.join(",")))
    }

    fn measure_loads(
        &self,
        product: Product,
        nodes: &[Node<'_>],
        loads: &[&Load],
        are_nodes_new: bool,
        results: &mut Results,
    ) -> anyhow::Result<()> {
        let clients = self.clients_of(product, nodes)?;
        let mut all = Ok(());
        for (index, load) in loads.iter().enumerate() {
            eprintln!("{product}, {load}");
            let mut orders = Orders { load: **load, nodes, clients: &clients, topics: 0, running: None };
            let measured =
                self.measure_load(product, &mut orders, are_nodes_new && index == 0, results.of(load));
            let stopped = orders.stop();
            keep_first_error(&mut all, measured.and(stopped).with_context(|| format!("{product}, {load}")));
        }
        all
    }

    fn warm(&self, product: Product, orders: &mut Orders<'_>, are_nodes_new: bool) -> anyhow::Result<WarmUp> {
        let share = if are_nodes_new { 1 } else { 3 };
        let [least, most] = [self.options.warm_up_min, self.options.warm_up_max]
            .map(|seconds| Duration::from_secs(seconds) / share);
        let pids: Vec<u32> =
            orders.nodes.iter().map(|node| Ok(node.server()?.pid())).collect::<anyhow::Result<_>>()?;
        let compiled = || pids.iter().map(|pid| compiler_time(*pid)).sum::<anyhow::Result<Duration>>();

        // Java's compilers would hardly get a turn on a full core.
        let cores = self.cores.as_ref().filter(|_| product == Product::Kafka && are_nodes_new);
        let share_cores = |is_shared| {
            cores
                .iter()
                .try_for_each(|cores| pids.iter().try_for_each(|pid| cores.set_shared(*pid, is_shared)))
        };
        share_cores(true)?;
        // The time in which the clients connect warms nothing.
        orders.window(1)?;

        let mut warm_up = WarmUp::new(product, least, most);
        let begin = Instant::now();
        while !warm_up.is_over() {
            let before = compiled()?;
            let cost = micros_per_record(&orders.window(self.options.seconds)?)?;
            let compiling = compiled()?.saturating_sub(before).as_secs_f64() / self.options.seconds as f64;
            eprintln!(
                "  warm-up, {:.0} s: {cost:.2} µs a record, {compiling:.2} cores for Java's compilers",
                begin.elapsed().as_secs_f64()
            );
            warm_up.add(begin.elapsed(), cost, compiling);
        }

        share_cores(false)?;
        Ok(warm_up)
    }

    fn measure_load(
        &self,
        product: Product,
        orders: &mut Orders<'_>,
        are_nodes_new: bool,
        outcome: &mut Outcome,
    ) -> anyhow::Result<()> {
        outcome.note_warm_up(product, &self.warm(product, orders, are_nodes_new)?);
        for round in 1..=self.options.turns.rounds {
            let report = orders.window(self.options.seconds)?;
            eprintln!("  round {round}: {}", round_summary(&report)?);
            let memory_kib: anyhow::Result<u64> =
                orders.nodes.iter().map(|node| node.server()?.memory_kib("VmRSS")).sum();
            outcome.note_round(product, &orders.load, &report, memory_kib?)?;
        }
        Ok(())
    }

    fn certificate(&self, name: &str) -> String {
        self.certificates.join(name).display().to_string()
    }
}

/// A load on running nodes.
struct Orders<'a> {
    load: Load,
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
        let Load { nodes, partitions, codec, rate, flushes, paced, .. } = self.load;
        let clients = self.clients.with("topic", self.topic()).with("partitions", partitions);
        clients.with("replicas", nodes).with("flushes", flushes).run("create")?;
        until_stored(&self.dirs(), &self.topic(), partitions * nodes)?;
        let clients = clients.with("codec", codec).with("rate", rate.unwrap_or(0));
        let Some(Paced { records, producers, linger_ms, groups }) = paced else {
            return clients.start("orders");
        };
        let clients = clients.with("records", records).with("producers", producers).with("groups", groups);
        clients.with("linger", format!("{linger_ms}ms")).start("paced")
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

/// An overloaded product may fail one measurement, which must not cost the later ones.
fn keep_first_error(all: &mut anyhow::Result<()>, result: anyhow::Result<()>) {
    if let Err(error) = result {
        eprintln!("{error:#}");
        if all.is_ok() {
            *all = Err(error);
        }
    }
}

/// The cost and the latency of a round, beside the delays that the nodes have not caused.
fn round_summary(report: &Report) -> anyhow::Result<String> {
    Ok(format!(
        "{:.2} µs a record, p99 {:.1} ms; the clients stalled for up to {:.0} ms, and the hypervisor took {} ms",
        micros_per_record(report)?,
        report.number("p99")?,
        report.number("clients_stall")?,
        report.number("stolen")?,
    ))
}

fn micros_per_record(report: &Report) -> anyhow::Result<f64> {
    Ok(report.number("cpu")? * 1e6 / report.number("records")?)
}
