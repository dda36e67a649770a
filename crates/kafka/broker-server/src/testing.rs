//! Sends requests to a node without sockets.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_broker::Broker;
#[cfg(test)]
use ottla_broker::testing::Rig;
use ottla_broker::testing::context;
#[cfg(test)]
use ottla_wire::Message;
use ottla_wire::api::{ApiKey, RequestBody, ResponseBody};

use crate::api::{self, Piece, Reply, Started};

#[cfg(test)]
pub(crate) trait Requests {
    /// Starts a request. Its response is there at once or comes later.
    fn start<M: Message>(&self, api_key: ApiKey, version: i16, request: &M) -> Started;

    /// Sends a request and waits for the response.
    async fn ask<M: Message>(&self, api_key: ApiKey, version: i16, request: &M) -> ResponseBody {
        match self.start(api_key, version, request) {
            Started::Done(reply) => decoded(reply, api_key, version),
            Started::Waiting(reply) | Started::Alone(reply) => decoded(reply.await, api_key, version),
        }
    }
}

#[cfg(test)]
impl Requests for Rig {
    fn start<M: Message>(&self, api_key: ApiKey, version: i16, request: &M) -> Started {
        let body = BytesMut::from(&request.to_bytes(version).expect("a valid request")[..]);
        api::start(&self.broker, self.context(api_key, version), body).expect("a well-formed request")
    }
}

/// Sends a request at its newest version and waits for the response.
pub async fn answer(broker: &Arc<Broker>, request: RequestBody) -> ResponseBody {
    answer_hurried(broker, request, std::future::pending()).await
}

/// The same on a connection that gets another request when `hurry` ends.
pub(crate) async fn answer_hurried(
    broker: &Arc<Broker>,
    request: RequestBody,
    hurry: impl Future<Output = ()>,
) -> ResponseBody {
    let api_key = request.api_key();
    let version = api_key.api().expect("an API with versions").served_versions(false).last;
    let mut body = BytesMut::new();
    request.encode(version, &mut body).expect("a valid request");
    let context = context(broker, api_key, version);
    let connection = Arc::clone(&context.connection);
    let reply = match api::start(broker, context, body).expect("a well-formed request") {
        Started::Done(reply) => reply,
        Started::Waiting(mut reply) | Started::Alone(mut reply) => tokio::select! {
            biased;
            reply = &mut reply => reply,
            () = hurry => {
                connection.has_next_request.store(true, std::sync::atomic::Ordering::Relaxed);
                reply.await
            }
        },
    };
    decoded(reply, api_key, version)
}

/// Decodes the response in a reply.
pub(crate) fn decoded(reply: Reply, api_key: ApiKey, version: i16) -> ResponseBody {
    match reply {
        Reply::Message(body) => {
            let mut bytes = BytesMut::new();
            body.encode(version, &mut bytes).expect("a response that fits its version");
            ResponseBody::decode(api_key, version, bytes.freeze()).expect("a well-formed response")
        }
        Reply::Pieces(pieces) => {
            let bytes = concatenated(&pieces);
            let header = if api_key.response_header_version(version) > 0 { 5 } else { 4 };
            assert_eq!(bytes[..4], 42_i32.to_be_bytes());
            ResponseBody::decode(api_key, version, bytes.slice(header..)).expect("a well-formed response")
        }
        other => panic!("no message: {other:?}"),
    }
}

/// Concatenates the pieces of a reply.
pub(crate) fn concatenated(pieces: &[Piece]) -> Bytes {
    let mut bytes = Vec::new();
    for piece in pieces {
        match piece {
            Piece::Bytes(piece) => bytes.extend_from_slice(piece),
            Piece::File(piece) => {
                let start = bytes.len();
                bytes.resize(start + piece.len, 0);
                piece
                    .file
                    .read_exact_at(&mut bytes[start..], piece.position)
                    .expect("the file is long enough");
            }
        }
    }
    bytes.into()
}
