//! Measures how the CPU time and the state of views with a watermark grow with their events.

use std::fmt::Write as _;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use clap::Args;
use ottla_rival::files::renew;
use ottla_rival::process::execute;

use crate::figures::markdown;
use crate::turns::Products;
use crate::view_reads::start_node;

const QUERIES: [(&str, &str); 5] = [
    (
        "tumble",
        "select k, window_end, count(distinct v) from tumble(SOURCE, t, interval '10 seconds') group by 1, 2",
    ),
    (
        "session",
        "select v, window_end, count(*) from session(SOURCE, t, interval '2 seconds', v) group by 1, 2",
    ),
    (
        "interval join",
        "select a.v, b.v w from SOURCE a join SOURCE b on a.k = b.k and b.t between a.t and a.t + interval '1 second'",
    ),
    ("as-of join", "select a.v, b.v w from SOURCE a asof join SOURCE b on a.k = b.k and a.t > b.t"),
    ("lag", "select v - lag(v) over (partition by k order by t) change from SOURCE"),
];

const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
const PRODUCE_TIMEOUT: Duration = Duration::from_secs(600);

/// Options for measuring views with a watermark.
#[derive(Debug, Args)]
pub struct EventTimeOptions {
    /// Numbers of events, which are 10 ms apart and have 100 keys
    #[arg(long, value_delimiter = ',', default_value = "50000,500000")]
    events: Vec<u64>,
    #[command(flatten)]
    products: Products,
}

/// Measures and prints the figures.
pub fn run(options: &EventTimeOptions) -> anyhow::Result<()> {
    let pair = options.products.without_kafka()?;
    let (mut node, server) = start_node(&pair, "bench-event-time")?;

    let mut rows = Vec::new();
    for &count in &options.events {
        let source = format!("events{count}");
        let columns = "k int, v int, t timestamptz, watermark for t as t - interval '5 seconds'";
        server.ask(&format!(
            "create source {source} ({columns}) with (partitions = 1, idle_timeout = '{IDLE_TIMEOUT:?}')"
        ))?;

        let mut records = String::new();
        for number in 0..count {
            writeln!(
                records,
                r#"{{"k":{},"v":{},"t":{}}}"#,
                number % 100,
                number % 1000,
                1_700_000_000_000 + 10 * number
            )?;
        }
        let mut produce = Command::new(&pair.ottla);
        produce.args(["produce", &source, "--bootstrap-server", &node.bootstrap()]);
        execute(produce, &records, PRODUCE_TIMEOUT)?.ok()?;
        sleep(2 * IDLE_TIMEOUT);

        for (name, query) in QUERIES {
            let before = server.cpu_seconds()?;
            server.ask(&format!(
                "create materialized view v as {} emit on window close",
                query.replace("SOURCE", &source)
            ))?;
            let seconds = server.cpu_seconds()? - before;

            // A query shows binary values with two digits for each byte.
            let id = server.ask("select query_id from pg_stat_views")?;
            let changelog = format!("_confluent-ksql-default_query_{}-State-changelog", id.trim());
            let state = server.ask(&format!(
                "select sum(length(_key) + length(_value)) / 2048 from latest('{changelog}')"
            ))?;
            let results = server.ask("select count(*) from v")?;
            server.ask("drop materialized view v")?;
            rows.push(
                [name, &count.to_string(), results.trim(), &format!("{seconds:.2}"), state.trim()]
                    .map(str::to_owned),
            );
        }
    }

    println!("# event-time\n");
    print!("{}", markdown(["view", "events", "rows", "CPU seconds", "KiB of state"], rows));
    node.stop()?;
    renew(&node.data())
}
