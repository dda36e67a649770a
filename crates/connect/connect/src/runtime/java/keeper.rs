//! Starts and ends the process of Apache's worker, as it is needed.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::child::{Demand, Phase, ReadyWorker};
use super::plugins::{classes, installed_at};
use super::process::{Process, end_of};
use crate::java::command::Program;
use crate::java::install::has_worker;
use crate::java::setup::{JavaSetup, write_secret};
use crate::java::supervisor::{EndedProcess, Supervisor};
use crate::java::worker_restarts::{AfterEnd, WorkerRestarts};
use crate::rest::Rest;
use crate::settings::Settings;

/// The log of a node has little space for that of another program.
const ONLY_WARNINGS: &str = "-Dottla.log.level=WARN";

/// How often to look whether the process is still needed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The pause after a process that was never ready, unless a request needs it earlier.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// Starts and ends the process.
pub(super) struct Keeper {
    pub(super) setup: JavaSetup,
    /// All settings except the port.
    pub(super) template: Settings,
    pub(super) demanded: watch::Receiver<Demand>,
    pub(super) progress: watch::Sender<Phase>,
    /// The node's address, which names the file of the settings.
    pub(super) worker_id: String,
}

/// Why a process has ended.
enum End {
    /// It was not needed any more, or has to start again to know new plugins.
    Told,
    /// This worker ends.
    Stopped,
    Died(EndedProcess),
}

impl Keeper {
    pub(super) async fn run(mut self, mut stopped: watch::Receiver<bool>) {
        let mut restarts = WorkerRestarts::default();
        loop {
            let needed = async {
                while !self.demanded.borrow_and_update().is_there(Instant::now()) {
                    if self.demanded.changed().await.is_err() {
                        std::future::pending::<()>().await;
                    }
                }
            };
            tokio::select! {
                () = needed => {}
                () = until(&mut stopped) => return,
            }
            let end = match self.start().await {
                Ok(process) => self.watch(process, &mut restarts, &mut stopped).await,
                Err(cause) => End::Died(EndedProcess { status: String::new(), cause, ran: Duration::ZERO }),
            };
            let EndedProcess { status, cause, ran } = match end {
                End::Told => continue,
                End::Stopped => return,
                End::Died(process) => process,
            };
            let delay = match restarts.handle_end(ran) {
                AfterEnd::Restart(delay) => {
                    tracing::warn!(
                        status,
                        delay_s = delay.as_secs(),
                        "the Java worker exited; restarting it"
                    );
                    self.progress.send_replace(Phase::Away);
                    delay
                }
                AfterEnd::GiveUp => {
                    tracing::error!("connectors that require Java cannot run: {cause}");
                    self.progress.send_replace(Phase::Failed { cause, at: Instant::now() });
                    RETRY_PAUSE
                }
            };
            tokio::select! {
                () = sleep(delay) => {}
                _ = self.demanded.changed() => {}
                () = until(&mut stopped) => return,
            }
        }
    }

    /// Starts a process, or tells what is missing.
    async fn start(&self) -> Result<Process, String> {
        if !has_worker(&self.setup.home) {
            return Err("the Java worker is not installed: run ottla connect install worker".to_owned());
        }
        let mut setup = self.setup.clone();
        let options = setup.options.others.unwrap_or_default();
        setup.options.others = Some(format!("{options} {ONLY_WARNINGS}"));
        // It runs Java once to learn its version.
        let java = tokio::task::spawn_blocking(|| setup.prepare()).await;
        let java = java.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        let port = free_port().map_err(|error| format!("no port is free: {error}"))?;
        let mut settings = self.template.clone();
        settings.set("listeners", &format!("http://127.0.0.1:{port}"));
        let own_port = self.worker_id.rsplit(':').next().unwrap_or_default();
        let file = self.setup.home.worker_properties(&format!("{own_port}-java"));
        write_secret(&file, &settings.to_file()).map_err(|error| error.to_string())?;
        let (program, arguments) = java.launch(Program::Distributed, &[file.display().to_string()]);
        let rest = Rest::new(&format!("127.0.0.1:{port}"));
        let nodes = settings.value("bootstrap.servers").unwrap_or_default().split(',');
        let supervisor = Supervisor {
            program,
            arguments,
            rest: Some(rest.clone()),
            nodes: nodes.map(|node| node.trim().to_owned()).filter(|node| !node.is_empty()).collect(),
            writes_decimals: settings.writes_decimals(),
            restarts_connectors: true,
            keeps_connectors: false,
            logs_traces: false,
        };
        let plugins = installed_at(&self.setup.home);
        tracing::info!("starting the Java worker for connectors that require Java");
        Process::start(supervisor, rest, plugins).map_err(|error| error.to_string())
    }

    /// Tells when the process is ready, and ends it once it is not needed.
    async fn watch(
        &mut self,
        mut process: Process,
        restarts: &mut WorkerRestarts,
        stopped: &mut watch::Receiver<bool>,
    ) -> End {
        let mut ticks = interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut is_ready = false;
        loop {
            tokio::select! {
                () = until(stopped) => {
                    self.progress.send_replace(Phase::Away);
                    process.stop().await;
                    return End::Stopped;
                }
                ended = &mut process.ended => return End::Died(end_of(ended)),
                ready = &mut process.ready, if !is_ready => if let Ok(elapsed) = ready {
                    is_ready = true;
                    restarts.handle_ready();
                    tracing::info!(elapsed_ms = elapsed.as_millis(), "the Java worker has started");
                    let (rest, plugins) = (process.rest.clone(), process.plugins.clone());
                    let classes = classes(&rest).await;
                    self.progress.send_replace(Phase::Ready(Arc::new(ReadyWorker { rest, classes, plugins })));
                },
                _ = ticks.tick() => {}
                changed = self.demanded.changed() => if changed.is_err() {
                    sleep(CHECK_INTERVAL).await;
                },
            }
            let demand = *self.demanded.borrow_and_update();
            let is_outdated = demand.used.is_some_and(|used| used > process.started)
                && installed_at(&self.setup.home) != process.plugins;
            if is_outdated || !demand.is_there(Instant::now()) {
                let why = if is_outdated { "new plugins were installed" } else { "no connector needs it" };
                tracing::info!("stopping the Java worker: {why}");
                self.progress.send_replace(Phase::Away);
                process.stop().await;
                return End::Told;
            }
        }
    }
}

/// Waits until this worker ends.
async fn until(stopped: &mut watch::Receiver<bool>) {
    // An error means that the sender is gone.
    let _ = stopped.wait_for(|stopped| *stopped).await;
}

/// A port that no program has at the moment.
fn free_port() -> io::Result<u16> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}
