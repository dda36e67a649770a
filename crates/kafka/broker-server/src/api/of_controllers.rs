//! Requests between nodes for the controller and the metadata quorum: Fetch of the metadata log (1), Vote (52),
//! BeginQuorumEpoch (53), EndQuorumEpoch (54), AlterPartition (56), FetchSnapshot (59), BrokerRegistration (62),
//! BrokerHeartbeat (63), AllocateProducerIds (67), ControllerRegistration (70), AssignReplicasToDirs (73) and
//! UpdateRaftVoter (82).
//!
//! They go to the quorum's thread unchanged. A controller that is not active says so, and the sender looks for the
//! active one.

use std::sync::Arc;

use bytes::BytesMut;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_security::AclOperation;
use ottla_wire::KafkaString;
use ottla_wire::api::RequestBody;

use super::{Reply, RequestError, Started, refusal_to_client};

pub(super) fn start(
    broker: &Arc<Broker>,
    context: RequestContext,
    body: BytesMut,
) -> Result<Started, RequestError> {
    let is_allowed = context.access(broker).is_none_or(|access| access.cluster(AclOperation::ClusterAction));
    if !is_allowed && let Some(refusal) = refusal_to_client(context.api_key) {
        return Ok(Started::Done(Reply::message(refusal)));
    }
    context.exempt_from_quotas();
    let request = RequestBody::decode(context.api_key, context.api_version, body.freeze())?;
    if let RequestBody::BrokerHeartbeat(heartbeat) = &request {
        let _ = context.connection.heartbeats_of.set(heartbeat.broker_id);
    }
    let broker = Arc::clone(broker);
    Ok(Started::Waiting(Box::pin(async move {
        let listener = KafkaString::from(context.connection.endpoint.listener.as_str());
        let (version, via) = (context.api_version, context.via());
        let asked = broker.controller.ask_here(request, version, via, context.origin(), listener);
        match asked.await {
            Ok(Some(response)) => Reply::Message(Box::new(response)),
            Ok(None) | Err(_) => {
                Reply::Close("the metadata quorum thread of this node has stopped".to_owned())
            }
        }
    })))
}
