//! Runs a worker as a child process: starts it, checks its health, forwards its log, and restarts it after it ended.

use std::future::Future;
use std::io::Write;
use std::path::PathBuf;
use std::pin::Pin;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use crate::cause::{root_cause, worker_cause};
use crate::java::connector_restarts::{AfterFailure, ConnectorRestarts};
use crate::java::health::{Health, HealthCheck};
use crate::java::kept_connectors::{KeptConnectors, Step};
use crate::java::log_line::{Level, LogLine, parse};
use crate::java::worker_restarts::{AfterEnd, WorkerRestarts};
use crate::rest::{Rest, escape};
use crate::settings::DECIMAL_FORMAT;
use crate::worker_variables::{self, SERVERS};

/// How often a starting worker is checked.
const START_INTERVAL: Duration = Duration::from_millis(250);

/// How often a running worker is checked.
const HEALTH_INTERVAL: Duration = Duration::from_secs(10);

/// The same for a standalone worker. Connectors that were created after the last check are lost when it crashes.
const KEEP_INTERVAL: Duration = Duration::from_secs(1);

/// Connect waits ten seconds for its own parts before it answers.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(15);
const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a worker may take to stop its connectors.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);

/// Time for the virtual machine to print a thread dump.
const DUMP_TIME: Duration = Duration::from_secs(1);

/// A worker to run.
#[derive(Debug, Clone)]
pub struct Supervisor {
    /// The program.
    pub program: PathBuf,
    /// Its arguments.
    pub arguments: Vec<String>,
    /// Its REST API; none if it has none, or accepts only TLS.
    pub rest: Option<Rest>,
    /// Its bootstrap servers, as `HOST:PORT`.
    pub nodes: Vec<String>,
    /// Whether its converters write decimals as numbers.
    pub writes_decimals: bool,
    /// Whether failed connectors are restarted.
    pub restarts_connectors: bool,
    /// Whether it is standalone: its connectors are lost with its process, and the next process gets them again.
    pub keeps_connectors: bool,
    /// Whether whole stack traces are logged, and not only their causes.
    pub logs_traces: bool,
}

/// Why a worker does not run.
#[derive(Debug, thiserror::Error)]
pub enum WorkerError {
    /// Its process does not start.
    #[error("cannot start {}: {source}", program.display())]
    Start {
        /// The program.
        program: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// It has ended before it was ready.
    #[error("the worker failed to start: {cause}")]
    Ended {
        /// The cause.
        cause: String,
    },
}

/// A process that has ended by itself, or was killed because it hung.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndedProcess {
    /// How it has ended.
    pub status: String,
    /// The first error in its log, or else the same.
    pub cause: String,
    /// How long it has run.
    pub ran: Duration,
}

/// Why a process is no longer watched.
enum End {
    /// The worker is to stop.
    Stop,
    /// The process has ended by itself, or was killed because it hung.
    Died(Option<ExitStatus>),
}

