//! `pipeline`: a source and a sink that keep a copy of a database, as one thing.

pub(crate) mod definition;
pub(crate) mod for_console;
mod lag;
pub(crate) mod side_topics;
pub(crate) mod tables;
pub(crate) mod update;

use std::collections::BTreeMap;

use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Column, Console, JSON, OptionSpec, Run, Stop, Syntax,
    TIMEOUT, Tool, write_columns, write_json,
};
use ottla_connect::rest::escape;
use ottla_connect_core::{MORE_TABLES, PIPELINE};
use serde_json::{Value, json};

use self::definition::Definition;
use super::clients::Clients;
use super::{WORKER, Worker, create, delete_and_drop, show, snapshot, transfer, verify};

pub(crate) const TOOL: Tool = Tool {
    name: "pipeline",
    script: None,
    summary: "Replicate a database to a warehouse, data lake or database (CDC).",
    description: "USAGE: ottla pipeline COMMAND [OPTION]...\
        \n\nManages pipelines. A pipeline is a source connector and a sink connector that\
        \nreplicate a database with change data capture (CDC). COMMAND is one of:\
        \n\n    create NAME --from ADDRESS --to ADDRESS [SETTING…]   Create a pipeline.\
        \n    check NAME --from ADDRESS --to ADDRESS [SETTING…]    Check a pipeline without creating it.\
        \n    update NAME [OPTION…] [SETTING…]                     Change the given options and settings.\
        \n    list                                                 List all pipelines.\
        \n    status NAME                                          Show the state of the pipeline and its tables.\
        \n    pause|resume|delete NAME                             Pause, resume or delete both connectors.\
        \n    verify NAME [TABLE…]                                 Compare the target tables with the source.\
        \n    transfer NAME TEAM                                   Transfer ownership to a team.\
        \n\nEach SETTING is a connector setting, written as source.KEY=VALUE or sink.KEY=VALUE.",
    syntax: Syntax::Options(&[
        FROM,
        TO,
        TABLES,
        FORMAT,
        verify::REPAIR,
        JSON,
        WORKER,
        BOOTSTRAP_SERVER,
        ottla_cli_frame::TEAM,
        COMMAND_CONFIG,
        TIMEOUT,
    ]),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

pub(crate) const FROM: OptionSpec = OptionSpec::value(
    "from",
    "address",
    "The source database, such as postgres://USER:PASSWORD@HOST/DATABASE. The other supported schemes are mysql, mariadb \
     and mongodb.",
);
pub(crate) const TO: OptionSpec = OptionSpec::value(
    "to",
    "address",
    "The target system, such as clickhouse://USER:PASSWORD@HOST/DATABASE. The other supported schemes are clickhouses, \
     iceberg+http, iceberg+https, postgres, mysql, mariadb, snowflake, bigquery, redshift, opensearch+http, \
     opensearch+https, redis and rediss.",
);
pub(crate) const TABLES: OptionSpec = OptionSpec::value(
    "tables",
    "list",
    "The tables to replicate, as names or regular expressions. Defaults to all tables.",
);

pub(crate) const FORMAT: OptionSpec = OptionSpec::value(
    "format",
    "name",
    "The record format of the pipeline's topics: json (the default), which embeds the schema in each record, or avro, \
     which loads about twice as fast.",
);

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let worker = Worker::of(arguments)?;
    let words: Vec<&str> = arguments.words().iter().map(String::as_str).collect();
    match words[..] {
        ["create", name, ref settings @ ..] => {
            create(&worker, arguments.into(), arguments, console, name, settings).await
        }
        ["check", name, ref settings @ ..] => {
            check(&worker, arguments.into(), arguments, console, name, settings).await
        }
        ["update", name, ref settings @ ..] => {
            update::update(&worker, arguments, console, &parts(&worker, name).await?, settings).await
        }
        ["list"] if arguments.has(&JSON) => {
            let all = pipelines(&worker).await?;
            Ok(write_json(console, &all.iter().map(|(name, parts)| to_json(name, parts)).collect())?)
        }
        ["status", name] if arguments.has(&JSON) => {
            Ok(write_json(console, &to_json(name, &parts(&worker, name).await?))?)
        }
        ["list"] => {
            let row = |(name, parts): (String, Vec<Part>)| [name, summary(&parts)];
            let rows: Vec<_> = pipelines(&worker).await?.into_iter().map(row).collect();
            Ok(write_columns(console.out(), [Column::Left("PIPELINE"), Column::Left("STATE")], &rows)?)
        }
        ["verify", name, ref tables @ ..] => {
            for sink in parts(&worker, name).await?.iter().filter(|part| part.is_sink()) {
                verify::verify(&worker, arguments, console, &sink.name, tables).await?;
            }
            Ok(())
        }
        ["transfer", name, team] => {
            for part in parts(&worker, name).await? {
                transfer(&worker, console, &part.name, team).await?;
            }
            Ok(())
        }
        [verb @ ("status" | "pause" | "resume" | "delete"), name] => {
            let parts = parts(&worker, name).await?;
            if verb == "status" {
                return status(arguments, &worker, console, &parts).await;
            }
            for Part { name, .. } in &parts {
                if verb == "delete" {
                    delete_and_drop(&worker, console, name).await?;
                } else {
                    worker.ask("PUT", &format!("/connectors/{}/{verb}", escape(name)), None).await?;
                    writeln!(console.out(), "{name}: {verb}d")?;
                }
            }
            Ok(())
        }
        _ => Err(Stop::Usage(TOOL.description.to_owned())),
    }
}

