//! The threads on which all local models compute. Those for streams have the lowest priority, so that producers and consumers never
//! wait for them. One more, with normal priority, is for pull queries, which would starve on a busy machine.

use std::collections::VecDeque;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use tokio::sync::oneshot;

const LOWEST_PRIORITY: i32 = 19;

type Job = Box<dyn FnOnce() + Send>;

/// Who waits for a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    /// A person, for a pull query.
    Interactive,
    /// The rows of a stream.
    Background,
}

/// The threads start with the first jobs, and end when this is dropped.
pub(super) struct Workers {
    threads_max: usize,
    questions: Arc<(Mutex<Queue>, Condvar)>,
    backlog: Arc<(Mutex<Queue>, Condvar)>,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    threads: usize,
    is_closed: bool,
}

impl Workers {
    pub(super) fn new(threads_max: usize) -> Self {
        Self { threads_max, questions: Arc::default(), backlog: Arc::default() }
    }

    /// Queues a job. It is skipped if the receiver is dropped before its turn. The receiver fails if the job panics, or has no thread.
    pub(super) fn run<T: Send + 'static>(
        &self,
        priority: Priority,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (sender, receiver) = oneshot::channel();
        let job: Job = Box::new(move || {
            if !sender.is_closed() {
                let _ = sender.send(job());
            }
        });
        let (shared, threads_max) = match priority {
            Priority::Interactive => (&self.questions, 1),
            Priority::Background => (&self.backlog, self.threads_max),
        };
        let (queue, has_job) = &**shared;
        let mut queue = queue.lock();
        if queue.threads < threads_max {
            let shared = Arc::clone(shared);
            match std::thread::Builder::new()
                .name("sql-model".to_owned())
                .spawn(move || work(&shared, priority))
            {
                Ok(_) => queue.threads += 1,
                Err(error) => tracing::warn!(%error, "cannot start a thread for local models"),
            }
        }
        if queue.threads > 0 {
            queue.jobs.push_back(job);
        }
        has_job.notify_one();
        receiver
    }
}

fn work((queue, has_job): &(Mutex<Queue>, Condvar), priority: Priority) {
    // Elsewhere, the priority is that of the whole process.
    if cfg!(target_os = "linux")
        && priority == Priority::Background
        && let Err(error) = rustix::process::nice(LOWEST_PRIORITY)
    {
        tracing::debug!(%error, "local models run with normal priority");
    }
    loop {
        let mut queue = queue.lock();
        has_job.wait_while(&mut queue, |queue| queue.jobs.is_empty() && !queue.is_closed);
        let Some(job) = queue.jobs.pop_front() else { return };
        drop(queue);
        let _ = catch_unwind(AssertUnwindSafe(job));
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        for (queue, has_job) in [&*self.questions, &*self.backlog] {
            queue.lock().is_closed = true;
            has_job.notify_all();
        }
    }
}

impl fmt::Debug for Workers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Workers").field("threads_max", &self.threads_max).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn question_goes_before_the_backlog() {
        let workers = Workers::new(1);
        let (open, gate) = mpsc::channel::<()>();
        let _first = workers.run(Priority::Background, move || gate.recv());
        let order = Arc::new(Mutex::new(Vec::new()));
        let run = |priority, name| {
            let order = Arc::clone(&order);
            workers.run(priority, move || order.lock().push(name))
        };
        drop(run(Priority::Background, "given up"));
        let (rows, question) = (run(Priority::Background, "rows"), run(Priority::Interactive, "question"));
        question.blocking_recv().unwrap();
        drop(open);
        rows.blocking_recv().unwrap();
        assert_eq!(*order.lock(), ["question", "rows"]);
    }

    #[test]
    fn thread_survives_a_panic() {
        let workers = Workers::new(1);
        assert!(workers.run::<()>(Priority::Background, || panic!("a bug")).blocking_recv().is_err());
        assert_eq!(workers.run(Priority::Background, || 7).blocking_recv(), Ok(7));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn threads_have_the_lowest_priority() {
        let priority =
            Workers::new(1).run(Priority::Background, || rustix::process::getpriority_process(None));
        assert_eq!(priority.blocking_recv().unwrap(), Ok(LOWEST_PRIORITY));
    }
}
