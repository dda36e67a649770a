//! Requests that change nothing.

use serde_json::{Value, json};

use super::request::{Method, Request, id, version};
use super::{Answer, Reply, Rights, no_such_path};
use crate::core::{Format, RegisterRequest, State, Subject, SubjectFilter};
use crate::error::ApiError;
use ottla_schema::SchemaType;

pub(super) fn answer(state: &State, request: &Request, rights: Rights<'_>) -> Answer {
    let readable = |subject: &Subject| rights.may_read(subject);
    let (context, path) = request.place();
    let format = Format::of(request.parameter("format").unwrap_or_default());
    let with_deleted = request.flag("deleted");
    if request.method == Method::Post {
        return ask(state, request, &path);
    }
    match path[..] {
        [] => Ok(Reply::json(&json!({}))),
        ["schemas"] => {
            let filter = filter(request, request.parameter("subjectPrefix").unwrap_or(":*:"), context);
            let latest_only = request.flag("latestOnly");
            let filter = SubjectFilter { with_aliases: request.flag("aliases"), ..filter };
            let schemas = state.schemas(
                &filter,
                latest_only,
                request.parameter("ruleType"),
                request.page()?,
                &readable,
            );
            Ok(Reply::json(&Value::Array(schemas)))
        }
        ["schemas", "types"] => Ok(Reply::json(&json!(SchemaType::ALL.map(SchemaType::name)))),
        ["schemas", "ids", number] => {
            let (with_max, id) = (request.flag("fetchMaxId"), id(number)?);
            let subject = rights.holder(state, id, id_subject(state, request, id))?;
            let mut schema = state.by_id(id, &subject, format, with_max)?;
            qualify_references(&mut schema, &subject, request);
            Ok(Reply::json(&schema))
        }
        ["schemas", "ids", number, "schema"] => {
            let id = id(number)?;
            let subject = rights.holder(state, id, id_subject(state, request, id))?;
            let schema = state.by_id(id, &subject, format, false)?;
            Ok(Reply::text(schema["schema"].as_str().unwrap_or_default().to_owned()))
        }
        ["schemas", "ids", number, "subjects"] => {
            let holders = holders(state, request, id(number)?, rights)?;
            let mut subjects: Vec<String> = holders.iter().map(|(subject, _)| subject.to_string()).collect();
            subjects.dedup();
            Ok(Reply::json(&json!(request.page()?.of(subjects.into_iter()))))
        }
        ["schemas", "ids", number, "versions"] => {
            let holders = holders(state, request, id(number)?, rights)?.into_iter();
            let holders =
                holders.map(|(subject, version)| json!({"subject": subject.to_string(), "version": version}));
            Ok(Reply::json(&json!(request.page()?.of(holders))))
        }
        ["schemas", "guids", guid] => {
            let (holder, id) = &ids_of(state, guid, rights)?[0];
            state.by_id(*id, holder, format, false).map(|schema| Reply::json(&schema))
        }
        ["schemas", "guids", guid, "ids"] => {
            let ids = ids_of(state, guid, rights)?.into_iter();
            Ok(Reply::json(&ids.map(|(holder, id)| json!({"context": holder.context, "id": id})).collect()))
        }
        ["subjects"] => {
            let default = if context == "." { ":*:" } else { "" };
            let filter = filter(request, request.parameter("subjectPrefix").unwrap_or(default), context);
            let subjects = state.subjects(&filter, &readable).map(ToString::to_string);
            Ok(Reply::json(&json!(request.page()?.of(subjects))))
        }
        ["subjects", name, "metadata"] => {
            metadata(state, request, &state.aliased(request.subject(name)), format)
        }
        ["subjects", name, "versions"] => {
            let subject = state.aliased(request.subject(name));
            let (deleted_only, is_signed) = (request.flag("deletedOnly"), request.flag("deletedAsNegative"));
            let mut versions = state.versions(&subject, with_deleted, deleted_only)?;
            if is_signed {
                versions = state.versions(&subject, true, false)?;
            }
            let versions = versions.into_iter();
            let versions =
                versions.map(|(number, is_deleted)| if is_deleted && is_signed { -number } else { number });
            Ok(Reply::json(&json!(request.page()?.of(versions))))
        }
        ["subjects", name, "versions", number, ref rest @ ..] => {
            let subject = state.aliased(request.subject(name));
            let wanted = version(number)?;
            match rest {
                [] | ["schema"] => {
                    let (subject, number, version) =
                        state.version_anywhere(&subject, wanted, with_deleted)?;
                    if rest.is_empty() {
                        let mut schema = state.describe(&subject, number, version, format);
                        qualify_references(&mut schema, &subject, request);
                        return Ok(Reply::json(&schema));
                    }
                    Ok(Reply::text(state.text(&version.content, &subject.context, format)))
                }
                ["referencedby"] => {
                    let ids = state.referenced_by(&subject, wanted, with_deleted, &readable)?;
                    Ok(Reply::json(&json!(request.page()?.of(ids.into_iter()))))
                }
                _ => Err(no_such_path(request)),
            }
        }
        ["config"] => state
            .config(context_of(request).as_ref(), default_to_global(request))
            .map(|config| Reply::json(&config)),
        ["config", name] => {
            let config = state.config(Some(&request.subject(name)), default_to_global(request));
            config.map(|config| Reply::json(&config))
        }
        ["mode"] => {
            let mode = state.own_mode(context_of(request).as_ref(), default_to_global(request))?;
            Ok(Reply::json(&json!({"mode": mode.name()})))
        }
        ["mode", name] => {
            let mode = state.own_mode(Some(&request.subject(name)), default_to_global(request))?;
            Ok(Reply::json(&json!({"mode": mode.name()})))
        }
        ["contexts"] => {
            let prefix = request.parameter("contextPrefix").unwrap_or_default();
            let is_shown = |context: &str| rights.sees_context(state, context);
            Ok(Reply::json(&state.contexts(prefix, request.page()?, &is_shown)))
        }
        ["v1", "metadata", "id"] => Ok(identity(None)),
        ["v1", "metadata", "version"] => {
            Ok(Reply::json(&json!({"version": env!("CARGO_PKG_VERSION"), "commitId": "ottla"})))
        }
        ["v1", "metadata", "deployment"] => Ok(Reply::json(&json!({"attributes": []}))),
        _ => Err(no_such_path(request)),
    }
}

