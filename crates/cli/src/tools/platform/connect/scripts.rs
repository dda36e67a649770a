//! The scripts of Kafka's download that concern Connect, with their arguments.

use std::process::Command;

use anyhow::Context;
use ottla_cli_frame::{Arguments, Console, OptionSpec, Run, Stop, Syntax, Tool};
use ottla_connect::java::command::Program;

use super::worker::{prepare_java, run_file, run_mirror_maker};
use super::{DIRECTORY, FROM, HEAP, home};
use crate::tools::node::server::{LOG_FORMAT, LOG_LEVEL, OVERRIDE};

const OPTIONS: &[OptionSpec] = &[HEAP, OVERRIDE, FROM, DIRECTORY, LOG_FORMAT, LOG_LEVEL];

pub(crate) const STANDALONE: Tool = Tool {
    name: "connect-standalone",
    script: Some("connect-standalone"),
    summary: "Run a standalone Connect worker.",
    description: "USAGE: ottla connect-standalone connect-standalone.properties [connector.properties | \
        connector.json]…\n\nRuns Apache Kafka's Connect worker in standalone mode, with the given connectors.",
    syntax: Syntax::Options(OPTIONS),
    run: Run::Service(|arguments, console| Box::pin(standalone(arguments, console))),
};

pub(crate) const DISTRIBUTED: Tool = Tool {
    name: "connect-distributed",
    script: Some("connect-distributed"),
    summary: "Run a distributed Connect worker.",
    description: "USAGE: ottla connect-distributed connect-distributed.properties\n\nRuns Apache Kafka's Connect worker \
        in distributed mode.",
    syntax: Syntax::Options(OPTIONS),
    run: Run::Service(|arguments, console| Box::pin(distributed(arguments, console))),
};

pub(crate) const MIRROR_MAKER: Tool = Tool {
    name: "connect-mirror-maker",
    script: Some("connect-mirror-maker"),
    summary: "Replicate topics and groups between clusters (MirrorMaker 2).",
    description: "USAGE: ottla connect-mirror-maker mm2.properties [--clusters CLUSTER…]\n\nRuns MirrorMaker 2, which \
        replicates topics and consumer groups between clusters.",
    syntax: Syntax::Options(&[CLUSTERS, HEAP, FROM, DIRECTORY, LOG_FORMAT, LOG_LEVEL]),
    run: Run::Service(|arguments, console| Box::pin(mirror_maker(arguments, console))),
};

const CLUSTERS: OptionSpec = OptionSpec::value(
    "clusters",
    "CLUSTER",
    "The target clusters to replicate to. Defaults to all clusters.",
);

pub(crate) const PLUGIN_PATH: Tool = Tool {
    name: "connect-plugin-path",
    script: Some("connect-plugin-path"),
    summary: "List Connect plugins, or add their missing manifests.",
    description: "USAGE: ottla connect-plugin-path list | sync-manifests\n\nLists Connect plugins, or adds their missing \
        manifests. Works on the installed\nconnectors unless an option specifies other plugins.",
    syntax: Syntax::Options(&[WORKER_CONFIG, LOCATION, PATH, DRY_RUN, KEEP_NOT_FOUND, FROM, DIRECTORY]),
    run: Run::Plain(plugin_path),
};

const WORKER_CONFIG: OptionSpec = OptionSpec::value(
    "worker-config",
    "file",
    "Use the plugins in the plugin.path of this worker properties file.",
);
const LOCATION: OptionSpec =
    OptionSpec::value("plugin-location", "path", "A directory or JAR file that contains plugins.");
const PATH: OptionSpec =
    OptionSpec::value("plugin-path", "paths", "Directories that contain plugins, separated by commas.");
const DRY_RUN: OptionSpec =
    OptionSpec::flag("dry-run", "With sync-manifests: show the changes without making them.");
const KEEP_NOT_FOUND: OptionSpec =
    OptionSpec::flag("keep-not-found", "With sync-manifests: keep the manifests of deleted plugins.");

async fn standalone(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let [file, connectors @ ..] = arguments.words() else { return usage(&STANDALONE) };
    let home = home(arguments, console)?;
    run_file(arguments, console, &home, Program::Standalone, file, connectors).await
}

async fn distributed(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let [file] = arguments.words() else { return usage(&DISTRIBUTED) };
    let home = home(arguments, console)?;
    run_file(arguments, console, &home, Program::Distributed, file, &[]).await
}

async fn mirror_maker(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let [file, others @ ..] = arguments.words() else { return usage(&MIRROR_MAKER) };
    let mut words = vec![file.clone()];
    if let Some(first) = arguments.value(&CLUSTERS)? {
        words.extend(["--clusters".to_owned(), first.to_owned()]);
        words.extend_from_slice(others);
    } else if !others.is_empty() {
        return usage(&MIRROR_MAKER);
    }
    let home = home(arguments, console)?;
    run_mirror_maker(arguments, console, &home, &words).await
}

fn plugin_path(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let [action] = arguments.words() else { return usage(&PLUGIN_PATH) };
    let home = home(arguments, console)?;
    let mut words = vec![action.clone()];
    for (name, value) in arguments.in_order(&[&WORKER_CONFIG, &LOCATION, &PATH, &DRY_RUN, &KEEP_NOT_FOUND]) {
        words.push(format!("--{name}"));
        words.extend(value.map(str::to_owned));
    }
    if arguments.in_order(&[&WORKER_CONFIG, &LOCATION, &PATH]).is_empty() {
        words.extend(["--plugin-path".to_owned(), home.plugins().display().to_string()]);
    }
    let (program, line) = prepare_java(arguments, console, &home)?.launch(Program::PluginPath, &words);
    console.flush()?;
    let status = Command::new(program).args(line).status().context("cannot start Java")?;
    match status.code() {
        Some(0) => Ok(()),
        code => Err(Stop::Status(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1))),
    }
}

fn usage(tool: &Tool) -> Result<(), Stop> {
    Err(Stop::Usage(tool.description.to_owned()))
}
