//! Starts a node, waits for a signal, and stops it.

use std::convert::Infallible;
use std::io;
use std::process::exit;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::Context;
use ottla_broker::Loggers;
use ottla_broker_server::{BindError, BoundListener, Node, NodeOptions, StartError};
use ottla_cli_frame::random::random_uuid;
use ottla_cli_frame::{Console, Stop, StopSignal, StopSignals};
use ottla_config::{ServerConfig, Written};
use ottla_io::{Clock, RealDisk, SystemClock};
use ottla_quorum::storage::OpenStorageError;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use super::platform::Platform;
use super::stopping::{FULL_DISK_WAIT, stop_services};
use super::supervisor::Supervisor;
use crate::open_files::allow_all_open_files;
use crate::tools::platform::connect::java_setup;

/// Everything needed to start a node.
pub(crate) struct Launch {
    /// The configuration as it was written.
    pub(crate) written: Written,
    /// The resolved configuration.
    pub(crate) config: ServerConfig,
    /// The clock, which began when the process started.
    pub(crate) clock: SystemClock,
    /// The loggers of the process.
    pub(crate) loggers: Arc<Loggers>,
    /// The options or keys that set the node's ports, for the error message if a port is in use.
    pub(crate) ports: &'static str,
    /// Whether the user has a configuration file. The advice on formatting needs one.
    pub(crate) has_file: bool,
}

/// What a start page can show once the node serves clients.
pub(crate) struct Started<'a> {
    /// The addresses on which the node listens.
    pub(crate) listeners: &'a [BoundListener],
    /// How long the start took.
    pub(crate) elapsed: Duration,
    /// The services beside Kafka, each with its name and URL.
    pub(crate) services: Vec<(&'static str, String)>,
}

impl Started<'_> {
    /// The address of the first listener for clients, as a client on this machine reaches it.
    pub(crate) fn servers(&self) -> String {
        let listener = self.listeners.iter().find(|listener| listener.name != "CONTROLLER");
        listener.map(|listener| super::platform::reachable(listener.address).to_string()).unwrap_or_default()
    }
}

/// Prints the start page.
pub(crate) type WriteStartPage<'a> = &'a mut dyn FnMut(&Started<'_>, &mut Console<'_>) -> io::Result<()>;

/// Starts a node and shuts it down at a signal. A signal during the start, or a second SIGINT, ends the process at
/// once.
pub(crate) fn run_until_stopped(
    launch: Launch,
    console: &mut Console<'_>,
    write_start_page: WriteStartPage<'_>,
) -> Result<(), Stop> {
    let Launch { written, config, clock, loggers, ports, has_file } = launch;
    for warning in &config.warnings {
        tracing::warn!("{warning}");
    }
    allow_all_open_files();
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start the runtime that waits for signals")?;
    // Listen before the start, which may take minutes: in a container, the first process ignores signals that it does
    // not listen to.
    let signals = runtime.block_on(async { StopSignals::listen_with_hangup() });
    let mut signals = signals.context("cannot install signal handlers")?;
    let node_id = config.node_id;
    let file = if has_file { None } else { Some(file_to_format_by(&written)) };
    let advice = Advice::new(&config, ports, file);
    tracing::info!(node_id, version = env!("CARGO_PKG_VERSION"), "starting");
    let keys = super::platform::secrets::open_keys(&config)?;
    let platform_config = config.clone();
    let platform_written = written.clone();
    let options =
        NodeOptions { written, config, disk: Arc::new(RealDisk), clock: Arc::new(clock.clone()), loggers };
    let node = start(options, &runtime, &mut signals)?.map_err(|error| advice.on(&error))?;
    let mut started =
        Started { listeners: node.listeners(), elapsed: clock.monotonic(), services: Vec::new() };
    for listener in started.listeners {
        tracing::info!(listener = listener.name, address = %listener.address, "listening");
    }
    let supervisor = Supervisor::of(console);
    tracing::info!(node_id, elapsed_ms = started.elapsed.as_millis(), "Kafka Server started");
    let platform =
        Platform::open(&node, &platform_config, &platform_written, !has_file, java_setup(console), keys)?;
    // Whatever waits for this notice calls the services next.
    supervisor.ready();
    started.services = platform.urls();
    write_start_page(&started, console)?;
    console.flush()?;
    runtime.block_on(wait_and_stop(node, platform, &mut signals, &supervisor))
}

