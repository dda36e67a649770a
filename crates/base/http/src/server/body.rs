//! The bodies of requests, within limits of length and time.

use std::time::Duration;

use axum::body::Body;
use futures_util::StreamExt as _;

/// How long a request's body may be, in bytes and in time.
#[derive(Debug, Clone, Copy)]
pub struct BodyLimits {
    /// Bytes at most.
    pub bytes_max: usize,
    /// Bytes of a longer body that are read and dropped: a client that may send its request to the end reads the response, too.
    pub refused_bytes_max: usize,
    /// How long the body may take to arrive.
    pub timeout: Duration,
}

/// Why a body was not read.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    /// It is longer than allowed.
    #[error("the body reached the size limit of {bytes} bytes")]
    TooLong {
        /// What has arrived of it.
        bytes: usize,
    },
    /// It took longer than allowed.
    #[error("the body did not arrive within {} s", .0.as_secs())]
    Late(Duration),
    /// The connection ended before it, or it was not what HTTP allows.
    #[error("the body was cut off: {0}")]
    BrokenOff(axum::Error),
}

/// Reads the body of a request.
///
/// # Errors
///
/// As [`BodyError`] says.
pub async fn read_body(body: Body, limits: &BodyLimits) -> Result<Vec<u8>, BodyError> {
    let late = |_| BodyError::Late(limits.timeout);
    tokio::time::timeout(limits.timeout, read_all(body, limits)).await.map_err(late)?
}

async fn read_all(body: Body, limits: &BodyLimits) -> Result<Vec<u8>, BodyError> {
    let mut chunks = body.into_data_stream();
    let mut bytes = Vec::new();
    let mut length = 0;
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(BodyError::BrokenOff)?;
        length += chunk.len();
        if length <= limits.bytes_max {
            bytes.extend_from_slice(&chunk);
            continue;
        }
        bytes = Vec::new();
        if length > limits.refused_bytes_max {
            break;
        }
    }
    if length > limits.bytes_max { Err(BodyError::TooLong { bytes: length }) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests {
    use axum::body::Bytes;
    use futures_util::stream;

    use super::*;

    const LIMITS: BodyLimits =
        BodyLimits { bytes_max: 6, refused_bytes_max: 9, timeout: Duration::from_secs(30) };

    async fn read(chunks: &[&'static str]) -> Result<Vec<u8>, BodyError> {
        let chunks: Vec<_> = chunks
            .iter()
            .map(|chunk| Ok::<_, std::io::Error>(Bytes::from_static(chunk.as_bytes())))
            .collect();
        read_body(Body::from_stream(stream::iter(chunks)), &LIMITS).await
    }

    #[tokio::test]
    async fn body_of_several_chunks() {
        assert_eq!(read(&["abc", "def"]).await.unwrap(), b"abcdef");
        assert_eq!(read(&[]).await.unwrap(), b"");
    }

    #[tokio::test]
    async fn long_body_is_read_up_to_the_second_limit() {
        for (chunks, read_bytes) in [(&["abc", "defg"][..], 7), (&["abc", "def", "ghi", "jkl", "mno"], 12)] {
            let error = read(chunks).await.unwrap_err();
            assert!(matches!(error, BodyError::TooLong { bytes } if bytes == read_bytes), "{error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn body_that_never_ends_times_out() {
        let body = Body::from_stream(stream::pending::<Result<Bytes, std::io::Error>>());
        let error = read_body(body, &LIMITS).await.unwrap_err();
        assert_eq!(error.to_string(), "the body did not arrive within 30 s");
    }
}
