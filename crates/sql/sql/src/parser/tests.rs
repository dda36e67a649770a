//! Tests of whole statements.

use super::*;

fn expression(text: &str) -> String {
    parse_expression(text).unwrap().to_string()
}

fn error(text: &str) -> String {
    parse(text).unwrap_err().with_place(text)
}

#[test]
fn operators_bind_as_in_sql() {
    assert_eq!(expression("1 + 2 * 3 - 4"), "((1 + (2 * 3)) - 4)");
    assert_eq!(expression("NOT a = 1 AND b OR c"), "(((NOT (A = 1)) AND B) OR C)");
    assert_eq!(expression("a BETWEEN 1 AND 2 AND b"), "((A BETWEEN 1 AND 2) AND B)");
    assert_eq!(expression("-x->y[1]"), "-X->Y[1]");
    assert_eq!(expression("a NOT IN (1, 2)"), "(A NOT IN (1, 2))");
    assert_eq!(expression("(x, y) => x + y"), "(X, Y) => (X + Y)");
    assert_eq!(expression("s.`a b` || 'it''s'"), "(S.a b || 'it''s')");
    assert_eq!(expression("-9223372036854775808"), "-9223372036854775808");
    assert_eq!(expression("9223372036854775808"), "9223372036854775808");
}

#[test]
fn errors_name_position_and_expectation() {
    assert_eq!(error("SELECT a b c FROM x;"), "line 1:12: expected FROM, found 'c'");
    assert_eq!(error("SELECT -1e400 FROM x;"), "line 1:9: 1e400 is beyond the range of a DOUBLE");
    assert_eq!(
        error("CREATE STREAM x (a VARCHAR)\nWITH (KAFKA_TOPIC=);"),
        "line 2:19: expected a string, a whole number, TRUE or FALSE, found ')'"
    );
    assert_eq!(error("ALTER TABLE x ADD a INT, b INT;"), "line 1:26: expected ADD, found 'b'");
    assert_eq!(
        error("ASSERT SCHEMA TIMEOUT 1 SECOND;"),
        "line 1:15: expected SUBJECT or ID, found 'TIMEOUT'"
    );
    assert_eq!(
        error("SELECT COUNT(*) FROM x WINDOW TUMBLING (SIZE 1 FORTNIGHT)"),
        "line 1:48: expected DAYS, HOURS, MINUTES, SECONDS or MILLISECONDS, found 'FORTNIGHT'"
    );
}

#[test]
fn unsupported_clauses_are_named() {
    for (text, place, clause) in [
        ("SELECT a FROM x EMIT CHANGES LIMIT 2 OFFSET 10;", "1:38", "OFFSET"),
        ("SELECT a FROM x UNION ALL SELECT a FROM y;", "1:17", "UNION"),
        ("SELECT a FROM (SELECT a FROM y);", "1:15", "a query in FROM"),
    ] {
        let error = error(text);
        assert!(error.starts_with(&format!("line {place}: {clause} is not supported: ")), "{error}");
    }
}

#[test]
fn spellings_of_postgresql() {
    assert_eq!(
        expression("-a::float8 + b[1]::numeric(4, 2)"),
        "(-CAST(A AS DOUBLE) + CAST(B[1] AS DECIMAL(4, 2)))"
    );
    assert_eq!(expression("a->b->'c'->0->>'d' || 'x'"), "(A->B->'c'->0->>'d' || 'x')");
    assert_eq!(expression("NOW() - INTERVAL '2' SECOND"), "(NOW() - INTERVAL '2000 milliseconds')");
    assert_eq!(
        expression("EXTRACT(hour FROM DATE '2026-12-22')"),
        "DATE_PART('hour', CAST('2026-12-22' AS DATE))"
    );
    assert_eq!(expression("COUNT(DISTINCT a)"), "COUNT(DISTINCT A)");
    // They are still names.
    assert_eq!(expression("interval + timestamp - date"), "((INTERVAL + TIMESTAMP) - DATE)");
    assert!(error("SELECT DATE '22.12.2026' FROM x;").contains("is not a DATE in ISO 8601"));
}