/// Advice that is printed if the node does not start.
struct Advice {
    ports: &'static str,
    /// The lines that a configuration file for formatting needs; `None` if the user has a file.
    file: Option<String>,
    /// Whether the node is a controller whose configuration names no voters. Formatting must then say who they are.
    is_dynamic_voter: bool,
    /// Whether the cluster has other controllers, as far as the configuration tells.
    has_others: bool,
}

impl Advice {
    fn new(config: &ServerConfig, ports: &'static str, file: Option<String>) -> Self {
        let is_dynamic_voter = config.process_roles.controller && config.quorum_voters.is_empty();
        Self { ports, file, is_dynamic_voter, has_others: config.names_other_controllers() }
    }

    /// The error's text already includes its causes.
    fn on(&self, error: &StartError) -> anyhow::Error {
        let remedy = match error {
            StartError::Storage(OpenStorageError::NoneFormatted { .. }) if self.has_others => {
                self.join_or_create()
            }
            StartError::Storage(OpenStorageError::NoneFormatted { .. }) => {
                let create = self.format("for a new cluster, format", &random_uuid().to_string());
                // The file of a cluster's first node names no others, however many have joined since.
                let join = match self.is_dynamic_voter {
                    true => {
                        "\nif this node was in a cluster with other controllers, list them in controller.quorum.bootstrap.servers, \
                         and run: ottla join HOST:PORT --config FILE"
                    }
                    false => "",
                };
                format!("{join}{create}{}", self.file_lines())
            }
            StartError::Storage(OpenStorageError::NotFormatted { cluster_id: Some(cluster_id), .. }) => {
                let what = "if the directory is new, and not one whose disk is missing, format it";
                self.format(what, cluster_id) + &self.file_lines()
            }
            StartError::Storage(OpenStorageError::NoMetadata {
                cluster_id: Some(cluster_id),
                has_copies: true,
                ..
            }) => {
                self.format("for that, format the directory", cluster_id)
                    + &self.file_lines()
                    + self.become_voter()
                    + "\n`ottla join HOST:PORT --config FILE`, with the address of a running broker, does all of this"
            }
            StartError::Listener(BindError::InUse { .. }) => {
                format!("\nstop that program, or choose another port with {}", self.ports)
            }
            _ => String::new(),
        };
        anyhow::anyhow!("the node cannot start: {error}{remedy}")
    }

    /// An empty node cannot tell whether the other controllers are new, too.
    fn join_or_create(&self) -> String {
        const JOIN: &str = "\nto join an existing cluster, for example with a new disk, run: ottla join HOST:PORT --config FILE\
             \n  HOST:PORT is a running broker; the command formats this node, starts it, and makes it a voter if it is \
             a controller";
        let join = self.format("to do that by hand, format this node", "ID");
        let voters =
            if self.is_dynamic_voter { " --initial-controllers NODE@HOST:PORT:DIRECTORY,..." } else { "" };
        let create = format!(
            "for a new cluster, format this node and the others with the same id: this one with: ottla storage \
             format{voters} --ignore-formatted --cluster-id {} --config FILE",
            random_uuid()
        );
        let list = match self.is_dynamic_voter {
            true => {
                "\n  give all controllers the same list, with a DIRECTORY from `ottla storage random-uuid` for each"
            }
            false => "",
        };
        format!(
            "{JOIN}{join}\n  ID is cluster.id in meta.properties of another node; `ottla cluster cluster-id --bootstrap-server \
             HOST:PORT` prints it{}\n{create}{}{list}",
            self.become_voter(),
            self.file_lines()
        )
    }

    /// The command that formats directories of this node, and creates no second cluster beside other controllers.
    fn format(&self, what: &str, cluster_id: &str) -> String {
        let voters = match (self.is_dynamic_voter, self.has_others) {
            (true, true) => " --no-initial-controllers",
            (true, false) => " --standalone",
            (false, _) => "",
        };
        format!(
            "\n{what} with: ottla storage format{voters} --ignore-formatted --cluster-id {cluster_id} --config FILE"
        )
    }

