//! The requests of `ottla forget`, which come in a tagged field of IncrementalAlterConfigs.

use ottla_broker::Broker;
use ottla_broker::remote;
use ottla_broker::request::RequestContext;
use ottla_broker::security::Access;
use ottla_controller::Via;
use ottla_controller::image::MetadataImage;
use ottla_forget::messages::{ErasureRequest, ErasureResponse, Notes, OrderData, ReplicaReport};
use ottla_forget::{Offsets, Order, PartitionId};
use ottla_security::{AclOperation, ResourceType};
use ottla_wire::api::incremental_alter_configs::IncrementalAlterConfigsResponse;
use ottla_wire::{DecodeError, ErrorCode, Uuid};

use super::forwarding::{self, UNAVAILABLE};

/// Answers a request for the status, and forwards the others to the controller.
pub(super) async fn handle(
    broker: &Broker,
    context: &RequestContext,
    request: Result<ErasureRequest, DecodeError>,
    notes: &Notes,
) -> ErasureResponse {
    let mut request = match request {
        Ok(request) => request,
        Err(error) => return ErasureResponse::error(ErrorCode::InvalidRequest, error),
    };
    let (access, image) = (context.access(broker), broker.metadata.image());
    if request.action == ErasureRequest::STATUS {
        return status(broker, &image, access.as_ref(), request.order.id);
    }
    // A broker with a mirror hands on an order of its source, which names its principal.
    let is_of_broker = context.via() == Via::Controller
        && !request.order.principal.is_empty()
        && access.as_ref().is_none_or(|access| access.cluster(AclOperation::ClusterAction));
    // The user of a restore supplies all records of these topics, too.
    let is_of_restore = image.is_restored_order(&request.order)
        && access.as_ref().is_none_or(|access| access.cluster(AclOperation::Alter));
    if !is_of_broker && !is_of_restore {
        if let Some(refusal) = access.and_then(|access| refusal(&image, &access, &request)) {
            return refusal;
        }
        // The controller's node comes here, too, with the principal of the envelope.
        request.order.principal = format!("{:.1000}", context.connection.principal().to_string()).into();
    }
    let mut carrier = match request.wrap() {
        Ok(carrier) => carrier,
        Err(error) => return ErasureResponse::error(ErrorCode::InvalidRequest, error),
    };
    notes.attach(&mut carrier.unknown_tagged_fields);
    match forwarding::ask(broker, context, carrier).await {
        Ok(decided) => ErasureResponse::within(&decided).unwrap_or_else(|| {
            let message = "the controller does not know ottla forget; upgrade all nodes to a release of Ottla that \
             supports it";
            ErasureResponse::error(ErrorCode::UnsupportedVersion, message)
        }),
        Err(error) => ErasureResponse::error(UNAVAILABLE, error),
    }
}

/// The carrier of a response, with the notes of its orders.
pub(super) fn with_notes(broker: &Broker, response: &ErasureResponse) -> IncrementalAlterConfigsResponse {
    let (image, mut carrier) = (broker.metadata.image(), response.wrap());
    let orders = image.erasures();
    // Notes name topics, so a caller that sees only a part of an order gets none.
    let is_whole = |shown: &&OrderData| {
        orders.order(shown.id).is_some_and(|order| order.partitions.len() == shown.partitions.len())
    };
    let notes = response.orders.iter().filter(is_whole).map(|order| (order.id, orders.notes(order.id)));
    Notes::new(notes).attach(&mut carrier.unknown_tagged_fields);
    carrier
}

/// The response if the caller may not delete from each topic of the order.
fn refusal(image: &MetadataImage, access: &Access, request: &ErasureRequest) -> Option<ErasureResponse> {
    request.order.partitions.iter().find_map(|partition| {
        let id = partition.topic_id;
        let Some(topic) = image.topics().topic(id) else {
            // This node may lag behind the controller, which would take the order unchecked.
            return Some(ErasureResponse::error(
                ErrorCode::UnknownTopicId,
                format!("there is no topic with the id {id}"),
            ));
        };
        if access.topic(AclOperation::Delete, &topic.name) {
            return None;
        }
        let may_see = access.hides_nothing(AclOperation::Describe, ResourceType::Topic, &topic.name);
        let name = if may_see { topic.name.to_string() } else { id.to_string() };
        let message = format!("erasing records needs DELETE on the topic {name}");
        Some(ErasureResponse::error(ErrorCode::TopicAuthorizationFailed, message))
    })
}

/// The order with this id, or all if it is zero, with the reports of this broker.
fn status(broker: &Broker, image: &MetadataImage, access: Option<&Access>, id: Uuid) -> ErasureResponse {
    let mut response = ErasureResponse::default();
    for order in image.erasures().iter().filter(|order| id.is_zero() || order.id == id) {
        let mut shown = Order::clone(order);
        shown.partitions.retain(|id, _| access.is_none_or(|access| may_describe(image, access, id.topic_id)));
        // A mirror or a backup asks for all orders, and needs the part in its topics. The receipt of one order is whole or absent.
        if shown.partitions.is_empty() || (!id.is_zero() && shown.partitions.len() < order.partitions.len()) {
            continue;
        }
        response.orders.push((&shown).into());
        let reports =
            shown.partitions.iter().filter_map(|(id, offsets)| report(broker, image, order, *id, offsets));
        response.replicas.extend(reports);
    }
    response
}

