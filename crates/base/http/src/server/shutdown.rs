//! Ends a runtime whose threads have large stacks.

use std::thread;
use std::time::Duration;

use tokio::runtime::Runtime;

/// Threads that are still busy after this time end on their own.
const JOIN_TIMEOUT: Duration = Duration::from_millis(250);

/// Ends a runtime, also from asynchronous code.
///
/// [`Runtime::shutdown_background`] detaches the threads just while they exit. The GNU C library's `pthread_detach` then reads from a freed
/// stack, which crashes the process if the stack was too large for the library's cache of 40 MiB.
pub fn shut_down(runtime: Runtime) {
    if tokio::runtime::Handle::try_current().is_err() {
        return runtime.shutdown_timeout(JOIN_TIMEOUT);
    }

    // Tokio refuses to wait on a thread that runs tasks.
    let mut left = Some(runtime);
    thread::scope(|scope| {
        let join = || left.take().into_iter().for_each(shut_down);
        if let Ok(thread) = thread::Builder::new().spawn_scoped(scope, join) {
            thread.join().ok();
        }
    });
    left.into_iter().for_each(Runtime::shutdown_background);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn asynchronous_caller_ends_the_tasks() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
        let task = runtime.spawn(std::future::pending::<()>());

        shut_down(runtime);
        assert!(task.await.unwrap_err().is_cancelled());
    }
}
