//! A value for each thread, so that threads which count do not wait for each other's cache lines.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// With more threads than this, some share a value.
const VALUES: usize = 8;

static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// The number of this thread among those that have used a [`PerThread`].
    static THREAD: usize = THREADS.fetch_add(1, Ordering::Relaxed);
}

/// A value for each thread that uses it, created at first use. Readers add up all of them.
#[derive(Debug, Default)]
pub(crate) struct PerThread<T> {
    values: [OnceLock<Box<Aligned<T>>>; VALUES],
}

/// Two cache lines, since processors fetch them in pairs.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Aligned<T> {
    value: T,
}

impl<T: Default> PerThread<T> {
    /// The value of the current thread. Other threads may use it, too.
    pub(crate) fn own(&self) -> &T {
        let value = &self.values[THREAD.with(|thread| *thread) % VALUES];
        &value.get_or_init(Box::default).value
    }

    /// The values of all threads.
    pub(crate) fn all(&self) -> impl Iterator<Item = &T> {
        self.values.iter().filter_map(|value| Some(&value.get()?.value))
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn values_of_all_threads_add_up() {
        let counts: PerThread<AtomicUsize> = PerThread::default();
        thread::scope(|scope| {
            for _ in 0..2 * VALUES {
                scope.spawn(|| (0..1000).for_each(|_| _ = counts.own().fetch_add(1, Ordering::Relaxed)));
            }
        });
        assert_eq!(counts.all().map(|count| count.load(Ordering::Relaxed)).sum::<usize>(), 2 * VALUES * 1000);
    }
}
