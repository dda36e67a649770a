//! Connect's REST API as a function: a request and what is known come in, an answer or a task for the shell
//! goes out.
//!
//! Paths, statuses, bodies and messages are those of Apache's worker. Missing are `/admin/loggers` and the
//! resetting of topics.

mod answers;
mod java;
mod offsets;
mod route;

use std::collections::BTreeSet;

use ottla_connect_data::SourceOffset;
use ottla_connect_data::topics::{ConfigRecord, OffsetKey, Settings, TargetState};
use serde_json::{Value, json};

use self::answers::settings_json;
pub use self::answers::{Answer, offsets_answer};
pub use self::java::{JavaOutage, JavaView};
use self::offsets::read_offsets;
use self::route::Route;
use crate::{ConnectorEntry, Connectors, Plugins, Runtime, Statuses};

/// A request.
#[derive(Debug, Clone, Copy, Default)]
pub struct Request<'a> {
    /// The HTTP method.
    pub method: &'a str,
    /// The path, without the query.
    pub path: &'a str,
    /// What follows the question mark.
    pub query: &'a str,
    /// The header `Content-Type`.
    pub content_type: Option<&'a str>,
    /// The body.
    pub body: &'a [u8],
}

/// The user who sends a request.
pub trait Requester: std::fmt::Debug {
    /// The owner of the connectors that it creates.
    fn as_owner(&self) -> Option<String>;

    /// The owner of a connector that it gives to this team.
    ///
    /// # Errors
    ///
    /// It may not do so.
    fn team_as_owner(&self, team: &str) -> std::result::Result<String, Answer>;

    /// Whether one of these topics has fields that it must not see.
    fn has_hidden_fields(&self, topics: &[&str]) -> bool;

    /// Why it may neither see nor change a connector with this owner; none if it may.
    fn refusal(&self, owner: Option<&str>) -> Option<String>;
}

/// What answers depend on. The shell reads the topics to their ends before each request.
#[derive(Debug, Clone, Copy)]
pub struct View<'a> {
    /// Who asks.
    pub requester: &'a dyn Requester,
    /// The connectors.
    pub connectors: &'a Connectors,
    /// Their states.
    pub statuses: &'a Statuses,
    /// What is built in.
    pub plugins: &'a Plugins,
    /// Apache's worker, for connectors that need Java.
    pub java: JavaView<'a>,
    /// The id of the Kafka cluster.
    pub cluster_id: &'a str,
    /// The version that the API tells, such as `4.3.1`.
    pub version: &'a str,
}

/// What the shell does with a request.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    /// It answers.
    Answer(Answer),
    /// It writes these records to the topic of configurations, and then answers.
    Write(Vec<ConfigRecord>, Answer),
    /// It passes the request on to Apache's worker, and the answer back.
    Java {
        /// The setting that needs Java, as `KEY=VALUE`.
        reason: String,
        /// The class of the connector.
        class: String,
    },
    /// It lets Apache's worker check the settings. If they are valid, it writes the records and answers.
    CheckInJava {
        /// The setting that needs Java, as `KEY=VALUE`.
        reason: String,
        /// All settings.
        settings: Settings,
        /// The records.
        records: Vec<ConfigRecord>,
        /// The answer.
        answer: Answer,
    },
    /// It reads the offsets of a connector and answers with [`offsets_answer`].
    ReadOffsets(String),
    /// It writes these offsets of a source, or those of a sink's group; no offset deletes one. Then it
    /// answers.
    WriteOffsets(String, Vec<(OffsetKey, Option<SourceOffset>)>, Answer),
    /// It deletes all offsets and incidents of a connector, and then answers.
    ResetOffsets(String, Answer),
    /// It answers with the bytes of log that databases keep for these connectors.
    ReadRetainedLogs(Vec<String>),
    /// It restarts one task, and then answers.
    RestartTask(String, u32, Answer),
    /// It checks the settings of a built-in connector, which may look at the other system.
    Validate {
        /// The class of the connector.
        class: &'static str,
        /// All settings.
        settings: Settings,
    },
    /// It deletes the incidents of a connector, and then answers.
    ClearWarnings(String, Answer),
    /// It has a sink run the records of its dead letters again.
    RetryLetters(String),
    /// It notes that the dead letters of a sink need nothing more.
    DismissLetters(String),
    /// It removes what this stopped connector has created in the other system.
    DropResources(ConnectorEntry),
    /// It begins to compare these tables of a sink, or all, with their source.
    Verify(String, Vec<String>),
    /// It answers with what that has found so far.
    ReadVerification(String),
}

