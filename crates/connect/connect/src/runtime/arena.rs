//! Lets the threads that run tasks share one arena of jemalloc.
//!
//! A task moves between threads. With an arena for each, it would fill the next one while the last one keeps its freed pages for ten
//! seconds, so the peak would have the task's buffers twice. The worker has too few threads for their locks to matter.

#![expect(unsafe_code, reason = "the safe wrapper of this call depends on a crate that is not maintained")]

use std::cell::Cell;
use std::ffi::c_uint;
use std::future::poll_fn;
use std::ptr;
use std::sync::LazyLock;

/// The arena of the first thread that has run a task.
static SHARED: LazyLock<Option<c_uint>> = LazyLock::new(|| thread_arena(None));

thread_local! {
    static HAS_JOINED: Cell<bool> = const { Cell::new(false) };
}

/// Runs a task. Each thread that polls it stays in the shared arena.
pub(super) fn share(task: impl Future<Output = ()>) -> impl Future<Output = ()> {
    let mut task = Box::pin(task);
    poll_fn(move |context| {
        // Unoptimised builds use the allocator of the system.
        if !cfg!(debug_assertions) {
            join();
        }
        task.as_mut().poll(context)
    })
}

fn join() {
    if !HAS_JOINED.replace(true) {
        thread_arena(*SHARED);
    }
}

/// Returns the arena of this thread, and moves the thread to the new one if there is one. None if jemalloc refuses.
fn thread_arena(mut new: Option<c_uint>) -> Option<c_uint> {
    let mut old: c_uint = 0;
    let mut old_size = size_of::<c_uint>();
    let (new_pointer, new_size) = match &mut new {
        Some(arena) => (ptr::from_mut(arena), size_of::<c_uint>()),
        None => (ptr::null_mut(), 0),
    };

    // SAFETY: `thread.arena` is an unsigned integer. Each pointer is null or refers to a local variable of the given size.
    let status = unsafe {
        tikv_jemalloc_sys::mallctl(
            c"thread.arena".as_ptr(),
            (&raw mut old).cast(),
            &raw mut old_size,
            new_pointer.cast(),
            new_size,
        )
    };
    (status == 0).then_some(old)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_end_in_one_arena() {
        let both_run = std::sync::Barrier::new(2);
        let arena = || {
            // A thread gets the arena with the fewest threads at its first call.
            thread_arena(None);
            both_run.wait();
            join();
            thread_arena(None).unwrap()
        };

        std::thread::scope(|scope| {
            let other = scope.spawn(arena);
            assert_eq!(arena(), other.join().unwrap());
        });
    }
}
