//! Why a connector that needs Java does not run here, and what helps.

use ottla_connect_core::invalid_settings;
use ottla_connect_core::rest::Answer;
use serde_json::Value;

use crate::java::catalog::{by_class, by_name};

/// What installs a plugin that the catalogue does not have.
const BY_COORDINATES: &str = "ottla connect install GROUP:ARTIFACT:VERSION";

/// Parts of the names that users try for a system, with its built-in connectors.
const SYSTEMS: &[(&[&str], &str)] = &[
    (&["postg", "psql", "pgsql"], "debezium-postgres reads PostgreSQL, and jdbc writes to it"),
    (&["mysq"], "debezium-mysql reads MySQL, and jdbc writes to it"),
    (&["maria"], "debezium-mariadb reads MariaDB, and jdbc writes to it"),
    (&["mongo"], "debezium-mongodb reads MongoDB, and mongodb writes to it"),
    (&["s3", "minio"], "S3Sink writes files to S3"),
    (&["gcs"], "GcsSink writes files to Google Cloud Storage"),
    (&["azure"], "AzureBlobStorageSink writes files to Azure"),
    (&["elastic", "search"], "ElasticsearchSink and OpensearchSink write to search indexes"),
    (&["http", "webhook"], "HttpSink and WebhookSink send requests"),
    (&["redis"], "RedisSink writes to Redis"),
    (&["file"], "FileStreamSource reads a file, and FileStreamSink writes one"),
];

/// The refusal of a word that is more likely a system than a class of Java.
fn unknown_name(class: &str) -> Option<String> {
    let is_class =
        class.contains('.') || ["Connector", "Source", "Sink"].iter().any(|end| class.ends_with(end));
    if is_class || by_class(class).is_some() || by_name(class).is_some() || is_of_worker(class) {
        return None;
    }
    let word = class.to_ascii_lowercase();
    let (_, built_in) = SYSTEMS.iter().find(|(parts, _)| parts.iter().any(|part| word.contains(part)))?;
    Some(format!(
        "there is no connector {class}. Built-in connectors: {built_in}; ottla connect list shows all connectors"
    ))
}

/// Why a connector does not run without Java or its jars, and the command that helps. `reason` is the setting that needs Java.
pub(super) fn refusal(reason: &str, class: &str) -> String {
    if let Some(refusal) = unknown_name(class) {
        return refusal;
    }
    let connector = match by_class(class) {
        Some(connector) => format!("ottla connect install {}", connector.name),
        None if is_of_worker(class) => "ottla connect install worker".to_owned(),
        None => BY_COORDINATES.to_owned(),
    };
    let key = reason.split_once('=').map_or(reason, |(key, _)| key);
    match key {
        "connector.class" => format!("{reason} needs Java: install it with {connector}"),
        "ottla.runtime" => {
            format!("{reason} requires the Java worker and the Java class: install them with {connector}")
        }
        _ if key.ends_with("converter") || key.ends_with(".type") => format!(
            "{reason} is not built in and needs Java: install it with {BY_COORDINATES}, and the connector with {connector}"
        ),
        _ => format!("{reason} needs Java: install the connector with {connector}, or remove the setting"),
    }
}

/// Why a connector does not run in Java beside a node with logins or TLS.
pub(super) fn secured_refusal(reason: &str, class: &str) -> String {
    if let Some(refusal) = unknown_name(class) {
        return refusal;
    }
    format!(
        "{reason} needs Java, and a node with TLS or authentication does not start the Java worker, which would run without them: run the \
         worker with its own credentials, using ottla connect --distributed FILE"
    )
}

/// Why the Java class refuses settings, from the answer to a check; none if they are valid. Apache's worker refuses a new
/// connector with the same text.
pub(super) fn check_refusal(answer: Answer, class: &str) -> Option<Answer> {
    if answer.status != 200 {
        return Some(with_remedy(answer, class));
    }
    let body = answer.body.unwrap_or_default();
    let configs = body["configs"].as_array().into_iter().flatten();
    let errors = configs.flat_map(|config| config["value"]["errors"].as_array().into_iter().flatten());
    let errors: Vec<&str> = errors.filter_map(Value::as_str).collect();
    let mut text = invalid_settings(&errors);
    if text.contains("could not be found") {
        text.push_str(&format!("\nInstall a missing class with {BY_COORDINATES}"));
    }
    (!errors.is_empty()).then(|| Answer::error(400, &text))
}

