//! Plans and errors of whole statements.

use std::sync::Arc;

use expect_test::{Expect, expect};

use super::*;
use crate::parser::ast::Statement;
use crate::parser::{StatementError, parse};
use crate::testing::catalogue;

const PAGE_VIEWS: &str = "CREATE STREAM page_views (user_id VARCHAR, page_url VARCHAR, timestamp BIGINT, session_id VARCHAR) \
                          WITH (KAFKA_TOPIC='page-views', VALUE_FORMAT='JSON');";

fn outcome(text: &str) -> String {
    let catalogue = catalogue(&[PAGE_VIEWS]);
    let planned = |result: Result<(Planned, Sink), StatementError>| match result {
        Ok((planned, sink)) => format!("{}\n{}", sink.source.columns_text(), planned.plan.describe()),
        Err(error) => error.with_place(text),
    };
    match parse(text).map(|mut statements| statements.pop()) {
        Err(error) => error.with_place(text),
        Ok(Some(Statement::CreateAs(create))) => {
            planned(plan_create_as(&catalogue, &create, text, Settings::DEFAULT))
        }
        Ok(Some(Statement::Query(query))) => match plan_transient(&catalogue, &query) {
            Ok(planned) => planned.plan.describe(),
            Err(error) => error.with_place(text),
        },
        Ok(other) => panic!("{other:?}"),
    }
}

fn check(text: &str, expected: Expect) {
    expected.assert_eq(&outcome(text));
}

#[test]
fn old_values_are_kept_for_later_operators() {
    let catalogue = catalogue(&[PAGE_VIEWS]);
    let keeps_old = |select: &str, more: &str| {
        let text = format!("CREATE TABLE t AS SELECT {select} FROM page_views GROUP BY page_url {more};");
        let Some(Statement::CreateAs(create)) = parse(&text).unwrap().pop() else { panic!("{text}") };
        let plan = plan_create_as(&catalogue, &create, &text, Settings::DEFAULT).unwrap().0.plan;
        let is_aggregate =
            |node: &Node| matches!(&node.step, Step::Run(operator) if operator.store().is_some());
        plan.uses_old_after(plan.nodes.iter().position(is_aggregate).unwrap())
    };
    assert!(!keeps_old("page_url, COUNT(*)", ""));
    assert!(keeps_old("page_url, COUNT(*)", "HAVING COUNT(*) > 1"));
    // The expression may fail for an old value, which is reported.
    assert!(keeps_old("page_url, 1 / COUNT(*)", ""));
}

