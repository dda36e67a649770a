//! DescribeCluster, versions 0 to 2: lists the brokers, or on a controller's listener the controllers (KIP-700,
//! KIP-919).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_broker::security::answer_review;
use ottla_residency::messages::UnawareNodes;
use ottla_security::{AclOperation, ReviewRequest};
use ottla_wire::api::Listener;
use ottla_wire::api::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};
use ottla_wire::memory_report::MemoryReport;
use ottla_wire::service_ports::ServicePorts;
use ottla_wire::{ErrorCode, KafkaString};

use super::authorized_operations;
use super::cluster_view::ClusterView;

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let served = match context.connection.listener {
        Listener::Broker => BROKERS,
        Listener::Controller => CONTROLLERS,
    };
    if request.endpoint_type != served {
        return refused(context, &request, served);
    }
    if let Some(review) = ReviewRequest::within(&request.unknown_tagged_fields) {
        let broker = Arc::clone(broker);
        let connection = Arc::clone(&context.connection);
        let fields = tokio::task::spawn_blocking(move || {
            ReviewRequest::fields_of(&answer_review(&broker, &connection, review))
        });
        return DescribeClusterResponse {
            endpoint_type: served,
            unknown_tagged_fields: fields.await.unwrap_or_default(),
            ..Default::default()
        };
    }

    let image = broker.metadata.image();
    let view = ClusterView { image: &image, listener: context.connection.endpoint.listener.as_str() };
    let node_id = broker.config.node_id;
    let (controller_id, brokers) = if served == BROKERS {
        let is_shown = |fenced: bool| request.include_fenced_brokers || !fenced;
        let brokers = view.brokers().filter(|broker| is_shown(broker.registration.fenced));
        let brokers = brokers.map(|broker| DescribeClusterBroker {
            broker_id: broker.registration.id,
            host: broker.host(),
            port: broker.port(),
            rack: broker.registration.rack.clone(),
            is_fenced: context.api_version >= 2 && broker.registration.fenced,
            ..DescribeClusterBroker::default()
        });
        (view.controller_id(node_id), brokers.collect())
    } else {
        (broker.controller.active().unwrap_or(-1), controllers(view))
    };
    DescribeClusterResponse {
        endpoint_type: served,
        cluster_id: broker.cluster_id.clone(),
        controller_id,
        brokers,
        cluster_authorized_operations: match request.include_cluster_authorized_operations {
            true => authorized_operations::CLUSTER,
            false => authorized_operations::NOT_ASKED,
        },
        unknown_tagged_fields: UnawareNodes::within(&request.unknown_tagged_fields)
            .map(|_| image.nodes_without_residency().to_fields())
            .or_else(|| {
                ServicePorts::within(&request.unknown_tagged_fields)
                    .and_then(|_| broker.service_ports.get())
                    .map(ServicePorts::to_fields)
            })
            .or_else(|| memory(broker, context, &request).as_ref().map(MemoryReport::to_fields))
            .unwrap_or_default(),
        ..DescribeClusterResponse::default()
    }
}

/// The node's memory, if the client asks for it and may describe the cluster.
fn memory(
    broker: &Broker,
    context: &RequestContext,
    request: &DescribeClusterRequest,
) -> Option<MemoryReport> {
    MemoryReport::within(&request.unknown_tagged_fields)?;
    let is_allowed =
        context.access(broker).is_none_or(|access| access.has_on_cluster(AclOperation::Describe));
    broker.service_reports.memory.get().filter(|_| is_allowed).map(|report| report())
}

fn controllers(view: ClusterView<'_>) -> Vec<DescribeClusterBroker> {
    let controllers = view.image.cluster().controllers.iter().filter_map(|(&id, controller)| {
        let endpoint = controller.listeners.get(view.listener)?;
        Some(DescribeClusterBroker {
            broker_id: id,
            host: endpoint.host.clone(),
            port: endpoint.port.into(),
            ..DescribeClusterBroker::default()
        })
    });
    controllers.collect()
}

/// The response to a request for the other type of node, or for an unknown type.
fn refused(
    context: &RequestContext,
    request: &DescribeClusterRequest,
    served: i8,
) -> DescribeClusterResponse {
    let name = |endpoint_type| if endpoint_type == BROKERS { "BROKER" } else { "CONTROLLER" };
    let asked = request.endpoint_type;
    let (error, message) = if asked != BROKERS && asked != CONTROLLERS {
        (ErrorCode::UnsupportedEndpointType, format!("Unsupported endpoint type {asked}"))
    } else {
        let error = match context.api_version {
            0 => ErrorCode::InvalidRequest,
            _ => ErrorCode::MismatchedEndpointType,
        };
        let (served, asked) = (name(served), name(asked));
        let message = format!(
            "The request was sent to an endpoint of type {served}, but we wanted an endpoint of type {asked}"
        );
        (error, message)
    };
    DescribeClusterResponse {
        error_code: error.number(),
        error_message: Some(KafkaString::from(message)),
        ..DescribeClusterResponse::default()
    }
}
