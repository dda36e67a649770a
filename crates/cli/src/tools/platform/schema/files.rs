//! Schema files: reading them and checking them against the registry.

use std::path::Path;

use anyhow::{Context, anyhow};
use ottla_cli_frame::{Console, Stop, read_text};
use ottla_client::schema_registry::{RegistryError, SchemaReference, SchemaRegistry, SchemaText};
use serde_json::{Value, json};

use super::failed;

/// Reads a schema file. Its extension tells the schema type unless `kind` does.
pub(super) fn read(file: &str, kind: Option<&str>, references: &[&str]) -> anyhow::Result<SchemaText> {
    let text = read_text(file).map_err(|error| anyhow!(error))?;
    let ending = Path::new(file).extension().and_then(|ending| ending.to_str()).unwrap_or_default();
    let kind = match (kind, &*ending.to_ascii_lowercase()) {
        (Some(kind), _) => kind.to_uppercase(),
        (None, "avsc" | "avro") => "AVRO".to_owned(),
        (None, "json") => "JSON".to_owned(),
        (None, "proto") => "PROTOBUF".to_owned(),
        (None, _) => {
            return Err(anyhow!(
                "the extension of {file} is not .avsc, .json or .proto; specify the schema type with --type"
            ));
        }
    };
    let references = references.iter().map(|reference| parse_reference(reference));
    Ok(SchemaText { references: references.collect::<anyhow::Result<_>>()?, ..SchemaText::new(kind, text) })
}

fn parse_reference(text: &str) -> anyhow::Result<SchemaReference> {
    let parts = text.split_once('=').and_then(|(name, place)| {
        let (subject, version) = place.rsplit_once(':')?;
        Some(SchemaReference {
            name: name.to_owned(),
            subject: subject.to_owned(),
            version: version.parse().ok()?,
        })
    });
    parts.with_context(|| format!("--reference: '{text}' is invalid; expected NAME=SUBJECT:VERSION"))
}

/// Prints whether the schema could be registered, and if not, why.
pub(super) async fn check(
    registry: &SchemaRegistry,
    subject: &str,
    schema: &SchemaText,
    normalizes: bool,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    match registry.id(subject, schema, false, normalizes).await {
        Ok(id) => {
            writeln!(console.out(), "{subject}: already registered with id {id}")?;
            return Ok(());
        }
        // The subject or the schema is new.
        Err(RegistryError::Refused { code: 40401 | 40403, .. }) => {}
        Err(error) => return Err(failed(error)),
    }
    let references = schema.references.iter().map(|reference| {
        json!({"name": reference.name, "subject": reference.subject, "version": reference.version})
    });
    let references: Vec<Value> = references.collect();
    let body = json!({"schemaType": schema.schema_type, "schema": schema.text, "references": references});
    let subject_path = ottla_http::percent::encode(subject);
    let target =
        format!("/compatibility/subjects/{subject_path}/versions?verbose=true&normalize={normalizes}");
    let answer = registry.request("POST", &target, Some(&body)).await.map_err(failed)?;
    if answer["is_compatible"] == json!(true) {
        writeln!(console.out(), "{subject}: may be registered")?;
        return Ok(());
    }
    writeln!(console.out(), "{subject}: incompatible")?;
    for message in answer["messages"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        writeln!(console.out(), "  {message}")?;
    }
    Err(Stop::Status(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_in_any_encoding() {
        const TEXT: &str = r#"{"type": "string", "doc": "Zürich"}"#;
        let directory = tempfile::tempdir().unwrap();
        let utf16: Vec<u8> = format!("\u{feff}{TEXT}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (name, bytes) in [("a.avsc", format!("\u{feff}{TEXT}").into_bytes()), ("B.AVSC", utf16)] {
            let file = directory.path().join(name);
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(
                read(file.to_str().unwrap(), None, &[]).unwrap(),
                SchemaText::new("AVRO", TEXT),
                "{name}"
            );
        }
    }

    #[test]
    fn references_name_subject_and_version() {
        let reference = parse_reference("a.B=:.team:b-value:3").expect("a good reference");
        assert_eq!(
            (reference.name.as_str(), reference.subject.as_str(), reference.version),
            ("a.B", ":.team:b-value", 3)
        );
        let problem = parse_reference("a.B=b").map_err(|error| error.to_string());
        assert_eq!(problem, Err("--reference: 'a.B=b' is invalid; expected NAME=SUBJECT:VERSION".to_owned()));
    }
}
