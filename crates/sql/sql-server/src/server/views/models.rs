//! Models for PostgreSQL's dialect: their statements, the calls of queries, and the views that depend on them.

use std::sync::Arc;
use std::time::Duration;

use ottla_sql::models::{Asker, BoundModel, Definition as Model};
use ottla_sql::parser::ast::{Name, Statement};
use ottla_sql::parser::parse;
use ottla_sql::plan::Catalogue;
use ottla_sql_state::views::{Definition, ModelSignature, ModelUse};
use serde_json::{Value, json};

use super::statements::invalid;
use crate::rights::{Needs, Rights};
use crate::server::engine::Engine;
use crate::server::entities;
use crate::server::error::ApiError;
use crate::server::statements::{self, Request};

/// How long a query waits for the answers of one request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);

fn bound(engine: &Engine, rights: &Rights, usage: &ModelUse) -> Result<BoundModel, ApiError> {
    let catalogue = engine.catalogue.lock();
    rights.require_needs(&Needs {
        models: vec![BoundModel::name_of(&catalogue, &usage.model)],
        ..Needs::default()
    })?;
    BoundModel::new(&catalogue, usage).map_err(invalid)
}

/// Returns the signature of a use, or with `inputs` their answers.
pub(super) async fn call(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    let usage = ModelUse::from_json(&body["use"])
        .ok_or_else(|| ApiError::bad_request("the request body does not specify a model"))?;
    let model = bound(engine, rights, &usage)?;
    let Ok(inputs) = serde_json::from_value::<Vec<String>>(body["inputs"].clone()) else {
        return Ok(model.signature.to_json());
    };
    if inputs.len() > usage.function.batch_size() {
        return Err(ApiError::bad_request("the request body has too many inputs"));
    }

    let query = format!("QUERY {}", rights.caller().principal);
    let asker = Arc::new(Asker {
        service: engine.config().service_id.clone(),
        query,
        topic: None,
        topic_id: None,
        partition: -1,
        hides_texts: true,
    });
    let answers =
        tokio::time::timeout(ANSWER_TIMEOUT, model.answer(&engine.models, &asker, &Arc::default(), &inputs))
            .await;
    let late = |_| {
        invalid(format!(
            "the model {} did not respond within {ANSWER_TIMEOUT:?}; SHOW MODELS shows its state",
            usage.model
        ))
    };
    Ok(json!({ "answers": answers.map_err(late)?.map_err(|error| invalid(error.to_string()))? }))
}

/// Runs `CREATE MODEL` or `DROP MODEL`, which are the same in both dialects.
pub(super) async fn change(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    let text = format!("{};", body["text"].as_str().unwrap_or_default());
    let names_audit = match &parse(&text).map_err(|error| invalid(error.message))?[..] {
        [Statement::CreateModel(create)] => {
            create.properties.iter().any(|(name, _)| name.text == "AUDIT")
                && Model::read(&create.name, &create.properties)
                    .is_ok_and(|model| model.properties().contains(&("AUDIT", "full".to_owned())))
        }
        [Statement::DropModel { .. }] => false,
        _ => return Err(ApiError::bad_request("the statement is not about a model")),
    };

    let answers = statements::run(engine, rights, Request { text, ..Request::default() }).await?;
    let mut warnings = Vec::from_iter(answers.iter().flat_map(warnings_of));
    warnings.extend(names_audit.then_some(
        "audit = 'full' applies only to ksqlDB's dialect; calls from the PostgreSQL dialect are logged without their texts",
    ));
    Ok(json!({ "warnings": warnings }))
}

fn warnings_of(entity: &Value) -> impl Iterator<Item = &str> {
    entity["warnings"].as_array().into_iter().flatten().filter_map(|warning| warning["message"].as_str())
}

/// The rows of `SHOW MODELS`.
pub(super) async fn list(engine: &Engine, rights: &Rights) -> Value {
    let mut names = {
        let catalogue = engine.catalogue.lock();
        Vec::from_iter(catalogue.models.keys().chain(catalogue.predictors.keys()).cloned())
    };
    names.retain(|name| rights.may_use_model(name));
    names.sort();

    let mut models = Vec::new();
    for text in names {
        let Ok(mut model) = entities::model(engine, &Name { text, at: 0 }, "").await else { continue };
        model["problem"] =
            Vec::from_iter(model["error"].as_str().into_iter().chain(warnings_of(&model))).join("; ").into();
        for property in model["properties"].take().as_array().into_iter().flatten() {
            model[property["name"].as_str().unwrap_or_default()] = property["value"].clone();
        }
        models.push(model);
    }
    json!({ "models": models })
}

/// Checks that the models of a new build are those that it was planned for.
pub(super) fn check_definition(catalogue: &Catalogue, definition: &Definition) -> Result<(), ApiError> {
    definition.models.iter().try_for_each(|known| check_signature(catalogue, known).map_err(invalid))
}

fn check_signature(catalogue: &Catalogue, known: &ModelSignature) -> Result<(), String> {
    let now = BoundModel::new(catalogue, &known.usage)?.signature;
    let is_same = (&now.name, &now.result, &now.space) == (&known.name, &known.result, &known.space);
    is_same.then_some(()).ok_or_else(|| {
        format!("the results of {} would have a different type or vector space", known.usage.model)
    })
}

/// The views that call a model, each with one of its uses.
pub(in crate::server) fn users(engine: &Engine, model: &str) -> Vec<(String, ModelSignature)> {
    let mut users = Vec::new();
    for view in engine.views.all() {
        let uses =
            view.builds().flat_map(|build| &build.definition().models).filter(|known| known.name == model);
        users.extend(uses.map(|known| (view.name().to_owned(), known.clone())));
    }
    users
}

/// Refuses a language model with which a view could not continue.
pub(in crate::server) fn check_replacement(engine: &Engine, new: &Model) -> Result<(), String> {
    let mut catalogue = Catalogue::default();
    catalogue.models.insert(new.name.clone(), Arc::new(new.clone()));
    users(engine, &new.name).iter().try_for_each(|(view, known)| {
        check_signature(&catalogue, known).map_err(|cause| {
            format!("the view {view} uses this model, and {cause}; give the new model another name")
        })
    })
}
