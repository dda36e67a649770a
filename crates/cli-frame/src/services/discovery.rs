//! Finds the service of one cluster.
//!
//! The usual port may belong to another cluster on the same host, where a command would delete the wrong connector, schema or view.
//! So a service must report the cluster's id before it gets a request. The addresses are tried in this order:
//!
//! 1. the usual port of the first bootstrap server, which also works through a load balancer or a container's mapped ports;
//! 2. the ports that the brokers report;
//! 3. for a client without a login, the usual port of this machine, where a standalone service of a remote cluster may run.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::DescribeClusterOptions;
use ottla_client::config::Bootstrap;
use ottla_client::{Admin, ClientConfig, ClientError, Target, find_node};
use ottla_service::ServiceClient;
use ottla_wire::api::describe_cluster::DescribeClusterRequest;
use ottla_wire::service_ports::{ServicePort, ServicePorts};
use serde_json::Value;
use tokio::time::timeout;

use super::{LOOPBACK, Service, speaks_no_tls, url_of};
use crate::properties::ClientProperties;

/// How long a broker may take to answer.
const BROKER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a service may take to report its cluster. It may start with this request.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(20);

/// A service answers, but is not known to belong to the cluster. The text has the cause and the remedy.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Unconfirmed(String);

/// What an address says about its cluster.
#[derive(Debug, PartialEq, Eq)]
enum Identity {
    Cluster(String),
    /// It is a registry that does not report a cluster, as those of earlier releases and of some other vendors.
    Unreported,
    /// It refuses the login. It refuses the tool's own request, too, whose error has the remedy.
    Denied,
}

impl Service {
    /// A client that finds the service of the cluster of `config` before its first request, starting at the address of `guess`.
    pub(super) fn with_discovery(
        self,
        guess: ServiceClient,
        properties: &ClientProperties,
        config: ClientConfig,
    ) -> ServiceClient {
        let search = Arc::new(Search { service: self, properties: properties.clone(), config });
        guess.with_locator(move |guess, limit| {
            let search = Arc::clone(&search);
            async move { Box::pin(search.run(guess, limit)).await }
        })
    }

    /// A client that sends its requests only if the service at its address belongs to this cluster.
    pub fn restricted_to(self, cluster_id: String, client: ServiceClient) -> ServiceClient {
        client.with_locator(move |client, limit| {
            let cluster_id = cluster_id.clone();
            async move {
                match self.identify(&client, limit).await? {
                    Identity::Cluster(other) if other != cluster_id => {
                        Err(self.other_cluster(&other, &cluster_id))
                    }
                    _ => Ok(client),
                }
            }
        })
    }

    async fn identify(self, client: &ServiceClient, limit: Duration) -> io::Result<Identity> {
        let response = client.send("GET", self.identity.0, &[], &[], limit.min(SERVICE_TIMEOUT)).await?;
        self.identity_in(response.status, &response.body)
    }

    fn identity_in(self, status: u16, body: &[u8]) -> io::Result<Identity> {
        let answer: Value = serde_json::from_slice(body).unwrap_or_default();
        match (status, answer.pointer(self.identity.1).and_then(Value::as_str)) {
            (200, Some(id)) => Ok(Identity::Cluster(id.to_owned())),
            (401 | 403, _) => Ok(Identity::Denied),
            (200 | 404, None) if self == Self::REGISTRY => Ok(Identity::Unreported),
            _ => Err(not_ready(format!("it does not report its Kafka cluster (status {status})"))),
        }
    }

    fn other_cluster(self, found: &str, wanted: &str) -> io::Error {
        let message =
            format!("it belongs to another cluster ({found} instead of {wanted}); {}", self.remedy());
        io::Error::other(Unconfirmed(message))
    }

    fn remedy(self) -> String {
        let Self { name, title, .. } = self;
        format!(
            "set ottla.{name}.listener on a node of the specified cluster, or specify the address of its {title}"
        )
    }
}

/// The search for one service of one cluster.
struct Search {
    service: Service,
    properties: ClientProperties,
    config: ClientConfig,
}

impl Search {
    async fn run(&self, mut guess: ServiceClient, limit: Duration) -> io::Result<ServiceClient> {
        let mut identity = self.service.identify(&guess, limit).await;
        // A service for this machine alone often has no TLS, although Kafka has.
        if guess.is_loopback() && identity.as_ref().is_err_and(speaks_no_tls) {
            guess = self.client_at(guess.host())?;
            identity = self.service.identify(&guess, limit).await;
        }

        let cluster = match self.describe_cluster().await {
            Ok(cluster) => cluster,
            // A wrong trust store or a missing login fails at both ports, and the service's error has the remedy.
            Err(error) => {
                return if identity? == Identity::Denied && !guess.has_login() {
                    Ok(guess)
                } else {
                    Err(error)
                };
            }
        };
        let wanted = Identity::Cluster(cluster.id.clone());
        if identity.as_ref().is_ok_and(|identity| *identity == wanted) {
            return Ok(guess);
        }

        let mut addresses = cluster.addresses_of(self.service).await;
        let is_in_no_broker = addresses.is_empty();
        let runs_elsewhere = !addresses.is_empty() && !addresses.iter().any(|address| address == guess.url());
        if !guess.has_login() && !self.config.security.has_tls() {
            addresses.push(url_of(false, LOOPBACK, self.service.port));
        }
        let mut denying = None;
        for address in addresses.iter().filter(|address| *address != guess.url()) {
            let client = self.client_at(address)?;
            match self.service.identify(&client, limit).await {
                Ok(found) if found == wanted => return Ok(client),
                Ok(Identity::Denied) => denying = denying.or(Some(client)),
                _ => {}
            }
        }

        match identity {
            Ok(Identity::Unreported) if runs_elsewhere => denying.ok_or_else(|| {
                not_ready(format!(
                    "the specified cluster runs this service at {}, which does not respond",
                    addresses[0]
                ))
            }),
            Ok(Identity::Denied) if is_in_no_broker && guess.has_login() => {
                Err(io::Error::other(Unconfirmed(format!(
                    "it rejects the credentials that the specified cluster accepts, so it may belong to another cluster; {}",
                    self.service.remedy()
                ))))
            }
            Ok(Identity::Unreported | Identity::Denied) => Ok(guess),
            Ok(Identity::Cluster(other)) => {
                denying.ok_or_else(|| self.service.other_cluster(&other, &cluster.id))
            }
            Err(error) => denying.ok_or(error),
        }
    }

