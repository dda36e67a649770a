//! Tests of the whole crate, through [`crate::Model`].

mod cases;
mod interface;
mod mutations;
mod refusals;

use std::fs;
use std::path::{Path, PathBuf};

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures")
}

fn fixture(name: &str) -> Vec<u8> {
    fs::read(fixtures().join(format!("{name}.onnx"))).unwrap()
}

/// The models of the committed cases, or of the folder that `ONNX_CASES` names.
fn models() -> Vec<PathBuf> {
    let folder = std::env::var_os("ONNX_CASES").map_or_else(fixtures, PathBuf::from);
    let mut paths: Vec<_> = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "onnx"));
    paths.sort();
    assert!(!paths.is_empty(), "no models in {}", folder.display());
    paths
}
