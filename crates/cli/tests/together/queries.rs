//! Work on the topics of a query that runs.

use std::fs;
use std::time::Instant;

use crate::node::{LONG, Node};

const STREAM: &str =
    "CREATE STREAM orders (shop VARCHAR KEY, total INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');";
const FILTER: &str = "CREATE STREAM result AS SELECT * FROM orders WHERE total > 0;";
const SUMS: &str = "CREATE TABLE result AS SELECT shop, SUM(total) AS total FROM orders GROUP BY shop;";

/// A node whose query has processed one order of the shop `a`, with the total 1.
fn shop(query: &str) -> Node {
    let node = Node::start(&["broker.rack=eu-1"]);
    node.run("topics --create --topic orders --config ottla.placement=eu-*");
    node.sql(&format!("{STREAM} {query}"));
    order(&node, &[("a", 1)]);
    assert_eq!(node.totals_until("RESULT", "a")["a"], 1);
    node
}

fn order(node: &Node, orders: &[(&str, i64)]) {
    let lines: Vec<_> =
        orders.iter().map(|(shop, total)| format!("{shop}={{\"total\":{total}}}\n")).collect();
    node.produce("orders", &lines.concat());
}

/// Waits for so many rows, and returns the shop of each in sorted order.
fn shops(node: &Node, count: usize) -> String {
    let rows = node.run(&format!("consume RESULT --raw --key-separator = --follow --count {count}"));
    let mut shops: Vec<_> = rows.lines().filter_map(|row| row.split('=').next()).collect();
    shops.sort_unstable();
    shops.concat()
}

#[test]
fn added_partitions_are_read_from_their_start() {
    let node = shop(FILTER);
    node.run("topics --alter --topic orders --partitions 4");
    order(&node, &["b", "c", "d", "e", "f", "g", "h", "i"].map(|shop| (shop, 1)));
    assert_eq!(shops(&node, 9), "abcdefghi");
}

#[test]
fn source_that_is_created_again_is_read_from_its_start() {
    let node = shop(FILTER);
    node.run("topics --delete --topic orders");
    node.run("topics --create --topic orders --config ottla.placement=eu-*");
    order(&node, &[("b", 1), ("c", 1), ("d", 1)]);
    assert_eq!(shops(&node, 4), "abcd");
}

#[test]
fn restored_source_counts_once_under_a_paused_sum() {
    let node = shop(&format!("SET 'auto.offset.reset'='earliest'; {SUMS}"));
    node.run("backup backup --rack eu-1");
    node.run("topics --delete --topic orders");
    node.sql("PAUSE ALL;");
    node.run("restore backup --topics orders --yes");
    node.sql("RESUME ALL;");
    order(&node, &[("a", 10), ("z", 1)]);
    assert_eq!(node.totals_until("RESULT", "z")["a"], 11);
}

#[test]
fn sum_goes_on_behind_deleted_records_and_names_them() {
    let node = shop(SUMS);
    node.sql("PAUSE ALL;");
    order(&node, &[("a", 10)]);
    let cut = r#"{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset": 2}]}"#;
    fs::write(node.directory().join("cut.json"), cut).unwrap();
    node.run("delete-records --offset-json-file cut.json");
    order(&node, &[("a", 100), ("z", 1)]);
    node.sql("RESUME ALL;");
    let total = node.totals_until("RESULT", "z")["a"];
    let shown = node.sql("SHOW QUERIES;");
    let is_named = shown.contains("the offsets 1 to 1 of orders-0 were deleted");
    // A fetch from before the pause may still have brought the record.
    assert_eq!(total, if is_named { 101 } else { 111 }, "{shown}");
}

#[test]
fn row_that_breaks_the_contract_of_the_result_is_skipped_and_named() {
    let node = shop(FILTER);
    node.enforce("RESULT", r#"{"type": "object", "properties": {"TOTAL": {"maximum": 9}}}"#);
    order(&node, &[("b", 1), ("c", 10), ("d", 1)]);
    assert_eq!(shops(&node, 3), "abd");
    let shown = node.sql("SHOW QUERIES;");
    assert!(shown.contains("a row cannot be written to RESULT"), "{shown}");
}

#[test]
fn deleted_result_is_left_to_the_user_and_filled_again() {
    let node = shop(SUMS);
    node.run("topics --delete --topic RESULT");
    order(&node, &[("z", 1)]);
    let (deadline, mut shown) = (Instant::now() + LONG, String::new());
    while !shown.contains("ottla topics --create --topic RESULT") {
        assert!(Instant::now() < deadline, "{shown}");
        shown = node.sql("SHOW QUERIES;");
    }
    assert!(shown.contains("--config 'cleanup.policy=compact' --config 'ottla.placement=eu-*'"), "{shown}");
    // Fails if the query has created the topic.
    node.run("topics --create --topic RESULT --config cleanup.policy=compact --config ottla.placement=eu-*");
    order(&node, &[("y", 1)]);
    let totals = node.totals_until("RESULT", "y");
    assert_eq!([totals["a"], totals["z"]], [1, 1]);
}

#[test]
fn record_dated_in_the_future_is_skipped_until_the_result_accepts_it() {
    let node = Node::start(&[]);
    node.run("topics --create --topic payments");
    node.sql(
        "CREATE STREAM payments (shop VARCHAR, paid_at BIGINT) WITH (KAFKA_TOPIC='payments', VALUE_FORMAT='JSON', TIMESTAMP='paid_at');
         CREATE TABLE result AS SELECT shop, COUNT(*) AS total FROM payments GROUP BY shop;",
    );
    let pay = |shop: &str, time: i64| {
        node.produce("payments", &format!("k={{\"shop\":\"{shop}\",\"paid_at\":{time}}}\n"))
    };
    let future = 40_000_000_000_000;

    pay("a", future);
    pay("b", 1000);
    assert_eq!(shops(&node, 1), "b");
    let shown = node.sql("SHOW QUERIES;");
    assert!(shown.contains("payments at offset 0 is skipped: its timestamp 3237-"), "{shown}");

    node.run(&format!("configs --alter --topic RESULT --add-config message.timestamp.after.max.ms={future}"));
    pay("c", future);
    assert_eq!(shops(&node, 2), "bc");
}
