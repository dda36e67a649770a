//! Google's API: `generateContent` and `batchEmbedContents`.

use serde_json::{Value as Json, json};

use super::{Refusal, Reply, complete, cut, embeddings as lists, refused, unfitting};
use crate::models::definition::{Definition, Provider};

/// The name of the model as a resource, such as `models/gemini-embedding-001`.
fn resource(definition: &Definition) -> String {
    let model = &definition.model;
    if model.contains('/') { model.clone() } else { format!("models/{model}") }
}

fn path(definition: &Definition, method: &str) -> String {
    let version = if definition.url.ends_with("/v1beta") { "" } else { "/v1beta" };
    format!("{version}/{}:{method}", resource(definition))
}

pub(super) fn completion(definition: &Definition, text: &str, schema: Option<Json>) -> (String, Json) {
    let mut body = json!({});
    if let Some(system) = &definition.system {
        body["systemInstruction"] = json!({ "parts": [{ "text": system }] });
    }
    body["contents"] = json!([{ "role": "user", "parts": [{ "text": text }] }]);
    if let Some(tokens) = definition.max_tokens {
        body["generationConfig"] = json!({ "maxOutputTokens": tokens });
    }
    if let Some(schema) = schema {
        body["generationConfig"]["responseMimeType"] = "application/json".into();
        body["generationConfig"]["responseJsonSchema"] = schema;
    }
    (path(definition, "generateContent"), body)
}

pub(super) fn embeddings(definition: &Definition, texts: &[&str]) -> (String, Json) {
    let model = resource(definition);
    let request = |text: &&str| json!({ "model": model, "content": { "parts": [{ "text": text }] } });
    let requests: Vec<Json> = texts.iter().map(request).collect();
    (path(definition, "batchEmbedContents"), json!({ "requests": requests }))
}

fn tokens(answer: &Json) -> u64 {
    let usage = &answer["usageMetadata"];
    usage["totalTokenCount"].as_u64().or_else(|| usage["promptTokenCount"].as_u64()).unwrap_or_default()
}

pub(super) fn read_completion(answer: &Json) -> Result<Reply, Refusal> {
    let tokens = tokens(answer);
    if let Some(reason) = answer["promptFeedback"]["blockReason"].as_str() {
        return Err(refused(tokens, reason));
    }
    let candidate = &answer["candidates"][0];
    match candidate["finishReason"].as_str() {
        Some("STOP") => {}
        Some(reason @ "MAX_TOKENS") => return Err(cut(tokens, reason)),
        Some(reason) => return Err(refused(tokens, reason)),
        None => return Err(unfitting(Provider::Google, tokens)),
    }
    let parts = candidate["content"]["parts"].as_array();
    let parts = parts.ok_or_else(|| unfitting(Provider::Google, tokens))?.iter();
    let texts = parts.filter(|part| part["thought"] != true).filter_map(|part| part["text"].as_str());
    Ok(complete(texts.collect(), tokens))
}

pub(super) fn read_embeddings(answer: &Json, texts: usize) -> Result<Reply, Refusal> {
    let tokens = tokens(answer);
    let items = answer["embeddings"].as_array().into_iter().flatten();
    let answers = lists(items.map(|item| &item["values"]), texts);
    Ok(Reply { answers: answers.ok_or_else(|| unfitting(Provider::Google, tokens))?, tokens })
}
