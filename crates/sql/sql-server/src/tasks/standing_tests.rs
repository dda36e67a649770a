//! Totals, distinct values, alerts, conditions of joins and change events in persistent queries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use expect_test::expect;
use ottla_sql::parser::ast::Statement;
use ottla_sql::parser::parse;
use ottla_sql::plan::{Settings, check_upgrade, plan_create_as};
use ottla_sql::state::{KeyValues, Memory};
use ottla_sql::testing::catalogue;
use serde_json::json;

use super::task::{Partition, PlanOutput, QueuedRecord, Task};
use super::tests::{Cluster, Random, planned, run};

const PAYMENTS: &str = "CREATE STREAM payments (card VARCHAR KEY, shop VARCHAR, n INT) WITH (KAFKA_TOPIC='payments', VALUE_FORMAT='JSON');";
const CARDS: &str = "CREATE TABLE cards (card VARCHAR PRIMARY KEY, shop VARCHAR, n INT) WITH (KAFKA_TOPIC='cards', VALUE_FORMAT='JSON');";
const SHOPS: &str =
    "CREATE TABLE shops (id VARCHAR PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='shops', VALUE_FORMAT='JSON');";

fn result(rows: impl IntoIterator<Item = (String, String)>) -> BTreeMap<String, String> {
    rows.into_iter().collect()
}

#[test]
fn totals_over_all_partitions() {
    for seed in 0..10 {
        let select = "SELECT COUNT(*) AS c, COUNT(DISTINCT shop) AS d, SUM(n) AS s";
        for (source, is_table) in [("payments", false), ("cards", true)] {
            let query = format!("CREATE MATERIALIZED VIEW t AS {select} FROM {source};");
            let (mut cluster, random) = (Cluster::new(&[PAYMENTS, CARDS, &query], 3), &mut Random(seed));
            let mut rows = BTreeMap::new();
            for number in 0..200 {
                // Long values are stored by their hashes.
                let (card, shop, n) = (random.below(20), "x".repeat(random.below(30) * 5), random.below(9));
                let is_deleted = is_table && random.below(4) == 0;
                cluster.write(
                    source,
                    &card.to_string(),
                    (!is_deleted).then(|| json!({ "shop": shop, "n": n }).to_string()),
                );
                rows.insert(if is_table { card } else { number }, (!is_deleted).then_some((shop, n)));
                cluster.deliver(random);
            }
            while cluster.deliver(random) {}
            let (shops, numbers): (BTreeSet<_>, Vec<usize>) = rows.into_values().flatten().unzip();
            let total = format!(
                r#"{{"C":{},"D":{},"S":{}}}"#,
                numbers.len(),
                shops.len(),
                numbers.iter().sum::<usize>()
            );
            assert_eq!(cluster.result, result([("all".to_owned(), total)]), "{source}, seed {seed}");
        }
    }
}

/// The results of a query over payments (card, shop, time), with a new task for each record.
fn with_restarts(query: &str, payments: &[(&str, &str, i64)]) -> String {
    let (plan, sink) = planned(&[PAYMENTS, query]);
    let (entries, mut times): (Arc<dyn KeyValues>, _) = (Arc::new(Memory::new(usize::MAX)), String::new());
    let mut lines = String::new();
    for (card, shop, time) in payments {
        let output = PlanOutput::Records(Arc::clone(&sink));
        let mut task = Task::new(Arc::clone(&plan), output, Partition::ONLY, Arc::clone(&entries));
        task.load_times(&times);
        let (key, value) =
            (Some((*card).to_owned().into()), Some(json!({ "shop": shop }).to_string().into()));
        task.add(0, QueuedRecord { key, value, time: *time, ..QueuedRecord::default() });
        while task.step(i64::MAX).unwrap().is_some() {}
        for output in &task.outputs {
            let [key, value] =
                [&output.key, &output.value].map(|bytes| String::from_utf8_lossy(bytes.as_deref().unwrap()));
            lines.push_str(&format!("{key} = {value} @{}\n", output.time));
        }
        task.state.commit(task.stream_time()).unwrap();
        times = task.times_text();
    }
    lines
}

