//! `ottla forget` and the copies that the platform has made.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::thread;

use serde_json::{Value, json};

use crate::node::{Ended, Node};
use crate::views::query;

const ANN: &str = "ann@example.com";

/// Erases Ann in these topics, with the services at these URLs. Returns the command's end and the receipt.
fn forget_with(node: &Node, topics: &str, [registry, sql, connect]: [&str; 3]) -> (Ended, String) {
    let services = format!("--sql-server {sql} --worker {connect}");
    let ended = node
        .ask(&format!("forget --topics {topics} --text {ANN} --yes --registry {registry} {services}"), "");
    let order = ended.out.split_once("The order ").and_then(|(_, rest)| rest.split(' ').next());
    let order = order.unwrap_or_else(|| panic!("no order is stored: {ended:?}"));
    let receipt = node.run(&format!("forget status {order} --wait {services}"));
    (ended, receipt)
}

fn forget(node: &Node, topics: &str) {
    let services = ["Registry", "SQL", "Connect"].map(|title| node.address(title));
    forget_with(node, topics, services).0.succeeded();
}

/// Indexes are left out, since they are large and have no text. A file may go meanwhile.
fn files_with_ann(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            found.extend(files_with_ann(&path));
        } else if !path.to_string_lossy().ends_with("index")
            && fs::read(&path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(ANN))
        {
            found.push(path);
        }
    }
    found
}

#[test]
fn person_leaves_all_files_of_a_query_and_the_count_of_her_city_stays() {
    let node = Node::start(&[]);
    node.run("topics --create --topic people");
    node.sql(
        "CREATE STREAM people (mail VARCHAR, city VARCHAR) WITH (KAFKA_TOPIC='people', VALUE_FORMAT='JSON');
         CREATE TABLE cities AS SELECT city, COUNT(*) AS total, LATEST_BY_OFFSET(mail) AS newest FROM people GROUP BY city;",
    );
    let person = |mail: &str, city: &str| format!("k={}\n", json!({ "mail": mail, "city": city }));
    node.produce("people", &[person("joe", "Oslo"), person(ANN, "Oslo"), person("kim", "Rome")].concat());
    assert_eq!(node.totals_until("CITIES", "Rome")["Oslo"], 2);
    let before = format!("{:?}", files_with_ann(node.directory()));
    assert!(before.contains("-repartition") && before.contains("-changelog"), "{before}");

    forget(&node, "people");
    assert_eq!(files_with_ann(node.directory()), Vec::<PathBuf>::new());
    node.produce("people", &[person("eva", "Oslo"), person("max", "Bern")].concat());
    assert_eq!(node.totals_until("CITIES", "Bern")["Oslo"], 3);
}

#[test]
fn dead_letter_and_retained_message_go_with_the_record_of_their_topic() {
    let node = Node::start(&[]);
    let records = format!("doors/7={ANN}\ndoors/8=joe\n");
    for (topic, policy, header) in [
        ("mqtt", "delete", "qos=1"),
        ("out-dead-letters", "delete", "__connect.errors.topic=mqtt"),
        ("_ottla_mqtt_retained", "compact", "ottla.topic=mqtt"),
    ] {
        node.run(&format!("topics --create --topic {topic} --config cleanup.policy={policy}"));
        node.ask(&format!("produce {topic} --key-separator = --header {header}"), &records).succeeded();
    }
    forget(&node, "mqtt");
    assert_eq!(node.consume("out-dead-letters"), "doors/8=joe\n");
    // The tombstone takes the message out of the memory of the nodes.
    let retained = node.run("consume _ottla_mqtt_retained --raw --json");
    let retained = retained.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    assert_eq!(
        Vec::from_iter(retained.map(|record| json!([record["key"], record["value"]]))),
        [json!(["doors/8", "joe"]), json!(["doors/7", null])]
    );
}

