//! Requests that change something.

use serde_json::{Map, Value, json};

use super::read::{context_of, schema_of};
use super::request::{Method, Request, version};
use super::{Reply, no_such_path};
use crate::core::{Format, Readable, Record, Registered, State, Subject};
use crate::error::ApiError;

pub(super) fn answer(
    state: &State,
    request: &Request,
    readable: Readable<'_>,
) -> Result<(Vec<Record>, Reply), ApiError> {
    let (_, path) = request.place();
    match (request.method, &path[..]) {
        (Method::Post, ["subjects", name, "versions"]) => {
            let subject = state.aliased(request.subject(name));
            let (records, registered) = state.register(&subject, &schema_of(request)?)?;
            Ok((records, described(state, &subject, &registered, request)))
        }
        (Method::Post, ["subjects", name, "versions", number, "tags"]) => {
            let subject = state.aliased(request.subject(name));
            let (records, registered) = state.tag(&subject, version(number)?, &request.object()?)?;
            Ok((records, described(state, &subject, &registered, request)))
        }
        (Method::Delete, ["subjects", name]) => {
            let (records, versions) = state.delete_subject(
                &state.aliased(request.subject(name)),
                request.flag("permanent"),
                readable,
            )?;
            Ok((records, Reply::json(&json!(versions))))
        }
        (Method::Delete, ["subjects", name, "versions", number]) => {
            let number = version(number)?;
            let (records, number) = state.delete_version(
                &state.aliased(request.subject(name)),
                number,
                request.flag("permanent"),
                readable,
            )?;
            Ok((records, Reply::json(&json!(number))))
        }
        (Method::Delete, ["contexts", context]) => {
            let records = state.delete_context(context.trim_matches(':'))?;
            Ok((records, Reply { status: 204, body: String::new() }))
        }
        (method, ["config", rest @ ..]) if rest.len() < 2 => {
            config(state, request, method, scope(request, rest).as_ref())
        }
        (method, ["mode", rest @ ..]) if rest.len() < 2 => {
            mode(state, request, method, scope(request, rest).as_ref())
        }
        _ => Err(no_such_path(request)),
    }
}

fn scope(request: &Request, rest: &[&str]) -> Option<Subject> {
    rest.first().map(|name| request.subject(name)).or_else(|| context_of(request))
}

/// The reply to a registration. It only includes the schema if the request asks for a format: otherwise clients would cache our text in
/// place of the text that they have sent.
fn described(state: &State, subject: &Subject, registered: &Registered, request: &Request) -> Reply {
    let Registered { number, version } = registered;
    let mut answer = Map::new();
    answer.insert("id".to_owned(), json!(version.id));
    answer.insert("version".to_owned(), json!(number));
    answer.insert("guid".to_owned(), json!(version.content.guid().to_string()));
    if let Some(format) = request.parameter("format").filter(|format| !format.is_empty()) {
        version.content.describe(&mut answer);
        let text = state.text(&version.content, &subject.context, Format::of(format));
        answer.insert("schema".to_owned(), json!(text));
    }
    Reply::json(&Value::Object(answer))
}

fn config(
    state: &State,
    request: &Request,
    method: Method,
    subject: Option<&Subject>,
) -> Result<(Vec<Record>, Reply), ApiError> {
    if method == Method::Delete {
        let (records, config) = state.delete_config(subject)?;
        return Ok((records, Reply::json(&config)));
    }
    let body = request.object()?;
    let records = state.put_config(subject, &body)?;
    let written = records.first().and_then(|record| record.value.as_ref());
    // The reply repeats the request's settings under the names in the request.
    let value = |key: &String| {
        let name = if key == "compatibility" { "compatibilityLevel" } else { key };
        Some((key.clone(), written?.get(name)?.clone()))
    };
    let set: Map<String, Value> = body.keys().filter_map(value).collect();
    Ok((records, Reply::json(&Value::Object(set))))
}

fn mode(
    state: &State,
    request: &Request,
    method: Method,
    subject: Option<&Subject>,
) -> Result<(Vec<Record>, Reply), ApiError> {
    if method == Method::Delete {
        let (records, mode) = state.delete_mode(subject, request.flag("recursive"))?;
        return Ok((records, Reply::json(&json!({"mode": mode.name()}))));
    }
    let body = request.object()?;
    let word = body.get("mode").and_then(Value::as_str).unwrap_or_default();
    let records = state.put_mode(subject, word, request.flag("force"))?;
    let written = records.last().and_then(|record| record.value.as_ref()?.get("mode").cloned());
    Ok((records, Reply::json(&json!({"mode": written}))))
}
