//! What a connector does outside of its tasks: it looks at the other system before it is created, and removes what it made there.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::rest::Answer;
use ottla_connect_core::{
    ConnectorKind, Plugins, TaskContext, TaskError, Validation, Work, settings_without_effect,
};
use ottla_connect_data::topics::Settings;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::clients::Clients;
use super::protected_files;
use super::rights::Owner;
use super::trial::Trial;
use super::worker::Worker;

/// How long the other system may take.
const TIMEOUT: Duration = Duration::from_secs(15);

/// How long a sink's first records may take.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause while the other system has not noticed yet that a stopped task is gone.
const RETRY_PAUSE: Duration = Duration::from_millis(300);

pub(super) fn context(worker: &Worker, settings: &Settings) -> Result<TaskContext, String> {
    let settings = worker.config.resolved(settings)?;
    protected_files::check(&settings, &worker.config.protected)?;
    Ok(TaskContext {
        connector: settings.get("name").cloned().unwrap_or_default(),
        settings,
        allows_private_addresses: worker.config.allows_private_addresses(),
        ..TaskContext::default()
    })
}

/// Checks the settings of a built-in connector, and if they are valid the other system and the first records of a sink.
pub(super) async fn validate(
    worker: &Arc<Worker>,
    owner: &Owner,
    class: &str,
    settings: &Settings,
) -> Answer {
    let Some(built_in) = worker.config.plugins.built_in(class) else {
        return Answer::error(404, &format!("Unknown plugin {class}."));
    };
    let mut validation = Plugins::validate(&built_in.class, settings);
    validation.warnings = settings_without_effect(built_in, settings, worker.config.settings());
    if let Err(denial) = owner.check(&worker.config, settings) {
        validation.refuse(denial);
    }
    if let Some(inspect) = built_in.checks.inspect {
        check(worker, settings, &mut validation, ("the other system was not checked", TIMEOUT), inspect)
            .await;
    }
    if built_in.class.kind == ConnectorKind::Sink {
        let trial = |context: TaskContext| -> Work<'_, ()> {
            Box::pin(async move {
                let clients = Clients::new(worker, &owner.caller, &context.settings);
                Trial { worker, caller: &owner.caller, clients, built_in }.run(&context).await
            })
        };
        check(
            worker,
            settings,
            &mut validation,
            ("the first records were not checked", TRIAL_TIMEOUT),
            trial,
        )
        .await;
    }
    Answer::ok(validation.to_json())
}

/// Adds what `inspect` finds to a validation without errors. `warning` is for when it comes to no result.
async fn check<'a>(
    worker: &Worker,
    settings: &Settings,
    validation: &mut Validation,
    (warning, limit): (&str, Duration),
    inspect: impl FnOnce(TaskContext) -> Work<'a, ()>,
) {
    if validation.errors().next().is_some() {
        return;
    }
    let variables = worker.config.variables(settings);
    let unchecked = match context(worker, settings) {
        Ok(context) => {
            let warnings = context.warnings.clone();
            let inspected = timeout(limit, inspect(context)).await;
            validation.warnings.extend(warnings.texts().iter().map(|text| variables.hide(text)));
            match inspected {
                Ok(Ok(())) => None,
                Ok(Err(TaskError::Stop(cause))) => {
                    validation.refuse(variables.hide(&cause));
                    None
                }
                Ok(Err(TaskError::Again { cause, .. })) => Some(cause),
                Err(_) => Some(format!("no response within {} s", limit.as_secs())),
            }
        }
        // The worker that runs the task may have the variable.
        Err(cause) => Some(cause),
    };
    if let Some(cause) = unchecked {
        validation.warnings.push(format!("{warning}: {}", variables.hide(&cause)));
    }
}

/// Removes what a stopped connector has created in the other system.
pub(super) async fn drop_resources(worker: &Worker, settings: &Settings) -> Result<Answer, Answer> {
    let built_in = settings.get("connector.class").and_then(|class| worker.config.plugins.built_in(class));
    let Some(built_in) = built_in else {
        let problem =
            "the class of this connector is not built in: remove the resources that it created manually";
        return Err(Answer::error(400, problem));
    };
    let Some(drop_resources) = built_in.checks.drop_resources else {
        return Ok(Answer::ok(json!({"messages": []})));
    };
    let variables = worker.config.variables(settings);
    let context = context(worker, settings).map_err(|cause| Answer::error(400, &cause))?;
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match timeout(TIMEOUT, drop_resources(context.clone())).await {
            Ok(Ok(messages)) => {
                let messages: Vec<String> = messages.iter().map(|text| variables.hide(text)).collect();
                return Ok(Answer::ok(json!({"messages": messages})));
            }
            Ok(Err(TaskError::Again { .. })) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
            Ok(Err(TaskError::Again { cause, .. } | TaskError::Stop(cause))) => {
                return Err(Answer::error(400, &variables.hide(&cause)));
            }
            Err(_) => return Err(Answer::error(400, "the external system does not respond")),
        }
    }
}
