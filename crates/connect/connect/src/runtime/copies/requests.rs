//! Lets a reader of a topic have its table copied again, since retention has removed rows that SQL needs.

use std::sync::Arc;

use ottla_connect_core::rest::Answer;
use ottla_connect_data::topics::State;
use ottla_debezium::anew::{AnewMode, AnewSettings};
use serde_json::json;

use super::super::clients::Clients;
use super::super::rights::{Owner, User};
use super::super::worker::Worker;
use super::source::CopySource;

/// Succeeds if a running source copies the table on request. With `requests`, it is asked to, unless it is about to.
///
/// The source's owner has agreed to that with `ottla.snapshot.anew=auto`, whose limit applies, so the signal has that user's permissions.
pub(in super::super) async fn snapshot(
    worker: &Arc<Worker>,
    user: User<'_>,
    topic: &str,
    requests: bool,
) -> Result<Answer, Answer> {
    user.check_reader(topic).map_err(|denial| Answer::error(403, &denial))?;
    let failed = |cause: String| Answer::error(500, &cause);
    worker.configs.catch_up().await.map_err(failed)?;
    worker.statuses.catch_up().await.map_err(failed)?;

    let find = || {
        let source = CopySource::find(worker, topic)?;
        let known = worker.state.read();
        let entry = known.connectors.get(&source.name)?;
        let anew = AnewSettings::read(&entry.settings);
        let task =
            known.statuses.find(&source.name)?.tasks.values().find(|task| task.state == State::Running)?;
        let is_due = task.tables.iter().any(|(listed, _)| listed == topic);

        let settings = worker.config.resolved(&entry.settings).ok()?;
        let clients = Clients::new(worker, &Owner::read(entry.owner.as_deref()).caller, &settings);
        (anew.mode == AnewMode::Auto && !anew.is_for_sinks).then_some((source, clients, is_due))
    };
    let (source, clients, is_due) = find().ok_or_else(|| {
        Answer::error(404, &format!("No running source with ottla.snapshot.anew=auto writes {topic}."))
    })?;

    if requests && !is_due {
        source
            .ask(&clients, "", topic, "its topic does not contain a complete snapshot")
            .await
            .map_err(failed)?;
    }
    Ok(Answer::ok(json!({ "topic": topic })))
}