/// An answer of Apache's worker, with the command that helps if it lacks the class of a connector.
pub(super) fn with_remedy(answer: Answer, class: &str) -> Answer {
    let message = answer.body.as_ref().and_then(|body| body["message"].as_str()).unwrap_or_default();
    match message.contains("Failed to find any class that implements") {
        true => Answer::error(400, &refusal(&format!("connector.class={class}"), class)),
        false => answer,
    }
}

/// Whether a connector's class is certainly not installed. Plugins that the catalogue does not have may have any class.
pub(super) fn lacks(class: &str, installed: &[String]) -> bool {
    let is_installed = |name: &str| installed.iter().any(|installed| installed == name);
    by_class(class).is_some_and(|connector| !is_installed(connector.name))
        && installed.iter().all(|name| by_name(name).is_some())
}

/// Whether the worker's own jars have this class.
fn is_of_worker(class: &str) -> bool {
    class.starts_with("org.apache.kafka.connect.")
        || class.starts_with("FileStream")
        || class.starts_with("Mirror")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn name_of_a_system_leads_to_its_built_in_connectors() {
        for (word, name) in [
            ("postgres", "debezium-postgres"),
            ("PostgreSQL", "jdbc"),
            ("mysql-cdc", "debezium-mysql"),
            ("aws-s3", "S3Sink"),
        ] {
            let reason = format!("connector.class={word}");
            for text in [refusal(&reason, word), secured_refusal(&reason, word)] {
                assert!(text.contains(name) && !text.contains("Java"), "{text}");
            }
        }
        assert_eq!(unknown_name("S3SourceConnector"), None);
    }

    #[test]
    fn refusal_names_the_setting_and_the_remedy() {
        for (reason, class, remedy) in [
            ("connector.class=MongoDb", "MongoDb", "ottla connect install debezium-mongodb"),
            ("connector.class=x.Y", "x.Y", "ottla connect install GROUP:ARTIFACT:VERSION"),
            ("value.converter=x.Y", "FileStreamSink", "ottla connect install GROUP:ARTIFACT:VERSION"),
            (
                "plugin.name=decoderbufs",
                "Postgres",
                "ottla connect install debezium-postgres, or remove the setting",
            ),
            ("ottla.runtime=java", "FileStreamSource", "ottla connect install worker"),
        ] {
            let text = refusal(reason, class);
            assert!(text.starts_with(reason) && text.contains(remedy), "{text}");
        }
    }

    #[test]
    fn errors_of_the_java_class_refuse_a_connector() {
        let answer = |status, body: Value| Answer { status, body: Some(body), location: None };
        let config = |errors: &[&str]| json!({"configs": [{"value": {"name": "a", "errors": errors}}, {"value": null}]});
        let refusal = |status, body| {
            let refusal = check_refusal(answer(status, body), "x.Y")?;
            Some(refusal.body?["message"].as_str()?.to_owned())
        };
        assert_eq!(refusal(200, config(&[])), None);
        let text = refusal(200, config(&["a is wrong", "b is wrong"])).unwrap();
        assert!(
            text.contains("2 error(s):\na is wrong\nb is wrong\n") && !text.contains("install"),
            "{text}"
        );
        let text = refusal(200, config(&["Class x.Z could not be found."])).unwrap();
        assert!(text.contains("x.Z could") && text.ends_with("install GROUP:ARTIFACT:VERSION"), "{text}");
        let message = "Failed to find any class that implements Connector and which name matches x.Y";
        let text = refusal(500, json!({"message": message})).unwrap();
        assert!(text.starts_with("connector.class=x.Y needs Java: install it with"), "{text}");
    }

    #[test]
    fn class_is_missing_for_certain_if_only_known_plugins_are_installed() {
        let lacks = |class, installed: &[&str]| {
            lacks(class, &installed.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>())
        };
        assert!(lacks("MongoDb", &[]) && lacks("MongoDb", &["debezium-postgres"]));
        assert!(!lacks("MongoDb", &["debezium-mongodb"]) && !lacks("x.Y", &[]));
        assert!(!lacks("MongoDb", &["my-plugins"]), "a folder of the user may have it");
    }
}
