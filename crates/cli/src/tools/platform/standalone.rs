//! Runs the schema registry or streaming SQL as a process of its own, by a properties file.

use std::fs;

use anyhow::Context;
use ottla_cli_frame::{Arguments, Console, Stop, StopSignals, Tool};
use ottla_http::server::{ALLOW_HOSTS, Listener, Server};
use ottla_java::Properties;
use tokio::runtime::Builder;

use crate::tools::node::server::LogOptions;

/// Opens `HOST:PORT`.
type Listen<'a> = &'a dyn Fn(&str) -> anyhow::Result<Listener>;

/// Runs a server until a signal stops it. `start` gets the name and the entries of the file, and what opens a port.
pub(crate) fn run(
    tool: &Tool,
    name: &str,
    arguments: &Arguments,
    console: &mut Console<'_>,
    start: impl FnOnce(&str, &[(&str, &str)], Listen<'_>) -> anyhow::Result<Server>,
) -> Result<(), Stop> {
    let [file] = arguments.words() else { return Err(Stop::Usage(tool.description.to_owned())) };
    LogOptions::new(arguments, console)?.with_default_level("info").install(console)?;
    let bytes = fs::read(file).with_context(|| format!("cannot read the configuration file {file}"))?;
    let properties = Properties::parse(&bytes).with_context(|| format!("{file} cannot be read"))?;
    let entries = properties.entries.iter().map(|entry| (entry.key.as_str(), entry.value.as_str()));
    let (hosts, entries): (Vec<_>, Vec<_>) = entries.partition(|(key, _)| *key == ALLOW_HOSTS);
    let listen = |address: &str| {
        let mut listener =
            Listener::bind(address).with_context(|| format!("cannot listen on {address} (listeners)"))?;
        hosts.iter().for_each(|(_, names)| listener.allow_hosts(names));
        Ok(listener)
    };
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start the runtime that waits for signals")?;
    let mut signals = runtime.block_on(async { StopSignals::listen() })?;
    let server = start(file, &entries, &listen)?;
    writeln!(console.out(), "The {name} listens on {}", server.url())?;
    console.flush()?;
    runtime.block_on(signals.next());
    drop(server);
    Ok(())
}
