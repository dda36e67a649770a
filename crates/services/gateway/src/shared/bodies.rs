//! The bodies of requests, and the memory for all that are under way.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures_util::StreamExt as _;
use ottla_http::server::{BodyError, BodyLimits, read_body};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::webhook::Refusal;

/// The most bytes of all bodies under way.
const BYTES_MAX: usize = 64 << 20;

/// When there is no room, the slowest body must go if fewer bytes of it arrive in a second.
const SLOW_BYTES: f64 = 100_000.0;

/// How long a body may take before it can count as slow.
const SLOW_AFTER: Duration = Duration::from_secs(1);

/// Counts the bytes of all bodies under way. Slow senders can't use up the memory: their bodies make room for others.
#[derive(Clone, Default)]
pub(crate) struct Budget(Arc<Mutex<Bodies>>);

#[derive(Default)]
struct Bodies {
    /// The bytes of all.
    bytes: usize,
    next_id: u64,
    under_way: BTreeMap<u64, Share>,
}

/// The bytes of one body. They count as they arrive, not by the announced length: a client that only announces bytes takes no memory from others.
struct Share {
    bytes: usize,
    begun: Instant,
    /// Ends the reading when it is dropped. None once the body is complete.
    arriving: Option<oneshot::Sender<()>>,
}

/// A body, whose bytes are free again when it is dropped.
pub(crate) struct Taken {
    pub(crate) bytes: Vec<u8>,
    _place: Place,
}

struct Place {
    id: u64,
    budget: Budget,
}

impl Drop for Place {
    fn drop(&mut self) {
        self.budget.0.lock().remove(self.id);
    }
}

impl Bodies {
    /// Counts more bytes of a body; false if there is no room for them.
    fn grow(&mut self, id: u64, bytes: usize) -> bool {
        while self.bytes + bytes > BYTES_MAX {
            let Some(slowest) = self.slowest().filter(|slowest| *slowest != id) else { return false };
            self.remove(slowest);
        }
        let Some(share) = self.under_way.get_mut(&id) else { return false };
        share.bytes += bytes;
        self.bytes += bytes;
        true
    }

    /// The body that arrives most slowly, if it is slow.
    fn slowest(&self) -> Option<u64> {
        let speed = |(id, share): (&u64, &Share)| {
            let elapsed = share.begun.elapsed();
            let is_slow = share.arriving.is_some() && share.bytes > 0 && elapsed >= SLOW_AFTER;
            is_slow.then(|| (share.bytes as f64 / elapsed.as_secs_f64(), *id))
        };
        let slowest =
            self.under_way.iter().filter_map(speed).min_by(|(one, _), (other, _)| one.total_cmp(other));
        slowest.filter(|(speed, _)| *speed < SLOW_BYTES).map(|(_, id)| id)
    }

    fn remove(&mut self, id: u64) {
        if let Some(share) = self.under_way.remove(&id) {
            self.bytes -= share.bytes;
        }
    }
}

impl Budget {
    fn begin(&self) -> (Place, oneshot::Receiver<()>) {
        let (sender, given_up) = oneshot::channel();
        let mut bodies = self.0.lock();
        let id = bodies.next_id;
        bodies.next_id += 1;
        bodies.under_way.insert(id, Share { bytes: 0, begun: Instant::now(), arriving: Some(sender) });
        (Place { id, budget: self.clone() }, given_up)
    }

    /// Reads a body of up to `bytes_max` bytes, which must arrive within `timeout`.
    ///
    /// # Errors
    ///
    /// It is too long or too slow, or too many others are under way.
    pub(crate) async fn read(
        &self,
        body: Body,
        bytes_max: usize,
        timeout: Duration,
    ) -> Result<Taken, Refusal> {
        let (place, given_up) = self.begin();
        let (budget, id, mut length) = (self.clone(), place.id, 0);
        let counted = body.into_data_stream().map(move |chunk| {
            let chunk = chunk?;
            length += chunk.len();
            // What is beyond the limit is dropped at once.
            let has_room = length > bytes_max || budget.0.lock().grow(id, chunk.len());
            if has_room { Ok(chunk) } else { Err(axum::Error::new(NoRoom)) }
        });
        // A client reads the answer only after it has sent its body.
        let limits = BodyLimits { bytes_max, refused_bytes_max: 2 * bytes_max, timeout };
        let read = tokio::select! {
            read = read_body(Body::from_stream(counted), &limits) => read,
            _ = given_up => return Err(Refusal::Busy),
        };
        match read {
            Ok(bytes) => {
                if let Some(share) = self.0.lock().under_way.get_mut(&id) {
                    share.arriving = None;
                }
                Ok(Taken { bytes, _place: place })
            }
            Err(BodyError::TooLong { .. }) => Err(Refusal::TooLong(bytes_max)),
            Err(BodyError::BrokenOff(error)) if is_no_room(&error) => Err(Refusal::Busy),
            Err(error) => Err(Refusal::NoBody(error.to_string())),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the node has reached its memory limit for incoming request bodies; try again later")]
struct NoRoom;

/// Whether an error, or one of its causes, is ours.
fn is_no_room(error: &axum::Error) -> bool {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(error) = cause {
        if error.is::<NoRoom>() {
            return true;
        }
        cause = error.source();
    }
    false
}

#[cfg(test)]
mod tests {
    use axum::body::Bytes;
    use futures_util::stream;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    #[tokio::test]
    async fn bytes_are_free_again_after_the_body() {
        let budget = Budget::default();
        let first = budget.read(Body::from(vec![0; BYTES_MAX - 5]), BYTES_MAX, TIMEOUT).await.unwrap();
        let read = async |length| {
            let taken = budget.read(Body::from(vec![1; length]), 100, TIMEOUT).await;
            taken.map(|taken| taken.bytes.len())
        };
        assert_eq!(read(5).await, Ok(5));
        assert_eq!(read(6).await, Err(Refusal::Busy));
        assert_eq!(read(101).await, Err(Refusal::TooLong(100)));
        drop(first);
        assert_eq!(read(100).await, Ok(100));
        assert_eq!(budget.0.lock().bytes, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_body_makes_room_for_others() {
        let budget = Budget::default();
        let slow = {
            let start = stream::iter([Ok::<_, axum::Error>(Bytes::from(vec![0; BYTES_MAX / 100]))]);
            let body = Body::from_stream(start.chain(stream::pending()));
            let budget = budget.clone();
            tokio::spawn(async move { budget.read(body, BYTES_MAX, TIMEOUT).await.map(drop) })
        };
        tokio::task::yield_now().await;
        let others = async || budget.read(Body::from(vec![1; BYTES_MAX]), BYTES_MAX, TIMEOUT).await.map(drop);
        assert_eq!(others().await, Err(Refusal::Busy));
        tokio::time::advance(Duration::from_secs(8)).await;
        assert_eq!(others().await, Ok(()));
        assert_eq!(slow.await.unwrap(), Err(Refusal::Busy));
    }
}
