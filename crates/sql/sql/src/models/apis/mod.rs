//! The APIs of the providers: requests and answers, without IO.

mod anthropic;
mod google;
mod labels;
mod openai;
mod refusal;
mod schema;

use std::time::Duration;

use serde_json::Value as Json;

pub(super) use self::labels::label_of;
use super::definition::{Definition, Provider};
use crate::expressions::ModelTask;
use crate::types::Value;

/// The most texts in one request for embeddings.
pub(crate) const TEXTS_MAX: usize = 64;

/// A request to a provider. Its path follows the URL of the model.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) path: String,
    pub(crate) body: String,
}

/// The answers to the texts of a request, in their order.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Reply {
    pub(crate) answers: Vec<Value>,
    /// The tokens of questions and answers together, as the provider counts them.
    pub(crate) tokens: u64,
}

/// Why a request has no answer, and so what to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// All requests to the model wait: as long as the server asks, or else a second and longer each time.
    Busy { why: String, wait: Option<Duration> },
    /// The server has failed. All requests wait as well, but the text may be the cause.
    Failed { why: String },
    /// The model gets fewer requests a second.
    SlowDown { why: String },
    /// No row is at fault, and asking again is useless until a person has acted: money, the key, the name of the model.
    Paused { why: String },
    /// The model takes no request of this kind, whatever the text. Other queries may still ask it.
    Statement { why: String },
    /// The request is invalid, and the error does not tell whether the text or the statement is the cause.
    Invalid { why: String },
    /// The text cannot be answered. A refused or cut answer costs tokens, too.
    Row { why: String, tokens: u64 },
}

/// The request for texts: one for a completion, up to [`TEXTS_MAX`] for embeddings. `None` if the provider lacks the task.
pub(crate) fn request(definition: &Definition, task: &ModelTask, texts: &[&str]) -> Option<Request> {
    let (definition, schema) = match task {
        ModelTask::Complete | ModelTask::Embed => (definition, None),
        ModelTask::Extract(answer) => (definition, Some(schema::of(answer))),
        ModelTask::Classify(labels) => {
            (&labels::instructed(definition, labels), Some(labels::schema(labels)))
        }
    };
    let (path, body) = match (definition.provider, task) {
        // It is never sent, but its hash identifies the question.
        (Provider::Local, _) => (definition.vector_space(), serde_json::json!([schema, texts])),
        (Provider::OpenAi, ModelTask::Embed) => openai::embeddings(definition, texts),
        (Provider::Anthropic, ModelTask::Embed) => return None,
        (Provider::Google, ModelTask::Embed) => google::embeddings(definition, texts),
        (Provider::OpenAi, _) => openai::completion(definition, texts.first()?, schema),
        (Provider::Anthropic, _) => anthropic::completion(definition, texts.first()?, schema),
        (Provider::Google, _) => google::completion(definition, texts.first()?, schema),
    };
    Some(Request { path, body: body.to_string() })
}

/// Refuses a task that the provider is known not to take.
pub(crate) fn check(definition: &Definition, task: &ModelTask) -> Result<(), String> {
    let name = &definition.name;
    match (definition.provider, task) {
        (Provider::Anthropic, ModelTask::Embed) => Err(format!(
            "{name} cannot compute embeddings, because the provider anthropic does not support them: use another model"
        )),
        (Provider::Local, ModelTask::Complete | ModelTask::Extract(_)) => Err(format!(
            "{name} is a local model, which computes embeddings and writes no text: use AI_EMBEDDING or \
             AI_CLASSIFY, or call AI_COMPLETE with a chat model, such as an Ollama model with \
             PROVIDER='openai' and its URL"
        )),
        (Provider::Anthropic, ModelTask::Extract(answer))
            if schema::fields(answer) > anthropic::UNIONS_MAX =>
        {
            Err(format!(
                "{name} accepts result types with up to {} fields, including nested fields, but this one has {}: split it among several calls of AI_COMPLETE",
                anthropic::UNIONS_MAX,
                schema::fields(answer)
            ))
        }
        _ => Ok(()),
    }
}