impl Outcome {
    /// If Apache's worker has a part in it, the setting that needs Java, and the class of the connector.
    pub fn java(&self) -> Option<(&str, &str)> {
        match self {
            Self::Java { reason, class } => Some((reason, class)),
            Self::CheckInJava { reason, settings, .. } => {
                Some((reason, settings.get("connector.class").map_or("", |class| class.trim())))
            }
            _ => None,
        }
    }
}

type Result = std::result::Result<Outcome, Answer>;

/// Handles a request.
pub fn handle(request: &Request<'_>, view: View<'_>) -> Outcome {
    let outcome = check_body(request).and_then(|()| match route::find(request.method, request.path) {
        Some(route) => respond(route, request, view),
        None => Err(Answer::error(404, "HTTP 404 Not Found")),
    });
    outcome.unwrap_or_else(Outcome::Answer)
}

fn check_body(request: &Request<'_>) -> std::result::Result<(), Answer> {
    let is_json = request.content_type.is_some_and(|kind| {
        kind.split(';').next().unwrap_or_default().trim().eq_ignore_ascii_case("application/json")
    });
    if request.body.is_empty() || is_json {
        return Ok(());
    }
    Err(Answer::error(415, "the body must be JSON: send the header Content-Type: application/json"))
}

fn respond(route: Route, request: &Request<'_>, view: View<'_>) -> Result {
    if let Some(name) = route.connector()
        && let Some(refusal) = view.requester.refusal(view.connectors.owner(name))
    {
        // The states of a deleted connector remain for a moment.
        if view.connectors.get(name).is_some() || !matches!(route, Route::PutSettings(_)) {
            view.existing(name)?;
            return Err(Answer::error(
                403,
                &format!("the connector {name} belongs to another user: {refusal}"),
            ));
        }
    }
    // Apache's worker runs the tasks of its connectors, and asks their classes about new offsets.
    if let Some(name) = route.of_tasks()
        && let Some(Runtime::Java { reason }) = view.runtime(name)
    {
        return Ok(Outcome::Java { reason, class: class_of(&view.existing(name)?.settings) });
    }
    let answer = |body: Value| Ok(Outcome::Answer(Answer::ok(body)));
    match route {
        Route::Root => answer(json!({
            "version": view.version, "commit": "ottla", "kafka_cluster_id": view.cluster_id
        })),
        Route::Health => answer(json!({
            "status": "healthy", "message": "Worker has completed startup and is ready to handle requests."
        })),
        Route::List => answer(view.list(request.query)),
        Route::Create => create(request, view),
        Route::Connector(name) => answer(view.info(&name)?),
        Route::Settings(name) => answer(settings_json(&view.existing(&name)?.settings)),
        Route::PutSettings(name) => put_settings(name, object(request.body)?, view),
        Route::PatchSettings(name) => {
            let mut settings = view.existing(&name)?.settings.clone();
            for (key, value) in members(request.body)? {
                match text(&key, value)? {
                    Some(value) => settings.insert(key, value),
                    None => settings.shift_remove(&key),
                };
            }
            put_settings(name, settings, view)
        }
        Route::Delete(name) => {
            let owner = view.existing(&name)?.owner.clone();
            let last_owner = owner.map(|owner| ConfigRecord::LastOwner { connector: name.clone(), owner });
            let records = last_owner.into_iter().chain(Connectors::delete(&name)).collect();
            Ok(Outcome::Write(records, Answer::empty(204)))
        }
        Route::Status(name) => answer(view.status(&name)?),
        Route::Topics(name) => {
            // A connector that has moved has used topics in both workers.
            let topics: BTreeSet<&str> =
                view.statuses.topics(&name).chain(view.java.statuses.topics(&name)).collect();
            answer(json!({name: {"topics": topics}}))
        }
        Route::Tasks(name) => answer(view.tasks(&name)?),
        Route::TaskStatus(name, task) => answer(view.task_status(&name, task)?),
        Route::RestartTask(name, task) => {
            let entry = view.connectors.get(&name);
            let entry = entry.ok_or_else(|| Answer::error(404, &format!("Unknown connector: {name}")))?;
            if task as usize >= entry.tasks.len() {
                return Err(Answer::error(404, &format!("Unknown task: {name}-{task}")));
            }
            Ok(Outcome::RestartTask(name, task, Answer::empty(204)))
        }
        Route::Restart(name) => restart(name, request.query, view),
        Route::Target(name, state) => {
            if view.connectors.get(&name).is_none() {
                return Err(Answer::error(404, &format!("Unknown connector {name}")));
            }
            let status = if state == TargetState::Stopped { 204 } else { 202 };
            let record = ConfigRecord::TargetState { connector: name, state: Some(state) };
            Ok(Outcome::Write(vec![record], Answer::empty(status)))
        }
        Route::Offsets(name) => {
            view.existing(&name)?;
            Ok(Outcome::ReadOffsets(name))
        }
        Route::AlterOffsets(name) => {
            view.stopped(&name)?;
            let offsets = read_offsets(&name, request.body)?;
            let message = "The offsets for this connector have been altered successfully";
            Ok(Outcome::WriteOffsets(name, offsets, Answer::ok(json!({"message": message}))))
        }
        Route::ResetOffsets(name) => {
            view.stopped(&name)?;
            let message = "The offsets for this connector have been reset successfully";
            Ok(Outcome::ResetOffsets(name, Answer::ok(json!({"message": message}))))
        }
        Route::ClearWarnings(name) => {
            view.existing(&name)?;
            Ok(Outcome::ClearWarnings(name, Answer::empty(204)))
        }
        Route::Transfer(name) => transfer(&name, request.body, view),
        Route::RetryLetters(name) => Ok(Outcome::RetryLetters(name)),
        Route::DismissLetters(name) => Ok(Outcome::DismissLetters(name)),
        Route::Verify(name) => {
            view.existing(&name)?;
            let tables = route::parameters(request.query).filter(|(key, _)| *key == "table");
            Ok(Outcome::Verify(name, tables.map(|(_, table)| route::unescaped(table)).collect()))
        }
        Route::Verification(name) => Ok(Outcome::ReadVerification(name)),
        Route::DropResources(name) => {
            view.stopped(&name)?;
            Ok(Outcome::DropResources(view.existing(&name)?.clone()))
        }
        Route::RetainedLogs => {
            let only = route::parameters(request.query).find(|(key, _)| *key == "connector");
            let only = only.map(|(_, name)| route::unescaped(name));
            let names = view.names().filter(|name| only.as_deref().is_none_or(|only| only == *name));
            Ok(Outcome::ReadRetainedLogs(names.map(str::to_owned).collect()))
        }
        Route::Plugins => answer(view.plugin_list(request.query)),
        Route::PluginKeys(class) => match view.plugin_keys(&class) {
            Some(keys) => answer(keys),
            None => Ok(Outcome::Java { reason: format!("connector.class={class}"), class }),
        },
        Route::Validate(class) => validate(&class, object(request.body)?, view),
    }
}

