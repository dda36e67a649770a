//! `connect`: runs a worker for built-in connectors, or Apache Kafka's with any connector, and installs connectors for that.

mod built_in;
mod plugins;
mod scripts;
mod worker;

use std::path::{Path, absolute};
use std::sync::LazyLock;

use anyhow::{Context, anyhow};
use ottla_config::Legacy;
use ottla_connect::connector_config::BuiltInCheck;
use ottla_connect::java::command::Program;
use ottla_connect::java::home::Home;
use ottla_connect::java::install::Source;
use ottla_connect::java::jvm::{self, JavaError};
use ottla_connect::java::setup::JavaSetup;
use ottla_connect_core::BuiltIn;
use ottla_connect_core::Plugins;
use ottla_connect_core::transforms::{PREDICATE_NAMES, TRANSFORM_NAMES};
use ottla_connect_formats::REGISTRY_CONVERTERS;
use ottla_connectors::CONNECTORS;

pub(crate) use self::plugins::similar_connector;
pub(crate) use self::scripts::{DISTRIBUTED, MIRROR_MAKER, PLUGIN_PATH, STANDALONE};
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, OptionSpec, Run, Stop, Syntax, TIMEOUT, Tool,
};

use crate::tools::node::server::{LOG_FORMAT, LOG_LEVEL, OVERRIDE};

/// What runs without Java.
pub(crate) const PLUGINS: Plugins = Plugins {
    connectors: CONNECTORS,
    converters: REGISTRY_CONVERTERS,
    transforms: TRANSFORM_NAMES,
    predicates: PREDICATE_NAMES,
};

pub(crate) const IS_BUILT_IN: BuiltInCheck =
    |settings| PLUGINS.runtime(settings) == ottla_connect_core::Runtime::Ottla;

/// The beginnings of the classes that run without Java in spite of [`Legacy::JavaConnectors`].
const FIRST_BUILT_IN: [&str; 13] = [
    "com.redis.",
    "io.aiven.",
    "io.confluent.connect.azure.blob.",
    "io.confluent.connect.elasticsearch.",
    "io.confluent.connect.gcs.",
    "io.confluent.connect.jdbc.",
    "io.confluent.connect.s3.",
    "io.debezium.connector.jdbc.",
    "io.debezium.connector.mariadb.",
    "io.debezium.connector.mysql.",
    "io.debezium.connector.postgresql.",
    "io.ottla.",
    "org.apache.kafka.",
];

static FIRST_CONNECTORS: LazyLock<Vec<BuiltIn>> = LazyLock::new(|| {
    let is_first =
        |connector: &&BuiltIn| FIRST_BUILT_IN.iter().any(|start| connector.class.class.starts_with(start));
    CONNECTORS.iter().filter(is_first).copied().collect()
});

/// What runs without Java in a worker with this value of `ottla.legacy`.
pub(crate) fn plugins_with(legacy: &str) -> Plugins {
    if Legacy::JavaConnectors.is_in(legacy) {
        Plugins { connectors: &FIRST_CONNECTORS, ..PLUGINS }
    } else {
        PLUGINS
    }
}

/// [`IS_BUILT_IN`] with [`Legacy::JavaConnectors`].
pub(crate) const WAS_BUILT_IN: BuiltInCheck = |settings| {
    plugins_with(Legacy::JavaConnectors.name()).runtime(settings) == ottla_connect_core::Runtime::Ottla
};

pub(crate) const TOOL: Tool = Tool {
    name: "connect",
    script: None,
    summary: "Run a Kafka Connect worker and install connector plugins.",
    description: "USAGE: ottla connect [COMMAND] [OPTION]...\
        \n\nRuns a Kafka Connect worker, or manages its connector plugins. Use one of these forms:\
        \n\n    ottla connect                                             Run a worker without a configuration file.\
        \n    ottla connect worker.properties [connector.properties…]   Run a standalone worker.\
        \n    ottla connect --distributed worker.properties             Run a distributed worker.\
        \n    ottla connect install NAME|GROUP:ARTIFACT:VERSION|DIR…    Install plugins.\
        \n    ottla connect list                                        List the available connectors.\
        \n    ottla connect remove NAME…                                Remove installed plugins.\
        \n    ottla connect download DIR [NAME…]                        Download files for offline installation.",
    syntax: Syntax::Options(&[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        PORT,
        JAVA,
        BUILT_IN,
        DISTRIBUTED_FILE,
        HEAP,
        OVERRIDE,
        FROM,
        DIRECTORY,
        TIMEOUT,
        LOG_FORMAT,
        LOG_LEVEL,
    ]),
    run: Run::Service(|arguments, console| Box::pin(run(arguments, console))),
};

