//! Runs the examples of all functions.

use std::cell::Cell;

use super::*;
use crate::expressions::{Cells, Compiled, Scope, compile};
use crate::formats::{Column, json_text};
use crate::parser::expression::ExprKind;
use crate::parser::parse_expression;
use crate::size::{ROW_BYTES_MAX, TOO_LARGE};

fn compiled(text: &str, scope: &Scope) -> Compiled {
    let expression = parse_expression(text).unwrap_or_else(|error| panic!("{text}: {error:?}"));
    compile(&expression, scope).unwrap_or_else(|error| panic!("{text}: {error:?}"))
}

#[test]
fn scalar_examples_are_correct() {
    for function in functions() {
        assert!(!function.examples.is_empty(), "{} has no example", function.name);
        for (text, expected) in function.examples {
            let compiled = compiled(text, &Scope::default());
            let value = compiled.eval(&Cells::EMPTY).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(json_text(&value, &compiled.type_or_text()), *expected, "{text}");
        }
    }
}

#[test]
fn every_function_fails_by_name_in_a_full_row() {
    for Function { name, signatures, .. } in functions() {
        let mut arguments =
            vec!["null"; crate::parser::Signature::parse(signatures[0]).unwrap().parameters.len()];
        if name.starts_with("DATE_") {
            arguments[0] = "'day'";
        }
        let call = compiled(&format!("{name}({})", arguments.join(", ")), &Scope::default());
        let held = Cell::new(ROW_BYTES_MAX + 1);
        let value = call.eval(&Cells { held: Some(&held), ..Cells::EMPTY });
        assert_eq!(value, Err(Fault::new(format!("{name} fails: {TOO_LARGE}"))));
    }
}

/// Compiles the arguments of a call.
fn arguments_of(call: &str, scope: &Scope) -> Vec<Compiled> {
    let call = parse_expression(call).unwrap_or_else(|error| panic!("{call}: {error:?}"));
    let ExprKind::Call { arguments, .. } = call.kind else { panic!("{call} is no call") };
    arguments.iter().map(|argument| compile(argument, scope).expect("arguments are right")).collect()
}

fn types_of(arguments: &[Compiled]) -> Vec<Option<SqlType>> {
    arguments.iter().map(|argument| argument.sql_type.clone()).collect()
}

/// The columns of an example's rows and their values: `X`, or the fields of structs.
fn rows_of(text: &str) -> (Vec<Column>, Vec<Vec<Value>>) {
    let rows = compiled(&format!("ARRAY[{text}]"), &Scope::default());
    let (Some(SqlType::Array(item)), Ok(Value::Array(items))) = (&rows.sql_type, rows.eval(&Cells::EMPTY))
    else {
        panic!("{text} are no rows");
    };
    match &**item {
        SqlType::Struct(fields) => {
            let columns = fields.iter().map(|(name, field)| Column::new(name, field.clone())).collect();
            let row = |item| if let Value::Struct(values) = item { values } else { Vec::new() };
            (columns, items.into_iter().map(row).collect())
        }
        item => (vec![Column::new("X", item.clone())], items.into_iter().map(|item| vec![item]).collect()),
    }
}

#[test]
fn aggregate_examples_are_correct() {
    for function in aggregates() {
        assert!(!function.examples.is_empty(), "{} has no example", function.name);
        for (call, text, expected) in function.examples {
            let (columns, rows) = rows_of(text);
            let arguments = arguments_of(call, &Scope::of("T", &[], &columns, false));
            let found = function.find(&types_of(&arguments)).unwrap_or_else(|| panic!("{call} does not fit"));
            let row = |value: &[Value]| -> Vec<Value> {
                let cells = Cells { value, ..Cells::EMPTY };
                let cast = arguments
                    .iter()
                    .cloned()
                    .zip(&found.parameters)
                    .map(|(argument, to)| argument.cast_to(to));
                cast.map(|argument| argument.eval(&cells).expect("arguments have values")).collect()
            };
            let start = || (function.start)(&found.result);
            let add =
                |state, value: &Vec<Value>| (function.add)(state, &row(value)).expect("rows can be added");
            let shown = |state: &Value| json_text(&(function.finish)(state), &found.result);
            let whole = rows.iter().fold(start(), add);
            assert_eq!(shown(&whole), *expected, "{call} of {text}");
            // Two halves that are merged, as sessions are, have the same result.
            let (first, second) = rows.split_at(rows.len() / 2);
            let halves = [first, second].map(|half| half.iter().fold(start(), add));
            let [left, right] = halves;
            let merged = (function.merge)(left, right).expect("states can be merged");
            assert_eq!(shown(&merged), *expected, "{call} of {text}, in halves");
            if let Some(undo) = function.undo {
                let more = add(whole, &rows[0]);
                let less = undo(more, &row(&rows[0])).expect("rows can be undone");
                assert_eq!(shown(&less), *expected, "{call} of {text}, after undo");
            }
        }
    }
}

#[test]
fn table_function_examples_are_correct() {
    for function in table_functions() {
        assert!(!function.examples.is_empty(), "{} has no example", function.name);
        for (call, expected) in function.examples {
            let arguments = arguments_of(call, &Scope::default());
            let found = find(function.signatures, &types_of(&arguments))
                .unwrap_or_else(|| panic!("{call} does not fit"));
            let values: Vec<Value> =
                arguments.iter().map(|argument| argument.eval(&Cells::EMPTY).expect("a value")).collect();
            let rows =
                Value::Array((function.rows)(&values).unwrap_or_else(|error| panic!("{call}: {error}")));
            assert_eq!(json_text(&rows, &SqlType::Array(Box::new(found.result))), *expected, "{call}");
        }
    }
}

#[test]
fn signatures_are_valid() {
    let scalar = functions().map(|function| (function.name, function.signatures));
    let aggregate = aggregates().map(|function| (function.name, function.signatures));
    let table = table_functions().map(|function| (function.name, function.signatures));
    for (name, signatures) in scalar.chain(aggregate).chain(table) {
        for signature in signatures.iter().filter(|signature| !signature.contains("COLUMNS...")) {
            crate::parser::Signature::parse(signature)
                .unwrap_or_else(|error| panic!("{name}{signature}: {error:?}"));
        }
    }
}
