//! `join`: makes a new or wiped machine a node of a cluster that runs.
//!
//! The steps are: ask the [`cluster`], write the [`configuration`] file unless there is one, format the [`directories`],
//! run the node, and give a controller its [`vote`]. Nothing is written before all [`checks`] have passed, and each step skips
//! what an earlier run has done, so the command can be run again after any failure. It never names initial controllers, so
//! it cannot found a cluster.

mod checks;
mod cluster;
mod configuration;
mod directories;
mod file;
mod host;
mod vote;

use std::io;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, anyhow, bail};
use ottla_broker_server::{NodeOptions, StartCheck};
use ottla_cli_frame::membership::partitions_on;
use ottla_cli_frame::times::parse_duration;
use ottla_cli_frame::{Arguments, Console, Operand, OptionSpec, Run, Stop, Syntax, Tool, admin_client};
use ottla_client::{Admin, ClientConfig, find_node};
use ottla_config::{ServerConfig, Written};
use ottla_io::{RealDisk, SystemClock};
use tokio::runtime::{Builder, Runtime};

use self::cluster::Cluster;
use self::configuration::Wishes;
use self::directories::Directories;
use super::server::{self, LOG_FORMAT, LOG_LEVEL, Launch, LogOptions};

pub(crate) const TOOL: Tool = Tool {
    name: "join",
    script: None,
    summary: "Add this machine to a running cluster as a node.",
    description: "Adds a new or wiped machine to a running cluster. ADDRESS is the address of any broker in that \
        cluster. The command copies the settings from the cluster, writes a configuration file if none exists, formats \
        the data directories and starts the node. It is safe to run the command again after any failure.",
    syntax: Syntax::Operands {
        operands: &[Operand::required("ADDRESS")],
        options: &[
            ID,
            CONTROLLER,
            CONFIG,
            DIR,
            HOST,
            PORT,
            RACK,
            SECRETS,
            OVERRIDE,
            NO_START,
            COMMAND_CONFIG,
            TIMEOUT,
            LOG_FORMAT,
            LOG_LEVEL,
        ],
        examples: &[
            ("ottla join one.example:9092", "Add a new broker."),
            ("ottla join one.example:9092 --id 2", "Replace node 2 after its machine was lost."),
            (
                "ottla join one.example:9092 --config server.properties",
                "Rejoin with an existing configuration file after replacing the disk.",
            ),
            (
                "ottla join one.example:9092 --secrets one.properties",
                "Join with the passwords from another node's configuration file.",
            ),
        ],
    },
    run: Run::Plain(run),
};

const DEFAULT_FILE: &str = "server.properties";

const ID: OptionSpec = OptionSpec::value(
    "id",
    "ID",
    "The node ID. Defaults to an unused ID. With the ID of a node that is down, the new node inherits that node's \
     address, rack and roles.",
)
.integer();
const CONTROLLER: OptionSpec = OptionSpec::flag(
    "controller",
    "Also give the node the controller role. Requires a cluster that uses controller.quorum.bootstrap.servers.",
);
const CONFIG: OptionSpec = OptionSpec::value(
    "config",
    "FILE",
    "The node's configuration file. An existing file is used; otherwise the file is created.",
)
.with_default(DEFAULT_FILE);
const DIR: OptionSpec =
    OptionSpec::value("dir", "DIR", "The data directories, separated by commas. Defaults to ottla-data.");
const HOST: OptionSpec = OptionSpec::value(
    "host",
    "HOST",
    "The host name that clients and other nodes use to reach this machine. Defaults to the machine's host name, or to \
     the IP address from which it reaches the cluster.",
);
const PORT: OptionSpec = OptionSpec::value(
    "port",
    "PORT",
    "The client port. Defaults to the port of the existing broker. The ports of other listeners shift by the same amount.",
)
.integer();
const RACK: OptionSpec = OptionSpec::value("rack", "RACK", "The rack or availability zone of this machine.");
const SECRETS: OptionSpec = OptionSpec::value(
    "secrets",
    "FILE",
    "A copy of another node's configuration file. It supplies the settings that the cluster does not disclose: passwords \
     and super.users.",
);
const OVERRIDE: OptionSpec = OptionSpec::value(
    "override",
    "KEY=VALUE",
    "Override a setting copied from the cluster. The value is saved in a new configuration file. If the file already \
     exists, the value applies to this run only.",
)
.repeated();
const NO_START: OptionSpec = OptionSpec::flag(
    "no-start",
    "Write the configuration file and format the directories, but do not start the node. Use this if a service \
         manager starts the node.",
);
const COMMAND_CONFIG: OptionSpec = OptionSpec::value(
    "command-config",
    "FILE",
    "A properties file with client settings. By default, the command authenticates with the node's inter-broker \
     credentials.",
);
const TIMEOUT: OptionSpec =
    OptionSpec::value("timeout", "DURATION", "How long to wait for each response from the cluster.")
        .with_default("10s");

