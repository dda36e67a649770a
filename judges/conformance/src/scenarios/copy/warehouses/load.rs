//! Many rows through a sink, in a worker of its own, so that the figures have nothing of the node.

use std::env;
use std::fs;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_client::Admin;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_rival::{ConnectWorker, Connectors, Node, Server, connect_tool, install, ports, usage};

use super::Warehouse;
use super::engine::{EMULATOR, Engine, Program};
use crate::process::until;
use crate::test_bed::TestBed;

/// The rows of the smaller load. They are more than a task keeps in memory.
const ROWS: u64 = 100_000;

const PARTITIONS: i32 = 4;

/// With ten times the rows, the worker may need so many times the memory.
const GROWTH_MAX: u64 = 2;

/// The variable that names a directory with the jars of ClickHouse's connector, which no package registry has.
const PLUGIN: &str = "CLICKHOUSE_PLUGIN";

const JAVA_CLASS: &str = "com.clickhouse.kafka.connect.ClickHouseSinkConnector";

/// The engine does not compress its answers. Each poll is an insert, so Kafka's 500 records would be unfair to the class.
const JAVA_SETTINGS: [&str; 3] = [
    "jdbcConnectionProperties=?compress=0",
    "consumer.override.max.poll.records=5000",
    "consumer.override.max.partition.fetch.bytes=5242880",
];

const PATIENCE: Duration = Duration::from_secs(900);

const PLAIN_JSON: [&str; 3] = [
    "key.converter=org.apache.kafka.connect.storage.StringConverter",
    "value.converter=org.apache.kafka.connect.json.JsonConverter",
    "value.converter.schemas.enable=false",
];

/// Prints what the sink needs for some rows and for ten times as many, and what ClickHouse's Java class needs for those.
pub(super) fn measure(bed: &TestBed, warehouse: Warehouse) -> anyhow::Result<()> {
    let site = Site::start(bed, warehouse.name(), Program::of(warehouse))?;
    let mut peaks = Vec::new();
    for (topic, rows) in [("some", ROWS), ("many", 10 * ROWS)] {
        site.produce(topic, rows)?;
        let (worker, connectors) = site.start_worker()?;
        peaks.push(site.load(worker.pid(), warehouse.name(), topic, rows, |words| {
            connectors.run(words)?.ok().map(drop)
        })?);
    }
    ensure!(peaks[1] <= GROWTH_MAX * peaks[0], "the memory grows with the rows: {peaks:?} KiB");
    if warehouse == Warehouse::ClickHouse {
        let Some(plugin) = env::var_os(PLUGIN) else {
            eprintln!("      without {PLUGIN}, the Java class is not measured");
            return site.finish();
        };
        let mut install = connect_tool(&bed.pair, "connect");
        install.arg("install").arg(fs::canonicalize(plugin).context(PLUGIN)?);
        install::by_maven(&install)?;
        let worker = ConnectWorker::start(&bed.pair, &site.node, &[])?;
        // It creates no tables, so it appends to ours.
        site.load(worker.java()?, JAVA_CLASS, "many", 10 * ROWS, |words| {
            worker.connector(words)?.ok().map(drop)
        })?;
    }
    site.finish()
}

/// Our sink and our mock could share a misunderstanding, which another project's emulator would not. That has no upserts, and no new columns.
pub(super) fn into_emulator(bed: &TestBed) -> anyhow::Result<()> {
    let site = Site::start(bed, "emulator", EMULATOR)?;
    // It inserts rows one by one, and answers nothing meanwhile.
    let rows = 400;
    site.produce("some", rows)?;
    let (worker, connectors) = site.start_worker()?;
    site.load(worker.pid(), Warehouse::BigQuery.name(), "some", rows, |words| {
        connectors.run(words)?.ok().map(drop)
    })?;
    drop(worker);
    site.finish()
}

/// A node without Connect, and an engine.
struct Site<'a> {
    bed: &'a TestBed,
    engine: Engine,
    node: Node<'a>,
}