#[test]
fn one_alert_for_each_window_despite_restarts() {
    let query = "CREATE STREAM a AS SELECT card, WINDOWSTART AS w, COUNT(*) AS c FROM payments WINDOW TUMBLING (SIZE 10 MILLISECONDS) \
                 GROUP BY card HAVING COUNT(DISTINCT shop) % 2 = 0 EMIT ONCE;";
    let payments = [
        ("a", "x", 1),
        ("a", "x", 2),
        ("b", "y", 3),
        ("a", "y", 4),
        ("a", "z", 5),
        ("a", "w", 6),
        ("a", "y", 11),
        ("a", "x", 12),
        ("b", "x", 9),
    ];
    expect![[r#"
        a = {"W":0,"C":3} @4
        a = {"W":10,"C":2} @12
        b = {"W":0,"C":2} @9
    "#]]
    .assert_eq(&with_restarts(query, &payments));
}

#[test]
fn one_alert_for_a_session_that_grows() {
    let query = "CREATE STREAM a AS SELECT card, COUNT(*) AS c FROM payments WINDOW SESSION (10 MILLISECONDS, RETENTION 1 MILLISECOND, \
                 GRACE PERIOD 20 MILLISECONDS) GROUP BY card HAVING COUNT(*) >= 2 EMIT ONCE;";
    let times = [20, 25, 15].into_iter().chain((30..200).step_by(9)).chain([300, 301]);
    let payments: Vec<_> = times.map(|time| ("a", "x", time)).collect();
    assert_eq!(with_restarts(query, &payments), "a = {\"C\":2} @25\na = {\"C\":2} @301\n");
}

#[test]
fn threshold_of_an_alert_can_be_replaced() {
    let plan = |count| {
        let query = format!(
            "CREATE STREAM a AS SELECT card FROM payments GROUP BY card HAVING COUNT(*) > {count} EMIT ONCE;"
        );
        planned(&[PAYMENTS, &query]).0
    };
    assert_eq!(
        check_upgrade(&plan(1), &plan(22), &ottla_sql::parser::ast::Name { text: "A".to_owned(), at: 0 }),
        Ok(())
    );
}

#[test]
fn tables_joined_with_several_conditions() {
    for (kind, column) in [("INNER", "card"), ("LEFT", "card"), ("INNER", "shop"), ("LEFT", "shop")] {
        for seed in 0..10 {
            let query = format!(
                "CREATE TABLE j AS SELECT c.card, s.n AS m FROM cards c {kind} JOIN shops s ON c.n < s.n AND s.id = c.{column} AND s.n <> 3;"
            );
            let (mut cluster, random) = (Cluster::new(&[CARDS, SHOPS, &query], 3), &mut Random(seed));
            let mut tables = [BTreeMap::new(), BTreeMap::new()];
            for _ in 0..200 {
                let (side, key, shop, n) =
                    (random.below(2), random.below(8), random.below(8), random.below(6));
                let row = (random.below(5) > 0).then_some((shop, n));
                let value = row.map(|_| json!({ "shop": shop.to_string(), "n": n }).to_string());
                cluster.write(["cards", "shops"][side], &key.to_string(), value);
                tables[side].insert(key, row);
                cluster.deliver(random);
            }
            while cluster.deliver(random) {}
            let joined = tables[0].iter().filter_map(|(card, row)| {
                let (shop, n) = (*row)?;
                let other = tables[1].get(if column == "card" { card } else { &shop }).copied().flatten();
                let other = other.map(|(_, m)| m).filter(|m| n < *m && *m != 3);
                (other.is_some() || kind == "LEFT")
                    .then(|| (card.to_string(), json!({ "M": other }).to_string()))
            });
            assert_eq!(cluster.result, result(joined), "{query}, seed {seed}");
        }
    }
}

#[test]
fn stream_joined_by_a_key_of_two_columns() {
    let prices = "CREATE TABLE prices (shop VARCHAR PRIMARY KEY, n INT PRIMARY KEY, price INT) WITH (KAFKA_TOPIC='prices', FORMAT='JSON');";
    let query = "CREATE STREAM j WITH (KEY_FORMAT='DELIMITED') AS SELECT p.shop, p.n, price FROM payments p LEFT JOIN prices q \
                 ON q.n = p.n AND p.shop = q.shop AND price > 0;";
    let payment = |value| ("payments", Some("a"), Some(value), 2);
    let records = [
        ("prices", Some(r#"{"n": 1, "shop": "x"}"#), Some(r#"{"price":5}"#), 1),
        ("prices", Some(r#"{"n": 2, "shop": "x"}"#), Some(r#"{"price":0}"#), 1),
        payment(r#"{"shop":"x","n":1}"#),
        payment(r#"{"shop":"x","n":2}"#),
        payment(r#"{"shop":"y","n":1}"#),
        ("prices", Some(r#"{"shop":"x","n":1}"#), None, 2),
        payment(r#"{"shop":"x","n":1}"#),
    ];
    expect![[r#"
        x,1 = {"PRICE":5} @2
        x,2 = {"PRICE":null} @2
        y,1 = {"PRICE":null} @2
        x,1 = {"PRICE":null} @2
    "#]]
    .assert_eq(&run(&[PAYMENTS, prices, query], &records));
}

#[test]
fn stream_row_has_no_match_if_a_condition_fails() {
    let refunds = PAYMENTS.replace("payments", "refunds");
    let query = "CREATE STREAM j AS SELECT p.card, p.shop, r.n FROM payments p LEFT JOIN refunds r WITHIN 10 MILLISECONDS \
                 GRACE PERIOD 0 MILLISECONDS ON p.shop = r.shop AND p.card = r.card;";
    let records = [
        ("payments", Some("a"), Some(r#"{"shop":"x"}"#), 1),
        ("payments", Some("a"), Some(r#"{"shop":"y"}"#), 2),
        ("refunds", Some("a"), Some(r#"{"shop":"y","n":7}"#), 3),
        ("refunds", Some("b"), Some("{}"), 100),
        ("payments", Some("c"), Some("{}"), 100),
    ];
    expect![[r#"
        a = {"P_SHOP":"y","R_N":7} @3
        a = {"P_SHOP":"x","R_N":null} @1
    "#]]
    .assert_eq(&run(&[PAYMENTS, &refunds, query], &records));
}

#[test]
fn change_events_update_and_delete_rows() {
    let orders = "CREATE TABLE orders (id INT PRIMARY KEY, town VARCHAR, n INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='DEBEZIUM');";
    let query = "CREATE MATERIALIZED VIEW t WITH (KEY_FORMAT='KAFKA') AS SELECT town, SUM(n) AS s FROM orders GROUP BY 1;";
    let event = |key, value, time| ("orders", Some(key), value, time);
    let records = [
        event(r#"{"id":1}"#, Some(r#"{"op":"r","after":{"id":1,"town":"Ulm","n":5}}"#), 1),
        event(r#"{"id":2}"#, Some(r#"{"op":"c","after":{"id":2,"town":"Ulm","n":2}}"#), 2),
        event(r#"{"id":1}"#, Some(r#"{"op":"u","before":null,"after":{"id":1,"town":"Jena","n":6}}"#), 3),
        event(r#"{"id":2}"#, Some(r#"{"op":"d","before":{"id":2},"after":null}"#), 4),
        event(r#"{"id":2}"#, None, 4),
    ];
    expect![[r#"
        Ulm = {"S":5} @1
        Ulm = {"S":7} @2
        Ulm = {"S":2} @3
        Jena = {"S":6} @3
        Ulm = {"S":0} @4
    "#]]
    .assert_eq(&run(&[orders, query], &records));
}

#[test]
fn sum_of_a_view_is_widened() {
    for (kind, expected) in [("MATERIALIZED VIEW", "BIGINT"), ("TABLE", "INTEGER")] {
        let query = format!("CREATE {kind} t AS SELECT card, SUM(n) AS s FROM payments GROUP BY card;");
        let catalogue = catalogue(&[PAYMENTS, &query]);
        assert_eq!(catalogue.sources["T"].value.columns[0].sql_type.to_string(), expected);
    }
}

#[test]
fn number_in_group_by_of_a_table_stays_a_constant() {
    let query = "CREATE TABLE t AS SELECT 2 AS k, COUNT(*) AS c FROM payments GROUP BY 2;";
    assert!(planned(&[PAYMENTS, query]).0.describe().contains("GROUP BY 2"));
}

#[test]
fn refusals_name_their_cause() {
    let catalogue = catalogue(&[PAYMENTS, CARDS, SHOPS]);
    for (rest, cause) in [
        ("AS SELECT * FROM payments ORDER BY n", "ORDER BY cannot be used in a continuous query"),
        ("AS SELECT DISTINCT card FROM payments", "DISTINCT cannot be used in a continuous query"),
        ("AS SELECT * FROM payments EMIT ONCE", "EMIT ONCE needs GROUP BY"),
        ("AS SELECT COUNT(*) FROM payments WHERE ROWTIME > NOW() - INTERVAL '1 hour'", "use a WINDOW"),
        (
            "AS SELECT COUNT(DISTINCT n) FROM payments WINDOW SESSION (1 HOUR)",
            "DISTINCT cannot be used in session windows",
        ),
        ("WITH (VALUE_FORMAT='DEBEZIUM') AS SELECT * FROM payments", "DEBEZIUM is read-only"),
        (
            "AS SELECT * FROM payments p JOIN shops s ON p.n < s.n AND s.n = 1",
            "must compare an expression of each side",
        ),
        (
            "AS SELECT * FROM cards c FULL JOIN shops s ON c.card = s.id AND c.n = s.n",
            "can only compare their keys",
        ),
    ] {
        let text = format!("CREATE MATERIALIZED VIEW v {rest};");
        let Some(Statement::CreateAs(create)) = parse(&text).unwrap().pop() else { panic!("{text}") };
        let message = plan_create_as(&catalogue, &create, &text, Settings::DEFAULT).unwrap_err().message;
        assert!(message.contains(cause), "{text}: {message}");
    }
}