/// The configuration file among the words after `ottla join`.
pub(super) fn file_among(words: &[impl AsRef<str>]) -> &str {
    let mut words = words.iter().map(AsRef::as_ref);
    while let Some(word) = words.next() {
        match word.strip_prefix("--config") {
            Some("") => return words.next().unwrap_or(DEFAULT_FILE),
            Some(rest) if rest.starts_with('=') => return &rest[1..],
            _ => {}
        }
    }
    DEFAULT_FILE
}

/// A node's configuration, with its variables resolved.
struct Resolved {
    written: Written,
    config: ServerConfig,
}

impl Resolved {
    fn new(written: Written) -> Result<Self, Stop> {
        let written = server::completed(written)?;
        Ok(Self { config: server::resolve(&written)?, written })
    }

    fn start_check(&self) -> StartCheck {
        StartCheck::new(NodeOptions {
            written: self.written.clone(),
            config: self.config.clone(),
            disk: Arc::new(RealDisk),
            clock: Arc::new(SystemClock::new()),
            loggers: Arc::default(),
        })
    }
}

/// One run of the command.
struct Join<'a> {
    arguments: &'a Arguments,
    file: &'a str,
    wishes: Wishes,
    admin: Admin,
    cluster: Cluster,
}

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let clock = SystemClock::new();
    let logs = LogOptions::new(arguments, console)?.with_default_level("info");
    let (file, wishes) = (arguments.value(&CONFIG)?.unwrap_or_default(), wishes(arguments)?);
    let read = |file: &str| {
        server::read_unresolved(file).map(|read| read.with_overrides(arguments.values(&OVERRIDE)))
    };
    if arguments.value(&SECRETS)?.is_some_and(|secrets| file::is_same(secrets, file)) {
        return Err(Stop::Usage(format!(
            "--secrets {file} is this node's own configuration file, so the node would get the other node's id: rename \
             the copy."
        )));
    }
    let given = Path::new(file).exists().then(|| Resolved::new(read(file)?)).transpose()?;
    let secrets = arguments.value(&SECRETS)?.filter(|_| given.is_none()).map(read).transpose()?;
    // A file with nothing but secrets describes no node, and has no login of one.
    let other_node = secrets.clone().and_then(|written| Resolved::new(written).ok());

    let runtime =
        Builder::new_current_thread().enable_all().build().context("cannot start the network runtime")?;
    let (admin, cluster) =
        runtime.block_on(Box::pin(connect(arguments, given.as_ref().or(other_node.as_ref()))))?;
    let join = Join { arguments, file, wishes, admin, cluster };
    let node = match given {
        Some(node) if node.start_check().in_use().is_some() => {
            return join.finish_running(&node.config, &runtime, console);
        }
        Some(node) => runtime.block_on(Box::pin(join.prepare_given(node, console)))?,
        None => runtime.block_on(Box::pin(join.prepare_new(secrets.as_ref(), console)))?,
    };
    let config = node.config.clone();
    let formatted = Directories::read(&config).format(&join.cluster.membership.cluster_id)?;
    if !formatted.is_empty() {
        writeln!(
            console.out(),
            "Formatted {} for the cluster {}.",
            formatted.join(", "),
            join.cluster.membership.cluster_id
        )?;
    }
    for partition in Directories::read(&config).lacking(join.cluster.only_replicas(config.node_id))? {
        writeln!(
            console.out(),
            "{partition} has lost its records from offset 0 on, unless they are in tiered storage: its only replica was on the old disk of node {}.",
            config.node_id
        )?;
    }
    if arguments.has(&NO_START) {
        return Ok(join.write_next_steps(&config, console)?);
    }
    console.flush()?;
    let loggers = logs.install(console)?;
    let launch = Launch {
        written: node.written,
        config: node.config,
        clock,
        loggers,
        ports: "`listeners`",
        has_file: true,
    };
    server::run_until_stopped(launch, console, &mut |_, console| {
        // The node serves clients already, so it keeps running without its vote.
        if let Err(error) = join.take_vote(&config, &runtime, console) {
            writeln!(console.err()?, "ottla join: {error:#}")?;
        }
        join.write_welcome(&config, console)?;
        writeln!(console.out(), "From now on, start the node with: ottla server {file}")
    })
}