    const fn become_voter(&self) -> &'static str {
        if !self.is_dynamic_voter {
            return "";
        }
        "\n  the node is then not a voter: unless controller.quorum.auto.join.enable=true, run `ottla metadata-quorum` \
         with remove-controller for a lost disk, and with add-controller"
    }

    fn file_lines(&self) -> String {
        self.file.as_ref().map_or_else(String::new, |file| format!(", where FILE has these lines:\n{file}"))
    }
}

/// The lines of the configuration that formatting needs.
fn file_to_format_by(written: &Written) -> String {
    const KEYS: [&str; 10] = [
        "process.roles",
        "node.id",
        "listeners",
        "advertised.listeners",
        "listener.security.protocol.map",
        "controller.listener.names",
        "controller.quorum.bootstrap.servers",
        "controller.quorum.voters",
        "log.dirs",
        "metadata.log.dir",
    ];
    let lines = KEYS.iter().filter_map(|key| Some(format!("{key}={}", written.text(key)?)));
    lines.collect::<Vec<_>>().join("\n")
}

/// Starts the node on this thread, while another one waits for signals. On the first thread of a process, the allocator
/// gets memory in larger pieces, which saves a tenth of the start.
fn start(
    options: NodeOptions,
    runtime: &Runtime,
    signals: &mut StopSignals,
) -> anyhow::Result<Result<Node, StartError>> {
    let (starting, started) = oneshot::channel();
    thread::scope(|scope| {
        let waiter = thread::Builder::new().name("ottla-signals".to_owned());
        let wait = || runtime.block_on(end_at_signal(signals, started));
        waiter.spawn_scoped(scope, wait).context("cannot start the thread that waits for signals")?;
        let node = Node::start(options);
        drop(starting);
        Ok(node)
    })
}

/// Ends the process at a signal before the node has started. The next start then recovers as after a crash.
async fn end_at_signal(signals: &mut StopSignals, started: oneshot::Receiver<Infallible>) {
    tokio::select! {
        // If both happen, the node has started and must be shut down properly.
        biased;
        _ = started => {}
        signal = signals.next() => {
            tracing::info!(%signal, "exiting before the node has started");
            exit(signal.exit_status().into());
        }
    }
}

async fn wait_and_stop(
    node: Node,
    mut platform: Platform,
    signals: &mut StopSignals,
    supervisor: &Supervisor,
) -> Result<(), Stop> {
    let mut interrupts = Interrupts::default();
    let failure = tokio::select! {
        signal = signals.next() => {
            interrupts.end_at_once(signal);
            tracing::info!(%signal, "shutting down");
            None
        }
        cause = node.failed() => Some(cause),
        never = platform.serve(&node) => match never {},
    };
    supervisor.stopping();
    platform.finish().await;
    // The servers are clients of the node, so they end first.
    let stop = || {
        stop_services(platform, FULL_DISK_WAIT, || node.has_full_disk());
        node.shutdown()
    };
    let mut stopped = on_thread("ottla-stop", stop)?;
    loop {
        tokio::select! {
            result = &mut stopped => {
                result.context("the node did not shut down cleanly")?;
                tracing::info!("shut down");
                return failure.map_or(Ok(()), |cause| Err(anyhow::anyhow!("the node had to stop: {cause}").into()));
            }
            signal = signals.next() => {
                if interrupts.end_at_once(signal) {
                    tracing::warn!(%signal, "ending at once");
                    return Err(Stop::Status(1));
                }
                tracing::info!(%signal, "already shutting down");
            }
        }
    }
}

/// Runs blocking work on a thread of its own. A node has its own runtime, so it cannot stop within another.
fn on_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> anyhow::Result<oneshot::Receiver<T>> {
    let (sender, done) = oneshot::channel();
    let work = move || {
        // The receiver is gone if a signal has ended the process.
        let _ = sender.send(work());
    };
    thread::Builder::new().name(name.to_owned()).spawn(work).context("cannot start a thread")?;
    Ok(done)
}

/// Counts SIGINTs, since a user presses Ctrl-C again to end the process at once. Repeated SIGTERMs mean nothing:
/// systemd sends one after the unit's `ExecStop` has done so, and Kubernetes after a `preStop`.
#[derive(Debug, Default)]
struct Interrupts {
    count: u32,
}