/// A topic that was deleted has no name for ACLs, so it needs the right on the cluster.
fn may_describe(image: &MetadataImage, access: &Access, topic_id: Uuid) -> bool {
    let (resource, name) = match image.topics().topic(topic_id) {
        Some(topic) => (ResourceType::Topic, topic.name.as_str()),
        None => (ResourceType::Cluster, ResourceType::CLUSTER_NAME),
    };
    access.hides_nothing(AclOperation::Describe, resource, name)
}

/// `None` if this broker has nothing of the partition.
fn report(
    broker: &Broker,
    image: &MetadataImage,
    order: &Order,
    id: PartitionId,
    offsets: &Offsets,
) -> Option<ReplicaReport> {
    let local = broker.partitions.erasure_progress(id, offsets)?;
    let remote = remote::erasure_progress(&broker.partitions, image, id, offsets);
    let remote =
        broker.partitions.zones.erasure_obstacle(order.id).filter(|_| remote.is_done).unwrap_or(remote);
    Some(ReplicaReport { order_id: order.id, topic_id: id.topic_id, partition: id.partition, local, remote })
}

#[cfg(test)]
mod tests {
    use ottla_broker::security::AUTHORIZER_CLASS;
    use ottla_broker::testing::{Rig, TOPIC, TOPIC_ID};
    use ottla_controller::image::Provenance;
    use ottla_forget::messages::{PartitionData, RunData};
    use ottla_security::{AccessRule, AccessRules, PatternType, Permission};
    use ottla_wire::api::ApiKey;
    use ottla_wire::metadata::config::ConfigRecord;
    use ottla_wire::metadata::topic::TopicRecord;

    use super::*;

    fn allow(rig: &Rig, operation: AclOperation) -> Access {
        rig.broker.access.as_ref().unwrap().set_rules(AccessRules::new([AccessRule {
            resource_type: ResourceType::Topic,
            resource_name: TOPIC.into(),
            pattern_type: PatternType::Literal,
            principal: "User:*".into(),
            host: "*".into(),
            operation,
            permission: Permission::Allow,
        }]));
        rig.context(ApiKey::IncrementalAlterConfigs, 1).access(&rig.broker).unwrap()
    }

    #[test]
    fn list_has_the_part_of_an_order_that_the_user_may_describe() {
        let rig = Rig::with_config(&format!("authorizer.class.name={AUTHORIZER_CLASS}\n"));
        let (id, runs) = (Uuid::from_halves(9, 9), vec![RunData::default()]);
        let partitions =
            [TOPIC_ID, id].map(|topic_id| PartitionData { topic_id, partition: 0, runs: runs.clone() });
        let order = Order::from(&OrderData { id, partitions: partitions.to_vec(), ..OrderData::default() });
        let mut records =
            vec![TopicRecord { name: TOPIC.into(), topic_id: TOPIC_ID, ..Default::default() }.into()];
        for entry in order.entries() {
            let record = ConfigRecord {
                resource_type: ottla_forget::RESOURCE_TYPE,
                resource_name: id.to_string().into(),
                name: entry.key.into(),
                value: Some(entry.value.into()),
                ..ConfigRecord::default()
            };
            records.push(record.into());
        }
        let image = MetadataImage::of_snapshot(Provenance::NONE, &records).unwrap();
        let orders = |id| status(&rig.broker, &image, Some(&allow(&rig, AclOperation::Read)), id).orders;
        assert_eq!(orders(Uuid::ZERO)[0].partitions, partitions[..1]);
        assert_eq!(orders(id), []);
    }

    #[test]
    fn order_needs_delete_on_each_topic() {
        let rig = Rig::with_config(&format!("authorizer.class.name={AUTHORIZER_CLASS}\n"));
        let topic = TopicRecord { name: TOPIC.into(), topic_id: TOPIC_ID, ..TopicRecord::default() };
        let image = MetadataImage::of_snapshot(Provenance::NONE, [&topic.into()]).unwrap();
        let code = |operation, topic_id| {
            let access = allow(&rig, operation);
            let partitions = vec![PartitionData { topic_id, ..PartitionData::default() }];
            let order = OrderData { partitions, ..OrderData::default() };
            let refusal = refusal(&image, &access, &ErasureRequest { action: ErasureRequest::STORE, order });
            refusal.map(|refusal| ErrorCode::from(refusal.error_code))
        };
        assert_eq!(code(AclOperation::Delete, TOPIC_ID), None);
        assert_eq!(code(AclOperation::Write, TOPIC_ID), Some(ErrorCode::TopicAuthorizationFailed));
        assert_eq!(code(AclOperation::Delete, Uuid::from_halves(9, 9)), Some(ErrorCode::UnknownTopicId));
    }
}
