//! Models in ONNX files, which `ML_PREDICT` runs for each row.
//!
//! `CREATE MODEL` reads the file, and stores its checksum and `Signature` with the statement. So every server plans queries alike, also
//! one that lacks the file, and none predicts with another file.

mod call;
mod predictor;
mod signature;
#[cfg(test)]
mod tests;

pub use self::call::bind;
pub(crate) use self::call::{PREDICT, compile_call};
pub use self::predictor::{ModelFile, Predictor, load_all};
