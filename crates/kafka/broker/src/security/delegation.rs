//! Lets the services of a node, such as streaming SQL, act for a user on every broker.
//!
//! A service connects as its node does, and then names the user in a SaslAuthenticate request. From then on the connection has the
//! principal and the address of that user, so ACLs and quotas apply as they do to the user's own clients.

use std::sync::Arc;

use bytes::Bytes;
use ottla_link::Delegation;
use ottla_security::{AclOperation, AuditKind, Caller, Principal};
use ottla_wire::ErrorCode;
use ottla_wire::api::sasl_authenticate::SaslAuthenticateResponse;

use super::{ListenerSecurity, LocalAccess, is_super_user};
use crate::broker::Broker;
use crate::request::Connection;

/// Answers a message of a node's service, and replaces the connection if it now acts for a user. None for other messages.
pub fn answer_service(
    broker: &Broker,
    connection: &mut Arc<Connection>,
    listener: Option<&ListenerSecurity>,
    message: &[u8],
) -> Option<SaslAuthenticateResponse> {
    let samples_request = message.strip_prefix(LocalAccess::CONSOLE_SAMPLES_REQUEST);
    let caller = match message.strip_prefix(Delegation::PREFIX) {
        Some(caller) if caller == Principal::AUDIT_WRITER.as_bytes() => {
            Some(Caller::new(Principal::audit_writer(), connection.client_address.ip()))
        }
        Some(caller) => Some(Caller::from_bytes(caller)?),
        None if message == LocalAccess::TICKET_KEY_REQUEST || samples_request.is_some() => None,
        None => return None,
    };
    let mut response = SaslAuthenticateResponse::default();
    let principal = connection.principal();
    let is_for_trail = caller.as_ref().is_some_and(|caller| caller.principal == Principal::audit_writer());
    let problem = if !is_node(broker, connection, listener) {
        Some(format!(
            "{principal} is not authorized to act for other users: add the nodes' user to super.users"
        ))
    } else if is_for_trail
        && listener.is_some_and(|own| own.sasl.is_some())
        && *principal != node_principal(listener)
    {
        Some(format!(
            "{principal} is not authorized to write to the audit log: all nodes must log in as the same \
         user"
        ))
    } else {
        None
    };
    if let Some(problem) = problem {
        broker.audit.note(connection.event(AuditKind::Denial, "SaslAuthenticate").with(&problem));
        response.error_code = ErrorCode::SaslAuthenticationFailed.number();
        response.error_message = Some(problem.into());
    } else if let Some(caller) = caller {
        broker
            .identities
            .directory
            .iter()
            .filter(|_| !is_for_trail)
            .for_each(|directory| directory.watch(&caller.principal));
        *connection = Arc::new(Connection::acting_for(connection, caller));
    } else if let Some(request) = samples_request {
        let samples = broker.service_reports.console_samples.get().map(|read| read(request));
        response.auth_bytes = samples.unwrap_or_default().into();
    } else {
        response.auth_bytes = Bytes::copy_from_slice(&broker.ticket_key).into();
    }
    Some(response)
}

/// Whether the client gains nothing by acting for another user. `CLUSTER_ACTION` alone is no proof of that, since tools that only
/// watch a cluster often have it.
fn is_node(broker: &Broker, connection: &Connection, listener: Option<&ListenerSecurity>) -> bool {
    if connection.acts_for_user
        || connection.endpoint.listener != broker.config.listeners.inter_broker_listener
    {
        return false;
    }
    let principal = connection.principal();
    if is_super_user(&broker.config, &principal) {
        return true;
    }
    match connection.access(broker) {
        // All users may do everything to topics, but the console has roles of its own.
        None => {
            listener.is_none_or(|listener| listener.sasl.is_none()) || *principal == node_principal(listener)
        }
        Some(access) => *principal == node_principal(listener) && access.cluster(AclOperation::ClusterAction),
    }
}

/// The user as which this node logs in at the inter-broker listener, unless it does so by a certificate.
pub(super) fn node_principal(listener: Option<&ListenerSecurity>) -> Principal {
    let own = listener.and_then(|listener| listener.node_user.as_ref());
    own.map_or_else(Principal::anonymous, |own| Principal::user(own.expose()))
}

#[cfg(test)]
mod tests {
    use ottla_security::{AccessRules, ResourceType, ServiceResource};
    use ottla_wire::api::ApiKey;

    use super::*;
    use crate::security::AUTHORIZER_CLASS;
    use crate::testing::Rig;

    fn rig(super_user: &str) -> Rig {
        let rig = Rig::with_config(&format!(
            "authorizer.class.name={AUTHORIZER_CLASS}\nsuper.users={super_user}\n"
        ));
        rig.broker.access.as_ref().unwrap().set_rules(AccessRules::new([]));
        rig
    }

    fn act_for(rig: &Rig, connection: &mut Arc<Connection>, caller: &Caller) -> i16 {
        let message = [Delegation::PREFIX, &caller.to_bytes()].concat();
        answer_service(&rig.broker, connection, None, &message).unwrap().error_code
    }

    #[test]
    fn connection_of_a_node_gets_the_rights_of_the_user() {
        let rig = rig("User:ANONYMOUS;User:root");
        let mut connection = rig.context(ApiKey::Produce, 9).connection;
        let ann: Caller = "User:ann@10.0.0.7".parse().unwrap();
        let ann = ann.with_grants([ServiceResource::prefixed(ResourceType::Topic, "query-1-")]);
        assert_eq!(act_for(&rig, &mut connection, &ann), 0);
        assert_eq!(connection.client_address.ip(), ann.address);
        let access = connection.access(&rig.broker).unwrap();
        assert_eq!(
            ["query-1-log", "query-2-log"].map(|topic| access.topic(AclOperation::Write, topic)),
            [true, false]
        );
        assert!(access.any_topic(AclOperation::Write));
    }

    #[test]
    fn user_is_named_only_once() {
        let rig = rig("User:ANONYMOUS;User:root");
        let mut connection = rig.context(ApiKey::Produce, 9).connection;
        let root = "User:root@10.0.0.7".parse().unwrap();
        assert_eq!([(); 2].map(|()| act_for(&rig, &mut connection, &root)), [0, 58]);
    }

    #[test]
    fn client_gets_neither_rights_nor_the_key() {
        let rig = rig("User:root");
        let mut connection = rig.context(ApiKey::Produce, 9).connection;
        assert_eq!(act_for(&rig, &mut connection, &"User:root@10.0.0.7".parse().unwrap()), 58);
        assert_eq!(*connection.principal(), Principal::anonymous());
        let answer =
            answer_service(&rig.broker, &mut connection, None, LocalAccess::TICKET_KEY_REQUEST).unwrap();
        assert_eq!((answer.error_code, answer.auth_bytes.len()), (58, 0));
    }
}
