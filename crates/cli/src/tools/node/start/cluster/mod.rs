//! `--nodes N`: a cluster on this machine. Each node is a process of its own, so that one can be killed while the
//! others continue.
//!
//! For each node, the directory has the data in `node-I`, the log in `node-I.log` and the configuration in
//! `node-I.properties`. `ottla server` starts a single node again by that file.

mod configuration;
mod directory;
mod node;
mod page;
mod ports;
mod secure;
mod watch;

use std::collections::BTreeMap;
use std::path::{Path, absolute};

use anyhow::{Context, anyhow};
use ottla_config::ServerConfig;
use ottla_io::{RealDisk, SystemClock};
use ottla_quorum::storage::LogDirectories;

use self::configuration::Configuration;
use self::directory::Directory;
pub(super) use self::directory::Found;
use ottla_cli_frame::random::random_uuid;
use ottla_cli_frame::{Arguments, Console, Stop};

use self::node::Node;
use self::page::Page;
use self::secure::Secure;
use self::watch::Watch;
use super::configuration::{SERVICES, reachable};
use super::{HOST, SECURE, format, port, text_of};
use crate::tools::node::server;
use crate::tools::node::server::{LOG_FORMAT, LOG_LEVEL, LogOptions};

/// More nodes are of no use on one machine: all are voters of the quorum.
pub(super) const NODES_MAX: u16 = 9;

/// The file with the client properties of the administrator.
const ADMIN: &str = "admin.properties";

/// Runs `count` nodes with their data in `path`, until a signal stops them.
pub(super) fn run(
    count: u16,
    path: &str,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let clock = SystemClock::new();
    // Check the log options here, since errors of the nodes would only show in their logs.
    LogOptions::new(arguments, console)?;
    let full_path = absolute(path).with_context(|| format!("--dir: invalid path {path:?}"))?;
    text_of(&full_path)?;
    let mut configuration = Configuration {
        directory: full_path.clone(),
        host: arguments.value(&HOST)?.unwrap_or_default().to_owned(),
        port: port(arguments, count)?,
        count,
        overrides: super::overrides(arguments)?,
        secure: None,
        services: BTreeMap::new(),
    };
    configuration.check_overrides()?;
    let certificates = arguments.value(&SECURE)?;
    Found::read(&full_path)?.must_be(count, certificates.is_some(), path)?;
    ports::must_be_free(&configuration)?;
    let directory = Directory::new(Path::new(path));
    let secure = certificates
        .map(|certificates| Secure::new(certificates, reachable(&configuration.host), &directory));
    configuration.secure = secure.transpose()?;
    for problem in ports::assign_services(&mut configuration) {
        writeln!(console.err()?, "ottla: {problem}")?;
    }
    prepare(&configuration, &directory, &clock)?;

    let binary = console.binary().ok_or_else(|| anyhow!("cannot determine the path of the ottla binary"))?;
    let options: Vec<String> = arguments
        .in_order(&[&LOG_FORMAT, &LOG_LEVEL])
        .into_iter()
        .flat_map(|(name, value)| [format!("--{name}"), value.unwrap_or_default().to_owned()])
        .collect();
    let binary = binary.to_owned();
    let start = |id| Node::start(id, configuration.address(id), &binary, &options, &directory);
    Watch::new(clock, (1..=count).map(start), page(&configuration, &directory))?.run(console)
}

fn page(configuration: &Configuration, directory: &Directory) -> Page {
    let ids = || 1..=configuration.count;
    let services = SERVICES
        .map(|service| (service.title, ids().filter_map(|id| configuration.url(service.name, id)).collect()));
    let controllers = ("Controller", ids().map(|id| configuration.controller(id)).collect());
    let file = |name| directory.file(name).display().to_string();
    Page {
        ports: services.into_iter().chain([controllers]).collect(),
        admin: configuration.secure.as_ref().map(|_| [file(ADMIN), file("admin.password")]),
    }
}

/// Writes the configuration files and formats new data directories.
fn prepare(configuration: &Configuration, directory: &Directory, clock: &SystemClock) -> Result<(), Stop> {
    let ids = 1..=configuration.count;
    let written: Vec<_> = ids.map(|id| (id, configuration.of_node(id))).collect();
    let mut configs: Vec<ServerConfig> = Vec::new();
    for (_, written) in &written {
        configs.push(server::resolve(written)?);
    }
    for (id, written) in &written {
        directory.write_configuration(*id, written)?;
    }
    if let Some(properties) = configuration.of_admin() {
        directory.write(ADMIN, &properties)?;
    }
    let found: Vec<_> = configs.iter().map(|config| (config, directories_of(config))).collect();
    let mut formatted = found.iter().flat_map(|(_, found)| found.formatted.values());
    let cluster_id = formatted.find_map(|properties| properties.cluster_id.clone());
    let cluster_id = cluster_id.unwrap_or_else(|| random_uuid().to_string());
    // A node without data starts empty and copies everything from the others. Other problems with data are reported by
    // the node.
    for (config, _) in found.iter().filter(|(_, found)| found.formatted.is_empty() && found.failed.is_empty())
    {
        format(config, &cluster_id, configuration.secure.iter().flat_map(Secure::users).collect(), clock)?;
    }
    Ok(())
}

fn directories_of(config: &ServerConfig) -> LogDirectories {
    LogDirectories::read(&RealDisk, config.log_dirs.iter().map(String::as_str))
}
