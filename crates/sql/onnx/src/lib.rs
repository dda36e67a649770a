//! Predictions of small ONNX models, computed in the process, one row at a time.
//!
//! Start at [`Model`]. It runs what `skl2onnx` and `onnxmltools` make of tabular models, and dense networks. Operators mean what
//! they mean in ONNX Runtime. An operator, attribute, opset or type that is not handled is refused by name when the file is parsed.
//!
//! The crate reads no file and no clock. A damaged model gives an [`Error`]; the limits below bound its memory and its work.

mod attributes;
mod budget;
mod error;
mod graph;
mod model;
mod operators;
mod proto;
mod row;
mod tensor;
#[cfg(test)]
mod tests;

pub use budget::{MAX_FEATURES, MAX_FILE_BYTES, MAX_ROW_STEPS, MAX_ROW_VALUES, MAX_TENSOR_VALUES};
pub use error::Error;
pub use model::Model;
pub use row::{Feature, Kind, Output, Prediction, Shape, Value};
