//! A connection that its only user drives, without a task and queues in between.

use ottla_wire::api::api_versions::ApiVersionsRequest;
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::header::ResponseHeader;
use ottla_wire::{KafkaString, Message, Versions};
use tokio::time::Instant;

use crate::connection_task::write_frame;
use crate::error::{CallError, ConnectionError};
use crate::frame::{FrameReader, RequestFrame};
use crate::older_nodes::fit_to_version;
use crate::transport::Transport;
use crate::versions::NodeVersions;

/// A connection with one request at a time, made by [`Connection::into_direct`](crate::Connection::into_direct). It has no time
/// limits and ignores throttling, as followers do.
///
/// After an error, or if the future of a request is dropped, the connection must be dropped.
pub struct DirectConnection {
    frames: FrameReader<Box<dyn Transport>>,
    versions: NodeVersions,
    client_id: KafkaString,
    retires: Option<Instant>,
    /// The correlation id of the last request.
    sent: i32,
    /// The correlation id of the last response.
    received: i32,
}

impl std::fmt::Debug for DirectConnection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DirectConnection").finish_non_exhaustive()
    }
}

impl DirectConnection {
    pub(crate) fn new(
        stream: Box<dyn Transport>,
        response_bytes_max: usize,
        versions: NodeVersions,
        client_id: KafkaString,
        retires: Option<Instant>,
    ) -> Self {
        let frames = FrameReader::new(stream, response_bytes_max);
        Self { frames, versions, client_id, retires, sent: 0, received: 0 }
    }

    /// Whether its login is about to end, so that its user needs another connection.
    pub fn is_retired(&self) -> bool {
        self.retires.is_some_and(|retires| retires <= Instant::now())
    }

    /// Sends a request at the newest of these versions that the node supports, and waits for the response.
    ///
    /// If `hurry` ends before, an ApiVersions request follows, whose response is skipped. A node of Ottla then answers a
    /// follower's waiting fetch at once; others answer both in their time.
    ///
    /// # Errors
    ///
    /// There is no such version, the request cannot be written, the connection ended, or the response is malformed.
    pub async fn call(
        &mut self,
        mut request: RequestBody,
        versions: Versions,
        hurry: impl Future<Output = ()>,
    ) -> Result<ResponseBody, CallError> {
        let api = request.api_key();
        let version = self.versions.choose(api, versions)?;
        fit_to_version(&mut request, version);
        let id = self.send(RequestFrame::of_body(&request, version, &self.client_id)?).await?;
        let mut frame = tokio::select! {
            biased;
            frame = self.receive(id) => frame?,
            () = hurry => {
                self.send(RequestFrame::new(&ApiVersionsRequest::default(), 0, &self.client_id)?).await?;
                self.receive(id).await?
            }
        };
        let header = ResponseHeader::decode_prefix(&mut frame, api.response_header_version(version));
        Ok(header.and_then(|_| ResponseBody::decode(api, version, frame)).map_err(ConnectionError::from)?)
    }

    /// Returns the request's correlation id.
    async fn send(&mut self, frame: RequestFrame) -> Result<i32, ConnectionError> {
        self.sent = next_id(self.sent);
        write_frame(self.frames.stream_mut(), &frame.with_correlation_id(self.sent)).await?;
        Ok(self.sent)
    }

    /// The response with this correlation id, after those before it. Nothing is lost if the future is dropped.
    async fn receive(&mut self, id: i32) -> Result<bytes::Bytes, ConnectionError> {
        loop {
            let frame = self.frames.next().await?;
            let (expected, found) =
                (next_id(self.received), frame.first_chunk().map_or(-1, |id| i32::from_be_bytes(*id)));
            if found != expected {
                return Err(ConnectionError::Correlation { expected: Some(expected), found });
            }
            self.received = found;
            if found == id {
                return Ok(frame);
            }
        }
    }
}

const fn next_id(id: i32) -> i32 {
    id.wrapping_add(1) & i32::MAX
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::sync::Arc;

    use bytes::BytesMut;
    use ottla_wire::api::api_versions::{ApiVersion, ApiVersionsResponse};
    use ottla_wire::api::heartbeat::{HeartbeatRequest, HeartbeatResponse};
    use ottla_wire::api::{ApiKey, decode_request_header, encode_response};
    use tokio::io::{AsyncWriteExt, DuplexStream};

    use super::*;
    use crate::{Connection, ConnectionSettings};

    /// Reads this many requests, and then answers them. Returns their APIs.
    async fn answer(node: &mut FrameReader<DuplexStream>, count: usize) -> Vec<ApiKey> {
        let mut headers = Vec::new();
        for _ in 0..count {
            headers.push(decode_request_header(&mut node.next().await.unwrap()).unwrap());
        }
        for (api, header) in &headers {
            let body = match api {
                ApiKey::Heartbeat => HeartbeatResponse::default().into(),
                _ => ApiVersionsResponse::default().into(),
            };
            let mut frame = BytesMut::new();
            encode_response(header.correlation_id, &body, header.request_api_version, &mut frame).unwrap();
            node.stream_mut().write_u32(frame.len() as u32).await.unwrap();
            node.stream_mut().write_all(&frame).await.unwrap();
        }
        headers.into_iter().map(|(api, _)| api).collect()
    }

    #[tokio::test]
    async fn response_to_hurry_is_skipped() {
        let (near, far) = tokio::io::duplex(1 << 10);
        let settings = ConnectionSettings {
            client_id: "test".into(),
            in_flight_max: 1,
            response_bytes_max: 1 << 10,
            idle: None,
            lost: Arc::default(),
        };
        let connection = Connection::start(Box::new(near), settings);
        let heartbeat =
            ApiVersion { api_key: ApiKey::Heartbeat.number(), max_version: 1, ..Default::default() };
        let api_keys = vec![heartbeat];
        connection.set_versions(NodeVersions::new(ApiVersionsResponse { api_keys, ..Default::default() }));
        let mut direct = connection.into_direct(1 << 10).await.unwrap();
        let mut node = FrameReader::new(far, 1 << 10);
        let (request, versions) = (|| HeartbeatRequest::default().into(), Versions { first: 0, last: 1 });

        let (response, asked) =
            tokio::join!(direct.call(request(), versions, ready(())), answer(&mut node, 2));
        assert_eq!(asked, [ApiKey::Heartbeat, ApiKey::ApiVersions]);
        assert!(matches!(response, Ok(ResponseBody::Heartbeat(_))));
        let (response, _) = tokio::join!(direct.call(request(), versions, pending()), answer(&mut node, 1));
        assert!(matches!(response, Ok(ResponseBody::Heartbeat(_))));
    }
}
