//! Topics stay in their region on three nodes, of which the third is outside and runs SQL. The judge looks into its directory.

use std::fs;

use anyhow::{bail, ensure};
use ottla_rival::process::{execute_ok, until};
use ottla_rival::{Cluster, Node, Product, ports};
use serde_json::json;

use super::Scenario;
use crate::http;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "residency",
    about: "ottla.placement on nodes with racks: creation, balance, drain, SQL, backups, and a broker that changes its rack",
    is_of_our_tools: true,
    run,
};

/// The text that must never be in a log of the third node.
const MARK: &str = "only-in-europe";

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject != Product::Ottla {
        return Ok(());
    }
    let few = [
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
        ("default.replication.factor", "2"),
        ("min.insync.replicas", "1"),
        ("group.initial.rebalance.delay.ms", "0"),
    ];
    let mut cluster = Cluster::formatted_with(&bed.pair, [bed.subject; 3], "residency", &few, &[])?;
    let [sql] = ports::free()?;
    cluster.node(1).configure("broker.rack=eu-1")?;
    cluster.node(2).configure("broker.rack=eu-2")?;
    cluster.node(3).configure(&format!("broker.rack=us-1\nottla.sql.listener=127.0.0.1:{sql}"))?;
    cluster.start()?;
    until(|| Ok(cluster.tool("broker-api-versions", &[])?.matches("(id: ").count() == 3))?;
    let site = Site { bed, cluster: &cluster, sql };

    report.check("a rule for an existing topic shows what must move, and balance moves it", || {
        site.tool("topics --create --topic eu.old --replica-assignment 1:3,3:2")?;
        site.tool("configs --alter --entity-type brokers --entity-default --add-config ottla.placement.prefixes=eu.:eu-*")?;
        until(|| Ok(site.breaches()?.contains("broker 3 with rack us-1 has 0 B of it: eu.old-0, eu.old-1")))?;
        until(|| Ok(site.tool("balance --yes").is_ok() && site.breaches()?.is_empty()))?;
        until(|| Ok(!site.cluster.nodes()[2].data().join("eu.old-0").exists()))
    });
    report.check("the controller and drain refuse with the cause", || {
        site.refuses(
            "topics --create --topic eu.wide --replication-factor 3",
            "where 2 broker(s) can host replicas",
        )?;
        site.refuses(
            "topics --create --topic t --replica-assignment 3 --config ottla.placement=eu-*",
            "broker 3 has rack us-1",
        )?;
        site.refuses("drain 1 --yes", "region (ottla.placement) has too few brokers")
    });
    report.check("the topics of a query inherit the region of an auto-created topic", || site.check_query());
    report.check("a query cannot write outside its region", || {
        site.tool(
            "topics --create --topic us --replication-factor 1 --partitions 1 --config ottla.placement=us-*",
        )?;
        site.sql(
            "CREATE STREAM us (name STRING, amount STRING) WITH (KAFKA_TOPIC='us', VALUE_FORMAT='JSON');",
        )?;
        refused(
            site.sql("INSERT INTO us SELECT * FROM orders;"),
            "must stay in eu-*, but may be stored in us-*",
        )?;
        let join =
            "CREATE STREAM pairs AS SELECT * FROM orders JOIN us WITHIN 1 HOUR ON orders.name = us.name;";
        refused(site.sql(join), "no rack may hold records of all these topics")
    });
    report
        .check("the topics of a query get the region that its source gets later", || site.check_later_rule());
    report.check("a backup needs a place in the region", || {
        let folder = bed.work().join("residency-backup");
        let _ = fs::remove_dir_all(&folder);
        let backup = |more: &[&str]| {
            cluster.tool("backup", &[&[&*folder.to_string_lossy(), "--topics", "eu.*"], more].concat())
        };
        refused(backup(&[]), "declare that with --rack")?;
        refused(backup(&["--rack", "us-9"]), "eu.orders (eu-*)")?;
        backup(&["--rack", "eu-9"]).map(drop)
    });
    report.check("a broker cannot return outside the region of its replicas", || {
        let node = cluster.node(2);
        node.stop()?;
        node.configure("broker.rack=us-2")?;
        // It may listen for a moment before the controller answers.
        let _ = node.start();
        until(|| Ok(fs::read_to_string(node.log())?.contains("outside the region of their topic")))
    });
    Ok(())
}

struct Site<'a> {
    bed: &'a TestBed,
    cluster: &'a Cluster<'a>,
    /// The port of the SQL server.
    sql: u16,
}

