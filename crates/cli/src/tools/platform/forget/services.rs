//! The cluster's SQL server and Connect worker, which know what is derived from a topic.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context;
use ottla_cli_frame::{Arguments, OptionSpec, Service, Stop};
use ottla_client::Admin;
use ottla_client::admin::DescribeClusterOptions;
use ottla_security::AclOperation;
use ottla_service::ServiceClient;
use serde_json::Value;

pub(super) const SQL_SERVER: OptionSpec = OptionSpec::value(
    "sql-server",
    "URL",
    "The URL of the SQL server that runs the queries. Defaults to ottla.sql.url in the --command-config file, then to \
     the cluster's own SQL server.",
);
pub(super) const WORKER: OptionSpec = OptionSpec::value(
    "worker",
    "URL",
    "The URL of the Connect worker. Defaults to ottla.connect.url in the --command-config file, then to the cluster's \
     own worker.",
);

/// A service that has just started waits up to 30 s for its topics.
pub(super) const TIMEOUT: Duration = Duration::from_secs(40);

/// For the receipt of a user who is no administrator.
const HIDDEN: &str =
    "connectors, dead-letter records and retained messages that you may not see (an administrator sees all)";

/// A service, or why it cannot be asked.
#[derive(Debug)]
pub(super) struct Peer {
    client: Result<ServiceClient, String>,
    /// Whether the cluster has its topic, or the user has named it.
    pub(super) is_expected: bool,
    /// Also true if the user may not see its topic.
    pub(super) may_exist: bool,
}

#[derive(Debug)]
pub(super) struct Services {
    pub(super) sql: Peer,
    pub(super) connect: Peer,
    /// All topics that the user may describe.
    pub(super) topics: BTreeSet<String>,
    /// Whether the cluster has more than one SQL service.
    pub(super) has_other_sql: bool,
    /// What they cannot tell.
    pub(super) notes: Vec<String>,
}

impl Services {
    pub(super) async fn find(arguments: &Arguments, admin: &Admin) -> Result<Self, Stop> {
        let properties = arguments.client_properties()?;
        let topics = admin.list_topics().await.context("cannot list the topics")?;
        let topics: BTreeSet<String> = topics.iter().map(|topic| topic.name.to_string()).collect();
        let options = DescribeClusterOptions {
            include_authorized_operations: true,
            ..DescribeClusterOptions::default()
        };
        let cluster = admin.describe_cluster(options).await.context("cannot describe the cluster")?;
        let sees_all = allows(cluster.authorized_operations, AclOperation::Alter);
        let find =
            async |service: Service, given: Option<&str>, own_topic: &str, target: &str, id_at: &str| {
                let is_named = given.or_else(|| service.named_in(&properties)).is_some();
                let is_expected = is_named || topics.iter().any(|topic| topic.ends_with(own_topic));
                // An SQL server that was never used would start.
                if !is_expected && sees_all {
                    return Peer {
                        client: Err("none was detected in the cluster".to_owned()),
                        is_expected,
                        may_exist: false,
                    };
                }
                let client = service.client(given, &properties).map_err(|error| format!("{error:#}"));
                let mut peer = Peer { client, is_expected, may_exist: true };
                // The usual port may be that of another cluster's service.
                match peer.call(target, None, TIMEOUT).await {
                    Ok(info)
                        if info.pointer(id_at).and_then(Value::as_str) == cluster.cluster_id.as_deref() => {}
                    Ok(_) => peer.client = Err("the one that responds belongs to another cluster".to_owned()),
                    Err(cause) => peer.client = Err(cause),
                }
                peer
            };
        let (sql, worker) = (arguments.value(&SQL_SERVER)?, arguments.value(&WORKER)?);
        let sql = find(Service::SQL, sql, "_command_topic", "/info", "/KsqlServerInfo/kafkaClusterId").await;
        let connect = find(Service::CONNECT, worker, "connect-configs", "/", "/kafka_cluster_id").await;
        let mut notes = Vec::from_iter((!sees_all).then(|| HIDDEN.to_owned()));
        let has_other_sql = topics.iter().filter(|topic| topic.ends_with("_command_topic")).count() > 1;
        if has_other_sql {
            notes.push(
                "the queries of other SQL services (run the command with the --sql-server of each)"
                    .to_owned(),
            );
        }
        Ok(Self { sql, connect, topics, has_other_sql, notes })
    }

    /// Calls the SQL server. An error is a line for the receipt.
    pub(super) async fn ask_sql(&self, target: &str, body: &Value, limit: Duration) -> Result<Value, String> {
        let answer = self.sql.call(target, Some(body), limit).await;
        answer.map_err(|cause| format!("streams and tables (SQL server: {cause}; see --sql-server)"))
    }

    /// The connectors with their settings. An error is a line for the receipt.
    pub(super) async fn connectors(&self) -> Result<Value, String> {
        let answer = self.connect.call("/connectors?expand=info", None, TIMEOUT).await;
        answer.map_err(|cause| format!("connectors (Connect worker: {cause}; see --worker)"))
    }
}

impl Peer {
    pub(super) async fn call(
        &self,
        target: &str,
        body: Option<&Value>,
        limit: Duration,
    ) -> Result<Value, String> {
        let client = self.client.as_ref().map_err(String::clone)?;
        let (method, body) = body.map_or(("GET", String::new()), |body| ("POST", body.to_string()));
        let response = client
            .send(method, target, &[("Content-Type", "application/json")], body.as_bytes(), limit)
            .await;
        let response = response.map_err(|error| format!("{} does not answer: {error}", client.url()))?;
        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        match response.status {
            200 => Ok(answer),
            status => {
                Err(format!("{} answers with status {status}: {}", client.url(), text(&answer["message"])))
            }
        }
    }
}

/// Whether the authorized operations of a resource have this one. Without them, the request itself will tell.
pub(super) fn allows(operations: Option<i32>, operation: AclOperation) -> bool {
    operations.is_none_or(|bits| bits & (1 << operation as i32) != 0)
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn texts<T: FromIterator<String>>(list: &Value) -> T {
    items(list).map(|item| text(item).to_owned()).collect()
}
