//! Copies a table into PostgreSQL with a pipeline, with PostgreSQL's own subscription, and with Debezium's source and sink.
//!
//! Each mover first copies a small table, which warms Java up. It then takes the snapshot of the large one, and follows its updates.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use ottla_rival::process::{execute, until, until_within};
use ottla_rival::{ConnectWorker, Connectors, Database, Kind, Node, Pair, Product, ports, usage};

use crate::turns::Products;

const PATIENCE: Duration = Duration::from_secs(3600);
const WARM_ROWS: u64 = 20_000;

/// 16 columns, which take about 200 bytes as text.
const COLUMNS: &str = "id bigint primary key, customer bigint not null, store int, quantity int, version int, status varchar(16), \
    currency varchar(3), total decimal(12,2), tax decimal(12,2), weight double precision, is_paid boolean, email varchar(80), \
    token varchar(32), note text, due date, created timestamp(6) null";

/// Options for measuring pipelines.
#[derive(Debug, Args)]
pub struct PipelineOptions {
    /// Rows of the snapshot
    #[arg(long, default_value_t = 1_000_000)]
    rows: u64,
    /// Rows that are then updated, 1000 in each transaction
    #[arg(long, default_value_t = 200_000)]
    updates: u64,
    /// Read from MariaDB in place of PostgreSQL
    #[arg(long)]
    mariadb: bool,
    /// What is measured
    #[arg(long, value_delimiter = ',', default_value = "subscription,avro,json,debezium")]
    movers: Vec<Mover>,
    /// Another binary of Ottla, whose pipeline is measured with its defaults
    #[arg(long)]
    earlier: Option<PathBuf>,
    #[command(flatten)]
    products: Products,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Mover {
    Subscription,
    Avro,
    Json,
    Debezium,
}

struct Bench<'a> {
    options: &'a PipelineOptions,
    source: Database,
    target: Database,
}

/// Measures the movers one after another, and prints a table.
pub fn run(options: &PipelineOptions) -> anyhow::Result<()> {
    ensure!((1000..=options.rows).contains(&options.updates), "--updates must be between 1000 and --rows");
    let mut pair = if options.movers.contains(&Mover::Debezium) {
        options.products.pair()?
    } else {
        options.products.without_kafka()?
    };
    let source = Database::start(if options.mariadb { Kind::MariaDb } else { Kind::Postgres })?;
    let bench = Bench { options, source, target: Database::start(Kind::Postgres)? };
    bench.fill("warm", WARM_ROWS)?;
    bench.fill("orders", options.rows)?;

    println!(
        "# pipeline: {} rows, {} updates; CPU seconds of the mover per million rows",
        options.rows, options.updates
    );
    println!(
        "| mover | snapshot, s | its CPU | updates, s | their CPU | peak, MiB |\n| --- | --- | --- | --- | --- | --- |"
    );
    for mover in options.movers.iter().filter(|mover| **mover != Mover::Subscription || !options.mariadb) {
        println!("| {mover:?} | {} |", bench.measure(&pair, *mover).with_context(|| format!("{mover:?}"))?);
    }
    if let Some(earlier) = &options.earlier {
        pair.ottla.clone_from(earlier);
        println!("| earlier | {} |", bench.measure(&pair, Mover::Json)?);
    }
    Ok(())
}

