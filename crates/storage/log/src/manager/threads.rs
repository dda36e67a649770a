//! Running the same function on several threads.

use std::thread;

/// Runs `work` on up to `threads` threads, at most one for each item. Waits for all and returns one of the errors.
pub(super) fn run_on<E: Send>(
    threads: usize,
    items: usize,
    work: impl Fn() -> Result<(), E> + Sync,
) -> Result<(), E> {
    let threads = threads.clamp(1, items.max(1));
    if threads == 1 {
        return work();
    }
    let results: Vec<_> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(&work)).collect();
        workers.into_iter().map(|worker| worker.join()).collect()
    });
    results.into_iter().try_for_each(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
}
