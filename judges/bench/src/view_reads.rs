//! Compares the CPU time of reads from a materialized view with that of PostgreSQL. `pgbench` sends prepared statements over TCP.

use std::fmt::Write as _;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use ottla_rival::files::renew;
use ottla_rival::process::{execute, until};
use ottla_rival::{Database, Kind, Node, Pair, Product, ports, usage};

use crate::figures::{markdown, ratio_cell};
use crate::spread::Spread;
use crate::turns::Products;

const PATIENCE: Duration = Duration::from_secs(3600);

/// Each customer has this many items.
const ITEMS: u64 = 10;

const VIEW: &str =
    "create materialized view totals as select customer, item, max(cents) as cents from sales group by 1, 2;
create unique index on totals (customer, item); create index on totals (cents);";

const READS: [(&str, &str); 3] = [
    ("one row by its key", "select * from totals where customer = :customer and item = :item"),
    ("ten rows by a prefix of the key", "select * from totals where customer = :customer"),
    (
        "ten rows in the order of an index",
        "select * from totals where cents > :customer order by cents limit 10",
    ),
];

/// Options for measuring reads of views.
#[derive(Debug, Args)]
pub struct ViewReadsOptions {
    /// Rows of the view
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(100..))]
    rows: u64,
    /// Rounds of three seconds, after one that does not count
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    #[command(flatten)]
    products: Products,
}

pub(crate) struct Server {
    port: u16,
    pid: u32,
}

/// Starts a node that can have views.
pub(crate) fn start_node<'a>(pair: &'a Pair, name: &str) -> anyhow::Result<(Node<'a>, Server)> {
    let ports = ports::free::<2>()?;
    let [query, sql] = ports.map(|port| format!("127.0.0.1:{port}"));
    let settings = [("ottla.query.listener", &*query), ("ottla.sql.listener", &sql)];
    let mut node = Node::formatted_with(pair, Product::Ottla, name, &settings)?;
    node.start()?;
    let ours = Server { port: ports[0], pid: node.server()?.pid() };
    until(|| Ok(ours.ask("select 1").is_ok()))?;

    Ok((node, ours))
}

/// Measures and prints the figures.
pub fn run(options: &ViewReadsOptions) -> anyhow::Result<()> {
    let pair = options.products.without_kafka()?;
    let (mut node, ours) = start_node(&pair, "bench-view-reads")?;

    let mut records = String::new();
    for row in 0..options.rows {
        writeln!(records, r#"{{"customer":{},"item":{},"cents":{row}}}"#, row / ITEMS, row % ITEMS)?;
    }
    let mut produce = Command::new(&pair.ottla);
    produce.args(["produce", "sales", "--create", "--bootstrap-server", &node.bootstrap()]);
    execute(produce, &records, PATIENCE)?.ok()?;
    ours.ask(VIEW)?;

    let database = Database::start(Kind::Postgres)?;
    let pid_file = std::fs::read_to_string(database.data_dir().join("postmaster.pid"))?;
    let theirs =
        Server { port: database.client().port(), pid: pid_file.lines().next().unwrap_or_default().parse()? };
    theirs.ask(&format!(
        "create table sales as select n / {ITEMS} as customer, n % {ITEMS} as item, n as cents from generate_series(0::int8, {}) n; {VIEW} vacuum analyze",
        options.rows - 1
    ))?;

    let rows = READS
        .iter()
        .map(|read| compare(options, [&theirs, &ours], *read))
        .collect::<anyhow::Result<Vec<_>>>()?;
    println!("# view-reads: µs of CPU time for a read from {} rows\n", options.rows);
    print!("{}", markdown(["median (range)", "PostgreSQL", "Ottla", "ratio"], rows));
    node.stop()?;
    renew(&node.data())
}

fn compare(
    options: &ViewReadsOptions,
    servers: [&Server; 2],
    (name, query): (&str, &str),
) -> anyhow::Result<[String; 4]> {
    let example =
        format!("select * from ({}) t order by 1, 2", query.replace(":customer", "7").replace(":item", "3"));
    ensure!(servers[0].ask(&example)? == servers[1].ask(&example)?, "the answers to `{example}` differ");

    let script = format!(
        "\\set customer random(0, {})\n\\set item random(0, {})\n{query};\n",
        options.rows / ITEMS - 1,
        ITEMS - 1
    );
    let mut times = <[Spread; 2]>::default();
    for round in 0..=options.rounds {
        for (server, times) in servers.iter().zip(&mut times) {
            let micros = server.micros_of_read(&script)?;
            if round > 0 {
                times.add(micros);
            }
        }
    }

    let [theirs, ours] = times;
    Ok([name.to_owned(), theirs.to_string(), ours.to_string(), ratio_cell(ours.ratio_to(&theirs))])
}

impl Server {
    fn client(&self, program: &str, arguments: &[&str], input: &str) -> anyhow::Result<String> {
        let mut client = Command::new(program);
        client.args(arguments).args([
            "-f",
            "-",
            "-h",
            "127.0.0.1",
            "-p",
            &self.port.to_string(),
            "-U",
            "postgres",
            "shop",
        ]);
        Ok(execute(client, input, PATIENCE)?.ok()?.stdout)
    }

    pub(crate) fn ask(&self, statements: &str) -> anyhow::Result<String> {
        self.client("psql", &["-XtA", "-v", "ON_ERROR_STOP=1"], statements)
    }

    /// The time of all its processes. It is read again if one of them ends meanwhile.
    pub(crate) fn cpu_seconds(&self) -> anyhow::Result<f64> {
        loop {
            let children = usage::children(self.pid)?;
            let running: f64 = children.iter().filter_map(|child| usage::cpu_seconds(*child).ok()).sum();
            let own = usage::cpu_seconds_with_children(self.pid)?;
            if usage::children(self.pid)? == children {
                return Ok(own + running);
            }
        }
    }

    fn micros_of_read(&self, script: &str) -> anyhow::Result<f64> {
        let before = self.cpu_seconds()?;
        let report = self.client("pgbench", &["--no-vacuum", "--protocol=prepared", "--time=3"], script)?;
        let count =
            report.lines().find_map(|line| line.strip_prefix("number of transactions actually processed: "));
        Ok((self.cpu_seconds()? - before) * 1e6
            / count.context("pgbench has printed no count")?.parse::<f64>()?)
    }
}