fn create(request: &Request<'_>, view: View<'_>) -> Result {
    let body = parsed(request.body)?;
    let name = body["name"].as_str().unwrap_or_default().trim().to_owned();
    let settings = match &body["config"] {
        Value::Object(config) => settings_of(config.clone())?,
        _ => {
            return Err(Answer::error(
                400,
                "the request body must contain a \"config\" object with the connector's settings",
            ));
        }
    };
    let state = match body["initial_state"].as_str().map(str::to_ascii_uppercase).as_deref() {
        None => None,
        Some("RUNNING") => Some(TargetState::Started),
        Some("PAUSED") => Some(TargetState::Paused),
        Some("STOPPED") => Some(TargetState::Stopped),
        Some(other) => {
            let message = format!("initial_state is {other}, but must be RUNNING, PAUSED or STOPPED");
            return Err(Answer::error(400, &message));
        }
    };
    if view.connectors.get(&name).is_some() {
        return Err(Answer::error(409, &format!("Connector {name} already exists")));
    }
    put(name, settings, state, view)
}

fn put_settings(name: String, settings: Settings, view: View<'_>) -> Result {
    put(name, settings, None, view)
}

/// Creates or changes a connector.
fn put(name: String, mut settings: Settings, state: Option<TargetState>, view: View<'_>) -> Result {
    match settings.get("name") {
        Some(included) if *included != name => {
            return Err(Answer::error(
                400,
                &format!(
                    "Connector name configuration ({included}) doesn't match connector name in the URL ({name})"
                ),
            ));
        }
        Some(_) => {}
        None => {
            settings.insert("name".to_owned(), name.clone());
        }
    }
    if settings.get("connector.class").is_none_or(|class| class.trim().is_empty()) {
        return Err(Answer::error(400, "Connector config contains no connector type"));
    }
    let known = view.connectors.get(&name);
    let body = view.info_of(&name, &settings, view.tasks_of(&name).len());
    let answer = match known {
        Some(_) => Answer::ok(body),
        None => Answer::created(body, &name),
    };
    let owner = known.map_or_else(|| view.requester.as_owner(), |known| known.owner.clone());
    let records = Connectors::put_owned(&name, settings.clone(), owner, state);
    if let Runtime::Java { reason } = view.plugins.runtime(&settings) {
        return Ok(Outcome::CheckInJava { reason, settings, records, answer });
    }
    let class = view.plugins.connector(&settings["connector.class"]);
    match class.and_then(|class| Plugins::validate(class, &settings).refusal()) {
        Some(refusal) => Err(Answer::error(400, &refusal)),
        None => Ok(Outcome::Write(records, answer)),
    }
}

