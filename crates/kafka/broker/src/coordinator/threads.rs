//! Threads for the tasks of coordinators.

use std::io;
use std::iter;
use std::thread::{self, JoinHandle};

use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle};
use tokio::sync::mpsc;

/// A thread with its own runtime.
struct Thread {
    runtime: Handle,
    /// Each task holds a clone. The thread ends when the last one is dropped.
    alive: mpsc::Sender<()>,
    join: JoinHandle<()>,
}

/// Threads, each with its own runtime. Each starts with its first task: many nodes lead no partition of an internal
/// topic.
pub(super) struct Threads {
    name: &'static str,
    /// `None` for threads without a task so far. Empty after [`join`](Self::join).
    threads: Mutex<Vec<Option<Thread>>>,
}

impl Threads {
    pub(super) fn new(count: usize, name: &'static str) -> Self {
        let threads = iter::repeat_with(|| None).take(count.max(1)).collect();
        Self { name, threads: Mutex::new(threads) }
    }

    /// Runs a task to its end. Tasks with the same number share a thread.
    ///
    /// # Errors
    ///
    /// The operating system cannot start the thread. The task is dropped then.
    pub(super) fn spawn(
        &self,
        number: i32,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<()> {
        let mut threads = self.threads.lock();
        if threads.is_empty() {
            return Ok(());
        }
        let index = usize::try_from(number).unwrap_or(0) % threads.len();
        let slot = &mut threads[index];
        let thread = match slot {
            Some(thread) => thread,
            None => slot.insert(start_one(self.name, index)?),
        };
        let alive = thread.alive.clone();
        thread.runtime.spawn(async move {
            task.await;
            drop(alive);
        });
        Ok(())
    }

    /// Waits until all tasks have ended, and the threads with them.
    pub(super) fn join(&self) {
        let threads = std::mem::take(&mut *self.threads.lock());
        for thread in threads.into_iter().flatten() {
            drop(thread.alive);
            // A panic is logged already.
            let _ = thread.join.join();
        }
    }
}

fn start_one(name: &str, number: usize) -> io::Result<Thread> {
    // One blocking thread: partitions load one by one, since each load has its own buffer, which may be large.
    let runtime = Builder::new_current_thread().enable_time().max_blocking_threads(1).build()?;
    let handle = runtime.handle().clone();
    let (alive, mut ended) = mpsc::channel::<()>(1);
    let work = move || {
        runtime.block_on(async {
            // Nothing is ever sent: this waits until the last sender is dropped.
            let _ = ended.recv().await;
        });
    };
    let join = thread::Builder::new().name(format!("ottla-{name}-{number}")).spawn(work)?;
    Ok(Thread { runtime: handle, alive, join })
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn threads_start_with_their_first_task() {
        let threads = Threads::new(4, "test");
        let running = || threads.threads.lock().iter().flatten().count();
        assert_eq!(running(), 0);
        let (sender, names) = channel();
        for number in [1, 5, 2] {
            let sender = sender.clone();
            let task = async move { sender.send(thread::current().name().map(str::to_owned)).unwrap() };
            threads.spawn(number, task).unwrap();
        }
        assert_eq!(running(), 2);
        drop(sender);
        threads.join();
        let mut names: Vec<String> = names.iter().flatten().collect();
        names.sort_unstable();
        assert_eq!(names, ["ottla-test-1", "ottla-test-1", "ottla-test-2"]);
    }
}