/// Requests with a schema in their body.
fn ask(state: &State, request: &Request, path: &[&str]) -> Answer {
    match path {
        [] => Ok(Reply::json(&json!({}))),
        ["subjects", name] => {
            let subject = state.aliased(request.subject(name));
            let wanted = schema_of(request)?;
            let (subject, number, version) = state.lookup(&subject, &wanted, request.flag("deleted"))?;
            let format = Format::of(request.parameter("format").unwrap_or_default());
            Ok(Reply::json(&state.describe(&subject, number, version, format)))
        }
        ["compatibility", "subjects", name, "versions", rest @ ..] => {
            let against = match rest {
                [] => None,
                [number] => Some(version(number)?),
                _ => return Err(no_such_path(request)),
            };
            let is_verbose = request.flag("verbose");
            let subject = state.aliased(request.subject(name));
            let problems = match state.check(&subject, against, &schema_of(request)?) {
                Err(error) if error.code == 42201 && is_verbose => vec![error.message],
                problems => problems?,
            };
            let mut answer = json!({"is_compatible": problems.is_empty()});
            if is_verbose {
                answer["messages"] = json!(problems);
            }
            Ok(Reply::json(&answer))
        }
        _ => Err(no_such_path(request)),
    }
}

/// The schema in the body, and the parameters that say how to register it.
pub(super) fn schema_of(request: &Request) -> Result<RegisterRequest, ApiError> {
    let mut schema = RegisterRequest::read(&request.object()?)?;
    schema.normalize = request.flag("normalize");
    schema.is_forced = request.flag("force");
    Ok(schema)
}

/// The latest version whose metadata has all properties that are asked for.
fn metadata(state: &State, request: &Request, subject: &Subject, format: Format) -> Answer {
    let wanted: Vec<(&str, &str)> =
        request.parameters("key").into_iter().zip(request.parameters("value")).collect();
    let versions = state.versions(subject, request.flag("deleted"), false)?;
    for (number, _) in versions.into_iter().rev() {
        let (number, version) = state.version(subject, number, true)?;
        if version.content.has_properties(&wanted) {
            return Ok(Reply::json(&state.describe(subject, number, version, format)));
        }
    }
    Err(ApiError::schema_not_found())
}

/// The subject in whose context an id is looked up: that of the parameter `subject`, or that of the path.
fn id_subject(state: &State, request: &Request, id: i32) -> Subject {
    let subject = request.subject(request.parameter("subject").unwrap_or_default());
    state.holder_of(id, state.aliased(subject))
}

/// The versions with an id that the caller sees.
fn holders<'a>(
    state: &'a State,
    request: &Request,
    id: i32,
    rights: Rights<'_>,
) -> Result<Vec<(&'a Subject, i32)>, ApiError> {
    let subject = id_subject(state, request, id);
    let mut holders = state.holders(id, &subject, request.flag("deleted"))?;
    rights.holder(state, id, subject)?;
    holders.retain(|(holder, number)| rights.sees(state, holder, *number));
    Ok(holders)
}

/// The ids with a guid that the caller sees, each with a subject of its context. There is at least one.
fn ids_of(state: &State, guid: &str, rights: Rights<'_>) -> Result<Vec<(Subject, i32)>, ApiError> {
    let seen =
        |(context, id)| Some((rights.holder(state, id, Subject { context, name: String::new() }).ok()?, id));
    let ids: Vec<_> = state.by_guid(guid)?.into_iter().filter_map(seen).collect();
    if ids.is_empty() { Err(rights.hidden(guid)) } else { Ok(ids) }
}

/// `referenceFormat=qualified`: references name the context of the schema that uses them.
fn qualify_references(schema: &mut Value, user: &Subject, request: &Request) {
    if request.parameter("referenceFormat") != Some("qualified") {
        return;
    }
    let references = schema.get_mut("references").and_then(Value::as_array_mut);
    for reference in references.into_iter().flatten() {
        if let Some(subject) = reference.get("subject").and_then(Value::as_str) {
            reference["subject"] = json!(Subject::parse(subject, &user.context).to_string());
        }
    }
}

/// The context in the path, for settings of the whole context.
pub(super) fn context_of(request: &Request) -> Option<Subject> {
    let is_named = request.path.first().is_some_and(|first| first == "contexts");
    is_named.then(|| request.subject(""))
}

fn default_to_global(request: &Request) -> bool {
    request.flag("defaultToGlobal")
}

fn filter(request: &Request, prefix: &str, context: &str) -> SubjectFilter {
    let mut filter = SubjectFilter::new(prefix, context);
    filter.with_deleted = request.flag("deleted");
    filter.deleted_only = request.flag("deletedOnly");
    filter
}

/// The answer at `/v1/metadata/id`, with the id of the Kafka cluster that stores the schemas.
pub(crate) fn identity(cluster_id: Option<&str>) -> Reply {
    let mut clusters = json!({"schema-registry-cluster": "schema-registry"});
    if let Some(id) = cluster_id {
        clusters["kafka-cluster"] = id.into();
    }
    Reply::json(&json!({"scope": {"path": [], "clusters": clusters}, "id": ""}))
}
