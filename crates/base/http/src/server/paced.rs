//! Streamed responses that are made no faster than their client reads them.

use std::convert::Infallible;
use std::future::ready;

use axum::body::Body;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use tokio::sync::watch;

/// The next part is made only while fewer bytes wait for the socket. By itself, hyper buffers 400 KiB for each connection.
const UNSENT_BYTES_MAX: usize = 16 << 10;

tokio::task_local! {
    /// Whether the connection of the request that is being handled has spilled output, which hyper counts as written.
    pub(super) static HAS_SPILLS: Option<watch::Receiver<bool>>;
}

/// Counts the bytes of a part until it is dropped.
struct Unsent {
    bytes: usize,
    total: watch::Sender<usize>,
}

impl Unsent {
    fn new(bytes: usize, total: &watch::Sender<usize>) -> Self {
        total.send_modify(|total| *total += bytes);
        Self { bytes, total: total.clone() }
    }
}

impl Drop for Unsent {
    fn drop(&mut self) {
        self.total.send_modify(|total| *total -= self.bytes);
    }
}

struct Holding<T> {
    text: Bytes,
    _guard: T,
}

impl<T> AsRef<[u8]> for Holding<T> {
    fn as_ref(&self) -> &[u8] {
        &self.text
    }
}

/// A part of a response that keeps `guard` for as long as the part is in memory.
pub fn holding(text: impl Into<Bytes>, guard: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Holding { text: text.into(), _guard: guard })
}

/// A body that asks for a part only when the connection has written nearly all earlier ones. Call it in the task of the request.
///
/// A part that was asked for reaches the connection at once, which can then spill it.
pub fn paced_body(parts: impl Stream<Item = impl Into<Bytes> + 'static> + Send + 'static) -> Body {
    let parts = parts.map(Into::into).filter(|text: &Bytes| ready(!text.is_empty())).boxed();
    let total = watch::Sender::new(0);
    let has_spills = HAS_SPILLS.try_with(Clone::clone).unwrap_or_default();

    Body::from_stream(stream::unfold(
        (parts, total, has_spills),
        async |(mut parts, total, mut has_spills)| {
            total.subscribe().wait_for(|bytes| *bytes < UNSENT_BYTES_MAX).await.ok()?;
            if let Some(has_spills) = &mut has_spills {
                has_spills.wait_for(|has_spills| !has_spills).await.ok()?;
            }

            let text: Bytes = parts.next().await?;
            let unsent = Unsent::new(text.len(), &total);
            Some((Ok::<_, Infallible>(holding(text, unsent)), (parts, total, has_spills)))
        },
    ))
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

    #[test]
    fn no_part_is_made_while_output_is_spilled() {
        let (sender, has_spills) = watch::channel(true);
        let body = HAS_SPILLS.sync_scope(Some(has_spills), || paced_body(stream::iter(["", "a"])));
        let mut body = body.into_data_stream();
        assert!(body.next().now_or_never().is_none());

        sender.send_replace(false);
        assert_eq!(body.next().now_or_never().unwrap().unwrap().unwrap(), "a");
    }
}
