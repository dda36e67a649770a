//! The inputs and outputs of a model as SQL types.

use ottla_onnx::{Kind, Model, Output, Prediction, Shape};

use crate::types::{SqlType, Value};

/// What a query must know of a model to be planned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signature {
    /// The name and type of each argument.
    pub inputs: Vec<(String, SqlType)>,
    pub output: SqlType,
}

/// A model with the form that its outputs have in SQL.
#[derive(Debug)]
pub(super) struct Loaded {
    model: Model,
    /// The labels of a classifier, whose outputs are a label and the probabilities of these.
    classes: Option<Vec<String>>,
}

const fn scalar_type(kind: Kind) -> SqlType {
    match kind {
        Kind::Float => SqlType::Double,
        Kind::Integer => SqlType::Bigint,
        Kind::Text => SqlType::Varchar,
        Kind::Boolean => SqlType::Boolean,
    }
}

fn probabilities_type() -> SqlType {
    SqlType::Map(Box::new(SqlType::Varchar), Box::new(SqlType::Double))
}

fn output_type(output: &Output) -> SqlType {
    match output.shape {
        Shape::Scalar => scalar_type(output.kind),
        Shape::List => SqlType::Array(Box::new(scalar_type(output.kind))),
        Shape::Map => probabilities_type(),
    }
}

fn scalar(value: ottla_onnx::Value) -> Value {
    match value {
        ottla_onnx::Value::Null => Value::Null,
        ottla_onnx::Value::Float(number) => Value::Double(number),
        ottla_onnx::Value::Integer(number) => Value::Bigint(number),
        ottla_onnx::Value::Text(text) => Value::text(text),
        ottla_onnx::Value::Boolean(truth) => Value::Boolean(truth),
    }
}

fn value(prediction: Prediction) -> Value {
    match prediction {
        Prediction::Scalar(value) => scalar(value),
        Prediction::List(values) => Value::Array(values.into_iter().map(scalar).collect()),
        Prediction::Map(entries) => Value::Map(
            entries.into_iter().map(|(label, number)| (Value::text(label), Value::Double(number))).collect(),
        ),
    }
}

fn has_nan(prediction: &Prediction) -> bool {
    let is_nan =
        |value: &ottla_onnx::Value| matches!(value, ottla_onnx::Value::Float(number) if number.is_nan());
    match prediction {
        Prediction::Scalar(value) => is_nan(value),
        Prediction::List(values) => values.iter().any(is_nan),
        Prediction::Map(entries) => entries.iter().any(|(_, number)| number.is_nan()),
    }
}

impl Loaded {
    pub(super) fn new(model: Model) -> Self {
        let is_classifier = matches!(
            model.outputs(),
            [
                Output { shape: Shape::Scalar, .. },
                Output { shape: Shape::List | Shape::Map, kind: Kind::Float, .. }
            ]
        );
        Self { classes: model.classes().filter(|_| is_classifier), model }
    }

    pub(super) fn signature(&self) -> Signature {
        let inputs =
            self.model.features().iter().map(|feature| (feature.name.clone(), scalar_type(feature.kind)));
        let output = match (&self.classes, self.model.outputs()) {
            // Exporters name these outputs differently, and one model should be able to replace another.
            (Some(classes), [label, _]) => {
                let score = (classes.len() == 2).then_some(("SCORE", SqlType::Double));
                let fields = [
                    Some(("LABEL", output_type(label))),
                    score,
                    Some(("PROBABILITIES", probabilities_type())),
                ];
                SqlType::Struct(
                    fields.into_iter().flatten().map(|(name, field)| (name.to_owned(), field)).collect(),
                )
            }
            (_, [only]) => output_type(only),
            (_, all) => SqlType::Struct(
                all.iter().map(|output| (output.name.to_uppercase(), output_type(output))).collect(),
            ),
        };
        Signature { inputs: inputs.collect(), output }
    }

    /// The prediction for a row with the types of the signature.
    pub(super) fn predict(&self, row: Vec<Value>) -> Result<Value, String> {
        let feature = |value| match value {
            Value::Double(number) => ottla_onnx::Value::Float(number),
            Value::Bigint(number) => ottla_onnx::Value::Integer(number),
            Value::Text(text) => ottla_onnx::Value::Text(text.to_string()),
            Value::Boolean(truth) => ottla_onnx::Value::Boolean(truth),
            _ => ottla_onnx::Value::Null,
        };
        let row: Vec<_> = row.into_iter().map(feature).collect();
        let predictions = self.model.predict(&row).map_err(|error| error.to_string())?;
        // A classifier would still name a class, its first.
        if predictions.iter().any(has_nan) {
            return Err("the model returned NaN for this row, which a null feature can cause: use COALESCE, or train it with an imputer".to_owned());
        }
        let mut values: Vec<Value> = predictions.into_iter().map(value).collect();
        let Some(classes) = &self.classes else {
            return Ok(if values.len() == 1 { values.swap_remove(0) } else { Value::Struct(values) });
        };
        let probabilities = match values.pop() {
            Some(Value::Map(entries)) => entries,
            Some(Value::Array(numbers)) if numbers.len() == classes.len() => {
                classes.iter().map(Value::text).zip(numbers).collect()
            }
            _ => return Err("the model did not return a probability for each class".to_owned()),
        };
        if let [_, second] = &classes[..] {
            let score = probabilities.iter().find(|(label, _)| label.as_text() == Some(second));
            values.push(score.map_or(Value::Null, |(_, score)| score.clone()));
        }
        values.push(Value::Map(probabilities));
        Ok(Value::Struct(values))
    }
}

impl Signature {
    /// The names of the inputs, for a message.
    pub(super) fn input_names(&self) -> String {
        let names: Vec<&str> = self.inputs.iter().map(|(name, _)| name.as_str()).collect();
        if names.len() > 40 { format!("{}, …", names[..40].join(", ")) } else { names.join(", ") }
    }
}