const PORT: OptionSpec =
    OptionSpec::value("port", "port", "The port of the worker's REST API.").with_default("8083").integer();
const JAVA: OptionSpec =
    OptionSpec::flag("java", "Run Apache Kafka's Java worker. This is the default if Java is installed.");
const BUILT_IN: OptionSpec = OptionSpec::flag(
    "built-in",
    "Run Ottla's own worker for built-in connectors, which nodes also include. This is the default if Java is not \
     installed.",
);
const DISTRIBUTED_FILE: OptionSpec = OptionSpec::value(
    "distributed",
    "file",
    "Run a distributed worker with this properties file. It stores connectors in Kafka and shares them with the other \
     workers in its group.",
);
const HEAP: OptionSpec = OptionSpec::value(
    "heap",
    "MiB",
    "The Java heap size in MiB. Defaults to 256, unless KAFKA_HEAP_OPTS sets it.",
)
.integer();
const FROM: OptionSpec = OptionSpec::value(
    "from",
    "directory",
    "Install from this directory, which ottla connect download created, on a machine without network access.",
);
const DIRECTORY: OptionSpec = OptionSpec::value(
    "dir",
    "directory",
    "The installation directory for the worker and its connectors. Defaults to ottla/connect under XDG_DATA_HOME or \
     ~/.local/share.",
);

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let home = home(arguments, console)?;
    let words: Vec<&str> = arguments.words().iter().map(String::as_str).collect();
    match (arguments.value(&DISTRIBUTED_FILE)?, &*words) {
        (Some(file), []) => {
            worker::run_file(arguments, console, &home, Program::Distributed, file, &[]).await
        }
        (Some(_), _) => Err(Stop::Usage(TOOL.description.to_owned())),
        (None, []) if is_built_in(arguments, console) => built_in::run(arguments, console, home).await,
        (None, []) => worker::run_local(arguments, console, &home).await,
        (None, ["list"]) => plugins::list(console, &home),
        (None, ["install", names @ ..]) if !names.is_empty() => {
            plugins::install(arguments, console, &home, names)
        }
        (None, ["remove", names @ ..]) if !names.is_empty() => plugins::remove(console, &home, names),
        (None, ["download", folder, names @ ..]) => plugins::download(console, folder, names),
        (None, ["install" | "remove" | "download"]) => Err(Stop::Usage(TOOL.description.to_owned())),
        (None, [file, ..]) => {
            let connectors = &arguments.words()[1..];
            worker::run_file(arguments, console, &home, Program::Standalone, file, connectors).await
        }
    }
}

/// Which worker runs without a properties file. If Java is missing, only one of them can.
fn is_built_in(arguments: &Arguments, console: &Console<'_>) -> bool {
    let lacks_java = || {
        let found = jvm::find(console.variable("JAVA_HOME").as_deref());
        matches!(found, Err(JavaError::Missing))
    };
    arguments.has(&BUILT_IN) || (!arguments.has(&JAVA) && lacks_java())
}

/// How the worker of a node starts Apache's beside it; none if the user has no home folder.
pub(crate) fn java_setup(console: &Console<'_>) -> Option<JavaSetup> {
    JavaSetup::of_user(|name| console.variable(name), console.binary()?.to_owned())
}

fn home(arguments: &Arguments, console: &Console<'_>) -> anyhow::Result<Home> {
    if let Some(directory) = arguments.value(&DIRECTORY)? {
        let path = absolute(directory).with_context(|| format!("--dir: invalid path {directory:?}"))?;
        return Ok(Home::new(path));
    }
    let (data, home) = (console.variable("XDG_DATA_HOME"), console.variable("HOME"));
    Home::of_user(data.as_deref(), home.as_deref())
        .ok_or_else(|| anyhow!("HOME is not set; specify a directory for connectors with --dir"))
}

fn source(arguments: &Arguments) -> Result<Source<'_>, Stop> {
    Ok(arguments.value(&FROM)?.map_or(Source::Maven, |folder| Source::Folder(Path::new(folder))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legacy_key_leaves_later_classes_to_java() {
        for (class, was_built_in) in
            [("MongoSink", false), ("MongoDb", false), ("S3Sink", true), ("Postgres", true)]
        {
            let has = |legacy| plugins_with(legacy).connector(class).is_some();
            assert_eq!(
                [has("literal-stars"), has("literal-stars, java-connectors")],
                [true, was_built_in],
                "{class}"
            );
        }
    }
}
