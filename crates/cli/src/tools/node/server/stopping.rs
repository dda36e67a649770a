//! Stops the services of a node, without waiting for a full disk.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// How long the services get to stop while a disk is full, and the interval at which that is checked.
pub(super) const FULL_DISK_WAIT: Duration = Duration::from_secs(4);

/// Drops the services, and waits until they have stopped or the disk is full after an `interval`.
///
/// A service that stops commits its offsets and transactions. On a full disk, each of these writes would be retried until its
/// timeout. Services that are left behind end with the process, and resume from their last commit as after a crash.
pub(super) fn stop_services(
    services: impl Send + 'static,
    interval: Duration,
    is_disk_full: impl Fn() -> bool,
) {
    let (running, stopped) = mpsc::channel::<()>();
    let stop = move || {
        drop(services);
        drop(running);
    };

    // If no thread can start, the closure is dropped here, which stops the services too.
    let _ = thread::Builder::new().name("ottla-stop-services".to_owned()).spawn(stop);

    while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
        if is_disk_full() {
            tracing::warn!("stopping without waiting for the services: a disk is full");
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A service that stops only when the test lets it.
    struct Blocked(mpsc::Receiver<()>);

    impl Drop for Blocked {
        fn drop(&mut self) {
            let _ = self.0.recv();
        }
    }

    #[test]
    fn full_disk_ends_the_wait() {
        let (release, released) = mpsc::channel();

        stop_services(Blocked(released), Duration::ZERO, || true);

        assert!(release.send(()).is_ok(), "the service is still stopping");
    }

    #[test]
    fn slow_service_is_awaited_while_the_disk_has_room() {
        let (release, released) = mpsc::channel();

        stop_services(Blocked(released), Duration::ZERO, || {
            let _ = release.send(());
            false
        });

        assert!(release.send(()).is_err(), "the service has stopped");
    }
}
