//! Encodes responses with their size before them.

use std::cell::Cell;

use bytes::{Bytes, BytesMut};
use ottla_wire::EncodeError;
use ottla_wire::api::{ResponseBody, encode_response};

const SIZE_BYTES: usize = 4;

/// Most responses are not longer.
const USUAL_BYTES: usize = 512;

/// Room for several usual responses.
const BUFFER_BYTES: usize = 4 << 10;

thread_local! {
    /// Where the thread's connections encode their responses.
    static BUFFER: Cell<BytesMut> = Cell::default();
}

/// A response in the version of its request.
///
/// # Errors
///
/// If the version lacks a field that is set.
pub(super) fn encode_frame(
    correlation_id: i32,
    body: &ResponseBody,
    version: i16,
) -> Result<Bytes, EncodeError> {
    let mut buffer = BUFFER.take();
    if buffer.capacity() < USUAL_BYTES {
        buffer.reserve(BUFFER_BYTES);
    }
    buffer.extend_from_slice(&[0; SIZE_BYTES]);
    encode_response(correlation_id, body, version, &mut buffer)?;
    let mut frame = buffer.split();
    let size = (frame.len() - SIZE_BYTES) as u32;
    frame[..SIZE_BYTES].copy_from_slice(&size.to_be_bytes());
    // The buffer may have grown for a longer response, and the thread should not keep that memory.
    if frame.len() <= USUAL_BYTES {
        BUFFER.set(buffer);
    }
    Ok(frame.freeze())
}

#[cfg(test)]
mod tests {
    use ottla_wire::api::api_versions::ApiVersionsResponse;
    use ottla_wire::api::heartbeat::HeartbeatResponse;

    use super::*;

    #[test]
    fn each_response_has_bytes_of_its_own() {
        let encode = |correlation_id| {
            let body = HeartbeatResponse { error_code: 27, ..HeartbeatResponse::default() }.into();
            encode_frame(correlation_id, &body, 0).unwrap()
        };
        let frames: Vec<Bytes> = (0..1000).map(encode).collect();
        for (correlation_id, frame) in (0_i32..).zip(&frames) {
            let expected = [&6_u32.to_be_bytes()[..], &correlation_id.to_be_bytes(), &[0, 27]].concat();
            assert_eq!(frame, &expected);
        }
    }

    #[test]
    fn long_response_leaves_no_buffer() {
        let body = ApiVersionsResponse {
            api_keys: vec![Default::default(); 1000],
            ..ApiVersionsResponse::default()
        };
        let frame = encode_frame(7, &body.into(), 0).unwrap();
        assert!(frame.len() > 6000);
        assert_eq!(BUFFER.take().capacity(), 0);
    }
}
