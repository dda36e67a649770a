//! Values and errors of expressions.

use super::{Cells, Scope, compile};
use crate::formats::json_text;
use crate::parser::parse_expression;
use crate::size::TOO_LARGE;
use crate::types::Value;

/// The value of an expression without columns as JSON, or its error.
fn outcome(text: &str) -> String {
    let compiled = parse_expression(text).and_then(|expression| compile(&expression, &Scope::default()));
    match compiled.map(|compiled| (compiled.eval(&Cells::EMPTY), compiled.type_or_text())) {
        Ok((Ok(value), sql_type)) => json_text(&value, &sql_type),
        Ok((Err(fault), _)) => fault.to_string(),
        Err(error) => error.message,
    }
}

#[test]
fn date_is_compared_as_its_midnight() {
    let (day, time) =
        ("CAST('2024-03-05' AS DATE)", |time| format!("CAST('2024-03-05T{time}' AS TIMESTAMP)"));
    assert_eq!(outcome(&format!("{day} = {}", time("00:00"))), "true");
    assert_eq!(outcome(&format!("{day} < {}", time("00:01"))), "true");
    assert_eq!(outcome(&format!("{} <= {day}", time("00:01"))), "false");
}

#[test]
fn transform_fails_if_keys_collide() {
    let transformed =
        |key| outcome(&format!("TRANSFORM(MAP('a' := 1, 'A' := 2), (k, v) => {key}, (k, v) => v)"));
    assert_eq!(transformed("k + '!'"), r#"{"a!":1,"A!":2}"#);
    assert_eq!(transformed("LCASE(k)"), r#"TRANSFORM produces the duplicate map key "a""#);
}

#[test]
fn distance_of_near_places_keeps_its_digits() {
    let degrees = 0.5_f64.powi(40);
    let distance: f64 = outcome(&format!("GEO_DISTANCE(60, 9, 60 + {degrees:e}, 9)")).parse().unwrap();
    assert!((distance / (6371.0 * degrees.to_radians()) - 1.0).abs() < 1e-12, "{distance}");
}

#[test]
fn map_has_each_key_once() {
    assert_eq!(outcome("MAP('a' := 1, 'b' := 2, LCASE('A') := 3)"), r#"{"b":2,"a":3}"#);
}

/// `outcome` with a text `s` of 60,000 letters.
fn outcome_with_text(expression: &str) -> String {
    outcome(&format!("TRANSFORM(ARRAY[LPAD('', 60000, 'x')], s => {expression})[1]"))
}

#[test]
fn values_past_the_limits_are_faults() {
    let fields: Vec<String> = (0..100).map(|number| format!("f{number} INT")).collect();
    let large = "TRANSFORM(GENERATE_SERIES(1, 500), n => s)";
    for expression in [
        "LEN(REPLACE(s, 'x', s))",
        "IFNULL(REPLACE(s, '', s), 'hidden')",
        "'a' IN (REPLACE(s, 'x', s))",
        "REGEXP_REPLACE(s, 'x', s)",
        "JSON_ARRAY_LENGTH('[' + REPLACE(s, 'x', LPAD('', 40, '1,')) + '1]')",
        "('[' + REPLACE(s, 'x', LPAD('', 40, '1,')) + '1]') ->> 0",
        "REGEXP_REPLACE(s, '.+', REPLACE(s, 'x', '$0'))",
        "ARRAY_JOIN(GENERATE_SERIES(1, 60000), s)",
        "SPLIT(ARRAY_JOIN(GENERATE_SERIES(1, 200), s), '')",
        "TRANSFORM(GENERATE_SERIES(1, 60000), n => s)",
        "TRANSFORM(GENERATE_SERIES(1, 60000), n => GENERATE_SERIES(1, 60000))",
        "REDUCE(GENERATE_SERIES(1, 40), s, (t, n) => t + t)",
        "REDUCE(GENERATE_SERIES(1, 40), ARRAY[s], (t, n) => ARRAY_CONCAT(t, t))",
        &format!("ARRAY_LENGTH(ARRAY_EXCEPT({large}, ARRAY_EXCEPT({large}, {large})))"),
        &format!("CONCAT_WS(s{})", ", 'a'".repeat(400)),
        &format!("TRANSFORM(GENERATE_SERIES(1, 60000), n => STRUCT({} := n))", "a".repeat(60000)),
        &format!(
            "CAST(TRANSFORM(GENERATE_SERIES(1, 20000), n => STRUCT(a := n)) AS ARRAY<STRUCT<{}>>)",
            fields.join(", ")
        ),
    ] {
        let outcome = outcome_with_text(expression);
        assert!(outcome.ends_with(TOO_LARGE), "{expression:.100}: {outcome:.100}");
    }
}

#[test]
fn limit_names_the_innermost_function() {
    for (expression, name) in [
        ("IFNULL(REPLACE(s, 'x', s), 'hidden')", "REPLACE"),
        ("REDUCE(GENERATE_SERIES(1, 40), s, (t, n) => t || t)", "||"),
        // JSON would double the escapes of the text twelve times.
        (format!("{}s{}", "MAP(".repeat(12), " := 1)".repeat(12)).as_str(), "MAP"),
    ] {
        let outcome = outcome_with_text(expression);
        assert!(outcome == format!("{name} fails: {TOO_LARGE}"), "{expression}: {outcome:.100}");
    }
}

#[test]
fn results_keep_no_room_for_dropped_items() {
    for text in [
        "FILTER(GENERATE_SERIES(1, 1000), n => n = 1)",
        "AS_MAP(TRANSFORM(GENERATE_SERIES(1, 1000), n => 'a'), ARRAY[1])",
    ] {
        let compiled = compile(&parse_expression(text).unwrap(), &Scope::default()).unwrap();
        let capacity = match compiled.eval(&Cells::EMPTY).unwrap() {
            Value::Array(items) => items.capacity(),
            Value::Map(entries) => entries.capacity(),
            other => panic!("{other:?}"),
        };
        assert!(capacity < 10, "{text}");
    }
}

#[test]
fn lambdas_cannot_double_a_type_without_end() {
    let doubled = |of: String, _| format!("TRANSFORM({of}, x => STRUCT({} := x, b := x))", "a".repeat(60000));
    let outcome = outcome(&(0..6).fold("ARRAY[1]".to_owned(), doubled));
    assert!(
        outcome.starts_with("the type of a lambda parameter exceeds the maximum of 1 MiB"),
        "{outcome:.100}"
    );
}

#[test]
fn pattern_of_times_has_a_limit() {
    let outcome = outcome("FORMAT_TIMESTAMP(FROM_UNIXTIME(0), LPAD('', 70000, 'y'))");
    assert!(outcome.starts_with("the time pattern exceeds the maximum of 32 KiB"), "{outcome:.100}");
}

#[test]
fn values_that_are_no_longer_in_use_do_not_count() {
    for (expression, expected) in [
        ("LEN(REDUCE(GENERATE_SERIES(1, 2000), s, (t, n) => t + 'x'))", "62000"),
        ("ARRAY_LENGTH(FILTER(GENERATE_SERIES(1, 2000), n => s + s <> s))", "2000"),
        ("ARRAY_LENGTH(GENERATE_SERIES(1, 1048576))", "1048576"),
        ("LEN(REPLACE(s + 'y', 'y', s))", "120000"),
        ("LEN(REGEXP_REPLACE(s + 'y', '(y)', s + '$1'))", "120001"),
    ] {
        assert_eq!(outcome_with_text(expression), expected, "{expression}");
    }
}

#[test]
fn decimal_without_precision_keeps_its_digits() {
    for (text, expected) in [
        ("20::DECIMAL + 5 + 19.99 + 0.99", "45.98"),
        ("19.99::DECIMAL + 0.01", "20"),
        ("9007199254740993::DECIMAL * 1.0", "9007199254740993"),
        ("ROUND(0.30000000000000004::DECIMAL * 0.30000000000000004 * 0.30000000000000004, 9)", "0.027"),
        ("'1e-300'::DECIMAL", "0"),
        ("'[7,8]' ->> (1::DECIMAL)", "\"8\""),
        ("5::DECIMAL / 2", "2.5"),
        ("ROUND(12.35::DECIMAL, 1)", "12.4"),
        ("20::DECIMAL IN (5, 20.0)", "true"),
        ("FROM_UNIXTIME(1.5::DECIMAL * 1000)", "1500"),
        ("ARRAY[7][1.5::DECIMAL]", "1.5 is not a valid BIGINT"),
    ] {
        assert_eq!(outcome(text), expected, "{text}");
    }
}
