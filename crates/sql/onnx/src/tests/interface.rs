//! What a model tells about itself, and what it asks of a row.

use super::fixture;
use crate::{Kind, Model, Shape, Value};

fn model(name: &str) -> Model {
    Model::parse(&fixture(name)).unwrap()
}

fn columns(country: Value, hour: Value) -> Vec<Value> {
    vec![Value::Float(1.0), Value::Null, Value::Integer(2), country, Value::Text("desk".into()), hour]
}

fn refusal(name: &str, row: &[Value]) -> String {
    model(name).predict(row).unwrap_err().to_string()
}

#[test]
fn matrix_gives_a_feature_for_each_column() {
    let names: Vec<_> =
        model("linear-number-float").features().iter().map(|feature| feature.name.clone()).collect();
    assert_eq!(names, ["X[0]", "X[1]", "X[2]", "X[3]"]);
}

#[test]
fn columns_keep_their_names_and_kinds() {
    let model = model("one_hot-two_texts-columns");
    let features: Vec<_> =
        model.features().iter().map(|feature| (feature.name.as_str(), feature.kind)).collect();
    assert_eq!(
        features[2..],
        [("score", Kind::Float), ("country", Kind::Text), ("device", Kind::Text), ("hour", Kind::Integer)]
    );
}

#[test]
fn outputs_and_classes_follow_the_export() {
    let (integer, text) = ((Kind::Integer, Shape::Scalar), (Kind::Text, Shape::Scalar));
    let (number, list, map) =
        ((Kind::Float, Shape::Scalar), (Kind::Float, Shape::List), (Kind::Float, Shape::Map));
    for (name, outputs, classes) in [
        ("logistic-two-zipmap", vec![integer, map], Some("0 1")),
        ("forest-many_texts-float", vec![text, list], Some("a b c d")),
        ("mlp-many-double", vec![integer, list], Some("1 2 5")),
        ("logistic-odd-double", vec![integer, list], Some("-3 7")),
        ("lightgbm-two_texts-float", vec![text, map], Some("fraud good")),
        ("xgboost-many-float", vec![integer, list], Some("0 1 2")),
        ("linear-number-float", vec![number], None),
        ("isolation-none-float", vec![integer, number], None),
        ("kmeans-none-float", vec![integer, list], None),
    ] {
        let model = model(name);
        assert_eq!(
            model.outputs().iter().map(|output| (output.kind, output.shape)).collect::<Vec<_>>(),
            outputs,
            "{name}"
        );
        assert_eq!(model.classes().map(|classes| classes.join(" ")).as_deref(), classes, "{name}");
    }
}

#[test]
fn integer_counts_as_float() {
    let model = model("linear-number-float");
    assert_eq!(
        model.predict(&vec![Value::Integer(3); 4]).unwrap(),
        model.predict(&vec![Value::Float(3.0); 4]).unwrap()
    );
}

#[test]
fn wrong_row_names_its_feature() {
    let (name, country) = ("one_hot-two_texts-columns", Value::Text("de".into()));
    assert_eq!(
        refusal(name, &columns(Value::Null, Value::Integer(6))),
        "feature `country` expects text but got null; give it a default with COALESCE"
    );
    assert_eq!(
        refusal(name, &columns(country, Value::Float(6.5))),
        "feature `hour` expects an integer but got a number with a fraction; cast it"
    );
    assert_eq!(
        refusal(name, &[]),
        "the model expects 6 features, but got 0 values; pass one value per feature"
    );
}

#[test]
fn strict_encoder_names_the_unknown_category() {
    for name in ["one_hot_strict-number-columns", "ordinal-number-columns"] {
        assert!(
            refusal(name, &columns(Value::Text("mars".into()), Value::Integer(6)))
                .contains("category 'mars'")
        );
        assert!(
            refusal(name, &columns(Value::Text("de".into()), Value::Integer(25))).contains("category '25'")
        );
    }
}

#[test]
fn memory_grows_with_the_model() {
    fn shared(model: &(impl Send + Sync)) -> &(impl Send + Sync) {
        model
    }
    let (small, large) = (model("linear-number-float"), model("forest-many_texts-float"));
    shared(&small);
    assert!(small.memory() * 2 < large.memory() && large.memory() < 20_000);
}
