//! A process of Apache's worker.

use std::time::Duration;
use std::{io, thread};

use tokio::runtime::Builder;
use tokio::sync::oneshot::{self, error::RecvError};
use tokio::time::Instant;

use super::plugins::Installed;
use crate::java::supervisor::{EndedProcess, Supervisor, WorkerError};
use crate::rest::Rest;

/// A process on a thread of its own. The kernel ends the process with the thread that has started it, not only with ours.
pub(super) struct Process {
    pub(super) rest: Rest,
    pub(super) plugins: Installed,
    pub(super) started: Instant,
    stop: oneshot::Sender<()>,
    pub(super) ready: oneshot::Receiver<Duration>,
    pub(super) ended: oneshot::Receiver<Result<Option<EndedProcess>, WorkerError>>,
}

impl Process {
    pub(super) fn start(supervisor: Supervisor, rest: Rest, plugins: Installed) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (stop, stopping) = oneshot::channel::<()>();
        let (tell_ready, ready) = oneshot::channel();
        let (tell_end, ended) = oneshot::channel();
        let run = move || {
            let mut tell_ready = Some(tell_ready);
            let result = runtime.block_on(async {
                let stop = async {
                    // An error means that the sender is gone, and the process is to end as well.
                    let _ = stopping.await;
                };
                tokio::pin!(stop);
                let mut ready = |elapsed| {
                    if let Some(tell) = tell_ready.take() {
                        let _ = tell.send(elapsed);
                    }
                };
                supervisor.run_once(stop, &mut ready).await
            });
            let _ = tell_end.send(result);
        };
        thread::Builder::new().name("connect-java".to_owned()).spawn(run)?;
        Ok(Self { rest, plugins, started: Instant::now(), stop, ready, ended })
    }

    /// Asks the process to stop, and waits for its end.
    pub(super) async fn stop(self) {
        let _ = self.stop.send(());
        let _ = self.ended.await;
    }
}

/// How a process has ended that was not told to.
pub(super) fn end_of(ended: Result<Result<Option<EndedProcess>, WorkerError>, RecvError>) -> EndedProcess {
    let cause = match ended {
        Ok(Ok(Some(process))) => return process,
        Ok(Ok(None)) => "it was stopped".to_owned(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "its thread has ended".to_owned(),
    };
    EndedProcess { status: cause.clone(), cause, ran: Duration::ZERO }
}
