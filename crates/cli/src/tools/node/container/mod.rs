//! `container`: starts a node by the variables of its environment, as Apache Kafka's container image does.
//!
//! The scripts of Ottla's image call it. [`settings`] derives the configuration from the variables.

mod format;
mod log_level;
mod secrets;
mod settings;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, anyhow};

pub(super) use self::format::is_this_machine;
use ottla_cli_frame::{Arguments, Console, OptionSpec, Run, Stop, Syntax, Tool};

use super::server::{self, LOG_FORMAT, LOG_LEVEL};

pub(crate) const TOOL: Tool = Tool {
    name: "container",
    script: None,
    summary: "Run a node in a container, configured by environment variables.",
    description: "Runs a node in a container. The configuration comes from environment variables, with the same naming \
        rules as in Apache Kafka's image: for example, KAFKA_LOG_DIRS sets log.dirs. The log directories are formatted \
        on the first start.",
    syntax: Syntax::Operands {
        operands: &[],
        options: &[CONFIG, CONFIGURE_ONLY, LOG_FORMAT, LOG_LEVEL],
        examples: &[("ottla container", "Start the node, as the image's startup scripts do.")],
    },
    run: Run::Plain(run),
};

const CONFIG: OptionSpec = OptionSpec::value(
    "config",
    "FILE",
    "The path of the configuration file to generate before the node starts.",
)
.with_default("/opt/kafka/config/server.properties");
const CONFIGURE_ONLY: OptionSpec =
    OptionSpec::flag("configure-only", "Generate the configuration file without starting the node.");

/// The id of a new cluster. All nodes of a cluster must have the same one, so the default is that of Apache Kafka's
/// image.
const CLUSTER_ID: &str = "CLUSTER_ID";
const DEFAULT_CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";

/// The variables of the container by their names.
type Variables = BTreeMap<String, String>;

/// The files from which a configuration is made.
struct Files<'a> {
    /// The configuration of a node for which the user has set nothing.
    defaults: &'a str,
    /// The user's own configuration, if there is one.
    mounted: &'a str,
    /// The folder of key stores and passwords.
    secrets: &'a str,
}

const FILES: Files<'static> = Files {
    defaults: "/etc/kafka/docker/server.properties",
    mounted: "/mnt/shared/config/server.properties",
    secrets: "/etc/kafka/secrets",
};

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let file = arguments.value(&CONFIG)?.unwrap_or_default();
    let variables = variables()?;
    let cluster_id = variables.get(CLUSTER_ID).filter(|id| !id.is_empty()).cloned();
    let level = log_level::of_loggers(variables.get("KAFKA_LOG4J_LOGGERS").map_or("", String::as_str));
    let text = configuration(variables, &FILES)?;
    fs::write(file, text).with_context(|| {
        format!("{file} file not writable; run the container as a user in the group 0, such as appuser")
    })?;
    if arguments.has(&CONFIGURE_ONLY) {
        return Ok(());
    }
    let config = server::resolve(&server::read_configuration(file, [])?)?;
    if let Some(cluster_id) = format::format_unless_formatted(&config, cluster_id.as_deref())? {
        let directories = config.log_dirs.join(", ");
        writeln!(console.out(), "Formatted {directories} for the cluster {cluster_id}.")?;
    }
    become_server(file, level, arguments, console)
}

/// Replaces this process by `ottla server`, since `server-stop` finds nodes by that command line. `level` applies
/// unless the user has set one.
fn become_server(
    file: &str,
    level: &str,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    // Without /proc, a process cannot tell where its binary is.
    let mut server = Command::new(console.binary().unwrap_or_else(|| Path::new("ottla")));
    server.arg("server").arg(file);
    for (name, value) in arguments.in_order(&[&LOG_FORMAT, &LOG_LEVEL]) {
        server.arg(format!("--{name}")).args(value);
    }
    let has_level =
        arguments.has(&LOG_LEVEL) || console.variable("OTTLA_LOG").is_some_and(|level| !level.is_empty());
    if !has_level {
        server.arg(format!("--{}", LOG_LEVEL.name)).arg(level);
    }
    console.flush()?;
    Err(anyhow!("cannot start ottla server: {}", server.exec()).into())
}

