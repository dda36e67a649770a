//! `VECTOR_DISTANCE`

use ottla_vectors::Metric;

use crate::functions::{Call, Fault, Function};
use crate::types::{SqlType, Value};

pub(crate) const DISTANCE: &str = "VECTOR_DISTANCE";

pub(super) const ALL: &[Function] = &[Function {
    name: DISTANCE,
    help: "Returns the distance between two vectors, where a lower value means more similar. The third argument selects the \
           metric: 'cosine' (the default) is one minus the cosine similarity, 'l2' is the Euclidean distance, and 'dot' is \
           the negative dot product.",
    signatures: &["(ARRAY<DOUBLE>, ARRAY<DOUBLE>) DOUBLE", "(ARRAY<DOUBLE>, ARRAY<DOUBLE>, VARCHAR) DOUBLE"],
    examples: &[
        ("VECTOR_DISTANCE(ARRAY[3, 0], ARRAY[3, 4])", "0.4"),
        ("VECTOR_DISTANCE(ARRAY[3, 0], ARRAY[3, 4], 'l2')", "4.0"),
        ("VECTOR_DISTANCE(ARRAY[0.5, -1], ARRAY[3, 4], 'dot')", "2.5"),
    ],
    call: Call::Strict(|values| {
        let distance = metric_of(values.get(2))?.distance(&numbers_of(&values[0])?, &numbers_of(&values[1])?);
        distance.map(Value::Double).map_err(|unfit| Fault::new(unfit.to_string()))
    }),
}];

pub(crate) fn vector_type() -> SqlType {
    SqlType::Array(Box::new(SqlType::Double))
}

/// The numbers of an array.
pub fn numbers_of(vector: &Value) -> Result<Vec<f64>, Fault> {
    let Value::Array(items) = vector else { return Err(Fault::new("the vector is null")) };
    let mut numbers = Vec::with_capacity(items.len());
    for item in items {
        numbers.push(item.as_double().ok_or_else(|| Fault::new("a vector contains a null"))?);
    }
    Ok(numbers)
}

/// The metric that the third argument names.
pub(crate) fn metric_of(name: Option<&Value>) -> Result<Metric, Fault> {
    let Some(name) = name else { return Ok(Metric::default()) };
    let name = name.as_text().unwrap_or("null");
    Metric::named(name)
        .ok_or_else(|| Fault::new(format!("'{name}' is not a distance metric: use 'cosine', 'l2' or 'dot'")))
}
