//! `connector`: controls the connectors of any Connect worker through its REST API.

mod address;
pub(crate) mod advice;
pub(crate) mod clients;
pub(crate) mod create;
mod file;
pub(crate) mod pipeline;
mod retry;
mod show;
pub(crate) mod snapshot;
pub(crate) mod team_topics;
mod tls_option;
mod update;
mod verify;

use std::time::Duration;

use ottla_connect::cause::refusal;
use ottla_connect::replication_slot::ReplicationSlot;
use ottla_connect::rest::{Rest, RestError, escape};
use serde_json::Value;
use tokio::time::{Instant, sleep};

pub(crate) use self::file::read as read_connector;
pub(crate) use self::show::{must_hide, retained_logs};
use ottla_cli_frame::times::parse_duration;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, JSON, OptionSpec, Run, Service, Stop, Syntax,
    TIMEOUT, Tool, write_json,
};

pub(crate) const TOOL: Tool = Tool {
    name: "connector",
    script: None,
    summary: "Create and manage connectors.",
    description: "USAGE: ottla connector COMMAND [OPTION]...\
        \n\nManages the connectors of a Kafka Connect worker. COMMAND is one of:\
        \n\n    create NAME CONNECTOR|CLASS|FILE [KEY=VALUE…]     Create a connector from a preset, class or file.\
        \n    validate NAME CONNECTOR|CLASS|FILE [KEY=VALUE…]   Check the settings without creating a connector.\
        \n    list                                              List all connectors.\
        \n    show NAME                                         Print the settings, without secrets.\
        \n    status NAME                                       Show the state, warnings and failures.\
        \n    update NAME KEY=VALUE…                            Change settings.\
        \n    restart|pause|resume|stop|delete NAME             Change the state, or delete the connector.\
        \n    offsets|reset-offsets NAME                        Show or reset the offsets.\
        \n    clear-warnings NAME                               Clear the warnings about past events.\
        \n    retry NAME [KEY=VALUE…]                           Send dead-letter records through the sink again.\
        \n    dismiss NAME                                      Mark dead-letter records as handled.\
        \n    snapshot NAME TABLE…                              Re-snapshot tables of a CDC source.\
        \n    verify SINK [TABLE…]                              Compare a sink's tables with the source database.\
        \n    transfer NAME TEAM                                Transfer ownership to a team.",
    syntax: Syntax::Options(&[
        WORKER,
        WITH_SCHEMAS,
        BOOTSTRAP_SERVER,
        ottla_cli_frame::TEAM,
        COMMAND_CONFIG,
        TRACE,
        DROP,
        verify::REPAIR,
        JSON,
        TIMEOUT,
    ]),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const WORKER: OptionSpec = OptionSpec::value(
    "worker",
    "url",
    "The URL of a Connect worker's REST API. Defaults to ottla.connect.url in the --command-config file, then to the \
     cluster's own worker.",
);
const WITH_SCHEMAS: OptionSpec = OptionSpec::flag(
    "with-schemas",
    "With create: include the schema in each record, as sinks such as jdbc require.",
);
const TRACE: OptionSpec = OptionSpec::flag(
    "trace",
    "With status: show the full stack trace of a failure instead of only its cause.",
);

const DROP: OptionSpec = OptionSpec::flag(
    "drop",
    "With delete: also delete the connector's offsets, and drop its replication slot and publication in the database.",
);

/// A worker's REST API, and how long to wait for a worker that is starting.
pub(crate) struct Worker {
    rest: Rest,
    wait: Duration,
}

impl Worker {
    pub(crate) fn of(arguments: &Arguments) -> Result<Self, Stop> {
        let rest = Rest::of(arguments.service(Service::CONNECT, &WORKER)?);
        let wait = arguments.value(&TIMEOUT)?.and_then(parse_duration);
        let wrong = || Stop::Usage("--timeout is not a valid duration; use a value such as 30s.".to_owned());
        Ok(Self { rest, wait: wait.ok_or_else(wrong)? })
    }

    pub(crate) async fn ask(&self, method: &str, target: &str, body: Option<&Value>) -> Result<Value, Stop> {
        self.rest.request(method, target, body, self.wait).await.map_err(|error| failed(&self.rest, &error))
    }
}

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let worker = Worker::of(arguments)?;
    let words: Vec<&str> = arguments.words().iter().map(String::as_str).collect();
    match words[..] {
        ["create", ref words @ ..] if !words.is_empty() => {
            create::create(&worker, arguments.into(), console, words, arguments.has(&WITH_SCHEMAS)).await
        }
        ["validate", ref words @ ..] if !words.is_empty() => {
            create::validate(&worker, arguments, console, words).await
        }
        ["list"] if arguments.has(&JSON) => show::list_json(&worker, console).await,
        ["list"] => show::list(&worker, console).await,
        ["show", name] => show::settings(&worker, console, name, arguments.has(&JSON)).await,
        ["update", name, ref settings @ ..] if !settings.is_empty() => {
            update::update(&worker, console, name, settings).await
        }
        ["status", name] if arguments.has(&JSON) => {
            let status = worker.ask("GET", &format!("/connectors/{}/status", escape(name)), None).await?;
            Ok(write_json(console, &status)?)
        }
        ["status", name] => show::status(&worker, console, name, arguments).await,
        ["snapshot", name, ref tables @ ..] if !tables.is_empty() => {
            snapshot::snapshot(&worker, arguments.into(), console, name, tables).await
        }
        ["verify", name, ref tables @ ..] => verify::verify(&worker, arguments, console, name, tables).await,
        ["retry", name, ref settings @ ..] => retry::retry(&worker, console, name, settings).await,
        ["transfer", name, team] => transfer(&worker, console, name, team).await,
        ["offsets", name] => show::offsets(&worker, console, name).await,
        ["delete", name] if arguments.has(&DROP) => delete_and_drop(&worker, console, name).await,
        [verb, name] => {
            let Some((method, path, done)) = request(verb) else {
                return Err(Stop::Usage(TOOL.description.to_owned()));
            };
            let target = format!("/connectors/{}", escape(name));
            let slot = match verb {
                "delete" | "stop" | "pause" => {
                    ReplicationSlot::of(&worker.ask("GET", &format!("{target}/config"), None).await?)
                }
                _ => None,
            };
            worker.ask(method, &format!("{target}{path}"), None).await?;
            writeln!(console.out(), "{name}: {done}")?;
            if let Some(slot) = slot {
                let hint = if verb == "delete" { slot.after_deletion() } else { slot.while_stopped() };
                writeln!(console.out(), "{hint}")?;
            }
            Ok(())
        }
        _ => Err(Stop::Usage(TOOL.description.to_owned())),
    }
}

