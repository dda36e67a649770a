//! Measures a node with more and more materialized views of one topic that gets no records.

use std::fmt::Write as _;
use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::Args;
use ottla_rival::files::renew;
use ottla_rival::process::execute;
use ottla_rival::usage;

use crate::figures::markdown;
use crate::turns::Products;
use crate::view_reads::start_node;

/// A view commits once more 30 seconds after its last record, and its connections close after another 30.
const SETTLING: Duration = Duration::from_secs(65);
const MEASURED: Duration = Duration::from_secs(30);

/// Options for measuring idle views.
#[derive(Debug, Args)]
pub struct IdleViewsOptions {
    /// Ascending numbers of views
    #[arg(long, value_delimiter = ',', default_value = "100,1000")]
    views: Vec<usize>,
    /// Partitions of the topic, and so of each view
    #[arg(long, default_value_t = 6)]
    partitions: u32,
    #[command(flatten)]
    products: Products,
}

/// Measures and prints the figures.
pub fn run(options: &IdleViewsOptions) -> anyhow::Result<()> {
    let pair = options.products.without_kafka()?;
    let (mut node, server) = start_node(&pair, "bench-idle-views")?;
    let pid = node.server()?.pid();
    let tool = |arguments: &str, input: &str| {
        let mut tool = Command::new(&pair.ottla);
        tool.args(arguments.split(' ')).args(["--bootstrap-server", &node.bootstrap()]);
        execute(tool, input, MEASURED)?.ok()
    };

    let mut records = String::new();
    (0..1000).try_for_each(|number| writeln!(records, r#"{{"u":{},"x":{number}}}"#, number % 100))?;
    tool(&format!("topics --create --topic events --partitions {}", options.partitions), "")?;
    tool("produce events", &records)?;

    let mut rows = Vec::new();
    let mut created = 0;
    for &count in &options.views {
        let mut statements = String::new();
        for view in std::mem::replace(&mut created, count)..count {
            writeln!(
                statements,
                "create materialized view v{view} as select u, sum(x + {view}) from events group by u;"
            )?;
        }
        server.ask(&statements)?;
        sleep(SETTLING);

        let began = Instant::now();
        let before = server.cpu_seconds()?;
        sleep(MEASURED);
        let share = (server.cpu_seconds()? - before) / began.elapsed().as_secs_f64();

        let files =
            fs::read_dir(format!("/proc/{pid}/fd"))?.filter_map(|file| fs::read_link(file.ok()?.path()).ok());
        rows.push([
            count.to_string(),
            format!("{:.1}", 100.0 * share),
            (usage::memory_kib(pid, "RssAnon")? >> 10).to_string(),
            fs::read_dir(format!("/proc/{pid}/task"))?.count().to_string(),
            files.filter(|file| file.to_string_lossy().starts_with("socket:")).count().to_string(),
        ]);
    }

    println!("# idle-views: each with {} partitions\n", options.partitions);
    print!("{}", markdown(["views", "% of a core", "MiB", "threads", "sockets"], rows));
    node.stop()?;
    renew(&node.data())
}
