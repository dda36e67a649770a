//! Decodes the headers of requests.

use bytes::Bytes;
use ottla_wire::DecodeError;
use ottla_wire::api::{ApiKey, decode_request_header};
use ottla_wire::header::RequestHeader;

/// Few headers are longer: they have some numbers and a client id.
const HEADER_BYTES_USUAL: usize = 128;

/// The place of the correlation id, after the API and its version.
const CORRELATION_ID_AT: usize = 4;

/// Decodes the headers of one connection's requests.
#[derive(Debug, Default)]
pub(super) struct HeaderReader {
    /// The last header. Clients often repeat it with another correlation id.
    last: Option<LastHeader>,
}

#[derive(Debug)]
struct LastHeader {
    bytes: Bytes,
    api_key: ApiKey,
    header: RequestHeader,
}

impl HeaderReader {
    /// The header of a frame, and its length.
    ///
    /// # Errors
    ///
    /// If the header is malformed, or of an unknown API.
    pub(super) fn read(&mut self, frame: &[u8]) -> Result<(ApiKey, RequestHeader, usize), DecodeError> {
        if let Some(last) = &self.last
            && let Some(correlation_id) = last.repeated_in(frame)
        {
            let (api_key, header, len) = last.decoded();
            return Ok((api_key, RequestHeader { correlation_id, ..header }, len));
        }
        match LastHeader::read(&frame[..frame.len().min(HEADER_BYTES_USUAL)]) {
            // An unusually long header is not kept.
            Err(_) if frame.len() > HEADER_BYTES_USUAL => Ok(LastHeader::read(frame)?.decoded()),
            read => Ok(self.last.insert(read?).decoded()),
        }
    }
}

impl LastHeader {
    /// Decodes a copy, so that no other reference to the body exists and it can be changed in place.
    fn read(frame: &[u8]) -> Result<Self, DecodeError> {
        let mut bytes = Bytes::copy_from_slice(frame);
        let mut rest = bytes.clone();
        let (api_key, header) = decode_request_header(&mut rest)?;
        bytes.truncate(bytes.len() - rest.len());
        Ok(Self { bytes, api_key, header })
    }

    /// The header and its length.
    fn decoded(&self) -> (ApiKey, RequestHeader, usize) {
        (self.api_key, self.header.clone(), self.bytes.len())
    }

    /// The correlation id of a frame whose header is otherwise the same.
    fn repeated_in(&self, frame: &[u8]) -> Option<i32> {
        let (before, rest) = frame.get(..self.bytes.len())?.split_at_checked(CORRELATION_ID_AT)?;
        let (correlation_id, after) = rest.split_first_chunk()?;
        let is_same = self.bytes.starts_with(before) && self.bytes.ends_with(after);
        is_same.then(|| i32::from_be_bytes(*correlation_id))
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use ottla_wire::Message;

    use super::*;

    fn frame(api_key: ApiKey, correlation_id: i32, client_id: &str) -> BytesMut {
        let header = RequestHeader {
            request_api_key: api_key as i16,
            request_api_version: 9,
            correlation_id,
            client_id: Some(client_id.into()),
            ..RequestHeader::default()
        };
        let mut frame = BytesMut::new();
        header.encode(api_key.request_header_version(9), &mut frame).unwrap();
        frame.extend_from_slice(b"body");
        frame
    }

    #[test]
    fn each_header_is_read_as_if_it_were_the_first() {
        let long = "x".repeat(2 * HEADER_BYTES_USUAL);
        let mut reader = HeaderReader::default();
        for (api_key, correlation_id, client_id) in [
            (ApiKey::Produce, 1, "one"),
            (ApiKey::Produce, i32::MIN, "one"),
            (ApiKey::Produce, 2, "two"),
            (ApiKey::Metadata, 3, "two"),
            (ApiKey::Metadata, 4, long.as_str()),
            (ApiKey::Metadata, 5, "two"),
        ] {
            let frame = frame(api_key, correlation_id, client_id);
            let (found, header, len) = reader.read(&frame).unwrap();
            assert_eq!((found, header.correlation_id), (api_key, correlation_id));
            assert_eq!((header.client_id.as_deref(), &frame[len..]), (Some(client_id), &b"body"[..]));
            for len in 0..len {
                assert!(HeaderReader::default().read(&frame[..len]).is_err());
                assert!(reader.read(&frame[..len]).is_err(), "{len} bytes are no header");
            }
        }
    }
}
