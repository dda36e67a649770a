//! The threads that write the logs' recovery checkpoints. Under load they wait for the disk most of the time, so each log directory
//! has its own, apart from the other periodic tasks.

use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Weak};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use ottla_io::Clock;
use ottla_log::manager::Checkpointer;

use super::Partitions;
use super::directory::Directory;

/// The wait after the start, and while the volume is full.
const PAUSE: Duration = Duration::from_secs(1);

/// The thread of one log directory. It ends when this is dropped.
#[derive(Debug)]
pub(super) struct CheckpointThread {
    running: Sender<()>,
    thread: JoinHandle<()>,
}

impl CheckpointThread {
    pub(super) fn start_all(partitions: &Partitions) -> io::Result<Vec<Self>> {
        if !partitions.config.load().keys.log.ottla_quick_restart_enable {
            return Ok(Vec::new());
        }
        let start = |directory| {
            let (directory, clock) = (Arc::downgrade(directory), Arc::clone(&partitions.clock));
            let (running, stopped) = mpsc::channel();
            let builder = Builder::new().name("ottla-checkpoint".to_owned());
            Ok(Self { running, thread: builder.spawn(move || run(&directory, &*clock, &stopped))? })
        };
        partitions.online_directories().map(start).collect()
    }

    pub(super) fn stop(self) {
        drop(self.running);
        if self.thread.join().is_err() {
            tracing::error!("the thread that checkpoints logs has panicked");
        }
    }
}

fn run(directory: &Weak<Directory>, clock: &dyn Clock, stopped: &Receiver<()>) {
    let mut checkpointer = Checkpointer::default();
    let mut wait = PAUSE;
    while stopped.recv_timeout(wait) == Err(RecvTimeoutError::Timeout) {
        let Some(directory) = directory.upgrade().filter(|directory| directory.is_online()) else { return };
        // The last room is for the work that frees some.
        if directory.is_full() {
            wait = PAUSE;
            continue;
        }
        let round = directory
            .manager_for_active_logs()
            .as_ref()
            .map(|manager| checkpointer.plan(manager, clock.monotonic()));
        let Some(round) = round else { return };
        if let Err(error) = round.run() {
            directory.report_failure(&error);
        }
        wait = round.next.saturating_sub(clock.monotonic());
    }
}
