//! The schema registry, the SQL server and the Connect worker of a cluster, as one user calls them.

use ottla_link::Security;
use ottla_registry::Schemas;
use ottla_service::{Caller, ServiceClient};
use parking_lot::Mutex;

use super::config::{ServicePort, ServicePorts};
use super::error::ApiError;
use crate::api::PasswordSettings;

/// Whose login the services get.
#[derive(Clone, Copy)]
pub(super) enum Identity<'a> {
    /// That of the console itself, if its configuration has one.
    Console,
    /// A user of the surrounding node. Only services of that node learn its name.
    Caller(&'a Caller),
    /// A user of another cluster, with its password there.
    Password(&'a Security),
}

/// A service, with the login of one user.
#[derive(Clone)]
pub(crate) struct UserPort {
    pub(crate) client: ServiceClient,
    /// Whether the service is known to apply the user's ACLs. Otherwise the console does.
    pub(crate) checks_rights: bool,
}

/// The services of one user. Their caches are not shared, since another user may see less.
pub(crate) struct UserPorts {
    pub(crate) registry: Option<UserPort>,
    pub(crate) sql: Option<UserPort>,
    pub(crate) connect: Option<UserPort>,
    /// Settings of the user's connectors that are passwords.
    pub(crate) connector_passwords: PasswordSettings,
    /// With the header `Authorization` that fetches them.
    schemas: Mutex<Option<(Option<String>, Schemas)>>,
}

impl UserPorts {
    pub(super) fn new(ports: &ServicePorts, identity: Identity<'_>) -> Self {
        let port = |port: &Option<ServicePort>| {
            let (client, checks_rights) = match (port.as_ref()?, identity) {
                (ServicePort::Own(peer), Identity::Caller(caller)) => {
                    (ServiceClient::of_peer(peer, caller), true)
                }
                (ServicePort::Own(_), _) => return None,
                (ServicePort::Other(client), Identity::Password(login)) => {
                    (client.clone().with_login(login), false)
                }
                (ServicePort::Other(client), _) => (client.clone(), false),
                (ServicePort::Direct(client), _) => (client.clone(), true),
            };
            Some(UserPort { client, checks_rights })
        };
        Self {
            registry: port(&ports.registry),
            sql: port(&ports.sql),
            connect: port(&ports.connect),
            connector_passwords: PasswordSettings::default(),
            schemas: Mutex::default(),
        }
    }

    /// The schemas that the user may fetch. The cache begins anew with each new token.
    ///
    /// # Errors
    ///
    /// There is no registry, or no token.
    pub(crate) async fn schemas(&self) -> Result<Schemas, ApiError> {
        let missing = || ApiError::not_found("this node has no schema registry");
        let client = &self.registry.as_ref().ok_or_else(missing)?.client;
        let no_token =
            |error| ApiError::new(503, format!("there is no token for the schema registry: {error}"));
        let authorization = client.authorization().await.map_err(no_token)?;
        let known = self.schemas.lock().clone();
        if let Some((_, schemas)) = known.filter(|(known, _)| *known == authorization) {
            return Ok(schemas);
        }
        let schemas = Schemas::new(client.registry().await?);
        *self.schemas.lock() = Some((authorization, schemas.clone()));
        Ok(schemas)
    }
}

#[cfg(test)]
mod tests {
    use ottla_service::Peer;
    use ottla_service::testing::{FakeNode, caller};

    use super::*;

    #[tokio::test]
    async fn ticket_goes_only_to_services_of_the_node() {
        let peer = Peer {
            url: "http://127.0.0.1:1".to_owned(),
            tls: None,
            cluster: FakeNode::with_acls(&[]).cluster(),
        };
        let other = ServicePort::Other(ServiceClient::new("worker:8083"));
        let ports =
            ServicePorts { registry: None, sql: Some(ServicePort::Own(peer.clone())), connect: Some(other) };
        let ann = caller("ann");
        let UserPorts { sql: Some(sql), connect: Some(connect), .. } =
            UserPorts::new(&ports, Identity::Caller(&ann))
        else {
            panic!("two services")
        };
        assert_eq!(
            (sql.client.authorization().await.unwrap(), sql.checks_rights),
            (peer.authorization(&ann), true)
        );
        assert_eq!((connect.client.authorization().await.unwrap(), connect.checks_rights), (None, false));
    }
}