#[test]
fn statements_about_connectors() {
    use ast::{ConnectorKind, ConnectorStatement};
    let parsed = |text: &str| parse(text).unwrap().remove(0);
    let settings = [("connector.class", "a"), ("tasks.max", "2"), ("topics", "b"), ("x.Y", "true")];
    assert_eq!(
        parsed(
            r#"CREATE SINK CONNECTOR `a-1` WITH ('connector.class'='a', "tasks.max"=2, topics='b', x.Y=true);"#
        ),
        Statement::Connector(ConnectorStatement::Create {
            kind: ConnectorKind::Sink,
            name: "a-1".to_owned(),
            if_not_exists: false,
            settings: settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        })
    );
    let sources = ConnectorStatement::Show(Some(ConnectorKind::Source));
    assert_eq!(parsed("LIST SOURCE CONNECTORS;"), Statement::Connector(sources));
    assert_eq!(
        parsed("DESCRIBE CONNECTOR a;"),
        Statement::Connector(ConnectorStatement::Describe("A".to_owned()))
    );
    assert!(matches!(parsed("DESCRIBE connector;"), Statement::Describe { .. }));
}

#[test]
fn keywords_of_unsupported_clauses_may_be_names() {
    for text in [
        "SELECT distinct, order, offset FROM union;",
        "SELECT distinct * 2 AS twice FROM x order;",
        "SELECT t.distinct AS a, distinct AS b FROM x offset WHERE distinct IS NULL;",
    ] {
        parse(text).unwrap_or_else(|error| panic!("{text}: {}", error.with_place(text)));
    }
}

#[test]
fn statements_about_models() {
    let parsed = |text: &str| format!("{:?}", parse(text).unwrap().remove(0));
    for (text, start) in [
        ("CREATE OR REPLACE MODEL m WITH (MODEL='x');", "CreateModel(CreateModel { name: Name { text: \"M\""),
        ("CREATE MODEL IF NOT EXISTS `m`;", "CreateModel(CreateModel { name: Name { text: \"m\""),
        ("DROP MODEL IF EXISTS m;", "DropModel"),
        ("LIST MODELS;", "Show(Models)"),
        ("DESCRIBE MODEL m;", "DescribeModel"),
        // Streams may have these names.
        ("DESCRIBE model;", "Describe {"),
        ("DESCRIBE model EXTENDED;", "Describe {"),
        ("SELECT model FROM models EMIT CHANGES;", "Query"),
    ] {
        assert!(parsed(text).starts_with(start), "{text}: {}", parsed(text));
    }
}

#[test]
fn lines_may_end_in_carriage_returns() {
    assert_eq!(parse("-- all\rSHOW STREAMS; -- rest\r\nSHOW TABLES;").unwrap().len(), 2);
    assert_eq!(
        error("SHOW\rSTREAMS;\r\n\r x;"),
        "line 4:2: expected a statement such as SELECT, CREATE, INSERT, SHOW, DESCRIBE or DROP, found 'x'"
    );
    // Non-breaking spaces from web pages, and byte order marks between concatenated files.
    assert_eq!(parse("\u{feff}SHOW\u{a0}STREAMS;\n\u{feff}SHOW TABLES;").unwrap().len(), 2);
}

#[test]
fn statements_keep_their_text() {
    let parsed = parse_all("SHOW STREAMS; -- all\n SHOW TABLES").unwrap();
    let texts: Vec<_> = parsed.iter().map(|parsed| (parsed.start, parsed.text.as_str())).collect();
    assert_eq!(texts, [(0, "SHOW STREAMS;"), (22, "SHOW TABLES")]);
}

#[test]
fn deep_nesting_is_refused_in_every_shape() {
    // The threads that parse statements have this stack size; those of tests have less.
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(refuse_deep_nesting);
    thread.unwrap().join().unwrap();
}

fn refuse_deep_nesting() {
    let deep = "nested more than 500 levels deep";
    for (open, close) in [("(", ")"), ("NOT ", ""), ("- ", ""), ("ABS(", ")"), ("a[", "]")] {
        let text = format!("SELECT {}1{} FROM x;", open.repeat(1000), close.repeat(1000));
        assert!(error(&text).contains(deep), "{open}");
    }
    for chain in [" + 1", "->a", "[1]", " OR a"] {
        assert!(error(&format!("SELECT a{} FROM x;", chain.repeat(1000))).contains(deep), "{chain}");
    }
    let types = format!("CREATE STREAM x (a {}INT{});", "ARRAY<".repeat(1000), ">".repeat(1000));
    assert!(error(&types).contains(deep));
}

#[test]
fn parses_statement_of_a_megabyte() {
    let list = vec!["12345"; 180_000].join(",");
    let text = format!("SELECT * FROM x WHERE a IN ({list}) EMIT CHANGES;");
    assert!(text.len() > 1 << 20);
    assert_eq!(parse(&text).unwrap().len(), 1);
}
