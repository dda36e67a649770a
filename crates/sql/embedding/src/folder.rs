//! The files of a model.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;

use serde_json::Value as Json;

use crate::LoadError;

pub(crate) const CONFIG: &str = "config.json";
pub(crate) const MODULES: &str = "modules.json";
pub(crate) const POOLING: &str = "1_Pooling/config.json";
pub(crate) const INPUT: &str = "sentence_bert_config.json";
pub(crate) const PROMPTS: &str = "config_sentence_transformers.json";
pub(crate) const TOKENIZER: &str = "tokenizer.json";
pub(crate) const TOKENIZER_CONFIG: &str = "tokenizer_config.json";

/// The file with the weights.
pub const WEIGHTS: &str = "model.safetensors";

/// All files that decide a model's vectors, the weights last. Not every model has all of them.
pub const FILES: [&str; 8] = [CONFIG, MODULES, POOLING, INPUT, PROMPTS, TOKENIZER, TOKENIZER_CONFIG, WEIGHTS];

/// The largest vocabularies take a third of this.
pub(crate) const JSON_BYTES_MAX: u64 = 64 << 20;

/// Opens a file, and returns its length.
pub(crate) fn open(folder: &Path, file: &'static str) -> Result<(File, u64), LoadError> {
    let failed = |error| LoadError::of_io(file, error);
    let path = folder.join(file);
    // Opening a pipe would wait for its writer.
    let metadata = fs::metadata(&path).map_err(failed)?;
    if !metadata.is_file() {
        return Err(LoadError::damaged(file, "it is not a regular file"));
    }
    Ok((File::open(path).map_err(failed)?, metadata.len()))
}

pub(crate) fn read_json(folder: &Path, file: &'static str) -> Result<Json, LoadError> {
    let (mut opened, length) = open(folder, file)?;
    if length > JSON_BYTES_MAX {
        return Err(LoadError::damaged(file, format!("its size of {length} bytes exceeds the limit")));
    }
    let mut bytes = Vec::new();
    opened.read_to_end(&mut bytes).map_err(|error| LoadError::of_io(file, error))?;
    check_start(file, &bytes)?;
    let json: Json = serde_json::from_slice(&bytes).map_err(|error| match error.is_eof() {
        true => LoadError::damaged(file, "it is cut off"),
        false => LoadError::damaged(file, format!("it is not JSON: {error}")),
    })?;
    let has_right_kind = if file == MODULES { json.is_array() } else { json.is_object() };
    has_right_kind
        .then_some(json)
        .ok_or_else(|| LoadError::damaged(file, "its top-level JSON value has the wrong type"))
}

/// Null if the file does not exist.
pub(crate) fn read_optional_json(folder: &Path, file: &'static str) -> Result<Json, LoadError> {
    match read_json(folder, file) {
        Err(LoadError::Missing { .. }) => Ok(Json::Null),
        other => other,
    }
}

/// Names what failed downloads leave in the place of a file.
pub(crate) fn check_start(file: &'static str, start: &[u8]) -> Result<(), LoadError> {
    let start = start.trim_ascii_start();
    let starts_with = |text: &[u8]| start.get(..text.len()).is_some_and(|own| own.eq_ignore_ascii_case(text));
    if starts_with(b"version https://git-lfs") {
        return Err(LoadError::damaged(
            file,
            "it is a Git LFS pointer; run `git lfs pull` to download the file",
        ));
    }
    if starts_with(b"<!doctype") || starts_with(b"<html") {
        return Err(LoadError::damaged(file, "it is an HTML page"));
    }
    Ok(())
}
