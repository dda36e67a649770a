//! Negotiates API versions, with the first request on every connection (KIP-511), and finds out how a listener wants clients to log in.

use std::time::Duration;

use bytes::Bytes;
use ottla_wire::api::ApiKey;
use ottla_wire::api::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use ottla_wire::api::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use ottla_wire::{EncodeError, ErrorCode, KafkaString, Message};

use crate::connection::Connection;
use crate::error::ConnectionError;
use crate::frame::RequestFrame;
use crate::versions::NodeVersions;

const SOFTWARE_NAME: &str = "ottla";
const SOFTWARE_VERSION: &str = env!("CARGO_PKG_VERSION");

/// The version of the first request. Version 5 only adds ids that this client does not send, and would cost a second request to every node
/// of Kafka 4.3.
const HIGHEST: i16 = 4;

/// Asks for the node's versions, and sets them on the connection. The first request has a high version. A node that does not know it
/// answers at version 0 with the versions that it knows, and gets a second request.
pub async fn negotiate(connection: &Connection, limit: Duration) -> Result<(), ConnectionError> {
    let mut response = ask(connection, HIGHEST, limit).await?;
    if ErrorCode::from(response.error_code) == ErrorCode::UnsupportedVersion {
        let named = response.api_keys.iter().find(|entry| entry.api_key == ApiKey::ApiVersions.number());
        let version = named.map_or(0, |entry| entry.max_version.clamp(0, HIGHEST));
        response = ask(connection, version, limit).await?;
    }
    ErrorCode::from(response.error_code).into_result().map_err(ConnectionError::Negotiation)?;
    connection.heed_throttle(ApiKey::ApiVersions, HIGHEST, response.throttle_time_ms);
    connection.set_versions(NodeVersions::new(response));
    Ok(())
}

fn question() -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: KafkaString::from_static(SOFTWARE_NAME),
        client_software_version: KafkaString::from_static(SOFTWARE_VERSION),
        ..ApiVersionsRequest::default()
    }
}

/// The frame of the first request, for a stream without a [`Connection`].
pub fn first_request(client_id: &str) -> Result<Bytes, EncodeError> {
    let frame = RequestFrame::new(&question(), HIGHEST, &client_id.into())?;
    Ok(frame.with_correlation_id(0))
}

/// The node's versions from the response to [`first_request`], a frame without its size. A node that does not know the request's version
/// only names the versions of this API.
pub fn first_answer(frame: &Bytes) -> Result<NodeVersions, ConnectionError> {
    Ok(NodeVersions::new(decode(behind_header(frame), HIGHEST)?))
}

/// The version of [`login_request`].
const HANDSHAKE: i16 = 1;

/// The frame of a request for the listener's SASL mechanisms. A listener without logins refuses it, and the connection stays open.
pub fn login_request(client_id: &str) -> Result<Bytes, EncodeError> {
    let question = SaslHandshakeRequest { mechanism: KafkaString::from_static("PLAIN") };
    Ok(RequestFrame::new(&question, HANDSHAKE, &client_id.into())?.with_correlation_id(1))
}

/// The mechanisms from the response to [`login_request`], a frame without its size; none if the listener has no logins.
pub fn login_answer(frame: &Bytes) -> Result<Vec<String>, ConnectionError> {
    let answer = SaslHandshakeResponse::decode(behind_header(frame), HANDSHAKE)?;
    Ok(match ErrorCode::from(answer.error_code) {
        ErrorCode::None | ErrorCode::UnsupportedSaslMechanism => {
            answer.mechanisms.iter().map(|name| name.as_str().to_owned()).collect()
        }
        _ => Vec::new(),
    })
}

/// The body of a response whose header is only the correlation id.
fn behind_header(frame: &Bytes) -> Bytes {
    frame.slice(size_of::<i32>().min(frame.len())..)
}

async fn ask(
    connection: &Connection,
    version: i16,
    limit: Duration,
) -> Result<ApiVersionsResponse, ConnectionError> {
    let frame = RequestFrame::new(&question(), version, connection.client_id())
        .unwrap_or_else(|error| panic!("ApiVersions can be written at its own version {version}: {error}"));
    decode(connection.send_frame(frame, limit).await?.body().await?, version)
}

fn decode(body: Bytes, version: i16) -> Result<ApiVersionsResponse, ConnectionError> {
    let version = if is_unsupported(&body) { 0 } else { version };
    Ok(ApiVersionsResponse::decode(body, version)?)
}

/// Whether the response has version 0 and says that the request's version is unknown.
fn is_unsupported(body: &Bytes) -> bool {
    body.starts_with(&ErrorCode::UnsupportedVersion.number().to_be_bytes())
}
