//! FindCoordinator, versions 0 to 6: returns the coordinator of a group, of a producer's transactions, or of a
//! partition that a share group consumes.
//!
//! The first request creates the internal topic in which the coordinators keep their state.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::coordinator::{CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE};
use ottla_broker::request::RequestContext;
use ottla_wire::api::find_coordinator::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

/// First version with several keys.
const BATCH_VERSION: i16 = 4;
/// First version with share coordinators.
const SHARE_VERSION: i16 = 6;

/// Kafka's error message up to version 3 if there is no error.
const NO_ERROR_MESSAGE: &str = "NONE";

/// A coordinator's id and endpoint.
struct Address {
    node_id: i32,
    host: KafkaString,
    port: i32,
}

impl Address {
    const NONE: Self = Self { node_id: -1, host: KafkaString::EMPTY, port: -1 };
}

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    if context.api_version < BATCH_VERSION {
        let (address, error) = split(find(broker, context, request.key_type, &request.key).await);
        let message = match error {
            ErrorCode::None => NO_ERROR_MESSAGE.into(),
            error => error.message().into(),
        };
        return FindCoordinatorResponse {
            error_code: error.number(),
            error_message: Some(message),
            node_id: address.node_id,
            host: address.host,
            port: address.port,
            ..FindCoordinatorResponse::default()
        };
    }
    let mut coordinators = Vec::with_capacity(request.coordinator_keys.len());
    for key in request.coordinator_keys {
        let (address, error) = split(find(broker, context, request.key_type, &key).await);
        let message = match error {
            ErrorCode::InvalidRequest if request.key_type != SHARE => error.message().into(),
            // Kafka sends messages only for errors of the whole request.
            _ => KafkaString::EMPTY,
        };
        coordinators.push(Coordinator {
            key,
            node_id: address.node_id,
            host: address.host,
            port: address.port,
            error_code: error.number(),
            error_message: Some(message),
            ..Coordinator::default()
        });
    }
    FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() }
}

fn split(found: Result<Address, ErrorCode>) -> (Address, ErrorCode) {
    match found {
        Ok(address) => (address, ErrorCode::None),
        Err(error) => (Address::NONE, error),
    }
}

async fn find(
    broker: &Arc<Broker>,
    context: &RequestContext,
    key_type: i8,
    key: &str,
) -> Result<Address, ErrorCode> {
    let (topic, partition) = match key_type {
        GROUP => (CONSUMER_OFFSETS, broker.groups.created_partition_of(broker, key).await),
        TRANSACTION => (TRANSACTION_STATE, broker.transactions.created_partition_of(broker, key).await),
        SHARE if context.api_version >= SHARE_VERSION && is_share_partition(key) => {
            (SHARE_GROUP_STATE, broker.share_states.created_partition_of(broker, key).await)
        }
        _ => return Err(ErrorCode::InvalidRequest),
    };
    leader_address(broker, context, topic, partition).ok_or(ErrorCode::CoordinatorNotAvailable)
}

/// Whether a key names a share partition: group, topic id and partition, separated by colons.
fn is_share_partition(key: &str) -> bool {
    let mut parts = key.rsplitn(3, ':');
    let partition = parts.next().is_some_and(|partition| partition.parse::<i32>().is_ok());
    let topic = parts.next().is_some_and(|topic| topic.parse::<Uuid>().is_ok());
    partition && topic && parts.next().is_some_and(|group| !group.trim().is_empty())
}

/// The leader of a partition, with its endpoint on the client's listener.
fn leader_address(broker: &Broker, context: &RequestContext, topic: &str, partition: i32) -> Option<Address> {
    let image = broker.metadata.peek();
    let topic = image.topics().topic_by_name(topic)?;
    let leader = topic.partitions.get(&partition).filter(|partition| partition.has_leader())?.leader;
    let registration = image.cluster().broker(leader).filter(|registration| !registration.fenced)?;
    let listener = registration.listeners.get(context.connection.endpoint.listener.as_str())?;
    Some(Address { node_id: leader, host: listener.host.clone(), port: listener.port.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_partition_has_group_topic_id_and_partition() {
        assert!(is_share_partition("group:AAAAAAAAAAEAAAAAAAAAAg:0"));
        assert!(is_share_partition("a:b:AAAAAAAAAAEAAAAAAAAAAg:7"));
        for key in ["", "group", " :AAAAAAAAAAEAAAAAAAAAAg:0", "g:topic:0", "g:AAAAAAAAAAEAAAAAAAAAAg:x"] {
            assert!(!is_share_partition(key), "{key}");
        }
    }
}
