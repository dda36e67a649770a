//! Materialized views beside backups, regions, and work on their topics.

use crate::node::Node;

pub(crate) fn query(node: &Node, text: &str) -> String {
    let servers = ["--bootstrap-server", node.address("Clients"), "--sql-server", node.address("SQL")];
    node.call(&[&["query", text][..], &servers].concat(), "").succeeded()
}

/// The rows of `sums`, once it has caught up.
fn sums(node: &Node) -> String {
    query(node, "refresh materialized view sums");
    query(node, "select string_agg(shop || '=' || total, ' ' order by shop) from sums")
}

fn shop() -> Node {
    let node = Node::start(&["broker.rack=eu-1"]);
    node.run("topics --create --topic orders --partitions 2 --config ottla.placement=eu-*");
    node.produce("orders", "a={\"total\":1}\nb={\"total\":2}\n");
    query(
        &node,
        "create materialized view sums as select _key as shop, sum(total) as total from orders group by 1",
    );
    node
}

#[test]
fn restored_view_goes_on_in_its_region() {
    let (old, new) = (shop(), Node::start(&["broker.rack=eu-1"]));
    old.run("backup backup --rack eu-1");
    new.run(&format!("restore {} --yes", old.directory().join("backup").display()));
    new.produce("orders", "a={\"total\":10}\n");
    let rows = sums(&new);
    assert!(rows.contains("a=11 b=2"), "{rows}");
    let topics = new.run("topics --describe");
    let own: Vec<_> =
        topics.lines().filter(|line| line.contains("Configs:") && line.contains("sums")).collect();
    assert!(own.len() == 4 && own.iter().all(|line| line.contains("ottla.placement=eu-*")), "{topics}");
}

#[test]
fn view_without_its_topic_is_listed_and_can_be_replaced() {
    let node = shop();
    node.run("topics --delete --topic sums");
    assert!(query(&node, "show materialized views").contains("sums"));
    query(
        &node,
        "create or replace materialized view sums as select _key as shop, max(total) as total from orders group by 1",
    );
    let rows = sums(&node);
    assert!(rows.contains("a=1 b=2"), "{rows}");
}