/// The variables of this process that Apache Kafka's image knows.
fn variables() -> anyhow::Result<Variables> {
    let named = env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value)));
    let text = |(name, value): (String, OsString)| match value.into_string() {
        Ok(value) => Ok((name, value)),
        Err(_) => Err(anyhow!("the value of {name} is not valid UTF-8")),
    };
    named.filter(|(name, _)| name == CLUSTER_ID || name.starts_with("KAFKA_")).map(text).collect()
}

/// The text of the configuration file.
fn configuration(mut variables: Variables, files: &Files<'_>) -> anyhow::Result<Vec<u8>> {
    settings::check_advertised_listeners(&mut variables)?;
    settings::check_logins(&variables)?;
    secrets::read(&mut variables, files.secrets.as_ref())?;
    let base = match mounted(files.mounted)? {
        // Apache Kafka's image would write a configuration without a node.
        None if !settings::describe_node(&variables) => {
            fs::read(files.defaults).with_context(|| format!("cannot read {}", files.defaults))?
        }
        mounted => {
            settings::add_listeners(&mut variables);
            mounted.unwrap_or_default()
        }
    };
    let settings = settings::to_properties(&variables);
    // The last value of a key counts.
    Ok([base, b"\n".to_vec(), settings.into_bytes()].concat())
}

/// The user's configuration file, unless there is none or it is empty.
fn mounted(path: &str) -> anyhow::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Ok(text) => Ok(Some(text).filter(|text| !text.trim_ascii().is_empty())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot read {path}")),
    }
}

#[cfg(test)]
mod tests {
    use ottla_config::{ServerConfig, Written};

    use super::*;

    /// Writes the files of the image, and the user's, to a directory and returns the configuration.
    fn configured(mounted: Option<&str>, variables: &[(&str, &str)]) -> Written {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
        let (defaults, own) = (path("defaults"), path("mounted"));
        fs::write(&defaults, include_str!("../scripts/config/kraft-server.properties")).unwrap();
        if let Some(text) = mounted {
            fs::write(&own, text).unwrap();
        }
        let files = Files { defaults: &defaults, mounted: &own, secrets: "" };
        let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let text = configuration(variables.collect(), &files).unwrap();
        Written::from_file("server.properties", &text).unwrap()
    }

    #[test]
    fn without_variables_the_defaults_apply() {
        for mounted in [None, Some(" \n \n")] {
            let written = configured(mounted, &[("KAFKA_HEAP_OPTS", "-Xmx1g"), (CLUSTER_ID, "x")]);
            assert_eq!(written.text("listeners"), Some("PLAINTEXT://:9092,CONTROLLER://:9093"));
            assert_eq!(ServerConfig::from_written(&written).unwrap().log_dirs, ["/tmp/kraft-combined-logs"]);
        }
    }

    #[test]
    fn variables_that_describe_no_node_change_the_defaults() {
        let advertised = ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka.example:9092");
        let written = configured(None, &[("KAFKA_NUM_PARTITIONS", "3"), advertised]);
        assert_eq!(written.text("num.partitions"), Some("3"));
        assert_eq!(written.text("advertised.listeners"), Some(advertised.1));
        assert_eq!(written.text("listeners"), Some("PLAINTEXT://:9092,CONTROLLER://:9093"));
        assert_eq!(ServerConfig::from_written(&written).unwrap().node_id, 1);
    }

    #[test]
    fn variables_that_describe_a_node_replace_the_defaults() {
        let advertised = ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka-2:9092");
        let written = configured(None, &[("KAFKA_NODE_ID", "2"), advertised]);
        assert_eq!(written.text("listeners"), Some("PLAINTEXT://0.0.0.0:9092"));
        assert_eq!(written.text("process.roles"), None);
    }

    #[test]
    fn variables_override_the_mounted_file() {
        let file = "process.roles=broker\nlog.dirs=/data";
        let written = configured(Some(file), &[("KAFKA_PROCESS_ROLES", "broker,controller")]);
        assert_eq!(written.text("process.roles"), Some("broker,controller"));
        assert_eq!(written.text("log.dirs"), Some("/data"));
        assert_eq!(written.text("num.partitions"), None, "the defaults do not apply");
    }
}