async fn definition(
    worker: &Worker,
    clients: Clients<'_>,
    arguments: &Arguments,
    name: &str,
    settings: &[&str],
) -> Result<Definition, Stop> {
    let mut definition = Definition::read(arguments, name, settings)?;
    side_topics::place(clients, name, &mut definition).await?;
    if arguments.has(&TABLES) {
        let [source, _] = &mut definition.parts;
        let config = create::settings_of(worker, clients, &source.words(), source.is_json).await?;
        source.words.extend(
            tables::qualified(worker, &config).await?.map(|list| format!("{}={list}", tables::TABLE_LIST)),
        );
    }
    Ok(definition)
}

async fn create(
    worker: &Worker,
    clients: Clients<'_>,
    arguments: &Arguments,
    console: &mut Console<'_>,
    name: &str,
    settings: &[&str],
) -> Result<(), Stop> {
    let definition = definition(worker, clients, arguments, name, settings).await?;
    let [_, sink] = &definition.parts;
    let sink_name = sink.words[0].clone();

    let known = worker.ask("GET", "/connectors", None).await?;
    if let Some(taken) = [name, &sink_name]
        .into_iter()
        .find(|name| known.as_array().is_some_and(|all| all.contains(&(*name).into())))
    {
        return Err(Stop::Message(format!(
            "the connector {taken} exists: choose another name, or delete it"
        )));
    }
    for part in &definition.parts {
        if let Some(cause) = create::unreachable(worker, clients, &part.words(), part.is_json).await? {
            return Err(Stop::Message(format!("{name} was not created: {}: {cause}", part.option)));
        }
    }
    let topics = clients.admin().await?.list_topics().await.map_err(|error| Stop::Failed(error.into()))?;
    let has_topics = topics.iter().any(|topic| topic.name.starts_with(&format!("{name}.")));
    // The sink comes first: unlike the source, it leaves nothing behind in a database if the other one is refused.
    for part in definition.parts.iter().rev() {
        let created = create::create(worker, clients, console, &part.words(), part.is_json).await;
        if created.is_err()
            && worker.ask("GET", &format!("/connectors/{}", escape(name)), None).await.is_err()
        {
            drop(worker.ask("DELETE", &format!("/connectors/{}", escape(&sink_name)), None).await);
        }
        created?;
    }
    // No event of the first snapshot removes the rows that were deleted since an earlier pipeline of this name.
    if has_topics && !definition.starts_in_chunks() {
        snapshot::snapshot(worker, clients, console, name, &[".*"]).await?;
    }
    Ok(writeln!(console.out(), "Its tables show with: ottla pipeline status {name}")?)
}

/// Checks both databases as `create` does, and changes nothing.
async fn check(
    worker: &Worker,
    clients: Clients<'_>,
    arguments: &Arguments,
    console: &mut Console<'_>,
    name: &str,
    settings: &[&str],
) -> Result<(), Stop> {
    let mut is_ready = true;
    for part in &definition(worker, clients, arguments, name, settings).await?.parts {
        let config = create::settings_of(worker, clients, &part.words(), part.is_json).await?;
        let problems = create::problems(worker, &config).await?;
        is_ready &= problems.is_empty();
        writeln!(
            console.out(),
            "{}: {}",
            part.option,
            if problems.is_empty() { "ready".to_owned() } else { problems.join("; ") }
        )?;
    }
    if is_ready { Ok(()) } else { Err(Stop::Status(1)) }
}

/// A connector of a pipeline.
struct Part {
    name: String,
    status: Value,
    /// Its `table.include.list`.
    tables: Option<String>,
}