/// Gives a connector to a team. It continues at its offsets.
fn transfer(name: &str, body: &[u8], view: View<'_>) -> Result {
    let settings = view.existing(name)?.settings.clone();
    if let Runtime::Java { reason } = view.plugins.runtime(&settings) {
        return Err(Answer::error(
            400,
            &format!("{reason} needs Java, so the connector cannot be transferred from its administrator"),
        ));
    }

    let body = parsed(body)?;
    let team =
        body["team"].as_str().ok_or_else(|| Answer::error(400, r#"the body must be {"team": "NAME"}"#))?;
    let owner = view.requester.team_as_owner(team)?;
    Ok(Outcome::Write(Connectors::put_owned(name, settings, Some(owner), None), Answer::empty(204)))
}

fn restart(name: String, query: &str, view: View<'_>) -> Result {
    if view.connectors.get(&name).is_none() {
        return Err(Answer::error(404, &format!("Unknown connector: {name}")));
    }
    let is_true = |key: &str| route::parameters(query).any(|(found, value)| found == key && value == "true");
    let (include_tasks, only_failed) = (is_true("includeTasks"), is_true("onlyFailed"));
    let answer = if include_tasks || only_failed {
        Answer { status: 202, ..Answer::ok(restarting(view.status(&name)?, include_tasks, only_failed)) }
    } else {
        Answer::empty(204)
    };
    Ok(Outcome::Write(vec![ConfigRecord::Restart { connector: name, include_tasks, only_failed }], answer))
}

/// The status with the state of what is about to restart.
fn restarting(mut status: Value, include_tasks: bool, only_failed: bool) -> Value {
    let restart = |part: &mut Value| {
        if !only_failed || part["state"] == "FAILED" {
            part["state"] = "RESTARTING".into();
        }
    };
    restart(&mut status["connector"]);
    if include_tasks {
        status["tasks"].as_array_mut().into_iter().flatten().for_each(restart);
    }
    status
}

fn validate(class: &str, settings: Settings, view: View<'_>) -> Result {
    let included = settings.get("connector.class").map(|included| included.trim());
    let simple = |name: &str| name.strip_suffix("Connector").unwrap_or(name).to_owned();
    if let Some(included) = included
        && !simple(included).ends_with(&simple(class))
    {
        let message = format!("Included connector type {included} does not match request type {class}");
        return Err(Answer::error(400, &message));
    }
    if included.is_none() {
        return Err(Answer::error(400, "Connector config contains no connector type"));
    }
    match (view.plugins.runtime(&settings), view.plugins.connector(included.unwrap_or(class))) {
        (Runtime::Ottla, Some(class)) => Ok(Outcome::Validate { class: class.class, settings }),
        (Runtime::Java { reason }, _) => Ok(Outcome::Java { reason, class: class_of(&settings) }),
        (Runtime::Ottla, None) => Err(Answer::error(404, &format!("Unknown plugin {class}."))),
    }
}

fn class_of(settings: &Settings) -> String {
    settings.get("connector.class").map_or("", |class| class.trim()).to_owned()
}

fn parsed(body: &[u8]) -> std::result::Result<Value, Answer> {
    serde_json::from_slice(body)
        .map_err(|error| Answer::error(400, &format!("the body is not JSON: {error}")))
}

fn members(body: &[u8]) -> std::result::Result<serde_json::Map<String, Value>, Answer> {
    match parsed(body)? {
        Value::Object(members) => Ok(members),
        _ => Err(Answer::error(400, "the body must be an object with the settings of the connector")),
    }
}

fn object(body: &[u8]) -> std::result::Result<Settings, Answer> {
    settings_of(members(body)?)
}

fn settings_of(members: serde_json::Map<String, Value>) -> std::result::Result<Settings, Answer> {
    let mut settings = Settings::with_capacity(members.len());
    for (key, value) in members {
        let missing =
            || Answer::error(400, &format!("the setting {key} is null: remove it, or specify a value"));
        let value = text(&key, value)?.ok_or_else(missing)?;
        settings.insert(key, value);
    }
    Ok(settings)
}

/// The text of a setting, which may also be written as a number or a word; null is no setting.
fn text(key: &str, value: Value) -> std::result::Result<Option<String>, Answer> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        Value::Bool(_) | Value::Number(_) => Ok(Some(value.to_string())),
        Value::Array(_) | Value::Object(_) => {
            Err(Answer::error(400, &format!("the setting {key} must be a string, not a list or an object")))
        }
    }
}

#[cfg(test)]
mod tests;
