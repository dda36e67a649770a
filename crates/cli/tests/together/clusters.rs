//! Two clusters on one host: a command acts on the cluster that it names, or on none.

use std::fs;

use crate::node::{Ended, Node};

fn call(node: &Node, words: &[&str]) -> Ended {
    node.call(&[words, &["-b", node.address("Clients")]].concat(), "")
}

#[test]
fn tools_find_the_services_of_the_named_cluster() {
    let node = Node::start(&[]);
    node.run("topics --create --topic events");
    node.produce("events", "k={\"n\":1}\n");
    fs::write(node.directory().join("event.avsc"), "\"string\"").unwrap();

    call(&node, &["schema", "register", "other-value", "event.avsc"]).succeeded();
    let subjects = node.call(&["schema", "list", "--registry", node.address("Registry")], "").succeeded();
    assert!(subjects.contains("other-value"), "{subjects}");

    call(&node, &["query", "create materialized view totals as select sum(n) from events"]).succeeded();
    let topics = call(&node, &["sql", "SHOW TOPICS"]).succeeded();
    assert!(topics.contains("totals"), "{topics}");
}

#[test]
fn worker_of_another_cluster_gets_no_request() {
    let production = Node::start(&[]);
    let staging = Node::start(&["ottla.connect.listener="]);
    let worker = production.address("Connect");
    production.run("topics --create --topic events");
    production
        .run(&format!("connector create copy FileStreamSink topics=events file=copy.txt --worker {worker}"));
    fs::write(staging.directory().join("client.properties"), format!("ottla.connect.url={worker}")).unwrap();

    let deletion = call(&staging, &["connector", "delete", "copy", "--command-config", "client.properties"]);

    assert!(!deletion.is_ok && deletion.err.contains("belongs to another cluster"), "{deletion:?}");
    assert!(production.run("connector list").contains("copy"));
}