fn wishes(arguments: &Arguments) -> Result<Wishes, Stop> {
    let text = |spec: &OptionSpec| arguments.value(spec).map(|value| value.map(str::to_owned));
    let port = |port: i32| {
        let valid = u16::try_from(port).ok().filter(|port| *port > 0);
        valid.ok_or_else(|| {
            Stop::Usage(format!("--port {port} is not a valid port; use a number from 1 to 65535."))
        })
    };
    let id = arguments.integer(&ID)?;
    if let Some(id) = id.filter(|id| *id < 0) {
        return Err(Stop::Usage(format!("--id {id} is negative.")));
    }
    Ok(Wishes {
        id,
        is_controller: arguments.has(&CONTROLLER),
        dirs: text(&DIR)?,
        host: text(&HOST)?,
        port: arguments.integer(&PORT)?.map(port).transpose()?,
        rack: text(&RACK)?,
    })
}

/// `node` has the login for the cluster, unless the command line names another.
async fn connect(arguments: &Arguments, node: Option<&Resolved>) -> Result<(Admin, Cluster), Stop> {
    let text = arguments.value(&TIMEOUT)?.unwrap_or_default();
    let wrong =
        || Stop::Usage(format!("--timeout {text} is not a valid duration; use a value such as 30s or 2m."));
    let limit = parse_duration(text).ok_or_else(wrong)?;
    let settings = arguments.value(&COMMAND_CONFIG)?;
    let mut config = admin_client(settings, Some(&arguments.words()[0]))?.client().config().clone();
    if let Some(node) = node.filter(|_| settings.is_none()) {
        let security = node.start_check().broker_security().map_err(|error| anyhow!("{error}"))?;
        config = ClientConfig { security, ..config };
    }
    let address = find_node(&config, limit).await.map_err(|none| {
        anyhow!(
            "{none}\
             \nADDRESS must be a running broker. If it requires TLS or a login, use its inter-broker listener and pass \
             a copy of its configuration file with --secrets, or pass client settings with --command-config.\
             \nA node that has already joined can start on its own: ottla server FILE"
        )
    })?;
    let admin = Admin::new(config).with_timeout(limit);
    let cluster = Cluster::describe(&admin, address).await?;
    Ok((admin, cluster))
}

