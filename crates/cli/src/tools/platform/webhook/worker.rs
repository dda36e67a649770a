//! Webhooks out are connectors of a Connect worker, which is asked here.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_cli_frame::times::parse_duration;
use ottla_cli_frame::{Arguments, OptionSpec, Service, Stop, TIMEOUT};
use ottla_client::admin::DescribeClusterOptions;
use ottla_client::{Admin, TopicPartition};
use ottla_connect::cause::{refusal, root_cause};
use ottla_connect::rest::{Rest, RestError, escape};
use ottla_connectors_http::webhook::{CLASS_NAME, URL};
use ottla_gateway::webhook::MANAGEMENT_PATH;
use serde_json::{Map, Value, json};

use crate::tools::platform::connector::access_problem;

pub(in super::super) const WORKER: OptionSpec = OptionSpec::value(
    "worker",
    "URL",
    "The URL of the Connect worker that runs connectors and outgoing webhooks. Defaults to ottla.connect.url in the \
     --command-config file, then to the cluster's own worker.",
);

/// How long a worker that the user has not named may take to answer. A firewall may hide its port.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a node may take to read the topic of webhooks.
const MANAGEMENT_TIMEOUT: Duration = Duration::from_secs(35);

/// A worker of the cluster that the command line names.
pub(crate) struct Worker {
    rest: Rest,
    wait: Duration,
    /// Whether the user acts as a team.
    pub(super) is_for_team: bool,
}

/// A webhook that sends the records of a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Outgoing {
    pub(super) name: String,
    pub(super) settings: Map<String, Value>,
    pub(super) state: &'static str,
    /// Why records do not arrive.
    pub(super) problem: Option<String>,
}

impl Worker {
    /// The worker, which may still be starting.
    ///
    /// # Errors
    ///
    /// It does not answer, or belongs to another cluster than `admin`.
    pub(in super::super) async fn open(arguments: &Arguments, admin: &Admin) -> Result<Self, Stop> {
        let wait = arguments.value(&TIMEOUT)?.and_then(parse_duration);
        let wrong = || Stop::Usage("--timeout is not a valid duration; use a value such as 30s.".to_owned());
        let wait = wait.ok_or_else(wrong)?;
        let is_for_team = arguments.has(&ottla_cli_frame::TEAM);
        let worker =
            Self { rest: Rest::of(arguments.service(Service::CONNECT, &WORKER)?), wait, is_for_team };
        if !is_of_cluster(&worker.ask("GET", "/", None).await?, admin).await? {
            let host = worker.rest.host();
            return Err(Stop::Message(format!(
                "The Connect worker at {host} belongs to another cluster: specify the correct worker with --worker."
            )));
        }
        Ok(worker)
    }

    /// The worker, unless there is none and the user has not named one. One that does not let the user in causes a warning.
    pub(super) async fn find(arguments: &Arguments, admin: &Admin) -> Result<Option<Self>, Stop> {
        if arguments.has(&WORKER) {
            return Self::open(arguments, admin).await.map(Some);
        }
        let rest = Rest::of(arguments.service(Service::CONNECT, &WORKER)?);
        match rest.exchange("GET", "/", None, SEARCH_TIMEOUT).await {
            Ok(root) => Ok(is_of_cluster(&root, admin).await?.then_some(Self {
                rest,
                wait: Duration::ZERO,
                is_for_team: arguments.has(&ottla_cli_frame::TEAM),
            })),
            Err(error) => {
                if let Some(problem) = access_problem(&rest, &error) {
                    tracing::warn!("outgoing webhooks are not listed: {problem}");
                }
                Ok(None)
            }
        }
    }

