use ottla_forget_client::{PathStep, Search, Wanted};

use super::*;
use crate::operators::Key;
use crate::parser::ast::Statement;
use crate::parser::parse;
use crate::plan::{Settings, plan_create_as};
use crate::types::Value::{self, Array, Bigint, Integer, Null, Struct};

const SOURCES: [&str; 3] = [
    "CREATE STREAM orders (customer STRUCT<id INT>, mail VARCHAR, city VARCHAR, item INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');",
    "CREATE TABLE items (item INT PRIMARY KEY, stock INT) WITH (KAFKA_TOPIC='items', VALUE_FORMAT='JSON');",
    "CREATE TABLE carts (cart INT PRIMARY KEY, customer STRUCT<id INT>, item INT) WITH (KAFKA_TOPIC='carts', VALUE_FORMAT='JSON');",
];

fn customer() -> Search {
    Search::Field(["customer", "id"].map(|name| PathStep::Name(name.to_owned())).into(), Wanted::new("42"))
}

/// All topics but `items` are searched.
fn traced(statement: &str, search: &Search) -> PlanTrace {
    let Some(Statement::CreateAs(create)) = parse(statement).unwrap().pop() else { panic!() };
    let catalogue = crate::testing::catalogue(&SOURCES);
    let plan = plan_create_as(&catalogue, &create, statement, Settings::DEFAULT).unwrap().0.plan;
    let inputs = plan.inputs.iter().map(|input| match input.source.topic.as_str() {
        "items" => Trace::blank(&input.source),
        _ => Trace::searched(&input.source, search),
    });
    PlanTrace::new(&plan, inputs.collect())
}

fn key(value: Value) -> Vec<u8> {
    Key { values: vec![value], window: None }.bytes()
}

#[test]
fn group_of_the_person_goes_and_an_equal_count_stays() {
    let search = customer();
    let traced = traced(
        "CREATE TABLE t AS SELECT customer->id AS who, COUNT(*) FROM orders GROUP BY customer->id;",
        &search,
    );
    let fate = |id, count| traced.stores[0].1.fate(&search, &key(Integer(id)), &[Bigint(count)]);
    assert_eq!([fate(42, 1), fate(7, 42)], [Fate::Own, Fate::Other]);
    assert_eq!(traced.result.fate(&search, &[Integer(42)], &[]), Fate::Own);
    assert_eq!(traced.repartitions[0].fate(&search, &[Integer(42)], &[]), Fate::Own);
}

#[test]
fn group_of_an_item_with_the_same_number_keeps_its_sum() {
    let search = customer();
    let statement = "CREATE TABLE t AS SELECT item, SUM(customer->id), LATEST_BY_OFFSET(customer->id, 42) FROM orders GROUP BY item;";
    let traced = traced(statement, &search);
    let state = |ids: &[i32]| {
        vec![Integer(42), Struct(vec![Integer(42), Array(ids.iter().copied().map(Integer).collect())])]
    };
    let fate = |ids| traced.stores[0].1.fate(&search, &key(Integer(42)), &state(ids));
    assert_eq!([fate(&[7]), fate(&[7, 42])], [Fate::Other, Fate::Quoted(state(&[7]))]);
}

#[test]
fn text_leaves_the_row_of_a_city_but_not_its_numbers() {
    let search = Search::Text(Wanted::new("4711"));
    let statement =
        "CREATE TABLE t AS SELECT city, COUNT(*), LATEST_BY_OFFSET(mail) FROM orders GROUP BY city;";
    let fate = traced(statement, &search).result.fate(
        &search,
        &[Value::text("Oslo")],
        &[Bigint(4711), Value::text("a4711@x.no")],
    );
    assert_eq!(fate, Fate::Quoted(vec![Bigint(4711), Null]));
}

#[test]
fn distinct_value_of_the_person_goes() {
    let search = customer();
    let traced = traced(
        "CREATE TABLE t AS SELECT city, COUNT(DISTINCT customer->id) FROM orders GROUP BY city;",
        &search,
    );
    let entry = |id| [key(Value::text("Oslo")), vec![0; 4], key(Integer(id))].concat();
    assert_eq!([42, 7].map(|id| traced.stores[1].1.fate(&search, &entry(id), &[])), [Fate::Own, Fate::Other]);
}

#[test]
fn join_follows_the_column_and_spares_the_other_table() {
    let search = customer();
    for statement in [
        "CREATE STREAM s AS SELECT o.item, stock, CAST(customer->id AS VARCHAR) FROM orders o JOIN items i ON o.item = i.item;",
        "CREATE TABLE s AS SELECT cart, stock, CAST(customer->id AS VARCHAR) FROM carts c JOIN items i ON c.item = i.item;",
    ] {
        let traced = traced(statement, &search);
        let fate = |who| traced.result.fate(&search, &[Integer(42)], &[Integer(42), Value::text(who)]);
        assert_eq!([fate("42"), fate("7")], [Fate::Own, Fate::Other], "{statement}");
        assert!(!traced.stores.last().unwrap().1.trace.is_reached, "{statement}");
    }
}

#[test]
fn computed_column_is_not_the_person() {
    let traced =
        traced("CREATE STREAM s AS SELECT customer->id % 100 AS bucket, mail FROM orders;", &customer());
    assert!(traced.result.is_reached && !traced.result.has_mark());
}