#[test]
fn counts_by_window() {
    check(
        "CREATE TABLE page_view_counts AS SELECT page_url, COUNT(*) AS view_count FROM page_views \
         WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY page_url EMIT CHANGES;",
        expect![[r#"
            `PAGE_URL` STRING KEY, `VIEW_COUNT` BIGINT
            > PROJECT VIEW_COUNT
              > AGGREGATE COUNT() in windows of 3600000 ms
                > REPARTITION Aggregate-GroupBy
                  > GROUP BY PAGE_URL
                    > READ PAGE_VIEWS FROM page-views"#]],
    );
}

#[test]
fn errors_have_position_and_reason() {
    for (text, expected) in [
        (
            "SELECT page FROM page_views EMIT CHANGES;",
            expect!["line 1:8: column PAGE cannot be resolved: there is no such column"],
        ),
        (
            "SELECT user_id, COUNT(*) FROM page_views GROUP BY page_url EMIT CHANGES;",
            expect!["line 1:8: USER_ID is neither in GROUP BY nor in an aggregate function"],
        ),
        (
            "CREATE TABLE a AS SELECT COUNT(*) FROM page_views GROUP BY page_url;",
            expect!["line 1:26: the key of A is missing in the SELECT list: add PAGE_URL"],
        ),
        (
            "CREATE STREAM a AS SELECT page_url, COUNT(*) FROM page_views GROUP BY page_url;",
            expect!["line 1:15: the result is a TABLE, since it has one row for each key: use CREATE TABLE"],
        ),
        ("SELECT * FROM page_view EMIT CHANGES;", expect!["line 1:15: PAGE_VIEW does not exist"]),
        (
            "SELECT UCASE(timestamp) FROM page_views EMIT CHANGES;",
            expect!["line 1:8: function UCASE does not accept (BIGINT); expected UCASE(VARCHAR) VARCHAR"],
        ),
        (
            "SELECT TIMESTAMPADD(timestamp, 5, FROM_UNIXTIME(timestamp)) FROM page_views EMIT CHANGES;",
            expect![
                "line 1:8: function TIMESTAMPADD does not accept (BIGINT, INTEGER, TIMESTAMP); expected TIMESTAMPADD(UNIT, INT, TIMESTAMP) TIMESTAMP"
            ],
        ),
        (
            "SELECT * FROM page_views WHERE timestamp EMIT CHANGES;",
            expect!["line 1:32: in WHERE, TIMESTAMP is a BIGINT, but a condition (BOOLEAN) is required"],
        ),
        (
            "CREATE STREAM a AS SELECT MAP(timestamp := user_id) AS m FROM page_views;",
            expect!["line 1:1: in JSON the keys of maps must be STRING: M MAP<BIGINT, STRING>"],
        ),
    ] {
        check(text, expected);
    }
}

#[test]
fn impossible_joins_are_refused() {
    let sources = [
        "CREATE TABLE a (id VARCHAR PRIMARY KEY, b VARCHAR, n INT) WITH (KAFKA_TOPIC='a', VALUE_FORMAT='JSON');",
        "CREATE TABLE b (id VARCHAR PRIMARY KEY, c VARCHAR) WITH (KAFKA_TOPIC='b', VALUE_FORMAT='JSON');",
        "CREATE STREAM w (id VARCHAR KEY, v INT) WITH (KAFKA_TOPIC='w', VALUE_FORMAT='JSON', WINDOW_TYPE='SESSION');",
        "CREATE STREAM s (id VARCHAR KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');",
        "CREATE TABLE t (id VARCHAR PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');",
    ];
    let catalogue = catalogue(&sources);
    let refusal = |text: &str| {
        let Some(Statement::CreateAs(create)) = parse(text).unwrap().pop() else { panic!("{text}") };
        plan_create_as(&catalogue, &create, text, Settings::DEFAULT).unwrap_err().message
    };
    for (joined, expected) in [
        ("a JOIN b ON a.n = b.id", "the join compares A.N with B.ID: A.N is INTEGER, B.ID is STRING"),
        (
            "a JOIN b ON a.b = b.c",
            "A.B must be compared with the primary key of the other table, which B.C is not",
        ),
        (
            "a FULL JOIN b ON a.b = b.id",
            "a RIGHT or FULL OUTER JOIN needs a primary key on both sides, and A.B is not one",
        ),
        (
            "a JOIN b ON a.id = b.id JOIN a x ON b.c = x.id",
            "a foreign-key join must be the first join in the query, and B.C is a foreign key",
        ),
        (
            "w JOIN s WITHIN 1 HOUR ON w.id = s.id",
            "W.ID belongs to a windowed key and S.ID does not: such sources cannot be joined",
        ),
        (
            "s JOIN t ON s.id = t.id",
            "S and T have the same topic, s, but not the same type and formats: declare both as streams or both as tables, with the same formats",
        ),
    ] {
        let name = joined.split(' ').next().unwrap();
        assert_eq!(refusal(&format!("CREATE STREAM z AS SELECT {name}.id FROM {joined};")), expected);
    }
}

#[test]
fn query_is_replaced_if_its_state_stays_valid() {
    let catalogue = catalogue(&[PAGE_VIEWS]);
    let plan = |rest: &str| {
        let text = format!("CREATE TABLE t AS SELECT page_url, {rest};");
        let Some(Statement::CreateAs(create)) = parse(&text).unwrap().pop() else { panic!("{text}") };
        plan_create_as(&catalogue, &create, &text, Settings::DEFAULT).unwrap().0.plan
    };
    let name = crate::parser::ast::Name { text: "T".to_owned(), at: 0 };
    let old = plan("COUNT(*) AS n FROM page_views GROUP BY page_url");
    let is_possible = |rest: &str| check_upgrade(&old, &plan(rest), &name).is_ok();
    assert!(is_possible(
        "COUNT(*) AS n, COUNT(*) + 1 AS m FROM page_views WHERE user_id = 'a' GROUP BY page_url"
    ));
    assert!(!is_possible("COUNT(user_id) AS n FROM page_views GROUP BY page_url"));
    assert!(!is_possible("COUNT(*) AS n FROM page_views WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY page_url"));
}

#[test]
fn alter_adds_columns_at_the_end() {
    let catalogue = catalogue(&[PAGE_VIEWS]);
    let altered = |text: &str| {
        let Some(Statement::Alter(change)) = parse(text).unwrap().pop() else { panic!("{text}") };
        alter(&catalogue, &change).map(|source| source.columns_text()).unwrap_or_else(|error| error.message)
    };
    assert_eq!(
        altered("ALTER STREAM page_views ADD COLUMN a INT, ADD b ARRAY<INT>;"),
        "`USER_ID` STRING, `PAGE_URL` STRING, `TIMESTAMP` BIGINT, `SESSION_ID` STRING, `A` INTEGER, `B` ARRAY<INTEGER>"
    );
    assert_eq!(
        altered("ALTER STREAM page_views ADD user_id INT;"),
        "PAGE_VIEWS already has a column USER_ID"
    );
    assert_eq!(altered("ALTER TABLE page_views ADD a INT;"), "PAGE_VIEWS is a STREAM: use ALTER STREAM");
}

#[test]
fn nulls_fit_columns_of_every_type() {
    let catalogue = catalogue(&[
        "CREATE STREAM t (a ARRAY<INT>, m MAP<VARCHAR, INT>, s STRUCT<x ARRAY<INT>, y DECIMAL(4, 2)>, b BYTES, d DECIMAL(4, 2)) \
         WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');",
    ]);
    for (column, value, expected) in [
        ("A", "NULL", "null"),
        ("A", "ARRAY[1, NULL]", "[1,null]"),
        ("M", "NULL", "null"),
        ("S", "NULL", "null"),
        ("S", "STRUCT(x := NULL, y := 1)", r#"{"X":null,"Y":1.00}"#),
        ("B", "NULL", "null"),
        ("D", "1.5", "1.50"),
    ] {
        let text = format!("INSERT INTO t ({column}) VALUES ({value});");
        let Some(Statement::InsertValues(insert)) = parse(&text).unwrap().pop() else { panic!("{text}") };
        let (source, row) = insert_values(&catalogue, &insert).unwrap();
        let index = source.value.columns.iter().position(|other| other.name == column).unwrap();
        let written =
            crate::formats::json_text(&row.value.unwrap()[index], &source.value.columns[index].sql_type);
        assert_eq!(written, expected, "{text}");
    }
    let text =
        "INSERT INTO t SELECT a, NULL AS m, STRUCT(x := NULL, y := 1) AS s, NULL AS b, 1.5 AS d FROM t;";
    let Some(Statement::InsertSelect { target, properties, query }) = parse(text).unwrap().pop() else {
        panic!("{text}")
    };
    assert!(plan_insert(&catalogue, &target, &properties, &query, Settings::DEFAULT).is_ok());
}

#[test]
fn refusals_name_what_is_wrong() {
    let joined = |on: &str| {
        format!("SELECT * FROM page_views a JOIN page_views b WITHIN 1 HOUR ON {on} EMIT CHANGES;")
    };
    for (text, expected) in [
        (
            "SELECT COALESCE(*) FROM page_views EMIT CHANGES;".to_owned(),
            "* cannot be an argument of COALESCE",
        ),
        (
            "SELECT CAST(1 AS VARCHAR(20)) FROM page_views EMIT CHANGES;".to_owned(),
            "VARCHAR does not accept a length",
        ),
        (
            "SELECT * FROM page_views WHERE (timestamp > 0) IN ('y', 'maybe') EMIT CHANGES;".to_owned(),
            "'maybe' is not a BOOLEAN",
        ),
        (
            "SELECT * FROM page_views WHERE WINDOWEND > 0 EMIT CHANGES;".to_owned(),
            "available only in a windowed source",
        ),
        (
            "CREATE TABLE t AS SELECT timestamp > 0, COUNT(*) FROM page_views GROUP BY timestamp > 0;"
                .to_owned(),
            "TIMESTAMP > 0",
        ),
        (joined("a.user_id = a.page_url"), "one side of = in ON must use only B"),
        (joined("user_id = c.user_id"), "'C' is not a source or alias"),
    ] {
        let outcome = outcome(&text);
        assert!(outcome.starts_with("line 1:") && outcome.contains(expected), "{text}: {outcome}");
    }
    assert!(
        outcome("SELECT CAST(1 AS VARCHAR(STRING)) FROM page_views EMIT CHANGES;").starts_with("> PROJECT")
    );
}

#[test]
fn wrong_histories_and_joins_as_of_a_time() {
    let catalogue = catalogue(&[
        PAGE_VIEWS,
        "CREATE TABLE plain (id VARCHAR PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='a', FORMAT='JSON');",
        "CREATE TABLE kept (id VARCHAR PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='b', FORMAT='JSON', HISTORY='1 DAY');",
    ]);
    let join =
        |right: &str| format!("STREAM s AS SELECT * FROM page_views v JOIN {right} t ON v.user_id = t.id");
    for (text, cause) in [
        (join("plain FOR SYSTEM_TIME AS OF v.ROWTIME"), "create it WITH (HISTORY='30 DAYS')"),
        (join("kept FOR SYSTEM_TIME AS OF v.page_url"), "V.PAGE_URL is a STRING"),
        (join("kept FOR SYSTEM_TIME AS OF t.ROWTIME"), "AS OF requires a timestamp from the stream"),
        (
            "TABLE s AS SELECT * FROM plain p JOIN kept FOR SYSTEM_TIME AS OF p.ROWTIME k ON p.id = k.id"
                .to_owned(),
            "needs a stream",
        ),
        ("TABLE s AS SELECT * FROM kept FOR SYSTEM_TIME AS OF 5".to_owned(), "WHERE ROWTIME <="),
        (
            "STREAM s WITH (HISTORY='1 DAY') AS SELECT * FROM page_views".to_owned(),
            "HISTORY can only be used on tables",
        ),
        ("TABLE s WITH (HISTORY='long') AS SELECT * FROM plain".to_owned(), "such as '30 DAYS'"),
    ] {
        let planned = parse(&format!("CREATE {text};")).and_then(|mut statements| {
            let Some(Statement::CreateAs(create)) = statements.pop() else { panic!("{text}") };
            plan_create_as(&catalogue, &create, "", Settings::DEFAULT)
        });
        let error = planned.unwrap_err().message;
        assert!(error.contains(cause), "{text}: {error}");
    }
}

#[test]
fn vectors_of_two_models_are_not_compared() {
    let mut catalogue = catalogue(&[PAGE_VIEWS]);
    for (name, model) in [("A", "one"), ("B", "other"), ("C", "one")] {
        let text = format!("CREATE MODEL {name} WITH (PROVIDER='openai', MODEL='{model}');");
        let Some(Statement::CreateModel(create)) = parse(&text).unwrap().pop() else { panic!("{text}") };
        let definition = crate::models::Definition::read(&create.name, &create.properties).unwrap();
        catalogue.models.insert(name.to_owned(), Arc::new(definition));
    }
    for text in [
        "CREATE STREAM s AS SELECT user_id, AI_EMBEDDING('a', page_url) AS e FROM page_views;",
        "CREATE STREAM copied AS SELECT * FROM s;",
        "CREATE TABLE t AS SELECT user_id, LATEST_BY_OFFSET(e) AS v FROM copied GROUP BY user_id;",
    ] {
        let Some(Statement::CreateAs(create)) = parse(text).unwrap().pop() else { panic!("{text}") };
        let result = plan_create_as(&catalogue, &create, text, Settings::DEFAULT).unwrap().1.source;
        catalogue
            .vector_columns
            .insert(result.name.clone(), vector_columns(&catalogue, &create.query, &result));
        catalogue.sources.insert(result.name.clone(), Arc::new(result));
    }
    let is_allowed = ["a", "b", "c"].map(|model| {
        let text =
            format!("SELECT * FROM t ORDER BY VECTOR_DISTANCE(v, AI_EMBEDDING('{model}', 'x')) LIMIT 1;");
        let Some(Statement::Query(query)) = parse(&text).unwrap().pop() else { panic!("{text}") };
        check_vector_spaces(&catalogue, &query).is_ok()
    });
    assert_eq!(is_allowed, [true, false, true]);
}

#[test]
fn join_by_a_guessed_number_does_not_repartition_the_table() {
    let catalogue = catalogue(&[
        "CREATE STREAM orders (shop DECIMAL) WITH (KAFKA_TOPIC='o', VALUE_FORMAT='JSON');",
        "CREATE TABLE shops (id BIGINT PRIMARY KEY, city VARCHAR) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');",
    ]);
    let text = "CREATE STREAM named AS SELECT shop, city FROM orders JOIN shops ON shop = id;";
    let Some(Statement::CreateAs(create)) = parse(text).unwrap().pop() else { panic!("{text}") };
    let (planned, sink) = plan_create_as(&catalogue, &create, text, Settings::DEFAULT).unwrap();
    assert_eq!(planned.plan.describe().matches("REPARTITION").count(), 1);
    assert_eq!(sink.source.columns_text(), "`SHOP` DECIMAL KEY, `CITY` STRING");
}