impl Site<'_> {
    fn tool(&self, line: &str) -> anyhow::Result<String> {
        let words: Vec<&str> = line.split(' ').collect();
        self.cluster.tool(words[0], &words[1..])
    }

    /// Kafka's tools print some errors to standard output.
    fn said(&self, line: &str) -> anyhow::Result<(bool, String)> {
        let words: Vec<&str> = line.split(' ').collect();
        let mut command = self.bed.tool(Product::Ottla, words[0])?;
        let said =
            command.args(["--bootstrap-server", &self.cluster.bootstrap()]).args(&words[1..]).output()?;
        Ok((said.status.success(), String::from_utf8([said.stdout, said.stderr].concat())?))
    }

    fn refuses(&self, line: &str, words: &str) -> anyhow::Result<()> {
        let (is_done, said) = self.said(line)?;
        ensure!(!is_done && said.contains(words), "{line}: {said}");
        Ok(())
    }

    /// The breaches that `ottla residency` names. Its exit status must agree, and no node may be unaware of the rules.
    fn breaches(&self) -> anyhow::Result<String> {
        let (is_well, said) = self.said("residency")?;
        let breaches: Vec<&str> = said.lines().filter(|line| line.starts_with("Breach: ")).collect();
        ensure!(is_well == breaches.is_empty() && !said.contains("Apache Kafka"), "{said}");
        Ok(breaches.join("\n"))
    }

    fn sql(&self, statement: &str) -> anyhow::Result<String> {
        let body = json!({ "ksql": statement, "streamsProperties": { "auto.offset.reset": "earliest" } });
        let (status, answer) = http::ask(self.sql, "POST /ksql", &body)?;
        ensure!(status == 200, "{answer}");
        Ok(answer.to_string())
    }

    fn check_query(&self) -> anyhow::Result<()> {
        let mut producer = self.bed.tool(Product::Ottla, "console-producer")?;
        producer.args(["--bootstrap-server", &self.cluster.bootstrap(), "--topic", "eu.orders"]);
        let records = [json!({ "name": MARK, "amount": MARK }), json!({ "name": MARK, "amount": "7" })];
        execute_ok(producer, &format!("{}\n{}\n", records[0], records[1]))?;
        until(|| Ok(self.sql("SHOW STREAMS;").is_ok()))?;
        self.sql("CREATE STREAM orders (name STRING, amount STRING) WITH (KAFKA_TOPIC='eu.orders', VALUE_FORMAT='JSON');")?;
        let said = self.sql(
            "CREATE TABLE sums AS SELECT name, SUM(CAST(amount AS INT)) AS total FROM orders GROUP BY name;",
        )?;
        ensure!(said.contains("a breach of residency") && said.contains("node 3 has rack us-1"), "{said}");
        let [inside, _, outside] = self.cluster.nodes() else { bail!("the cluster has three nodes") };
        let log = [
            "--topic",
            "default_ksql_processing_log",
            "--from-beginning",
            "--max-messages",
            "1",
            "--timeout-ms",
            "30000",
        ];
        let logged = self.cluster.tool("console-consumer", &log)?;
        ensure!(logged.contains("the message is left out") && !logged.contains(MARK), "{logged}");
        until(|| {
            let marked = marked_logs(inside)?;
            Ok(["SUMS-0", "-changelog-0"].iter().all(|end| marked.iter().any(|log| log.ends_with(end))))
        })?;
        let marked = marked_logs(outside)?;
        ensure!(marked.is_empty(), "node 3 has the text in {marked:?}");
        until(|| Ok(self.breaches()?.contains("node 3 with rack us-1 runs SQL")))?;
        let (_, said) = self.said("residency")?;
        let inherits = |name: &str| {
            said.lines().any(|line| line.contains(name) && line.contains(" eu-* ") && !line.contains("us-1"))
        };
        ensure!(["SUMS ", "-changelog ", "-repartition "].into_iter().all(inherits), "{said}");
        ensure!(said.matches("Breach: ").count() == 1, "{said}");
        Ok(())
    }

    fn check_later_rule(&self) -> anyhow::Result<()> {
        self.tool("topics --create --topic visits --replica-assignment 1:2")?;
        self.sql("CREATE STREAM visits (page STRING) WITH (KAFKA_TOPIC='visits', VALUE_FORMAT='JSON');")?;
        self.sql("CREATE TABLE pages AS SELECT page, COUNT(*) AS views FROM visits GROUP BY page;")?;
        self.tool("configs --alter --topic visits --add-config ottla.placement=eu-*")?;
        until(|| {
            let (_, said) = self.said("residency")?;
            let inherits =
                |line: &&str| line.contains("PAGES") && line.split_whitespace().nth(1) == Some("eu-*");
            // The result, its changelog, its repartition and its positions.
            Ok(said.lines().filter(inherits).count() == 4)
        })
    }
}

fn refused(result: anyhow::Result<String>, words: &str) -> anyhow::Result<()> {
    match result {
        Err(error) if error.to_string().contains(words) => Ok(()),
        other => bail!("expected a refusal with '{words}', and got {other:?}"),
    }
}

/// The partitions of a node that have the marked text in a segment.
fn marked_logs(node: &Node<'_>) -> anyhow::Result<Vec<String>> {
    let mut marked = Vec::new();
    for partition in fs::read_dir(node.data())? {
        let partition = partition?;
        let segment = fs::read(partition.path().join("00000000000000000000.log")).unwrap_or_default();
        if segment.windows(MARK.len()).any(|bytes| bytes == MARK.as_bytes()) {
            marked.push(partition.file_name().to_string_lossy().into_owned());
        }
    }
    Ok(marked)
}
