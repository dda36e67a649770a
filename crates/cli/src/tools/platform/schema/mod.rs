//! `schema`: lists, shows, checks and registers schemas.

mod files;
mod infer;

use anyhow::{Context, anyhow};
use ottla_cli_frame::schemas::explained;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, JSON, OptionSpec, Run, Service, Stop, Syntax, Tool,
    write_json, write_table,
};
use ottla_client::schema_registry::{RegistryError, SchemaRegistry};
use serde_json::{Value, json};

pub(crate) const TOOL: Tool = Tool {
    name: "schema",
    script: None,
    summary: "List, show, infer, register and check schemas.",
    description: "USAGE: ottla schema COMMAND [OPTION]...\
        \n\nManages the schemas in a schema registry. COMMAND is one of:\
        \n\n    list [PREFIX]                       List the subjects.\
        \n    show SUBJECT [VERSION]              Print a schema.\
        \n    register SUBJECT FILE [--dry-run]   Register a schema, or only check its compatibility.\
        \n    infer TOPIC [--closed]              Infer a schema from a topic's recent JSON records.",
    syntax: Syntax::Options(&[
        REGISTRY,
        TYPE,
        REFERENCE,
        NORMALIZE,
        DRY_RUN,
        infer::CLOSED,
        JSON,
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
    ]),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const REGISTRY: OptionSpec = OptionSpec::value(
    "registry",
    "url",
    "The URL of the schema registry. Defaults to schema.registry.url in the --command-config file, then to the cluster's \
     own registry.",
);
const TYPE: OptionSpec = OptionSpec::value(
    "type",
    "AVRO|JSON|PROTOBUF",
    "The schema type. Required if the file extension is not .avsc, .json or .proto.",
);
const REFERENCE: OptionSpec = OptionSpec::value(
    "reference",
    "name=subject:version",
    "A registered schema that the file refers to. Can be repeated.",
);
const NORMALIZE: OptionSpec = OptionSpec::flag(
    "normalize",
    "Normalize the schema first, so that insignificant differences in ordering are ignored.",
);
const DRY_RUN: OptionSpec = OptionSpec::flag(
    "dry-run",
    "Check whether the schema can be registered, without registering it. Exits with status 1 if it cannot.",
);

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    if let [command, topic] = arguments.words()
        && command == "infer"
    {
        return Box::pin(infer::run(topic, arguments, console)).await;
    }
    let client = arguments.service(Service::REGISTRY, &REGISTRY)?;
    let registry = client.registry().await.map_err(failed)?;
    run_command(&registry, arguments, console).await.map_err(|stop| match stop {
        Stop::Failed(error) => Stop::Failed(explained(&client, error)),
        other => other,
    })
}

async fn run_command(
    registry: &SchemaRegistry,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let words: Vec<&str> = arguments.words().iter().map(String::as_str).collect();
    match words[..] {
        ["list"] => list(registry, "", arguments.has(&JSON), console).await,
        ["list", prefix] => list(registry, prefix, arguments.has(&JSON), console).await,
        ["show", subject] => show(registry, subject, "latest", console).await,
        ["show", subject, version] => show(registry, subject, version, console).await,
        ["register", subject, file] => {
            let schema = files::read(file, arguments.value(&TYPE)?, &arguments.values(&REFERENCE))?;
            let normalizes = arguments.has(&NORMALIZE);
            if arguments.has(&DRY_RUN) {
                return files::check(registry, subject, &schema, normalizes, console).await;
            }
            let id = registry.id(subject, &schema, true, normalizes).await.map_err(failed)?;
            writeln!(console.out(), "{subject}: registered with id {id}")?;
            Ok(())
        }
        _ => Err(Stop::Usage(TOOL.description.to_owned())),
    }
}

fn failed(error: RegistryError) -> Stop {
    Stop::Failed(error.into())
}

async fn list(
    registry: &SchemaRegistry,
    prefix: &str,
    as_json: bool,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let schemas = registry.request("GET", "/schemas?latestOnly=true", None).await.map_err(failed)?;
    let text = |schema: &Value, key: &str| match &schema[key] {
        Value::String(text) => text.clone(),
        Value::Null => "AVRO".to_owned(),
        other => other.to_string(),
    };
    let schemas =
        schemas.as_array().into_iter().flatten().filter(|schema| text(schema, "subject").starts_with(prefix));
    if as_json {
        let item = |schema: &Value| json!({"subject": schema["subject"], "version": schema["version"], "id": schema["id"], "type": text(schema, "schemaType")});
        return Ok(write_json(console, &schemas.map(item).collect())?);
    }

    let rows: Vec<_> = schemas
        .map(|schema| ["subject", "version", "id", "schemaType"].map(|key| text(schema, key)).to_vec())
        .collect();
    write_table(console.out(), &["SUBJECT", "VERSION", "ID", "TYPE"], &rows)?;
    Ok(())
}

async fn show(
    registry: &SchemaRegistry,
    subject: &str,
    version: &str,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let found = registry.version(subject, version).await.map_err(failed)?;
    writeln!(
        console.err()?,
        "{subject}, version {}, id {}, {}",
        found.version,
        found.id,
        found.schema.schema_type
    )?;
    for reference in &found.schema.references {
        writeln!(
            console.err()?,
            "uses {} ({}, version {})",
            reference.name,
            reference.subject,
            reference.version
        )?;
    }
    let text = &found.schema.text;
    let shown = if found.schema.schema_type == "PROTOBUF" {
        text.clone()
    } else {
        let json: Value =
            serde_json::from_str(text).with_context(|| anyhow!("the schema is not valid JSON"))?;
        serde_json::to_string_pretty(&json).with_context(|| anyhow!("the schema cannot be shown"))?
    };
    writeln!(console.out(), "{}", shown.trim_end())?;
    Ok(())
}
