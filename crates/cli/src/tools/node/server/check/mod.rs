//! `server --check`: names what would stop a node from starting, and what will be different, before it takes the place of
//! Apache Kafka's node, or of an earlier release's, on the same file and directories.
//!
//! It changes nothing, and Apache Kafka's node may still run. Each file looks at one thing; [`StartCheck`] runs the steps
//! that a start begins with.

mod certificates;
mod directories;
mod environment;
mod file;
mod findings;
mod metadata;
mod ports;
mod releases;
mod running;
#[cfg(test)]
mod tests;
mod user;

use std::sync::Arc;

use ottla_broker_server::{NodeOptions, StartCheck};
use ottla_cli_frame::node_config::read_file;
use ottla_cli_frame::{Console, Stop};
use ottla_config::ServerConfig;
use ottla_io::{RealDisk, SystemClock};

use self::environment::Environment;
use self::findings::Findings;
use self::running::RunningNode;

/// Checks the node of a configuration file. Ends with status 1 if it would not start, or a certificate has expired.
pub(super) fn run<'a>(
    file: &str,
    overrides: impl IntoIterator<Item = &'a str>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let mut findings = Findings::default();
    check(file, overrides, &|name| console.variable(name), &mut findings);
    findings.write(console.out())?;
    if findings.is_fit() { Ok(()) } else { Err(Stop::Status(1)) }
}

fn check<'a>(
    file: &str,
    overrides: impl IntoIterator<Item = &'a str>,
    variable: &dyn Fn(&str) -> Option<String>,
    findings: &mut Findings,
) {
    let mut written = match read_file(file, overrides) {
        Ok(written) => written,
        Err(error) => return findings.stop(format!("{error:#}")),
    };
    let running = ServerConfig::from_written(&written).ok().and_then(|config| RunningNode::find(&config));
    let environment = Environment::new(variable, running.as_ref());
    environment.check(findings);
    if let Err(error) = environment.java_options().complete_server(&mut written) {
        findings.stop(format!("{error:#}"));
    }
    let Some(config) = file::resolve(&written, findings) else { return };
    let check = StartCheck::new(NodeOptions {
        written: written.clone(),
        config: config.clone(),
        disk: Arc::new(RealDisk),
        clock: Arc::new(SystemClock::new()),
        loggers: Arc::default(),
    });
    check.configuration().iter().for_each(|error| findings.stop(error.to_string()));
    let keys = &config.keys.platform;
    if let Err(error) =
        super::platform::read_rules(keys.console_roles.as_deref(), keys.console_masks.as_deref())
    {
        findings.stop(format!("the console would not start: {error}"));
    }
    certificates::check(&config, findings);
    file::compare(&written, &config, findings);
    releases::check(&written, &config, environment.has_proxy(), findings);
    if directories::check(&config, running.as_ref(), findings) {
        metadata::check(&check, &written, &config, findings);
    }
    match &running {
        Some(running) => findings.note(running.to_string()),
        None => ports::check(&check, findings),
    }
}