impl Part {
    fn is_sink(&self) -> bool {
        self.status["type"] == "sink"
    }

    fn tasks(&self) -> impl Iterator<Item = &Value> {
        self.status["tasks"].as_array().into_iter().flatten()
    }

    /// That of a task that does not run, or else the connector's.
    fn state(&self) -> &Value {
        self.tasks().find(|task| task["state"] != "RUNNING").unwrap_or_else(|| &self.status["connector"])
    }
}

/// All pipelines by their names, each with its source first.
async fn pipelines(worker: &Worker) -> Result<BTreeMap<String, Vec<Part>>, Stop> {
    let all = worker.ask("GET", "/connectors?expand=info&expand=status", None).await?;
    let mut pipelines = BTreeMap::<_, Vec<_>>::new();
    for (name, known) in all.as_object().into_iter().flatten() {
        if let Some(pipeline) = known["info"]["config"][PIPELINE].as_str() {
            let parts = pipelines.entry(pipeline.to_owned()).or_default();
            parts.push(Part {
                name: name.clone(),
                status: known["status"].clone(),
                tables: known["info"]["config"][tables::TABLE_LIST].as_str().map(str::to_owned),
            });
            parts.sort_by_key(Part::is_sink);
        }
    }
    Ok(pipelines)
}

async fn parts(worker: &Worker, name: &str) -> Result<Vec<Part>, Stop> {
    let unknown = || Stop::Message(format!("there is no pipeline {name}; ottla pipeline list shows all"));
    pipelines(worker).await?.remove(name).ok_or_else(unknown)
}

fn to_json(name: &str, parts: &[Part]) -> Value {
    let state =
        parts.iter().filter_map(|part| part.state()["state"].as_str()).find(|state| *state != "RUNNING");
    let connectors: Value = parts.iter().map(|part| part.status.clone()).collect();
    json!({"name": name, "state": state.unwrap_or("RUNNING"), "connectors": connectors})
}

fn summary(parts: &[Part]) -> String {
    let state =
        parts.iter().filter_map(|part| part.state()["state"].as_str()).find(|state| *state != "RUNNING");
    match parts.iter().map(|part| show::warnings(&part.status).count()).sum() {
        0_usize => state.unwrap_or("RUNNING").to_owned(),
        count => format!("{}, warnings: {count}", state.unwrap_or("RUNNING")),
    }
}

async fn status(
    arguments: &Arguments,
    worker: &Worker,
    console: &mut Console<'_>,
    parts: &[Part],
) -> Result<(), Stop> {
    let admin = arguments.admin().await?;
    let mut tables = BTreeMap::<String, (i64, Vec<&str>)>::new();
    for sink in parts.iter().filter(|part| part.is_sink()) {
        for (topic, lag) in lag::of_sink(&admin, worker, &sink.name).await? {
            tables.entry(topic).or_default().0 += lag;
        }
    }

    for part in parts {
        let (role, state) = (if part.is_sink() { "sink" } else { "source" }, part.state());
        let cause =
            state["trace"].as_str().map(|trace| format!(": {}", ottla_connect::cause::root_cause(trace)));
        writeln!(
            console.out(),
            "{role} {}: {}{}",
            part.name,
            state["state"].as_str().unwrap_or("STARTING"),
            cause.unwrap_or_default()
        )?;
        for (topic, state) in show::tables(&part.status) {
            tables.entry(topic.to_owned()).or_default().1.push(state);
        }
    }
    let usual =
        if parts.iter().all(|part| part.state()["state"] != "PAUSED" && part.state()["state"] != "FAILED") {
            "follows changes"
        } else {
            "not running"
        };
    let usual = if tables.contains_key(MORE_TABLES) { "follows changes, or waits" } else { usual };
    let selection = parts[0].tables.as_deref().and_then(tables::selection);
    let row = |(topic, (lag, states)): (String, (i64, Vec<&str>))| {
        let table = topic.split_once('.').map_or(&*topic, |(_, table)| table);
        let usual = if selection.as_ref().is_some_and(|selection| tables::is_left_out(selection, table)) {
            "is not in --tables"
        } else {
            usual
        };
        [table.to_owned(), lag.to_string(), states.first().copied().unwrap_or(usual).to_owned()]
    };
    let rows: Vec<_> = tables.into_iter().map(row).collect();
    write_columns(
        console.out(),
        [Column::Left("TABLE"), Column::Right("LAG"), Column::Left("STATE")],
        &rows,
    )?;
    for part in parts {
        show::warnings(&part.status).try_for_each(|warning| writeln!(console.out(), "warning: {warning}"))?;
    }
    Ok(())
}