    fn client_at(&self, address: &str) -> io::Result<ServiceClient> {
        self.service.client_at(address, &self.properties).map_err(io::Error::other)
    }

    async fn describe_cluster(&self) -> io::Result<Cluster> {
        let unknown = |cause: String| {
            let title = self.service.title;
            not_ready(format!(
                "cannot check that it belongs to the specified cluster: {cause}; specify the address of the {title} to \
                 skip the check"
            ))
        };

        // One of the other bootstrap servers may hang.
        let node =
            find_node(&self.config, BROKER_TIMEOUT).await.map_err(|error| unknown(error.to_string()))?;
        let admin =
            Admin::new(ClientConfig { bootstrap: Bootstrap::Brokers(vec![node]), ..self.config.clone() });
        let described = admin.describe_cluster(DescribeClusterOptions::default()).await;
        let described = described.map_err(|error| unknown(error.to_string()))?;

        let brokers = described.nodes.iter().map(|node| (node.id, node.address.host.to_string())).collect();
        Ok(Cluster { id: described.cluster_id.unwrap_or_default(), brokers, admin })
    }
}

struct Cluster {
    id: String,
    /// The id and the host of each broker.
    brokers: Vec<(i32, String)>,
    admin: Admin,
}

impl Cluster {
    /// The URLs at which the brokers run the service.
    async fn addresses_of(&self, service: Service) -> Vec<String> {
        let ask = |(broker, host): (i32, String)| async move {
            let ports = timeout(BROKER_TIMEOUT, services_of(&self.admin, &Target::Broker(broker)))
                .await
                .ok()?
                .ok()??;
            reachable_url(ports.services.iter().find(|port| port.name == service.name)?, &host)
        };
        let answers = futures_util::future::join_all(self.brokers.clone().into_iter().map(ask)).await;
        answers.into_iter().flatten().collect()
    }
}

/// What a broker reports about its services; `None` for Apache Kafka and for earlier releases.
///
/// # Errors
///
/// The broker does not answer.
pub async fn services_of(admin: &Admin, broker: &Target) -> Result<Option<ServicePorts>, ClientError> {
    let unknown_tagged_fields = ServicePorts::default().to_fields();
    let request = DescribeClusterRequest { unknown_tagged_fields, ..DescribeClusterRequest::default() };
    let response = admin.client().request(broker, request).await?;

    Ok(ServicePorts::within(&response.unknown_tagged_fields))
}

/// `None` for a port on the loopback address of another machine: the login would go to whatever listens there on this one.
fn reachable_url(port: &ServicePort, broker_host: &str) -> Option<String> {
    let beside_broker = url_of(port.is_encrypted, broker_host, port.port);
    if port.loopback.is_empty() {
        return Some(beside_broker);
    }

    // A certificate has the broker's name rather than its address.
    let host = if port.is_encrypted { broker_host } else { port.loopback.as_str() };
    ServiceClient::new(&beside_broker).is_loopback().then(|| url_of(port.is_encrypted, host, port.port))
}

/// Tools that wait for a starting service repeat a request after an error of this kind.
fn not_ready(message: String) -> io::Error {
    io::Error::new(ErrorKind::ConnectionRefused, Unconfirmed(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_service_reports_its_cluster() {
        for (service, body) in [
            (Service::REGISTRY, r#"{"scope": {"clusters": {"kafka-cluster": "id"}}}"#),
            (Service::SQL, r#"{"KsqlServerInfo": {"kafkaClusterId": "id"}}"#),
            (Service::CONNECT, r#"{"kafka_cluster_id": "id"}"#),
        ] {
            assert_eq!(
                service.identity_in(200, body.as_bytes()).unwrap(),
                Identity::Cluster("id".to_owned())
            );
            assert_eq!(service.identity_in(401, b"").unwrap(), Identity::Denied);
            assert!(service.identity_in(503, b"").is_err());
        }
    }

    #[test]
    fn only_a_registry_may_omit_its_cluster() {
        for status in [200, 404] {
            assert_eq!(Service::REGISTRY.identity_in(status, b"{}").unwrap(), Identity::Unreported);
            assert!(Service::CONNECT.identity_in(status, b"{}").is_err());
            assert!(Service::SQL.identity_in(status, b"{}").is_err());
        }
    }

    #[test]
    fn loopback_port_is_used_only_beside_its_broker() {
        let url = |loopback: &str, host| {
            let port =
                ServicePort { name: "sql".into(), loopback: loopback.into(), port: 7, is_encrypted: false };
            reachable_url(&port, host)
        };

        assert_eq!(url("", "kafka-1").as_deref(), Some("http://kafka-1:7"));
        assert_eq!(url("::1", "localhost").as_deref(), Some("http://[::1]:7"));
        assert_eq!(url("127.0.0.1", "kafka-1"), None);
    }
}
