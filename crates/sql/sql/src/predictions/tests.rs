use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::expressions::{Cells, Scope, compile};
use crate::formats::{Column, json_text};
use crate::parser::ast::{SelectItem, Statement};
use crate::parser::parse;
use crate::types::SqlType;

fn fixture(name: &str) -> ModelFile {
    ModelFile::read(format!("{}/../onnx/fixtures/{name}.onnx", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// The value of an expression as JSON, with the model of a file under the name `m`.
fn predicted(file: &str, expression: &str) -> Result<String, String> {
    let predictor = Arc::new(Predictor::new("M".to_owned(), fixture(file)));
    predictor.load().unwrap();
    let names = predictor.file().signature.inputs.clone();
    let columns: Vec<_> =
        names.into_iter().map(|(name, input)| Column::new(name.to_uppercase(), input)).collect();
    let Some(Statement::Query(query)) = parse(&format!("SELECT {expression} FROM t;")).unwrap().pop() else {
        panic!()
    };
    let (query, _) = bind(&BTreeMap::from([("M".to_owned(), predictor)]), &query);
    let SelectItem::One { expression, .. } = &query.select[0] else { panic!() };
    let compiled =
        compile(expression, &Scope::of("T", &[], &columns, false)).map_err(|error| error.message)?;
    Ok(json_text(&compiled.eval(&Cells::EMPTY).map_err(|fault| fault.0)?, &compiled.type_or_text()))
}

#[test]
fn predictions_equal_those_of_scikit_learn() {
    let (columns, numbers) = ("one_hot-two_texts-columns", "logistic-two-zipmap");
    for (file, expression, expected) in [
        (columns, "ML_PREDICT('m', -0.5, -2.75, 1.75, 'unseen', 'phone', FALSE)->label", "\"fraud\""),
        (
            columns,
            "ROUND(ML_PREDICT('m', NULL, 0.75, 0.25, '日本', 'desk', 18)->probabilities['fraud'], 4)",
            "0.4819",
        ),
        (numbers, "ROUND(ML_PREDICT('m', 0, 3, 0, -2.25)->score, 4)", "0.6416"),
        (numbers, "ML_PREDICT('M', ARRAY[0, 3, 0, -2.25])->label", "1"),
        ("linear-number-float", "ROUND(ML_PREDICT('m', -0.5, 2.25, 0, 0.5), 4)", "1.8883"),
    ] {
        assert_eq!(predicted(file, expression).as_deref(), Ok(expected), "{expression}");
    }
}

#[test]
fn wrong_calls_name_the_features() {
    let file = "one_hot-two_texts-columns";
    let second = &fixture(file).signature.inputs[1].0;
    for (expression, cause) in [
        ("ML_PREDICT('m', 1)".to_owned(), "expects 6 features, not 1"),
        ("ML_PREDICT('m', 1, 1, 1, 'a', 'b', 1.5)".to_owned(), "expects a BIGINT as"),
        (format!("ML_PREDICT('m', {second}, 1, 1, 'a', 'b', 1)"), "is in the place of"),
        ("ML_PREDICT('other', 1)".to_owned(), "CREATE MODEL other WITH (PROVIDER='onnx'"),
    ] {
        let error = predicted(file, &expression).unwrap_err();
        assert!(error.contains(cause), "{expression}: {error}");
    }
    assert!(
        predicted("logistic-two-zipmap", "ML_PREDICT('m', 1, 1, 1, NULL)").unwrap_err().contains("COALESCE")
    );
    assert_eq!(
        predicted("linear-number-float", "ML_PREDICT('m', ARRAY[1])").unwrap_err(),
        "the model M expects 4 numbers, not 1"
    );
}

#[test]
fn classifiers_of_other_exporters_replace_each_other() {
    let predictor = Predictor::new("M".to_owned(), fixture("logistic-two-zipmap"));
    assert!(predictor.fits(&fixture("boosting-two-float")));
    assert!(!predictor.fits(&fixture("linear-number-float")));
    assert_eq!(fixture("linear-number-float").signature.output, SqlType::Double);
}

#[test]
fn changed_file_is_not_used() {
    let other = fixture("boosting-two-float").path;
    let predictor =
        Predictor::new("M".to_owned(), ModelFile { path: other, ..fixture("logistic-two-zipmap") });
    assert!(predictor.load().unwrap_err().contains("CREATE OR REPLACE MODEL"));
}
