//! Topics with `ottla.cross.zone=store` on three nodes in three racks. By their address all clients are in the rack of the third node.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::files::renew;
use ottla_rival::process::{execute_ok, until};
use ottla_rival::{Cluster, Product, ports};

use super::Scenario;
use crate::http;
use crate::load::Load;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "zones",
    about: "ottla.cross.zone=store: clients at their entries, transactions, kills, a store that fails, erasure, and the bill",
    is_of_our_tools: true,
    run,
};

const RECORDS: usize = 300;

/// Each node leads one partition.
const ASSIGNMENT: &str = "1:2:3,2:3:1,3:1:2";

struct Site<'a> {
    bed: &'a TestBed,
    cluster: Cluster<'a>,
    store: PathBuf,
    metrics: [u16; 3],
}

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject != Product::Ottla {
        return Ok(());
    }
    let store = bed.work().join("zones-store");
    renew(&store)?;
    let settings = [
        ("ottla.remote.storage", &*store.display().to_string()),
        ("ottla.client.racks", "127.0.0.0/8=zone-3"),
        ("ottla.cross.zone.interval.ms", "20"),
        ("ottla.cross.zone.direct.bytes", "0"),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("group.initial.rebalance.delay.ms", "0"),
        ("log.segment.delete.delay.ms", "0"),
    ];
    let (mut cluster, metrics) =
        (Cluster::formatted_with(&bed.pair, [bed.subject; 3], "zones", &settings, &[])?, ports::free()?);
    for (id, port) in (1..).zip(metrics) {
        cluster
            .node(id)
            .configure(&format!("broker.rack=zone-{id}\nottla.metrics.listener=127.0.0.1:{port}"))?;
    }
    cluster.start()?;
    until(|| Ok(cluster.tool("broker-api-versions", &[])?.matches("(id: ").count() == 3))?;
    let mut site = Site { bed, cluster, store, metrics };

    for client in
        ["confluent", "kafka-python", "old-protocol", "aiokafka", "transactions", "no-acks", "mixed"]
    {
        report.check(&format!("{client} works with entries"), || {
            site.check(client, || execute_ok(site.python(client), "").map(drop))
        });
    }
    report.check("kafkajs works with entries", || {
        let mut program = bed.node_js("zones")?;
        program.args([&site.cluster.bootstrap(), "kafkajs"]);
        site.check("kafkajs", || execute_ok(program, "").map(drop))
    });
    report.check("kcat works with entries", || site.check("kcat", || site.use_kcat()));
    report.check("Java's tools work with entries", || site.check("java", || site.use_java()));
    report.check("the bill has the counted traffic", || site.bill());
    report.check("nothing is lost, doubled or reordered by faults", || site.strike());
    report.check("an erasure leaves no object with the text", || site.erase());
    report.check("a broker without the default is no entry", || site.roll_out_default());
    report.check("an entry that stops sends on what it has", || site.stop_entry());
    report.check("Apache Kafka has the same records", || site.hand_over());
    Ok(())
}

fn lines() -> String {
    (0..RECORDS).map(|number| format!("{number:0300}\n")).collect()
}

fn objects(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { objects(&path) } else { vec![path] }).collect()
}

