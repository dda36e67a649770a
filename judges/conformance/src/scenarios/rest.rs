//! The REST proxy of three nodes behind one address: a caller reaches any of them, as behind a balancer, and need not know which one
//! has its consumer instance.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufReader, Read as _};

use anyhow::{Context as _, ensure};
use ottla_rival::http::Request;
use ottla_rival::{Cluster, Node, Product};
use serde_json::{Value, json};

use super::Scenario;
use crate::http;
use crate::process::until;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "rest",
    about: "three REST proxies behind one address: consumer instances, the kill of one's node, and tickets for streams",
    is_of_our_tools: true,
    run,
};

const RECORDS: usize = 20;

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        // Its nodes have no REST proxy.
        return Ok(());
    }
    let settings = [("ottla.rest.listener", "127.0.0.1:PORT")];
    let mut cluster = Cluster::formatted_with(&bed.pair, [bed.subject; 3], "rest", &settings, &[])?;
    cluster.start()?;
    cluster.tool("topics", &["--create", "--topic", "orders", "--partitions", "3"])?;
    let mut balancer = Balancer::new(&cluster)?;
    report.check("a consumer instance is reached through any node", || consume(&balancer, "one"));
    report.check("a ticket opens one stream at any node", || stream(&balancer));
    report.check("an instance whose node is killed is missing, and can be created again", || {
        let node = 1 + balancer.next.get();
        balancer.ask_ok("POST /consumers/shop", &json!({"name": "two"}))?;
        cluster.node(node).kill()?;
        balancer.remove(node - 1);
        let (status, answer) =
            balancer.ask("GET /consumers/shop/instances/two/subscription", &Value::Null)?;
        ensure!((status, &answer["error_code"]) == (404, &json!(40_403)), "the answer is {status}, {answer}");
        until(|| {
            let is_done = consume(&balancer, "two").is_ok();
            if !is_done {
                // The partitions that the node led have no leader for some seconds. The next attempt creates the instance again.
                balancer.ask("DELETE /consumers/group-two-2/instances/two", &Value::Null)?;
            }
            Ok(is_done)
        })
    });
    Ok(())
}

/// Sends each request to the next node.
struct Balancer {
    ports: Vec<u16>,
    next: Cell<usize>,
}

impl Balancer {
    fn new(cluster: &Cluster<'_>) -> anyhow::Result<Self> {
        let ports = cluster.nodes().iter().map(port).collect::<Result<_, _>>()?;
        Ok(Self { ports, next: Cell::new(0) })
    }

    fn port(&self) -> u16 {
        let next = self.next.get() % self.ports.len();
        self.next.set((next + 1) % self.ports.len());
        self.ports[next]
    }

    fn remove(&mut self, index: usize) {
        self.ports.remove(index);
        self.next.set(0);
    }

    fn ask(&self, line: &str, body: &Value) -> anyhow::Result<(u16, Value)> {
        http::ask(self.port(), line, body)
    }

    fn ask_ok(&self, line: &str, body: &Value) -> anyhow::Result<Value> {
        let (status, answer) = self.ask(line, body)?;
        ensure!(status < 300, "{line} was answered by {status}, {answer}");
        Ok(answer)
    }
}

/// The port of a node's proxy.
fn port(node: &Node<'_>) -> anyhow::Result<u16> {
    let properties = fs::read_to_string(node.dir().join("server.properties"))?;
    let listener = properties.lines().find_map(|line| line.strip_prefix("ottla.rest.listener=127.0.0.1:"));
    Ok(listener.context("the node has no REST proxy")?.parse()?)
}

/// Creates an instance, writes and reads records, commits, and deletes the instance.
fn consume(balancer: &Balancer, name: &str) -> anyhow::Result<()> {
    let group = format!("group-{name}-{}", balancer.ports.len());
    let settings = json!({"name": name, "format": "binary", "auto.offset.reset": "earliest"});
    balancer.ask_ok(&format!("POST /consumers/{group}"), &settings)?;
    let again = balancer.ask(&format!("POST /consumers/{group}"), &settings)?;
    ensure!(again.0 == 409, "a second instance of this name was answered by {again:?}");
    let instance = format!("/consumers/{group}/instances/{name}");
    balancer.ask_ok(&format!("POST {instance}/subscription"), &json!({"topics": ["orders"]}))?;
    let records: Vec<Value> = (0..RECORDS).map(|_| json!({"value": "b3JkZXI="})).collect();
    balancer.ask_ok("POST /topics/orders", &json!({"records": records}))?;
    let mut read = BTreeSet::new();
    until(|| {
        let records = balancer.ask_ok(&format!("GET {instance}/records?timeout=1000"), &Value::Null)?;
        for record in records.as_array().context("the records are no list")? {
            let place = (record["partition"].as_i64(), record["offset"].as_i64());
            ensure!(read.insert(place), "{record} came twice");
        }
        Ok(read.len() >= RECORDS)
    })?;
    balancer.ask_ok(&format!("POST {instance}/offsets"), &json!({}))?;
    seek_and_commit(balancer, &instance)?;
    balancer.ask_ok(&format!("DELETE {instance}"), &Value::Null)?;
    let gone = balancer.ask(&format!("GET {instance}/records"), &Value::Null)?;
    ensure!(gone.0 == 404, "after its end, the instance has answered {gone:?}");
    Ok(())
}

/// Commits an offset with metadata, and seeks all partitions to a time before their records.
fn seek_and_commit(balancer: &Balancer, instance: &str) -> anyhow::Result<()> {
    let place = json!({"topic": "orders", "partition": 0, "offset": 0, "metadata": "first"});
    balancer.ask_ok(&format!("POST {instance}/offsets"), &json!({"offsets": [place]}))?;
    let committed = balancer.ask_ok(&format!("GET {instance}/offsets"), &json!({"partitions": [place]}))?;
    ensure!(committed["offsets"][0]["metadata"] == "first", "the group has {committed}");
    let times = [0, 1, 2].map(
        |partition| json!({"topic": "orders", "partition": partition, "timestamp": "2000-01-01T00:00:00Z"}),
    );
    balancer.ask_ok(&format!("POST {instance}/positions"), &json!({"timestamps": times}))?;
    until(|| {
        let records = balancer.ask_ok(&format!("GET {instance}/records?timeout=1000"), &Value::Null)?;
        Ok(records[0]["offset"] == 0)
    })
}

fn stream(balancer: &Balancer) -> anyhow::Result<()> {
    let ticket = balancer.ask_ok("POST /stream/tickets", &json!({"topics": ["orders"]}))?;
    let ticket = ticket["ticket"].as_str().context("there is no ticket")?;
    let target = format!("/stream/orders?from=earliest&ticket={ticket}");
    let mut stream = BufReader::new(http::connect(balancer.port())?);
    Request::new(&format!("GET {target}"), http::HOST).write("HTTP/1.1", &mut stream)?;

    let mut events = String::new();
    while !events.contains("\ndata: {\"topic\":\"orders\"") {
        let mut bytes = [0; 1 << 16];
        let length = stream.read(&mut bytes)?;
        ensure!(length > 0, "the stream ends with {events}");
        events.push_str(&String::from_utf8_lossy(&bytes[..length]));
    }
    let again = balancer.ask(&format!("GET {target}"), &Value::Null)?;
    ensure!(again.0 == 401, "the second use was answered by {again:?}");
    Ok(())
}
