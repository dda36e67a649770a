//! The plugins of a Connect worker and their settings, from which the page makes the form for a new connector.

use ottla_connect::connector_config::{ALL_PLUGINS, BuiltInCheck, ConnectorConfig, reads_any_format};
use ottla_connect::rest::{Rest, escape};
use ottla_connect::sink_names;
use ottla_connect::worker_variables::KnownVariables;
use ottla_registry::api::{Method, Request};
use serde_json::{Map, Value, json};

use super::connectors::{TIMEOUT, refused, worker};
use super::rights::{Purpose, need_worker};
use super::{Answer, Context, reply};
use crate::server::error::ApiError;

/// Settings for which the form has its own fields.
const OF_EACH: [&str; 2] = ["name", "connector.class"];

pub(super) async fn answer(context: &Context, path: &[&str], request: &Request) -> Answer {
    let worker = worker(context)?;
    match (request.method, path) {
        (Method::Get, []) => {
            need_worker(context, Purpose::Look, "seeing the worker's plugins").await?;
            list(&worker).await
        }
        (Method::Post, [class]) => {
            // Some connectors validate their settings by connecting to the database.
            need_worker(context, Purpose::Change, "creating a connector").await?;
            check(context, &worker, class, request).await
        }
        _ => Err(ApiError::not_found("plugins can be listed, and configurations validated")),
    }
}

async fn list(worker: &Rest) -> Answer {
    let plugins = worker.exchange("GET", ALL_PLUGINS, None, TIMEOUT).await.map_err(refused)?;
    let is_connector = |plugin: &&Value| matches!(plugin["type"].as_str(), Some("source" | "sink"));
    let short = sink_names()
        .filter(|_| reads_any_format(&plugins))
        .map(|name| json!({"class": name, "type": "sink"}));
    let plugins: Vec<Value> =
        short.chain(plugins.as_array().into_iter().flatten().filter(is_connector).cloned()).collect();
    Ok(reply(&json!({"plugins": plugins})))
}

/// `{"settings": {"topics": "orders"}}`: validates the settings, and returns description and errors of each, and warnings. Creates nothing.
async fn check(context: &Context, worker: &Rest, class: &str, request: &Request) -> Answer {
    let mut settings = match request.object()?.remove("settings") {
        Some(Value::Object(settings)) => settings,
        _ => return Err(ApiError::bad_request("'settings' must be an object")),
    };
    settings.insert("connector.class".to_owned(), json!(class));
    // A missing name would be an error.
    settings.entry("name").or_insert_with(|| json!("new"));
    let given = settings.clone();
    let settings = completed(settings, context.services.is_built_in);
    let class = settings["connector.class"].as_str().unwrap_or(class);
    let target = format!("/connector-plugins/{}/config/validate", escape(class));
    let found = worker.exchange("PUT", &target, Some(&json!(settings)), TIMEOUT).await;
    let found = found.map_err(refused)?;
    let configs = found["configs"].as_array().into_iter().flatten();
    let mut defaults = settings;
    defaults.retain(|key, _| !given.contains_key(key));
    let settings: Vec<Value> = configs.filter_map(|config| setting(config, &defaults)).collect();
    let warnings = found["warnings"].as_array().cloned().unwrap_or_default();
    Ok(reply(&json!({"settings": settings, "warnings": warnings, "refusal": found["refusal"]})))
}

/// The settings with the class and the defaults of a sink's short name, if they have one in place of the class.
pub(super) fn completed(mut settings: Map<String, Value>, is_built_in: BuiltInCheck) -> Map<String, Value> {
    let is_chosen = |name: &&str| settings.get("connector.class").is_some_and(|class| class == name);
    let Some(kind) = sink_names().find(is_chosen) else { return settings };
    settings.remove("connector.class");
    let mut config = ConnectorConfig::of_kind("", kind);
    config.settings.extend(settings);
    config.add_sink_defaults(is_built_in);
    config.complete(KnownVariables { servers: true, decimal_format: true }, "");
    config.settings
}

fn setting(config: &Value, defaults: &Map<String, Value>) -> Option<Value> {
    let (definition, value) = (&config["definition"], &config["value"]);
    let name = value["name"].as_str().filter(|name| !OF_EACH.contains(name))?;
    let errors = value["errors"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let mut errors: Vec<&str> = errors.map(str::trim).collect();
    // Debezium reports some errors twice.
    errors.dedup();
    let mut setting = Map::new();
    setting.insert("name".to_owned(), json!(name));
    setting.insert("type".to_owned(), definition["type"].clone());
    setting.insert("about".to_owned(), definition["documentation"].clone());
    setting.insert(
        "default".to_owned(),
        defaults.get(name).unwrap_or_else(|| &definition["default_value"]).clone(),
    );
    setting.insert("choices".to_owned(), value["recommended_values"].clone());
    let is_required = definition["required"] == true && !defaults.contains_key(name);
    setting.insert("isRequired".to_owned(), json!(is_required));
    setting.insert("isMain".to_owned(), json!(is_required || definition["importance"] == "HIGH"));
    setting.insert("errors".to_owned(), json!(errors));
    Some(Value::Object(setting))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sink_that_needs_java_keeps_the_converters_of_its_worker() {
        let settings = Map::from_iter([("connector.class".to_owned(), json!("s3"))]);
        assert!(completed(settings.clone(), |_| true).contains_key("value.converter"));
        assert!(!completed(settings, |_| false).contains_key("value.converter"));
    }

    #[test]
    fn setting_has_its_description_and_errors() {
        let config = json!({
            "definition": {
                "name": "file", "type": "STRING", "required": true, "default_value": null, "importance": "HIGH",
                "documentation": "Source filename."
            },
            "value": {"name": "file", "recommended_values": [], "errors": ["is missing", "is missing "]},
        });
        let expected = json!({
            "name": "file", "type": "STRING", "about": "Source filename.", "default": null, "choices": [],
            "isRequired": true, "isMain": true, "errors": ["is missing"],
        });
        assert_eq!(setting(&config, &Map::new()), Some(expected));
        assert_eq!(setting(&json!({"value": {"name": "connector.class"}}), &Map::new()), None);
    }
}
