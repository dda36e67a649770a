//! A model that statements can call, and its file.

use std::fs::File;
use std::io::Read;
use std::sync::Arc;

use ottla_onnx::{MAX_FILE_BYTES, Model};
use parking_lot::{Mutex, RwLock};
use serde_json::{Value as Json, json};
use sha2::{Digest, Sha256};

use super::signature::{Loaded, Signature};
use crate::parser::ast::{CreateModel, PropertyValue};
use crate::parser::{Result, StatementError, parse_columns};
use crate::types::{SqlType, Value};

/// The file that a `CREATE MODEL` has read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModelFile {
    pub path: String,
    pub sha256: String,
    pub signature: Signature,
}

/// The checksum of a file, and its model. An error has the remedy.
fn read(path: &str) -> std::result::Result<(String, Model), String> {
    let unreadable = |why: &dyn std::fmt::Display| {
        format!("cannot read {path}: {why}. The file must be at this path on each server")
    };
    // Opening a pipe would wait for ever.
    let metadata = std::fs::metadata(path).map_err(|error| unreadable(&error))?;
    if !metadata.is_file() {
        return Err(unreadable(&"it is not a file"));
    }
    if metadata.len() > MAX_FILE_BYTES as u64 {
        let (size, limit) = (metadata.len().div_ceil(1 << 20), MAX_FILE_BYTES >> 20);
        return Err(format!(
            "{path} has {size} MiB, which exceeds the maximum model size of {limit} MiB: train a model with fewer or shallower trees, or smaller layers"
        ));
    }
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes));
    read.map_err(|error| unreadable(&error))?;
    let model = Model::parse(&bytes).map_err(|error| format!("{path}: {error}"))?;
    Ok((hex::encode(Sha256::digest(&bytes)), model))
}

impl ModelFile {
    /// The path in a statement with `PROVIDER='onnx'`; `None` for other providers.
    pub fn path_in(create: &CreateModel) -> Result<Option<String>> {
        let text = |wanted: &str| match create.properties.iter().find(|(name, _)| name.text == wanted) {
            Some((_, PropertyValue::Text(text))) => text.as_str(),
            _ => "",
        };
        if !text("PROVIDER").eq_ignore_ascii_case("onnx") {
            return Ok(None);
        }
        if let Some((other, _)) =
            create.properties.iter().find(|(name, _)| !["PROVIDER", "MODEL"].contains(&name.text.as_str()))
        {
            return Err(StatementError::new(
                other.at,
                format!("{} is not a property of an ONNX model; only MODEL is supported", other.text),
            ));
        }
        if !text("MODEL").starts_with('/') {
            return Err(StatementError::new(
                create.name.at,
                "an ONNX model requires the absolute path of its file: MODEL='/models/fraud.onnx'",
            ));
        }
        Ok(Some(text("MODEL").to_owned()))
    }

    /// Reads and tries a file.
    pub fn read(path: String) -> std::result::Result<Self, String> {
        let (sha256, model) = read(&path)?;
        let file = Self { path, sha256, signature: Loaded::new(model).signature() };
        match Self::from_text(&file.to_text()) {
            Some(stored) if stored == file => Ok(file),
            _ => Err(format!(
                "{}: the outputs {} cannot be represented as an SQL type; rename the outputs",
                file.path, file.signature.output
            )),
        }
    }

    /// The text that is stored with the statement.
    pub fn to_text(&self) -> String {
        let inputs: Json =
            self.signature.inputs.iter().map(|(name, input)| json!([name, input.to_string()])).collect();
        json!({ "path": self.path, "sha256": self.sha256, "inputs": inputs, "output": self.signature.output.to_string() }).to_string()
    }

    pub fn from_text(text: &str) -> Option<Self> {
        let json: Json = serde_json::from_str(text).ok()?;
        let text = |json: &Json| json.as_str().map(str::to_owned);
        let sql_type = |json: &Json| -> Option<SqlType> {
            Some(parse_columns(&format!("x {}", json.as_str()?)).ok()?.pop()?.sql_type)
        };
        let inputs = json["inputs"].as_array()?.iter().map(|input| text(&input[0]).zip(sql_type(&input[1])));
        let signature =
            Signature { inputs: inputs.collect::<Option<_>>()?, output: sql_type(&json["output"])? };
        Some(Self { path: text(&json["path"])?, sha256: text(&json["sha256"])?, signature })
    }
}

/// A model with a name. Running queries keep it when `CREATE OR REPLACE MODEL` gives it another file.
pub struct Predictor {
    pub name: String,
    file: RwLock<Arc<ModelFile>>,
    /// With the checksum. It stays until the next one is loaded, so that no row is without a model.
    loaded: RwLock<Option<(String, Arc<Loaded>)>>,
    loading: Mutex<()>,
}

impl std::fmt::Debug for Predictor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Predictor({})", self.name)
    }
}

impl PartialEq for Predictor {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Predictor {
    /// The file is read when a query first needs it. At a restart, a later statement may have replaced it.
    pub fn new(name: String, file: ModelFile) -> Self {
        Self { name, file: RwLock::new(Arc::new(file)), loaded: RwLock::default(), loading: Mutex::default() }
    }

    pub fn file(&self) -> Arc<ModelFile> {
        Arc::clone(&self.file.read())
    }

    /// Whether queries that were planned for this model can use another file.
    pub fn fits(&self, other: &ModelFile) -> bool {
        let own = self.file();
        let types = |file: &ModelFile| {
            file.signature.inputs.iter().map(|(_, input)| input.clone()).collect::<Vec<_>>()
        };
        // The same names in another order would get the values of each other.
        let names =
            |file: &ModelFile| file.signature.inputs.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>();
        let (own_names, other_names) = (names(&own), names(other));
        let has_moved =
            own_names.iter().zip(&other_names).any(|(one, other)| one != other && other_names.contains(one));
        types(&own) == types(other) && own.signature.output == other.signature.output && !has_moved
    }

    pub fn replace(&self, file: ModelFile) {
        *self.file.write() = Arc::new(file);
    }

    fn is_loaded(&self) -> bool {
        self.loaded.read().as_ref().is_some_and(|(sha256, _)| *sha256 == self.file.read().sha256)
    }

    pub(super) fn load(&self) -> std::result::Result<(), String> {
        let _alone = self.loading.lock();
        if self.is_loaded() {
            return Ok(());
        }
        let (name, file) = (&self.name, self.file());
        let (sha256, model) =
            read(&file.path).map_err(|why| format!("the model {name} cannot be loaded: {why}"))?;
        if sha256 != file.sha256 {
            return Err(format!(
                "{} is not the file that the model {name} was created with: restore the original file, or register the new file with CREATE OR REPLACE MODEL",
                file.path
            ));
        }
        *self.loaded.write() = Some((sha256, Arc::new(Loaded::new(model))));
        Ok(())
    }

    pub(crate) fn predict(&self, row: Vec<Value>) -> std::result::Result<Value, String> {
        let loaded = self.loaded.read().as_ref().map(|(_, loaded)| Arc::clone(loaded));
        loaded.ok_or("the model is not loaded")?.predict(row)
    }
}

/// Loads the current files of the models. A query calls it before it processes rows, since a missing model must stop it.
pub async fn load_all(predictors: &[Arc<Predictor>]) -> std::result::Result<(), String> {
    for predictor in predictors {
        if !predictor.is_loaded() {
            let predictor = Arc::clone(predictor);
            tokio::task::spawn_blocking(move || predictor.load())
                .await
                .map_err(|error| error.to_string())??;
        }
    }
    Ok(())
}