#[test]
fn order_of_the_cluster_applies_to_the_restore_of_an_earlier_run() {
    let node = Node::start(&[]);
    node.run("topics --create --topic people");
    node.produce("people", &format!("a=joe\nb={ANN}\nc=kim\n"));
    node.run("backup backup");
    forget(&node, "people");
    node.run("restore backup --topics people --rename people=before --yes");
    assert_eq!(node.consume("before"), "a=joe\nc=kim\n");
}

/// A node whose view `mails` has Ann and Joe in its state.
fn node_with_view() -> Node {
    let node = Node::start(&[]);
    add_view(&node, "mails", "people");
    node
}

fn add_view(node: &Node, view: &str, topic: &str) {
    node.run(&format!("topics --create --topic {topic}"));
    node.produce(topic, &format!("a={}\nb={}\n", json!({ "mail": ANN }), json!({ "mail": "joe" })));
    let select = format!("select mail, count(*) as n from {topic} group by 1");
    query(node, &format!("create materialized view {view} as {select}"));
    query(node, &format!("refresh materialized view {view}"));
}

fn mails(node: &Node) -> String {
    counts(node, "mails")
}

fn counts(node: &Node, view: &str) -> String {
    query(node, &format!("refresh materialized view {view}"));
    query(node, &format!("select string_agg(mail || '=' || n, ' ' order by mail) from {view}"))
}

/// The command that restores a run from before Ann's erasure.
fn earlier_run(node: &Node) -> String {
    node.run("backup backup");
    forget(node, "people");
    node.run("backup backup");
    format!("restore {} --run 1 --yes", node.directory().join("backup").display())
}

#[test]
fn restore_from_before_an_erasure_rebuilds_the_views() {
    let old = node_with_view();
    let new = Node::start(&[]);

    new.run(&earlier_run(&old));

    let rows = mails(&new);
    assert!(rows.contains("joe=1") && !rows.contains(ANN), "{rows}");
    new.produce("people", &format!("c={}\n", json!({ "mail": "kim" })));
    assert!(mails(&new).contains("joe=1 kim=1"));
}

#[test]
fn restore_from_before_an_erasure_leaves_other_views_alone() {
    let old = node_with_view();
    let new = Node::start(&[]);
    old.run("topics --create --topic stock");
    old.produce("stock", &format!("a={}\n", json!({ "item": "tea" })));
    query(&old, "create materialized view items as select item, count(*) as n from stock group by 1");
    query(&old, "refresh materialized view items");

    new.run(&earlier_run(&old));

    assert!(mails(&new).contains("joe=1"));
    let [before, after] = [&old, &new].map(|node| node.run("consume items --json"));
    assert_eq!(after, before);
}

#[test]
fn restore_names_the_view_that_it_cannot_rebuild_and_rebuilds_the_others() {
    let old = node_with_view();
    let new = Node::start(&[]);
    add_view(&old, "guests", "visits");
    query(&old, "create materialized view total as select sum(n) as n from guests");
    query(&old, "refresh materialized view total");
    let expired = json!({ "partitions": [{ "topic": "visits", "partition": 0, "offset": 1 }], "version": 1 });
    fs::write(old.directory().join("expired.json"), expired.to_string()).unwrap();
    old.run("delete-records --offset-json-file expired.json");
    old.run("backup backup");
    forget(&old, "people|visits");
    old.run("backup backup");

    let restored =
        new.ask(&format!("restore {} --run 1 --yes", old.directory().join("backup").display()), "");

    assert!(restored.err.contains("the view guests ("), "{restored:?}");
    assert!(restored.err.contains("the view total ("), "{restored:?}");
    assert!(!new.consume("guests").contains(ANN));
    let rows = mails(&new);
    assert!(rows.contains("joe=1") && !rows.contains(ANN), "{rows}");
}

#[test]
fn restore_without_the_source_of_a_view_rebuilds_it() {
    let old = node_with_view();
    let new = Node::start(&[]);
    let restore = earlier_run(&old);
    new.run(&format!("{restore} --topics people"));

    new.run(&format!("{restore} --topics _confluent-ksql-.*|mails"));

    let rows = mails(&new);
    assert!(rows.contains("joe=1") && !rows.contains(ANN), "{rows}");
}

