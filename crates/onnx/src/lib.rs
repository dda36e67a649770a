//! Predictions of small ONNX models, computed in the process.
