//! Exported models against the answers of their own libraries and of ONNX Runtime.
//!
//! `judges/conformance/python/onnx_cases.py` makes the cases and describes their format.

use std::fs;
use std::path::Path;

use super::models;
use crate::{Model, Prediction, Value};

fn value(word: &str) -> Value {
    match word.split_at(1) {
        ("n", "") => Value::Null,
        ("f", number) => Value::Float(number.parse().unwrap()),
        ("i", number) => Value::Integer(number.parse().unwrap()),
        ("t", text) => Value::Text(text.into()),
        ("b", truth) => Value::Boolean(truth == "1"),
        _ => panic!("`{word}` is no value"),
    }
}

fn close(expected: &Value, found: &Value) -> bool {
    match (expected, found) {
        (Value::Float(a), Value::Float(b)) => {
            a == b || a.is_nan() && b.is_nan() || (a - b).abs() <= 5e-5 * (1.0 + a.abs())
        }
        _ => expected == found,
    }
}

fn agrees(answer: &str, prediction: &Prediction) -> bool {
    let words: Vec<_> = answer.split(' ').collect();
    match prediction {
        _ if answer == "-" => true,
        Prediction::Scalar(found) => close(&value(answer), found),
        Prediction::List(found) => {
            words.len() == found.len()
                && words.iter().zip(found).all(|(word, found)| close(&value(word), found))
        }
        Prediction::Map(found) => {
            let mut entries = words.iter().map(|word| word.split_once('=').unwrap());
            let same = |(label, score)| {
                found.iter().any(|entry| entry.0 == label && close(&value(score), &Value::Float(entry.1)))
            };
            words.len() == found.len() && entries.all(same)
        }
    }
}

/// Gives the count of answers, or the first that differs.
fn check(path: &Path) -> Result<usize, String> {
    let model = Model::parse(&fs::read(path).unwrap()).map_err(|error| error.to_string())?;
    let lines = fs::read_to_string(path.with_extension("tsv")).unwrap();
    let mut wrong = Vec::new();
    for line in lines.lines() {
        let fields: Vec<_> = line.split('\t').collect();
        let row: Vec<_> = fields[1].split(' ').map(value).collect();
        let predictions = model.predict(&row).map_err(|error| format!("{line}: {error}"))?;
        if predictions.len() != fields.len() - 2
            || !fields[2..].iter().zip(&predictions).all(|(a, b)| agrees(a, b))
        {
            wrong.push(format!("{line}: got {predictions:?}"));
        }
    }
    wrong.first().map_or_else(
        || Ok(lines.lines().count()),
        |first| Err(format!("{} answers, first {first}", wrong.len())),
    )
}

#[test]
fn folder_of_cases_predicts_as_its_judges() {
    let paths = models();
    let (mut answers, mut failures) = (0, Vec::new());
    for path in &paths {
        match check(path) {
            Ok(count) => answers += count,
            Err(failure) => failures.push(format!("{}: {failure}", path.file_name().unwrap().display())),
        }
    }
    println!("{} models, {answers} equal answers", paths.len());
    assert!(failures.is_empty(), "{} models differ:\n{}", failures.len(), failures.join("\n"));
}
