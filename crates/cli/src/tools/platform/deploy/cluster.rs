//! The clients for a cluster and its services, all with the caller's login.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::join_all;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, ClientProperties, OptionSpec, Service, Stop, TEAM, TIMEOUT, services_of,
};
use ottla_client::admin::{ClusterDescription, DescribeClusterOptions};
use ottla_client::{Admin, ClientError, Target};
use ottla_manifest::secrets::{self, Missing};
use ottla_security::{AccessFilter, AccessRule};
use ottla_service::ServiceClient;
use ottla_sql_postgres::Session;
use ottla_wire::ErrorCode;

use crate::tools::platform::connector::Worker;
use crate::tools::platform::query;

pub(super) const REGISTRY: OptionSpec =
    OptionSpec::value("registry", "URL", "The URL of the schema registry, if the cluster does not run one.");
pub(super) const WORKER: OptionSpec =
    OptionSpec::value("worker", "URL", "The URL of the Connect worker, if the cluster does not run one.");
pub(super) const SQL_SERVER: OptionSpec =
    OptionSpec::value("sql-server", "URL", "The URL of the SQL server, if the cluster does not run one.");
pub(super) const CONSOLE: OptionSpec =
    OptionSpec::value("console", "URL", "The URL of the console, if the cluster does not run one.");

/// How long a service may take to start, which it does at its first request.
const SERVICE_START: &str = "60s";

/// How long a broker or a port may take to show which services exist.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// A team, and a time zone.
type SessionKey = (Option<String>, String);

pub(super) struct Cluster {
    /// The command line, which always names the servers, so that each service must report the cluster's id.
    pub(super) arguments: Arguments,
    pub(super) properties: ClientProperties,
    pub(super) admin: Admin,
    pub(super) description: ClusterDescription,
    /// All ACLs. Only administrators may list them, and only if there is an authorizer.
    pub(super) acls: Result<BTreeSet<AccessRule>, ClientError>,
    /// The names of the services that brokers run.
    services: BTreeSet<String>,
    secrets: BTreeMap<String, String>,
    sessions: RefCell<BTreeMap<SessionKey, Rc<Session>>>,
}

impl Cluster {
    pub(super) async fn connect(
        arguments: &Arguments,
        secrets: BTreeMap<String, String>,
    ) -> Result<Self, Stop> {
        let properties = arguments.client_properties()?;
        let servers = properties.get("bootstrap.servers").map(String::as_str);
        let arguments = arguments.clone().with(&BOOTSTRAP_SERVER, servers);
        let admin = arguments.admin().await?;

        let options = DescribeClusterOptions {
            include_authorized_operations: true,
            ..DescribeClusterOptions::default()
        };
        let description = admin.describe_cluster(options).await?;
        let acls = admin.describe_acls(&AccessFilter::default()).await;

        let ask = async |broker| {
            tokio::time::timeout(PROBE_TIMEOUT, services_of(&admin, &Target::Broker(broker))).await
        };
        let reported = join_all(description.nodes.iter().map(|node| ask(node.id))).await;
        let ports = reported.into_iter().flatten().flatten().flatten().flat_map(|ports| ports.services);
        let services = ports.map(|port| port.name.to_string()).collect();

        Ok(Self {
            arguments,
            properties,
            admin,
            description,
            acls,
            services,
            secrets,
            sessions: RefCell::default(),
        })
    }

    /// Without an authorizer, there are neither ACLs nor teams.
    pub(super) fn has_authorizer(&self) -> bool {
        !self.acls.as_ref().is_err_and(|error| error.code() == ErrorCode::SecurityDisabled)
    }

    /// The owner of a job for which its file names this team.
    pub(super) fn team(&self, named: Option<&str>) -> Option<String> {
        let of_option = self.arguments.value(&TEAM).ok().flatten();
        named.or(of_option).filter(|_| self.has_authorizer()).map(str::to_owned)
    }

    /// The command line of a tool that acts as this team, or as the caller.
    pub(super) fn acting_as(&self, team: Option<&str>) -> Arguments {
        let arguments = self.arguments.clone().with(&TIMEOUT, Some(SERVICE_START)).without(&TEAM);
        if team.is_some() { arguments.with(&TEAM, team) } else { arguments }
    }

    pub(super) fn client(&self, service: Service, team: Option<&str>) -> Result<ServiceClient, Stop> {
        self.acting_as(team).service(service, option_of(service))
    }

    pub(super) fn worker(&self, team: Option<&str>) -> Result<Worker, Stop> {
        Worker::of(&self.acting_as(team))
    }

    /// Whether the cluster has this service. One that is known to exist counts even if it does not answer, so that its objects are not
    /// taken for absent.
    pub(super) async fn has(&self, service: Service) -> Result<bool, Stop> {
        let is_named = self.arguments.has(option_of(service)) || service.named_in(&self.properties).is_some();
        if is_named || self.services.contains(service.name()) {
            return Ok(true);
        }
        Ok(self.client(service, None)?.locate(PROBE_TIMEOUT).await.is_ok())
    }

    /// Fails unless the cluster has the service.
    pub(super) async fn require(&self, service: Service, objects: &str) -> Result<(), Stop> {
        if self.has(service).await? {
            return Ok(());
        }

        let name = service.name();
        let option = option_of(service).name;
        Err(anyhow!(
            "the folder declares {objects}, but no node has ottla.{name}.listener; set it, or specify the \
             service with --{option}"
        )
        .into())
    }

    /// A session of PostgreSQL's dialect.
    pub(super) async fn session(&self, team: Option<&str>, zone: &str) -> Result<Rc<Session>, Stop> {
        let key = (team.map(str::to_owned), zone.to_owned());
        if let Some(session) = self.sessions.borrow().get(&key) {
            return Ok(Rc::clone(session));
        }

        let arguments = self.acting_as(team).with(&query::TIME_ZONE, Some(zone));
        let session = Rc::new(Box::pin(query::session(&arguments)).await?);
        self.sessions.borrow_mut().insert(key, Rc::clone(&session));
        Ok(session)
    }

    /// See [`secrets::reveal`].
    pub(super) fn reveal(&self, value: &str, stored: Option<&str>) -> Result<String, Missing> {
        secrets::reveal(value, stored, &|name| self.secrets.get(name).cloned())
    }

    /// A service or a database may repeat a secret in its error.
    pub(super) fn hidden(&self, text: &str) -> String {
        secrets::hidden(text, &self.secrets)
    }

    pub(super) fn without_secrets(&self, stop: Stop) -> Stop {
        match stop {
            Stop::Failed(error) => Stop::Failed(anyhow!(self.hidden(&format!("{error:#}")))),
            Stop::Message(message) => Stop::Message(self.hidden(&message)),
            other => other,
        }
    }
}

fn option_of(service: Service) -> &'static OptionSpec {
    match service.name() {
        "registry" => &REGISTRY,
        "connect" => &WORKER,
        "sql" => &SQL_SERVER,
        _ => &CONSOLE,
    }
}

/// The text of an error of another tool's code.
pub(crate) fn cause_of(stop: Stop) -> String {
    match stop {
        Stop::Usage(text) | Stop::Misused(text) | Stop::Message(text) => text,
        Stop::Failed(error) => format!("{error:#}"),
        Stop::Output(error) => error.to_string(),
        Stop::Status(status) => format!("the command exited with status {status}"),
    }
}
