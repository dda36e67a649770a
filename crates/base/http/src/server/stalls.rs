//! Frees the memory of responses that clients read slowly or not at all.
//!
//! While memory is short, a blocked write is [spilled](super::spill) and counts as done. If that does not help the readers that wait,
//! connections that take nothing are closed.

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::AsyncWrite;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep};

use super::spill::{Spill, SpillSpace};

/// How often a blocked connection looks at the memory.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A connection that has spilled this much spills no more, so a writer that does not wait for it cannot fill the disk.
const BACKLOG_BYTES_MAX: usize = 128 << 10;

/// The state of the memory for responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemoryState {
    /// Slow clients may keep what they have.
    Ample,
    /// Readers may soon have to wait.
    Short,
    /// Readers wait, and none has got memory for a while.
    Exhausted,
}

/// What a port needs to free memory.
#[derive(Clone)]
pub struct MemoryPressure {
    /// Returns the current state.
    pub state: Arc<dyn Fn() -> MemoryState + Send + Sync>,
    /// Takes the output of slow clients.
    pub spill: Arc<SpillSpace>,
}

impl MemoryPressure {
    /// How long a client may read nothing if the memory is exhausted.
    pub const STALL_MAX: Duration = Duration::from_secs(10);
}

impl fmt::Debug for MemoryPressure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryPressure").finish_non_exhaustive()
    }
}

/// Handles the blocked writes of one connection.
#[derive(Debug)]
pub struct StallWatch {
    pressure: MemoryPressure,
    spills: VecDeque<Spill>,
    has_spills: watch::Sender<bool>,
    /// Since when the client takes nothing, and the next check.
    blocked: Option<(Instant, Pin<Box<Sleep>>)>,
    /// Why the last write could not be spilled.
    spill_failure: Option<io::ErrorKind>,
}

impl StallWatch {
    /// For a connection without spilled output.
    pub fn new(pressure: MemoryPressure) -> Self {
        Self {
            pressure,
            spills: VecDeque::new(),
            has_spills: watch::Sender::new(false),
            blocked: None,
            spill_failure: None,
        }
    }

    /// Is true while spilled output waits for the client.
    pub(super) fn has_spills(&self) -> watch::Receiver<bool> {
        self.has_spills.subscribe()
    }

    pub(super) fn spilled_bytes(&self) -> usize {
        self.spills.iter().map(Spill::remaining).sum()
    }

    /// Writes to the stream, or to a file if the stream blocks while memory is short.
    pub fn poll_write(
        &mut self,
        mut stream: Pin<&mut (impl AsyncWrite + ?Sized)>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.send_spills(stream.as_mut(), context)?.is_ready()
            && let Poll::Ready(written) = stream.poll_write_vectored(context, parts)
        {
            self.blocked = None;
            return Poll::Ready(written);
        }

        // A server ends a response that counts as delivered with a write of one byte. That holds no memory, and must not fail.
        let bytes: usize = parts.iter().map(|part| part.len()).sum();
        if bytes <= 1 {
            return Poll::Pending;
        }
        if (self.pressure.state)() != MemoryState::Ample && self.spilled_bytes() < BACKLOG_BYTES_MAX {
            let stored = self.pressure.spill.store(parts);
            self.spill_failure = stored.as_ref().err().map(io::Error::kind);
            if let Ok(spill) = stored {
                spill.append_to(&mut self.spills);
                self.has_spills.send_replace(true);
                return Poll::Ready(Ok(bytes));
            }
        }
        self.poll_timeout(context).map(Err)
    }

    /// Sends all spilled output.
    pub fn poll_drain(
        &mut self,
        stream: Pin<&mut (impl AsyncWrite + ?Sized)>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let sent = self.send_spills(stream, context);
        // The service may hold memory for later output, such as the other rows of a record.
        if sent.is_pending() { self.poll_timeout(context).map(Err) } else { sent }
    }