/// The headers of all requests, besides the one of the key.
pub(crate) fn headers(provider: Provider, key: Option<&str>) -> Vec<(String, String)> {
    let header = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let mut headers = vec![header("Content-Type", "application/json")];
    if provider == Provider::Anthropic {
        headers.push(header("anthropic-version", anthropic::VERSION));
    }
    headers.extend(key.map(|key| match provider {
        Provider::OpenAi | Provider::Local => header("Authorization", &format!("Bearer {key}")),
        Provider::Anthropic => header("x-api-key", key),
        Provider::Google => header("x-goog-api-key", key),
    }));
    headers
}

/// Reads the response to a request for this number of texts.
pub(crate) fn read(
    provider: Provider,
    task: &ModelTask,
    texts: usize,
    status: u16,
    body: &[u8],
) -> Result<Reply, Refusal> {
    let Ok(json) = serde_json::from_slice::<Json>(body) else {
        return Err(match status {
            200 => Refusal::Paused { why: "the response from the URL is not JSON".to_owned() },
            _ => refusal::read(status, &Json::String(refusal::start_of(body))),
        });
    };
    // Some servers that pass requests on report errors with status 200.
    let error_status = json["error"]["code"].as_u64().and_then(|code| u16::try_from(code).ok());
    match (status, error_status) {
        (200, Some(status @ 400..600)) => return Err(refusal::read(status, &json)),
        (200, _) => {}
        _ => return Err(refusal::read(status, &json)),
    }
    match (provider, task) {
        (Provider::OpenAi, ModelTask::Embed) => openai::read_embeddings(&json, texts),
        (Provider::Google, ModelTask::Embed) => google::read_embeddings(&json, texts),
        (Provider::Local, _) => Err(unfitting(provider, 0)),
        (Provider::OpenAi, _) => openai::read_completion(&json),
        (Provider::Anthropic, _) => anthropic::read_completion(&json),
        (Provider::Google, _) => google::read_completion(&json),
    }
}

/// A whole answer.
fn complete(text: String, tokens: u64) -> Reply {
    Reply { answers: vec![Value::text(text)], tokens }
}

/// An answer that ended at a limit. Half an answer may say the opposite of the whole one.
fn cut(tokens: u64, reason: &str) -> Refusal {
    let why = format!("the response was cut off ({reason}); a larger MAX_TOKENS or a shorter text may help");
    Refusal::Row { why, tokens }
}

fn refused(tokens: u64, reason: &str) -> Refusal {
    Refusal::Row { why: format!("the model refuses to answer ({reason})"), tokens }
}

fn unfitting(provider: Provider, tokens: u64) -> Refusal {
    Refusal::Row { why: format!("the response does not match the API of {}", provider.name()), tokens }
}

/// Embeddings as values; `None` if one is no list of numbers, or if there are not as many as texts.
fn embeddings<'a>(lists: impl Iterator<Item = &'a Json>, texts: usize) -> Option<Vec<Value>> {
    let numbers = |list: &Json| {
        let numbers = list.as_array().filter(|numbers| !numbers.is_empty())?;
        numbers
            .iter()
            .map(|number| number.as_f64().map(Value::Double))
            .collect::<Option<_>>()
            .map(Value::Array)
    };
    lists.map(numbers).collect::<Option<Vec<_>>>().filter(|lists| lists.len() == texts)
}

