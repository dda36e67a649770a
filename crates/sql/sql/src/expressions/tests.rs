//! Values and errors of expressions.

use super::{Cells, Scope, compile};
use crate::formats::json_text;
use crate::parser::parse_expression;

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
    assert_eq!(transformed("LCASE(k)"), r#"TRANSFORM gives two entries the key "a""#);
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