impl<'a> Site<'a> {
    fn start(bed: &'a TestBed, name: &str, program: Program) -> anyhow::Result<Self> {
        let node = bed.fresh(&format!("load-{name}"))?;
        Ok(Self { bed, engine: Engine::start(bed, program, node.dir())?, node })
    }

    fn produce(&self, topic: &str, rows: u64) -> anyhow::Result<()> {
        let bootstrap = self.node.bootstrap();
        let servers = [("bootstrap.servers", bootstrap.as_str())];
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let admin = Admin::from_properties(servers)?;
            let topics = [NewTopic::new(topic, Some(PARTITIONS), Some(1))];
            for created in admin.create_topics(&topics, CreateTopicsOptions::default()).await?.into_values() {
                created?;
            }
            let producer = Producer::new(ProducerConfig::from_properties(servers)?);
            let mut deliveries = Vec::new();
            for id in 0..rows {
                let (customer, cents, is_paid) = (id * 7919 % 100_000, id * 31 % 100_000, id % 3 == 0);
                let row = format!(
                    r#"{{"id":{id},"customer":"customer-{customer}","total":{cents}.25,"paid":{is_paid},"note":"order {id}, to be left at the door of house {customer}"}}"#
                );
                deliveries.push(producer.send(&ProducerRecord::value(topic, row.as_bytes())).await?);
            }
            for delivery in deliveries {
                delivery.done().await?;
            }
            Ok(())
        })
    }

    fn start_worker(&self) -> anyhow::Result<(Server, Connectors)> {
        let [port] = ports::free()?;
        let mut connect = Command::new(&self.bed.pair.ottla);
        connect.args(["connect", "--built-in", "--bootstrap-server", &self.node.bootstrap()]);
        connect.args(["--port", &port.to_string()]);
        let worker = Server::start(connect, port, &self.node.dir().join("connect.log"))?;
        let connectors = Connectors::new(&self.bed.pair.ottla, port);
        until(|| Ok(connectors.run(&["list"])?.status == Some(0)))?;
        Ok((worker, connectors))
    }

    /// Runs a sink until its table has got the topic's rows. Prints what the worker has needed, and returns its peak of memory in KiB.
    fn load(
        &self,
        worker: u32,
        class: &str,
        topic: &str,
        rows: u64,
        connector: impl Fn(&[&str]) -> anyhow::Result<()>,
    ) -> anyhow::Result<u64> {
        let name = format!("{topic}-{worker}");
        let (settings, topics) = (self.engine.settings()?, format!("topics={topic}"));
        let own = JAVA_SETTINGS.into_iter().filter(|_| class == JAVA_CLASS);
        let settings = settings.iter().map(String::as_str).chain(PLAIN_JSON).chain(own);
        let (before, idle, start) = (self.engine.count(topic)?, usage::cpu_seconds(worker)?, Instant::now());
        connector(&["create", &name, class, &topics].into_iter().chain(settings).collect::<Vec<_>>())?;
        let added = || anyhow::Ok(self.engine.count(topic)? - before);
        while added()? < rows {
            ensure!(start.elapsed() < PATIENCE, "{} of {rows} rows arrive within {PATIENCE:?}", added()?);
            thread::sleep(Duration::from_millis(500));
        }
        let (took, cpu) = (start.elapsed().as_secs_f64(), usage::cpu_seconds(worker)? - idle);
        let peak = usage::memory_kib(worker, "VmHWM")?;
        eprintln!(
            "      {class}: {rows} rows in {took:.1} s, {cpu:.1} s of CPU, at most {} MiB",
            peak / 1024
        );
        connector(&["delete", &name])?;
        ensure!(added()? == rows, "the table has got {} rows for {rows} records", added()?);
        Ok(peak)
    }

    fn finish(self) -> anyhow::Result<()> {
        let faults = self.engine.faults()?;
        ensure!(faults.is_empty(), "{}", faults.join("\n"));
        let dir = self.node.dir().to_owned();
        drop(self);
        Ok(fs::remove_dir_all(dir)?)
    }
}