async fn transfer(worker: &Worker, console: &mut Console<'_>, name: &str, team: &str) -> Result<(), Stop> {
    let body = serde_json::json!({"team": team});
    worker.ask("PUT", &format!("/connectors/{}/owner", escape(name)), Some(&body)).await?;
    Ok(writeln!(console.out(), "{name}: belongs to the team {team}")?)
}

/// Deletes the connector last: until then the command can be repeated, since the worker has the connector's settings.
pub(crate) async fn delete_and_drop(
    worker: &Worker,
    console: &mut Console<'_>,
    name: &str,
) -> Result<(), Stop> {
    let target = format!("/connectors/{}", escape(name));
    if worker.ask("GET", "/", None).await?["commit"] != "ottla" {
        return Err(Stop::Message(
            "--drop needs Ottla's own worker; delete the connector without it".to_owned(),
        ));
    }
    worker.ask("PUT", &format!("{target}/stop"), None).await?;
    let deadline = Instant::now() + worker.wait;
    // The leader of the workers takes the tasks away.
    while worker.ask("GET", &format!("{target}/tasks"), None).await?.get(0).is_some()
        && Instant::now() < deadline
    {
        sleep(Duration::from_millis(100)).await;
    }
    let dropped = worker.ask("DELETE", &format!("{target}/resources"), None).await?;
    for message in dropped["messages"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        writeln!(console.out(), "{message}")?;
    }
    worker.ask("DELETE", &format!("{target}/offsets"), None).await?;
    let known = worker.ask("GET", &target, None).await?;
    worker.ask("DELETE", &target, None).await?;
    writeln!(console.out(), "{name}: deleted, with its offsets")?;
    // A new pipeline replaces the copies by itself.
    if known["type"] == "source" && known["config"][ottla_connect_core::PIPELINE].is_null() {
        let advice = "A new connector has no events for rows that are deleted until it starts: before it writes to the same topics, \
                      delete them, and empty their copies.";
        writeln!(console.out(), "Its topics stay. {advice}")?;
    }
    Ok(())
}

/// The HTTP method, path and final message of a command that needs only a connector's name.
fn request(verb: &str) -> Option<(&'static str, &'static str, &'static str)> {
    Some(match verb {
        "restart" => ("POST", "/restart?includeTasks=true", "restarted"),
        "pause" => ("PUT", "/pause", "paused"),
        "resume" => ("PUT", "/resume", "resumed"),
        "stop" => ("PUT", "/stop", "stopped"),
        "delete" => ("DELETE", "", "deleted"),
        "reset-offsets" => ("DELETE", "/offsets", "starts from the beginning when it is resumed"),
        "clear-warnings" => ("DELETE", "/warnings", "warnings of past events are cleared"),
        "dismiss" => (
            "POST",
            "/dead-letters/dismiss",
            "its dead-letter records are marked as handled, and stay in their topic",
        ),
        _ => return None,
    })
}

fn failed(worker: &Rest, error: &RestError) -> Stop {
    Stop::Message(access_problem(worker, error).unwrap_or_else(|| match error {
        RestError::Unreachable { .. } => format!(
            "{error}\nRun ottla in another terminal to start a worker, or specify another worker with --worker. To wait \
             longer, use --timeout 30s."
        ),
        RestError::Refused { message, .. } => refusal(message),
    }))
}

/// Cause and remedy, if a worker is there and TLS, the login or a right is in the way.
pub(crate) fn access_problem(worker: &Rest, error: &RestError) -> Option<String> {
    match error {
        RestError::Unreachable { source, .. } => Service::CONNECT.mismatch(worker.client(), source),
        RestError::Refused { status, message } => Service::CONNECT.denial(worker.client(), *status, message),
    }
}
