//! `connector update`: changes some settings of a connector, which keeps its offsets.

use ottla_cli_frame::{Console, Stop};
use ottla_connect::connector_config::ConnectorConfig;
use ottla_connect::rest::escape;
use ottla_connect_core::PIPELINE;
use serde_json::{Map, Value};

use super::{Worker, create};

pub(super) async fn update(
    worker: &Worker,
    console: &mut Console<'_>,
    name: &str,
    words: &[&str],
) -> Result<(), Stop> {
    let path = format!("/connectors/{}/config", escape(name));
    let old = worker.ask("GET", &path, None).await?.as_object().cloned().unwrap_or_default();
    if let Some(pipeline) = old.get(PIPELINE).and_then(Value::as_str) {
        return Err(Stop::Message(format!(
            "{name} is part of a pipeline; change it with: ottla pipeline update {pipeline}"
        )));
    }

    let mut config = ConnectorConfig::default().with_name(name);
    config.settings = changed(old.clone(), words)?;
    if config.settings == old {
        return Ok(writeln!(console.out(), "{name}: nothing has changed")?);
    }

    let mistakes = create::mistakes(worker, &config, false).await?;
    if !mistakes.is_empty() {
        return Err(Stop::Message(format!("{name} was not changed:\n{}", mistakes.join("\n"))));
    }
    worker.ask("PUT", &path, Some(&config.settings.into())).await?;
    Ok(writeln!(console.out(), "{name}: updated. Check it with: ottla connector status {name}")?)
}

/// A setting with an empty value is removed.
fn changed(mut settings: Map<String, Value>, words: &[&str]) -> Result<Map<String, Value>, Stop> {
    for word in words {
        match word
            .split_once('=')
            .ok_or_else(|| Stop::Usage("each setting must have the form KEY=VALUE.".to_owned()))?
        {
            (key, "") => settings.shift_remove(key),
            (key, value) => settings.insert(key.to_owned(), value.into()),
        };
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn other_settings_stay() {
        let old = json!({"a": "1", "b": "2", "c": "3"}).as_object().cloned().unwrap();
        assert_eq!(
            Value::from(changed(old.clone(), &["a=x=y", "b="]).unwrap()),
            json!({"a": "x=y", "c": "3"})
        );
        assert!(changed(old, &["a"]).is_err());
    }
}
