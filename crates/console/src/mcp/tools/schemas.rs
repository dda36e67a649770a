//! Lists subjects, and shows a schema with its changes.

use serde_json::{Value, json};

use super::{Answer, ApiError, Call, Kind, MATCH, Parameter, Run, SKIP, Tool, rows};
use crate::mcp::answer::page;
use crate::mcp::difference::only_in;

pub(super) const GET: Tool = Tool {
    name: "get_schema",
    about: "Returns a schema from the registry, with what was added and removed since the previous version. Without a subject, it lists the subjects.",
    parameters: &[
        Parameter::optional(
            "subject",
            Kind::Text,
            "The subject, usually a topic name followed by -value or -key.",
        ),
        Parameter::optional(
            "version",
            Kind::Integer(1, i32::MAX as i64),
            "The schema version. Default: the latest.",
        ),
        SKIP,
        MATCH,
    ],
    run: Run::Read(|call| Box::pin(get(call))),
};

async fn get(Call { visit, arguments, .. }: Call<'_>) -> Result<Answer, ApiError> {
    let Some(subject) = arguments.text("subject") else {
        let known = visit.get(&["schemas"], &[]).await?;
        let subjects: Vec<&Value> =
            rows(&known["subjects"]).iter().filter(|name| arguments.matches(name)).collect();
        return Ok(
            Answer::new(json!({"subjects": subjects})).with_remedy("use a more specific match argument")
        );
    };
    let known = visit.get(&["schemas", subject], &[]).await?;
    let version =
        arguments.count("version").map_or_else(|| "latest".to_owned(), |version| version.to_string());
    let schema = visit.get(&["schemas", subject, &version], &[]).await?;
    let text = schema["schema"].as_str().unwrap_or_default();
    let (part, next) = page(text, arguments.count("skip").unwrap_or_default());
    let mut shown = json!({
        "subject": subject,
        "version": schema["version"],
        "id": schema["id"],
        "type": schema["schemaType"].as_str().unwrap_or("AVRO"),
        "compatibility": known["compatibility"],
        "versions": known["versions"],
        "references": schema["references"],
        "value": part,
        "next": next.map(|skip| json!({"skip": skip})),
    });
    let earlier = rows(&known["versions"]).iter().filter_map(Value::as_i64);
    if let Some(before) = earlier.filter(|earlier| Some(*earlier) < schema["version"].as_i64()).max() {
        let old = visit.get(&["schemas", subject, &before.to_string()], &[]).await?;
        let old = old["schema"].as_str().unwrap_or_default();
        let parts = |parts: Vec<String>| parts.into_iter().map(|part| json!({"value": part})).collect();
        shown["versionBefore"] = before.into();
        (shown["added"], shown["removed"]) = (parts(only_in(text, old)), parts(only_in(old, text)));
    }
    Ok(Answer::new(shown).with_page().with_remedy("specify version to get each schema"))
}
