//! OpenAI's API: `/chat/completions` and `/embeddings`. Ollama, vLLM and many other servers have it, too.

use serde_json::{Value as Json, json};

use super::{Refusal, Reply, complete, cut, embeddings as lists, refused, sum_of, unfitting};
use crate::models::definition::{Definition, Provider};

pub(super) fn completion(definition: &Definition, text: &str, schema: Option<Json>) -> (String, Json) {
    let system = definition.system.as_ref().map(|system| json!({ "role": "system", "content": system }));
    let messages: Vec<Json> =
        system.into_iter().chain([json!({ "role": "user", "content": text })]).collect();
    let mut body = json!({ "model": definition.model, "messages": messages });
    if let Some(tokens) = definition.max_tokens {
        // OpenAI's newer models refuse the name that all other servers know.
        let is_openai = definition.url.starts_with("https://api.openai.com/");
        body[if is_openai { "max_completion_tokens" } else { "max_tokens" }] = tokens.into();
    }
    if let Some(schema) = schema {
        let schema = json!({ "name": "answer", "strict": true, "schema": schema });
        body["response_format"] = json!({ "type": "json_schema", "json_schema": schema });
    }
    ("/chat/completions".to_owned(), body)
}

pub(super) fn embeddings(definition: &Definition, texts: &[&str]) -> (String, Json) {
    ("/embeddings".to_owned(), json!({ "model": definition.model, "input": texts }))
}

fn tokens(answer: &Json) -> u64 {
    let usage = &answer["usage"];
    usage["total_tokens"].as_u64().unwrap_or_else(|| sum_of(usage, &["prompt_tokens", "completion_tokens"]))
}

pub(super) fn read_completion(answer: &Json) -> Result<Reply, Refusal> {
    let tokens = tokens(answer);
    let choice = &answer["choices"][0];
    let message = &choice["message"];
    if let Some(refusal) = message["refusal"].as_str().filter(|refusal| !refusal.is_empty()) {
        return Err(refused(tokens, refusal));
    }
    match choice["finish_reason"].as_str() {
        // Small servers leave the reason out, and others name the token that ended the answer.
        None | Some("stop" | "eos_token" | "stop_sequence") => {}
        Some(reason @ "length") => return Err(cut(tokens, reason)),
        Some(reason) => return Err(refused(tokens, reason)),
    }
    let text = message["content"].as_str().ok_or_else(|| unfitting(Provider::OpenAi, tokens))?;
    Ok(complete(text.to_owned(), tokens))
}

pub(super) fn read_embeddings(answer: &Json, texts: usize) -> Result<Reply, Refusal> {
    let tokens = tokens(answer);
    let mut items: Vec<&Json> = answer["data"].as_array().into_iter().flatten().collect();
    items.sort_by_key(|item| item["index"].as_u64());
    let answers = lists(items.into_iter().map(|item| &item["embedding"]), texts);
    Ok(Reply { answers: answers.ok_or_else(|| unfitting(Provider::OpenAi, tokens))?, tokens })
}
