//! A cluster gets the topics and rules of another one.

use std::fs;

use crate::node::Node;

#[test]
fn restore_keeps_contract_dead_letters_and_rule_for_a_prefix() {
    let [old, new] = [(); 2].map(|()| Node::start(&["broker.rack=eu-1"]));
    for node in [&old, &new] {
        let line = format!(
            "features --bootstrap-server {} upgrade --feature share.version=2",
            node.address("Clients")
        );
        node.call(&Vec::from_iter(line.split(' ')), "").succeeded();
    }
    old.run("topics --create --topic jobs");
    old.enforce("jobs", r#"{"type": "object", "properties": {"id": {"type": "integer"}}}"#);
    old.run("topics --create --topic dlq.jobs --config errors.deadletterqueue.group.enable=true");
    let (group, letters) =
        ("--entity-type groups --entity-name workers", "errors.deadletterqueue.topic.name=dlq.jobs");
    old.run(&format!("configs --alter {group} --add-config {letters}"));
    let cluster = "--entity-type brokers --entity-default";
    old.run(&format!("configs --alter {cluster} --add-config ottla.placement.prefixes=[eu.:eu-*]"));
    old.run("backup backup --rack eu-1");
    fs::rename(old.directory().join("backup"), new.directory().join("backup")).unwrap();

    new.run("restore backup --yes");
    new.produce("jobs", r#"a={"id":1}"#);
    assert!(!new.ask("produce jobs", r#"{"id":"two"}"#).is_ok);
    for (entity, expected) in [(group, letters), (cluster, "ottla.placement.prefixes=eu.:eu-*")] {
        let shown = new.run(&format!("configs --describe {entity}"));
        assert!(shown.contains(expected), "{shown}");
    }
}

#[test]
fn mirror_replaces_an_empty_topic() {
    let [old, new] = [(); 2].map(|()| Node::start(&[]));
    for node in [&old, &new] {
        node.run("topics --create --topic orders");
    }
    let said = new.run(&format!("mirror start old --from {} --yes", old.address("Clients")));
    assert!(said.contains("It replaces these topics, which are empty here: orders"), "{said}");
    old.produce("orders", "a=tea\n");
    assert_eq!(new.run("consume orders --raw --follow --count 1"), "tea\n");
}

#[test]
fn mirror_creates_no_local_topics_for_a_source_table() {
    let [old, new] = [(); 2].map(|()| Node::start(&[]));
    old.run("topics --create --topic prices");
    old.sql("CREATE STREAM quotes (total INT) WITH (kafka_topic = 'prices', value_format = 'json');");
    new.run(&format!("mirror start old --from {} --yes", old.address("Clients")));
    let commands = "consume _confluent-ksql-default__command_topic --raw --follow --count";
    new.run(&format!("{commands} 1"));
    new.sql("SHOW STREAMS;");

    old.sql("CREATE SOURCE TABLE prices (item STRING PRIMARY KEY, total INT) WITH (kafka_topic = 'prices', value_format = 'json');");
    new.run(&format!("{commands} 2"));
    assert!(new.sql("SHOW TABLES;").contains("PRICES"));

    let topics = new.run("topics --list --exclude-internal");
    let mirrored = new.run("mirror status");
    assert!(topics.lines().all(|topic| mirrored.contains(topic)), "{topics}{mirrored}");
}