#[test]
fn second_erasure_reaches_the_view_that_the_first_has_missed() {
    let node = node_with_view();
    let (registry, connect) = (node.address("Registry"), node.address("Connect"));
    forget_with(&node, "people", [registry, registry, connect]);
    assert!(mails(&node).contains(ANN));

    forget(&node, "people");

    let rows = mails(&node);
    assert!(rows.contains("joe=1") && !rows.contains(ANN), "{rows}");
    let third = node.ask(&format!("forget --topics people --text {ANN} --yes"), "").succeeded();
    assert!(!third.contains("The order"), "{third}");
}

#[test]
fn each_repeated_erasure_rebuilds_its_views_after_a_failed_restore() {
    let old = node_with_view();
    let new = Node::start(&[]);
    add_view(&old, "clickers", "clicks");
    add_view(&old, "guests", "visits");
    old.run("backup backup");
    forget(&old, "people|clicks");
    forget(&old, "visits");
    old.run("backup backup");

    // The rebuild fails at the first view, whose source is missing.
    let backup = old.directory().join("backup");
    let restored = new.ask(&format!("restore {} --run 1 --exclude clicks --yes", backup.display()), "");
    assert!(restored.err.contains("run each ottla forget command"), "{restored:?}");

    for (view, topic) in [("mails", "people"), ("guests", "visits")] {
        forget(&new, topic);

        let rows = counts(&new, view);
        assert!(rows.contains("joe=1") && !rows.contains(ANN), "{view}: {rows}");
    }
}

#[test]
fn second_erasure_reaches_the_view_for_which_the_first_lacked_a_permission() {
    let node = Node::start(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]);
    add_view(&node, "mails", "people");
    // The broker has the ACLs once it accepts a record for a later topic.
    let await_acls = |topic: &str| {
        node.run(&format!("topics --create --topic {topic}"));
        node.produce(topic, "a=b\n");
    };

    let denial = "--deny-principal User:ANONYMOUS --operation Delete --topic mails";
    node.run("acls --add --allow-principal User:ANONYMOUS --operation All --topic mails");
    node.run(&format!("acls --add {denial}"));
    await_acls("after-denial");
    let services = ["Registry", "SQL", "Connect"].map(|title| node.address(title));
    let (_, receipt) = forget_with(&node, "people", services);
    assert!(receipt.contains("Not checked: the view mails (requires"), "{receipt}");

    node.run(&format!("acls --remove --force {denial}"));
    await_acls("after-grant");
    forget(&node, "people");

    let rows = mails(&node);
    assert!(rows.contains("joe=1") && !rows.contains(ANN), "{rows}");
    let third = node.ask(&format!("forget --topics people --text {ANN} --yes"), "").succeeded();
    assert!(!third.contains("The order"), "{third}");
}

/// Stores a model call for each of the two records of `people`. No text of a call says whose it is.
fn add_model_calls(node: &Node) {
    let call = |offset: i64, question: &str| {
        let call = json!({ "query": "GONE", "topic": "people", "partition": 0, "offset": offset, "question": question });
        format!("k={call}\n")
    };
    node.run("topics --create --topic _ottla_model_calls");
    node.produce("_ottla_model_calls", &[call(0, "her review"), call(1, "his review")].concat());
}

fn assert_only_his_call_stays(node: &Node) {
    let calls = node.consume("_ottla_model_calls");
    assert!(calls.contains("his review") && !calls.contains("her review"), "{calls}");
}

#[test]
fn second_erasure_reaches_the_model_calls_that_the_first_has_missed() {
    let node = node_with_view();
    add_model_calls(&node);
    let registry = node.address("Registry");
    forget_with(&node, "people", [registry, registry, node.address("Connect")]);

    forget(&node, "people");

    assert_only_his_call_stays(&node);
}

