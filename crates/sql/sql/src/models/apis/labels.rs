//! `AI_CLASSIFY` with a chat model: the instructions, the schema, and the label in an answer.

use serde_json::{Value as Json, json};

use crate::models::Definition;

/// The model with the task after its own instructions.
pub(super) fn instructed(definition: &Definition, labels: &[String]) -> Definition {
    let task = format!(
        "Classify the user's text. Answer with JSON whose \"label\" is the one of these that fits best: {}",
        json!(labels)
    );
    let system = definition.system.iter().chain([&task]).map(String::as_str).collect::<Vec<_>>().join("\n\n");
    Definition { system: Some(system), ..definition.clone() }
}

/// Strict modes want an object at the top.
pub(super) fn schema(labels: &[String]) -> Json {
    let properties = json!({ "label": { "type": "string", "enum": labels } });
    json!({ "type": "object", "properties": properties, "required": ["label"], "additionalProperties": false })
}

/// The label that an answer means, as the statement spells it. Servers that ignore the schema answer with the bare label, in any case.
pub(crate) fn label_of<'a>(answer: &str, labels: &'a [String]) -> Option<&'a str> {
    let find = |text: &str| {
        let text = text.trim().to_lowercase();
        labels.iter().map(String::as_str).find(|label| label.trim().to_lowercase() == text)
    };
    find(answer).or_else(|| {
        let json: Json = serde_json::from_str(answer).ok()?;
        find(json["label"].as_str().or_else(|| json.as_str())?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::expressions::ModelTask;
    use crate::models::definition::tests::read;

    fn labels() -> Vec<String> {
        vec!["Refund".to_owned(), "Ärger".to_owned()]
    }

    #[test]
    fn labels_are_compared_without_case() {
        let labels = labels();
        for answer in [r#"{"label":"ärger"}"#, "ÄRGER\n", r#""Ärger""#] {
            assert_eq!(label_of(answer, &labels), Some("Ärger"), "{answer}");
        }
        for answer in [r#"{"label":"praise"}"#, r#"{"label":null}"#, "No refund", ""] {
            assert_eq!(label_of(answer, &labels), None, "{answer}");
        }
    }

    #[test]
    fn all_vendors_get_the_labels_apart_from_the_text() {
        for provider in ["openai", "anthropic", "google"] {
            let definition =
                read(&format!("PROVIDER='{provider}', MODEL='m', SYSTEM='Mails of a shop.'")).unwrap();
            let body =
                super::super::request(&definition, &ModelTask::Classify(labels()), &["Hi"]).unwrap().body;
            for part in [r#""enum":["Refund","Ärger"]"#, r"Mails of a shop.\n\nClassify", r#":"Hi"}"#] {
                assert!(body.contains(part), "{part} in {body}");
            }
        }
    }
}
