//! `connector retry`: runs the dead letters of a sink through it again.

use std::time::Duration;

use ottla_cli_frame::{Console, Stop};
use ottla_connect::connector_config::ConnectorConfig;
use ottla_connect::letters::retry_summary;
use ottla_connect::rest::escape;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::Worker;

const PAUSE: Duration = Duration::from_millis(250);

/// How often a long retry tells its progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Changes the settings that are given, begins the retry, and waits for its end.
pub(super) async fn retry(
    worker: &Worker,
    console: &mut Console<'_>,
    name: &str,
    settings: &[&str],
) -> Result<(), Stop> {
    if worker.ask("GET", "/", None).await?["commit"] != "ottla" {
        let text =
            "retry needs Ottla's own worker; create a second connector that reads the dead-letter topic";
        return Err(Stop::Message(text.to_owned()));
    }
    let target = format!("/connectors/{}", escape(name));
    if !settings.is_empty() {
        let mut changes = ConnectorConfig::default();
        let read =
            settings.iter().try_for_each(|word| changes.add(word)).and_then(|()| changes.check_variables());
        read.map_err(|error| Stop::Message(error.to_string()))?;
        worker.ask("PATCH", &format!("{target}/config"), Some(&Value::Object(changes.settings))).await?;
        writeln!(console.out(), "{name}: settings changed")?;
        console.flush()?;
    }
    worker.ask("POST", &format!("{target}/dead-letters/retry"), None).await?;
    let mut told = Instant::now();
    loop {
        let status = worker.ask("GET", &format!("{target}/status"), None).await?;
        let retry = &status["dead_letters"]["retry"];
        let summary = retry_summary(&status).unwrap_or_else(|| "no dead-letter records to retry".to_owned());
        if retry["running"] != true {
            writeln!(console.out(), "{name}: {summary}")?;
            let is_clean = retry["failure"].is_null() && retry["failed"] == 0 && retry["unknown"] == 0;
            return if is_clean {
                Ok(())
            } else {
                Err(Stop::Message(format!(
                    "not all dead-letter records were written: see ottla connector status {name}"
                )))
            };
        }
        if told.elapsed() >= PROGRESS_INTERVAL {
            let cause = status["tasks"][0]["trace"].as_str().map(|cause| format!(": {cause}"));
            writeln!(console.out(), "{name}: {summary}{}", cause.unwrap_or_default())?;
            console.flush()?;
            told = Instant::now();
        }
        sleep(PAUSE).await;
    }
}