#[test]
fn model_calls_of_a_dropped_view_are_erased() {
    let node = node_with_view();
    add_model_calls(&node);
    query(&node, "drop materialized view mails");

    forget(&node, "people");

    assert_only_his_call_stays(&node);
}

fn delete_records_below(node: &Node, topic: &str, offset: i64) {
    let expired =
        json!({ "partitions": [{ "topic": topic, "partition": 0, "offset": offset }], "version": 1 });
    assert!(fs::write(node.directory().join("expired.json"), expired.to_string()).is_ok());
    node.run("delete-records --offset-json-file expired.json");
}

/// Erases Ann from `people`, and returns the receipt.
fn receipt_of_forget(node: &Node) -> String {
    forget_with(node, "people", ["Registry", "SQL", "Connect"].map(|service| node.address(service))).1
}

#[test]
fn model_call_of_an_expired_record_is_reported() {
    let node = node_with_view();
    query(&node, "drop materialized view mails");
    add_model_calls(&node);
    delete_records_below(&node, "people", 2);
    node.produce("people", &format!("a={ANN}\n"));

    let receipt = receipt_of_forget(&node);

    assert!(receipt.contains("_ottla_model_calls (the records of people that caused them"), "{receipt}");
    assert!(node.consume("_ottla_model_calls").contains("his review"));
}

#[test]
fn model_call_for_an_earlier_topic_of_the_same_name_is_reported() {
    let node = node_with_view();
    let earlier = "AQEBAQEBAQEBAQEBAQEBAQ";
    let call = json!({ "topic": "people", "topicId": earlier, "partition": 0, "offset": 0, "question": "his review" });
    node.run("topics --create --topic _ottla_model_calls");
    node.produce("_ottla_model_calls", &format!("k={call}\n"));

    let receipt = receipt_of_forget(&node);

    assert!(node.consume("_ottla_model_calls").contains("his review"));
    assert!(receipt.contains("_ottla_model_calls (the records of people that caused them"), "{receipt}");
}

#[test]
fn model_call_without_a_source_record_is_erased_by_its_text_or_reported() {
    let node = node_with_view();
    let call = |query: &str, partition: i32, question: &str| {
        let call = json!({ "query": query, "topic": null, "partition": partition, "offset": 0, "question": question });
        format!("k={call}\n")
    };
    node.run("topics --create --topic _ottla_model_calls");
    let calls = [call("PULL", -1, ANN), call("GONE", 0, ANN), call("GONE", 0, "a joined review")];
    let of_deleted_topic =
        json!({ "query": "GONE", "topic": "deleted", "partition": 0, "offset": 0, "question": ANN });
    let of_view = json!({ "query": "GONE", "topic": "mails", "partition": 0, "offset": 0, "question": ANN });
    node.produce("_ottla_model_calls", &format!("k={of_deleted_topic}\nk={of_view}\n"));
    node.produce("_ottla_model_calls", &calls.concat());

    let receipt = receipt_of_forget(&node);

    assert_eq!(node.consume("_ottla_model_calls"), calls[2]);
    assert!(receipt.contains("_ottla_model_calls (their query joins or repartitions"), "{receipt}");
}

#[test]
fn model_calls_of_a_dropped_reader_of_a_result_are_erased() {
    let node = Node::start(&[]);
    node.run("topics --create --topic people");
    node.sql(
        "CREATE STREAM people (mail VARCHAR, city VARCHAR) WITH (KAFKA_TOPIC='people', VALUE_FORMAT='JSON');
         CREATE STREAM copies WITH (KAFKA_TOPIC='copies') AS SELECT * FROM people;
         CREATE TABLE cities AS SELECT city, COUNT(*) AS total FROM copies GROUP BY city;",
    );
    let person = |mail: &str, city: &str| format!("k={}\n", json!({ "mail": mail, "city": city }));
    node.produce("people", &[person(ANN, "Oslo"), person("joe", "Rome")].concat());
    node.totals_until("CITIES", "Rome");
    node.sql("DROP TABLE cities DELETE TOPIC;");
    let call =
        json!({ "query": "GONE", "topic": "copies", "partition": 0, "offset": 0, "question": "her review" });
    node.run("topics --create --topic _ottla_model_calls");
    node.produce("_ottla_model_calls", &format!("k={call}\n"));

    forget(&node, "people");

    assert_eq!(node.consume("_ottla_model_calls"), "");
}

