//! Watches the nodes of a local cluster, reports when one ends, and stops them.

use std::io;
use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_cli_frame::{Console, Stop, StopSignal, StopSignals};
use ottla_io::{Clock, SystemClock};
use rustix::process::Signal;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal as Signals, SignalKind, signal};
use tokio::time::Instant;

use super::node::Node;
use super::page::{Line, Page};

/// How often to check nodes that are starting.
const START_PAUSE: Duration = Duration::from_millis(20);
/// How many lines of its log are shown if a node does not start.
const LOG_LINES_SHOWN: usize = 3;
/// After this time, the nodes that are still starting or stopping are listed with the last line of their logs.
const LONG_WAIT: Duration = Duration::from_secs(2);

pub(super) struct Watch {
    runtime: Runtime,
    nodes: Nodes,
}

struct Nodes {
    nodes: Vec<Node>,
    stops: StopSignals,
    /// SIGCHLD. One signal may stand for several nodes that have ended.
    ends: Signals,
    clock: SystemClock,
    page: Page,
}

impl Watch {
    /// Starts the nodes. They end when the thread that started them ends, so call this on the main thread.
    pub(super) fn new(
        clock: SystemClock,
        start: impl Iterator<Item = anyhow::Result<Node>>,
        page: Page,
    ) -> anyhow::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.context("cannot start the runtime that waits for signals")?;
        let signals = runtime.block_on(async {
            Ok::<_, io::Error>((StopSignals::listen_with_hangup()?, signal(SignalKind::child())?))
        });
        let (stops, ends) = signals.context("cannot install signal handlers")?;
        let nodes = start.collect::<anyhow::Result<_>>()?;
        Ok(Self { runtime, nodes: Nodes { nodes, stops, ends, clock, page } })
    }

    /// Returns when all nodes have ended.
    pub(super) fn run(mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        self.runtime.block_on(self.nodes.run(console))
    }
}

impl Nodes {
    async fn run(&mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        match self.until_ready(console).await {
            Ok(None) => {}
            Ok(Some(signal)) => {
                self.stop(console).await?;
                return Err(Stop::Status(signal.exit_status()));
            }
            Err(error) => {
                self.stop(console).await?;
                return Err(error);
            }
        }
        let lines: Vec<Line> = self.nodes.iter().map(Node::line).collect();
        self.page.write(console.out(), &lines, self.clock.monotonic())?;
        console.flush()?;
        loop {
            tokio::select! {
                _ = self.ends.recv() => self.print_ended_nodes(console)?,
                _ = self.stops.next() => return self.stop(console).await,
            }
            if self.nodes.iter().all(Node::has_ended) {
                return Err(anyhow!("no node is left").into());
            }
        }
    }

    /// Waits until all nodes serve clients, or for a stop signal.
    async fn until_ready(&mut self, console: &mut Console<'_>) -> Result<Option<StopSignal>, Stop> {
        let mut starting: Vec<usize> = (0..self.nodes.len()).collect();
        let mut is_long = false;
        let long_wait_at = self.clock.monotonic() + LONG_WAIT;
        loop {
            starting.retain(|index| !self.nodes[*index].is_ready());
            if starting.is_empty() {
                return Ok(None);
            }
            for node in &mut self.nodes {
                if node.ended().context("cannot check whether a node's process is running")?.is_some() {
                    let (log, words) = (node.log.display(), node.last_log_lines(LOG_LINES_SHOWN));
                    return Err(anyhow!("node {} has not started; {log} ends in:\n{words}", node.id).into());
                }
            }
            if !is_long && self.clock.monotonic() >= long_wait_at {
                is_long = true;
                print_slow_nodes("starting", starting.iter().map(|index| &self.nodes[*index]), console)?;
            }
            tokio::select! {
                () = tokio::time::sleep(START_PAUSE) => {}
                signal = self.stops.next() => return Ok(Some(signal)),
            }
        }
    }

    fn print_ended_nodes(&mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        for node in &mut self.nodes {
            let Some(status) = node.ended().context("cannot check whether a node's process is running")?
            else {
                continue;
            };
            let configuration = node.configuration.display();
            writeln!(console.out(), "Node {}, process {}, has ended: {status}", node.id, node.process())?;
            writeln!(console.out(), "  Start it again: ottla server {configuration}")?;
        }
        Ok(console.flush()?)
    }

    /// Stops the nodes in order; a second Ctrl-C kills them.
    async fn stop(&mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        self.nodes.iter().for_each(|node| node.send(Signal::TERM));
        writeln!(console.out(), "Stopping the nodes.")?;
        console.flush()?;
        let mut is_killing = false;
        let mut is_long = false;
        let long_wait_at = Instant::now() + LONG_WAIT;
        loop {
            for node in &mut self.nodes {
                node.ended().context("cannot check whether a node's process is running")?;
            }
            if self.nodes.iter().all(Node::has_ended) {
                return if is_killing { Err(Stop::Status(1)) } else { Ok(()) };
            }
            tokio::select! {
                _ = self.ends.recv() => {}
                () = tokio::time::sleep_until(long_wait_at), if !is_long => {
                    is_long = true;
                    print_slow_nodes("stopping", self.nodes.iter().filter(|node| !node.has_ended()), console)?;
                }
                signal = self.stops.next() => if signal == StopSignal::Interrupt {
                    is_killing = true;
                    self.nodes.iter().for_each(|node| node.send(Signal::KILL));
                },
            }
        }
    }
}

/// Lists nodes that take long, each with the last line of its log, which shows what it is waiting for.
fn print_slow_nodes<'a>(
    what: &str,
    nodes: impl Iterator<Item = &'a Node>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    for node in nodes {
        writeln!(console.out(), "Node {} is still {what}, see {}", node.id, node.log.display())?;
        if let Some(line) = node.last_log_lines(1).lines().next() {
            writeln!(console.out(), "  {line}")?;
        }
    }
    Ok(console.flush()?)
}
