//! `AI_EMBEDDING` of a constant text in a pull query. The model is asked once, and its vector takes the place of the call.

use std::sync::Arc;
use std::time::Duration;

use ottla_sql::expressions::{ModelCall, ModelTask, constant};
use ottla_sql::models::Definition;
use ottla_sql::parser::StatementError;
use ottla_sql::parser::ast::Query;
use ottla_sql::parser::expression::{Expr, ExprKind};
use ottla_sql::plan::{Catalogue, check_vector_spaces};
use ottla_sql::types::SqlType;

use super::engine::Engine;
use super::error::ApiError;
use super::forward;
use super::statements::Request;
use crate::rights::{Needs, Rights};

/// The most texts in one query.
const TEXTS_MAX: usize = 16;
/// How long a query waits for a vector. The model may have to be loaded first.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// The name of the model and the text, if the expression is a call with two constants.
fn question(expression: &Expr) -> Option<(String, String)> {
    let ExprKind::Call { name, arguments } = &expression.kind else { return None };
    let ("AI_EMBEDDING", [Expr { kind: ExprKind::Text(model), .. }, text]) = (name.as_str(), &arguments[..])
    else {
        return None;
    };
    Some((model.clone(), constant(text, &SqlType::Varchar)?.as_text()?.to_owned()))
}

/// The different questions of a query.
fn questions(query: &mut Query) -> Vec<(String, String)> {
    let mut questions = Vec::new();
    for expression in query.expressions_mut() {
        expression.walk(&mut |part| {
            let new =
                question(part).filter(|found| questions.len() <= TEXTS_MAX && !questions.contains(found));
            questions.extend(new);
        });
    }
    questions
}

fn replace(query: &mut Query, questions: &[(String, String)], vectors: &[Vec<f64>]) {
    for expression in query.expressions_mut() {
        *expression = expression.replaced(&mut |part| {
            let asked = question(part)?;
            let vector = vectors.get(questions.iter().position(|other| *other == asked)?)?;
            let numbers = vector.iter().map(|number| Expr::new(ExprKind::Double(*number), part.at()));
            Some(Expr::new(ExprKind::Array(numbers.collect()), part.at()))
        });
    }
}

/// The query with a stand-in for each vector, so that it can be planned without a model.
pub(super) fn unresolved(query: &Query) -> Query {
    let mut query = query.clone();
    let questions = questions(&mut query);
    replace(&mut query, &questions, &vec![vec![1.0]; questions.len()]);
    query
}

/// Replaces the calls by their vectors, and returns these.
pub(super) async fn resolve(
    engine: &Engine,
    rights: &Rights,
    query: &mut Query,
    request: &Request,
) -> Result<Vec<Vec<f64>>, ApiError> {
    let invalid = |error: StatementError| ApiError::statement(&error, &request.text);
    check_vector_spaces(&engine.catalogue.lock(), query).map_err(invalid)?;
    let questions = questions(query);
    if questions.is_empty() {
        return Ok(Vec::new());
    }
    if questions.len() > TEXTS_MAX {
        return Err(ApiError::new(
            40001,
            format!("the query exceeds the maximum of {TEXTS_MAX} texts to embed"),
        ));
    }
    let mut vectors = forward::vectors(&request.properties);
    if vectors.is_empty() {
        {
            // A statement with a mistake must cost nothing.
            let catalogue = engine.catalogue.lock();
            ottla_sql::plan::plan_pull(&catalogue, &unresolved(query)).map_err(invalid)?;
            rights.require_needs(&Needs::of_models(
                questions.iter().map(|(model, _)| model.as_str()),
                &catalogue,
            ))?;
        }
        for (model, text) in &questions {
            vectors.push(embed(engine, model, text).await?);
        }
    }
    replace(query, &questions, &vectors);
    Ok(vectors)
}

async fn embed(engine: &Engine, model: &str, text: &str) -> Result<Vec<f64>, ApiError> {
    let (models, model, text) = (Arc::clone(&engine.models), model.to_owned(), text.to_owned());
    let vector = tokio::task::spawn_blocking(move || models.vector_of(&model, &text, ANSWER_TIMEOUT)).await;
    vector.map_err(|error| ApiError::failed(error.to_string()))?.map_err(|why| ApiError::new(40001, why))
}

/// A running query that would write vectors of another space if this model replaced the one with its name.
pub(super) fn query_with_other_vectors(engine: &Engine, new: &Definition) -> Option<String> {
    let old = engine.catalogue.lock().models.get(&new.name).cloned()?;
    let embeds = |call: &ModelCall| call.task == ModelTask::Embed && engine.models.uses(call, &new.name);
    let running = engine.running.lock();
    let (id, _) = running.iter().find(|(_, query)| query.plan.models.iter().any(embeds))?;
    (old.vector_space() != new.vector_space()).then(|| id.clone())
}

/// The columns that running queries fill get the space of their new model. Most often, the old one had a wrong name, and gave no vectors.
pub(super) fn follow_replacement(engine: &Engine, new: &Definition) {
    if query_with_other_vectors(engine, new).is_none() {
        return;
    }
    let mut catalogue = engine.catalogue.lock();
    let old = catalogue.models.get(&new.name).map(|old| old.vector_space());
    let Catalogue { vector_columns, queries, .. } = &mut *catalogue;
    let filled =
        vector_columns.iter_mut().filter(|(source, _)| queries.values().any(|query| query.sink == **source));
    for column in filled.flat_map(|(_, columns)| columns) {
        if column.model == new.name && Some(&column.space) == old.as_ref() {
            column.space = new.vector_space();
        }
    }
}
