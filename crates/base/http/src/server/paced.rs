//! Streamed responses that are made no faster than their client reads them.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The next part is made only while fewer bytes wait for the socket. By itself, hyper buffers 400 KiB for each connection.
const UNSENT_BYTES_MAX: usize = 16 << 10;

/// A part that returns its permits once the connection has written it.
struct Unsent {
    text: Bytes,
    _permits: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.text
    }
}

/// A body that asks for a part only when the connection has written nearly all earlier ones.
pub fn paced_body(parts: impl Stream<Item = impl Into<Bytes>> + Send + 'static) -> Body {
    let room = Arc::new(Semaphore::new(UNSENT_BYTES_MAX));
    Body::from_stream(stream::unfold((Box::pin(parts), room), async |(mut parts, room)| {
        drop(room.acquire().await);
        let text: Bytes = parts.next().await?.into();

        let count = text.len().min(UNSENT_BYTES_MAX) as u32;
        let permits = Arc::clone(&room).acquire_many_owned(count).await.ok()?;
        let part = Bytes::from_owner(Unsent { text, _permits: permits });
        Some((Ok::<_, Infallible>(part), (parts, room)))
    }))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn large_part_must_be_written_before_the_next_is_made() {
        let parts = [UNSENT_BYTES_MAX * 2, 1, 2].map(|bytes| "a".repeat(bytes));
        let mut body = paced_body(stream::iter(parts)).into_data_stream();
        let mut next = || body.next().now_or_never().map(|part| part.unwrap().unwrap());

        let large = next().unwrap();
        assert_eq!(next(), None);
        drop(large);
        assert_eq!([next().unwrap(), next().unwrap()], ["a", "aa"]);
    }
}
