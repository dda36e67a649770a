//! Runs the benchmarks whose names begin with one of the arguments, or all of them.

use std::{env, fs};

use clap::{Parser, Subcommand};
use ottla_bench::allocations::Counting;
use ottla_bench::cluster::{self, ClusterOptions};
use ottla_bench::commits::{self, CommitsOptions};
use ottla_bench::compaction::{self, CompactionOptions};
use ottla_bench::connectors::{self, ConnectorsOptions};
use ottla_bench::console::{self, ConsoleOptions};
use ottla_bench::event_time::{self, EventTimeOptions};
use ottla_bench::hostile::{self, HostileOptions};
use ottla_bench::idle_views::{self, IdleViewsOptions};
use ottla_bench::isolation::{self, IsolationOptions};
use ottla_bench::live::{self, LiveOptions};
use ottla_bench::members::{self, MembersOptions};
use ottla_bench::mirror::{self, MirrorOptions};
use ottla_bench::mqtt::{self, MqttOptions};
use ottla_bench::nexmark::{self, NexmarkOptions};
use ottla_bench::node::{self, NodeOptions};
use ottla_bench::partitions::{self, PartitionsOptions};
use ottla_bench::pipeline::{self, PipelineOptions};
use ottla_bench::production::batches::{self, BatchesOptions};
use ottla_bench::production::capacity::{self, CapacityOptions};
use ottla_bench::production::{self, ProductionOptions};
use ottla_bench::questions::{self, QuestionsOptions};
use ottla_bench::registry::{self, RegistryOptions};
use ottla_bench::restart::{self, RestartOptions};
use ottla_bench::sql::{self, SqlOptions};
use ottla_bench::tiered::{self, TieredOptions};
use ottla_bench::transactions::{self, TransactionsOptions};
use ottla_bench::view_reads::{self, ViewReadsOptions};
use ottla_bench::zones::{self, ZonesOptions};
use ottla_bench::{BENCHES, Scale, Session};

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Benchmarks, each compared with a limit of the machine.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask bench", args_conflicts_with_subcommands = true)]
struct Options {
    /// Benchmarks whose names begin with this; all by default
    names: Vec<String>,
    /// Only list the benchmarks
    #[arg(long)]
    list: bool,
    #[command(subcommand)]
    side_by_side: Option<SideBySide>,
}

/// Measurements of whole nodes, mostly compared with Apache Kafka.
#[derive(Debug, Subcommand)]
enum SideBySide {
    /// A node, compared with Apache Kafka's by Kafka's own performance tests
    Node(NodeOptions),
    /// A cluster of three nodes, compared with Apache Kafka's, and how long the failure of a leader lasts
    Cluster(ClusterOptions),
    /// Small, compressed batches over TLS that groups follow, compared with a warm Apache Kafka
    Production(ProductionOptions),
    /// The highest rate with a p99 under 20 ms, and loads of positions and orders, compared with a warm Apache Kafka
    Capacity(CapacityOptions),
    /// The instructions, allocations and system calls of a small batch; it needs valgrind
    Batches(BatchesOptions),
    /// What producers notice of a slow file, new partitions and a new node, and how the work of a change grows
    Isolation(IsolationOptions),
    /// What partitions without traffic cost, compared with Apache Kafka
    Partitions(PartitionsOptions),
    /// What a node reads after `kill -9` and when it serves again, compared with Apache Kafka
    Restart(RestartOptions),
    /// Many consumers that commit offsets at once, compared with Apache Kafka
    Commits(CommitsOptions),
    /// A thousand members in one group, compared with Apache Kafka
    Members(MembersOptions),
    /// The log cleaner, compared with Apache Kafka's on the same logs
    Compaction(CompactionOptions),
    /// Transactions of the Rust client, compared with Apache Kafka
    Transactions(TransactionsOptions),
    /// A client of a node with a thousand other connections that are silent or slow
    Hostile(HostileOptions),
    /// Searches of the console, and their effect on a producer
    Console(ConsoleOptions),
    /// How long a position takes to a live board, and a payment to its fraud alert
    Live(LiveOptions),
    /// Ten thousand MQTT clients on one node, and on mosquitto if --mosquitto names it
    Mqtt(MqttOptions),
    /// The schema registry, compared with another one if --beside names it
    Registry(RegistryOptions),
    /// Streaming SQL, compared with the same topologies in Kafka Streams
    Sql(SqlOptions),
    /// Questions over a topic, compared with a plain read; their memory, and their effect on a producer
    Questions(QuestionsOptions),
    /// Materialized views on Nexmark's queries, compared with Apache Flink; a large state, and the delay to a subscriber
    Nexmark(NexmarkOptions),
    /// Reads of a materialized view by key and by index, compared with PostgreSQL
    ViewReads(ViewReadsOptions),
    /// What a node needs for materialized views that get no records
    IdleViews(IdleViewsOptions),
    /// How the CPU time and the state of views with a watermark grow with their events
    EventTime(EventTimeOptions),
    /// The built-in connector for PostgreSQL, compared with Debezium
    Connectors(ConnectorsOptions),
    /// A pipeline into PostgreSQL, compared with PostgreSQL's subscription and Debezium
    Pipeline(PipelineOptions),
    /// The mirror of another cluster, compared with `MirrorMaker` 2
    Mirror(MirrorOptions),
    /// Reads of remote segments, compared with local reads and with Aiven's plugin in Apache Kafka
    Tiered(TieredOptions),
    /// Bytes between three zones and the delay, with and without ottla.cross.zone=store; it needs root
    Zones(ZonesOptions),
}

