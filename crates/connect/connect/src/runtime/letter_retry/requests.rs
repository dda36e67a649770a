//! The requests to retry and to dismiss dead letters.

use std::sync::Arc;

use ottla_connect_core::rest::Answer;
use ottla_connect_core::{Runtime, TaskError};
use ottla_connect_data::topics::{ConfigRecord, LetterState, RetryCounts, Settings, TargetState};
use ottla_service::AclOperation;

use super::mode::mode;
use super::{end_warnings, setting, state_of, store};
use crate::letters::{TOPIC, TopicOffsets};
use crate::runtime::clients::Clients;
use crate::runtime::rights::Owner;
use crate::runtime::state::configs;
use crate::runtime::worker::Worker;

/// Begins a retry, or takes up one that broke off.
pub(in crate::runtime) async fn retry(worker: &Worker, name: &str) -> Result<Answer, Answer> {
    let (settings, owner) = sink(worker, name)?;
    let refused = |status, cause: &str| {
        Answer::error(status, &format!("the dead-letter records of {name} cannot be retried: {cause}"))
    };
    let (config, topic) = (&worker.config, setting(&settings, TOPIC));
    let class = config.plugins.connector(setting(&settings, "connector.class"));
    let Some(class) = class.filter(|_| config.plugins.runtime(&settings) == Runtime::Ottla) else {
        return Err(refused(
            400,
            "the connector runs in Java. Create a second connector that reads the dead-letter topic",
        ));
    };
    mode(name, class.class, &settings).map_err(|cause| refused(400, &cause))?;
    if config.context.cluster.has_acls()
        && !config.has_own_login("consumer", &settings)
        && !topic.contains("${")
    {
        owner.check_topic(config, AclOperation::Read, topic).map_err(|denial| refused(403, &denial))?;
    }
    if !is_started(worker, name) {
        return Err(refused(
            400,
            &format!("the connector is not running. First run: ottla connector resume {name}"),
        ));
    }
    let known = state_of(worker, name);
    if !known.is_running {
        let counts = if known.until.is_empty() { RetryCounts::default() } else { known.counts };
        store(worker, name, LetterState { is_running: true, failure: None, counts, ..known })
            .await
            .map_err(failed)?;
    }
    // Also for a retry that is stored already: its worker may have crashed just here.
    let restart =
        ConfigRecord::Restart { connector: name.to_owned(), include_tasks: true, only_failed: false };
    worker.configs.write(&configs(&[restart])).await.map_err(|cause| Answer::error(500, &cause))?;
    Ok(Answer { status: 202, body: None, location: None })
}

/// Notes that all present letters are handled. They stay in their topic.
pub(in crate::runtime) async fn dismiss(worker: &Arc<Worker>, name: &str) -> Result<Answer, Answer> {
    let (settings, owner) = sink(worker, name)?;
    if state_of(worker, name).is_running && is_started(worker, name) {
        return Err(Answer::error(
            400,
            &format!("a retry is in progress: wait for it to finish, or run ottla connector stop {name}"),
        ));
    }
    let settings = worker.config.resolved(&settings).unwrap_or(settings);
    let admin = Clients::new(worker, &owner.caller, &settings).admin().map_err(failed)?;
    let offsets = TopicOffsets::read(&admin, setting(&settings, TOPIC)).await;
    let TopicOffsets { id, ranges } = offsets.map_err(|error| Answer::error(500, &error.to_string()))?;
    let handled = ranges.iter().map(|range| range.end).collect();
    store(worker, name, LetterState { topic_id: id, handled, ..LetterState::default() })
        .await
        .map_err(failed)?;
    end_warnings(worker, name).await.map_err(failed)?;
    Ok(Answer { status: 204, body: None, location: None })
}

fn sink(worker: &Worker, name: &str) -> Result<(Settings, Owner), Answer> {
    let known = worker.state.read();
    let entry = known
        .connectors
        .get(name)
        .ok_or_else(|| Answer::error(404, &format!("Connector {name} not found")))?;
    if setting(&entry.settings, TOPIC).is_empty() {
        return Err(Answer::error(
            400,
            &format!("{name} has no dead-letter topic: only a sink with {TOPIC} has one"),
        ));
    }
    Ok((entry.settings.clone(), Owner::read(entry.owner.as_deref())))
}

fn is_started(worker: &Worker, name: &str) -> bool {
    worker.state.read().connectors.target(name) == TargetState::Started
}

fn failed((TaskError::Again { cause, .. } | TaskError::Stop(cause)): TaskError) -> Answer {
    Answer::error(500, &cause)
}
