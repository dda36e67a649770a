//! Envelopes, in which brokers forward requests of clients to the active controller (KIP-590).

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Buf, Bytes, BytesMut};
use ottla_security::{Principal, StoredEvent};
use ottla_wire::api::create_topics::CreateTopicsRequest;
use ottla_wire::api::envelope::{EnvelopeRequest, EnvelopeResponse};
use ottla_wire::api::{ApiKey, Listener, Property, RequestBody, ResponseBody, encode_request};
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::header::{RequestHeader, ResponseHeader};
use ottla_wire::protocol::principal::DefaultPrincipalData;
use ottla_wire::{EncodeError, ErrorCode, KafkaString, Message};

/// The client that has sent a request to the broker.
#[derive(Debug, Clone)]
pub struct ClientOrigin {
    /// The `client.id` of the client.
    pub client_id: Option<KafkaString>,
    /// Its IP address.
    pub address: IpAddr,
    /// Its authenticated principal.
    pub principal: Arc<Principal>,
    /// Set if the controller is to store audit events with the changes.
    pub audit: Option<Arc<AuditOrigin>>,
}

/// The tagged field of an envelope with an [`AuditOrigin`]: "audt". A controller that knows it returns an empty one.
const AUDIT_TAG: u32 = 0x6175_6474;

/// What the audit events of one request have in common.
#[derive(Debug)]
pub struct AuditOrigin {
    pub(crate) template: StoredEvent,
    is_stored: AtomicBool,
}

impl AuditOrigin {
    /// The event has the user, its address, the port and the request.
    pub fn new(template: StoredEvent) -> Arc<Self> {
        Arc::new(Self { template, is_stored: AtomicBool::new(false) })
    }

    /// The origin that a broker has put into an envelope.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Arc<Self>> {
        StoredEvent::from_text(str::from_utf8(fields.get(AUDIT_TAG)?).ok()?).map(Self::new)
    }

    /// Marks a broker's own request whose events that broker stores.
    pub fn mark_audited(request: &mut CreateTopicsRequest) {
        request.unknown_tagged_fields.insert(AUDIT_TAG, Bytes::new());
    }

    /// Whether a request has [that mark](Self::mark_audited). Any client can set it.
    pub fn is_marked_audited(request: &RequestBody) -> bool {
        matches!(request, RequestBody::CreateTopics(request) if request.unknown_tagged_fields.get(AUDIT_TAG).is_some())
    }

    /// Whether a controller has answered that stores events. Those of Apache Kafka and of earlier releases do not.
    pub fn is_stored(&self) -> bool {
        self.is_stored.load(Ordering::Acquire)
    }

    pub(crate) fn set_stored(&self) {
        self.is_stored.store(true, Ordering::Release);
    }

    /// Passes [`is_stored`](Self::is_stored) on to the broker.
    pub fn confirm_in(&self, response: &mut EnvelopeResponse) {
        if self.is_stored() {
            response.unknown_tagged_fields.insert(AUDIT_TAG, Bytes::new());
        }
    }

    pub(crate) fn read_confirmation(&self, response: &EnvelopeResponse) {
        if response.unknown_tagged_fields.get(AUDIT_TAG).is_some() {
            self.set_stored();
        }
    }
}

impl Default for ClientOrigin {
    /// The broker itself.
    fn default() -> Self {
        let principal = Arc::new(Principal::anonymous());
        Self { client_id: None, address: std::net::Ipv4Addr::LOCALHOST.into(), principal, audit: None }
    }
}

/// Whether brokers forward a request in an envelope instead of sending it in their own name.
pub(super) fn is_forwarded(api: ApiKey) -> bool {
    api.api().is_some_and(|api| api.is(Property::Forwardable) && api.is_on(Listener::Broker))
}

pub(super) fn wrap(
    request: &RequestBody,
    version: i16,
    client: &ClientOrigin,
) -> Result<EnvelopeRequest, EncodeError> {
    let header = RequestHeader {
        request_api_key: request.api_key().number(),
        request_api_version: version,
        correlation_id: 0,
        client_id: client.client_id.clone(),
        unknown_tagged_fields: UnknownTaggedFields::default(),
    };
    let mut request_data = BytesMut::new();
    encode_request(&header, request, &mut request_data)?;
    let client_host_address = match client.address {
        IpAddr::V4(address) => Bytes::copy_from_slice(&address.octets()),
        IpAddr::V6(address) => Bytes::copy_from_slice(&address.octets()),
    };
    let mut unknown_tagged_fields = UnknownTaggedFields::default();
    if let Some(audit) = &client.audit {
        unknown_tagged_fields.insert(AUDIT_TAG, audit.template.to_text().into());
    }

    Ok(EnvelopeRequest {
        request_data: request_data.freeze(),
        request_principal: Some(write_principal(&client.principal)?),
        client_host_address,
        unknown_tagged_fields,
    })
}

const PRINCIPAL_VERSION: i16 = 0;

/// Encodes a principal after its version.
fn write_principal(principal: &Principal) -> Result<Bytes, EncodeError> {
    let mut bytes = BytesMut::from(&PRINCIPAL_VERSION.to_be_bytes()[..]);
    DefaultPrincipalData::from(principal).encode(PRINCIPAL_VERSION, &mut bytes)?;
    Ok(bytes.freeze())
}

/// Decodes the principal in an envelope.
pub fn read_principal(mut bytes: Bytes) -> Option<Principal> {
    let version = bytes.try_get_i16().ok().filter(|version| *version == PRINCIPAL_VERSION)?;
    DefaultPrincipalData::decode(bytes, version).ok().map(|data| Principal::from(&data))
}

/// The response in an envelope. `None` if the node is not the active controller.
///
/// # Errors
///
/// The controller refuses the request. A retry would fail, too.
pub(super) fn unwrap(
    api: ApiKey,
    version: i16,
    envelope: EnvelopeResponse,
) -> Result<Option<ResponseBody>, ErrorCode> {
    match ErrorCode::from(envelope.error_code) {
        ErrorCode::None => {}
        ErrorCode::NotController => return Ok(None),
        error => {
            tracing::warn!(%api, version, error = error.name(), "the controller rejected a forwarded client request");
            return Err(error);
        }
    }
    let read = |mut data| {
        ResponseHeader::decode_prefix(&mut data, api.response_header_version(version)).ok()?;
        ResponseBody::decode(api, version, data).ok()
    };
    Ok(envelope.response_data.and_then(read))
}
