//! The statements about models in ONNX files.

use std::sync::Arc;

use ottla_sql::parser::ast::{CreateModel, Name, Statement};
use ottla_sql::parser::{Result, StatementError};
use ottla_sql::plan::{Catalogue, Plan};
use ottla_sql::predictions::{ModelFile, Predictor, load_all};
use serde_json::{Value, json};

use super::commands::Command;
use super::engine::Engine;

/// Reads the file that a new statement names, and adds what all servers must know of it to the command. Returns whether the statement
/// creates such a model.
pub(super) async fn read_file(statement: &Statement, command: &mut Command) -> Result<bool> {
    let Statement::CreateModel(create) = statement else { return Ok(false) };
    let Some(path) = ModelFile::path_in(create)? else { return Ok(false) };
    let file = tokio::task::spawn_blocking(move || ModelFile::read(path)).await;
    let file = file.unwrap_or_else(|error| Err(error.to_string()));
    command.columns = Some(file.map_err(|why| StatementError::new(create.name.at, why))?.to_text());
    Ok(true)
}

/// The file of a command that creates such a model.
pub(super) fn file_of(command: &Command) -> Option<ModelFile> {
    ModelFile::from_text(command.columns.as_deref()?)
}

/// The ids of the persistent queries that call a model, and whose plans meet a condition.
fn users(engine: &Engine, name: &str, is_wanted: impl Fn(&Plan) -> bool) -> Vec<String> {
    let calls =
        |plan: &Plan| plan.predictors.iter().any(|predictor| predictor.name == name) && is_wanted(plan);
    engine.running.lock().iter().filter(|(_, query)| calls(&query.plan)).map(|(id, _)| id.clone()).collect()
}

/// Refuses a replacement that changes the kind of a model, or that its queries could not use.
pub(super) fn check_replacement(
    engine: &Engine,
    catalogue: &Catalogue,
    name: &Name,
    new: Option<&ModelFile>,
) -> Result<()> {
    let why = match (catalogue.predictors.get(&name.text), new) {
        (Some(old), Some(new)) if old.fits(new) => {
            let users = users(engine, &name.text, |plan| plan.repeats_predictions);
            if users.is_empty() || old.file().sha256 == new.sha256 {
                return Ok(());
            }
            format!(
                "{} uses it to filter or group a table, and would keep rows that the old model selected. Give the new model another name",
                users.join(", ")
            )
        }
        (Some(old), Some(new)) => {
            let mut users = users(engine, &name.text, |_| true);
            users.extend(super::views::models::users(engine, &name.text).into_iter().map(|(view, _)| view));
            if users.is_empty() {
                return Ok(());
            }
            format!(
                "{} calls it, and the new file has different features or outputs: {}, not {}. Give the new model another name",
                users.join(", "),
                signature_text(new),
                signature_text(&old.file())
            )
        }
        (None, Some(_)) if !catalogue.models.contains_key(&name.text) => return Ok(()),
        (None, None) => return Ok(()),
        _ => "an ONNX model and a model of another provider cannot replace each other; run DROP MODEL first"
            .to_owned(),
    };
    Err(StatementError::new(name.at, format!("{} cannot be replaced: {why}", name.text)))
}

/// Adds a model, or gives the one with its name another file.
pub(super) fn create(catalogue: &mut Catalogue, create: &CreateModel, file: ModelFile) {
    let name = &create.name.text;
    match catalogue.predictors.get(name).filter(|old| old.fits(&file)) {
        Some(old) => old.replace(file),
        None => drop(catalogue.predictors.insert(name.clone(), Arc::new(Predictor::new(name.clone(), file)))),
    }
}

fn inputs_text(file: &ModelFile) -> String {
    file.signature.inputs.iter().map(|(name, input)| format!("{name} {input}")).collect::<Vec<_>>().join(", ")
}

fn signature_text(file: &ModelFile) -> String {
    format!("({}) {}", inputs_text(file), file.signature.output)
}

/// An item of `SHOW MODELS`.
pub(super) fn listed(predictor: &Predictor) -> Value {
    json!({ "name": predictor.name, "provider": "onnx", "model": predictor.file().path, "url": "" })
}

/// `DESCRIBE MODEL`. It tries to load the file, so that it can tell whether this server has it.
pub(super) async fn describe(predictor: Arc<Predictor>, text: &str) -> Value {
    let file = predictor.file();
    let properties = [
        ("PROVIDER", "onnx".to_owned()),
        ("MODEL", file.path.clone()),
        ("SHA256", file.sha256.clone()),
        ("INPUT", inputs_text(&file)),
        ("OUTPUT", file.signature.output.to_string()),
    ];
    let properties: Value =
        properties.iter().map(|(name, value)| json!({ "name": name, "value": value })).collect();
    let error = load_all(std::slice::from_ref(&predictor)).await.err();
    json!({
        "@type": "model", "statementText": text, "name": predictor.name, "properties": properties,
        "tokensToday": null, "error": error, "warnings": [],
    })
}