impl Site<'_> {
    fn tool(&self, line: &str) -> anyhow::Result<String> {
        let words: Vec<&str> = line.split(' ').collect();
        self.cluster.tool(words[0], &words[1..])
    }

    fn create(&self, topic: &str) -> anyhow::Result<()> {
        self.create_with(topic, "store")
    }

    fn create_with(&self, topic: &str, way: &str) -> anyhow::Result<()> {
        self.tool(&format!("topics --create --topic {topic} --replica-assignment {ASSIGNMENT} --config ottla.cross.zone={way}"))?;
        until(|| Ok(self.cluster.nodes().iter().all(|node| node.data().join(format!("{topic}-2")).exists())))
    }

    fn python(&self, case: &str) -> Command {
        let mut program = self.bed.python("zones");
        program.args([&self.cluster.bootstrap(), case]).current_dir(self.bed.work());
        program
    }

    /// The value of a metric of a node; 0 if it is missing.
    fn metric(&self, node: usize, name: &str) -> anyhow::Result<f64> {
        let text = http::text(self.metrics[node - 1], "GET /metrics")?;
        Ok(text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap_or_default())
    }

    /// Has a client use a new topic. Its batches must have gone through the store, and all replicas must be equal.
    fn check(&self, topic: &str, client: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
        const DOWNLOADS: &str = r#"ottla_cross_zone_requests_total{action="get",result="ok"}"#;
        let counts = || {
            anyhow::Ok([
                self.metric(1, DOWNLOADS)?,
                self.metric(2, DOWNLOADS)?,
                self.metric(3, "ottla_cross_zone_uploaded_bytes_total")?,
            ])
        };
        self.create(topic)?;
        let before = counts()?;
        client()?;
        let after = counts()?;
        ensure!(
            before.iter().zip(after).all(|(before, after)| after > *before),
            "downloads and uploads go from {before:?} to {after:?}"
        );
        self.must_agree(topic)
    }

    fn must_agree(&self, topic: &str) -> anyhow::Result<()> {
        let agree = || (0..3).try_for_each(|partition| self.cluster.must_agree(topic, partition));
        until(|| Ok(agree().is_ok())).or_else(|_| agree())
    }

    fn use_kcat(&self) -> anyhow::Result<()> {
        for partition in ["0", "1", "2"] {
            let mut kcat = self.bed.kcat.command();
            kcat.args(["-P", "-b", &self.cluster.bootstrap(), "-t", "kcat", "-p", partition]);
            execute_ok(kcat, &lines())?;
        }
        let count =
            || anyhow::Ok(self.bed.committed_as("%s\\n", &self.cluster.bootstrap(), "kcat")?.lines().count());
        until(|| anyhow::Ok(count()? == 3 * RECORDS))
            .with_context(|| format!("kcat reads {:?} records", count()))
    }

    /// The id `shop` gives an administrator entries, too. Nothing in the id `worker` tells that it is a member of a share group.
    fn use_java(&self) -> anyhow::Result<()> {
        let (properties, offsets) =
            (self.bed.work().join("shop.properties"), self.bed.work().join("offsets.json"));
        fs::write(&properties, "client.id=shop\n")?;
        fs::write(&offsets, r#"{"version":1,"partitions":[{"topic":"java","partition":0,"offset":1}]}"#)?;
        let java = |line: &str| {
            let words: Vec<&str> = line.split(' ').collect();
            let mut tool = if words[0].contains('.') {
                self.bed.java(words[0])
            } else {
                self.bed.tool(Product::Kafka, words[0])?
            };
            tool.args(["--bootstrap-server", &self.cluster.bootstrap()])
                .args(&words[1..])
                .current_dir(self.bed.work());
            execute_ok(tool, "").map(|said| said.stdout)
        };
        let round_robin = "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner";
        java(&format!(
            "producer-perf-test --topic java --num-records {RECORDS} --record-size 300 --throughput 300 --transaction-duration-ms 200 --command-property {round_robin}"
        ))?;
        let consumed = java(&format!(
            "console-consumer --topic java --from-beginning --isolation-level read_committed --max-messages {RECORDS} --timeout-ms 60000 --command-config shop.properties"
        ))?;
        ensure!(consumed.lines().count() == RECORDS, "the consumer has {} records", consumed.lines().count());
        self.tool("configs --alter --entity-type groups --entity-name jobs --add-config share.auto.offset.reset=earliest")?;
        let shared = java(&format!(
            "org.apache.kafka.tools.consumer.ConsoleShareConsumer --topic java --group jobs --max-messages {RECORDS} --timeout-ms 60000 --command-property client.id=worker"
        ))?;
        ensure!(shared.lines().count() == RECORDS, "the share group has {} records", shared.lines().count());
        let deleted =
            java("delete-records --offset-json-file offsets.json --command-config shop.properties")?;
        ensure!(deleted.contains("low_watermark: 1"), "{deleted}");
        Ok(())
    }

    /// kcat is in the zone of node 3, and writes to a partition of node 1.
    fn bill(&self) -> anyhow::Result<()> {
        for (topic, way, crossings) in [("dear", "direct", 2.99..3.01), ("cheap", "store", 0.0..0.3)] {
            self.create_with(topic, way)?;
            self.send((topic, 0), "acks=all", &lines())?;
            let bill: serde_json::Value =
                serde_json::from_str(&self.own_tool(&format!("cost {topic} --json"))?)?;
            let number = |path: &str| {
                bill.pointer(path).and_then(serde_json::Value::as_f64).with_context(|| bill.to_string())
            };
            let share = number("/clients/0/crossing")? / number("/total/produced")?;
            ensure!(
                crossings.contains(&share) && bill["clients"][0]["id"] == "rdkafka",
                "a byte crosses {share} times: {bill}"
            );
        }
        Ok(())
    }

    fn send(&self, (topic, partition): (&str, i32), setting: &str, lines: &str) -> anyhow::Result<()> {
        let mut kcat = self.bed.kcat.command();
        kcat.args([
            "-P",
            "-b",
            &self.cluster.bootstrap(),
            "-t",
            topic,
            "-p",
            &partition.to_string(),
            "-X",
            setting,
        ]);
        execute_ok(kcat, lines).map(drop)
    }

    fn own_tool(&self, line: &str) -> anyhow::Result<String> {
        let mut tool = Command::new(&self.bed.pair.ottla);
        tool.args(line.split(' ')).args(["--bootstrap-server", &self.cluster.bootstrap()]);
        execute_ok(tool, "").map(|said| said.stdout)
    }

    fn records(&self, topic: &str) -> anyhow::Result<Vec<String>> {
        let text = self.bed.committed_as("%p %o %T %s\\n", &self.cluster.bootstrap(), topic)?;
        let mut records: Vec<_> = text.lines().map(str::to_owned).collect();
        records.sort();
        Ok(records)
    }

    /// Each node has the default in turn, until node 3 can be the entry.
    fn roll_out_default(&mut self) -> anyhow::Result<()> {
        self.tool(&format!("topics --create --topic inherits --replica-assignment {ASSIGNMENT}"))?;
        for id in 1..=3 {
            self.cluster.node(id).stop()?;
            self.cluster.node(id).configure("ottla.cross.zone.default=store")?;
            self.cluster.node(id).start()?;
            self.cluster.until_in_sync()?;
            self.tool("leader-election --election-type preferred --all-topic-partitions")?;
            let wanted = format!("partition 1, leader {}", if id == 3 { 3 } else { 2 });
            let listed = || {
                let mut kcat = self.bed.kcat.command();
                kcat.args(["-L", "-t", "inherits", "-b", &self.cluster.nodes()[0].bootstrap()]);
                execute_ok(kcat, "").map(|said| said.stdout)
            };
            until(|| Ok(listed()?.contains(&wanted)))
                .with_context(|| format!("after node {id}: {:?}", listed()))?;
        }
        Ok(())
    }

    fn stop_entry(&mut self) -> anyhow::Result<()> {
        self.cluster.node(3).stop()?;
        self.cluster.node(3).configure("ottla.cross.zone.interval.ms=3000")?;
        self.cluster.node(3).start()?;
        self.cluster.until_in_sync()?;
        self.create("unanswered")?;
        // Node 1 leads the first, and the entry itself the other.
        [0, 2]
            .into_iter()
            .try_for_each(|partition| self.send(("unanswered", partition), "acks=0", &lines()))?;
        self.cluster.node(3).stop()?;
        self.cluster.node(3).start()?;
        self.cluster.until_in_sync()?;
        let count = self.records("unanswered")?.len();
        ensure!(count == 2 * RECORDS, "the topic has {count} records");
        Ok(())
    }

    /// Topics still have the key, which Kafka ignores.
    fn hand_over(&mut self) -> anyhow::Result<()> {
        let read = |site: &Self| {
            ["load", "transactions", "java", "unanswered"]
                .map(|topic| site.records(topic))
                .into_iter()
                .collect::<anyhow::Result<Vec<_>>>()
        };
        let before = read(self)?;
        for id in 1..=3 {
            self.cluster.node(id).kill()?;
            self.cluster.node(id).switch_to(Product::Kafka);
        }
        self.cluster.start()?;
        self.cluster.until_in_sync()?;
        let counts = |topics: &[Vec<String>]| Vec::from_iter(topics.iter().map(Vec::len));
        until(|| Ok(read(self).is_ok_and(|after| after == before))).with_context(|| {
            format!(
                "its records differ: {:?} before, {:?} now",
                counts(&before),
                read(self).map(|after| counts(&after))
            )
        })
    }

    fn strike(&mut self) -> anyhow::Result<()> {
        const FAILS: &str = "ottla_cross_zone_store_fails";
        self.create("load")?;
        let (stop, errors) = (self.bed.work().join("stop"), self.bed.work().join("load.log"));
        let _ = fs::remove_file(&stop);
        let mut load = Load::start(&self.python("load"), Duration::from_secs(900), &stop, &errors)?;
        load.makes_progress(200)?;
        // A leader, and then the entry.
        for id in [1, 3] {
            self.cluster.node(id).kill()?;
            load.makes_progress(200)?;
            self.cluster.node(id).start()?;
            self.cluster.until_in_sync()?;
            load.makes_progress(200)?;
        }
        self.tool("leader-election --election-type preferred --all-topic-partitions")?;
        load.makes_progress(200)?;
        for way in ["direct", "store", "direct", "store"] {
            self.tool(&format!("configs --alter --topic load --add-config ottla.cross.zone={way}"))?;
            load.makes_progress(400)?;
        }
        // No folder can be created where a file is.
        let folder = self.store.join("ottla-zones");
        until(|| Ok(fs::remove_dir_all(&folder).and_then(|()| fs::write(&folder, "")).is_ok()))?;
        until(|| Ok((1..=3).any(|id| self.metric(id, FAILS).is_ok_and(|fails| fails > 0.0))))?;
        load.makes_progress(200)?;
        fs::remove_file(&folder)?;
        until(|| Ok((1..=3).all(|id| self.metric(id, FAILS).is_ok_and(|fails| fails < 1.0))))?;
        load.makes_progress(200)?;
        load.stop()?;
        self.must_agree("load")
    }

    fn erase(&mut self) -> anyhow::Result<()> {
        const NAME: &str = "secretname";
        self.create("people")?;
        self.send(
            ("people", 0),
            "acks=all",
            &format!(r#"{{"name":"{NAME}","note":"{}"}}"#, "x".repeat(300)),
        )?;
        // Nothing in the metadata says any more that the store may have objects.
        for topic in
            self.tool("topics --list --exclude-internal")?.lines().filter(|topic| !topic.starts_with('_'))
        {
            self.tool(&format!("configs --alter --topic {topic} --delete-config ottla.cross.zone")).ok();
        }
        (1..=3).try_for_each(|id| self.cluster.node(id).kill())?;
        self.cluster.start()?;
        self.cluster.until_in_sync()?;
        let has_name = || {
            objects(&self.store)
                .iter()
                .filter_map(|path| fs::read(path).ok())
                .any(|bytes| String::from_utf8_lossy(&bytes).contains(NAME))
        };
        ensure!(has_name(), "the record has not gone through the store");
        let forget = |line: &str| self.own_tool(&format!("forget {line}"));
        let said = forget(&format!("--topics people --where name={NAME} --yes"))?;
        let order = said
            .split_once("The order ")
            .and_then(|(_, rest)| rest.split(' ').next())
            .with_context(|| said.clone())?;
        forget(&format!("status {order} --wait"))?;
        ensure!(!has_name(), "an object has the text after the receipt");
        Ok(())
    }
}