fn sum_of(usage: &Json, fields: &[&str]) -> u64 {
    fields.iter().filter_map(|field| usage[field].as_u64()).fold(0, u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::models::definition::tests::read as definition;
    use crate::types::SqlType;

    const BOTH: &str = "MODEL='m', SYSTEM='Say \"yes\".', MAX_TOKENS=9";

    fn body(with: &str, task: &ModelTask, texts: &[&str]) -> (String, String) {
        let request = request(&definition(with).unwrap(), task, texts).unwrap();
        (request.path, request.body)
    }

    #[test]
    fn bytes_of_completions() {
        for (with, path, expected) in [
            (
                format!("PROVIDER='openai', URL='http://localhost:11434/v1', {BOTH}"),
                "/chat/completions",
                r#"{"model":"m","messages":[{"role":"system","content":"Say \"yes\"."},{"role":"user","content":"a\nb"}],"max_tokens":9}"#,
            ),
            (
                format!("PROVIDER='openai', {BOTH}"),
                "/chat/completions",
                r#"{"model":"m","messages":[{"role":"system","content":"Say \"yes\"."},{"role":"user","content":"a\nb"}],"max_completion_tokens":9}"#,
            ),
            (
                "PROVIDER='openai', MODEL='m'".to_owned(),
                "/chat/completions",
                r#"{"model":"m","messages":[{"role":"user","content":"a\nb"}]}"#,
            ),
            (
                format!("PROVIDER='anthropic', {BOTH}"),
                "/v1/messages",
                r#"{"model":"m","max_tokens":9,"system":"Say \"yes\".","messages":[{"role":"user","content":"a\nb"}]}"#,
            ),
            (
                "PROVIDER='anthropic', MODEL='m', URL='https://proxy/v1'".to_owned(),
                "/messages",
                r#"{"model":"m","max_tokens":4096,"messages":[{"role":"user","content":"a\nb"}]}"#,
            ),
            (
                format!("PROVIDER='google', {BOTH}"),
                "/v1beta/models/m:generateContent",
                r#"{"systemInstruction":{"parts":[{"text":"Say \"yes\"."}]},"contents":[{"role":"user","parts":[{"text":"a\nb"}]}],"generationConfig":{"maxOutputTokens":9}}"#,
            ),
            (
                "PROVIDER='google', MODEL='tunedModels/m', URL='https://proxy/v1beta'".to_owned(),
                "/tunedModels/m:generateContent",
                r#"{"contents":[{"role":"user","parts":[{"text":"a\nb"}]}]}"#,
            ),
        ] {
            let sent = body(&with, &ModelTask::Complete, &["a\nb"]);
            assert_eq!(sent, (path.to_owned(), expected.to_owned()), "{with}");
        }
    }

    #[test]
    fn bytes_of_embeddings() {
        assert_eq!(
            body("PROVIDER='openai', MODEL='m'", &ModelTask::Embed, &["a", "b"]),
            ("/embeddings".to_owned(), r#"{"model":"m","input":["a","b"]}"#.to_owned())
        );
        let expected = r#"{"requests":[{"model":"models/m","content":{"parts":[{"text":"a"}]}},{"model":"models/m","content":{"parts":[{"text":"b"}]}}]}"#;
        assert_eq!(
            body("PROVIDER='google', MODEL='models/m'", &ModelTask::Embed, &["a", "b"]),
            ("/v1beta/models/m:batchEmbedContents".to_owned(), expected.to_owned())
        );
        let anthropic = definition("PROVIDER='anthropic', MODEL='m'").unwrap();
        assert_eq!(request(&anthropic, &ModelTask::Embed, &["a"]), None);
    }

    #[test]
    fn bytes_of_typed_completions() {
        let task = ModelTask::Extract(SqlType::Struct(vec![("TOTAL".to_owned(), SqlType::Double)]));
        let schema = r#"{"type":"object","properties":{"TOTAL":{"anyOf":[{"type":"number"},{"type":"null"}]}},"required":["TOTAL"],"additionalProperties":false}"#;
        for (provider, expected) in [
            (
                "openai",
                r#"{"model":"m","messages":[{"role":"user","content":"a"}],"response_format":{"type":"json_schema","json_schema":{"name":"answer","strict":true,"schema":SCHEMA}}}"#,
            ),
            (
                "anthropic",
                r#"{"model":"m","max_tokens":4096,"messages":[{"role":"user","content":"a"}],"output_config":{"format":{"type":"json_schema","schema":SCHEMA}}}"#,
            ),
            (
                "google",
                r#"{"contents":[{"role":"user","parts":[{"text":"a"}]}],"generationConfig":{"responseMimeType":"application/json","responseJsonSchema":SCHEMA}}"#,
            ),
        ] {
            let (_, sent) = body(&format!("PROVIDER='{provider}', MODEL='m'"), &task, &["a"]);
            assert_eq!(sent, expected.replace("SCHEMA", schema), "{provider}");
        }
    }

    #[test]
    fn anthropic_takes_16_fields() {
        let flat =
            |count| SqlType::Struct((0..count).map(|field| (format!("F{field}"), SqlType::Double)).collect());
        let nested = SqlType::Struct(vec![("ITEMS".to_owned(), SqlType::Array(Box::new(flat(16))))]);
        let check = |provider: &str, answer| {
            check(
                &definition(&format!("PROVIDER='{provider}', MODEL='m'")).unwrap(),
                &ModelTask::Extract(answer),
            )
        };
        assert_eq!((check("anthropic", flat(16)), check("openai", flat(17))), (Ok(()), Ok(())));
        for answer in [flat(17), nested] {
            assert!(check("anthropic", answer).unwrap_err().contains("this one has 17"));
        }
    }

    #[test]
    fn headers_of_providers() {
        let text = |provider, key| {
            let headers = headers(provider, key);
            headers
                .iter()
                .skip(1)
                .map(|(name, value)| format!("{name}: {value}"))
                .collect::<Vec<_>>()
                .join("\n")
        };
        assert_eq!(text(Provider::OpenAi, Some("k")), "Authorization: Bearer k");
        assert_eq!(text(Provider::OpenAi, None), "");
        assert_eq!(text(Provider::Anthropic, Some("k")), "anthropic-version: 2026-10-21\nx-api-key: k");
        assert_eq!(text(Provider::Google, Some("k")), "x-goog-api-key: k");
    }

    fn answer(provider: Provider, body: &str) -> Result<(String, u64), Refusal> {
        let reply = read(provider, &ModelTask::Complete, 1, 200, body.as_bytes())?;
        Ok((reply.answers[0].as_text().unwrap().to_owned(), reply.tokens))
    }

    #[test]
    fn whole_answers() {
        for (provider, body, expected) in [
            (
                Provider::OpenAi,
                r#"{"choices":[{"finish_reason":"stop","message":{"content":"Hi","refusal":null}}],"usage":{"prompt_tokens":7,"completion_tokens":2,"total_tokens":9}}"#,
                ("Hi", 9),
            ),
            // Small servers leave out much.
            (Provider::OpenAi, r#"{"choices":[{"message":{"content":"Hi"}}]}"#, ("Hi", 0)),
            (
                Provider::Anthropic,
                r#"{"content":[{"type":"thinking","thinking":"…"},{"type":"text","text":"H"},{"type":"text","text":"i"}],"stop_reason":"end_turn","usage":{"input_tokens":7,"cache_read_input_tokens":1,"output_tokens":2}}"#,
                ("Hi", 10),
            ),
            (
                Provider::Google,
                r#"{"candidates":[{"content":{"parts":[{"text":"…","thought":true},{"text":"H"},{"text":"i"}]},"finishReason":"STOP"}],"usageMetadata":{"promptTokenCount":7,"totalTokenCount":9}}"#,
                ("Hi", 9),
            ),
        ] {
            assert_eq!(answer(provider, body), Ok((expected.0.to_owned(), expected.1)), "{body}");
        }
    }

    #[test]
    fn cut_and_refused_answers_do_not_count() {
        for (provider, body, expected, costs) in [
            (
                Provider::OpenAi,
                r#"{"choices":[{"finish_reason":"length","message":{"content":"H"}}],"usage":{"total_tokens":9}}"#,
                "cut off (length)",
                9,
            ),
            (
                Provider::OpenAi,
                r#"{"choices":[{"finish_reason":"content_filter","message":{"content":"H"}}]}"#,
                "refuses to answer (content_filter)",
                0,
            ),
            (
                Provider::OpenAi,
                r#"{"choices":[{"finish_reason":"stop","message":{"content":null,"refusal":"I can't"}}]}"#,
                "refuses to answer (I can't)",
                0,
            ),
            (Provider::OpenAi, r#"{"choices":[{"finish_reason":"stop","message":{}}]}"#, "does not match", 0),
            (Provider::OpenAi, r#"{"choices":[]}"#, "does not match", 0),
            (
                Provider::Anthropic,
                r#"{"content":[{"type":"text","text":"H"}],"stop_reason":"max_tokens","usage":{"input_tokens":7,"output_tokens":2}}"#,
                "cut off (max_tokens)",
                9,
            ),
            (
                Provider::Anthropic,
                r#"{"content":[],"stop_reason":"refusal","usage":{"output_tokens":1}}"#,
                "refuses to answer (refusal)",
                1,
            ),
            (
                Provider::Google,
                r#"{"candidates":[{"content":{"parts":[{"text":"H"}]},"finishReason":"MAX_TOKENS"}]}"#,
                "cut off (MAX_TOKENS)",
                0,
            ),
            (
                Provider::Google,
                r#"{"candidates":[{"finishReason":"SAFETY"}]}"#,
                "refuses to answer (SAFETY)",
                0,
            ),
            (
                Provider::Google,
                r#"{"promptFeedback":{"blockReason":"PROHIBITED_CONTENT"},"usageMetadata":{"totalTokenCount":7}}"#,
                "refuses to answer (PROHIBITED_CONTENT)",
                7,
            ),
        ] {
            let Err(Refusal::Row { why, tokens }) = answer(provider, body) else { panic!("{body}") };
            assert!(why.contains(expected), "{why}");
            assert_eq!(tokens, costs, "{body}");
        }
    }

    #[test]
    fn embeddings_come_in_the_order_of_the_texts() {
        let numbers = |first| Value::Array(vec![Value::Double(first), Value::Double(1.0)]);
        let openai = r#"{"data":[{"index":1,"embedding":[2,1]},{"index":0,"embedding":[0.5,1]}],"usage":{"prompt_tokens":4,"total_tokens":4}}"#;
        let google = r#"{"embeddings":[{"values":[0.5,1]},{"values":[2,1]}]}"#;
        for (provider, body, tokens) in [(Provider::OpenAi, openai, 4), (Provider::Google, google, 0)] {
            let reply = Reply { answers: vec![numbers(0.5), numbers(2.0)], tokens };
            assert_eq!(read(provider, &ModelTask::Embed, 2, 200, body.as_bytes()), Ok(reply));
            let refusal = read(provider, &ModelTask::Embed, 3, 200, body.as_bytes()).unwrap_err();
            assert!(matches!(refusal, Refusal::Row { .. }), "{refusal:?}");
        }
    }

    #[test]
    fn errors_with_status_200() {
        let refusal =
            read(Provider::OpenAi, &ModelTask::Complete, 1, 200, b"<html>Log in</html>").unwrap_err();
        assert!(matches!(refusal, Refusal::Paused { .. }), "{refusal:?}");
        let body = br#"{"error":{"code":502,"message":"no provider"}}"#;
        let refusal = read(Provider::OpenAi, &ModelTask::Complete, 1, 200, body).unwrap_err();
        assert_eq!(refusal, Refusal::Failed { why: "status 502: no provider".to_owned() });
    }
}
