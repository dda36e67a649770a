//! Anthropic's API: `/v1/messages`. It has no embeddings.

use serde_json::{Value as Json, json};

use super::{Refusal, Reply, complete, cut, refused, sum_of, unfitting};
use crate::models::definition::{Definition, Provider};

/// The version of the API. It refuses settings such as `temperature`.
pub(super) const VERSION: &str = "2026-10-21";

/// The most unions in a schema. Each field is one, since it may be null.
pub(super) const UNIONS_MAX: usize = 16;

/// The API needs a limit in each request.
const MAX_TOKENS: u32 = 4096;

pub(super) fn completion(definition: &Definition, text: &str, schema: Option<Json>) -> (String, Json) {
    // The URL is that of the vendor's own clients, but many people add the version.
    let path = if definition.url.ends_with("/v1") { "/messages" } else { "/v1/messages" };
    let mut body =
        json!({ "model": definition.model, "max_tokens": definition.max_tokens.unwrap_or(MAX_TOKENS) });
    if let Some(system) = &definition.system {
        body["system"] = system.as_str().into();
    }
    body["messages"] = json!([{ "role": "user", "content": text }]);
    if let Some(schema) = schema {
        body["output_config"] = json!({ "format": { "type": "json_schema", "schema": schema } });
    }
    (path.to_owned(), body)
}

pub(super) fn read_completion(answer: &Json) -> Result<Reply, Refusal> {
    let parts = ["input_tokens", "cache_creation_input_tokens", "cache_read_input_tokens", "output_tokens"];
    let tokens = sum_of(&answer["usage"], &parts);
    match answer["stop_reason"].as_str() {
        Some("end_turn" | "stop_sequence") => {}
        Some(reason @ ("max_tokens" | "model_context_window_exceeded")) => return Err(cut(tokens, reason)),
        Some(reason) => return Err(refused(tokens, reason)),
        None => return Err(unfitting(Provider::Anthropic, tokens)),
    }
    let blocks = answer["content"].as_array().ok_or_else(|| unfitting(Provider::Anthropic, tokens))?;
    let texts = blocks.iter().filter(|block| block["type"] == "text");
    Ok(complete(texts.filter_map(|block| block["text"].as_str()).collect(), tokens))
}