    /// The worker of a node that manages the webhooks that receive, since the cluster has ACLs or keys. Also whether the user is an
    /// administrator.
    pub(super) async fn of_receiving(
        arguments: &Arguments,
        admin: &Admin,
    ) -> Result<Option<(Self, bool)>, Stop> {
        let has_team = arguments.has(&ottla_cli_frame::TEAM);
        let rest = Rest::of(arguments.service(Service::CONNECT, &WORKER)?);
        let worker = Self { rest, wait: Duration::ZERO, is_for_team: has_team };
        let found = async {
            let root = worker.rest.exchange("GET", "/", None, SEARCH_TIMEOUT).await?;
            Ok::<_, RestError>((
                root,
                worker.rest.exchange("GET", MANAGEMENT_PATH, None, MANAGEMENT_TIMEOUT).await?,
            ))
        };
        match found.await {
            Ok((root, view)) if view["records"].is_array() && is_of_cluster(&root, admin).await? => {
                Ok(Some((worker, view["isAdministrator"] == true)))
            }
            Err(error) if has_team => Err(Stop::Message(format!(
                "--team manages webhooks through a node's Kafka Connect REST API, which is unreachable or \
                 refused access: {error}\nIf it is unreachable, check that a node with ottla.connect.listener is running, or specify its URL with --worker."
            ))),
            _ => Ok(None),
        }
    }

    pub(in super::super) async fn ask(
        &self,
        method: &str,
        target: &str,
        body: Option<&Value>,
    ) -> Result<Value, Stop> {
        self.rest.request(method, target, body, self.wait).await.map_err(|error| {
            Stop::Message(access_problem(&self.rest, &error).unwrap_or_else(|| match &error {
                RestError::Unreachable { .. } => format!(
                    "{error}\nWebhooks are sent by a node with ottla.connect.listener, or by ottla connect. Use --worker \
                     to specify its address."
                ),
                RestError::Refused { message, .. } => refusal(message),
            }))
        })
    }

    /// The committed offsets of a webhook. Its owner need not have a right on its group.
    pub(super) async fn offsets(&self, name: &str) -> Result<BTreeMap<TopicPartition, i64>, Stop> {
        let found = self.ask("GET", &format!("/connectors/{}/offsets", escape(name)), None).await?;
        let offset = |entry: &Value| {
            let index = i32::try_from(entry["partition"]["kafka_partition"].as_i64()?).ok()?;
            let partition = TopicPartition::new(entry["partition"]["kafka_topic"].as_str()?, index);
            Some((partition, entry["offset"]["kafka_offset"].as_i64()?))
        };
        Ok(found["offsets"].as_array().into_iter().flatten().filter_map(offset).collect())
    }

    /// Creates a webhook that begins at these offsets, for a user without a right on its group.
    pub(super) async fn create_at(
        &self,
        name: &str,
        settings: Map<String, Value>,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), Stop> {
        let connector = json!({"name": name, "config": settings, "initial_state": "STOPPED"});
        self.ask("POST", "/connectors", Some(&connector)).await?;
        let entries = offsets.iter().map(|(partition, offset)| {
            let partition =
                json!({"kafka_topic": partition.topic.as_str(), "kafka_partition": partition.partition});
            json!({"partition": partition, "offset": {"kafka_offset": offset}})
        });
        let (target, body) =
            (format!("/connectors/{}", escape(name)), json!({"offsets": entries.collect::<Vec<_>>()}));
        if let Err(error) = self.ask("PATCH", &format!("{target}/offsets"), Some(&body)).await {
            // Once resumed, it would send other records than the user has asked for.
            let _ = self.ask("DELETE", &target, None).await;
            return Err(error);
        }
        self.ask("PUT", &format!("{target}/resume"), None).await.map(drop)
    }

    /// All webhooks that send.
    pub(super) async fn webhooks(&self) -> Result<Vec<Outgoing>, Stop> {
        let all = self.ask("GET", "/connectors?expand=status&expand=info", None).await?;
        let all = all.as_object().into_iter().flatten();
        Ok(all.filter_map(|(name, found)| Outgoing::read(name, found)).collect())
    }

    /// Changes the settings of a webhook, which then starts again.
    pub(super) async fn change(&self, name: &str, settings: Map<String, Value>) -> Result<(), Stop> {
        let target = format!("/connectors/{}/config", escape(name));
        self.ask("PUT", &target, Some(&settings.into())).await.map(drop)
    }
}

/// A URL as it may be printed.
pub(super) fn without_secret(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://").filter(|_| ottla_console::is_secret(URL, &url.into()))
    else {
        return url.to_owned();
    };

    // An @ behind a slash ends a password with a slash, or is part of the path. Either way, the server is not certain.
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    match authority.rsplit('@').next().filter(|_| !path.contains('@')) {
        Some(server) => format!("{scheme}://{server}/(hidden)"),
        None => format!("{scheme}://(hidden)"),
    }
}