/// Erases the customer 42, and waits for the replicas.
fn forget_customer(node: &Node, topics: &str) -> Ended {
    let services = format!("--sql-server {} --worker {}", node.address("SQL"), node.address("Connect"));
    let registry = node.address("Registry");
    let ended = node
        .ask(&format!("forget --topics {topics} --where id=42 --yes --registry {registry} {services}"), "");
    node.run(&format!("forget status --wait {services}"));
    ended
}

fn node_with_customers() -> Node {
    let node = Node::start(&[]);
    let customer = |id: i64, name: &str| format!("k={}\n", json!({ "id": id, "name": name }));
    node.run("topics --create --topic customers");
    node.produce("customers", &[customer(1, "Joe"), customer(42, "Annabel"), customer(2, "Kim")].concat());
    node
}

#[test]
fn second_erasure_reaches_the_old_rows_of_a_view_that_has_discarded_its_history() {
    let node = node_with_customers();
    let select = "select name, count(*) as n from customers group by 1";
    query(&node, &format!("create materialized view names as {select}"));
    query(&node, "refresh materialized view names");
    delete_records_below(&node, "customers", 1);
    let first = forget_customer(&node, "customers");
    assert!(first.err.contains("discard_history"), "{first:?}");

    query(
        &node,
        &format!("create or replace materialized view names with (discard_history = true) as {select}"),
    );
    query(&node, "refresh materialized view names");
    forget_customer(&node, "customers");

    let rows = node.consume("names");
    assert!(rows.contains("Kim") && !rows.contains("Annabel"), "{rows}");
}

#[test]
fn result_of_a_terminated_query_without_the_searched_field_is_reported() {
    let node = node_with_customers();
    node.sql(
        "CREATE STREAM customers (id INT, name VARCHAR) WITH (KAFKA_TOPIC='customers', VALUE_FORMAT='JSON');
         CREATE STREAM copies AS SELECT * FROM customers;
         TERMINATE ALL;",
    );

    let ended = forget_customer(&node, "customers|COPIES");

    assert!(
        ended.err.contains("the topic COPIES (its query was terminated, and it has no column id"),
        "{ended:?}"
    );
}

#[test]
fn receipt_names_what_an_officer_may_not_search_or_see() {
    let node = Node::start(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
        "ottla.registry.listener=",
        "ottla.sql.listener=",
        "ottla.connect.listener=",
    ]);
    for acl in [
        "--allow-principal User:ANONYMOUS --operation Describe --topic salaries",
        "--allow-principal User:ANONYMOUS --operation All --cluster",
        "--deny-principal User:ANONYMOUS --operation Alter --cluster",
    ] {
        node.run(&format!("acls --add {acl}"));
    }
    // The broker has the ACLs once it has these later topics.
    node.run("topics --create --topic salaries");
    node.run("topics --create --topic people");
    node.produce("people", &format!("a={ANN}\nb=joe\n"));
    // Stands for all services, and closes each connection.
    let services = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", services.local_addr().unwrap());
    thread::spawn(move || services.incoming().for_each(drop));

    let (ended, receipt) = forget_with(&node, ".*", [url.as_str(); 3]);
    assert!(!ended.is_ok, "{ended:?}");
    assert_eq!(node.consume("people"), "b=joe\n");
    for note in [
        "the topic salaries (you lack READ",
        "connectors, dead-letter records and retained messages that you may not see",
    ] {
        assert!(receipt.contains(&format!("Not checked: {note}")), "{receipt}");
    }
}