impl Bench<'_> {
    fn fill(&self, table: &str, rows: u64) -> anyhow::Result<()> {
        let (numbers, time, analyze) = match self.options.mariadb {
            true => (
                format!("seq_1_to_{rows}"),
                "timestamp '2026-01-01 00:00:00' + interval seq * 1.01 second",
                "analyze table",
            ),
            false => (
                format!("generate_series(1::int8, {rows}) seq"),
                "timestamp '2026-01-01' + seq * interval '1.01 s'",
                "vacuum analyze",
            ),
        };
        let statements = format!(
            "create table {table} ({COLUMNS}); insert into {table} select seq, seq * 7919 % 1000003, seq % 400, seq % 9, 0, 'shipped', 'EUR', \
             seq % 99991 / 100.0, seq % 9973 / 100.0, seq % 997 / 8.0, seq % 3 = 0, concat('customer', seq, '@example.com'), md5(concat(seq, '')), \
             concat('leave the parcel at the door of building ', seq % 5000), cast({time} as date), {time} from {numbers}; {analyze} {table};"
        );
        self.source.run(&statements).map(drop)
    }

    /// The cells of a mover's row.
    fn measure(&self, pair: &Pair, mover: Mover) -> anyhow::Result<String> {
        let [port, registry] = ports::free()?;
        let listener = format!("127.0.0.1:{port}");
        let registry = format!("127.0.0.1:{registry}");
        let services = [("ottla.connect.listener", &*listener), ("ottla.registry.listener", &*registry)];
        let settings = Vec::from_iter(services.into_iter().filter(|_| mover != Mover::Debezium));
        let mut node = Node::formatted_with(pair, Product::Ottla, "bench-pipeline", &settings)?;
        node.start()?;
        let worker = (mover == Mover::Debezium)
            .then(|| ConnectWorker::start_at(pair, &node, &[self.connector(), "jdbc"], port))
            .transpose()?;
        let connectors = Connectors::new(&pair.ottla, port);
        until(|| Ok(connectors.run(&["list"])?.status == Some(0)))?;
        let processes = Vec::from_iter(
            worker.as_ref().map(ConnectWorker::java).transpose()?.into_iter().chain([node.server()?.pid()]),
        );

        let schema = if self.options.mariadb { "shop" } else { "public" };
        let copy = |table: &str| {
            if mover == Mover::Subscription { table.to_owned() } else { format!("{table}_{schema}_{table}") }
        };
        let snapshot = |table: &str, rows: u64| {
            match mover {
                Mover::Subscription => self.subscribe(table)?,
                Mover::Debezium => self.create_connectors(&connectors, schema, table)?,
                _ => self.create_pipeline(&pair.ottla, [&node.bootstrap(), &listener], table, mover)?,
            }
            self.await_row(&copy(table), &format!("id = {rows}"))
        };
        snapshot("warm", WARM_ROWS)?;
        if mover != Mover::Subscription {
            connectors.run(&["delete", "warm"])?.ok()?;
        } else {
            self.target.run("drop subscription warm;")?;
        }

        let PipelineOptions { rows, updates, .. } = *self.options;
        let loaded = timed(&processes, rows, || snapshot("orders", rows))?;
        let updated = timed(&processes, updates, || self.update(&copy("orders")))?;
        let peak =
            processes.iter().map(|pid| usage::memory_kib(*pid, "VmHWM")).sum::<anyhow::Result<u64>>()? >> 10;
        let sums = "select concat(count(*), ' ', sum(version), ' ', sum(total)) from";
        ensure!(
            self.source.run(&format!("{sums} orders;"))?
                == self.target.run(&format!("{sums} {};", copy("orders")))?,
            "the copy differs"
        );

        drop(worker);
        node.stop()?;
        self.clean()?;
        Ok(format!("{loaded} | {updated} | {peak}"))
    }

    const fn connector(&self) -> &'static str {
        if self.options.mariadb { "debezium-mariadb" } else { "debezium-postgres" }
    }

    fn subscribe(&self, table: &str) -> anyhow::Result<()> {
        self.source.run(&format!("create publication {table} for table {table};"))?;
        let address = address(&self.source, false);
        self.target.run(&format!("create table {table} ({COLUMNS}); create subscription {table} connection '{address}' publication {table};")).map(drop)
    }

    fn create_pipeline(
        &self,
        ottla: &Path,
        [bootstrap, worker]: [&str; 2],
        table: &str,
        mover: Mover,
    ) -> anyhow::Result<()> {
        let mut command = Command::new(ottla);
        command.args([
            "pipeline",
            "create",
            table,
            "--tables",
            table,
            "--bootstrap-server",
            bootstrap,
            "--worker",
            &format!("http://{worker}"),
        ]);
        command.args([
            "--from",
            &address(&self.source, self.options.mariadb),
            "--to",
            &address(&self.target, false),
        ]);
        command.args((mover == Mover::Avro).then_some("--format=avro"));
        execute(command, "", PATIENCE)?.ok().map(drop)
    }

    fn create_connectors(&self, connectors: &Connectors, schema: &str, table: &str) -> anyhow::Result<()> {
        let source = format!(
            "create {table} {} --with-schemas table.include.list={schema}.{table} {}",
            self.connector(),
            self.source.settings().join(" ")
        );
        let sink = format!(
            "create {table}-sink jdbc topics={table}.{schema}.{table} insert.mode=upsert primary.key.mode=record_key {}",
            self.target.jdbc_settings().join(" ")
        );
        [source + " producer.override.compression.type=zstd", sink]
            .iter()
            .try_for_each(|words| connectors.run(&Vec::from_iter(words.split(' ')))?.ok().map(drop))
    }

    /// Updates the last rows, so that the table's order on disk stays that of its keys.
    fn update(&self, copy: &str) -> anyhow::Result<()> {
        let PipelineOptions { rows, updates, .. } = *self.options;
        let update = |last| {
            format!("update orders set version = version + 1 where id > {last} and id <= {last} + 1000;")
        };
        self.source.run(&String::from_iter((rows - updates..rows).step_by(1000).map(update)))?;

        let version = self.source.run(&format!("select version from orders where id = {rows};"))?;
        self.await_row(copy, &format!("id = {rows} and version = {}", version.trim()))
    }

    /// Waits within the server, since starting clients would take much of a small machine.
    fn await_row(&self, table: &str, condition: &str) -> anyhow::Result<()> {
        let wait = format!(
            "set statement_timeout = '20s'; do $$ begin while not exists (select from {table} where {condition}) loop commit; perform pg_sleep(0.05); end loop; end $$;"
        );
        until_within(PATIENCE, || {
            Ok(self.target.run(&wait).inspect_err(|_| sleep(Duration::from_millis(300))).is_ok())
        })
    }

    fn clean(&self) -> anyhow::Result<()> {
        self.target.run("drop subscription if exists orders; drop schema public cascade; create schema public; checkpoint;")?;
        if self.options.mariadb {
            return Ok(());
        }

        let drops = "select pg_drop_replication_slot(slot_name) from pg_replication_slots; cluster orders using orders_pkey; vacuum analyze orders; checkpoint;";
        until(|| Ok(self.source.run(drops).is_ok()))
    }
}

fn address(database: &Database, is_mariadb: bool) -> String {
    format!(
        "{}:secret@127.0.0.1:{}/shop",
        if is_mariadb { "mariadb://root" } else { "postgres://postgres" },
        database.client().port()
    )
}

/// The seconds of some work, and the CPU seconds of these processes per million rows.
fn timed(processes: &[u32], rows: u64, work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<String> {
    let cpu = || processes.iter().map(|pid| usage::cpu_seconds(*pid)).sum::<anyhow::Result<f64>>();
    let before = cpu()?;
    let start = Instant::now();

    work()?;
    Ok(format!("{:.1} | {:.1}", start.elapsed().as_secs_f64(), (cpu()? - before) * 1e6 / rows as f64))
}