/// Whether a worker with this answer at `/` belongs to the cluster.
async fn is_of_cluster(root: &Value, admin: &Admin) -> Result<bool, Stop> {
    let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await?.cluster_id;
    Ok(root["kafka_cluster_id"].as_str() == cluster.as_deref())
}

impl Outgoing {
    /// None if the connector is another one.
    fn read(name: &str, found: &Value) -> Option<Self> {
        let settings = found["info"]["config"].as_object()?.clone();
        let class = settings.get("connector.class")?.as_str()?;
        let is_ours = class == CLASS_NAME || CLASS_NAME.ends_with(&format!(".{class}Connector"));
        let (state, problem) = state_of(&found["status"]);
        is_ours.then(|| Self { name: name.to_owned(), settings, state, problem })
    }

    /// A setting; empty if there is none.
    pub(super) fn setting(&self, key: &str) -> &str {
        self.settings.get(key).and_then(Value::as_str).unwrap_or_default()
    }

    pub(super) fn url(&self) -> &str {
        self.setting(URL)
    }

    /// The URL, or only its server if the rest has a password or a token.
    pub(super) fn shown_url(&self) -> String {
        without_secret(self.url())
    }

    pub(super) fn topic(&self) -> &str {
        self.setting("topics")
    }
}

/// What a webhook does, in a word, and why it does not get on.
fn state_of(status: &Value) -> (&'static str, Option<String>) {
    let task = status["tasks"].as_array().and_then(|tasks| {
        let has_problem = |task: &&Value| task["trace"].is_string();
        tasks.iter().find(has_problem).or_else(|| tasks.first())
    });
    let trace = task.and_then(|task| task["trace"].as_str()).map(|trace| root_cause(trace).to_owned());
    let task = task.and_then(|task| task["state"].as_str()).unwrap_or_default();
    let state = match (status["connector"]["state"].as_str().unwrap_or_default(), task) {
        ("PAUSED", _) => "paused",
        ("STOPPED", _) => "stopped",
        // Only the user can help. Nothing is thrown away meanwhile.
        ("FAILED", _) | (_, "FAILED") => "halted",
        (_, "RUNNING") => "running",
        (_, "RESTARTING") => "failing",
        _ => "starting",
    };
    (state, trace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_words() {
        for (connector, task, trace, expected) in [
            ("RUNNING", "RUNNING", Value::Null, ("running", None)),
            ("RUNNING", "RESTARTING", json!("status 500"), ("failing", Some("status 500"))),
            ("RUNNING", "FAILED", json!("status 410"), ("halted", Some("status 410"))),
            ("PAUSED", "PAUSED", Value::Null, ("paused", None)),
            ("UNASSIGNED", "UNASSIGNED", Value::Null, ("starting", None)),
        ] {
            let status =
                json!({"connector": {"state": connector}, "tasks": [{"state": task, "trace": trace}]});
            let (state, problem) = state_of(&status);
            assert_eq!((state, problem.as_deref()), expected, "{status}");
        }
        assert_eq!(state_of(&json!({"connector": {"state": "STOPPED"}, "tasks": []})), ("stopped", None));
        assert_eq!(state_of(&Value::Null), ("starting", None));
    }

    #[test]
    fn other_connectors_are_left_out() {
        let name_of = |class: &str| {
            let found = json!({"info": {"config": {"connector.class": class}}});
            Outgoing::read("a", &found).map(|webhook| webhook.name)
        };
        assert_eq!(
            (name_of(CLASS_NAME), name_of("WebhookSink")),
            (Some("a".to_owned()), Some("a".to_owned()))
        );
        assert_eq!((name_of("FileStreamSink"), name_of("k")), (None, None));
    }

    #[test]
    fn token_of_a_url_is_hidden() {
        assert_eq!(without_secret("https://shop.example/hook?v=2"), "https://shop.example/hook?v=2");
        for url in [
            "https://shop.example?token=x",
            "https://ann:ab@shop.example/hook",
            "https://shop.example/T0123456789abcdefghijkl",
        ] {
            assert_eq!(without_secret(url), "https://shop.example/(hidden)");
        }
        assert_eq!(
            without_secret("https://a.example/hook/0123456789abcdefghijkl@token/x"),
            "https://(hidden)"
        );
    }
}