impl Supervisor {
    /// Runs the worker until `stop` completes. Calls `ready` with the time of the start each time a process is ready.
    ///
    /// # Errors
    ///
    /// The worker has ended before it was ever ready.
    pub async fn run(
        &self,
        mut stop: Pin<&mut (dyn Future<Output = ()> + '_)>,
        ready: &mut dyn FnMut(Duration),
    ) -> Result<(), WorkerError> {
        let mut restarts = WorkerRestarts::default();
        let mut kept = KeptConnectors::default();
        loop {
            let ended = self.run_process(stop.as_mut(), &mut restarts, &mut kept, ready).await?;
            let Some(EndedProcess { status, cause, ran }) = ended else { return Ok(()) };
            kept.handle_end();
            match restarts.handle_end(ran) {
                AfterEnd::GiveUp => return Err(WorkerError::Ended { cause }),
                AfterEnd::Restart(delay) => {
                    tracing::warn!(status, delay_s = delay.as_secs(), "the worker exited; restarting it");
                    tokio::select! {
                        () = stop.as_mut() => return Ok(()),
                        () = sleep(delay) => {}
                    }
                }
            }
        }
    }

    /// Runs one process until `stop` completes. If it ends by itself, the caller decides about the next one.
    ///
    /// # Errors
    ///
    /// The process does not start.
    pub async fn run_once(
        &self,
        stop: Pin<&mut (dyn Future<Output = ()> + '_)>,
        ready: &mut dyn FnMut(Duration),
    ) -> Result<Option<EndedProcess>, WorkerError> {
        self.run_process(stop, &mut WorkerRestarts::default(), &mut KeptConnectors::default(), ready).await
    }

    async fn run_process(
        &self,
        mut stop: Pin<&mut (dyn Future<Output = ()> + '_)>,
        restarts: &mut WorkerRestarts,
        kept: &mut KeptConnectors,
        ready: &mut dyn FnMut(Duration),
    ) -> Result<Option<EndedProcess>, WorkerError> {
        let mut run = self.start()?;
        let End::Died(status) = run.watch(self, stop.as_mut(), restarts, kept, ready).await else {
            run.stop().await;
            return Ok(None);
        };
        let status = status.map_or_else(|| "killed".to_owned(), |status| status.to_string());
        let cause = run.cause(&status);
        Ok(Some(EndedProcess { status, cause, ran: run.started.elapsed() }))
    }

    fn start(&self) -> Result<Run, WorkerError> {
        let failed = |source| WorkerError::Start { program: self.program.clone(), source };
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).env(SERVERS, self.nodes.join(","));
        if self.writes_decimals {
            command.env(worker_variables::DECIMAL_FORMAT, DECIMAL_FORMAT);
        }
        command.stdout(Stdio::piped()).stderr(Stdio::inherit()).kill_on_drop(true);
        let mut child = command.spawn().map_err(failed)?;
        let log = child.stdout.take().map(|out| BufReader::new(out).lines());
        Ok(Run { child, log, first_error: None, logs_traces: self.logs_traces, started: Instant::now() })
    }

    async fn check(&self, rest: &Rest) -> HealthCheck {
        match rest.exchange("GET", "/health", None, HEALTH_TIMEOUT).await {
            Ok(_) => HealthCheck::Healthy,
            Err(_) => HealthCheck::Unhealthy,
        }
    }

    async fn is_node_up(&self) -> bool {
        for node in &self.nodes {
            if matches!(timeout(NODE_TIMEOUT, TcpStream::connect(node)).await, Ok(Ok(_))) {
                return true;
            }
        }
        self.nodes.is_empty()
    }

    /// Waits until the worker is ready, and then until it hangs.
    async fn wait_until_hung(
        &self,
        restarts: &mut WorkerRestarts,
        kept: &mut KeptConnectors,
        ready: &mut dyn FnMut(Duration),
        started: Instant,
    ) {
        let Some(rest) = &self.rest else { return std::future::pending().await };
        while self.check(rest).await == HealthCheck::Unhealthy {
            sleep(START_INTERVAL).await;
        }
        restarts.handle_ready();
        ready(started.elapsed());
        let mut health = Health::default();
        let mut connector_restarts = ConnectorRestarts::default();
        let mut ticks = interval(if self.keeps_connectors { KEEP_INTERVAL } else { HEALTH_INTERVAL });
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let check = self.check(rest).await;
            let is_healthy = check == HealthCheck::Healthy;
            if is_healthy && self.restarts_connectors {
                restart_failed(rest, &mut connector_restarts, started.elapsed()).await;
            }
            if is_healthy && self.keeps_connectors {
                keep_connectors(rest, kept).await;
            }
            let is_node_up = is_healthy || self.is_node_up().await;
            if health.handle_check(started.elapsed(), check, is_node_up) {
                return;
            }
        }
    }
}

/// Remembers the connectors of a standalone worker, and restores them after a restart.
async fn keep_connectors(rest: &Rest, kept: &mut KeptConnectors) {
    let target = "/connectors?expand=info&expand=status";
    let Ok(list) = rest.exchange("GET", target, None, HEALTH_TIMEOUT).await else { return };
    for Step { name, method, target, body } in kept.handle_list(&list) {
        match rest.exchange(method, &target, body.as_ref(), HEALTH_TIMEOUT).await {
            Ok(_) => tracing::info!("connector {name} was restored to its state before the worker exited"),
            Err(error) if kept.is_first_try() => {
                tracing::warn!("connector {name} cannot be recreated yet: {error}");
            }
            Err(_) => {}
        }
    }
}

/// Restarts failed connectors. If the worker refuses that, the next check repeats it.
async fn restart_failed(rest: &Rest, restarts: &mut ConnectorRestarts, now: Duration) {
    let Ok(all) = rest.exchange("GET", "/connectors?expand=status", None, HEALTH_TIMEOUT).await else {
        return;
    };
    let Some(all) = all.as_object() else { return };
    restarts.retain(|name| all.contains_key(name));
    for (name, found) in all {
        let Some(trace) = failed_trace(&found["status"]) else {
            restarts.handle_running(name);
            continue;
        };
        let cause = root_cause(trace);
        match restarts.handle_failed(now, name) {
            AfterFailure::Wait => {}
            AfterFailure::GiveUp => {
                tracing::error!("connector {name} failed repeatedly and will not be restarted: {cause}")
            }
            AfterFailure::Restart => {
                tracing::warn!("connector {name} failed and is being restarted: {cause}");
                let target =
                    format!("/connectors/{}/restart?includeTasks=true&onlyFailed=true", escape(name));
                let _ = rest.exchange("POST", &target, None, HEALTH_TIMEOUT).await;
            }
        }
    }
}

/// The stack trace of the first part of a connector that has failed.
fn failed_trace(status: &Value) -> Option<&str> {
    let parts = [&status["connector"]].into_iter().chain(status["tasks"].as_array().into_iter().flatten());
    let failed = parts.into_iter().find(|part| part["state"] == "FAILED")?;
    Some(failed["trace"].as_str().unwrap_or_default())
}

/// One process of a worker.
struct Run {
    child: Child,
    log: Option<Lines<BufReader<ChildStdout>>>,
    /// The cause if the process ends before it is ready; later errors only follow from the first.
    first_error: Option<String>,
    logs_traces: bool,
    started: Instant,
}

impl Run {
    async fn watch(
        &mut self,
        supervisor: &Supervisor,
        mut stop: Pin<&mut (dyn Future<Output = ()> + '_)>,
        restarts: &mut WorkerRestarts,
        kept: &mut KeptConnectors,
        ready: &mut dyn FnMut(Duration),
    ) -> End {
        let started = self.started;
        let hang = supervisor.wait_until_hung(restarts, kept, ready, started);
        tokio::pin!(hang);
        loop {
            tokio::select! {
                () = stop.as_mut() => return End::Stop,
                line = next_line(&mut self.log) => match line {
                    Some(line) => self.forward(&line),
                    None => return End::Died(self.child.wait().await.ok()),
                },
                () = &mut hang => break,
            }
        }
        tracing::error!("the worker is unresponsive and will be killed; thread dump:");
        self.signal(Signal::QUIT);
        let _ = timeout(DUMP_TIME, self.forward_rest()).await;
        let _ = self.child.kill().await;
        End::Died(None)
    }

    /// Asks the worker to stop, and kills it if it does not.
    async fn stop(&mut self) {
        self.signal(Signal::TERM);
        let stopped = timeout(STOP_TIMEOUT, async {
            self.forward_rest().await;
            self.child.wait().await
        });
        if stopped.await.is_err() {
            tracing::warn!("the worker did not stop within {} s and will be killed", STOP_TIMEOUT.as_secs());
            let _ = self.child.kill().await;
        }
    }

    async fn forward_rest(&mut self) {
        while let Some(line) = next_line(&mut self.log).await {
            self.forward(&line);
        }
    }

    /// Forwards a line of the worker's log to ours.
    fn forward(&mut self, line: &str) {
        let Some(LogLine { level, logger, message, trace }) = parse(line) else {
            // The console sink prints records like this. A closed standard output does not stop the worker.
            let _ = writeln!(std::io::stdout(), "{line}");
            if line.contains("OutOfMemoryError") {
                self.first_error.get_or_insert_with(|| line.to_owned());
            }
            return;
        };
        let text = match &trace {
            Some(trace) if self.logs_traces => format!("{message}\n{trace}"),
            Some(trace) => format!("{message}: {}", root_cause(trace)),
            None => message.clone(),
        };
        match level {
            Level::Error => tracing::error!(logger, "{text}"),
            Level::Warn => tracing::warn!(logger, "{text}"),
            Level::Info => tracing::info!(logger, "{text}"),
            Level::Debug => tracing::debug!(logger, "{text}"),
        }
        if level == Level::Error {
            self.first_error.get_or_insert_with(|| trace.unwrap_or(message));
        }
    }

    fn signal(&self, signal: Signal) {
        let pid = self.child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        if let Some(pid) = pid {
            // The process may have ended meanwhile.
            let _ = kill_process(pid, signal);
        }
    }

    fn cause(&self, status: &str) -> String {
        match &self.first_error {
            Some(error) => worker_cause(error),
            None => format!("it exited with {status}"),
        }
    }
}

/// The next line of the log; none after the process has ended.
async fn next_line(log: &mut Option<Lines<BufReader<ChildStdout>>>) -> Option<String> {
    log.as_mut()?.next_line().await.ok().flatten()
}