fn main() -> anyhow::Result<()> {
    let options = Options::parse();
    if options.list {
        BENCHES.iter().for_each(|bench| println!("{:<16} {}", bench.name, bench.about));
        return Ok(());
    }
    if let Some(side_by_side) = &options.side_by_side {
        print_machine();
        return match side_by_side {
            SideBySide::Node(options) => node::run(options),
            SideBySide::Cluster(options) => cluster::run(options),
            SideBySide::Production(options) => production::run(options),
            SideBySide::Capacity(options) => capacity::run(options),
            SideBySide::Batches(options) => batches::run(options),
            SideBySide::Isolation(options) => isolation::run(options),
            SideBySide::Partitions(options) => partitions::run(options),
            SideBySide::Restart(options) => restart::run(options),
            SideBySide::Commits(options) => commits::run(options),
            SideBySide::Members(options) => members::run(options),
            SideBySide::Compaction(options) => compaction::run(options),
            SideBySide::Transactions(options) => transactions::run(options),
            SideBySide::Hostile(options) => hostile::run(options),
            SideBySide::Console(options) => console::run(options),
            SideBySide::Live(options) => live::run(options),
            SideBySide::Mqtt(options) => mqtt::run(options),
            SideBySide::Registry(options) => registry::run(options),
            SideBySide::Sql(options) => sql::run(options),
            SideBySide::Questions(options) => questions::run(options),
            SideBySide::Nexmark(options) => nexmark::run(options),
            SideBySide::EventTime(options) => event_time::run(options),
            SideBySide::IdleViews(options) => idle_views::run(options),
            SideBySide::ViewReads(options) => view_reads::run(options),
            SideBySide::Connectors(options) => connectors::run(options),
            SideBySide::Pipeline(options) => pipeline::run(options),
            SideBySide::Mirror(options) => mirror::run(options),
            SideBySide::Tiered(options) => tiered::run(options),
            SideBySide::Zones(options) => zones::run(options),
        };
    }
    let wanted =
        |name: &str| options.names.is_empty() || options.names.iter().any(|want| name.starts_with(want));
    anyhow::ensure!(
        options.names.iter().all(|want| BENCHES.iter().any(|bench| bench.name.starts_with(want))),
        "no bench is called so; see --list"
    );

    print_machine();
    let session = Session::new(Scale::Full);
    for bench in BENCHES.iter().filter(|bench| wanted(bench.name)) {
        println!("\n# {}: {}", bench.name, bench.about);
        (bench.run)(&session)?;
    }
    Ok(())
}

/// Prints the machine and the commit, without which the figures mean nothing.
fn print_machine() {
    let cpus = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpus.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let load = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!(
        "machine: {}, {cores} cores, Linux {}",
        model.map_or("unknown", |(_, name)| name),
        kernel.trim()
    );
    println!("load: {}", load.trim());
    println!("command: cargo xtask bench {}", env::args().skip(1).collect::<Vec<_>>().join(" "));
}