impl Interrupts {
    /// Counts a signal; returns whether it ends the process at once.
    fn end_at_once(&mut self, signal: StopSignal) -> bool {
        self.count += u32::from(signal == StopSignal::Interrupt);
        self.count > 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_second_sigint_ends_at_once() {
        use StopSignal::{Hangup, Interrupt, Terminate};
        let mut interrupts = Interrupts::default();
        let ends = [Terminate, Terminate, Hangup, Interrupt, Terminate, Interrupt];
        assert_eq!(
            ends.map(|signal| interrupts.end_at_once(signal)),
            [false, false, false, false, false, true]
        );
    }

    #[test]
    fn nodes_of_a_new_cluster_share_one_id() {
        let advice = Advice { ports: "", file: None, is_dynamic_voter: false, has_others: true };
        let error = OpenStorageError::NoneFormatted { dirs: vec!["/new".to_owned()] };
        let said = advice.on(&error.into()).to_string();
        let expected = "the others with the same id: this one with: ottla storage format --ignore-formatted --cluster-id";
        assert!(said.contains(expected), "{said}");
        assert!(
            said.find("ottla join HOST:PORT --config FILE")
                .is_some_and(|at| Some(at) < said.find("storage format"))
        );
    }

    /// The advice of a controller with these `controller.quorum.bootstrap.servers`.
    fn advice_with(servers: &str, error: OpenStorageError) -> String {
        let text = format!(
            "process.roles=controller\nnode.id=1\nlisteners=CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n\
             advertised.listeners=CONTROLLER://one:9093\ncontroller.quorum.bootstrap.servers={servers}"
        );
        let written = Written::from_file("server.properties", text.as_bytes()).unwrap();
        Advice::new(&ServerConfig::from_written(&written).unwrap(), "", None).on(&error.into()).to_string()
    }

    #[test]
    fn standalone_is_only_for_a_node_that_names_no_other_controller() {
        for (servers, is_alone) in [
            ("one:9093", true),
            ("localhost:9093", true),
            ("localhost:9193", false),
            ("two:9093", false),
            ("one:9093,two:9093,three:9093", false),
        ] {
            let said =
                advice_with(servers, OpenStorageError::NoneFormatted { dirs: vec!["/new".to_owned()] });
            assert!(said.contains("ottla join HOST:PORT"), "{said}");
            let flags = ["--standalone", "--no-initial-controllers", " --initial-controllers"];
            assert_eq!(flags.map(|flag| said.contains(flag)), [is_alone, !is_alone, !is_alone], "{said}");
            let error =
                OpenStorageError::NotFormatted { dir: "/new".to_owned(), cluster_id: Some("c".to_owned()) };
            assert_eq!(advice_with(servers, error).contains("--standalone"), is_alone, "{servers}");
        }
    }

    #[test]
    fn lost_metadata_directory_is_formatted_only_beside_other_controllers() {
        let lost = |has_copies| OpenStorageError::NoMetadata {
            dir: "/one".to_owned(),
            cluster_id: Some("c".to_owned()),
            has_copies,
        };
        let said = advice_with("one:9093,two:9093", lost(true));
        let command = "format --no-initial-controllers --ignore-formatted --cluster-id c ";
        assert!(said.contains(command) && !said.contains("Do not format"), "{said}");
        let said = advice_with("one:9093", lost(false));
        assert!(said.contains("Do not format") && !said.contains("storage format"), "{said}");
    }

    #[test]
    fn new_directory_is_formatted_with_existing_cluster_id() {
        let file = Some("node.id=1".to_owned());
        let advice = Advice { ports: "", file, is_dynamic_voter: true, has_others: false };
        let cluster_id = Some("5L6g3nShT-eMCtK--X86sw".to_owned());
        let error = OpenStorageError::NotFormatted { dir: "/new".to_owned(), cluster_id };
        let said = advice.on(&error.into()).to_string();
        let expected = "format it with: ottla storage format --standalone --ignore-formatted --cluster-id \
                        5L6g3nShT-eMCtK--X86sw --config FILE, where FILE has these lines:\nnode.id=1";
        assert!(said.ends_with(expected), "{said}");
    }
}
