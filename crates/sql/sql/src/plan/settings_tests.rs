//! Plans that depend on properties, or on the rules of a stored statement.

use super::{Planned, Rules, Settings, Source, plan_create_as};
use crate::formats::Format;
use crate::parser::ast::Statement;
use crate::parser::parse;
use crate::testing::catalogue;

fn planned(rules: Rules, properties: &[(&str, &str)], text: &str) -> Result<(Planned, Source), String> {
    let stream = |name: &str, with: &str| {
        format!("CREATE STREAM {name} (id INT KEY, n INT) WITH (KAFKA_TOPIC='{name}', {with});")
    };
    let json = "VALUE_FORMAT='JSON'";
    let catalogue = catalogue(&[
        &stream("carts", json),
        &stream("orders", json),
        &stream("parcels", json),
        &stream("bills", "VALUE_FORMAT='PROTOBUF', VALUE_SCHEMA_FULL_NAME='shop.Bill'"),
        "CREATE STREAM clicks (n INT, m INT) WITH (KAFKA_TOPIC='clicks', KEY_FORMAT='NONE', VALUE_FORMAT='JSON');",
    ]);
    let properties =
        properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let Some(Statement::CreateAs(create)) = parse(text).unwrap().pop() else { panic!("{text}") };
    let planned = Settings::new(rules, &properties)
        .and_then(|settings| plan_create_as(&catalogue, &create, text, &settings));
    planned.map(|(planned, sink)| (planned, sink.source)).map_err(|error| error.message)
}

/// The result of a statement if it was stored by an earlier release, and if it is new.
fn results(properties: &[(&str, &str)], text: &str) -> [Source; 2] {
    [Rules::First, Rules::LATEST].map(|rules| planned(rules, properties, text).unwrap().1)
}

#[test]
fn new_key_has_the_default_format() {
    for text in [
        "CREATE STREAM r AS SELECT * FROM clicks PARTITION BY n;",
        "CREATE TABLE r AS SELECT n, COUNT(*) FROM clicks GROUP BY n;",
        "CREATE STREAM r AS SELECT a.n, b.m FROM clicks a JOIN clicks b WITHIN 1 HOUR ON a.n = b.n;",
    ] {
        let results = results(&[("ksql.persistence.default.format.key", "avro")], text);
        assert_eq!(results.map(|result| result.key.format), [Format::Kafka, Format::Avro], "{text}");
    }
}

#[test]
fn single_value_is_unwrapped_by_a_property() {
    let is_wrapped = |text| {
        results(&[("ksql.persistence.wrap.single.values", "FALSE")], text)
            .map(|result| result.value.is_wrapped)
    };
    assert_eq!(is_wrapped("CREATE STREAM r AS SELECT * FROM carts;"), [true, false]);
    assert_eq!(
        is_wrapped("CREATE STREAM r WITH (WRAP_SINGLE_VALUE=TRUE) AS SELECT * FROM carts;"),
        [true; 2]
    );
    assert_eq!(is_wrapped("CREATE STREAM r AS SELECT * FROM clicks;"), [true; 2]);
    assert_eq!(is_wrapped("CREATE STREAM r AS SELECT * FROM bills;"), [true; 2]);
}

#[test]
fn topic_has_the_prefix_of_a_property() {
    let results =
        results(&[("ksql.output.topic.name.prefix", "shop.")], "CREATE STREAM r AS SELECT * FROM carts;");
    assert_eq!(results.map(|result| result.topic), ["R", "shop.R"]);
}

#[test]
fn result_has_the_message_name_of_its_source() {
    let results = results(&[], "CREATE STREAM r AS SELECT * FROM bills;");
    assert_eq!(results.map(|result| result.value.options.name), [None, Some("shop.Bill".to_owned())]);
}

#[test]
fn invalid_limit_is_refused() {
    let text = "CREATE TABLE r AS SELECT id, COLLECT_SET(n) FROM carts GROUP BY id;";
    let error = planned(Rules::LATEST, &[("ksql.functions.collect_set.limit", "0")], text).unwrap_err();
    assert_eq!(error, "the property ksql.functions.collect_set.limit must be a whole number, at least 1");
}

#[test]
fn outer_joins_have_one_rowkey() {
    let text = "CREATE STREAM r AS SELECT * FROM carts c FULL JOIN orders o WITHIN 1 DAY ON c.n = o.n \
                FULL JOIN parcels p WITHIN 1 DAY ON o.n = p.n;";
    let names = results(&[], text).map(|result| {
        let columns = result.key.columns.into_iter().chain(result.value.columns).map(|column| column.name);
        columns.filter(|name| name.starts_with("ROWKEY")).collect::<Vec<_>>()
    });
    assert_eq!(names, [vec!["ROWKEY_1", "ROWKEY"], vec!["ROWKEY"]]);
}

#[test]
fn equal_expression_needs_no_repartition() {
    let text = "CREATE STREAM r AS SELECT * FROM carts c JOIN orders o WITHIN 1 DAY ON c.id = o.n / 10 \
                JOIN parcels p WITHIN 1 DAY ON o.n / 10 = p.id;";
    let repartitions = |rules| planned(rules, &[], text).unwrap().0.plan.repartitions.len();
    assert_eq!([Rules::First, Rules::LATEST].map(repartitions), [2, 1]);
}
