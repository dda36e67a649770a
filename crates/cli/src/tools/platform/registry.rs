//! `registry`: runs a schema registry for any Kafka cluster, as a process of its own, like Confluent's
//! `schema-registry-start`.

use anyhow::Context;
use ottla_cli_frame::{Arguments, Console, Run, Stop, Syntax, Tool};
use ottla_registry::server::ServerConfig;

use super::standalone;
use crate::tools::node::server::{LOG_FORMAT, LOG_LEVEL};

pub(crate) const TOOL: Tool = Tool {
    name: "registry",
    script: None,
    summary: "Run a schema registry for any Kafka cluster.",
    description: "USAGE: ottla registry schema-registry.properties\n\nRuns a standalone schema registry for any Kafka \
        cluster.",
    syntax: Syntax::Options(&[LOG_FORMAT, LOG_LEVEL]),
    run: Run::Plain(run),
};

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    standalone::run(&TOOL, "schema registry", arguments, console, |file, entries, listen| {
        let config = ServerConfig::from_properties(entries.iter().copied());
        let config = config.with_context(|| format!("{file} is not valid"))?;
        let listener = listen(&config.listener)?;
        if !listener.address().ip().is_loopback() && !config.needs_certificate {
            tracing::warn!(
                "other machines can read and change all schemas without a login; use listeners=http://127.0.0.1:{}, or https:// \
                 with ssl.client.authentication=REQUIRED",
                listener.address().port()
            );
        }
        let server = listener.serve(config).context("cannot start the schema registry")?;
        Ok(server)
    })
}
