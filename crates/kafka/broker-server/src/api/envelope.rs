//! Envelope, version 0: a broker forwards a client's request to the controller (KIP-590).

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::{Bytes, BytesMut};
use ottla_broker::Broker;
use ottla_broker::request::{Connection, RequestContext};
use ottla_quorum::{AuditOrigin, read_principal};
use ottla_wire::ErrorCode;
use ottla_wire::api::envelope::{EnvelopeRequest, EnvelopeResponse};
use ottla_wire::api::{Listener, Property, decode_request_header, encode_response};

use super::{Reply, Started, is_served, start};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: EnvelopeRequest,
) -> EnvelopeResponse {
    let audit = AuditOrigin::within(&request.unknown_tagged_fields);
    match answer(broker, context, request, audit.clone()).await {
        Ok(response_data) => {
            let mut response =
                EnvelopeResponse { response_data: Some(response_data), ..EnvelopeResponse::default() };
            audit.iter().for_each(|audit| audit.confirm_in(&mut response));
            response
        }
        Err(error) => EnvelopeResponse { error_code: error.number(), ..EnvelopeResponse::default() },
    }
}

async fn answer(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: EnvelopeRequest,
    audit: Option<Arc<AuditOrigin>>,
) -> Result<Bytes, ErrorCode> {
    context.exempt_from_quotas();
    let mut data = request.request_data;
    let (api_key, header) = decode_request_header(&mut data).map_err(|_| ErrorCode::InvalidRequest)?;
    let api = api_key.api().filter(|api| api.is(Property::Forwardable) && api.is_on(Listener::Controller));
    let api = api.filter(|_| is_served(broker, api_key)).ok_or(ErrorCode::InvalidRequest)?;
    let version = header.request_api_version;
    if !api.served_versions(broker.unstable_api_versions()).contains(version) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    let address = address_of(&request.client_host_address).ok_or(ErrorCode::InvalidRequest)?;
    let principal = request
        .request_principal
        .and_then(read_principal)
        .ok_or(ErrorCode::PrincipalDeserializationFailure)?;
    let connection = Arc::new(Connection::of_envelope(&context.connection, address, principal));
    connection.audit_origin.store(audit);
    let inner = RequestContext {
        api_key,
        api_version: version,
        correlation_id: header.correlation_id,
        client_id: header.client_id,
        connection: Arc::clone(&connection),
        account: None,
    };
    let started = start(broker, inner, BytesMut::from(&data[..])).map_err(|_| ErrorCode::InvalidRequest)?;
    let reply = match started {
        Started::Done(reply) => reply,
        Started::Waiting(reply) | Started::Alone(reply) => reply.await,
    };
    if connection.found_no_controller.load(Ordering::Acquire) {
        return Err(ErrorCode::NotController);
    }
    let Reply::Message(body) = reply else { return Err(ErrorCode::UnknownServerError) };
    let mut response = BytesMut::new();
    encode_response(header.correlation_id, &body, version, &mut response)
        .map_err(|_| ErrorCode::UnknownServerError)?;
    Ok(response.freeze())
}

fn address_of(bytes: &[u8]) -> Option<IpAddr> {
    match bytes.len() {
        4 => <[u8; 4]>::try_from(bytes).ok().map(IpAddr::from),
        16 => <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::Rig;
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    #[tokio::test]
    async fn invalid_envelopes_are_refused() {
        let rig = Rig::new();
        let ask = async |request_data: &'static [u8], client_host_address: &'static [u8]| {
            let request = EnvelopeRequest {
                request_data: Bytes::from_static(request_data),
                request_principal: Some(Bytes::from_static(b"\0\0\x05User\x02a\0\0")),
                client_host_address: Bytes::from_static(client_host_address),
                ..EnvelopeRequest::default()
            };
            let ResponseBody::Envelope(response) = rig.ask(ApiKey::Envelope, 0, &request).await else {
                panic!()
            };
            ErrorCode::from(response.error_code)
        };
        let metadata = b"\0\x03\0\x0c\0\0\0\0\0\0\0";
        let create_topics = b"\0\x13\0\x05\0\0\0\0\0\0\0";
        assert_eq!(ask(b"", &[127, 0, 0, 1]).await, ErrorCode::InvalidRequest);
        assert_eq!(ask(metadata, &[127, 0, 0, 1]).await, ErrorCode::InvalidRequest, "is not forwarded");
        assert_eq!(ask(create_topics, &[127]).await, ErrorCode::InvalidRequest, "has no address");
        assert_eq!(ask(create_topics, &[127, 0, 0, 1]).await, ErrorCode::InvalidRequest, "has no body");
    }
}