impl Join<'_> {
    /// Derives the configuration from the cluster's, and writes it to the file.
    async fn prepare_new(
        &self,
        secrets: Option<&Written>,
        console: &mut Console<'_>,
    ) -> Result<Resolved, Stop> {
        let id = self.wishes.id.unwrap_or_else(|| self.cluster.free_id());
        if self.wishes.id.is_some() {
            cluster::wait_until_down(&self.admin, id).await?;
        }
        if self.wishes.is_controller {
            checks::may_vote(id, &self.cluster)?;
        }
        let host = || host::towards(&self.cluster.model.address);
        let learnt = configuration::derive(&self.cluster, &self.wishes, id, &host, &host::is_free)?;
        let overrides = self.arguments.values(&OVERRIDE);
        configuration::check_networks(&self.cluster.model, &self.wishes, &overrides)?;
        let written = configuration::with_secrets(learnt, &self.cluster.model, secrets, &overrides)?;
        let node = Resolved::new(written.clone())?;
        if node.config.node_id != id {
            return Err(Stop::Usage("--override cannot set node.id; use --id.".to_owned()));
        }
        self.check(&node).await?;
        file::write(self.file, &written, self.wishes.id.is_none())?;
        writeln!(console.out(), "Wrote {}: {}.", self.file, configuration::summary(&node.config))?;
        Ok(node)
    }

    async fn prepare_given(&self, mut node: Resolved, console: &mut Console<'_>) -> Result<Resolved, Stop> {
        checks::wishes(&self.wishes, &node.config, self.file)?;
        let directories = Directories::read(&node.config);
        let lost = node.config.node_id;
        // Two machines that join at the same moment choose the same id, and the controller admits only one of them.
        let has_lost_race = self.wishes.id.is_none()
            && file::has_chosen_id(self.file, lost)?
            && self
                .cluster
                .membership
                .broker(lost)
                .is_some_and(|holder| !checks::is_at(&node.config, &holder.address))
            && self
                .cluster
                .membership
                .voter(lost)
                .is_none_or(|voter| Some(voter.directory_id) != directories.metadata_id())
            && !directories.has_partitions()?;
        if has_lost_race {
            let id = self.cluster.free_id();
            directories.change_node_id(&self.cluster.membership.cluster_id, id)?;
            file::change_chosen_id(self.file, lost, id)?;
            writeln!(console.out(), "Another machine has become node {lost}; this one is now node {id}.")?;
            node = Resolved::new(
                server::read_unresolved(self.file)?.with_overrides(self.arguments.values(&OVERRIDE)),
            )?;
        }
        self.check(&node).await?;
        writeln!(console.out(), "Using {}: {}.", self.file, configuration::summary(&node.config))?;
        Ok(node)
    }

    /// Fails unless the node can start, and may.
    async fn check(&self, node: &Resolved) -> anyhow::Result<()> {
        let config = &node.config;
        checks::fits(config, &self.cluster)?;
        Directories::read(config).check(&self.cluster.membership.cluster_id)?;
        cluster::wait_until_down(&self.admin, config.node_id).await?;
        let check = node.start_check();
        if let Some(error) = check.in_use() {
            bail!("{error}");
        }
        if let Some(error) = check.configuration().first() {
            bail!(
                "the node could not start: {error}\nput the file there, or change the setting with --override KEY=VALUE"
            );
        }
        if let Some(error) = check.listeners().first() {
            bail!(
                "the node could not start: {error}\nstop the program that uses the port, or choose others with --host and --port"
            );
        }
        Ok(())
    }

    /// The node of the file runs on this machine already, so only its vote can be missing.
    fn finish_running(
        &self,
        config: &ServerConfig,
        runtime: &Runtime,
        console: &mut Console<'_>,
    ) -> Result<(), Stop> {
        checks::wishes(&self.wishes, config, self.file)?;
        Directories::read(config).check(&self.cluster.membership.cluster_id)?;
        let id = config.node_id;
        writeln!(console.out(), "Node {id} of {} runs already.", self.file)?;
        let is_admitted =
            self.cluster.membership.broker(id).is_some_and(|broker| checks::is_at(config, &broker.address));
        if config.process_roles.broker && !is_admitted {
            return Err(anyhow!(
                "the node is running, but has not registered as a broker at its configured address yet: \
                 check the node's log, and run this command again"
            )
            .into());
        }
        self.take_vote(config, runtime, console)?;
        Ok(self.write_welcome(config, console)?)
    }

    /// The directory with which the node should be a voter, unless it is one or the voters are static.
    fn missing_vote(&self, config: &ServerConfig) -> Option<ottla_wire::Uuid> {
        let directory = Directories::read(config).metadata_id()?;
        let has_vote = self
            .cluster
            .membership
            .voter(config.node_id)
            .is_some_and(|voter| voter.directory_id == directory);
        (config.process_roles.controller && self.cluster.has_dynamic_voters && !has_vote).then_some(directory)
    }

    fn take_vote(
        &self,
        config: &ServerConfig,
        runtime: &Runtime,
        console: &mut Console<'_>,
    ) -> anyhow::Result<()> {
        let Some(directory) = self.missing_vote(config) else { return Ok(()) };
        let id = config.node_id;
        let taken = runtime.block_on(Box::pin(vote::take(&self.admin, config, directory)));
        taken.with_context(|| {
            format!(
                "node {id} is running, but is not a voter; run this command again while the node is running"
            )
        })?;
        Ok(writeln!(console.out(), "Node {id} is a voter of the metadata quorum.")?)
    }

    fn write_welcome(&self, config: &ServerConfig, console: &mut Console<'_>) -> io::Result<()> {
        let id = config.node_id;
        writeln!(console.out(), "Node {id} is in the cluster {}.", self.cluster.membership.cluster_id)?;
        self.write_source_of_partitions(config, console)
    }

    fn write_next_steps(&self, config: &ServerConfig, console: &mut Console<'_>) -> io::Result<()> {
        writeln!(console.out(), "Start the node with: ottla server {}", self.file)?;
        if self.missing_vote(config).is_some() && !config.keys.quorum.controller_quorum_auto_join_enable {
            writeln!(console.out(), "Then run this command again to make the controller a voter.")?;
        }
        self.write_source_of_partitions(config, console)
    }

    fn write_source_of_partitions(&self, config: &ServerConfig, console: &mut Console<'_>) -> io::Result<()> {
        if !config.process_roles.broker {
            return Ok(());
        }
        let single = self.cluster.only_replicas(config.node_id).len();
        match partitions_on(&self.cluster.topics, config.node_id).len() {
            0 if self.cluster.model.balances_itself => {
                writeln!(
                    console.out(),
                    "The cluster assigns partitions to it automatically, because ottla.balance=auto is set."
                )
            }
            0 => writeln!(console.out(), "It has no partitions yet: run `ottla balance` to move some to it."),
            count if single > 0 => writeln!(
                console.out(),
                "{single} of its {count} partitions have no other replica; `ottla balance --replication-factor N` adds some. \
                 `ottla top` shows replicas that have not caught up."
            ),
            count => writeln!(
                console.out(),
                "Its replicas, {count} in all, catch up with their leaders; `ottla top` shows those that have not."
            ),
        }
    }
}