    fn send_spills(
        &mut self,
        mut stream: Pin<&mut (impl AsyncWrite + ?Sized)>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while let Some(spill) = self.spills.front_mut() {
            let written = ready!(stream.as_mut().poll_write(context, spill.piece()?))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }

            self.blocked = None;
            spill.advance(written);
            if spill.remaining() == 0 {
                self.spills.pop_front();
                self.has_spills.send_replace(!self.spills.is_empty());
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Returns the error that ends a blocked connection, or wakes its task for the next check.
    fn poll_timeout(&mut self, context: &mut Context<'_>) -> Poll<io::Error> {
        let (since, timer) =
            self.blocked.get_or_insert_with(|| (Instant::now(), Box::pin(sleep(CHECK_INTERVAL))));
        if since.elapsed() >= MemoryPressure::STALL_MAX && (self.pressure.state)() == MemoryState::Exhausted {
            tracing::warn!(
                temporary_file = self.spill_failure.map(tracing::field::display),
                "closed the connection of a client that has stopped reading, because other requests are \
                 waiting for memory; see ottla.memory"
            );
            return Poll::Ready(io::ErrorKind::TimedOut.into());
        }

        while timer.as_mut().poll(context).is_ready() {
            timer.set(sleep(CHECK_INTERVAL));
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::io::{AsyncReadExt, DuplexStream, duplex};
    use tokio::time::timeout;

    use super::*;

    struct Rig {
        watch: StallWatch,
        server: DuplexStream,
    }

    impl Rig {
        /// The socket takes 1,000 bytes.
        fn new(state: MemoryState, spill_bytes: usize) -> (Self, DuplexStream) {
            let spill = Arc::new(SpillSpace::new(std::env::temp_dir(), spill_bytes));
            let (server, client) = duplex(1000);
            (
                Self {
                    watch: StallWatch::new(MemoryPressure { state: Arc::new(move || state), spill }),
                    server,
                },
                client,
            )
        }

        /// None if the write stays blocked.
        async fn write(&mut self, bytes: &[u8]) -> Option<Result<usize, io::ErrorKind>> {
            let write = poll_fn(|context| {
                self.watch.poll_write(Pin::new(&mut self.server), context, &[IoSlice::new(bytes)])
            });
            Some(timeout(MemoryPressure::STALL_MAX * 2, write).await.ok()?.map_err(|error| error.kind()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn blocked_writes_are_spilled_and_arrive_in_order() {
        let text: Vec<u8> = (0..300_000).map(|index| (index % 251) as u8).collect();
        let (mut rig, mut client) = Rig::new(MemoryState::Short, 4 << 20);
        for part in [&text[..1000], &text[1000..1005], &text[1005..1010], &text[1010..]] {
            assert_eq!(rig.write(part).await, Some(Ok(part.len())));
        }
        assert_eq!(rig.write(b"more").await, None);
        assert!(*rig.watch.has_spills().borrow());

        let mut read = vec![0; text.len()];
        let drain = poll_fn(|context| rig.watch.poll_drain(Pin::new(&mut rig.server), context));
        tokio::try_join!(drain, client.read_exact(&mut read)).unwrap();
        assert!(read == text);
        assert!(!*rig.watch.has_spills().borrow());
        assert_eq!(rig.watch.pressure.spill.used_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn write_that_is_not_spilled_fails_only_if_memory_is_exhausted() {
        for (state, bytes, result) in [
            (MemoryState::Ample, 9, None),
            (MemoryState::Short, 99_000, None),
            (MemoryState::Exhausted, 99_000, Some(Err(io::ErrorKind::TimedOut))),
            (MemoryState::Exhausted, 1, None),
        ] {
            let (mut rig, _client) = Rig::new(state, 0);
            assert_eq!(rig.write(&[0; 1000]).await, Some(Ok(1000)));

            let start = Instant::now();
            assert_eq!(rig.write(&vec![0; bytes]).await, result);
            assert!(start.elapsed() >= MemoryPressure::STALL_MAX);
        }
    }
}
